//! Runs are closed to other users and to Git, and have no secret that a plan has not declared.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use crate::bench::{Bench, CommandOutput, with_settings};
use crate::run_history::SIMULATED;
use crate::site::Served;

const SECRET: &str = "pw-Zq81xK4vB7";

/// A server that logs its settings, and a register that forgets every write but the first.
const SERVER: &str = r#"
import json, os, sys
from http.server import BaseHTTPRequestHandler, HTTPServer

print("postgres is up, parallel: false, password:", os.getenv("DB_PASSWORD"), flush=True)
values: dict[str, bytes] = {}
TOKENS = json.dumps({"access_token": "at-7Hq2LmX9vR", "refresh_token": "pw-" + "Zq81xK4vB7", "token_type": "bearer"})

class Handler(BaseHTTPRequestHandler):
    def reply(self, status: int, body: bytes) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self) -> None:
        self.reply(200 if self.path in values else 404, values.get(self.path, b""))

    def do_PUT(self) -> None:
        values.setdefault(self.path, self.rfile.read(int(self.headers["Content-Length"])))
        self.reply(200, TOKENS.encode() if os.getenv("SENDS_TOKENS") else b"")

    def do_POST(self) -> None:
        self.reply(200, TOKENS.encode())

HTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
"#;

const SYSTEM: &str = r#"
seed = 1
load.rate = "40/s"
phases = { warmup = "0s", load = "1s", settle = "0s" }
system = { kind = "command", start = "python3 server.py {ip} {port}" }
"#;

const REGISTER: &str = r#"
workload.keys = 2
client.get = { request = "GET /{key}", missing = [404] }
client.put = { request = "PUT /{key}", body = "{value}" }
"#;

const JOB: &str = r#"
workload.kind = "job"
phases.load = "100ms"
client = { kind = "job", command = "sleep 0.05; echo done" }
system = { kind = "command", start = "touch {dir}/up; sleep 1000", ready = "test -e {dir}/up", settle = "0s" }
"#;

fn with_server(workload: &str) -> Bench {
    let bench = Bench::new();
    bench.write("server.py", SERVER);
    bench.write("plan.toml", &format!("{SYSTEM}{workload}"));
    bench
}

fn run_with(bench: &Bench, arguments: &[&str], variables: &[(&str, &str)]) -> CommandOutput {
    CommandOutput::of(bench.command(arguments).envs(variables.iter().copied()).output().expect("it runs"))
}

/// Fails if the secret is in the output, or in a file that the CI guide uploads.
#[track_caller]
fn assert_no_leak(bench: &Bench, output: &CommandOutput) {
    let mut grep = Command::new("grep");
    grep.args(["-rlF", "--exclude-dir=nodes", "--exclude-dir=clients", SECRET]).arg(bench.path("runs"));
    assert_eq!(CommandOutput::of(grep.output().expect("grep runs")).out, "");
    assert!(!output.out.contains(SECRET) && !output.err.contains(SECRET), "{}{}", output.out, output.err);
}

fn read(bench: &Bench, file: &str) -> String {
    fs::read_to_string(bench.path(file)).expect(file)
}

