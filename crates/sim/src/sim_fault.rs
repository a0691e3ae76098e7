//! The faults of a simulation, as plain data. Random fault schedules, scripts and the shrinker all
//! use this one type.
//!
//! A [`SimFault`] does one thing at one instant. Faults that a real testbed can inject too (kill,
//! pause, partition, delay, loss) use the same [`LinkRule`]s and calls as a plan's faults. The
//! others exist only in simulation: disks that fail, rot or are wiped, clocks that drift and jump,
//! and messages that are replayed much later.

use std::collections::BTreeSet;
use std::time::Duration;

use base::{NodeId, Time};
use fault::LinkRule;
use proto::{Target, TimerId};
use serde::{Deserialize, Serialize};

use crate::core::Clock;
use crate::disk::CrashRetention;
use crate::event::{Event, ParticipantId};
use crate::world::World;

/// The drift of clocks that run fast, in parts per million.
const FAST_CLOCK_PPM: i32 = 2_000_000;

/// Directed links, as (from, to).
pub type Pairs = Vec<(u16, u16)>;

/// One fault action in a simulation. A random fault schedule can be saved as a list of these,
/// edited and replayed. Servers are identified by their index, from 0.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SimFault {
    /// A server loses power.
    Crash(u16),
    /// A server loses power, and exactly this many of its first unsynced writes survive.
    CrashBetween(u16, u32),
    /// A crashed server boots from its disk.
    Restart(u16),
    /// A server is paused (SIGSTOP).
    Pause(u16),
    /// A paused server resumes.
    Resume(u16),
    /// Links drop all new messages.
    Cut(Pairs),
    /// Cuts links, and loses the messages in flight on them.
    Sever(Pairs),
    /// Links get this extra delay and jitter.
    Delay(Pairs, Duration, Duration),
    /// Links lose this many messages per million.
    Lose(Pairs, u32),
    /// Heals links.
    Mend(Pairs),
    /// Delivers an old message again, by its index in the replay buffer
    /// ([`Network::remembered`](crate::Network::remembered)) modulo the buffer's length.
    Replay(u32),
    /// The network holds back a server's messages of one kind.
    Hold(u16, String),
    /// A server's held-back messages are delivered.
    Release(u16),
    /// A server's timer is postponed to this time (ns).
    Late(u16, u32, u64),
    /// A server's clocks run faster by this many parts per million.
    Drift(u16, i32),
    /// A server's wall clock jumps by this many nanoseconds, forwards or back.
    Jump(u16, i64),
    /// A server's syncs are slowed by this factor. 1 is normal speed.
    SlowDisk(u16, u32),
    /// A server's next sync fails. Its actor is notified, and nothing more becomes durable until it
    /// restarts.
    FailDisk(u16),
    /// A server's disk is full: every sync fails.
    FillDisk(u16),
    /// A full disk is freed. A server that halted because of it restarts.
    FreeDisk(u16),
    /// Corrupts the durable record or blob at this index, modulo their number. The server then fails
    /// its checksums and cannot boot. Only a new disk helps ([`SimFault::Replace`]), if the protocol
    /// tolerates that ([`proto::FaultTolerance`]).
    Rot(u16, u32),
    /// A server crashes, and its disk is erased.
    Wipe(u16),
    /// A server is replaced by a new machine with an empty disk, which boots.
    Replace(u16),
    /// An idle driven client sends its next operation to this server.
    Ask(u16),
    /// An idle admin client sends its next operation to this server.
    Administer(u16),
}

impl SimFault {
    /// The affected server, if the fault concerns one.
    pub fn server(&self) -> Option<u16> {
        use SimFault::*;
        match *self {
            Crash(node) | CrashBetween(node, _) | Restart(node) | Pause(node) | Resume(node) => Some(node),
            Hold(node, _) | Release(node) | Late(node, ..) | Drift(node, _) | Jump(node, _) => Some(node),
            SlowDisk(node, _) | FailDisk(node) | FillDisk(node) | FreeDisk(node) | Rot(node, _) => Some(node),
            Wipe(node) | Replace(node) | Ask(node) | Administer(node) => Some(node),
            Cut(_) | Sever(_) | Delay(..) | Lose(..) | Mend(_) | Replay(_) => None,
        }
    }

