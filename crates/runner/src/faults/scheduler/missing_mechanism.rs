//! The evidence of a fault for which the backend has no mechanism. If its actions alone are not
//! enough, the evidence does not hold, so that the fault counts as having had no effect.

use crate::backend::interface::{FaultEvidence, ResolvedFault};

/// The evidence when the fault begins.
pub(super) fn evidence_at_start(fault: &ResolvedFault) -> Vec<FaultEvidence> {
    let effect = &fault.spec.effect;
    if effect.mechanism().is_some() {
        return vec![FaultEvidence::new(false, format!("`{effect}` is not possible here"))];
    }
    if !effect.lies().is_empty() && !fault.named().is_empty() {
        return vec![FaultEvidence::new(false, "nodes cannot be made to lie here")];
    }
    if effect.damages_file().is_some() {
        let undamaged = |node| FaultEvidence::new(false, format!("the files of {node} cannot be damaged here"));
        return fault.killed().into_iter().map(undamaged).collect();
    }
    Vec::new()
}

/// The evidence when the fault ends.
pub(super) fn evidence_at_end(fault: &ResolvedFault) -> Vec<FaultEvidence> {
    if fault.spec.effect.commands().is_some() {
        return vec![FaultEvidence::new(false, "no command can reach these nodes")];
    }
    fault.failing_disks().into_iter().map(|node| FaultEvidence::disk_errors(node, 0)).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use base::Seed;
    use fault::{ClusterView, FAULTS, Schedule, Topology};

    use super::*;

    /// Whether a fault of this kind has evidence against its effect.
    fn is_ineffective(kind: &str) -> bool {
        let text = format!("at = [{{ at = '1s', lasts = '1s', kind = '{kind}', target = 'n2' }}]");
        let plan = plan::Document::parse("plan.toml", &text).unwrap();
        let schedule = Schedule::from_plan(FAULTS, &plan.root(), Seed(1), Duration::from_secs(9), &Topology::new(4));
        let injection = &schedule.injections[0];
        let actions = injection.actions(&ClusterView::new(4, None));
        let fault = ResolvedFault { id: injection.id, spec: injection.spec.clone(), actions };
        evidence_at_start(&fault).iter().chain(&evidence_at_end(&fault)).any(|evidence| !evidence.holds)
    }

    #[test]
    fn a_fault_that_needs_a_mechanism_has_no_effect_without_one() {
        for kind in ["failing-disk", "flip-bit", "lie", "reset"] {
            assert!(is_ineffective(kind), "{kind}");
        }
        for kind in ["kill", "power-cut"] {
            assert!(!is_ineffective(kind), "{kind}");
        }
    }
}
