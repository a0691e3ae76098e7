//! Chooses the tables, columns and keys that are compared, by what the first replay has done to them.

use std::collections::{BTreeMap, BTreeSet};

use crate::stores::RowChange;
use calls::{CallKind, CallProtocol};
use runner::calls::CallRecord;

use super::histories::history_tables;
use super::replay::Replay;
use super::watching::{Activity, WatchedReplay, WatchedStep};
use crate::engine::file::template::{plain_text, scalar_fields};
use crate::engine::judging::bookkeeping::{TableUse, is_bookkeeping, is_named_like_bookkeeping, is_named_like_events};
use crate::engine::judging::keys;
use crate::engine::text::names_table;

/// A shorter value may be in a row by chance.
const MIN_CREDENTIAL_BYTES: usize = 12;
/// So many pages that update a column make it a counter of theirs.
const MIN_COUNTING_PAGES: usize = 4;
/// With fewer, a table of events may be what the recording is about.
const MIN_LOGGED_WRITES: usize = 4;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum StepKind {
    Page,
    /// Also a logout.
    Login,
    Write,
}

pub(super) struct Behaviour<'a> {
    pub watched: &'a WatchedReplay,
    /// Of each step.
    pub kinds: Vec<StepKind>,
}

impl Behaviour<'_> {
    /// The bookkeeping tables, the histories, and what changes without any request.
    pub fn ignored(&self, replay: &Replay) -> Vec<String> {
        let is_ignored = |table: &&String| {
            (is_named_like_bookkeeping(table) || is_named_like_events(table))
                && is_bookkeeping(table, &self.use_of(table))
        };
        let mut all = BTreeSet::from_iter(replay.stores.tables().keys().filter(is_ignored).cloned());
        let writes = Vec::from_iter(self.steps(StepKind::Write).chain(self.steps(StepKind::Login)));
        let changes = Vec::from_iter(writes.iter().map(|step| &step.activity.changes[..]));
        all.extend(history_tables(replay.stores.tables(), &changes));
        for change in &self.watched.idle.changes {
            let table = &change.table;
            // What a start finishes late is no heartbeat.
            let with_change = writes.iter().filter(|step| has_table(&step.activity.changes, table));
            if with_change.count() * 2 <= writes.len() || all.contains(table) {
                continue;
            }
            if let (Some(before), Some(after)) = (&change.before, &change.after) {
                let columns = after.iter().filter(|(column, value)| before.get(*column) != Some(value));
                all.extend(columns.map(|(column, _)| format!("{table}.{column}")));
            } else {
                all.insert(table.clone());
            }
        }
        Vec::from_iter(all)
    }

    /// The columns that many pages update, such as the views of a post or a user's time online.
    pub fn counters_of_pages(&self, replay: &Replay) -> Vec<String> {
        let reader = replay.row_reader();
        let mut pages_by_column: BTreeMap<String, usize> = BTreeMap::new();
        for page in self.steps(StepKind::Page).filter(|page| page.outcome.response.is_success()) {
            for column in reader.updated_columns(&page.activity.changes) {
                *pages_by_column.entry(column).or_default() += 1;
            }
        }
        let counters = pages_by_column.into_iter().filter(|(_, pages)| *pages >= MIN_COUNTING_PAGES);
        counters.map(|(column, _)| column).collect()
    }

    /// The columns of the tables that change when a service is read which gets no write, as a mail catcher marks a
    /// mail. Their sizes and ids differ by chance, so only the number of their rows counts.
    pub fn columns_of_inboxes(&self, replay: &Replay) -> BTreeSet<String> {
        let steps = &replay.recording.steps;
        let with_writes = BTreeSet::from_iter(steps.iter().filter(|step| !step.is_read).map(|step| step.host()));
        let of_inboxes = self.watched.steps.iter().zip(steps).filter(|(_, step)| !with_writes.contains(step.host()));
        let marked = of_inboxes.flat_map(|(step, _)| &step.early_changes[0]).filter(|change| change.before.is_some());
        let columns = |change: &RowChange| {
            Vec::from_iter(change.after.iter().flatten().map(|(column, _)| format!("{}.{column}", change.table)))
        };
        if with_writes.is_empty() { BTreeSet::new() } else { marked.flat_map(columns).collect() }
    }

    /// The patterns of the keys that requests read, that only writes change, and that do not expire. The keys
    /// of a cache or a session fail one of these, and a queue is read by its worker.
    pub fn keys(&self) -> Vec<String> {
        let changes = |activity: &Activity, pattern: &str| {
            activity.key_changes.iter().any(|change| !change.expires && keys::matches(pattern, &change.key))
        };
        let is_data = |pattern: &&str| {
            let others = self.steps(StepKind::Page).chain(self.steps(StepKind::Login)).map(|step| &step.activity);
            self.steps(StepKind::Write).any(|step| changes(&step.activity, pattern))
                && !others.chain([&self.watched.idle]).any(|activity| changes(activity, pattern))
        };
        let calls =
            Vec::from_iter(self.watched.steps.iter().flat_map(|step| self.watched.own_calls(step)).filter(is_to_redis));
        let reads = calls.iter().filter(|call| call.kind == CallKind::Read);
        let mut patterns = BTreeSet::from_iter(reads.filter_map(|call| first_key(call)).map(String::from));
        // The calls within one node are not seen at all.
        if calls.is_empty() || calls.iter().any(|call| may_read_unnamed_keys(call)) {
            patterns.extend(self.changed_keys_without_worker());
        }
        patterns.into_iter().filter(|pattern| is_data(&pattern.as_str())).collect()
    }

    /// The patterns of the keys that writes change, without the families that a worker uses, such as `bull:…`.
    fn changed_keys_without_worker(&self) -> BTreeSet<String> {
        let family = |pattern: &str| pattern.split(':').next().unwrap_or_default().to_string();
        let later_calls = self.watched.steps.iter().flat_map(|step| &step.later_calls);
        let of_workers = later_calls.chain(&self.watched.idle.calls).filter(is_to_redis).filter_map(first_key);
        let families = BTreeSet::from_iter(of_workers.map(family));
        let changes = self.steps(StepKind::Write).flat_map(|step| &step.activity.key_changes);
        let patterns = changes.map(|change| calls::key_pattern(&change.key));
        patterns.filter(|pattern| !families.contains(&family(pattern))).collect()
    }

    fn steps(&self, kind: StepKind) -> impl Iterator<Item = &WatchedStep> {
        self.watched.steps.iter().zip(&self.kinds).filter(move |(_, it)| **it == kind).map(|(step, _)| step)
    }

    fn use_of(&self, table: &str) -> TableUse {
        let is_writer =
            |step: &&WatchedStep| has_table(&step.early_changes[0], table) || has_table(&step.activity.changes, table);
        let writes = Vec::from_iter(self.steps(StepKind::Write).filter(is_writer));
        let updates = |step: &&WatchedStep| rows_of(&step.early_changes[0], table).any(|it| it.before.is_some());
        let reads_first = |step: &&WatchedStep| {
            self.watched
                .own_calls(step)
                .find(|call| names_table(call, table))
                .is_some_and(|call| call.kind == CallKind::Read)
        };
        let changes_later =
            |step: &&WatchedStep| !rows_of(&step.early_changes[0], table).eq(rows_of(&step.activity.changes, table));
        let changes_nothing_else =
            |step: &&WatchedStep| step.activity.changes.iter().all(|change| is_named_like_bookkeeping(&change.table));
        let is_polled = self.watched.idle.calls.iter().any(|call| names_table(call, table));
        TableUse {
            is_written: !writes.is_empty(),
            is_updated: writes.iter().any(updates),
            is_checked: writes.iter().any(reads_first),
            // A log that other writes fill beside their own rows is still a log.
            is_whole_effect: writes.iter().all(changes_nothing_else),
            is_written_by_most: writes.len() >= MIN_LOGGED_WRITES.max(self.steps(StepKind::Write).count().div_ceil(2)),
            is_written_by_login: self.steps(StepKind::Login).any(|step| is_writer(&step)),
            writing_pages: self.steps(StepKind::Page).filter(is_writer).count(),
            has_credential: self.watched.steps.iter().any(|step| stores_credential(step, table)),
            has_worker: is_polled || writes.iter().any(changes_later),
        }
    }
}

