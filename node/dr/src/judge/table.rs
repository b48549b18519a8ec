//! Every kind of finding with its values, its check in readiness, and its verdict for each question.

use causeway_api::finding::MoveVerdict as Verdict;
use causeway_core::name::Name;
use causeway_core::site::Obstacle;
use causeway_replication::request_error::RequestError;

use crate::settings::Difference;
use crate::topics::dead_letters::Unprotected;

/// The columns of the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Question {
    /// Could the standby take over if the primary were lost now? A refusal means "not ready".
    Readiness,
    Switchover,
    Failover,
    /// A failover that no operator has asked for.
    Rule,
    /// Can the old instance of a migration be stopped? Its force is to abandon the topic or group.
    Finish,
}

/// Checks of readiness, in the order in which they are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    Copying,
    Topics,
    Copies,
    Standby,
    Settings,
    Consumers,
    Clients,
    Transactions,
    Delayed,
    Decision,
    Rehearsal,
    Objective,
    Routes,
    Rule,
    Buses,
    OtherStreams,
    OtherLinks,
}

/// Some streams, and the reason for the state of the first.
#[derive(Debug, Clone, PartialEq)]
pub struct Streams {
    pub names: Vec<Name>,
    pub why: Option<String>,
}

/// Messages by consumer group.
pub type Counts = Vec<(String, u64)>;

/// Names that only some users may see. Others get their number.
#[derive(Debug, Clone, PartialEq)]
pub struct Private(pub Vec<String>);

/// A figure with its objective, in seconds.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Goal {
    pub measured: Option<f64>,
    pub objective: f64,
}

macro_rules! table {
    (@ -) => { None };
    (@ warn) => { Some(Verdict::Warning) };
    (@ force) => { Some(Verdict::NeedsForce) };
    (@ accept) => { Some(Verdict::NeedsAcceptance) };
    (@ refuse) => { Some(Verdict::Refused) };
    ($($subject:ident { $([$($verdict:tt)*] $kind:ident $(($($value:ty),*))?)* })*) => {
        /// One cause that matters to a move.
        #[derive(Debug, Clone, PartialEq)]
        pub enum Finding {
            $($($kind $(($($value),*))?,)*)*
        }

        /// A finding without its values.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Kind {
            $($($kind,)*)*
        }

        impl Finding {
            #[must_use]
            pub fn kind(&self) -> Kind {
                match self {
                    $($(Self::$kind { .. } => Kind::$kind,)*)*
                }
            }
        }

        impl Kind {
            pub const ALL: &[Self] = &[$($(Self::$kind,)*)*];

            fn row(self) -> (Subject, [Option<Verdict>; 5]) {
                match self {
                    $($(Self::$kind => (Subject::$subject, [$(table!(@ $verdict)),*]),)*)*
                }
            }
        }
    };
}

