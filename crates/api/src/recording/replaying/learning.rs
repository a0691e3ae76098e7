//! Makes the API file of a recording from its first replay: the writes, their partners and their lags.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use import::RecordedExchange;
use import::values::{is_variable, path_shape};
use serde_json::Value;

use super::compared::{Behaviour, StepKind};
use super::replay::Replay;
use super::unseen_writes::{self, is_without_effect};
use super::watching::{self, WatchedReplay, WatchedStep};
use super::{fixed_places, ownership, quantities, sign_ups, single_use};
use crate::engine::abort::{ApiResult, attempt};
use crate::engine::file::recording::{StepId, StepRole, endpoint_of};
use crate::engine::file::template::plain_text;
use crate::engine::judging::answers::ApiResponse;
use crate::engine::judging::bookkeeping::is_named_like_bookkeeping;
use crate::engine::judging::outgoing::OutgoingCall;
use crate::engine::judging::{keys, pages};
use crate::engine::text::names_table;
use crate::openapi::proposing::recorded_pairs::{self, WriteFootprint};
use crate::recording::analysis::mismatch::ReplayMismatch;
use crate::recording::analysis::origins::is_local;
use crate::recording::analysis::second_user::{self, UserEvidence};
use crate::results::record::ledger::TestLedger;
use crate::results::record::replay_summary::ReplaySummary;

const RECORD_ITS_CALLS: &str = "Record with that host in `system.allow_hosts`";

/// Fills in the steps of the replay's file. Unless `keeps_ignored`, it also chooses what is compared. The
/// ledger gets the writes that cannot be tested.
pub(crate) async fn learn(
    replay: &mut Replay,
    keeps_ignored: bool,
    ledger: &mut TestLedger,
) -> ApiResult<ReplaySummary> {
    let first = watching::watch(replay).await?;
    let mut whole = super::opened_tls::learn(replay, first).await?;
    sign_ups::recognise(replay, &mut whole.steps).await?;
    replay.file.first_keys = replay.first_keys;
    replay.file.outside_callers = whole.outside_callers();
    let login_steps = replay.recording.steps_of_login_service();
    choose_compared(replay, &whole, &login_steps, keeps_ignored);
    let watched = &whole.steps;
    // A database that no write changes is not the state, unless the writes were refused.
    let is_refused =
        |index: usize| !replay.recording.steps[index].is_read && mismatch(replay, watched, index).is_some();
    let uses_rows =
        watched.iter().enumerate().any(|(index, it)| changes_compared_rows(replay, it) || is_refused(index));
    replay.file.undo &= replay.stores.has_rows() && uses_rows && read_only_table(replay, watched).is_none();
    if !replay.file.undo {
        replay.file.keys.clear();
    }
    for (index, step) in watched.iter().enumerate() {
        let lag = lag(replay, &whole, index);
        let tables = tables_read(replay, step);
        let name = replay.recording.steps[index].name.clone();
        let is_read = replay.recording.steps[index].is_read;
        let learnt = replay.file.step_mut(index);
        learnt.name = name;
        learnt.lag = lag;
        learnt.calls_service = whole.own_calls(step).any(|call| OutgoingCall::from_record(call).is_some());
        learnt.tables = if is_read { tables } else { Vec::new() };
    }
    let evidence = assign_roles(replay, watched, &login_steps);
    ownership::assign(replay, watched, evidence);
    assign_partners(replay, watched);
    single_use::assign(replay, watched);
    if replay.file.undo {
        assign_readers(replay, watched);
        assign_jobs(replay, watched);
        quantities::assign(replay, watched).await?;
    }
    leave_out(replay, watched, ledger);
    unseen_writes::leave_out(replay, &whole, ledger).await?;
    promote_refused_edits(replay).await?;
    fixed_places::learn(replay).await?;
    Ok(summary(replay, watched))
}

/// A table that the recording writes, and that no undo could.
fn read_only_table<'a>(replay: &Replay, watched: &'a [WatchedStep]) -> Option<&'a String> {
    let mut written = watched.iter().flat_map(|step| &step.activity.changes).map(|change| &change.table);
    written.find(|table| replay.stores.tables().get(*table).is_some_and(|it| it.is_read_only))
}

