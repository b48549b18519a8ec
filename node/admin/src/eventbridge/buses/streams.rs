//! Event streamings whose source or sink is not RocketMQ. Each is an event stream.

use std::collections::BTreeMap;
use std::sync::Arc;

use causeway_api::bus_rule::{ParameterSettings, PutConnection};
use causeway_api::bus_source::PutSource;
use causeway_api::event_stream::{EventSourceSettings, PutEventStream};
use causeway_api::expected::reworded;
use causeway_bus::settings::shown_event_stream;
use causeway_bus::status;
use causeway_bus::warnings;
use causeway_core::bus::{BusCommand, EventStreamSpec, Object, ObjectId, ReaderId, Stored};
use causeway_core::command::{Command, Envelope};
use causeway_core::name::Name;
use causeway_core::run_state::RunState;
use causeway_core::state::State;
use causeway_core::stream::DesiredState;
use causeway_core::user::Role;
use causeway_replication::clock;
use serde_json::{Map, Value, json};

use super::members::{Members, annotation, kept};
use super::sources::{KAFKA, ROCKETMQ, SCHEDULE, asks_for_reset, keep_start};
use super::{refused, sinks, targets};
use crate::buses::objects::store;
use crate::eventbridge::actions::{Action, Answer, already_there};
use crate::eventbridge::ends::Ends;
use crate::eventbridge::export::needs_somebody;
use crate::eventbridge::fault::Fault;
use crate::eventbridge::import::{ANNOTATION, expect_no_functions, place, word};
use crate::eventbridge::instances::End;
use crate::eventbridge::model::{RunOptions, without_nulls};
use crate::http::answer::Error;
use crate::http::permission::expect_buses;

const APACHE_KAFKA: &str = "SourceApacheKafkaParameters";
const BUS: &str = "SourceEventBusParameters";
const ROCKETMQ_SINK: &str = "SinkRocketMQParameters";
/// Members of [`APACHE_KAFKA`] that make a connection. It refuses the password of a key by its name.
const CONNECTION: [&str; 9] = [
    "Bootstraps",
    "SecurityProtocol",
    "SaslMechanism",
    "SaslUser",
    "SaslPassword",
    "SslTruststoreCertificates",
    "SslKeyPassword",
    "SslKeystoreKey",
    "SslKeystoreCertificateChain",
];

/// What is stored before an event stream, once the whole request is valid.
#[derive(Default)]
struct Needs {
    instances: Option<Ends>,
    connection: Option<PutConnection>,
}

/// Name of the connection that is created and deleted with an event streaming.
fn own_connection(stream: &str) -> String {
    format!("{stream}.source")
}

