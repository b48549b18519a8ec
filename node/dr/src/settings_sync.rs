//! Keeps the settings of standbys in step, for links that ask for it.
//!
//! Only the leader acts, while it holds a lease, and on one link at a time. It writes what `link sync-settings` would.

pub mod alignment;

use std::collections::BTreeMap;
use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_core::ids::{LinkId, Timestamp};
use causeway_core::link::Link;
use causeway_core::settings_sync::SettingsSync;
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_replication::clock;
use causeway_replication::request_error::RequestError;
use tokio::time::{Instant, sleep};

use self::alignment::Compared;
use crate::context::{Committer, Context};
use crate::settings::align::in_use;
use crate::settings::clear_text::exposed;
use crate::settings::{Scope, look};

/// Pause between two searches for links that are due.
const TICK: Duration = Duration::from_secs(5);

/// Time after which a link is due again. The periodic check of settings does not cover users.
const REST: Duration = Duration::from_secs(300);

/// Name under which the audit trail shows these changes.
pub const USER: &str = "settings-sync";

/// The last attempt for a link.
#[derive(Debug)]
struct Attempt {
    version: u64,
    ended: Instant,
    ended_at: Timestamp,
}

/// True if the settings of a link may be changed without an operator now.
fn is_steady(link: &Link) -> bool {
    link.spec.sync_settings != SettingsSync::None
        && link.desired == DesiredState::Running
        && link.operation.is_none()
        && !link.undecided
        && !link.extensions.is_spare
}

/// True if this node leads, and the link is still as it was read.
fn may_write(context: &Context, link: &Link) -> bool {
    let view = context.cluster.view();
    let is_same = |now: &Link| is_steady(now) && now.version == link.version && now.primary == link.primary;
    view.link_by_id(link.id).is_some_and(is_same) && context.acts()
}

/// Syncs the settings of links until it is dropped.
pub async fn keep_syncing(context: Context, committer: impl Committer) {
    let mut attempts: BTreeMap<LinkId, Attempt> = BTreeMap::new();
    loop {
        sleep(TICK).await;
        let links: Vec<LinkId> =
            context.cluster.view().links.values().filter(|link| is_steady(link)).map(|link| link.id).collect();
        attempts.retain(|id, _| links.contains(id));
        for id in links {
            let view = context.cluster.view();
            let Some(link) = view.link_by_id(id) else { continue };
            let newest = context.links.drift(id).and_then(|known| known.into_values().max());
            let is_due = attempts.get(&id).is_none_or(|last| {
                last.version != link.version || last.ended.elapsed() >= REST || newest > Some(last.ended_at)
            });
            if is_due && may_write(&context, link) {
                sync(&context, &committer, &view, link).await;
                attempts.insert(id, Attempt { version: link.version, ended: Instant::now(), ended_at: clock::now() });
            }
        }
    }
}

/// Syncs one link. If its users cannot be synced, its other settings still are.
async fn sync(context: &Context, committer: &impl Committer, view: &State, link: &Link) {
    if link.spec.sync_settings >= SettingsSync::Users {
        let Err(error) = align(context, committer, view, link, Scope::SettingsAndUsers).await else { return };
        tracing::warn!(link = %link.spec.name, %error, "users of the standby are not kept in step");
    }
    if let Err(error) = align(context, committer, view, link, Scope::Settings).await {
        tracing::warn!(link = %link.spec.name, %error, "settings of the standby are not kept in step");
    }
}

async fn align<C: Committer>(
    context: &Context,
    committer: &C,
    view: &State,
    link: &Link,
    scope: Scope,
) -> Result<(), C::Error> {
    let needs_protection = scope == Scope::SettingsAndUsers && link.spec.sync_settings != SettingsSync::UsersWithoutTls;
    if needs_protection && let Some(instance) = exposed(&context.instances, view, link).await? {
        let why = format!(
            "instance {instance} has no TLS, and the passwords of all its users would cross the network in clear text"
        );
        return Err(RequestError::new(ErrorCode::Forbidden, why).into());
    }
    let (ends, before) = look(&context.instances, view, link, scope, &context.links).await?;
    let left = in_use(&ends, &before, link).await;
    let goes_on = || may_write(context, link);
    if !goes_on() {
        return Ok(());
    }
    let left =
        Compared { link, scope, ends: &ends, before: &before }.change(context, committer, left, &goes_on).await?;
    if let Some((first, why)) = left.first_key_value() {
        let settings = left.len();
        tracing::warn!(link = %link.spec.name, settings, %first, %why, "settings of the standby still differ");
    }
    Ok(())
}

#[cfg(test)]
mod tests {

    use super::*;
    use causeway_test_support::two_streams::{name, with_a_link};

    fn link(sync_settings: SettingsSync) -> Link {
        let mut link = with_a_link().links[&name("dr")].clone();
        link.spec.sync_settings = sync_settings;
        link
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