fn is_to_redis(call: &&CallRecord) -> bool {
    call.protocol == CallProtocol::Redis
}

fn first_key(call: &CallRecord) -> Option<&str> {
    call.name.split(' ').nth(1)
}

/// The name of a call has only its first key, and a script may read any.
fn may_read_unnamed_keys(call: &CallRecord) -> bool {
    const COMMANDS: [&str; 8] = ["MGET", "EVAL", "FCALL", "SDIFF", "SINTER", "SUNION", "ZINTER", "ZUNION"];
    COMMANDS.iter().any(|command| call.name.starts_with(command))
}

fn rows_of<'a>(changes: &'a [RowChange], table: &'a str) -> impl Iterator<Item = &'a RowChange> {
    changes.iter().filter(move |change| change.table == table)
}

fn has_table(changes: &[RowChange], table: &str) -> bool {
    rows_of(changes, table).next().is_some()
}

/// A table may have only a digest of a cookie. So any new row counts if the browser gets its first cookie.
fn stores_credential(WatchedStep { outcome, activity, .. }: &WatchedStep, table: &str) -> bool {
    let is_secret = |path: &str| plan::secret::is_secret_name(path.rsplit('.').next().unwrap_or_default());
    let tokens = scalar_fields(&outcome.response.json).into_iter().filter(|(path, _)| is_secret(path));
    let cookies = outcome.response.cookies().map(|(_, value)| value.to_string());
    let handed_out = Vec::from_iter(cookies.chain(tokens.map(|(_, value)| plain_text(&value))));
    let is_credential =
        |cell: &str| cell.len() >= MIN_CREDENTIAL_BYTES && handed_out.iter().any(|it| it.contains(cell));
    let is_first_cookie = outcome.has_new_cookies && outcome.sent.request.header("cookie").is_none();
    let mut new_rows = rows_of(&activity.changes, table).filter(|it| it.before.is_none()).flat_map(|it| &it.after);
    new_rows.any(|row| is_first_cookie || row.values().filter_map(|cell| cell.as_str()).any(is_credential))
}
