//! Sample results, measured from scripted operations: a valid run, an invalid one, an unknown one,
//! one in which every text is hostile, and an empty one.

use std::time::Duration;

use base::{NodeId, ProcessId, Rng, Seed, Time};
use check::{AnomalyLocation, AnomalyType};
use history::{Completion, ErrorKind, Function, NIL, Operation, Phase, Request};
use measure::recovery::FaultSpan;
use measure::{Histogram, LoopMode, Measurement, Objective, ObjectiveInputs, Span, Trust};
use report::{Anomaly, Check, Command, Fact, Fault, Finding, FindingKind, Leader, RunResults, Severity, Verdict};

/// All samples by name.
pub fn all() -> Vec<(&'static str, RunResults)> {
    vec![
        ("green", green()),
        ("red", red()),
        ("unknown", unknown()),
        ("hostile", hostile()),
        ("empty", RunResults::default()),
    ]
}

const LOAD: Span = Span { start: Time(2_000_000_000), end: Time(42_000_000_000) };
const TIMEOUT: Duration = Duration::from_secs(1);

/// A run in which everything went well.
pub fn green() -> RunResults {
    let faults = vec![
        fault(1, "kill", "leader", &["n1"], (5.0, 8.0), "n1 is gone: process 4711 killed (signal 9)"),
        fault(2, "pause", "random", &["n4"], (13.0, 15.5), "n4 paused: process 4714 in state T"),
        fault(3, "partition", "leader", &["n3"], (20.0, 24.0), "n3 → n1: cut ended: 214 dropped"),
        fault(4, "partition", "minority", &["n2", "n5"], (29.0, 32.0), "n2 → n1: cut ended: 98 dropped"),
    ];
    let outages = [(5.0, 6.31), (20.0, 21.12), (32.0, 32.4)];
    let mut results = run("raft-kv", 42, faults, &outages, &Trust::Trusted, (Verdict::Valid, ""));
    results.notes = vec!["links between nodes run through relays of the testbed, which drop whole frames".into()];
    results.conclude();
    results
}

/// A run in which reads were stale, a write was lost and recovery was slow.
pub fn red() -> RunResults {
    let faults = vec![
        fault(1, "partition", "leader", &["n1"], (6.0, 14.0), "n1 → n2: cut ended: 1 204 dropped"),
        fault(2, "kill", "follower", &["n4"], (10.0, 12.0), "n4 is gone: process 4714 killed (signal 9)"),
        fault(3, "pause", "leader", &["n2"], (25.0, 28.0), "n2 paused: process 4712 in state T"),
    ];
    let outages = [(6.0, 13.2), (25.0, 26.1), (38.5, 40.0)];
    let stale = (Verdict::Invalid, "2 of 100 keys are broken");
    let mut results = run("raft-kv-stale-read", 7, faults, &outages, &Trust::Trusted, stale);
    let mut slow = Finding::new(FindingKind::SlowRecovery).with("id", 3).with("fault", "pause").with("nodes", "n2");
    slow.severity = Severity::Major;
    results.findings = vec![anomaly(), slow.with_evidence(["watched from 25.0 s to the end of the load"])];
    results.conclude();
    results
}

/// A run with a late load generator, and with no evidence for its second fault.
pub fn unknown() -> RunResults {
    let mut faults = vec![
        fault(1, "kill", "leader", &["n1"], (8.0, 11.0), "n1 is gone: process 4711 killed (signal 9)"),
        fault(2, "partition", "node", &["n5"], (41.6, 41.9), ""),
    ];
    faults[1].proven = false;
    faults[1].evidence = vec!["n5 → n1: cut ended: no traffic".into()];
    let late = Trust::Late("the load generator was late: p99 3.10 ms (the limit is 1.00 ms)".into());
    let undecided = (Verdict::Unknown, "key 3: out of budget after 10 000 000 states");
    let mut results = run("raft-kv", 1, faults, &[(8.0, 9.9)], &late, undecided);
    results.notes = vec!["no root: partitions of the kernel's packet filter were left out".into()];
    results.conclude();
    results
}

