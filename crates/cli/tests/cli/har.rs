//! Tests `assize explore --har` on applications with a plain file, with PostgreSQL, and with SQLite.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixListener;
use std::process::Command;

use crate::bench::{Bench, CommandOutput, read_json};

const PLAN: &str = "
testbed = 'loopback'
system = { kind = 'command', nodes = 1, start = 'python3 -S tickets.py serve {ip} {port} {dir}' }";
pub const POSTGRES_PLAN: &str = r#"
testbed = 'loopback'
[system]
kind = 'command'
nodes = 1
user = 'postgres'
path = ['/usr/lib/postgresql/*/bin']
ports = { client = 8000, store = 5432 }
setup = """initdb -D {dir}/pg -U postgres -A trust --no-locale --no-sync --wal-segsize=1
    echo host all all samenet trust >> {dir}/pg/pg_hba.conf"""
start.store = 'postgres -D {dir}/pg -h {ip} -p {port.store} -k "" -B 128 -c dynamic_shared_memory_type=mmap'
start.app = """until pg_isready -q -h {ip} -p {port.store}; do sleep 1; done
    exec /usr/bin/python3 invoices.py serve {ip} {port} {port.store}"""
start_limit = '60s'
"#;
const SHOP_PLAN: &str = "
testbed = 'loopback'
[system]
kind = 'command'
roles.app.start = '/usr/bin/python3 -S shop.py shop {ip} {port} {dir} {mail.addr}'
roles.mail.start = '/usr/bin/python3 -S shop.py mail {ip} {port}'";
const PASSWORD: &str = "correct-horse-7";

fn recorded() -> Bench {
    recorded_in(Bench::new())
}

fn recorded_in(bench: Bench) -> Bench {
    bench.write("plan.toml", PLAN);
    bench.write("tickets.py", include_str!("har.py"));
    bench
        .assize(&["run", "plan.toml", "--record", "visit.har", "--", "python3", "tickets.py", "walk", "{addr}"])
        .expect(0);
    bench
}

