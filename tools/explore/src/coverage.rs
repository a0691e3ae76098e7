//! What the trials of a search have reached, and what they have cost. Later cases are drawn from that.

use std::collections::{BTreeMap, BTreeSet};

use runner::oracles::AssertionRecord;

use crate::base_plan::BasePlan;
use crate::case::Case;
use crate::corpus::Corpus;
use crate::costs::SearchCosts;
use crate::crash_points::CrashPoints;
use crate::holds::HoldPlaces;
use crate::services::ServiceGraph;
use crate::strategy::{Strategy, StrategyShares};
use crate::trial::{Outcome, Trial};
use crate::{lookups, value_size};

/// A setting is given up after this many runs without a verdict, if no run with it had one.
const MAX_UNDECIDED_RUNS: u32 = 3;
/// A run with fewer system calls takes about a second, and a lower rate is not worth its fewer operations.
const CHEAP_RUN_CALLS: u64 = 50_000;

#[derive(Default)]
pub(crate) struct Coverage {
    pub points: CrashPoints,
    pub costs: SearchCosts,
    pub functions: HoldPlaces,
    pub services: ServiceGraph,
    pub corpus: Corpus,
    pub shares: StrategyShares,
    /// By type and message.
    assertions: BTreeMap<(String, String), AssertionRecord>,
    /// For each value of a setting, the runs without and with a verdict.
    settings: BTreeMap<(String, String), [u32; 2]>,
    /// The drawn value sizes that the system does not support.
    pub dropped_sizes: BTreeSet<String>,
    /// In how many new cases each kind of fault was drawn.
    draws: BTreeMap<String, u32>,
    /// The milliseconds of load and the system calls of the runs, by their lower rate; `None` is the plan's own.
    work: BTreeMap<Option<String>, (u64, u64)>,
}

impl Coverage {
    /// Adds a trial, and removes from it what was known already, so that each is stored once.
    pub(crate) fn add(&mut self, trial: &mut Trial, plan: &BasePlan) {
        let mut is_new = Vec::from_iter(trial.points.iter().map(|point| !self.points.is_known(point))).into_iter();
        let has_hit_new_point = self.points.add(trial, plan);
        let has_hit_new_target = self.services.add(trial);
        self.costs.add(trial);
        trial.points.retain(|_| is_new.next() == Some(true));
        trial.assertions.retain(|new| {
            let key = (new.kind.clone(), new.message.clone());
            let is_new = self.assertions.get(&key).is_none_or(|known| !is_reached(known) && is_reached(new));
            self.assertions.extend(is_new.then(|| (key, new.clone())));
            is_new
        });
        self.functions.add(trial);
        self.corpus.add(trial, plan);
        let has_yield = match trial.case.strategy {
            Strategy::Aim | Strategy::AimAtStart => has_hit_new_point,
            Strategy::Hold => self.functions.has_new_place(&trial.case),
            _ => has_hit_new_target,
        };
        self.shares.add(trial, has_yield || trial.reached() > 0 || !trial.modules.is_empty(), plan);
        self.dropped_sizes.extend(trial.dropped_size.clone());
        let is_decided = matches!(trial.outcome, Outcome::Passed | Outcome::Failed(_));
        for (key, value) in &trial.case.settings {
            self.settings.entry((key.clone(), value.clone())).or_default()[usize::from(is_decided)] += 1;
        }
        let (load_ms, calls) = self.work.entry(trial.case.settings.get(plan.rate_setting).cloned()).or_default();
        if trial.load_ms > 0 && trial.calls > 0 {
            *load_ms += trial.load_ms;
            *calls += trial.load_calls();
        }
    }

    /// Counts what a new case tries.
    pub(crate) fn count_draws(&mut self, case: &Case) {
        self.shares.count_start(case.strategy);
        self.services.count_draws(case);
        if !case.is_aimed {
            self.functions.count_draws(case);
        }
        if case.strategy != Strategy::Swarm || case.is_aimed {
            return;
        }
        let timed = case.faults.iter().filter(|fault| fault.trigger.is_none());
        for kind in BTreeSet::from_iter(timed.map(|fault| &fault.kind)) {
            *self.draws.entry(kind.clone()).or_default() += 1;
        }
    }

    pub(crate) fn draws(&self, kind: &str) -> u32 {
        self.draws.get(kind).copied().unwrap_or(0)
    }

    /// Whether the system seems unable to run with this value, such as values that are too large.
    pub(crate) fn is_unusable(&self, key: &str, value: &str) -> bool {
        if key == value_size::SETTING && self.dropped_sizes.contains(value) {
            return true;
        }
        let runs = self.settings.get(&(key.to_string(), value.to_string()));
        runs.is_some_and(|[undecided, decided]| *undecided >= MAX_UNDECIDED_RUNS && *decided == 0)
    }

    /// The lower rate for the next case, if any. A rate is used if it saves a third of the work of
    /// the next higher one. Those rates get equal shares of the work, so the lowest gets most runs.
    pub(crate) fn next_rate(&self, plan: &BasePlan) -> Option<String> {
        let cost = |rate: Option<&String>| self.work.get(&rate.cloned()).filter(|(load_ms, _)| *load_ms > 0).copied();
        let mean = |load_ms: u64, calls: u64| calls.saturating_mul(plan.load_ms) / load_ms;
        let (load_ms, mut least_calls) = cost(None)?;
        let mut higher_mean = mean(load_ms, least_calls);
        let mut best = None;
        for rate in &plan.lower_rates {
            match cost(Some(rate)) {
                _ if higher_mean < CHEAP_RUN_CALLS => break,
                None => return Some(rate.clone()),
                Some((load_ms, calls)) if load_ms > plan.load_ms && 3 * mean(load_ms, calls) > 2 * higher_mean => break,
                Some((load_ms, calls)) => {
                    higher_mean = mean(load_ms, calls);
                    if calls < least_calls {
                        (best, least_calls) = (Some(rate.clone()), calls);
                    }
                }
            }
        }
        best
    }

    pub(crate) fn has_worked(&self, key: &str, value: &str) -> bool {
        let runs = self.settings.get(&(key.to_string(), value.to_string()));
        runs.is_some_and(|[_, decided]| *decided > 0) && !self.is_unusable(key, value)
    }

    pub(crate) fn has_tried(&self, setting: &str) -> bool {
        self.settings.keys().any(|(key, _)| key == setting)
    }

    /// The kinds of the failure model for which the runs so far have shown a target.
    pub(crate) fn possible_kinds(&self, plan: &BasePlan) -> Vec<&'static str> {
        let is_possible = |kind: &&str| match *kind {
            "action" => !plan.actions.is_empty(),
            "http-error" => !self.services.links_for(kind, plan).is_empty(),
            _ if lookups::KINDS.contains(kind) => !lookups::targets(kind, plan, &self.services).is_empty(),
            "hold" => self.functions.can_hold(),
            "kill-process" => !self.services.with_workers(plan).is_empty(),
            _ => !plan.only_between_services.contains(kind) || !self.services.links_to_break(plan).is_empty(),
        };
        plan.kinds.iter().copied().filter(is_possible).collect()
    }

    /// The assertions that should pass at least once, and have in no run.
    pub(crate) fn unreached_assertions(&self) -> Vec<String> {
        let unreached = self.assertions.values().filter(|it| it.must_pass && !is_reached(it));
        unreached.map(|it| format!("{} `{}`", it.kind, it.message)).collect()
    }
}

pub(crate) fn is_reached(assertion: &AssertionRecord) -> bool {
    assertion.passed || !assertion.failures.is_empty()
}
