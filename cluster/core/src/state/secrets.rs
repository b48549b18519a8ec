//! Encrypted secrets in the state, and the key that encrypts them.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{State, expect_version};
use crate::command::ResealedSecret;
use crate::ids::{NodeId, SealingKeyId};
use crate::instance::{CredentialReferences, CredentialSource, Instance, SecretReference};
use crate::outcome::{Outcome, Refusal};

impl State {
    /// All encrypted secrets: credentials of instances, passwords of proxies, access keys of users, and those of buses.
    pub fn sealed_secrets(&self) -> impl Iterator<Item = &[u8]> {
        let credentials = self.instances.values().flat_map(|Instance { spec, .. }| {
            let account = spec.extensions.alibaba.as_ref().and_then(|alibaba| alibaba.account.as_ref());
            spec.credentials.as_ref().and_then(CredentialSource::parts).into_iter().chain(account)
        });
        let references = credentials
            .flat_map(|CredentialReferences { access_key, secret, security_token }| {
                [Some(access_key), Some(secret), security_token.as_ref()]
            })
            .flatten()
            .chain(self.networks.values().flat_map(|network| network.spec.passwords()))
            .filter_map(|reference| match reference {
                SecretReference::Sealed(sealed) => Some(sealed.as_slice()),
                SecretReference::Environment(_) | SecretReference::File(_) => None,
            });
        let keys = self.users.values().flat_map(|user| user.access_keys.values());
        references.chain(keys.map(|key| key.sealed_secret.as_slice())).chain(self.catalog.sealed())
    }

    pub(super) fn use_sealing_key(
        &mut self,
        key: SealingKeyId,
        before: Option<SealingKeyId>,
        highest_node: NodeId,
    ) -> Result<Outcome, Refusal> {
        // A node that joined since received the keys of another node, which may have lacked this one.
        expect_version(highest_node.0, self.highest_node.0)?;
        let number = |key: Option<SealingKeyId>| key.unwrap_or_default().0;
        expect_version(number(before), number(self.sealing_key))?;
        self.sealing_key = Some(key);
        Ok(Outcome::Done)
    }

    /// The versions of instances, networks and users stay, because their configuration is unchanged.
    pub(super) fn reseal(&mut self, secrets: &[ResealedSecret]) -> Outcome {
        let anew: BTreeMap<&[u8], &[u8]> = secrets.iter().map(|each| (&*each.before, &*each.after)).collect();
        let replace = |sealed: &mut Vec<u8>| {
            if let Some(after) = anew.get(sealed.as_slice()) {
                *sealed = after.to_vec();
            }
        };
        let credentials = self.instances.values_mut().flat_map(|Instance { spec, .. }| {
            let account = spec.extensions.alibaba.as_mut().and_then(|alibaba| alibaba.account.as_mut());
            spec.credentials.as_mut().and_then(CredentialSource::parts_mut).into_iter().chain(account)
        });
        let parts = credentials.flat_map(|CredentialReferences { access_key, secret, security_token }| {
            [Some(access_key), Some(secret), security_token.as_mut()]
        });
        let passwords = self.networks.values_mut().flat_map(|network| network.spec.passwords_mut());
        for reference in parts.flatten().chain(passwords) {
            if let SecretReference::Sealed(sealed) = reference {
                replace(sealed);
            }
        }
        for key in self.users.values_mut().flat_map(|user| user.access_keys.values_mut()) {
            replace(&mut key.sealed_secret);
        }
        Arc::make_mut(&mut self.catalog).reseal(replace);
        Outcome::Done
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{InstanceIdentity, Timestamp};
    use crate::instance::{Alibaba, InstanceSpec};
    use crate::name::Name;

    #[test]
    fn the_user_of_a_cloud_instance_is_sealed_again() {
        let [access_key, secret] = [1, 2].map(|byte| SecretReference::Sealed(vec![byte]));
        let account = Some(CredentialReferences { access_key, secret, security_token: None });
        let (name, mut state) = (Name::new("cloud").unwrap(), State::default());
        let mut spec = InstanceSpec::new(name.clone(), name.clone(), Vec::new());
        spec.extensions.alibaba = Some(Alibaba { id: "rmq-1".to_owned(), endpoint: String::new(), account });
        state.instances.insert(name, Instance::new(spec, InstanceIdentity(1), 0, Timestamp(0)));
        state.reseal(&[ResealedSecret { before: vec![2], after: vec![3] }]);
        assert_eq!(Vec::from_iter(state.sealed_secrets()), [[1], [3]]);
    }
}
