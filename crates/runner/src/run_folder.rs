//! The run folder, and the formats of its files.
//!
//! - [`folder`]: creates, reads and writes it; [`prune`] removes old ones; [`privacy`] closes it to other users.
//! - [`record`], [`end_record`], [`event`], [`commit`], [`origin`]: what a run writes about itself.
//! - [`fault_facts`], [`error_response`]: the data behind the words about faults and errors.
//! - [`output_line`], [`assertion_files`], [`node_text`]: what the nodes write.
//! - [`calls`]: what the nodes and the clients have requested of each other.
//! - [`planned_change`]: what pods did during a rollout or an eviction.
//! - [`scrapes`]: what the nodes' own metrics have shown.
//! - [`test_runs`], [`test_cases`]: what the test commands did.
//! - [`secrets`]: what must stay out of it.

pub(crate) mod assertion_files;
pub mod calls;
pub(crate) mod commit;
pub(crate) mod end_record;
pub(crate) mod error_response;
pub(crate) mod event;
pub(crate) mod fault_facts;
pub mod folder;
pub(crate) mod members;
pub(crate) mod move_record;
pub(crate) mod node_text;
pub(crate) mod origin;
pub(crate) mod output_line;
pub(crate) mod planned_change;
mod privacy;
pub mod prune;
pub mod record;
pub(crate) mod scrapes;
pub mod secrets;
pub(crate) mod test_cases;
pub(crate) mod test_runs;
