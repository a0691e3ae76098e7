//! Injects cases on a testbed, several in one run. Times are seconds.

use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::{Value, json};

use super::cases::Case;
use super::observations::{Observations, Periods};
use super::rows::{ROWS, Scope, Store, Support, Testbed};
use crate::bench::{Bench, CommandOutput, read_lines, root};
use crate::compose::TestImage;

/// A run must be over before the virtual disk writes the probe's unsynced file back, after 35 s.
const CASES_PER_RUN: usize = 10;
/// By how much a fault may begin earlier than it seems on the probes' clock.
const CLOCK_ERROR: f64 = 0.02;
const NODE: &str = "/usr/bin/python3 -S probe.py TICK node";
/// With two nodes, each write needs both of them and their link.
const STORE: &str = "seed = 1\nsystem = { kind = 'raft-kv', nodes = 2 }\nload.rate = '40/s'\nworkload.keys = 8\n\
    client.processes = 64\nphases.warmup = '500ms'\nphases.settle = '0s'\n";

pub fn is_available(testbed: Testbed) -> bool {
    let test = format!("fault_table on {}", testbed.name());
    testkit::available(&test, &["/usr/bin/python3", "bash"], false)
        && match testbed {
            Testbed::Namespaces => testkit::available(&test, &[], true),
            Testbed::Ssh => testkit::available(&test, &["ssh", "/usr/sbin/sshd", "nft", "ip"], true),
            Testbed::Compose => testkit::available(&test, &["nft"], false) && testkit::docker_available(&test),
            Testbed::Loopback | Testbed::Virtual | Testbed::Simulated => true,
        }
}

/// Divides the cases of one testbed among runs.
pub fn batches(mut cases: Vec<Case>) -> Vec<Vec<Case>> {
    let system = |case: &Case| (case.support().max(Support::OneLink), tick(case), case.row.kind == "rolling-restart");
    cases.sort_by_key(system);
    let groups = cases.chunk_by(|a, b| system(a) == system(b) && a.support() != Support::BuiltIn);
    groups.flat_map(|group| group.chunks(CASES_PER_RUN)).map(<[Case]>::to_vec).collect()
}

/// Runs a batch, and returns a text for each case that differs from its row.
pub fn check_batch(batch: Vec<Case>) -> Vec<String> {
    let mut failures = Vec::new();
    for (case, mut differences) in batch.iter().zip(inject(&batch, 1.0)) {
        // A busy machine may take longer to inject or heal than the periods allow.
        if !differences.is_empty() && !case.testbed.has_virtual_time() {
            println!("again, more slowly: {case}: {}", differences[0]);
            differences = inject(&[*case], 3.0).concat();
        }
        match differences.first() {
            None => println!("ok {case}"),
            Some(first) => {
                println!("DIFFERS {case}: {first}");
                failures.push(format!("{case}\n    {}", differences.join("\n    ")));
            }
        }
    }
    failures
}

/// Checks that a strict run names each fault that the table does not offer, for both kinds of system.
pub fn check_refusals(testbed: Testbed) {
    let systems: &[Support] = match testbed {
        Testbed::Simulated => &[Support::BuiltIn],
        Testbed::Compose => &[Support::Services],
        Testbed::Ssh => &[Support::AnyProgram],
        _ => &[Support::AnyProgram, Support::BuiltIn],
    };
    for &system in systems {
        let cases = ROWS.chunk_by(|a, b| a.kind == b.kind).map(|rows| Case::plain(testbed, &rows[0]));
        let refused = cases.filter(|case| ![Support::AnyProgram, Support::Netem, system].contains(&case.support()));
        let mut faults = Vec::from_iter(refused.map(|case| case.settings()));
        if !testbed.has_flows() {
            faults.push("kind='loss', target='n1', from='n2'".into());
        }
        let entries = Vec::from_iter(faults.iter().map(|fault| format!("{{ at='0s', lasts='1s', {fault} }}")));
        let error = Setup { testbed, support: system, tick: "1" }.run(&Bench::new(), &entries, 5.0).expect(69).err;
        for (number, fault) in (1..).zip(&faults) {
            assert!(error.contains(&format!("#{number} ")), "{testbed:?} does not refuse {fault}:\n{error}");
        }
    }
}

/// The time between the probe's datagrams. Only the faults of links need many.
fn tick(case: &Case) -> &'static str {
    if case.row.scope == Scope::Links { "0.1" } else { "0.3" }
}

/// The share of a run that one case has.
struct Timing {
    /// How long the injection may take, and a queue to fill.
    onset: f64,
    lasts: f64,
    /// Until the next fault.
    total: f64,
}

