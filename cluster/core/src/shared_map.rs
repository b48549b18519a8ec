//! An ordered map whose copies share what has not changed.
//!
//! Every commit makes a new view of the state. With this map that costs by the entries that it changes, and a reader
//! finds the differences between two views without going through the rest. It is stored like a `BTreeMap`.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::{Index, RangeFrom};
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A chunk with more entries is split.
const CHUNK: usize = if cfg!(test) { 4 } else { 128 };

/// Sorted, and never empty.
type Chunk<K, V> = Arc<Vec<Arc<(K, V)>>>;

/// Methods are those of `BTreeMap`. Mutable access to an entry copies it.
#[derive(Clone)]
pub struct SharedMap<K, V> {
    chunks: Arc<Vec<Chunk<K, V>>>,
    len: usize,
}

/// An entry that was added, removed or changed.
#[derive(Debug, PartialEq, Eq)]
pub struct Change<'a, K, V> {
    pub key: &'a K,
    pub before: Option<&'a V>,
    pub now: Option<&'a V>,
}

impl<K, V> SharedMap<K, V> {
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    #[must_use]
    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter { entries: &[], chunks: &self.chunks }
    }

    pub fn keys(&self) -> impl Iterator<Item = &K> + Clone {
        self.iter().map(|(key, _)| key)
    }

    pub fn values(&self) -> impl Iterator<Item = &V> + Clone {
        self.iter().map(|(_, value)| value)
    }

    pub fn clear(&mut self) {
        *self = Self::default();
    }

    /// The chunk for a key, and the position that the key has there, or would get.
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> (usize, Result<usize, usize>)
    where
        K: Borrow<Q>,
    {
        let begins_before = |chunk: &Chunk<K, V>| chunk.first().is_some_and(|entry| entry.0.borrow() <= key);
        let chunk = self.chunks.partition_point(begins_before).saturating_sub(1);
        let search = |entries: &Chunk<K, V>| entries.binary_search_by(|entry| entry.0.borrow().cmp(key));
        (chunk, self.chunks.get(chunk).map_or(Err(0), search))
    }

    pub fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        let (chunk, position) = self.find(key);
        let (key, value) = &**self.chunks.get(chunk)?.get(position.ok()?)?;
        Some((key, value))
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        Some(self.get_key_value(key)?.1)
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).1.is_ok()
    }
}

impl<K: Ord + Clone, V: Clone> SharedMap<K, V> {
    pub fn range(&self, RangeFrom { start }: RangeFrom<K>) -> Iter<'_, K, V> {
        let (chunk, Ok(position) | Err(position)) = self.find(&start);
        let Some([first, chunks @ ..]) = self.chunks.get(chunk..) else { return self.iter() };
        Iter { entries: first.get(position..).unwrap_or_default(), chunks }
    }

    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let (chunk, Ok(position)) = self.find(key) else { return None };
        let entries = Arc::make_mut(Arc::make_mut(&mut self.chunks).get_mut(chunk)?);
        Some(&mut Arc::make_mut(entries.get_mut(position)?).1)
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        let entries = Arc::make_mut(&mut self.chunks).iter_mut().flat_map(Arc::make_mut);
        entries.map(Arc::make_mut).map(|(key, value)| (&*key, value))
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.iter_mut().map(|(_, value)| value)
    }

    /// Like [`Self::values_mut`], without copying the other values.
    pub fn values_mut_if(&mut self, is_wanted: impl Fn(&V) -> bool) -> impl Iterator<Item = &mut V> {
        let entries = Arc::make_mut(&mut self.chunks).iter_mut().flat_map(Arc::make_mut);
        entries.filter(move |entry| is_wanted(&entry.1)).map(|entry| &mut Arc::make_mut(entry).1)
    }

    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        let (chunk, Err(position)) = self.find(&key) else {
            return Some(std::mem::replace(self.get_mut(&key)?, value));
        };
        let chunks = Arc::make_mut(&mut self.chunks);
        if chunks.is_empty() {
            chunks.push(Chunk::default());
        }
        let entries = Arc::make_mut(chunks.get_mut(chunk)?);
        entries.insert(position, Arc::new((key, value)));
        if entries.len() > CHUNK {
            let upper = entries.split_off(CHUNK / 2);
            chunks.insert(chunk + 1, Arc::new(upper));
        }
        self.len += 1;
        None
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let (chunk, Ok(position)) = self.find(key) else { return None };
        let chunks = Arc::make_mut(&mut self.chunks);
        let entries = Arc::make_mut(chunks.get_mut(chunk)?);
        let entry = entries.remove(position);
        if entries.is_empty() {
            chunks.remove(chunk);
        }
        self.len -= 1;
        Some(Arc::unwrap_or_clone(entry).1)
    }

    pub fn retain(&mut self, mut keeps: impl FnMut(&K, &V) -> bool) {
        for (key, _) in self.clone().iter().filter(|(key, value)| !keeps(key, value)) {
            self.remove(key);
        }
    }
}

