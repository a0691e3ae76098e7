//! Measures gossip protocols in the simulator: how fast a rumour spreads, how soon a crash is
//! detected, and how often a live member is declared dead.
//!
//! - [`Epidemic`]: spreads one rumour from one member to all, and records who informed whom.
//! - [`expected()`]: the number of informed members that epidemic theory predicts.
//! - [`Detection`]: the time and traffic needed to detect crashes.
//! - [`FalsePositives`]: live members that were declared dead.
//! - [`WatchedWorld`]: the cluster that is measured, built from the `gossip` crate or another
//!   implementation.

#![forbid(unsafe_code)]

mod failure_detection;
mod observer;

use std::time::Duration;

use base::{NodeId, Seed};
use gossip::{Settings, Spread};
use history::{Function, Invocation};
use proto::Target;
use sim::{Network, Options};

pub use failure_detection::{Detection, FalsePositives};
pub use observer::{EventLog, MemberEvent, WatchedWorld};

/// The ways in which members spread rumours, with their names.
pub const SPREAD_MODES: [(&str, SpreadMode); 3] = Spread::ALL;

/// A way to spread rumours.
pub type SpreadMode = Spread;

/// The length of a round. It far exceeds the latency, so that rounds are synchronous as in the
/// theory.
const ROUND: Duration = Duration::from_millis(100);
/// The longest that an experiment waits.
const MAX_ROUNDS: u32 = 200;
/// An interval that disables probes and anti-entropy.
const NEVER: Duration = Duration::from_secs(86_400);

/// How a rumour reached a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Infection {
    /// The time since the rumour started.
    pub after: Duration,
    /// The round; 0 for the first member.
    pub round: u32,
    /// The member that informed it. For the first member, that is itself.
    pub from: NodeId,
}

/// The spread of one rumour among members that know each other, with a fanout of one.
#[derive(Clone, Debug)]
pub struct Epidemic {
    /// How it reached each member; `None` if it never did.
    pub heard: Vec<Option<Infection>>,
    /// How many messages were sent until all knew.
    pub messages: u64,
}

impl Epidemic {
    /// Spreads a rumour among `members` members. `loss` is the fraction of messages that are lost.
    ///
    /// # Errors
    /// If the number of members is out of range.
    pub fn run(members: usize, mode: SpreadMode, loss: f64, seed: u64) -> Result<Epidemic, String> {
        let settings = Settings {
            joined: true,
            spread: mode,
            fanout: 1,
            round: ROUND,
            period: NEVER,
            repair: NEVER,
            // In the theoretical model, members never stop spreading.
            interest: 50.0,
            ..Settings::new(members)
        };
        let mut options = quiet(seed);
        options.network.loss = loss;
        let WatchedWorld { mut world, notes, .. } = WatchedWorld::new(settings, options)?;
        let client = world.add_client();
        let rumour = Invocation::new("set", Function::Add, 0, 1i64);
        let first = NodeId(0);
        world.invoke_any(client, &rumour, Target::Only(first));
        let broken = |violation: sim::Violation| violation.to_string();
        world.run_until(ROUND, |world| !world.is_waiting(client)).map_err(broken)?;
        let began = world.now();
        let before = world.messages();
        let mut heard = vec![None; members];
        heard[0] = Some(Infection { after: Duration::ZERO, round: 0, from: first });
        let mut left = members - 1;
        let mut rounds = 0;
        while left > 0 && rounds < MAX_ROUNDS {
            world.run_for(ROUND).map_err(broken)?;
            rounds += 1;
            for (at, node, event) in notes.take() {
                let MemberEvent::Heard(from) = event else { continue };
                let after = at.since(began);
                let round = (after.as_secs_f64() / ROUND.as_secs_f64()).round().max(1.0) as u32;
                left -= usize::from(heard[node.index()].replace(Infection { after, round, from }).is_none());
            }
        }
        Ok(Epidemic { heard, messages: world.messages() - before })
    }

    /// The number of informed members after each round, from round 0.
    pub fn informed_by_round(&self) -> Vec<usize> {
        let rounds = self.heard.iter().flatten().map(|heard| heard.round).max().unwrap_or(0);
        let by = |round: u32| self.heard.iter().flatten().filter(|heard| heard.round <= round).count();
        (0..=rounds).map(by).collect()
    }

    /// The round in which the last member was informed; `None` if one never was.
    pub fn rounds(&self) -> Option<u32> {
        self.heard.iter().copied().collect::<Option<Vec<Infection>>>()?.iter().map(|heard| heard.round).max()
    }
}

/// The expected number of informed members after each round, until fewer than half a member is
/// uninformed. An uninformed share *s* becomes *s²* after a pull round, and *s e^(s - 1)* after a
/// push round (Demers et al., PODC 1987, 1.3).
pub fn expected(members: usize, mode: SpreadMode) -> Vec<f64> {
    let all = members as f64;
    let mut uninformed = 1.0 - 1.0 / all;
    let mut informed = vec![1.0];
    while uninformed * all >= 0.5 && informed.len() <= MAX_ROUNDS as usize {
        let missed_by_push = (uninformed - 1.0).exp();
        uninformed *= match mode {
            Spread::Push => missed_by_push,
            Spread::Pull => uninformed,
            Spread::PushPull => uninformed * missed_by_push,
        };
        informed.push(all * (1.0 - uninformed));
    }
    informed
}

/// Options for near-instant messages and disks, and no connection events, as with datagrams.
pub fn quiet(seed: u64) -> Options {
    let latency = (Duration::from_micros(100), Duration::from_millis(1));
    let mut options = Options {
        seed: Seed(seed),
        network: Network { latency, ..Network::reliable() },
        connections: false,
        ..Options::default()
    };
    options.disk.sync = (Duration::ZERO, Duration::from_micros(10));
    options
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rumour_spreads_as_theory_says() {
        for (name, mode) in SPREAD_MODES {
            let epidemic = Epidemic::run(500, mode, 0.0, 1).expect("it spreads");
            let rounds = epidemic.rounds().expect("all know");
            let expected = expected(500, mode).len() as u32 - 1;
            assert!(rounds.abs_diff(expected) <= 4, "{name}: {rounds} rounds, expected {expected}");
            assert_eq!(epidemic.informed_by_round().last(), Some(&500));
            assert!(epidemic.messages >= 499, "{name}: {} messages", epidemic.messages);
            let informed_by_first = epidemic.heard.iter().flatten().filter(|heard| heard.from == NodeId(0)).count();
            assert!((2..100).contains(&informed_by_first), "{name}: {informed_by_first}");
        }
    }
}
