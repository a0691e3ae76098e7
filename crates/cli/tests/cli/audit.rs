//! Tests `assize audit`. Every address here is that of a listener or a node which the test has
//! started. `suites/security.toml` runs all the open and hardened plans.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::process::{Command, Stdio};

use serde_json::Value;
use testkit::KillOnDrop;

use crate::bench::{Bench, CommandOutput, read_json, with_settings};

const HTTP_CLIENT: &str = r#"
[client]
get = { request = "GET /kv/{key}", missing = [404] }
put = { request = "PUT /kv/{key}", body = "{value}" }
headers = ["Authorization: Bearer {secret.token}"]
timeout = "5s"
"#;

const SHORT: &str = "workload = { kind = 'register', keys = 2 }\nload.rate = '20/s'\n\
                     phases = { warmup = '0s', load = '1s', settle = '0s' }\n";

pub fn audit(bench: &Bench, set: &[&str]) -> CommandOutput {
    bench.assize(&with_settings(&["audit", "plan.toml", "--seed", "1"], set))
}

/// The rules of the latest audit's findings.
pub fn rules(bench: &Bench) -> BTreeSet<String> {
    let sarif = read_json(&bench.path("runs/latest/audit.sarif"));
    let results = sarif["runs"][0]["results"].as_array().expect("results");
    results.iter().map(|result| result["ruleId"].as_str().expect("a rule").to_string()).collect()
}

pub fn outcome(bench: &Bench, check: &str) -> Value {
    let report = read_json(&bench.path("runs/latest/audit.json"));
    report["checks"].as_array().expect("checks").iter().find(|it| it["check"] == check).expect("the check").clone()
}