impl<K: Ord, V: PartialEq> SharedMap<K, V> {
    /// Entries that differ from those of another map, in order. Fast if one map is derived from the other.
    pub fn changes_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = Change<'a, K, V>> {
        let (mut old, mut new) = (before.iter(), self.iter());
        std::iter::from_fn(move || {
            loop {
                let order = match (old.peek(), new.peek()) {
                    (None, None) => return None,
                    (Some(_), None) => Ordering::Less,
                    (None, Some(_)) => Ordering::Greater,
                    _ if std::ptr::eq(old.entries, new.entries) => {
                        (old.entries, new.entries) = (&[], &[]);
                        continue;
                    }
                    (Some(one), Some(other)) if Arc::ptr_eq(one, other) => {
                        _ = (old.next(), new.next());
                        continue;
                    }
                    (Some(one), Some(other)) => one.0.cmp(&other.0),
                };
                let before = if order.is_le() { old.next() } else { None };
                let now = if order.is_ge() { new.next() } else { None };
                if before != now {
                    return Some(Change { key: before.or(now)?.0, before: before.unzip().1, now: now.unzip().1 });
                }
            }
        })
    }
}

#[derive(Debug)]
pub struct Iter<'a, K, V> {
    /// Rest of the current chunk.
    entries: &'a [Arc<(K, V)>],
    chunks: &'a [Chunk<K, V>],
}

impl<'a, K, V> Iter<'a, K, V> {
    fn peek(&mut self) -> Option<&'a Arc<(K, V)>> {
        if self.entries.is_empty() {
            self.entries = self.chunks.split_off_first()?;
        }
        self.entries.first()
    }
}

impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Self { ..*self }
    }
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        self.peek()?;
        self.entries.split_off_first().map(|entry| (&entry.0, &entry.1))
    }
}

impl<'a, K, V> IntoIterator for &'a SharedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<K, V> Default for SharedMap<K, V> {
    fn default() -> Self {
        Self { chunks: Arc::default(), len: 0 }
    }
}

impl<K: Ord + Clone, V: Clone> Extend<(K, V)> for SharedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: Ord + Clone, V: Clone> FromIterator<(K, V)> for SharedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::default();
        map.extend(entries);
        map
    }
}

impl<K: Borrow<Q>, Q: Ord + ?Sized, V> Index<&Q> for SharedMap<K, V> {
    type Output = V;

    #[allow(clippy::expect_used, reason = "as with any map; tests use it")]
    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the key is in the map")
    }
}

impl<K: Ord, V: PartialEq> PartialEq for SharedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.changes_since(other).next().is_none()
    }
}

impl<K: Ord, V: Eq> Eq for SharedMap<K, V> {}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SharedMap<K, V> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_map().entries(self).finish()
    }
}

impl<K: Serialize, V: Serialize> Serialize for SharedMap<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // Collected, because the length comes first.
        serializer.collect_map(Vec::from_iter(self))
    }
}

impl<'de, K: Deserialize<'de> + Ord + Clone, V: Deserialize<'de> + Clone> Deserialize<'de> for SharedMap<K, V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        BTreeMap::deserialize(deserializer).map(Self::from_iter)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::codec::encode;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(64) })]

        #[test]
        fn it_acts_like_a_btree_map_and_its_copies_do_not_change(
            steps in prop::collection::vec((0..10_u8, 0..48_u8, 0..3_u8), 0..200),
        ) {
            let (mut map, mut model) = (SharedMap::default(), BTreeMap::new());
            let (mut old_map, mut old_model) = (map.clone(), model.clone());
            for (step, key, value) in steps {
                match step {
                    0 => (old_map, old_model) = (map.clone(), model.clone()),
                    1 | 2 => assert_eq!(map.remove(&key), model.remove(&key)),
                    3 => {
                        map.values_mut_if(|known| *known == 0).for_each(|known| *known = value);
                        model.values_mut().filter(|known| **known == 0).for_each(|known| *known = value);
                    }
                    4 => {
                        map.retain(|known, _| known / 4 != key);
                        model.retain(|known, _| known / 4 != key);
                    }
                    _ => assert_eq!(map.insert(key, value), model.insert(key, value)),
                }
                assert!(map.range(key..).eq(model.range(key..)) && old_map.iter().eq(&old_model));
                assert_eq!((map.len(), map.get(&key)), (model.len(), model.get(&key)));
                let changes = map.changes_since(&old_map).map(|change| (*change.key, change.before, change.now));
                let all = (0..48).map(|key| (key, old_model.get(&key), model.get(&key)));
                assert!(changes.eq(all.filter(|(_, before, now)| before != now)));
            }
            assert_eq!(encode(&map).unwrap(), encode(&model).unwrap());
        }
    }

    #[test]
    fn one_change_copies_and_compares_one_value() {
        // Each of these values that is compared counts as a change.
        let before: SharedMap<u32, f64> = (0..1_000).map(|key| (key, f64::NAN)).collect();
        let mut now = before.clone();
        now.insert(7, 0.0);
        assert_eq!(now.changes_since(&before).count(), 1);
    }
}
