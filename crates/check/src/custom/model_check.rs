//! Applies the model to each key, within a budget of steps.
//!
//! One invalid key decides the verdict, and it is often cheap while others are not. So the keys take
//! turns. A key that has used up its turn waits for the others, and then gets a longer one. It starts
//! from the beginning, because the model's program keeps the states of only one key.

use std::cell::RefCell;
use std::collections::VecDeque;

use crate::search::Interner;
use history::verdicts::Options;

use crate::custom::counterexample;
use crate::custom::echoes::Echoes;
use crate::custom::linearizability::{KeyOutcome, KeySearch, SearchHints};
use crate::custom::named_history::{NamedHistory, NamedOperation};
use crate::custom::protocol::{Description, ModelError, ModelProgram};
use crate::custom::remote_model::{ModelContext, RemoteModel, Undecided};
use crate::custom::verdict::Violation;

/// Each key may fetch this many steps for each of its operations. An easy key needs two or three.
const STEPS_PER_OPERATION: usize = 100;
/// Beyond that, hard keys share this many, which take a model in Python about a minute. A hard key
/// is often an invalid one, so it is worth the wait.
const SPARE_STEPS: usize = 500_000;
/// The steps of a key's first turn, for each of its operations.
const FIRST_TURN: usize = 40;
/// Each turn is so many times as long as the one before, so that little of the work is done twice.
const TURN_GROWTH: usize = 8;
const STEPS_TO_EXPLAIN: usize = 10_000;
/// Enough for a history of some thousand operations that fits one object.
const STEPS_FOR_ONE_OBJECT: usize = 20_000;
/// How many steps are repeated, to find a model that is not deterministic.
const REPEATS_IF_VALID: usize = 20;
const REPEATS_IF_INVALID: usize = 200;
/// The check ends after so many keys with a wrong answer.
const MAX_INVALID_KEYS: usize = 3;

pub(crate) struct ModelCheck<'a> {
    history: &'a NamedHistory,
    description: &'a Description,
    options: &'a Options,
    context: ModelContext,
    hints: RefCell<SearchHints>,
}

/// What the model says. The operations are valid if it is empty.
#[derive(Default)]
pub(crate) struct ModelFindings {
    pub violations: Vec<Violation>,
    pub undecided: Option<String>,
}

/// A key that waits for its turn.
struct KeyTurn<'h> {
    operations: Vec<&'h NamedOperation>,
    steps_per_operation: usize,
}

enum TurnOutcome {
    Valid,
    Invalid(Violation),
    OutOfSteps,
    /// The search has reached a limit of its own, so more steps would not help.
    TooHard,
    Stopped(&'static str),
}

impl<'a> ModelCheck<'a> {
    pub fn new(history: &'a NamedHistory, description: &'a Description, options: &'a Options) -> ModelCheck<'a> {
        let echoes = RefCell::new(Echoes::from_names(&history.echoing));
        let context = ModelContext { takes_typed: description.typed, echoes, limit: options.limit.clone() };
        ModelCheck { history, description, options, context, hints: RefCell::default() }
    }

    /// Checks all operations but those with these names.
    pub fn run(&self, program: &mut dyn ModelProgram, left_out: &[String]) -> Result<ModelFindings, ModelError> {
        loop {
            let operations = self.operations().filter(|operation| !left_out.contains(&operation.name));
            let mut findings = self.take_turns(program, by_key(operations))?;
            // An excuse only ever allows more, so a violation stands.
            if !findings.violations.is_empty() {
                return Ok(findings);
            }
            let mut echoes = self.context.echoes.borrow_mut();
            if !echoes.withdraw_wrong_excuses() {
                findings.undecided = findings.undecided.or_else(|| echoes.unproven_excuse(self.description));
                return Ok(findings);
            }
        }
    }

    /// Whether a short search explains the history as that of a single key.
    pub fn fits_one_object(&self, program: &mut dyn ModelProgram) -> bool {
        let operations = Vec::from_iter(self.operations());
        let Ok(model) = RemoteModel::new(program, &operations, &self.context, STEPS_FOR_ONE_OBJECT) else {
            return false;
        };
        let search = KeySearch::new(&operations, model, &self.hints, self.options.into());
        matches!(search.guess_order(&search.intervals(), STEPS_FOR_ONE_OBJECT / 2), Ok(Some(_)))
    }

    /// The operations that the model must explain.
    fn operations(&self) -> impl Iterator<Item = &'a NamedOperation> {
        let may_have_happened = self.history.operations.iter().filter(|it| it.answer.is_some() || it.is_unknown);
        may_have_happened.filter(|operation| self.description.is_modeled(&operation.name))
    }

