//! Draws faults that wait for a failpoint.

use std::ops::RangeInclusive;

use base::Rng;
use plan::FromValue;

use crate::case::{DrawnFault, Failpoint};
use crate::coverage::crash_points::CrashPoints;
use crate::kinds::{KINDS, Kind};
use crate::space::BasePlan;

const CRASH_LENGTH_MS: RangeInclusive<u64> = 10..=200;
const OTHER_LENGTH_MS: RangeInclusive<u64> = 500..=3_000;
/// Enough for the clients to read what a crash may have lost, before the next write hides it.
const GAP_MS: RangeInclusive<u64> = 200..=1_500;
const MAX_FURTHER_FAULTS: usize = 10;
/// A point that a run reaches at most this often is waited for from the earliest moment.
const MAX_RARE_COUNT: u64 = 3;

/// Faults within this span of the load, at the least tried points, or all at one frequent point.
pub(crate) fn further_faults(
    plan: &BasePlan,
    points: &CrashPoints,
    span_ms: RangeInclusive<u64>,
    rng: &mut Rng,
) -> Vec<DrawnFault> {
    let mut faults = Vec::new();
    let mut taken = Vec::new();
    let repeats = rng.chance(0.3);
    let mut at_ms = *span_ms.start();
    let mut next = points.next_in_load(rng, &[]);
    while faults.len() < MAX_FURTHER_FAULTS {
        let Some((point, count)) = next else { break };
        let is_rare = count <= MAX_RARE_COUNT;
        let nth = rng.within(1..=count.clamp(1, MAX_RARE_COUNT));
        let Some(mut fault) = fault_at(plan, point.clone(), nth, rng) else { break };
        at_ms += if is_rare { 0 } else { fault.lasts_ms + rng.within(GAP_MS) };
        fault.at_ms = if is_rare { *span_ms.start() } else { at_ms };
        if fault.at_ms + fault.lasts_ms > *span_ms.end() {
            break;
        }
        if !plan.nodes.may_hit_all() {
            fault.options.insert("node".into(), rng.pick(&plan.nodes.targets).literal());
        }
        faults.push(fault);
        taken.push(point.clone());
        next = if repeats && !is_rare { Some((point, count)) } else { points.next_in_load(rng, &taken) };
    }
    faults
}

/// A fault of the failure model at a failpoint: mostly a crash.
pub(crate) fn fault_at(plan: &BasePlan, point: Failpoint, nth: u64, rng: &mut Rng) -> Option<DrawnFault> {
    let kind = kind_at(plan, &point, rng)?;
    let lasts_ms = rng.within(if kind.is_crash() { CRASH_LENGTH_MS } else { OTHER_LENGTH_MS });
    Some(DrawnFault { lasts_ms, ..crash_at(kind, point, nth, rng) })
}

/// The same for a given kind, without a length.
pub(crate) fn crash_at(kind: Kind, point: Failpoint, nth: u64, rng: &mut Rng) -> DrawnFault {
    let mut fault = DrawnFault { trigger: Some((point, nth)), ..DrawnFault::new(kind, 0, 0) };
    // With the run's own seed, a second cut at the same place would undo the same writes.
    if kind.loses_unsynced_writes() {
        fault.options.insert("seed".into(), rng.below(1000).to_string());
    }
    fault
}

/// If no kind has any weight at this point, the first is taken.
fn kind_at(plan: &BasePlan, point: &Failpoint, rng: &mut Rng) -> Option<Kind> {
    let allowed = KINDS.iter().copied().filter(|kind| plan.allows(kind));
    let weights = Vec::from_iter(allowed.filter_map(|kind| kind.failpoint_weight.map(|weight| (kind, weight(point)))));
    let (first, _) = *weights.first()?;
    let weighted = Vec::from_iter(weights.into_iter().flat_map(|(kind, weight)| vec![kind; weight]));
    Some(if weighted.is_empty() { first } else { *rng.pick(&weighted) })
}
