//! Learns from replays which values must be fresh in each visit.
//!
//! Each round starts the system anew. It replays the visit twice, and then once for each guess.

use std::collections::BTreeSet;

use super::{RecordedVisit, VisitChanges};

const MAX_ROUNDS: usize = 12;
/// For one refused step.
const MAX_GUESSES: usize = 8;

/// The first step of a replay that did not get the recorded answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StepFailure {
    index: usize,
    reason: String,
}

impl StepFailure {
    /// `reason` names the step and its answer.
    pub fn new(index: usize, reason: String) -> StepFailure {
        StepFailure { index, reason }
    }
}

/// Why a recording gives no load. Each has what its step has got.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VisitRefusal {
    /// A step fails in the first replay.
    DoesNotReplay(String),
    /// A step works only in the first, whatever is fresh.
    WorksOnce(String),
}

/// The indices of some typed values.
type Guess = BTreeSet<usize>;

impl RecordedVisit {
    /// `replay` makes some visits in turn on a fresh system, and returns the failure of each.
    ///
    /// # Errors
    /// Those of `replay`.
    pub fn learn<E>(
        &self,
        replay: &mut impl FnMut(&[VisitChanges]) -> Result<Vec<Option<StepFailure>>, E>,
    ) -> Result<Result<VisitChanges, VisitRefusal>, E> {
        let mut known = VisitChanges::default();
        let mut identities = self.identities();
        // The step that the last round's second replay has failed at.
        let mut refused = None;
        let mut last_reason = String::new();
        for _ in 0..MAX_ROUNDS {
            let repairs = refused.map_or(Vec::new(), |step| self.repairs(step, &known));
            let guesses = Vec::from_iter(identities.iter().chain(&repairs).map(|guess| known.with(guess)));
            let failures = replay(&[&[known.clone(), known.clone()], &guesses[..]].concat())?;
            if let Some(StepFailure { index, reason }) = failures[0].clone() {
                // The sentence was only our guess, and may be a random tip.
                if self.steps[index].sentence.is_some() && known.unchecked.insert(index) {
                    continue;
                }
                return Ok(Err(VisitRefusal::DoesNotReplay(reason)));
            }
            let reached = |failure: &Option<StepFailure>| failure.as_ref().map_or(usize::MAX, |it| it.index);
            let (of_identities, of_repairs) = failures[2..].split_at(identities.len());
            let accepted = self.decide(&mut identities, of_identities.iter().map(reached));
            let repair = repairs.iter().zip(of_repairs).find(|(_, failure)| Some(reached(failure)) > refused);
            let learnt = Vec::from_iter(accepted.into_iter().chain(repair.map(|(it, end)| (it.clone(), reached(end)))));
            known = learnt.iter().fold(known, |known, (guess, _)| known.with(guess));
            match (&learnt[..], failures[1].clone()) {
                // That replay came after two others.
                ([(_, usize::MAX)], _) if identities.is_empty() => return Ok(Ok(known)),
                ([], None) => return Ok(Ok(known)),
                ([], Some(failure))
                    if refused == Some(failure.index) || self.repairs(failure.index, &known).is_empty() =>
                {
                    return Ok(Err(VisitRefusal::WorksOnce(failure.reason)));
                }
                ([], Some(failure)) => (refused, last_reason) = (Some(failure.index), failure.reason),
                _ => refused = None,
            }
        }
        Ok(Err(VisitRefusal::WorksOnce(last_reason)))
    }

    /// For each step, the accounts and random ids that it is the first to send.
    fn identities(&self) -> Vec<Guess> {
        let identities = Vec::from_iter((0..self.typed.len()).filter(|index| self.typed[*index].is_identity));
        let by_step = identities.chunk_by(|one, next| self.typed[*one].steps[0] == self.typed[*next].steps[0]);
        by_step.map(|indices| indices.iter().copied().collect()).collect()
    }

    /// Takes out the guesses whose replays have decided, and returns those that work, each with the step that it
    /// has reached. A fresh name fails at the login of an account that was there before.
    fn decide(&self, guesses: &mut Vec<Guess>, reached: impl Iterator<Item = usize>) -> Vec<(Guess, usize)> {
        let mut accepted = Vec::new();
        for (guess, reached) in std::mem::take(guesses).into_iter().zip(reached) {
            let steps = BTreeSet::from_iter(guess.iter().flat_map(|index| &self.typed[*index].steps).copied());
            if steps.last() < Some(&reached) {
                accepted.push((guess, reached));
            } else if !steps.contains(&reached) {
                guesses.push(guess);
            }
        }
        accepted
    }

    /// Each value of a refused step alone, then all of them, and then those of the steps before it.
    fn repairs(&self, step: usize, known: &VisitChanges) -> Vec<Guess> {
        let open = (0..self.typed.len()).filter(|index| !known.fresh.contains(index));
        let (own, others): (Vec<_>, Vec<_>) = open.partition(|index| self.typed[*index].steps.contains(&step));
        let earlier = others.into_iter().rev().filter(|index| self.typed[*index].steps[0] < step);
        let mut guesses = Vec::from_iter(own.iter().take(MAX_GUESSES - 1).map(|index| Guess::from([*index])));
        guesses.extend((own.len() > 1).then(|| Guess::from_iter(own)));
        guesses.extend(earlier.map(|index| Guess::from([index])));
        guesses.truncate(MAX_GUESSES);
        guesses
    }
}

impl VisitChanges {
    fn with(&self, guess: &Guess) -> VisitChanges {
        VisitChanges { fresh: &self.fresh | guess, unchecked: self.unchecked.clone() }
    }
}
