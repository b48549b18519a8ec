//! Creates the OpenAPI document of the API: types from the code, descriptions from the tables of `docs/api.md`.

mod migrations;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use causeway_api::acl_file::AlignRequest;
use causeway_api::address::AddressProbe;
use causeway_api::audit::AuditRecord;
use causeway_api::bus::{AllowList, BusHistoryPoint, Decide, ObjectView, PutBus, ReaderStatus, TargetTest, TestTarget};
use causeway_api::bus_event::{CancelReplay, EventQuery, EventView, PutEventsAnswer, StartReplay};
use causeway_api::bus_rule::{PutConnection, PutDestination, PutRule, PutSecret, TargetType};
use causeway_api::bus_source::PutSource;
use causeway_api::change::{ChangeQuery, ListQuery};
use causeway_api::clients::ClientList;
use causeway_api::dead_letter::{CloseDeadLetters, DeadLetterQuery, DeadLettersClosed, EventDeadLetter};
use causeway_api::drift::{AlignQuery, Alignment, Drift, DriftQuery};
use causeway_api::drill::{Drill, EndDrillQuery, StartDrill};
use causeway_api::failure::{FailureList, ReplayAnswer, ReplayRequest};
use causeway_api::instance::{RenameBrokerQuery, RocketmqSettings, TestQuery};
use causeway_api::link::{CreateLink, DeleteLinkQuery, Divergence, Exposure, GroupList, LinkPlan, LinkView};
use causeway_api::message::{MessageList, MessagePlace, MessageQuery, MessageTrace};
use causeway_api::network::{NetworkView, PutNetwork};
use causeway_api::node::BackupQuery;
use causeway_api::operation::{FailoverQuery, MovePlan, SwitchoverQuery};
use causeway_api::overview::{HistoryQuery, Overview, OverviewQuery};
use causeway_api::partition::{ResolveQuery, RetireQueuesQuery, RetiredQueues};
use causeway_api::preview::{Preview, PreviewAnswer};
use causeway_api::readiness::Readiness;
use causeway_api::rule::{RuleTest, RuleTestAnswer};
use causeway_api::session::{SessionView, SignIn};
use causeway_api::site::{
    MoveSiteQuery, PutSite, RetrySiteQuery, SitePlan, SitePreview, SiteReadiness, SiteView, SkipSiteQuery,
};
use causeway_api::status::{HistoryPoint, StatusQuery, WatchQuery};
use causeway_api::stream::RuleHistory;
use causeway_api::user::{Assume, IdentityView, NewAccessKey, NewToken, PutUser, TemporaryCredentials, UserView};
use causeway_api::verification::{Verification, VerificationNote, VerificationPart, VerifyNextQuery, VerifyQuery};
use causeway_api::{
    ChangePlan, ChangedNode, CreateInstance, CreateStream, ErrorAnswer, InstanceTest, InstanceView, IssueJoinToken,
    JoinTokenAnswer, List, MoveView, NodeList, NodeView, PartitionView, ResolveAnswer, ResolveRequest, StatusAnswer,
    StreamPlan, StreamStatus, StreamView, TransferLeader, VersionAnswer,
};
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Map, Value, json};

const PAGE: &str = include_str!("../../../docs/api.md");
const DOCUMENT: &str = include_str!("../../../docs/openapi.json");

/// Requests on the page that do not belong to the JSON API: health check, pages of error codes, EventBridge API.
const OTHERS: [&str; 4] = ["GET /healthz", "GET /readyz", "GET /errors/CWY-0104", "POST /"];

/// Requests on the page with their descriptions. `?dry_run=true` belongs to the request beside it.
fn requests() -> BTreeMap<String, String> {
    let mut found = BTreeMap::new();
    for row in PAGE.lines().filter_map(|line| line.strip_prefix("| `")) {
        let (cell, reported) = row.split_once(" | ").unwrap();
        let reported = reported.trim_end_matches([' ', '|']);
        for request in cell.split('`').filter(|part| part.contains(" /") && !part.contains('?')) {
            found.insert(request.to_owned(), reported.to_owned());
        }
    }
    found.retain(|request, _| !OTHERS.contains(&request.as_str()));
    found
}

struct Book {
    schemas: SchemaGenerator,
    reported: BTreeMap<String, String>,
    paths: BTreeMap<String, Map<String, Value>>,
}

