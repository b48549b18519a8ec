//! Commands for instances.

use super::{Entry, State, expect_version};
use crate::bus::BusRefusal;
use crate::ids::InstanceIdentity;
use crate::instance::{Instance, InstanceSpec};
use crate::name::Name;
use crate::outcome::{Outcome, Refusal};

impl State {
    pub(super) fn put_instance(
        &mut self,
        spec: &InstanceSpec,
        identity: InstanceIdentity,
        expected: Option<u64>,
        entry: Entry,
    ) -> Result<Outcome, Refusal> {
        if let Some(missing) = spec.network.as_ref().filter(|network| !self.networks.contains_key(*network)) {
            return Err(Refusal::NoSuchNetwork(missing.clone()));
        }
        let connected = self.connection_version(&spec.name).unwrap_or_default();
        let was_hosted = self.hosted(&spec.name).is_some();
        let version = match (self.instances.get_mut(&spec.name), expected) {
            (Some(_), None) => return Err(Refusal::InstanceExists(spec.name.clone())),
            (None, Some(_)) => return Err(Refusal::NoSuchInstance(spec.name.clone())),
            (Some(instance), Some(expected)) => {
                expect_version(expected, instance.version)?;
                instance.spec = spec.clone();
                // The new network may have a lower version than the previous one.
                instance.version = connected.saturating_add(1);
                instance.version
            }
            (None, None) => {
                self.expect_new_identity(identity)?;
                let version = entry.first_version();
                let instance = Instance::new(spec.clone(), identity, version, entry.at);
                self.instances.insert(spec.name.clone(), instance);
                version
            }
        };
        if was_hosted != spec.extensions.hosted.is_some() && expected.is_some() {
            self.renew_link_defaults(entry);
        }
        Ok(Outcome::Changed(version))
    }

    /// Loops are detected by identity. If two instances shared one, copies from one would look like copies from the
    /// other.
    fn expect_new_identity(&self, identity: InstanceIdentity) -> Result<(), Refusal> {
        match self.instances.values().find(|instance| instance.identity == identity) {
            Some(other) => Err(Refusal::IdentityTaken(other.spec.name.clone())),
            None => Ok(()),
        }
    }

    pub(super) fn delete_instance(&mut self, name: &Name) -> Result<Outcome, Refusal> {
        let user = self.streams.values().find(|stream| stream.spec.instances().any(|used| used == name));
        if let Some(stream) = user {
            return Err(Refusal::InstanceInUse { instance: name.clone(), stream: stream.spec.name.clone() });
        }
        if let Some(link) =
            self.links.values().find(|link| link.spec.instances().chain(link.declared()).any(|used| used == name))
        {
            return Err(Refusal::InstanceUsedByLink { instance: name.clone(), link: link.spec.name.clone() });
        }
        if let Some(user) = self.catalog.objects().find(|object| object.instances().contains(&name)) {
            return Err(BusRefusal::InstanceInUse { instance: name.clone(), user: user.id() }.into());
        }
        match self.instances.remove(name) {
            Some(_) => Ok(Outcome::Done),
            None => Err(Refusal::NoSuchInstance(name.clone())),
        }
    }
}
