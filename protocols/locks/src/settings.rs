//! The settings of the lock service, with their defaults, parsing and validation.

use std::time::Duration;

use base::units::{parse_duration, parse_share};
use proto::{Parameters, parse_default};

use crate::bugs::PlantedBug;
use crate::reference_protocol::OWN_PARAMETERS;

/// The settings of a lock service, shared by all its servers and clients.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    /// The settings of the underlying Raft cluster.
    pub raft: raft::Settings,
    /// How long a session lasts after a KeepAlive.
    pub lease: Duration,
    /// How long a client in jeopardy looks for a server that confirms its session.
    pub grace: Duration,
    /// How long a lock stays unavailable after its holder was lost.
    pub lock_delay: Duration,
    /// How long a client waits for a lock that another has.
    pub wait: Duration,
    /// How much faster one clock may run than another, as a share.
    pub drift: f64,
    /// Whether a holder's writes carry the sequencer of its lock.
    pub fencing: bool,
    /// The fraction of a holder's operations before which it pauses completely, as in a long
    /// garbage collection.
    pub stalls: f64,
    /// How long it pauses.
    pub stall: Duration,
    /// The bug planted in the service, if any.
    pub bug: Option<PlantedBug>,
}

impl Settings {
    /// The default settings for `nodes` servers. Leases are shorter than Chubby's 12 s, because
    /// runs are short.
    pub fn new(nodes: usize) -> Self {
        Settings {
            raft: raft::Settings::new(nodes),
            lease: parse_default(OWN_PARAMETERS, "lease", parse_duration),
            grace: parse_default(OWN_PARAMETERS, "grace", parse_duration),
            lock_delay: parse_default(OWN_PARAMETERS, "lock_delay", parse_duration),
            wait: parse_default(OWN_PARAMETERS, "wait", parse_duration),
            drift: parse_default(OWN_PARAMETERS, "drift", parse_share),
            fencing: parse_default(OWN_PARAMETERS, "fencing", str::parse),
            stalls: parse_default(OWN_PARAMETERS, "stalls", parse_share),
            stall: parse_default(OWN_PARAMETERS, "stall", parse_duration),
            bug: None,
        }
    }

    /// Reads the settings of the service by their names in [`Settings`], and all others as those of
    /// [`raft::Settings`].
    ///
    /// # Errors
    /// A message that starts with the setting's name.
    pub fn parse(parameters: &Parameters, nodes: usize) -> Result<Self, String> {
        let mut settings = Settings::new(nodes);
        let mut rest = Parameters::new();
        for (name, text) in parameters {
            if !settings.set(name, text).map_err(|error| format!("`{name}`: {error}"))? {
                rest.insert(name.clone(), text.clone());
            }
        }
        settings.raft = raft::Settings::parse(&rest, nodes)?;
        settings.validated()
    }

    /// How long after sending a KeepAlive a client may assume that its session is alive, by its own
    /// clock.
    pub(crate) fn safe_lease(&self) -> Duration {
        self.lease.div_f64(1.0 + self.drift)
    }

    /// The interval between KeepAlive messages.
    pub(crate) fn keep_alive_interval(&self) -> Duration {
        self.lease / 5
    }

    /// Whether this bug is planted.
    pub fn has(&self, bug: PlantedBug) -> bool {
        self.bug == Some(bug)
    }

    /// Sets a setting of the service. Returns false if there is none of this name.
    fn set(&mut self, name: &str, text: &str) -> Result<bool, String> {
        match name {
            "lease" => self.lease = parse_duration(text)?,
            "grace" => self.grace = parse_duration(text)?,
            "lock_delay" => self.lock_delay = parse_duration(text)?,
            "wait" => self.wait = parse_duration(text)?,
            "drift" => self.drift = parse_share(text)?,
            "fencing" => self.fencing = parse_switch(text)?,
            "stalls" => self.stalls = parse_share(text)?,
            "stall" => self.stall = parse_duration(text)?,
            "bug" => self.bug = PlantedBug::parse(text)?,
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn validated(self) -> Result<Self, String> {
        let min = Duration::from_millis(50);
        if self.lease < min {
            return Err(format!(
                "`lease`: {:?} is too short for KeepAlive messages to arrive in time; give at least {min:?}",
                self.lease
            ));
        }
        Ok(self)
    }
}

fn parse_switch(text: &str) -> Result<bool, String> {
    text.parse().map_err(|_| format!("expected `true` or `false`, not `{text}`"))
}

#[cfg(test)]
mod tests {
    use proto::parameters;

    use super::*;

    #[test]
    fn settings_of_the_service_and_of_raft_stand_side_by_side() {
        let read = |pairs: &[(&str, &str)]| Settings::parse(&parameters(pairs), 3);
        let settings = read(&[("lease", "1s"), ("fencing", "false"), ("heartbeat", "20ms"), ("bug", "none")]).unwrap();
        assert_eq!((settings.lease, settings.fencing), (Duration::from_secs(1), false));
        assert_eq!(settings.raft.heartbeat, Duration::from_millis(20));
        for (name, text) in [("lease", "1ms"), ("fencing", "no"), ("bug", "stale-read"), ("leese", "1s")] {
            let error = read(&[(name, text)]).unwrap_err();
            assert!(error.starts_with(&format!("`{name}`")), "{error}");
        }
    }
}