/// An edit that is refused when repeated is a step in a workflow, or carries a version. It does not go last.
async fn promote_refused_edits(replay: &mut Replay) -> ApiResult<()> {
    for index in Vec::from_iter(replay.file.writes().filter(|index| replay.file.step(*index).is_edit)) {
        let repeated = attempt(replay.send(StepId::first(index)).await)?;
        replay.file.step_mut(index).is_edit = repeated.is_ok_and(|outcome| outcome.is_as_recorded);
    }
    Ok(())
}

fn choose_compared(replay: &mut Replay, watched: &WatchedReplay, login_steps: &BTreeSet<usize>, keeps_ignored: bool) {
    if !keeps_ignored {
        // For now, so that a login which is logged does not look like a sign-up.
        let named = replay.stores.tables().keys().filter(|table| is_named_like_bookkeeping(table));
        replay.file.ignore = named.cloned().collect();
    }
    let kind = |(index, step): (usize, &WatchedStep)| {
        let recorded = &replay.recording.steps[index];
        if recorded.is_logout() || login_steps.contains(&index) || may_log_in(replay, step, index) {
            StepKind::Login
        } else if recorded.is_read {
            StepKind::Page
        } else {
            StepKind::Write
        }
    };
    let behaviour = Behaviour { watched, kinds: watched.steps.iter().enumerate().map(kind).collect() };
    if !keeps_ignored {
        replay.file.ignore = behaviour.ignored(replay);
        let counters = behaviour.counters_of_pages(replay);
        let of_inboxes = behaviour.columns_of_inboxes(replay);
        replay.file.ignore.extend(counters.into_iter().chain(of_inboxes));
    }
    replay.file.keys = behaviour.keys();
    replay.file.keys.retain(|pattern| !replay.file.ignore.contains(pattern));
}

/// How long a trial must wait for the workers. One that polls may come later next time.
fn lag(replay: &Replay, watched: &WatchedReplay, index: usize) -> Duration {
    let step = &watched.steps[index];
    let is_idle = |name: &String| watched.idle.calls.iter().any(|call| call.name == *name);
    let [at_once, soon] = &step.early_changes;
    let [at_once, soon, last] = [at_once, soon, &step.activity.changes].map(|it| replay.row_reader().observation(it));
    let mut later_deliveries = step.later_calls.iter().filter_map(OutgoingCall::from_record);
    if soon != last || !later_deliveries.all(|call| is_idle(&call.name)) {
        watching::time_for_workers(replay, index)
    } else if at_once != soon {
        replay.settle * 3 / 10
    } else {
        Duration::ZERO
    }
}

fn tables_read(replay: &Replay, step: &WatchedStep) -> Vec<String> {
    let is_read = |table: &&String| step.activity.calls.iter().any(|call| names_table(call, table));
    replay.stores.tables().keys().filter(is_read).cloned().collect()
}

fn changes_compared_rows(replay: &Replay, step: &WatchedStep) -> bool {
    !replay.row_reader().observation(&step.activity.changes).readings.is_empty()
}

/// Whether it changes a compared key, or creates something at another service.
fn writes_beside_rows(replay: &Replay, WatchedStep { activity, .. }: &WatchedStep) -> bool {
    let creates = activity.calls.iter().filter_map(OutgoingCall::from_record).any(|call| call.id.is_some());
    creates || !keys::readings(&replay.file.keys, &activity.key_changes, None).is_empty()
}

fn may_log_in(replay: &Replay, step: &WatchedStep, index: usize) -> bool {
    second_user::has_only_credentials(&replay.recording.steps[index]) && sign_up_fields(replay, step, index).is_empty()
}

/// The recorded and the live response that show that a step does not replay.
fn mismatch<'a>(replay: &'a Replay, watched: &'a [WatchedStep], index: usize) -> Option<[&'a ApiResponse; 2]> {
    let responses =
        |index: usize| Some([&replay.recording.steps.get(index)?.response, &watched[index].outcome.response]);
    let step = &watched[index];
    if !step.outcome.is_as_recorded {
        return responses(index);
    }
    if !replay.file.undo || changes_compared_rows(replay, step) || replay.recording.steps[index].has_password {
        return None;
    }
    // A form that has changed nothing may say why only in its page.
    let [recorded, live] = responses(index + usize::from(step.outcome.response.redirect().is_some()))?;
    let has_own_sentence = |page: &ApiResponse, other: &ApiResponse| {
        page.json.is_null() && pages::own_lines(&page.text, &other.text).iter().any(|line| !is_variable(line))
    };
    (has_own_sentence(recorded, live) && has_own_sentence(live, recorded)).then_some([recorded, live])
}

