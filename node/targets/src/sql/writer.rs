//! Writes a batch of events in one transaction: the rows of a statement or of change records, and with `once` the ids
//! of the events. ADR 44 says why ids, and no position.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use sha2::{Digest as _, Sha256};

use super::changes::{self, Record};
use super::table::{Bound, Column, Table};
use super::{Dialect, Row, Statement, without_event};
use crate::event::REPLAY;
use crate::parameters::Parameters;
use crate::settings::{ChangeFormat, SqlStatement};
use crate::{Event, Outcome};

/// The table with the ids of the events that are written.
const IDS: &str = "causeway_events";
/// Old ids are removed at this interval, so many at a time.
const PRUNE_INTERVAL: Duration = Duration::from_secs(1);
const PRUNED_IDS: usize = 20_000;
const KEPT_DAYS: u32 = 7;

pub(crate) struct Writer {
    dialect: Dialect,
    source: Source,
    /// Set if each event is written once: what tells its ids from those of other targets.
    scope: Option<String>,
    /// Most events of the next transaction. It is small after a refusal, because PostgreSQL logs an error for each
    /// statement that was sent behind a refused one.
    size: AtomicUsize,
    /// None until the table of ids is known to exist.
    pruned_at: Mutex<Option<Instant>>,
}

enum Source {
    Statement(Arc<Statement>),
    Changes { format: ChangeFormat, table: Option<String> },
}

pub(crate) struct Item {
    id: Option<String>,
    work: Work,
}

enum Work {
    Row(Row),
    Changes(Record),
}

pub(crate) enum Step<'i> {
    /// Values for the target's statement.
    Row(&'i Row),
    Bound(Bound),
}

impl Step<'_> {
    pub(crate) fn row(&self) -> &Row {
        match self {
            Self::Row(row) => row,
            Self::Bound(bound) => &bound.row,
        }
    }

    /// Checks the number of rows that the step has found.
    pub(crate) fn expect(&self, found: u64) -> Result<(), Outcome> {
        if found == 0 && matches!(self, Self::Bound(Bound { needs_row: true, .. })) {
            let why =
                "its row is not in the table, and it lacks a large column: set REPLICA IDENTITY FULL at the source";
            return Err(Outcome::never(why));
        }
        Ok(())
    }
}

/// A transaction that has to be rolled back.
pub(crate) struct Failure {
    /// Number of the step or event that the server refused, if it was one.
    pub(crate) at: Option<usize>,
    pub(crate) outcome: Outcome,
}

impl From<Outcome> for Failure {
    fn from(outcome: Outcome) -> Self {
        Self { at: None, outcome }
    }
}

/// A connection to a database.
pub(crate) trait Database: Send {
    fn begin(&mut self) -> impl Future<Output = Result<(), Outcome>> + Send;

    /// Runs SQL without values, and returns the first column of its rows.
    fn query(&mut self, sql: &str) -> impl Future<Output = Result<Vec<String>, Outcome>> + Send;

    /// Empty if there is no such table.
    fn columns(&mut self, table: &str) -> impl Future<Output = Result<Vec<Column>, Outcome>> + Send;

