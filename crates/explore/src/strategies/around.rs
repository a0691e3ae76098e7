//! Searches around a saved failure, before any other strategy draws. A wrong fix often only moves the
//! bug to a neighbouring call, or to another seed.
//!
//! The first case is the saved one. All keep its settings.

use base::Rng;
use virtual_backend::events::path_in_context;

use crate::case::{Case, DrawnFault, Failpoint};
use crate::drawing::DrawContext;
use crate::strategies::{Strategy, StrategyKind, Weights, aim};

pub(super) const AROUND: StrategyKind = StrategyKind {
    name: "around",
    description: "around the saved failure",
    weights: Weights { one_node: f64::INFINITY, cluster: f64::INFINITY, application: f64::INFINITY },
    late_factor: 1.0,
    repeats_failpoints: false,
    new: || Box::new(Around::default()),
};

const MAX_CASES: u64 = 32;
/// Fewer for the operations of an API, because one run tries many of their timings and calls.
const MAX_CASES_OF_OPERATIONS: u64 = 4;
/// With another seed, each of the first so many events may start a fault.
const MAX_NTH: u64 = 3;

/// How many cases it draws, with the saved one.
pub(crate) fn case_count(saved: &Case) -> u64 {
    if saved.names_operations() { MAX_CASES_OF_OPERATIONS } else { MAX_CASES }
}

#[derive(Default)]
struct Around {
    draws: u64,
}

impl Strategy for Around {
    fn draw(&self, context: &mut DrawContext<'_>, rng: &mut Rng) -> Option<Case> {
        let saved = context.plan.saved_case.as_ref()?;
        let case = match self.draws {
            0 => Some(saved.clone()),
            MAX_CASES.. => return None,
            draws if saved.names_operations() => return with_other_timings(saved, context, draws),
            draws if draws % 2 == 1 => aimed_at_neighbour(saved, context, rng),
            draws if draws % 4 == 2 => moved_to_neighbour(saved, context, rng),
            _ => None,
        };
        Some(case.unwrap_or_else(|| with_seed(saved, context.seed, rng)))
    }

    fn count_draw(&mut self, _case: &Case) {
        self.draws += 1;
    }
}

/// The saved pair or operation with another seed, unless it has failed again.
fn with_other_timings(saved: &Case, context: &DrawContext<'_>, draws: u64) -> Option<Case> {
    let coverage = &context.coverage;
    let has_failed = saved.pairs().iter().any(|pair| coverage.failed_pairs.contains(pair))
        || saved.broken_operations().iter().any(|name| coverage.failed_writes.contains(name));
    (draws < MAX_CASES_OF_OPERATIONS && !has_failed).then(|| Case { seed: context.seed, ..saved.clone() })
}

/// Repeats a run that has reached a neighbour, so the fault there is sure to begin.
fn aimed_at_neighbour(saved: &Case, context: &mut DrawContext<'_>, rng: &mut Rng) -> Option<Case> {
    let (index, origin) = pick_trigger(saved, rng)?;
    let (point, witness) = context.coverage.points.next_near(|point| distance(origin, point), rng)?;
    let mut case = aim::case_at(context, &point, &witness, witness.occurrence.at_ms.is_some(), rng)?;
    let kind = saved.faults[index].kind;
    if kind.is_crash() {
        let aimed = case.faults.last_mut()?;
        aimed.kind = kind;
        redraw_lost_writes(aimed, rng);
    }
    Some(case)
}

/// Keeps the other saved faults, which the bug may need too.
fn moved_to_neighbour(saved: &Case, context: &mut DrawContext<'_>, rng: &mut Rng) -> Option<Case> {
    let (index, origin) = pick_trigger(saved, rng)?;
    let (point, _) = context.coverage.points.next_near(|point| distance(origin, point), rng)?;
    context.coverage.points.count_try(&point);
    let mut case = variation(saved);
    case.faults[index].trigger = Some((point, rng.within(1..=MAX_NTH)));
    Some(case)
}

fn with_seed(saved: &Case, seed: u64, rng: &mut Rng) -> Case {
    let mut case = Case { seed, ..variation(saved) };
    if let Some(order) = &mut case.thread_order {
        // After a fix, the lines have other numbers.
        order.changes = None;
    }
    for fault in &mut case.faults {
        redraw_lost_writes(fault, rng);
        if let Some((_, nth)) = &mut fault.trigger
            && rng.chance(0.5)
        {
            *nth = rng.within(1..=MAX_NTH.max(*nth));
        }
    }
    case
}

