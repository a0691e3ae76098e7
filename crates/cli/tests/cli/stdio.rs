//! Tests that docs/reference/clients.md is true, and the Python library.

use std::io::Write;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::bench::{Bench, CommandOutput, root, with_settings};

const PAGE: &str = include_str!("../../../../docs/reference/clients.md");
const SYSTEM: &str = "system = { kind = 'command', start = 'sleep 100', ready = 'true' }\n";

/// The example requests and answers in the page's section of a workload.
fn examples(workload: &str) -> Vec<(Value, Value)> {
    let is_its = |section: &&str| section.lines().next().is_some_and(|title| title.contains(&format!("`{workload}`")));
    let section = PAGE.split("\n### ").find(is_its).unwrap_or_else(|| panic!("the page lacks `{workload}`"));
    let example = |row: &str| {
        let cell = |index| serde_json::from_str(row.split('`').nth(index).expect(row)).expect(row);
        (cell(1), cell(3))
    };
    section.lines().filter(|line| line.starts_with("| `{")).map(example).collect()
}

/// What two requests of one form have in common.
fn form(request: &Value) -> impl PartialEq {
    let fields = ["key", "expected"].map(|name| request.get(name).is_some());
    (request["f"].clone(), fields, std::mem::discriminant(&request["value"]))
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn the_page_has_the_lines_of_every_workload() {
    testkit::require!(&["python3"]);
    let workloads: Vec<_> = workload::WORKLOADS
        .iter()
        .filter(|workload| workload.name != "scenario" && !workload.has_own_driver() && !workload.is_custom())
        .collect();
    // A trial mostly waits for its processes.
    std::thread::scope(|scope| {
        for some in workloads.chunks(6) {
            scope.spawn(move || some.iter().for_each(|workload| check_section(workload)));
        }
    });
}

fn check_section(workload: &workload::Workload) {
    let name = workload.name;
    let examples = examples(workload.name);
    for function in workload.functions {
        assert!(examples.iter().any(|(request, _)| request["f"] == function.name()), "{name} lacks {function}");
    }
    let output = try_in_memory(name);
    let lines = |mark| output.out.lines().filter_map(move |line| line.strip_prefix(mark));
    assert!(lines("  n1 > ").count() > 0, "{}", output.out);
    for (request, answer) in lines("  n1 > ").zip(lines("  n1 < ")) {
        let [request, answer] = [request, answer].map(|line| serde_json::from_str::<Value>(line).expect(line));
        let kind = |answer: &Value| std::mem::discriminant(&answer["value"]);
        let matches = |(shown, result): &(Value, Value)| {
            form(shown) == form(&request) && (answer["value"].is_null() || kind(result) == kind(&answer))
        };
        assert!(examples.iter().any(matches), "{name}: the page has nothing like {request} and {answer}");
    }
}

/// Runs `assize try` on a client that follows the page. It must understand every answer.
fn try_in_memory(name: &str) -> CommandOutput {
    let more = match name {
        "trace" => "workload.file = 'trace.csv'",
        "kafka" => "load.rate = '1/s'\nworkload.mix = { send = '40%', poll = '30%', commit = '20%', assign = '10%' }",
        "ycsb-e" => "load.rate = '1/s'\nworkload.scan_length = 3",
        _ => "load.rate = '1/s'",
    };
    let client = format!("{{ kind = 'python', script = 'client.py', timeout = '30s', options.workload = '{name}' }}");
    let bench = Bench::new();
    bench.write("client.py", include_str!("memory_client.py"));
    bench.write("trace.csv", "0,set,a\n1,get,a\n");
    bench.write(
        "plan.toml",
        &format!("{SYSTEM}name = '{name}'\nseed = 1\nclient = {client}\nworkload.kind = '{name}'\n{more}"),
    );
    bench.assize(&["try", "plan.toml"]).expect(0)
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn the_example_of_the_library_works() {
    testkit::require!(&["python3"]);
    let library = PAGE.split_once("\n## The Python library").expect("the section").1;
    let block = |language: &str| library.split("```").find_map(|it| it.strip_prefix(language)).expect(language);
    let bench = Bench::new();
    bench.write("client.py", block("python\n"));
    bench.write("plan.toml", &format!("{SYSTEM}load.rate = '1/s'\n{}", block("toml\n")));
    let arguments = with_settings(&["try", "plan.toml"], &["client.timeout=30s"]);
    bench.assize(&arguments).expect(0).says(&["understood as: ok, value "]);
}

/// Runs the statement in each operation's value. Its second connection is refused.
const SCRIPTED_CLIENT: &str = "
import time
from assize_client import *

class Scripted(Client):
    connections = 0

    def __init__(self, settings):
        super().__init__(settings)
        Scripted.connections += 1
        if Scripted.connections == 2:
            raise OSError('refused')

    def setup(self):
        exec(self.settings.options['setup'])

    def invoke(self, operation):
        exec(operation.value)
        return False if operation.f == 'cas' else Scripted.connections

    def is_definite(self, error):
        return isinstance(error, PermissionError)

serve(Scripted)
";

fn run_scripted(arguments: &[&str], input: &str) -> CommandOutput {
    let mut python = Command::new("python3");
    python.args(["-B", "-c", SCRIPTED_CLIENT, "--address=127.0.0.1:1"]).args(arguments);
    python.env("PYTHONPATH", root().join("python")).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = python.spawn().expect("Python runs");
    child.stdin.take().expect("a pipe").write_all(input.as_bytes()).expect("written");
    CommandOutput::of(child.wait_with_output().expect("it ends"))
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn the_library_maps_errors_to_outcomes_and_connects_again() {
    testkit::require!(&["python3"]);
    let ok = |connection: u32| json!({"outcome": "ok", "value": connection});
    let error = |outcome: &str, error: &str| json!({"outcome": outcome, "error": error});
    let transcript = [
        ("write", "print('noise')", ok(1)),
        ("write", "raise Fail('conflict')", error("fail", "conflict")),
        ("write", "raise Unknown('timeout')", error("info", "timeout")),
        ("read", "raise Unknown('timeout')", error("fail", "timeout")),
        ("cas", "", error("fail", "precondition-failed")),
        ("write", "", ok(1)),
        ("write", "raise OSError('reset')", error("info", "OSError: reset")),
        ("write", "", error("fail", "cannot connect: OSError: refused")),
        ("write", "", ok(3)),
        ("read", "raise OSError('reset')", error("fail", "OSError: reset")),
        ("write", "raise PermissionError", error("fail", "PermissionError")),
        ("write", "raise Fail('no-leader', reconnect=True)", error("fail", "no-leader")),
        ("write", "time.sleep(60)", error("info", "TimeoutError: no answer within 1.4 s")),
        ("write", "self.answered_by = '127.0.0.1:1'", json!({"outcome": "ok", "value": 7, "peer": 0})),
        ("write", "", ok(7)),
    ];
    let input: String = transcript.iter().map(|(f, code, _)| format!("{}\n", json!({"f": f, "value": code}))).collect();
    let output = run_scripted(&["--timeout=2"], &input).expect(0);
    assert_eq!(output.json(), transcript.map(|(_, _, answer)| answer));
    assert_eq!(output.err, "noise\n");
}

#[test]
fn a_setup_is_retried_unless_it_has_a_bug() {
    testkit::require!(&["python3"]);
    for (setup, code) in [("pass", 0), ("raise OSError", 75), ("undefined", 1)] {
        run_scripted(&["--setup", &format!("--option=setup={setup}")], "").expect(code);
    }
}
