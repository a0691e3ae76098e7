//! What the terminal and the page share of a load's report.

use diagnosis::{CLIENTS, CallLoad, Diagnosis, NodeLoad, show_amount};

use crate::{Finding, FindingKind, RunResults, Verdict, show};

pub(crate) const NODE_COLUMNS: [&str; 6] = ["", "CPU", "per request", "wait for CPU", "wait for disk", "unread"];
pub(crate) const CALL_COLUMNS: [&str; 4] = ["per request", "light load", "heavy load", "in flight"];

impl RunResults {
    /// Whether the report is about speed: the run had a load by the wall clock, and nothing worse than
    /// a missed objective.
    pub(crate) fn is_about_load(&self) -> bool {
        let has_worse = self.main_failure().is_some_and(|failure| failure.kind != FindingKind::ObjectiveMissed);
        self.load.operations.total() > 0 && self.has_real_time() && self.verdict != Verdict::Invalid && !has_worse
    }

    /// In virtual time, latencies only follow from the settings.
    pub(crate) fn has_real_time(&self) -> bool {
        !["virtual", "simulated"].contains(&self.info.testbed.as_str())
    }

    /// The failure to begin with. One slow request says less than the bottleneck.
    pub(crate) fn opening_failure(&self) -> Option<&Finding> {
        if self.is_about_load() && self.performance.diagnosis.bottleneck.is_some() { None } else { self.main_failure() }
    }
}

pub(crate) fn node_cells(node: &NodeLoad) -> Vec<String> {
    let mut cells = vec![format!("{:.0} %", node.cpu * 100.0), show::seconds(node.cpu_per_request)];
    cells.extend([node.processor_wait, node.disk_wait, node.unread].map(show_amount));
    cells
}

pub(crate) fn call_cells(call: &CallLoad) -> [String; 4] {
    let [light, heavy] = [call.light_seconds, call.heavy_seconds].map(|time| time.map_or("-".into(), show::seconds));
    [show_amount(call.per_request), light, heavy, show_amount(call.in_flight)]
}

/// The calls between the services. Those of the clients have the table of steps.
pub(crate) fn inner_calls(diagnosis: &Diagnosis) -> impl Iterator<Item = &CallLoad> {
    diagnosis.calls.iter().filter(|call| call.from != CLIENTS)
}
