//! Creates audit records of changes: the user, the subject, and every value that was to be changed.

pub(crate) mod bus;
mod site;

use std::collections::BTreeMap;
use std::fmt::Display;

use causeway_api::hosted::{AlibabaSettings, HostedSettings};
use causeway_api::instance::TlsSettings;
use causeway_api::link::CreateLink;
use causeway_api::network::PutNetwork;
use causeway_api::stream::CreateStream;
use causeway_core::audit::{Change, Request};
use causeway_core::command::{Command, OffsetRange, SeenQueue};
use causeway_core::ids::{InstanceIdentity, NodeId, SealingKeyId};
use causeway_core::instance::{CredentialSource, InstanceSpec, SecretReference};
use causeway_core::link::{LinkSpec, RecoveryCommand};
use causeway_core::name::Name;
use causeway_core::network::NetworkSpec;
use causeway_core::operation::OperationKind;
use causeway_core::partition::PartitionId;
use causeway_core::state::State;
use causeway_core::stream::{DesiredState, StreamSpec};
use causeway_core::user::UserSpec;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::difference::differences;
use crate::http::identity::Identity;

/// Maximum size of the changes in a record, in bytes, so that a few long records cannot displace older ones.
const MOST_BYTES: usize = 4 * 1024;

/// Maximum length of a value, in characters. If a record is too large, the next limit applies. A hash of each shortened
/// value is kept.
const MOST_CHARACTERS: [usize; 4] = [1_000, 200, 40, 0];

/// Audit record of a command proposed by a user.
pub(crate) fn request(who: &Identity, view: &State, command: &Command) -> Request {
    let AuditedChange { action, subject, before, after } = describe(view, command);
    record_by(who, (action, &subject), (&before, &after))
}

/// Audit record of an action, with the JSON of its subject before and after.
pub(crate) fn record_by(who: &Identity, what: (&str, &dyn Display), (before, after): (&Value, &Value)) -> Request {
    let (action, subject) = (what.0.to_owned(), what.1.to_string());
    let address = who.address.map(|address| address.to_string()).unwrap_or_default();
    Request { user: who.user.clone(), address, action, subject, changes: changes(before, after) }
}

/// Differences between two values, within the maximum size. Other changes cannot hide one: all values are shortened
/// before any is omitted, and then the longest ones are omitted first.
fn changes(before: &Value, after: &Value) -> Vec<Change> {
    let bytes = |Change { field, before, after }: &Change| field.len() + before.len() + after.len();
    let mut all = Vec::new();
    for most in MOST_CHARACTERS {
        all = differences(before, after, most);
        if all.iter().map(bytes).sum::<usize>() <= MOST_BYTES {
            return all;
        }
    }
    // Descriptions and labels of a stream are omitted before its settings.
    all.sort_by_key(|change| (change.field.starts_with("about."), bytes(change)));
    let mut left = MOST_BYTES;
    let (kept, omitted): (Vec<_>, Vec<_>) = all.into_iter().partition(|change| {
        let rest = left.checked_sub(bytes(change));
        left = rest.unwrap_or(left);
        rest.is_some()
    });
    let after = format!("{} more, too long to keep", omitted.len());
    kept.into_iter().chain([Change { field: "...".to_owned(), before: String::new(), after }]).collect()
}

/// An action, its subject, and the JSON of the subject before and after.
struct AuditedChange {
    action: &'static str,
    subject: String,
    before: Value,
    after: Value,
}

impl AuditedChange {
    fn new(action: &'static str, subject: impl ToString, before: Value, after: Value) -> Self {
        Self { action, subject: subject.to_string(), before, after }
    }

