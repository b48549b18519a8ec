//! Lets the retention of a real broker delete files of its commit log.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use causeway_rocketmq::wire::code::request::SEND_MESSAGE_V2;

use super::admin::Admin;
use super::settings::ClusterSettings;

const FILE_BYTES: usize = 4 << 20;
const CLEAN_INTERVAL: Duration = Duration::from_millis(200);
const SYSTEM_BUSY: i64 = 2;
const CLEAN_EXPIRED_CONSUMEQUEUE: i32 = 306;

impl ClusterSettings {
    /// Small files, and retention at every hour of the day. It begins a minute after the broker.
    pub fn ageing(self) -> Self {
        let hours = Vec::from_iter((0..24).map(|hour| format!("{hour:02}")));
        self.property("mapedFileSizeCommitLog", &FILE_BYTES.to_string())
            .property("mappedFileSizeCommitLog", &FILE_BYTES.to_string())
            .property("deleteWhen", &hours.join(";"))
            .property("cleanResourceInterval", &CLEAN_INTERVAL.as_millis().to_string())
            .property("cleanFileForciblyEnable", "false")
    }
}

impl Admin<'_> {
    /// Fills the current file of an [ageing](ClusterSettings::ageing) master. Returns the files of its messages.
    pub fn close_files(&self, broker: usize) -> BTreeSet<PathBuf> {
        let broker = &self.cluster.brokers[broker];
        let used = || {
            let files = std::fs::read_dir(broker.store().join("commitlog")).unwrap().map(|file| file.unwrap().path());
            // Brokers create the next file in advance.
            let is_used = |file: &PathBuf| std::fs::read(file).unwrap().iter().take(4).any(|byte| *byte != 0);
            BTreeSet::from_iter(files.filter(is_used))
        };
        // Links and assessments leave out the topic with the broker's name.
        let values = ["LOAD", broker.name(), "TBW102", "4", "0", "0", "1", "0", "", "0"];
        let (files, fields) =
            (used(), Vec::from_iter(["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"].into_iter().zip(values)));
        while used().last() == files.last() {
            let answer =
                self.remote.call(&broker.address(), SEND_MESSAGE_V2, &fields, &vec![0; FILE_BYTES / 4]).unwrap();
            assert!([0, SYSTEM_BUSY].contains(&answer.code), "{}", answer.remark);
        }
        files
    }

    /// Dates these files back, and waits until their broker has deleted them.
    pub fn expire(&self, files: &BTreeSet<PathBuf>) {
        let (began, long_ago) = (Instant::now(), SystemTime::now() - Duration::from_secs(30 * 86_400));
        while files.iter().any(|file| file.exists()) {
            assert!(began.elapsed() < Duration::from_secs(150), "retention does not delete {files:?}");
            files.iter().flat_map(File::open).for_each(|file| file.set_modified(long_ago).unwrap());
            sleep(CLEAN_INTERVAL);
        }
        // It corrects its queues next, and 4.x shows no sign of that in an expired one.
        sleep(CLEAN_INTERVAL * 5);
    }

    /// Lets all messages of a master expire.
    pub fn age(&self, broker: usize) {
        self.expire(&self.close_files(broker));
    }

    /// As `mqadmin cleanExpiredCQ`: queues without messages begin at offset 0 again.
    pub fn clean_expired_queues(&self, broker: usize) {
        self.accepted(&self.cluster.brokers[broker].address(), CLEAN_EXPIRED_CONSUMEQUEUE, &[], &[]);
    }
}
