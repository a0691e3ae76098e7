//! The inputs of one simulated run (cluster size, network, workload, faults), and how they are
//! generated from a seed.

use std::time::Duration;

use base::{NodeId, Rng, Seed};
use history::{AdminAction, Request};
use proto::{Parameters, Target};
use serde::{Deserialize, Serialize};

use crate::core::Options;
use crate::disk::{CrashRetention, Disk};
use crate::explore::run::SearchSubject;
use crate::explore::steps::Steps;
use crate::explore::swarm::{Level, draw_triggers, maybe_combine_triggers};
use crate::faults::FaultMix;
use crate::network::{Network, SlowMessageKinds};
use crate::sim_fault::SimFault;
use crate::trigger::TriggerEffect;

/// The settings that all cases of a seed search share.
#[derive(Clone, Debug, PartialEq)]
pub struct Scope {
    /// Sizes of cluster to draw from.
    pub nodes: Vec<usize>,
    /// The length of the fault phase, in simulated time.
    pub storm: Duration,
    /// How long a server may take to perform a write after the faults, in simulated time. Zero
    /// disables the progress check.
    pub calm: Duration,
    /// The protocol settings that all cases share, such as the planted bug.
    pub parameters: Parameters,
    /// The search techniques to use.
    pub level: Level,
}

impl Default for Scope {
    fn default() -> Self {
        Scope {
            nodes: vec![3, 3, 3, 4, 4, 4, 5, 5],
            storm: Duration::from_secs(10),
            calm: Duration::from_secs(8),
            parameters: Parameters::new(),
            level: Level::default(),
        }
    }
}

/// All inputs of one run, apart from the protocol's code. Equal cases give equal runs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Case {
    /// The seed of all remaining random choices.
    pub seed: u64,
    /// The number of servers.
    pub nodes: usize,
    /// Settings of the protocol.
    pub parameters: Parameters,
    /// The number of clients. Each runs one operation at a time.
    pub clients: usize,
    /// The maximum think time between a client's operations.
    pub think: Duration,
    /// The number of keys that the clients use.
    pub keys: u32,
    /// The minimum and maximum latency.
    pub latency: (Duration, Duration),
    /// The share of messages with tail latency, and its maximum.
    pub tail: (f64, Duration),
    /// The share of messages that are lost.
    pub loss: f64,
    /// The share of messages between servers that arrive twice.
    pub duplicate: f64,
    /// The kinds of messages between servers that are delayed, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub late: Option<SlowMessageKinds>,
    /// The minimum and maximum duration of a sync.
    pub sync: (Duration, Duration),
    /// Whether a crash loses all unsynced writes, instead of some.
    pub lose_unsynced: bool,
    /// The faults.
    pub faults: Faults,
    /// The points at which the random choices are reseeded.
    #[serde(default)]
    pub forks: Vec<Fork>,
    /// The length of the fault phase.
    pub storm: Duration,
    /// How long a server may then take to perform a write. Zero disables the progress check.
    pub calm: Duration,
    /// The minimum pause between two operations of each of two admin clients. Zero disables admin
    /// operations.
    #[serde(default)]
    pub operator: Duration,
}

/// A point at which a run continues with different random choices.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fork {
    /// When it begins (ns).
    pub at: u64,
    /// The value that is mixed into the seed.
    pub salt: u64,
    /// Whether the fault mix and the network are drawn again too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub anew: bool,
}

/// The source of a run's faults.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Faults {
    /// Random faults at these rates.
    Drawn(Box<FaultMix>),
    /// These faults at these times (ns).
    Script(Vec<(u64, SimFault)>),
    /// Only these steps, in this order.
    Steps(Steps),
}

/// The livelock limit, far above the rate of the busiest correct runs.
const LIVELOCK: (u32, Duration) = (200_000, Duration::from_millis(100));

/// The maximum number of admin operations in a run.
const MAX_ADMIN_ACTIONS: usize = 400;

pub(super) const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

impl Case {
    /// Generates the case of a seed. Each kind of fault is omitted at random, and the intensity of
    /// the rest varies by more than an order of magnitude.
    pub fn draw(seed: u64, scope: &Scope, subject: &dyn SearchSubject) -> Case {
        let mut rng = Seed(seed).nth(0xca5e).rng();
        let rng = &mut rng;
        let nodes = pick(rng, &scope.nodes);
        let mut parameters = subject.knobs(rng, nodes);
        parameters.extend(scope.parameters.clone());
        let Network { latency, tail, loss, duplicate, late, .. } = draw_network(rng);
        let case = Case {
            seed,
            nodes,
            parameters,
            clients: pick(rng, &[3, 5, 5, 15, 30]),
            think: pick(rng, &[ms(5), ms(20), ms(20), ms(100)]),
            keys: pick(rng, &[1, 1, 3]),
            latency,
            tail,
            loss,
            duplicate,
            late,
            sync: pick(rng, &[(ms(0), ms(2)), (ms(1), ms(5)), (ms(1), ms(20)), (ms(5), ms(40))]),
            lose_unsynced: rng.chance(0.5),
            faults: Faults::Drawn(Box::new(draw_mix(rng))),
            forks: Vec::new(),
            storm: scope.storm,
            calm: scope.calm,
            operator: Duration::ZERO,
        };
        let case = if scope.level >= Level::Triggers { case.with_trigger_combination(rng, scope) } else { case };
        scope.level.limit(case.with_admin_clients(rng, subject))
    }

