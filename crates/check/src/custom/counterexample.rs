//! Explains a contradiction like a failed assertion: the state before, the operations that overlap,
//! the answer that came, and those that the model allows.

use std::collections::BTreeSet;

use history::verdicts::AnomalyType;

use crate::custom::linearizability::{KeyOutcome, KeySearch, SearchedOperation};
use crate::custom::protocol::ModelAnswer;
use crate::custom::remote_model::{INITIAL, ModelStep, Undecided};
use crate::custom::verdict::Violation;

const MAX_EARLIER: usize = 2;
const MAX_OVERLAPPING: usize = 5;
const MAX_ANSWERS: usize = 5;
/// Allowed answers are looked for in this many states.
const MAX_STATES: usize = 50;
const MAX_NOTES: usize = 2;

/// `wrong` is the index of the first operation whose answer no order explains.
pub(crate) fn explain(search: &KeySearch<'_>, intervals: &[SearchedOperation], wrong: usize) -> Violation {
    let explainer = Explainer { search, prefix: until_answer(intervals, wrong), wrong };
    let operation = search.operations[wrong];
    let mut violation = Violation::new(AnomalyType::WrongAnswer, &operation.name);
    violation.lines.push(format!(
        "{}{} got an answer that the model does not allow.",
        operation.call(),
        operation.on_key()
    ));
    // The contradiction is proven, also if a part of its explanation is too costly.
    if let Ok(Some(context)) = explainer.context() {
        violation.add_operations("earlier: ", context.earlier.iter().map(|index| search.operations[*index]));
        violation.lines.push(format!("state before: {}", context.state));
        violation.facts_mut().state = context.state;
        let shown = context.overlapping.iter().take(MAX_OVERLAPPING);
        violation.add_operations("overlaps with: ", shown.map(|index| search.operations[*index]));
        if context.overlapping.len() > MAX_OVERLAPPING {
            violation.lines.push(format!("overlaps with {} more", context.overlapping.len() - MAX_OVERLAPPING));
        }
    }
    violation.add_operations("the system: ", [operation]);
    violation.facts_mut().call = operation.call();
    violation.facts_mut().answer = operation.result();
    if let Ok((allowed, notes)) = explainer.allowed_answers() {
        violation.lines.push(format!("the model allows: {allowed}"));
        violation.lines.extend(notes);
        violation.facts_mut().allowed = allowed;
    }
    violation
}

/// The history when that operation was answered. Those in flight need not have taken effect.
fn until_answer(intervals: &[SearchedOperation], wrong: usize) -> Vec<SearchedOperation> {
    let now = intervals[wrong].completed.unwrap_or(u64::MAX);
    let begun = intervals.iter().take_while(|operation| operation.invoked <= now).cloned();
    begun.map(|it| SearchedOperation { completed: it.completed.filter(|at| *at <= now), ..it }).collect()
}

struct Explainer<'s, 'a> {
    search: &'s KeySearch<'a>,
    prefix: Vec<SearchedOperation>,
    wrong: usize,
}

/// One order that explains everything else, cut where the first operation overlaps with the wrong one.
struct Context {
    /// The last operations that have changed the state before the cut.
    earlier: Vec<usize>,
    state: String,
    overlapping: Vec<usize>,
}

impl Explainer<'_, '_> {
    fn context(&self) -> Result<Option<Context>, Undecided> {
        let mut others = self.prefix.clone();
        others[self.wrong].completed = None;
        let KeyOutcome::Order(order) = self.search.decide(&others)? else { return Ok(None) };
        let invoked = self.prefix[self.wrong].invoked;
        let is_earlier = |index: &usize| self.search.operations[*index].completed.is_none_or(|at| at < invoked);
        let before = Vec::from_iter(order.iter().map(|index| *index as usize).take_while(is_earlier));
        let mut model = self.search.model.borrow_mut();
        let mut states = vec![INITIAL];
        let mut earlier = Vec::new();
        for &index in &before {
            let Some(after) = model.step(&states, others[index].call, others[index].answer)? else { return Ok(None) };
            earlier.extend((after != states).then_some(index));
            states = after;
        }
        earlier.drain(..earlier.len().saturating_sub(MAX_EARLIER));
        let overlapping = self.overlapping(&BTreeSet::from_iter(before));
        Ok(Some(Context { earlier, state: model.show(states[0]), overlapping }))
    }

    /// Writes explain more than reads, and answers more than unknown outcomes.
    fn overlapping(&self, before: &BTreeSet<usize>) -> Vec<usize> {
        let mut others = Vec::from_iter((0..self.prefix.len()).filter(|it| *it != self.wrong && !before.contains(it)));
        others.retain(|index| self.prefix[*index].completed.is_some() || self.search.may_write(&self.prefix[*index]));
        others
            .sort_by_key(|index| (!self.search.may_write(&self.prefix[*index]), self.prefix[*index].answer.is_none()));
        others
    }

    /// Also returns a line for each of the model's notes.
    fn allowed_answers(&self) -> Result<(String, Vec<String>), Undecided> {
        let (candidates, notes) = self.candidates()?;
        let allowed = candidates.iter().filter(|answer| self.fits_other_answers(answer)).map(ToString::to_string);
        let mut allowed = Vec::from_iter(allowed.take(MAX_ANSWERS + 1));
        match allowed.len() {
            0 => allowed.push("no answer that fits those of the other operations".into()),
            count if count > MAX_ANSWERS => allowed[MAX_ANSWERS] = "others".into(),
            _ => {}
        }
        let notes = notes.into_iter().take(MAX_NOTES).map(|note| format!("but {note}"));
        Ok((allowed.join(", or "), notes.collect()))
    }

    /// The model's answers in the states in which the operation may have taken effect, and its notes.
    fn candidates(&self) -> Result<(Vec<ModelAnswer>, BTreeSet<String>), Undecided> {
        let SearchedOperation { call, answer, .. } = self.prefix[self.wrong];
        // A second id for the same answer tells this operation from equal ones.
        let marked = {
            let answers = &mut self.search.model.borrow_mut().answers.all;
            let copy = answer.map(|id| answers[id as usize].clone());
            answers.extend(copy);
            answers.len() as u32 - 1
        };
        let mut candidates = Vec::new();
        let mut notes = BTreeSet::new();
        for state in self.search.states_before(&self.with_answer(marked), marked)?.into_iter().take(MAX_STATES) {
            let reply = self.search.model.borrow_mut().reply(ModelStep { state, call, answer })?;
            notes.extend(reply.notes);
            for answer in reply.next.iter().take(MAX_STATES).map(|transition| transition.answer()) {
                if !candidates.contains(&answer) {
                    candidates.push(answer);
                }
            }
        }
        Ok((candidates, notes))
    }

    fn fits_other_answers(&self, answer: &ModelAnswer) -> bool {
        let answer = self.search.model.borrow_mut().answers.intern(answer.clone());
        !matches!(self.search.decide(&self.with_answer(answer)), Ok(KeyOutcome::Contradiction(_)))
    }

    fn with_answer(&self, answer: u32) -> Vec<SearchedOperation> {
        let mut operations = self.prefix.clone();
        operations[self.wrong].answer = Some(answer);
        operations
    }
}
