//! Compares Jepsen's checkers of sets and counters with their conditions, tested pair by pair.

use base::{Rng, Seed};
use check::{Options, check_object};
use history::Outcome;
use history::object::{Call, ObjectAction, Objects};
use testkit::brute_objects::{self as brute, ObjectMix, Rule, random_objects};

use crate::common::{ADD_AND_READ, USUAL_ROUNDS, decided, find_object, sample};
use crate::objects::show;

#[test]
fn the_last_read_of_a_set_agrees() {
    agrees("set", brute::set, |history| {
        let last = reads(history).max_by_key(|read| read.completed)?;
        let is_kept = |add: &Call| !add.is_ok() || sees(history, last, add);
        Some(adds(history).all(is_kept) && has_no_phantom(history, last))
    });
}

#[test]
fn all_reads_of_a_set_agree() {
    agrees("set-full", brute::set, |history| {
        set_full(history, |add, stale| reads(history).any(|it| it.invoked > stale.invoked && sees(history, it, add)))
    });
    agrees("set-full-linearizable", brute::set, |history| set_full(history, |_, _| false));
}

#[test]
fn the_bounds_of_a_counter_agree() {
    agrees("counter", brute::counter, |history| {
        let is_within_bounds = |read: &Call| {
            let certain = adds(history).filter(|add| add.is_ok() && add.completed < read.invoked);
            let possible = adds(history).filter(|add| add.outcome != Outcome::Fail && add.invoked <= read.completed);
            let low: i64 = certain.map(|add| add.argument).sum();
            let high: i64 = possible.map(|add| add.argument).sum();
            (low..=high).contains(&read.result)
        };
        Some(reads(history).all(is_within_bounds))
    });
}

/// A `definition` returns `None` for a history that shows nothing.
fn agrees(name: &str, rule: Rule, definition: fn(&Objects) -> Option<bool>) {
    let checker = find_object(name);
    let mut rng = Rng::new(Seed(0).derive(name));
    let mut valid = 0;
    let mut invalid = 0;
    let mut unknown = 0;
    for round in sample(USUAL_ROUNDS, 1) {
        let unique = round % 2 == 0;
        let actions = ADD_AND_READ;
        let mix = ObjectMix { rule, actions, operations: 8, unique, pending: 0.2, lies: 0.15, sequential: false };
        let history = random_objects(&mut rng, mix);
        let expected = definition(&history);
        let verdict = check_object(&history, checker, &Options::default()).verdict;
        assert_eq!(decided(&verdict), expected, "{name}: {verdict}\n{}", show(&history));
        match expected {
            Some(true) => valid += 1,
            Some(false) => invalid += 1,
            None => unknown += 1,
        }
    }
    println!("{name}: {valid} valid, {invalid} invalid, {unknown} unknown, all as the definition says");
    assert!(valid.min(invalid) > (valid + invalid + unknown) / 100, "{name} is one-sided");
}

/// `may_miss` says whether an addition that was known before a read may be missing from that read.
fn set_full(history: &Objects, may_miss: impl Fn(&Call, &Call) -> bool) -> Option<bool> {
    let is_known_before = |add: &Call, read: &Call| {
        let was_seen = reads(history).any(|earlier| earlier.completed < read.invoked && sees(history, earlier, add));
        was_seen || (add.is_ok() && add.completed < read.invoked)
    };
    let is_right = |read: &Call| {
        let list = history.list(read);
        let has_duplicate = (0..list.len()).any(|index| list[..index].contains(&list[index]));
        let mut missed = adds(history).filter(|add| is_known_before(add, read) && !sees(history, read, add));
        has_no_phantom(history, read) && !has_duplicate && missed.all(|add| may_miss(add, read))
    };
    if !reads(history).all(is_right) {
        return Some(false);
    }
    reads(history).any(|read| !history.list(read).is_empty()).then_some(true)
}

fn has_no_phantom(history: &Objects, read: &Call) -> bool {
    history.list(read).iter().all(|element| adds(history).any(|add| add.argument == *element))
}

fn sees(history: &Objects, read: &Call, add: &Call) -> bool {
    history.list(read).contains(&add.argument)
}

fn adds(history: &Objects) -> impl Iterator<Item = &Call> {
    history.calls.iter().filter(|call| call.action == ObjectAction::Add)
}

fn reads(history: &Objects) -> impl Iterator<Item = &Call> {
    history.calls.iter().filter(|call| call.action == ObjectAction::Read && call.is_ok())
}
