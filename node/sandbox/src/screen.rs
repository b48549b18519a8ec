//! The screen: addresses, the regions, the link, the ledger, and the next step.

use std::io::{IsTerminal as _, Write as _};

use causeway_api::link::LinkView;
use causeway_core::run_state::RunState;

use crate::bus::BUS;
use crate::ledger::Account;
use crate::place::{GROUP, LINK, ORDERS, Place};
use crate::report::grouped;
use crate::step::{Outage, Step};

/// Text that is printed once.
pub(crate) struct Header {
    /// Name server of each region.
    pub(crate) name_servers: [(Place, String); 2],
    /// Orders a second.
    pub(crate) rate: u64,
    pub(crate) queues: u32,
    /// Address of console, API and metrics.
    pub(crate) address: String,
    pub(crate) token: String,
    pub(crate) token_file: String,
}

/// Values that change.
pub(crate) struct Live<'a> {
    /// The link, or the reason why the node did not show it.
    pub(crate) link: Result<&'a LinkView, &'a str>,
    pub(crate) primary: Place,
    pub(crate) outage: Option<Outage>,
    /// The region in which the applications run.
    pub(crate) applications: Option<Place>,
    /// Reason why the standby is not ready.
    pub(crate) unprotected: Option<&'a str>,
    pub(crate) account: &'a Account,
    /// Events that the webhook has received.
    pub(crate) events: u64,
    pub(crate) note: &'a str,
    pub(crate) step: Step,
}

enum Output {
    /// Draws in place.
    Terminal,
    /// Prints every few seconds, and at each new step.
    Log,
    /// Prints only notes and steps, to the standard error. The standard output is for the JSON report.
    Steps,
}

pub(crate) struct Screen {
    output: Output,
    /// Lines between the top of the last frame and the cursor.
    drawn_lines: usize,
    /// Frames since the last one that was printed.
    frames: u64,
    /// Step and note of that frame.
    printed: Option<(Step, String)>,
}

/// Frames for each one that is printed where there is no terminal.
const FRAMES_PER_PRINT: u64 = 10;

/// Longest line. Longer reasons continue on a second one.
const WIDTH: usize = 80;

const KEYS: &str = "  keys     l lose · f fail over · r return · c copy · b broker · Ctrl-C end";

const LEFT_OUT: &str = "Orders were left out or skipped. Dropping stranded orders does that.";

impl Screen {
    /// Prints the header, unless the output is JSON.
    pub(crate) fn open(header: &Header, json: bool) -> Self {
        let output = match (json, std::io::stdout().is_terminal()) {
            (true, _) => Output::Steps,
            (false, true) => Output::Terminal,
            (false, false) => Output::Log,
        };
        if !json {
            introduce(header);
        }
        Self { output, drawn_lines: 0, frames: 0, printed: None }
    }

    /// The terminal has echoed a line, which moved the cursor down.
    pub(crate) fn line_was_typed(&mut self) {
        self.printed = None;
        if self.drawn_lines > 0 && std::io::stdin().is_terminal() {
            self.drawn_lines += 1;
            // Erases the echo.
            print("\u{1b}[A\u{1b}[2K\n");
        }
    }

    pub(crate) fn draw(&mut self, live: &Live<'_>) {
        let shown = Some((live.step, live.note.to_owned()));
        let is_new = self.printed != shown;
        (self.printed, self.frames) = (shown, if is_new { 0 } else { self.frames + 1 });
        let (mut lines, next) = (status(live), format!("  NEXT     {}", live.step));
        match self.output {
            Output::Steps if is_new => {
                let _ = writeln!(std::io::stderr(), "{}", format!("  {}\n{next}", live.note).trim_start());
            }
            Output::Log if self.frames.is_multiple_of(FRAMES_PER_PRINT) => {
                lines.retain(|line| !line.is_empty());
                print(&format!("{}\n{next}\n\n", lines.join("\n")));
            }
            Output::Steps | Output::Log => {}
            Output::Terminal => {
                lines.extend([format!("\u{1b}[1m{next}\u{1b}[0m"), KEYS.to_owned()]);
                let up = if self.drawn_lines > 0 { format!("\u{1b}[{}A", self.drawn_lines) } else { String::new() };
                let text: String = lines.iter().map(|line| format!("\u{1b}[2K{line}\n")).collect();
                // A wrapped line would not be overwritten as a whole, so wrapping is off within this one write.
                print(&format!("\r{up}\u{1b}[?7l{text}\u{1b}[?7h"));
                self.drawn_lines = lines.len();
            }
        }
    }
}

fn introduce(header: &Header) {
    let Header { name_servers: [(first, first_address), (second, second_address)], address, token_file, .. } = header;
    print(&format!(
        "Causeway sandbox · two regions and a node in a third, all in this process\n\n  \
         RocketMQ {first} {first_address}, {second} {second_address} (name servers)\n  \
         topic    {ORDERS}: {} queues, {} orders/s, consumed by group {GROUP}\n  \
         console  {address}/#token={}\n  \
         metrics  {address}/metrics    API {address}/v1\n  \
         command  cargo run -p causeway -- --address {address} --token-file {token_file} status\n\n",
        header.queues,
        grouped(header.rate),
        header.token,
    ));
}

