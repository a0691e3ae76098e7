//! Measures the load before, during and after each fault.

use std::time::Duration;

use base::Time;
use measure::Series;
use report::FaultPhase;

use crate::run_folder::record::FaultRecord;

/// The longest time before and after a fault. The next fault ends it sooner.
const MARGIN: Duration = Duration::from_secs(5);
const MAX_FAULTS: usize = 50;

pub(super) fn measure(faults: &[FaultRecord], series: &Series) -> Vec<FaultPhase> {
    let mut faults = Vec::from_iter(faults.iter().filter(|fault| fault.has_begun()));
    faults.sort_by_key(|fault| fault.start_ns);
    let margin = MARGIN.as_nanos() as u64;
    let mut phases = Vec::new();
    for fault in faults.iter().take(MAX_FAULTS) {
        let earlier_ends = faults.iter().map(|other| other.end_ns).filter(|end| *end < fault.start_ns);
        let later_starts = faults.iter().map(|other| other.start_ns).filter(|start| *start > fault.end_ns);
        let before = earlier_ends.fold(fault.start_ns.saturating_sub(margin), u64::max);
        let after = later_starts.fold(fault.end_ns.saturating_add(margin), u64::min);
        // A window is rounded outwards, and must not reach into a fault.
        let slice = series.slice().as_nanos() as u64;
        let spans = [
            ("before", before, fault.start_ns.saturating_sub(slice)),
            ("during", fault.start_ns, fault.end_ns),
            ("after", fault.end_ns.saturating_add(slice), after.saturating_sub(slice)),
        ];
        for (phase, from, to) in spans {
            let [from, to] = [from, to].map(|nanos| Time(nanos).clamp(series.span().start, series.span().end));
            if from < to {
                phases.push(FaultPhase::new(fault.id, phase, &series.between(from, to)));
            }
        }
    }
    phases
}
