//! Maintains the sealing keys of a node: it seals with the committed key, drops keys that are no longer needed, and on
//! the leader seals secrets again that were sealed with another key.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use causeway_core::command::{Command, ResealedSecret};
use causeway_core::ids::SealingKeyId;
use causeway_core::state::State;
use causeway_replication::lease::Lease;

use crate::proposer::Proposer;
use crate::secrets::{Error, SecretStore};

/// Interval of checks.
const PAUSE: Duration = Duration::from_secs(1);

/// Time for which a key has to be unused before it is dropped. By then, no change sealed with it and no rotation
/// started with it is still in flight.
const UNNEEDED: Duration = Duration::from_secs(600);

/// Approximate size of the sealed secrets replaced by one command, in bytes. Keeps log entries small.
const COMMAND_BYTES: usize = 64 * 1024;

pub struct KeyKeeper<P> {
    proposer: P,
    secrets: Arc<SecretStore>,
    lease: Lease,
    /// Unused keys, and since when.
    unneeded: BTreeMap<SealingKeyId, Instant>,
    /// Last error that was logged.
    failure: Option<String>,
}

pub struct Found {
    anew: Vec<ResealedSecret>,
    unneeded: BTreeSet<SealingKeyId>,
}

impl<P: Proposer> KeyKeeper<P> {
    pub fn new(proposer: P, secrets: Arc<SecretStore>, lease: Lease) -> Self {
        Self { proposer, secrets, lease, unneeded: BTreeMap::new(), failure: None }
    }