/// Parts of a request besides its path.
#[derive(Default)]
struct Parts {
    query: Vec<Value>,
    body: Option<Value>,
}

impl Book {
    fn of<T: JsonSchema>(&mut self) -> Value {
        json!(self.schemas.subschema_for::<T>())
    }

    fn query<T: JsonSchema>(&mut self) -> Parts {
        let schema = json!(T::json_schema(&mut self.schemas));
        let parameter = |(name, schema): (&String, &Value)| json!({ "name": name, "in": "query", "schema": schema });
        Parts { query: schema["properties"].as_object().unwrap().iter().map(parameter).collect(), body: None }
    }

    fn body<T: JsonSchema>(&mut self) -> Parts {
        Parts { query: Vec::new(), body: Some(self.of::<T>()) }
    }

    /// A change that supports `dry_run`.
    fn change<T: JsonSchema>(&mut self) -> Parts {
        Parts { body: Some(self.of::<T>()), ..self.query::<ChangeQuery>() }
    }

    fn add(&mut self, request: &str, parts: Parts, status: u16, answers: Vec<Value>) {
        let schema = match answers.as_slice() {
            [one] => one.clone(),
            several => json!({ "anyOf": several }),
        };
        self.add_as(request, parts, status, "application/json", schema);
    }

    /// A creation. With `dry_run=true` it responds with a plan.
    fn create<T: JsonSchema, Made: JsonSchema, Plan: JsonSchema>(&mut self, request: &str) {
        let (parts, made, plan) = (self.change::<T>(), self.of::<Made>(), self.of::<Plan>());
        self.add(request, parts, 201, vec![made]);
        let plan = json!({ "description": "planned", "content": { "application/json": { "schema": plan } } });
        let (method, path) = request.split_once(' ').unwrap();
        self.paths.get_mut(path).unwrap()[&method.to_lowercase()]["responses"]["200"] = plan;
    }

    fn add_as(&mut self, request: &str, parts: Parts, status: u16, kind: &str, answer: Value) {
        let summary = self.reported.remove(request).unwrap_or_else(|| panic!("{request} is not on the page"));
        let (method, path) = request.split_once(' ').unwrap();
        let (mut path, mut parameters) = (path.to_owned(), parts.query);
        for word in ["BUS", "NAME", "BROKER", "QUEUE", "GROUP", "ID"] {
            if path.contains(word) {
                let name = word.to_lowercase();
                path = path.replace(word, &format!("{{{name}}}"));
                parameters.push(json!({ "name": name, "in": "path", "required": true, "schema": { "type": "string", "minLength": 1 } }));
            }
        }
        if ["PUT", "DELETE"].contains(&method) {
            let why = "the version that the resource has, as its `ETag` tells it";
            parameters.push(json!({
                "name": "If-Match", "in": "header", "required": method == "PUT", "description": why,
                "schema": { "type": "string" },
            }));
        }
        let error = self.of::<ErrorAnswer>();
        let refused =
            |what: &str| json!({ "description": what, "content": { "application/json": { "schema": error } } });
        let mut operation = json!({
            "summary": summary,
            "operationId": request.replace(['/', ':', ' '], "_").replace("_v1_", "_").to_lowercase(),
            "parameters": parameters,
            "responses": {
                status.to_string(): { "description": "done", "content": { kind: { "schema": answer } } },
                "4XX": refused("the request was refused"),
                "5XX": refused("the node, the cluster or an instance cannot do it now"),
            },
        });
        if let Some(body) = parts.body {
            operation["requestBody"] =
                json!({ "required": true, "content": { "application/json": { "schema": body } } });
        }
        self.paths.entry(path).or_default().insert(method.to_lowercase(), operation);
    }
}

/// Schemas of several response types.
macro_rules! answers {
    ($book:ident, $($kind:ty),+) => { vec![$($book.of::<$kind>()),+] };
}

