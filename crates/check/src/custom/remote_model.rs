//! The user's model of one key, as far as a search has needed it. Each step is fetched once.
//!
//! A model may allow several states after one answer, and more after an unknown outcome. The search
//! wants one, so it gets the set of them (the powerset construction).

use std::cell::RefCell;
use std::collections::BTreeSet;

use crate::search::{Interner, Map};
use base::Fingerprint;
use history::verdicts::Limit;
use serde_json::Value;

use crate::custom::echoes::Echoes;
use crate::custom::json;
use crate::custom::named_history::NamedOperation;
use crate::custom::protocol::{
    self, InitReply, ModelAnswer, ModelError, ModelProgram, ModelRequest, ShowReply, StepReply,
};

/// Sorted ids of states; not empty.
pub(crate) type StateSet = Vec<u32>;

/// The id of the state before the first operation.
pub(crate) const INITIAL: u32 = 0;

/// What the models of all keys share.
pub(crate) struct ModelContext {
    /// Whether the program takes the typed forms of values.
    pub takes_typed: bool,
    pub echoes: RefCell<Echoes>,
    /// It gets the progress, in steps, and stops the fetching of further steps.
    pub limit: Limit,
}

pub(crate) struct RemoteModel<'a> {
    program: &'a mut dyn ModelProgram,
    /// The operations of the key. A call is an index into them.
    operations: &'a [&'a NamedOperation],
    context: &'a ModelContext,
    states: Interner<Value>,
    pub answers: Interner<ModelAnswer>,
    /// In the order of fetching.
    fetched: Vec<FetchedStep>,
    index_of: Map<ModelStep, usize>,
    /// How many more steps may be fetched.
    pub steps_left: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct ModelStep {
    pub state: u32,
    pub call: usize,
    /// `None`: unknown.
    pub answer: Option<u32>,
}

#[derive(PartialEq)]
struct FetchedStep {
    step: ModelStep,
    after: StateSet,
    /// A fingerprint of all allowed answers, in any order.
    allowed: u64,
}