fn explore(bench: &Bench, traits: &str, more: &[&str]) -> CommandOutput {
    let traits = format!("--set=system.env.TRAIT={traits}");
    let quick = ["--times=2", "--set=api.settle=1s", "--set=recovery.timeout=2s"];
    bench.assize(&[&["explore", "plan.toml", "--har", "visit.har", &traits], &quick[..], more].concat())
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_double_click_is_found_also_without_cookies_and_is_a_regression_test() {
    testkit::require!(virtual time);
    let bench = recorded();
    let mut har = read_json(&bench.path("visit.har"));
    for entry in har["log"]["entries"].as_array_mut().unwrap() {
        for side in ["request", "response"] {
            entry[side]["cookies"].take();
            entry[side]["headers"].as_array_mut().unwrap().retain(|it| !it["name"].to_string().contains("ookie"));
        }
    }
    bench.write("visit.har", &har.to_string());
    explore(&bench, "racy", &[]).expect(1).says(&[
        "2 of 2 recorded writes replay",
        "much slower",
        "`POST /buy` twice at once",
        "at once: \"2 sold\"",
        "A then B: \"1 sold\"",
    ]);
    let saved = "runs/explore/latest/failures/1.toml";
    bench.assize(&["run", saved]).expect(1);
    bench.assize(&["run", saved, "--set=system.env.TRAIT=none"]).expect(0);
    // The server's own log has the URLs.
    let secrets = ["-rl", "--exclude=log", "-e", PASSWORD, "-e", "AIzaSyD4x9QmT2vLp", "-e", "4242.4242"];
    let with_secret = Command::new("grep").args(secrets).arg(bench.path("runs")).output().unwrap();
    assert_eq!(with_secret.status.code(), Some(1), "{with_secret:?}");
}

/// A folder with nothing but the application and a saved failure, which has none of the recorded secrets.
fn fresh_clone(bench: &Bench, application: &str, failure: u32) -> Bench {
    let saved = std::fs::read_to_string(bench.path(&format!("runs/explore/latest/failures/{failure}.toml"))).unwrap();
    let har = std::fs::read_to_string(bench.path("visit.har")).unwrap();
    let tokens = Vec::from_iter(har.split(|it: char| !it.is_ascii_hexdigit()).filter(|word| word.len() == 64));
    assert!(!tokens.is_empty());
    for secret in tokens.into_iter().chain([PASSWORD, "AIzaSyD4x9QmT2vLp"]) {
        assert!(!saved.contains(secret), "`{secret}` is in {saved}");
    }
    let clone = Bench::new();
    clone.write("failure.toml", &saved);
    std::fs::copy(bench.path(application), clone.path(application)).unwrap();
    clone
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_saved_failure_takes_the_password_of_an_existing_account_from_the_environment() {
    testkit::require!(virtual time);
    let bench = recorded();
    explore(&bench, "racy", &[]).expect(1).says(&["in CI set RECORDED_PASS1: `pass1` of step 1 POST /login"]);
    let mut clone = fresh_clone(&bench, "tickets.py", 1);
    drop(bench);
    clone.assize(&["run", "failure.toml"]).refuses(69, &["RECORDED_PASS1: `pass1` of step 1 POST /login"]);
    let secrets = [("RECORDED_PASS1", PASSWORD), ("RECORDED_KEY", "any-key"), ("RECORDED_NUMBER", "any-card")];
    clone.environment.extend(secrets.map(|(name, value)| (name, value.into())));
    clone.assize(&["run", "failure.toml"]).expect(1);
    clone.assize(&["run", "failure.toml", "--set=system.env.TRAIT=none"]).expect(0);
    clone.assize(&["explore", "failure.toml", "--times=2"]).expect(1);
    clone.assize(&["run", "runs/explore/latest/failures/1.toml"]).expect(1);

    clone.environment[0].1 = "wrong-horse-7".into();
    assert_ne!(clone.assize(&["run", "failure.toml", "--set=system.env.TRAIT=none"]).code, 0);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_saved_failure_needs_no_secret_that_its_recording_makes_or_gets() {
    testkit::require!(virtual time);
    let (bench, output) = explore_shop("refund", "--until-invalid", &[]);
    output.expect(1);
    let clone = fresh_clone(&bench, "shop.py", 1);
    drop(bench);
    clone.assize(&["run", "failure.toml"]).expect(1).says(&["POST /refunds"]);
    clone.assize(&["run", "failure.toml", "--set=system.env.BUGS=none"]).expect(0);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_search_reaches_no_socket_that_its_nodes_have_not_made() {
    testkit::require!(virtual time);
    let bench = recorded_in(Bench::outside_checkout());
    let owners = UnixListener::bind(bench.path("owner.sock")).unwrap();
    owners.set_nonblocking(true).unwrap();
    let output = explore(&bench, "outside-socket", &[]);
    assert!((output.out + &output.err).contains("unix:owner.sock"));
    assert!(owners.accept().is_err(), "the search has connected");
}

fn recorded_invoices() -> Bench {
    let bench = Bench::outside_checkout();
    std::fs::set_permissions(bench.path(""), Permissions::from_mode(0o755)).unwrap();
    bench.write("plan.toml", POSTGRES_PLAN);
    bench.write("invoices.py", include_str!("har_rows.py"));
    let walk = ["/usr/bin/python3", "invoices.py", "walk", "{addr}"];
    bench.assize(&[&["run", "plan.toml", "--record", "visit.har", "--"], &walk[..]].concat()).expect(0);
    bench
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_search_passes_without_a_write_only_once_its_api_file_accepts_that() {
    testkit::require!(virtual time);
    testkit::require!(&["pg_createcluster", "/usr/lib/python3/dist-packages/psycopg2"]);
    let bench = recorded_invoices();
    let line = r#"untested = ["POST /pay/?"]"#;
    let quick = ["--jobs=1", "--set=untested=['out-of-time']"];
    explore(&bench, "pays-outside", &quick).expect(2).says(&[
        "undecided: `POST /pay/?` was not tested",
        "it needs an outside host",
        r#""POST /pay/?""#,
    ]);
    bench.write("api.toml", line);
    explore(&bench, "pays-outside", &[&quick[..], &["--har=api.toml"]].concat())
        .expect(0)
        .says(&["not tested, as the plan accepts: `POST /pay/?`"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_finding_is_confirmed_without_undo_in_spite_of_random_keys() {
    testkit::require!(virtual time);
    testkit::require!(&["pg_createcluster", "/usr/lib/python3/dist-packages/psycopg2"]);
    let bench = recorded_invoices();
    let quick = ["--times=6", "--jobs=1", "--until-invalid", "--set=api.settle=1s", "--set=recovery.timeout=2s"];
    let search = ["explore", "plan.toml", "--har", "visit.har", "--set=system.env.TRAIT=racy"];
    // The page also has a PIN, which differs after each start.
    bench.assize(&[search, quick].concat()).expect(1).says(&[
        "suspect: `POST /pay/?` twice at once leaves wrong rows in `payments`",
        "at once: \"2 paid\"\n",
        "A then B: \"1 paid\"\n",
    ]);
    // After an undo, this correct application would take the invoice for paid, and write nothing.
    bench.assize(&["run", "runs/explore/latest/failures/1.toml", "--set=system.env.TRAIT=remembers"]).expect(0);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn what_cannot_be_replayed_is_refused_with_its_cause() {
    testkit::require!(virtual time);
    let bench = recorded();
    let both_responses = ["recorded: 303 to /", "replayed: 200 Nobody has the password [redacted]"];
    explore(&bench, "no-account", &[]).refuses(69, &[&both_responses[..], &["the recording began with"]].concat());
    explore(&bench, "mails", &[]).refuses(69, &["step 3 POST /buy needs an outside host"]);
    explore(&bench, "none", &["--real-time"]).refuses(69, &["real mail or payments"]);
    bench.assize(&["explore", "http://127.0.0.1:1", "--har", "visit.har"]).refuses(64, &["real mail or payments"]);
    bench.write("visit.har", "{\"log\": {\"entries\": [");
    explore(&bench, "none", &[]).refuses(65, &["cut off"]);
}

/// Records a walk through the shop and its mail service, and searches it, with one command.
fn explore_shop(bugs: &str, times: &str, walk_arguments: &[&str]) -> (Bench, CommandOutput) {
    let bench = Bench::new();
    bench.write("plan.toml", SHOP_PLAN);
    bench.write("shop.py", include_str!("har_shop.py"));
    let bugs = format!("--set=system.env.BUGS={bugs}");
    let quick = [times, "--jobs=1", "--set=api.settle=2s", "--set=recovery.timeout=3s"];
    let walk = [&["--", "/usr/bin/python3", "shop.py", "walk"], walk_arguments].concat();
    let output = bench.assize(&[&["explore", "plan.toml", "--record=visit.har", &bugs], &quick[..], &walk].concat());
    (bench, output)
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn limits_visits_links_workers_and_caches_show_their_bugs_on_sqlite() {
    testkit::require!(virtual time);
    let (bench, output) = explore_shop("link stock refund cache outbox", "--times=16", &[]);
    output.expect(1).says(&[
        "6 of 6 recorded writes replay",
        "5 distinct failures",
        "`POST /confirm` twice at once: both succeed at once",
        "in step both get through `POST /pay`, although `products.stock` allows one",
        "For this, `products.stock` of row 1 was lowered from 100 to 1.",
        "For this, it was sent once before, so one more fits.",
        "With the fault, `POST /messages` never arrives.",
        "`POST /price` beside `GET /price` leaves `GET /price` wrong",
    ]);
    for number in 1..=5 {
        let saved = format!("runs/explore/latest/failures/{number}.toml");
        bench.assize(&["run", &saved, "--set=system.env.BUGS=none"]).expect(0);
    }
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn the_correct_shop_passes_at_its_limits() {
    testkit::require!(virtual time);
    let (_bench, output) = explore_shop("none", "--times=16", &[]);
    output.expect(0).says(&[
        "limit: one more `POST /pay` fits if `products.stock` of row 1 was lowered from 100 to 1",
        "limit: one more `POST /refunds` fits if it was sent once before",
    ]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn an_edit_that_is_refused_when_repeated_does_not_go_last() {
    testkit::require!(virtual time);
    let (bench, _) = explore_shop("none", "--times=1", &["edits"]);
    let learnt = std::fs::read_to_string(bench.path("runs/explore/latest/api.toml")).unwrap();
    let goes_last = |name: &str| {
        let step = learnt.split("[[step]]").find(|step| step.contains(name)).expect(name);
        step.contains("edit = true")
    };
    let har = read_json(&bench.path("visit.har"));
    let day = &har["log"]["entries"][0]["startedDateTime"].as_str().unwrap()[..10];
    let plan = std::fs::read_to_string(bench.path("runs/explore/latest/search.toml")).unwrap();
    assert!(plan.contains(&format!("date = \"{day}")), "the clock starts with the recording: {plan}");
    assert!(goes_last("POST /email"), "{learnt}");
    assert!(!goes_last("POST /state"), "{learnt}");
}
