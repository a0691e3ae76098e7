//! A node that lacks memory, so that it reads its files and its swapped pages again and again.

use super::causes::Cause;
use super::{MIN_SHARE_OF_LATENCY, Suspect};
use crate::summary::NodeSummary;
use crate::wording::{percent, show_amount};
use crate::{Bottleneck, BottleneckKind};

/// A node that writes much meets its limit too, but seldom needs an evicted page.
const MIN_REFAULTS_PER_SECOND: f64 = 200.0;

pub(super) fn is_saturated(node: &NodeSummary) -> bool {
    node.memory_stall >= MIN_SHARE_OF_LATENCY || is_thrashing_at_limit(node)
}

fn is_thrashing_at_limit(node: &NodeSummary) -> bool {
    let waits_for_disk = node.blocked_share.max(node.busy_share - node.cpu - node.processor_wait);
    node.memory_limit.is_some() && node.refaults >= MIN_REFAULTS_PER_SECOND && waits_for_disk >= MIN_SHARE_OF_LATENCY
}

pub(super) fn is_short(suspect: &Suspect<'_>) -> Option<Bottleneck> {
    let node = suspect.node().filter(|node| is_saturated(node))?;
    let detail = node.memory_limit.map(|bytes| format!(", which is limited to {} MiB", bytes >> 20));
    let limit = format!("Requests wait for the memory of {}{}.", suspect.label(), detail.unwrap_or_default());
    let cause = Cause::without_call("The kernel evicts pages that it needs, and reads them from the disk again.");
    let mut found = suspect.bottleneck(BottleneckKind::Memory, limit, cause);
    if node.refaults > 0.0 {
        found.figures.push(format!("{} evicted pages a second are read again", show_amount(node.refaults)));
    }
    if node.memory_stall > 0.0 {
        found.figures.push(format!("a thread stalls for memory for {} of the time", percent(node.memory_stall)));
    }
    Some(found)
}
