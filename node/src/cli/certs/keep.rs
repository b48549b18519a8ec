//! `causeway certs keep`: issues and renews the certificate of one node, beside that node.

use std::time::Duration;

use causeway_certs::keep::Keeper;
use causeway_certs::subject::{self, Host, Subject};
use causeway_core::format::time;
use causeway_replication::clock;
use tokio::time::timeout;

use crate::cli::args::certs::KeepArguments;
use crate::cli::certs::Faults;
use crate::cli::exit::{Exit, Failure};
use crate::cli::interrupt;
use crate::cli::screen::Screen;

/// Interval between checks of the files.
const INTERVAL: Duration = Duration::from_secs(5);

/// Updates the files once, or until a signal.
pub(super) fn keep(arguments: &KeepArguments, screen: &mut Screen) -> Result<Exit, Failure> {
    let keeper = check(arguments)?;
    if !arguments.watch {
        return update(&keeper, screen).map(|()| Exit::Done);
    }
    interrupt::runtime()?.block_on(async {
        let mut signals = interrupt::signals()?;
        let mut shown = None;
        loop {
            // Continues after a failure: the node's certificate is still valid, and a platform would count the node as
            // not ready while this process is down.
            let failure = update(&keeper, screen).err().map(|failure| failure.to_string());
            if let Some(failure) = failure.as_ref().filter(|_| failure != shown) {
                screen.remark(failure);
            }
            shown = failure;
            if timeout(INTERVAL, signals.asked()).await.is_ok() {
                return Ok(Exit::Done);
            }
        }
    })
}

fn check(arguments: &KeepArguments) -> Result<Keeper, Failure> {
    let mut faults = Faults::default();
    let node = faults.option("--name", &arguments.name, subject::node(&arguments.name));
    let hosts: Vec<Host> =
        arguments.hosts.iter().filter_map(|host| faults.option("--host", host, Host::new(host))).collect();
    let span = faults.span("--valid-for", &arguments.valid_for);
    faults.or(node.zip(span).map(|(node, span)| Keeper {
        authority_file: arguments.authority_file.clone(),
        authority_key_file: arguments.authority_key_file.clone(),
        out: arguments.out.clone(),
        subject: Subject::new(node, hosts),
        span,
    }))
}

fn update(keeper: &Keeper, screen: &mut Screen) -> Result<(), Failure> {
    let mut faults = Faults::default();
    let kept = keeper.keep(clock::now()).map_err(|errors| errors.iter().for_each(|error| faults.push(error)));
    if let Some(certificate) = faults.or(kept.ok())? {
        let until = format!("valid until {}", time(certificate.not_after));
        screen.line(format!("node {} has a certificate, {until}", keeper.subject.node));
    }
    Ok(())
}
