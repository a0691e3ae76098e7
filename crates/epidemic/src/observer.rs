//! Instruments a simulated gossip cluster, to log when members hear a rumour and when they suspect
//! each other or declare each other dead.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use base::{NodeId, Time};
use gossip::{Condition, Event, Gossip, Server, Settings};
use proto::{Context, Oracle, Protocol, RecoveredState};
use sim::{Options, World};

/// An event at a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberEvent {
    /// It learned something new from this member.
    Heard(NodeId),
    /// Its probe of this member failed.
    Accused(NodeId),
    /// It considers this member dead.
    Dead(NodeId),
    /// It declared this member dead after its own suspicion.
    Buried(NodeId),
}

/// The events since the log was last drained, in time order.
#[derive(Clone, Debug, Default)]
pub struct EventLog(Arc<Mutex<Vec<(Time, NodeId, MemberEvent)>>>);

impl EventLog {
    /// Drains the log.
    pub fn take(&self) -> Vec<(Time, NodeId, MemberEvent)> {
        std::mem::take(&mut *self.all())
    }

    /// Logs a member's event.
    pub fn add(&self, at: Time, member: NodeId, member_event: MemberEvent) {
        self.all().push((at, member, member_event));
    }

    fn all(&self) -> MutexGuard<'_, Vec<(Time, NodeId, MemberEvent)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An instrumented gossip cluster. Any implementation can be measured if it logs [`MemberEvent`]s.
pub struct WatchedWorld {
    /// The simulation.
    pub world: World,
    /// The members' events.
    pub notes: EventLog,
    /// How often a member probes another.
    pub period: Duration,
}

impl WatchedWorld {
    /// Members with these settings.
    ///
    /// # Errors
    /// If the number of members is out of range.
    pub fn new(settings: Settings, options: Options) -> Result<WatchedWorld, String> {
        let members = settings.nodes;
        let period = settings.period;
        let notes = EventLog::default();
        if !(2..=MAX_MEMBERS).contains(&members) {
            return Err(format!("{members} members; choose 2 to {MAX_MEMBERS}"));
        }
        let watched = ObservedGossip { gossip: Gossip::new(settings), notes: notes.clone() };
        Ok(WatchedWorld { world: World::new(watched, members, options), notes, period })
    }
}

/// The views take four bytes for each pair of members, which limits their number.
const MAX_MEMBERS: usize = 20_000;

struct ObservedGossip {
    gossip: Gossip,
    notes: EventLog,
}

impl Protocol for ObservedGossip {
    type Message = gossip::Message;
    type Server = Server;
    type Client = gossip::Client;

    fn boot(&self, me: NodeId, disk: RecoveredState, ctx: &mut Context<'_, gossip::Message>) -> Server {
        self.gossip.boot(me, disk, ctx)
    }

    fn client(&self, ctx: &mut Context<'_, gossip::Message>) -> gossip::Client {
        self.gossip.client(ctx)
    }

    fn oracles(&self) -> Vec<Box<dyn Oracle<Server>>> {
        vec![Box::new(Observer(self.notes.clone()))]
    }
}

/// An oracle that only logs events and never fails.
struct Observer(EventLog);

impl Oracle<Server> for Observer {
    fn name(&self) -> &'static str {
        "watcher"
    }

    fn after_step(&mut self, at: Time, node: NodeId, server: &Server) -> Result<(), String> {
        for event in server.events() {
            let member_event = match event {
                Event::Merged { by, before, after, .. } if after != before => MemberEvent::Heard(*by),
                Event::Accused { node, .. } => MemberEvent::Accused(*node),
                Event::Buried { node, .. } => MemberEvent::Buried(*node),
                Event::Changed { node, after, .. } if after.is(Condition::Dead) => MemberEvent::Dead(*node),
                _ => continue,
            };
            self.0.all().push((at, node, member_event));
        }
        Ok(())
    }
}
