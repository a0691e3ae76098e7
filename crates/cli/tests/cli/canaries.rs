//! Plants a secret of each origin in a server that logs and echoes all that it knows, and searches
//! what each command writes.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::Signal;

use crate::bench::{Bench, CommandOutput, read_json};
use crate::site::Served;

/// It logs its tokens before it sends them. The file `needles` gets each secret and its Base64,
/// without the ends, which vary.
const SERVER: &str = r#"
import base64, html, json, socketserver, sys, time, urllib.parse

def tell(origin, secret):
    quoted = urllib.parse.quote(secret)
    forms = [secret, json.dumps(secret), quoted, html.escape(json.dumps(secret)), repr(secret.encode())]
    encoded = [encode((before + secret).encode()).decode()
               for before in ["", ":", "u:"] for encode in [base64.b64encode, base64.urlsafe_b64encode]]
    with open(sys.argv[3], "a") as needles:
        needles.write("".join(f"{needle}\n" for needle in [secret[:-2]] + [text[4:-8] for text in encoded]))
    print(f"told {origin}:", *forms, *encoded, flush=True)
    return secret

class App(socketserver.StreamRequestHandler):
    count = 0
    def handle(self):
        head = b"".join(iter(lambda: self.rfile.readline() or b"\r\n", b"\r\n")).decode()
        if not head:
            return
        url = urllib.parse.urlsplit(head.split()[1])
        App.count += 1
        new = lambda origin: tell(origin, f"{origin}/CANARY+{App.count:04}")
        status, cookie, body = 200, "", {}
        if url.path == "/setup":
            body = {"token": new("setup")}
        elif url.path == "/login":
            cookie = f"Set-Cookie: visit={new('cookie')}\r\n"
            body = {"token": new("taken"), "keys": [new("first-item"), new("second-item")]}
            time.sleep(0.03)
        elif url.path == "/refuse":
            status, body = 403, {"hint": "a text after which the excerpt ends in the token", "token": new("refused")}
        else:
            body = [tell(*pair) for pair in urllib.parse.parse_qsl(url.query)]
            tell("header", head.split("X-Api-Key: ")[1].split()[0])
        body = json.dumps(body)
        self.wfile.write(f"HTTP/1.1 {status} X\r\n{cookie}Connection: close\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())

tell("generated", sys.argv[4])
tell("listed", sys.argv[5].split(",")[1])
tell("init", "init/CANARY+0000")
socketserver.TCPServer.allow_reuse_address = True
socketserver.TCPServer((sys.argv[1], int(sys.argv[2])), App).serve_forever()
"#;

const PLAN: &str = r#"
name = "talkative"
seed = 1
testbed = "loopback"
load.rate = "3/s"
phases = { warmup = "0s", load = "1s", settle = "0s" }
tests.echo = { command = "echo {env.PASSWORD}; cat {plan_dir}/init.txt; false", when = "after" }

[system]
kind = "command"
start = "exec python3 -S -X utf8 server.py {ip} {port} {plan_dir}/needles {secret.root} {env.API_KEYS} {env.PLAIN}"
init = "cat {plan_dir}/init.txt"
after_start = "true {init.key}"
allow_paths = ["needles"]

[workload]
kind = "scenario"
data.users = { file = "users.csv", share = true }
setup = [{ request = "POST /setup", take = { setup_token = "/token" } }]

[[workload.scenario]]
name = "shop"
step = [
  { request = "POST /login", take = { token = "/token", api_keys = "/keys" } },
  { request = "GET /echo?env={env.PASSWORD}&column={users.password}&derived={fn.hash(sha256,{token})}", headers = ["X-Api-Key: header/CANARY+0"] },
  { request = "POST /refuse", take = { other_token = "/token" } },
]
"#;

const ORIGINS: &str =
    "generated listed init setup cookie taken first-item second-item refused env column derived header";
/// `PLAIN` is also one of our own words, which must stay.
const ENVIRONMENT: [(&str, &str); 3] =
    [("PASSWORD", "\"ü\" <CANARY> &/+?>"), ("API_KEYS", "one/CANARY+0001,two/CANARY+0002"), ("PLAIN", "invalid")];

fn planted() -> Bench {
    let bench = Bench::new();
    bench.write("server.py", SERVER);
    bench.write("plan.toml", PLAN);
    bench.write("needles", "");
    bench.write("init.txt", "key=init/CANARY+0000");
    bench.write("users.csv", "name,password\nann,column/CANARY+1\n");
    bench
}

/// Runs a command that knows the secrets, and searches its output.
fn run_with_secrets(bench: &Bench, arguments: &[&str]) -> CommandOutput {
    let output = CommandOutput::of(
        bench.command(arguments).envs(ENVIRONMENT).env("ASSIZE_LOG", "trace").output().expect("it runs"),
    );
    assert_clean(bench, arguments[0], &format!("{}{}", output.out, output.err));
    output
}

fn assert_clean(bench: &Bench, place: &str, text: &str) {
    let needles = fs::read_to_string(bench.path("needles")).expect("it was created");
    assert!(!needles.is_empty(), "no server ran: {text}");
    // The history of a killed run ends in megabytes of zeros.
    let text = text.trim_end_matches('\0');
    for needle in BTreeSet::from_iter(needles.lines().chain(["CANARY"])) {
        assert!(!text.contains(needle), "{place} has `{needle}`: {:?}", text.lines().find(|it| it.contains(needle)));
    }
}

fn files_below(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        _ if path.is_symlink() => Vec::new(),
        Ok(entries) => entries.flat_map(|entry| files_below(&entry.expect("an entry").path())).collect(),
        Err(_) => vec![path.into()],
    }
}

