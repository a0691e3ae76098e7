//! Learns which steps send a token that may be for one use. Their double click shows whether it is.

use std::collections::BTreeSet;

use crate::stores::RowChange;
use base::names::mentions_csrf;
use import::values::may_be_token;

use super::replay::Replay;
use super::watching::WatchedStep;
use crate::engine::file::recording::StepRole;
use crate::recording::analysis::browsers::access_token;
use crate::recording::analysis::second_user::token_source;

pub(super) fn assign(replay: &mut Replay, watched: &[WatchedStep]) {
    let steps = &replay.recording.clone().steps;
    // A mail catcher only gets reads.
    let with_writes = BTreeSet::from_iter(steps.iter().filter(|step| !step.is_read).map(|step| step.host()));
    for (index, (step, recorded)) in watched.iter().zip(steps).enumerate() {
        let learnt = replay.file.step(index);
        let acts = learnt.role == StepRole::Write || (learnt.role == StepRole::Setup && has_effect(step));
        let works = step.outcome.is_as_recorded && recorded.response.status < 400;
        // Two equal deletions mislead nobody.
        if !acts || !works || recorded.request.method == "DELETE" || recorded.is_logout() {
            continue;
        }
        let login = token_source(steps, index, &learnt.needs);
        let is_mail = |source: &usize| Some(*source) != login && !with_writes.contains(steps[*source].host());
        let is_from_mail = with_writes.contains(recorded.host()) && learnt.needs.iter().any(is_mail);
        let is_refresh = learnt.role == StepRole::Setup && !recorded.has_password && !learnt.needs.is_empty();
        let gets_token = is_refresh && !recorded.is_read && access_token(&step.outcome.response).is_some();
        replay.file.step_mut(index).is_single_use = is_from_mail || gets_token || uses_up_token(step);
    }
}

fn has_effect(step: &WatchedStep) -> bool {
    step.outcome.sent.request.method != "GET" || step.outcome.has_new_cookies || !step.activity.changes.is_empty()
}

/// Whether it changes or deletes the row or the key of a secret that it sends.
fn uses_up_token(WatchedStep { outcome, activity, .. }: &WatchedStep) -> bool {
    let request = &outcome.sent.request;
    let mut fields = [request.query_fields(), request.body_fields()].concat();
    fields.retain(|(context, _)| context.is_secret() && !context.is_password() && !mentions_csrf(&context.name));
    let is_used_up = |change: &RowChange, token: &str| {
        let has_token = change.before.iter().flatten().any(|(_, cell)| cell.as_str() == Some(token));
        has_token && change.after != change.before
    };
    fields.iter().filter(|(_, value)| may_be_token(value)).any(|(_, token)| {
        activity.changes.iter().any(|change| is_used_up(change, token))
            || activity.key_changes.iter().any(|change| change.value.is_none() && change.key.contains(token))
    })
}
