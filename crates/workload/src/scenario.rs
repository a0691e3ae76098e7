//! `scenario`: virtual users go through scripted HTTP requests, as in k6.
//!
//! **Object**: whatever the steps declare with `means`: accounts, stock, registers, sets.
//! **Guarantee under test**: every response is as the plan expects, and the history is consistent.
//! **Anomalies**: oversold stock, lost money, unexpected responses. **Final reads**: the audits,
//! which also run before the load.
//!
//! A process is a user. It begins a scenario when one is due, and goes through its steps by itself.
//! All steps of one iteration have the same operation index.
//!
//! - `script`: reads the scenarios from the plan. `scope`: validates their placeholders.
//! - `step`: one request and its checks. `take`: extracts values from a response. `means`: maps a
//!   step to an operation for the checkers.
//! - `template`: fills in placeholders. `data`: rows of data files. `secrets`: keeps credentials
//!   out of the history.

use std::time::Duration;

use base::{Seed, mix};
use history::{Answer, Datum, Function, Invocation, Request};
use plan::reference::field;

use crate::mix::unit;
use crate::{Access, Continuation, Generator, StepName, Workload};

mod data;
mod means;
mod reference;
mod scope;
mod script;
mod secrets;
mod step;
mod take;
mod template;

use data::RowPool;
use script::Script;
use template::Values;

pub(crate) use reference::SECTIONS;

/// The name of the object in invocations.
pub const OBJECT: &str = "scenario";

/// The model of plans whose steps have no `means`: only the responses are checked.
const ANSWERS: &str = "expected-answers";

/// `{unique}` counts from a number below this that the seed chooses, so that runs against one system
/// do not meet. It leaves room for 147 million scenarios in a signed 32-bit column.
const UNIQUE_STARTS: u64 = 2_000_000_000;

/// The registry's entry.
pub static SCENARIO: Workload = Workload {
    name: OBJECT,
    object: OBJECT,
    about: "users of a web application, who go through the steps of a plan",
    reveals: "oversold stock, lost money, answers that are not as expected",
    functions: &[Function::Visit, Function::Submit],
    options: &[
        field("scenario", "a list of sections", "required", "What users do: see below."),
        field("audit", "a list of sections", "none", "Requests that are sent before the load and after it: see below."),
        field("data", "sections by name", "none", "Files with values for users: see below."),
        field(
            "draw",
            "a table of ranges and lists",
            "none",
            "Values that are drawn when a scenario begins: `{ amount = \"1..50\", item = [\"tea\", \"mate\"] }`.",
        ),
    ],
    build: |section, seed| Some(Box::new(ScenarioGenerator::new(Script::from_plan(section)?, seed))),
};

/// Generates the requests of all virtual users.
struct ScenarioGenerator {
    script: Script,
    seed: u64,
    /// Which rows are free, by data.
    pools: Vec<RowPool>,
    /// By process.
    users: Vec<User>,
}

/// One user, at a step of a scenario.
#[derive(Clone, Debug, Default)]
struct User {
    /// The scenario's index, while it is under way.
    index: Option<u64>,
    /// The place of the next step, and of the one behind the last.
    step: usize,
    end: usize,
    values: Values,
    /// The taken values that the history has in another form.
    redacted: Values,
    /// Data and row.
    rows: Vec<(usize, usize)>,
    /// How long the user pauses after the last answer.
    pause: Duration,
}

impl ScenarioGenerator {
    fn new(script: Script, seed: Seed) -> ScenarioGenerator {
        let pools = script.data.iter().map(|data| RowPool::new(data, seed)).collect();
        ScenarioGenerator { script, seed: seed.derive("users").0, pools, users: Vec::new() }
    }

    fn scenario(&self, index: u64) -> usize {
        self.script.choose(unit(mix(self.seed, index)))
    }

    /// A user leaves whatever was under way, and begins the scenario of this index.
    fn begin(&mut self, process: usize, index: u64) {
        self.leave(process);
        let scenario = &self.script.scenarios[self.scenario(index)];
        let rows = scenario.data.iter().filter_map(|&data| {
            let row = self.pools[data].take(&self.script.data[data], index)?;
            Some((data, row))
        });
        let rows: Vec<_> = rows.collect();
        let mut values = self.script.values(mix(self.seed ^ 1, index), &rows);
        values.insert("user".to_string(), Datum::from(process as u32));
        values.insert("unique".to_string(), Datum::from((self.seed % UNIQUE_STARTS + index + 1) as i64));
        let (step, end) = (scenario.steps.start, scenario.steps.end);
        self.users[process] = User { index: Some(index), step, end, values, rows, ..User::default() };
    }

