//! The online exact search for objects with a small state. It tracks every possible state, and
//! which open operations have taken effect in it (just-in-time linearization; Lowe, 2017).
//!
//! Operations take effect as late as possible, and dominated configurations are dropped. Operations
//! with unknown outcome stay open forever. A history that needs more than [`MAX_CONFIGURATIONS`] is
//! undecided.

use super::object::StopReason;

/// An object with a small state.
pub(super) trait SmallModel {
    type State: Clone + PartialEq;
    type Call: Clone;

    /// The state after an operation takes effect at rank `now`, whatever its result; `None` if it
    /// is impossible.
    fn step(&self, state: &Self::State, call: &Self::Call, now: u64) -> Option<Self::State>;

    /// Whether one state allows all that the other allows.
    fn covers(&self, one: &Self::State, other: &Self::State) -> bool;
}

/// All configurations that the object may be in.
#[derive(Debug)]
pub(super) struct Frontier<M: SmallModel> {
    model: M,
    configurations: Vec<Configuration<M::State>>,
    /// The open operations, by slot.
    calls: Vec<Option<M::Call>>,
    /// Slots whose operations will never complete.
    unknown: u64,
}

#[derive(Clone, Debug)]
struct Configuration<S> {
    state: S,
    /// The slots of the open operations that have taken effect.
    applied: u64,
}

const MAX_CONFIGURATIONS: usize = 2048;
/// The maximum number of open operations: the bits of a word.
const SLOTS: usize = 64;

impl<M: SmallModel> Frontier<M> {
    pub(super) fn new(model: M, state: M::State) -> Frontier<M> {
        let configurations = vec![Configuration { state, applied: 0 }];
        Frontier { model, configurations, calls: Vec::new(), unknown: 0 }
    }

    /// An operation is invoked. Returns its slot.
    pub(super) fn begin(&mut self, call: M::Call) -> Result<usize, StopReason> {
        let slot = self.calls.iter().position(Option::is_none).unwrap_or(self.calls.len());
        if slot == SLOTS {
            return Err(StopReason::Undecided(format!("more than {SLOTS} operations are under way or unknown")));
        }
        if slot == self.calls.len() {
            self.calls.push(None);
        }
        self.calls[slot] = Some(call);
        Ok(slot)
    }

    /// Completes an operation; `apply_result` gives the next state if the result fits. False: a
    /// violation.
    pub(super) fn complete(
        &mut self,
        slot: usize,
        now: u64,
        apply_result: impl Fn(&M::State) -> Option<M::State>,
    ) -> Result<bool, StopReason> {
        let bit = 1 << slot;
        self.expand_until(now, |configuration| configuration.applied & bit != 0)?;
        self.configurations.retain_mut(|configuration| {
            let Some(state) = apply_result(&configuration.state) else { return false };
            configuration.state = state;
            configuration.applied &= !bit;
            true
        });
        self.calls[slot] = None;
        self.prune();
        Ok(!self.configurations.is_empty())
    }

    /// Applies a read, keeping the states that it `accepts`. False: a violation.
    pub(super) fn observe(&mut self, now: u64, accepts: impl Fn(&M::State) -> bool) -> Result<bool, StopReason> {
        self.expand_until(now, |configuration| accepts(&configuration.state))?;
        self.prune();
        Ok(!self.configurations.is_empty())
    }

    /// The operation failed. False: it must have taken effect, which is a violation.
    pub(super) fn fail(&mut self, slot: usize) -> bool {
        self.configurations.retain(|configuration| configuration.applied & (1 << slot) == 0);
        self.calls[slot] = None;
        !self.configurations.is_empty()
    }

    /// The operation's outcome is unknown.
    pub(super) fn give_up(&mut self, slot: usize) {
        self.unknown |= 1 << slot;
    }

    /// Whether no operation is open and the object is in this state.
    pub(super) fn is_idle_in(&self, state: &M::State) -> bool {
        let is_only = |one: &[Configuration<M::State>]| one.len() == 1 && self.model.covers(state, &one[0].state);
        self.calls.iter().all(Option::is_none) && is_only(&self.configurations)
    }

    /// The open operations, including those with unknown outcome that may still take effect.
    pub(super) fn calls(&self) -> impl Iterator<Item = &M::Call> {
        self.calls.iter().flatten()
    }

    pub(super) fn entries(&self) -> usize {
        self.configurations.len() + self.calls.len()
    }

    /// Applies open operations in every order, and keeps the configurations that meet `is_goal`.
    fn expand_until(&mut self, now: u64, is_goal: impl Fn(&Configuration<M::State>) -> bool) -> Result<(), StopReason> {
        let mut pending = std::mem::take(&mut self.configurations);
        let mut visited: Vec<Configuration<M::State>> = Vec::new();
        while let Some(configuration) = pending.pop() {
            if is_goal(&configuration) {
                self.keep(configuration);
                continue;
            }
            if visited.iter().any(|existing| self.dominates(existing, &configuration)) {
                continue;
            }
            for (slot, call) in self.calls.iter().enumerate() {
                let bit = 1 << slot;
                let Some(call) = call.as_ref().filter(|_| configuration.applied & bit == 0) else { continue };
                let Some(state) = self.model.step(&configuration.state, call, now) else { continue };
                let next = Configuration { state, applied: configuration.applied | bit };
                if !pending.iter().any(|existing| self.dominates(existing, &next)) {
                    pending.push(next);
                }
            }
            visited.push(configuration);
            if pending.len() + visited.len() + self.configurations.len() > MAX_CONFIGURATIONS {
                let reason = "too many operations under way or unknown can have happened";
                return Err(StopReason::Undecided(reason.to_string()));
            }
        }
        Ok(())
    }

    fn keep(&mut self, configuration: Configuration<M::State>) {
        if !self.configurations.iter().any(|existing| self.dominates(existing, &configuration)) {
            self.configurations.push(configuration);
        }
    }

    /// Whether `one` dominates `other`: its state covers the other's, and the operations that only
    /// the other has used will never complete.
    fn dominates(&self, one: &Configuration<M::State>, other: &Configuration<M::State>) -> bool {
        let only_other = other.applied & !one.applied;
        one.applied & !other.applied == 0
            && only_other & !self.unknown == 0
            && self.model.covers(&one.state, &other.state)
    }

    /// Drops dominated configurations, and unknown operations that took effect in all of them.
    fn prune(&mut self) {
        for configuration in std::mem::take(&mut self.configurations) {
            if self.configurations.iter().any(|existing| self.dominates(existing, &configuration)) {
                continue;
            }
            let mut kept = std::mem::take(&mut self.configurations);
            kept.retain(|existing| !self.dominates(&configuration, existing));
            kept.push(configuration);
            self.configurations = kept;
        }
        let used = self.configurations.iter().fold(self.unknown, |used, configuration| used & configuration.applied);
        if used != 0 && !self.configurations.is_empty() {
            self.configurations.iter_mut().for_each(|configuration| configuration.applied &= !used);
            self.unknown &= !used;
            (0..self.calls.len()).filter(|slot| used >> slot & 1 == 1).for_each(|slot| self.calls[slot] = None);
        }
    }
}
