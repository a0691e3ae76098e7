//! The settings of the transactional store, with their defaults, parsing and validation.

use std::time::Duration;

use base::units::{parse_count, parse_duration};
use base::{NodeId, NodeSet};
use proto::{Parameters, parse_default};

use crate::bugs::PlantedBug;
use crate::id::TxnId;
use crate::reference_protocol::PARAMETERS;

/// The atomic commit protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Commitment {
    /// Two-phase commit.
    TwoPhase,
    /// Three-phase commit.
    ThreePhase,
}

/// The settings of a cluster, shared by all its servers and clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Number of servers.
    pub nodes: usize,
    /// The atomic commit protocol.
    pub protocol: Commitment,
    /// The number of nodes that decide a transaction by majority. It is odd; 3 tolerate one crash.
    pub coordinators: usize,
    /// How many nodes keep each key. A write goes to all of them, a read to one.
    pub copies: usize,
    /// How long to wait before resending an unanswered message.
    pub repeat: Duration,
    /// A server that is silent for this long is considered dead.
    pub silence: Duration,
    /// The timeout of a coordinator that waits for votes, and of a client that looks for a server.
    pub patience: Duration,
    /// The number of log records between checkpoints.
    pub checkpoint: u64,
    /// The bug planted in this cluster, if any.
    pub bug: Option<PlantedBug>,
}

impl Settings {
    /// The default settings for a cluster of `nodes`.
    pub fn new(nodes: usize) -> Self {
        Settings {
            nodes,
            protocol: Commitment::TwoPhase,
            coordinators: parse_default(PARAMETERS, "coordinators", str::parse),
            copies: parse_default(PARAMETERS, "copies", str::parse),
            repeat: parse_default(PARAMETERS, "repeat", parse_duration),
            silence: parse_default(PARAMETERS, "silence", parse_duration),
            patience: parse_default(PARAMETERS, "patience", parse_duration),
            checkpoint: parse_default(PARAMETERS, "checkpoint", str::parse),
            bug: None,
        }
    }

    /// Parses settings. Missing ones keep their defaults.
    ///
    /// # Errors
    /// A message that starts with the setting's name.
    pub fn parse(parameters: &Parameters, nodes: usize) -> Result<Self, String> {
        let mut settings = Settings::new(nodes);
        proto::apply_parameters(parameters, |name, text| settings.set(name, text))?;
        settings.with_bug(settings.bug).validated()
    }

    /// Plants a bug, and enables the feature that it is in.
    #[must_use]
    pub fn with_bug(&self, bug: Option<PlantedBug>) -> Self {
        let mut settings = Settings { bug, ..self.clone() };
        match bug {
            Some(PlantedBug::AbortOfOtherKey) => settings.coordinators = settings.coordinators.max(3),
            Some(PlantedBug::SilenceIsDeath) => {
                settings.protocol = Commitment::ThreePhase;
                settings.coordinators = 1;
            }
            _ => {}
        }
        settings
    }

    /// Whether this bug is planted.
    pub fn has(&self, bug: PlantedBug) -> bool {
        self.bug == Some(bug)
    }

    /// The acceptors of a transaction's decision: its coordinator and the following nodes.
    pub(crate) fn acceptors(&self, id: TxnId) -> NodeSet {
        (0..self.coordinators).map(|next| NodeId(((id.node.index() + next) % self.nodes) as u16)).collect()
    }

    /// Whether the coordinator is replicated.
    pub(crate) fn is_replicated(&self) -> bool {
        self.coordinators > 1
    }

    fn set(&mut self, name: &str, text: &str) -> Result<(), String> {
        match name {
            "protocol" => {
                self.protocol = match text {
                    "2pc" => Commitment::TwoPhase,
                    "3pc" => Commitment::ThreePhase,
                    _ => return Err(format!("there is no `{text}`; choose `2pc` or `3pc`")),
                }
            }
            "coordinators" => self.coordinators = parse_count(text)?,
            "copies" => self.copies = parse_count(text)?,
            "repeat" => self.repeat = parse_duration(text)?,
            "silence" => self.silence = parse_duration(text)?,
            "patience" => self.patience = parse_duration(text)?,
            "checkpoint" => self.checkpoint = parse_count(text)? as u64,
            "bug" => self.bug = PlantedBug::parse(text)?,
            _ => return Err("commit-kv has no such setting".into()),
        }
        Ok(())
    }

    fn validated(self) -> Result<Self, String> {
        let Settings { nodes, coordinators, copies, .. } = self;
        if nodes == 0 || nodes > NodeSet::LIMIT {
            return Err(format!("a cluster of {nodes} nodes; commit-kv takes 1 to {}", NodeSet::LIMIT));
        }
        if !(1..=nodes).contains(&copies) {
            return Err(format!("`copies` is {copies} in a cluster of {nodes} nodes"));
        }
        if !(1..=nodes).contains(&coordinators) || coordinators.is_multiple_of(2) {
            return Err(format!("`coordinators` is {coordinators}; choose an odd number up to the {nodes} nodes"));
        }
        if coordinators > 1 && self.protocol == Commitment::ThreePhase {
            return Err("`coordinators`: three-phase commit has one; it does without it when it dies".into());
        }
        if self.repeat.is_zero() || self.silence < self.repeat {
            return Err("`silence` must be at least `repeat`, which must be greater than zero".into());
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_read_and_wrong_ones_are_named() {
        let parse = |pairs: &[(&str, &str)]| Settings::parse(&proto::parameters(pairs), 4);
        let settings = parse(&[("coordinators", "3"), ("copies", "2"), ("bug", "reads-in-doubt")]).expect("legal");
        assert_eq!((settings.coordinators, settings.copies), (3, 2));
        assert!(settings.has(PlantedBug::ReadsInDoubt));
        let three = parse(&[("bug", "silence-is-death")]).expect("legal");
        assert_eq!(three.protocol, Commitment::ThreePhase, "a bug brings what it is a bug of");
        for (name, text) in [
            ("protocol", "4pc"),
            ("coordinators", "2"),
            ("coordinators", "5"),
            ("copies", "0"),
            ("repeat", "0ms"),
            ("silence", "1ms"),
            ("bug", "typo"),
            ("typo", "1"),
        ] {
            let error = parse(&[(name, text)]).expect_err(name);
            assert!(error.starts_with('`'), "{error}");
        }
        assert!(parse(&[("protocol", "3pc"), ("coordinators", "3")]).is_err());
        assert!(Settings::parse(&Parameters::new(), 0).is_err());
    }
}
