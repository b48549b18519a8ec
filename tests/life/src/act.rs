//! Everything that can happen to a cluster.

use std::fmt;

/// Kinds of things that an act is applied to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Argument {
    /// An instance by its role at that time, so that a step keeps its sense when others are removed.
    At,
    Topic,
    Group,
    Broker,
    Node,
    /// Among the links that the act can be applied to.
    Link,
    Count,
    RouteSeconds,
    /// All values mean the same one, unless an instance has two.
    NameServers,
    /// A step of a switchover.
    Phase,
}

pub(crate) const INSTANCES: [&str; 3] = ["qingdao", "hohhot", "shanghai"];
pub(crate) const BROKERS: [&str; 3] = ["broker-a", "broker-b", "broker-c"];
pub(crate) const NODES: [&str; 3] = ["node-1", "node-2", "node-3"];
pub(crate) const TOPICS: [&str; 3] = ["orders", "stock", "refunds"];
pub(crate) const GROUPS: [&str; 4] = ["billing", "audit", "shipping", "search"];

impl Argument {
    /// Its values, the simplest one first.
    pub(crate) fn values(self) -> &'static [&'static str] {
        match self {
            Self::At => &["primary", "standby", "other"],
            Self::Topic => &TOPICS,
            Self::Group => &GROUPS,
            Self::Broker => &BROKERS,
            Self::Node => &NODES,
            Self::Link => &["first", "second"],
            Self::Count => &["1", "4", "12", "40"],
            Self::RouteSeconds => &["12", "0", "default"],
            Self::NameServers => &["first", "second", "both"],
            Self::Phase => &["closing", "draining", "opening"],
        }
    }
}

