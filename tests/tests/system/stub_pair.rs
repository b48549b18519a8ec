//! One node between two stub brokers.

use std::collections::BTreeMap;

use causeway_tests::estate::{Estate, StubBroker};
use causeway_tests::members::succeeded;
use causeway_tests::scenario::node::{Node, NodeSettings};
use tempfile::TempDir;

pub(crate) const CREATE: &str = "link create dr --from source --to target";

pub(crate) struct Pair {
    pub(crate) node: Node,
    pub(crate) source: StubBroker,
    pub(crate) target: StubBroker,
    _folder: TempDir,
}

impl Pair {
    pub(crate) fn start() -> Self {
        Self::between(StubBroker::start(), StubBroker::start())
    }

    pub(crate) fn between(source: StubBroker, target: StubBroker) -> Self {
        let folder = tempfile::tempdir().unwrap();
        // Verification has a budget of its own, which a small link does not use up.
        let node = Node::start(folder.path(), &NodeSettings::default().key("verification.messages_per_second", 0));
        node.register("source", &source.access());
        node.register("target", &target.access());
        Self { node, source, target, _folder: folder }
    }

    /// Links topics with so many queues each, and waits for their messages and the offsets of their groups.
    pub(crate) fn linked(size: (u64, u64)) -> (Self, Estate) {
        let pair = Self::start();
        let estate = Estate::create(&pair.source.stub.address(), size, 16);
        pair.run(CREATE);
        estate.wait_copied(&pair.target.stub.address(), 0);
        estate.wait_consumed(&pair.target.stub.address(), 0);
        (pair, estate)
    }

    pub(crate) fn run(&self, line: &str) -> String {
        succeeded(&self.node.command(&Vec::from_iter(line.split(' '))))
    }

    /// Requests to both brokers by code, after those that `before` has.
    pub(crate) fn requests_since(&self, before: &BTreeMap<i32, u64>) -> BTreeMap<i32, u64> {
        let mut all = BTreeMap::new();
        for (code, count) in self.source.stub.all_requests().into_iter().chain(self.target.stub.all_requests()) {
            *all.entry(code).or_default() += count;
        }
        before.iter().for_each(|(code, count)| *all.entry(*code).or_default() -= count);
        all
    }
}