    fn leave(&mut self, process: usize) {
        if self.users.len() <= process {
            self.users.resize(process + 1, User::default());
        }
        let user = &mut self.users[process];
        user.index = None;
        for (data, row) in user.rows.drain(..) {
            self.pools[data].give_back(&self.script.data[data], row);
        }
    }

    fn audits(&self) -> Vec<Invocation> {
        let of_audit = |audit: &script::Audit| {
            let invocation = |values| self.script.invocation(audit.step, &values, &Values::new());
            self.script.rows_of(audit).into_iter().map(invocation).collect::<Vec<_>>()
        };
        self.script.audits.iter().flat_map(of_audit).collect()
    }
}

impl Generator for ScenarioGenerator {
    /// Of a scenario that never began: its first step.
    fn request(&mut self, index: u64) -> Request {
        let first = self.script.scenarios[self.scenario(index)].steps.start;
        let function = self.script.steps[first].function();
        Request { function, key: first as u32, ..Request::read(0) }
    }

    fn asks(&self, function: Function) -> bool {
        self.script.steps.iter().any(|step| step.function() == function)
    }

    fn invocation(&mut self, index: u64, process: u32) -> Invocation {
        let place = process as usize;
        if self.users.get(place).is_none_or(|user| user.index != Some(index)) {
            self.begin(place, index);
        }
        let user = &self.users[place];
        self.script.invocation(user.step, &user.values, &user.redacted)
    }

    fn first(&self) -> Vec<Invocation> {
        self.audits()
    }

    fn last(&self) -> Vec<Invocation> {
        self.audits()
    }

    fn model(&self) -> Option<&'static str> {
        (!self.script.steps.iter().any(|step| step.has_meaning())).then_some(ANSWERS)
    }

    /// A step may cost money or send mail, so users send nothing beyond the load.
    fn probe(&mut self, _access: Access, _index: u64, _process: u32) -> Option<Invocation> {
        None
    }

    fn schedules_step(&self, step: usize) -> bool {
        self.script.scenarios.iter().any(|scenario| scenario.weight > 0.0 && scenario.steps.contains(&step))
    }

    fn listens(&self) -> bool {
        true
    }

    /// Takes what the step wanted from its answer. Whoever gets no answer, or not all that was to
    /// be taken, gives the scenario up.
    fn heard(&mut self, process: u32, invoked: &Invocation, answer: &Answer) {
        let place = process as usize;
        let Some(user) = self.users.get_mut(place) else { return };
        let step = &self.script.steps[user.step];
        let (index, number) = (user.index.unwrap_or(0), invoked.request.key);
        let span = step.think.max.saturating_sub(step.think.min);
        user.pause = step.think.min + span.mul_f64(unit(mix(self.seed ^ 2, mix(index, u64::from(number)))));
        let taken = answer.body.get("took").map_or(&[][..], Datum::pairs);
        let recorded = answer.body.recorded().get("took");
        for (name, value) in taken.iter().filter_map(|(name, value)| Some((name.text()?, value))) {
            user.values.insert(name.to_string(), value.clone());
            match recorded.and_then(|recorded| recorded.get(name)).filter(|recorded| *recorded != value) {
                Some(recorded) => user.redacted.insert(name.to_string(), recorded.clone()),
                None => user.redacted.remove(name),
            };
        }
        let goes_on = answer.is_ok() && taken.len() == step.takes.len();
        user.step += 1;
        if !goes_on || user.step == user.end {
            self.leave(place);
        }
    }

    fn rest(&self, process: u32) -> Continuation {
        let user = self.users.get(process as usize);
        user.map_or_else(Continuation::default, |user| Continuation { pause: user.pause, then: user.index })
    }

    fn steps(&self) -> Vec<StepName> {
        self.script.steps.iter().map(|step| step.name.clone()).collect()
    }

    fn keep_rows(&mut self, first: usize, of: usize) {
        let own = self.pools.iter_mut().zip(&self.script.data).filter(|(_, data)| !data.share);
        own.for_each(|(pool, _)| pool.keep(first, of));
    }

    fn most_users(&self) -> Option<(usize, String)> {
        let used = |place: &usize| self.script.scenarios.iter().any(|scenario| scenario.data.contains(place));
        let own = (0..self.script.data.len()).filter(used).map(|place| &self.script.data[place]);
        let least = own.filter(|data| !data.share && data.columns.is_some()).min_by_key(|data| data.rows.len())?;
        Some((least.rows.len(), least.name.clone()))
    }
}
