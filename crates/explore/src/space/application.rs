//! Whether a search with the workload `api` kills the application. Unless the user has chosen the
//! targets, the run that learns the API restarts it once, and what has survived decides.

use std::collections::BTreeSet;

use api::RestartOutcome;
use plan::toml_text::list;

use crate::kinds::KILL;
use crate::space::BasePlan;
use crate::space::role_names::RoleNames;

const MAX_NAMED_WRITES: usize = 3;
const UNTRIED: &str = "no run has shown that its objects survive a restart";

/// What follows from that restart.
#[derive(Clone, Debug, Default)]
pub(crate) struct ApplicationKills {
    /// The spared nodes that are killed all the same. They get no other fault.
    nodes: Vec<String>,
    /// The only writes at whose calls those are killed. `None` if they may be killed at any time.
    writes: Option<BTreeSet<String>>,
    /// The overrides that keep restarts away from an application that is among the targets.
    pub(super) settings: Vec<(String, String)>,
    /// For the summary: why the application is not killed, or not always.
    pub reason: Option<String>,
}

impl BasePlan {
    /// The nodes that the run which learns the API should restart.
    pub(crate) fn nodes_to_restart(&self) -> &[String] {
        let may_restart = if self.spares_an_endpoint() {
            self.allows(&KILL)
        } else {
            self.faults.kinds.iter().any(|kind| kind.restarts)
        };
        if may_restart && !self.nodes.has_chosen_targets && !self.testbed.is_attached {
            &self.nodes.endpoints
        } else {
            &[]
        }
    }

    /// Whether there is such a run, and it has a node to restart.
    pub(crate) fn tries_restart(&self) -> bool {
        self.api.known_file.is_none() && !self.api.has_recording && !self.nodes_to_restart().is_empty()
    }

    /// The nodes that may be killed at any time, or at the calls of a write.
    pub(crate) fn nodes_to_kill(&self, write: Option<&str>) -> Vec<String> {
        let ApplicationKills { nodes, writes, .. } = &self.api.application_kills;
        let is_safe = writes.as_ref().is_none_or(|writes| write.is_some_and(|write| writes.contains(write)));
        self.nodes.targets.iter().chain(nodes.iter().filter(|_| is_safe)).cloned().collect()
    }

    fn spares_an_endpoint(&self) -> bool {
        self.nodes.endpoints.iter().any(|node| !self.nodes.targets.contains(node))
    }
}

impl ApplicationKills {
    pub(super) fn new(plan: &BasePlan, outcome: Option<&RestartOutcome>) -> ApplicationKills {
        if plan.nodes_to_restart().is_empty() {
            ApplicationKills::default()
        } else if plan.spares_an_endpoint() {
            ApplicationKills::for_spared(plan, outcome)
        } else if outcome.is_none() && plan.tries_restart() {
            ApplicationKills::sparing_target(plan, UNTRIED)
        } else {
            // An application that keeps some objects is meant to keep all.
            let in_memory = outcome.filter(|outcome| outcome.error.is_none() && !outcome.keeps_objects);
            in_memory.map(|outcome| ApplicationKills::sparing_target(plan, &loss(outcome))).unwrap_or_default()
        }
    }

    fn for_spared(plan: &BasePlan, outcome: Option<&RestartOutcome>) -> ApplicationKills {
        let name = application_name(plan);
        let not_killed = |why: &str| ApplicationKills {
            reason: Some(format!("{name} is not killed: {why}")),
            ..ApplicationKills::default()
        };
        let Some(outcome) = outcome else { return not_killed(UNTRIED) };
        if let Some(error) = &outcome.error {
            return not_killed(&format!("a restart was tried, and {error}"));
        }
        let nodes =
            Vec::from_iter(plan.nodes.endpoints.iter().filter(|node| !plan.nodes.targets.contains(node)).cloned());
        if outcome.lost.is_empty() {
            return ApplicationKills { nodes, ..ApplicationKills::default() };
        }
        if outcome.kept.is_empty() {
            return not_killed(&loss(outcome));
        }
        ApplicationKills {
            nodes,
            writes: Some(outcome.kept.clone()),
            settings: Vec::new(),
            reason: Some(format!("{name} is killed only in writes to some resources: {}", loss(outcome))),
        }
    }

