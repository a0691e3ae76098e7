//! Takes the faults that a backend cannot inject out of a plan, before anything is started.
//!
//! They go on the list of what was not tested, so the run cannot pass unless the plan accepts that.

use std::fmt;

use fault::{EventKind, FaultSpec, Injection};
use report::SkippedFault;
use sut::{RunError, System};

use crate::plan::{PlannedBackend, RunPlan};

/// Why a fault cannot be injected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unsupported {
    reason: String,
    hint: String,
}

impl Unsupported {
    /// The reason, and what the user can do about it.
    pub fn new(reason: &str, hint: &str) -> Unsupported {
        Unsupported { reason: reason.to_string(), hint: hint.to_string() }
    }
}

impl fmt::Display for Unsupported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.reason, self.hint)
    }
}

/// Removes the faults that the system or the backend (`unsupported`) cannot inject.
///
/// # Errors
/// If there are any and the plan is strict.
pub fn leave_out(
    plan: &mut RunPlan,
    unsupported: &dyn Fn(&Injection, &RunPlan) -> Option<Unsupported>,
) -> Result<Vec<SkippedFault>, RunError> {
    let support = FaultSupport::from_plan(plan);
    let mut left_out = Vec::new();
    for injection in std::mem::take(&mut plan.schedule.faults) {
        match support.obstacle(&injection, || unsupported(&injection, plan)) {
            Some(Unsupported { reason, hint }) => left_out.push(SkippedFault {
                id: injection.id,
                kind: injection.spec.kind_name().to_string(),
                target: injection.spec.target.to_string(),
                why: reason,
                hint,
            }),
            None => plan.schedule.faults.push(injection),
        }
    }
    if (plan.execution.strict || plan.schedule.fault_policy.required) && !left_out.is_empty() {
        let why = report::skipped::refusal_reasons(&left_out).join("\n");
        let option = if plan.schedule.fault_policy.required { "faults.required" } else { "--strict" };
        return Err(RunError::Unavailable(format!(
            "{why}\nnothing was started; without `{option}` the plan runs without them, and ends as `unknown`"
        )));
    }
    Ok(left_out)
}

/// What decides about a fault before its backend is asked.
pub(crate) struct FaultSupport {
    pub system: System,
    pub backend: PlannedBackend,
}

impl FaultSupport {
    pub fn from_plan(plan: &RunPlan) -> FaultSupport {
        FaultSupport { system: plan.system.clone(), backend: plan.backend }
    }

    /// Why a fault cannot be injected, if it cannot.
    pub fn obstacle(
        &self,
        injection: &Injection,
        ask_backend: impl FnOnce() -> Option<Unsupported>,
    ) -> Option<Unsupported> {
        let rejection = match injection.spec.effect.commands() {
            Some(_) => self.backend.virtual_time.then(|| {
                Unsupported::new("no command can reach nodes in virtual time", "use a built-in kind of fault")
            }),
            None => self.unsupported_by_plan(injection).or_else(ask_backend),
        };
        rejection.or_else(|| self.unsupported_event(injection))
    }

    fn unsupported_by_plan(&self, injection: &Injection) -> Option<Unsupported> {
        let FaultSpec { kind, effect, .. } = &injection.spec;
        // A backend that can reset connections has the mechanism of all flows.
        let mechanism = if injection.spec.flows().is_some() { fault::RESET.name } else { kind.name };
        if effect.mechanism().is_some() && self.backend.mechanisms.iter().all(|supported| supported.name != mechanism) {
            return Some(Unsupported::new("this testbed has no mechanism for it", "choose another `testbed`"));
        }
        if kind.name == fault::ACTION.name && self.system.actions().is_empty() {
            return Some(Unsupported::new(
                "the system has no actions",
                "let the run start the nodes, and write `system.actions`",
            ));
        }
        if effect.member_change().is_some() && self.system.info().members.is_none() {
            return Some(Unsupported::new("the members of this system cannot change", "write `system.members`"));
        }
        let hint = "take the fault out, or choose one of them (`assize list systems`)";
        let is_unsupported = !effect.lies().is_empty() && !self.system.info().supports_byzantine;
        is_unsupported.then(|| Unsupported::new("only the reference protocols can be made Byzantine", hint))
    }

    fn unsupported_event(&self, injection: &Injection) -> Option<Unsupported> {
        let fault::Trigger { event, from_start, .. } = *injection.spec.trigger.as_ref()?;
        let starts_processes = matches!(self.system.info().launch, sut::Launch::Processes { .. });
        let has_live_logs = starts_processes && !self.backend.has_remote_nodes && !self.backend.virtual_time;
        let reason = match event {
            _ if self.backend.traces_programs => return None,
            _ if from_start => "events before the load are seen only in virtual time",
            EventKind::Log if !has_live_logs => "the logs of these nodes cannot be read while they run",
            EventKind::Call => "a call is an event only in virtual time",
            _ if event.is_system_call() => "system calls are seen only in virtual time",
            _ => return None,
        };
        Some(Unsupported::new(reason, "set `testbed = \"virtual\"`, or give the fault a fixed time"))
    }
}
