//! A model of two-phase commit, after J. Gray and L. Lamport, *Consensus on Transaction Commit*
//! (2006). It has the same steps and guards as stateright's `2pc` example, and so the same states.
//! Messages are never removed from the network.

use sim::exhaust::{Model, PropertyViolation};

/// So many resource managers and one transaction manager.
pub struct TwoPhase {
    pub managers: u32,
}

/// Two bits for each resource manager, a bit for each one whose `prepared` is in the network or has
/// been received, the messages of the transaction manager, and its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TwoPhaseState {
    managers: u32,
    sent_prepared: u16,
    got_prepared: u16,
    decision: Decision,
    commit_sent: bool,
    abort_sent: bool,
}

/// Where a resource manager stands.
const WORKING: u32 = 0;
const PREPARED: u32 = 1;
const COMMITTED: u32 = 2;
const ABORTED: u32 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Decision {
    Open,
    Committed,
    Aborted,
}

#[derive(Clone, Copy, Debug)]
#[allow(dead_code, reason = "which manager takes a step is told by `Debug` alone")]
pub enum TwoPhaseStep {
    Commit,
    Abort,
    ReceivePrepared(u32),
    Prepare(u32),
    ChooseToAbort(u32),
    ReceiveCommit(u32),
    ReceiveAbort(u32),
}

impl TwoPhaseState {
    fn manager(self, index: u32) -> u32 {
        self.managers >> (2 * index) & 3
    }

    fn with(self, index: u32, state: u32) -> TwoPhaseState {
        TwoPhaseState { managers: self.managers & !(3 << (2 * index)) | state << (2 * index), ..self }
    }

    /// How many resource managers are in this state: bit by bit, all at once.
    fn count(self, state: u32, managers: u32) -> u32 {
        let differs = self.managers ^ (state * 0x5555_5555);
        let mask = ((1u64 << (2 * managers)) - 1) as u32 & 0x5555_5555;
        (!(differs | differs >> 1) & mask).count_ones()
    }
}

impl Model for TwoPhase {
    type State = TwoPhaseState;
    type Step = TwoPhaseStep;
    type Scratch = ();

    fn initial(&self) -> Vec<TwoPhaseState> {
        vec![TwoPhaseState {
            managers: 0,
            sent_prepared: 0,
            got_prepared: 0,
            decision: Decision::Open,
            commit_sent: false,
            abort_sent: false,
        }]
    }

    fn expand(&self, (): &mut (), &state: &TwoPhaseState, found: &mut Vec<(TwoPhaseStep, TwoPhaseState)>) {
        let open = state.decision == Decision::Open;
        if open && state.got_prepared.count_ones() == self.managers {
            found.push((
                TwoPhaseStep::Commit,
                TwoPhaseState { decision: Decision::Committed, commit_sent: true, ..state },
            ));
        }
        if open {
            found.push((TwoPhaseStep::Abort, TwoPhaseState { decision: Decision::Aborted, abort_sent: true, ..state }));
        }
        for index in 0..self.managers {
            let bit = 1 << index;
            if open && state.sent_prepared & bit != 0 {
                found.push((
                    TwoPhaseStep::ReceivePrepared(index),
                    TwoPhaseState { got_prepared: state.got_prepared | bit, ..state },
                ));
            }
            if state.manager(index) == WORKING {
                let prepared = TwoPhaseState { sent_prepared: state.sent_prepared | bit, ..state };
                found.push((TwoPhaseStep::Prepare(index), prepared.with(index, PREPARED)));
                found.push((TwoPhaseStep::ChooseToAbort(index), state.with(index, ABORTED)));
            }
            if state.commit_sent {
                found.push((TwoPhaseStep::ReceiveCommit(index), state.with(index, COMMITTED)));
            }
            if state.abort_sent {
                found.push((TwoPhaseStep::ReceiveAbort(index), state.with(index, ABORTED)));
            }
        }
    }

    fn fingerprint(&self, state: &TwoPhaseState) -> u64 {
        let TwoPhaseState { managers, sent_prepared, got_prepared, decision, commit_sent, abort_sent } = *state;
        let flags = decision as u64 | u64::from(commit_sent) << 2 | u64::from(abort_sent) << 3;
        base::mix(u64::from(managers) | u64::from(sent_prepared) << 32 | u64::from(got_prepared) << 48, flags)
    }

    fn check(&self, state: &TwoPhaseState) -> Option<PropertyViolation> {
        let mixed = state.count(ABORTED, self.managers) > 0 && state.count(COMMITTED, self.managers) > 0;
        mixed.then(|| PropertyViolation {
            property: "consistent".into(),
            sentence: "one aborted and one committed".into(),
        })
    }

    fn sometimes(&self) -> &[&'static str] {
        &["abort agreement", "commit agreement"]
    }

    fn marks(&self, state: &TwoPhaseState) -> u64 {
        let all = |kind| u64::from(state.count(kind, self.managers) == self.managers);
        all(ABORTED) | all(COMMITTED) << 1
    }

    fn tell(&self, _before: &TwoPhaseState, step: TwoPhaseStep, after: &TwoPhaseState) -> Vec<String> {
        vec![format!("{step:?}: {after:?}")]
    }
}