impl Action<'_> {
    /// The event stream with this name, for a user who may see it.
    pub(in crate::eventbridge) fn event_stream(&self, name: &str) -> Option<Stored<EventStreamSpec>> {
        let (view, name) = (self.site.context.cluster.view(), Name::long(name).ok()?);
        view.catalog.streams.get(&name).filter(|_| self.who.owns(&view, &ObjectId::Stream(name.clone()))).cloned()
    }

    /// The one kind that the parameter `Source` or `Sink` describes, and its members.
    fn kind_in(&self, parameter: &'static str) -> Result<(String, Value), Fault> {
        let all = self.parameters.object::<Map<String, Value>>(parameter)?.unwrap_or_default();
        let mut given = all.into_iter().filter(|(_, members)| !Members(members).is_empty());
        match (given.next(), given.next()) {
            (Some(only), None) => Ok(only),
            (None, _) => Err(Fault::missing(parameter)),
            _ => Err(Fault::invalid(parameter, "write the parameters of one kind only")),
        }
    }

    /// True if the request describes an event streaming that does not copy from RocketMQ to RocketMQ.
    pub(in crate::eventbridge) fn is_about_events(&self) -> bool {
        [("Source", ROCKETMQ), ("Sink", ROCKETMQ_SINK)]
            .iter()
            .any(|(end, usual)| self.kind_in(end).is_ok_and(|(kind, _)| kind != *usual))
    }

    /// Executes an action on an event stream that exists. None if it is about something else.
    pub(in crate::eventbridge) async fn run_on_event_stream(&self, action: &str) -> Option<Answer> {
        let stream = self.event_stream(self.parameters.text("EventStreamingName")?)?;
        let set = |desired| self.change_event_stream(&stream, move |request| request.desired = desired);
        Some(match action {
            "CreateEventStreaming" => Err(already_there(&stream.spec.name)),
            "UpdateEventStreaming" => self.put_event_stream(Some(&stream)).await,
            "GetEventStreaming" => Ok(Some(self.shown_event_streaming(&self.state(), &stream.spec))),
            "StartEventStreaming" => set(DesiredState::Running).await,
            "PauseEventStreaming" if stream.spec.desired == DesiredState::Ready => Ok(None),
            "PauseEventStreaming" => set(DesiredState::Paused).await,
            // Nothing is billed.
            "UpdateEventStreamingBusinessOption" => Ok(Some(Value::Bool(true))),
            "DeleteEventStreaming" => self.delete_event_stream(&stream.spec).await,
            _ => return None,
        })
    }

    async fn delete_event_stream(&self, stream: &EventStreamSpec) -> Answer {
        self.remove(ObjectId::Stream(stream.name.clone())).await?;
        let own = stream
            .source
            .origin()
            .and_then(|origin| origin.connection())
            .filter(|id| id.name() == own_connection(stream.name.as_str()));
        if let Some(id) = own.filter(|id| self.state().check_delete(id).is_ok()) {
            self.remove(id).await?;
        }
        Ok(None)
    }

    pub(in crate::eventbridge) async fn change_event_stream(
        &self,
        stream: &Stored<EventStreamSpec>,
        change: impl FnOnce(&mut PutEventStream),
    ) -> Answer {
        let mut request = shown_event_stream(&self.state(), &stream.spec);
        change(&mut request);
        self.store_event_stream(&request, Some(stream.version), Needs::default()).await.map(|_| None)
    }

    /// Creates an event stream that waits for its first start, or changes one.
    pub(in crate::eventbridge) async fn put_event_stream(&self, before: Option<&Stored<EventStreamSpec>>) -> Answer {
        expect_buses(self.who, Role::Operator)?;
        expect_no_functions(self.parameters)?;
        let (view, name, mut needs) = (self.state(), self.name()?, Needs::default());
        let run = match (self.parameters.object::<RunOptions>("RunOptions")?, before) {
            (None, Some(before)) => run_options(&view, &before.spec),
            (run, _) => without_nulls(json!(run.unwrap_or_default())),
        };
        let (mut source, sent_source) = self.read_source(name, &mut needs)?;
        keep_start(
            sent_source.get(ROCKETMQ),
            source.rocketmq.as_mut(),
            before.and_then(|before| before.spec.source.origin()),
        );
        let (kind, sink) = self.kind_in("Sink")?;
        let (mut target, outline) = sinks::import(&kind, &sink, Members(&run))?;
        if kind == ROCKETMQ_SINK {
            let end =
                End::of_sink(&serde_json::from_value(sink).map_err(|error| Fault::invalid("Sink", reworded(&error)))?)?;
            let instance = needs.instances.insert(Ends::between(self.site, self.who, &end, &end)?).target.to_string();
            target.parameters.insert("InstanceId".to_owned(), ParameterSettings::Constant(instance));
        }
        let kept_on_loss = before.map(|before| before.spec.target.extensions.on_loss);
        target.on_loss = targets::on_loss(&view, target.tolerance(), kept_on_loss);
        let mut request = match before {
            Some(before) => {
                if Members(&run).number("MaximumTasks")?.is_none_or(|tasks| tasks == 0) {
                    target.concurrency = before.spec.target.concurrency;
                }
                PutEventStream { source, target, ..shown_event_stream(&view, &before.spec) }
            }
            None => PutEventStream { source, desired: DesiredState::Ready, ..PutEventStream::new(name, target) },
        };
        request.about.labels.extend(self.parameters.pairs("Tags"));
        for (parameter, value) in
            [("Description", &mut request.about.description), ("FilterPattern", &mut request.pattern)]
        {
            self.parameters.new_text(parameter).into_iter().for_each(|given| given.clone_into(value));
        }
        // Without it, nodes of 0.3.0 warn that the run options have no effect.
        let version = json!(view.cluster_version);
        let sent = [("Source", sent_source), ("Sink", outline), ("RunOptions", run), ("Version", version)]
            .map(|(name, value)| (name.to_owned(), value));
        request.about.annotations.extend(annotation(Map::from_iter(sent))?.map(|text| (ANNOTATION.to_owned(), text)));
        let name = self.store_event_stream(&request, before.map(|before| before.version), needs).await?;
        Ok(before.is_none().then(|| self.created(&name)))
    }

    /// Also returns the source as it is to be shown.
    fn read_source(&self, name: &str, needs: &mut Needs) -> Result<(EventSourceSettings, Value), Fault> {
        let (kind, value) = self.kind_in("Source")?;
        let (given, mut origin) = (Members(&value), PutSource::default());
        match kind.as_str() {
            BUS if given.text("EventRuleName").is_some() => {
                return Err(Fault::invalid(
                    "Source",
                    "EventRuleName is not supported: write its pattern as FilterPattern",
                ));
            }
            BUS => {}
            ROCKETMQ | KAFKA | SCHEDULE => drop(self.read_origin(&kind, given, &mut origin, &mut needs.instances)?),
            APACHE_KAFKA => {
                sinks::expect_own_key(given)?;
                let parameter = |member: &str| {
                    Some((sinks::parameter_name(member).to_owned(), ParameterSettings::Constant(given.text(member)?)))
                };
                let parameters: BTreeMap<_, _> = CONNECTION.into_iter().filter_map(parameter).collect();
                let mut members = given.only(&["Topic", "OffsetReset", "ConsumerGroup", "ValueDataType"]);
                members.insert("InstanceId".to_owned(), json!(own_connection(name)));
                self.read_origin(KAFKA, Members(&members.into()), &mut origin, &mut None)?;
                needs.connection = Some(PutConnection {
                    name: own_connection(name),
                    kind: "kafka".to_owned(),
                    description: String::new(),
                    parameters,
                });
            }
            name => {
                let known = [ROCKETMQ, KAFKA, APACHE_KAFKA, BUS].join(", ");
                return Err(Fault::invalid("Source", format_args!("{name} is not supported: write one of {known}")));
            }
        }
        Ok((EventSourceSettings { bus: given.text("EventBusName"), ..origin.into() }, json!({ kind: value })))
    }

    async fn store_event_stream(
        &self,
        request: &PutEventStream,
        version: Option<u64>,
        needs: Needs,
    ) -> Result<Name, Fault> {
        let mut view =
            needs.instances.as_ref().map_or_else(|| self.state(), |ends| self.who.bus_view(Arc::clone(&ends.view)));
        let (mut objects, refuse) = (Vec::new(), |faults: Vec<_>| refused("EventStreaming", &faults));
        if let Some(connection) = &needs.connection {
            let object = Object::Connection(Arc::new(self.checker(&view).connection(connection).map_err(refuse)?));
            // A new event streaming does not take over a connection.
            let expected = version.and(view.catalog.get(&object.id())).map(|(_, version)| version);
            view.check_put(&object, expected).map_err(Error::from)?;
            let put = Command::Bus(BusCommand::Put { object: object.clone(), expected, ends: BTreeMap::new() });
            let planned =
                Envelope { version: view.cluster_version, request: Default::default(), at: clock::now(), command: put };
            Arc::make_mut(&mut view).apply(0, &planned);
            objects.push((object, expected));
        }
        let mut spec = self.checker(&view).event_stream(request).map_err(refuse)?;
        let before = view.catalog.streams.get(&spec.name).and_then(|before| before.spec.source.origin());
        spec.extensions.options.resets += u32::from(asks_for_reset(before, spec.source.origin()));
        let (name, stream) = (spec.name.clone(), Object::Stream(Arc::new(spec)));
        crate::buses::objects::check(self.who, &view, &stream, version)?;
        if let Some(ends) = &needs.instances {
            ends.register(self.site, self.who).await?;
        }
        for (object, expected) in objects.into_iter().chain([(stream, version)]) {
            store(self.site, self.who, object, expected).await?;
        }
        Ok(name)
    }

    pub(in crate::eventbridge) fn shown_event_streaming(&self, view: &State, stream: &EventStreamSpec) -> Value {
        let (request, sent) = (shown_event_stream(view, stream), kept(stream.about.annotations.get(ANNOTATION)));
        let id = ReaderId::Stream(stream.name.clone());
        let status = view
            .readers
            .get(&id)
            .and_then(|reader| status::of(self.who.audience(), view, &self.site.context.board.letters, &id, reader));
        let word = match (stream.desired, status.as_ref().map(|status| status.state)) {
            (DesiredState::Ready, _) => "READY",
            (DesiredState::Paused, _) => "PAUSED",
            (_, Some(RunState::Running)) => "RUNNING",
            (_, Some(RunState::Blocked)) if !needs_somebody(status.as_ref().and_then(|status| status.code)) => {
                "RUNNING"
            }
            (_, Some(RunState::Blocked | RunState::Faulted)) => "RUNNING_FAILED",
            _ => "STARTING",
        };
        let details = status.map(|status| {
            let warnings = warnings::of(&Object::Stream(Arc::new(stream.clone())));
            let warnings = Some(warnings).filter(|warnings| !warnings.is_empty());
            let mut extensions =
                json!({ "State": status.state, "Reason": status.why, "Code": status.code, "Warnings": warnings });
            if let Value::Object(members) = &mut extensions {
                members.extend(targets::undelivered(view, &id));
            }
            json!({ "DiffOffset": status.lag_events, "Extensions": extensions })
        });
        without_nulls(json!({
            "EventStreamingName": stream.name,
            "Description": stream.about.description,
            "FilterPattern": stream.pattern,
            "Source": shown_source(&request.source, sent.get("Source")),
            "Sink": sinks::export(&request.target, sent.get("Sink")),
            "RunOptions": run_options(view, stream),
            "Transforms": [],
            "Status": word,
            "DetailedStatus": details,
        }))
    }
}

