//! Finds the statement behind a violation in the calls of its executions, and the usual remedy.
//!
//! A remedy is only suggested, and only if the calls and the rows fit it.

use calls::{CallKind, CallProtocol};
use runner::calls::CallRecord;
use serde_json::Value;

use super::explanation::order_of_pair;
use crate::engine::judging::evidence::Evidence;
use crate::engine::judging::model::{Execution, ONCE, SerialModel};
use crate::engine::judging::state::STATUS;
use crate::engine::judging::view::{View, ViewKind};
use crate::engine::text::{excerpt, identifiers};

const MAX_REPLIES: usize = 4;

#[derive(Default)]
pub(super) struct Cause {
    /// The statement, with its values and its replies.
    pub lines: Vec<String>,
    /// The table that it reads.
    pub table: Option<String>,
    /// The columns by which it has looked for rows.
    pub columns: Vec<String>,
    pub remedy: Option<String>,
}

impl Cause {
    pub fn find(evidence: &Evidence) -> Cause {
        let Some((trial, serial)) = evidence.executions() else { return Cause::default() };
        let mut cause = if trial.responses.len() == 2 {
            of_race(trial, serial, &suspect_tables(evidence, trial))
        } else {
            Cause { remedy: remedy_for_fault(trial, serial), ..Cause::default() }
        };
        if let Evidence::Calls(calls) = evidence {
            cause.remedy = calls.repeated_call().map(idempotency_key).or(cause.remedy);
        }
        cause.remedy = cause.remedy.map(|remedy| format!("Suggestion: {remedy}."));
        cause
    }

    pub fn of_stale_page() -> Cause {
        let remedy = "Suggestion: if a cache serves that page, empty it after the commit, not before.";
        Cause { remedy: Some(remedy.into()), ..Cause::default() }
    }
}

/// The wrong tables, or else those that the trial has written.
fn suspect_tables(evidence: &Evidence, trial: &Execution) -> Vec<String> {
    match evidence {
        Evidence::State(state) if trial.state.is_of_rows() => {
            let mut fields = state.wrong_fields();
            // A wrong value mostly comes from a read of its own table, and further rows only follow from it.
            fields.sort_by_key(|field| (field.view.kind == ViewKind::New, field.field == STATUS));
            fields.iter().flat_map(|field| names_in(&field.view)).collect()
        }
        _ => trial.calls().iter().filter_map(written_table).collect(),
    }
}

/// The table of a view, or the words of its keys.
fn names_in(view: &View) -> Vec<String> {
    identifiers(view.subject.rsplit('.').next().unwrap_or_default())
}

fn of_race(trial: &Execution, serial: &SerialModel, tables: &[String]) -> Cause {
    // A check may read another table than the wrong one, but not a queue that a worker polls meanwhile.
    let compared = Vec::from_iter(trial.state.views().flat_map(|(view, _)| names_in(view)));
    let overtaken = overtaken_read(trial, tables);
    let in_other_table = || if overtaken.is_none() { read_with_other_reply(trial, serial, &compared) } else { None };
    let (read, lines) = if let Some((read, run)) = read_with_other_reply(trial, serial, tables).or_else(in_other_table)
    {
        let replies = format!("  at once: {}; {}: {}", replies(trial, read), order_of_pair(run), replies(run, read));
        (read, vec!["This answers otherwise at once than in turn:".into(), statement(read), replies])
    } else if let Some(read) = overtaken {
        (read, vec!["This was read before the other request wrote:".into(), statement(read)])
    } else {
        return Cause::default();
    };
    let columns =
        if read.name.ends_with("...") { columns_with_values(trial, read) } else { compared_columns(&read.name) };
    let remedy = unique_index(trial, serial, read, &columns).or_else(|| lock(trial, read));
    Cause { lines, table: read_table(read), columns, remedy }
}

/// A read of one of these tables that gets a reply in turn which it lacks at once, with that serial run.
fn read_with_other_reply<'a>(
    trial: &'a Execution,
    serial: &'a SerialModel,
    tables: &[String],
) -> Option<(&'a CallRecord, &'a Execution)> {
    let count = |execution: &Execution, call: &CallRecord| {
        execution.calls().iter().filter(|it| it.name == call.name && reply(it) == reply(call)).count()
    };
    let runs = serial.runs.iter().filter(|run| run.order.len() == 2);
    let mut candidates = runs.flat_map(|run| {
        let changed = reads(run).filter(move |call| count(run, call) > count(trial, call));
        changed.filter_map(move |call| {
            let read = reads(trial).find(|it| it.name == call.name && count(trial, it) > count(run, it))?;
            Some((read, run))
        })
    });
    candidates.find(|(read, _)| identifiers(&read.name).iter().any(|name| tables.contains(name)))
}

