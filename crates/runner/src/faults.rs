//! Injecting faults.
//!
//! - [`scheduler`]: starts and heals them, and records the evidence that they took effect.
//! - [`moves`]: tells the scheduler the next step of a sequence that advances on events.
//! - [`mechanism`]: how a backend injects a fault that needs more than actions.
//! - [`byzantine`], [`flows`]: the mechanisms that several backends share.

pub(crate) mod byzantine;
pub(crate) mod flows;
pub(crate) mod mechanism;
pub(crate) mod moves;
pub(crate) mod scheduler;
