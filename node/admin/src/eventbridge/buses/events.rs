//! Actions that put events, and that look back at them.

use causeway_api::bus_event::{DeliveryState, EventQuery, EventView};
use causeway_bus::cloud_event::{self, BUS_ATTRIBUTE, Members as Event, NewEvent, Rejected, text_of};
use causeway_bus::topics::NotWritten;
use causeway_core::bus::DEFAULT_BUS;
use causeway_core::error_code::ErrorCode;
use causeway_core::ids::Timestamp;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use super::{find_bus, no_bus};
use crate::buses::events::{open_bus, query};
use crate::eventbridge::actions::{Action, Answer};
use crate::eventbridge::fault::Fault;
use crate::eventbridge::paging::limit;

/// Stores the CloudEvents of the older SDKs, which name their bus in an attribute.
pub(in crate::eventbridge) async fn put_events(action: &Action<'_>, body: &[u8]) -> Result<Value, Fault> {
    let invalid = |why: String| Fault::of("EventInvalid", format!("The body: {why}"));
    let text = str::from_utf8(body).map_err(|_| invalid("it is not UTF-8".to_owned()))?.trim();
    let texts = if text.starts_with('{') { vec![text] } else { cloud_event::batch(text).map_err(invalid)? };
    let events: Vec<_> = texts.into_iter().map(cloud_event::members).collect();
    let mut names =
        events.iter().flatten().filter_map(|event| text_of(event, BUS_ATTRIBUTE)).filter(|name| !name.is_empty());
    let no_name = || Fault::of("EventBusEmpty", format!("No event names its bus in the attribute {BUS_ATTRIBUTE}."));
    let bus = names.next().ok_or_else(no_name)?.into_owned();
    if names.any(|other| other != bus) {
        return Err(Fault::of(
            "PutEventsRequestMoreThanOneEventBus",
            "All events of a request must name the same bus.".to_owned(),
        ));
    }
    let named = |event: Event<'_>| match text_of(&event, BUS_ATTRIBUTE) {
        Some(name) if name == bus => Ok(()),
        _ => Err(Rejected { code: "EventBusEmpty", message: format!("the event has no {BUS_ATTRIBUTE}") }),
    };
    let events = events.into_iter().map(|event| event.and_then(|event| named(event.clone()).map(|()| event))).collect();
    action.store_events(&bus, events).await
}

/// An event of the control-plane SDK, whose attributes begin with a capital, and whose `Data` is often JSON in a text.
fn from_event_list(text: &str) -> Result<Event<'_>, Rejected> {
    let mut event = cloud_event::members(text)?;
    event.iter_mut().for_each(|(name, _)| *name = name.to_ascii_lowercase().into());
    event.retain(|(name, value)| name == "data" || value != "\"\"");
    let kind = text_of(&event, "datacontenttype");
    let is_json = |data: &str| data.starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(data).is_ok();
    let data = text_of(&event, "data").filter(|data| is_json(data.trim_start()));
    if let Some(member) =
        data.map(|data| cloud_event::data_member(kind.as_deref(), data.as_bytes())).filter(|(name, _)| name == "data")
    {
        event.retain(|(name, _)| name != "data");
        event.push(member);
    }
    Ok(event)
}