// `-` ignores a finding. `accept` needs the operator to accept a number of skipped messages.
table! {
    //   ready   switch  fail    rule    finish
    Copying {
        [warn    refuse  -       -       refuse] PrimaryAway(RequestError)
        [warn    refuse  force   refuse  refuse] PrimaryBrokersAway(Vec<String>, u64)
        [warn    refuse  -       -       -     ] NameServersSilent(Vec<String>)
        [-       -       force   refuse  -     ] PrimaryAnswers
        [refuse  refuse  warn    refuse  -     ] LinkPaused
        [refuse  refuse  warn    refuse  -     ] NoTopics
        [refuse  refuse  warn    warn    -     ] TopicsStopped(Streams)
        [refuse  force   warn    warn    -     ] TopicsInterrupted(Streams)
        [refuse  refuse  warn    refuse  -     ] QueuesUnreadable(Vec<String>, u64)
        [warn    force   -       -       -     ] LongBacklog(u64, f64)
        [warn    warn    -       -       -     ] TopicsBehind(Streams)
        [warn    warn    warn    warn    -     ] NewQueues(u64)
        [warn    force   warn    warn    -     ] QueuesEnded(Streams)
        [warn    warn    -       -       refuse] PrimaryUnknown(RequestError)
        [-       -       -       refuse  -     ] LagUnknown
        [warn    refuse  warn    warn    -     ] WayBackStopped(Obstacle)
        [warn    warn    -       -       -     ] WayBackInterrupted(Streams)
        [-       warn    -       -       -     ] WayBackMissing(String)
    }
    Topics {
        [warn    warn    -       -       -     ] TopicsUnknown(RequestError)
        [warn    warn    warn    warn    -     ] TopicsLeftOut(usize, String, String)
        [warn    warn    warn    warn    -     ] TopicsNew(Vec<String>)
        [warn    warn    -       -       -     ] TopicsClosed(Vec<String>)
        [warn    warn    -       -       -     ] PrimaryUnopened(String)
        [-       warn    warn    warn    -     ] TopicsFiltered(Streams)
    }
    Copies {
        [refuse  refuse  warn    refuse  -     ] Comparing(Option<String>)
        [refuse  force   warn    refuse  -     ] Filling(u64)
        [refuse  refuse  warn    refuse  -     ] StandbyLostMessages(Vec<String>)
        [warn    force   warn    warn    -     ] PrimaryLostMessages(Vec<String>)
        [refuse  force   warn    refuse  force ] CopiesMissing(Streams)
        [warn    warn    warn    warn    warn  ] CopiesDiffer(Streams)
        [warn    warn    warn    warn    warn  ] ComparisonInexact(Streams)
        [warn    warn    warn    warn    -     ] CopiesUnknown(Name, RequestError)
    }
    Standby {
        [refuse  refuse  refuse  refuse  refuse] StandbyAway(RequestError)
        [refuse  refuse  warn    refuse  refuse] StandbyBrokersAway(Vec<String>)
        [refuse  refuse  force   refuse  -     ] StandbyUnusable(Vec<String>)
        [refuse  refuse  warn    warn    -     ] StandbyImpaired(Vec<String>)
        [refuse  refuse  warn    refuse  -     ] StandbyLacksTopics(Vec<String>)
        [refuse  refuse  warn    warn    -     ] StandbyUnknown(RequestError)
        [warn    warn    -       -       -     ] StandbyOpen(Vec<String>)
        [warn    warn    warn    refuse  -     ] CannotClose(Vec<Name>)
        [warn    warn    warn    warn    -     ] StandbyRisks(Vec<String>)
        [warn    warn    warn    warn    -     ] StandbyEmpty
    }
    Settings {
        [refuse  force   warn    warn    -     ] UsersRefused(Private)
        [refuse  force   warn    warn    -     ] LightQueuesOff
        [warn    warn    warn    warn    -     ] SettingsDiffer(Vec<Difference>)
        [warn    warn    warn    warn    -     ] OrderDiffers(Vec<String>)
        [warn    warn    warn    warn    -     ] ElectionsUndoMoves(Vec<Name>)
        [warn    warn    warn    warn    -     ] ReplicasHideMessages(Vec<Name>)
        [warn    warn    warn    warn    -     ] AdminsRefused(Private)
        [warn    warn    -       -       -     ] SettingsUnknown(RequestError)
        [warn    warn    -       -       -     ] UsersUnknown(RequestError)
        [warn    warn    -       -       -     ] PasswordsUnknown(Name)
    }
    Consumers {
        [refuse  accept  warn    refuse  force ] SkipsExpired(Counts)
        [refuse  accept  warn    refuse  force ] SkipsNeverCopied(Counts)
        [refuse  accept  warn    refuse  force ] SkipsAhead(Counts)
        [warn    accept  warn    warn    force ] SkipsUnsynced(Counts)
        [warn    accept  warn    warn    force ] SkipsUnselected(Counts)
        [warn    force   warn    warn    refuse] SkipsUnknown(RequestError)
        [-       warn    warn    warn    -     ] SkipsUncounted(Streams)
        [warn    warn    warn    warn    -     ] NoGroups
        [warn    warn    warn    warn    -     ] GroupsUnlisted
        [warn    warn    warn    warn    -     ] GroupsNotSynced(Vec<String>)
        [warn    warn    warn    warn    -     ] GroupsAtStandby(Vec<String>)
        [warn    warn    warn    warn    -     ] GroupsRepeat(Vec<String>, Option<u64>)
        [warn    -       warn    warn    -     ] DeadLettersUnprotected(Private, Unprotected)
    }
    Clients {
        [warn    warn    warn    warn    force ] ClientsAffected(Vec<String>)
        [warn    warn    -       -       refuse] ClientsUnknown(Vec<String>)
        [-       warn    -       -       force ] RetriesStay
    }
    Transactions {
        [warn    warn    warn    warn    force ] TransactionsOpen(u64)
        [warn    warn    -       -       refuse] TransactionsUnknown
    }
    Delayed {
        [warn    -       warn    warn    force ] DelayedUnprotected(u64)
        [warn    -       warn    warn    force ] DelayedUndeliverable(u64, String)
        [warn    -       -       -       refuse] DelayedUnknown(Option<RequestError>)
    }
    Decision {
        [refuse  refuse  refuse  refuse  -     ] NoMajority(String)
        [refuse  -       -       -       -     ] MajorityAtPrimary(String)
        [refuse  -       -       -       -     ] VotersAway(Vec<String>)
        [warn    refuse  warn    refuse  refuse] Moving
        [warn    refuse  warn    refuse  -     ] Undecided(Obstacle)
        [warn    -       -       -       -     ] RegionsUnknown(Vec<String>)
    }
    Rehearsal {
        [warn    -       -       -       -     ] NotRehearsed(Option<u64>)
        [warn    -       -       -       -     ] LeftBehind(Vec<String>)
    }
    Objective {
        [warn    -       -       -       -     ] RpoMissed(Goal)
        [warn    -       -       -       -     ] RtoMissed(Goal)
    }
    Routes {
        [warn    -       -       -       -     ] RoutesInOneRegion(Name)
        [warn    -       -       -       -     ] RoutesNeedStandby
    }
    Rule {
        [warn    -       -       -       -     ] RuleWaits(String)
        [warn    -       -       -       -     ] RuleWithoutObserver
    }
    Buses {
        [warn    warn    warn    warn    -     ] BusesStay(Private)
    }
    OtherStreams {
        [warn    warn    warn    warn    -     ] StreamsStay(Vec<Name>)
    }
    OtherLinks {
        [warn    refuse  refuse  refuse  -     ] Spare
        [refuse  refuse  refuse  refuse  -     ] SpareUnconnected
        [refuse  refuse  refuse  refuse  -     ] SpareLeavesTopics(Vec<String>)
        [refuse  force   warn    warn    -     ] LinksConflict(String)
        [warn    warn    warn    warn    -     ] LinkStays(Name)
        [-       -       warn    warn    -     ] GroupsElsewhere(Name, Vec<String>)
        [warn    refuse  warn    refuse  -     ] CopiesFromStandby(Name)
        [-       -       force   refuse  -     ] OriginAnswers(Name)
        [warn    -       -       -       -     ] CannotFollow(Name)
    }
}

