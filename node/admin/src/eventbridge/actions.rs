//! Actions of the API. They change streams with the same commands as the rest of the API.

use std::collections::BTreeMap;

use causeway_api::stream::{CreateStream, PlaceSettings};
use causeway_core::bus::{EventStreamSpec, ObjectId, Stored};
use causeway_core::command::{Command, ExpectedStream};
use causeway_core::link::Link;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::stream::{DesiredState, Stream, StreamSpec};
use causeway_core::user::Role;
use causeway_replication::{clock, namespace};
use causeway_rules::json::Json;
use causeway_rules::pattern::Pattern;
use causeway_runtime::status::survey::{survey_one, survey_one_for};
use serde_json::{Value, json};

use crate::eventbridge::ends::Ends;
use crate::eventbridge::export::{details, shown};
use crate::eventbridge::fault::Fault;
use crate::eventbridge::import::{ANNOTATION, Described, Kept, place};
use crate::eventbridge::paging::page_of;
use crate::eventbridge::parameters::Parameters;
use crate::eventbridge::progress;
use crate::http::answer::{Error, RequestFault};
use crate::http::identity::Identity;
use crate::http::permission;
use crate::http::scope::ends;
use crate::instances::hosted;
use crate::state::AppState;
use crate::streams::{command_for, status};
use crate::validate;

/// Type of resources with tags.
const RESOURCE_TYPE: &str = "eventstreaming";

/// All actions with their required role and a description.
pub const ACTIONS: [(&str, Role, &str); 12] = [
    ("CreateEventStreaming", Role::Operator, "makes a stream, which waits for its first start"),
    ("UpdateEventStreaming", Role::Operator, "changes rules and options of a stream"),
    ("GetEventStreaming", Role::Viewer, "shows a stream with its state, delay and rate"),
    ("ListEventStreamings", Role::Viewer, "shows streams, page by page"),
    ("DeleteEventStreaming", Role::Operator, "removes a stream"),
    ("StartEventStreaming", Role::Operator, "lets a stream copy"),
    ("PauseEventStreaming", Role::Operator, "stops copying and keeps everything"),
    ("UpdateEventStreamingBusinessOption", Role::Operator, "keeps what a program notes about a stream"),
    ("TestEventPattern", Role::Viewer, "says whether an event matches a pattern"),
    ("TagResources", Role::Operator, "adds labels to streams"),
    ("UntagResources", Role::Operator, "takes labels away"),
    ("ListTagResources", Role::Viewer, "shows the labels of streams"),
];

/// Contents of `Data` in the response. None for most changes.
pub(super) type Answer = Result<Option<Value>, Fault>;

