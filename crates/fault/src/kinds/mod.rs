//! The kinds of faults, one file each.

pub(crate) mod bandwidth;
pub(crate) mod clock;
pub(crate) mod command;
pub(crate) mod damage;
pub(crate) mod delay;
pub(crate) mod duplicate;
pub(crate) mod failing_disk;
pub(crate) mod flaky;
pub(crate) mod full_disk;
pub(crate) mod hold;
pub(crate) mod http_error;
pub(crate) mod kill;
pub(crate) mod kill_process;
pub(crate) mod lie;
pub(crate) mod loss;
pub(crate) mod lost_reply;
pub(crate) mod operator_action;
pub(crate) mod partition;
pub(crate) mod pause;
pub(crate) mod power_cut;
pub(crate) mod reorder;
pub(crate) mod reset;
pub(crate) mod rolling_restart;
pub(crate) mod slow_disk;
pub(crate) mod wipe;