fn assign_roles(replay: &mut Replay, watched: &[WatchedStep], login_steps: &BTreeSet<usize>) -> UserEvidence {
    let recording = replay.recording.clone();
    let mut evidence = UserEvidence::default();
    let mut logged_in = BTreeSet::new();
    for (index, (step, recorded)) in watched.iter().zip(&recording.steps).enumerate() {
        let renames = sign_up_fields(replay, step, index);
        let is_source = || replay.file.steps.values().any(|other| other.needs.contains(&index));
        let may_log_in = may_log_in(replay, step, index);
        // After a sign-up, the cookie of a login is not new.
        let renews_cookie = step.is_sign_up == Some(false) && step.outcome.response.cookies().next().is_some();
        let gets_session = step.outcome.has_new_cookies || renews_cookie;
        let is_login = login_steps.contains(&index) || (may_log_in && (gets_session || is_source()));
        let writes = if replay.file.undo {
            changes_compared_rows(replay, step) || (!recorded.is_read && writes_beside_rows(replay, step))
        } else {
            !recorded.is_read
        };
        if !recorded.is_read && mismatch(replay, watched, index).is_some() {
            replay.file.step_mut(index).role = StepRole::Failing;
        } else if writes
            && step.outcome.is_as_recorded
            && recorded.response.status < 400
            && !is_login
            && !recorded.is_logout()
        {
            replay.file.step_mut(index).role = StepRole::Write;
        }
        replay.file.step_mut(index).renames = renames;
        // Who is logged in creates the account for somebody else.
        let is_own_sign_up = !replay.file.step(index).renames.is_empty() && !logged_in.contains(&recorded.user);
        if !replay.file.step(index).renames.is_empty() && !is_own_sign_up {
            evidence.invitations.insert(index);
        }
        if (may_log_in || is_own_sign_up)
            && (step.outcome.has_new_cookies || step.outcome.response.redirect().is_some())
        {
            evidence.logins.insert(index);
            logged_in.insert(recorded.user);
        } else if recorded.is_logout() {
            logged_in.remove(&recorded.user);
        }
    }
    evidence
}

/// If a step creates an account, the fields that name it.
fn sign_up_fields(replay: &Replay, step: &WatchedStep, index: usize) -> Vec<String> {
    let recorded = &replay.recording.steps[index];
    if recorded.is_read || !step.outcome.is_as_recorded {
        return Vec::new();
    }
    let mut fields = second_user::account_fields(recorded);
    if !recorded.has_password {
        // The password is chosen later, as after a link in a mail.
        let logins = replay.recording.steps[index..].iter().filter(|later| second_user::has_only_credentials(later));
        let names = BTreeSet::from_iter(logins.flat_map(second_user::account_fields).map(|(_, name)| name));
        fields.retain(|(_, value)| names.contains(value) && replay.recording.inventor_of(value) == Some(index));
    }
    // A login service may keep its accounts where we see no rows.
    if replay.file.undo && !step.activity.changes.is_empty() {
        let inserts =
            step.activity.changes.iter().filter(|it| it.before.is_none() && replay.row_reader().is_compared(it));
        let cells = Vec::from_iter(inserts.flat_map(|it| it.after.iter().flatten()));
        fields.retain(|(_, value)| cells.iter().any(|(_, cell)| has_text(cell, value)));
    } else if !step.is_sign_up.unwrap_or_else(|| recorded.is_named_like(&["regist", "signup", "join"])) {
        fields.clear();
    }
    fields.into_iter().map(|(name, _)| name).collect()
}

/// A document may keep an address deep inside, as in `emails: [{ address }]`.
fn has_text(cell: &Value, wanted: &str) -> bool {
    match cell {
        Value::String(text) => text.eq_ignore_ascii_case(wanted),
        Value::Array(items) => items.iter().any(|item| has_text(item, wanted)),
        Value::Object(fields) => fields.values().any(|field| has_text(field, wanted)),
        _ => false,
    }
}