pub(crate) fn document() -> Value {
    let settings = SchemaSettings::draft2020_12().with(|settings| {
        settings.definitions_path = "/components/schemas".into();
        settings.meta_schema = None;
    });
    let mut book = Book { schemas: settings.into_generator(), reported: requests(), paths: BTreeMap::new() };
    let book = &mut book;
    let none = Parts::default;
    cluster(book);
    links(book);
    sites(book);
    migrations::add(book);
    streams(book);
    buses(book);
    users(book);
    console(book);
    let answers = answers!(book, VersionAnswer);
    book.add("GET /v1/version", none(), 200, answers);
    let (query, answers) = (book.query::<StatusQuery>(), answers!(book, StatusAnswer));
    book.add("GET /v1/status", query, 200, answers);
    let query = book.query::<WatchQuery>();
    // Schema of a single event, as expected by tools that support server-sent events.
    let event = json!({
        "type": "object",
        "required": ["event", "data"],
        "properties": {
            "event": { "enum": ["stream", "removed", "look"] },
            "data": { "type": "string", "contentMediaType": "application/json" },
        },
    });
    book.add_as("GET /v1/watch", query, 200, "text/event-stream", event);
    book.add_as("GET /metrics", none(), 200, "text/plain", json!({ "type": "string" }));
    let left: BTreeSet<&String> = book.reported.keys().collect();
    assert!(left.is_empty(), "requests that the document lacks: {left:?}");
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Causeway",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "Copies Apache RocketMQ topics between regions. `docs/api.md` has conventions and examples.",
        },
        "security": [{ "token": [] }],
        "paths": book.paths,
        "components": {
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer" } },
            "schemas": book.schemas.definitions(),
        },
    })
}

fn cluster(book: &mut Book) {
    let none = Parts::default;
    let (query, answers) = (book.query::<ListQuery>(), answers!(book, List<InstanceView>));
    book.add("GET /v1/instances", query, 200, answers);
    let answers = answers!(book, InstanceView);
    book.add("GET /v1/instances/NAME", none(), 200, answers);
    book.create::<CreateInstance, InstanceView, ChangePlan>("POST /v1/instances");
    let (parts, answers) = (book.change::<CreateInstance>(), answers!(book, InstanceView, ChangePlan));
    book.add("PUT /v1/instances/NAME", parts, 200, answers);
    let (query, answers) = (book.query::<ChangeQuery>(), answers!(book, ChangePlan));
    book.add("DELETE /v1/instances/NAME", query, 200, answers);
    let (body, answers) = (book.body::<RocketmqSettings>(), answers!(book, AddressProbe));
    book.add("POST /v1/instances:probe", body, 200, answers);
    let (query, answers) = (book.query::<TestQuery>(), answers!(book, InstanceTest));
    book.add("POST /v1/instances/NAME:test", query, 200, answers);
    let (query, answers) = (book.query::<ChangeQuery>(), answers!(book, ChangePlan));
    book.add("POST /v1/instances/NAME/brokers/BROKER:accept", query, 200, answers);
    let (query, answers) = (book.query::<RenameBrokerQuery>(), answers!(book, ChangePlan));
    book.add("POST /v1/instances/NAME/brokers/BROKER:rename", query, 200, answers);

    let (query, answers) = (book.query::<ListQuery>(), answers!(book, List<NetworkView>));
    book.add("GET /v1/networks", query, 200, answers);
    let answers = answers!(book, NetworkView);
    book.add("GET /v1/networks/NAME", none(), 200, answers);
    book.create::<PutNetwork, NetworkView, ChangePlan>("POST /v1/networks");
    let (parts, answers) = (book.change::<PutNetwork>(), answers!(book, NetworkView, ChangePlan));
    book.add("PUT /v1/networks/NAME", parts, 200, answers);
    let (query, answers) = (book.query::<ChangeQuery>(), answers!(book, ChangePlan));
    book.add("DELETE /v1/networks/NAME", query, 200, answers);

    let answers = answers!(book, NodeList);
    book.add("GET /v1/nodes", none(), 200, answers.clone());
    let (parts, answers) = (book.body::<TransferLeader>(), answers);
    book.add("POST /v1/cluster/leader", parts, 200, answers);
    let answers = answers!(book, NodeView);
    book.add("GET /v1/nodes/NAME", none(), 200, answers);
    for verb in ["promote", "demote", "drain", "undrain"] {
        let (query, answers) = (book.query::<ChangeQuery>(), answers!(book, ChangedNode, ChangePlan));
        book.add(&format!("POST /v1/nodes/NAME:{verb}"), query, 200, answers);
    }
    let (query, answers) = (book.query::<ChangeQuery>(), answers!(book, ChangePlan));
    book.add("DELETE /v1/nodes/NAME", query, 200, answers);
    let (parts, answers) = (book.body::<IssueJoinToken>(), answers!(book, JoinTokenAnswer));
    book.add("POST /v1/cluster/join-tokens", parts, 201, answers);
    let (query, answers) = (book.query::<ChangeQuery>(), answers!(book, ChangePlan));
    book.add("POST /v1/cluster/sealing-key:rotate", query, 200, answers);
    let (query, answers) = (book.query::<ChangeQuery>(), answers!(book, ChangePlan));
    book.add("POST /v1/cluster/upgrade:finish", query, 200, answers);
    let answers = answers!(book, List<MoveView>);
    book.add("GET /v1/cluster/moves", none(), 200, answers);
    let query = book.query::<BackupQuery>();
    book.add_as("GET /v1/cluster/backup", query, 200, "application/octet-stream", json!({ "type": "string" }));
}