    /// Creation or change, depending on whether the subject existed before.
    fn put([create, change]: [&'static str; 2], name: &Name, before: Option<Value>, after: Value) -> Self {
        let action = if before.is_some() { change } else { create };
        Self::new(action, name, before.unwrap_or_default(), after)
    }
}

fn describe(view: &State, command: &Command) -> AuditedChange {
    let streams = ["stream.create", "stream.change"];
    let old_stream = |name: &Name| view.streams.get(name).map(|stream| of_stream(&stream.spec));
    let old_network = |name: &Name| view.networks.get(name).map(|network| of_network(&network.spec));
    let old_instance = |name: &Name| view.instances.get(name).map(|instance| of_instance(&instance.spec));
    let old_user = |name: &Name| view.users.get(name).map(|user| of_user(&user.spec));
    let put_instance = |spec: &InstanceSpec| {
        AuditedChange::put(
            ["instance.create", "instance.change"],
            &spec.name,
            old_instance(&spec.name),
            of_instance(spec),
        )
    };
    let instance_name = |identity: InstanceIdentity| {
        let instance = view.instances.values().find(|instance| instance.identity == identity);
        instance.map(|instance| instance.spec.name.to_string()).unwrap_or_default()
    };
    let put_user = |spec: &UserSpec| {
        AuditedChange::put(["user.create", "user.change"], &spec.name, old_user(&spec.name), of_user(spec))
    };
    let put_link = |spec: &LinkSpec| {
        let before = view.links.get(&spec.name).map(|link| of_link(&link.spec));
        AuditedChange::put(["link.create", "link.change"], &spec.name, before, of_link(spec))
    };
    match command {
        Command::WithEnds { begin, .. } => describe(view, begin),
        Command::WithDeadline { seconds, begin } => {
            let mut change = describe(view, begin);
            if let Value::Object(after) = &mut change.after {
                after.insert("deadline_seconds".to_owned(), json!(seconds));
            }
            change
        }
        Command::Site(command) => site::describe(view, command),
        Command::Bus(command) => bus::describe(view, command),
        Command::Recovery(RecoveryCommand::Refill { link } | RecoveryCommand::RefillWithout { link, .. }) => {
            AuditedChange::new("link.refill", link, Value::Null, Value::Null)
        }
        Command::Recovery(RecoveryCommand::Replace { instance, by }) => {
            AuditedChange::new("instance.replace", instance, Value::Null, json!({ "with": by }))
        }
        Command::MoveTopics(wanted) => {
            let moved = json!({ "to": wanted.to.name, "topics": wanted.topics, "link": of_link(&wanted.to) });
            AuditedChange::new("link.move-topics", &wanted.from.name, Value::Null, moved)
        }
        Command::SetInstance { spec, .. } => put_instance(spec),
        Command::PutNetwork { spec, .. } => AuditedChange::put(
            ["network.create", "network.change"],
            &spec.name,
            old_network(&spec.name),
            of_network(spec),
        ),
        Command::DeleteNetwork { name } => {
            AuditedChange::new("network.delete", name, old_network(name).unwrap_or_default(), Value::Null)
        }
        Command::DeleteInstance { name } => {
            AuditedChange::new("instance.delete", name, old_instance(name).unwrap_or_default(), Value::Null)
        }
        Command::PutStream { spec, .. } => {
            AuditedChange::put(streams, &spec.name, old_stream(&spec.name), of_stream(spec))
        }
        Command::DeleteStream { name } => {
            AuditedChange::new("stream.delete", name, old_stream(name).unwrap_or_default(), Value::Null)
        }
        Command::PauseStream { name } => set_desired("stream.pause", view, name, DesiredState::Paused),
        Command::ResumeStream { name } => set_desired("stream.resume", view, name, DesiredState::Running),
        Command::SetUser { spec, .. } => put_user(spec),
        Command::DeleteUser { name } => {
            AuditedChange::new("user.delete", name, old_user(name).unwrap_or_default(), Value::Null)
        }
        Command::PutUserToken { user, hash } => {
            let action = if hash.is_some() { "user.token.create" } else { "user.token.delete" };
            AuditedChange::new(action, user, Value::Null, Value::Null)
        }
        Command::PutAccessKey { user, id, .. } => {
            AuditedChange::new("user.key.create", user, Value::Null, json!({ "access_key": id }))
        }
        Command::DeleteAccessKey { user, id } => {
            AuditedChange::new("user.key.delete", user, json!({ "access_key": id }), Value::Null)
        }
        Command::DecideFault { partition, raised, resolution } => {
            let (fault, decision) = (json!({ "fault": raised.fault.to_string() }), json!({ "decision": resolution }));
            AuditedChange::new("partition.resolve", of_partition(view, partition), fault, decision)
        }
        Command::Unpark { partition, offsets } => AuditedChange::new(
            "stream.replay",
            of_partition(view, partition),
            json!({ "parked": offsets }),
            Value::Null,
        ),
        Command::NoteReplayed { stream, letters, next } | Command::NoteReplayedIn { stream, letters, next, .. } => {
            let name = view.stream_by_id(*stream).map(|stream| stream.spec.name.to_string()).unwrap_or_default();
            let replayed = json!({ "dead_letters": format!("{}/{}", letters.broker, letters.queue), "next": next });
            AuditedChange::new("stream.replay", name, Value::Null, replayed)
        }
        Command::IssueJoinToken { token, .. } => AuditedChange::new("cluster.invite", "", Value::Null, json!(token)),
        Command::SetRole { node, role } => {
            let before = view.nodes.get(node).map(|node| json!({ "role": node.role }));
            AuditedChange::new("node.role", of_node(view, *node), before.unwrap_or_default(), json!({ "role": role }))
        }
        Command::RaiseVersion { to } => {
            let [before, after] = [view.cluster_version, *to].map(|version| json!({ "command_version": version }));
            AuditedChange::new("cluster.finish_upgrade", "", before, after)
        }
        Command::SetDraining { node, draining } => {
            let before = view.nodes.get(node).map(|node| json!({ "draining": node.draining }));
            AuditedChange::new(
                "node.drain",
                of_node(view, *node),
                before.unwrap_or_default(),
                json!({ "draining": draining }),
            )
        }
        Command::UseSealingKey { key, before, .. } => {
            let shown = |key: &SealingKeyId| json!({ "key": format!("{:016x}", key.0) });
            AuditedChange::new("cluster.sealing_key", "", before.as_ref().map(shown).unwrap_or_default(), shown(key))
        }
        Command::RemoveNode { node } => {
            AuditedChange::new("node.delete", of_node(view, *node), Value::Null, Value::Null)
        }
        Command::SetLink { spec, .. } => put_link(spec),
        Command::PauseLink { name } => link_desired("link.pause", view, name, DesiredState::Paused),
        Command::ResumeLink { name } => link_desired("link.resume", view, name, DesiredState::Running),
        Command::DeleteLink { name, keep_streams } => {
            let before = view.links.get(name).map(|link| of_link(&link.spec));
            AuditedChange::new("link.delete", name, before.unwrap_or_default(), json!({ "keep_streams": keep_streams }))
        }
        Command::ResetGroupHome { link, group } => {
            let homes = view.links.get(link).into_iter().flat_map(|link| &link.homes);
            let homes: BTreeMap<&str, &Name> = homes
                .filter(|(place, _)| place.group == *group)
                .map(|(place, home)| (place.topic.as_str(), home))
                .collect();
            AuditedChange::new(
                "link.follow_group",
                link,
                json!({ "group": group, "homes": homes }),
                json!({ "group": group }),
            )
        }
        Command::BeginOperation { link, kind, to, lost_seconds, fenced, .. } => {
            let before = view.links.get(link).map(|link| json!({ "primary": link.primary }));
            let fenced = Some(fenced).filter(|fenced| !fenced.is_empty());
            let after = json!({ "primary": to, "lost_seconds": lost_seconds, "fenced_users": fenced });
            AuditedChange::new(operation(*kind), link, before.unwrap_or_default(), after)
        }
        Command::SkipUncopied { link, of, stretches, .. } if stretches.is_empty() => {
            AuditedChange::new("link.copy", link, json!({ "waited": of }), Value::Null)
        }
        Command::SkipUncopied { link, stretches, .. } => {
            let whole =
                |OffsetRange { partition, from, to }: &OffsetRange| (of_partition(view, partition), json!([from, to]));
            let left_out: BTreeMap<String, Value> = stretches.iter().map(whole).collect();
            AuditedChange::new("link.drop", link, json!({ "not_copied": left_out }), Value::Null)
        }
        Command::AbortOperation { link } => {
            let under_way = view.links.get(link).and_then(|link| link.operation.as_ref());
            let before = under_way.map(|operation| json!({ "operation": operation.kind, "to": operation.to }));
            AuditedChange::new("link.abort", link, before.unwrap_or_default(), Value::Null)
        }
        Command::CopyBack { link } => AuditedChange::new("link.copy_back", link, Value::Null, Value::Null),
        Command::RetireQueues { queues } => {
            let stream = queues.first().and_then(|first| view.stream_name_of(&first.partition));
            let phase = |seen: &SeenQueue| (of_partition(view, &seen.partition), json!(seen.queue.phase));
            let before: BTreeMap<String, Value> = queues.iter().map(phase).collect();
            AuditedChange::new("stream.retire_queues", stream.map_or("", Name::as_str), json!(before), Value::Null)
        }
        Command::RenameBrokers { instance, brokers } => {
            let names: BTreeMap<&str, &str> =
                brokers.iter().map(|broker| (broker.from.as_str(), broker.to.as_str())).collect();
            AuditedChange::new("instance.rename_brokers", instance_name(*instance), Value::Null, json!(names))
        }
        Command::NoteBrokers { instance, brokers } => {
            let names: Vec<&str> = brokers.iter().map(|broker| broker.name.as_str()).collect();
            AuditedChange::new("instance.brokers", instance_name(*instance), Value::Null, json!({ "brokers": names }))
        }
        // Proposed only by nodes or by earlier releases, not by users of this one.
        Command::Initialise { .. }
        | Command::NodeStarted { .. }
        | Command::PutInstance { .. }
        | Command::RegisterInstance { .. }
        | Command::CreateStream { .. }
        | Command::PutUser { .. }
        | Command::PutLink { .. }
        | Command::AddPartitions { .. }
        | Command::Assign { .. }
        | Command::RecordProgress { .. }
        | Command::Rewind { .. }
        | Command::RaiseFault { .. }
        | Command::ResolveFault { .. }
        | Command::PutToken { .. }
        | Command::StartNode { .. }
        | Command::AdmitNode { .. }
        | Command::Move { .. }
        | Command::Release { .. }
        | Command::LeaveNode { .. }
        | Command::ReplaceNode { .. }
        | Command::Reseal { .. }
        | Command::FollowTopic { .. }
        | Command::SetGroupHomes { .. }
        | Command::ReportStep { .. }
        | Command::ReportProgress { .. }
        | Command::Recovery(_)
        | Command::Operation(_)
        | Command::Chore(_)
        | Command::NoteQueues { .. }
        | Command::NoteGroupOffsets { .. }
        | Command::EndSessions(..)
        | Command::Note
        | Command::Audited { .. } => AuditedChange::new("cluster.change", "", Value::Null, Value::Null),
    }
}

fn set_desired(action: &'static str, view: &State, name: &Name, after: DesiredState) -> AuditedChange {
    let before = view.streams.get(name).map(|stream| json!({ "desired": stream.desired }));
    AuditedChange::new(action, name, before.unwrap_or_default(), json!({ "desired": after }))
}

fn link_desired(action: &'static str, view: &State, name: &Name, after: DesiredState) -> AuditedChange {
    let before = view.links.get(name).map(|link| json!({ "desired": link.desired }));
    AuditedChange::new(action, name, before.unwrap_or_default(), json!({ "desired": after }))
}

fn operation(kind: OperationKind) -> &'static str {
    match kind {
        OperationKind::Switchover => "link.switchover",
        OperationKind::Failover => "link.failover",
    }
}

