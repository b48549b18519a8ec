//! Keeps the settings of standbys in step, for links that ask for it.
//!
//! Only the leader acts, while it holds a lease, and on one link at a time. It writes what `link sync-settings` would.

use std::collections::BTreeMap;
use std::time::Duration;

use actix_web::web::Data;
use causeway_core::ids::{LinkId, Timestamp};
use causeway_core::link::{Link, LinkSpec};
use causeway_core::name::Name;
use causeway_core::settings_sync::SettingsSync;
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_core::user::Role;
use causeway_replication::clock;
use causeway_runtime::links::drift::Scope;
use causeway_runtime::links::drift::align::in_use;
use causeway_runtime::links::drift::clear_text::exposed;
use tokio::time::{Instant, sleep};

use crate::http::answer::Error;
use crate::http::identity::Identity;
use crate::http::permission::expect_whole;
use crate::links::{drift, monitor};
use crate::state::AppState;

/// Pause between two searches for links that are due.
const TICK: Duration = Duration::from_secs(5);

/// Time after which a link is due again. The periodic check of settings does not cover users.
const REST: Duration = Duration::from_secs(300);

/// Name under which the audit trail shows these changes.
const USER: &str = "settings-sync";

/// The last attempt for a link.
#[derive(Debug)]
struct Attempt {
    version: u64,
    ended: Instant,
    ended_at: Timestamp,
}

/// Checks that a user may turn the sync on or widen it. It runs without the scope of any user, so it takes a user who
/// has no limits, in the role that the command needs.
///
/// # Errors
/// [`Error::Forbidden`].
pub(crate) fn expect_allowed(who: &Identity, before: Option<&LinkSpec>, wanted: &LinkSpec) -> Result<(), Error> {
    let is_no_more = before.is_some_and(|before| {
        wanted.sync_settings <= before.sync_settings && before.selects_like(wanted) && before.groups == wanted.groups
    });
    let role = match wanted.sync_settings {
        SettingsSync::None => return Ok(()),
        SettingsSync::Settings => Role::Operator,
        SettingsSync::Users | SettingsSync::UsersWithoutTls => Role::Admin,
    };
    if is_no_more || expect_whole(who, role).is_ok() {
        return Ok(());
    }
    Err(Error::Forbidden(format!(
        "user {} may not choose what link {} keeps in step: that needs the role {role}, for all streams and topics",
        who.user, wanted.name
    )))
}

/// True if the settings of a link may be changed without an operator now.
fn is_steady(link: &Link) -> bool {
    link.spec.sync_settings != SettingsSync::None
        && link.desired == DesiredState::Running
        && link.operation.is_none()
        && !link.undecided
}

/// True if this node leads, and the link is still as it was read.
fn may_write(site: &AppState, link: &Link) -> bool {
    let view = site.context.cluster.view();
    let is_same = |now: &Link| is_steady(now) && now.version == link.version && now.primary == link.primary;
    view.link_by_id(link.id).is_some_and(is_same) && monitor::reports(&site.context.nodes.own().figures)
}

/// Syncs the settings of links until it is dropped.
pub(crate) async fn keep_syncing(site: Data<AppState>) {
    let Ok(user) = Name::new(USER) else { return };
    let who = Identity::administrator(user);
    let mut attempts: BTreeMap<LinkId, Attempt> = BTreeMap::new();
    loop {
        sleep(TICK).await;
        let links: Vec<LinkId> =
            site.context.cluster.view().links.values().filter(|link| is_steady(link)).map(|link| link.id).collect();
        attempts.retain(|id, _| links.contains(id));
        for id in links {
            let view = site.context.cluster.view();
            let Some(link) = view.link_by_id(id) else { continue };
            let newest = site.context.links.drift(id).and_then(|known| known.into_values().max());
            let is_due = attempts.get(&id).is_none_or(|last| {
                last.version != link.version || last.ended.elapsed() >= REST || newest > Some(last.ended_at)
            });
            if is_due && may_write(&site, link) {
                sync(&site, &who, &view, link).await;
                attempts.insert(id, Attempt { version: link.version, ended: Instant::now(), ended_at: clock::now() });
            }
        }
    }
}