    /// Sometimes adds a trigger combination, and adapts the load to it: either light, so that no
    /// operation overtakes another, or in bursts that arrive while the faults last. Combinations
    /// expose bugs early, so a guided search shortens most of these runs to fit in more.
    fn with_trigger_combination(mut self, rng: &mut Rng, scope: &Scope) -> Case {
        let Faults::Drawn(mix) = &mut self.faults else { return self };
        if !maybe_combine_triggers(rng, mix) {
            return self;
        }
        match rng.below(4) {
            0 => (self.clients, self.think) = (pick(rng, &[2, 3]), pick(rng, &[ms(20), ms(100)])),
            1 => {
                self.clients = 15;
                self.think = ms(20);
                self.keys = 1;
                self.latency = (ms(0), ms(2));
                self.sync = (ms(0), ms(2));
            }
            // A server's messages cross the cluster before its own sync ends.
            2 => (self.latency, self.sync) = ((ms(0), ms(2)), (ms(5), ms(40))),
            _ => {}
        }
        if scope.level == Level::Guided {
            self.storm = pick(rng, &[scope.storm / 4, scope.storm / 4, scope.storm]);
        }
        self
    }

    /// Sometimes adds admin operations, if the protocol has them. Servers are then never lost
    /// permanently, because a small configuration may need each one.
    fn with_admin_clients(mut self, rng: &mut Rng, subject: &dyn SearchSubject) -> Case {
        let triggers_admin = matches!(&self.faults, Faults::Drawn(mix) if mix.triggers.iter().any(|t| t.what == TriggerEffect::Administer));
        if (rng.chance(0.5) || triggers_admin) && !subject.actions(rng, self.nodes, 1).is_empty() {
            // A triggered operation needs an idle client.
            self.operator = if triggers_admin {
                pick(rng, &[ms(50), ms(800), ms(5_000), ms(5_000)])
            } else {
                pick(rng, &[ms(30), ms(50), ms(200), ms(800)])
            };
            if let Faults::Drawn(mix) = &mut self.faults {
                mix.wipe = FaultMix::none().wipe;
                mix.rot = FaultMix::none().rot;
            }
        }
        self
    }

    /// The operations of each admin client during the fault phase. All draw from the same kinds.
    pub(super) fn actions(&self, subject: &dyn SearchSubject, admin_clients: usize) -> Vec<Vec<(AdminAction, Target)>> {
        let mut rng = Seed(self.seed).derive("operator").rng();
        let actions = subject.actions(&mut rng, self.nodes, admin_clients * MAX_ADMIN_ACTIONS);
        actions.chunks(MAX_ADMIN_ACTIONS).map(<[_]>::to_vec).collect()
    }

    /// Draws a new fault mix and network for a fork.
    pub(super) fn redraw_conditions(&self, salt: u64) -> (FaultMix, Network) {
        let rng = &mut Seed(salt).derive("anew").rng();
        let network = draw_network(rng);
        let mut mix = draw_mix(rng);
        maybe_combine_triggers(rng, &mut mix);
        if !self.operator.is_zero() {
            mix.wipe = FaultMix::none().wipe;
            mix.rot = FaultMix::none().rot;
        }
        (mix, network)
    }

    /// Two cases without forks: one with the initial conditions, and one with the final ones.
    pub(super) fn conditions(&self) -> [Case; 2] {
        let first = Case { forks: Vec::new(), ..self.clone() };
        let Some(fork) = self.forks.iter().rev().find(|fork| fork.anew) else { return [first.clone(), first] };
        let (mix, network) = self.redraw_conditions(fork.salt);
        let Network { latency, tail, loss, duplicate, late, .. } = network;
        let faults = Faults::Drawn(Box::new(mix));
        let last = Case { faults, latency, tail, loss, duplicate, late, ..first.clone() };
        [first, last]
    }

    /// The options of the case's world.
    pub(super) fn options(&self) -> Options {
        let unsynced = if self.lose_unsynced { CrashRetention::Lost } else { CrashRetention::Any };
        let Case { latency, tail, loss, duplicate, late, .. } = *self;
        Options {
            seed: Seed(self.seed),
            network: Network { latency, tail, loss, duplicate, late, ..replaying_network() },
            disk: Disk { sync: self.sync, unsynced },
            operation_timeout: ms(500),
            codec_share: 0.01,
            coverage: true,
            livelock: LIVELOCK,
            ..Options::default()
        }
    }

