//! Tests the workload `api` on `examples/forum`, which is correct unless it is given a mistake.

use std::net::TcpListener;
use std::os::unix::net::UnixListener;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal};
use testkit::KillOnDrop;

use crate::bench::{Bench, CommandOutput, read_json, root, with_settings};

/// Each mistake, a pair that shows it, and the finding.
const MISTAKES: [(&str, &str, &str); 5] = [
    ("lost-update", "['patch post title', 'patch post hidden']", "an update of the post undoes a concurrent change"),
    ("lost-update", "['patch post title if unchanged', 'patch post hidden if unchanged']", "ignored precondition"),
    ("like-twice", "['delete post like', 'delete post like']", "`likes` of the post is wrong"),
    ("stale-cache", "['patch post title', 'read post']", "stale cache"),
    ("stale-list", "['patch post title']", "list mismatch"),
];

fn example(file: &str) -> String {
    root().join("examples/forum").join(file).display().to_string()
}

fn run(bench: &Bench, mistake: &str, set: &[&str]) -> CommandOutput {
    let mistake = format!("system.env.MISTAKE={mistake}");
    bench.assize(&with_settings(&["run", &example("plan.toml"), "--seed", "1", "--set", &mistake], set))
}

fn run_pairs(bench: &Bench, mistake: &str, pairs: &[&str]) -> CommandOutput {
    run(bench, mistake, &[&format!("api.pairs=[{}]", pairs.join(", ")), "phases.load=10m"])
}

#[test]
fn each_mistake_shows_in_its_pair_and_repeats() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    for (mistake, pair, finding) in MISTAKES {
        run_pairs(&bench, mistake, &[pair; 3]).expect(1);
        let anomalies = &bench.results()["anomalies"];
        assert!(anomalies[0]["title"].as_str().unwrap().contains(finding) && anomalies[1].is_null(), "{anomalies}");
    }
    bench.assize(&["check", "runs/latest"]).expect(1);
    bench.assize(&["replay", "runs/latest"]).expect(1).says(&["it did the same as the run"]);
}

/// Each collection is created under one name and read under another.
#[test]
fn the_forum_has_the_same_findings_with_nonsense_for_names() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let renames = [
        ("/comments/", "/wugs/"),
        ("/comments", "/daxes"),
        ("/posts/", "/blips/"),
        ("/posts", "/zorks"),
        ("post_id", "fep"),
    ];
    for file in ["forum.py", "openapi.yaml"] {
        let text = std::fs::read_to_string(example(file)).unwrap();
        bench.write(file, &renames.iter().fold(text, |text, (name, nonsense)| text.replace(name, nonsense)));
    }
    let start = "system.start=python3 -S forum.py {ip} {port} {dir}";
    for (mistake, pair, finding) in MISTAKES {
        let pairs = format!("api.pairs=[['create dax', 'delete zork'], {}]", [pair; 3].join(", "));
        run(&bench, mistake, &[start, &pairs.replace("post", "zork"), "phases.load=10m"]).expect(1);
        let anomalies = &bench.results()["anomalies"];
        let title = anomalies[0]["title"].as_str().unwrap();
        assert!(title.contains(&finding.replace("post", "zork")) && anomalies[1].is_null(), "{anomalies}");
    }
}

#[test]
fn locks_caches_jobs_and_reused_ids_raise_no_alarm() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let others = ["['create comment', 'create comment']", "['create comment', 'delete post']", "['delete post']"];
    run_pairs(&bench, "none", &[&MISTAKES.map(|(_, pair, _)| pair)[..], &others].concat()).expect(0);
    let record = read_json(&bench.path("runs/latest/api.json"));
    assert_eq!(record["pairs"].as_array().unwrap().len(), 8, "{record}");
    assert!(record["masks"].to_string().contains("post: views"), "{record}");
}

const TRAPS: [&str; 2] = ["system.start=python3 -S traps.py {ip} {port}", "api.openapi=/openapi.json"];

/// On loopback the server has a route out, and may use a database that others share.
#[test]
fn no_harmful_write_is_sent_to_a_shared_system() {
    let bench = Bench::new();
    bench.write("traps.py", include_str!("api_traps.py"));
    let settings = ["testbed=loopback", "api.pairs=[['delete order', 'delete order']]", "phases.load=1m"];
    run(&bench, "none", &[&TRAPS[..], &settings].concat()).expect(0);
    let log = std::fs::read_to_string(bench.path("runs/latest/nodes/n1/log")).unwrap();
    assert!(!log.contains("HARM"), "{log}");
}

