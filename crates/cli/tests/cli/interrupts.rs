//! Ends runs by each signal, in each phase, on each testbed, and tests that all outputs show one
//! verdict. The tests of a testbed are a pairwise sample; `cargo xtask accept interrupts` runs all.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use testkit::KillOnDrop;

use crate::bench::{Bench, CommandOutput, read_json, root, with_settings};
use crate::compose::TestImage;

const SIGNALS: [Signal; 4] = [Signal::INT, Signal::TERM, Signal::HUP, Signal::KILL];
const TESTBEDS: [&str; 6] = ["loopback", "namespaces", "simulated", "virtual", "compose", "ssh"];

/// A phase that does not end by itself.
struct Phase {
    name: &'static str,
    set: &'static [&'static str],
    /// The signal comes when `events.jsonl` has this.
    event: &'static str,
    verdict: &'static str,
}

const PHASES: [Phase; 5] = [
    Phase { name: "setup", set: &["phases.warmup=24h"], event: r#""event":"started""#, verdict: "unknown" },
    Phase { name: "warm-up", set: &["phases.warmup=24h"], event: r#""event":"tick""#, verdict: "unknown" },
    Phase {
        name: "kill",
        set: &["phases.load=24h", r#"faults.at=[{ at = "300ms", lasts = "23h", kind = "kill", target = "n1" }]"#],
        event: r#""event":"fault-began""#,
        verdict: "unknown",
    },
    Phase { name: "settle", set: &["phases.settle=24h"], event: r#""phase":"settle""#, verdict: "unknown" },
    Phase { name: "violation", set: &["phases.settle=24h"], event: r#""phase":"settle""#, verdict: "invalid" },
];

/// No run meets these objectives, and a run that is cut short must not be said to miss them.
const COMMON: &str = r#"
seed = 1
workload = { kind = "register", keys = 1, mix = { read = "50%", write = "50%" } }
load.rate = "100/s"
phases = { warmup = "0s", load = "700ms", settle = "0s" }
objectives = { model = "linearizable", lost_writes = 0, rate = "1000/s", p50 = "1us" }
"#;

/// One Redis is linearizable. Two that know nothing of each other are not.
/// The fixture leaves its `marks` in a folder that the plan allows.
fn plan(testbed: &str, phase: &Phase, marks: &Bench) -> String {
    let is_broken = phase.verdict == "invalid";
    let nodes = if is_broken { &["n1", "n2"][..] } else { &["n1"] };
    let system = match testbed {
        "simulated" if is_broken => {
            return format!("extends = 'raft-kv-stale-read'\nfaults.at = []\n{COMMON}").replace("100/s", "2000/s");
        }
        "simulated" => return format!("system = {{ kind = 'raft-kv', nodes = 3 }}\n{COMMON}"),
        "compose" => {
            let endpoints = Vec::from_iter(nodes.iter().map(|node| format!("{node}:6379")));
            format!("kind = 'compose', file = 'compose.yaml', services = {nodes:?}, endpoints = {endpoints:?}")
        }
        _ => format!(
            "kind = 'command', nodes = {}, start = '{REDIS} --bind {{ip}} --port {{port}} --dir {{dir}}'",
            nodes.len()
        ),
    };
    let touch = |name: &str| format!("touch {}", marks.path(name).display());
    let setup = if phase.name == "setup" {
        format!("'{}; while sleep 1; do :; done'", touch("in-setup"))
    } else {
        String::new()
    };
    let teardown = touch("torn-down");
    let marks = marks.path("").display().to_string();
    let hosts = if testbed == "ssh" { "ssh = { hosts = ['h1'], max_silence = '60s' }" } else { "" };
    format!(
        "system = {{ {system}, allow_paths = ['{marks}'] }}\nclient = {{ kind = 'resp', target = 'any', processes = 4 }}\n{hosts}\n\
         fixture = {{ setup = [{setup}], teardown = ['{teardown}'], timeout = '24h' }}\n{COMMON}"
    )
}

const REDIS: &str = "redis-server --appendonly yes --protected-mode no";

fn is_available(testbed: &str, test: &str) -> bool {
    match testbed {
        "simulated" => testkit::available(test, &["python3"], false),
        "ssh" => testkit::available(test, &["redis-server", "python3", "ssh", "/usr/sbin/sshd", "ip", "nft"], true),
        _ => testkit::available(test, &["redis-server", "python3"], testbed == "namespaces"),
    }
}

/// Runs the pairs of a signal and a phase that are `chosen` by their indices.
fn check_table(testbed: &str, chosen: impl Fn(usize, usize) -> bool) {
    let test = format!("interrupts_{testbed}");
    let image = (testbed == "compose").then(|| TestImage::with(&test, &["redis-server"]));
    if !is_available(testbed, &test) || matches!(image, Some(None)) {
        return;
    }
    for (signal_index, signal) in SIGNALS.into_iter().enumerate() {
        for (_, phase) in PHASES.iter().enumerate().filter(|(index, _)| chosen(signal_index, *index)) {
            eprintln!("{testbed}: {signal:?} during {}", phase.name);
            let bench = Bench::new();
            let marks = Bench::outside_checkout();
            bench.write("plan.toml", &plan(testbed, phase, &marks));
            if let Some(Some(image)) = &image {
                let service = format!("{{ image: {}, command: {REDIS}, stop_grace_period: 0s }}", image.name());
                let second = if phase.verdict == "invalid" { format!(", n2: {service}") } else { String::new() };
                bench.write("compose.yaml", &format!("services: {{ n1: {service}{second} }}"));
            }
            cut_short(&bench, &marks, testbed, signal, phase);
            all_outputs_show(&bench, phase);
        }
    }
}

fn cut_short(bench: &Bench, marks: &Bench, testbed: &str, signal: Signal, phase: &Phase) {
    let chosen = format!("testbed={testbed}");
    let assize = bench.command(&with_settings(&["run", "plan.toml", "--set", &chosen], phase.set));
    let mut command = Command::new("env");
    if testbed == "ssh" {
        command.arg(root().join("examples/hosts/with-hosts")).args(["1", "env"]);
    }
    // As under a shell's job control, even if the tests run under `nohup`.
    command.args(["--default-signal=HUP", "setsid"]).arg(assize.get_program()).args(assize.get_args());
    command.envs(assize.get_envs().filter_map(|(name, value)| Some((name, value?)))).current_dir(bench.path(""));
    let output = fs::File::create(bench.path("output")).expect("a file");
    command.stdin(Stdio::null()).stdout(output.try_clone().expect("a handle")).stderr(output);
    let mut run = KillOnDrop(command.spawn().expect("it starts"));
    let read = |name: &str| fs::read_to_string(bench.path(name)).unwrap_or_default();
    let has_commands = testbed != "simulated";
    let in_setup = || phase.name != "setup" || !has_commands || marks.path("in-setup").exists();
    wait_until(bench, || read("runs/latest/events.jsonl").contains(phase.event) && in_setup());

    // A terminal signals the whole process group.
    let send = if [Signal::INT, Signal::HUP].contains(&signal) { kill_process_group } else { kill_process };
    send(run_process(bench), signal).expect("it runs");
    wait_until(bench, || run.0.try_wait().expect("our child").is_some());
    let status = run.0.wait().expect("our child");
    let output = read("output");
    if signal == Signal::KILL {
        assert!(status.signal() == Some(9) || status.code() == Some(137), "{status}");
        bench.assize(&["clean"]).expect(0);
        return;
    }
    assert_eq!(status.code(), Some(130), "{output}");
    assert!(output.contains(&format!("\n{} · ", phase.verdict.to_uppercase())), "{output}");
    assert_eq!(bench.results()["verdict"], phase.verdict, "the run itself has written its results");
    assert!(read("runs/latest/report.html").contains("the run did not finish: it was interrupted"));
    assert_eq!(marks.path("torn-down").exists(), has_commands, "{output}");
    assert_eq!(read("runs/latest/faults.jsonl").lines().count(), usize::from(phase.name == "kill"), "it is healed");
}

fn all_outputs_show(bench: &Bench, phase: &Phase) {
    let verdict = phase.verdict;
    let code = if phase.verdict == "invalid" { 1 } else { 2 };
    // `report` comes last, because it writes what a killed run could not.
    let listed = &bench.assize(&["runs", "--format", "json"]).expect(0).out;
    assert!(listed.replace(' ', "").contains(&format!(r#""verdict":"{verdict}""#)), "{listed}");
    bench.assize(&["check", "runs/latest"]).expect(code).says(&[verdict]);
    let checked = &bench.assize(&["check", "--json", "runs/latest"]).expect(code).json()[0];
    assert_eq!(checked["verdict"], verdict);
    if phase.name == "settle" {
        assert_eq!(checked["history_verdict"], "valid");
        bench.assize(&["check", "runs/latest"]).says(&["the recorded operations: linearizable valid"]);
        bench.assize(&["check", "runs/latest", "--model", "sequential"]).expect(2);
    }
    assert_eq!(verdict_in_python(bench), verdict);
    bench.assize(&["report", "runs/latest"]).expect(code);
    let results = bench.results();
    assert_eq!((&results["verdict"], &results["exit_code"]), (&verdict.into(), &code.into()));
    let findings = format!("{} {}", results["reasons"], results["problems"]);
    assert!(findings.contains("did not finish"), "{findings}");
    for blame in ["ended by itself", "no recovery", "objective missed: ok", "objective missed: p50"] {
        assert!(!findings.contains(blame), "{findings}");
    }
    let junit = fs::read_to_string(bench.path("runs/latest/junit.xml")).expect("it is written");
    assert_eq!(junit.contains("<failure"), verdict == "invalid", "{junit}");
    assert!(junit.contains("<error") && junit.contains("did not finish"), "{junit}");
}

fn verdict_in_python(bench: &Bench) -> String {
    let script =
        "import assize, sys; assize._binary.BINARY = sys.argv[1]; print(assize.check('runs/latest').verdict, end='')";
    let mut python = Command::new("/usr/bin/python3");
    python.args(["-B", "-c", script, env!("CARGO_BIN_EXE_assize")]).env("PYTHONPATH", root().join("python"));
    CommandOutput::of(python.current_dir(bench.path("")).output().expect("it runs")).expect(0).out
}

/// The process of the run as this test sees it: below `with-hosts` it has another id.
fn run_process(bench: &Bench) -> Pid {
    let events = bench.path("runs/latest/events.jsonl").canonicalize().expect("a run");
    let writes_events = |pid: &i32| {
        let mut files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        let group = stat.rsplit_once(") ").and_then(|(_, fields)| fields.split(' ').nth(2)?.parse().ok());
        let leads = group == Some(*pid);
        leads && files.any(|file| fs::read_link(file.path()).is_ok_and(|path| path == events))
    };
    let pids = fs::read_dir("/proc").expect("/proc").flatten().filter_map(|it| it.file_name().to_str()?.parse().ok());
    pids.filter(writes_events).min().and_then(Pid::from_raw).expect("the run is alive")
}

#[track_caller]
fn wait_until(bench: &Bench, mut holds: impl FnMut() -> bool) {
    let began = Instant::now();
    while !holds() {
        let output = || fs::read_to_string(bench.path("output")).unwrap_or_default();
        assert!(began.elapsed() < Duration::from_secs(90), "it has printed:\n{}", output());
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// Each testbed meets every phase and every signal, and over all testbeds each phase meets every signal.
fn check_sample(testbed: &str) {
    let offset = TESTBEDS.iter().position(|known| *known == testbed).expect("a testbed");
    check_table(testbed, |signal, phase| signal == (phase + offset) % SIGNALS.len());
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn on_loopback() {
    check_sample("loopback");
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn in_namespaces() {
    check_sample("namespaces");
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn in_the_simulator() {
    check_sample("simulated");
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn in_virtual_time() {
    check_sample("virtual");
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn in_containers() {
    check_sample("compose");
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn on_remote_hosts() {
    check_sample("ssh");
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn in_a_suite() {
    if !is_available("loopback", "interrupts_in_a_suite") {
        return;
    }
    for (signal, phase) in [Signal::TERM, Signal::KILL].into_iter().flat_map(|it| [(it, &PHASES[3]), (it, &PHASES[4])])
    {
        let bench = Bench::new();
        bench.write("plan.toml", &plan("loopback", phase, &bench));
        let case = "[[case]]\nid = 'one'\nplan = 'plan.toml'\nset = { testbed = 'loopback', phases.settle = '24h' }";
        bench.write("suite.toml", case);
        let mut command = bench.command(&["suite", "suite.toml"]);
        let mut suite = KillOnDrop(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("it starts"));
        let events = || fs::read_to_string(bench.path("runs/latest/events.jsonl")).unwrap_or_default();
        wait_until(&bench, || events().contains(phase.event));
        kill_process(run_process(&bench), signal).expect("it runs");
        assert!(!suite.0.wait().expect("our child").success());
        assert_eq!(read_json(&bench.path("runs/suites/latest/suite.json"))["cases"][0]["verdict"], phase.verdict);
        bench.assize(&["clean"]).expect(0);
        all_outputs_show(&bench, phase);
    }
}

#[test]
#[ignore = "takes minutes: cargo xtask accept interrupts"]
fn every_signal_in_every_phase_on_every_testbed() {
    TESTBEDS.iter().for_each(|testbed| check_table(testbed, |_, _| true));
}

/// A run in which nothing answers, until it is stopped.
const IDLE: &str = r#"
system = { kind = "command", start = "exec sleep 600", ready = "true", allow_paths = ["."] }
testbed = "loopback"
client = { kind = "stdio", command = "exec sleep 600", processes = 1 }
load.rate = "1/s"
phases = { warmup = "0s", load = "600s" }
fixture.teardown = ["touch began; sleep $PAUSE; touch torn-down"]
"#;

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn only_a_signal_that_is_repeated_later_skips_the_teardown() {
    for (pause, is_torn_down) in [(Duration::ZERO, true), (Duration::from_millis(1100), false)] {
        let bench = Bench::new();
        bench.write("plan.toml", IDLE);
        let mut run = bench.start(&["plan.toml"], &[("PAUSE", if is_torn_down { "1" } else { "5" })]);
        run.wait_for("the load", |event| event["phase"] == "load");
        let pid = run_process(&bench);
        kill_process(pid, Signal::TERM).expect("it runs");
        if !is_torn_down {
            wait_until(&bench, || bench.path("began").exists());
        }
        std::thread::sleep(pause + Duration::from_millis(5));
        kill_process(pid, Signal::TERM).expect("it runs");
        assert_eq!((run.exit_code(), bench.path("torn-down").exists()), (130, is_torn_down));
        bench.assize(&["clean"]).expect(0);
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_worker_without_its_environment_and_session_is_gone_after_kill_minus_nine() {
    let bench = Bench::new();
    let start =
        |who| format!("env -i /usr/bin/setsid /bin/sh -c 'echo $$ > {who}; exec /bin/sleep 600' & exec /bin/sleep 600");
    let plan = ["of-node", "of-client"]
        .iter()
        .fold(IDLE.to_string(), |plan, who| plan.replacen("exec sleep 600", &start(who), 1));
    bench.write("plan.toml", &plan);
    let mut run = bench.start(&["plan.toml"], &[]);
    let workers = || ["of-node", "of-client"].map(|who| fs::read_to_string(bench.path(who)).unwrap_or_default());
    wait_until(&bench, || workers().iter().all(|pid| pid.ends_with('\n')));
    run.kill_minus_nine();
    let running = || workers().map(|pid| fs::read_link(format!("/proc/{}/cwd", pid.trim())).is_ok());
    assert_eq!(running(), [true; 2], "they have outlived the run");
    bench.assize(&["clean"]).expect(0);
    assert_eq!(running(), [false; 2]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn replicas_that_lag_have_lost_nothing_before_the_final_reads() {
    let bench = Bench::new();
    let set = ["testbed=simulated", "phases.warmup=0s", "phases.load=2s", "phases.settle=24h", "faults.at=[]"];
    let mut run = bench.start(&with_settings(&["gossip", "--seed", "1"], &set), &[]);
    run.wait_for("the load is over", |event| event["phase"] == "settle");
    run.kill_minus_nine();
    bench.assize(&["check", "runs/latest"]).expect(2).says(&["the final reads are missing"]);
    bench.assize(&["report", "runs/latest"]).expect(2);
}
