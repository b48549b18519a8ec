//! The links as the API shows them. The operator takes the roles of instances from here.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::act::{INSTANCES, TOPICS};
use crate::api::text;

/// The link to which `move-topics` gives the first topic.
pub(super) const OWN_LINK: &str = "own";

#[derive(Debug, Clone)]
pub(super) struct Link {
    pub(super) name: String,
    pub(super) primary: usize,
    pub(super) standby: usize,
    pub(super) view: Value,
}

pub(super) fn instance_named(name: &Value) -> usize {
    INSTANCES.iter().position(|instance| name == instance).unwrap_or_else(|| panic!("no instance {name}"))
}

impl Link {
    pub(super) fn new(view: &Value) -> Self {
        let [source, target, primary] = ["source", "target", "primary"].map(|field| instance_named(&view[field]));
        Self { name: text(&view["name"]).to_owned(), primary, standby: source + target - primary, view: view.clone() }
    }

    pub(super) fn is_moving(&self) -> bool {
        !self.view["operation"].is_null()
    }

    pub(super) fn is_undecided(&self) -> bool {
        self.view["undecided"] == true
    }

    /// The body that creates or updates it.
    pub(super) fn settings(&self) -> Value {
        let fields = ["name", "source", "target", "topics", "delayed", "failover_rule"].into_iter();
        fields.filter(|field| !self.view[field].is_null()).map(|field| (field, self.view[field].clone())).collect()
    }

    pub(super) fn excluding(&self, topic: &str, is_excluded: bool) -> Value {
        let others =
            crate::api::items(&self.view["topics"]["exclude"]).iter().map(text).filter(|other| *other != topic);
        let mut settings = self.settings();
        settings["topics"]["exclude"] = json!(Vec::from_iter(others.chain(is_excluded.then_some(topic))));
        settings
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Links(pub(super) Vec<Link>);

impl Links {
    pub(super) fn named(&self, name: &str) -> Option<Link> {
        self.0.iter().find(|link| link.name == name).cloned()
    }

    /// All but spares.
    pub(super) fn active(&self) -> Vec<Link> {
        self.0.iter().filter(|link| link.view["spare"] != true).cloned().collect()
    }

    pub(super) fn of_topic(&self, topic: &str) -> impl Iterator<Item = &Link> {
        let is_own = topic == TOPICS[0] && self.0.iter().any(|link| link.name == OWN_LINK);
        self.0.iter().filter(move |link| link.view["spare"] != true && (link.name == OWN_LINK) == is_own)
    }

    /// The instance to which no link copies a topic.
    pub(super) fn primary_of(&self, topic: &str) -> usize {
        let mut primaries = self.of_topic(topic).map(|link| link.primary);
        primaries.find(|at| self.of_topic(topic).all(|link| link.standby != *at)).unwrap_or(0)
    }

    pub(super) fn instances(&self) -> Vec<usize> {
        BTreeSet::from_iter(self.0.iter().flat_map(|link| [link.primary, link.standby])).into_iter().collect()
    }

    /// The primary of a topic for 0, and one of its standbys otherwise.
    pub(super) fn in_role(&self, role: usize, topic: &str) -> usize {
        let primary = self.primary_of(topic);
        let standbys = Vec::from_iter(self.instances().into_iter().filter(|at| *at != primary));
        role.checked_sub(1).map_or(primary, |index| standbys[index % standbys.len()])
    }

    pub(super) fn pick(&self, index: usize) -> Link {
        self.active().into_iter().cycle().nth(index).unwrap()
    }

    /// A link that begins where producers are.
    pub(super) fn movable(&self, index: usize) -> Link {
        let first =
            TOPICS.iter().flat_map(|topic| self.of_topic(topic).filter(|link| link.primary == self.primary_of(topic)));
        Vec::from_iter(first)[index].clone()
    }
}