    fn take_turns(
        &self,
        program: &mut dyn ModelProgram,
        mut waiting: VecDeque<KeyTurn<'a>>,
    ) -> Result<ModelFindings, ModelError> {
        let mut findings = ModelFindings::default();
        let mut invalid_keys = 0;
        let mut budget = StepBudget::new(waiting.iter().map(|turn| turn.operations.len()).sum());
        while let Some(turn) = waiting.pop_front() {
            if invalid_keys == MAX_INVALID_KEYS || (invalid_keys > 0 && turn.steps_per_operation > FIRST_TURN) {
                break;
            }
            self.options.limit.progress((budget.total - budget.left) as u64, budget.total as u64);
            let is_last = waiting.is_empty() && invalid_keys == 0;
            let max_steps = if is_last { budget.left } else { turn.steps().min(budget.left) };
            let (outcome, steps) = self.take_turn(program, &turn, max_steps)?;
            budget.left -= steps;
            match outcome {
                TurnOutcome::Valid => {}
                TurnOutcome::Invalid(violation) => {
                    invalid_keys += 1;
                    if findings.violations.iter().all(|known| known.location != violation.location) {
                        findings.violations.push(violation);
                    }
                }
                // Further violations are worth a look only while keys are easy.
                TurnOutcome::OutOfSteps if invalid_keys > 0 => break,
                TurnOutcome::OutOfSteps if budget.left > 0 => {
                    waiting.push_back(KeyTurn { steps_per_operation: turn.steps_per_operation * TURN_GROWTH, ..turn });
                    continue;
                }
                TurnOutcome::OutOfSteps | TurnOutcome::TooHard => {
                    findings.undecided.get_or_insert_with(|| too_many_states(&turn.operations));
                }
                TurnOutcome::Stopped(reason) => {
                    findings.undecided = Some(reason.into());
                    break;
                }
            }
            budget.finish_key(turn.operations.len());
        }
        Ok(findings)
    }

    /// Also returns how many steps the search has fetched.
    fn take_turn(
        &self,
        program: &mut dyn ModelProgram,
        turn: &KeyTurn<'_>,
        max_steps: usize,
    ) -> Result<(TurnOutcome, usize), ModelError> {
        let model = RemoteModel::new(program, &turn.operations, &self.context, max_steps)?;
        let search = KeySearch::new(&turn.operations, model, &self.hints, self.options.into());
        let intervals = search.intervals();
        let found = search.decide_key(&intervals, turn.steps() / 2);
        let steps_left = std::mem::replace(&mut search.model.borrow_mut().steps_left, STEPS_TO_EXPLAIN);
        let steps = max_steps - steps_left;
        let outcome = match found {
            Ok(KeyOutcome::Contradiction(wrong)) => {
                search.model.borrow_mut().check_determinism(REPEATS_IF_INVALID)?;
                return Ok((TurnOutcome::Invalid(counterexample::explain(&search, &intervals, wrong)), steps));
            }
            Ok(KeyOutcome::Order(_)) => TurnOutcome::Valid,
            Err(Undecided::TooManyStates) if steps_left == 0 => TurnOutcome::OutOfSteps,
            Err(Undecided::TooManyStates) => TurnOutcome::TooHard,
            Err(Undecided::Stopped(reason)) => return Ok((TurnOutcome::Stopped(reason), steps)),
            Err(Undecided::Mistake(mistake)) => return Err(mistake),
        };
        search.model.borrow_mut().check_determinism(REPEATS_IF_VALID)?;
        Ok((outcome, steps))
    }
}

impl KeyTurn<'_> {
    fn steps(&self) -> usize {
        self.steps_per_operation * self.operations.len()
    }
}

/// The steps of all keys together.
struct StepBudget {
    total: usize,
    /// Invariant: left <= SPARE_STEPS + STEPS_PER_OPERATION * open_operations.
    left: usize,
    /// The operations of the keys that are not finished.
    open_operations: usize,
}

impl StepBudget {
    fn new(operations: usize) -> StepBudget {
        let total = SPARE_STEPS + STEPS_PER_OPERATION * operations;
        StepBudget { total, left: total, open_operations: operations }
    }

    fn finish_key(&mut self, operations: usize) {
        self.open_operations -= operations;
        self.left = self.left.min(SPARE_STEPS + STEPS_PER_OPERATION * self.open_operations);
    }
}

/// The keys in the order of their first use.
fn by_key<'h>(operations: impl Iterator<Item = &'h NamedOperation>) -> VecDeque<KeyTurn<'h>> {
    let mut ids = Interner::default();
    let mut keys = VecDeque::new();
    for operation in operations {
        let id = ids.intern(&operation.key) as usize;
        keys.resize_with(ids.all.len(), || KeyTurn { operations: Vec::new(), steps_per_operation: FIRST_TURN });
        keys[id].operations.push(operation);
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