/// The members that were sent, with the current values in place of those that mean something else.
fn merged(sent: Option<&Value>, current: &Value) -> Value {
    let mut members = sent.and_then(Value::as_object).cloned().unwrap_or_default();
    for (name, value) in current.as_object().into_iter().flatten() {
        let value = match (members.get(name), value) {
            (sent, Value::Object(_)) => merged(sent, value),
            (Some(sent), _) if means(name, sent, value) => continue,
            _ => value.clone(),
        };
        members.insert(name.clone(), value);
    }
    members.into()
}

/// True if a member that was sent is another way to write its current value.
fn means(name: &str, sent: &Value, current: &Value) -> bool {
    match (name, sent.as_str().zip(current.as_str())) {
        ("ErrorsTolerance" | "PushRetryStrategy", Some((sent, current))) => word(sent) == word(current),
        ("Tag", Some(texts)) => texts == ("", "*"),
        ("Arn", Some((sent, current))) => {
            let bus = |arn: &str| arn.split_once(":eventbus/").map(|(_, bus)| bus.to_owned());
            (place(sent).ok(), bus(sent)) == (place(current).ok(), bus(current))
        }
        ("Throttling", _) => current.is_null() && *sent == 0,
        ("DeadLetterQueue", _) => current.is_null() && Members(sent).text("Arn").is_none(),
        _ => false,
    }
}