fn mode(path: &Path) -> u32 {
    path.metadata().expect("it exists").permissions().mode() & 0o777
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn an_inherited_secret_is_redacted_and_plain_values_stay() {
    testkit::require!(&["python3"]);
    let bench = with_server(REGISTER);
    let plain = [("TOKENIZERS_PARALLELISM", "false"), ("PGPASSWORD", "postgres"), ("API_TOKEN", "invalid")];
    let output = run_with(&bench, &["run", "plan.toml"], &[&plain[..], &[("DB_PASSWORD", SECRET)]].concat()).expect(1);
    assert_no_leak(&bench, &output);
    assert!(read(&bench, "runs/latest/said.jsonl").contains("postgres is up, parallel: false, password: [redacted]"));
    assert_eq!(bench.results()["verdict"], "invalid");
    // The site leaves out the logs only if a node has logged the secret.
    assert!(bench.path("runs/latest/has-secrets").exists());
    run_with(&bench, &["run", "plan.toml"], &[("OTHER_PASSWORD", SECRET)]).expect(1);
    assert!(!bench.path("runs/latest/has-secrets").exists());

    let test = ["run", "plan.toml", "--", "sh", "-c", "echo \"sent $API_TOKEN\"; exit 1"];
    let output = run_with(&bench, &test, &[("API_TOKEN", SECRET)]).expect(1);
    assert_no_leak(&bench, &CommandOutput { out: String::new(), ..output });
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_secret_of_set_is_stored_as_a_variable() {
    testkit::require!(&["python3"]);
    let bench = with_server(REGISTER);
    let setting = format!("system.env.DB_PASSWORD={SECRET}");
    let output = bench.assize(&["run", "plan.toml", "--set", &setting]).expect(1);
    assert_no_leak(&bench, &output);
    assert!(read(&bench, "runs/latest/nodes/n1/log").contains(SECRET));
    assert!(read(&bench, "runs/latest/run.json").contains("{env.ASSIZE_DB_PASSWORD}"));

    bench.assize(&["run", "runs/latest/plan.toml"]).refuses(65, &["`ASSIZE_DB_PASSWORD` is not set"]);
    run_with(&bench, &["run", "runs/latest/plan.toml"], &[("ASSIZE_DB_PASSWORD", "another-1")]).expect(1);
    assert!(read(&bench, "runs/latest/nodes/n1/log").contains("another-1"));

    bench.write("suite.toml", "name = 'nightly'\n[[case]]\nid = 'store'\nplan = 'plan.toml'\n");
    let output = bench.assize(&["suite", "suite.toml", &format!("--set={setting}")]).expect(1);
    assert_no_leak(&bench, &output);
    assert!(read(&bench, "runs/latest/nodes/n1/log").contains(SECRET));
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn a_failure_that_was_found_with_a_secret_is_saved_without_it_and_repeats() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = with_server(REGISTER);
    let setting = format!("system.env.DB_PASSWORD={SECRET}");
    let search = ["explore", "plan.toml", "--times=1", "--jobs=1", "--minimize-for=0s", "--set", &setting];
    let output = bench.assize(&search).expect(1);
    assert_no_leak(&bench, &output);
    let saved = output.out.split_whitespace().rfind(|word| word.ends_with("1.toml")).expect(&output.out);
    assert!(!read(&bench, saved).contains(SECRET));
    run_with(&bench, &["run", saved], &[("ASSIZE_DB_PASSWORD", SECRET)]).expect(1);
    assert!(read(&bench, "runs/latest/nodes/n1/log").contains(SECRET));
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn the_secrets_of_an_env_table_and_of_env_files_stay_out_of_runs_and_searches() {
    const WEBHOOK: &str = "Xq7Lm2Vb9Tn4Rk8Wz3Hc6Pd1";
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    fs::create_dir(bench.path("shop")).expect("a folder");
    bench.write("shop/.env.local", &format!("CHAT=https://chat.test/{WEBHOOK}"));
    bench.write("shop/server.py", &format!("import sys\nprint(open(sys.path[0] + '/.env.local').read())\n{SERVER}"));
    let system = SYSTEM.replace("{port}\"", &format!("{{port}}\", env.DB_PASSWORD = '{SECRET}'"));
    bench.write("shop/plan.toml", &format!("{system}{REGISTER}"));
    for command in [&["run"][..], &["explore", "--times=1", "--jobs=1", "--minimize-for=0s"]] {
        assert_no_leak(&bench, &bench.assize(&[command, &["shop/plan.toml"]].concat()).expect(1));
        let mut grep = Command::new("grep");
        grep.args(["-rhF", "--exclude-dir=nodes", "chat.test"]).arg(bench.path("runs"));
        let quotes = CommandOutput::of(grep.output().expect("grep runs")).out;
        assert!(quotes.contains("https://chat.test/[redacted]") && !quotes.contains(WEBHOOK));
    }
    run_with(&bench, &["run", "runs/explore/latest/failures/1.toml"], &[("ASSIZE_DB_PASSWORD", SECRET)]).expect(1);
    assert!(read(&bench, "runs/latest/nodes/n1/log").contains(SECRET));
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn fields_of_responses_with_secret_names_are_redacted() {
    testkit::require!(&["python3"]);
    let bench = with_server(REGISTER);
    let output = run_with(&bench, &["run", "plan.toml"], &[("SENDS_TOKENS", "1")]).expect(1);
    assert_no_leak(&bench, &output);
    assert!(read(&bench, "runs/latest/results.json").contains("refresh_token"));

    let login = "workload.kind = 'scenario'\n[[workload.scenario]]\nname = 'login'\n\
                 [[workload.scenario.step]]\nrequest = 'POST /login'\n";
    bench.write("plan.toml", &format!("{SYSTEM}{login}"));
    let output = bench.assize(&["try", "plan.toml"]).expect(0);
    assert!(output.out.contains(r#""refresh_token": "[redacted]", "token_type": "bearer""#), "{}", output.out);
    assert_no_leak(&bench, &output);

    bench.write("plan.toml", &format!("{SYSTEM}{login}check.json = {{ '/refresh_token' = 'none' }}\n"));
    assert_no_leak(&bench, &bench.assize(&["run", "plan.toml"]).expect(1));
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_client_gets_its_secrets_in_the_environment() {
    const CLIENT: &str = r#"
import sys
from assize_client import Client, Settings, serve

class Memory(Client):
    def __init__(self, settings: Settings) -> None:
        with open("/proc/self/cmdline") as arguments, open("seen", "w") as seen:
            print(repr(arguments.read()), sorted(settings.options.items()), sep="\n", file=seen)

    def read(self, key: int) -> None:
        return None

serve(Memory)
"#;
    testkit::require!(&["python3"]);
    let options = format!("{{ password = '{SECRET}', dsn = '{{env.DSN}}', user = 'ann' }}");
    let client = format!("client = {{ kind = 'python', script = 'client.py', processes = 1, options = {options} }}");
    let bench = with_server(&format!("workload.mix = {{ read = 1.0 }}\n{client}"));
    bench.write("client.py", CLIENT);
    let output = run_with(&bench, &["try", "plan.toml", "--set=system.allow_paths=['.']"], &[("DSN", "it's private")]);
    let seen = read(&bench, "seen");
    let (arguments, options) = seen.trim().split_once('\n').expect("two lines");
    assert_eq!(options, format!(r#"[('dsn', "it's private"), ('password', '{SECRET}'), ('user', 'ann')]"#));
    assert!(arguments.contains("user=ann") && !arguments.contains(SECRET) && !arguments.contains("private"), "{seen}");
    assert_no_leak(&bench, &output);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_shared_program_gets_its_secrets_in_the_environment() {
    testkit::require!(&["python3"]);
    // The pipe keeps the shell alive, whose command line must not have the secret either.
    let client = r#"
        [client]
        kind = "stdio"
        shared = true
        command = "cat | sh client.sh"
        options = { acks = "all", sasl_jaas_config = 'Plain required password="{secret.a}";' }
    "#;
    let bench = with_server(client);
    let script = r#"cat /proc/$$/cmdline /proc/$PPID/cmdline >arguments; echo "$ASSIZE_OPTION_1" >option
        echo '{"outcome":"fail","error":"no such thing","id":0}'"#;
    bench.write("client.sh", script);
    bench.assize(&["try", "plan.toml", "--set=system.start_limit=2s", "--set=system.allow_paths=['.']"]);
    let option = read(&bench, "option");
    let password = option.strip_prefix("sasl_jaas_config=Plain required password=\"").expect(&option);
    let arguments = read(&bench, "arguments");
    assert!(arguments.contains("--option=acks=all") && arguments.contains("cat | sh"), "{arguments}");
    assert!(!arguments.contains(&password[..32]), "{arguments}");
}

#[test]
fn runs_are_closed_to_others_and_ignored_by_git() {
    testkit::require!(&["git"]);
    let bench = Bench::new();
    bench.write("plan.toml", SIMULATED);
    bench.write("suite.toml", "name = 'nightly'\n[[case]]\nid = 'store'\nplan = 'plan.toml'\n");
    bench.assize(&["suite", "suite.toml"]).expect(0);
    bench.assize(&["runs"]).expect(0);
    for private in ["runs/latest", "runs/suites/latest", "runs/index.sqlite"] {
        assert_eq!(mode(&bench.path(private)) & 0o077, 0, "{private}");
    }
    assert_eq!(mode(&bench.path("runs")) & 0o066, 0);

    // A folder of the user keeps its mode, and its other files stay visible.
    fs::create_dir(bench.path("mine")).expect("a folder");
    fs::set_permissions(bench.path("mine"), fs::Permissions::from_mode(0o755)).expect("it is ours");
    bench.write("mine/notes", "");
    bench.assize(&["run", "plan.toml", "--runs", "mine"]).expect(0);
    assert_eq!(mode(&bench.path("mine")), 0o755);
    assert_eq!(mode(&bench.path("mine/latest")), 0o700);

    let git = |arguments: &[&str]| {
        CommandOutput::of(Command::new("git").args(arguments).current_dir(bench.path("")).output().expect("git runs"))
    };
    git(&["init", "--quiet"]).expect(0);
    assert_eq!(git(&["ls-files", "--others", "--exclude-standard", "runs", "mine"]).out, "mine/latest\nmine/notes\n");
}

#[test]
fn the_site_answers_only_at_its_secret_url() {
    let bench = Bench::new();
    bench.write("plan.toml", SIMULATED);
    bench.assize(&["run", "plan.toml"]).expect(0);
    let plan = format!("/files/{}/plan.toml", bench.results()["run"].as_str().expect("its name"));
    let served = Served::start(&bench, &["serve"]);
    assert!(served.get(&plan).starts_with("HTTP/1.1 200"));
    let other_root = Served::start(&bench, &["serve"]).root;
    for path in ["/", "/index.html", &plan, &format!("{other_root}{plan}")] {
        let response = served.get_without_secret(path);
        assert!(response.starts_with("HTTP/1.1 404") && !response.contains(&served.root), "{path}: {response}");
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn only_the_user_of_the_nodes_can_reach_their_folders() {
    testkit::require!(&["setpriv"], root = true);
    // Other users must be able to reach it.
    let shared = tempfile::tempdir_in("/tmp").expect("a folder");
    fs::set_permissions(shared.path(), fs::Permissions::from_mode(0o755)).expect("it is ours");
    let runs = shared.path().join("runs").display().to_string();
    let bench = Bench::new();
    bench.write("plan.toml", JOB);
    // The stranger is in the group of `nobody`. The plan does not name it, since that would let it in.
    bench.write("stranger.sh", "! setpriv --reuid=1 --regid=65534 --clear-groups test -e \"$1\"");
    let check = "fixture.setup=['sh stranger.sh {dir}/up']";
    let own_switch = "system.start=chown nobody {dir}; setpriv --reuid=nobody touch {dir}/up; sleep 1000";
    for user in ["system.user=nobody", own_switch] {
        bench.assize(&with_settings(&["run", "plan.toml", "--runs", &runs], &[user, check])).expect(0);
        assert_eq!(mode(&Path::new(&runs).join("latest")), 0o700);
    }
}
