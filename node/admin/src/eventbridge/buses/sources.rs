//! Actions for sources.

use std::sync::Arc;

use causeway_api::bus_source::{
    KafkaSourceSettings, PutSource, RocketmqSourceSettings, ScheduleSettings, WebhookSettings, greenwich,
};
use causeway_api::expected::reworded;
use causeway_bus::Account;
use causeway_bus::settings::shown_source;
use causeway_core::bus::{Object, ObjectId, Origin, ReaderId, Setting, SourceSpec, Stored};
use causeway_core::delivery::ErrorsTolerance;
use causeway_core::name::Name;
use causeway_core::state::State;
use causeway_core::topic::StartPosition;
use serde_json::{Map, Value, json};

use super::members::{Members, annotation, kept};
use super::{conflict, refused, targets};
use crate::buses::objects::store;
use crate::eventbridge::actions::{Action, Answer};
use crate::eventbridge::ends::Ends;
use crate::eventbridge::fault::Fault;
use crate::eventbridge::import::{body_format, filter, format_in, start, start_words};
use crate::eventbridge::instances::End;
use crate::eventbridge::model::{SourceRocketmq, without_nulls};
use crate::eventbridge::paging::page;

pub(super) const ROCKETMQ: &str = "SourceRocketMQParameters";
pub(super) const KAFKA: &str = "SourceKafkaParameters";
const WEBHOOK: &str = "SourceHttpEventParameters";
pub(super) const SCHEDULE: &str = "SourceScheduledEventParameters";
/// Sources of the cloud that do not exist here.
const OTHERS: [&str; 4] =
    ["SourceMNSParameters", "SourceRabbitMQParameters", "SourceSLSParameters", "SourceOSSEventParameters"];
const ROCKETMQ_MEMBERS: [&str; 22] = [
    "RegionId",
    "InstanceId",
    "InstanceType",
    "InstanceEndpoint",
    "InstanceNetwork",
    "InstanceVpcId",
    "InstanceVSwitchIds",
    "InstanceSecurityGroupId",
    "InstanceUsername",
    "InstancePassword",
    "AuthType",
    "Network",
    "VpcId",
    "VSwitchIds",
    "SecurityGroupId",
    "Topic",
    "Tag",
    "Offset",
    "Timestamp",
    "FilterType",
    "FilterSql",
    "BodyDataType",
];
const KAFKA_MEMBERS: [&str; 11] = [
    "RegionId",
    "InstanceId",
    "Topic",
    "ConsumerGroup",
    "OffsetReset",
    "MaximumTasks",
    "ValueDataType",
    "Network",
    "VpcId",
    "VSwitchIds",
    "SecurityGroupId",
];
/// Times below this are seconds, not milliseconds.
const LEAST_MILLISECONDS: i64 = 100_000_000_000;

fn invalid(message: impl std::fmt::Display) -> Fault {
    Fault::of("InvalidArgument", message.to_string())
}

