//! Gossip under the eyes of somebody who notes what members hear and hold of each other.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use base::{NodeId, Time};
use gossip::{Condition, Event, Gossip, Server, Settings};
use proto::{Context, Oracle, Protocol, RecoveredState};
use sim::{Options, World};

/// What a member did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Note {
    /// Heard something new from this one.
    Heard(NodeId),
    /// Found that this one does not answer.
    Accused(NodeId),
    /// Holds this one for dead.
    Dead(NodeId),
    /// The same, and is the first to say so for all that it knows.
    Buried(NodeId),
}

/// What was noted since it was last taken, in order of time.
#[derive(Clone, Debug, Default)]
pub struct Notes(Arc<Mutex<Vec<(Time, NodeId, Note)>>>);

impl Notes {
    /// All of them, once.
    pub fn take(&self) -> Vec<(Time, NodeId, Note)> {
        std::mem::take(&mut *self.all())
    }

    /// Notes what a member did.
    pub fn add(&self, at: Time, member: NodeId, note: Note) {
        self.all().push((at, member, note));
    }

    fn all(&self) -> MutexGuard<'_, Vec<(Time, NodeId, Note)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Members that are watched. They need not be ours: whoever adds the [`Note`]s can have their own
/// measured.
pub struct WatchedWorld {
    /// Where they live.
    pub world: World,
    /// What they did.
    pub notes: Notes,
    /// How often a member probes another.
    pub period: Duration,
}

impl WatchedWorld {
    /// Members with these settings.
    ///
    /// # Errors
    /// What is wrong with the settings.
    pub fn new(settings: Settings, options: Options) -> Result<WatchedWorld, String> {
        let (members, period, notes) = (settings.nodes, settings.period, Notes::default());
        if !(2..=MOST).contains(&members) {
            return Err(format!("{members} members; choose 2 to {MOST}"));
        }
        let watched = Watched { gossip: Gossip::new(settings), notes: notes.clone() };
        Ok(WatchedWorld { world: World::new(watched, members, options), notes, period })
    }
}

/// The views of more members than this take more memory than most machines have: four bytes for
/// each pair.
const MOST: usize = 20_000;

struct Watched {
    gossip: Gossip,
    notes: Notes,
}

impl Protocol for Watched {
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
        vec![Box::new(Watcher(self.notes.clone()))]
    }
}

/// An oracle that has no objections.
struct Watcher(Notes);

impl Oracle<Server> for Watcher {
    fn name(&self) -> &'static str {
        "watcher"
    }

    fn after_step(&mut self, at: Time, node: NodeId, server: &Server) -> Result<(), String> {
        for event in server.events() {
            let note = match event {
                Event::Merged { by, before, after, .. } if after != before => Note::Heard(*by),
                Event::Accused { node, .. } => Note::Accused(*node),
                Event::Buried { node, .. } => Note::Buried(*node),
                Event::Changed { node, after, .. } if after.is(Condition::Dead) => Note::Dead(*node),
                _ => continue,
            };
            self.0.all().push((at, node, note));
        }
        Ok(())
    }
}