/// What an event streaming is here.
enum Listed<'v> {
    Stream(&'v Stream),
    Link(&'v Link),
    Events(&'v EventStreamSpec),
}

/// An action in execution.
pub(super) struct Action<'a> {
    pub(super) site: &'a AppState,
    pub(super) who: &'a Identity,
    pub(super) parameters: &'a Parameters,
    /// Scheme and host under which the client has reached this node.
    pub(super) origin_of_request: &'a str,
}

impl Action<'_> {
    /// Executes the action with this name.
    ///
    /// # Errors
    /// Reason why it failed.
    pub(super) async fn run(&self, name: &str) -> Answer {
        if let Some((_, role, _)) = super::BUS_ACTIONS.iter().find(|(known, ..)| *known == name) {
            return self.run_on_buses(name, *role).await;
        }
        let known = ACTIONS.iter().find(|(known, ..)| *known == name);
        permission::expect_role(self.who, known.map_or(Role::Viewer, |(_, role, _)| *role))?;
        if let Some(answer) = self.run_on_event_stream(name).await {
            return answer;
        }
        let view = self.view();
        if let Some(link) = self.parameters.text("EventStreamingName").and_then(|name| progress::find(&view, name)) {
            let link_name = link.spec.name.clone();
            let command = match name {
                "CreateEventStreaming" => return Err(already_there(&link_name)),
                "UpdateEventStreaming" => return self.put_link(Some(link)).await,
                "GetEventStreaming" => return Ok(Some(progress::shown(&view, link))),
                "DeleteEventStreaming" => Some(Command::DeleteLink { name: link_name, keep_streams: false }),
                "StartEventStreaming" => Some(Command::ResumeLink { name: link_name }),
                "PauseEventStreaming" => Some(Command::PauseLink { name: link_name }),
                _ => None,
            };
            if let Some(command) = command {
                return self.change(command).await.map(|()| None);
            }
        }
        match name {
            "CreateEventStreaming" => self.create().await,
            "UpdateEventStreaming" => self.update().await,
            "GetEventStreaming" => self.get(),
            "ListEventStreamings" => self.list(),
            "DeleteEventStreaming" => self.delete().await,
            "StartEventStreaming" => self.set(DesiredState::Running).await,
            "PauseEventStreaming" => self.set(DesiredState::Paused).await,
            "UpdateEventStreamingBusinessOption" => self.business_option().await,
            "TestEventPattern" => self.test_pattern(),
            "TagResources" => self.tag().await,
            "UntagResources" => self.untag().await,
            "ListTagResources" => self.tags(),
            _ => {
                let message = format!("Specified api is not found, please check your url and method: {name}");
                let fault = Fault::of("InvalidApi.NotFound", message);
                Err(Fault { status: actix_web::http::StatusCode::NOT_FOUND, ..fault })
            }
        }
    }

    fn view(&self) -> std::sync::Arc<State> {
        self.who.view(self.site.context.cluster.view())
    }

    pub(super) fn name(&self) -> Result<&str, Fault> {
        self.parameters.required("EventStreamingName")
    }

    async fn create(&self) -> Answer {
        let name = Name::long(self.name()?).map_err(|error| Fault::invalid("EventStreamingName", error))?;
        if self.who.is_team() && self.is_about_events() && !self.is_about_progress() {
            return self.put_event_stream(None).await;
        }
        self.who.expect_included(&name)?;
        if self.site.context.cluster.view().streams.contains_key(&name) {
            return Err(already_there(&name));
        }
        if self.is_about_progress() {
            return self.put_link(None).await;
        }
        if self.is_about_events() {
            return self.put_event_stream(None).await;
        }
        let mut described = Described::read(self.parameters)?;
        // Missing run options get the defaults of EventBridge, which differ from those of Causeway.
        described.run.get_or_insert_default();
        let instances = Ends::find(self.site, self.who, &described)?;
        let mut request = CreateStream::between(name.as_str(), at(&instances.source), at(&instances.target));
        described.put_into(&mut request)?;
        request.about.labels = self.parameters.pairs("Tags");
        self.who.expect_topics(&instances.view, ends(&request))?;
        let spec = self.checked(validate::new_stream(&request, &instances.view, clock::now()))?;
        instances.register(self.site, self.who).await?;
        hosted::expect_own_groups(&self.site.context.instances, &spec).await?;
        self.change(Command::PutStream { spec, before: ExpectedStream::Missing(DesiredState::Ready) }).await?;
        tracing::info!(stream = %name, user = %self.who.user, "an event streaming was created");
        Ok(Some(self.created(&name)))
    }

    /// The answer to a creation.
    pub(super) fn created(&self, name: &Name) -> Value {
        let region = &self.site.context.node.region;
        let account = self.site.context.cluster.view().cluster.map(|cluster| cluster.to_string()).unwrap_or_default();
        json!({ "EventStreamingARN": format!("acs:eventbridge:{region}:{account}:eventstreaming/{name}") })
    }

    fn checked(&self, checked: Result<StreamSpec, Vec<RequestFault>>) -> Result<StreamSpec, Fault> {
        Ok(checked.map_err(|faults| self.who.reported(Error::Invalid(faults)))?)
    }

    pub(super) async fn change(&self, command: Command) -> Result<(), Fault> {
        self.site.change(self.who, command).await.map_err(|error| self.who.reported(error))?;
        Ok(())
    }

    async fn update(&self) -> Answer {
        let view = self.view();
        let stream = find(&view, self.name()?)?;
        let described = Described::read(self.parameters)?;
        let instances = Ends::find(self.site, self.who, &described)?;
        let mut request = CreateStream::from(&stream.spec);
        (request.source.instance, request.target.instance) =
            (instances.source.to_string(), instances.target.to_string());
        described.put_into(&mut request)?;
        self.who.expect_topics(&instances.view, ends(&request))?;
        let spec = self.checked(validate::changed_stream(&request, stream, &instances.view, clock::now()))?;
        stream.spec.can_change_to(&spec).map_err(Error::Refused)?;
        instances.register(self.site, self.who).await?;
        self.put(stream, spec).await
    }

    async fn put(&self, stream: &Stream, spec: StreamSpec) -> Answer {
        self.change(Command::PutStream { spec, before: ExpectedStream::Version(stream.version) }).await?;
        tracing::info!(stream = %stream.spec.name, user = %self.who.user, "an event streaming was changed");
        Ok(None)
    }

    /// Changes the description, labels or annotations of a stream.
    async fn annotate(&self, stream: &Stream, change: impl FnOnce(&mut CreateStream)) -> Answer {
        let mut request = CreateStream::from(&stream.spec);
        change(&mut request);
        let view = self.site.context.cluster.view();
        let spec = self.checked(validate::changed_stream(&request, stream, &view, clock::now()))?;
        self.put(stream, spec).await
    }

    fn get(&self) -> Answer {
        let view = self.view();
        let stream = find(&view, self.name()?)?;
        let survey = survey_one_for(self.who.audience(), &view, &self.site.context.board, stream);
        let figures = status::figures(&self.site.context, &survey, clock::now());
        let mut value = shown(&view, stream, &survey.condition);
        if let Value::Object(members) = &mut value {
            members.insert("DetailedStatus".to_owned(), details(&survey.condition, &figures));
        }
        Ok(Some(value))
    }

    /// Streams, and the links that were created through this API, sorted by name.
    fn list(&self) -> Answer {
        let arn = |name| self.parameters.text(name).map(place).transpose();
        let (source, sink) = (arn("SourceArn")?, arn("SinkArn")?);
        let tags = self.parameters.pairs("Tags");
        let view = self.view();
        let is_at = |place: &Option<PlaceSettings>, end: &causeway_core::topic::Endpoint| {
            let is_topic =
                |topic: &str| topic == end.topic || topic == namespace::shown(&view, end.instance.as_str(), &end.topic);
            place.as_ref().is_none_or(|place| place.instance == end.instance.as_str() && is_topic(&place.topic))
        };
        let has_tags =
            |labels: &BTreeMap<String, String>| tags.iter().all(|(name, value)| labels.get(name) == Some(value));
        let streams = view.streams.values().filter(|stream| {
            let is_of_progress =
                stream.link.as_ref().is_some_and(|of| progress::find(&view, of.link.as_str()).is_some());
            !is_of_progress
                && is_at(&source, &stream.spec.source)
                && is_at(&sink, &stream.spec.target)
                && has_tags(&stream.spec.about.labels)
        });
        let links =
            progress::all(&view).filter(|link| source.is_none() && sink.is_none() && has_tags(&link.spec.about.labels));
        let is_any =
            |place: &Option<PlaceSettings>, end: Option<_>| end.map_or(place.is_none(), |end| is_at(place, end));
        let events = view.catalog.streams.values().map(|stored| &*stored.spec).filter(|stream| {
            self.who.owns(&view, &ObjectId::Stream(stream.name.clone()))
                && is_any(&source, stream.source.topic())
                && is_any(&sink, stream.target.topic.as_ref())
                && has_tags(&stream.about.labels)
        });
        let all = streams
            .map(|stream| (stream.spec.name.to_string(), Listed::Stream(stream)))
            .chain(links.map(|link| (link.spec.name.to_string(), Listed::Link(link))))
            .chain(events.map(|stream| (stream.name.to_string(), Listed::Events(stream))));
        let page = page_of(self.parameters, "NamePrefix", "EventStreamings", all.collect(), |listed| match listed {
            Listed::Stream(stream) => {
                shown(&view, stream, &survey_one(&view, &self.site.context.board, stream).condition)
            }
            Listed::Link(link) => progress::shown(&view, link),
            Listed::Events(stream) => self.shown_event_streaming(&view, stream),
        });
        Ok(Some(page?))
    }

    async fn delete(&self) -> Answer {
        let name = find(&self.view(), self.name()?)?.spec.name.clone();
        self.change(Command::DeleteStream { name: name.clone() }).await?;
        tracing::info!(stream = %name, user = %self.who.user, "an event streaming was removed");
        Ok(None)
    }

    /// Starting a running stream and pausing a paused one succeed without effect.
    async fn set(&self, desired: DesiredState) -> Answer {
        let name = find(&self.view(), self.name()?)?.spec.name.clone();
        self.change(command_for(&name, desired)).await?;
        tracing::info!(stream = %name, ?desired, user = %self.who.user, "an event streaming was started or paused");
        Ok(None)
    }

    /// Stores the billing option and returns it later. It has no effect, because nothing is billed.
    async fn business_option(&self) -> Answer {
        let view = self.view();
        let stream = find(&view, self.name()?)?;
        let mode = self.parameters.required("BusinessMode")?;
        if !["CapacityUnitMode", "EventNumMode"].contains(&mode) {
            return Err(Fault::invalid("BusinessMode", "write CapacityUnitMode or EventNumMode"));
        }
        let (least, most) =
            (self.parameters.number("MinCapacityUnitCount")?, self.parameters.number("MaxCapacityUnitCount")?);
        let option = json!({ "BusinessMode": mode, "MinCapacityUnitCount": least, "MaxCapacityUnitCount": most });
        self.annotate(stream, |request| {
            let mut kept = Kept::read(request.about.annotations.get(ANNOTATION));
            kept.business_option = Some(super::model::without_nulls(option));
            request.about.annotations.insert(ANNOTATION.to_owned(), kept.to_annotation());
        })
        .await?;
        Ok(Some(Value::Bool(true)))
    }

    fn test_pattern(&self) -> Answer {
        let event = Json::parse(self.parameters.required("Event")?);
        let event = event.map_err(|error| Fault::invalid("Event", format_args!("it is no JSON: {error}")))?;
        let pattern = Pattern::compile_for_bus(self.parameters.required("EventPattern")?).map_err(|faults| {
            let reported: Vec<String> = faults.iter().map(ToString::to_string).collect();
            Fault::of("InvalidEventPattern", reported.join("; "))
        })?;
        let result = pattern.matches(&event).map_err(|error| Fault::invalid("Event", error))?;
        Ok(Some(json!({ "Result": result })))
    }

    /// Streams named by a request about tags.
    fn resources<'v>(&self, view: &'v State) -> Result<Vec<&'v Stream>, Fault> {
        let kind = self.parameters.text("ResourceType").unwrap_or(RESOURCE_TYPE);
        if !kind.eq_ignore_ascii_case(RESOURCE_TYPE) {
            return Err(Fault::answered("ResourceNotExist", format!("there are no resources of the type {kind}")));
        }
        let names = self.parameters.list("ResourceId");
        let found = names
            .iter()
            .filter(|name| self.event_stream(name).is_none())
            .map(|name| find(view, name).map_err(|fault| Fault::answered("ResourceNotExist", fault.message)));
        found.collect()
    }

    /// Event streams named by such a request.
    fn event_resources(&self) -> Vec<Stored<EventStreamSpec>> {
        self.parameters.list("ResourceId").iter().filter_map(|name| self.event_stream(name)).collect()
    }

    async fn change_labels(&self, change: impl Fn(&mut BTreeMap<String, String>)) -> Answer {
        for stream in self.resources(&self.view())? {
            self.annotate(stream, |request| change(&mut request.about.labels)).await?;
        }
        for stream in self.event_resources() {
            self.change_event_stream(&stream, |request| change(&mut request.about.labels)).await?;
        }
        Ok(None)
    }

    async fn tag(&self) -> Answer {
        self.change_labels(|labels| {
            labels.extend(self.parameters.pairs("Tag").into_iter().chain(self.parameters.pairs("Tags")))
        })
        .await
    }

    async fn untag(&self) -> Answer {
        let (names, all) = (self.parameters.list("TagKey"), self.parameters.text("All"));
        let all = all.is_some_and(|all| all.eq_ignore_ascii_case("true"));
        self.change_labels(|labels| labels.retain(|name, _| !all && !names.contains(name))).await
    }

    fn tags(&self) -> Answer {
        let (view, events) = (self.view(), self.event_resources());
        let streams = self.resources(&view)?.into_iter().map(|stream| (&stream.spec.name, &*stream.spec.about));
        let all = streams.chain(events.iter().map(|stream| (&stream.spec.name, &stream.spec.about)));
        let tags = all.flat_map(|(id, about)| {
            about.labels.iter().map(move |(name, value)| {
                json!({
                    "ResourceType": RESOURCE_TYPE, "ResourceId": id, "TagKey": name, "TagValue": value,
                })
            })
        });
        Ok(Some(json!({ "TagResource": tags.collect::<Vec<_>>() })))
    }
}

pub(super) fn already_there(name: &Name) -> Fault {
    Fault::answered(
        "EventStreamingAlreadyExist",
        format!("The name [{name}] of event streaming in request is already exist!"),
    )
}

/// An instance whose topic is set later.
fn at(instance: &Name) -> PlaceSettings {
    PlaceSettings { instance: instance.to_string(), topic: String::new() }
}

fn find<'v>(view: &'v State, name: &str) -> Result<&'v Stream, Fault> {
    let stream = Name::long(name).ok().and_then(|name| view.streams.get(&name));
    stream.ok_or_else(|| Fault::no_stream(name))
}
