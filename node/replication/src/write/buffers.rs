//! Pool of buffers for large batches, shared by all partitions of a node.
//!
//! An allocator returns memory of this size to the kernel and requests it again. That costs a page fault per 4 KiB of
//! each batch. It also copies growing batches, because their final size is not known in advance. Pooled buffers are
//! already mapped and have grown already. Few are kept, so an idle node uses little memory. Partitions with small
//! batches never take one.

use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::{Bytes, BytesMut};

/// Batches up to this many bytes do not use the pool.
const SMALL: usize = 64 * 1024;

/// Larger buffers are freed, so that a single message of maximum size does not occupy its memory forever. The
/// buffer of a full batch of the default size is kept, with its spare room.
const LARGE: usize = 2 * 1024 * 1024;

/// Maximum number of unused bytes that are kept.
const KEPT: usize = 4 * 1024 * 1024;

/// Unused buffers.
#[derive(Debug, Default)]
pub struct Buffers {
    free: Mutex<Vec<BytesMut>>,
}

impl Buffers {
    /// Returns an empty buffer for a batch of about the expected size.
    pub(crate) fn take(&self, expected: usize) -> BytesMut {
        if expected <= SMALL {
            return BytesMut::with_capacity(expected);
        }
        let used = self.lock().pop();
        // Consecutive batches differ by up to one response of the source.
        used.unwrap_or_else(|| BytesMut::with_capacity(expected.saturating_add(expected / 4)))
    }

    /// Returns the memory of a sent batch to the pool, unless it is still referenced.
    pub(crate) fn give_back(&self, batch: Bytes) {
        let Ok(mut buffer) = batch.try_into_mut() else { return };
        buffer.clear();
        let mut free = self.lock();
        if (SMALL + 1..=LARGE).contains(&buffer.capacity()) && bytes(&free).saturating_add(buffer.capacity()) <= KEPT {
            free.push(buffer);
        }
    }

    /// A poisoned lock is harmless, because no operation can leave the list in an invalid state.
    fn lock(&self) -> MutexGuard<'_, Vec<BytesMut>> {
        self.free.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn bytes(buffers: &[BytesMut]) -> usize {
    buffers.iter().map(BytesMut::capacity).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::ReplicateSettings;

    fn written(buffers: &Buffers, bytes: usize) -> Bytes {
        let mut buffer = buffers.take(bytes);
        buffer.resize(bytes, 7);
        buffer.freeze()
    }

    #[test]
    fn a_large_buffer_is_used_again_and_comes_back_empty() {
        let buffers = Buffers::default();
        let batch = written(&buffers, 300_000);
        let memory = batch.as_ptr();
        buffers.give_back(batch);
        let again = buffers.take(100_000);
        assert_eq!((again.as_ptr(), again.len()), (memory, 0));
        assert!(again.capacity() >= 300_000);
    }

    #[test]
    fn the_buffer_of_a_full_batch_is_kept() {
        let buffers = Buffers::default();
        buffers.give_back(written(&buffers, ReplicateSettings::default().batch_bytes));
        assert_eq!(buffers.lock().len(), 1);
    }

    #[test]
    fn a_buffer_that_somebody_still_holds_is_left_to_him() {
        let buffers = Buffers::default();
        let batch = written(&buffers, 300_000);
        buffers.give_back(batch.clone());
        assert!(buffers.lock().is_empty());
        assert!(batch.iter().all(|byte| *byte == 7));
    }

    #[test]
    fn small_and_very_large_ones_are_not_kept_and_few_of_the_others() {
        let buffers = Buffers::default();
        for bytes in [1_000, SMALL, LARGE + 1] {
            buffers.give_back(written(&buffers, bytes));
            assert!(buffers.lock().is_empty(), "{bytes}");
        }
        let batches: Vec<_> = (0..2 * KEPT / 300_000).map(|_| written(&buffers, 300_000)).collect();
        batches.into_iter().for_each(|batch| buffers.give_back(batch));
        let kept = bytes(&buffers.lock());
        assert!((KEPT - 400_000..=KEPT).contains(&kept), "{kept}");
        drop(buffers.take(300_000));
        assert!(bytes(&buffers.lock()) <= kept - 300_000, "there is room again for what is in use");
    }
}
