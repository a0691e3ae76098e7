//! The moves of a case: `[[faults.moves]]`. Their faults are those of the case, so whatever counts, compares
//! or changes faults needs no knowledge of moves.

use std::collections::BTreeMap;

use plan::FromValue;
use serde::{Deserialize, Serialize};

use super::{Case, DrawnFault};
use crate::kinds::FaultOptions;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct DrawnMove {
    pub name: String,
    pub roles: BTreeMap<String, Vec<String>>,
    /// The role that the leader takes.
    pub leader: Option<String>,
    pub steps: Vec<DrawnStep>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum DrawnStep {
    /// These two have the index of a fault of the case.
    Begin(usize),
    Heal(usize),
    Wait {
        event: String,
        limit_ms: u64,
        options: FaultOptions,
    },
    Sleep(u64),
    Clients(String),
}

impl Case {
    pub(crate) fn has_moves(&self) -> bool {
        !self.sequence.is_empty()
    }

    /// The case with only some of its faults, by their indexes. A move goes with its last fault.
    pub(crate) fn with_faults(&self, is_kept: impl Fn(usize) -> bool) -> Case {
        let kept = Vec::from_iter((0..self.faults.len()).filter(|index| is_kept(*index)));
        let mut case = Case { faults: kept.iter().map(|index| self.faults[*index].clone()).collect(), ..self.clone() };
        for drawn in &mut case.sequence {
            drawn.steps.retain_mut(|step| match step {
                DrawnStep::Begin(index) | DrawnStep::Heal(index) => {
                    kept.binary_search(index).map(|new_index| *index = new_index).is_ok()
                }
                _ => true,
            });
        }
        case.sequence.retain(|drawn| drawn.fault_indexes().next().is_some());
        case
    }

    pub(crate) fn without_faults(&self) -> Case {
        self.with_faults(|_| false)
    }

    /// The value of `faults.moves`.
    pub(crate) fn moves_toml(&self) -> String {
        format!("[{}]", Vec::from_iter(self.sequence.iter().map(|drawn| drawn.to_toml(&self.faults))).join(", "))
    }

    /// How long its moves take if each wait reaches its limit.
    pub(crate) fn limit_of_moves_ms(&self) -> u64 {
        let limit_ms = |step: &DrawnStep| match step {
            DrawnStep::Wait { limit_ms, .. } | DrawnStep::Sleep(limit_ms) => *limit_ms,
            _ => 0,
        };
        self.sequence.iter().flat_map(|drawn| &drawn.steps).map(limit_ms).sum()
    }
}

impl DrawnMove {
    pub(crate) fn fault_indexes(&self) -> impl Iterator<Item = usize> {
        self.steps.iter().filter_map(|step| if let DrawnStep::Begin(index) = step { Some(*index) } else { None })
    }

    fn to_toml(&self, faults: &[DrawnFault]) -> String {
        let steps = Vec::from_iter(self.steps.iter().map(|step| format!("{{ {} }}", step.pairs(faults).join(", "))));
        let mut pairs = vec![format!("name = {}", self.name.literal()), format!("roles = {}", self.roles.literal())];
        pairs.extend(self.leader.as_ref().map(|role| format!("leader = {}", role.literal())));
        format!("{{ {}, steps = [{}] }}", pairs.join(", "), steps.join(", "))
    }
}

impl DrawnStep {
    fn pairs(&self, faults: &[DrawnFault]) -> Vec<String> {
        match self {
            DrawnStep::Begin(index) => faults[*index].pairs_without_times(),
            DrawnStep::Heal(index) => {
                let fault = &faults[*index];
                let mut pairs = vec![format!(r#"heal = "{}""#, fault.kind)];
                pairs.extend(fault.options.get("target").map(|target| format!("target = {target}")));
                pairs
            }
            DrawnStep::Wait { event, limit_ms, options } => {
                let mut pairs = vec![format!("wait = {}", event.literal())];
                pairs.extend(options.iter().map(|(key, value)| format!("{key} = {value}")));
                pairs.push(format!(r#"within = "{limit_ms}ms""#));
                pairs
            }
            DrawnStep::Sleep(ms) => vec![format!(r#"sleep = "{ms}ms""#)],
            DrawnStep::Clients(access) => vec![format!("clients = {}", access.literal())],
        }
    }
}
