//! Tests the version order solver: its verdicts, its explanations and their minimality.

use base::{Rng, Seed};
use check::txn::solve::form::Form;
use check::txn::solve::{Data, Effort, Solution, decide, greedy, replay, solve, windows};
use check::txn::weak::{Reads, Weak, commit_order};
use check::txn::{LEVELS, Level, Variant, check_level, check_transactions, check_transactions_with, register};
use check::{Limit, Options};
use expect_test::{Expect, expect};
use history::Outcome;
use history::txn::{INITIAL, MicroOpKind, Transactions, UNREAD, notation};
use testkit::brute_txn::{Keep, Shape, parallel, random_transactions, serializable, snapshot};
use testkit::store_txn::Run;

const BLIND: Shape = Shape {
    transactions: 4,
    ops: 3,
    keys: 2,
    processes: 3,
    lists: false,
    read_before_write: false,
    pending: 0.15,
    lies: 0.25,
};

/// The anomalies that a level forbids, in words.
fn tells(drawing: &str, level: &str, expected: &Expect) {
    let history = notation(drawing);
    let report = check_transactions(&history);
    let mut explained = format!("{level}: {}\n", report.verdict(level));
    let level = Level::find(level).expect("a level");
    for anomaly in report.anomalies.iter().filter(|found| level.forbids(found.class, found.variant)) {
        explained += &format!("{}\n", anomaly.name());
        anomaly.story.iter().for_each(|line| explained += &format!("  {line}\n"));
    }
    expected.assert_eq(&explained);
}

