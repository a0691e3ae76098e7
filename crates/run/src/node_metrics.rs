//! Implements the `[metrics]` section of a plan, which scrapes the nodes' Prometheus metrics so
//! that the report can draw them beside the faults. This crate builds the requests and parses the
//! responses. The runner sends the requests and stores the values.
//!
//! - `settings`: the section of the plan; `request`: the scrape of one node.
//! - `exposition`: Prometheus' text format; `sample`: which of its series may be added up.
//! - `selector`: chooses series by name and labels; `labels`: the label syntax of selectors and
//!   samples.

use std::sync::Arc;

use runner::{Extension, ScrapePlan};

pub use self::exposition::Exposition;
pub use self::selector::SeriesSelector;

mod exposition;
mod labels;
mod request;
mod sample;
mod selector;
mod settings;
#[cfg(test)]
mod tests;

/// The registry entry.
pub const EXTENSION: Extension = {
    let mut extension = Extension::new("metrics", |input| {
        let Some(settings) = settings::MetricsSettings::from_plan(input) else { return Box::new(()) };
        let plan: Arc<dyn ScrapePlan> = Arc::new(settings);
        Box::new(plan)
    });
    extension.sections = &[settings::SECTION];
    extension
};
