//! Tells a sign-up from a login where no rows show the new account.
//!
//! Both send a name and a password. A sign-up takes a new name and refuses one that it has had, and a login
//! does the opposite.

use std::collections::BTreeMap;

use super::replay::Replay;
use super::watching::WatchedStep;
use crate::engine::abort::{ApiResult, attempt};
use crate::engine::file::recording::{StepId, endpoint_of};
use crate::engine::judging::pages::has_same_outcome;
use crate::recording::analysis::second_user::account_fields;

/// Sends one step of each such endpoint twice more. Call it after the whole replay.
pub(super) async fn recognise(replay: &mut Replay, watched: &mut [WatchedStep]) -> ApiResult<()> {
    let recording = replay.recording.clone();
    let has_rows = watched.iter().any(|step| !step.activity.changes.is_empty());
    let users = replay.users.clone();
    let mut by_endpoint = BTreeMap::new();
    for (index, (step, recorded)) in watched.iter_mut().zip(&recording.steps).enumerate() {
        let calls_other_service = step.activity.calls.iter().any(|call| !replay.stores.services().contains(&call.to));
        let may_hide_account = step.activity.changes.is_empty() && (!has_rows || calls_other_service);
        let has_credentials = recorded.has_password && !account_fields(recorded).is_empty();
        if !may_hide_account || !has_credentials || !step.outcome.is_as_recorded {
            continue;
        }
        let endpoint = endpoint_of(&recorded.name);
        if !by_endpoint.contains_key(endpoint) {
            by_endpoint.insert(endpoint, attempt(probe(replay, step, index).await)?.unwrap_or_default());
        }
        step.is_sign_up = by_endpoint[endpoint];
    }
    replay.users = users;
    Ok(())
}

/// `None` if it takes both names, or neither.
async fn probe(replay: &mut Replay, step: &WatchedStep, index: usize) -> ApiResult<Option<bool>> {
    let takes_new_name = is_accepted(replay, step, index, &|name| unused_name(name, index)).await?;
    let takes_known_name = is_accepted(replay, step, index, &str::to_string).await?;
    Ok((takes_new_name != takes_known_name).then_some(takes_new_name))
}

/// Sends the step from a browser that is as it was before that step.
async fn is_accepted(
    replay: &mut Replay,
    step: &WatchedStep,
    index: usize,
    name: &(dyn Fn(&str) -> String + Sync),
) -> ApiResult<bool> {
    let Some(users) = step.users_before.clone() else { return Ok(false) };
    replay.users = users;
    let id = StepId::first(index);
    replay.reload_pages(id).await?;
    let fields = account_fields(&replay.recording.steps[index]);
    let mut sent = replay.fill(id);
    sent.request = sent
        .request
        .with_values(&mut |context, value| fields.iter().any(|(field, _)| *field == context.name).then(|| name(value)));
    let response = replay.exchange(&sent).await?;
    let has_new_cookies = replay.store_cookies(id, &response);
    Ok(has_same_outcome(&response, &step.outcome.response) && (has_new_cookies || !step.outcome.has_new_cookies))
}

/// Neither a user of the recording nor the probe of another step has it.
fn unused_name(name: &str, index: usize) -> String {
    let (user, domain) = name.split_at(name.find('@').unwrap_or(name.len()));
    format!("{user}z{index}{domain}")
}