    /// The operation of this index. The seed determines the mix of reads, writes of unique values
    /// and compare-and-sets that often match, and whether they go to any server or to the leader.
    pub(super) fn operation(seed: u64, nodes: usize, keys: u32, index: u64) -> (Request, Target) {
        let mut rng = Rng::new(Seed(seed).nth(index));
        let mix = &mut Seed(seed).derive("load").rng();
        let read_tenths = pick(mix, &[2, 4, 4, 7]);
        let to_leader = pick(mix, &[1, 4, 4, 7]);
        let key = rng.below(u64::from(keys)) as u32;
        let request = match rng.below(10) {
            draw if draw < read_tenths => Request::read(key),
            draw if draw < 8 => Request::write(key, index + 1),
            _ => Request::cas(key, rng.within(index.saturating_sub(10)..=index), index + 1),
        };
        let node = NodeId(rng.below(nodes as u64) as u16);
        let target = match rng.below(10) {
            draw if draw <= to_leader => Target::Leader,
            draw if draw <= to_leader + 2 => Target::Node(node),
            _ if request.function.is_mutation() && to_leader > 1 => Target::Leader,
            _ if request.function.is_mutation() => Target::Node(node),
            _ => Target::Only(node),
        };
        (request, target)
    }
}

/// A reliable network that keeps old messages for replay.
fn replaying_network() -> Network {
    Network { remembered: 0.05, ..Network::reliable() }
}

/// Draws latency, tail latency, loss and duplication. Some networks are reliable, so that triggers
/// are the only faults.
fn draw_network(rng: &mut Rng) -> Network {
    let tails = [(0.0, ms(0)), (0.01, ms(200)), (0.05, ms(200)), (0.3, ms(60)), (0.3, ms(500)), (0.1, ms(1_500))];
    let drawn = Network {
        latency: pick(rng, &[(ms(1), ms(10)), (ms(0), ms(2)), (ms(1), ms(30))]),
        tail: pick(rng, &tails),
        loss: pick(rng, &[0.0, 0.02, 0.02, 0.1, 0.2]),
        duplicate: pick(rng, &[0.0, 0.01, 0.2]),
        ..replaying_network()
    };
    let late = SlowMessageKinds {
        focus: rng.within(1..=8) as u8,
        share: pick(rng, &[0.1, 0.5, 1.0]),
        most: pick(rng, &[ms(20), ms(100), ms(500), ms(2_000)]),
    };
    match rng.below(8) {
        0 => Network { latency: drawn.latency, ..replaying_network() },
        1 => Network { latency: drawn.latency, late: Some(late), ..replaying_network() },
        2 | 3 => Network { late: Some(late), ..drawn },
        _ => drawn,
    }
}

fn draw_mix(rng: &mut Rng) -> FaultMix {
    let intervals = [ms(60), ms(200), ms(500), ms(2_000)];
    let mut rate = |share: f64, lasts: &[(Duration, Duration)]| {
        if rng.chance(share) {
            (pick(rng, &intervals), pick(rng, lasts))
        } else {
            (Duration::ZERO, (Duration::ZERO, Duration::ZERO))
        }
    };
    let crash = rate(0.6, &[(ms(1), ms(10)), (ms(20), ms(200)), (ms(50), ms(1_000))]);
    let partition = rate(0.6, &[(ms(20), ms(200)), (ms(100), ms(800)), (ms(500), ms(3_000))]);
    let pause = rate(0.3, &[(ms(20), ms(200)), (ms(50), ms(1_000))]);
    let drift = rate(0.2, &[(ms(500), ms(3_000))]);
    let crash_after_write = pick(rng, &[0.0, 0.0, 0.002, 0.01, 0.1, 0.2]);
    // These kinds are drawn last, so that old seeds keep their other faults.
    let mut rate = |share: f64, lasts: (Duration, Duration)| {
        if rng.chance(share) { (pick(rng, &intervals), lasts) } else { (Duration::ZERO, lasts) }
    };
    FaultMix {
        crash,
        partition,
        pause,
        drift,
        crash_after_write,
        jump: rate(0.1, (ms(0), ms(0))),
        slow_link: rate(0.15, (ms(50), ms(1_000))),
        flaky_link: rate(0.15, (ms(50), ms(1_000))),
        replay: rate(0.2, (ms(0), ms(0))),
        slow_disk: rate(0.15, (ms(50), ms(1_000))),
        fail_disk: rate(0.1, (ms(10), ms(500))),
        fill_disk: rate(0.1, (ms(50), ms(1_000))),
        wipe: rate(0.1, (ms(10), ms(500))),
        rot: rate(0.1, (ms(50), ms(1_000))),
        triggers: draw_triggers(rng),
        most_down: usize::MAX,
    }
}

pub(super) fn pick<T: Clone>(rng: &mut Rng, from: &[T]) -> T {
    from[rng.below(from.len() as u64) as usize].clone()
}
