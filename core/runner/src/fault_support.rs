//! Takes the faults that a backend cannot inject out of a plan, before anything is started.
//!
//! The run is then checked as if the plan did not have them. In contrast, a fault that is injected
//! and has no effect makes the run `unknown`.

use fault::{EventKind, FaultSpec, Injection};
use report::SkippedFault;
use sut::RunError;

use crate::plan::RunPlan;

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

/// Removes the faults that the system or the backend (`unsupported`) cannot inject.
///
/// # Errors
/// If there are any and the plan is strict.
pub fn leave_out(
    plan: &mut RunPlan,
    unsupported: &dyn Fn(&Injection, &RunPlan) -> Option<Unsupported>,
) -> Result<Vec<SkippedFault>, RunError> {
    let mut left_out = Vec::new();
    for injection in std::mem::take(&mut plan.faults) {
        let rejection = match injection.spec().effect.commands() {
            Some(_) => plan.virtual_time.then(|| {
                Unsupported::new("no command can reach nodes in virtual time", "use a built-in kind of fault")
            }),
            None => unsupported_by_plan(&injection, plan).or_else(|| unsupported(&injection, plan)),
        };
        match rejection.or_else(|| unsupported_event(&injection, plan)) {
            Some(Unsupported { reason, hint }) => left_out.push(SkippedFault {
                id: injection.id,
                kind: injection.spec().kind_name().to_string(),
                target: injection.spec().target.to_string(),
                why: reason,
                way_out: hint,
            }),
            None => plan.faults.push(injection),
        }
    }
    if (plan.strict || plan.fault_policy.required) && !left_out.is_empty() {
        let why = report::skipped::refusal_reasons(&left_out).join("\n");
        let option = if plan.fault_policy.required { "faults.required" } else { "--strict" };
        return Err(RunError::Unavailable(format!(
            "{why}\nnothing was started; without `{option}` the plan runs without"
        )));
    }
    Ok(left_out)
}

fn unsupported_by_plan(injection: &Injection, plan: &RunPlan) -> Option<Unsupported> {
    let FaultSpec { kind, effect, .. } = injection.spec();
    // A backend that can reset connections has the mechanism of all flows.
    let mechanism = if injection.spec().flows().is_some() { fault::RESET.name } else { kind.name };
    if effect.mechanism().is_some() && plan.mechanisms.iter().all(|supported| supported.name != mechanism) {
        return Some(Unsupported::new("this testbed has no mechanism for it", "choose another `testbed`"));
    }
    if kind.name == fault::ACTION.name && plan.system.actions().is_empty() {
        return Some(Unsupported::new(
            "the system has no actions",
            "let the run start the nodes, and write `system.actions`",
        ));
    }
    let hint = "take the fault out, or choose one of them (`assize list systems`)";
    let is_unsupported = !effect.lies().is_empty() && !plan.system.info().supports_byzantine;
    is_unsupported.then(|| Unsupported::new("only the reference protocols can be made Byzantine", hint))
}

fn unsupported_event(injection: &Injection, plan: &RunPlan) -> Option<Unsupported> {
    let fault::Trigger { event, from_start, .. } = injection.spec().trigger?;
    let starts_processes = matches!(plan.system.info().launch, sut::Launch::Processes { .. });
    let has_live_logs = starts_processes && !plan.has_remote_nodes && !plan.virtual_time;
    let reason = match event {
        _ if plan.traces_programs => return None,
        _ if from_start => "events before the load are seen only in virtual time",
        EventKind::Log if !has_live_logs => "the logs of these nodes cannot be read while they run",
        _ if event.is_system_call() => "system calls are seen only in virtual time",
        _ => return None,
    };
    Some(Unsupported::new(reason, "set `testbed = \"virtual\"`, or give the fault a fixed time"))
}

/// The binaries onto which rolling restarts upgrade the nodes.
pub(crate) fn upgrade_binaries(faults: &[Injection]) -> impl Iterator<Item = String> {
    faults.iter().filter_map(|injection| injection.spec().effect.rolling_restart()?.bin.clone())
}
