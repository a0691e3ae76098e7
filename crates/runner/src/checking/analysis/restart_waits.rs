//! Keeps Kubernetes' back-off before a restart out of a system's recovery time.

use std::time::Duration;

use base::Time;
use measure::recovery::{Recovery, RecoveryOutcome};

use crate::run_folder::record::FaultRecord;

/// Shortens a recovery by the waits that lie before its end. Its start moves, so that its end stays.
pub(super) fn deduct(recovery: &mut Recovery, faults: &[FaultRecord]) {
    let RecoveryOutcome::After(time) = &mut recovery.recovered else { return };
    let recovered = recovery.start + *time;
    let wait_of = |id: &u32| {
        let fault = faults.iter().find(|fault| fault.restart_wait_ns.is_some() && fault.id == *id)?;
        let began = Time(fault.end_ns.saturating_sub(fault.restart_wait_ns?));
        Some(recovered.min(Time(fault.end_ns)).since(began))
    };
    let waited = recovery.faults.iter().filter_map(wait_of).sum::<Duration>().min(*time);
    recovery.start += waited;
    *time -= waited;
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The recovery time of a fault from 10 s to 30 s, whose last 15 s were a back-off.
    fn deducted(seconds: u64) -> RecoveryOutcome {
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        let fault = FaultRecord { id: 1, end_ns: at(30).0, restart_wait_ns: Some(at(15).0), ..FaultRecord::default() };
        let recovered = RecoveryOutcome::After(Duration::from_secs(seconds));
        let mut recovery =
            Recovery { faults: vec![1], start: at(10), end: at(30), recovered, longest_gap: Duration::ZERO };
        deduct(&mut recovery, &[fault]);
        recovery.recovered
    }

    #[test]
    fn only_the_wait_before_the_recovery_is_deducted() {
        assert_eq!(deducted(22), RecoveryOutcome::After(Duration::from_secs(7)));
        assert_eq!(deducted(2), RecoveryOutcome::After(Duration::from_secs(2)), "another node took over");
    }
}