impl Action<'_> {
    fn source<'v>(&self, view: &'v State) -> Result<&'v Stored<SourceSpec>, Fault> {
        let name = self.parameters.required("EventSourceName")?;
        let source = Name::long(name).ok().and_then(|name| view.catalog.sources.get(&name));
        source.ok_or_else(|| Fault::answered("EventSourceNotExist", format!("The event source [{name}] not existed!")))
    }

    /// The parameters of the one kind of source that the request describes, and their name.
    fn origin(&self) -> Result<Option<(&'static str, Value)>, Fault> {
        let mut given = Vec::new();
        for name in [ROCKETMQ, KAFKA, WEBHOOK, SCHEDULE].into_iter().chain(OTHERS) {
            // Terraform sends objects whose members are all empty.
            let is_set = |value: &Value| {
                !(value.is_null() || *value == json!("") || *value == json!([]) || *value == json!(false))
            };
            let value = self.parameters.json_object(name)?;
            given
                .extend(value.as_object().is_some_and(|members| members.values().any(is_set)).then_some((name, value)));
        }
        if given.is_empty()
            && let Some(kind) = self.parameters.text("ExternalSourceType")
        {
            let name = [ROCKETMQ, KAFKA, WEBHOOK, SCHEDULE]
                .into_iter()
                .find(|name| external_type(name).eq_ignore_ascii_case(kind));
            given.push((name.unwrap_or("ExternalSourceType"), self.parameters.json_object("ExternalSourceConfig")?));
        }
        if given.len() > 1 {
            return Err(invalid("A source has the parameters of one kind only."));
        }
        Ok(given.pop())
    }

    pub(super) async fn put_source(&self, is_new: bool) -> Answer {
        let (name, before) = (self.parameters.required("EventSourceName")?, self.source(&self.state()).cloned());
        let (bus, version) = match before {
            Ok(_) if is_new => {
                return Err(conflict("EventSourceAlreadyExist", format!("The event source [{name}] already exists.")));
            }
            Ok(before) => (
                self.parameters.text("EventBusName").map_or_else(|| before.spec.bus.to_string(), str::to_owned),
                Some(before.version),
            ),
            Err(_) if is_new => (self.bus().await?.name.to_string(), None),
            Err(missing) => return Err(missing),
        };
        let description = self.parameters.text("Description").unwrap_or_default().to_owned();
        let mut request = PutSource { name: name.to_owned(), bus, description, ..PutSource::default() };
        let (mut sent, mut ends, mut view) = (Map::new(), None, self.state());
        match self.origin()? {
            Some((kind, given)) => {
                let members = self.read_origin(kind, Members(&given), &mut request, &mut ends)?;
                if self.parameters.text("ExternalSourceConfig").is_some() {
                    let mut config = given.as_object().cloned().unwrap_or_default();
                    config
                        .iter_mut()
                        .filter(|(name, _)| name.eq_ignore_ascii_case("InstancePassword"))
                        .for_each(|(_, value)| *value = json!(Setting::MASK));
                    sent.insert("ExternalSourceConfig".to_owned(), Value::Object(config));
                }
                sent.insert(kind.to_owned(), Value::Object(members));
            }
            // A change of the description alone.
            None if !is_new => {
                let before = &self.source(&view)?.spec;
                request =
                    PutSource { bus: request.bus, description: request.description, ..shown_source(&view, before) };
                sent = kept(before.annotation.as_ref());
            }
            None => {}
        }
        if let Some(ends) = &ends {
            view = self.who.bus_view(Arc::clone(&ends.view));
        }
        let kept_on_loss = self.source(&view).ok().map(|before| before.spec.extensions.on_loss);
        request.on_loss = targets::on_loss(&view, ErrorsTolerance::All, kept_on_loss);
        let before = self.source(&view).ok().map(|before| &before.spec.origin);
        keep_start(sent.get(ROCKETMQ), request.rocketmq.as_mut(), before);
        let spec = self.checker(&view).source(&request).map_err(|faults| refused("EventSource", &faults))?;
        let resets = u32::from(asks_for_reset(before, Some(&spec.origin)));
        let mut spec = SourceSpec { annotation: annotation(sent)?, ..spec };
        spec.extensions.options.resets += resets;
        let arn = Account::of_bus(&view, &spec.bus).source_arn(&spec.bus, &spec.name);
        if let Some(ends) = ends {
            ends.register(self.site, self.who).await?;
        }
        store(self.site, self.who, Object::Source(Arc::new(spec)), version).await?;
        Ok(Some(if is_new { json!({ "EventSourceARN": arn }) } else { Value::Bool(true) }))
    }

    /// Puts the parameters of a kind into a request. Returns them as they are to be shown.
    pub(super) fn read_origin(
        &self,
        kind: &str,
        given: Members<'_>,
        request: &mut PutSource,
        ends: &mut Option<Ends>,
    ) -> Result<Map<String, Value>, Fault> {
        let required =
            |name: &str| given.text(name).ok_or_else(|| invalid(format_args!("{kind}.{name} is mandatory.")));
        match kind {
            ROCKETMQ => {
                let mut members = given.only(&ROCKETMQ_MEMBERS);
                let filled: Map<_, _> = members.clone().into_iter().filter(|(_, value)| *value != json!("")).collect();
                let mut source: SourceRocketmq = serde_json::from_value(filled.into())
                    .map_err(|error| invalid(format_args!("{kind}: {}", reworded(&error))))?;
                source.timestamp =
                    source.timestamp.map(|at| if at < LEAST_MILLISECONDS { at.saturating_mul(1_000) } else { at });
                let (tag, sql) = filter(&source)?;
                let found = ends.insert(Ends::between(
                    self.site,
                    self.who,
                    &End::of_source(&source),
                    &End::of_source(&source),
                )?);
                request.rocketmq = Some(RocketmqSourceSettings {
                    tag,
                    sql,
                    group: given.text("GroupID"),
                    start: start(&source)?.unwrap_or(StartPosition::Latest),
                    body_format: given.text("BodyDataType").as_deref().map(body_format).transpose()?,
                    ..RocketmqSourceSettings::new(found.source.to_string(), required("Topic")?)
                });
                members.extend(
                    given.text("InstancePassword").map(|_| ("InstancePassword".to_owned(), json!(Setting::MASK))),
                );
                members.extend(given.text("GroupID").map(|group| ("GroupId".to_owned(), json!(group))));
                Ok(members)
            }
            KAFKA => {
                let start = match given.text("OffsetReset").unwrap_or_default().to_ascii_lowercase().as_str() {
                    "" | "latest" => StartPosition::Latest,
                    "earliest" => StartPosition::Earliest,
                    _ => return Err(invalid("OffsetReset: write latest or earliest")),
                };
                request.kafka = Some(KafkaSourceSettings {
                    start,
                    body_format: given
                        .text("ValueDataType")
                        .map(|text| format_in("ValueDataType", &text))
                        .transpose()?,
                    group: given.text("ConsumerGroup"),
                    region: given.text("RegionId"),
                    ..KafkaSourceSettings::new(required("InstanceId")?, required("Topic")?)
                });
                Ok(given.only(&KAFKA_MEMBERS))
            }
            WEBHOOK => {
                let (addresses, referers) = (given.texts("Ip"), given.texts("Referer"));
                let security = given.text("SecurityConfig").unwrap_or_else(|| "none".to_owned()).to_ascii_lowercase();
                if security != security_of(&addresses, &referers) || (!addresses.is_empty() && !referers.is_empty()) {
                    return Err(invalid(
                        "SecurityConfig: write ip with Ip alone, referer with Referer alone, or none with neither",
                    ));
                }
                request.webhook = Some(WebhookSettings { methods: given.texts("Method"), addresses, referers });
                Ok(given.only(&["Type"]))
            }
            SCHEDULE => {
                let (cron, time_zone) = (required("Schedule")?, given.text("TimeZone").unwrap_or_else(greenwich));
                request.schedule = Some(ScheduleSettings { cron, time_zone, data: given.text("UserData") });
                Ok(Map::new())
            }
            other => Err(invalid(format_args!("{other}: sources are RocketMQ, Kafka, webhooks and schedules."))),
        }
    }

    pub(super) async fn delete_source(&self) -> Answer {
        let name = self.source(&self.state())?.spec.name.clone();
        self.remove(ObjectId::Source(name)).await?;
        Ok(None)
    }

    pub(super) fn list_sources(&self) -> Answer {
        let (view, bus) = (self.state(), self.parameters.text("EventBusName"));
        let sources =
            view.catalog.sources.values().filter(|source| bus.is_none_or(|bus| source.spec.bus.as_str() == bus));
        let sources = sources.map(|source| (source.spec.name.to_string(), self.shown_source(&view, source))).collect();
        Ok(Some(page(self.parameters, "NamePrefix", "EventSourceList", sources)?))
    }

    fn shown_source(&self, view: &State, stored: &Stored<SourceSpec>) -> Value {
        let (source, mut sent) = (&stored.spec, kept(stored.spec.annotation.as_ref()));
        let origin = match shown_source(view, source) {
            PutSource { rocketmq: Some(RocketmqSourceSettings { instance, topic, tag, start, .. }), .. } => {
                let (offset, timestamp) = start_words(start);
                Some((
                    ROCKETMQ,
                    json!({ "InstanceId": instance, "Topic": topic, "Tag": tag, "Offset": offset, "Timestamp": timestamp }),
                ))
            }
            PutSource { kafka: Some(KafkaSourceSettings { connection, topic, start, .. }), .. } => {
                let reset = if start == StartPosition::Latest { "latest" } else { "earliest" };
                Some((KAFKA, json!({ "InstanceId": connection, "Topic": topic, "OffsetReset": reset })))
            }
            PutSource { webhook: Some(WebhookSettings { methods, addresses, referers }), .. } => {
                let path = self.site.webhook_path(self.who, &Object::Source(Arc::clone(source)));
                let urls: Vec<String> = path.iter().map(|path| format!("{}{path}", self.origin_of_request)).collect();
                let kind = sent
                    .remove(WEBHOOK)
                    .and_then(|sent| Members(&sent).text("Type"))
                    .unwrap_or_else(|| "HTTP&HTTPS".to_owned());
                Some((
                    WEBHOOK,
                    json!({
                        "Type": kind, "Method": methods, "SecurityConfig": security_of(&addresses, &referers), "Ip": addresses,
                        "Referer": referers, "PublicWebHookUrl": urls, "VpcWebHookUrl": urls,
                    }),
                ))
            }
            PutSource { schedule: Some(ScheduleSettings { cron, time_zone, data }), .. } => {
                sent.remove(SCHEDULE);
                Some((SCHEDULE, json!({ "Schedule": cron, "TimeZone": time_zone, "UserData": data })))
            }
            _ => None,
        };
        let mut shown = json!({
            "Name": source.name, "EventBusName": source.bus, "Description": source.description, "Status": "Activated",
            "Type": "UserDefined", "Ctime": stored.created_at, "ExternalSourceType": origin.as_ref().map(|(name, _)| external_type(name)),
            "Arn": Account::of_bus(view, &source.bus).source_arn(&source.bus, &source.name),
        });
        if let Value::Object(shown) = &mut shown {
            shown.extend(origin.map(|(name, members)| (name.to_owned(), members)).into_iter().chain(sent));
            let counts = targets::undelivered(view, &ReaderId::Source(source.name.clone()));
            shown.extend((!counts.is_empty()).then(|| ("DetailMap".to_owned(), counts.into())));
        }
        without_nulls(shown)
    }
}