    /// Maintains the keys until the node stops. `leads` returns whether this node leads the cluster.
    pub async fn keep(mut self, leads: impl Fn() -> bool) {
        loop {
            self.look(leads(), Instant::now()).await;
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn look(&mut self, leads: bool, now: Instant) {
        if !self.lease.is_valid_now() {
            // An isolated node does not know which keys are needed: the others may have started to seal with one.
            self.unneeded.clear();
            return;
        }
        let (view, store) = (self.proposer.view(), Arc::clone(&self.secrets));
        let is_committed = view.sealing_key.is_none_or(|key| key == store.sealing_key());
        if is_committed && !store.has_more_keys() {
            return;
        }
        let forgotten = self.old(now);
        let found = causeway_host::spawn_blocking(move || find(&store, &view, leads, &forgotten)).await;
        let failure = match found.map_err(|error| error.to_string()) {
            Ok(Ok(Found { anew, unneeded })) => {
                self.unneeded.retain(|key, _| unneeded.contains(key));
                unneeded.into_iter().for_each(|key| _ = self.unneeded.entry(key).or_insert(now));
                if anew.is_empty() {
                    None
                } else {
                    let proposed = self.proposer.propose(Command::Reseal { secrets: anew }).await;
                    proposed.err().map(|error| error.to_string())
                }
            }
            Ok(Err(error)) => Some(error.to_string()),
            Err(error) => Some(error),
        };
        if let Some(failure) = failure.as_ref().filter(|failure| self.failure.as_ref() != Some(failure)) {
            tracing::error!(failure, "secrets are not all sealed with the key that is committed; retrying");
        }
        self.failure = failure;
    }

    /// Keys that have been unused for [`UNNEEDED`].
    fn old(&self, now: Instant) -> BTreeSet<SealingKeyId> {
        let is_old = |since: &Instant| now.saturating_duration_since(*since) >= UNNEEDED;
        self.unneeded.iter().filter(|(_, since)| is_old(since)).map(|(key, _)| *key).collect()
    }
}

fn find(store: &SecretStore, view: &State, leads: bool, old: &BTreeSet<SealingKeyId>) -> Result<Found, Error> {
    store.follow(view.sealing_key)?;
    let unneeded = store.unneeded_keys(view.sealed_secrets());
    // Checked again, because a new secret may need one of them.
    store.forget_keys(&unneeded.intersection(old).copied().collect())?;
    let (mut anew, mut bytes) = (Vec::new(), 0_usize);
    for before in view.sealed_secrets().filter(|_| leads) {
        if bytes >= COMMAND_BYTES {
            break;
        }
        if let Some(after) = store.sealed_anew(before) {
            bytes = bytes.saturating_add(before.len()).saturating_add(after.len());
            anew.push(ResealedSecret { before: before.to_vec(), after });
        }
    }
    Ok(Found { anew, unneeded })
}

#[cfg(test)]
mod tests {
    use causeway_core::clock::{BootClock, BootInstant};
    use causeway_core::instance::SecretReference;
    use causeway_core::outcome::Outcome;
    use causeway_replication::lease::{LeaseKeeper, MARGIN};
    use causeway_test_support::replica::{Replica, name};

    use super::*;
    use crate::supervisor::fake_cluster::FakeCluster;

    struct Fixture {
        pub cluster: FakeCluster,
        secrets: Arc<SecretStore>,
        _directory: tempfile::TempDir,
    }

    impl Fixture {
        fn new() -> Self {
            let directory = tempfile::tempdir().unwrap();
            let secrets = Arc::new(SecretStore::open(directory.path()).unwrap());
            Self { cluster: FakeCluster::new(Replica::with_partitions(0)), secrets, _directory: directory }
        }

        fn apply(&self, command: Command) -> Outcome {
            self.cluster.change(|replica| replica.apply(command))
        }
    }

    fn keeper(fixture: &Fixture, lease: Lease) -> KeyKeeper<FakeCluster> {
        KeyKeeper::new(fixture.cluster.clone(), Arc::clone(&fixture.secrets), lease)
    }

    fn sealed(store: &SecretStore) -> Vec<u8> {
        match store.seal("secret", None).unwrap() {
            SecretReference::Sealed(sealed) => sealed,
            other => panic!("{other:?}"),
        }
    }

    fn agree_on(fixture: &Fixture, key: SealingKeyId) {
        let highest_node = fixture.cluster.view().highest_node;
        fixture.apply(Command::UseSealingKey { key, before: None, highest_node });
    }

    #[tokio::test]
    async fn a_key_is_forgotten_when_nothing_has_needed_it_for_a_while() {
        let (fixture, start) = (Fixture::new(), Instant::now());
        let store = Arc::clone(&fixture.secrets);
        let late = sealed(&store);
        let key = store.draw_key().unwrap();
        agree_on(&fixture, key);
        let mut keeper = keeper(&fixture, Lease::unlimited());
        keeper.look(true, start).await;
        assert!(store.sealing_key() == key && store.has_more_keys());

        // A secret sealed before the rotation is committed after it.
        let spec = causeway_core::user::UserSpec {
            name: name("ann"),
            role: causeway_core::user::Role::Viewer,
            streams: Vec::new(),
            topics: Vec::new(),
            extensions: Default::default(),
        };
        fixture.apply(Command::put_user(spec, None));
        let put = Command::PutAccessKey { user: name("ann"), id: "a".to_owned(), sealed_secret: late.clone() };
        assert_eq!(fixture.apply(put), Outcome::Done);
        keeper.look(true, start + UNNEEDED).await;
        let sealed = fixture.cluster.view().sealed_secrets().map(<[u8]>::to_vec).collect::<Vec<_>>();
        assert!(sealed != [late] && store.has_more_keys());

        // From here on, nothing needs the old key.
        let again = start + UNNEEDED + PAUSE;
        keeper.look(true, again).await;
        assert!(store.has_more_keys());
        keeper.look(true, again + UNNEEDED).await;
        assert!(!store.has_more_keys() && store.reveal(&SecretReference::Sealed(sealed[0].clone())).is_ok());
    }

    #[tokio::test]
    async fn a_node_that_was_cut_off_during_a_rotation_still_has_the_new_key() {
        let (fixture, start) = (Fixture::new(), Instant::now());
        let store = Arc::clone(&fixture.secrets);
        let until = BootInstant::from_nanos(u64::MAX / 2);
        let mut leases = LeaseKeeper::new(BootClock::driven_by(|| BootInstant::from_nanos(1)), MARGIN);
        leases.renew(until);
        let mut keeper = keeper(&fixture, leases.lease());
        let key = store.draw_key().unwrap();
        keeper.look(false, start).await;
        leases.revoke();
        keeper.look(false, start + UNNEEDED).await;
        leases.renew(until);
        keeper.look(false, start + UNNEEDED).await;
        agree_on(&fixture, key);
        keeper.look(false, start + UNNEEDED + PAUSE).await;
        assert!(store.sealing_key() == key && keeper.failure.is_none());
    }

    #[tokio::test]
    async fn a_node_without_the_committed_key_says_so() {
        let fixture = Fixture::new();
        agree_on(&fixture, SealingKeyId(1));
        let mut keeper = keeper(&fixture, Lease::unlimited());
        keeper.look(true, Instant::now()).await;
        assert!(keeper.failure.unwrap().contains("causeway cluster rejoin"));
    }
}