#[test]
#[ignore = "needs root: cargo xtask test"]
fn a_node_in_a_namespace_reaches_no_socket_of_the_machine() {
    testkit::require!(&["python3"], root = true);
    let bench = Bench::new();
    let owners = UnixListener::bind(bench.path("owner.sock")).unwrap();
    owners.set_nonblocking(true).unwrap();
    let connect = format!("import socket\nsocket.socket(socket.AF_UNIX).connect({:?})", bench.path("owner.sock"));
    bench.write("connect.py", &connect);
    let start = "system.start=python3 -S connect.py; exec python3 -S {plan_dir}/forum.py {ip} {port} {dir}";
    run(&bench, "none", &["testbed=namespaces", start, "phases.load=1s"]).expect(0);
    let log = std::fs::read_to_string(bench.path("runs/latest/nodes/n1/log")).unwrap();
    assert!(log.contains("ConnectionRefusedError") && owners.accept().is_err(), "{log}");
}

#[test]
fn chance_is_no_race() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    bench.write("traps.py", include_str!("api_traps.py"));
    let pairs = format!("api.pairs=[{}]", ["['post order pay', 'post order pay']"; 5].join(", "));
    run(&bench, "none", &[&TRAPS[..], &[&pairs, "phases.load=1m"]].concat()).expect(0);
    assert!(read_json(&bench.path("runs/latest/api.json"))["masks"].to_string().contains("order: status"));
    run(&bench, "none", &TRAPS).expect(2).says(&["`POST /orders/{order_id}/merge` was not tested"]);
    run(&bench, "none", &[&TRAPS[..], &["untested=['unjudged-write']"]].concat()).expect(0);
}

/// The kill also ends the session, so the client must log in again.
#[test]
fn an_acknowledged_request_must_survive_a_kill() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let kill = ["faults.at=[{ at = '3s', lasts = '500ms', kind = 'kill', target = 'n1' }]"];
    run(&bench, "none", &kill).expect(0);
    run(&bench, "late-commit", &kill).expect(1).says(&["lost or repeated request", "not found"]);
}

#[test]
fn a_duplicate_counts_after_it_has_left_the_first_page() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let once = "    rows = sql(statement, *values)\n";
    let again = "    if route == 'POST /posts' and 1 < time.time() - BEGAN < 3:\n        sql(statement, *values)\n";
    let source = std::fs::read_to_string(example("forum.py")).unwrap().replace(once, &format!("{once}{again}"));
    bench.write("forum.py", &format!("import time\nBEGAN = time.time()\n{source}"));
    let settings = ["system.start=python3 -S forum.py {ip} {port} {dir}", "api.openapi=openapi.yaml"];
    run(&bench, "none", &settings).expect(1).says(&["lost or repeated request", "found 2 times"]);
}

#[test]
fn the_file_of_the_reference_needs_no_openapi() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let page = std::fs::read_to_string(root().join("docs/reference/recordings.md")).unwrap();
    let file = page.split("```toml\n").nth(1).and_then(|rest| rest.split("```").next()).unwrap();
    let body = r#"body = '{"username": "{login}", "password": "{password}"}'"#;
    let more = format!(
        "[[operation]]\nname = 'bob likes'\nrequest = 'PUT /posts/{{post.id}}/like'\nas = 'bob'\nbefore = ['like']\n\
         [[operation]]\nrequest = 'POST /posts/{{post.id}}/pin'\n\
         [login]\ntoken = 'token'\nsign_up = {{ request = 'POST /signup', {body} }}\n\
         log_in = {{ request = 'POST /login', {body} }}\n"
    );
    bench.write("api.toml", &format!("{file}{more}"));
    let settings = ["api.file=api.toml", "api.learn=true", "api.pairs=[['bob likes', 'bob likes']]", "phases.load=1m"];
    run(&bench, "like-twice", &settings).expect(1).says(&["at once: 3", "A then B: 2"]);
    assert!(std::fs::read_to_string(bench.path("runs/latest/api.toml")).unwrap().contains("dropped = \"404 {}\""));
}

