//! Compares the checker with a search over all revisions that the writes may have got.

use base::{Rng, Seed};
use history::Outcome;
use history::verdicts::Verdict;

use super::*;

const REVISIONS: i64 = 4;

/// Writes at the revisions from 1 on, and two watches of them. Some numbers are then drawn anew.
fn random_history(rng: &mut Rng) -> Objects {
    let garble = |rng: &mut Rng, it: i64| if rng.chance(0.04) { rng.within(1..=REVISIONS as u64) as i64 } else { it };
    let mut history = Objects::default();
    let mut log = Vec::new();
    for revision in 1..=REVISIONS {
        let (action, argument) = *rng.pick(&[(ObjectAction::Transact, revision), (ObjectAction::Remove, NOTHING)]);
        let invoked = 2 * revision as u64 + rng.below(5);
        let outcome = if rng.chance(0.05) { Outcome::Fail } else { *rng.pick(&[Outcome::Ok, Outcome::Info]) };
        let result = if outcome == Outcome::Ok { garble(rng, revision) } else { NOTHING };
        history
            .push(Call { argument, result, outcome, ..Call::new(revision as u32, action, invoked, invoked + 1) }, &[]);
        log.extend([revision, argument]);
    }
    for process in [8, 9] {
        let skipped = rng.below(REVISIONS as u64);
        let end = rng.within(skipped..=REVISIONS as u64);
        let list = Vec::from_iter(log[2 * skipped as usize..2 * end as usize].iter().map(|it| garble(rng, *it)));
        let watch = Call::new(process, ObjectAction::Watch, 0, rng.within(7..=20));
        history.push(Call { argument: garble(rng, skipped as i64 + 1), ..watch }, &list);
    }
    history.sort();
    history
}

/// Whether the remaining writes can be put into the log so that it explains the history.
fn can_explain(history: &Objects, remaining: &[Call], log: &BTreeMap<i64, Call>) -> bool {
    let Some((write, rest)) = remaining.split_first() else { return explains(history, log) };
    let is_possible = |revision: &i64| write.outcome == Outcome::Info || write.result == *revision;
    let with_write = |revision| {
        let mut log = log.clone();
        log.insert(revision, *write).is_none() && can_explain(history, rest, &log)
    };
    (1..=REVISIONS).filter(is_possible).any(with_write) || !write.is_ok() && can_explain(history, rest, log)
}

fn explains(history: &Objects, log: &BTreeMap<i64, Call>) -> bool {
    let exists_by = |revision: i64, time: u64| log.range(..=revision).all(|(_, write)| write.invoked <= time);
    let is_served = |watch: &Call| {
        let mut expected = log.range(watch.argument..).map(|(revision, write)| (*revision, write.argument));
        events(history, watch).all(|event| expected.next() == Some(event) && exists_by(event.0, watch.completed))
    };
    log.iter().all(|(revision, write)| exists_by(*revision, write.completed))
        && history.calls.iter().filter(|call| call.action == ObjectAction::Watch).all(is_served)
}

#[test]
fn the_checker_agrees_with_brute_force() {
    let mut rng = Seed(1).rng();
    let options = Options { recheck: true, threads: 1, ..Options::default() };
    let mut valid = 0;
    for _ in 0..5_000 {
        let history = random_history(&mut rng);
        let writes = Vec::from_iter(history.calls.iter().copied().filter(|call| call.action != ObjectAction::Watch));
        let is_valid = can_explain(&history, &writes, &BTreeMap::new());
        let expected = if is_valid { Verdict::Valid } else { Verdict::Invalid };
        assert_eq!(
            crate::object::check_object(&history, &WATCH_BY_REVISION, &options).verdict,
            expected,
            "{history:?}"
        );
        valid += u32::from(is_valid);
    }
    assert!((1_000..4_000).contains(&valid), "{valid}");
}
