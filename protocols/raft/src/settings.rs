//! The settings of Raft, with their defaults, parsing and validation.

use std::ops::RangeInclusive;
use std::time::Duration;

use base::NodeSet;
use base::units::{parse_count, parse_duration, parse_share, parse_size};
use proto::{Parameters, parse_default};

use crate::bugs::PlantedBug;
use crate::reference_protocol::PARAMETERS;

/// Largest cluster: sets of voters are one 64-bit word.
pub const MAX_NODES: usize = 64;

/// The settings of a cluster, shared by all its replicas and clients.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    /// Number of servers.
    pub nodes: usize,
    /// The interval between heartbeats.
    pub heartbeat: Duration,
    /// A follower that hears from no leader for a random time in this range starts an election. The
    /// paper requires broadcast time ≪ election timeout ≪ time between failures (§5.6).
    pub election_timeout: RangeInclusive<Duration>,
    /// The maximum bytes of entries in one append message. A larger entry is sent alone.
    pub append_bytes: usize,
    /// The maximum number of append messages in flight to one follower.
    pub in_flight: usize,
    /// The maximum bytes of entries in flight to one follower.
    pub in_flight_bytes: usize,
    /// A leader with this many uncommitted entries refuses further commands as overloaded.
    pub uncommitted: usize,
    /// A leader with this many bytes of uncommitted entries refuses further commands as overloaded.
    pub uncommitted_bytes: usize,
    /// A replica with this many unanswered reads refuses further ones as overloaded.
    pub reads: usize,
    /// How many servers, from the first, are initial members; `None` means all. The others wait to
    /// be added.
    pub members: Option<usize>,
    /// The number of applied entries between snapshots. Large entries bring one sooner.
    pub snapshot_entries: u64,
    /// How many entries covered by a snapshot stay in the log, for followers that are slightly
    /// behind. At most 16 MiB of them stay.
    pub snapshot_keep: u64,
    /// Bytes of a snapshot in one message.
    pub chunk_bytes: usize,
    /// The share by which one server's clock may run faster than another's (0.1 is ten percent). If
    /// it is set, a leader serves reads under a lease.
    pub lease_drift: Option<f64>,
    /// How long a client looks for a leader before it fails an operation that was never executed.
    pub patience: Duration,
    /// The bug planted in this cluster, if any.
    pub bug: Option<PlantedBug>,
}

impl Settings {
    /// The default settings for a cluster of `nodes`.
    ///
    /// Ten heartbeats fit into the shortest election timeout, so that a stall of the disk or
    /// scheduler of some tens of milliseconds, common on a shared machine, costs no election.
    pub fn new(nodes: usize) -> Self {
        Settings {
            nodes,
            heartbeat: parse_default(PARAMETERS, "heartbeat", parse_duration),
            election_timeout: parse_default(PARAMETERS, "election_timeout", parse_range),
            append_bytes: parse_default(PARAMETERS, "append_bytes", parse_size) as usize,
            in_flight: parse_default(PARAMETERS, "in_flight", str::parse),
            in_flight_bytes: parse_default(PARAMETERS, "in_flight_bytes", parse_size) as usize,
            uncommitted: parse_default(PARAMETERS, "uncommitted", str::parse),
            uncommitted_bytes: parse_default(PARAMETERS, "uncommitted_bytes", parse_size) as usize,
            reads: parse_default(PARAMETERS, "reads", str::parse),
            members: None,
            snapshot_entries: parse_default(PARAMETERS, "snapshot_entries", str::parse),
            snapshot_keep: parse_default(PARAMETERS, "snapshot_keep", str::parse),
            chunk_bytes: parse_default(PARAMETERS, "chunk_bytes", parse_size) as usize,
            lease_drift: None,
            patience: parse_default(PARAMETERS, "patience", parse_duration),
            bug: None,
        }
    }

    /// Parses `heartbeat`, `election_timeout` (`150ms..300ms`), `append_bytes`, `in_flight`,
    /// `in_flight_bytes`, `uncommitted`, `uncommitted_bytes`, `reads`, `members`,
    /// `snapshot_entries`, `snapshot_keep`, `chunk_bytes`, `lease_drift`, `patience` and `bug`.
    /// Missing settings keep their defaults.
    pub fn parse(parameters: &Parameters, nodes: usize) -> Result<Self, String> {
        let mut settings = Settings::new(nodes);
        proto::apply_parameters(parameters, |name, text| settings.set(name, text))?;
        settings.validated()
    }

    /// The length of a leader's lease, counted from when it sent the heartbeat, or `None` without
    /// leases. Followers refuse to vote for the shortest election timeout by their clocks, and the
    /// leader's clock may be slower by the drift.
    pub fn lease(&self) -> Option<Duration> {
        let planted = [PlantedBug::LeaseOutlivesTransfer, PlantedBug::LeaseByTicks].iter().any(|bug| self.has(*bug));
        let drift = self.lease_drift.or(planted.then_some(0.1))?;
        Some(self.election_timeout.start().div_f64(1.0 + drift))
    }