fn careless(bench: &Bench) {
    bench.write("careless.py", include_str!("careless.py"));
    let system = "system = { kind = 'command', name = 'careless', start = 'python3 careless.py {port}' }";
    bench.write("plan.toml", &format!("{SHORT}{system}\n{HTTP_CLIENT}"));
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn what_is_out_of_scope_is_refused_before_a_byte_is_sent() {
    let bench = Bench::new();
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("its address");
    bench.write("plan.toml", &format!("{SHORT}system.endpoints = ['{address}']\n{HTTP_CLIENT}"));
    audit(&bench, &[]).refuses(65, &["did not start the system", "security.permitted = true"]);
    let access =
        "security.access={ identities.a.read = ['k'], create = 'true {user}', grant.read = 'true {user} {keys}' }";
    let range = format!("system.endpoints=['{}/32:{}']", address.ip(), address.port());
    for (set, code, reason) in [
        (&[&*range][..], 65, "no address ranges"),
        (&["security.checks=['anonymous']"], 65, "`anonymous` runs only on nodes that the run has started"),
        (&["security.malformed.count=1"], 65, "takes no `malformed`"),
        (&["security.replay=true"], 65, "takes no `replay`"),
        (&["faults.at=[{ at = '0s', lasts = '1s', kind = 'kill' }]"], 65, "takes no `faults`"),
        (&[access], 65, "nothing removes the identities"),
        (&[access, "security.access.remove=true root"], 65, "`remove` does not name `{user}`"),
        (&["client.put.request=PUT /settings", "workload.keys=1"], 69, "names no `{key}`"),
    ] {
        audit(&bench, &[&["security.permitted=true"], set].concat()).refuses(code, &[reason]);
    }
    let sentinel = format!("client = {{ kind = 'resp', sentinel = {{ master = 'm', endpoints = ['{address}'] }} }}");
    bench.write("plan.toml", &format!("{SHORT}system = {{ kind = 'command', start = 'sleep {{port}}' }}\n{sentinel}"));
    audit(&bench, &["security.skip=['malware']"]).refuses(69, &["which this run has not started"]);
    listener.set_nonblocking(true).expect("it is a socket");
    assert_eq!(listener.accept().expect_err("nobody has connected").kind(), std::io::ErrorKind::WouldBlock);
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn on_endpoints_only_own_keys_and_identities_change() {
    testkit::require!(&["redis-server"]);
    let bench = Bench::exclusive();
    let port = TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr()).expect("a port").port().to_string();
    let mut server = Command::new("redis-server");
    server.args(["--bind", "127.0.0.1", "--port", &port, "--save", "", "--unixsocket", "redis.sock"]);
    let _server = KillOnDrop(server.current_dir(bench.path("")).stdout(Stdio::null()).spawn().expect("it starts"));
    let redis = |command: &str| {
        let mut cli = Command::new("redis-cli");
        CommandOutput::of(
            cli.args(["-s", "redis.sock"])
                .args(command.split(' '))
                .current_dir(bench.path(""))
                .output()
                .expect("it runs"),
        )
        .out
    };
    // The socket is this server's alone, and opens after its port.
    assert!((0..500).any(|_| {
        std::thread::sleep(std::time::Duration::from_millis(20));
        redis("set theirs 1") == "OK\n"
    }));
    let access = r#"
        system.endpoints = ["127.0.0.1:PORT"]
        client = { kind = "resp", timeout = "5s" }
        security.permitted = true
        [security.access]
        every = "200ms"
        identities.alice = { read = ["a"], write = ["b"] }
        create = "redis-cli -e -p {port} acl setuser {user} on '>{password}' +get +set"
        grant.read = "redis-cli -e -p {port} acl setuser {user} '%R~{keys}*'"
        grant.write = "redis-cli -e -p {port} acl setuser {user} '%W~{keys}*'"
        revoke = "redis-cli -e -p {port} acl setuser {user} resetkeys"
        remove = "redis-cli -e -p {port} acl deluser {user}""#;
    bench.write("plan.toml", &format!("{SHORT}{}", access.replace("PORT", &port)));
    audit(&bench, &["phases.load=2s"]).expect(0).says(&["only for nodes that the run starts", "NO FINDINGS"]);
    assert_eq!((redis("get theirs"), redis("acl users")), ("1\n".into(), "default\n".into()));
    let keys = redis("keys *");
    assert!(
        keys.lines().count() == 3 && keys.lines().all(|key| key == "theirs" || key.starts_with("assize_")),
        "{keys}"
    );
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn a_careless_server_has_every_finding_and_its_crash_repeats() {
    testkit::require!(&["python3"]);
    let bench = Bench::exclusive();
    careless(&bench);
    std::fs::create_dir(bench.path("osv")).expect("a folder");
    let affected = r#"{"package": {"ecosystem": "PyPI", "name": "careless"}, "versions": ["1.0"]}"#;
    bench.write(
        "osv/1.json",
        &format!("\u{feff}{{\"id\": \"TEST-1\", \"summary\": \"<b>\", \"affected\": [{affected}]}}"),
    );
    let security = "security={ replay = true, forgery = true, advisories = 'osv', skip = ['malware'], \
                    packages = [{ name = 'careless', version = '1.0' }], malformed = { rate = '5k/s', max_size = '4KiB' }, \
                    access = { identities.a.read = ['k'], create = 'true', grant.read = 'true', revoke = 'true', every = '200ms' } }";
    audit(&bench, &[security]).expect(1).says(&["n1 ended with exit code 3", "[credential "]);
    let expected = "TEST-1 access-not-granted anonymous-read anonymous-write credential-in-log forgery malformed-crash \
                    plaintext-clients plaintext-credentials replay revoked-access unexpected-local-port";
    assert_eq!(Vec::from_iter(rules(&bench)).join(" "), expected);
    let token = std::fs::read_to_string(bench.path("runs/latest/nodes/n1/log")).expect("a log");
    let token = &token.split("Bearer ").nth(1).expect("a token")[..32];
    for name in ["audit.json", "audit.sarif", "junit.xml", "plan.toml", "report.html", "results.json"] {
        let text = std::fs::read_to_string(bench.path("runs/latest").join(name)).expect("written");
        assert!(!text.contains(token) && (name != "report.html" || text.contains("&lt;b&gt;")), "{name}");
    }
    let kept = bench.path("runs/latest/audit/malformed-crash-0.sample0.bin").canonicalize().expect("it is kept");
    let input = std::fs::read_to_string(&kept).expect("text");
    assert!(input.len() < 45 && input.contains("Content-Length:-"), "{input:?}");
    let inputs = format!("security.malformed={{ count = 0, inputs = ['{}'] }}", kept.display());
    audit(&bench, &["security.checks=['malformed']", "phases.load=100ms", &inputs]).expect(1).says(&["crashes a node"]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_changed_program_is_refused_and_a_check_without_its_database_is_not_clean() {
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    careless(&bench);
    let set = ["security={ lock = 'plan.lock', checks = ['advisories'], advisories = 'tmp' }", "phases.load=200ms"];
    audit(&bench, &set).expect(1).says(&["the lock file cannot be verified"]);
    bench.assize(&with_settings(&["audit", "plan.toml", "--write-lock"], &set)).expect(0).says(&["locked 3 files"]);
    audit(&bench, &set).expect(2).says(&["has no `.json` file"]);
    assert_eq!([&outcome(&bench, "lock")["status"], &outcome(&bench, "advisories")["status"]], ["passed", "not-run"]);
    bench.write("careless.py", "open('started', 'w')");
    audit(&bench, &set).expect(1).says(&["careless.py has changed", "nothing was started"]);
    assert!(!bench.path("started").exists());
}

#[test]
#[ignore = "needs clamscan: cargo xtask test"]
fn clamav_finds_a_file_of_its_database() {
    testkit::require!(&["clamscan", "python3"]);
    let bench = Bench::new();
    careless(&bench);
    let hex: String = "dies of a negative length".bytes().map(|byte| format!("{byte:02x}")).collect();
    bench.write("own.ndb", &format!("Harmless.Test:0:*:{hex}\n"));
    audit(&bench, &["security.signatures=own.ndb"])
        .expect(1)
        .says(&["careless.py: Harmless.Test", "nothing was started"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn redis_with_certificates_and_acls_has_no_findings() {
    testkit::require!(&["redis-server"]);
    let bench = Bench::exclusive();
    // On loopback the link between the nodes cannot be read.
    let set = [
        "testbed=loopback",
        "faults.at=[]",
        "phases.load=2s",
        "security.malformed.count=40",
        "security.skip=['plaintext', 'malware']",
    ];
    bench.assize(&with_settings(&["audit", "security/redis-hardened"], &set)).expect(0);
    for check in ["access", "missing-certificate", "foreign-certificate", "expired-certificate", "tls-required"] {
        assert_eq!(outcome(&bench, check)["status"], "passed", "{check}");
    }
}

#[test]
fn a_plain_run_stores_no_password_of_an_identity() {
    let bench = Bench::new();
    let identity = "security.access.identities.ops={ user = 'ops', password = 'not-for-reports' }";
    bench.write("plan.toml", &format!("extends = 'raft-kv'\n{identity}"));
    let set = ["testbed=simulated", "phases.load=1s", "faults.at=[]"];
    for (run, replacement) in
        [(&["run", "plan.toml"][..], "[redacted]"), (&["run", "raft-kv", "--set", identity], "{env.ASSIZE_PASSWORD}")]
    {
        bench.assize(&with_settings(run, &set)).expect(0);
        let stored = std::fs::read_to_string(bench.path("runs/latest/plan.toml")).expect("a plan");
        assert!(stored.contains(replacement) && !stored.contains("not-for-reports"), "{stored}");
    }
}
