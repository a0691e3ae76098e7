//! What a search keeps of the rolling restarts in the plan's own schedule: upgrades and grace periods.

use std::time::Duration;

use plan::{EffectivePlan, FromValue, Table};

use super::millis;
use report::{Untested, UntestedKind};

use crate::case::DrawnFault;
use crate::kinds::{Kind, ROLLING_RESTART};

/// For an upgrade in `faults.random`, whose times are ranges.
const DEFAULT_LENGTH: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct PlannedRestarts {
    /// Those with a `bin` or an `image`, in order of time.
    pub upgrades: Vec<DrawnFault>,
    /// The longest `grace`.
    pub grace: Option<Duration>,
}

impl PlannedRestarts {
    pub(super) fn from_settings(written: &EffectivePlan) -> PlannedRestarts {
        let document = written.document();
        let faults = document.root().section("faults");
        let mut entries = faults.tables("at");
        entries.push(faults.section("random"));
        let mut upgrades = Vec::from_iter(entries.iter().map(restart).filter(|fault| fault.new_version().is_some()));
        upgrades.sort_by_key(|fault| fault.at_ms);
        PlannedRestarts { upgrades, grace: entries.iter().filter_map(|entry| entry.get("grace")).max() }
    }

    /// The upgrade, if a search with these kinds leaves it out.
    pub fn untested_upgrade(&self, kinds: &[Kind]) -> Option<Untested> {
        let version = self.upgrades.first()?.new_version()?;
        let reason = format!("the upgrade to `{version}` is left out; add `rolling-restart` to `explore.faults`");
        (!kinds.contains(&&ROLLING_RESTART))
            .then(|| Untested::new(UntestedKind::UnusedFault, ROLLING_RESTART.name(), reason))
    }
}

fn restart(entry: &Table<'_>) -> DrawnFault {
    let at = entry.get("at").unwrap_or_default();
    let mut fault = DrawnFault::new(&ROLLING_RESTART, millis(at), millis(entry.get("lasts").unwrap_or(DEFAULT_LENGTH)));
    let listed = entry.get::<Vec<String>>("targets").and_then(|targets| targets.into_iter().next());
    fault.options.insert("target".into(), listed.unwrap_or("all".into()).literal());
    for key in ["bin", "image", "target", "grace", "pause"] {
        fault.options.extend(entry.get::<String>(key).map(|text| (key.into(), text.literal())));
    }
    fault
}