/// A run in which every text attempts an injection, to test escaping.
pub fn hostile() -> RunResults {
    let evil = "</script><script>alert('x')</script>\"'&<b>\u{1b}[31m\u{0}\u{202e}]]>--><!--";
    let mut results = red();
    let texts = [
        &mut results.info.name,
        &mut results.info.run,
        &mut results.reproduction.plan,
        &mut results.info.system,
        &mut results.info.started,
    ];
    texts.into_iter().for_each(|text| *text = evil.into());
    results.trust.untrusted_because = evil.into();
    results.reasons = vec![evil.into(), "a".repeat(300)];
    results.info.nodes = vec![evil.into()];
    results.notes = vec![evil.into()];
    results.breakdown.errors[0].kind = evil.into();
    results.breakdown.functions[0].name = evil.into();
    results.scope.faults[0].kind = evil.into();
    results.scope.faults[0].target = evil.into();
    results.scope.faults[0].nodes = vec![evil.into()];
    results.scope.faults[0].evidence = vec![evil.into()];
    let counterexample =
        Anomaly { model: evil.into(), title: evil.into(), story: vec![evil.into()], svg: format!("<svg>{evil}</svg>") };
    results.findings[0] = Finding::from_anomaly(AnomalyType::SplitBrain, evil, &AnomalyLocation::Key(evil.into()))
        .with_counterexample(counterexample);
    results.findings[1].evidence = vec![evil.into()];
    results.checks[0].model = evil.into();
    results.checks[0].reason = evil.into();
    results.objectives[0].name = evil.into();
    results.objectives[0].reason = evil.into();
    results.performance.leaders[0].node = evil.into();
    results.reproduction.repeat = vec![Command::new(evil, evil)];
    results.reproduction.versions = vec![Fact::new(evil, evil)];
    results.reproduction.machine = vec![Fact::new(evil, evil)];
    results
}

fn run(
    name: &str,
    seed: u64,
    faults: Vec<Fault>,
    outages: &[(f64, f64)],
    trust: &Trust,
    (verdict, reason): (Verdict, &str),
) -> RunResults {
    let operations = operations(seed, outages);
    let fault_spans: Vec<FaultSpan> =
        faults.iter().map(|f| FaultSpan { id: f.id, start: at(f.start), end: at(f.end) }).collect();
    let measurement = Measurement::new(|| operations.iter().copied(), LOAD, &fault_spans, LoopMode::Open);
    let mut results = about(name, seed);
    results.scope.faults = faults;
    results.measured(&measurement, &lateness(trust), trust);
    let models = [("linearizable".into(), [Some(true), None, Some(false)][verdict as usize])];
    let figures = ObjectiveInputs { measured: &measurement, trust, lost_writes: Some(0), models: &models };
    results.objectives = objectives().iter().map(|objective| objective.evaluate(&figures).into()).collect();
    let model = "linearizable".into();
    let reason = reason.into();
    results.checks.push(Check { model, verdict, reason, operations: operations.len() as u64, seconds: 0.031 });
    results
}

fn at(seconds: f64) -> Time {
    Time::ZERO + Duration::from_secs_f64(seconds)
}

fn objectives() -> Vec<Objective> {
    vec![
        Objective::Model("linearizable".into()),
        Objective::LostWrites(0),
        Objective::Latency(0.5, Duration::from_millis(5)),
        Objective::Latency(0.9, Duration::from_millis(50)),
        Objective::Rate(1000.0),
        Objective::ErrorShare(0.1),
        Objective::Recovery(Duration::from_secs(5)),
    ]
}

/// 1500 operations a second, answered in about a millisecond, or when an outage ends, or never.
fn operations(seed: u64, outages: &[(f64, f64)]) -> Vec<Operation> {
    let mut rng = Rng::new(Seed(seed));
    let count = LOAD.length().as_secs() * 1500;
    (0..count)
        .map(|index| operation(index, LOAD.length().mul_f64(index as f64 / count as f64), outages, &mut rng))
        .collect()
}

