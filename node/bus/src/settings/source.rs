//! Sources.

use causeway_api::bus_source::{
    KafkaSourceSettings, PutSource, RocketmqSourceSettings, ScheduleSettings, WebhookSettings,
};
use causeway_core::bus::{
    KafkaSource, Origin, ReadOptions, RocketmqSource, ScheduleSource, Setting, SourceSpec, SourceSpecExtensions,
    WebhookSource,
};
use causeway_core::error_code::ErrorCode;
use causeway_core::rules::BodyFormat;
use causeway_core::state::State;
use causeway_core::topic::StartPosition;
use causeway_replication::clock;
use causeway_replication::topic_name::Access;
use causeway_rules::sql92;
use causeway_rules::tag::TagExpression;
use causeway_rules::transform::MAXIMUM_CHARACTERS;
use serde::de::IgnoredAny;
use zeroize::Zeroizing;

use super::{Checked, Checker, shown_topic};
use crate::source::{charset, schedule, webhook};

const METHODS: [&str; 9] = ["GET", "POST", "PUT", "PATCH", "DELETE", "HEAD", "OPTIONS", "TRACE", "CONNECT"];
/// Maximum length of each list of a webhook.
const MAXIMUM_LISTED: usize = 100;

impl Checker<'_> {
    /// # Errors
    /// All faults.
    pub fn source(mut self, request: &PutSource) -> Checked<SourceSpec> {
        let (name, bus) = (self.name("name", &request.name), self.existing_bus("bus", &request.bus));
        let description = self.description(&request.description);
        let before = name.as_ref().and_then(|name| self.view.catalog.sources.get(name)).map(|stored| &stored.spec);
        let origin = self.origin(request, before.map(|before| &before.origin));
        let options = self.read_options(request, before.map(|before| &before.extensions.options));
        let on_loss = self.on_loss("on_loss", request.on_loss);
        let annotation = before
            .filter(|before| Some(&before.origin) == origin.as_ref())
            .and_then(|before| before.annotation.clone());
        self.end(name.zip(bus).zip(origin).map(|((name, bus), origin)| SourceSpec {
            name,
            bus,
            description,
            origin,
            annotation,
            extensions: SourceSpecExtensions { options, on_loss },
        }))
    }

    pub(super) fn origin(&mut self, request: &PutSource, before: Option<&Origin>) -> Option<Origin> {
        match (&request.rocketmq, &request.kafka, &request.webhook, &request.schedule) {
            (None, None, None, None) => Some(Origin::Application),
            (Some(settings), None, None, None) => self.rocketmq(settings).map(Origin::Rocketmq),
            (None, Some(settings), None, None) => self.kafka(settings).map(Origin::Kafka),
            (None, None, Some(settings), None) => self.webhook(settings, before).map(Origin::Webhook),
            (None, None, None, Some(settings)) => Some(Origin::Schedule(self.schedule(settings))),
            _ => {
                self.refuse("", "a source has at most one of rocketmq, kafka, webhook and schedule");
                None
            }
        }
    }

    pub(super) fn read_options(&mut self, request: &PutSource, before: Option<&ReadOptions>) -> ReadOptions {
        let given = |text: &Option<String>| Some(text.as_ref()?.trim().to_owned()).filter(|text| !text.is_empty());
        let mut options = ReadOptions::default();
        let (kind, format) = match (&request.rocketmq, &request.kafka) {
            (Some(RocketmqSourceSettings { body_format, charset, group, sql, .. }), _) => {
                [options.charset, options.group, options.sql] = [charset, group, sql].map(given);
                ("rocketmq", *body_format)
            }
            (_, Some(KafkaSourceSettings { body_format, charset, group, region, .. })) => {
                [options.charset, options.group, options.region] = [charset, group, region].map(given);
                options.value_format = *body_format;
                ("kafka", *body_format)
            }
            _ => ("", None),
        };
        match options.charset.as_deref().map(charset) {
            Some(None) => self.refuse(&format!("{kind}.charset"), "write a name such as GBK, Big5 or UTF-16LE"),
            Some(_) if format == Some(BodyFormat::Binary) => {
                self.refuse(&format!("{kind}.charset"), "a binary body has none: leave it out");
            }
            _ => {}
        }
        if let Some(Err(error)) = options.sql.as_deref().map(sql92::Expression::parse) {
            self.add(ErrorCode::InvalidFilter, "rocketmq.sql", error);
        }
        for (name, text) in [("group", &options.group), ("region", &options.region)] {
            if text.as_ref().is_some_and(|text| text.len() > 255 || text.contains(char::is_control)) {
                self.refuse(&format!("{kind}.{name}"), "write at most 255 bytes, and no control character");
            }
        }
        ReadOptions { resets: before.map_or(0, |before| before.resets), ..options }
    }

    fn start(&mut self, field: &str, start: StartPosition) -> StartPosition {
        match start {
            StartPosition::Offset(_) => self.refuse(field, "write latest, earliest or a time"),
            StartPosition::Timestamp(at) if at > clock::now().0 => self.refuse(field, "the time lies in the future"),
            _ => {}
        }
        start
    }

    fn rocketmq(&mut self, settings: &RocketmqSourceSettings) -> Option<RocketmqSource> {
        let topic = self.topic("rocketmq", &settings.instance, &settings.topic, Access::Read);
        if let Err(error) = TagExpression::parse(&settings.tag) {
            self.add(ErrorCode::InvalidFilter, "rocketmq.tag", error);
        }
        let start = self.start("rocketmq.start", settings.start);
        let mut buses = self.view.catalog.buses.values().map(|bus| &bus.spec);
        if let Some(bus) =
            buses.find(|bus| topic.as_ref().is_some_and(|topic| *topic == bus.topic || *topic == bus.trace_topic()))
        {
            let message =
                format!("this is a topic of bus {}: give that bus a rule with a target of the type bus", bus.name);
            self.refuse("rocketmq.topic", message);
        }
        Some(RocketmqSource { topic: topic?, tag: settings.tag.clone(), start, body_format: settings.body_format })
    }

    fn kafka(&mut self, settings: &KafkaSourceSettings) -> Option<KafkaSource> {
        self.kind("kafka", "kafka")?;
        let (topic, start) = (settings.topic.trim().to_owned(), self.start("kafka.start", settings.start));
        #[cfg(feature = "kafka")]
        causeway_targets::kafka::check_topic(&topic).unwrap_or_else(|why| self.refuse("kafka.topic", why));
        let connection = self.name("kafka.connection", &settings.connection)?;
        #[cfg(feature = "kafka")]
        self.add_below(
            "kafka",
            crate::source::kafka::cluster(self.buses, &self.view.catalog, &connection).err().unwrap_or_default(),
        );
        Some(KafkaSource { connection, topic, start })
    }

    fn webhook(&mut self, settings: &WebhookSettings, before: Option<&Origin>) -> Option<WebhookSource> {
        let WebhookSettings { methods, addresses, referers } = settings.clone();
        let mut check = |name: &str, list: &[String], is_valid: &dyn Fn(&str) -> bool, message: &str| {
            if list.len() > MAXIMUM_LISTED {
                return self
                    .refuse(&format!("webhook.{name}"), format_args!("it has more than {MAXIMUM_LISTED} entries"));
            }
            for (number, _) in list.iter().enumerate().filter(|(_, text)| text.len() > 256 || !is_valid(text)) {
                self.refuse(&format!("webhook.{name}[{number}]"), message);
            }
        };
        check(
            "methods",
            &methods,
            &|text| METHODS.contains(&&*text.to_ascii_uppercase()),
            "write an HTTP method, such as POST",
        );
        check("addresses", &addresses, &|text| webhook::block(text).is_some(), "write 203.0.113.7 or 203.0.113.0/24");
        check("referers", &referers, &|text| webhook::host(text).is_some(), "write a host, such as www.example.com");
        let (token_hash, token) = match before {
            Some(Origin::Webhook(before)) => (before.token_hash, before.token.clone()),
            _ => {
                let mut random = Zeroizing::new([0; 64]);
                getrandom::fill(&mut *random).map_err(|error| self.add(ErrorCode::Internal, "webhook", error)).ok()?;
                let token = Zeroizing::new(hex::encode(*random));
                (webhook::token_hash(&token), Setting::Sealed(self.seal("webhook", &token)?))
            }
        };
        Some(WebhookSource { token_hash, token, methods, addresses, referers })
    }

    fn schedule(&mut self, settings: &ScheduleSettings) -> ScheduleSource {
        let ScheduleSettings { cron, time_zone, data } = settings.clone();
        let origin = ScheduleSource { cron, time_zone, data };
        if origin.cron.len() > 1_024 {
            self.refuse("schedule.cron", "it is longer than 1,024 bytes");
        } else if let Err(why) = schedule::cron(&origin.cron) {
            self.refuse("schedule.cron", why);
        } else if schedule::Schedule::new(&origin).is_some_and(|schedule| schedule.next(clock::now().0).is_none()) {
            self.refuse("schedule.cron", "no such time ever comes");
        }
        if schedule::zone(&origin.time_zone).is_none() {
            self.refuse("schedule.time_zone", "write a zone or an offset from UTC, such as Asia/Shanghai or GMT+8:00");
        }
        if origin
            .data
            .as_ref()
            .is_some_and(|data| data.len() > MAXIMUM_CHARACTERS || serde_json::from_str::<IgnoredAny>(data).is_err())
        {
            self.refuse("schedule.data", format_args!("write JSON of at most {MAXIMUM_CHARACTERS} bytes"));
        }
        origin
    }
}

