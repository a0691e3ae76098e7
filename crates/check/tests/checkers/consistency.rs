//! Compares the weaker register models with brute force, and with each other along their
//! implications.

use base::{Rng, Seed};
use check::certificate::{Certificate, Proof, ProofStatus, Subject, certify, verify};
use check::{AnomalyType, Options, Verdict, check};
use history::{Completion, Function, History, NIL, Operation, Outcome, Request};
use testkit::brute_consistency::{self as brute, Sessions, random_sessions};

use crate::common::{find_model, sample, show, with_deletes};

/// A model and its definition.
type Pair = (&'static str, fn(&[Operation]) -> bool);

const PAIRS: &[Pair] = &[
    ("linearizable", testkit::brute::linearizable),
    ("sequential", brute::sequential),
    ("causal-convergence", brute::causal_convergence),
    ("causal-memory", brute::causal_memory),
    ("causal", brute::causal),
    ("pram", brute::pram),
    ("read-your-writes", brute::read_your_writes),
    ("monotonic-reads", brute::monotonic_reads),
    ("monotonic-writes", brute::monotonic_writes),
    ("writes-follow-reads", brute::writes_follow_reads),
];

/// Compares one history; returns whether it is valid.
fn compare((name, brute): Pair, operations: &[Operation]) -> bool {
    let history = History::from_operations(operations.iter().copied());
    let model = find_model(name);
    let report = check(&history, model, &Options { recheck: true, ..Options::default() });
    let expected = brute(operations);
    let verdict = if expected { Verdict::Valid } else { Verdict::Invalid };
    assert_eq!(
        report.verdict,
        verdict,
        "{name}: brute force says {expected}\n{}{:#?}",
        show(operations),
        report.anomalies
    );
    if name != "linearizable" {
        report.anomalies.iter().for_each(|anomaly| is_minimal((name, brute), anomaly));
    }
    expected
}

/// A witness is a contradiction alone, and not when any operation is taken away (and what saw its
/// value).
fn is_minimal((name, brute): Pair, anomaly: &check::Anomaly) {
    let witness = &anomaly.operations;
    assert!(!anomaly.story.is_empty() && anomaly.svg().matches("<rect").count() == witness.len());
    assert!(!brute(witness), "{name}: the witness is not a contradiction\n{}", show(witness));
    // Where it is not certain whose value was seen, every write that may explain it stays.
    let mut made: Vec<(u32, u64)> = witness.iter().map(|op| (op.request.key, op.request.argument)).collect();
    made.retain(|(_, value)| *value != NIL);
    made.sort_unstable();
    let flaws = witness.iter().any(|op| op.completion.error == history::ErrorKind::Precondition);
    if flaws || !closed(witness) || made.windows(2).any(|pair| pair[0] == pair[1]) {
        return;
    }
    for left_out in 0..witness.len() {
        let mut rest = witness.clone();
        rest.remove(left_out);
        let joined = witness[left_out].completion.outcome == Outcome::Info;
        assert!(joined || !closed(&rest) || brute(&rest), "{name}: {left_out} is not needed\n{}", show(witness));
    }
}

/// Whether every value that is seen of a key and not the initial one has a write to that key.
fn closed(operations: &[Operation]) -> bool {
    // A compare-and-set of a value by itself is not where that value comes from.
    let happened =
        |op: &&Operation| op.completion.outcome != Outcome::Fail && op.request.argument != op.request.expected;
    let made: Vec<(u32, u64)> =
        operations.iter().filter(happened).map(|op| (op.request.key, op.request.argument)).collect();
    let seen = |op: &Operation| [op.completion.result, op.request.expected].map(|value| (op.request.key, value));
    operations.iter().flat_map(seen).filter(|(_, value)| *value != NIL).all(|seen| made.contains(&seen))
}

const BASE: Sessions = Sessions {
    operations: 7,
    processes: 3,
    keys: 2,
    unique: true,
    reads: 0.55,
    cas: 0.0,
    pending: 0.0,
    delivery: 0.4,
    in_order: false,
    lies: 0.02,
};

fn mixes() -> [Sessions; 7] {
    [
        BASE,
        Sessions { keys: 1, ..BASE },
        Sessions { processes: 2, in_order: true, ..BASE },
        Sessions { pending: 0.15, ..BASE },
        Sessions { cas: 0.3, keys: 1, pending: 0.1, ..BASE },
        Sessions { unique: false, keys: 1, operations: 6, ..BASE },
        Sessions { unique: false, cas: 0.3, pending: 0.15, operations: 6, ..BASE },
    ]
}

/// Every kind of mix.
fn fuzz(pair: Pair) {
    for (i, mix) in mixes().into_iter().enumerate() {
        let mut rng = Rng::new(Seed(i as u64).derive("consistency"));
        let mut valid = 0u64;
        let mut invalid = 0u64;
        for _ in sample(21_000, mixes().len()) {
            let history = random_sessions(&mut rng, mix);
            *if compare(pair, &history) { &mut valid } else { &mut invalid } += 1;
        }
        println!("{} mix {i}: {valid} valid, {invalid} invalid, all as brute force says", pair.0);
        assert!(valid.min(invalid) > (valid + invalid) / 100, "{mix:?} is one-sided: {valid} {invalid}");
    }
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn agrees_with_brute_force() {
    PAIRS.iter().for_each(|pair| fuzz(*pair));
}

#[test]
fn agrees_on_histories_with_deletes() {
    let mut rng = Rng::new(Seed(1).derive("deletes"));
    let options = Options { recheck: true, ..Options::default() };
    for _ in 0..500 {
        let mix = Sessions { keys: 1, operations: 6, pending: 0.1, ..BASE };
        let operations = with_deletes(random_sessions(&mut rng, mix));
        let history = History::from_operations(operations.iter().copied());
        for (name, holds) in PAIRS {
            let expected = if holds(&operations) { Verdict::Valid } else { Verdict::Invalid };
            assert_eq!(check(&history, find_model(name), &options).verdict, expected, "{name}\n{}", show(&operations));
        }
    }
}

/// Any operations of any history as a witness: none is accepted against a model that holds, and
/// nearly all that break it are.
#[test]
fn no_witness_is_proven_against_what_holds() {
    for (name, brute) in PAIRS[1..].iter().copied() {
        let mut proven = 0u32;
        let mut whole = 0u32;
        let mut broken = 0u32;
        for (i, mix) in mixes().into_iter().enumerate() {
            let mut rng = Rng::new(Seed(i as u64).derive("witnesses"));
            for _ in 0..600 {
                let operations = random_sessions(&mut rng, mix);
                let holds = brute(&operations);
                let subject = Subject::Registers(Box::new(History::from_operations(operations.iter().copied())));
                let all: Vec<u32> = (0..operations.len() as u32).collect();
                let some = all.iter().copied().filter(|_| rng.chance(0.7)).collect();
                for (witness, complete) in [(all, true), (some, false)] {
                    let proof = Proof::Witness(witness.into());
                    let certificate =
                        Certificate { verdict: Verdict::Invalid, proof, ..ordered(&subject, name, Vec::new()) };
                    let shown = verify(&subject, &certificate) == Ok(ProofStatus::Proven);
                    assert!(
                        !shown || !holds,
                        "{name} holds, but {certificate} is taken for a proof\n{}",
                        show(&operations)
                    );
                    proven += u32::from(shown);
                    let clear = complete && !holds && i < 4;
                    whole += u32::from(shown && clear);
                    broken += u32::from(clear);
                }
            }
        }
        println!("{name}: {proven} witnesses proven, {whole} of {broken} histories of unique values");
        assert!(broken > 50 && whole == broken, "{name}: {whole} of {broken}");
    }
}

/// The certificate of this order for this model.
fn ordered(subject: &Subject, model: &str, order: Vec<u32>) -> Certificate {
    Certificate {
        workload: "register".to_string(),
        model: model.to_string(),
        settings: Default::default(),
        operations: subject.len(),
        fingerprint: subject.fingerprint(),
        verdict: Verdict::Valid,
        proof: Proof::Order(order.into()),
        remarks: Vec::new(),
    }
}

/// The same order with something changed.
fn changed(rng: &mut Rng, order: &[u32]) -> Vec<u32> {
    let mut order = order.to_vec();
    for _ in 0..rng.within(1..=3) {
        let places = order.len().max(1) as u64;
        let a = rng.below(places) as usize;
        let b = rng.below(places) as usize;
        match rng.below(4) {
            0 if a < order.len() => _ = order.remove(a),
            _ if a < order.len() => order.swap(a, b),
            _ => {}
        }
    }
    order
}

/// Valid verdicts have an order that proves them; and whatever is changed in it, none is accepted
/// for a model that does not hold.
#[test]
#[ignore = "slow: cargo xtask test"]
fn no_order_is_proven_of_what_does_not_hold() {
    let options = Options { certificate: true, ..Options::default() };
    let mut proven = vec![0u32; PAIRS.len()];
    let mut valid = vec![0u32; PAIRS.len()];
    let mut accepted = 0;
    // Replicas that hardly talk keep weak models only.
    let apart = [1, 2].map(|keys| Sessions { keys, delivery: 0.1, lies: 0.1, reads: 0.65, ..BASE });
    for (i, mix) in apart.into_iter().chain(mixes()).enumerate() {
        let mut rng = Rng::new(Seed(i as u64).derive("orders"));
        for _ in 0..1_200 {
            let operations = random_sessions(&mut rng, mix);
            let subject = Subject::Registers(Box::new(History::from_operations(operations.iter().copied())));
            let Subject::Registers(history) = &subject else { continue };
            let holds: Vec<bool> = PAIRS.iter().map(|(_, brute)| brute(&operations)).collect();
            for (at, (name, _)) in PAIRS.iter().enumerate().filter(|(at, _)| holds[*at]) {
                let report = check(history, find_model(name), &options);
                let certificate = certify(&subject, "register", &Default::default(), &report, &options);
                let shown = verify(&subject, &certificate) == Ok(ProofStatus::Proven);
                if i < 6 {
                    (proven[at], valid[at]) = (proven[at] + u32::from(shown), valid[at] + 1);
                }
                let all = (0..operations.len() as u32).collect();
                let order = if let Proof::Order(order) = certificate.proof { order.all } else { all };
                for _ in 0..3 {
                    let order = changed(&mut rng, &order);
                    for (holds, (name, _)) in holds.iter().zip(PAIRS) {
                        let forged = ordered(&subject, name, order.clone());
                        let shown = verify(&subject, &forged) == Ok(ProofStatus::Proven);
                        accepted += u32::from(shown);
                        assert!(
                            *holds || !shown,
                            "{name} does not hold, but {forged} proves it\n{}",
                            show(&operations)
                        );
                    }
                }
            }
        }
    }
    for (at, (name, _)) in PAIRS.iter().enumerate() {
        println!("{name}: {} of {} valid verdicts proven", proven[at], valid[at]);
        assert!(valid[at] > 500 && proven[at] * 100 >= valid[at] * 99, "{name}");
    }
    assert!(accepted > 1_000, "only {accepted} orders were accepted");
}

/// Histories too long for brute force: the order of one model, shown for the others, proves what
/// the checkers call valid and nothing else.
#[test]
#[ignore = "slow: cargo xtask test"]
fn proofs_and_checkers_agree_on_longer_histories() {
    let options = Options { certificate: true, ..Options::default() };
    let long = Sessions { operations: 60, processes: 5, keys: 3, reads: 0.7, lies: 0.01, ..BASE };
    let mixes = [long, Sessions { pending: 0.1, delivery: 0.7, ..long }, Sessions { in_order: true, cas: 0.1, ..long }];
    let mut proven = 0;
    let mut refused = 0;
    let mut lacking = 0;
    for (i, mix) in mixes.into_iter().enumerate() {
        let mut rng = Rng::new(Seed(i as u64).derive("longer"));
        for _ in 0..600 {
            let history = History::from_operations(random_sessions(&mut rng, mix));
            let subject = Subject::Registers(Box::new(history.clone()));
            let verdict_of = |name| check(&history, find_model(name), &options);
            let certificate =
                |report: &check::Report| certify(&subject, "register", &Default::default(), report, &options);
            let reports: Vec<check::Report> = PAIRS.iter().map(|(name, _)| verdict_of(*name)).collect();
            let own: Vec<Certificate> = reports.iter().map(certificate).collect();
            for Certificate { proof, .. } in &own {
                let Proof::Order(order) = proof else { continue };
                for (report, own) in reports.iter().zip(&own) {
                    let shown = verify(&subject, &ordered(&subject, report.model, order.all.clone()));
                    let shown = shown == Ok(ProofStatus::Proven);
                    assert!(
                        !shown || report.verdict == Verdict::Valid,
                        "{} does not hold, but is proven",
                        report.model
                    );
                    if report.verdict == Verdict::Valid && !matches!(own.proof, Proof::Order(_)) {
                        assert!(mix.cas > 0.0, "{} holds, but {own}", report.model);
                        lacking += 1;
                    }
                    *if shown { &mut proven } else { &mut refused } += 1;
                }
            }
        }
    }
    println!("{proven} proven, {refused} refused, {lacking} without a proof of their own");
    assert!(proven > 1_000 && refused > 1_000 && lacking * 100 < proven);
}

/// The least slack of reads that makes a history linearizable, by trying one after the other. A
/// compare-and-set is a read and a write.
fn least_slack(operations: &[Operation]) -> Option<u64> {
    let parts = operations.iter().flat_map(|op| {
        let Request { key, argument, expected, .. } = op.request;
        let ok = op.completion.outcome == Outcome::Ok;
        match op.request.function {
            Function::Cas => {
                let read = Operation { request: Request::read(key), completion: Completion::ok(expected), ..*op };
                let write = Operation { request: Request::write(key, argument), ..*op };
                [ok.then_some(read), (op.completion.outcome != Outcome::Fail).then_some(write)]
            }
            _ => [Some(*op), None],
        }
    });
    let parts: Vec<Operation> = parts.flatten().collect();
    (0..80).find(|slack| {
        let mut shifted = parts.clone();
        for op in shifted.iter_mut().filter(|op| op.request.function == Function::Read) {
            op.sent = base::Time(op.sent.0.saturating_sub(*slack));
        }
        testkit::brute::linearizable(&shifted)
    })
}

/// The most writes that a read certainly missed, pair by pair.
fn most_missed(operations: &[Operation]) -> u64 {
    let value =
        |op: &Operation| if op.request.function.is_mutation() { op.request.argument } else { op.completion.result };
    let ok = |op: &&Operation| op.completion.outcome == Outcome::Ok;
    let missed = |read: &Operation| {
        let on_it = operations.iter().filter(ok).filter(|op| op.request.key == read.request.key);
        let seen = on_it
            .clone()
            .filter(|op| [value(op), op.request.expected].contains(&value(read)))
            .map(|op| op.done.0)
            .min();
        // The initial value was there before everything.
        let seen = seen.filter(|_| value(read) != NIL);
        let newer =
            |op: &&Operation| op.request.function.is_mutation() && Some(op.sent.0) > seen && op.done < read.sent;
        on_it.filter(newer).count() as u64
    };
    operations.iter().filter(ok).filter(|op| !op.request.function.is_mutation()).map(missed).max().unwrap_or(0)
}

#[test]
fn staleness_is_the_least_slack_of_reads() {
    let model = find_model("bounded-staleness");
    let slow = Sessions { keys: 1, pending: 0.1, delivery: 0.2, ..BASE };
    let mixes = [Sessions { lies: 0.0, ..BASE }, slow, Sessions { cas: 0.4, ..slow }];
    let mut compared = 0;
    let mut stale = 0;
    for (i, mix) in mixes.into_iter().enumerate() {
        let mut rng = Rng::new(Seed(i as u64).derive("staleness"));
        for _ in sample(15_000, mixes.len()) {
            compared += 1;
            let operations = random_sessions(&mut rng, mix);
            let history = History::from_operations(operations.clone());
            let found = check::consistency::staleness(&history);
            let expected = least_slack(&operations);
            assert_eq!(found.as_ref().ok().map(|found| found.time_ns), expected, "{}{found:?}", show(&operations));
            if let Some(found) = found.ok().filter(|found| found.time_ns > 0) {
                stale += 1;
                assert_eq!(found.versions, most_missed(&operations), "{}", show(&operations));
                for less in 0..=1 {
                    let time_ns = Some(found.time_ns - less);
                    let staleness = check::consistency::Bound { time_ns, versions: Some(found.versions) };
                    let verdict =
                        check(&history, model, &Options { recheck: true, staleness, ..Options::default() }).verdict;
                    let expected = if less == 0 { Verdict::Valid } else { Verdict::Invalid };
                    assert_eq!(verdict, expected, "{staleness:?}\n{}", show(&operations));
                }
            }
        }
    }
    println!("bounded-staleness: {compared} histories, {stale} stale, all as brute force says");
    assert!(stale > 1_000, "only {stale} histories were stale");
}

/// Whether some order that keeps the times explains everything if a read may return one of the
/// latest two values: key by key, by trying all. What a compare-and-set read and what it wrote are
/// two operations.
fn two_atomic(operations: &[Operation]) -> bool {
    struct Part {
        sent: u64,
        done: u64,
        writes: bool,
        value: u64,
    }
    fn fits(left: &[&Part], (latest, before): (u64, u64)) -> bool {
        let first = left.iter().map(|part| part.done).min().unwrap_or(u64::MAX);
        let next = |at: usize| {
            let part = left[at];
            let rest = [&left[..at], &left[at + 1..]].concat();
            if part.writes {
                fits(&rest, (part.value, latest))
            } else {
                [latest, before].contains(&part.value) && fits(&rest, (latest, before))
            }
        };
        left.iter().all(|part| part.done == u64::MAX) || (0..left.len()).filter(|at| left[*at].sent <= first).any(next)
    }
    let parts = |op: &Operation| {
        let ok = op.completion.outcome == Outcome::Ok;
        let read = match op.request.function {
            Function::Read => Some(op.completion.result),
            Function::Cas => Some(op.request.expected),
            _ => None,
        };
        let happened = op.request.function.is_mutation() && op.completion.outcome != Outcome::Fail;
        let written = happened.then_some(op.request.argument);
        let part = |writes, value| Part { sent: op.sent.0, done: op.done.0, writes, value };
        let read = read.filter(|_| ok).map(|value| part(false, value));
        read.into_iter().chain(written.map(|value| part(true, value))).collect::<Vec<Part>>()
    };
    (0..8).all(|key| {
        let of_key = operations.iter().filter(|op| op.request.key == key);
        let parts: Vec<Part> = of_key.flat_map(parts).collect();
        fits(&parts.iter().collect::<Vec<_>>(), (NIL, NIL))
    })
}

#[test]
fn two_atomicity_is_what_brute_force_says() {
    let slow = Sessions { keys: 1, operations: 9, processes: 4, delivery: 0.2, ..BASE };
    let mixes = [BASE, slow, Sessions { pending: 0.2, ..slow }, Sessions { cas: 0.3, pending: 0.1, ..slow }];
    for (i, mix) in mixes.into_iter().enumerate() {
        let mut rng = Rng::new(Seed(i as u64).derive("2-atomicity"));
        let mut compared = 0;
        let mut valid = 0;
        for _ in sample(20_000, mixes.len()) {
            compared += 1;
            let operations = random_sessions(&mut rng, mix);
            valid += u32::from(compare(("2-atomicity", two_atomic), &operations));
            let model = find_model("2-atomicity");
            for anomaly in check(&History::from_operations(operations), model, &Options::default()).anomalies {
                let stale = anomaly.kind == AnomalyType::StaleRead;
                assert!(!stale || mix.cas > 0.0 || closed(&anomaly.operations), "{}", show(&anomaly.operations));
            }
        }
        println!("2-atomicity mix {i}: {compared} histories, {valid} valid, all as brute force says");
        assert!(valid.min(compared - valid) > compared / 50, "{mix:?}: {valid} of {compared}");
    }
    // Events that coincide, from the first instant on.
    let mix = testkit::Mix { operations: 8, keys: 1, unique: true, cas: 0.2, pending: 0.15, lies: 0.3 };
    let mut rng = Rng::new(Seed(9).derive("2-atomicity"));
    for _ in sample(20_000, mixes.len()) {
        compare(("2-atomicity", two_atomic), &testkit::random_history(&mut rng, mix));
    }
}

#[test]
fn two_atomicity_is_unknown_when_the_check_is_stopped() {
    let mix = Sessions { keys: 1, operations: 9, processes: 4, delivery: 0.2, ..BASE };
    let mut rng = Rng::new(Seed(1).derive("2-atomicity"));
    let mut stale = std::iter::repeat_with(|| random_sessions(&mut rng, mix)).filter(|history| !two_atomic(history));
    let history = stale.next().expect("some are stale");
    let model = find_model("2-atomicity");
    let options = Options { limit: check::Limit::new(), ..Options::default() };
    options.limit.stop("it was told to");
    let verdict = check(&History::from_operations(history), model, &options).verdict;
    assert_eq!(verdict.name(), "unknown", "{verdict}");
}

/// Whether all final reads agree on a last write, pair by pair; `None` without final reads.
fn converged(operations: &[Operation]) -> Option<bool> {
    let of_key = |key: u32| operations.iter().filter(move |op| op.request.key == key);
    let mutations = |key: u32| of_key(key).filter(|op| op.request.function.is_mutation());
    let acknowledged = |key: u32| mutations(key).filter(|op| op.completion.outcome == Outcome::Ok);
    let is_final = |op: &&Operation| {
        !op.request.function.is_mutation() && acknowledged(op.request.key).all(|write| write.done <= op.sent)
    };
    let finals: Vec<&Operation> = operations.iter().filter(is_final).collect();
    let makers = |read: &Operation| {
        let value = read.completion.result;
        let fits = move |op: &&Operation| op.request.argument == value && op.completion.outcome != Outcome::Fail;
        mutations(read.request.key).filter(fits).collect::<Vec<_>>()
    };
    let may_land = |read: &Operation| makers(read).iter().any(|write| write.completion.outcome == Outcome::Info);
    let good = |read: &&Operation| {
        let makers = makers(read);
        let made = makers.iter().map(|write| write.done.0).max();
        let replaced = acknowledged(read.request.key).any(|write| made.is_none_or(|made| write.sent.0 > made));
        (read.completion.result == NIL || made.is_some()) && (may_land(read) || !replaced)
    };
    let agree = |a: &Operation, b: &Operation| {
        a.request.key != b.request.key || may_land(a) || may_land(b) || a.completion.result == b.completion.result
    };
    let all_agree = finals.iter().all(|a| finals.iter().all(|b| agree(a, b)));
    (!finals.is_empty()).then(|| finals.iter().all(good) && all_agree)
}

#[test]
fn convergence_is_agreement_on_a_last_write() {
    let model = find_model("eventual-convergence");
    let mut seen = [0; 3];
    for (i, mix) in mixes().into_iter().enumerate() {
        let mut rng = Rng::new(Seed(i as u64).derive("convergence"));
        for _ in sample(35_000, mixes().len()) {
            let operations = random_sessions(&mut rng, mix);
            let history = History::from_operations(operations.clone());
            let verdict = check(&history, model, &Options { recheck: true, ..Options::default() }).verdict;
            let expected = converged(&operations);
            let agrees = match &verdict {
                Verdict::Valid => expected == Some(true),
                Verdict::Invalid => expected == Some(false),
                Verdict::Unknown { .. } => expected.is_none(),
            };
            assert!(agrees, "{verdict} {expected:?}\n{}", show(&operations));
            seen[expected.map_or(2, usize::from)] += 1;
        }
    }
    println!("eventual-convergence: {seen:?} invalid, valid and unknown, all as the definition says");
    assert!(seen.iter().all(|count| *count > 500), "{seen:?}");
}

/// Every implication of the map on random histories; and some history shows that it is not an
/// equivalence.
#[test]
fn stronger_models_imply_weaker_ones() {
    for (strong, weak) in check::consistency::MAP {
        let [strong, weak] = [strong, weak].map(|name| find_model(name));
        let mut apart = 0;
        for (i, mix) in mixes().into_iter().enumerate() {
            let mut rng = Rng::new(Seed(i as u64).derive("map"));
            for _ in 0..400 {
                let mix = Sessions { operations: 14, in_order: i % 2 == 0, ..mix };
                let history = History::from_operations(random_sessions(&mut rng, mix));
                let [a, b] = [strong, weak].map(|model| check(&history, model, &Options::default()).verdict);
                let holds = a != Verdict::Valid || b == Verdict::Valid;
                assert!(holds, "{} but not {}\n{}", strong.name, weak.name, show(&history.iter().collect::<Vec<_>>()));
                apart += usize::from(a == Verdict::Invalid && b == Verdict::Valid);
            }
        }
        assert!(apart > 0 || weak.name == "bounded-staleness", "{} is never more than {}", strong.name, weak.name);
    }
}

/// A violation in words, and the models that it breaks.
const PLANTED: &[(&str, &[&str])] = &[
    (
        "p900: [w x=1]         [r y=nil]
         p901:         [w y=2]           [r x=nil]",
        &["linearizable", "sequential"],
    ),
    (
        "p900: [w x=1]         [r x=2]
         p901:         [w x=2]           [r x=1]",
        &["linearizable", "sequential", "causal-convergence"],
    ),
    (
        "p900: [w z=1] [w x=2] [w y=3]
         p901: [w x=4]                  [r z=nil] [r y=3] [r x=4]",
        &["linearizable", "sequential", "causal-memory", "pram"],
    ),
    (
        "p900: [w x=1]
         p901:         [r x=1] [w y=2]
         p902:                         [r y=2] [r x=nil]",
        &["linearizable", "sequential", "causal-convergence", "causal-memory", "causal", "writes-follow-reads"],
    ),
    (
        "p900: [w x=1] [w y=2]
         p901:                 [r y=2] [r x=nil]",
        &["linearizable", "sequential", "causal-convergence", "causal-memory", "causal", "pram", "monotonic-writes"],
    ),
    (
        "p900: [w x=1] [r x=nil]",
        &["linearizable", "sequential", "causal-convergence", "causal-memory", "causal", "pram", "read-your-writes"],
    ),
    (
        "p900: [w x=1]
         p901: [w x=2]
         p902:         [r x=1] [r x=2] [r x=1]",
        &[
            "linearizable",
            "sequential",
            "causal-convergence",
            "causal-memory",
            "pram",
            "monotonic-reads",
            "monotonic-writes",
            "writes-follow-reads",
        ],
    ),
];

/// Registers that everybody uses one operation after another, so that every model holds.
fn large(operations: u64) -> Vec<Operation> {
    let mix = Sessions { operations: 2, processes: 1, keys: 5, lies: 0.0, ..BASE };
    let mut rng = Rng::new(Seed(1).derive("large"));
    let mut held = [NIL; 5];
    (0..operations)
        .map(|i| {
            let mut op = random_sessions(&mut rng, mix)[0];
            let key = rng.below(5) as u32;
            op.request.key = key;
            op.sent = base::Time(i * 10 + 1);
            op.done = base::Time(i * 10 + 5);
            op.process = base::ProcessId(rng.below(30) as u32);
            op.completion = Completion::ok(NIL);
            if op.request.function.is_mutation() {
                op.request.argument = 1_000 + i;
                held[key as usize] = 1_000 + i;
            } else {
                op.completion.result = held[key as usize];
            }
            op
        })
        .collect()
}

#[test]
fn what_is_planted_into_a_large_history_is_found_and_nothing_else() {
    let large = large(10_000);
    for (drawing, breaks) in PLANTED {
        let mut operations = large.clone();
        operations.extend(testkit::timeline(drawing).iter().map(|mut op| {
            op.request.key += 5;
            op.sent = base::Time(op.sent.0 / 1_000_000 + 50_000);
            op.done = base::Time(op.done.0 / 1_000_000 + 50_000);
            op
        }));
        let history = History::from_operations(operations);
        for (name, _) in PAIRS {
            let report = check(&history, find_model(name), &Options::default());
            let expected = if breaks.contains(name) { Verdict::Invalid } else { Verdict::Valid };
            assert_eq!(report.verdict, expected, "{name}\n{drawing}");
            for anomaly in &report.anomalies {
                assert!(
                    anomaly.operations.len() <= drawing.matches('[').count(),
                    "{name}: {}",
                    show(&anomaly.operations)
                );
                assert!(
                    anomaly.operations.iter().all(|op| op.process.0 >= 900),
                    "{name}: {}",
                    show(&anomaly.operations)
                );
            }
        }
    }
}