    /// Whether this bug is planted.
    pub fn has(&self, bug: PlantedBug) -> bool {
        self.bug == Some(bug)
    }

    /// The initial voters.
    pub fn first_voters(&self) -> NodeSet {
        NodeSet::first(self.members.unwrap_or(self.nodes))
    }

    fn set(&mut self, name: &str, text: &str) -> Result<(), String> {
        match name {
            "heartbeat" => self.heartbeat = parse_duration(text)?,
            "election_timeout" => self.election_timeout = parse_range(text)?,
            "append_bytes" => self.append_bytes = parse_size(text)? as usize,
            "in_flight" => self.in_flight = parse_count(text)?,
            "in_flight_bytes" => self.in_flight_bytes = parse_size(text)? as usize,
            "uncommitted" => self.uncommitted = parse_count(text)?,
            "uncommitted_bytes" => self.uncommitted_bytes = parse_size(text)? as usize,
            "reads" => self.reads = parse_count(text)?,
            "members" => self.members = Some(parse_count(text)?),
            "snapshot_entries" => self.snapshot_entries = parse_count(text)? as u64,
            "snapshot_keep" => self.snapshot_keep = parse_count(text)? as u64,
            "chunk_bytes" => self.chunk_bytes = parse_size(text)? as usize,
            "lease_drift" => self.lease_drift = Some(parse_share(text)?),
            "patience" => self.patience = parse_duration(text)?,
            "bug" => self.bug = PlantedBug::parse(text)?,
            _ => {
                let mut known: Vec<&str> = PARAMETERS.iter().map(|field| field.key).collect();
                known.sort_unstable();
                return Err(format!("is not a setting of raft; known: {}", known.join(", ")));
            }
        }
        Ok(())
    }

    fn validated(self) -> Result<Self, String> {
        if self.nodes == 0 || self.nodes > MAX_NODES {
            return Err(format!("a cluster of {} nodes; raft takes 1 to {MAX_NODES}", self.nodes));
        }
        if let Some(members) = self.members.filter(|members| !(1..=self.nodes).contains(members)) {
            return Err(format!("`members`: {members} of a cluster of {} nodes", self.nodes));
        }
        if self.heartbeat.is_zero() || self.heartbeat * 2 > *self.election_timeout.start() {
            return Err(format!(
                "`heartbeat`: {:?} leaves no room for a lost one within the shortest `election_timeout` ({:?})",
                self.heartbeat,
                self.election_timeout.start()
            ));
        }
        if [
            self.append_bytes,
            self.in_flight,
            self.in_flight_bytes,
            self.uncommitted,
            self.uncommitted_bytes,
            self.reads,
            self.snapshot_entries as usize,
            self.chunk_bytes,
        ]
        .contains(&0)
        {
            return Err("a limit of 0 lets nothing through".into());
        }
        Ok(self)
    }
}

/// Parses a range, `150ms..300ms`. A single duration `d` means `d..2d`.
fn parse_range(text: &str) -> Result<RangeInclusive<Duration>, String> {
    let (low, high) = match text.split_once("..") {
        Some((low, high)) => (parse_duration(low)?, parse_duration(high.trim_start_matches('='))?),
        None => (parse_duration(text)?, parse_duration(text)? * 2),
    };
    if low > high { Err(format!("`{text}` ends before it starts")) } else { Ok(low..=high) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(pairs: &[(&str, &str)]) -> Result<Settings, String> {
        let parameters = pairs.iter().map(|(name, text)| (name.to_string(), text.to_string())).collect();
        Settings::parse(&parameters, 3)
    }

    #[test]
    fn settings_are_read_and_wrong_ones_are_named() {
        let settings =
            parse(&[("election_timeout", "150ms..300ms"), ("bug", "stale-read"), ("in_flight", "8")]).unwrap();
        assert_eq!(settings.election_timeout, Duration::from_millis(150)..=Duration::from_millis(300));
        assert_eq!(settings.in_flight, 8);
        assert!(settings.has(PlantedBug::StaleRead));
        assert_eq!(parse(&[("bug", "none")]).unwrap(), Settings::new(3));

        for (name, text) in [
            ("hartbeat", "1ms"),
            ("heartbeat", "200ms"),
            ("election_timeout", "300ms..200ms"),
            ("bug", "typo"),
            ("in_flight", "0"),
        ] {
            assert!(parse(&[(name, text)]).is_err(), "{name} = {text}");
        }
        assert!(Settings::parse(&Parameters::new(), 0).is_err());
    }
}
