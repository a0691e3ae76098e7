//! The ways to show the damage of a hurt node. Each is one file, and an entry in [`EXPOSURES`].

mod both_sides;
mod compare;
mod crash_all;
mod lead;
mod lose_leader;
mod read;
mod stale_majority;

use super::builder::AddSteps;

pub(super) const EXPOSURES: &[Exposure] = &[
    read::READ,
    compare::COMPARE,
    stale_majority::STALE_MAJORITY,
    lead::LEAD,
    lose_leader::LOSE_LEADER,
    both_sides::BOTH_SIDES,
    crash_all::CRASH_ALL,
];

pub(super) struct Exposure {
    pub name: &'static str,
    /// It comes the earlier and the more often, the smaller this is.
    pub interval: u64,
    /// The steps before the node is hurt, and those after.
    pub prepare: AddSteps,
    pub add: AddSteps,
}
