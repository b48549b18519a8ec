//! Finds a stream by its id or its topics without a search.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use crate::ids::StreamId;
use crate::name::Name;
use crate::shared_map::SharedMap;
use crate::stream::Stream;
use crate::topic::Endpoint;

/// Cache of the names of streams by their ids, which all copies of a state share. Each answer is checked against the
/// streams, so its content never changes a result. It is not stored, and not compared.
#[derive(Clone, Default)]
pub struct StreamNames {
    by_id: Arc<RwLock<BTreeMap<StreamId, Name>>>,
    index: Arc<Mutex<Index>>,
}

/// What the checks of a new stream need to know about all others.
#[derive(Default)]
struct Index {
    /// The streams that were last asked about.
    streams: SharedMap<Name, Stream>,
    by_topic: BTreeMap<Endpoint, BTreeSet<Name>>,
    rule_bytes: usize,
}

impl StreamNames {
    /// Streams that read or write a topic, in the order of their names.
    pub(super) fn using<'a>(&self, streams: &'a SharedMap<Name, Stream>, topic: &Endpoint) -> Vec<&'a Stream> {
        self.index(streams).by_topic.get(topic).into_iter().flatten().filter_map(|name| streams.get(name)).collect()
    }

    /// Sum of [`Stream::rule_bytes`].
    pub(super) fn rule_bytes(&self, streams: &SharedMap<Name, Stream>) -> usize {
        self.index(streams).rule_bytes
    }

    fn index(&self, streams: &SharedMap<Name, Stream>) -> MutexGuard<'_, Index> {
        let mut index = self.index.lock().unwrap_or_else(PoisonError::into_inner);
        let before = std::mem::replace(&mut index.streams, streams.clone());
        for change in streams.changes_since(&before) {
            let mut by_id = self.by_id.write().unwrap_or_else(PoisonError::into_inner);
            if let Some(was) = change.before {
                by_id.remove(&was.id);
                index.rule_bytes -= was.rule_bytes();
                for end in [&was.spec.source, &was.spec.target] {
                    if index.by_topic.get_mut(end).is_some_and(|names| names.remove(change.key) && names.is_empty()) {
                        index.by_topic.remove(end);
                    }
                }
            }
            if let Some(is) = change.now {
                by_id.insert(is.id, change.key.clone());
                index.rule_bytes += is.rule_bytes();
                for end in [&is.spec.source, &is.spec.target] {
                    index.by_topic.entry(end.clone()).or_default().insert(change.key.clone());
                }
            }
        }
        index
    }

    pub(super) fn find<'a>(&self, streams: &'a SharedMap<Name, Stream>, id: StreamId) -> Option<&'a Stream> {
        let known =
            self.by_id.read().unwrap_or_else(PoisonError::into_inner).get(&id).and_then(|name| streams.get(name));
        if let Some(stream) = known.filter(|stream| stream.id == id) {
            return Some(stream);
        }
        let (name, stream) = streams.iter().find(|(_, stream)| stream.id == id)?;
        let mut names = self.by_id.write().unwrap_or_else(PoisonError::into_inner);
        if (streams.len() / 2..streams.len().saturating_mul(2)).contains(&names.len()) {
            names.insert(id, name.clone());
        } else {
            // Most streams are missing, or most of these are deleted.
            *names = streams.iter().map(|(name, stream)| (stream.id, name.clone())).collect();
        }
        Some(stream)
    }
}

impl PartialEq for StreamNames {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for StreamNames {}

impl fmt::Debug for StreamNames {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("StreamNames")
    }
}
