//! Relaying side: answers the requests of owners in other regions.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use causeway_cluster::StreamServer;
use causeway_cluster::transport::Peer;
use causeway_cluster::transport::streams::{NotServed, StreamSender};
use causeway_core::codec;
use causeway_core::ids::NodeId;
use causeway_replication::dormant::Look;
use causeway_replication::ports::{Queue as _, Read, Source};
use causeway_replication::read::recreation::RecreationGuard;
use causeway_replication::traces::message_tracer::At;
use causeway_replication::traces::{MessageTracer, Sampling, Tracer};
use causeway_rules::REVISION;
use causeway_rules::event::Names;
use tokio::sync::Semaphore;

use crate::connections::nearby::{DormantQueues, FarTable};
use crate::relay::compression::{Compression, Packer};
use crate::relay::follow::Following;
use crate::relay::prefilter::Screen;
use crate::relay::settings::RelaySettings;
use crate::relay::stats::Figures;
use crate::relay::wire::{Answer, Answered, Ask, BatchWriter, Follow, Refusal, RelayedQueue, Screened, Wanted};
use crate::relay::{looks, tables};

/// Opens sources for relaying.
pub(crate) trait Origins: Send + Sync + 'static {
    type Source: Source;

    fn open(&self, place: &RelayedQueue) -> impl Future<Output = Result<Self::Source, Refusal>> + Send;

    /// Reads a table now. None after any failure: the node that asks finds out the reason itself.
    fn table(&self, table: &FarTable) -> impl Future<Output = Option<Bytes>> + Send;

    /// Looks at queues now. None if the instance is not the one that the other node knows.
    fn look(&self, _asked: &DormantQueues) -> impl Future<Output = Option<Vec<Look>>> + Send {
        std::future::ready(None)
    }
}

/// Result of a request.
enum Served<S> {
    /// A single reply.
    Answered(Bytes),
    /// A stream that follows a queue.
    Following { source: S, follow: Follow, screen: Box<Screen>, traced: Option<Box<Traced>> },
}

/// Tracing requested by an owner, and the queue it applies to.
struct Traced {
    sampling: Sampling,
    place: RelayedQueue,
}

pub(crate) struct Server<O> {
    origins: O,
    /// Distinguishes the connections of this process from those of earlier ones.
    process: u128,
    /// One for each stream that collects a large batch.
    places: Semaphore,
    tables: tables::Sent,
    figures: Arc<Figures>,
    tracer: Option<Arc<Tracer>>,
}

impl<O: Origins> Server<O> {
    pub(crate) fn new(origins: O, process: u128, settings: &RelaySettings, figures: Arc<Figures>) -> Self {
        let places = Semaphore::new(settings.served_streams.min(Semaphore::MAX_PERMITS));
        let tables = tables::Sent::new(u64::try_from(process >> 64).unwrap_or_default());
        Self { origins, process, places, tables, figures, tracer: None }
    }

    /// Enables tracing for owners that request it.
    pub(crate) fn tracing(self, tracer: Option<Arc<Tracer>>) -> Self {
        Self { tracer, ..self }
    }

    async fn answer_table(
        &self,
        from: NodeId,
        (table, known): (FarTable, Option<u64>),
        mut sender: StreamSender,
    ) -> Option<()> {
        let bytes = self.origins.table(&table).await?;
        sender.send(self.tables.reply((from, table), known, bytes).await?).await.ok()
    }

    async fn answer_looks(&self, asked: DormantQueues, mut sender: StreamSender) -> Option<()> {
        sender.set_compression(true);
        sender.send(looks::reply(&self.origins.look(&asked).await?)?).await.ok()
    }

    async fn answer(&self, opening: &[u8], mut sender: StreamSender) {
        let message = match self.ask(opening).await {
            Ok(Served::Following { source, follow, screen, traced }) => {
                sender.set_compression(follow.compression != Compression::Off);
                let (packer, figures) = (Packer::new(follow.compression), Arc::clone(&self.figures));
                let (process, _served) = (self.process, self.figures.serves());
                let tracer = traced.zip(self.tracer.as_ref()).map(|(traced, tracer)| traced.by(tracer));
                let source = RecreationGuard::new(source);
                let following = Following { source, follow, screen, process, sender, packer, figures, tracer };
                return following.run(&self.places).await;
            }
            Ok(Served::Answered(message)) => message,
            Err(refusal) => Answer::Refused(refusal).short(),
        };
        // The owner may be gone.
        let _ = sender.send(message).await;
    }

