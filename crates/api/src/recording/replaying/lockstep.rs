//! The second user, who goes through the steps right behind the first.

use std::collections::BTreeMap;

use crate::stores::Mark;

use super::ownership::inserted_rows;
use super::replay::{Replay, StepOutcome};
use super::visits;
use crate::engine::abort::ApiResult;
use crate::engine::file::recording::{LearntStep, RecordingFile, StepId, StepRole};
use crate::engine::trials::limits::Pace;
use crate::recording::analysis::browsers::Browsers;
use crate::recording::analysis::request::RecordedRequest;
use crate::recording::analysis::second_user::{self, OwnValue};
use crate::recording::analysis::source::Recording;

/// After a refusal, it tries its own value in so many fields one by one, and then in all.
const MAX_SINGLE_TRIES: usize = 4;

/// Rows by their tables and keys.
type RowKeys = Vec<(String, String)>;

#[derive(Clone)]
pub(super) struct SecondUser {
    pub browsers: Browsers,
    /// The steps that only the first user has sent so far, each with its new rows.
    pending: Vec<(usize, RowKeys)>,
    /// For a row of the first user, the key of the row that the same step has inserted for the second.
    twins: BTreeMap<(String, String), String>,
    /// The writes that it was refused after the first user had sent them.
    refused_writes: Vec<usize>,
    /// The pages that it could not read after that, and that would show the rows of such a write.
    missing_pages: Vec<usize>,
}

impl SecondUser {
    pub fn new(recording: &Recording, file: &RecordingFile) -> SecondUser {
        let mut browsers = Browsers::new(recording);
        second_user::own_values(recording, file).iter().for_each(|value| browsers.values.set_typed(value));
        browsers.values.fixed_places.clone_from(&file.fixed_places);
        SecondUser {
            browsers,
            pending: Vec::new(),
            twins: BTreeMap::new(),
            refused_writes: Vec::new(),
            missing_pages: Vec::new(),
        }
    }

    /// Replaces the keys of the first user's rows that no response has replaced.
    pub fn with_own_rows(&self, request: RecordedRequest, step: &LearntStep) -> RecordedRequest {
        if step.row_ids.is_empty() {
            return request;
        }
        request.with_values(&mut |context, key| {
            let [_, table] = step.row_ids.iter().find(|[field, _]| *field == context.name)?;
            self.twins.get(&(table.clone(), key.into())).cloned()
        })
    }

    /// Whether a step builds on a write that it was refused, as a cancellation does on the order of the last
    /// item. If that write is refused even when the second user comes first, its own test is blocked.
    pub fn follows_refused_write(&self, step: &LearntStep, file: &RecordingFile) -> bool {
        let shares_table = |other: usize| file.step(other).tables.iter().any(|it| step.tables.contains(it));
        self.refused_writes.iter().any(|refused| step.needs.contains(refused) || shares_table(*refused))
            || self.missing_pages.iter().any(|page| step.needs.contains(page))
    }

    fn add_twins(&mut self, of_first: RowKeys, mut own: RowKeys) {
        for row in of_first {
            if let Some(index) = own.iter().position(|(table, _)| *table == row.0) {
                self.twins.insert(row, own.remove(index).1);
            }
        }
    }
}

/// Call it before a step is sent. Returns the state, if later steps need the keys of its new rows.
pub(super) async fn mark_if_creating(replay: &mut Replay, index: usize) -> ApiResult<Option<Mark>> {
    let step = replay.file.step(index);
    if replay.users.second.is_none() || !step.is_sent_twice() || step.role != StepRole::Write {
        return Ok(None);
    }
    let mut later_ids = replay.file.steps.range(index + 1..).flat_map(|(_, later)| &later.row_ids);
    if later_ids.any(|[_, table]| step.tables.contains(table)) { replay.mark().await } else { Ok(None) }
}

/// Call it once the first user has sent a step, with the mark from before that.
pub(super) async fn follow(replay: &mut Replay, index: usize, mark: Option<Mark>) -> ApiResult<()> {
    if replay.users.second.is_none() {
        return Ok(());
    }
    if replay.file.step(index).is_sent_twice() {
        let rows = new_rows(replay, mark).await?;
        second(replay).pending.push((index, rows));
    }
    if replay.visits.as_ref().is_some_and(|log| log.pace == Pace::InTurn) {
        return Ok(());
    }
    // The first user may be about to read the latest mail, which must be its own.
    let steps = &replay.recording.steps;
    let first_pending = replay.users.second.iter().flat_map(|it| it.pending.first()).next().map_or(index, |it| it.0);
    let mut next_reads = steps[index + 1..].iter().take_while(|step| step.is_read);
    if next_reads.any(|step| step.host() != steps[first_pending].host()) { Ok(()) } else { catch_up(replay).await }
}

