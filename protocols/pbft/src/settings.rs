//! The settings of PBFT, with their defaults, parsing and validation.

use std::sync::Arc;
use std::time::Duration;

use base::units::{parse_count, parse_duration, parse_size};
use base::{ByzantineModes, NodeId, Seed};
use proto::{Parameters, parse_default};

use crate::bugs::PlantedBug;
use crate::keys::{Ed25519, Keys, SimulatedKeys};
use crate::reference_protocol::PARAMETERS;

/// Largest cluster: sets of servers are one 64-bit word.
pub const MAX_NODES: usize = 64;

/// The settings of a cluster, shared by all its servers and clients.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Number of servers.
    pub nodes: usize,
    /// How long a request may wait before a view change. It doubles with each failed view change.
    pub view_timeout: Duration,
    /// How often a server reports its progress, so that others send what it lacks.
    pub status: Duration,
    /// A client's retransmission interval.
    pub repeat: Duration,
    /// The maximum bytes of requests in a batch.
    pub batch_bytes: usize,
    /// The maximum number of batches in flight.
    pub in_flight: u64,
    /// The number of batches between checkpoints.
    pub checkpoint_every: u64,
    /// The cryptography.
    pub keys: Arc<dyn Keys>,
    /// A server that is Byzantine from the start, and its modes. Seed searches use this.
    pub liar: Option<(NodeId, ByzantineModes)>,
    /// The bug planted in this cluster, if any.
    pub bug: Option<PlantedBug>,
}

impl Settings {
    /// The default settings for a cluster of `nodes`.
    pub fn new(nodes: usize) -> Self {
        Settings {
            nodes,
            view_timeout: parse_default(PARAMETERS, "view_timeout", parse_duration),
            status: parse_default(PARAMETERS, "status", parse_duration),
            repeat: parse_default(PARAMETERS, "repeat", parse_duration),
            batch_bytes: parse_default(PARAMETERS, "batch_bytes", parse_size) as usize,
            in_flight: parse_default(PARAMETERS, "in_flight", str::parse),
            checkpoint_every: parse_default(PARAMETERS, "checkpoint_every", str::parse),
            keys: Arc::new(SimulatedKeys(Seed(0))),
            liar: None,
            bug: None,
        }
    }

    /// Parses settings. Missing ones keep their defaults.
    ///
    /// # Errors
    /// A message that starts with the setting's name in backquotes.
    pub fn parse(parameters: &Parameters, nodes: usize) -> Result<Self, String> {
        let mut settings = Settings::new(nodes);
        proto::apply_parameters(parameters, |name, text| settings.set(name, text))?;
        settings.validated()
    }

    /// Whether this bug is planted.
    pub fn has(&self, bug: PlantedBug) -> bool {
        self.bug == Some(bug)
    }

    /// The number of Byzantine servers tolerated: f, of 3f + 1.
    pub fn max_faulty(&self) -> usize {
        self.nodes.saturating_sub(1) / 3
    }

    /// The quorum size, 2f + 1 of 3f + 1. Any two quorums share an honest server.
    pub fn quorum(&self) -> usize {
        (self.nodes + self.max_faulty()) / 2 + 1
    }

    /// How many view-change messages start a view: a quorum, unless a bug is planted.
    pub(crate) fn new_view_quorum(&self) -> usize {
        if self.has(PlantedBug::NewViewTooSoon) { self.max_faulty() + 1 } else { self.quorum() }
    }

    /// The primary of a view.
    pub fn primary(&self, view: u64) -> NodeId {
        NodeId((view % self.nodes as u64) as u16)
    }

    /// How far past the last stable checkpoint slots may be assigned.
    pub fn window(&self) -> u64 {
        2 * self.checkpoint_every + self.in_flight
    }

    fn set(&mut self, name: &str, text: &str) -> Result<(), String> {
        match name {
            "view_timeout" => self.view_timeout = parse_duration(text)?,
            "status" => self.status = parse_duration(text)?,
            "repeat" => self.repeat = parse_duration(text)?,
            "batch_bytes" => self.batch_bytes = parse_size(text)? as usize,
            "in_flight" => self.in_flight = parse_count(text)? as u64,
            "checkpoint_every" => self.checkpoint_every = parse_count(text)? as u64,
            "signatures" => {
                self.keys = match text {
                    "ed25519" => Arc::new(Ed25519::new(0)),
                    "fingerprints" => Arc::new(SimulatedKeys(Seed(0))),
                    _ => return Err(format!("`{text}` is neither `ed25519` nor `fingerprints`")),
                }
            }
            "liar" => {
                let number: usize = text.strip_prefix('n').and_then(|number| number.parse().ok()).unwrap_or(0);
                if !(1..=self.nodes).contains(&number) {
                    return Err(format!("`{text}` is not a node of this cluster; write `n1`"));
                }
                self.liar = Some((NodeId(number as u16 - 1), ByzantineModes::ALL));
            }
            "bug" => self.bug = PlantedBug::parse(text)?,
            _ => return Err("pbft has no such setting".into()),
        }
        Ok(())
    }

    fn validated(self) -> Result<Self, String> {
        if self.liar.is_some() && self.max_faulty() == 0 {
            return Err(format!("`liar`: of {} nodes none may lie; take 4", self.nodes));
        }
        if self.nodes == 0 || self.nodes > MAX_NODES {
            return Err(format!("a cluster of {} nodes; pbft takes 1 to {MAX_NODES}", self.nodes));
        }
        let durations = [("view_timeout", self.view_timeout), ("status", self.status), ("repeat", self.repeat)];
        if let Some((name, _)) = durations.iter().find(|(_, duration)| duration.is_zero()) {
            return Err(format!("`{name}` must be greater than zero"));
        }
        if self.in_flight == 0 || self.checkpoint_every == 0 {
            return Err("`in_flight` and `checkpoint_every` are at least 1".into());
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_quorums_share_more_servers_than_may_lie() {
        for nodes in 1..=MAX_NODES {
            let settings = Settings::new(nodes);
            assert!(2 * settings.quorum() > nodes + settings.max_faulty(), "{nodes}");
            assert!(settings.quorum() + settings.max_faulty() <= nodes, "{nodes}: all who are honest are enough");
        }
        assert_eq!((Settings::new(4).max_faulty(), Settings::new(4).quorum()), (1, 3));
    }
}