fn links(book: &mut Book) {
    let (query, answers) = (book.query::<ListQuery>(), answers!(book, List<LinkView>));
    book.add("GET /v1/links", query, 200, answers);
    let answers = answers!(book, LinkView);
    book.add("GET /v1/links/NAME", Parts::default(), 200, answers);
    book.create::<CreateLink, LinkView, LinkPlan>("POST /v1/links");
    let (parts, answers) = (book.change::<CreateLink>(), answers!(book, LinkView, ChangePlan));
    book.add("PUT /v1/links/NAME", parts, 200, answers);
    for verb in ["pause", "resume"] {
        let (query, answers) = (book.query::<ChangeQuery>(), answers!(book, LinkView, ChangePlan));
        book.add(&format!("POST /v1/links/NAME:{verb}"), query, 200, answers);
    }
    let (query, answers) = (book.query::<SwitchoverQuery>(), answers!(book, LinkView, MovePlan));
    book.add("POST /v1/links/NAME:switchover", query, 200, answers);
    let (query, answers) = (book.query::<FailoverQuery>(), answers!(book, LinkView, MovePlan));
    book.add("POST /v1/links/NAME:failover", query, 200, answers);
    let (query, answers) = (book.query::<ChangeQuery>(), answers!(book, LinkView, ChangePlan));
    book.add("POST /v1/links/NAME:abort", query, 200, answers);
    let answers = answers!(book, Readiness);
    book.add("GET /v1/links/NAME/readiness", Parts::default(), 200, answers);
    let answers = answers!(book, ClientList);
    book.add("GET /v1/links/NAME/clients", Parts::default(), 200, answers);
    let answers = answers!(book, Exposure);
    book.add("GET /v1/links/NAME/exposure", Parts::default(), 200, answers);
    let (query, answers) = (book.query::<DriftQuery>(), answers!(book, Drift));
    book.add("GET /v1/links/NAME/drift", query, 200, answers);
    let (query, answers) = (book.query::<AlignQuery>(), answers!(book, Alignment));
    let parts = Parts { body: Some(book.of::<AlignRequest>()), ..query };
    book.add("POST /v1/links/NAME:align", parts, 200, answers);
    book.paths.get_mut("/v1/links/{name}:align").unwrap()["post"]["requestBody"]["required"] = json!(false);
    let answers = answers!(book, Divergence);
    book.add("GET /v1/links/NAME/divergence", Parts::default(), 200, answers);
    let (query, answers) = (book.query::<ChangeQuery>(), answers!(book, ChangePlan));
    book.add("POST /v1/links/NAME/divergence:drop", query, 200, answers);
    let (query, answers) = (book.query::<ChangeQuery>(), answers!(book, ChangePlan));
    book.add("POST /v1/links/NAME/divergence:copy", query, 200, answers);
    let (query, answers) = (book.query::<DeleteLinkQuery>(), answers!(book, ChangePlan));
    book.add("DELETE /v1/links/NAME", query, 200, answers);
    let answers = answers!(book, GroupList);
    book.add("GET /v1/links/NAME/groups", Parts::default(), 200, answers);
    let (query, answers) = (book.query::<ChangeQuery>(), answers!(book, ChangePlan));
    book.add("POST /v1/links/NAME/groups/GROUP:follow", query, 200, answers);
    let answers = answers!(book, Drill);
    book.add("GET /v1/links/NAME/drill", Parts::default(), 200, answers);
    let (parts, answers) = (book.change::<StartDrill>(), answers!(book, Drill, ChangePlan));
    book.add("POST /v1/links/NAME/drill", parts, 200, answers);
    let (query, answers) = (book.query::<EndDrillQuery>(), answers!(book, ChangePlan));
    book.add("POST /v1/links/NAME/drill:end", query, 200, answers);
}