/// Sends the steps by which the second user is behind.
pub(super) async fn catch_up(replay: &mut Replay) -> ApiResult<()> {
    let pending = replay.users.second.as_mut().map(|second| std::mem::take(&mut second.pending));
    for (index, rows_of_first) in pending.into_iter().flatten() {
        let mark = mark_if_creating(replay, index).await?;
        let step = replay.file.step(index).clone();
        let is_read = replay.recording.steps[index].is_read;
        if is_read {
            replay.pause_before(index).await?;
        }
        let before_visit = visits::mark_if_noting(replay, StepId::second(index)).await?;
        let works =
            send(replay, index, step.is_for_second_user).await? || (!is_read && try_otherwise(replay, index).await?);
        if !works && step.is_repeated && step.role == StepRole::Write && !is_read {
            second(replay).refused_writes.push(index);
        }
        if !works && is_read && replay.follows_refused_write(index) {
            second(replay).missing_pages.push(index);
        }
        replay.channel.sleep(step.lag).await?;
        visits::note(replay, StepId::second(index), before_visit).await?;
        let rows = new_rows(replay, mark).await?;
        second(replay).add_twins(rows_of_first, rows);
    }
    Ok(())
}

/// After a refusal. Returns whether the step has worked.
async fn try_otherwise(replay: &mut Replay, index: usize) -> ApiResult<bool> {
    let step = replay.file.step(index).clone();
    if step.role == StepRole::Failing {
        return Ok(false);
    }
    let texts = second_user::invented_values(&replay.recording, index, &step.texts);
    let all_at_once = (texts.len() > 1).then_some(&texts[..]);
    for values in texts.chunks(1).take(MAX_SINGLE_TRIES).chain(all_at_once) {
        if try_own_values(replay, index, values).await? {
            return Ok(true);
        }
    }
    if step.is_for_second_user {
        // The token of its form may be for one use.
        replay.reload_pages(StepId::first(index)).await?;
        return send(replay, index, true).await;
    }
    if !replay.recording.steps[index].has_password {
        return Ok(false);
    }
    // The first user may have used up an invitation, or the form has come while the browser was another's.
    for &source in &step.needs {
        if !replay.file.step(source).is_sent_twice() && replay.file.step(source).role == StepRole::Write {
            send(replay, source, true).await?;
        }
    }
    replay.reload_pages(StepId::second(index)).await?;
    let works = send(replay, index, false).await?;
    if works || step.renames.is_empty() {
        return Ok(works);
    }
    // It takes an administrator to create the account.
    replay.reload_pages(StepId::first(index)).await?;
    send(replay, index, true).await
}

/// Keeps the values if the step works with them.
async fn try_own_values(replay: &mut Replay, index: usize, values: &[OwnValue]) -> ApiResult<bool> {
    let before = second(replay).browsers.values.clone();
    values.iter().for_each(|value| second(replay).browsers.values.set_typed(value));
    let works = send(replay, index, replay.file.step(index).is_for_second_user).await?;
    if !works {
        second(replay).browsers.values = before;
    }
    Ok(works)
}

/// Sends a step with the second user's values, and returns whether it has worked.
async fn send(replay: &mut Replay, index: usize, from_first_browser: bool) -> ApiResult<bool> {
    Ok(send_for_second_user(replay, index, from_first_browser).await?.is_as_recorded)
}

pub(super) async fn send_for_second_user(
    replay: &mut Replay,
    index: usize,
    from_first_browser: bool,
) -> ApiResult<StepOutcome> {
    let swap_browsers = |replay: &mut Replay| {
        if let Some(second) = &mut replay.users.second
            && from_first_browser
        {
            second.browsers.swap_session(&mut replay.users.first, replay.recording.steps[index].user);
        }
    };
    swap_browsers(replay);
    let outcome = replay.send_in_order(StepId::second(index)).await;
    swap_browsers(replay);
    outcome
}

async fn new_rows(replay: &mut Replay, since: Option<Mark>) -> ApiResult<RowKeys> {
    let changes = replay.changes(since.as_ref()).await?;
    Ok(inserted_rows(&changes).map(|(table, row)| (table.clone(), replay.row_reader().key(table, row))).collect())
}

fn second(replay: &mut Replay) -> &mut SecondUser {
    replay.users.second.as_mut().expect("this replay has a second user")
}
