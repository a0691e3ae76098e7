//! The first replay of a recording. It undoes nothing, and watches what each step does.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stores::{Mark, RowChange};

use super::experiment::LINGER;
use super::replay::{Replay, StepOutcome};
use crate::file::recording::{StepId, StepRole};
use crate::judging::answers::ApiResponse;
use crate::judging::model::SetId;
use crate::judging::{pages, rows};
use crate::output::replay_summary::ReplaySummary;
use crate::proposing::recorded_pairs::{self, WriteFootprint};
use crate::recording::mismatch::ReplayMismatch;
use crate::recording::request::is_variable;
use crate::recording::second_user;
use crate::recording::source::RecordedStep;
use crate::sending::calls;
use crate::sending::channel::Sent;
use crate::session::ApiSession;

/// What one step has done.
struct WatchedStep {
    outcome: StepOutcome,
    changes: Vec<RowChange>,
    outside_hosts: Vec<String>,
}

/// Fills in the steps of the replay's file. Unless `keeps_ignored`, it also chooses what is ignored.
pub(super) async fn learn(session: &mut ApiSession, replay: &mut Replay, keeps_ignored: bool) -> Sent<ReplaySummary> {
    let mark = replay.mark().await?;
    session.channel.sleep(session.settings.settle).await?;
    let idle_changes = replay.changes(mark.as_ref()).await?;
    let idle_hosts = replay.sandbox.take_outside_hosts().await?;
    replay.file.steps.clear();
    let mut watched = Vec::new();
    for index in 0..replay.recording.steps.len() {
        let mut step = watch(session, replay, index).await?;
        step.outside_hosts.retain(|host| !idle_hosts.contains(host) || !step.outcome.is_as_recorded);
        watched.push(step);
    }
    replay.forget_position();
    if !keeps_ignored {
        replay.file.ignore = ignored(replay, &idle_changes, &watched);
        let counters = counters_of_pages(replay, &watched);
        replay.file.ignore.extend(counters);
    }
    // A database that no write changes is not the state, unless the writes were refused.
    let is_refused =
        |index: usize| !replay.recording.steps[index].is_read && mismatch(replay, &watched, index).is_some();
    let uses_rows =
        watched.iter().enumerate().any(|(index, it)| changes_compared_rows(replay, it) || is_refused(index));
    replay.file.undo &= replay.stores.has_rows() && uses_rows;
    assign_roles(replay, &watched);
    assign_partners(replay, &watched);
    for (index, step) in &mut replay.file.steps {
        step.name.clone_from(&replay.recording.steps[*index].name);
    }
    Ok(summary(replay, &watched))
}

async fn watch(session: &mut ApiSession, replay: &mut Replay, index: usize) -> Sent<WatchedStep> {
    let mark = replay.mark().await?;
    replay.pause_before(index).await?;
    // An old token is renewed only if its login is known.
    replay.file.step_mut(index).needs = Vec::from_iter(replay.fill(StepId::first(index)).sources);
    let outcome = replay.send(StepId::first(index)).await?;
    session.channel.sleep(LINGER).await?;
    let mut changes = replay.changes(mark.as_ref()).await?;
    let is_read = replay.recording.steps[index].is_read;
    if is_read {
        replay.file.step_mut(index).tables = tables_read(session, replay, &outcome.response).await?;
    }
    if !is_read || changes.iter().any(|change| !rows::is_bookkeeping(&change.table)) {
        replay.file.step_mut(index).lag = wait_for_workers(session, replay, mark.as_ref(), &mut changes).await?;
    }
    if !is_read || !changes.is_empty() || outcome.has_new_cookies {
        replay.file.step_mut(index).role = StepRole::Setup;
    }
    replay.file.step_mut(index).needs = Vec::from_iter(outcome.sent.sources.iter().copied());
    outcome.sent.sources.iter().for_each(|source| replay.file.step_mut(*source).role = StepRole::Setup);
    Ok(WatchedStep { outcome, changes, outside_hosts: replay.sandbox.take_outside_hosts().await? })
}

