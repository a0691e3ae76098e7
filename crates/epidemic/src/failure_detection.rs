//! Measures a gossip failure detector: how soon crashes are detected, and how often live members
//! are declared dead.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::{NodeId, Seed, Time};
use fault::LinkRule;
use gossip::Settings;
use proto::Address;
use sim::{Violation, World};

use super::observer::{MemberEvent, WatchedWorld};
use super::quiet;

/// The warm-up before anything happens, in protocol periods.
const WARMUP_PERIODS: u32 = 5;
/// The longest that an experiment waits, in protocol periods.
const MAX_PERIODS: u32 = 300;

/// An experiment in which members crash simultaneously, between two probes, and the others detect
/// it.
#[derive(Clone, Debug)]
pub struct Detection {
    /// For each crashed member, the periods until a probe of it first failed.
    pub suspected: Vec<f64>,
    /// For each, the periods until all others considered it dead. Empty if they never did.
    pub known: Vec<f64>,
    /// Messages per member and period, before the crashes.
    pub load: f64,
    /// Their encoded size in bytes.
    pub bytes: f64,
    /// Messages and bytes per member and period, from the crashes until all knew of them.
    pub busy: (f64, f64),
}

impl Detection {
    /// Crashes `dead` of `members` members.
    ///
    /// # Errors
    /// If the number of members is out of range.
    pub fn run(members: usize, dead: usize, seed: u64) -> Result<Detection, String> {
        Detection::among(Detection::members(members, seed)?, dead, |_, _| {})
    }

    /// A cluster of members that know each other, for [`among`](Self::among).
    ///
    /// # Errors
    /// If the number of members is out of range.
    pub fn members(members: usize, seed: u64) -> Result<WatchedWorld, String> {
        let settings = Settings { joined: true, repair: Duration::from_secs(30), ..Settings::new(members) };
        WatchedWorld::new(settings, quiet(seed))
    }

    /// Crashes some of these members. After each period, `on_period` gets the number of elapsed
    /// periods and of crashes that all others know about.
    ///
    /// # Errors
    /// If an invariant is violated.
    pub fn among(
        watched: WatchedWorld,
        dead: usize,
        mut on_period: impl FnMut(u32, usize),
    ) -> Result<Detection, String> {
        let WatchedWorld { mut world, notes, period } = watched;
        let members = world.servers();
        let dead = dead.min(members.saturating_sub(2));
        let describe = |violation: Violation| violation.to_string();
        world.run_for(period * WARMUP_PERIODS).map_err(describe)?;
        world.count_message_bytes();
        let before = Traffic::snapshot(&world);
        world.run_for(period * WARMUP_PERIODS).map_err(describe)?;
        let (load, bytes) = before.rates_since(&world, members, WARMUP_PERIODS);
        notes.take();
        let began = world.now();
        let before = Traffic::snapshot(&world);
        let victims: Vec<NodeId> = (0..dead).map(|index| NodeId((index * members / dead) as u16)).collect();
        victims.iter().for_each(|victim| world.crash(*victim));
        let mut progress =
            DetectionProgress { victims, began, period, others: members - dead, ..DetectionProgress::default() };
        let mut periods = 0;
        while periods < MAX_PERIODS && progress.known.len() < dead {
            world.run_for(period).map_err(describe)?;
            periods += 1;
            notes.take().into_iter().for_each(|(at, _, event)| progress.record(at, event));
            on_period(periods, progress.known.len());
        }
        let busy = before.rates_since(&world, members - dead, periods);
        let DetectionProgress { suspected, known, .. } = progress;
        let suspected = suspected.into_values().collect();
        let known = known.into_values().collect();
        Ok(Detection { suspected, known, load, bytes, busy })
    }
}

/// The messages and bytes sent so far.
#[derive(Clone, Copy)]
struct Traffic {
    messages: u64,
    bytes: u64,
}

impl Traffic {
    fn snapshot(world: &World) -> Traffic {
        Traffic { messages: world.messages(), bytes: world.bytes() }
    }

    /// The messages and bytes per member and period since then.
    fn rates_since(self, world: &World, members: usize, periods: u32) -> (f64, f64) {
        let now = Traffic::snapshot(world);
        let each = |sent: u64| sent as f64 / members as f64 / f64::from(periods.max(1));
        (each(now.messages - self.messages), each(now.bytes - self.bytes))
    }
}

