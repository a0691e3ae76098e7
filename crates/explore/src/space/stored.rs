//! Describes the search space for the folder of a search. It must be the same when that is resumed.
//!
//! The first line has what `[explore]` allows. The rest is the plan that all cases share.

use plan::{Diagnostics, Document};

use crate::case::Case;
use crate::kinds::{KINDS, MEMBERS};
use crate::space::BasePlan;

/// The plans that earlier releases have stored lack these.
const LATER_SETTINGS: [&str; 4] = ["workload.padding", "client.padded", "system.padded", "objectives.error_share"];
/// The version of the default failure model from which on it has kinds only for links between services.
const SERVICES_SINCE: u32 = 2;

impl BasePlan {
    pub(crate) fn description(&self) -> Result<String, Diagnostics> {
        Ok(format!("{}\n{}", self.header(latest_version()), self.render(&Case::default())?))
    }

    /// Whether this release or an earlier one has written `stored` for the same plan.
    pub(crate) fn has_description(&self, stored: &str) -> Result<bool, Diagnostics> {
        let mut current = Document::parse(&self.source.file, &self.render(&Case::default())?)?;
        let Some((header, plan)) = stored.split_once('\n') else { return Ok(false) };
        let Ok(mut stored) = Document::parse(&self.source.file, plan) else { return Ok(false) };
        // Earlier releases have stored the secrets of `env` tables.
        stored.hide_credentials();
        // It changes no run, so a search may go on with more in it.
        stored.remove("untested");
        current.remove("untested");
        for setting in LATER_SETTINGS {
            if !stored.has(setting) {
                current.remove(setting);
            }
        }
        let has_same_header = (0..=latest_version()).any(|version| header == self.header(version));
        Ok(has_same_header && stored.effective() == current.effective())
    }

    /// The first line, as it was with this version of the default failure model.
    fn header(&self, version: u32) -> String {
        let mut kinds = self.faults.kinds.clone();
        kinds.retain(|kind| kind.since <= version);
        if version < SERVICES_SINCE {
            kinds.retain(|kind| !self.faults.only_between_services.contains(kind));
        }
        let mut targets = self.nodes.targets.clone();
        if version < MEMBERS.since && !self.nodes.has_listed_targets {
            targets.extend(self.nodes.later_members.iter().cloned());
        }
        let names = Vec::from_iter(kinds.iter().map(|kind| kind.name()));
        format!("# {:?}", (names, targets, self.faults.min_gap_ms, &self.ranges))
    }
}

fn latest_version() -> u32 {
    KINDS.iter().map(|kind| kind.since).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use crate::testing::{cluster, services};

    #[test]
    fn comments_and_spacing_do_not_make_another_plan() {
        let plan = cluster("");
        let stored = plan.description().unwrap().replace(" = ", "  =  ") + "# padding = 1\n";
        assert!(plan.has_description(&stored).unwrap());
    }

    #[test]
    fn a_search_goes_on_after_its_plan_has_accepted_a_gap() {
        let stored = cluster("").description().unwrap();
        assert!(cluster("untested = ['out-of-time']").has_description(&stored).unwrap());
    }

    #[test]
    fn earlier_releases_have_stored_no_error_share() {
        // They have dropped it like this objective.
        let stored = cluster("objectives.p99 = '1s'").description().unwrap();
        assert!(cluster("objectives.error_share = '30%'").has_description(&stored).unwrap());
    }

    #[test]
    fn a_variable_with_the_name_of_a_later_setting_makes_another_plan() {
        let stored = services("system.env = { A = 'a' }").description().unwrap();
        assert!(!services("system.env = { A = 'a', padding = 'b' }").has_description(&stored).unwrap());
    }

    #[test]
    fn only_kinds_that_became_defaults_later_may_be_missing() {
        let plan = cluster("");
        let stored = |kinds: &str| cluster(&format!("explore.faults = [{kinds}]")).description().unwrap();
        let earliest = "'kill', 'pause', 'partition', 'delay', 'loss', 'flaky', 'slow-disk'";
        assert!(plan.has_description(&stored(earliest)).unwrap());
        assert!(!plan.has_description(&stored("'kill', 'pause'")).unwrap());
    }
}
