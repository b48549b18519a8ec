//! Deletes the objects that a file names, or those that it lacks.

use std::collections::BTreeSet;

use causeway_api::error::{ErrorBody, object};
use causeway_core::error_code::ErrorCode;
use serde_json::{Value, json};

use super::{Kind, Named, Plan, Step, confirmed, counted};
use crate::cli::Session;
use crate::cli::args::Format;
use crate::cli::args::apply::DeleteArguments;
use crate::cli::bus_files::PresentBuses;
use crate::cli::declaration::{Declaration, Present};
use crate::cli::exit::{Exit, Failure};
use crate::cli::language::own;
use crate::cli::table::{Column, Table};

/// Maximum number of objects that a remark names.
const MOST_NAMED: usize = 20;

const IN_USE: [ErrorCode; 3] = [ErrorCode::ObjectInUse, ErrorCode::InstanceInUse, ErrorCode::NetworkInUse];

/// All objects of a declaration, each before those that it may use.
fn names(declared: &Declaration) -> Vec<(Kind, String)> {
    let mut all: Vec<_> =
        declared.bus_objects().into_iter().rev().map(|(noun, name, _)| (Kind::OfBus(noun), name)).collect();
    all.extend(declared.sites.iter().map(|each| (Kind::Site, each.name.clone())));
    all.extend(declared.links.iter().map(|each| (Kind::Link, each.name.clone())));
    all.extend(declared.streams.iter().map(|each| (Kind::Stream, each.name.clone())));
    all.extend(declared.instances.iter().map(|each| (Kind::Instance, each.name.clone())));
    all.extend(declared.networks.iter().map(|each| (Kind::Network, each.name.clone())));
    all.extend(declared.users.iter().map(|each| (Kind::User, each.name.to_string())));
    all
}

/// The steps that `--prune` adds, and the other objects that the file lacks. Remarks on those.
pub(super) fn lacking(session: &mut Session, declared: &Declaration, prunes: bool) -> Result<Plan, Failure> {
    let named: BTreeSet<_> = names(declared).into_iter().map(|(kind, name)| (kind.word(), name)).collect();
    let mut others = names(&Declaration::of_cluster(session)?.0);
    others.retain(|(kind, name)| !named.contains(&(kind.word(), name.clone())));
    // Later steps would fail without the user who takes them.
    let own = session.api.get("/v1/identity")?.get("user").and_then(Value::as_str).map(str::to_owned);
    let has_section =
        |kind: Kind| declared.sections.contains(&kind.collection().trim_start_matches("/v1/").replace('-', "_"));
    let step = |(kind, name)| Step {
        kind,
        name,
        version: None,
        changes: Vec::new(),
        deleted_targets: Vec::new(),
        deleted: true,
        body: Value::Null,
    };
    let is_pruned =
        |(kind, name): &(Kind, String)| has_section(*kind) && (*kind, Some(name)) != (Kind::User, own.as_ref());
    let steps = others.extract_if(.., |other| prunes && is_pruned(other)).map(step).collect();
    others.sort_by_key(|other| !is_pruned(other));
    for other @ (kind, name) in others.iter().take(MOST_NAMED) {
        let object = format!("{} {name}", kind.prose());
        session.screen.remark(if is_pruned(other) {
            format!("{object} is not in the file; --prune deletes it")
        } else {
            format!("{object} is not in the file, and stays")
        });
    }
    if others.len() > MOST_NAMED {
        session.screen.remark(format!("{} more are not in the file", others.len() - MOST_NAMED));
    }
    Ok(Plan { steps, not_in_file: others.into_iter().map(|(kind, name)| Named { kind, name }).collect() })
}

/// Fails if something that stays as it is uses an object that `--prune` deletes. The node names the users.
pub(super) fn check(session: &Session, steps: &[Step]) -> Result<(), Failure> {
    let touched: BTreeSet<_> = steps.iter().map(|step| object(step.kind.word(), &step.name)).collect();
    let is_resolved = |fault: &ErrorBody| {
        IN_USE.iter().any(|code| fault.code == code.to_string())
            && fault.objects.iter().all(|user| touched.contains(user))
    };
    // The site of a link is not named.
    let changes_sites = steps.iter().any(|step| step.kind == Kind::Site);
    let deletions = steps.iter().filter(|step| step.deleted && !(step.kind == Kind::Link && changes_sites));
    let mut failures = deletions.filter_map(|step| {
        let mut failure = step.ask(session, true).err()?;
        failure.faults.retain(|fault| !is_resolved(fault));
        (!failure.faults.is_empty()).then_some(failure)
    });
    let Some(mut all) = failures.next() else { return Ok(()) };
    all.faults.extend(failures.flat_map(|failure| failure.faults));
    Err(all.advise("nothing was changed; correct the file and apply it again"))
}

