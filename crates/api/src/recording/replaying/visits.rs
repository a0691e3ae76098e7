//! Whole visits of the two users, and repeats of one write: the ways in which the engine finds a limit.

use std::collections::BTreeMap;

use crate::stores::Mark;

use super::lockstep;
use super::replay::Replay;
use crate::engine::abort::ApiResult;
use crate::engine::file::limits::{LimitingNumber, Repeats};
use crate::engine::file::recording::{StepId, StepRole};
use crate::engine::judging::answers::ApiResponse;
use crate::engine::judging::pages::has_same_outcome;
use crate::engine::trials::LINGER;
use crate::engine::trials::limits::{Pace, Visit, VisitedStep, Visitors};
use crate::recording::analysis::browsers::LiveRequest;
use crate::recording::analysis::{polling, second_user};

const MAX_REPEATS: usize = 12;

pub(crate) struct RecordedVisits<'a> {
    pub replay: &'a mut Replay,
    pub number: &'a LimitingNumber,
    /// The index of their last step.
    pub last: usize,
}

pub(super) struct VisitLog {
    pub pace: Pace,
    /// That of each step, until it is noted.
    pub responses: BTreeMap<StepId, ApiResponse>,
    visits: [Visit; 2],
}

impl Visitors for RecordedVisits<'_> {
    async fn visit(&mut self, value: i64, pace: Pace) -> ApiResult<[Visit; 2]> {
        self.replay.change_number(Some((self.number.clone(), value)));
        self.replay.visits = Some(VisitLog { pace, responses: BTreeMap::new(), visits: Default::default() });
        let result = self.send_steps().await;
        let log = self.replay.visits.take().expect("it was just set");
        self.replay.change_number(None);
        result.map(|()| log.visits)
    }
}

impl RecordedVisits<'_> {
    /// Without a second user, the second visit is the last write once more.
    async fn send_steps(&mut self) -> ApiResult<()> {
        let replay = &mut *self.replay;
        replay.rewind(self.number.is_shared).await?;
        for index in 0..=self.last {
            if !replay.advance(index).await? {
                return Ok(());
            }
        }
        if self.number.is_shared {
            return lockstep::catch_up(replay).await;
        }
        let step = repeat(replay, self.last, None).await?;
        replay.visits.iter_mut().for_each(|log| log.visits[1] = vec![step.clone()]);
        Ok(())
    }
}

/// Call it before a step is sent. Returns the state, if the step is a write of a visit.
pub(super) async fn mark_if_noting(replay: &mut Replay, id: StepId) -> ApiResult<Option<Mark>> {
    let is_write = replay.file.step(id.index).role == StepRole::Write && !replay.recording.steps[id.index].is_read;
    if replay.visits.is_some() && is_write { replay.mark().await } else { Ok(None) }
}

/// Call it with that state, once the workers have had their time.
pub(super) async fn note(replay: &mut Replay, id: StepId, before: Option<Mark>) -> ApiResult<()> {
    if let Some(before) = before
        && let Some(response) = replay.visits.as_mut().and_then(|log| log.responses.remove(&id))
    {
        let step = visited_step(replay, id.index, response, &before).await?;
        replay.visits.iter_mut().for_each(|log| log.visits[usize::from(id.is_second_user)].push(step.clone()));
    }
    Ok(())
}

/// A form may refuse with its usual answer, and only change nothing.
async fn visited_step(
    replay: &mut Replay,
    index: usize,
    response: ApiResponse,
    before: &Mark,
) -> ApiResult<VisitedStep> {
    replay.channel.sleep(LINGER).await?;
    let changes = replay.changes(Some(before)).await?;
    let mut step = VisitedStep { index, ..VisitedStep::default() };
    step.facts.extend(polling::features(&response).into_iter().map(|feature| (None, feature)));
    for reading in replay.row_reader().observation(&changes).readings {
        for (column, value) in reading.found.iter().filter_map(|row| row.as_object()).flatten() {
            step.columns.insert((reading.view.clone(), column.clone()));
            let facts = [format!("{}: {column}", reading.view), format!("{}: {column} = {value}", reading.view)];
            step.facts.extend(facts.map(|fact| (Some(reading.view.clone()), fact)));
        }
    }
    let has_effect = !step.columns.is_empty() || replay.file.step(index).tables.is_empty();
    step.is_accepted = has_effect && has_same_outcome(&response, &replay.recording.steps[index].response);
    Ok(VisitedStep { response, ..step })
}

