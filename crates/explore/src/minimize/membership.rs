//! Tests whether a failed run shows the bug of a group: it must still fail with the group's faults alone,
//! and pass without them.

use run::RunError;

use crate::case::{Case, DrawnFault};
use crate::search_run::{Outcome, SearchRun};

/// A fault that needs no crash point also fails so much later. The delays fit no period of a load.
const DELAYS_MS: [u64; 3] = [37, 131, 293];

/// Runs a case, and keeps no folder. `None` if the time is up.
pub(super) type RunCase<'a> = &'a dyn Fn(Case) -> Result<Option<SearchRun>, RunError>;

pub(super) enum Membership {
    Joins,
    /// It lacks those faults, or needs others too.
    Differs,
    /// This is its run without those faults, which has failed too.
    FailsWithout(Box<SearchRun>),
    Untested,
}

/// `cause` is the run whose faults stand for the group.
pub(super) fn test(
    run: &SearchRun,
    cause: &SearchRun,
    symptom: &str,
    run_case: RunCase<'_>,
) -> Result<Membership, RunError> {
    if !run.has_faults_like(cause) {
        return Ok(Membership::Differs);
    }
    let is_of_cause = |fault: &DrawnFault| cause.case.effective_faults().any(|it| run.is_like(fault, cause, it));
    if !run.case.effective_faults().all(is_of_cause) {
        let Some(alone) = run_case(filtered(&run.case, is_of_cause))? else { return Ok(Membership::Untested) };
        if !alone.fails_with(symptom) {
            return Ok(Membership::Differs);
        }
    }
    test_without(run, cause, symptom, run_case)
}

/// The second half of that test.
pub(super) fn test_without(
    run: &SearchRun,
    cause: &SearchRun,
    symptom: &str,
    run_case: RunCase<'_>,
) -> Result<Membership, RunError> {
    let is_other = |fault: &DrawnFault| !cause.case.effective_faults().any(|it| run.is_like(fault, cause, it));
    if run.case.effective_faults().all(is_other) {
        return Ok(Membership::Joins);
    }
    Ok(match run_case(filtered(&run.case, is_other))? {
        None => Membership::Untested,
        Some(without) if without.fails_with(symptom) => {
            Membership::FailsWithout(Box::new(SearchRun { number: run.number, ..without }))
        }
        Some(SearchRun { outcome: Outcome::Error(_), .. }) => Membership::Differs,
        Some(_) => Membership::Joins,
    })
}

/// Whether a run may have become another bug while it lost its settings: with them, its smallest form passes.
pub(super) fn may_have_slipped(
    first: &SearchRun,
    smallest: &SearchRun,
    symptom: &str,
    run_case: RunCase<'_>,
) -> Result<bool, RunError> {
    if first.case.names_operations() || smallest.case.has_settings_of(&first.case) {
        return Ok(false);
    }
    let mut case = smallest.case.clone();
    case.settings.extend(first.case.drawn_settings().map(|(key, value)| (key.clone(), value.clone())));
    Ok(run_case(case)?.is_some_and(|run| !run.fails_with(symptom)))
}

/// The run whose faults stand for a minimised one. If those fail at other times too, their crash points
/// are chance, and any fault of their kinds is like them.
pub(super) fn cause_of(smallest: &SearchRun, symptom: &str, run_case: RunCase<'_>) -> Result<SearchRun, RunError> {
    let mut cause = smallest.clone();
    let faults = || smallest.case.effective_faults();
    if smallest.case.has_moves() || faults().any(DrawnFault::is_at_call) || faults().all(|it| it.trigger.is_none()) {
        return Ok(cause);
    }
    for delay_ms in DELAYS_MS {
        let mut case = smallest.case.clone();
        for fault in case.faults.iter_mut().filter(|fault| fault.trigger.is_some()) {
            *fault = fault.at_time(fault.began_ms.unwrap_or(fault.at_ms) + delay_ms);
        }
        case.sort_faults();
        if let Some(load_ms) = case.load_ms() {
            case.set_load_ms(load_ms + delay_ms);
        }
        match run_case(case)? {
            Some(timed) if timed.fails_with(symptom) => cause = timed,
            _ => return Ok(smallest.clone()),
        }
    }
    Ok(cause)
}

/// The case with those of its effective faults that are to be kept.
fn filtered(case: &Case, keep: impl Fn(&DrawnFault) -> bool) -> Case {
    let kept = case.with_faults(|index| case.faults[index].began_ms.is_some() && keep(&case.faults[index]));
    Case { records_functions: false, is_aimed: false, ..kept }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::case::Failpoint;
    use crate::kinds::{KILL, Kind, PAUSE};

    /// A run with these faults, which has failed if `fails` says so.
    fn run(mut case: Case, fails: fn(&Case) -> bool) -> SearchRun {
        case.faults.iter_mut().for_each(|fault| fault.began_ms = Some(fault.at_ms));
        let outcome = if fails(&case) { Outcome::Failed(["loss".into()].into()) } else { Outcome::Passed };
        SearchRun::new(case, outcome)
    }

    fn with_kinds(kinds: &[Kind]) -> Case {
        Case { faults: kinds.iter().map(|kind| DrawnFault::new(kind, 100, 1)).collect(), ..Case::default() }
    }

    fn has(case: &Case, kind: Kind) -> bool {
        case.faults.iter().any(|fault| fault.kind == kind)
    }

    /// How a run with a kill and a pause stands to the group of a kill.
    fn membership(fails: fn(&Case) -> bool) -> Membership {
        let [both, cause] = [&[&KILL, &PAUSE][..], &[&KILL]].map(|kinds| run(with_kinds(kinds), |_| true));
        test(&both, &cause, "loss", &|case| Ok(Some(run(case, fails)))).unwrap()
    }

    #[test]
    fn a_run_joins_only_if_the_faults_of_the_group_are_enough_and_needed() {
        assert!(matches!(membership(|case| has(case, &KILL)), Membership::Joins));
        assert!(matches!(membership(|case| has(case, &KILL) && has(case, &PAUSE)), Membership::Differs));
        assert!(matches!(membership(|case| has(case, &PAUSE)), Membership::Differs));
        let Membership::FailsWithout(rest) = membership(|case| !case.faults.is_empty()) else { panic!("two bugs") };
        assert!(has(&rest.case, &PAUSE) && !has(&rest.case, &KILL));
    }

    #[test]
    fn a_crash_point_stands_for_the_group_only_if_other_times_pass() {
        let keeps_point = |fails: fn(&Case) -> bool| {
            let mut case = with_kinds(&[&KILL]);
            let point = Failpoint { event: "rename".into(), matching: String::new(), following: None, before: true };
            case.faults[0].trigger = Some((point, 1));
            let cause = cause_of(&run(case, fails), "loss", &|case| Ok(Some(run(case, fails)))).unwrap();
            cause.case.faults[0].trigger.is_some()
        };
        assert!(keeps_point(|case| case.faults[0].at_ms < 200));
        assert!(!keeps_point(|_| true));
    }
}
