//! Compares the transaction checkers with the definitions of the levels, on small histories.

use base::{Rng, Seed};
use check::Options;
use check::Verdict;
use check::certificate::isolation::{self, Commits, Rule};
use check::txn::{LEVELS, Level, Variant, check_transactions_with};
use history::Outcome;
use history::txn::{Transactions, notation};
use testkit::brute_txn::{
    Adya, Axiom, Keep, Shape, Small, adya, agrees_with_itself, axiomatic, every_small_history, parallel,
    random_transactions, serializable, snapshot, statement_snapshots,
};

use crate::common::{rounds_or, sample};

const USUAL_ROUNDS: u64 = 4_000;

type Definition = fn(&Transactions) -> bool;

/// Levels with a definition by schedules or axioms.
const DEFINITIONS: &[(&str, Definition)] = &[
    ("read-committed", |h| adya(h, Adya::ReadCommitted, Keep::Nothing)),
    ("strong-session-read-committed", |h| adya(h, Adya::ReadCommitted, Keep::Sessions)),
    ("monotonic-atomic-view", |h| axiomatic(h, Axiom::ReadCommitted, Keep::Nothing)),
    ("strong-session-monotonic-atomic-view", |h| axiomatic(h, Axiom::ReadCommitted, Keep::Sessions)),
    ("read-atomic", |h| axiomatic(h, Axiom::ReadAtomic, Keep::Nothing)),
    ("strong-session-read-atomic", |h| axiomatic(h, Axiom::ReadAtomic, Keep::Sessions)),
    ("causal", |h| axiomatic(h, Axiom::Causal, Keep::Sessions)),
    ("prefix", |h| snapshot(h, Keep::Sessions, false)),
    ("parallel-snapshot-isolation", |h| parallel(h, Keep::Sessions)),
    ("snapshot-isolation", |h| snapshot(h, Keep::Nothing, true)),
    ("serializable", |h| serializable(h, Keep::Nothing)),
    ("strong-session-snapshot-isolation", |h| snapshot(h, Keep::Sessions, true)),
    ("strong-session-serializable", |h| serializable(h, Keep::Sessions)),
    ("strong-snapshot-isolation", |h| snapshot(h, Keep::RealTime, true)),
    ("strict-serializable", |h| serializable(h, Keep::RealTime)),
    ("update-atomic", |h| {
        axiomatic(h, Axiom::ReadAtomic, Keep::Nothing) && adya(h, Adya::CursorStability, Keep::Nothing)
    }),
];

/// Levels whose definition presumes that transactions agree with themselves: only such histories
/// are compared.
const OF_GRAPHS: &[(&str, Definition)] = &[
    ("read-uncommitted", |h| adya(h, Adya::ReadUncommitted, Keep::Nothing)),
    ("cursor-stability", |h| adya(h, Adya::CursorStability, Keep::Nothing)),
    ("monotonic-view", |h| adya(h, Adya::MonotonicView, Keep::Nothing)),
    ("monotonic-snapshot-read", statement_snapshots),
    ("consistent-view", |h| adya(h, Adya::ConsistentView, Keep::Nothing)),
    ("repeatable-read", |h| adya(h, Adya::RepeatableRead, Keep::Nothing)),
    ("update-serializable", |h| adya(h, Adya::UpdateSerializable, Keep::Nothing)),
    ("strong-session-read-uncommitted", |h| adya(h, Adya::ReadUncommitted, Keep::Sessions)),
    ("strong-session-consistent-view", |h| adya(h, Adya::ConsistentView, Keep::Sessions)),
    ("strong-read-uncommitted", |h| adya(h, Adya::ReadUncommitted, Keep::RealTime)),
    ("strong-read-committed", |h| adya(h, Adya::ReadCommitted, Keep::RealTime)),
    ("strong-consistent-view", |h| adya(h, Adya::ConsistentView, Keep::RealTime)),
];

#[test]
fn lists_agree_with_the_definitions() {
    agree(Shape::LISTS, "lists", DEFINITIONS, OF_GRAPHS);
}

#[test]
fn lists_with_many_lies_agree_with_the_definitions() {
    agree(Shape { lies: 0.2, ..Shape::LISTS }, "lies about lists", &DEFINITIONS[..2], &OF_GRAPHS[..6]);
}

#[test]
fn a_list_that_ends_with_an_earlier_append_agrees() {
    let history = notation("p0: (x+2 ?)\np1: (x+5 x+6 x+7)\np2: (x=[5,7,2,6])");
    compare(&history, "reordered", DEFINITIONS, OF_GRAPHS, &mut [[0; 4]; 28]);
}

#[test]
fn read_modify_writes_agree_with_the_definitions() {
    agree(Shape { lists: false, read_before_write: true, ..Shape::LISTS }, "updates", DEFINITIONS, OF_GRAPHS);
}