fn sites(book: &mut Book) {
    book.create::<PutSite, SiteView, ChangePlan>("POST /v1/sites");
    let (changed, begun) = (answers!(book, SiteView, ChangePlan), answers!(book, SiteView, SitePreview));
    for (request, parts, answers) in [
        ("GET /v1/sites", book.query::<ListQuery>(), answers!(book, List<SiteView>)),
        ("GET /v1/sites/NAME", Parts::default(), answers!(book, SiteView)),
        ("PUT /v1/sites/NAME", book.change::<PutSite>(), changed.clone()),
        ("DELETE /v1/sites/NAME", book.query::<ChangeQuery>(), answers!(book, ChangePlan)),
        ("GET /v1/sites/NAME/readiness", Parts::default(), answers!(book, SiteReadiness)),
        ("POST /v1/sites/NAME:switchover", book.query::<MoveSiteQuery>(), begun.clone()),
        ("POST /v1/sites/NAME:failover", book.query::<MoveSiteQuery>(), begun.clone()),
        ("POST /v1/sites/NAME:apply", book.change::<SitePlan>(), begun),
        ("POST /v1/sites/NAME:retry", book.query::<RetrySiteQuery>(), changed.clone()),
        ("POST /v1/sites/NAME:skip", book.query::<SkipSiteQuery>(), changed.clone()),
        ("POST /v1/sites/NAME:abort", book.query::<ChangeQuery>(), changed),
    ] {
        book.add(request, parts, 200, answers);
    }
}

fn streams(book: &mut Book) {
    let none = Parts::default;
    let (query, answers) = (book.query::<ListQuery>(), answers!(book, List<StreamView>));
    book.add("GET /v1/streams", query, 200, answers);
    let answers = answers!(book, StreamView);
    book.add("GET /v1/streams/NAME", none(), 200, answers);
    book.create::<CreateStream, StreamView, StreamPlan>("POST /v1/streams");
    let (parts, answers) = (book.change::<CreateStream>(), answers!(book, StreamView, ChangePlan));
    book.add("PUT /v1/streams/NAME", parts, 200, answers);
    for verb in ["pause", "resume"] {
        let (query, answers) = (book.query::<ChangeQuery>(), answers!(book, StreamView, ChangePlan));
        book.add(&format!("POST /v1/streams/NAME:{verb}"), query, 200, answers);
    }
    let (query, answers) = (book.query::<VerifyQuery>(), answers!(book, Verification));
    book.add("POST /v1/streams/NAME:verify", query, 200, answers);
    for subject in ["streams", "links"] {
        let (parts, answers) = (book.body::<VerificationNote>(), answers!(book, ChangePlan));
        book.add(&format!("POST /v1/{subject}/NAME:verified"), parts, 200, answers);
    }
    let (query, answers) = (book.query::<ChangeQuery>(), answers!(book, ChangePlan));
    book.add("DELETE /v1/streams/NAME", query, 200, answers);
    let (query, answers) = (book.query::<StatusQuery>(), answers!(book, StreamStatus));
    book.add("GET /v1/streams/NAME:status", query, 200, answers);
    let answers = answers!(book, RuleHistory);
    book.add("GET /v1/streams/NAME/rules", none(), 200, answers);
    let (parts, answers) = (book.body::<Preview>(), answers!(book, PreviewAnswer));
    book.add("POST /v1/streams:preview", parts, 200, answers);
    let answers = answers!(book, FailureList);
    book.add("GET /v1/streams/NAME/failures", none(), 200, answers);
    let (parts, answers) = (book.body::<ReplayRequest>(), answers!(book, ReplayAnswer));
    book.add("POST /v1/streams/NAME:replay", parts, 200, answers);
    let (query, answers) = (book.query::<RetireQueuesQuery>(), answers!(book, RetiredQueues));
    book.add("POST /v1/streams/NAME:retire-queues", query, 200, answers);

    let (query, answers) = (book.query::<ListQuery>(), answers!(book, List<PartitionView>));
    book.add("GET /v1/streams/NAME/partitions", query, 200, answers);
    let answers = answers!(book, PartitionView);
    book.add("GET /v1/streams/NAME/partitions/BROKER/QUEUE", none(), 200, answers);
    let (query, answers) = (book.query::<VerifyNextQuery>(), answers!(book, VerificationPart));
    book.add("POST /v1/streams/NAME/partitions/BROKER/QUEUE:verify", query, 200, answers);
    let body = Some(book.of::<ResolveRequest>());
    let (parts, answers) = (Parts { body, ..book.query::<ResolveQuery>() }, answers!(book, ResolveAnswer));
    book.add("POST /v1/streams/NAME/partitions/BROKER/QUEUE:resolve", parts, 200, answers);
    let (parts, answers) = (book.body::<RuleTest>(), answers!(book, RuleTestAnswer));
    book.add("POST /v1/rules:test", parts, 200, answers);
}