/// Why a key has no verdict.
pub(crate) enum Undecided {
    Mistake(ModelError),
    TooManyStates,
    Stopped(&'static str),
}

impl From<ModelError> for Undecided {
    fn from(error: ModelError) -> Undecided {
        Undecided::Mistake(error)
    }
}

impl<'a> RemoteModel<'a> {
    pub fn new(
        program: &'a mut dyn ModelProgram,
        operations: &'a [&'a NamedOperation],
        context: &'a ModelContext,
        max_steps: usize,
    ) -> Result<RemoteModel<'a>, ModelError> {
        let reply = protocol::send(program, &ModelRequest::Init);
        let InitReply { state } = reply.map_err(|error| error.within("the model failed to make its first state"))?;
        let mut states = Interner::default();
        states.intern(state);
        Ok(RemoteModel {
            program,
            operations,
            context,
            states,
            answers: Interner::default(),
            fetched: Vec::new(),
            index_of: Map::default(),
            steps_left: max_steps,
        })
    }

    /// The id of an answer of the system.
    pub fn intern_answer(&mut self, answer: &ModelAnswer) -> u32 {
        self.answers.intern(match answer {
            ModelAnswer::Value { value, .. } if !self.context.takes_typed => ModelAnswer::from_value(value.clone()),
            _ => answer.clone(),
        })
    }

    /// The states after a call that got this answer in one of `states`; `None` if none allows it.
    pub fn step(&mut self, states: &[u32], call: usize, answer: Option<u32>) -> Result<Option<StateSet>, Undecided> {
        let mut after = StateSet::new();
        for step in states.iter().map(|&state| ModelStep { state, call, answer }) {
            if !self.index_of.contains_key(&step) {
                if let Some(reason) = self.context.limit.exceeded() {
                    return Err(Undecided::Stopped(reason));
                }
                self.steps_left = self.steps_left.checked_sub(1).ok_or(Undecided::TooManyStates)?;
                let fetched = self.fetch(step)?;
                self.context.limit.advance(1);
                self.index_of.insert(step, self.fetched.len());
                self.fetched.push(fetched);
            }
            after.extend(&self.fetched[self.index_of[&step]].after);
        }
        after.sort_unstable();
        after.dedup();
        Ok((!after.is_empty()).then_some(after))
    }

    /// Fetches up to `count` steps again. The latest go first, so hidden state has changed most for the others.
    pub fn check_determinism(&mut self, count: usize) -> Result<(), ModelError> {
        let stride = self.fetched.len().div_ceil(count).max(1);
        for index in (0..self.fetched.len()).rev().step_by(stride) {
            if self.context.limit.exceeded().is_some() {
                break;
            }
            let step = self.fetched[index].step;
            if self.fetch(step)? != self.fetched[index] {
                return Err(ModelError::new(format!(
                    "the model is not deterministic: `{}` had two results in the state {}; it must use no clock, \
                     no random numbers and no global or class variables",
                    self.operations[step.call].call(),
                    self.show(step.state)
                )));
            }
        }
        Ok(())
    }

    /// Everything that the model says about a step.
    pub fn reply(&mut self, step: ModelStep) -> Result<StepReply, ModelError> {
        let operation = self.operations[step.call];
        let request = ModelRequest::Step {
            state: &self.states.all[step.state as usize],
            f: &operation.name,
            value: &operation.arguments,
            typed: operation.typed_arguments.as_ref().filter(|_| self.context.takes_typed),
            answer: step.answer.map(|answer| &self.answers.all[answer as usize]),
        };
        protocol::send(self.program, &request).map_err(|mut error| {
            if let Some(state) = self.own_text(step.state) {
                error.traceback = format!("{}\nstate before: {state}", error.traceback.trim_end());
            }
            error.within(format!("the model failed in `{}`", operation.call()))
        })
    }

    pub fn show(&mut self, state: u32) -> String {
        self.own_text(state).unwrap_or_else(|| json::show(&self.states.all[state as usize]))
    }

    fn own_text(&mut self, state: u32) -> Option<String> {
        let state = &self.states.all[state as usize];
        let reply = protocol::send::<ShowReply>(self.program, &ModelRequest::Show { state });
        reply.ok().map(|reply| reply.text)
    }

    fn fetch(&mut self, step: ModelStep) -> Result<FetchedStep, ModelError> {
        let reply = self.reply(step)?;
        let allowed = reply.next.iter().map(|it| Fingerprint::of(&it.answer())).fold(0, u64::wrapping_add);
        let name = &self.operations[step.call].name;
        self.context.echoes.borrow_mut().observe(name, &self.states.all[step.state as usize], &reply.next);
        let actual = step.answer.map(|answer| &self.answers.all[answer as usize]);
        let may_excuse = actual != Some(&ModelAnswer::REFUSED) && self.context.echoes.borrow().may_excuse(name);
        let mut after = BTreeSet::new();
        let mut excused = None;
        for transition in reply.next {
            if actual.is_none_or(|actual| actual.equals(&transition.answer())) {
                after.insert(self.states.intern(transition.state));
            } else if may_excuse && transition.is_silent() {
                after.insert(*excused.insert(self.states.intern(transition.state)));
            }
        }
        if let Some(state) = excused
            && self.context.echoes.borrow_mut().excuse(name)
        {
            self.probe_for_value(ModelStep { state, call: step.call, answer: None });
        }
        Ok(FetchedStep { step, after: after.into_iter().collect(), allowed })
    }

    /// Repeats an excused call. A method such as `swap` returns a value only the second time.
    fn probe_for_value(&mut self, step: ModelStep) {
        // The history need not have this step, so the model may fail in it.
        if let Ok(reply) = self.reply(step) {
            let name = &self.operations[step.call].name;
            self.context.echoes.borrow_mut().observe(name, &self.states.all[step.state as usize], &reply.next);
        }
    }
}
