//! Reads of instances that outlast a request. Clients repeat the request with an id until there is a result.
//!
//! A node that does not know an id begins the work under it. So a client also gets its result after a restart, or
//! through a load balancer.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use causeway_api::migration::Reading;
use causeway_core::error_code::ErrorCode;
use causeway_dr::migration::Progress;
use causeway_replication::request_error::RequestError;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

use crate::http::answer::{Error, random_id};

const MAXIMUM_READINGS: usize = 4;

/// Time for which a request waits for the result.
const PATIENCE: Duration = Duration::from_secs(1);

/// Work ends, and its result is dropped, when nobody has asked for so long.
const ABANDONED: Duration = Duration::from_secs(20);

const LONGEST: Duration = Duration::from_secs(1_800);

/// The id, and the user and options that it was given for.
type Key = (String, String);

pub(crate) struct Readings<T>(Arc<Mutex<BTreeMap<Key, Arc<Work<T>>>>>);

struct Work<T> {
    progress: Arc<Progress>,
    asked: Notify,
    result: watch::Sender<Option<Result<T, RequestError>>>,
}

impl<T> Default for Readings<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T: 'static> Readings<T> {
    /// Begins `read` unless it runs, and waits a moment. A result is returned once, so it is never an old one.
    pub(crate) async fn ask<F: Future<Output = Result<T, RequestError>> + 'static>(
        &self,
        id: Option<String>,
        subject: String,
        read: impl FnOnce(Arc<Progress>) -> F,
    ) -> Result<Reading<T>, Error> {
        let key = (id.unwrap_or_else(random_id), subject);
        let work = self.work(&key, read)?;
        work.asked.notify_one();
        let is_done = timeout(PATIENCE, work.result.subscribe().wait_for(Option::is_some)).await.is_ok();
        let result = if is_done { work.result.send_replace(None) } else { None };
        if result.is_some() {
            self.forget(&work);
        }
        Ok(Reading { id: key.0, progress: work.progress.now(), result: result.transpose()? })
    }

    fn work<F: Future<Output = Result<T, RequestError>> + 'static>(
        &self,
        key: &Key,
        read: impl FnOnce(Arc<Progress>) -> F,
    ) -> Result<Arc<Work<T>>, Error> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(work) = all.get(key) {
            return Ok(Arc::clone(work));
        }
        if all.len() >= MAXIMUM_READINGS {
            let why = format!("{MAXIMUM_READINGS} tests and plans are under way already; ask again in a moment");
            return Err(Error::Unavailable { why, leader: None, nothing_done: true });
        }
        let work = Arc::new(Work { progress: Arc::default(), asked: Notify::new(), result: watch::channel(None).0 });
        all.insert(key.clone(), Arc::clone(&work));
        let (readings, reading, own) = (Self(Arc::clone(&self.0)), read(Arc::clone(&work.progress)), Arc::clone(&work));
        let result = work.result.clone();
        let task = actix_web::rt::spawn(async move {
            let late = || {
                RequestError::new(ErrorCode::TimedOut, format!("the check took longer than {} s", LONGEST.as_secs()))
            };
            result.send_replace(Some(timeout(LONGEST, reading).await.unwrap_or_else(|_| Err(late()))));
        });
        actix_web::rt::spawn(async move {
            while timeout(ABANDONED, own.asked.notified()).await.is_ok() {}
            task.abort();
            readings.forget(&own);
        });
        Ok(work)
    }

    fn forget(&self, work: &Arc<Work<T>>) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).retain(|_, other| !Arc::ptr_eq(work, other));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[actix_web::test]
    async fn work_goes_on_between_requests_and_ends_when_nobody_asks() {
        tokio::time::pause();
        let readings = Readings::default();
        let ask = |id: &str, user: &str, result: u32| {
            readings.ask(Some(id.to_owned()), user.to_owned(), move |_| async move {
                tokio::time::sleep(PATIENCE * 3 / 2).await;
                Ok(result)
            })
        };
        assert_eq!(ask("a", "ann", 1).await.unwrap().result, None);
        assert_eq!(ask("a", "bob", 2).await.unwrap().result, None);
        assert_eq!(ask("a", "ann", 3).await.unwrap().result, Some(1));
        for id in ["a", "b", "c"] {
            assert_eq!(ask(id, "ann", 4).await.unwrap().result, None);
        }
        assert!(ask("d", "ann", 5).await.is_err());
        tokio::time::sleep(ABANDONED).await;
        assert!(readings.0.lock().unwrap().is_empty());
    }
}
