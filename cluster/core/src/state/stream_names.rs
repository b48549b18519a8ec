//! Finds a stream by its id without a search.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use crate::ids::StreamId;
use crate::name::Name;
use crate::stream::Stream;

/// Cache of the names of streams by their ids, which all copies of a state share. Each answer is checked against the
/// streams, so its content never changes a result. It is not stored, and not compared.
#[derive(Clone, Default)]
pub struct StreamNames(Arc<RwLock<BTreeMap<StreamId, Name>>>);

impl StreamNames {
    pub(super) fn find<'a>(&self, streams: &'a BTreeMap<Name, Stream>, id: StreamId) -> Option<&'a Stream> {
        let known = self.0.read().unwrap_or_else(PoisonError::into_inner).get(&id).and_then(|name| streams.get(name));
        if let Some(stream) = known.filter(|stream| stream.id == id) {
            return Some(stream);
        }
        let (name, stream) = streams.iter().find(|(_, stream)| stream.id == id)?;
        let mut names = self.0.write().unwrap_or_else(PoisonError::into_inner);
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
