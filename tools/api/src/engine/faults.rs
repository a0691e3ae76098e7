//! Which calls of a request get which faults.

use base::Rng;

use super::LINGER;
use super::calls::{AimedFault, CallEffect, RequestCall, split_commits};
use crate::judging::model::{ONCE, SerialModel};

/// A run draws this many of the calls that may commit, and of the others. A search comes back for more.
const MAX_COMMITS: usize = 8;
const MAX_OTHER_CALLS: usize = 2;
/// More commits lose their replies, since under TLS every statement may be the commit.
const MAX_LOST_REPLIES: usize = 24;

/// The faults that calls may get.
#[derive(Clone)]
pub(crate) struct FailureModel {
    pub effects: Vec<CallEffect>,
    /// Those that may fail; `None` for all.
    pub nodes: Option<Vec<String>>,
}

impl FailureModel {
    pub const EFFECTS: [CallEffect; 3] = [CallEffect::LostReply, CallEffect::Reset, CallEffect::KillCaller];

    fn may_hit(&self, node: &str) -> bool {
        self.nodes.as_ref().is_none_or(|nodes| nodes.iter().any(|it| it == node))
    }
}

/// The model needs two runs of the request. Only the calls of both count: those of a poller seldom meet both.
pub(super) fn draw(model: &SerialModel, allowed: &FailureModel, rng: &mut Rng) -> Result<Vec<AimedFault>, String> {
    if model.runs.iter().any(|run| run.calls.is_none()) {
        return Err("calls are seen only in virtual time".into());
    }
    let seen = Vec::from_iter(model.runs_of(ONCE).map(|run| RequestCall::of_request(run, 0, LINGER)));
    let mut calls = Vec::from_iter(seen[1].iter().filter(|call| seen[0].contains(call)).cloned());
    rng.shuffle(&mut calls);
    let (commits, others) = split_commits(calls);
    let mut faults = Vec::new();
    for &effect in &allowed.effects {
        let limit = if effect == CallEffect::LostReply { MAX_LOST_REPLIES } else { MAX_COMMITS };
        let commits = commits.iter().filter(|call| call.can_meet(effect)).take(limit);
        faults.extend(commits.map(|call| AimedFault { call: call.clone(), effect }));
    }
    if allowed.effects.contains(&CallEffect::Reset) {
        let others = others.into_iter().take(MAX_OTHER_CALLS);
        faults.extend(others.map(|call| AimedFault { call, effect: CallEffect::Reset }));
    }
    faults.retain(|fault| allowed.may_hit(fault.target()));
    Ok(faults)
}