/// Updates `changes`, and returns how long a trial must wait for them.
async fn wait_for_workers(
    session: &ApiSession,
    replay: &mut Replay,
    mark: Option<&Mark>,
    changes: &mut Vec<RowChange>,
) -> Sent<Duration> {
    let settle = session.settings.settle;
    let mut lag = Duration::ZERO;
    // A worker that polls may come later next time.
    for (wait, with_margin) in [(settle / 10, settle * 3 / 10), (settle * 9 / 10, settle)] {
        session.channel.sleep(wait).await?;
        let later = replay.changes(mark).await?;
        let reader = replay.row_reader();
        let [before, after] = [&*changes, &later].map(|changes| {
            let mut readings = reader.observation(changes).readings;
            readings.retain(|reading| !rows::is_bookkeeping(rows::table_of(&reading.view)));
            readings
        });
        if before != after {
            lag = with_margin;
        }
        *changes = later;
    }
    Ok(lag)
}

async fn tables_read(session: &mut ApiSession, replay: &Replay, response: &ApiResponse) -> Sent<Vec<String>> {
    let calls = calls::of_request(session, SetId::default(), response, Duration::ZERO).await?.unwrap_or_default();
    let names = calls.iter().filter_map(|call| call.name.as_ref());
    let words = BTreeSet::from_iter(names.flat_map(|name| name.split([' ', ',', '(', ')', '.'])));
    let is_read = |table: &&String| words.contains(table.rsplit('.').next().unwrap_or_default());
    Ok(replay.stores.tables().keys().filter(is_read).cloned().collect())
}