fn of_link(spec: &LinkSpec) -> Value {
    json!(CreateLink::from(spec))
}

fn of_stream(spec: &StreamSpec) -> Value {
    json!(CreateStream::from(spec))
}

fn of_user(UserSpec { role, streams, topics, extensions, .. }: &UserSpec) -> Value {
    let (topics, buses) =
        (Some(topics).filter(|all| !all.is_empty()), Some(&extensions.buses).filter(|all| !all.is_empty()));
    json!({ "role": role, "streams": streams, "topics": topics, "buses": buses })
}

fn of_instance(spec: &InstanceSpec) -> Value {
    let source = spec.credentials.as_ref();
    let parts = source.and_then(CredentialSource::parts);
    json!({
        "region": spec.region,
        "name_servers": spec.name_servers,
        "protocol": spec.protocol,
        "administration": spec.administration,
        "hosted": spec.extensions.hosted.as_ref().map(HostedSettings::from),
        "alibaba": spec.extensions.alibaba.as_ref().map(AlibabaSettings::from),
        "access_key": parts.map(|parts| where_found(&parts.access_key)),
        "secret": parts.map(|parts| where_found(&parts.secret)),
        "security_token": parts.and_then(|parts| parts.security_token.as_ref()).map(where_found),
        "credentials": source.and_then(CredentialSource::provider).map(ToString::to_string),
        "tls": spec.tls.clone().map(TlsSettings::from),
        "network": spec.network,
        "cluster": spec.cluster,
    })
}