/// How often to send a write beforehand, so that one more fits. `None` if it works only once, or every time.
pub(crate) async fn find_repeats(replay: &mut Replay, index: usize) -> ApiResult<Option<Repeats>> {
    replay.go_to(StepId::first(index)).await?;
    let users = replay.users.clone();
    let Some(start) = replay.mark().await? else { return Ok(None) };
    let learnt = replay.file.step(index);
    let may_vary = !learnt.unique.is_empty() || !learnt.texts.is_empty();
    for are_varied in [false].into_iter().chain(may_vary.then_some(true)) {
        let successes = count_successes(replay, index, are_varied).await?;
        replay.users = users.clone();
        replay.undo(&start).await?;
        if successes != Some(1) {
            return Ok(successes.filter(|count| *count > 1).map(|count| Repeats { count: count - 1, are_varied }));
        }
    }
    Ok(None)
}

/// How often a write works, if it is then refused. A rate limit or a server error is no refusal.
async fn count_successes(replay: &mut Replay, index: usize, are_varied: bool) -> ApiResult<Option<usize>> {
    for count in 0..=MAX_REPEATS {
        let VisitedStep { is_accepted, response, .. } = repeat(replay, index, are_varied.then_some(count)).await?;
        if !is_accepted {
            return Ok((!response.is_inconclusive() && response.status < 500).then_some(count));
        }
    }
    Ok(None)
}

/// Sends a write as its user would once more. With `variation`, it has other values where those must be unique.
pub(super) async fn repeat(replay: &mut Replay, index: usize, variation: Option<usize>) -> ApiResult<VisitedStep> {
    let id = StepId::first(index);
    repeat_with(replay, id, &|replay| fill_varied(replay, id, variation)).await
}

/// Makes the request of a step anew for each try.
type Fill<'a> = &'a (dyn Fn(&mut Replay) -> LiveRequest + Sync);

pub(crate) async fn repeat_with(replay: &mut Replay, id: StepId, fill: Fill<'_>) -> ApiResult<VisitedStep> {
    replay.renew_token(id).await?;
    let step = send_filled(replay, id, fill).await?;
    if step.is_accepted || !replay.follows_page(id.index) {
        return Ok(step);
    }
    // The token of its form may be for one use.
    replay.reload_pages(id).await?;
    send_filled(replay, id, fill).await
}

async fn send_filled(replay: &mut Replay, id: StepId, fill: Fill<'_>) -> ApiResult<VisitedStep> {
    let before = replay.stores.mark().await?;
    let request = fill(replay);
    let response = replay.exchange(&request).await?;
    replay.store_cookies(id, &response);
    replay.channel.sleep(replay.file.step(id.index).lag).await?;
    visited_step(replay, id.index, response, &before).await
}

pub(super) fn fill_varied(replay: &mut Replay, id: StepId, variation: Option<usize>) -> LiveRequest {
    let mut sent = replay.fill(id);
    let Some(number) = variation else { return sent };
    let learnt = replay.file.step(id.index);
    sent.request = sent.request.with_values(&mut |context, value| {
        let is_own = learnt.unique.contains(&context.name) || learnt.texts.contains(&context.name);
        let is_invented = replay.recording.inventor_of(value) == Some(id.index);
        (is_own && is_invented).then(|| second_user::numbered(value, number))
    });
    sent
}
