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

mod compat;
mod failure_detection;
mod observer;

use std::time::Duration;

use base::{NodeId, Seed};
use gossip::{Settings, Spread};
use history::{Function, Invocation};
use proto::Target;
use sim::{Network, Options};

#[doc(hidden)]
pub use compat::*;
pub use failure_detection::{Detection, FalsePositives};
pub use observer::{EventLog, MemberEvent, WatchedWorld};

/// The ways in which members spread rumours, with their names.
pub const SPREAD_MODES: [(&str, SpreadMode); 3] = Spread::ALL;

/// A way to spread rumours.
pub type SpreadMode = Spread;

/// The length of a round: many times as long as a message takes, so that rounds are those of the
/// theory.
const ROUND: Duration = Duration::from_millis(100);
/// The longest that an experiment waits.
const MAX_ROUNDS: u32 = 200;
/// Long enough that nothing else is said meanwhile.
const NEVER: Duration = Duration::from_secs(86_400);

/// How a rumour reached a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Infection {
    /// How long after the first.
    pub after: Duration,
    /// In which round; 0 of the first.
    pub round: u32,
    /// The member that informed it. For the first member, that is itself.
    pub from: NodeId,
}

/// One rumour among members that know each other, each of which turns to one other in a round.
#[derive(Clone, Debug)]
pub struct Epidemic {
    /// By member; `None` if it never heard.
    pub heard: Vec<Option<Infection>>,
    /// How many messages were sent until all knew.
    pub messages: u64,
}

impl Epidemic {
    /// Spreads a rumour among `members` members. `loss` is the fraction of messages that are lost.
    ///
    /// # Errors
    /// What is wrong with the number of members.
    pub fn run(members: usize, way: SpreadMode, loss: f64, seed: u64) -> Result<Epidemic, String> {
        let settings = Settings {
            joined: true,
            spread: way,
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
        let (began, before) = (world.now(), world.messages());
        let mut heard = vec![None; members];
        heard[0] = Some(Infection { after: Duration::ZERO, round: 0, from: first });
        let (mut left, mut rounds) = (members - 1, 0);
        while left > 0 && rounds < MAX_ROUNDS {
            world.run_for(ROUND).map_err(broken)?;
            rounds += 1;
            for (at, node, note) in notes.take() {
                let MemberEvent::Heard(from) = note else { continue };
                let after = at.since(began);
                let round = (after.as_secs_f64() / ROUND.as_secs_f64()).round().max(1.0) as u32;
                left -= usize::from(heard[node.index()].replace(Infection { after, round, from }).is_none());
            }
        }
        Ok(Epidemic { heard, messages: world.messages() - before })
    }

    /// How many members knew after each round, from 0 on.
    pub fn knew(&self) -> Vec<usize> {
        let rounds = self.heard.iter().flatten().map(|heard| heard.round).max().unwrap_or(0);
        let by = |round: u32| self.heard.iter().flatten().filter(|heard| heard.round <= round).count();
        (0..=rounds).map(by).collect()
    }

    /// In which round the last member heard; `None` if one never did.
    pub fn rounds(&self) -> Option<u32> {
        self.heard.iter().copied().collect::<Option<Vec<Infection>>>()?.iter().map(|heard| heard.round).max()
    }
}

/// How many of `members` know after each round, on average, until less than half a member is left
/// out. With a share *s* that does not know, *s²* do not after a round in which all ask, and *s
/// e^(s - 1)* after one in which all that know tell (Demers et al., PODC 1987, 1.3).
pub fn expected(members: usize, way: SpreadMode) -> Vec<f64> {
    let all = members as f64;
    let mut ignorant = 1.0 - 1.0 / all;
    let mut knew = vec![1.0];
    while ignorant * all >= 0.5 && knew.len() <= MAX_ROUNDS as usize {
        let told = (ignorant - 1.0).exp();
        ignorant *= match way {
            Spread::Push => told,
            Spread::Pull => ignorant,
            Spread::PushPull => ignorant * told,
        };
        knew.push(all * (1.0 - ignorant));
    }
    knew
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
        for (name, way) in SPREAD_MODES {
            let epidemic = Epidemic::run(500, way, 0.0, 1).expect("it spreads");
            let (rounds, expected) = (epidemic.rounds().expect("all know"), expected(500, way).len() as u32 - 1);
            assert!(rounds.abs_diff(expected) <= 4, "{name}: {rounds} rounds, expected {expected}");
            assert_eq!(epidemic.knew().last(), Some(&500));
            assert!(epidemic.messages >= 499, "{name}: {} messages", epidemic.messages);
            let told_by_the_first = epidemic.heard.iter().flatten().filter(|heard| heard.from == NodeId(0)).count();
            assert!((2..100).contains(&told_by_the_first), "{name}: {told_by_the_first}");
        }
    }
}
