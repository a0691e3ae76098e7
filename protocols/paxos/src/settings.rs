//! The settings of Paxos, with their defaults, parsing and validation.

use std::time::Duration;

use base::units::{parse_count, parse_duration};
use proto::{Parameters, parse_default};

use crate::bugs::PlantedBug;
use crate::reference_protocol::PARAMETERS;

/// Largest cluster: sets of acceptors are one 64-bit word.
pub const MAX_NODES: usize = 64;

/// The settings of a cluster, shared by all its servers and clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Number of servers.
    pub nodes: usize,
    /// The size of a phase-1 quorum. `prepare_quorum + accept_quorum` must exceed `nodes`.
    pub prepare_quorum: usize,
    /// The size of a phase-2 quorum.
    pub accept_quorum: usize,
    /// The limit of a rejected proposer's first random backoff. It doubles with each rejection.
    pub back_off: Duration,
    /// The longest backoff.
    pub longest_back_off: Duration,
    /// The retransmission interval.
    pub repeat: Duration,
    /// The timeout of a server's work on an operation, and of a client's search for a server.
    pub patience: Duration,
    /// The bug planted in this cluster, if any.
    pub bug: Option<PlantedBug>,
}

impl Settings {
    /// The default settings for a cluster of `nodes`, with majority quorums.
    pub fn new(nodes: usize) -> Self {
        Settings {
            nodes,
            prepare_quorum: nodes / 2 + 1,
            accept_quorum: nodes / 2 + 1,
            back_off: parse_default(PARAMETERS, "back_off", parse_duration),
            longest_back_off: parse_default(PARAMETERS, "longest_back_off", parse_duration),
            repeat: parse_default(PARAMETERS, "repeat", parse_duration),
            patience: parse_default(PARAMETERS, "patience", parse_duration),
            bug: None,
        }
    }

    /// Parses `prepare_quorum`, `accept_quorum`, `back_off`, `longest_back_off`, `repeat`,
    /// `patience` and `bug`. Missing settings keep their defaults.
    pub fn parse(parameters: &Parameters, nodes: usize) -> Result<Self, String> {
        let mut settings = Settings::new(nodes);
        proto::apply_parameters(parameters, |name, text| settings.set(name, text))?;
        settings.validated()
    }

    /// Whether this bug is planted.
    pub fn has(&self, bug: PlantedBug) -> bool {
        self.bug == Some(bug)
    }

    /// How many acceptors have to promise, with the planted bug if there is one.
    pub(crate) fn promises(&self) -> usize {
        if self.has(PlantedBug::QuorumsDisjoint) { self.nodes / 2 } else { self.prepare_quorum }
    }

    /// How many acceptors have to accept, with the planted bug if there is one.
    pub(crate) fn acceptances(&self) -> usize {
        if self.has(PlantedBug::QuorumsDisjoint) { self.nodes / 2 } else { self.accept_quorum }
    }

    fn set(&mut self, name: &str, text: &str) -> Result<(), String> {
        match name {
            "prepare_quorum" => self.prepare_quorum = parse_count(text)?,
            "accept_quorum" => self.accept_quorum = parse_count(text)?,
            "back_off" => self.back_off = parse_duration(text)?,
            "longest_back_off" => self.longest_back_off = parse_duration(text)?,
            "repeat" => self.repeat = parse_duration(text)?,
            "patience" => self.patience = parse_duration(text)?,
            "bug" => self.bug = PlantedBug::parse(text)?,
            _ => return Err("paxos has no such setting".into()),
        }
        Ok(())
    }

    fn validated(self) -> Result<Self, String> {
        let Settings { nodes, prepare_quorum, accept_quorum, .. } = self;
        if nodes == 0 || nodes > MAX_NODES {
            return Err(format!("a cluster of {nodes} nodes; paxos takes 1 to {MAX_NODES}"));
        }
        if [prepare_quorum, accept_quorum].iter().any(|quorum| !(1..=nodes).contains(quorum)) {
            return Err(format!("quorums of {prepare_quorum} and {accept_quorum} in a cluster of {nodes} nodes"));
        }
        if prepare_quorum + accept_quorum <= nodes {
            return Err(format!(
                "`prepare_quorum` {prepare_quorum} and `accept_quorum` {accept_quorum} need not overlap in a cluster of {nodes} nodes"
            ));
        }
        if self.back_off.is_zero() || self.repeat.is_zero() {
            return Err("`back_off` and `repeat` must be greater than zero".into());
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(pairs: &[(&str, &str)]) -> Result<Settings, String> {
        let parameters = pairs.iter().map(|(name, text)| (name.to_string(), text.to_string())).collect();
        Settings::parse(&parameters, 5)
    }

    #[test]
    fn settings_are_read_and_wrong_ones_are_named() {
        let settings = parse(&[("prepare_quorum", "4"), ("accept_quorum", "2"), ("bug", "read-local")]).unwrap();
        assert_eq!((settings.prepare_quorum, settings.accept_quorum), (4, 2));
        assert!(settings.has(PlantedBug::ReadLocal));
        for (name, text) in
            [("acept_quorum", "3"), ("accept_quorum", "2"), ("accept_quorum", "6"), ("bug", "typo"), ("repeat", "0ms")]
        {
            assert!(parse(&[(name, text)]).is_err(), "{name} = {text}");
        }
        assert!(Settings::parse(&Parameters::new(), 0).is_err());
    }
}
