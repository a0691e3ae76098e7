//! Reads how values are padded, and warns if the plan's client cannot send them in their size.

use plan::{Document, Table};
use proto::padding::{Filler, Padding};
use sut::System;
use workload::{Generator, PADDING};

use crate::registry::{BackendKind, Registry};

const FILLERS: &[(&str, Filler)] = &[("letters", Filler::Letters), ("dots", Filler::Dots)];

/// Reads the `[workload]` section.
pub(super) fn read(section: &Table<'_>, system: &System, generator: &dyn Generator, backend: &BackendKind) -> Padding {
    let driver = system.driver_properties();
    let mut padding = Padding::default();
    padding.sizes = generator.value_sizes().into();
    padding.pads_small_values = driver.pads_small_values;
    // A replay must send the same bytes, so the stored plan of a traced run names the default too.
    padding.filler = if backend.traces_programs && padding.is_used() {
        section.choice_or_declared(&[PADDING], PADDING.key, FILLERS)
    } else {
        section.choice(PADDING.key, FILLERS).unwrap_or(Filler::Letters)
    };
    if let Some(hint) = driver.bare_values_hint
        && padding.is_used()
    {
        let message = "`value_size` does not reach the system: the client sends each value as a bare number";
        section.warning("value_size", message, hint);
    }
    padding
}

impl Registry {
    /// The settings with which the stored plan of a traced run sends the same bytes again. A plan
    /// that pads and names no padding is from a version that had only dots.
    pub fn replay_settings(&self, stored_plan: &str) -> Vec<(String, String)> {
        const SETTING: &str = "workload.padding";
        let is_named = Document::parse("plan.toml", stored_plan).is_ok_and(|document| document.has(SETTING));
        let is_used = self.read_stored_plan(stored_plan).is_ok_and(|plan| plan.system.padding.is_used());
        if is_used && !is_named { vec![(SETTING.into(), "dots".into())] } else { Vec::new() }
    }
}