#[test]
fn blind_writes_that_were_seen_in_both_orders() {
    tells(
        "p0: (x:=1)\n\
         p1: (x:=2)\n\
         p2:       (x=1) (x=2)\n\
         p3:       (x=2) (x=1)",
        "strong-session-serializable",
        &expect![[r#"
            strong-session-serializable: invalid
            causal-violation-process
              T0 (process 0): write x 1; from 0.000 s to 0.005 s
              T1 (process 1): write x 2; from 0.000 s to 0.005 s
              T0 must precede T1: T2 saw 1 of T0 in x, T4 followed T2 in its process, yet T4 read x = 2 of T1: so x had the version of T0 before that
              T1 must precede T0: T3 saw 2 of T1 in x, T5 followed T3 in its process, yet T5 read x = 1 of T0: so x had the version of T1 before that
              so T0 before T1 before T0: no order is left
            G-single-process
              T0 (process 0): write x 1; from 0.000 s to 0.005 s
              T1 (process 1): write x 2; from 0.000 s to 0.005 s
              T2 (process 2): read x 1; from 0.006 s to 0.010 s
              T3 (process 3): read x 2; from 0.006 s to 0.010 s
              T4 (process 2): read x 2; from 0.012 s to 0.016 s
              T5 (process 3): read x 1; from 0.012 s to 0.016 s
              x had the version of T0 before that of T1, because T4 read the latter, and T0 before T2 before T4
              x had the version of T1 before that of T0, because T5 read the latter, and T1 before T3 before T5
              T1 must precede T0: T3 saw 2 of T1 in x, T5 followed T3 in its process, yet T5 read x = 1 of T0: so x had the version of T1 before that
              T0 must precede T1: T2 saw 1 of T0 in x, T4 followed T2 in its process, yet T4 read x = 2 of T1: so x had the version of T0 before that
              so T1 before T0 before T1: no order is left
              the opposite order of the versions of x would put T1 before T3 before T5 before T1 (wr, so, rw)
        "#]],
    );
}

#[test]
fn a_long_fork_of_blind_writes() {
    tells(
        "p0: (x:=1)\n\
         p1: (y:=1)\n\
         p2:       (x=1 y=nil)\n\
         p3:       (x=nil y=1)",
        "snapshot-isolation",
        &expect![[r#"
            snapshot-isolation: invalid
            G-nonadjacent
              T2 (process 2): read x 1, read y nil; from 0.006 s to 0.016 s
              T1 (process 1): write y 1; from 0.000 s to 0.005 s
              T3 (process 3): read x nil, read y 1; from 0.006 s to 0.016 s
              T0 (process 0): write x 1; from 0.000 s to 0.005 s
              T2 must precede T1: T2 read y = nil, without 1 of T1
              T1 must precede T3: T3 read y = 1 of T1
              T3 must precede T0: T3 read x = nil, without 1 of T0
              T0 must precede T2: T2 read x = 1 of T0
              so T2 before T1 before T3 before T0 before T2: no order is left (long fork)
        "#]],
    );
}

#[test]
fn two_cases_that_both_end_in_a_cycle() {
    tells(
        "p0: (x:=1 y:=1)\n\
         p1: (x:=2 z:=1)\n\
         p2:  (x=1 z=nil z:=2)   (y=nil)\n\
         p3:  (x=2 y=nil y:=3)",
        "serializable",
        &expect![[r#"
            serializable: invalid
            G-MSR
              T2 (process 2): read x 1, read z nil, write z 2; from 0.001 s to 0.016 s
              T1 (process 1): write x 2, write z 1; from 0.000 s to 0.010 s
              T3 (process 3): read x 2, read y nil, write y 3; from 0.001 s to 0.016 s
              T0 (process 0): write x 1, write y 1; from 0.000 s to 0.010 s
              T2 must precede T1: T2 read z = nil, without 1 of T1
              T1 must precede T3: T3 read x = 2 of T1
              T3 must precede T0: T3 read y = nil, without 1 of T0
              T0 must precede T2: T2 read x = 1 of T0
              so T2 before T1 before T3 before T0 before T2: no order is left
            G-single
              T0 (process 0): write x 1, write y 1; from 0.000 s to 0.010 s
              T1 (process 1): write x 2, write z 1; from 0.000 s to 0.010 s
              T2 (process 2): read x 1, read z nil, write z 2; from 0.001 s to 0.016 s
              T3 (process 3): read x 2, read y nil, write y 3; from 0.001 s to 0.016 s
              Suppose that z had the version of T2 before that of T1:
                T0 must precede T2: T2 read x = 1 of T0
                T2 must precede T1: z had the version of T2 before that of T1
                T1 must precede T3: T3 read x = 2 of T1
                T3 must precede T0: T3 read y = nil, without 1 of T0
                so T0 before T2 before T1 before T3 before T0: no order is left
              Suppose instead that z had the version of T1 before that of T2:
                T1 must precede T2: z had the version of T1 before that of T2
                T2 must precede T1: T2 read z = nil, without 1 of T1
                so T1 before T2 before T1: no order is left
            G-nonadjacent
              T2 (process 2): read x 1, read z nil, write z 2; from 0.001 s to 0.016 s
              T1 (process 1): write x 2, write z 1; from 0.000 s to 0.010 s
              T3 (process 3): read x 2, read y nil, write y 3; from 0.001 s to 0.016 s
              T0 (process 0): write x 1, write y 1; from 0.000 s to 0.010 s
              T2 must precede T1: T2 read z = nil, without 1 of T1
              T1 must precede T3: T3 read x = 2 of T1
              T3 must precede T0: T3 read y = nil, without 1 of T0
              T0 must precede T2: T2 read x = 1 of T0
              so T2 before T1 before T3 before T0 before T2: no order is left (long fork)
            G-update
              T2 (process 2): read x 1, read z nil, write z 2; from 0.001 s to 0.016 s
              T1 (process 1): write x 2, write z 1; from 0.000 s to 0.010 s
              T3 (process 3): read x 2, read y nil, write y 3; from 0.001 s to 0.016 s
              T0 (process 0): write x 1, write y 1; from 0.000 s to 0.010 s
              T2 must precede T1: T2 read z = nil, without 1 of T1
              T1 must precede T3: T3 read x = 2 of T1
              T3 must precede T0: T3 read y = nil, without 1 of T0
              T0 must precede T2: T2 read x = 1 of T0
              so T2 before T1 before T3 before T0 before T2: no order is left
        "#]],
    );
}

#[test]
fn writers_of_one_key_that_overlap() {
    tells(
        "p0: (x=nil y:=1 z:=1)\n\
         p1: (y=nil x:=1 z:=2)",
        "snapshot-isolation",
        &expect![[r#"
            snapshot-isolation: invalid
            G-single
              T0 (process 0): read x nil, write y 1, write z 1; from 0.000 s to 0.016 s
              T1 (process 1): read y nil, write x 1, write z 2; from 0.000 s to 0.016 s
              Suppose that z had the version of T0 before that of T1:
                T0 must precede T1: z had the version of T0 before that of T1
                T1 must precede T0: T1 read y = nil, without 1 of T0
                so T0 before T1 before T0: no order is left
              Suppose instead that z had the version of T1 before that of T0:
                T1 must precede T0: z had the version of T1 before that of T0
                T0 must precede T1: T0 read x = nil, without 1 of T1
                so T1 before T0 before T1: no order is left
        "#]],
    );
}

/// What a search says cannot be ordered cannot, and nothing of it can be left out: by the
/// definitions, with everything else gone.
#[test]
fn witnesses_of_blind_writes_stand_alone_and_are_minimal() {
    let mut seen = 0;
    for round in 0..3_000 {
        let history = random_transactions(&mut Rng::new(Seed(7).derive("witnesses").nth(round)), BLIND);
        let (facts, reads) = register::facts(&history);
        if !facts.counts.is_empty() {
            continue;
        }
        let data = Data::from_registers(&facts, &reads);
        let levels: Vec<&'static Level> = LEVELS.iter().collect();
        let effort = Effort { steps: 1_000_000, ..Effort::default() };
        for (form, variant, witness) in decide(&history, &data, &levels, &effort).broken {
            seen += 1;
            let holds = |members: &[u32]| form_holds(&alone(&history, members), form, variant);
            assert!(!holds(&witness.transactions), "{form:?} {variant:?}, round {round}");
            for left_out in &witness.transactions {
                let rest: Vec<u32> = witness.transactions.iter().copied().filter(|t| t != left_out).collect();
                assert!(holds(&rest), "{form:?} {variant:?} without T{left_out}, round {round}");
            }
        }
    }
    assert!(seen > 500, "{seen} witnesses");
}

fn form_holds(history: &Transactions, form: Form, variant: Variant) -> bool {
    let keep = [Keep::Nothing, Keep::Sessions, Keep::RealTime][variant as usize];
    match form {
        Form::Serial => serializable(history, keep),
        Form::Snapshot => snapshot(history, keep, true),
        Form::Prefix => snapshot(history, keep, false),
        Form::Parallel => parallel(history, keep),
    }
}

/// The history without the other transactions, and without the reads of what they wrote.
fn alone(history: &Transactions, members: &[u32]) -> Transactions {
    let mut alone = history.clone();
    let mut gone = vec![true; history.sizes().1];
    for t in members {
        history
            .ops(*t)
            .iter()
            .filter(|op| op.kind == MicroOpKind::Write)
            .for_each(|op| gone[op.value as usize] = false);
    }
    for op in alone.ops.iter_mut().filter(|op| op.kind == MicroOpKind::Read && op.value < INITIAL) {
        if gone[op.value as usize] {
            op.value = UNREAD;
        }
    }
    for t in (0..history.len()).filter(|t| !members.contains(&(*t as u32))) {
        alone.outcome[t] = Outcome::Fail;
    }
    alone
}

/// Histories of a store that is what it says are proved without a search: by one guess, mended here
/// and there.
#[test]
fn what_a_good_store_does_is_proved_by_a_guess() {
    let serial = Run { transactions: 600, ..Run::SERIAL };
    for (run, form, variant) in [
        (serial, Form::Serial, Variant::Realtime),
        (Run { keys: 100, ..serial }, Form::Serial, Variant::Realtime),
        (Run { keys: 10, ..serial }, Form::Serial, Variant::Realtime),
        (Run { keys: 3, ..serial }, Form::Serial, Variant::Realtime),
        (Run { pending: 0.02, ..serial }, Form::Serial, Variant::Realtime),
        (Run { stale: 8, ..serial }, Form::Snapshot, Variant::Realtime),
        (Run { stale: 8, keys: 100, ..serial }, Form::Snapshot, Variant::Realtime),
        (Run { stale: 8, ..serial }, Form::Prefix, Variant::Process),
    ] {
        let proved = |seed: &u64| {
            let history = Run { seed: *seed, ..run }.history();
            let (facts, reads) = register::facts(&history);
            let data = Data::from_registers(&facts, &reads);
            let order = greedy::schedule(&history, &data, form, variant, &Limit::default());
            order.is_some_and(|order| replay::events(&history, &data.members, &order, form != Form::Prefix, variant))
        };
        let missed: Vec<u64> = (0..40).filter(|seed| !proved(seed)).collect();
        assert_eq!(missed, [0; 0], "{run:?}, {form:?}, {variant:?}");
    }
}

/// Windows find orders that a replay accepts, and refute with transactions that have no order by
/// themselves.
#[test]
fn windows_mend_or_refute() {
    let stale = Run { transactions: 3000, stale: 8, ..Run::SERIAL };
    let effort = Effort { steps: 10_000_000, ..Effort::default() };
    let mut mended = 0;
    let mut refuted = 0;
    for seed in 0..20 {
        for (run, form, variant) in [
            (stale, Form::Serial, Variant::Realtime),
            (stale, Form::Serial, Variant::Process),
            (stale, Form::Snapshot, Variant::Plain),
            (Run { keys: 100, stale: 2, ..stale }, Form::Serial, Variant::Process),
            (Run { broken: true, ..stale }, Form::Parallel, Variant::Process),
            (Run { broken: true, ..stale }, Form::Serial, Variant::Plain),
        ] {
            let history = Run { seed, ..run }.history();
            let (facts, reads) = register::facts(&history);
            let data = Data::from_registers(&facts, &reads);
            match windows::repair(&history, &data, form, variant, &effort) {
                Some(Solution::Order(order)) => {
                    let both = |t: &u32| [t * 2, t * 2 + 1];
                    let events = |order: &[u32]| replay::events(&history, &data.members, order, true, variant);
                    let good = match form {
                        Form::Parallel => {
                            replay::parallel(&history, &data.members, &order, variant, &effort.limit) == Some(true)
                        }
                        Form::Serial => events(&order.iter().flat_map(both).collect::<Vec<u32>>()),
                        Form::Snapshot | Form::Prefix => events(&order),
                    };
                    assert!(good, "{run:?}, {form:?}, {variant:?}, seed {seed}");
                    mended += 1;
                }
                Some(Solution::None(core)) => {
                    let few = data.without(&|t| !core.contains(&t));
                    let alone = solve(&history, &few, form, variant, &effort);
                    assert!(matches!(alone, Solution::None(_)), "{run:?}, {form:?}, {variant:?}, seed {seed}");
                    refuted += 1;
                }
                _ => {}
            }
        }
    }
    assert!(mended > 40 && refuted > 20, "{mended} mended, {refuted} refuted");
}

/// Forty thousand transactions: the pasts are clocks over few chains.
#[test]
fn long_orders_are_replayed_for_parallel_snapshot_isolation() {
    let history = Run { transactions: 40_000, ..Run::SERIAL }.history();
    let (facts, reads) = register::facts(&history);
    let data = Data::from_registers(&facts, &reads);
    let events = greedy::schedule(&history, &data, Form::Serial, Variant::Realtime, &Limit::default());
    let order: Vec<u32> = events.expect("an order").into_iter().step_by(2).map(|event| event / 2).collect();
    let replayed =
        |order: &[u32], limit: &Limit| replay::parallel(&history, &data.members, order, Variant::Realtime, limit);
    assert_eq!(replayed(&order, &Limit::default()), Some(true));
    // A reader and who wrote what it read, the wrong way round.
    let mut places = vec![0; history.len()];
    order.iter().enumerate().for_each(|(at, t)| places[*t as usize] = at);
    let late = data
        .reads
        .iter()
        .find(|(_, writer, reader)| *writer < *reader && places[*writer as usize] + 1 == places[*reader as usize]);
    let (_, writer, _) = late.expect("a reader right behind its writer");
    let mut swapped = order.clone();
    swapped.swap(places[*writer as usize], places[*writer as usize] + 1);
    assert_eq!(replayed(&swapped, &Limit::default()), Some(false));
    let small = Limit::with_memory(1 << 20, "1 MiB is not enough");
    small.note_used(1 << 20);
    assert_eq!(replayed(&order, &small), None);
}

/// The full check is the reference: a requested level gets its verdict, and no other level a wrong one.
#[test]
fn only_the_requested_level_of_a_large_history_gets_long_searches() {
    let history = Run { transactions: 2000, timed: false, broken: true, ..Run::SERIAL }.history();
    let options = Options { recheck: true, ..Options::default() };
    let full = check_transactions_with(&history, &options);
    let mut skipped = 0;
    for name in ["read-committed", "causal", "repeatable-read", "snapshot-isolation", "serializable"] {
        let report = check_level(&history, Level::find(name).expect("a level"), &options);
        assert_eq!(report.verdict(name), full.verdict(name), "{name}");
        for ((level, verdict), (_, expected)) in report.levels.iter().zip(&full.levels) {
            let is_skipped = verdict.to_string().contains("only a short search was made");
            assert!(verdict == expected || verdict.name() == "unknown", "{name}: {} is {verdict}", level.name);
            skipped += usize::from(is_skipped && expected.name() != "unknown");
        }
    }
    assert!(skipped > 0);
}

#[test]
fn every_level_of_a_small_history_is_decided_whichever_is_requested() {
    let history = Run { transactions: 250, keys: 100, broken: true, ..Run::SERIAL }.history();
    let default_level = Level::find("strict-serializable").expect("a level");
    assert_eq!(check_level(&history, default_level, &Options::default()), check_transactions(&history));
}

/// Causal consistency takes the sessions in blocks. Here the definition is applied to all of them at once.
#[test]
fn causal_consistency_of_many_sessions_agrees_with_its_definition() {
    let mut counts = [0; 2];
    for seed in 0..60 {
        let run = Run { transactions: 500, keys: 300, pending: 0.3, broken: seed % 4 > 0, seed, ..Run::SERIAL };
        let (_, reads) = register::reads(&run.history());
        assert!(reads.sessions.len() > 64);
        let expected = is_causal(&reads);
        assert_eq!(commit_order(&reads, Weak::Causal, &[], &Limit::default()).is_ok(), expected, "seed {seed}");
        counts[usize::from(expected)] += 1;
    }
    assert!(counts.iter().all(|count| *count >= 10), "{counts:?}");
}

/// Whether the writers in each reader's causal past can all precede the writer that it read from.
fn is_causal(reads: &Reads) -> bool {
    let count = reads.len() as u32;
    let causes = |t: u32| reads.read_by(t).iter().map(|(_, writer)| *writer).chain([reads.previous[t as usize]]);
    let causes: Vec<Vec<u32>> = (0..count).map(|t| causes(t).filter(|cause| *cause < count).collect()).collect();
    let past = |predecessors: &[Vec<u32>], t: u32| {
        let mut is_past = vec![false; count as usize];
        let mut open = predecessors[t as usize].clone();
        while let Some(earlier) = open.pop() {
            if !std::mem::replace(&mut is_past[earlier as usize], true) {
                open.extend(&predecessors[earlier as usize]);
            }
        }
        is_past
    };
    let mut predecessors = causes.clone();
    for reader in reads.sessions.concat() {
        let is_past = past(&causes, reader);
        for &(key, writer) in reads.read_by(reader) {
            let is_rival = |t: &u32| is_past[*t as usize] && *t != writer && reads.written(*t).contains(&key);
            for rival in (0..count).filter(is_rival) {
                // The initial version has no writer, and precedes all others.
                let Some(before_writer) = predecessors.get_mut(writer as usize) else { return false };
                before_writer.push(rival);
            }
        }
    }
    (0..count).all(|t| !past(&predecessors, t)[t as usize])
}
