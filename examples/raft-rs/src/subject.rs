//! Makes the cluster the subject of a seed search: how to build a world, which settings vary, and
//! how the history is checked.

use base::{NodeId, NodeSet, Rng};
use check::Verdict;
use history::{AdminAction, History, Operation};
use proto::{Parameters, Target};
use sim::explore::{Case, Finding, HistoryVerdict, SearchSubject};
use sim::{Options, World};

use crate::RaftRs;
use crate::settings::Settings;

pub struct RaftRsSubject;

impl SearchSubject for RaftRsSubject {
    fn world(&self, case: &Case, options: Options) -> Result<World, String> {
        let settings = Settings::parse(&case.parameters, case.nodes)?;
        Ok(World::new(RaftRs { nodes: case.nodes, settings }, case.nodes, options))
    }

    fn knobs(&self, rng: &mut Rng, nodes: usize) -> Parameters {
        Settings::draw(rng, nodes)
    }

    /// Draws membership changes, leader transfers and snapshots. Some runs use only one kind.
    ///
    /// At least three members remain. The library uses the membership changes that it has applied,
    /// and a crash may take a server back to before the last one. With one or two members, none
    /// might then be able to lead.
    fn actions(&self, rng: &mut Rng, nodes: usize, count: usize) -> Vec<(AdminAction, Target)> {
        let kinds = *rng.pick(&[(0, 2), (0, 3), (0, 4), (2, 3)]);
        let node = |rng: &mut Rng| NodeId(rng.below(nodes as u64) as u16);
        let mut action = |_| match rng.within(kinds.0..=kinds.1 - 1) {
            0 | 1 => {
                let removed: NodeSet = (0..rng.within(0..=nodes.saturating_sub(3) as u64)).map(|_| node(rng)).collect();
                (AdminAction::Members(NodeSet::first(nodes).without(removed)), Target::Leader)
            }
            2 => (AdminAction::Transfer(node(rng)), Target::Leader),
            _ => (AdminAction::Compact, Target::Only(node(rng))),
        };
        (0..count).map(&mut action).collect()
    }

    fn judge(&self, operations: &[Operation]) -> HistoryVerdict {
        let history = History::from_operations(operations.to_vec());
        let options = check::Options { budget: 50_000, ..check::Options::default() };
        let report = check::check(&history, &check::LINEARIZABLE, &options);
        match report.verdict {
            Verdict::Valid => HistoryVerdict::Holds,
            Verdict::Unknown { .. } => HistoryVerdict::Undecided,
            Verdict::Invalid => HistoryVerdict::Broken(Finding {
                by: check::LINEARIZABLE.name.into(),
                sentence: report.anomalies.first().map_or(String::new(), |anomaly| anomaly.story.join(" ")),
            }),
        }
    }
}
