//! The tester behind `--openapi`: it learns an API from its description, and tests it on fresh objects.
//!
//! - `proposing`: derives requests and their pairs from the description.
//! - `learning`: tries those proposals, and keeps the ones that work.
//! - `sending`: logs in, and creates and removes objects.
//! - `observing`: fresh objects as a subject of the engine.

pub(crate) mod learning;
pub(crate) mod observing;
pub(crate) mod proposing;
pub(crate) mod sending;