/// The bookkeeping tables, and what changes without any request.
fn ignored(replay: &Replay, idle_changes: &[RowChange], watched: &[WatchedStep]) -> Vec<String> {
    let mut all = BTreeSet::from_iter(replay.stores.tables().keys().filter(|it| rows::is_bookkeeping(it)).cloned());
    let writes = Vec::from_iter(watched.iter().zip(&replay.recording.steps).filter(|(_, step)| !step.is_read));
    for change in idle_changes.iter().filter(|change| !rows::is_bookkeeping(&change.table)) {
        let table = &change.table;
        // What a start finishes late is no heartbeat.
        let with_change = writes.iter().filter(|(step, _)| step.changes.iter().any(|it| it.table == *table));
        if with_change.count() * 2 <= writes.len() {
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
fn counters_of_pages(replay: &Replay, watched: &[WatchedStep]) -> Vec<String> {
    const MIN_PAGES: usize = 4;
    let reader = replay.row_reader();
    let mut pages_by_column: BTreeMap<String, usize> = BTreeMap::new();
    let is_page = |step: &RecordedStep| step.is_read && step.response.is_success();
    for (step, _) in watched.iter().zip(&replay.recording.steps).filter(|(_, step)| is_page(step)) {
        reader.updated_columns(&step.changes).into_iter().for_each(|it| *pages_by_column.entry(it).or_default() += 1);
    }
    pages_by_column.into_iter().filter(|(_, pages)| *pages >= MIN_PAGES).map(|(column, _)| column).collect()
}

fn changes_compared_rows(replay: &Replay, step: &WatchedStep) -> bool {
    !replay.row_reader().observation(&step.changes).readings.is_empty()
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

fn assign_roles(replay: &mut Replay, watched: &[WatchedStep]) {
    let recording = replay.recording.clone();
    let mut logins = BTreeSet::new();
    let mut logged_in = BTreeSet::new();
    for (index, (step, recorded)) in watched.iter().zip(&recording.steps).enumerate() {
        let renames = sign_up_fields(replay, step, index);
        let is_source = || replay.file.steps.values().any(|other| other.needs.contains(&index));
        let may_log_in = second_user::has_only_credentials(recorded) && renames.is_empty();
        let is_login = may_log_in && (step.outcome.has_new_cookies || is_source());
        let writes = if replay.file.undo { changes_compared_rows(replay, step) } else { !recorded.is_read };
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
        if (may_log_in || is_own_sign_up)
            && (step.outcome.has_new_cookies || step.outcome.response.redirect().is_some())
        {
            logins.insert(index);
            logged_in.insert(recorded.user);
        } else if recorded.is_logout() {
            logged_in.remove(&recorded.user);
        }
    }
    for index in second_user::repeated_steps(&recording, &replay.file, &logins) {
        replay.file.step_mut(index).is_repeated = true;
    }
}

/// If a step creates an account, the fields that name it.
fn sign_up_fields(replay: &Replay, step: &WatchedStep, index: usize) -> Vec<String> {
    let recorded = &replay.recording.steps[index];
    if !recorded.has_password || !step.outcome.is_as_recorded {
        return Vec::new();
    }
    let mut fields = second_user::account_fields(recorded);
    if replay.file.undo {
        let inserts = step.changes.iter().filter(|it| it.before.is_none() && replay.row_reader().is_compared(it));
        let cells = Vec::from_iter(inserts.flat_map(|it| it.after.iter().flatten()).filter_map(|(_, it)| it.as_str()));
        fields.retain(|(_, value)| cells.iter().any(|cell| cell.eq_ignore_ascii_case(value)));
    } else if !recorded.is_named_like(&["regist", "signup", "join"]) {
        fields.clear();
    }
    fields.into_iter().map(|(name, _)| name).collect()
}

fn assign_partners(replay: &mut Replay, watched: &[WatchedStep]) {
    let footprint = |index: usize| {
        let mut footprint = WriteFootprint::new(&watched[index].changes, &replay.row_reader());
        footprint.is_of_page = recorded_pairs::is_page(&replay.recording.steps[index].name);
        (index, footprint)
    };
    let writes = Vec::from_iter(replay.file.writes().map(footprint));
    for ((index, _), partners) in writes.iter().zip(recorded_pairs::partners(&writes)) {
        replay.file.step_mut(*index).partners = partners;
        let tables = BTreeSet::from_iter(watched[*index].changes.iter().map(|change| change.table.clone()));
        if !replay.recording.steps[*index].is_read {
            replay.file.step_mut(*index).tables = Vec::from_iter(tables);
        }
    }
    let written = BTreeSet::from_iter(watched.iter().flat_map(|step| &step.changes).map(|change| &change.table));
    for step in replay.file.steps.values_mut() {
        step.tables.retain(|table| written.contains(table) && !replay.file.ignore.contains(table));
    }
}

fn summary(replay: &Replay, watched: &[WatchedStep]) -> ReplaySummary {
    let Replay { file, recording, .. } = replay;
    let is_write = |index: &usize| {
        let step = &recording.steps[*index];
        file.step(*index).role == StepRole::Write || (!step.is_read && step.response.status < 400)
    };
    let writes = Vec::from_iter((0..watched.len()).filter(is_write));
    let failing = Vec::from_iter(writes.iter().copied().filter(|index| file.step(*index).role == StepRole::Failing));
    let explain = |&index: &usize| {
        let WatchedStep { outcome, outside_hosts, .. } = &watched[index];
        let responses = mismatch(replay, watched, index)?;
        Some(ReplayMismatch { index, sent: &outcome.sent, responses, outside_hosts }.lines(recording))
    };
    let mut outside_hosts = BTreeMap::new();
    for (step, recorded) in watched.iter().zip(&recording.steps) {
        for host in &step.outside_hosts {
            outside_hosts.entry(host.clone()).or_insert_with(|| recorded.name.clone());
        }
    }
    ReplaySummary {
        writes: writes.len(),
        tested_writes: file.writes().count(),
        failing: failing.iter().map(|index| recording.steps[*index].name.clone()).collect(),
        first_failure: failing.first().and_then(explain).unwrap_or_default(),
        stores: if file.undo { replay.stores.descriptions() } else { Vec::new() },
        store_problems: replay.stores.problems().to_vec(),
        ignored: file.ignore.clone(),
        has_second_user: file.writes().any(|index| file.step(index).is_repeated),
        outside_hosts,
        foreign_origins: recording.foreign.iter().map(|exchange| exchange.origin.clone()).collect(),
    }
}