/// Searches the runs folder without the programs' own files, and then all that the site gives away.
fn assert_files_and_site_clean(bench: &Bench) {
    bench.assize(&["serve", "--export", "site"]).expect(0);
    let served = Served::start(bench, &["serve"]);
    let runs = bench.path("runs");
    for file in [files_below(&runs), files_below(&bench.path("site"))].concat() {
        let name = file.strip_prefix(&runs).unwrap_or(&file).display().to_string();
        let is_own = file.starts_with(&runs) && (name.contains("/nodes/") || name.contains("/clients/"));
        if !is_own {
            assert_clean(bench, &name, &String::from_utf8_lossy(&fs::read(&file).unwrap_or_default()));
        }
        assert_clean(bench, &format!("served {name}"), &served.get(&format!("/files/{name}")));
        if let Some(run) = name.strip_suffix("/run.json") {
            assert_clean(bench, "a timeline", &served.get(&format!("/timeline/{run}?q=0.5")));
        }
    }
}

/// The search proves nothing unless the run has quoted a line with each secret.
fn assert_all_origins_quoted(bench: &Bench) {
    let quoted = fs::read_to_string(bench.path("runs/latest/said.jsonl")).expect("the timeline's lines");
    for origin in ORIGINS.split(' ') {
        assert!(quoted.contains(&format!("told {origin}: ")), "{origin}: {quoted}");
    }
    assert!(fs::read_to_string(bench.path("runs/latest/nodes/n1/log")).expect("a log").contains("taken/CANARY"));
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn no_command_writes_a_secret_of_any_origin() {
    testkit::require!(&["python3"]);
    let bench = planted();
    run_with_secrets(&bench, &["run", "plan.toml"]).expect(1);
    assert_all_origins_quoted(&bench);
    assert_eq!(bench.results()["verdict"], "invalid");
    // These processes know no secret.
    for command in ["report", "check"] {
        assert_clean(&bench, command, &bench.assize(&[command, "runs/latest"]).expect(1).out);
    }
    run_with_secrets(&bench, &["try", "plan.toml"]).says(&["the excerpt ends", "told refused"]);
    run_with_secrets(&bench, &["explore", "plan.toml", "--times=1", "--minimize-for=1ms"]);
    assert!(read_json(&bench.path("runs/explore/latest/summary.json")).is_object());
    bench.write("suite.toml", "[[case]]\nid = 'talk'\nplan = 'plan.toml'");
    run_with_secrets(&bench, &["suite", "suite.toml"]).expect(1);
    assert_all_origins_quoted(&bench);
    assert_files_and_site_clean(&bench);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_run_that_is_cut_short_leaves_no_secret() {
    testkit::require!(&["python3"]);
    let bench = planted();
    let start = || {
        let mut run = bench.start(&["plan.toml", "--set=phases.settle=1m"], &ENVIRONMENT);
        run.wait_for("the load is over", |event| event["phase"] == "settle");
        run
    };
    let mut interrupted = start();
    interrupted.signal(Signal::INT);
    assert_eq!(interrupted.exit_code(), 130);
    assert_all_origins_quoted(&bench);
    start().kill_minus_nine();
    bench.assize(&["clean"]).expect(0);
    bench.assize(&["report", "runs/latest"]).expect(2);
    assert_files_and_site_clean(&bench);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn tokens_stay_secret_if_the_plan_has_no_secret_and_a_load_agent_takes_them() {
    testkit::require!(&["python3"]);
    let bench = planted();
    let plan = "testbed = 'loopback'\nload.rate = '5/s'\nphases = { warmup = '0s', load = '500ms', settle = '0s' }\n\
                system = { kind = 'command', start = 'exec python3 -S server.py {ip} {port} {plan_dir}/needles', allow_paths = ['needles'] }\n\
                load.agents = [{ host = 'local' }]\nworkload.kind = 'scenario'\n\
                workload.scenario = [{ name = 'a', step = [{ request = 'POST /setup', take.t = '/token' }] }]";
    bench.write("plan.toml", plan);
    bench.write("server.py", &SERVER.replace("\ntell(", "\n# tell("));
    run_with_secrets(&bench, &["run", "plan.toml"]).expect(0);
    let report = fs::read_to_string(bench.path("runs/latest/report.html")).expect("a report");
    assert!(report.contains("told setup: [redacted]"));
    assert_files_and_site_clean(&bench);
}