    /// Whether the server's actor can observe the fault, other than through the order of its
    /// inputs.
    pub(crate) fn is_observable(&self) -> bool {
        use SimFault::*;
        match self {
            Crash(_) | CrashBetween(..) | Restart(_) | Wipe(_) | Replace(_) => true,
            Drift(..) | Jump(..) | FailDisk(_) | FillDisk(_) | FreeDisk(_) | Rot(..) => true,
            Pause(_) | Resume(_) | SlowDisk(..) | Hold(..) | Release(_) | Late(..) => false,
            Cut(_) | Sever(_) | Delay(..) | Lose(..) | Mend(_) | Replay(_) => false,
            Ask(_) | Administer(_) => false,
        }
    }

    /// Whether this action heals `fault`.
    pub fn undoes(&self, fault: &SimFault) -> bool {
        use SimFault::*;
        match (self, fault) {
            (Restart(a), Crash(b) | CrashBetween(b, _) | Wipe(b) | FailDisk(b)) => a == b,
            (Release(a), Hold(b, _)) | (Resume(a), Pause(b)) => a == b,
            (FreeDisk(a), FillDisk(b)) | (Replace(a), Rot(b, _)) => a == b,
            (Mend(a), Cut(b) | Sever(b) | Delay(b, ..) | Lose(b, _)) => a == b,
            (Drift(a, 0), Drift(b, _)) | (SlowDisk(a, 1), SlowDisk(b, _)) => a == b,
            _ => false,
        }
    }
}

impl World {
    /// Applies a fault now, and records it.
    pub fn apply_fault(&mut self, fault: SimFault) {
        self.core.faults.injected.push((self.core.now, fault.clone()));
        self.apply_as_step(fault);
    }

    pub(crate) fn execute_fault(&mut self, fault: SimFault) {
        match fault {
            SimFault::Crash(node) => self.crash(NodeId(node)),
            SimFault::Restart(node) => {
                self.core.participants[usize::from(node)].disk.clear_fail_next();
                self.restart(NodeId(node));
            }
            SimFault::CrashBetween(node, kept) => self.crash_between(NodeId(node), kept),
            SimFault::Pause(node) => self.pause(NodeId(node)),
            SimFault::Resume(node) => self.resume(NodeId(node)),
            SimFault::Cut(links) => self.set_rule(&links, LinkRule::CUT),
            SimFault::Delay(links, delay, jitter) => {
                self.set_rule(&links, LinkRule { delay, jitter, ..LinkRule::CLEAR })
            }
            SimFault::Lose(links, ppm) => {
                self.set_rule(&links, LinkRule { loss: f64::from(ppm) / 1e6, ..LinkRule::CLEAR })
            }
            SimFault::Sever(links) => {
                self.set_rule(&links, LinkRule::CUT);
                self.core.faults.severed.extend(links);
            }
            SimFault::Mend(links) => {
                self.core.faults.severed.retain(|link| !links.contains(link));
                self.set_rule(&links, LinkRule::CLEAR);
            }
            SimFault::Replay(index) => self.replay_message(index),
            SimFault::Hold(node, kind) => self.hold(ParticipantId(node), kind),
            SimFault::Release(node) => self.release_held(ParticipantId(node)),
            SimFault::Late(node, timer, until) => {
                self.core.delay_timer(ParticipantId(node), TimerId(timer), Time(until))
            }
            SimFault::Drift(node, ppm) => self.set_drift(NodeId(node), ppm),
            SimFault::Jump(node, nanos) => self.jump(NodeId(node), nanos),
            SimFault::SlowDisk(node, times) => self.slow_disk(NodeId(node), times),
            SimFault::FailDisk(node) => {
                self.core.participants[usize::from(node)].disk.fail_next();
                self.log_line(format!("the next sync of {} will fail", NodeId(node)));
            }
            SimFault::FillDisk(node) => self.fill_disk(NodeId(node), true),
            SimFault::FreeDisk(node) => self.fill_disk(NodeId(node), false),
            SimFault::Rot(node, index) => self.rot(NodeId(node), index),
            SimFault::Wipe(node) => {
                self.crash(NodeId(node));
                self.wipe(NodeId(node));
            }
            SimFault::Replace(node) => self.replace(NodeId(node)),
            SimFault::Ask(node) => self.invoke_at(node, false),
            SimFault::Administer(node) => self.invoke_at(node, true),
        }
    }

