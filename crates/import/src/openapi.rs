//! Reads an OpenAPI 3 or Swagger 2 description, and drafts a workload from it. This crate does no
//! I/O, so the caller fetches the files.
//!
//! - `bundle`: joins the files of a description that `$ref` splits.
//! - `document`, `yaml`: the file as a tree, and its references.
//! - `operation`, `schema`: views of that tree that hide the differences between the versions.
//! - `endpoints`, `token_flows`: all requests as data, for the workload `api`.
//! - `creations`, [`paths`]: which writes may create an object, and where it can be read.
//! - `resource`: builds the requests for each of those objects, and chooses the best object for a
//!   draft.
//! - `lookup`: how to find a created resource again, by its id or in a list.
//! - `request`, `sample`, `scalar`, `login`: request templates, with values that fit the schemas.
//! - `sections`: the text for the plan.
//!
//! The tree is not validated. Real files often break the specification in places that a draft never reads.

mod bundle;
mod creations;
mod document;
mod endpoints;
mod login;
mod lookup;
mod names;
mod operation;
pub mod paths;
mod request;
mod resource;
mod sample;
mod scalar;
mod schema;
mod sections;
mod token_flows;
mod yaml;

pub use bundle::{FileBundle, ReferredFile};
pub use creations::{ProposedCreation, ProposedItem, RouteMap};
pub use endpoints::{ApiDescription, Endpoint, InputField, ResponseLink, describe};
pub use names::{free_text_rank, has_word};
pub use sections::{WorkloadDraft, draft_workload};
pub use token_flows::TokenFlow;

#[cfg(test)]
mod tests;
