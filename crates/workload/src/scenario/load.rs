//! Reads `load`, `after`, `start` and `lasts` of a scenario that does not share `[load]`.

use std::time::Duration;

use base::Seed;
use plan::Table;

use super::check::OneOrMore;
use crate::{LoadShape, Profile};

/// As many as `client.processes` has by default.
const DEFAULT_MAX_USERS: usize = 20;

/// The load of one scenario.
#[derive(Clone, Debug)]
pub struct ScenarioLoad {
    /// The index of the scenario.
    pub(super) scenario: usize,
    /// Its profile, in the time since `start`.
    pub profile: Profile,
    /// Its stages, counts and graceful stop.
    pub shape: LoadShape,
    /// The indices of the earlier loads whose end it waits for.
    pub after: Vec<usize>,
    /// When it begins in the load phase, or after the loads that it waits for.
    pub start: Duration,
    /// For how long iterations begin; `None` until the load phase ends.
    pub lasts: Option<Duration>,
    /// How many users it has at most.
    pub processes: usize,
}

impl ScenarioLoad {
    /// Reads the loads of those scenarios that have one.
    pub(super) fn read_all(tables: &[Table<'_>], seed: Seed) -> Vec<ScenarioLoad> {
        let mut loads = Vec::new();
        let mut names = Vec::new();
        for (scenario, table) in tables.iter().enumerate() {
            let Some(mut load) = ScenarioLoad::from_plan(table, scenario, seed) else { continue };
            for name in OneOrMore::<String>::read(table, "after") {
                match names.iter().position(|known: &Option<String>| known.as_ref() == Some(&name)) {
                    Some(index) => load.after.push(index),
                    None => {
                        let help = "name a scenario above this one that has a `load`";
                        table.error("after", format!("there is no load of `{name}` to wait for"), help);
                    }
                }
            }
            names.push(table.get("name"));
            loads.push(load);
        }
        loads
    }

    fn from_plan(table: &Table<'_>, scenario: usize, seed: Seed) -> Option<ScenarioLoad> {
        let start = table.get("start");
        let lasts = table.get::<Duration>("lasts");
        let has = |key: &&str| table.keys().contains(key);
        let Some(load) = table.table("load") else {
            for key in ["after", "start", "lasts"].into_iter().filter(has) {
                table.error(
                    key,
                    format!("`{key}` needs a load of the scenario's own"),
                    "add `load = { rate = \"10/s\" }`",
                );
            }
            return None;
        };
        for key in ["weight", "users"].into_iter().filter(has) {
            table.error(key, format!("a scenario has `{key}` or a `load`"), "leave one of them out");
        }
        let shape = LoadShape::from_plan(&load);
        let profile = Profile::from_plan(&load, seed.derive("load").nth(scenario as u64))?;
        let processes = match profile {
            Profile::Closed { processes, .. } => processes,
            Profile::Open(_) => load.get("processes").unwrap_or(DEFAULT_MAX_USERS),
        };
        let lasts = lasts.or(shape.default_length().filter(|_| !shape.ends_by_count()));
        if processes == 0 || lasts.is_some_and(|lasts| lasts.is_zero()) {
            table.error("load", "this load sends nothing", "choose `processes` and `lasts` above 0");
        }
        let start = start.unwrap_or_default();
        Some(ScenarioLoad { scenario, profile, shape, after: Vec::new(), start, lasts, processes })
    }

    /// When it ends at the latest, counted like `start`, if it would last `default` without a length of its own.
    pub fn end(&self, default: Duration) -> Duration {
        self.start.saturating_add(self.lasts.or(self.shape.default_length()).unwrap_or(default))
    }
}
