//! Temporary credentials, which expire and are not stored anywhere.
//!
//! The contents of a security token are sealed with the key shared by all nodes of the cluster, so that every node can
//! read it and nobody else can create one. The credentials depend on the token that they were made with, and never
//! grant more than its owner currently has: replacing the token, deleting the user or reducing the role also affects
//! all temporary credentials.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use causeway_core::ids::{SealingKeyId, Timestamp};
use causeway_core::state::State;
use causeway_core::user::{NamePattern, Role, TopicPattern};
use causeway_runtime::secrets::{Error, SecretStore};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::http::auth::owner_of;
use crate::http::generation;
use crate::http::identity::Identity;
use crate::http::scope::Scope;

const PREFIX: &str = "cwyt_";

/// Contents of a security token.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// SHA-256 of the token that the credentials were made with.
    pub made_with: [u8; 32],
    /// Upper limit of the role.
    pub role: Role,
    /// Allowed streams. Empty for all streams of the user.
    pub streams: Vec<NamePattern>,
    /// Allowed topics. Empty for all topics of the user.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<TopicPattern>,
    /// Id of the access key that the token belongs to.
    pub access_key: String,
    /// Secret of the access key.
    pub secret: String,
    pub expires_at: Timestamp,
    /// Ends the credentials at a restore. None in those of earlier releases.
    #[serde(default)]
    pub generation: Option<u64>,
}

impl Drop for Session {
    fn drop(&mut self) {
        zeroize::Zeroize::zeroize(&mut self.secret);
    }
}

impl Session {
    /// Encodes and seals the security token.
    ///
    /// # Errors
    /// [`Error::Unfit`] if the lists of streams and topics are too long, otherwise the errors of [`SecretStore::seal`].
    pub fn to_token(&self, secrets: &SecretStore, committed: Option<SealingKeyId>) -> Result<String, Error> {
        let text = Zeroizing::new(serde_json::to_string(self).map_err(|_| Error::Unfit { what: "no text" })?);
        Ok(format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(secrets.seal_session(&text, committed)?)))
    }

    /// Decodes a security token. None if it is expired or anything else.
    #[must_use]
    pub fn read(token: &str, secrets: &SecretStore, now: Timestamp) -> Option<Self> {
        let sealed = URL_SAFE_NO_PAD.decode(token.strip_prefix(PREFIX)?).ok()?;
        let session: Self = serde_json::from_str(&secrets.open_session(&sealed).ok()?).ok()?;
        (now < session.expires_at).then_some(session)
    }

    /// Identity that the credentials grant. None if the token that they were made with is no longer valid, or the
    /// cluster was restored since.
    #[must_use]
    pub fn identity(&self, state: &State) -> Option<Identity> {
        if !generation::is_current(state, self.generation) {
            return None;
        }
        let scope = Scope { streams: self.streams.clone(), topics: self.topics.clone(), ..Scope::default() };
        let mut identity = owner_of(state, &self.made_with)?.narrowed(self.role, scope);
        identity.is_temporary = true;
        Some(identity)
    }
}

#[cfg(test)]
mod tests {
    use causeway_core::command::Command;
    use causeway_core::user::UserSpec;

    use super::*;
    use crate::http::auth::token_hash;
    use crate::tests::{NOW, Replica, name, secret_store};

    fn session() -> Session {
        Session {
            made_with: token_hash("of ann"),
            role: Role::Operator,
            streams: Vec::new(),
            topics: Vec::new(),
            access_key: "STS.x".to_owned(),
            secret: "very secret".to_owned(),
            expires_at: Timestamp(1000),
            generation: None,
        }
    }

    #[test]
    fn a_token_is_good_until_it_ends_and_only_whole() {
        let (_directory, secrets) = secret_store();
        let token = session().to_token(&secrets, None).unwrap();
        assert!(!token.contains("secret"), "{token}");
        assert!(Session::read(&token, &secrets, Timestamp(999)).is_some_and(|read| read == session()));
        assert!(Session::read(&token, &secrets, Timestamp(1000)).is_none());
        assert!(Session::read(&token[..token.len() - 2], &secrets, Timestamp(1)).is_none());
        let (_directory, other) = secret_store();
        assert!(Session::read(&token, &other, Timestamp(1)).is_none(), "another cluster");
    }

    #[test]
    fn a_sealed_secret_is_no_token() {
        let (_directory, secrets) = secret_store();
        let text = serde_json::to_string(&session()).unwrap();
        let causeway_core::instance::SecretReference::Sealed(bytes) = secrets.seal(&text, None).unwrap() else {
            panic!()
        };
        let forged = format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(bytes));
        assert!(Session::read(&forged, &secrets, Timestamp(1)).is_none());
    }

    #[test]
    fn it_never_gives_more_than_its_user_has() {
        let mut replica = Replica::at(NOW);
        assert_eq!(session().identity(&replica.state), None);
        let spec = UserSpec {
            name: name("ann"),
            role: Role::Viewer,
            streams: Vec::new(),
            topics: Vec::new(),
            extensions: Default::default(),
        };
        replica.apply(Command::put_user(spec, None));
        let token = |text: &str| Command::PutUserToken { user: name("ann"), hash: Some(token_hash(text)) };
        replica.apply(token("of ann"));
        assert_eq!(session().identity(&replica.state).unwrap().role, Role::Viewer);
        replica.apply(token("the next one"));
        assert_eq!(session().identity(&replica.state), None, "it goes with the token that it was made with");
    }
}