/// Removes the objects in a file: sites, links and streams first, then instances, then networks.
///
/// # Errors
/// [`Failure`].
pub fn delete(session: &mut Session, arguments: &DeleteArguments) -> Result<Exit, Failure> {
    let declared = Declaration::read(&arguments.declared.file)?;
    let of_buses = (!declared.bus_objects().is_empty()).then(|| PresentBuses::read(session)).transpose()?;
    let present = Present::read(session, !declared.users.is_empty())?;
    let mut there: BTreeSet<(&str, &str)> = BTreeSet::new();
    there.extend(present.networks.iter().map(|(_, network)| ("network", network.name.as_str())));
    there.extend(present.instances.iter().map(|(_, instance)| ("instance", instance.name.as_str())));
    there.extend(present.links.iter().map(|(_, link)| ("link", link.name.as_str())));
    there.extend(present.sites.iter().map(|(_, site)| ("site", site.name.as_str())));
    there.extend(present.streams.iter().map(|(_, stream)| ("stream", stream.name.as_str())));
    there.extend(present.users.iter().map(|(_, user)| ("user", user.name.as_str())));
    there.extend(
        of_buses.iter().flat_map(|present| &present.objects).map(|(_, (noun, name, _))| (noun.word(), name.as_str())),
    );
    let all: Vec<_> =
        names(&declared).into_iter().filter(|(kind, name)| there.contains(&(kind.word(), name.as_str()))).collect();
    let goes = |kind, name: &String| all.iter().any(|(of, gone)| *of == kind && gone == name);
    // Pairs of an object and another one that it uses.
    let links = present.links.iter().flat_map(|(_, link)| {
        [&link.source, &link.target].map(|end| ((Kind::Link, &link.name), (Kind::Instance, end)))
    });
    let streams = present.streams.iter().flat_map(|(_, stream)| {
        let ends = [&stream.source.instance, &stream.target.instance];
        ends.map(|end| ((Kind::Stream, &stream.name), (Kind::Instance, end)))
    });
    let instances = present.instances.iter().filter_map(|(_, instance)| {
        Some(((Kind::Instance, &instance.name), (Kind::Network, instance.rocketmq.network.as_ref()?)))
    });
    let sites = present
        .sites
        .iter()
        .flat_map(|(_, site)| site.stages.iter().flatten().map(|link| ((Kind::Site, &site.name), (Kind::Link, link))));
    let mut uses = sites.chain(links).chain(streams).chain(instances);
    let needed = uses.find(|((user, name), (kind, used))| !goes(*user, name) && goes(*kind, used));
    if let Some(((user, name), (kind, used))) = needed {
        let message = format!("{} {name} is not in the file and uses {} {used}, which is", user.prose(), kind.prose());
        let code = match kind {
            Kind::Network => ErrorCode::NetworkInUse,
            Kind::Link => ErrorCode::ObjectInUse,
            _ => ErrorCode::InstanceInUse,
        };
        return Err(Failure::new(code, message).advise("nothing was deleted"));
    }
    let mut table = Table::new(vec![Column::left("ACTION"), Column::left("WHAT")]);
    all.iter()
        .for_each(|(kind, name)| table.row(vec!["delete".into(), own(format!("{} {name}", kind.prose())).into()]));
    let of_file = json!({ "applied": !arguments.change.dry_run, "changes": all.iter().map(|(kind, name)| json!({ "kind": kind, "name": name })).collect::<Vec<_>>() });
    let is_for_people = session.format != Format::Json;
    match (all.is_empty(), is_for_people) {
        (true, true) => session.screen.line("nothing of the file is there"),
        (false, true) => session.screen.table(&table),
        _ => {}
    }
    if !all.is_empty() && !arguments.change.dry_run {
        if !confirmed(
            session,
            arguments.yes,
            &format!("delete {} at {}?", counted(all.len(), "thing"), session.api.address()),
        )? {
            return Ok(Exit::Failed);
        }
        for (kind, name) in &all {
            let answer = session.api.delete(&kind.path(name))?;
            let effects = answer.get("effects").and_then(|effects| effects.as_array()).into_iter().flatten();
            for warning in effects.filter_map(|effect| effect.as_str()).filter(|effect| effect.starts_with("warning:"))
            {
                session.screen.remark(warning);
            }
            if is_for_people {
                session.screen.line(format!("{} {name} deleted", kind.prose()));
            }
        }
    }
    if !is_for_people {
        session.screen.json(&of_file);
    }
    Ok(Exit::Done)
}