impl Timing {
    fn new(case: &Case, slowdown: f64) -> Timing {
        let effort = match case.testbed {
            Testbed::Virtual | Testbed::Simulated => 1.0,
            _ if case.row.kind == "rolling-restart" => 4.0,
            Testbed::Compose if case.row.scope == Scope::Node => 3.0,
            _ => 1.0,
        };
        let factor = effort * slowdown;
        // A heal in containers runs `nft` twice for each target.
        let extra = if case.testbed == Testbed::Compose { 1.0 } else { 0.0 };
        Timing { onset: 0.4 * factor, lasts: 1.8 * factor, total: 3.0 * factor + extra }
    }

    fn periods(&self, start: f64, next_start: Option<f64>) -> Periods {
        let end = next_start.unwrap_or(start + self.total);
        Periods { whole: start..end, in_force: start + self.onset..start + self.lasts, healed: end - 0.45..end - 0.1 }
    }
}

/// Injects the cases one after another, and returns the differences of each. None if they are skipped.
fn inject(cases: &[Case], slowdown: f64) -> Vec<Vec<String>> {
    let testbed = cases[0].testbed;
    let support = cases[0].support();
    if support == Support::Services && !testkit::docker_available("fault_table with services") {
        return Vec::new();
    }
    let mut entries = Vec::new();
    let mut at = 0.2 * slowdown;
    for case in cases {
        let Timing { lasts, total, .. } = Timing::new(case, slowdown);
        entries.push(format!("{{ at='{at:.1}s', lasts='{lasts:.1}s', {} }}", case.settings()));
        at += total;
    }
    let bench = Bench::new();
    let setup = Setup { testbed, support, tick: tick(&cases[0]) };
    let output = setup.run(&bench, &entries, at + 0.4);
    if support == Support::Netem && output.code == 69 && output.err.contains("sch_netem") {
        cases.iter().for_each(|case| println!("SKIPPED {case}: needs netem"));
        return Vec::new();
    }
    let must_fail = support == Support::BuiltIn && cases[0].row.store == Store::Invalid;
    if output.code != i32::from(must_fail) {
        return vec![vec![format!("exit code {}: {}{}", output.code, output.out, output.err)]; cases.len()];
    }
    let faults = read_lines(&bench.path("runs/latest/faults.jsonl"));
    assert_eq!(faults.len(), cases.len(), "{faults:?}");
    let history = bench.assize(&["export"]).expect(0).json();
    let periods = |index: usize, offset: f64| {
        let start = |fault: &Value| seconds(&fault["start_ns"]) + offset - CLOCK_ERROR;
        Timing::new(&cases[index], slowdown).periods(start(&faults[index]), faults.get(index + 1).map(start))
    };
    if support == Support::BuiltIn {
        return vec![store_differences(cases[0].row.store, &history, &periods(0, 0.0))];
    }
    // Each id is a reading of the probes' clock, taken before its operation was complete.
    let ids = history.iter().filter(|event| event["type"] == "ok");
    let offset = ids.map(|id| seconds(&id["value"]) - seconds(&id["time"])).fold(f64::MIN, f64::max);
    let observations = read_logs(&bench, setup.node_names());
    cases.iter().enumerate().map(|(index, case)| observations.differences(case, &periods(index, offset))).collect()
}

/// The system of a run.
#[derive(Clone, Copy)]
struct Setup {
    testbed: Testbed,
    support: Support,
    tick: &'static str,
}

impl Setup {
    fn run(self, bench: &Bench, faults: &[String], load: f64) -> CommandOutput {
        let Setup { testbed, support, tick } = self;
        let image = self.has_containers().then(|| write_compose_file(bench, self));
        let system = match support {
            Support::BuiltIn => format!("{STORE}faults.commands.command = {{ inject = ':', prove = ':', heal = ':' }}"),
            _ => format!("extends = 'probe.toml'\n{}", probe_system(self)),
        };
        let [first, second, _] = self.node_names();
        let faults = faults.join(",\n").replace("'n1'", &format!("'{first}'")).replace("'n2'", &format!("'{second}'"));
        // With two hosts, `n2` has its own and the others share one.
        let hosts = if support == Support::Netem { &["h1", "h2", "h3"][..] } else { &["h1", "h2"] };
        let plan = format!(
            "testbed = '{}'\nssh.hosts = {hosts:?}\nphases.load = '{load:.1}s'\nfaults.recover = '0s'\nfaults.at = [{faults}]\n{system}",
            testbed.name()
        );
        bench.write("plan.toml", &plan.replace("TICK", tick));
        bench.write("probe.toml", &include_str!("probe.toml").replace("TICK", tick));
        bench.write("probe.py", include_str!("probe.py"));
        let mut command = bench.command(&["run", "plan.toml", "--strict", "--quiet"]);
        if testbed == Testbed::Ssh {
            command = beside_hosts(bench, hosts.len(), &command);
        }
        let output = command.output().expect("it runs");
        drop(image);
        CommandOutput::of(output)
    }

