//! The reads that could lock a row for a race, and the isolation levels that could end it.

use calls::{CallKind, CallProtocol};
use runner::calls::CallRecord;

use super::{Fix, LockedRead, Race};
use crate::engine::text::bare_table_name;
use crate::engine::trials::LINGER;

const MAX_LOCKS: usize = 8;

/// For each table, a lock at the first read of each request comes before one at the last.
pub(super) fn row_locks(race: &Race<'_>) -> Vec<Fix> {
    let requests = calls_before_harm(race);
    let mut all = Vec::new();
    for table in tables_to_lock(race) {
        let reads = Vec::from_iter(
            requests.iter().map(|calls| Vec::from_iter(calls.iter().filter_map(|it| locked(it, &table)))),
        );
        for pick in [<[LockedRead]>::first, <[LockedRead]>::last] {
            let mut chosen = Vec::from_iter(reads.iter().filter_map(|of_request| pick(of_request).cloned()));
            chosen.dedup();
            let fix = Fix::Lock { table: table.clone(), reads: chosen.clone() };
            if !chosen.is_empty() && !all.contains(&fix) {
                all.push(fix);
            }
        }
    }
    all.truncate(MAX_LOCKS);
    all
}

/// The weakest first. MySQL's `REPEATABLE READ` is its default, and lets updates get lost.
pub(super) fn isolation_levels(race: &Race<'_>) -> Vec<Fix> {
    let is_read_in_transaction =
        |call: &&CallRecord| call.kind == CallKind::Read && call.sql.as_ref().is_some_and(|sql| sql.is_in_transaction);
    let levels: &[&str] = match race.trial.calls().iter().find(is_read_in_transaction).map(|call| call.protocol) {
        Some(CallProtocol::Postgres) => &["REPEATABLE READ", "SERIALIZABLE"],
        Some(CallProtocol::Mysql) => &["SERIALIZABLE"],
        _ => &[],
    };
    levels.iter().map(|level| Fix::Isolation(level)).collect()
}

/// The calls of each request when it comes first, up to its last write to a wrong table.
fn calls_before_harm<'a>(race: &'a Race<'_>) -> Vec<Vec<&'a CallRecord>> {
    let wrong = Vec::from_iter(race.wrong_tables.iter().map(|table| bare_table_name(table)));
    let does_harm = |call: &&CallRecord| {
        let mut mentions = call.sql.iter().flat_map(|sql| &sql.outline.tables);
        mentions.any(|it| it.is_written && wrong.contains(&bare_table_name(&it.name)))
    };
    let of_request = |index: usize| {
        let run = race.serial.runs.iter().find(|run| run.order.first() == Some(&index))?;
        let mut calls = Vec::from_iter(run.calls_during(index, LINGER));
        calls.truncate(calls.iter().rposition(does_harm).unwrap_or(calls.len()));
        Some(calls)
    };
    (0..2).filter_map(of_request).collect()
}

/// Those whose rows the race has changed, the wrong ones first, and then the parents of the wrong ones.
fn tables_to_lock(race: &Race<'_>) -> Vec<String> {
    let changes = || race.trial.rows.iter().filter(|change| race.reader.is_compared(change));
    let mut changed = Vec::from_iter(changes().filter(|change| change.before.is_some()).map(|change| &change.table));
    changed.sort_by_key(|table| race.wrong_tables.iter().position(|wrong| wrong == *table).unwrap_or(usize::MAX));
    let mut parents = Vec::new();
    for table in &race.wrong_tables {
        let row =
            changes().find(|change| change.table == *table).and_then(|it| it.after.as_ref().or(it.before.as_ref()));
        let references =
            row.into_iter().flatten().filter(|(column, value)| !value.is_null() && !race.names_owner(table, column));
        parents.extend(references.filter_map(|(column, _)| race.reader.parent_of(table, column)));
    }
    let mut all = Vec::new();
    for table in changed.into_iter().chain(parents) {
        if !all.contains(table) {
            all.push(table.clone());
        }
    }
    all
}

/// `None` unless the call reads rows of that table, and a lock on them would last.
fn locked(call: &CallRecord, table: &str) -> Option<LockedRead> {
    let outline = &call.sql.as_ref().filter(|sql| sql.is_in_transaction && sql.outline.can_lock)?.outline;
    let outermost = Vec::from_iter(outline.tables.iter().filter(|mention| mention.is_outermost));
    let mention = outermost.iter().find(|mention| bare_table_name(&mention.name) == bare_table_name(table))?;
    // MariaDB cannot name a table here.
    let is_named = outermost.len() > 1 && call.protocol == CallProtocol::Postgres;
    let clause = if is_named { format!("FOR UPDATE OF {}", mention.reference) } else { "FOR UPDATE".into() };
    Some(LockedRead { shape: outline.shape, statement: call.name.clone(), clause })
}
