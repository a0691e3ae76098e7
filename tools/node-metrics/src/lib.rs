//! `[metrics]`: series of the nodes' own metrics, which the report draws beside the faults. This
//! crate describes the requests and reads the answers; the runner sends and stores them.
//!
//! - `settings`: the section of the plan; `request`: the scrape of one node.
//! - `exposition`: Prometheus' text format; `sample`: which of its series may be added up.
//! - `selector`: which series are meant; `labels`: the syntax that both share.

#![forbid(unsafe_code)]

use std::sync::Arc;

use runner::{Extension, ScrapePlan};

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
