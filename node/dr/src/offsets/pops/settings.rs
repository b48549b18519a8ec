//! Follows the settings of a broker that decide whether its notes show all pops. They can change while it runs.

use std::time::Duration;

use causeway_rocketmq::{Client, Error};
use tokio::time::Instant;

use crate::offsets::pops::hidden::{Cause, Veil};

const READ_INTERVAL: Duration = Duration::from_mins(10);

#[derive(Debug, Default)]
pub(super) struct Settings {
    read_at: Option<Instant>,
    cause: Option<Cause>,
    pops_by_default: bool,
    /// True if the broker began to use RocksDB between two readings.
    has_switched: bool,
}

impl Settings {
    pub(super) async fn refresh(&mut self, client: &Client, broker: &str) -> Result<(), Error> {
        if self.read_at.is_some_and(|at| at.elapsed() < READ_INTERVAL) {
            return Ok(());
        }
        let limits = client.broker_limits(broker).await?;
        let cause = match &limits {
            Some(limits) if limits.hides_pops == Some(true) => Some(Cause::RocksDb),
            Some(limits) => limits.has_pop_store.then_some(Cause::OpenRocksDb),
            None => Some(Cause::Refused),
        };
        let is_new = self.read_at.is_some() && !self.has_rocksdb();
        self.has_switched = cause.is_some_and(Cause::is_rocksdb) && (is_new || self.has_switched);
        self.pops_by_default = limits.is_some_and(|limits| limits.pops_by_default);
        (self.cause, self.read_at) = (cause, Some(Instant::now()));
        Ok(())
    }

    /// Reason why the settings do not prove that all pops are noted.
    pub(super) fn cause(&self) -> Option<Cause> {
        self.cause
    }

    pub(super) fn has_rocksdb(&self) -> bool {
        self.cause.is_some_and(Cause::is_rocksdb)
    }

    pub(super) fn veil(&self, cause: Option<Cause>) -> Option<Veil> {
        Some(Veil { cause: cause?, pops_by_default: self.pops_by_default, is_late: self.has_switched })
    }
}

#[cfg(test)]
mod tests {
    use causeway_rocketmq::ClientSettings;
    use causeway_rocketmq::stub::{Stub, StubOptions};

    use super::*;

    #[tokio::test]
    async fn a_switch_to_rocksdb_is_noticed_and_outdates_the_synced_offsets() {
        let stub = Stub::start(StubOptions::default()).await.unwrap();
        let client = Client::new(ClientSettings::new(vec![stub.address()])).unwrap();
        let mut settings = Settings::default();
        settings.refresh(&client, "stub").await.unwrap();
        assert_eq!(settings.cause(), None);
        stub.store().configuration = "popConsumerKVServiceEnable=true".to_owned();
        tokio::time::pause();
        tokio::time::advance(READ_INTERVAL).await;
        tokio::time::resume();
        settings.refresh(&client, "stub").await.unwrap();
        let veil = settings.veil(settings.cause()).unwrap();
        assert_eq!((veil.cause, veil.is_late), (Cause::RocksDb, true));
    }
}
