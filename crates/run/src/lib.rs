//! The conductor: one flow from plan to verdict. It owns the run folder and emits the typed event
//! stream.
//!
//! - [`plan`]: a whole plan, each section read by its stage; [`plans`]: those built into the
//!   binary.
//! - [`conduct`]: deploy, load, break, heal, settle, read, stop; then [`judge`].
//! - [`judge()`](judge::judge): from a run folder to results, the same now and later.
//! - [`simulated`]: the same flow in virtual time, with our own protocols as actors.
//! - [`traced`]: the same flow in virtual time, with unmodified programs.
//! - [`compare`]: plans side by side.
//! - [`capacity`]: whether a system could take the rate of a run.
//! - [`trail`]: where two runs in virtual time first differ.
//! - [`hunt`]: cases of the simulated world on all cores.
//! - [`Event`]: what every view reads while a run goes on.
//! - [`Folder`]: the run folder; [`record`]: what a run writes about itself.

mod adapt;
pub mod capacity;
mod circumstances;
pub mod compare;
mod conduct;
mod courier;
mod course;
mod deploy;
mod end_record;
mod error;
mod event;
mod evidence;
mod final_reads;
mod folder;
pub mod hunt;
mod journal;
pub mod judge;
mod machine;
mod messages;
mod meter;
mod monitor;
mod online;
mod operator;
pub mod plan;
pub mod plans;
pub mod proxy;
mod reach;
mod real;
pub mod record;
mod recovery;
mod sampler;
mod secrets;
mod seed;
pub mod simulated;
mod steps;
mod stop;
mod tails;
mod terms;
pub mod threads;
mod timeline;
mod timetable;
mod tls;
pub mod traced;
mod traces;
pub mod trail;
pub mod url;
mod world;

pub use conduct::{Order, conduct};
pub use error::RunError;
pub use event::{Event, Tick};
pub use folder::Folder;
pub use journal::tick_of;
pub use recovery::RecoverySettings;
pub use stop::Stop;
pub use terms::Terms;
pub use traces::step_names;