/// Where the order of versions is searched for.
#[test]
fn blind_writes_agree_with_the_definitions() {
    agree(Shape { lists: false, lies: 0.25, ..Shape::LISTS }, "blind writes", DEFINITIONS, OF_GRAPHS);
}

#[test]
fn every_level_is_compared() {
    let compared = |level: &str| DEFINITIONS.iter().chain(OF_GRAPHS).any(|(name, _)| *name == level);
    let missing: Vec<&str> = LEVELS.iter().map(|level| level.name).filter(|name| !compared(name)).collect();
    assert!(missing.is_empty(), "no definition of {missing:?}");
}

/// All histories of two transactions of two micro-operations on two keys.
#[test]
fn every_small_history_of_lists_agrees() {
    every(Small { transactions: 2, ops: 2, keys: 2, lists: true });
}

#[test]
fn every_small_history_of_registers_agrees() {
    every(Small { transactions: 2, ops: 2, keys: 2, lists: false });
}

/// All histories of three transactions on one key: a million and more.
#[test]
#[ignore = "minutes in a release build: cargo xtask accept truth"]
fn every_history_of_three_transactions_agrees() {
    every(Small { transactions: 3, ops: 2, keys: 1, lists: true });
    every(Small { transactions: 3, ops: 2, keys: 1, lists: false });
}

/// Every order of commits, and many of starts and commits, by every rule: what one is taken to
/// prove is true, and what is true is proven by one.
#[test]
fn no_order_proves_what_does_not_hold() {
    let all = [DEFINITIONS, OF_GRAPHS].concat();
    let shape = Shape { pending: 0.0, ..Shape::LISTS };
    offer("offers to lists", shape, &all);
    // Readers that disagree about the order of writers.
    offer("offers to readers", Shape { transactions: 5, ops: 2, lies: 0.2, ..shape }, &all);
    offer("offers to updates", Shape { lists: false, read_before_write: true, ..shape }, &all);
    offer("offers to blind writes", Shape { lists: false, lies: 0.25, ..shape }, &all);
}

/// Two writers that may have read each other's list, and two readers of both lists: every such
/// history, by the rules that tell readers apart.
#[test]
fn readers_need_not_agree_on_the_order_of_writers() {
    let mut kept = 0;
    let mut serial = 0;
    for choice in 0..3 * 3 * 16 {
        let one = ["", "y=[] ", "y=[2] "][choice % 3];
        let other = ["", "x=[] ", "x=[1] "][choice / 3 % 3];
        let sees = |bit: usize, list| if (choice / 9) >> bit & 1 == 1 { list } else { "[]" };
        let read = |bit: usize| format!("(x={} y={})", sees(bit, "[1]"), sees(bit + 1, "[2]"));
        let drawing = format!("p0: ({one}x+1)\np1: ({other}y+2)\np2: {}\np3: {}", read(0), read(2));
        let history = notation(&drawing);
        let explains = |rule| {
            let orders = permutations(&[0, 1, 2, 3]).into_iter();
            let mut offers = orders.map(|order| Commits { rule, keep: Variant::Plain, order });
            offers.any(|commits| isolation::refute(&history, &commits).is_none())
        };
        let expected = adya(&history, Adya::UpdateSerializable, Keep::Nothing);
        assert_eq!(explains(Rule::Updates), expected, "{drawing}");
        assert_eq!(explains(Rule::Statements), statement_snapshots(&history), "{drawing}");
        kept += usize::from(expected);
        serial += usize::from(serializable(&history, Keep::Nothing));
    }
    assert!(serial > 10 && kept > serial, "{kept} {serial}");
}

fn offer(name: &str, shape: Shape, definitions: &[(&str, Definition)]) {
    let mut accepted = std::collections::BTreeMap::new();
    for round in 0..rounds_or(USUAL_ROUNDS) / 20 {
        let mut rng = Rng::new(Seed(8).derive(name).nth(round));
        let history = random_transactions(&mut rng, shape);
        if !agrees_with_itself(&history) {
            continue;
        }
        let happened: Vec<u32> =
            (0..history.len() as u32).filter(|t| history.outcome[*t as usize] == Outcome::Ok).collect();
        let mut shown = Vec::new();
        for rule in Rule::ALL {
            for keep in Variant::ALL {
                let orders = if rule.is_split() { splits(&mut rng, &happened) } else { permutations(&happened) };
                let all = orders.into_iter().map(|order| Commits { rule, keep, order });
                let found = all.into_iter().find(|commits| isolation::refute(&history, commits).is_none());
                *accepted.entry((rule, keep)).or_insert(0) += u32::from(found.is_some());
                shown.extend(found);
            }
        }
        for (level, definition) in definitions {
            let known = Level::find(level).expect("a level");
            let alone = shown.iter().find(|one| isolation::proves(&history, std::slice::from_ref(one), known));
            let explained = || format!("{name}, round {round}, {level}: {alone:?}\n{}", show(&history));
            assert!(alone.is_none() || definition(&history), "{}", explained());
        }
        let exact = ["causal", "serializable", "update-serializable", "monotonic-snapshot-read"];
        for (level, definition) in definitions.iter().filter(|(level, _)| exact.contains(level)) {
            let known = Level::find(level).expect("a level");
            let proven = isolation::proves(&history, &shown, known);
            assert_eq!(proven, definition(&history), "{name}, round {round}, {level}\n{}", show(&history));
        }
    }
    println!("{name}: {accepted:?}");
    assert!(accepted.values().all(|count| *count > 20), "{accepted:?}");
}