    fn has_containers(self) -> bool {
        self.testbed == Testbed::Compose || self.support == Support::Services
    }

    fn node_names(self) -> [&'static str; 3] {
        if self.has_containers() { ["app", "db-1", "db-2"] } else { ["n1", "n2", "n3"] }
    }
}

fn probe_system(setup: Setup) -> String {
    if setup.has_containers() {
        return "system = { kind = 'compose', file = 'compose.yaml', endpoints = ['app:7000'] }".into();
    }
    let folder = if setup.testbed == Testbed::Virtual { "{dir}" } else { "" };
    let start = format!("{NODE} {{ip}} {{port}} {{port.peer}} {{port.other}} {folder}");
    format!(
        "[system]\nkind = 'command'\nstart = '{start}'\nroles.app = {{}}\nroles.db = {{ nodes = 2, clients = false }}"
    )
}

fn write_compose_file(bench: &Bench, setup: Setup) -> TestImage {
    static IMAGES: AtomicUsize = AtomicUsize::new(0);
    let name = format!("fault_table_{}", IMAGES.fetch_add(1, Ordering::Relaxed));
    let image = TestImage::with(&name, &["sh"]).expect("Docker");
    let folders = ["/usr", "/lib", "/lib64"].into_iter().filter(|folder| std::path::Path::new(folder).exists());
    let volumes = Vec::from_iter(folders.map(|it| format!("{it}:{it}:ro")).chain(["./probe.py:/probe.py:ro".into()]));
    let command = format!("{NODE} 0.0.0.0 7000 7001 7002").replace("TICK", setup.tick);
    let mut app = json!({ "image": image.name(), "dns": "127.0.0.1", "volumes": volumes, "command": command });
    if setup.support == Support::Services {
        app["environment"] = json!({ "NAMES": setup.node_names().join(" ") });
        app["dns_opt"] = json!(["timeout:1", "attempts:1"]);
    }
    let mut db = app.clone();
    db["deploy"] = json!({ "replicas": 2 });
    bench.write("compose.yaml", &json!({ "services": { "app": app, "db": db } }).to_string());
    image
}

fn beside_hosts(bench: &Bench, count: usize, assize: &Command) -> Command {
    let mut command = Command::new(root().join("examples/hosts/with-hosts"));
    command.arg(count.to_string()).arg(assize.get_program()).args(assize.get_args()).current_dir(bench.path(""));
    command.envs(assize.get_envs().filter_map(|(name, value)| Some((name, value?))));
    command
}

fn read_logs(bench: &Bench, names: [&str; 3]) -> Observations {
    let files = names.iter().map(|name| format!("nodes/{name}/log")).chain([format!("clients/p0-{}.log", names[0])]);
    let read = |file: String| {
        let log = std::fs::read_to_string(bench.path("runs/latest").join(&file)).expect(&file);
        log.lines().filter_map(|line| serde_json::from_str(&line[line.find('{')?..]).ok()).collect()
    };
    Observations(files.map(read).collect())
}

fn store_differences(expected: Store, history: &[Value], periods: &Periods) -> Vec<String> {
    const FAST: f64 = 0.025;
    // One that is sent just before the heal may outlast it.
    let period = periods.in_force.start..periods.in_force.end - 0.3;
    let writes = history.iter().filter(|it| it["f"] == "write" && period.contains(&seconds(&it["sent"])));
    let latency = |write: &Value| {
        let has_succeeded = write["outcome"] == "ok" && seconds(&write["done"]) < periods.in_force.end;
        has_succeeded.then(|| seconds(&write["done"]) - seconds(&write["sent"]))
    };
    let latencies = Vec::from_iter(writes.map(latency));
    let fast = latencies.iter().flatten().filter(|latency| **latency < FAST).count();
    let fits = match expected {
        Store::Outage => latencies.iter().all(Option::is_none),
        Store::Slow => fast == 0,
        Store::Stalls => fast < latencies.len(),
        // The exit code has shown these.
        Store::Invalid | Store::Proven => true,
    };
    if fits && !latencies.is_empty() {
        Vec::new()
    } else {
        vec![format!("writes are not {expected:?}: {latencies:.3?}")]
    }
}

fn seconds(nanos: &Value) -> f64 {
    nanos.as_f64().expect("a time") / 1e9
}