fn operation(index: u64, due: Duration, outages: &[(f64, f64)], rng: &mut Rng) -> Operation {
    let service = Duration::from_secs_f64(0.0008 + 0.0006 * -(1.0 - rng.unit()).ln() + 0.012 * rng.unit().powi(60));
    let due = LOAD.start + due;
    let down = outages.iter().find(|(from, to)| (*from..*to).contains(&due.seconds()));
    let latency = service + down.map_or(Duration::ZERO, |(_, to)| at(*to) - due);
    let key = rng.below(100) as u32;
    let request = if rng.chance(0.5) { Request::read(key) } else { Request::write(key, index + 1) };
    let (done, completion) = match latency {
        latency if latency < TIMEOUT => (due + latency, Completion::ok(NIL)),
        _ if request.function == Function::Read || rng.chance(0.2) => {
            (due + TIMEOUT, Completion::fail(ErrorKind::NoLeader))
        }
        _ => (Time::MAX, Completion::info(ErrorKind::Timeout)),
    };
    let process = ProcessId((index % 20) as u32);
    let node = NodeId((index % 5) as u16);
    Operation {
        process,
        node,
        request,
        due,
        sent: due + Duration::from_micros(40),
        done,
        completion,
        phase: Phase::Load,
    }
}

fn lateness(trust: &Trust) -> Histogram {
    let mut histogram = Histogram::new();
    let worst = if trust.is_trusted() { 60_000 } else { 3_100_000 };
    (1..=100).for_each(|i| histogram.record(worst * i / 100));
    histogram
}

fn fault(id: u32, kind: &str, target: &str, nodes: &[&str], (start, end): (f64, f64), evidence: &str) -> Fault {
    Fault {
        id,
        kind: kind.into(),
        target: target.into(),
        nodes: nodes.iter().map(ToString::to_string).collect(),
        start,
        end,
        evidence: vec![evidence.into()],
        proven: true,
        availability: None,
        recovery: None,
    }
}

fn about(name: &str, seed: u64) -> RunResults {
    let leader = |at, node: &str, term| Leader { at, node: node.into(), term };
    let mut results = RunResults::new(name, seed);
    results.info.run = format!("000{seed}");
    results.info.folder = format!("runs/000{seed}");
    results.info.system = "raft-kv, 5 nodes".into();
    results.info.testbed = "loopback".into();
    results.info.nodes = (1..=5).map(|i| format!("n{i}")).collect();
    results.info.started = "2026-03-14T15:09:26Z".into();
    results.info.seconds = 51.2;
    results.load.elections = 3;
    results.performance.leaders = vec![leader(0.4, "n1", 1), leader(6.3, "n3", 2), leader(21.1, "n2", 3)];
    results.reproduction.repeat = vec![
        Command::new("repeat the schedule", format!("assize run plans/{name}.toml --seed {seed}")),
        Command::new("check again", format!("assize check runs/000{seed}")),
    ];
    results.reproduction.versions = vec![Fact::new("assize", "0.1.0"), Fact::new("raft-kv", "0.1.0")];
    results.reproduction.machine = vec![
        Fact::new("processor", "2 × AMD EPYC 7763"),
        Fact::new("memory", "8 GiB"),
        Fact::new("kernel", "Linux 6.12.30"),
    ];
    results.reproduction.plan = format!(
        "# {name}: five nodes, every kind of fault\nseed = {seed}\n\n[system]\nkind = \"raft-kv\"\nnodes = 5\n"
    );
    results
}

/// A stale read among three operations, as the checker would report it.
fn anomaly() -> Finding {
    let operation = |process, request, (sent, done): (f64, f64), result| Operation {
        node: NodeId(process as u16 % 5),
        ..Operation::new(process, request, (at(sent), at(done)), Completion::ok(result))
    };
    let operations = [
        operation(2, Request::write(17, 8790), (9.061, 9.064), NIL),
        operation(3, Request::write(17, 8812), (9.104, 9.106), NIL),
        operation(1, Request::read(17), (9.240, 9.241), 8790),
    ];
    let title = "two values at once, key 17";
    let story = [
        "p2 wrote 8790 (9.061 s to 9.064 s) had ended before p3 wrote 8812 (9.104 s to 9.106 s) began: 8790 came before 8812.",
        "But p1 read 8790 at 9.240 s, and by then, at 9.106 s, p3 had its write of 8812 acknowledged: 8812 came before 8790.",
        "Each value was written once, so 8790 cannot be both before and after 8812.",
    ];
    let kind = AnomalyType::SplitBrain;
    Finding::from_anomaly(kind, kind.title(), &AnomalyLocation::Key("17".into())).with_counterexample(Anomaly {
        model: "linearizable".into(),
        title: title.into(),
        story: story.map(String::from).to_vec(),
        svg: check::picture::svg(title, &operations),
    })
}
