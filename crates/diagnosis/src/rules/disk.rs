//! A node that waits for its disk.

use super::{Suspect, causes};
use crate::summary::NodeSummary;
use crate::wording::{percent, show_amount};
use crate::{Bottleneck, BottleneckKind};

/// A thread that writes and syncs in turn also computes, so it is not blocked all the time.
const MIN_BLOCKED_SHARE: f64 = 0.4;
const MIN_BUSY_SHARE: f64 = 0.75;
/// Fewer samples are weak evidence.
const ENOUGH_SAMPLES: u32 = 8;

pub(super) fn is_saturated(node: &NodeSummary) -> bool {
    let was_seen = node.blocked_share >= MIN_BLOCKED_SHARE / 2.0;
    was_seen && blocked_share(node) >= MIN_BLOCKED_SHARE && node.busy_share >= MIN_BUSY_SHARE
}

/// A quick disk answers while the sampler has the thread's processor, so samples show it runnable
/// too often. The kernel's own sums say how much of the busy time that was.
fn blocked_share(node: &NodeSummary) -> f64 {
    node.blocked_share.max(node.busy_share - node.cpu - node.processor_wait)
}

pub(super) fn is_full(suspect: &Suspect<'_>) -> Option<Bottleneck> {
    let node = suspect.node().filter(|node| is_saturated(node))?;
    let limit = format!("Requests wait for the disk of {}.", suspect.label());
    let mut found = suspect.bottleneck(BottleneckKind::Disk, limit, causes::served_call(suspect));
    found.is_weak = node.samples < ENOUGH_SAMPLES;
    found.figures = vec![format!(
        "a thread waits for the disk for {} of the time, by {} samples, and {} uses {} processors",
        percent(blocked_share(node)),
        node.samples,
        suspect.label(),
        show_amount(node.cpu)
    )];
    Some(found)
}
