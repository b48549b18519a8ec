//! The running sandbox: acts on keys, moves the applications to the primary, and ends with the report.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use crate::applications::Applications;
use crate::arguments::Arguments;
use crate::drain::Drain;
use crate::keys::{self, Key};
use crate::ledger::{Fate, Ledger};
use crate::node::Api;
use crate::observer::Observer;
use crate::place::{GROUP, LINK, Place};
use crate::reader::verify;
use crate::regions::{READER_GROUP, Regions, appear};
use crate::report::{Report, grouped};
use crate::screen::{Live, Screen};
use crate::step::{Outage, Phase, Step};

/// Time between two updates of the screen.
const FRAME: Duration = Duration::from_millis(500);

/// Time for which the producer outlives the lines of a lost region. On loopback a copy takes milliseconds, so without
/// it hardly any order would be stranded.
const CUT_OFF: Duration = Duration::from_secs(1);

pub(crate) struct Story<'a> {
    arguments: &'a Arguments,
    regions: &'a mut Regions,
    api: Api,
    screen: Screen,
    ledger: Arc<Ledger>,
    observer: Observer,
    /// Events that the webhook has received.
    events: Arc<AtomicU64>,
    applications: Option<Applications>,
    outage: Option<Outage>,
    /// False after the end of the traffic.
    produces: bool,
    /// The last event, or the answer to the last key.
    note: String,
    report: Report,
}

impl<'a> Story<'a> {
    pub(crate) fn new(
        arguments: &'a Arguments,
        regions: &'a mut Regions,
        api: Api,
        screen: Screen,
        events: Arc<AtomicU64>,
    ) -> Self {
        let ledger = Arc::<Ledger>::default();
        let observer = Observer::new(api.clone(), Arc::clone(&ledger));
        let (applications, outage, note, report) = Default::default();
        Self {
            arguments,
            regions,
            api,
            screen,
            ledger,
            observer,
            events,
            applications,
            outage,
            produces: true,
            note,
            report,
        }
    }

    /// Sends orders for the duration or until `stopped` turns true. `launched` is the start of the process.
    pub(crate) async fn run(mut self, launched: Instant, mut stopped: watch::Receiver<bool>) -> Result<Report, String> {
        let mut verifiers = JoinSet::new();
        for place in Place::BOTH {
            let client = self.regions.get(place).client(READER_GROUP)?;
            for queue in appear(&client, self.arguments.queues).await? {
                verifiers.spawn(verify(client.clone(), place, queue, Arc::clone(&self.ledger)));
            }
        }
        let started = Instant::now();
        let deadline = started + self.arguments.duration.unwrap_or(Duration::MAX).min(Duration::from_secs(1 << 32));
        let mut keys = keys::listen();
        while !self.applications.as_ref().is_some_and(Applications::has_failed) {
            self.update().await?;
            if self.step() == Step::Done {
                self.report.whole_after_seconds.get_or_insert(launched.elapsed().as_secs_f64());
            }
            tokio::select! {
                biased;
                // The sender lives as long as the run; an error would end the traffic too.
                _ = stopped.wait_for(|stopped| *stopped) => break,
                () = sleep_until(deadline) => break,
                Some(key) = keys.recv() => {
                    self.screen.line_was_typed();
                    self.note = self.press(key).await?;
                }
                () = sleep(FRAME) => {}
            }
        }
        self.report.seconds = started.elapsed().as_secs_f64();
        self.report.webhook_events = self.events.load(Ordering::Relaxed);
        self.finish().await?;
        let account = self.observer.account();
        Ok(Report { ok: account.is_whole(), account, moves: self.observer.moves, ..self.report })
    }

    /// Observes, starts the applications at the primary if they are not there, and draws.
    async fn update(&mut self) -> Result<(), String> {
        self.observer.observe(self.outage).await;
        self.report.most_stranded = self.report.most_stranded.max(self.observer.account().stranded);
        let primary = self.observer.primary;
        let is_up = self.outage.is_none_or(|outage| outage.place() != primary);
        if self.place() != Some(primary) && is_up && self.observer.primary_is_open() {
            self.stop_applications().await?;
            let (region, rate) = (self.regions.get(primary), self.produces.then_some(self.arguments.rate));
            let applications = Applications::start(primary, region, self.arguments.queues, rate, &self.ledger).await?;
            self.report.resumed_after = applications.resumed_after;
            if applications.resumed_after > 0 {
                let messages = grouped(applications.resumed_after);
                self.note = format!("Group {GROUP} resumed at its offsets in {primary}, after {messages} messages.");
            }
            self.applications = Some(applications);
        }
        self.draw(self.step());
        Ok(())
    }

    /// The region in which the applications run.
    fn place(&self) -> Option<Place> {
        self.applications.as_ref().map(|applications| applications.place)
    }

    fn step(&self) -> Step {
        if self.produces { Step::after(self.observer.facts(self.outage, self.place())) } else { Step::WaitForEnd }
    }

