//! `assize serve`: a read-only website for browsing past runs, built on the index of runs.
//!
//! - `site`: maps each path to a page or a file. All links are relative, so the same pages work
//!   as files.
//! - `pages`: the overview, runs, suites, failures, trends and coverage.
//! - `files`: which files of a run are shown, and which of them as HTML.
//! - [`SiteServer`]: the site on loopback.
//! - [`MetricsServer`]: a run's figures for Prometheus. Both are built on `http`.
//! - [`LoadLog`]: lets the site show an `assize load` that is in progress.
//! - [`export`]: writes the site into a folder.

#![forbid(unsafe_code)]

mod export;
mod files;
mod http;
mod load_log;
mod metrics;
mod pages;
mod server;
mod site;

pub use export::export;
pub use load_log::LoadLog;
pub use metrics::MetricsServer;
pub use server::SiteServer;