/// Syncs one link. If its users cannot be synced, its other settings still are.
async fn sync(site: &AppState, who: &Identity, view: &State, link: &Link) {
    if link.spec.sync_settings >= SettingsSync::Users {
        let Err(error) = align(site, who, view, link, Scope::SettingsAndUsers).await else { return };
        tracing::warn!(link = %link.spec.name, %error, "users of the standby are not kept in step");
    }
    if let Err(error) = align(site, who, view, link, Scope::Settings).await {
        tracing::warn!(link = %link.spec.name, %error, "settings of the standby are not kept in step");
    }
}

async fn align(site: &AppState, who: &Identity, view: &State, link: &Link, scope: Scope) -> Result<(), Error> {
    let needs_protection = scope == Scope::SettingsAndUsers && link.spec.sync_settings != SettingsSync::UsersWithoutTls;
    if needs_protection && let Some(instance) = exposed(&site.context.instances, view, link).await? {
        return Err(Error::Forbidden(format!(
            "instance {instance} has no TLS, and the passwords of all its users would cross the network in clear text"
        )));
    }
    let (ends, before) = drift::looked(&site.context, who, view, link, scope).await?;
    let left = in_use(&ends, &before, link).await;
    let goes_on = || may_write(site, link);
    if !goes_on() {
        return Ok(());
    }
    let left = drift::change(site, who, (link, scope), (&ends, &before), left, &goes_on).await?;
    if let Some((first, why)) = left.first_key_value() {
        let settings = left.len();
        tracing::warn!(link = %link.spec.name, settings, %first, %why, "settings of the standby still differ");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use causeway_core::link::Selection;

    use super::*;
    use crate::tests::{Fixture, name};

    fn link(sync_settings: SettingsSync) -> Link {
        let mut link = Fixture::with_a_link().cluster.view_now().links[&name("dr")].clone();
        link.spec.sync_settings = sync_settings;
        link
    }

    #[test]
    fn only_an_administrator_turns_the_sync_of_users_on_or_widens_it() {
        let admin = Identity::administrator(name("ann"));
        let mut operator = Identity::administrator(name("bob"));
        operator.role = Role::Operator;
        let [none, settings, users, without_tls] =
            [SettingsSync::None, SettingsSync::Settings, SettingsSync::Users, SettingsSync::UsersWithoutTls]
                .map(|sync| link(sync).spec);
        let other_topics = LinkSpec { topics: Selection::default(), ..users.clone() };
        let other_groups = LinkSpec { groups: Selection::default(), ..users.clone() };
        for (before, wanted, is_allowed) in [
            (None, &settings, true),
            (None, &users, false),
            (Some(&settings), &users, false),
            (Some(&users), &without_tls, false),
            (Some(&other_topics), &users, false),
            (Some(&other_groups), &users, false),
            (Some(&users), &users, true),
            (Some(&without_tls), &users, true),
            (Some(&other_topics), &none, true),
        ] {
            assert_eq!(expect_allowed(&operator, before, wanted).is_ok(), is_allowed, "{before:?} to {wanted:?}");
            assert!(expect_allowed(&admin, before, wanted).is_ok());
        }
    }

    #[test]
    fn nothing_is_synced_unless_asked_nor_while_a_link_is_paused_or_undecided() {
        let on = link(SettingsSync::Settings);
        assert!(is_steady(&on));
        assert!(!is_steady(&link(SettingsSync::None)));
        assert!(!is_steady(&Link { desired: DesiredState::Paused, ..on.clone() }));
        assert!(!is_steady(&Link { undecided: true, ..on }));
    }
}
