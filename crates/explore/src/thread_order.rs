//! The order that a case gives to the threads of test commands or nodes, and the ways to make it smaller.

use plan::{FromValue, Table};
use serde::{Deserialize, Serialize};

use crate::test_hold::TestHold;

/// Shorter ones are no different from a change point.
const MIN_STARVATION_US: u64 = 300;
/// Change points are taken out in up to so many parts.
const MAX_PARTS: usize = 16;

/// `[virtual.thread_order]`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct DrawnOrder {
    pub is_for_nodes: bool,
    pub functions: Vec<String>,
    pub limit: u64,
    pub one_in: u64,
    /// Set once its run has failed.
    pub changes: Option<Vec<String>>,
    pub starvation_us: u64,
    /// `virtual.test_stacks`.
    pub keeps_stacks: bool,
}

impl DrawnOrder {
    pub(crate) const SETTING: &str = "virtual.thread_order";

    pub(crate) fn from_plan(table: &Table<'_>) -> DrawnOrder {
        let order = virtual_backend::thread_order::from_plan(table);
        DrawnOrder {
            is_for_nodes: order.is_for_nodes,
            functions: order.functions,
            limit: order.limit,
            one_in: order.one_in,
            changes: order.changes,
            starvation_us: order.starvation.as_micros() as u64,
            keeps_stacks: false,
        }
    }

    /// Overrides, as for `--set`.
    pub(crate) fn settings(&self) -> Vec<(String, String)> {
        let mut options = vec![
            ("of", if self.is_for_nodes { "nodes" } else { "tests" }.to_string()),
            ("functions", self.functions.literal()),
            ("limit", self.limit.to_string()),
            ("one_in", self.one_in.to_string()),
        ];
        options.extend(self.changes.as_ref().map(|changes| ("changes", changes.literal())));
        options.extend((self.starvation_us > 0).then(|| ("starve", format!("{}us", self.starvation_us))));
        let stacks = self.keeps_stacks.then(|| (TestHold::STACKS_SETTING.to_string(), "true".to_string()));
        let in_table = options.into_iter().map(|(key, value)| (format!("{}.{key}", DrawnOrder::SETTING), value));
        in_table.chain(stacks).collect()
    }

    /// Takes the change points that its run has had, which repeat that run.
    pub(crate) fn set_changes(&mut self, changes: Vec<String>) {
        if changes.is_empty() {
            self.starvation_us = 0;
        }
        self.changes = Some(changes);
    }

    pub(crate) fn with_shorter_starvation(&self) -> Vec<DrawnOrder> {
        let spans = [0, (self.starvation_us / 3).max(MIN_STARVATION_US)].into_iter();
        let shorter = spans.filter(|span_us| *span_us < self.starvation_us);
        shorter.map(|starvation_us| DrawnOrder { starvation_us, ..self.clone() }).collect()
    }

    /// Without its change points, or else without a half of them, a quarter, and so on.
    pub(crate) fn with_fewer_changes(&self) -> Vec<DrawnOrder> {
        let changes = self.changes.as_deref().unwrap_or_default();
        let mut sizes = Vec::from_iter((0..=MAX_PARTS.ilog2()).map(|halvings| changes.len().div_ceil(1 << halvings)));
        sizes.dedup();
        sizes.retain(|size| *size > 0);
        let without = |dropped: &[String]| {
            let kept = changes.iter().filter(|change| !dropped.contains(change));
            DrawnOrder { changes: Some(kept.cloned().collect()), ..self.clone() }
        };
        sizes.into_iter().flat_map(|size| changes.rchunks(size)).map(without).collect()
    }

    pub(crate) fn with_stacks(&self) -> Vec<DrawnOrder> {
        Vec::from_iter((!self.keeps_stacks).then(|| DrawnOrder { keeps_stacks: true, ..self.clone() }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shrinking_ends_at_the_change_points_that_matter() {
        let changes = Some((1..=100).map(|pass| format!("pay#{pass}")).collect());
        let needed = ["pay#7", "pay#60"].map(String::from);
        let mut order = DrawnOrder { changes, starvation_us: 9_000, ..DrawnOrder::default() };
        let fails = |it: &DrawnOrder| needed.iter().all(|change| it.changes.as_ref().unwrap().contains(change));
        for rule in [DrawnOrder::with_shorter_starvation, DrawnOrder::with_fewer_changes] {
            while let Some(smaller) = rule(&order).into_iter().find(fails) {
                order = smaller;
            }
        }
        assert_eq!((order.changes.unwrap(), order.starvation_us), (needed.into(), 0));
    }
}
