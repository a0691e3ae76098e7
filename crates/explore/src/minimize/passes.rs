//! Applies the rules to a failed case, and stops when they gain nothing. Each candidate costs a whole
//! run. All decisions count runs, not seconds, so a faster machine gets the same result.

use std::collections::BTreeSet;

use experiments::shrink::PlanShrinker;
use run::RunError;

use crate::case::{Case, DrawnFault};
use crate::minimize::rules::{self, NARROWING_RULES, REMOVING_RULES, ShrinkRule, TIDYING_RULES};
use crate::search_run::SearchRun;
use crate::space::BasePlan;

/// The second seed is given up after so many runs in a row that have passed.
const MAX_MISSES: usize = 12;

pub(super) struct ShrinkPasses<'a> {
    shrinker: &'a PlanShrinker<'a, Case, SearchRun>,
    plan: &'a BasePlan,
    /// Gets each candidate, and its run if that has failed.
    report: &'a mut dyn FnMut(&Case, Option<&SearchRun>),
    smallest: SearchRun,
    /// The plans that have run. Different rules often propose the same one.
    tried: BTreeSet<String>,
    /// Set while candidates get the second seed: how many more may pass.
    misses_left: Option<usize>,
}

impl<'a> ShrinkPasses<'a> {
    pub(super) fn new(
        shrinker: &'a PlanShrinker<'a, Case, SearchRun>,
        plan: &'a BasePlan,
        failed: SearchRun,
        report: &'a mut dyn FnMut(&Case, Option<&SearchRun>),
    ) -> ShrinkPasses<'a> {
        ShrinkPasses { shrinker, plan, report, smallest: failed, tried: BTreeSet::new(), misses_left: None }
    }

    /// Returns whether a smaller case has failed.
    pub(super) fn run(mut self) -> Result<bool, RunError> {
        let original = self.smallest.case.clone();
        if let Some(at_ms) = self.smallest.failure.suspect_ms {
            self.try_cases(rules::with_suspect(&self.smallest.case, at_ms))?;
        }
        self.apply(&REMOVING_RULES)?;
        self.try_cases(rules::without_faults(&self.smallest.case))?;
        self.apply(&NARROWING_RULES)?;
        self.tidy()?;
        // With another seed, a hold in a test would hit other calls.
        if !self.plan.varies_only_tests() && self.try_second_seed()? {
            self.tidy()?;
        }
        Ok(self.smallest.case != original)
    }

    /// A change of one fault changes the rest of the run, so a candidate may have passed by chance.
    fn try_second_seed(&mut self) -> Result<bool, RunError> {
        let seed = self.smallest.case.seed;
        for rules in [&REMOVING_RULES[..], &NARROWING_RULES[..]] {
            self.misses_left = Some(MAX_MISSES);
            self.apply(rules)?;
        }
        self.misses_left = None;
        Ok(self.smallest.case.seed != seed)
    }

    fn tidy(&mut self) -> Result<(), RunError> {
        self.apply(&TIDYING_RULES)?;
        // Without these, the calls would get faults that are outside the failure model.
        for key in self.smallest.case.settings.clone().into_keys().filter(|key| !key.starts_with("api.calls.")) {
            self.try_cases(rules::without_these_settings(&self.smallest.case, &[key]))?;
        }
        Ok(())
    }

    fn apply(&mut self, rules: &[ShrinkRule]) -> Result<(), RunError> {
        for rule in rules {
            while self.try_cases(rule(&self.smallest.case))? {}
        }
        Ok(())
    }

    /// Goes on with the first of these cases that fails, and returns whether there is one.
    fn try_cases(&mut self, cases: Vec<Case>) -> Result<bool, RunError> {
        let (plans, cases) = self.untried(cases);
        let mut plans = plans.into_iter();
        let failed = self.shrinker.first_failing(&cases, &mut |case, failed| {
            self.tried.extend(plans.next());
            if let Some(left) = &mut self.misses_left {
                *left = if failed.is_some() { MAX_MISSES } else { *left - 1 };
            }
            (self.report)(case, failed);
        })?;
        let Some(smaller) = failed else { return Ok(false) };
        self.smallest = smaller;
        Ok(true)
    }

    /// The plans and the cases of the candidates that are valid and new.
    fn untried(&self, cases: Vec<Case>) -> (Vec<String>, Vec<Case>) {
        let candidates = cases.into_iter().map(|case| self.candidate(case));
        let valid = candidates.filter_map(|case| Some((self.plan.render(&case).ok()?, case)));
        let mut listed = BTreeSet::new();
        let new = valid.filter(|(plan, _)| !self.tried.contains(plan) && listed.insert(plan.clone()));
        new.take(self.misses_left.unwrap_or(usize::MAX)).unzip()
    }

    /// The case with a load that ends soon after its last fault.
    fn candidate(&self, mut case: Case) -> Case {
        case.records_functions = false;
        if self.misses_left.is_some() {
            case.seed = case.seed.wrapping_add(1);
        }
        if !case.has_moves()
            && let Some(end_ms) = case.faults.iter().map(DrawnFault::end_ms).max()
        {
            let recover_ms = case.recover_ms().unwrap_or(self.plan.times.recover_ms);
            let needed_ms = (end_ms + recover_ms).next_multiple_of(1000);
            case.set_load_ms(needed_ms.min(case.load_ms().unwrap_or(self.plan.times.load_ms)));
        }
        case
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use run::Stop;
    use runner::seeds::SeedJob;

    use super::*;
    use crate::kinds::KILL;
    use crate::testing::{cluster, passed_run};

    /// Shrinks eight kills, which are known by their lengths of 1 to 8 ms. Returns those that are left,
    /// and the number of runs.
    fn shrink(suspect_ms: Option<u64>, fails: fn(&[u64], u64) -> bool) -> (Vec<u64>, usize) {
        let kills = |case: &Case| Vec::from_iter(case.faults.iter().map(|fault| fault.lasts_ms));
        let mut case = Case::default();
        for number in 1..=8 {
            let mut kill = DrawnFault::new(&KILL, 100 * number, number);
            kill.began_ms = Some(kill.at_ms);
            kill.options.insert("target".into(), "'n1'".into());
            case.faults.push(kill);
        }
        let try_case = |case: &Case, _: &SeedJob<'_>| -> Result<Option<SearchRun>, RunError> {
            let run = SearchRun { case: case.clone(), ..passed_run() };
            Ok(if fails(&kills(case), case.seed) { Some(run) } else { None })
        };
        let stop = Stop::default();
        let shrinker = PlanShrinker::new(&try_case, 1, Instant::now() + Duration::from_secs(3600), &stop);
        let mut left = kills(&case);
        let mut tried = Vec::new();
        let mut report = |case: &Case, failed: Option<&SearchRun>| {
            assert!(!tried.contains(case), "{case:?} runs twice");
            tried.push(case.clone());
            if failed.is_some() {
                left = kills(case);
            }
        };
        let mut failed = SearchRun { case, ..passed_run() };
        failed.failure.suspect_ms = suspect_ms;
        ShrinkPasses::new(&shrinker, &cluster(""), failed, &mut report).run().unwrap();
        (left, tried.len())
    }

    #[test]
    fn the_right_suspect_takes_one_run_and_one_without_it() {
        assert_eq!(shrink(Some(550), |kills, _| kills.contains(&5)), (vec![5], 2));
    }

    #[test]
    fn a_wrong_suspect_does_not_make_the_result_larger() {
        assert_eq!(shrink(Some(550), |kills, _| kills.contains(&2) && kills.contains(&7)).0, [2, 7]);
        assert!(shrink(Some(550), |_, _| true).0.is_empty());
    }

    #[test]
    fn a_second_seed_removes_what_the_first_could_not() {
        assert_eq!(shrink(None, |kills, seed| seed > 0 && kills.contains(&3)).0, [3]);
    }
}
