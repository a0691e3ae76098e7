//! What `assize audit` needs for a pass and for a finding. Every node here is started by its test.

use serde_json::json;

use crate::audit::{audit, outcome, rules};
use crate::bench::{Bench, read_json};

const PLAN: &str = r#"
testbed = "loopback"
workload = { kind = "register", keys = 2 }
load.rate = "40/s"
phases = { warmup = "0s", load = "200ms", settle = "0s" }
security.checks = ["anonymous"]

[system]
kind = "command"
start = "python3 -S guarded.py {port} {vars.habits}"
env.TOKEN = "{secret.token}"
vars.habits = ""

[client]
get = { request = "GET /kv/{key}", missing = [404] }
put = { request = "PUT /kv/{key}", body = "value={value}" }
headers = ["Authorization: Bearer {secret.token}"]
timeout = "5s"
"#;

pub fn guarded() -> Bench {
    let bench = Bench::new();
    bench.write("guarded.py", include_str!("guarded.py"));
    // Runs of one name, seed and second would take each other's processes for their own.
    let name = bench.path("").file_name().expect("a name").display().to_string();
    bench.write("plan.toml", &format!("name = '{name}'{PLAN}"));
    bench
}

/// The status of a check, and the rules of the findings.
fn check(bench: &Bench, name: &str, set: &[&str]) -> String {
    let output = audit(bench, &[&[&*format!("security.checks=['{name}']")], set].concat());
    assert!(output.code <= 2, "{}", output.err);
    let status = outcome(bench, name)["status"].as_str().expect("a status").to_string();
    Vec::from_iter([status].into_iter().chain(rules(bench))).join(" ")
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn wrong_credentials_are_tried_wherever_the_plan_has_them() {
    testkit::require!(&["python3"]);
    let bench = guarded();
    let none = "client.headers=[]";
    let token = "0123456789abcdef0123456789abcdef";
    let places: [&[&str]; 5] = [
        &["client.headers=['Cookie: theme=dark; id={secret.token}']"],
        &[none, "client.get.request=GET /kv/{key}?t={secret.token}", "client.put.headers=['X-Who: {secret.token}']"],
        &[
            none,
            "client.get.request=GET /{secret.token}/kv/{key}",
            r#"client.put.body='{"value": {value}, "t": "{secret.token}"}'"#,
        ],
        &[
            none,
            &format!("system.env.TOKEN='{token}'"),
            &format!("client.get.request=GET /kv/{{key}}?api_key={token}"),
            &format!("client.put.body=token={token}&value={{value}}"),
        ],
        // `a:` and the token.
        &[
            &format!("system.env.TOKEN='{token}'"),
            "client.headers=['Authorization: Basic YTowMTIzNDU2Nzg5YWJjZGVmMDEyMzQ1Njc4OWFiY2RlZg==']",
        ],
    ];
    for place in places {
        assert_eq!(check(&bench, "anonymous", place), "passed", "{place:?}");
        let careless = [place, &["system.vars.habits=any-token"]].concat();
        assert_eq!(check(&bench, "anonymous", &careless), "failed wrong-credentials", "{place:?}");
    }
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn the_data_decides_and_not_the_status() {
    testkit::require!(&["python3"]);
    let bench = guarded();
    for (habit, expected) in [
        ("login-page", "passed"),
        ("empty-page", "passed"),
        ("hides", "passed"),
        ("writes-first", "failed anonymous-write"),
    ] {
        assert_eq!(check(&bench, "anonymous", &[&format!("system.vars.habits={habit}")]), expected, "{habit}");
    }
    // The server knows the identity only once that has its token.
    let access = "security.access.identities={ a = { user = 'a', password = 'not-for-reports', read = ['k'] } }";
    assert_eq!(check(&bench, "access", &[access, "system.vars.habits=login-page"]), "undecided");
    let stored = std::fs::read_to_string(bench.path("runs/latest/plan.toml")).expect("a plan");
    assert!(stored.contains("{env.ASSIZE_PASSWORD}") && !stored.contains("not-for-reports"), "{stored}");
    let set = [access, "system.vars.habits=login-page", "security.access.identities.a.password='{secret.token}'"];
    assert_eq!(check(&bench, "access", &set), "failed access-not-granted");
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_value_that_may_be_no_credential_passes_only_with_an_explicit_refusal() {
    testkit::require!(&["python3"]);
    let bench = guarded();
    let set = ["system.env.TOKEN=sesame", "client.headers=['X-Key: sesame']"];
    assert_eq!(check(&bench, "anonymous", &set), "passed");
    assert_eq!(check(&bench, "anonymous", &[set[0], set[1], "system.vars.habits=hides"]), "not-run");
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn redis_must_check_the_password_of_a_user_and_end_its_sessions() {
    testkit::require!(&["redis-server"]);
    let bench = guarded();
    let start = "system.start=redis-server --bind {ip} --port {port} --dir {dir} --save '' --user default off \
                 --user app on {vars.habits} '~*' +@all";
    let client = "client={ kind = 'resp', user = 'app', password = '{secret.token}', timeout = '5s' }";
    let set = [start, client, "system.vars.habits=\\>{secret.token}"];
    assert_eq!(check(&bench, "anonymous", &set), "passed");
    let open = [start, client, "system.vars.habits=nopass"];
    assert_eq!(check(&bench, "anonymous", &open), "failed wrong-credentials");
    let cli = "redis-cli -e -p {port} --user app --pass any acl setuser {user}";
    let access = format!(
        "security.access={{ identities.a.read = ['k'], every = '500ms', create = \"{cli} on '>{{password}}' +get +role\", \
         grant.read = \"{cli} '%R~{{keys}}*'\", revoke = '{cli} off' }}"
    );
    audit(&bench, &[&open[..], &[&access, "security.checks=['access']", "phases.load=2s"]].concat())
        .expect(1)
        .says(&["over an open connection"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_silent_server_passes_nothing() {
    testkit::require!(&["python3"]);
    let bench = guarded();
    let silent = "import socket, sys\nserver = socket.create_server(('127.0.0.1', int(sys.argv[1])))\n\
                  while True: server.accept()[0].close()";
    bench.write("guarded.py", silent);
    let set = [
        "security={ checks = ['sockets', 'logs', 'malformed'], malformed.count = 10 }",
        "phases.load=0s",
        "phases.final_reads=false",
        "recovery.required=false",
    ];
    audit(&bench, &set).expect(2).says(&["n1 has answered no request"]);
    for check in ["sockets", "logs", "malformed", "workload"] {
        assert_eq!(outcome(&bench, check)["status"], "undecided", "{check}");
    }
}

#[test]
fn misspelt_names_get_a_warning_with_their_line() {
    let bench = Bench::new();
    std::fs::create_dir(bench.path("osv")).expect("a folder");
    bench.write("osv/1.json", r#"{"id": "TEST-1"}"#);
    let security = "[security]\naccept = [\n'replay', 'TEST-1',\n'forgey',\n'TEST-2']\nports = ['client', 80, 'udp/53',\n'clinet']\n\
                    packages = [{ name = 'a', ecosystem = 'debian:12' }]\nadvisories = 'osv'\nlock = 'plan.lock'";
    bench.write("plan.toml", &format!("extends = 'raft-kv'\n{security}"));
    let output = bench.assize(&["audit", "plan.toml", "--write-lock"]).expect(0);
    assert_eq!(output.err.matches("warning").count(), 4, "{}", output.err);
    output.says(&[
        "plan.toml:5:",
        "`forgery`?",
        "plan.toml:6:",
        "plan.toml:8:",
        "`client`?",
        "plan.toml:9:",
        "`Debian`?",
    ]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn an_advisory_that_cannot_be_compared_is_not_run_until_it_is_accepted() {
    testkit::require!(&["python3"]);
    let bench = guarded();
    std::fs::create_dir(bench.path("osv")).expect("a folder");
    let advisory = |ecosystem: &str, name: &str, fixed: &str| {
        let ranges = json!([{"type": "ECOSYSTEM", "events": [{"introduced": "0"}, {"fixed": fixed}]}]);
        let affected = json!([{"package": {"ecosystem": ecosystem, "name": name}, "ranges": ranges}]);
        bench.write("osv/1.json", &json!({"id": "TEST-1", "affected": affected}).to_string());
    };
    advisory("Android", "store", "1");
    let set = ["security.advisories=osv", "security.packages=[{ name = 'store', version = '2' }]"];
    assert_eq!(check(&bench, "advisories", &set), "not-run");
    assert_eq!(check(&bench, "advisories", &[set[0], set[1], "security.accept=['TEST-1']"]), "passed");
    // Debian 12 has `/bin/sleep` in its package, and `/usr/bin/sleep` runs.
    if std::fs::read_to_string("/etc/os-release").is_ok_and(|release| release.contains("\nID=debian")) {
        advisory("Debian", "coreutils", "99");
        let start = "system.start=sleep 1000 & python3 -S guarded.py {port}";
        assert_eq!(check(&bench, "advisories", &[set[0], start]), "failed TEST-1");
    }
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_leak_is_minimized_from_a_fresh_node_and_an_exception_is_named() {
    testkit::require!(&["python3"]);
    let bench = guarded();
    let inputs = ["-1", "1", "-2", "2"].map(|length| {
        bench.write(length, &format!("PUT / HTTP/1.0\r\nContent-Length: {length}\r\n\r\n"));
        bench.path(length).display().to_string()
    });
    let run = |habit: &str, inputs: &[String]| {
        let malformed = format!("security.malformed={{ count = 0, memory = '10MiB', inputs = {inputs:?} }}");
        audit(&bench, &["security.checks=['malformed']", &malformed, &format!("system.vars.habits={habit}")]).expect(1)
    };
    run("leaks", &inputs).says(&["malformed-memory", "it takes 2 inputs"]);
    run("raises", &inputs[..1]).says(&["malformed-exception", "| KeyError: 'a negative length'"]);
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn an_expired_certificate_of_the_plan_must_be_expired_and_of_the_same_issuer() {
    testkit::require!(&["redis-server", "openssl"]);
    let bench = guarded();
    let authority = certificates::Authority::generate();
    for (name, issued) in
        [("valid", authority.issue(None, &["127.0.0.1".into()])), ("old", authority.issue_expired(None))]
    {
        bench.write(&format!("{name}.pem"), &format!("{}{}", issued.cert, issued.key));
    }
    let self_signed = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=other -keyout -";
    let other = std::process::Command::new("openssl").args(self_signed.split(' ')).output().expect("it runs");
    let other = String::from_utf8(other.stdout).expect("PEM");
    bench.write("other.pem", &other);
    bench.write("ca.pem", &(authority.pem() + &other[other.find("-----BEGIN CERT").expect("a certificate")..]));
    let start = "system.start=redis-server --bind {ip} --port 0 --tls-port {port} --save '' \
                 --tls-cert-file valid.pem --tls-key-file valid.pem --tls-ca-cert-file ca.pem";
    for (own, expired, code, text) in [
        ("valid", "valid", 2, "has not expired"),
        ("other", "old", 2, "has another issuer"),
        ("valid", "old", 0, "NO FINDINGS"),
    ] {
        let client = format!("client={{ kind = 'resp', ca = 'ca.pem', cert = '{own}.pem', timeout = '5s' }}");
        let expired = format!("security={{ checks = ['expired-certificate'], expired.cert = '{expired}.pem' }}");
        audit(&bench, &[start, &client, &expired]).says(&[text]).expect(code);
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn an_audit_that_starts_nothing_has_its_time() {
    let bench = guarded();
    audit(&bench, &["security.lock=missing.lock"]).expect(1);
    assert!(
        read_json(&bench.path("runs/latest/audit.json"))["started"].as_str().is_some_and(|it| it.starts_with("20"))
    );
}