/// The requests of one kind of object. `name` is the rest of the path of one.
fn objects<T: JsonSchema>(book: &mut Book, path: &str, name: &str) {
    let (query, answers) = (book.query::<ListQuery>(), answers!(book, List<ObjectView<T>>));
    book.add(&format!("GET {path}"), query, 200, answers);
    let answers = answers!(book, ObjectView<T>);
    book.add(&format!("GET {path}/{name}"), Parts::default(), 200, answers);
    book.create::<T, ObjectView<T>, causeway_api::change::ObjectPlan>(&format!("POST {path}"));
    let (parts, answers) = (book.change::<T>(), answers!(book, ObjectView<T>, causeway_api::change::ObjectPlan));
    book.add(&format!("PUT {path}/{name}"), parts, 200, answers);
    let (query, answers) = (book.query::<ChangeQuery>(), answers!(book, ChangePlan));
    book.add(&format!("DELETE {path}/{name}"), query, 200, answers);
}

fn buses(book: &mut Book) {
    objects::<PutBus>(book, "/v1/buses", "NAME");
    objects::<PutSource>(book, "/v1/sources", "NAME");
    objects::<causeway_api::event_stream::PutEventStream>(book, "/v1/event-streams", "NAME");
    objects::<PutRule>(book, "/v1/rules", "BUS/NAME");
    objects::<PutConnection>(book, "/v1/connections", "NAME");
    objects::<PutDestination>(book, "/v1/destinations", "NAME");
    objects::<PutSecret>(book, "/v1/secrets", "NAME");
    for (request, parts) in [
        ("POST /v1/rules/BUS/NAME:decide", book.change::<Decide>()),
        ("POST /v1/event-streams/NAME:decide", book.change::<Decide>()),
        ("POST /v1/sources/NAME:decide", book.change::<Decide>()),
        ("POST /v1/buses/NAME:replay", book.change::<StartReplay>()),
        ("POST /v1/buses/NAME:cancel-replay", book.change::<CancelReplay>()),
    ] {
        let answers = answers!(book, ChangePlan);
        book.add(request, parts, 200, answers);
    }
    let answers = answers!(book, List<ReaderStatus>);
    book.add("GET /v1/targets", Parts::default(), 200, answers);
    for request in ["GET /v1/buses/NAME/history", "GET /v1/event-streams/NAME/history"] {
        let answers = answers!(book, List<BusHistoryPoint>);
        book.add(request, Parts::default(), 200, answers);
    }
    let (parts, answers) = (book.body::<TestTarget>(), answers!(book, TargetTest));
    book.add("POST /v1/targets:test", parts, 200, answers);
    let (query, answers) = (book.query::<DeadLetterQuery>(), answers!(book, List<EventDeadLetter>));
    book.add("GET /v1/dead-letters", query, 200, answers);
    for request in ["POST /v1/dead-letters:resend", "POST /v1/dead-letters:discard"] {
        let (parts, answers) = (book.change::<CloseDeadLetters>(), answers!(book, DeadLettersClosed));
        book.add(request, parts, 200, answers);
    }
    let answers = answers!(book, AllowList);
    book.add("GET /v1/allow-list", Parts::default(), 200, answers);
    let (parts, answers) = (book.change::<AllowList>(), answers!(book, AllowList, ChangePlan));
    book.add("PUT /v1/allow-list", parts, 200, answers);
    let text = json!({ "type": "string", "minLength": 1 });
    let event = json!({
        "type": "object",
        "required": ["id", "source", "type"],
        "properties": { "id": text, "source": text, "type": text, "data": {} },
    });
    let body = Some(json!({ "anyOf": [event, { "type": "array", "items": event }] }));
    let (parts, answers) = (Parts { body, ..book.query::<ChangeQuery>() }, answers!(book, PutEventsAnswer));
    book.add("POST /v1/buses/NAME/events", parts, 200, answers);
    let (query, answers) = (book.query::<EventQuery>(), answers!(book, List<EventView>));
    book.add("GET /v1/buses/NAME/events", query, 200, answers);
}