fn permutations(all: &[u32]) -> Vec<Vec<u32>> {
    if all.is_empty() {
        return vec![Vec::new()];
    }
    let with_first = |at: usize| {
        let rest = permutations(&[&all[..at], &all[at + 1..]].concat());
        rest.into_iter().map(move |rest| [vec![all[at]], rest].concat())
    };
    (0..all.len()).flat_map(with_first).collect()
}

/// Some orders of starts and commits.
fn splits(rng: &mut Rng, all: &[u32]) -> Vec<Vec<u32>> {
    let mut split = || {
        let mut events: Vec<u32> = all.iter().flat_map(|t| [*t, *t]).collect();
        rng.shuffle(&mut events);
        let mut seen = std::collections::BTreeSet::new();
        events.into_iter().map(|t| 2 * t + u32::from(!seen.insert(t))).collect()
    };
    (0..300).map(|_| split()).collect()
}

fn every(small: Small) {
    let always = DEFINITIONS;
    let consistent = OF_GRAPHS;
    let mut tally = vec![[0u64; 4]; always.len() + consistent.len()];
    let count = every_small_history(small, &mut |history| compare(history, "every", always, consistent, &mut tally));
    let undecided: u64 = tally.iter().map(|[_, _, unknown, _]| unknown).sum();
    println!("{small:?}: {count} histories, {undecided} of {} answers undecided", count * tally.len() as u64);
    let levels = always.iter().chain(consistent).map(|(level, _)| *level);
    let alike = levels.zip(&tally).find(|(level, [invalid, valid, ..])| {
        *valid <= 10 || *invalid <= if is_rarely_broken(level, small.lists) { 0 } else { 10 }
    });
    assert!(count > 1_000 && alike.is_none(), "{alike:?}");
}

fn agree(shape: Shape, name: &str, always: &[(&str, Definition)], consistent: &[(&str, Definition)]) {
    let mut tally = vec![[0u64; 4]; always.len() + consistent.len()];
    for round in sample(USUAL_ROUNDS, 1) {
        let history = random_transactions(&mut Rng::new(Seed(7).derive(name).nth(round)), shape);
        compare(&history, &format!("{name}, round {round}"), always, consistent, &mut tally);
    }
    for ((level, _), [invalid, valid, unknown, unproven]) in always.iter().chain(consistent).zip(&tally) {
        println!("{name}, {level}: {valid} valid ({unproven} without a proof), {invalid} invalid, {unknown} undecided");
        let least = if is_rarely_broken(level, shape.lists) { 0 } else { 11 };
        assert!(*valid > 100 && *invalid >= least, "{level}: the histories are too much alike");
        // An unknown transaction's read before its write is not known, and after a lost update no
        // order of versions is.
        assert!(*unknown * 5 < valid + invalid, "{level}: {unknown} undecided");
    }
}

/// Of registers, few transactions show an order of writes that contradicts itself.
fn is_rarely_broken(level: &str, lists: bool) -> bool {
    !lists && level == "read-uncommitted"
}

fn compare(
    history: &Transactions,
    name: &str,
    always: &[(&str, Definition)],
    consistent: &[(&str, Definition)],
    tally: &mut [[u64; 4]],
) {
    let report = check_transactions_with(history, &Options { recheck: true, ..Options::default() });
    let bug = report.levels.iter().find(|(_, verdict)| verdict.is_bug());
    assert_eq!(bug, None, "{}", show(history));
    let graphs = if agrees_with_itself(history) { consistent } else { &[] };
    for ((level, definition), tally) in always.iter().chain(graphs).zip(tally) {
        let verdict = report.verdict(level);
        if let Verdict::Unknown { .. } = verdict {
            tally[2] += 1;
            continue;
        }
        let said = verdict == Verdict::Valid;
        if said && !report.is_proven(history, Level::find(level).expect("a level")) {
            tally[3] += 1;
        }
        assert_eq!(said, definition(history), "{name}, {level}: {:?}\n{}", report.anomalies, show(history));
        tally[usize::from(said)] += 1;
    }
}

fn show(history: &Transactions) -> String {
    let line = |t: u32| {
        let at = t as usize;
        let times = (history.invoked[at], history.completed[at]);
        format!("{} {times:?}\n", check::txn::explain::show_transaction(history, t))
    };
    (0..history.len() as u32).map(line).collect()
}