fn assign_partners(replay: &mut Replay, watched: &[WatchedStep]) {
    let footprint = |index: usize| {
        let mut footprint = WriteFootprint::new(&watched[index].activity.changes, &replay.row_reader());
        footprint.is_of_page = recorded_pairs::is_page(&replay.recording.steps[index].name);
        (index, footprint)
    };
    let writes = Vec::from_iter(replay.file.writes().map(footprint));
    for ((index, _), partners) in writes.iter().zip(recorded_pairs::partners(&writes)) {
        replay.file.step_mut(*index).partners = partners;
        let tables = BTreeSet::from_iter(watched[*index].activity.changes.iter().map(|change| change.table.clone()));
        if !replay.recording.steps[*index].is_read {
            replay.file.step_mut(*index).tables = Vec::from_iter(tables);
        }
    }
    let written =
        BTreeSet::from_iter(watched.iter().flat_map(|step| &step.activity.changes).map(|change| &change.table));
    for step in replay.file.steps.values_mut() {
        step.tables.retain(|table| written.contains(table) && !replay.file.ignore.contains(table));
    }
}

/// For each write, the nearest later pages that show its rows, and can be read before it.
fn assign_readers(replay: &mut Replay, watched: &[WatchedStep]) {
    const MAX_READERS: usize = 2;
    const MAX_DISTANCE: usize = 30;
    let steps = &replay.recording.clone().steps;
    for index in Vec::from_iter(replay.file.writes().filter(|index| !steps[*index].is_read)) {
        let tables = &replay.file.step(index).tables;
        let changes = watched[index].activity.changes.iter().filter(|change| tables.contains(&change.table));
        let values = Vec::from_iter(changes.flat_map(quantities::changed_cells).map(|(_, cell)| plain_text(cell)));
        let shows_rows = |page: &usize| {
            let shows_value = |value: &String| value.len() > 1 && watched[*page].outcome.response.text.contains(value);
            // No call shows what is read from SQLite.
            replay.file.step(*page).tables.iter().any(|table| tables.contains(table))
                || (!replay.sqlite_nodes.is_empty() && values.iter().any(shows_value))
        };
        let works_before = |page: &usize| {
            let learnt = replay.file.step(*page);
            let is_present = steps[..=index].iter().any(|step| step.user == steps[*page].user);
            let has_values = learnt.needs.iter().all(|source| *source < index);
            let has_ids = watched[*page].outcome.sent.received_ids.iter().all(|(source, _)| *source < index);
            replay.is_plain_read(*page) && learnt.role != StepRole::Write && is_present && has_values && has_ids
        };
        let mut seen = BTreeSet::new();
        let pages = (index + 1..steps.len()).take(MAX_DISTANCE).filter(works_before).filter(shows_rows);
        let readers = pages.filter(|page| seen.insert(endpoint_of(&steps[*page].name))).take(MAX_READERS).collect();
        replay.file.step_mut(index).readers = readers;
    }
}

/// A write starts a job if the next step reads by an id from its response, and no row has that id.
fn assign_jobs(replay: &mut Replay, watched: &[WatchedStep]) {
    for index in Vec::from_iter(replay.file.writes()) {
        let Some(next) = watched.get(index + 1).filter(|_| replay.recording.steps[index + 1].is_read) else { continue };
        let ids = Vec::from_iter(next.outcome.sent.received_ids.iter().filter(|(source, _)| *source == index));
        let changes = watched[index].activity.changes.iter().filter(|it| replay.row_reader().is_compared(it));
        let cells = Vec::from_iter(changes.flat_map(|it| it.after.iter().flatten()).map(|(_, cell)| plain_text(cell)));
        let is_stored = ids.iter().any(|(_, id)| cells.iter().any(|cell| cell.contains(id)));
        replay.file.step_mut(index).starts_job =
            !ids.is_empty() && !is_stored && replay.file.step(index + 1).is_awaited;
    }
}

