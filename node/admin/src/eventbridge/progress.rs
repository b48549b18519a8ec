//! Event streamings that carry the progress of consumer groups. Each is a link, which copies the messages as well:
//! offsets can only be translated exactly by whoever made the copies.

use causeway_api::link::CreateLink;
use causeway_core::bus::Setting;
use causeway_core::command::Command;
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_replication::{clock, namespace};
use serde_json::{Value, json};

use super::actions::{Action, Answer};
use super::buses::Members;
use super::ends::Ends;
use super::fault::Fault;
use super::import::ANNOTATION;
use super::instances::End;
use super::model::SourceRocketmq;
use crate::http::answer::Error;
use crate::links::settings_sync;
use crate::validate;

const SOURCES: [&str; 2] = ["SourceRocketMQCheckpointParameters", "SourceApacheRocketMQCheckpointParameters"];
const SINKS: [&str; 2] = ["SinkRocketMQCheckpointParameters", "SinkApacheRocketMQCheckpointParameters"];

/// The link behind an event streaming with this name.
pub(super) fn find<'v>(view: &'v State, name: &str) -> Option<&'v Link> {
    all(view).find(|link| link.spec.name.as_str() == name)
}

pub(super) fn all(view: &State) -> impl Iterator<Item = &Link> {
    view.links.values().filter(|link| link.spec.about.annotations.contains_key(ANNOTATION))
}

pub(super) fn shown(view: &State, link: &Link) -> Value {
    let mut shown: Value = link
        .spec
        .about
        .annotations
        .get(ANNOTATION)
        .and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default();
    let has_streams =
        view.streams.values().any(|stream| stream.link.as_ref().is_some_and(|of| of.link == link.spec.name));
    let status = match link.desired {
        DesiredState::Running if has_streams => "RUNNING",
        DesiredState::Running => "STARTING",
        _ if has_streams => "PAUSED",
        _ => "READY",
    };
    let members = [
        ("EventStreamingName", json!(link.spec.name)),
        ("Description", json!(link.spec.about.description)),
        ("Status", json!(status)),
    ];
    shown
        .as_object_mut()
        .into_iter()
        .for_each(|shown| shown.extend(members.clone().map(|(name, value)| (name.to_owned(), value))));
    shown
}

/// The one of these members that is there, without its password, and the instance that it names.
fn end(given: &Value, names: [&str; 2], parameter: &'static str) -> Option<(Value, End)> {
    let (name, members) =
        names.into_iter().map(|name| (name, Members(given).object(name))).find(|(_, members)| !members.is_empty())?;
    let text = |name: &str| members.object(name).text("Value").or_else(|| members.text(name));
    let mut end = End::of_source(&SourceRocketmq {
        region_id: text("RegionId"),
        instance_id: text("InstanceId"),
        instance_type: text("InstanceType"),
        instance_endpoint: text("InstanceEndpoint"),
        instance_username: text("InstanceUsername"),
        instance_password: text("InstancePassword"),
        vpc_id: text("VpcId"),
        v_switch_ids: text("VSwitchId"),
        security_group_id: text("SecurityGroupId"),
        ..SourceRocketmq::default()
    });
    end.parameter = parameter;
    let mut kept = members.0.as_object().cloned().unwrap_or_default();
    kept.iter_mut()
        .filter(|(name, _)| name.eq_ignore_ascii_case("InstancePassword"))
        .for_each(|(_, value)| *value = json!(Setting::MASK));
    Some((json!({ name: kept }), end))
}

impl Action<'_> {
    /// True if the request describes such an event streaming.
    pub(super) fn is_about_progress(&self) -> bool {
        self.parameters.json_object("Source").is_ok_and(|source| end(&source, SOURCES, "Source").is_some())
    }

    /// Creates the link, paused, or changes its topics and description.
    pub(super) async fn put_link(&self, before: Option<&Link>) -> Answer {
        let name = Name::new(self.name()?).map_err(|error| Fault::invalid("EventStreamingName", error))?;
        self.who.expect_included(&name)?;
        let (source, sink) = (self.parameters.json_object("Source")?, self.parameters.json_object("Sink")?);
        let (kept_source, from) = end(&source, SOURCES, "Source")
            .ok_or_else(|| Fault::invalid("Source", format_args!("write {}", SOURCES[0])))?;
        let (kept_sink, to) =
            end(&sink, SINKS, "Sink").ok_or_else(|| Fault::invalid("Sink", format_args!("write {}", SINKS[0])))?;
        let topics: Vec<String> =
            SOURCES.iter().flat_map(|name| Members(&source).object(name).texts("Topics")).collect();
        if topics.is_empty() {
            return Err(Fault::missing("Source.Topics"));
        }
        let ends = Ends::between(self.site, self.who, &from, &to)?;
        let request =
            json!({ "name": name, "source": ends.source, "target": ends.target, "topics": { "include": topics } });
        let new: CreateLink = serde_json::from_value(request)
            .map_err(|error| Fault::invalid("Source.Topics", causeway_api::expected::reworded(&error)))?;
        let mut request = match before {
            Some(before) => CreateLink {
                source: new.source,
                target: new.target,
                topics: new.topics,
                ..CreateLink::from(&before.spec)
            },
            None => new,
        };
        self.parameters.text("Description").unwrap_or_default().clone_into(&mut request.about.description);
        request
            .about
            .annotations
            .insert(ANNOTATION.to_owned(), json!({ "Source": kept_source, "Sink": kept_sink }).to_string());
        let spec = validate::link(&request, &ends.view, clock::now()).map_err(Error::Invalid)?;
        self.who.expect_link(&ends.view, &spec)?;
        self.who.expect_link_events(&ends.view, before.map(|before| &before.spec), &spec)?;
        settings_sync::expect_allowed(self.who, before.map(|before| &before.spec), &spec)?;
        let copies_too = self.who.view(ends.view.clone()).streams.values().find_map(|stream| {
            let (spec, topic) =
                (&stream.spec, namespace::shown(&ends.view, ends.source.as_str(), &stream.spec.source.topic));
            let is_between = spec.source.instance == ends.source && spec.target.instance == ends.target;
            (stream.link.is_none() && is_between && topics.contains(&topic)).then(|| spec.name.clone())
        });
        if let Some(stream) = copies_too {
            let why = format!(
                "this copies the messages as well, and event streaming {stream} already does: delete that one first"
            );
            return Err(Fault::invalid("Source.Topics", why));
        }
        ends.register(self.site, self.who).await?;
        let spec =
            crate::links::topic_rights::with_origin(self.who, &ends.view, before.map(|before| &before.spec), spec);
        self.change(Command::put_link(spec, before.map(|before| before.version))).await?;
        if before.is_some() {
            return Ok(None);
        }
        self.change(Command::PauseLink { name: name.clone() }).await?;
        Ok(Some(self.created(&name)))
    }
}
