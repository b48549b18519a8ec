//! Collects the progress of readers for the checkpoint keeper.
//!
//! A run stays listed until its last progress is committed. Then the next one begins from the committed state.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use causeway_core::bus::{Reader, ReaderId, Report};
use causeway_core::ids::NodeId;
use causeway_core::state::State;
use tokio::sync::oneshot;

use crate::readers::run::Run;

#[derive(Default)]
pub struct ReaderBoard(Mutex<BTreeMap<ReaderId, Watched>>);

struct Watched {
    run: Arc<Run>,
    /// Set when the run has ended. Dropping it tells the supervisor.
    ended: Option<oneshot::Sender<()>>,
}

impl ReaderBoard {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<ReaderId, Watched>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn watch(&self, run: Arc<Run>) {
        self.lock().insert(run.id.clone(), Watched { run, ended: None });
    }

    /// Notes the end of a run. The result completes when its progress is committed, or can no longer be.
    pub(crate) fn end(&self, id: &ReaderId) -> oneshot::Receiver<()> {
        let (ended, committed) = oneshot::channel();
        if let Some(watched) = self.lock().get_mut(id) {
            watched.ended = Some(ended);
        }
        committed
    }

    /// True if no run waits for its last commit.
    pub(crate) fn is_clean(&self) -> bool {
        self.lock().values().all(|watched| watched.ended.is_none())
    }

    /// Everything that differs from the committed state, and the runs that have ended.
    pub(crate) fn collect(&self, me: NodeId, view: &State) -> (Vec<Report>, Vec<ReaderId>) {
        let all = self.lock();
        let report = |(id, reader): (&ReaderId, &Arc<Reader>)| {
            let watched = all.get(id);
            let began = watched.map_or(reader, |watched| &watched.run.reader);
            let (progress, stop) =
                watched.map_or_else(|| (reader.progress.clone(), None), |watched| watched.run.report());
            // A stop is reported when the whole run has ended, so that a decision finds nothing running.
            let has_ended = watched.is_none_or(|watched| watched.ended.is_some());
            let (stop, releases) = (stop.filter(|_| has_ended), reader.revoked && has_ended);
            let stop = stop.or_else(|| watched?.run.retrying());
            let is_news = began.epoch == reader.epoch
                && (progress != reader.progress || stop != reader.extensions.retrying || releases);
            is_news.then(|| Report {
                reader: id.clone(),
                epoch: began.epoch,
                revision: began.revision,
                progress,
                stop,
                releases,
            })
        };
        let reports = view.readers.iter().filter(|(_, reader)| reader.owner == Some(me)).filter_map(report).collect();
        (reports, all.iter().filter(|(_, watched)| watched.ended.is_some()).map(|(id, _)| id.clone()).collect())
    }

    /// Removes ended runs whose collection is committed.
    pub(crate) fn settle(&self, ended: &[ReaderId]) {
        let mut all = self.lock();
        ended.iter().for_each(|id| drop(all.remove(id)));
    }
}

impl std::fmt::Debug for ReaderBoard {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_list().entries(self.lock().keys()).finish()
    }
}
