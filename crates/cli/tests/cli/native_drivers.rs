//! Tests the RESP and PostgreSQL drivers on real servers that run already and hold other data.

use std::process::Command;

use testkit::{PostgresServer, RedisServer};

use crate::bench::{Bench, CommandOutput, with_settings};

const PASSWORD: &str = "a {weird} pass'word";
/// The exit code of a run that cannot start.
const UNAVAILABLE: i32 = 69;

/// Makes `cert.pem` and `key.pem`.
fn make_certificate(bench: &Bench) {
    let make =
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem -subj /CN=n1";
    let made = Command::new("openssl").args(make.split(' ')).current_dir(bench.path(".")).output();
    assert!(made.is_ok_and(|made| made.status.success()));
}

fn write_plan(bench: &Bench, kind: &str, port: u16) {
    let plan = format!(
        "system = {{ endpoints = ['127.0.0.1:{port}'], settle = '0s' }}\n\
         client = {{ kind = '{kind}', user = 'tester', password = {PASSWORD:?}, ca = 'cert.pem', timeout = '10s' }}\n\
         load = {{ profile = 'closed', processes = 2, think = '2ms' }}\nphases = {{ warmup = '0s', load = '600ms' }}\n"
    );
    bench.write("plan.toml", &plan);
}

fn run(bench: &Bench, set: &[&str]) -> CommandOutput {
    let output = bench.assize(&with_settings(&["run", "plan.toml", "--quiet"], set));
    let stored = std::fs::read_to_string(bench.path("runs/latest/plan.toml")).expect("a stored plan");
    assert!(![&stored, &output.out, &output.err].iter().any(|text| text.contains("weird")), "the password shows");
    output
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn redis_serves_every_data_type_and_keeps_other_keys() {
    testkit::require!(&["redis-server", "redis-cli", "openssl"]);
    let bench = Bench::exclusive();
    make_certificate(&bench);
    let [cert, key] = ["cert.pem", "key.pem"].map(|name| bench.path(name).display().to_string());
    let tls = ["--port", "0", "--tls-port", "{port}", "--tls-auth-clients", "no"];
    let files = ["--tls-cert-file", &cert, "--tls-key-file", &key];
    let server = RedisServer::start(&[&tls[..], &files].concat()).expect("Redis starts");
    let redis = |words: &[&str]| {
        let mut command = Command::new("redis-cli");
        command.args(["--tls", "--insecure", "-h", "127.0.0.1", "-p", &server.port.to_string()]).args(words);
        CommandOutput::of(command.output().expect("it runs")).expect(0).out
    };
    redis(&["ACL", "SETUSER", "tester", "on", &format!(">{PASSWORD}"), "~*", "+@all"]);
    redis(&["MSET", "0", "theirs", "1", "theirs"]);
    write_plan(&bench, "resp", server.port);

    for workload in
        ["cas-register", "set", "pn-counter", "total-queue", "unique-ids", "bank", "list-append", "rw-register"]
    {
        run(&bench, &[&format!("workload.kind={workload}"), "phases.load=300ms"]).expect(0);
    }
    run(&bench, &["client.password=wrong"]).refuses(UNAVAILABLE, &["WRONGPASS", "check `client.user`"]);

    assert_eq!(redis(&["MGET", "0", "1"]), "theirs\ntheirs\n");
    let keys = redis(&["KEYS", "*"]);
    assert_eq!(keys.lines().filter(|key| !key.contains("-unnamed-")).count(), 2, "{keys}");
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn postgres_serves_every_data_type_and_keeps_other_tables() {
    testkit::require!(&["pg_createcluster", "openssl"]);
    let bench = Bench::exclusive();
    make_certificate(&bench);
    let [cert, key] = ["cert.pem", "key.pem"].map(|name| std::fs::read_to_string(bench.path(name)).expect(name));
    let methods = "hostssl all tester 127.0.0.1/32 md5\nhostssl all plain 127.0.0.1/32 password\n\
        hostssl all scram 127.0.0.1/32 scram-sha-256\n";
    let settings = "ssl = on\ndeadlock_timeout = 10ms\n";
    let files = [("server.crt", &*cert), ("server.key", &key), ("postgresql.conf", settings), ("pg_hba.conf", methods)];
    let server = PostgresServer::start(&files).expect("PostgreSQL starts");
    let query = |sql: &str| server.query(sql).unwrap_or_else(|error| panic!("{error}"));
    let role = |name: &str| format!("create role {name} superuser login password $${PASSWORD}$$;");
    query(&format!("{}{} set password_encryption = md5; {}", role("scram"), role("plain"), role("tester")));
    query("create table data as select 0 as key, 'theirs' as value");
    write_plan(&bench, "postgres", server.port);
    let run =
        |set: &[&str]| run(&bench, &[&["client.database=postgres", "client.isolation=serializable"], set].concat());

    for workload in ["cas-register", "set", "pn-counter", "bank"] {
        run(&[&format!("workload.kind={workload}")]).expect(0);
    }
    run(&["workload.kind=list-append", "objectives.model=serializable", "client.prepare=false"]).expect(0);
    run(&["workload.kind=rw-register", "objectives.model=serializable", "client.user=plain"]).expect(0);
    run(&["client.user=scram", "phases.load=2s"]).expect(0);
    run(&["client.password=wrong"]).refuses(UNAVAILABLE, &["authentication failed", "check `client.user`"]);
    run(&["client.sql.read=select valeu from {table}"]).refuses(UNAVAILABLE, &["column \"valeu\" does not exist"]);

    assert_eq!(query("select * from data"), "0|theirs");
    let others = "select tablename from pg_tables where schemaname = 'public' and tablename not like '%-unnamed-%'";
    assert_eq!(query(others), "data");
}

/// Answers every message with a refused login, in the protocol of its third argument.
const REFUSING_SERVER: &str = r#"
import socketserver, sys
FIELDS = b"SFATAL\0C28P01\0Mwho are you\0\0"
REPLIES = {"resp": b"-WRONGPASS who are you\r\n", "postgres": b"E" + (len(FIELDS) + 4).to_bytes(4, "big") + FIELDS}
class Handler(socketserver.BaseRequestHandler):
    def handle(self):
        while self.request.recv(4096):
            self.request.sendall(REPLIES[sys.argv[3]])
socketserver.ThreadingTCPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
"#;

#[test]
fn a_refused_login_is_quoted() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    bench.write("server.py", REFUSING_SERVER);
    for kind in ["resp", "postgres"] {
        let plan = format!(
            "testbed = 'virtual'\nload.rate = '5/s'\n\
             system = {{ kind = 'command', nodes = 1, start = 'python3 server.py {{ip}} {{port}} {kind}' }}\n\
             client = {{ kind = '{kind}', user = 'tester', password = {PASSWORD:?} }}\n"
        );
        bench.write("plan.toml", &plan);
        run(&bench, &[]).refuses(UNAVAILABLE, &["who are you"]);
    }
}