    fn draw(&mut self, step: Step) {
        self.screen.draw(&Live {
            link: self.observer.link.as_ref().map_err(String::as_str),
            primary: self.observer.primary,
            outage: self.outage,
            applications: self.applications.as_ref().map(|applications| applications.place),
            unprotected: self.observer.protection.as_ref().err().map(String::as_str),
            account: &self.observer.account(),
            events: self.events.load(Ordering::Relaxed),
            note: &self.note,
            step,
        });
    }

    /// Acts on a key. Returns a note for the screen.
    async fn press(&mut self, key: Key) -> Result<String, String> {
        let (primary, standby) = (self.observer.primary, self.observer.primary.other());
        let is_settled = matches!(self.observer.phase(), Phase::Copying | Phase::Paused);
        Ok(match (key, self.outage) {
            (Key::Lose, None) if is_settled => {
                self.lose(primary).await?;
                format!("Region {primary} is lost. Its producer went on for a second after copying had stopped.")
            }
            (Key::FailOver, _) => match self.api.act(format!("/v1/links/{LINK}:failover?to={standby}")).await {
                Ok(()) => format!("Same as: causeway link failover {LINK} --to {standby}"),
                Err(refusal) => format!("Refused: {refusal}"),
            },
            (Key::Copy, _) if self.observer.fate() == Fate::Stranded => match self.copy_stranded().await {
                Ok(()) => format!("Same as: causeway link stranded {LINK} --copy"),
                Err(refusal) => format!("Refused: {refusal}"),
            },
            (Key::Return, Some(Outage::Region(place))) => {
                self.end_outage().await?;
                format!("Region {place} is back, with the messages that it had.")
            }
            (Key::Broker, None) => {
                self.begin_outage(Outage::Broker(standby));
                self.stop_broker(standby).await?;
                format!("The standby's broker is stopped. Orders wait at {primary}.")
            }
            (Key::Broker, Some(Outage::Broker(_))) => {
                self.end_outage().await?;
                self.report.target_restarts += 1;
                "The broker runs again. The node finds its last copy there and continues.".to_owned()
            }
            (Key::Lose | Key::Broker, Some(outage)) => format!("Not now: {} is down.", outage.place()),
            (Key::Lose, None) => "Not now: the link does not protect yet.".to_owned(),
            (Key::Copy, _) => "Not now: no order is stranded.".to_owned(),
            (Key::Return, _) => "Not now: no region is lost.".to_owned(),
            (Key::Unknown, _) => "Type one of the keys l, f, r, c and b, then Enter.".to_owned(),
        })
    }

    /// Lines and consumers fail first, then the producer and the broker.
    async fn lose(&mut self, place: Place) -> Result<(), String> {
        self.begin_outage(Outage::Region(place));
        self.regions.get_mut(place).cut_lines().await?;
        if let Some(applications) = &mut self.applications {
            applications.kill_consumers().await;
        }
        sleep(CUT_OFF).await;
        self.stop_broker(place).await
    }

    async fn stop_broker(&mut self, place: Place) -> Result<(), String> {
        if self.place() == Some(place) {
            self.stop_applications().await?;
        }
        self.regions.get_mut(place).servers.stop_broker().await;
        Ok(())
    }

    async fn stop_applications(&mut self) -> Result<(), String> {
        let Some(mut applications) = self.applications.take() else { return Ok(()) };
        applications.kill_consumers().await;
        applications.stop_producer().await
    }

    fn begin_outage(&mut self, outage: Outage) {
        self.outage = Some(outage);
        self.note.clear();
        self.draw(Step::WaitForLoss(outage.place()));
    }

    async fn end_outage(&mut self) -> Result<(), String> {
        let Some(place) = self.outage.map(Outage::place) else { return Ok(()) };
        self.note.clear();
        self.draw(Step::WaitForReturn(place));
        self.outage = None;
        self.regions.get_mut(place).bring_back().await
    }

    async fn copy_stranded(&self) -> Result<(), String> {
        self.api.act(format!("/v1/links/{LINK}/divergence:copy")).await
    }

    /// Stops the producer, takes the steps that are left, and waits for the last orders.
    async fn finish(&mut self) -> Result<(), String> {
        self.produces = false;
        if let Some(applications) = &mut self.applications {
            applications.stop_producer().await?;
        }
        self.end_outage().await?;
        let mut drain = Drain::new(Instant::now());
        loop {
            self.update().await?;
            if self.observer.phase() == Phase::Undecided {
                self.note = match self.copy_stranded().await {
                    Ok(()) => "The sandbox copies the stranded orders before it ends.".to_owned(),
                    Err(refusal) => format!("Refused: {refusal}"),
                };
            }
            let account = self.observer.account();
            let open = account.verdict.not_copied_yet + account.stranded + account.not_consumed_yet;
            // An order has to be copied and consumed. Both count as progress.
            let goes_on = drain.goes_on(Instant::now(), (2 * account.sent).saturating_sub(open), 2 * account.sent);
            let is_lost = self.observer.fate() == Fate::Missing && account.verdict.not_copied_yet == 0;
            if !goes_on || is_lost {
                return Ok(());
            }
            sleep(FRAME).await;
        }
    }
}
