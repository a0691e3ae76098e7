//! `objectives.calls`: how many calls may serve one request.

use diagnosis::RequestCalls;
use plan::Table;
use report::{Objective, ObjectiveStatus};
use workload::StepName;

const KEY: &str = "calls";

pub(crate) struct CallLimit {
    /// A step with its scenario, or a function; `None` for every kind of request.
    request: Option<String>,
    max: u64,
}

/// A number, or a table of numbers by step, scenario or function.
pub(crate) fn from_plan(objectives: &Table<'_>, steps: &[StepName]) -> Vec<CallLimit> {
    if !objectives.is_nested(KEY) {
        return Vec::from_iter(objectives.get(KEY).map(|max| CallLimit { request: None, max }));
    }
    let table = objectives.section(KEY);
    let label = |step: &StepName| format!("{}: {}", step.scenario, step.step);
    let mut limits = Vec::new();
    for key in table.keys() {
        let Some(max) = table.get(key) else { continue };
        let named = steps.iter().filter(|step| step.step == key || step.scenario == key || label(step) == key);
        let requests = if steps.is_empty() { vec![key.to_string()] } else { named.map(label).collect() };
        if requests.is_empty() {
            let known = Vec::from_iter(steps.iter().map(|step| format!("`{}`", step.step))).join(", ");
            table.error(key, format!("there is no step or scenario `{key}`"), format!("the steps are {known}"));
        }
        limits.extend(requests.into_iter().map(|request| CallLimit { request: Some(request), max }));
    }
    limits
}

impl CallLimit {
    /// A result for each kind of request that it limits.
    pub fn evaluate(&self, requests: &[RequestCalls]) -> Vec<Objective> {
        let limited = requests.iter().filter(|it| self.request.as_ref().is_none_or(|name| *name == it.request));
        let mut results = Vec::from_iter(limited.map(|request| self.evaluate_one(request)));
        if results.is_empty() {
            let reason = if requests.is_empty() { RequestCalls::UNSEEN } else { "no such request was sent" };
            results.push(Objective { reason: reason.into(), ..self.undecided(self.request.as_deref()) });
        }
        results
    }

    fn evaluate_one(&self, request: &RequestCalls) -> Objective {
        let (standing, reason) = match request.range() {
            None => (ObjectiveStatus::Unknown, RequestCalls::TOO_FEW.into()),
            Some((_, all)) if all <= self.max => (ObjectiveStatus::Met, String::new()),
            Some((certain, _)) if certain > self.max => (ObjectiveStatus::Missed, request.list()),
            Some(_) => (ObjectiveStatus::Unknown, request.list()),
        };
        Objective { measured: request.total(), standing, reason, ..self.undecided(Some(&request.request)) }
    }

    fn undecided(&self, request: Option<&str>) -> Objective {
        let request = request.map_or("each request".into(), |name| format!("`{name}`"));
        let name = format!("{}{request}", RequestCalls::OBJECTIVE);
        Objective { name, target: format!("at most {}", self.max), ..Objective::default() }
    }
}