    fn crash_between(&mut self, node: NodeId, kept: u32) {
        let disk = &mut self.core.participants[node.index()].disk;
        disk.persist(disk.unsynced().min(kept as usize));
        let retention = std::mem::replace(&mut self.core.options.disk.unsynced, CrashRetention::Lost);
        self.crash(node);
        self.core.options.disk.unsynced = retention;
    }

    /// Makes an idle client send its next operation to this server first.
    fn invoke_at(&mut self, node: u16, is_admin: bool) {
        let Some(client) = self.core.operations.idle(is_admin) else { return };
        if is_admin {
            let action = self.core.operations.next_action(client);
            action.map(|(action, _)| self.administer(client, action, Target::Node(NodeId(node))));
        } else if let Some((request, target)) = self.core.operations.next_request() {
            let target = match target {
                Target::Only(_) => Target::Only(NodeId(node)),
                Target::Leader | Target::Node(_) => Target::Node(NodeId(node)),
            };
            self.invoke(client, request, target);
        }
    }

    fn hold(&mut self, from: ParticipantId, kind: String) {
        self.log_line(format!("{kind} of {} is held back", self.core.name(from)));
        self.core.faults.holds.push((from, kind));
    }

    /// Delivers a server's held-back messages now.
    pub(crate) fn release_held(&mut self, from: ParticipantId) {
        if !self.core.faults.holds.iter().any(|(other, _)| *other == from) {
            return;
        }
        self.log_line(format!("what was held back of {} comes", self.core.name(from)));
        let faults = &mut self.core.faults;
        faults.holds.retain(|(other, _)| *other != from);
        let is_from_sender =
            |event: &mut Event| matches!(event, Event::Deliver { from: sender, .. } if *sender == from);
        for (index, event) in faults.held.extract_if(.., is_from_sender).enumerate() {
            self.core.queue.push(self.core.now + Duration::from_nanos(1 + index as u64), event);
        }
    }

    fn set_rule(&mut self, links: &[(u16, u16)], rule: LinkRule) {
        if links.is_empty() {
            return;
        }
        for &(from, to) in links {
            self.core.links.set(ParticipantId(from), ParticipantId(to), (!rule.is_clear()).then_some(rule));
        }
        let what = if rule.is_clear() { "mend".into() } else { rule.to_string() };
        self.log_line(format!("{what} {}", show_links(links)));
    }

    pub(crate) fn set_drift(&mut self, node: NodeId, drift_ppm: i32) {
        let clock = self.core.participants[node.index()].clock;
        if clock.drift_ppm != drift_ppm {
            self.set_clock(node, Clock { drift_ppm, ..clock });
            self.log_line(format!("the clock of {node} runs {} % fast", drift_ppm / 10_000));
        }
    }

    fn jump(&mut self, node: NodeId, nanos: i64) {
        let clock = self.core.participants[node.index()].clock;
        self.set_clock(node, Clock { wall_offset_ns: clock.wall_offset_ns.saturating_add(nanos), ..clock });
        let direction = if nanos < 0 { "back" } else { "ahead" };
        let span = base::units::show_duration(Duration::from_nanos(nanos.unsigned_abs()));
        self.log_line(format!("the wall clock of {node} jumps {direction} by {span}"));
    }