    async fn ask(&self, opening: &[u8]) -> Result<Served<O::Source>, Refusal> {
        let ask: Ask = codec::decode(opening).map_err(|_| Refusal::NotUnderstood)?;
        let source = self.origins.open(&ask.place).await?;
        if ask.leave_slave {
            source.leave_slave();
        }
        let target_topic = if let Wanted::FollowTo { topic, .. } = ask.wanted { Some(topic) } else { None };
        let following = |follow: Follow, share, screened: Option<Screened>, sampling: Option<Sampling>| {
            let mut screen = Screen::new(&follow, target_topic, share)?;
            if let Some(Screened { region, topic, rules, revision }) = screened {
                if revision != REVISION {
                    return Err(Refusal::NotUnderstood);
                }
                let instance = ask.place.instance.as_str();
                let names = Names { region: region.as_str(), account: "", instance, topic: &topic };
                screen = screen.with_rules(&rules, names)?;
            }
            let traced = sampling.map(|sampling| Box::new(Traced { sampling, place: ask.place.clone() }));
            Ok(Served::Following { source: source.clone(), follow, screen: Box::new(screen), traced })
        };
        let answered = match ask.wanted {
            Wanted::Follow(follow) => return following(follow, None, None, None),
            Wanted::FollowLane(follow, share) => return following(follow, Some(share), None, None),
            Wanted::FollowRules { follow, share, region, topic, rules, revision } => {
                return following(follow, share, Some(Screened { region, topic, rules, revision }), None);
            }
            Wanted::FollowTraced { follow, share, screened, sampling } => {
                return following(follow, share, screened, Some(sampling));
            }
            Wanted::FollowTo { follow, share, screened, sampling, .. } => {
                return following(follow, share, screened, sampling);
            }
            Wanted::Read { offset, maximum_messages } => source
                .read(offset, maximum_messages.max(1), Duration::ZERO)
                .await
                .map(|read| self.raw(&read, Compression::Off)),
            Wanted::Digests { offset, maximum_messages } => {
                let read = source.read(offset, maximum_messages.max(1), Duration::ZERO).await;
                read.map(|read| self.raw(&without_bodies(read), Compression::Zstd))
            }
            Wanted::Bounds => source.bounds().await.map(|bounds| Answer::Bounds(bounds).short()),
            Wanted::OffsetAt(time) => source.offset_at(time).await.map(|offset| Answer::Offset(offset).short()),
            Wanted::HistoryLimit => source.history_limit().await.map(|bytes| Answer::HistoryLimit(bytes).short()),
        };
        Ok(Served::Answered(answered.unwrap_or_else(|failure| Answer::Failed(failure).short())))
    }

    /// Encodes a read unchanged.
    fn raw(&self, read: &Read, compression: Compression) -> Bytes {
        let answered = Answered { process: self.process, connection: read.connection, from_slave: read.from_slave };
        let mut writer = BatchWriter::new();
        match read.records.iter().try_for_each(|record| writer.add(record)) {
            Ok(()) => writer.finish(answered, read.bounds, compression).0,
            Err(unsendable) => Answer::Failed(unsendable.into()).short(),
        }
    }
}

fn without_bodies(mut read: Read) -> Read {
    read.records.iter_mut().for_each(|record| record.body = vec![0; record.body.len()].into());
    read
}

impl Traced {
    fn by(&self, tracer: &Arc<Tracer>) -> MessageTracer {
        let RelayedQueue { instance, topic, queue, .. } = &self.place;
        let queue = (queue.broker.as_str(), queue.queue);
        MessageTracer::of_relay(tracer, self.sampling, At { instance: instance.as_str(), topic, queue, stream: None })
    }
}

impl<O: Origins> StreamServer for Server<O> {
    fn serve(
        &self,
        from: Arc<Peer>,
        opening: Bytes,
        sender: StreamSender,
    ) -> Pin<Box<dyn Future<Output = Result<(), NotServed>> + Send + '_>> {
        Box::pin(async move {
            if let Some(asked) = tables::asked(&opening) {
                Box::pin(self.answer_table(from.identity.node, asked, sender)).await;
            } else if let Some(asked) = looks::asked(&opening) {
                Box::pin(self.answer_looks(asked, sender)).await;
            } else {
                self.answer(&opening, sender).await;
            }
            Ok(())
        })
    }
}
