//! Makes simulated servers Byzantine, and counts the messages that they tamper with and those that
//! a recipient acts on.

use std::collections::BTreeSet;

use base::{ByzantineModes, NodeId};

use crate::event::ParticipantId;
use crate::world::World;

/// The tampered messages of a simulation.
#[derive(Clone, Debug, Default)]
pub(crate) struct TamperedMessages {
    /// The numbers of the messages under way that are lies.
    under_way: BTreeSet<u64>,
    /// How many were acted on.
    believed: u64,
}

impl TamperedMessages {
    /// Whether anybody may be about to hear a lie.
    #[inline]
    pub(crate) fn is_any(&self) -> bool {
        !self.under_way.is_empty()
    }

    /// This message is a lie.
    pub(crate) fn spread(&mut self, number: u64) {
        self.under_way.insert(number);
    }

    /// Whether this message, which has arrived, is one.
    pub(crate) fn arrive(&mut self, number: u64) -> bool {
        self.under_way.remove(&number)
    }

    /// Somebody has acted on a lie.
    pub(crate) fn believe(&mut self) {
        self.believed += 1;
    }
}

impl World {
    /// From now on a server lies in these ways, until it crashes or is told otherwise
    /// ([`ByzantineModes::NONE`]). Whatever it is told, it goes on as an honest one would: only what it says
    /// is changed on its way out.
    pub fn lie(&mut self, node: NodeId, lies: ByzantineModes) {
        if self.lies(node) != lies {
            let what = if lies.is_empty() { "is honest again".into() } else { format!("lies: {lies}") };
            self.tell(format!("{node} {what}"));
            let seed = self.core.options.seed.derive("lies").nth(node.0.into()).nth(self.core.now.nanos());
            self.cast.lie(ParticipantId(node.0), lies, seed);
        }
    }

    /// In which ways a server lies.
    pub fn lies(&self, node: NodeId) -> ByzantineModes {
        self.cast.lies(ParticipantId(node.0)).0
    }

    /// How many lies were told so far, and on how many of them somebody acted: a server or a client
    /// that did something about it, or is not as it was.
    pub fn lies_so_far(&self) -> (u64, u64) {
        let told = NodeId::all(self.core.servers).map(|node| self.cast.lies(ParticipantId(node.0)).1).sum();
        (told, self.core.rumours.believed)
    }
}
