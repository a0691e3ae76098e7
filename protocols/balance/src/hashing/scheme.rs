//! The registry of hashing schemes, and their parameters.

use crate::hashing::bounded::Bounded;
use crate::hashing::bugs::PlantedBug;
use crate::hashing::maglev::Maglev;
use crate::hashing::member::Member;
use crate::hashing::numbered::{Numbered, jump, modulo};
use crate::hashing::placement::Placement;
use crate::hashing::rendezvous::Rendezvous;
use crate::hashing::ring::Ring;

/// The parameters of the schemes. Clients agree only if they use the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Points on the circle for a member of weight 1.
    pub points: u32,
    /// With bounded loads, the most that a member may hold, in percent of its share.
    pub limit: u32,
    /// Slots of Maglev's table, at least.
    pub slots: usize,
    /// How many bits of a hash count, 1 to 64. Libraries with 32 have collisions.
    pub bits: u32,
    /// The bug planted, if any.
    pub bug: Option<PlantedBug>,
}

impl Default for Settings {
    fn default() -> Self {
        Settings { points: 100, limit: 125, slots: 65_537, bits: 64, bug: None }
    }
}

impl Settings {
    /// Whether this bug is planted.
    pub(crate) fn has(&self, bug: PlantedBug) -> bool {
        self.bug == Some(bug)
    }

    /// Keeps `bits` bits of a hash.
    #[inline]
    pub(crate) fn truncate(&self, hash: u64) -> u64 {
        hash >> (64 - self.bits.clamp(1, 64))
    }
}

/// One way to place keys.
#[derive(Clone, Copy, Debug)]
pub struct Scheme {
    /// Its name: `rendezvous`.
    pub name: &'static str,
    /// What it is, in one sentence.
    pub about: &'static str,
    /// Whether the owner of a key depends on the order of the members, so that all clients need the
    /// same list.
    pub ordered: bool,
    make: fn(&Settings, &[Member]) -> Box<dyn Placement>,
}

impl Scheme {
    /// The scheme with these members.
    pub fn build(&self, settings: &Settings, members: &[Member]) -> Box<dyn Placement> {
        (self.make)(settings, members)
    }
}

/// The scheme of this name.
pub fn find(name: &str) -> Option<&'static Scheme> {
    SCHEMES.iter().find(|scheme| scheme.name == name)
}

/// Every scheme.
pub const SCHEMES: &[Scheme] = &[
    Scheme {
        name: "modulo",
        about: "the remainder of the hash by the number of members: what the others improve on",
        ordered: true,
        make: |_, members| Box::new(Numbered::new(members, modulo)),
    },
    Scheme {
        name: "ring-1",
        about: "consistent hashing with one point a member",
        ordered: false,
        make: |settings, members| Box::new(Ring::new(Settings { points: 1, ..settings.clone() }, members)),
    },
    Scheme {
        name: "ring",
        about: "consistent hashing with many points a member (virtual nodes)",
        ordered: false,
        make: |settings, members| Box::new(Ring::new(settings.clone(), members)),
    },
    Scheme {
        name: "bounded",
        about: "the same, and no member takes more than a limit: the next one takes the rest",
        ordered: false,
        make: |settings, members| Box::new(Bounded::new(Ring::new(settings.clone(), members), settings.limit)),
    },
    Scheme {
        name: "jump",
        about: "jump consistent hashing: numbered members, no table",
        ordered: true,
        make: |_, members| Box::new(Numbered::new(members, jump)),
    },
    Scheme {
        name: "rendezvous",
        about: "every member draws a number for the key, and the highest has it",
        ordered: false,
        make: |settings, members| Box::new(Rendezvous::new(settings.clone(), members)),
    },
    Scheme {
        name: "maglev",
        about: "a table that the members fill in turns",
        ordered: false,
        make: |settings, members| Box::new(Maglev::new(settings, members)),
    },
];