impl Action<'_> {
    pub(super) async fn put_event_list(&self) -> Answer {
        let texts = cloud_event::batch(self.parameters.required("EventList")?)
            .map_err(|why| Fault::of("InvalidArgument", format!("EventList: {why}")))?;
        let events = texts.into_iter().map(from_event_list).collect();
        Ok(Some(self.store_events(self.parameters.required("EventBusName")?, events).await?))
    }

    /// An event with a fault fails alone.
    async fn store_events(&self, bus: &str, events: Vec<Result<Event<'_>, Rejected>>) -> Result<Value, Fault> {
        let cluster = &self.site.context.cluster;
        if bus == DEFAULT_BUS && find_bus(&cluster.view(), bus).is_err() {
            self.bus_named(bus).await?;
        }
        let missing = [ErrorCode::NoSuchObject, ErrorCode::NoSuchPath];
        let bus = open_bus(&cluster.view(), self.who, bus)
            .map_err(|error| if missing.contains(&error.code()) { no_bus(bus) } else { error.into() })?;
        let stamp = self.site.context.buses.stamp(&bus, self.who.address);
        let (mut accepted, mut checked) = (Vec::with_capacity(events.len()), Vec::with_capacity(events.len()));
        for event in events {
            let id = event.as_ref().ok().and_then(|event| text_of(event, "id")).unwrap_or_default().into_owned();
            checked
                .push((id, event.and_then(|event| NewEvent::accept(event, &stamp)).map(|event| accepted.push(event))));
        }
        let written = crate::buses::objects::put_events(self.site, &bus, &accepted).await;
        // Programs that do not look at the entries must notice an outage, and SDKs repeat a request only then.
        if let Some(Err(NotWritten::Failed(error))) = written.first().filter(|_| written.iter().all(Result::is_err)) {
            let status = actix_web::http::StatusCode::SERVICE_UNAVAILABLE;
            return Err(Fault { status, ..Fault::of("ServiceUnavailable", format!("{}: {error}", error.code)) });
        }
        let (mut written, mut failed) = (written.into_iter(), 0);
        let entries = checked.into_iter().map(|(id, checked)| {
            let fault = checked.err().or_else(|| match written.next()?.err()? {
                NotWritten::Refused(message) => Some(Rejected { code: "EventInvalid", message }),
                NotWritten::Failed(error) => {
                    Some(Rejected { code: "ServiceUnavailable", message: format!("{}: {error}", error.code) })
                }
            });
            failed += usize::from(fault.is_some());
            match fault {
                // Traces are found by the id of the event.
                None => json!({ "EventId": id, "TraceId": id }),
                Some(Rejected { code, message }) => {
                    json!({ "EventId": id, "ErrorCode": code, "ErrorMessage": message })
                }
            }
        });
        let entries: Value = entries.collect();
        let mut answer = serde_json::Map::new();
        answer.extend([("EntryList".to_owned(), entries), ("FailedEntryCount".to_owned(), json!(failed))]);
        Ok(Value::Object(answer))
    }

    async fn events(&self, wanted: EventQuery) -> Result<(&str, causeway_api::List<EventView>), Fault> {
        let bus = self.parameters.required("EventBusName")?;
        find_bus(&self.state(), bus)?;
        let wanted = EventQuery { source: self.parameters.text("EventSource").map(str::to_owned), ..wanted };
        Ok((bus, query(self.site, self.who, bus, &wanted).await?))
    }

    async fn with_id(&self) -> Result<(&str, Vec<EventView>), Fault> {
        let id = Some(self.parameters.required("EventId")?.to_owned());
        self.events(EventQuery { id, ..EventQuery::default() }).await.map(|(bus, found)| (bus, found.items))
    }

    /// Returns the JSON of the event in a text, so that its numbers stay as they are.
    pub(super) async fn query_event(&self) -> Answer {
        let latest = self.with_id().await?.1.pop().and_then(|found| found.event).map(Value::String);
        Ok(Some(latest.ok_or_else(|| Fault::answered("EventNotExist", "The event not existed!".to_owned()))?))
    }

    pub(super) async fn query_by_id(&self) -> Answer {
        let (bus, found) = self.with_id().await?;
        Ok(Some(json!([listed(bus, &found, None)])))
    }

    pub(super) async fn query_span(&self) -> Answer {
        let time = |name| {
            let at = self.parameters.number(name)?.ok_or_else(|| Fault::missing(name))?;
            Ok::<_, Fault>(Some(Timestamp(i64::try_from(at).unwrap_or(i64::MAX))))
        };
        let text = |name| self.parameters.text(name).map(str::to_owned);
        let wanted = EventQuery {
            from: time("StartTime")?,
            until: time("EndTime")?.map(|end| Timestamp(end.0.saturating_add(1))),
            kind: text("EventType"),
            subject: text("Subject"),
            rule: text("MatchedRule"),
            after: text("NextToken").filter(|token| token != "0"),
            limit: u32::try_from(limit(self.parameters)?).ok(),
            ..EventQuery::default()
        };
        let (bus, found) = self.events(wanted).await?;
        Ok(Some(listed(bus, &found.items, found.next)))
    }

    pub(super) async fn query_traces(&self) -> Answer {
        let (bus, found) = self.with_id().await?;
        let mut steps = Vec::new();
        for event in &found {
            let mut step = |action: &str, at: Timestamp, more: Value| {
                let mut step = json!({
                    "Action": action, "ActionTime": at, "EventBusName": bus, "EventId": event.id, "EventSource": event.source,
                    "ReceivedTime": event.stored_at,
                });
                step.as_object_mut()
                    .zip(more.as_object())
                    .into_iter()
                    .for_each(|(step, more)| step.extend(more.clone()));
                steps.push(step);
            };
            step("PutEvent", event.stored_at, Value::Null);
            for rule in event.rules.iter().filter(|rule| rule.matches) {
                let attempts = || rule.targets.iter().flat_map(|target| &target.attempts);
                let Some(matched) = attempts().map(|attempt| attempt.at).min() else { continue };
                step(
                    "FilterEvent",
                    matched,
                    json!({ "RuleName": rule.rule, "RuleMatchingTime": matched.0.to_string() }),
                );
                for attempt in attempts() {
                    let status = match attempt.state {
                        DeliveryState::Delivered if !attempt.answer.starts_with("[2") => {
                            format!("[200]{}", attempt.answer)
                        }
                        _ => attempt.answer.clone(),
                    };
                    let latency = format!("{:.0}", attempt.took_seconds * 1_000.0);
                    let more = json!({
                        "RuleName": rule.rule, "Endpoint": attempt.place, "NotifyTime": attempt.at, "NotifyLatency": latency,
                        "NotifyStatus": status,
                    });
                    step("PushEvent", attempt.at, more);
                }
            }
        }
        Ok(Some(Value::Array(steps)))
    }
}

/// `Total` counts this page: counting all would read the whole span for each one.
fn listed(bus: &str, events: &[EventView], next: Option<String>) -> Value {
    let event = |event: &EventView| {
        json!({
            "EventBusName": bus, "EventId": event.id, "EventSource": event.source, "EventType": event.kind,
            "EventReceivedTime": event.stored_at,
        })
    };
    json!({ "Events": events.iter().map(event).collect::<Vec<_>>(), "NextToken": next.unwrap_or_default(), "Total": events.len() })
}
