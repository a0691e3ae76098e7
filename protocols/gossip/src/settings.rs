//! The settings of gossip, with their defaults, parsing and validation.

use std::time::Duration;

use base::units::{parse_count, parse_duration};
use proto::{Parameters, parse_default};

use crate::bugs::PlantedBug;
use crate::reference_protocol::PARAMETERS;

/// How updates are exchanged with the random members contacted in each round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Spread {
    /// Members with updates send them.
    Push,
    /// All members request updates.
    Pull,
    /// All members send and request updates.
    PushPull,
}

impl Spread {
    /// Every mode, with its name.
    pub const ALL: [(&'static str, Spread); 3] =
        [("push", Spread::Push), ("pull", Spread::Pull), ("push-pull", Spread::PushPull)];

    pub(crate) fn pushes(self) -> bool {
        self != Spread::Pull
    }

    pub(crate) fn pulls(self) -> bool {
        self != Spread::Push
    }
}

/// The settings of a cluster, shared by all its servers and clients.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    /// Number of nodes that may become members.
    pub nodes: usize,
    /// Whether all members know each other from the start. Otherwise a member knows only the
    /// addresses.
    pub joined: bool,
    /// How often a member probes another.
    pub period: Duration,
    /// The timeout of a direct probe, after which indirect probes are requested.
    pub timeout: Duration,
    /// How many members are asked to probe indirectly.
    pub relays: usize,
    /// The suspicion timeout in periods, which is multiplied by log10 of the number of members.
    pub suspicion: u32,
    /// Whether Lifeguard's local health score and dynamic suspicion timeout are enabled.
    pub lifeguard: bool,
    /// The length of a round of gossip.
    pub round: Duration,
    /// How many members each contacts per round.
    pub fanout: usize,
    /// The dissemination mode.
    pub spread: Spread,
    /// The retransmission factor λ: each member sends a rumour λ·ln n times.
    pub interest: f64,
    /// The interval between anti-entropy exchanges.
    pub repair: Duration,
    /// The number of log records between checkpoints.
    pub checkpoint: u64,
    /// How long a client looks for a server that responds.
    pub patience: Duration,
    /// The bug planted in this cluster, if any.
    pub bug: Option<PlantedBug>,
}

/// How many independent accusers reduce the suspicion timeout to its minimum.
pub(crate) const ACCUSERS: usize = 3;
/// How much longer a suspicion lasts if it has only one accuser.
pub(crate) const LONE_ACCUSER_FACTOR: u32 = 6;

impl Settings {
    /// The default settings for a cluster of `nodes`.
    pub fn new(nodes: usize) -> Self {
        Settings {
            nodes,
            joined: parse_default(PARAMETERS, "joined", str::parse),
            period: parse_default(PARAMETERS, "period", parse_duration),
            timeout: parse_default(PARAMETERS, "timeout", parse_duration),
            relays: parse_default(PARAMETERS, "relays", str::parse),
            suspicion: parse_default(PARAMETERS, "suspicion", str::parse),
            lifeguard: parse_default(PARAMETERS, "lifeguard", str::parse),
            round: parse_default(PARAMETERS, "round", parse_duration),
            fanout: parse_default(PARAMETERS, "fanout", str::parse),
            spread: Spread::Push,
            interest: parse_default(PARAMETERS, "interest", str::parse),
            repair: parse_default(PARAMETERS, "repair", parse_duration),
            checkpoint: parse_default(PARAMETERS, "checkpoint", str::parse),
            patience: parse_default(PARAMETERS, "patience", parse_duration),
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
        settings.validated()
    }

    /// Whether this bug is planted.
    pub fn has(&self, bug: PlantedBug) -> bool {
        self.bug == Some(bug)
    }

    /// How often a member sends a rumour in a cluster of this size.
    pub fn transmissions(&self, members: usize) -> u32 {
        (self.interest * (members as f64 + 1.0).ln()).ceil().max(1.0) as u32
    }

    /// The minimum and maximum time that a suspect has to refute, in a cluster of this size.
    pub fn suspicion_range(&self, members: usize) -> (Duration, Duration) {
        let min = self.period.mul_f64(f64::from(self.suspicion) * (members as f64).log10().max(1.0));
        (min, if self.lifeguard { min * LONE_ACCUSER_FACTOR } else { min })
    }

    fn set(&mut self, name: &str, text: &str) -> Result<(), String> {
        match name {
            "joined" => self.joined = parse_flag(text)?,
            "period" => self.period = parse_duration(text)?,
            "timeout" => self.timeout = parse_duration(text)?,
            "relays" => self.relays = parse_count(text)?,
            "suspicion" => self.suspicion = parse_count(text)?.try_into().map_err(|_| "is too large".to_string())?,
            "lifeguard" => self.lifeguard = parse_flag(text)?,
            "round" => self.round = parse_duration(text)?,
            "fanout" => self.fanout = parse_count(text)?,
            "spread" => {
                let known = Spread::ALL.iter().find(|(name, _)| *name == text);
                let none = || format!("there is no `{text}`; choose `push`, `pull` or `push-pull`");
                self.spread = known.ok_or_else(none)?.1;
            }
            "interest" => self.interest = text.parse().map_err(|_| format!("`{text}` is not a number"))?,
            "repair" => self.repair = parse_duration(text)?,
            "checkpoint" => self.checkpoint = parse_count(text)? as u64,
            "patience" => self.patience = parse_duration(text)?,
            "bug" => self.bug = PlantedBug::parse(text)?,
            _ => return Err("gossip has no such setting".into()),
        }
        Ok(())
    }

    fn validated(self) -> Result<Self, String> {
        if self.nodes == 0 || self.nodes > MAX_NODES {
            return Err(format!("a cluster of {} nodes; gossip takes 1 to {MAX_NODES}", self.nodes));
        }
        if self.timeout.is_zero() || self.timeout * 2 > self.period {
            return Err("`timeout` must be greater than zero, and at most half of `period`: others need as long".into());
        }
        if self.round.is_zero() || self.repair.is_zero() {
            return Err("`round` and `repair` must be greater than zero".into());
        }
        if self.fanout == 0 || self.suspicion == 0 {
            return Err("`fanout` and `suspicion` must be at least 1".into());
        }
        if !(0.1..=100.0).contains(&self.interest) {
            return Err(format!("`interest` is {}; choose a number from 0.1 to 100", self.interest));
        }
        Ok(self)
    }
}

/// The largest cluster that a simulation supports.
const MAX_NODES: usize = 50_000;

fn parse_flag(text: &str) -> Result<bool, String> {
    text.parse().map_err(|_| format!("`{text}` is neither `true` nor `false`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_read_and_wrong_ones_are_named() {
        let parse = |pairs: &[(&str, &str)]| Settings::parse(&proto::parameters(pairs), 5);
        let settings = parse(&[("spread", "push-pull"), ("lifeguard", "false"), ("interest", "1.5")]).expect("legal");
        assert_eq!((settings.spread, settings.lifeguard, settings.transmissions(5)), (Spread::PushPull, false, 3));
        assert_eq!(settings.suspicion_range(1000).0, settings.period * 12);
        for (name, text) in [
            ("spread", "shout"),
            ("timeout", "0ms"),
            ("timeout", "150ms"),
            ("round", "0ms"),
            ("fanout", "0"),
            ("interest", "NaN"),
            ("interest", "0"),
            ("joined", "yes"),
            ("bug", "typo"),
            ("typo", "1"),
        ] {
            let error = parse(&[(name, text)]).expect_err(name);
            assert!(error.starts_with('`'), "{error}");
        }
        assert!(Settings::parse(&Parameters::new(), 0).is_err());
    }
}
