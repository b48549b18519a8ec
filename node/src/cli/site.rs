//! `causeway site ...`: links that are switched together.

mod drill;
mod operation;
mod text;

use causeway_api::readiness::Verdict;
use causeway_api::site::{PutSite, SiteLink, SiteReadiness, SiteView};
use causeway_core::site::Side;
use serde_json::{Value, json};

use crate::cli::args::Format;
use crate::cli::args::site::{SiteArguments, SiteCommand};
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::{WORK_TIMEOUT, segment};
use crate::cli::stream_text::{done, effects, query};
use crate::cli::{Session, link, link_operation};

/// Executes the command.
///
/// # Errors
/// [`Failure`].
pub fn execute(session: &mut Session, command: SiteCommand) -> Result<Exit, Failure> {
    let listed = |links: &[String]| segment(&links.join(","));
    match command {
        SiteCommand::Create(arguments) => create(session, arguments),
        SiteCommand::Update(arguments) => update(session, arguments),
        SiteCommand::List => list(session),
        SiteCommand::Show { name } => {
            let answer = session.api.get(&path(&name))?;
            match session.format {
                Format::Json => session.screen.json(&answer),
                _ => text::site(&mut session.screen, &session.api.read(&answer)?),
            }
            Ok(Exit::Done)
        }
        SiteCommand::Readiness { name } => readiness(session, &name),
        SiteCommand::Switchover(arguments) => operation::switchover(session, Side::Away, &arguments),
        SiteCommand::Return(arguments) => operation::switchover(session, Side::Home, &arguments),
        SiteCommand::Failover { to_home, force, stage_seconds, options } => {
            let request = format!("failover?force={force}&stage_seconds={stage_seconds}");
            operation::begin(session, &request, if to_home { Side::Home } else { Side::Away }, &options)
        }
        SiteCommand::Apply { file, followed } => operation::apply(session, &file, &followed),
        SiteCommand::Wait { name } => operation::follow(session, read(session, &name)?),
        SiteCommand::Retry { name, links, consent, followed } => {
            operation::decide(session, &name, &format!("retry?links={}{}&", listed(&links), consent.query()), &followed)
        }
        SiteCommand::Skip { name, links, followed } => {
            operation::decide(session, &name, &format!("skip?links={}&", listed(&links)), &followed)
        }
        // Cancelled links are what was asked for.
        SiteCommand::Abort { name, followed } => operation::decide(session, &name, "abort?", &followed)
            .map(|exit| if exit == Exit::Failed { Exit::Done } else { exit }),
        SiteCommand::Stranded { name, copy, change } => divergence(session, &name, copy, change.dry_run),
        SiteCommand::Drill(command) => drill::execute(session, command),
        SiteCommand::Delete { name, change } => {
            let answer = session.api.delete(&format!("{}{}", path(&name), query(change.dry_run)))?;
            effects(session, &answer)
        }
    }
}

fn path(name: &str) -> String {
    format!("/v1/sites/{}", segment(name))
}

fn read(session: &Session, name: &str) -> Result<SiteView, Failure> {
    session.api.read(&session.api.get(&path(name))?)
}

/// Reads all sites with their versions.
///
/// # Errors
/// [`Failure`].
pub fn present(session: &Session) -> Result<Vec<(u64, PutSite)>, Failure> {
    let sites = session.api.list("/v1/sites")?.into_iter().map(|item| session.api.read::<SiteView>(&item));
    sites.map(|site| site.map(|site| (site.version, site.into_request()))).collect()
}

fn stages_of(typed: &[String]) -> Vec<Vec<String>> {
    let links = |stage: &String| {
        stage.split([',', '，']).map(str::trim).filter(|link| !link.is_empty()).map(str::to_owned).collect()
    };
    typed.iter().map(links).collect()
}

fn create(session: &mut Session, arguments: SiteArguments) -> Result<Exit, Failure> {
    let SiteArguments { name, stages, homes, change } = arguments;
    let body = PutSite { name: name.clone(), stages: stages_of(&stages), homes: homes.into_iter().collect() };
    let answer = session.api.post(&format!("/v1/sites{}", query(change.dry_run)), Some(&body))?;
    if change.dry_run {
        return effects(session, &answer);
    }
    done(session, &answer, format!("site {name} is created; check it with: causeway site readiness {name}"))
}

fn update(session: &mut Session, arguments: SiteArguments) -> Result<Exit, Failure> {
    let SiteArguments { name, stages, homes, change } = arguments;
    if stages.is_empty() && homes.is_empty() {
        return Err(Failure::usage("say what changes, for example --stage payments --stage orders,stock"));
    }
    let now = read(session, &name)?;
    let (version, mut body) = (now.version, now.into_request());
    if !stages.is_empty() {
        body.stages = stages_of(&stages);
        body.homes.retain(|link, _| body.stages.iter().any(|stage| stage.contains(link)));
    }
    body.homes.extend(homes);
    let answer = session.api.put(&format!("{}{}", path(&name), query(change.dry_run)), version, &body)?;
    if change.dry_run {
        return effects(session, &answer);
    }
    done(session, &answer, format!("site {name} is changed"))
}

fn list(session: &mut Session) -> Result<Exit, Failure> {
    let items = session.api.list("/v1/sites")?;
    if session.format == Format::Json {
        session.screen.json(&json!({ "items": items }));
        return Ok(Exit::Done);
    }
    let sites: Vec<SiteView> = items.iter().map(|item| session.api.read(item)).collect::<Result<_, _>>()?;
    text::sites(&mut session.screen, &sites);
    Ok(Exit::Done)
}

fn readiness(session: &mut Session, name: &str) -> Result<Exit, Failure> {
    let answer = session.api.get_within(&format!("{}/readiness", path(name)), WORK_TIMEOUT)?;
    let readiness: SiteReadiness = session.api.read(&answer)?;
    match session.format {
        Format::Json => session.screen.json(&answer),
        _ => text::readiness(&mut session.screen, &readiness),
    }
    Ok(if readiness.verdict == Verdict::NotReady { Exit::Failed } else { Exit::Done })
}

/// Shows or copies what a failover left behind, link by link. After a failure, the same command continues.
fn divergence(session: &mut Session, name: &str, copy: bool, dry_run: bool) -> Result<Exit, Failure> {
    let mut answers = serde_json::Map::new();
    let undecided: Vec<SiteLink> = read(session, name)?.links.into_iter().filter(|link| link.undecided).collect();
    let is_text = session.format != Format::Json;
    for SiteLink { link, .. } in &undecided {
        let path = format!("{}/divergence", link::path(link.as_str()));
        if is_text {
            session.screen.line(format!("link {link}:"));
        }
        if copy {
            let answer = session.api.post(&format!("{path}:copy{}", query(dry_run)), None::<&Value>)?;
            if is_text {
                effects(session, &answer)?;
            }
            answers.insert(link.to_string(), answer);
        } else if is_text {
            link_operation::divergence(session, link.as_str())?;
        } else {
            answers.insert(link.to_string(), session.api.get_within(&path, WORK_TIMEOUT)?);
        }
    }
    if !is_text {
        session.screen.json(&json!({ "links": answers }));
    } else if undecided.is_empty() {
        session.screen.line(format!("no link of site {name} waits for a decision"));
    } else if !copy {
        session.screen.line(format!("copy all of it: causeway site stranded {name} --copy"));
    }
    Ok(Exit::Done)
}