impl Kind {
    #[must_use]
    pub fn subject(self) -> Subject {
        self.row().0
    }

    /// None if the finding does not matter to the question.
    #[must_use]
    pub fn verdict(self, question: Question) -> Option<Verdict> {
        let [readiness, switchover, failover, rule, finish] = self.row().1;
        match question {
            Question::Readiness => readiness,
            Question::Switchover => switchover,
            Question::Failover => failover,
            Question::Rule => rule,
            Question::Finish => finish,
        }
    }

    /// Name in the API, such as `primary_away`.
    #[must_use]
    pub fn name(self) -> String {
        words(&self, '_')
    }

    /// True if this cause explains another finding, which is then left out.
    pub(super) fn explains(self, symptom: Self) -> bool {
        use Kind::*;
        let is_unanswered = matches!(
            symptom,
            TopicsInterrupted | TopicsBehind | TopicsUnknown | SettingsUnknown | UsersUnknown | SkipsUnknown
        ) || matches!(
            symptom,
            GroupsNotSynced | ClientsUnknown | DelayedUnknown | CopiesUnknown | WayBackInterrupted
        );
        match self {
            PrimaryAway | PrimaryBrokersAway => {
                is_unanswered || matches!(symptom, PrimaryUnknown | TransactionsUnknown)
            }
            StandbyAway | StandbyBrokersAway => is_unanswered || matches!(symptom, StandbyUnknown | RtoMissed),
            StandbyUnusable => matches!(symptom, TopicsInterrupted | RtoMissed | CopiesUnknown),
            StandbyImpaired | StandbyUnknown | TopicsInterrupted => symptom == CopiesUnknown,
            StandbyLacksTopics => {
                matches!(symptom, StandbyLostMessages | TopicsInterrupted | CopiesUnknown | SettingsDiffer)
                    || matches!(symptom, SkipsExpired | SkipsUnknown | GroupsNotSynced)
            }
            TopicsStopped => matches!(symptom, GroupsNotSynced | SkipsUnknown),
            LinkPaused => matches!(symptom, TopicsStopped | WayBackStopped | GroupsNotSynced | SkipsUnsynced),
            QueuesUnreadable => matches!(symptom, TopicsInterrupted | NewQueues),
            Comparing => {
                matches!(symptom, NoTopics | TopicsBehind | GroupsNotSynced | SkipsUnsynced | SkipsUnknown | LagUnknown)
            }
            Filling => matches!(symptom, TopicsBehind | LongBacklog | SkipsUnknown),
            LongBacklog => symptom == TopicsBehind,
            StandbyLostMessages => matches!(symptom, CopiesMissing | SkipsUnknown),
            PrimaryUnknown => matches!(symptom, TopicsUnknown | CopiesUnknown),
            PrimaryLostMessages => symptom == TopicsInterrupted,
            PrimaryUnopened => symptom == TopicsClosed,
            NoTopics => symptom == StandbyEmpty,
            NoGroups => symptom == SkipsUnknown,
            _ => false,
        }
    }
}

impl Subject {
    /// Name in the API, such as `other links`.
    #[must_use]
    pub fn name(self) -> String {
        words(&self, ' ')
    }
}

/// The name of a variant in lower case.
fn words(variant: &impl std::fmt::Debug, separator: char) -> String {
    let mut name = String::new();
    for letter in format!("{variant:?}").chars() {
        name.extend((letter.is_uppercase() && !name.is_empty()).then_some(separator));
        name.push(letter.to_ascii_lowercase());
    }
    name
}