#[test]
fn a_login_that_does_not_work_is_named_and_not_stored() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    run(&bench, "none", &["api.user=ann", "api.password=weird-word"])
        .refuses(69, &["`POST /login` got 401", "nodes/n1/log"]);
    let found = Command::new("grep").args(["-r", "weird-word"]).arg(bench.path("runs")).output().unwrap();
    assert_eq!(found.status.code(), Some(1), "{found:?}");
    run(&bench, "none", &["api.token_command=echo no such user; exit 3"]).refuses(69, &["ends with 3: no such user"]);
    run(&bench, "none", &["api.openapi=/nothing"]).refuses(69, &["there is no file `/nothing`"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_search_saves_each_bug_once_and_can_excuse_it() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let start = format!("MISTAKE=like-twice python3 -S {} {{ip}} {{port}} {{dir}}", example("forum.py"));
    bench.write("plan.toml", &format!("system = {{ kind = 'command', nodes = 1, start = '{start}' }}"));
    let search = ["explore", "plan.toml", "--openapi", &example("openapi.yaml"), "--times", "3"];
    bench.assize(&search).expect(1).says(&["1 distinct failure", "of the file's 11 writes"]);
    bench.assize(&["run", "runs/explore/latest/failures/1.toml"]).expect(1);
    let known = [
        "explore.known=[{ kind = 'request-race', place = 'likes' }]",
        "explore.faults=[]",
        "untested=['out-of-time', 'POST /posts/{id}/notify']",
    ];
    bench.assize(&with_settings(&search, &known)).expect(0).says(&["a known failure"]);
}

/// Prints a token of the user `ann`.
const LOG_IN: &str = "
import json, sys, urllib.request
def post(path): return json.load(urllib.request.urlopen(sys.argv[1] + path, b'{\"username\": \"ann\", \"password\": \"x\"}'))
if sys.argv[2:]: post('/signup')
print(post('/login')['token'])
";

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_running_server_keeps_its_data_also_after_an_interrupt() {
    let bench = Bench::new();
    let python = |arguments: &[&str]| {
        let mut command = Command::new("python3");
        command.args(arguments).current_dir(bench.path(".")).env("no_proxy", "*").env("MISTAKE", "like-twice");
        command
    };
    let output = |arguments: &[&str]| CommandOutput::of(python(arguments).output().unwrap());
    let sql = |statement: &str| {
        let script =
            "import sqlite3, sys; print(*sqlite3.connect('forum.db', isolation_level=None).execute(sys.argv[1]))";
        output(&["-c", script, statement]).expect(0).out
    };
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let mut server = python(&[&example("forum.py"), "127.0.0.1", &address.port().to_string(), "."]);
    server.stdout(std::fs::File::create(bench.path("mails")).unwrap());
    let _server = KillOnDrop::listening(server, &address.to_string()).unwrap();
    let url = format!("http://{address}");
    bench.write("log_in.py", LOG_IN);
    output(&["log_in.py", &url, "sign up"]).expect(0);
    sql("INSERT INTO posts (title) VALUES ('first'), ('second')");
    let before = sql("SELECT * FROM posts");

    let command = format!("api.token_command=no_proxy='*' python3 '{}' {url}", bench.path("log_in.py").display());
    let search = with_settings(&["explore", &url, "--openapi", "/openapi.yaml"], &[&command, "api.settle=3s"]);
    let until_found = [&search[..], &["--until-invalid", "--minimize-for", "0s"]].concat();
    bench.assize(&until_found).expect(1).says(&["that is a guess", "`likes` of the post is wrong"]);
    assert_eq!(sql("SELECT * FROM posts"), before);
    std::fs::copy(bench.path("runs/explore/latest/failures/1.py"), bench.path("reproduce.py")).unwrap();

    let mut interrupted = bench.command(&with_settings(&search, &["api.rate=20/s"]));
    let mut interrupted = KillOnDrop(interrupted.stdout(Stdio::null()).spawn().unwrap());
    testkit::eventually("it creates a post", || sql("SELECT * FROM posts") != before);
    rustix::process::kill_process(Pid::from_child(&interrupted.0), Signal::INT).unwrap();
    assert_eq!(interrupted.0.wait().unwrap().code(), Some(130));
    assert_eq!(sql("SELECT * FROM posts"), before);
    assert_eq!(std::fs::read_to_string(bench.path("mails")).unwrap(), "");

    let header = format!("Authorization: Bearer {}", output(&["log_in.py", &url]).out.trim());
    output(&["reproduce.py", &url, &header]).expect(1).says(&["at once, in attempt"]);
}