/// The last read of a suspect table before the trial's first write to it.
fn overtaken_read<'a>(trial: &'a Execution, tables: &[String]) -> Option<&'a CallRecord> {
    tables.iter().find_map(|table| {
        let calls = trial.calls();
        let first_write = calls.iter().position(|call| written_table(call).as_ref() == Some(table))?;
        calls[..first_write].iter().rfind(|call| is_read(call) && read_table(call).as_ref() == Some(table))
    })
}

/// The check has found no row, and both requests have inserted one with the values that it looked for.
fn unique_index(trial: &Execution, serial: &SerialModel, read: &CallRecord, columns: &[String]) -> Option<String> {
    let table = read_table(read)?;
    let inserts = |execution: &Execution| {
        let is_insert = |call: &&CallRecord| call.name.starts_with("INSERT") && has_worked(call);
        execution.calls().iter().filter(is_insert).filter(|call| written_table(call).as_ref() == Some(&table)).count()
    };
    let has_surplus = serial.runs.iter().all(|run| inserts(trial) > inserts(run));
    let rows = new_rows(trial, &table);
    // The others, such as `deleted_at`, only narrow the check.
    let columns = Vec::from_iter(columns.iter().filter(|it| rows.iter().all(|row| row.get(it.as_str()).is_some())));
    let is_duplicate = |index: usize| rows[..index].iter().any(|it| columns.iter().all(|at| it[at] == rows[index][at]));
    let has_duplicates = !trial.state.is_of_rows() || (0..rows.len()).any(is_duplicate);
    // A count may have another limit than one.
    let is_existence_check = !read.name.to_ascii_lowercase().contains("count(") || inserts(trial) == 2;
    let index = match columns[..] {
        [] => return None,
        [column] => format!("`{table}.{column}`"),
        _ => format!("`{table} ({})`", Vec::from_iter(columns.iter().map(|it| it.as_str())).join(", ")),
    };
    let has_found_nothing =
        reply(read) == "SELECT 0" || (read.protocol != CallProtocol::Postgres && is_existence_check);
    (has_surplus && has_duplicates && has_found_nothing)
        .then(|| format!("a unique index on {index}; refuse the request whose `INSERT` then fails"))
}

fn new_rows<'a>(trial: &'a Execution, table: &str) -> &'a [Value] {
    let mut views = trial.state.views().map(|(view, _)| view);
    let view = views.find(|view| view.kind == ViewKind::New && view.subject.rsplit('.').next() == Some(table));
    view.map(|view| trial.state.found(view)).unwrap_or_default()
}

/// For a statement whose condition is cut off: the column in which a new row has each text that it looked for.
fn columns_with_values(trial: &Execution, read: &CallRecord) -> Vec<String> {
    let rows = read_table(read).map(|table| new_rows(trial, &table)).unwrap_or_default();
    let Some(row) = rows.first().and_then(Value::as_object) else { return Vec::new() };
    let column_of = |value: &String| row.iter().find(|(_, cell)| cell.as_str() == Some(value)).map(|it| it.0.clone());
    read.values.iter().map(column_of).collect::<Option<_>>().unwrap_or_default()
}

/// The read has no lock, and the trial goes on to update its table.
fn lock(trial: &Execution, read: &CallRecord) -> Option<String> {
    let table = read_table(read)?;
    let is_update = |call: &&CallRecord| call.sent >= read.sent && written_table(call).as_ref() == Some(&table);
    let update = trial.calls().iter().filter(is_update).find(|call| !call.name.starts_with("INSERT"))?;
    if read.protocol == CallProtocol::Redis {
        return Some(format!("change `{table}` with one command, such as `DECRBY`, or `WATCH` it before the read"));
    }
    let has_lock = [" FOR UPDATE", " FOR NO KEY UPDATE"].iter().any(|lock| read.name.contains(lock));
    let verb = update.name.split(' ').next()?;
    (!has_lock && reply(read) != "SELECT 0")
        .then(|| format!("read that row of `{table}` with `FOR UPDATE`, in one transaction with its `{verb}`"))
}

