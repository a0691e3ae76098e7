//! The results of load agents: latency by agent and by region, their clocks, and the load that is
//! missing because an agent was lost.

use base::escape::printable_line;
use base::units::{show_count, show_duration};
use serde::{Deserialize, Serialize};

use crate::results::{Check, LatencyUs, Verdict};
use crate::{checks, show};

/// The load phase of a run, as its agents have measured it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct AgentsReport {
    /// In the order of the plan.
    pub agents: Vec<AgentResults>,
    /// The merged histograms of the agents of each region.
    pub regions: Vec<LoadPart>,
}

/// The load of one agent or one region.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct LoadPart {
    /// The agent or the region.
    pub name: String,
    /// The operations that have ended.
    pub operations: u64,
    /// The number of operations that got a response.
    pub answered: u64,
    /// Their latency, by the agent's own clock.
    pub latency_us: LatencyUs,
}

/// One agent.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct AgentResults {
    /// Its name and its load.
    #[serde(flatten)]
    pub load: LoadPart,
    /// Its region, if it was given one.
    pub region: Option<String>,
    /// How far its time of day was ahead of the controller's at the start.
    pub clock_offset_us: f64,
    /// Its clock's drift in parts per million. `null` if it is within the uncertainty.
    pub clock_drift_ppm: Option<f64>,
    /// The greatest width of the bounds on its clock's offset.
    pub clock_uncertainty_us: f64,
    /// Whether two measurements of its clock contradicted each other.
    pub clock_jumped: bool,
    /// The bytes of its reports to the controller.
    pub reported_bytes: u64,
    /// How it was lost, or `null`.
    pub lost: Option<AgentLoss>,
}

/// How an agent was lost, and what is missing.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct AgentLoss {
    /// The time of its last report.
    pub at: f64,
    /// What the controller noticed.
    pub cause: String,
    /// For how long the load phase lacked its share.
    pub missing_seconds: f64,
    /// Its share of the arrivals in that time. `null` in a closed loop.
    pub missing_operations: Option<u64>,
    /// The writes that it may have sent, which the history has as `info`. `null` if the workload
    /// cannot regenerate them, or nothing is recorded.
    pub possible_writes: Option<u64>,
}

impl AgentsReport {
    /// Its file in the run folder.
    pub const FILE: &str = "agents.json";

    /// The headings of [`rows`](Self::rows).
    pub const HEADINGS: [&str; 9] =
        ["", "operations", "answered", "p50", "p99", "p99.9", "max", "clock offset", "uncertainty"];

    /// Whether the run had no agents.
    pub fn is_empty(&self) -> bool {
        self.agents.is_empty()
    }

    /// The cells of a row for each agent, and then for each region.
    pub fn rows(&self) -> Vec<Vec<String>> {
        let row = |name: String, load: &LoadPart, clock: [String; 2]| {
            let counts = [printable_line(&name), show_count(load.operations), show_count(load.answered)];
            let LatencyUs { p50, p99, p999, max, .. } = load.latency_us;
            counts.into_iter().chain([p50, p99, p999, max].map(show::micros)).chain(clock).collect()
        };
        let agent_row = |agent: &AgentResults| {
            let region = agent.region.as_ref().map_or(String::new(), |region| format!(" ({region})"));
            let name = format!("{}{region}{}", agent.load.name, if agent.lost.is_some() { ", lost" } else { "" });
            let sign = if agent.clock_offset_us < 0.0 { "-" } else { "+" };
            let offset = format!("{sign}{}", duration(agent.clock_offset_us.abs() / 1e6));
            row(name, &agent.load, [offset, duration(agent.clock_uncertainty_us / 1e6)])
        };
        let region_row = |region: &LoadPart| row(format!("region {}", region.name), region, Default::default());
        self.agents.iter().map(agent_row).chain(self.regions.iter().map(region_row)).collect()
    }

    /// One sentence for each agent that was lost.
    pub fn missing_load(&self) -> Vec<String> {
        let describe = |agent: &AgentResults| {
            let loss = agent.lost.as_ref()?;
            let count = loss.missing_operations.map(|count| format!(" (about {} operations)", show_count(count)));
            let writes = loss.possible_writes.filter(|count| *count > 0);
            let writes = writes.map(|count| format!("; {} possible writes count as unknown", show_count(count)));
            let name = &agent.load.name;
            let at = show::instant(loss.at);
            let cause = printable_line(&loss.cause);
            let missing =
                format!("1/{} of the load is missing for {}", self.agents.len(), duration(loss.missing_seconds));
            let details = count.unwrap_or_default() + &writes.unwrap_or_default();
            Some(format!("agent {name} was lost at {at} ({cause}): {missing}{details}"))
        };
        self.agents.iter().filter_map(describe).collect()
    }

    /// Checks that the agents have sent and reported the whole load. `horizon` is the time at which
    /// the checked history ends, if it ends early.
    pub fn check(&self, horizon: Option<f64>) -> Option<Check> {
        let mut reasons = self.missing_load();
        let jumped = self.agents.iter().find(|agent| agent.clock_jumped);
        reasons.extend(match (jumped, horizon) {
            (Some(agent), _) => Some(format!(
                "the clock of agent {} jumped, or drifts by more than `load.max_drift`, so the history cannot be checked",
                agent.load.name
            )),
            (None, Some(at)) => Some(format!(
                "the history is checked only up to {}, because an agent may have sent more than it reported",
                show::instant(at)
            )),
            (None, None) if self.is_empty() => return None,
            (None, None) => None,
        });
        let verdict = if reasons.is_empty() { Verdict::Valid } else { Verdict::Unknown };
        Some(Check { model: checks::AGENTS.into(), verdict, reason: reasons.join("; "), ..Check::default() })
    }
}

fn duration(seconds: f64) -> String {
    show_duration(std::time::Duration::try_from_secs_f64(seconds).unwrap_or_default())
}