fn print(text: &str) {
    let mut out = std::io::stdout().lock();
    let _ = out.write_all(text.as_bytes());
    let _ = out.flush();
}

/// The lines above the next step. Their number never changes.
fn status(live: &Live<'_>) -> Vec<String> {
    let Account { verdict, .. } = live.account;
    let [sent, copied, not_copied, stranded, missing] =
        [live.account.sent, live.account.copied(), verdict.not_copied_yet, live.account.stranded, verdict.missing]
            .map(grouped);
    let [consumed, waiting, skipped, repeated] =
        [live.account.consumed, live.account.not_consumed_yet, live.account.skipped, live.account.repeated]
            .map(grouped);
    let [doubled, out_of_order, altered] = [verdict.doubled, verdict.out_of_order, verdict.altered].map(grouped);
    let mut lines = Vec::from(Place::BOTH.map(|place| region(live, place)));
    lines.push(format!("  link {LINK}  {}", live.link.map_or_else(|_| "unknown".to_owned(), figures)));
    lines.extend(folded("           ", reason(live)));
    lines.extend([
        format!("  ledger   {sent} orders acknowledged"),
        format!("           {copied} copied, {not_copied} not copied yet, {stranded} stranded, {missing} missing"),
        format!("           {consumed} consumed, {waiting} not yet, {skipped} skipped; {repeated} repeated"),
        format!("           byte by byte: {doubled} doubled, {out_of_order} out of order, {altered} altered"),
        format!("  bus      {BUS} has sent {} large shipped orders to a webhook", grouped(live.events)),
        String::new(),
    ]);
    lines.extend(folded("  ", live.note));
    lines
}

fn region(live: &Live<'_>, place: Place) -> String {
    let role = if place == live.primary { "primary" } else { "standby" };
    let state = match live.outage {
        Some(Outage::Region(lost)) if lost == place => "LOST",
        Some(Outage::Broker(stopped)) if stopped == place => "broker stopped",
        _ if live.applications == Some(place) => "up, with the producer and the consumer group",
        _ => "up",
    };
    format!("  {place:<8} {role}, {state}")
}

fn figures(link: &LinkView) -> String {
    let (figures, unknown) = (&link.figures, || "unknown".to_owned());
    // Beside a standby, "ready" would promise a takeover.
    let state = if link.condition.state == RunState::Ready { "starting" } else { link.condition.label() };
    format!(
        "{state}: rate {}, lag {}, RPO {}",
        figures.copied_messages_per_second.map_or_else(unknown, |rate| format!("{rate:.0}/s")),
        figures.lag_messages.map_or_else(unknown, grouped),
        figures.rpo_seconds.map_or_else(unknown, |seconds| format!("{seconds:.1} s")),
    )
}

/// The reason for a state that the rest of the screen does not explain.
fn reason<'a>(live: &Live<'a>) -> &'a str {
    let link = match live.link {
        Ok(link) => link,
        Err(reason) => return reason,
    };
    let reason = match live.step {
        Step::WaitForMove => link.operation.as_ref().and_then(|operation| operation.waits_for.as_deref()),
        Step::WaitForStandby(_) => live.unprotected,
        Step::Differences => Some(live.account.verdict.examples.first().map_or(LEFT_OUT, String::as_str)),
        Step::Copy(_) => None,
        _ if live.outage.is_some() => None,
        _ => link.condition.why.as_deref(),
    };
    reason.unwrap_or_default()
}

/// Breaks a text between words into two lines. The rest is left out.
fn folded(indent: &str, text: &str) -> [String; 2] {
    let mut words = text.split_whitespace().peekable();
    [(); 2].map(|()| {
        let mut line = String::new();
        while let Some(word) = words.next_if(|word| line.is_empty() || line.len() + word.len() < WIDTH) {
            line.push_str(if line.is_empty() { indent } else { " " });
            line.push_str(word);
        }
        line
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::comparison::Verdict;

    #[test]
    fn a_lost_region_and_its_orders_are_shown_within_the_width() {
        let verdict = Verdict { not_copied_yet: 2_000, ..Verdict::default() };
        let account = Account { sent: 1_002_500, verdict, stranded: 500, ..Account::default() };
        let lines = status(&Live {
            link: Err(&"no answer ".repeat(30)),
            primary: Place::Hohhot,
            outage: Some(Outage::Region(Place::Qingdao)),
            applications: Some(Place::Hohhot),
            unprotected: None,
            account: &account,
            events: 0,
            note: "",
            step: Step::CheckLink,
        });
        assert_eq!(lines[0], "  qingdao  standby, LOST");
        assert_eq!(lines[2], "  link dr  unknown");
        assert_eq!(lines[6].trim(), "1,000,000 copied, 2,000 not copied yet, 500 stranded, 0 missing");
        assert!(lines.iter().all(|line| line.len() <= WIDTH), "{lines:#?}");
    }
}