/// The saved `faults.recover` leaves a fault hardly any time to wait for another event.
fn variation(saved: &Case) -> Case {
    Case { settings: Default::default(), ..saved.clone() }
}

fn redraw_lost_writes(fault: &mut DrawnFault, rng: &mut Rng) {
    if fault.kind.loses_unsynced_writes() {
        fault.options.insert("seed".into(), rng.below(1000).to_string());
    } else if fault.kind.is_crash() {
        fault.options.remove("seed");
    }
}

/// The index and the failpoint of one of the faults at events.
fn pick_trigger<'a>(saved: &'a Case, rng: &mut Rng) -> Option<(usize, &'a Failpoint)> {
    let faults = saved.faults.iter().enumerate();
    let mut triggers = Vec::from_iter(faults.filter_map(|(index, fault)| Some((index, &fault.trigger.as_ref()?.0))));
    // A call between services has no neighbours among the crash points.
    triggers.retain(|(_, point)| !point.is_call());
    (!triggers.is_empty()).then(|| *rng.pick(&triggers))
}

/// The saved call may be gone, so its neighbours are known by its subject: they have that too, or come
/// right after a call that has.
fn distance(saved: &Failpoint, point: &Failpoint) -> u64 {
    let subject = path_in_context(&saved.matching);
    let mut earlier_calls = point.following.iter().flat_map(|calls| calls.split(", "));
    let follows_subject = earlier_calls.any(|call| call.split_once(' ').is_some_and(|(_, path)| path == subject));
    if point.matching == saved.matching || follows_subject {
        2
    } else if point.is_on_file() || point.event == saved.event {
        3
    } else {
        6
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coverage::Coverage;
    use crate::testing::{DrySearch, WITNESS_SEED, cluster, run_with_rename};

    const SCHEDULE: &str = "
        seed = 4242
        faults.at = [
            { at = '1s', lasts = '1s', kind = 'pause', target = 'n1' },
            { at = '3s', lasts = '1s', kind = 'power-cut', seed = 5, after = 'unlink', matching = '^log$' },
        ]";

    fn cases(plan: &str) -> Vec<Case> {
        DrySearch::new(cluster(plan)).after(run_with_rename(Some(5_000))).cases(&AROUND)
    }

    #[test]
    fn a_saved_pair_comes_with_other_seeds_until_it_fails_again() {
        let plan = || {
            let mut plan = cluster("");
            let mut saved = Case { seed: 4242, ..Case::default() };
            saved.set_pairs(&[vec!["like".into(), "hide".into()]]);
            plan.saved_case = Some(saved);
            plan
        };
        let saved = plan().saved_case.unwrap();
        let mut coverage = Coverage::default();
        let draw = |coverage: &mut Coverage, draws| {
            let mut context = DrawContext { plan: &plan(), coverage, seed: 7, rounds: 1, moves: 1, is_resumed: false };
            Around { draws }.draw(&mut context, &mut base::Seed(1).rng())
        };
        assert_eq!(draw(&mut coverage, 0), Some(saved.clone()));
        assert_eq!(draw(&mut coverage, 1), Some(Case { seed: 7, ..saved.clone() }));
        assert_eq!(draw(&mut coverage, MAX_CASES_OF_OPERATIONS), None);
        coverage.failed_pairs.extend(saved.pairs());
        assert_eq!(draw(&mut coverage, 1), None);
    }

    #[test]
    fn a_schedule_alone_is_no_saved_failure() {
        assert_eq!(cases(SCHEDULE), []);
    }

    #[test]
    fn the_saved_case_comes_first_and_then_its_neighbours_and_other_seeds() {
        let cases = cases(&format!("{SCHEDULE}\nvirtual.found_with.assize = '0.2.0'"));
        assert_eq!(cases.len() as u64, MAX_CASES);
        let last_fault = |index: usize| cases[index].faults.last().unwrap().class();
        assert_eq!([0, 1, 2, 4].map(|index| cases[index].seed), [4242, WITNESS_SEED, 4242, 4]);
        assert_eq!([0, 4].map(last_fault), ["power-cut after unlink `^log$`"; 2]);
        assert_eq!([1, 2].map(last_fault), ["power-cut after rename `^snapshot$`"; 2]);
        assert_eq!(cases[0].faults[1].options["seed"], "5");
        assert_eq!(cases[2].faults[0].name_in("target"), Some("n1"));
    }
}