fn of_network(spec: &NetworkSpec) -> Value {
    let passwords: Vec<String> = spec.passwords().map(where_found).collect();
    let mut shown = json!(PutNetwork::from(spec));
    if let Some(fields) = shown.as_object_mut() {
        fields.insert("passwords".to_owned(), json!(passwords));
    }
    shown
}

/// Source of a secret. For a sealed one, a short hash of the sealed form shows that it was replaced, but reveals
/// nothing else.
fn where_found(secret: &SecretReference) -> String {
    let SecretReference::Sealed(sealed) = secret else { return secret.to_string() };
    let digest = hex::encode(Sha256::digest(sealed));
    format!("sealed {}", digest.get(..6).unwrap_or_default())
}

fn of_partition(view: &State, id: &PartitionId) -> String {
    let stream =
        view.stream_by_id(id.stream).map_or_else(|| id.stream.to_string(), |found| found.spec.name.to_string());
    format!("{stream} {}", id.source)
}

fn of_node(view: &State, id: NodeId) -> String {
    view.nodes.get(&id).map_or_else(|| id.to_string(), |node| node.name.to_string())
}

#[cfg(test)]
mod tests {
    use causeway_core::instance::CredentialReferences;
    use causeway_core::user::Role;

    use super::*;
    use crate::tests::{name, two_streams};

