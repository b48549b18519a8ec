//! Links and sites in version 6.

use super::*;

frozen! {
    struct Selection = link::Selection { include: Vec<Pattern>, exclude: Vec<Pattern> };
    struct TopicMapping = link::TopicMapping { prefix: String, renamed: Map<String, String> };
    enum Direction = link::Direction { OneWay, TwoWay };
    struct StreamOptions = link::StreamOptions {
        rules: Arc<Rules>, run: RunOptions, delivery: Delivery, filter_at: FilterAt,
    } later { extensions };
    struct TopicPolicy = link::TopicPolicy { topics: Vec<Pattern>, options: StreamOptions };
    struct LinkSpec = link::LinkSpec {
        name: Name, source: Name, target: Name, direction: Direction, topics: Selection, delayed: bool,
        groups: Selection, mapping: TopicMapping, start: StartPosition, policies: Vec<TopicPolicy>, about: Arc<About>,
        dead_letters: Selection, objective: Objective, failover_rule: Option<FailoverRule>, rate_limit: RateLimit,
        sync_settings: SettingsSync,
    } later { extensions };
    struct FoundTopic = link::FoundTopic { topic: String, source: Endpoint, target: Endpoint };
    struct GroupTopic = link::GroupTopic { group: String, topic: String };
    struct Link = link::Link {
        id: LinkId, spec: LinkSpec, desired: DesiredState, version: u64, created_at: Timestamp, changed_at: Timestamp,
        homes: Map<GroupTopic, Name>, primary: Name, both_ways_since: Option<Timestamp>, undecided: bool,
        operation: Option<Operation>, fences: Map<Name, Vec<String>>,
    } later { extensions };
    struct Objective = objective::Objective { rpo_seconds: Option<u32>, rto_seconds: Option<u32> };
    struct FailoverRule = failover_rule::FailoverRule { after_seconds: u32, maximum_loss_seconds: u32 };
    struct RateLimit = rate_limit::RateLimit { usual: Throttle, windows: Vec<Window> };
    struct Window = rate_limit::Window {
        days: Vec<Weekday>, from: TimeOfDay, to: TimeOfDay, utc_offset: UtcOffset, throttle: Throttle,
    };
    enum Weekday = rate_limit::Weekday { Mon, Tue, Wed, Thu, Fri, Sat, Sun };
    enum SettingsSync = settings_sync::SettingsSync { None, Settings, Users, UsersWithoutTls };
    enum OperationKind = operation::OperationKind { Switchover, Failover };
    enum OperationStep = operation::OperationStep { Closing, Draining, Opening, Delivering, Fencing };
    struct Operation = operation::Operation {
        kind: OperationKind, to: Name, step: OperationStep, began: Timestamp, since: Timestamp, route_seconds: u32,
        lost_seconds: Option<u64>, waits_for: Option<String>,
    };
    enum SwitchRefusal = outcome::SwitchRefusal {
        TwoWay, Paused, NoTopics, AlreadyPrimary, InProgress, DecisionPending, NotInProgress, AlreadyOpening,
    };
    struct SiteSpec = site::SiteSpec {
        name: Name, stages: Vec<Vec<Name>>, homes: Map<Name, Name>,
    } later { extensions };
    enum Side = site::Side { Home, Away };
    struct Site = site::Site {
        spec: SiteSpec, version: u64, created_at: Timestamp, operation: Option<SiteOperation>,
    } later { extensions };
    struct SiteRequest = site::SiteRequest {
        kind: OperationKind, to: Side, route_seconds: u32, stage_seconds: u32, user: Name, planned_by: Option<Name>,
    };
    struct SiteOperation = site::SiteOperation {
        request: SiteRequest, began: Timestamp, ended: Option<Timestamp>, stage: u32, moves: Vec<LinkMove>,
    };
    struct LinkMove = site::LinkMove {
        link: Name, stage: u32, to: Name, kind: OperationKind, state: MoveState, obstacle: Option<Obstacle>,
        began: Option<Timestamp>, opened: Option<Timestamp>, lost_seconds: Option<u64>, measured: Timestamp,
    };
    enum MoveState = site::MoveState { Waiting, Moving, Blocked, Moved, AlreadyThere, Skipped, Cancelled };
    enum Obstacle = site::Obstacle {
        Refused { link: Name, why: SwitchRefusal },
        Undecided { link: Name, standby: Name },
        StreamPaused(Name),
        StreamFaulted(Name),
        NoAnswer(Name),
        Diverted(Name),
    };
    enum SiteCommand = site::SiteCommand {
        Put { spec: SiteSpec, expected: Option<u64> },
        Delete { site: Name },
        Begin {
            site: Name, version: u64, request: SiteRequest, planned: Map<Name, u64>, skipped: Vec<Name>,
            unreachable: Vec<Name>, lost_seconds: Map<Name, u64>,
        },
        Retry { site: Name, version: u64, links: Map<Name, Option<u64>> },
        Skip { site: Name, version: u64, links: Vec<Name> },
        Abort { site: Name, version: u64 },
        EndWait { site: Name, version: u64, stage: u32 },
    };
}