fn shown_source(source: &EventSourceSettings, sent: Option<&Value>) -> Value {
    let (kind, current) = match source {
        _ if sent.is_some_and(|sent| sent.get(APACHE_KAFKA).is_some()) => (APACHE_KAFKA, Value::Null),
        EventSourceSettings { rocketmq: Some(from), .. } => {
            let sent = Members(sent.and_then(|sent| sent.get(ROCKETMQ)).unwrap_or(&Value::Null));
            // `FilterType` may have ruled out a filter that was sent.
            let (is_chosen, sql) = (sent.text("FilterType").is_some(), from.sql.clone());
            let tag = sent.text("Tag").filter(|_| is_chosen && sql.is_some()).unwrap_or_else(|| from.tag.clone());
            let current = json!({ "InstanceId": from.instance, "Topic": from.topic, "Tag": tag, "FilterSql": sql });
            (ROCKETMQ, without_nulls(current))
        }
        EventSourceSettings { kafka: Some(from), .. } => {
            (KAFKA, json!({ "InstanceId": from.connection, "Topic": from.topic }))
        }
        EventSourceSettings { schedule: Some(from), .. } => {
            (SCHEDULE, json!({ "Schedule": from.cron, "TimeZone": from.time_zone }))
        }
        EventSourceSettings { bus: Some(bus), .. } => (BUS, json!({ "EventBusName": bus })),
        _ => ("SourceHttpEventParameters", Value::Null),
    };
    json!({ kind: merged(sent.and_then(|sent| sent.get(kind)), &current) })
}

fn run_options(view: &State, stream: &EventStreamSpec) -> Value {
    let (target, sent) = (targets::export(view, &stream.target), kept(stream.about.annotations.get(ANNOTATION)));
    let current = json!({
        "ErrorsTolerance": target.get("ErrorsTolerance"),
        "RetryStrategy": { "PushRetryStrategy": target.get("PushRetryStrategy") },
        "DeadLetterQueue": target.get("DeadLetterQueue"),
        "Throttling": stream.target.events_per_second,
    });
    without_nulls(merged(sent.get("RunOptions"), &current))
}