    pub(crate) fn slow_disk(&mut self, node: NodeId, times: u32) {
        let disk = &mut self.core.participants[node.index()].disk;
        if disk.set_slowness(times) {
            let text = if times <= 1 { "is as fast as usual".into() } else { format!("is {times} times slower") };
            self.log_line(format!("the disk of {node} {text}"));
        }
    }

    pub(crate) fn fill_disk(&mut self, node: NodeId, full: bool) {
        if !self.core.participants[node.index()].disk.set_full(full) {
            return;
        }
        self.log_line(format!("the disk of {node} {}", if full { "is full" } else { "has room again" }));
        if !full && self.halted(node).is_some() {
            self.restart(node);
        }
    }

    fn rot(&mut self, node: NodeId, index: u32) {
        if let Some(what) = self.core.participants[node.index()].disk.rot(index) {
            self.log_line(format!("on the disk of {node}, {what} goes bad"));
        }
    }

    fn replace(&mut self, node: NodeId) {
        self.crash(node);
        self.log_line(format!("a new machine takes the place of {node}"));
        self.core.participants[node.index()].disk.wipe();
        self.set_clock(node, Clock::default());
        self.restart(node);
    }

    /// Delivers an old message again.
    fn replay_message(&mut self, index: u32) {
        let Some((from, to, slot)) = self.core.links.remembered(index) else { return };
        let copy = self.actors.copy(slot);
        self.core.queue.push(self.core.now, Event::Deliver { from, to, slot: copy });
        self.core.count_sent(from, to);
        self.log_line(format!("an old message of {} to {} comes again", self.core.name(from), self.core.name(to)));
    }
}

/// The fault budget: which faults are still allowed, given those so far.
impl World {
    /// The drift of clocks that run fast, limited to what the protocol tolerates.
    pub(crate) fn fast_clock_ppm(&self) -> i32 {
        FAST_CLOCK_PPM.min(i32::try_from(self.actors.fault_tolerance().drift_ppm).unwrap_or(i32::MAX))
    }

    /// Whether a fault stays within what the protocol claims to tolerate. Every server that ever
    /// lost durable data counts, even if it has caught up since, because that cannot be seen from
    /// outside.
    pub fn permits(&self, fault: &SimFault) -> bool {
        let tolerance = self.actors.fault_tolerance();
        let servers_hit = |node: u16, is_kind: fn(&SimFault) -> bool| {
            let earlier = self.core.faults.injected.iter().filter(|(_, fault)| is_kind(fault));
            earlier.filter_map(|(_, fault)| fault.server()).chain([node]).collect::<BTreeSet<u16>>().len()
        };
        let is_wipe = |fault: &SimFault| matches!(fault, SimFault::Wipe(_) | SimFault::Replace(_));
        let is_loss = |fault: &SimFault| matches!(fault, SimFault::Wipe(_) | SimFault::Replace(_) | SimFault::Rot(..));
        match *fault {
            SimFault::Wipe(node) | SimFault::Replace(node) => {
                servers_hit(node, is_wipe) <= tolerance.wiped && servers_hit(node, is_loss) <= tolerance.lost
            }
            SimFault::Rot(node, _) => servers_hit(node, is_loss) <= tolerance.lost,
            SimFault::Drift(_, ppm) => ppm.unsigned_abs() <= tolerance.drift_ppm,
            SimFault::Replay(_) => tolerance.replays,
            _ => true,
        }
    }
}

/// Formats links for a transcript. A link cut both ways appears once, as `n1 - n2`.
fn show_links(links: &[(u16, u16)]) -> String {
    let show = |&(from, to): &(u16, u16)| match links.contains(&(to, from)) {
        true if from < to => Some(format!("{} - {}", NodeId(from), NodeId(to))),
        true => None,
        false => Some(format!("{} -> {}", NodeId(from), NodeId(to))),
    };
    links.iter().filter_map(show).collect::<Vec<_>>().join(", ")
}
