//! The settings of the ring store, with their defaults, parsing and validation.

use std::time::Duration;

use base::units::{parse_count, parse_duration};
use proto::{Parameters, parse_default};

use crate::bugs::PlantedBug;
use crate::reference_protocol::PARAMETERS;

/// Largest cluster: nodes have numbers of 16 bits.
pub const MAX_NODES: usize = 1 << 15;

/// When a read repairs the replicas that lack its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repair {
    /// Before the read replies to the client.
    First,
    /// After the read has replied to the client.
    Later,
    /// Reads do not repair.
    Never,
}

/// The settings of a cluster, shared by all its servers and clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Number of servers.
    pub nodes: usize,
    /// N: how many servers keep each key.
    pub n: usize,
    /// R: how many of them a read queries. A write queries as many before it writes.
    pub r: usize,
    /// W: how many of them must have a new version before its write is acknowledged.
    pub w: usize,
    /// Whether other servers stand in for replicas that do not answer, and count towards quorums.
    pub sloppy: bool,
    /// When reads repair.
    pub repair: Repair,
    /// How many successors a member of the ring knows.
    pub successors: usize,
    /// The interval between stabilisation rounds.
    pub period: Duration,
    /// After how many unanswered requests a node is considered dead.
    pub tries: u32,
    /// After how long a message to a replica is repeated.
    pub repeat: Duration,
    /// With sloppy quorums, after how long another node stands in for a replica.
    pub slow: Duration,
    /// The timeout of a coordinator's work on an operation, and of a client's search for a server.
    pub patience: Duration,
    /// How often replicas run anti-entropy and hinted handoff.
    pub compare: Duration,
    /// The bug planted in this cluster, if any.
    pub bug: Option<PlantedBug>,
}

impl Settings {
    /// The default settings for a cluster of `nodes`: three replicas and majority quorums.
    pub fn new(nodes: usize) -> Self {
        let n = nodes.min(parse_default(PARAMETERS, "n", parse_count));
        Settings {
            nodes,
            n,
            r: n / 2 + 1,
            w: n / 2 + 1,
            sloppy: parse_default(PARAMETERS, "sloppy", str::parse),
            repair: Repair::First,
            successors: (nodes.saturating_sub(1) / 2).clamp(1, 8),
            period: parse_default(PARAMETERS, "period", parse_duration),
            tries: parse_default(PARAMETERS, "tries", str::parse),
            repeat: parse_default(PARAMETERS, "repeat", parse_duration),
            slow: parse_default(PARAMETERS, "slow", parse_duration),
            patience: parse_default(PARAMETERS, "patience", parse_duration),
            compare: parse_default(PARAMETERS, "compare", parse_duration),
            bug: None,
        }
    }

    /// Parses the settings that [`PARAMETERS`](crate::RingKv) lists. Missing ones keep their
    /// defaults.
    ///
    /// # Errors
    /// A message that starts with the setting's name.
    pub fn parse(parameters: &Parameters, nodes: usize) -> Result<Self, String> {
        let mut settings = Settings::new(nodes);
        proto::apply_parameters(parameters, |name, text| settings.set(name, text))?;
        settings.validated(parameters)
    }

    /// Whether this bug is planted.
    pub fn has(&self, bug: PlantedBug) -> bool {
        self.bug == Some(bug)
    }

    /// How many replicas must have a read's result, so that every later read quorum includes one.
    pub(crate) fn holders(&self) -> usize {
        self.n + 1 - self.r
    }

    fn set(&mut self, name: &str, text: &str) -> Result<(), String> {
        match name {
            "n" => self.n = parse_count(text)?,
            "r" => self.r = parse_count(text)?,
            "w" => self.w = parse_count(text)?,
            "sloppy" => self.sloppy = text.parse().map_err(|_| format!("`{text}` is not `true` or `false`"))?,
            "repair" => {
                self.repair = match text {
                    "first" => Repair::First,
                    "later" => Repair::Later,
                    "never" => Repair::Never,
                    _ => return Err(format!("`{text}` is not `first`, `later` or `never`")),
                }
            }
            "successors" => self.successors = parse_count(text)?,
            "period" => self.period = parse_duration(text)?,
            "tries" => self.tries = parse_count(text)?.try_into().unwrap_or(u32::MAX),
            "repeat" => self.repeat = parse_duration(text)?,
            "slow" => self.slow = parse_duration(text)?,
            "patience" => self.patience = parse_duration(text)?,
            "compare" => self.compare = parse_duration(text)?,
            "bug" => self.bug = PlantedBug::parse(text)?,
            _ => return Err("the ring has no such setting".into()),
        }
        Ok(())
    }

    /// If only N is set, R and W default to majorities of it.
    fn validated(mut self, given: &Parameters) -> Result<Self, String> {
        let Settings { nodes, n, .. } = self;
        if nodes == 0 || nodes > MAX_NODES {
            return Err(format!("a cluster of {nodes} nodes; the ring takes 1 to {MAX_NODES}"));
        }
        if n == 0 || n > nodes {
            return Err(format!("`n`: {n} replicas in a cluster of {nodes} nodes"));
        }
        for (name, quorum) in [("r", &mut self.r), ("w", &mut self.w)] {
            if !given.contains_key(name) {
                *quorum = n / 2 + 1;
            }
            if *quorum == 0 || *quorum > n {
                return Err(format!("`{name}`: {quorum} of {n} replicas"));
            }
        }
        for (name, span) in [("period", self.period), ("repeat", self.repeat), ("compare", self.compare)] {
            if span.is_zero() {
                return Err(format!("`{name}` must be greater than zero"));
            }
        }
        if self.successors == 0 {
            return Err("`successors`: a ring needs at least one".into());
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(pairs: &[(&str, &str)]) -> Result<Settings, String> {
        Settings::parse(&proto::parameters(pairs), 5)
    }

    #[test]
    fn settings_are_read_and_wrong_ones_are_named() {
        let settings = parse(&[("r", "1"), ("w", "3"), ("sloppy", "true"), ("bug", "wall-clock")]).unwrap();
        assert_eq!((settings.n, settings.r, settings.w, settings.sloppy), (3, 1, 3, true));
        assert!(settings.has(PlantedBug::WallClock));
        assert_eq!(parse(&[("n", "5")]).map(|settings| (settings.r, settings.w)), Ok((3, 3)), "majorities");
        assert_eq!(Settings::parse(&Parameters::new(), 1).map(|one| (one.n, one.r, one.w)), Ok((1, 1, 1)));
        for (name, text) in
            [("n", "6"), ("r", "4"), ("w", "0"), ("repair", "soon"), ("bug", "typo"), ("period", "0ms"), ("m", "1")]
        {
            let error = parse(&[(name, text)]).unwrap_err();
            assert!(error.starts_with(&format!("`{name}`")), "{error}");
        }
        assert!(Settings::parse(&Parameters::new(), 0).is_err());
    }
}