/// The writes that do not replay or lack an outside host, and those to a port that no service publishes.
fn leave_out(replay: &Replay, watched: &[WatchedStep], ledger: &mut TestLedger) {
    let recording = &replay.recording;
    for (index, step) in recording.steps.iter().enumerate() {
        if replay.file.step(index).role == StepRole::Failing
            && step.response.status < 400
            && let Some(mismatch) = explained_mismatch(replay, watched, index)
        {
            ledger.leave_out(&step.name, &format!("it does not replay; likely cause: {}", mismatch.cause(recording)));
        }
    }
    for index in replay.file.writes() {
        // A search cannot count the effects of a call that goes nowhere, even if the write succeeds without it.
        if let Some(host) = watched[index].activity.outside_hosts.iter().find(|host| !host.starts_with("unix:")) {
            let reason = format!("it calls an outside host ({host}) that has no stand-in. {RECORD_ITS_CALLS}");
            ledger.leave_out(&recording.steps[index].name, &reason);
        }
    }
    let own_host = recording.steps[0].host();
    for exchange in recording.foreign.iter().filter(|exchange| is_write_to_project(exchange, own_host)) {
        let name = format!("{} {} at another port", exchange.method, path_shape(&exchange.target));
        let reason = "no service of the project publishes that port. Add the service, or record with `--record`";
        ledger.leave_out(&name, reason);
    }
}

fn is_write_to_project(exchange: &RecordedExchange, own_host: &str) -> bool {
    is_local(&exchange.origin, own_host)
        && exchange.status < 400
        && !matches!(exchange.method.as_str(), "GET" | "HEAD" | "OPTIONS")
}

fn explained_mismatch<'a>(replay: &'a Replay, watched: &'a [WatchedStep], index: usize) -> Option<ReplayMismatch<'a>> {
    let WatchedStep { outcome, activity, .. } = &watched[index];
    let responses = mismatch(replay, watched, index)?;
    let has_failed = |earlier: &usize| {
        !watched[*earlier].outcome.is_as_recorded || replay.file.step(*earlier).role == StepRole::Failing
    };
    let failed_steps = (0..index).filter(has_failed).collect();
    Some(ReplayMismatch {
        index,
        sent: &outcome.sent,
        responses,
        outside_hosts: &activity.outside_hosts,
        unanswered: &activity.unanswered,
        failed_steps,
    })
}

fn summary(replay: &Replay, watched: &[WatchedStep]) -> ReplaySummary {
    let Replay { file, recording, .. } = replay;
    let is_write = |index: &usize| {
        let step = &recording.steps[*index];
        file.step(*index).role == StepRole::Write || (!step.is_read && step.response.status < 400)
    };
    let writes = Vec::from_iter((0..watched.len()).filter(is_write));
    let failing = Vec::from_iter(writes.iter().copied().filter(|index| file.step(*index).role == StepRole::Failing));
    let explain = |&index: &usize| Some(explained_mismatch(replay, watched, index)?.lines(recording));
    let without_effect = writes.iter().filter(|index| is_without_effect(replay, **index));
    let mut outside_hosts = BTreeMap::new();
    for (step, recorded) in watched.iter().zip(&recording.steps) {
        for host in &step.activity.outside_hosts {
            outside_hosts.entry(host.clone()).or_insert_with(|| recorded.name.clone());
        }
    }
    let mut store_problems = replay.stores.problems().to_vec();
    store_problems.extend(read_only_table(replay, watched).map(|table| {
        format!("`{table}` cannot be undone, because its index needs a collation or a function of the application")
    }));
    ReplaySummary {
        writes: writes.len(),
        tested_writes: file.writes().count(),
        failing: failing.iter().map(|index| recording.steps[*index].name.clone()).collect(),
        without_effect: without_effect.map(|it| recording.steps[*it].name.clone()).collect(),
        first_failure: failing.first().and_then(explain).unwrap_or_default(),
        stores: if file.undo { replay.stores.descriptions() } else { Vec::new() },
        store_problems,
        ignored: file.ignore.clone(),
        keys: file.keys.clone(),
        has_second_user: file.writes().any(|index| file.step(index).is_repeated),
        secure_origins: recording.secure_origins.clone(),
        outside_hosts,
        foreign_origins: recording.foreign.iter().map(|exchange| exchange.origin.clone()).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_found_inside_a_document() {
        let emails = serde_json::json!([{ "address": "Ann@example.com", "verified": false }]);
        assert!(has_text(&emails, "ann@example.com") && !has_text(&emails, "ann"));
    }
}
