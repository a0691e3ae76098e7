//! The whole check: the model on each key, the rules, and the evidence that `valid` needs.

use std::cell::RefCell;

use check_search::Interner;
use check_types::Options;

use crate::counterexample;
use crate::linearizability::{KeyOutcome, KeySearch, SearchHints};
use crate::named_history::{NamedHistory, NamedOperation};
use crate::protocol::{Description, FaultInterval, ModelAnswer, ModelError, ModelProgram};
use crate::remote_model::{RemoteModel, Undecided};
use crate::rules::RuleInput;
use crate::verdict::{CustomVerdict, Violation};

/// Each key may fetch this many steps for each of its operations. An easy key needs two or three.
const STEPS_PER_OPERATION: usize = 100;
/// Beyond that, hard keys share this many, which take a model in Python about a minute. A hard key
/// is often an invalid one, so it is worth the wait.
const SPARE_STEPS: usize = 500_000;
const STEPS_TO_EXPLAIN: usize = 10_000;
/// How many steps are repeated, to find a model that is not deterministic.
const REPEATS_IF_VALID: usize = 20;
const REPEATS_IF_INVALID: usize = 200;
/// The check of the model ends after so many keys with a wrong answer.
const MAX_INVALID_KEYS: usize = 3;

/// What is known beside the history.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct CheckScope {
    /// The faults that have taken effect; `None` if they are not known.
    pub faults: Option<Vec<FaultInterval>>,
    /// Whether final reads are missing, so that rules about the end cannot be decided.
    pub lacks_end: bool,
    /// The budget of the search. With `own_run`, each declared operation must have been tested.
    pub options: Options,
}

/// Checks a history with the model and the rules of a program.
pub fn check(history: &NamedHistory, program: &mut dyn ModelProgram, scope: &CheckScope) -> CustomVerdict {
    let description = match Description::fetch(program) {
        Ok(description) => description,
        Err(mistake) => return CustomVerdict::from_mistake(mistake.within("the model does not start")),
    };
    let mut checker = CustomChecker {
        history,
        program,
        scope,
        hints: RefCell::default(),
        spare_steps: SPARE_STEPS,
        verdict: CustomVerdict::default(),
    };
    if !history.has_real_time {
        checker.verdict.undecided.push("the history records no times, so it does not show what overlapped".into());
        return checker.verdict;
    }
    if let Err(mistake) = checker.check_model(&description) {
        // What such a model has found before is in doubt too.
        checker.verdict = CustomVerdict::from_mistake(mistake);
    }
    checker.check_rules(&description);
    checker.verdict.undecided.extend(missing_evidence(history, &description, scope));
    checker.verdict
}

/// Whether a rule that must hold in the end does not hold yet.
pub fn misses_eventual_rules(history: &NamedHistory, program: &mut dyn ModelProgram, scope: &CheckScope) -> bool {
    let rules = Description::fetch(program).unwrap_or_default().rules;
    let input = RuleInput::new(history, scope.faults.as_deref());
    rules.iter().any(|rule| rule.eventually && matches!(input.apply(&rule.name, program), Ok(Some(_))))
}

struct CustomChecker<'a> {
    history: &'a NamedHistory,
    program: &'a mut dyn ModelProgram,
    scope: &'a CheckScope,
    hints: RefCell<SearchHints>,
    spare_steps: usize,
    verdict: CustomVerdict,
}

