//! The Paxos acceptor (paper §2.2): its state per key, and the rules for promising and accepting.
//!
//! It is pure. It returns its reply and what changed, and the server handles disk and network.

use base::Bytes;
use proto::codec::Codec;

use crate::ballot::{Ballot, Value};
use crate::bugs::PlantedBug;
use crate::settings::Settings;

/// The acceptor and learner state of a key. If n is the latest decided version, n + 1 is the open
/// instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Register {
    /// The latest version known to be decided; 0 before the first.
    pub version: u64,
    /// The decided value of that version.
    pub value: Value,
    /// Nothing below this ballot is accepted any more, in any version.
    pub promised: Ballot,
    /// The last accepted value of the open instance, with its ballot.
    pub accepted: Option<(Ballot, Value)>,
}

/// An acceptor's response to a prepare or an accept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AcceptorResponse {
    /// The promise or acceptance is granted.
    Granted,
    /// A higher ballot was promised.
    Refused,
    /// The instance is already decided.
    Over,
    /// An instance before it is not known to be decided.
    Behind,
}

impl Register {
    /// Phase 1: handles a request for a promise at `ballot` for the instance `version`.
    pub fn prepare(&mut self, settings: &Settings, version: u64, ballot: Ballot) -> AcceptorResponse {
        let response = self.check_ballot(settings, version, ballot);
        if response == AcceptorResponse::Granted {
            self.promised = self.promised.max(ballot);
            if settings.has(PlantedBug::OneBallot)
                && let Some((at, _)) = &mut self.accepted
            {
                *at = ballot;
            }
        }
        response
    }

    /// Phase 2: handles a request to accept `value` at `ballot` for the instance `version`.
    pub fn accept(&mut self, settings: &Settings, version: u64, ballot: Ballot, value: &Value) -> AcceptorResponse {
        let mut response = self.check_ballot(settings, version, ballot);
        if settings.has(PlantedBug::AcceptsBelowPromise) && response == AcceptorResponse::Refused {
            response = AcceptorResponse::Granted;
        }
        if response == AcceptorResponse::Granted {
            if !settings.has(PlantedBug::AcceptDoesNotPromise) {
                self.promised = self.promised.max(ballot);
            }
            self.accepted = Some((ballot, value.clone()));
        }
        response
    }

    fn check_ballot(&self, settings: &Settings, version: u64, ballot: Ballot) -> AcceptorResponse {
        let is_stale = if settings.has(PlantedBug::BallotTies) {
            ballot.round < self.promised.round
        } else {
            ballot < self.promised
        };
        match version {
            _ if version <= self.version => AcceptorResponse::Over,
            _ if version > self.version + 1 => AcceptorResponse::Behind,
            _ if is_stale => AcceptorResponse::Refused,
            _ => AcceptorResponse::Granted,
        }
    }

    /// Learns that `version` is decided with `value`. Returns whether that is new.
    pub fn learn(&mut self, settings: &Settings, version: u64, value: &Value) -> bool {
        if version <= self.version {
            if settings.has(PlantedBug::ForgetsWhenChosen) {
                self.promised = Ballot::ZERO;
                self.accepted = None;
            }
            return false;
        }
        self.version = version;
        self.value = value.clone();
        self.accepted = None;
        true
    }

    /// Learns that the value accepted at `ballot` for `version` is decided. Returns whether that is
    /// new. A server that accepted another value or none learns it another way.
    pub fn chosen(&mut self, settings: &Settings, version: u64, ballot: Ballot) -> bool {
        match &self.accepted {
            Some((at, value)) if version == self.version + 1 && *at == ballot => {
                let value = value.clone();
                self.learn(settings, version, &value)
            }
            _ if version <= self.version => self.learn(settings, version, &Value::default()),
            _ => false,
        }
    }

    /// Encodes the register as a log record. A key's last record wins.
    pub(crate) fn record(&self, key: u32) -> Bytes {
        let mut buffer = Vec::new();
        self.encode(key, &mut buffer);
        buffer.into()
    }

    pub(crate) fn encode(&self, key: u32, buffer: &mut Vec<u8>) {
        key.write_to(buffer);
        self.write_to(buffer);
    }
}

proto::impl_codec!(struct Register { version, value, promised, accepted });

#[cfg(test)]
mod tests {
    use super::*;
    use base::NodeId;
    use proto::codec::Reader;

    fn ballot(round: u64, node: u16) -> Ballot {
        Ballot { round, node: NodeId(node), life: 1 }
    }

    fn value(author: Ballot) -> Value {
        Value::after(&Value::default(), author, Bytes::from_static(b"12345678"))
    }

    #[test]
    fn a_promise_binds_and_equal_ballots_pass() {
        let settings = Settings::new(3);
        let mut register = Register::default();
        assert_eq!(register.prepare(&settings, 1, ballot(2, 0)), AcceptorResponse::Granted);
        assert_eq!(register.prepare(&settings, 1, ballot(1, 2)), AcceptorResponse::Refused);
        assert_eq!(register.prepare(&settings, 1, ballot(2, 0)), AcceptorResponse::Granted, "a repetition");
        assert_eq!(register.accept(&settings, 1, ballot(1, 2), &value(ballot(1, 2))), AcceptorResponse::Refused);
        assert_eq!(
            register.accept(&settings, 1, ballot(2, 1), &value(ballot(2, 1))),
            AcceptorResponse::Granted,
            "higher"
        );
        assert_eq!(register.promised, ballot(2, 1), "accepting promises");
    }

    #[test]
    fn instances_open_one_after_another() {
        let settings = Settings::new(3);
        let mut register = Register::default();
        assert_eq!(register.prepare(&settings, 2, ballot(1, 0)), AcceptorResponse::Behind);
        register.accept(&settings, 1, ballot(1, 0), &value(ballot(1, 0)));
        assert!(!register.chosen(&settings, 1, ballot(9, 0)), "another ballot's value may be another");
        assert!(register.chosen(&settings, 1, ballot(1, 0)));
        assert_eq!((register.version, &register.accepted), (1, &None));
        assert_eq!(register.accept(&settings, 1, ballot(5, 0), &value(ballot(5, 0))), AcceptorResponse::Over);
        assert_eq!(
            register.prepare(&settings, 2, ballot(1, 0)),
            AcceptorResponse::Granted,
            "promises outlive instances"
        );
    }

    #[test]
    fn a_register_survives_the_disk() {
        let settings = Settings::new(3);
        let mut register = Register::default();
        register.learn(&settings, 7, &value(ballot(3, 2)));
        register.accept(&settings, 8, ballot(4, 1), &Value::after(&register.value.clone(), ballot(4, 1), Bytes::new()));
        let bytes = register.record(42);
        let mut reader = Reader::new(&bytes);
        assert_eq!(reader.read(), Ok((42u32, register)));
        assert_eq!(reader.finish("register"), Ok(()));
        for end in 0..bytes.len() {
            assert!(Reader::new(&bytes.slice(..end)).read::<(u32, Register)>().is_err(), "cut at {end}");
        }
    }

    #[test]
    fn a_value_records_its_earlier_authors() {
        let mut latest = Value::default();
        for round in 1..=20 {
            latest = Value::after(&latest, ballot(round, 0), Bytes::new());
        }
        assert_eq!(latest.author(0), Some(ballot(20, 0)));
        assert_eq!(latest.author(8), Some(ballot(12, 0)));
        assert_eq!(latest.author(9), None, "too long ago");
    }
}