#[must_use]
pub fn shown_source(view: &State, source: &SourceSpec) -> PutSource {
    let (name, bus, description) = (source.name.to_string(), source.bus.to_string(), source.description.clone());
    let SourceSpecExtensions { options, on_loss } = &source.extensions;
    PutSource { name, bus, description, on_loss: *on_loss, ..shown_origin(view, &source.origin, options) }
}

pub(super) fn shown_origin(view: &State, origin: &Origin, options: &ReadOptions) -> PutSource {
    let ReadOptions { group, charset, sql, value_format, region, .. } = options.clone();
    let mut shown = PutSource::default();
    match origin.clone() {
        Origin::Application => {}
        Origin::Rocketmq(RocketmqSource { topic, tag, start, body_format }) => {
            let (instance, topic) = (topic.instance.to_string(), shown_topic(view, &topic));
            shown.rocketmq =
                Some(RocketmqSourceSettings { instance, topic, tag, start, body_format, charset, group, sql });
        }
        Origin::Kafka(KafkaSource { connection, topic, start }) => {
            let (connection, body_format) = (connection.to_string(), value_format);
            shown.kafka = Some(KafkaSourceSettings { connection, topic, start, body_format, charset, group, region });
        }
        Origin::Webhook(WebhookSource { methods, addresses, referers, .. }) => {
            shown.webhook = Some(WebhookSettings { methods, addresses, referers });
        }
        Origin::Schedule(ScheduleSource { cron, time_zone, data }) => {
            shown.schedule = Some(ScheduleSettings { cron, time_zone, data })
        }
    }
    shown
}