impl CustomChecker<'_> {
    fn check_model(&mut self, description: &Description) -> Result<(), ModelError> {
        let mut invalid_keys = 0;
        for operations in by_key(self.history, description) {
            match self.check_key(&operations) {
                Ok(None) => {}
                Ok(Some(violation)) => {
                    invalid_keys += 1;
                    if self.verdict.violations.iter().all(|known| known.location != violation.location) {
                        self.verdict.violations.push(violation);
                    }
                }
                Err(Undecided::Mistake(mistake)) => return Err(mistake),
                Err(Undecided::TooManyStates) => self.verdict.undecided = vec![too_many_states(&operations)],
                Err(Undecided::Stopped(reason)) => {
                    self.verdict.undecided.push(reason.into());
                    break;
                }
            }
            if invalid_keys == MAX_INVALID_KEYS {
                break;
            }
        }
        Ok(())
    }

    fn check_key(&mut self, operations: &[&NamedOperation]) -> Result<Option<Violation>, Undecided> {
        let max_steps = self.spare_steps + STEPS_PER_OPERATION * operations.len();
        let model = RemoteModel::new(self.program, operations, &self.history.echoing, max_steps)?;
        let search = KeySearch::new(operations, model, &self.hints, (&self.scope.options).into());
        let intervals = search.intervals();
        let outcome = search.decide_key(&intervals);
        let steps_left = std::mem::replace(&mut search.model.borrow_mut().steps_left, STEPS_TO_EXPLAIN);
        self.spare_steps = SPARE_STEPS.min(steps_left);
        match outcome {
            Ok(KeyOutcome::Contradiction(wrong)) => {
                search.model.borrow_mut().check_determinism(REPEATS_IF_INVALID)?;
                Ok(Some(counterexample::explain(&search, &intervals, wrong)))
            }
            Ok(KeyOutcome::Order(_)) | Err(Undecided::TooManyStates) => {
                search.model.borrow_mut().check_determinism(REPEATS_IF_VALID)?;
                outcome.map(|_| None)
            }
            Err(undecided) => Err(undecided),
        }
    }

    fn check_rules(&mut self, description: &Description) {
        let input = std::cell::LazyCell::new(|| RuleInput::new(self.history, self.scope.faults.as_deref()));
        for rule in &description.rules {
            if rule.eventually && self.scope.lacks_end {
                self.verdict.undecided.push(format!("the rule `{}` needs all final reads", rule.name));
                continue;
            }
            match input.apply(&rule.name, self.program) {
                Ok(violation) => self.verdict.violations.extend(violation),
                Err(mistake) => self.verdict.mistake = self.verdict.mistake.take().or(Some(mistake)),
            }
        }
    }
}

/// The operations that the model must explain, with the keys in the order of their first use.
fn by_key<'h>(history: &'h NamedHistory, description: &Description) -> Vec<Vec<&'h NamedOperation>> {
    let mut ids = Interner::default();
    let mut keys = Vec::new();
    let may_have_happened = history.operations.iter().filter(|it| it.answer.is_some() || it.is_unknown);
    for operation in may_have_happened.filter(|operation| description.is_modeled(&operation.name)) {
        let id = ids.intern(&operation.key) as usize;
        keys.resize_with(ids.all.len(), Vec::new);
        keys[id].push(operation);
    }
    keys
}

fn too_many_states(operations: &[&NamedOperation]) -> String {
    format!(
        "the model has too many states{}, which has {} operations, {} of them with an unknown outcome; use fewer \
         clients or operations for each key, or keep less in the state",
        operations[0].on_key(),
        operations.len(),
        operations.iter().filter(|operation| operation.is_unknown).count()
    )
}

/// Why a history without violations proves too little.
fn missing_evidence(history: &NamedHistory, description: &Description, scope: &CheckScope) -> Option<String> {
    if !scope.options.own_run {
        let has_answers = history.operations.iter().any(|operation| operation.answer.is_some());
        return (!has_answers).then(|| "no operation was answered".into());
    }
    description.operations.iter().filter(|declared| declared.weight != Some(0)).find_map(|declared| {
        let name = &declared.name;
        // Only a model shows that a refusal was justified.
        let is_evidence = |answer: &ModelAnswer| *answer != ModelAnswer::REFUSED || description.is_modeled(name);
        let mut sent = history.operations.iter().filter(|operation| operation.name == *name);
        if sent.clone().any(|operation| operation.answer.as_ref().is_some_and(is_evidence)) {
            return None;
        }
        Some(match sent.next() {
            Some(first) if first.answer.is_some() => format!("`{name}` was always refused"),
            Some(first) => format!("no `{name}` was ever ok: {}", first.error),
            None => format!("`{name}` was never sent: the load is too short, or no earlier result was there for it"),
        })
    })
}