/// Keeps the start of a source whose change has no `Offset` and the same topic.
pub(super) fn keep_start(sent: Option<&Value>, new: Option<&mut RocketmqSourceSettings>, before: Option<&Origin>) {
    if let (Some(new), Some(Origin::Rocketmq(before))) = (new, before)
        && sent.is_none_or(|sent| Members(sent).text("Offset").is_none())
        && before.topic.topic.rsplit('%').next() == new.topic.trim().rsplit('%').next()
    {
        new.start = before.start;
    }
}

/// True if a change names another `Offset` for the topic that a source reads.
pub(super) fn asks_for_reset(before: Option<&Origin>, new: Option<&Origin>) -> bool {
    let is_other = |(before, new): (&Origin, &Origin)| before.shares_positions(new) && before.start() != new.start();
    before.and_then(Origin::topic).is_some() && before.zip(new).is_some_and(is_other)
}

fn external_type(parameters: &str) -> &'static str {
    match parameters {
        ROCKETMQ => "RocketMQ",
        KAFKA => "Kafka",
        WEBHOOK => "HttpEvent",
        _ => "ScheduledEvent",
    }
}

fn security_of(addresses: &[String], referers: &[String]) -> &'static str {
    match (addresses, referers) {
        ([], []) => "none",
        ([], _) => "referer",
        _ => "ip",
    }
}
