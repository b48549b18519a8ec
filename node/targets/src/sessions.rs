//! Targets that keep connections: each delivery takes an idle one, or opens another.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use futures::future::BoxFuture;

use crate::{Event, Outcome, Target, prepare};

/// A session is not used for longer. An address may lead to another server by then, and a topic have more partitions.
const MAXIMUM_AGE: Duration = Duration::from_secs(60);

/// Protocol of such a target.
pub(crate) trait Protocol: Send + Sync + 'static {
    /// A connection. Dropping it closes it.
    type Session: Send;
    /// An event in the form in which it is sent.
    type Item: Send + Sync;

    const BATCH_SIZE: usize;

    fn place(&self) -> String;

    fn prepare(&self, event: &Event) -> Result<Self::Item, String>;

    fn connect(&self) -> impl Future<Output = Result<Self::Session, Outcome>> + Send;

    /// See [`Target::test`].
    fn test(&self, session: Self::Session) -> impl Future<Output = Result<&'static str, Outcome>> + Send;

    /// Returns the outcomes of the first items. After an error the session is not used again.
    fn send(
        &self,
        session: &mut Self::Session,
        items: &[Self::Item],
    ) -> impl Future<Output = Result<Vec<Outcome>, Outcome>> + Send;
}

/// A task that serves a connection. Its end fails the requests on that connection, and dropping it closes the
/// connection.
#[cfg(any(feature = "postgresql", feature = "redis"))]
pub(crate) struct Driver {
    _task: tokio::task::JoinSet<()>,
}

#[cfg(any(feature = "postgresql", feature = "redis"))]
impl Driver {
    pub(crate) fn spawn(work: impl Future + Send + 'static) -> Self {
        let mut task = tokio::task::JoinSet::new();
        task.spawn(work.map(drop));
        Self { _task: task }
    }
}

struct Sessions<P: Protocol> {
    protocol: P,
    /// At most as many as the concurrency of the target, each with the time at which it was opened.
    idle: Mutex<Vec<(P::Session, Instant)>>,
}

pub(crate) fn target<P: Protocol>(protocol: P) -> Box<dyn Target> {
    Box::new(Sessions { protocol, idle: Mutex::default() })
}

impl<P: Protocol> Sessions<P> {
    fn idle(&self) -> MutexGuard<'_, Vec<(P::Session, Instant)>> {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        idle.retain(|(_, opened)| opened.elapsed() < MAXIMUM_AGE);
        idle
    }

    async fn send(&self, items: &[P::Item]) -> Result<Vec<Outcome>, Outcome> {
        let idle = self.idle().pop();
        if let Some((session, opened)) = idle {
            match self.send_over(session, opened, items).await {
                // The server may have closed an idle connection, which is no failure of the target.
                Err(Outcome::Again { after: None, .. }) => {}
                result => return result,
            }
        }
        self.send_over(self.protocol.connect().await?, Instant::now(), items).await
    }

    /// Trouble ends all sessions: their server may have been demoted.
    async fn send_over(
        &self,
        mut session: P::Session,
        opened: Instant,
        items: &[P::Item],
    ) -> Result<Vec<Outcome>, Outcome> {
        let result = self.protocol.send(&mut session, items).await;
        match &result {
            Ok(outcomes) if !outcomes.iter().any(Outcome::is_trouble) => self.idle().push((session, opened)),
            _ => self.idle().clear(),
        }
        result
    }
}

impl<P: Protocol> Target for Sessions<P> {
    fn place(&self) -> String {
        self.protocol.place()
    }

    fn batch_size(&self) -> usize {
        P::BATCH_SIZE
    }

    fn check(&self, event: &Event) -> Result<(), String> {
        self.protocol.prepare(event).map(drop)
    }

    fn test(&self) -> BoxFuture<'_, Result<&'static str, Outcome>> {
        async { self.protocol.test(self.protocol.connect().await?).await }.boxed()
    }

    fn deliver<'a>(&'a self, events: &'a [Event]) -> BoxFuture<'a, Vec<Outcome>> {
        async move {
            match prepare(events, |event| self.protocol.prepare(event)) {
                Ok(items) => self.send(&items).await.unwrap_or_else(|failure| failure.for_all(items.len())),
                Err(outcomes) => outcomes,
            }
        }
        .boxed()
    }
}
