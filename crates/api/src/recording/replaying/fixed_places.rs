//! Learns where a request has a typed value only by chance.
//!
//! The recording cannot tell whether `/seller/offers` is a route or belongs to the account `seller`. So the second user
//! sends such a step with its own name, and if that is refused, with the recorded text.

use std::collections::{BTreeMap, BTreeSet};

use import::values::Reference;

use super::lockstep::send_for_second_user;
use super::replay::{Replay, StepOutcome};
use crate::engine::abort::{ApiResult, attempt};
use crate::engine::file::recording::{StepId, StepRole};
use crate::recording::analysis::second_user::own_values;

/// Each costs a replay up to its step.
const MAX_PROBED_STEPS: usize = 8;

pub(super) async fn learn(replay: &mut Replay) -> ApiResult<()> {
    replay.file.fixed_places.clear();
    for (index, places) in doubtful_steps(replay).into_iter().take(MAX_PROBED_STEPS) {
        let Some(renamed) = probe(replay, index).await?.filter(|it| !it.is_as_recorded) else { continue };
        let known = replay.file.fixed_places.len();
        replay.file.fixed_places.extend(places);
        // The recorded route may exist, and still refuse the second user.
        let finds_route = |it: &StepOutcome| {
            matches!(renamed.response.status, 404 | 405) && !matches!(it.response.status, 401 | 403..=405)
        };
        if !probe(replay, index).await?.is_some_and(|it| it.is_as_recorded || finds_route(&it)) {
            replay.file.fixed_places.truncate(known);
        }
    }
    Ok(())
}

/// The first step that has each doubtful place, with the places that it is the first to have.
fn doubtful_steps(Replay { recording, file, .. }: &Replay) -> Vec<(usize, Vec<[String; 2]>)> {
    let values =
        BTreeMap::from_iter(own_values(recording, file).into_iter().map(|it| (it.typed.text.clone(), it.typed)));
    let mut seen = BTreeSet::new();
    let mut steps = Vec::new();
    for (&index, step) in file.steps.iter().filter(|_| !values.is_empty()) {
        if !step.is_sent_twice() || step.role == StepRole::Failing {
            continue;
        }
        let mut request = recording.steps[index].request.clone();
        // No application refuses a request for the path of this header.
        request.headers.retain(|(name, _)| !name.eq_ignore_ascii_case("referer"));
        let doubtful = request.values().into_iter().filter_map(|(context, text)| {
            let typed = values.get(&text).filter(|it| it.reference_at(&context) == Reference::Doubtful)?;
            Some([typed.field.clone(), context.name])
        });
        let places = Vec::from_iter(doubtful.filter(|place| seen.insert(place.clone())));
        steps.extend((!places.is_empty()).then_some((index, places)));
    }
    steps
}

/// Sends a step as the second user. `None` if that user does not get so far.
async fn probe(replay: &mut Replay, index: usize) -> ApiResult<Option<StepOutcome>> {
    give_up_state(replay);
    if attempt(replay.go_to(StepId::second(index)).await)?.is_err() || replay.follows_refused_write(index) {
        give_up_state(replay);
        return Ok(None);
    }
    let from_first_browser = replay.file.step(index).is_for_second_user;
    let outcome = attempt(send_for_second_user(replay, index, from_first_browser).await)?;
    give_up_state(replay);
    Ok(outcome.ok())
}

fn give_up_state(replay: &mut Replay) {
    if replay.file.undo {
        replay.go_back();
    } else {
        replay.forget_position();
    }
}