fn remedy_for_fault(trial: &Execution, serial: &SerialModel) -> Option<String> {
    let whole = serial.runs_of(ONCE).next()?;
    let count = |execution: &Execution, name: &str| execution.outgoing.iter().filter(|it| it.name == name).count();
    for name in whole.outgoing.iter().map(|call| &call.name) {
        if count(trial, name) > count(whole, name) {
            return Some(idempotency_key(name));
        }
        if count(trial, name) < count(whole, name) && trial.has_worker_fault {
            return Some(format!("mark the message as delivered only once `{name}` has succeeded"));
        }
        if count(trial, name) < count(whole, name) {
            return Some(format!("store `{name}` in the request's transaction, and let a worker deliver it"));
        }
    }
    let is_sql_commit = |call: &&CallRecord| {
        matches!(call.kind, CallKind::Commit | CallKind::Write) && is_sql(call) && has_worked(call)
    };
    let commits = Vec::from_iter(whole.calls().iter().filter(is_sql_commit));
    let hit = trial.calls().iter().find(|call| call.fault.is_some())?;
    let is_done = |commit: &CallRecord| {
        trial.calls().iter().any(|it| it.sent <= hit.sent && it.name == commit.name && has_worked(it))
    };
    let [done, lost] =
        commits.windows(2).map(|it| [it[0], it[1]]).find(|[done, lost]| is_done(done) && !is_done(lost))?;
    (done.to == lost.to).then(|| format!("make one transaction of `{}` and `{}`", done.name, lost.name))
}

fn idempotency_key(call: &str) -> String {
    format!("send `{call}` with an idempotency key that is the same for each try")
}

fn statement(call: &CallRecord) -> String {
    let values = if call.values.is_empty() { String::new() } else { format!(" with {}", call.values.join(", ")) };
    format!("  {}", excerpt(&format!("{}{values}", call.name)))
}

fn replies(execution: &Execution, read: &CallRecord) -> String {
    let describe = |call| match reply(call).strip_prefix("SELECT ") {
        Some("0") => "no row".to_string(),
        Some("1") => "1 row".into(),
        Some(count) => format!("{count} rows"),
        None => reply(call).into(),
    };
    let same = execution.calls().iter().filter(|call| call.name == read.name);
    Vec::from_iter(same.take(MAX_REPLIES).map(describe)).join(", ")
}

fn reply(call: &CallRecord) -> &str {
    call.reply.as_ref().map_or("no reply", |reply| &reply.text)
}

fn has_worked(call: &CallRecord) -> bool {
    call.reply.as_ref().is_some_and(|reply| !reply.is_error)
}

fn is_sql(call: &CallRecord) -> bool {
    matches!(call.protocol, CallProtocol::Postgres | CallProtocol::Mysql)
}

fn is_read(call: &CallRecord) -> bool {
    matches!(call.kind, CallKind::Read | CallKind::Unknown) && (is_sql(call) || call.protocol == CallProtocol::Redis)
}

fn reads(execution: &Execution) -> impl Iterator<Item = &CallRecord> {
    execution.calls().iter().filter(|call| is_read(call))
}

fn read_table(call: &CallRecord) -> Option<String> {
    if call.protocol == CallProtocol::Redis {
        return identifiers(&call.name).into_iter().next();
    }
    // That of a subquery has a bracket before it.
    call.name.split(" FROM ").skip(1).find(|rest| !rest.starts_with('(')).and_then(first_table)
}

fn written_table(call: &CallRecord) -> Option<String> {
    match call.kind {
        CallKind::Write if call.protocol == CallProtocol::Redis => identifiers(&call.name).into_iter().next(),
        CallKind::Write | CallKind::TransactionWrite if is_sql(call) => {
            let starts = ["INSERT INTO ", "UPDATE ", "DELETE FROM "];
            starts.iter().find_map(|start| first_table(call.name.split_once(start)?.1))
        }
        _ => None,
    }
}

/// `orders` in `public.orders WHERE`.
fn first_table(text: &str) -> Option<String> {
    Some(text.split([' ', '(', ')', ',', ';']).next()?.rsplit('.').next()?.to_string())
}

/// The columns that a condition compares with values: `email` in `WHERE lower(users.email) = lower(?)`.
fn compared_columns(statement: &str) -> Vec<String> {
    let Some((_, condition)) = statement.split_once(" WHERE ") else { return Vec::new() };
    if condition.contains(" OR ") {
        return Vec::new();
    }
    let equalities = condition.split(" AND ").filter_map(|part| part.split_once(" = "));
    let with_value = equalities.filter(|(_, value)| value.split(' ').next().is_some_and(|it| it.contains('?')));
    with_value.filter_map(|(column, _)| identifiers(column).pop()).collect()
}

#[cfg(test)]
mod tests;
