//! `causeway source ...`

use causeway_api::bus_source::{KafkaSourceSettings, PutSource, RocketmqSourceSettings, ScheduleSettings, greenwich};
use causeway_api::stream::PlaceSettings;
use causeway_core::topic::StartPosition;
use serde_json::json;

use super::Noun;
use crate::cli::Session;
use crate::cli::args::bus::{SourceArguments, SourceCommand};
use crate::cli::exit::{Exit, Failure};

/// Executes the command.
///
/// # Errors
/// [`Failure`].
pub fn execute(session: &mut Session, command: SourceCommand) -> Result<Exit, Failure> {
    let (source, version, typed, change) = match command {
        SourceCommand::Create { name, bus, settings, change } => {
            (PutSource { name, bus, ..PutSource::default() }, None, settings, change)
        }
        SourceCommand::Update { name, settings, change } => {
            let before = Noun::Source.get(session, &name)?;
            (before.settings, Some(before.version), settings, change)
        }
        SourceCommand::Object(command) => return Noun::Source.execute(session, command),
        SourceCommand::Retry { name, change } => return Noun::Source.decide(session, &name, None, false, change),
        SourceCommand::Skip { name, change } => return Noun::Source.decide(session, &name, None, true, change),
    };

    let source = changed(source, *typed)?;
    let reads = source.rocketmq.is_some() || source.kafka.is_some();
    let next = if reads {
        format!("see whether it finds its topic: causeway source show {}", source.name)
    } else {
        String::new()
    };
    Noun::Source.put(session, &source.name, (json!(source), version), change, &next)
}

/// Applies the options to a source, and keeps its other settings.
pub(super) fn changed(before: PutSource, mut typed: SourceArguments) -> Result<PutSource, Failure> {
    let description = typed.description.take().unwrap_or_else(|| before.description.clone());
    let empty = PutSource { name: before.name.clone(), bus: before.bus.clone(), description, ..PutSource::default() };
    let start = StartPosition::Latest;
    let mut source = match (typed.rocketmq.take(), typed.kafka.take(), typed.schedule.take()) {
        (Some(PlaceSettings { instance, topic }), ..) => {
            let (tag, start, body_format) =
                before.rocketmq.map_or(("*".to_owned(), start, None), |old| (old.tag, old.start, old.body_format));
            PutSource { rocketmq: Some(RocketmqSourceSettings { instance, topic, tag, start, body_format }), ..empty }
        }
        (_, Some(PlaceSettings { instance: connection, topic }), _) => PutSource {
            kafka: Some(KafkaSourceSettings { connection, topic, start: before.kafka.map_or(start, |old| old.start) }),
            ..empty
        },
        (.., Some(cron)) => {
            let (time_zone, data) = before.schedule.map_or((greenwich(), None), |old| (old.time_zone, old.data));
            PutSource { schedule: Some(ScheduleSettings { cron, time_zone, data }), ..empty }
        }
        _ if typed.webhook => PutSource { webhook: Some(before.webhook.unwrap_or_default()), ..empty },
        _ => PutSource { description: empty.description, ..before },
    };
    let mut take_start = |start: &mut StartPosition| *start = typed.start.take().map_or(*start, |typed| typed.position);
    source.rocketmq.iter_mut().for_each(|rocketmq| take_start(&mut rocketmq.start));
    source.kafka.iter_mut().for_each(|kafka| take_start(&mut kafka.start));
    if let Some(rocketmq) = &mut source.rocketmq {
        rocketmq.tag = typed.tag.take().unwrap_or_else(|| rocketmq.tag.clone());
        rocketmq.body_format = typed.body_format.take().or(rocketmq.body_format);
    }
    if let Some(webhook) = &mut source.webhook {
        let lists = [
            (&mut webhook.methods, &mut typed.methods),
            (&mut webhook.addresses, &mut typed.addresses),
            (&mut webhook.referers, &mut typed.referers),
        ];
        lists
            .into_iter()
            .filter(|(_, typed)| !typed.is_empty())
            .for_each(|(list, typed)| *list = std::mem::take(typed));
    }
    if let Some(schedule) = &mut source.schedule {
        schedule.time_zone = typed.time_zone.take().unwrap_or_else(|| schedule.time_zone.clone());
        schedule.data = typed.data.take().or(schedule.data.take());
    }
    let unused = [
        ("--start", typed.start.is_some()),
        ("--tag", typed.tag.is_some()),
        ("--body-format", typed.body_format.is_some()),
        ("--method", !typed.methods.is_empty()),
        ("--sender", !typed.addresses.is_empty()),
        ("--referer", !typed.referers.is_empty()),
        ("--time-zone", typed.time_zone.is_some()),
        ("--data", typed.data.is_some()),
    ];
    let unused: Vec<&str> = unused.into_iter().filter(|(_, is_left)| *is_left).map(|(option, _)| option).collect();
    if unused.is_empty() {
        Ok(source)
    } else {
        Err(Failure::usage(format!("this kind of source has no {}", unused.join(", "))))
    }
}