    fn execute(&mut self, steps: &[Step<'_>]) -> impl Future<Output = Result<(), Failure>> + Send;
}

impl Writer {
    pub(crate) fn new(parameters: &mut Parameters, dialect: Dialect) -> Option<Self> {
        let SqlStatement { statement, changes, table, once } = SqlStatement::read(parameters)?;
        if table.as_ref().is_some_and(|table| changes.is_none() || dialect.table_name(table).is_none()) {
            parameters.refuse("table", "it needs changes, and a name without apostrophes and backslashes");
        }
        let source = match (changes, statement) {
            (Some(format), None) => Source::Changes { format, table },
            (Some(_), Some(_)) => return parameters.checked("changes", None, "give either this or a statement"),
            (None, statement) => {
                let statement = Statement::compile(parameters.required("statement", statement)?, dialect);
                Source::Statement(statement.map_err(|why| parameters.refuse("statement", why)).ok()?.into())
            }
        };
        let scope = once.then(|| parameters.owner.clone());
        Some(Self { dialect, source, scope, size: usize::MAX.into(), pruned_at: Mutex::default() })
    }

    pub(crate) fn statement(&self) -> Option<&Arc<Statement>> {
        if let Source::Statement(statement) = &self.source { Some(statement) } else { None }
    }

    /// The answer of a test that has passed.
    pub(crate) fn tested(&self) -> &'static str {
        match self.source {
            Source::Statement(_) => "the server accepts the login, and can prepare the statement",
            Source::Changes { .. } => "the server accepts the login; tables are checked with their first change",
        }
    }

    pub(crate) fn prepare(&self, event: &Event) -> Result<Item, String> {
        let work = match &self.source {
            Source::Statement(statement) => Work::Row(statement.row(event)?),
            Source::Changes { format, table: chosen } => Work::Changes(match changes::read(event, *format)? {
                Record::Rows { table, changes } => {
                    let table = self.dialect.table_name(chosen.as_ref().unwrap_or(&table));
                    Record::Rows {
                        table: table.ok_or("the name of its table has an apostrophe or a backslash")?,
                        changes,
                    }
                }
                other @ Record::Other(_) => other,
            }),
        };
        let id = self.scope.as_ref().map(|scope| {
            let name = [scope.as_str(), &event.attribute(REPLAY).unwrap_or_default(), &event.identity()].join("\0");
            hex::encode(Sha256::digest(name).get(..16).unwrap_or_default())
        });
        Ok(Item { id, work })
    }

    /// Writes the first events in one transaction. If the database refuses one, only those before it are written.
    pub(crate) async fn write(&self, database: &mut impl Database, items: &[Item]) -> Result<Vec<Outcome>, Outcome> {
        if self.scope.is_some() {
            self.keep_ids(database).await.map_err(without_event)?;
        }
        let mut items = items.get(..self.size.load(Ordering::Relaxed)).unwrap_or(items);
        loop {
            database.begin().await?;
            let Failure { at, outcome } = match self.transaction(database, items).await {
                Ok(outcomes) => {
                    self.size.update(Ordering::Relaxed, Ordering::Relaxed, |size| size.saturating_mul(2));
                    return Ok(outcomes);
                }
                Err(failure) => failure,
            };
            if at.is_none() && outcome.is_trouble() {
                return Err(outcome);
            }
            database.query("ROLLBACK").await?;
            // A deferred constraint does not say which event it is about.
            let before = at.unwrap_or(usize::from(items.len() > 1));
            if before == 0 {
                self.size.store(1, Ordering::Relaxed);
                return Ok(vec![outcome]);
            }
            items = items.get(..before).unwrap_or_default();
        }
    }

    async fn transaction(&self, database: &mut impl Database, items: &[Item]) -> Result<Vec<Outcome>, Failure> {
        let mut new = self.claim(database, items).await?;
        let (mut steps, mut owners, mut outcomes, mut tables) = (Vec::new(), Vec::new(), Vec::new(), BTreeMap::new());
        for (number, Item { id, work }) in items.iter().enumerate() {
            let failed = |outcome| Failure { at: Some(number), outcome };
            let mut outcome = Outcome::Done("committed".into());
            match work {
                _ if id.as_ref().is_some_and(|id| !new.remove(id)) => {
                    outcome = Outcome::Done("committed before".into())
                }
                Work::Row(row) => steps.push(Step::Row(row)),
                Work::Changes(Record::Other(why)) => outcome = Outcome::Ignored(why),
                Work::Changes(Record::Rows { table, changes }) => {
                    let table = match tables.entry(table) {
                        Entry::Occupied(known) => known.into_mut(),
                        Entry::Vacant(place) => {
                            let columns = database.columns(table).await.map_err(without_event)?;
                            place.insert(Table::new(table.clone(), self.dialect, columns).map_err(failed)?)
                        }
                    };
                    for change in changes {
                        steps.extend(table.statements(change).map_err(failed)?.into_iter().map(Step::Bound));
                    }
                }
            }
            outcomes.push(outcome);
            owners.resize(steps.len(), number);
        }
        let owner = |step: usize| owners.get(step).copied();
        database.execute(&steps).await.map_err(|failure| Failure { at: failure.at.and_then(owner), ..failure })?;
        database.query("COMMIT").await?;
        Ok(outcomes)
    }

    /// Stores the ids that are new, and returns them. Of two transactions with the same one, the later fails.
    async fn claim(&self, database: &mut impl Database, items: &[Item]) -> Result<BTreeSet<String>, Outcome> {
        let mut ids = BTreeSet::from_iter(items.iter().filter_map(|item| item.id.clone()));
        let joined = |ids: &BTreeSet<String>, separator| Vec::from_iter(ids.iter().map(String::as_str)).join(separator);
        if !ids.is_empty() {
            let known = database.query(&format!("SELECT id FROM {IDS} WHERE id IN ('{}')", joined(&ids, "','"))).await;
            known.map_err(without_event)?.iter().for_each(|id| _ = ids.remove(id));
        }
        if !ids.is_empty() {
            let stored = database.query(&format!("INSERT INTO {IDS} (id) VALUES ('{}')", joined(&ids, "'),('"))).await;
            stored.map_err(|outcome| if let Outcome::Never(why) = outcome { Outcome::again(why) } else { outcome })?;
        }
        Ok(ids)
    }

    /// Creates the table of ids unless it exists, and removes old ones.
    async fn keep_ids(&self, database: &mut impl Database) -> Result<(), Outcome> {
        let pruned_at = || self.pruned_at.lock().unwrap_or_else(PoisonError::into_inner);
        let last = *pruned_at();
        if last.is_some_and(|at| at.elapsed() < PRUNE_INTERVAL) {
            return Ok(());
        }
        let (create, prune) = match self.dialect {
            Dialect::Mysql => (
                format!(
                    "CREATE TABLE IF NOT EXISTS {IDS} (id CHAR(32) CHARACTER SET ascii PRIMARY KEY, written_at DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP, KEY (written_at)) ENGINE=InnoDB"
                ),
                format!("DELETE FROM {IDS} WHERE written_at < NOW() - INTERVAL {KEPT_DAYS} DAY LIMIT {PRUNED_IDS}"),
            ),
            Dialect::Postgresql => (
                format!(
                    "CREATE TABLE {IDS} (id text PRIMARY KEY, written_at timestamptz NOT NULL DEFAULT now()); CREATE INDEX ON {IDS} (written_at)"
                ),
                format!(
                    "DELETE FROM {IDS} WHERE id = ANY (ARRAY(SELECT id FROM {IDS} WHERE written_at < now() - interval '{KEPT_DAYS} days' LIMIT {PRUNED_IDS}))"
                ),
            ),
        };
        if last.is_none() && database.columns(IDS).await?.is_empty() {
            database.query(&create).await?;
        }
        *pruned_at() = Some(Instant::now());
        database.query(&prune).await.map(drop).inspect_err(|_| *pruned_at() = None)
    }
}