macro_rules! acts {
    ($($(#[$doc:meta])* $act:ident $weight:literal ($($argument:ident),*);)*) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
        #[derive(serde::Serialize, serde::Deserialize)]
        pub(crate) enum Act { $($(#[$doc])* $act),* }

        impl Act {
            pub(crate) const ALL: &[Self] = &[$(Self::$act),*];

            /// Relative frequency.
            pub(crate) fn weight(self) -> usize {
                match self { $(Self::$act => $weight),* }
            }

            pub(crate) fn arguments(self) -> &'static [Argument] {
                match self { $(Self::$act => &[$(Argument::$argument),*]),* }
            }
        }
    };
}

acts! {
    Send 8 (Topic, Count);
    SendDelayed 2 (Topic);
    PutEvents 3 (Count);
    /// A message a second from now on.
    Traffic 2 ();
    Quiet 1 ();
    /// At most so many messages of each queue.
    Consume 6 (Group, Count);
    StartGroup 3 (Group);
    StopGroup 2 (Group);
    ResetToStart 2 (Group);
    ResetToEnd 1 (Group);
    CreateGroup 2 (Group);
    DeleteGroup 1 (Group);
    MoveGroup 5 (Group);
    /// Another consumer reads at a standby under the name of the group.
    TrialConsumer 2 (Group, Count);

    CreateTopic 2 (Topic);
    GrowTopic 2 (Topic, At);
    ShrinkTopic 2 (Topic, At);
    DeleteTopic 2 (Topic, At);
    DeleteTopicEverywhere 1 (Topic);
    RecreateTopic 1 (Topic);
    /// The next `expire` deletes only what is stored by now.
    CloseFiles 1 (At);
    Expire 4 (At);
    CleanExpiredQueues 1 (At);

    AddBroker 2 (At);
    DrainBroker 1 (At, Broker);
    RetireBroker 2 (At, Broker);
    RestartBroker 1 (At, Broker);
    /// Until `repair`.
    KillBroker 1 (At, Broker);
    /// The slave lacks its share of so many messages.
    PromoteSlave 2 (At, Broker, Count);
    EmptyBroker 1 (At, Broker);
    LoseInstance 2 (At);
    EmptyInstance 1 (At);
    ChangePassword 2 (At);
    /// Between the nodes and an instance. Applications still reach it.
    CutLine 1 (At);
    /// The same for one broker.
    CutBroker 1 (At, Broker);
    /// The broker refuses messages until `repair`.
    FillDisk 1 (At, Broker);
    BackUp 1 (At);
    /// Only at a standby, which may be a lost primary.
    RestoreBackup 1 (At);

    /// Neither nodes nor brokers reach it until `repair`.
    CutNameServer 1 (At, NameServers);
    /// It starts empty with `repair`.
    KillNameServer 1 (At, NameServers);
    /// It restarts, and no broker reaches it until `repair`.
    EmptyNameServer 1 (At, NameServers);
    /// It misses the next change of each topic's permission, as after a race of two registrations. This is no outage.
    StaleNameServer 1 (At, NameServers);

    KillNode 1 (Node);
    RestartNode 1 (Node);
    FreezeNode 1 (Node);
    IsolateNode 1 (Node);
    ReplaceNode 1 (Node);
    /// Ends all outages.
    Repair 5 ();

    FollowAdvice 4 ();
    Switchover 8 (Link, RouteSeconds);
    /// Does not wait for the end.
    BeginSwitchover 3 (Link, RouteSeconds);
    /// Begins one with a short deadline, and waits for this step.
    SwitchoverUntil 2 (Phase);
    /// Waits for the end of a failover or of `switchover-until`, also during outages.
    AwaitEnd 1 ();
    Abort 3 ();
    Failover 4 (Link);
    CopyDivergence 2 ();
    DropDivergence 2 ();
    PauseLink 1 (Link);
    ResumeLink 2 ();
    Refill 2 (Link);
    FollowGroup 1 (Link, Group);
    SyncSettings 1 (Link);
    /// Excludes a topic for a while.
    ReselectTopic 1 (Topic);
    MoveTopics 1 ();
    RecreateLink 1 (Link);
    /// Makes a star of a pair, and a ring of a star or chain.
    AddLink 1 ();
    ReplaceInstance 1 ();
    StartDrill 1 (Link);
    EndDrill 1 (Link);
    SiteSwitchover 2 ();
    SiteFailover 1 ();
    SiteAbort 2 ();
    SiteRetry 2 ();
    SiteSkip 2 ();
}

impl Act {
    /// Acts that are possible, or interesting, mostly after this one.
    pub(crate) fn sequels(self) -> &'static [Self] {
        use Act::*;
        match self {
            Traffic => &[Quiet],
            StartGroup => &[StopGroup],
            CloseFiles => &[Expire],
            Expire => &[CleanExpiredQueues, FollowAdvice],
            DeleteTopic | DeleteTopicEverywhere => &[CreateTopic],
            LoseInstance | CutLine => &[Failover, SiteFailover],
            Switchover => &[MoveGroup],
            BeginSwitchover => &[Abort],
            SwitchoverUntil => &[KillBroker, CutBroker, FillDisk, CutNameServer, KillNameServer, EmptyNameServer],
            CutBroker | FillDisk | CutNameServer | KillNameServer | EmptyNameServer => &[AwaitEnd, Failover, Repair],
            StaleNameServer => &[Switchover, Failover],
            BackUp => &[RestoreBackup],
            Failover => &[Repair, CopyDivergence, DropDivergence],
            PauseLink => &[ResumeLink],
            StartDrill => &[EndDrill],
            MoveTopics => &[SiteSwitchover],
            SiteSwitchover => &[SiteAbort, SiteSkip, Abort],
            Abort => &[SiteRetry],
            _ => &[],
        }
    }
}

impl fmt::Display for Act {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&name_of(self))
    }
}

/// The name of a value on the command line and in histories.
pub(crate) fn name_of(value: &impl clap::ValueEnum) -> String {
    value.to_possible_value().expect("no value is hidden").get_name().to_owned()
}