    fn changes_of(command: &Command) -> (String, Vec<(String, String, String)>) {
        let who = Identity::administrator(name("ann"));
        let Request { action, subject, changes, .. } = request(&who, &two_streams(), command);
        let changes = changes.into_iter().map(|Change { field, before, after }| (field, before, after));
        (format!("{action} {subject}"), changes.collect())
    }

    fn change(field: &str, before: &str, after: &str) -> (String, String, String) {
        (field.to_owned(), before.to_owned(), after.to_owned())
    }

    #[test]
    fn only_what_differs_is_reported() {
        let view = two_streams();
        let stream = &view.streams[&name("orders")];
        let mut request = CreateStream::from(&stream.spec);
        request.source.filter.tag = "paid".to_owned();
        request.run.maximum_tasks = Some(3);
        let spec =
            crate::validate::changed_stream(&request, stream, &view, causeway_replication::clock::now()).unwrap();
        let before = causeway_core::command::ExpectedStream::Version(stream.version);
        let (what, changes) = changes_of(&Command::PutStream { spec, before });
        assert_eq!(what, "stream.change orders");
        assert_eq!(changes, [change("run.maximum_tasks", "", "3"), change("source.filter.tag", "*", "paid")]);
        let (what, changes) = changes_of(&Command::PauseStream { name: name("orders") });
        assert_eq!((what.as_str(), changes), ("stream.pause orders", vec![change("desired", "running", "paused")]));
    }

    #[test]
    fn nothing_is_hidden_by_a_lot_of_something_else() {
        let describe =
            |after: Value| changes(&Value::Null, &after).into_iter().map(|change| (change.field, change.after));
        let labels: serde_json::Map<_, _> =
            (0..200).map(|label| (format!("l{label}"), json!("单".repeat(90)))).collect();
        let reported_labels: Vec<_> = describe(json!({ "about": { "labels": labels }, "tag": "paid" })).collect();
        assert_eq!(reported_labels[0], ("tag".to_owned(), "paid".to_owned()));
        assert!(reported_labels.last().unwrap().1.ends_with(" more, too long to keep"), "{reported_labels:?}");
        let long = json!({ "a": "x".repeat(50_000), "b": "y".repeat(5_000), "tag": "paid" });
        let reported_long: Vec<_> = describe(long).map(|(field, _)| field).collect();
        assert_eq!(reported_long, ["a", "b", "tag"]);
    }

    #[test]
    fn a_new_thing_has_nothing_before_and_a_removed_one_nothing_after() {
        let spec = UserSpec {
            name: name("bob"),
            role: Role::Viewer,
            streams: Vec::new(),
            topics: Vec::new(),
            extensions: Default::default(),
        };
        let (what, changes) = changes_of(&Command::put_user(spec, None));
        assert_eq!(what, "user.create bob");
        assert_eq!(changes, [change("role", "", "viewer"), change("streams", "", "[]")]);
        let (what, changes) = changes_of(&Command::DeleteInstance { name: name("qingdao") });
        assert_eq!(what, "instance.delete qingdao");
        assert!(changes.contains(&change("name_servers", "[\"127.0.0.1:1\"]", "")), "{changes:?}");
    }

    #[test]
    fn a_new_secret_is_seen_and_never_shown() {
        let mut spec = two_streams().instances[&name("qingdao")].spec.clone();
        let sealed = |byte| SecretReference::Sealed(vec![byte; 60]);
        let put = |spec: &InstanceSpec| Command::put_instance(spec.clone(), Default::default(), None);
        let mut parts = CredentialReferences { access_key: sealed(1), secret: sealed(2), security_token: None };
        spec.credentials = Some(parts.clone().into());
        let (_, first) = changes_of(&put(&spec));
        let secret = first.iter().find(|(field, ..)| field == "secret").unwrap();
        assert!(secret.2.starts_with("sealed ") && secret.2.len() == 13, "{secret:?}");
        parts.secret = sealed(3);
        spec.credentials = Some(parts.into());
        assert_ne!(changes_of(&put(&spec)).1, first);
    }
}
