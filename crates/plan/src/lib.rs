//! Reads plan files: TOML with defaults, inheritance (`extends`), `--set` overrides and diagnostics.
//! This crate knows no section's content; each other crate reads its own section through it.
//!
//! - [`Document`]: a parsed plan. It collects the errors of all sections and reports them together.
//! - [`EffectivePlan`]: its settings with the defaults that were used, for code that runs later.
//! - [`Table`]: the reader of one section: `get`, `or`, `need`, `choice`, `section`, `tables`.
//! - [`FromValue`]: the types of settings: plain TOML types and quantities ([`Rate`], [`Share`],
//!   [`Size`], [`Growth`], [`DurationRange`], [`std::time::Duration`], [`base::NodeId`]).
//! - [`Diagnostics`]: errors and warnings, each with line, column, excerpt and help.
//! - [`template`]: texts with `{placeholders}`. [`escape`]: escapes their values in requests.
//! - [`secret`]: redacts credentials.
//! - [`mod@reference`]: describes sections as data, from which the reference pages are generated.
//!
//! ```
//! let mut document = plan::Document::parse("my.toml", "[load]\nrate = '500/s'").unwrap();
//! document.set("load.processes", "8").unwrap();
//! let load = document.root().section("load");
//! let rate: plan::Rate = load.or("rate", plan::Rate(100.0));
//! let processes: usize = load.or("processes", 4);
//! let keys: usize = load.or("keys", 16);
//! document.finish().unwrap();
//! assert_eq!((rate.0, processes, keys), (500.0, 8, 16));
//! assert_eq!(document.effective(), "format = 1\n\n[load]\nrate = \"500/s\"\nprocesses = 8\nkeys = 16\n");
//! ```

#![forbid(unsafe_code)]

mod cascade;
mod credentials;
mod diagnostic;
mod document;
mod effective;
mod environment;
pub mod escape;
mod inherit;
pub mod reference;
pub mod secret;
mod suggest;
mod table;
pub mod template;
#[cfg(test)]
mod tests;
pub mod toml_text;
mod tree;
mod value;

pub use credentials::OverrideSecrets;
pub use diagnostic::{Diagnostic, Diagnostics, Location, Severity, UnknownKey};
pub use document::Document;
pub use effective::EffectivePlan;
pub use suggest::{did_you_mean, nearest};
pub use table::Table;
pub use template::variables;
pub use tree::Item;
pub use value::{DurationRange, FromValue, Growth, Rate, Scalar, Share, Size, ValueError};