/// Which members crashed, and which others know.
#[derive(Default)]
struct DetectionProgress {
    victims: Vec<NodeId>,
    began: Time,
    period: Duration,
    /// The number of surviving members.
    others: usize,
    /// For each victim, the periods until it was first suspected.
    suspected: BTreeMap<NodeId, f64>,
    /// For each victim, how many members consider it dead.
    knowing: BTreeMap<NodeId, usize>,
    /// For each victim, the periods until all did.
    known: BTreeMap<NodeId, f64>,
}

impl DetectionProgress {
    fn record(&mut self, at: Time, event: MemberEvent) {
        let periods = at.since(self.began).as_secs_f64() / self.period.as_secs_f64();
        match event {
            MemberEvent::Accused(node) if self.victims.contains(&node) => {
                _ = self.suspected.entry(node).or_insert(periods)
            }
            MemberEvent::Dead(node) if self.victims.contains(&node) => {
                let count = self.knowing.entry(node).or_default();
                *count += 1;
                if *count == self.others {
                    self.known.insert(node, periods);
                }
            }
            _ => {}
        }
    }
}

/// An experiment in which no member crashes, but messages are lost and some members are slow.
#[derive(Clone, Copy, Debug)]
pub struct FalsePositives {
    /// The share of messages that are lost.
    pub loss: f64,
    /// How many members receive their messages late.
    pub slow: usize,
    /// Whether Lifeguard is enabled.
    pub lifeguard: bool,
}

/// How late slow members process their messages. It exceeds the time that a suspected member has to
/// refute, unless the accuser is taken into account.
const SLOW_MEMBER_DELAY: Duration = Duration::from_secs(3);

impl FalsePositives {
    /// Counts, over `periods` periods, how often a member that is not slow was suspected, and how
    /// often one was declared dead by its own accuser.
    ///
    /// # Errors
    /// If the number of members is out of range.
    pub fn count(self, members: usize, periods: u32, seed: u64) -> Result<(usize, usize), String> {
        let settings = Settings { joined: true, lifeguard: self.lifeguard, ..Settings::new(members) };
        self.count_among(WatchedWorld::new(settings, quiet(seed))?, periods, seed)
    }

    /// Like [`count`](Self::count), for a given cluster. `lifeguard` is ignored.
    ///
    /// # Errors
    /// If an invariant is violated.
    pub fn count_among(self, watched: WatchedWorld, periods: u32, seed: u64) -> Result<(usize, usize), String> {
        let WatchedWorld { mut world, notes, period } = watched;
        let members = world.servers();
        world.network_mut().loss = self.loss;
        let mut slow: Vec<NodeId> = NodeId::all(members).collect();
        Seed(seed).derive("slow").rng().shuffle(&mut slow);
        slow.truncate(self.slow);
        let late = LinkRule { delay: SLOW_MEMBER_DELAY, ..LinkRule::CLEAR };
        for (from, to) in slow.iter().flat_map(|to| NodeId::all(members).map(move |from| (from, *to))) {
            world.set_link(Address::Node(from), Address::Node(to), late);
        }
        world.run_for(period * periods).map_err(|broken| broken.to_string())?;
        let slow: BTreeSet<NodeId> = slow.into_iter().collect();
        let mut accused = 0;
        let mut declared_dead = 0;
        for (_, _, event) in notes.take() {
            match event {
                MemberEvent::Accused(node) if !slow.contains(&node) => accused += 1,
                MemberEvent::Buried(node) if !slow.contains(&node) => declared_dead += 1,
                _ => {}
            }
        }
        Ok((accused, declared_dead))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deaths_are_found_as_soon_among_many_as_among_few() {
        for members in [20, 200] {
            let found = Detection::run(members, 5, 1).expect("they are found");
            let mean = found.suspected.iter().sum::<f64>() / 5.0;
            assert!((0.5..4.0).contains(&mean), "{members}: {found:?}");
            assert!(found.known.len() == 5 && (1.5..3.5).contains(&found.load), "{members}: {found:?}");
            // A probe or answer without news is its kind, a number and an empty list: about ten
            // bytes.
            assert!((15.0..60.0).contains(&found.bytes) && found.busy.1 > 2.0 * found.bytes, "{members}: {found:?}");
        }
    }

    #[test]
    fn lifeguard_keeps_slow_members_from_declaring_others_dead() {
        let count =
            |lifeguard| FalsePositives { loss: 0.0, slow: 5, lifeguard }.count(50, 300, 1).expect("it is counted").1;
        let with = count(true);
        let without = count(false);
        assert!(with * 4 <= without && without > 0, "{with} and {without}");
    }
}