    fn sparing_target(plan: &BasePlan, why: &str) -> ApplicationKills {
        let others = Vec::from_iter(plan.nodes.targets.iter().filter(|node| !plan.nodes.endpoints.contains(node)));
        let setting = if others.is_empty() {
            let kinds = Vec::from_iter(plan.faults.kinds.iter().filter(|kind| !kind.restarts).map(|kind| kind.name()));
            ("explore.faults".into(), list(&kinds))
        } else {
            ("explore.nodes".into(), list(&others))
        };
        ApplicationKills {
            settings: vec![setting],
            reason: Some(format!("{} is not killed: {why}", application_name(plan))),
            ..ApplicationKills::default()
        }
    }
}

fn application_name(plan: &BasePlan) -> String {
    let names = RoleNames::from_nodes(&plan.nodes);
    let nodes = Vec::from_iter(plan.nodes.endpoints.iter().map(|node| names.node(node)));
    format!("the application ({})", nodes.join(", "))
}

fn loss(outcome: &RestartOutcome) -> String {
    let named = Vec::from_iter(outcome.lost.iter().take(MAX_NAMED_WRITES).map(|write| format!("`{write}`")));
    let more = if outcome.lost.len() > named.len() { " and others" } else { "" };
    format!("the effect of {}{more} does not survive a restart, as if it were kept only in memory", named.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::services;

    /// `n1` is the application, and `n2` its database.
    fn plan(targets: &[&str]) -> BasePlan {
        let targets = targets.iter().map(ToString::to_string).collect();
        let mut plan = services("explore.faults = ['kill', 'pause']");
        plan.nodes.targets = targets;
        plan.nodes.has_chosen_targets = false;
        plan
    }

    fn outcome(kept: &[&str], lost: &[&str]) -> RestartOutcome {
        RestartOutcome {
            kept: kept.iter().map(ToString::to_string).collect(),
            lost: lost.iter().map(ToString::to_string).collect(),
            keeps_objects: !kept.is_empty(),
            ..RestartOutcome::default()
        }
    }

    #[test]
    fn a_spared_application_is_killed_as_far_as_its_writes_survive() {
        let failed = RestartOutcome { error: Some("it did not start again".into()), ..RestartOutcome::default() };
        // Whether it is killed at any time, in `note`, and in `cart`.
        for (outcome, expected) in [
            (Some(outcome(&["note", "cart"], &[])), [true, true, true]),
            (Some(outcome(&["note"], &["POST /carts"])), [false, true, false]),
            (Some(outcome(&[], &["POST /notes"])), [false; 3]),
            (Some(failed), [false; 3]),
            (None, [false; 3]),
        ] {
            let mut plan = plan(&["n2"]);
            plan.api.application_kills = ApplicationKills::new(&plan, outcome.as_ref());
            let is_killed = [None, Some("note"), Some("cart")].map(|it| plan.nodes_to_kill(it).contains(&"n1".into()));
            assert_eq!(is_killed, expected, "{outcome:?}");
            assert_eq!(plan.api.application_kills.reason.is_none(), expected[0], "{outcome:?}");
        }
    }

    #[test]
    fn a_target_is_spared_only_if_it_keeps_no_object() {
        let settings = |targets, kept| {
            let kills = ApplicationKills::new(&plan(targets), Some(&outcome(kept, &["POST /carts"])));
            String::from_iter(kills.settings.iter().map(|(key, value)| format!("{key}={value}")))
        };
        assert_eq!(settings(&["n1", "n2"], &[]), r#"explore.nodes=["n2"]"#);
        assert_eq!(settings(&["n1"], &[]), r#"explore.faults=["pause"]"#);
        assert_eq!(settings(&["n1", "n2"], &["note"]), "");
    }

    #[test]
    fn a_target_is_spared_if_learning_has_ended_before_the_restart() {
        assert_eq!(ApplicationKills::new(&plan(&["n1"]), None).settings[0].1, r#"["pause"]"#);
    }

    #[test]
    fn the_choice_of_the_user_needs_no_experiment() {
        assert_eq!(services("").nodes_to_restart(), ["n1"]);
        for choice in ["explore.nodes = ['db']", "explore.nodes = ['web']", "explore.faults = ['kill']"] {
            assert!(services(choice).nodes_to_restart().is_empty(), "{choice}");
        }
    }
}