fn users(book: &mut Book) {
    let none = Parts::default;
    let answers = answers!(book, IdentityView);
    book.add("GET /v1/identity", none(), 200, answers);
    let (parts, answers) = (book.body::<Assume>(), answers!(book, TemporaryCredentials));
    book.add("POST /v1/identity:assume", parts, 201, answers);
    let (query, answers) = (book.query::<ListQuery>(), answers!(book, List<UserView>));
    book.add("GET /v1/users", query, 200, answers);
    let answers = answers!(book, UserView);
    book.add("GET /v1/users/NAME", none(), 200, answers);
    book.create::<PutUser, UserView, ChangePlan>("POST /v1/users");
    let (parts, answers) = (book.change::<PutUser>(), answers!(book, UserView, ChangePlan));
    book.add("PUT /v1/users/NAME", parts, 200, answers);
    for request in ["DELETE /v1/users/NAME", "DELETE /v1/users/NAME:token", "DELETE /v1/users/NAME/access-keys/ID"] {
        let answers = answers!(book, ChangePlan);
        let query = if request.ends_with("NAME") { book.query::<ChangeQuery>() } else { none() };
        book.add(request, query, 200, answers);
    }
    let answers = answers!(book, NewToken);
    book.add("POST /v1/users/NAME:token", none(), 201, answers);
    let answers = answers!(book, NewAccessKey);
    book.add("POST /v1/users/NAME/access-keys", none(), 201, answers);
    let (query, answers) = (book.query::<ListQuery>(), answers!(book, List<AuditRecord>));
    book.add("GET /v1/audit", query, 200, answers);
}

fn console(book: &mut Book) {
    let none = Parts::default;
    for (request, parts, status, answer) in [
        ("GET /v1/session", none(), 200, book.of::<SessionView>()),
        ("POST /v1/session", book.body::<SignIn>(), 201, book.of::<SessionView>()),
        ("DELETE /v1/session", none(), 200, book.of::<SessionView>()),
        ("GET /v1/overview", book.query::<OverviewQuery>(), 200, book.of::<Overview>()),
        ("GET /v1/streams/NAME/history", book.query::<HistoryQuery>(), 200, book.of::<List<HistoryPoint>>()),
        ("GET /v1/instances/NAME/topics", none(), 200, book.of::<List<String>>()),
        ("GET /v1/instances/NAME/messages", book.query::<MessageQuery>(), 200, book.of::<MessageList>()),
        ("GET /v1/instances/NAME/message", book.query::<MessagePlace>(), 200, book.of::<MessageTrace>()),
        ("GET /v1/target-types", none(), 200, book.of::<List<TargetType>>()),
    ] {
        book.add(request, parts, status, vec![answer]);
    }
    let overview = &mut book.paths.get_mut("/v1/overview").unwrap()["get"]["responses"]["200"]["content"];
    overview["text/event-stream"] = json!({ "schema": { "type": "object", "required": ["event", "data"] } });
}

#[test]
fn the_committed_document_is_that_of_the_code() {
    let written = format!("{:#}\n", document());
    if written != DOCUMENT {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/openapi.json.tmp");
        std::fs::write(&file, written).unwrap();
        panic!("docs/openapi.json is not what the code says; look at docs/openapi.json.tmp and put it in its place");
    }
}
