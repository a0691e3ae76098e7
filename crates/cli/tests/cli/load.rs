//! Tests `assize load` against local HTTP and HTTPS servers, and `assize balance`.

use std::collections::HashSet;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rustix::process::{Pid, Signal};
use serde_json::Value;
use testkit::KillOnDrop;
use testkit::http::{Server, Then};

use crate::bench::Bench;

/// Answers `/slow` after 30 ms, `/broken` with status 500, and everything else at once.
fn server() -> Server {
    Server::start(|request| {
        if request.path == "/slow" {
            std::thread::sleep(Duration::from_millis(30));
        }
        let status = if request.path == "/broken" { "500 Broken" } else { "200 OK" };
        let body = if request.headers.get("x-greeting").is_some_and(|it| it == "hello") { "yes" } else { "no." };
        (format!("HTTP/1.1 {status}\r\nContent-Length: 3\r\n\r\n{body}").into(), Then::Keep)
    })
}

fn load(bench: &Bench, url: &str, more: &[&str]) -> (i32, Value) {
    let arguments = [&["load", url, "--for", "1s", "--warmup", "100ms", "--json"], more].concat();
    let ended = bench.assize(&arguments);
    let figures = serde_json::from_str(&ended.out).unwrap_or_else(|_| panic!("{}{}", ended.out, ended.err));
    (ended.code, figures)
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn a_url_is_loaded_at_a_rate_and_objectives_are_checked() {
    let bench = Bench::exclusive();
    let server = server();
    let url = format!("http://{}/slow", server.address);
    let (code, figures) =
        load(&bench, &url, &["--rate", "100/s", "--objective", "p50 < 25ms", "-H", "X-Greeting: hello"]);
    assert!(code == 1 || figures["untrusted"].is_string(), "{figures}");
    assert_eq!(figures["statuses"]["200"], 100, "{figures}");
    assert_eq!((&figures["objectives"][0]["met"], &figures["bytes"]), (&Value::Bool(false), &300.into()));
    assert!(figures["latency_us"]["p50"].as_f64().is_some_and(|micros| micros > 30_000.0), "{figures}");
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn an_interrupted_load_meets_no_objective() {
    let bench = Bench::new();
    let server = server();
    let url = format!("http://{}/", server.address);
    let arguments = ["load", &url, "--rate", "20/s", "--warmup", "0s", "--objective", "p50 < 5s", "--report", "a.html"];
    let mut load = KillOnDrop(bench.command(&arguments).stdout(Stdio::piped()).spawn().expect("it runs"));
    let mut lines = BufReader::new(load.0.stdout.take().expect("piped")).lines().map_while(Result::ok);
    lines.next().expect("a line of progress");
    rustix::process::kill_process(Pid::from_child(&load.0), Signal::INT).expect("our child");
    let summary = Vec::from_iter(lines).join("\n");
    assert!(summary.contains("unknown    p50 < 5s") && summary.contains("was interrupted"), "{summary}");
    assert_eq!(load.0.wait().expect("our child").code(), Some(130));
    let page = std::fs::read_to_string(bench.path("a.html")).expect("a report");
    assert!(page.contains("was interrupted") && !page.contains("Objectives met") && !page.contains("longest gap"));
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn errors_are_counted_by_their_status() {
    let bench = Bench::exclusive();
    let server = server();
    let (code, figures) = load(&bench, &format!("{}/broken", server.address), &["-c", "2", "-d", "text"]);
    assert_eq!((code, &figures["method"]), (1, &"POST".into()), "{figures}");
    assert!(figures["statuses"]["500"].as_u64() > Some(10) && figures["error_share"] == 1.0, "{figures}");
    bench.assize(&["load", "127.0.0.1:1"]).refuses(69, &["refused"]);
    bench.assize(&["load", "ftp://127.0.0.1/"]).refuses(64, &["neither"]);
}

const SECURE: &str = "
import http.server, ssl, sys
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = 'HTTP/1.1'
    kept = {'/': b'x' * 50000}
    def do_GET(self):
        body = self.kept.get(self.path)
        self.send_response(404 if body is None else 200)
        self.send_header('Content-Length', str(len(body or b'')))
        self.end_headers()
        self.wfile.write(body or b'')
    def do_PUT(self):
        self.kept[self.path] = self.rfile.read(int(self.headers['Content-Length']))
        self.send_response(204)
        self.end_headers()
    def log_message(self, *words): pass
server = http.server.ThreadingHTTPServer(('127.0.0.1', 0), Handler)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain('cert.pem', 'key.pem')
server.socket = context.wrap_socket(server.socket, server_side=True)
print(server.server_port, flush=True)
server.serve_forever()
";

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn https_needs_a_trusted_certificate() {
    testkit::require!(&["python3", "openssl"]);
    let bench = Bench::exclusive();
    let make = "req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem -days 2 -subj /CN=localhost";
    let made = Command::new("openssl").args(make.split(' ')).current_dir(bench.path(".")).output();
    assert!(made.is_ok_and(|made| made.status.success()));
    let mut command = Command::new("python3");
    let mut server = KillOnDrop(
        command.args(["-c", SECURE]).current_dir(bench.path(".")).stdout(Stdio::piped()).spawn().expect("it starts"),
    );
    let mut port = String::new();
    BufReader::new(server.0.stdout.take().expect("piped")).read_line(&mut port).expect("its port");
    let url = format!("https://localhost:{}/", port.trim());
    bench.assize(&["load", &url]).refuses(69, &["--ca FILE"]);
    for believed in [&["--ca", "cert.pem"][..], &["--insecure"]] {
        let (code, figures) = load(&bench, &url, &[&["-c", "2"], believed].concat());
        assert_eq!(code, 0, "{figures}");
        let answers = figures["statuses"]["200"].as_u64();
        let bytes = figures["bytes"].as_u64();
        assert!(answers > Some(5) && answers.map(|answers| answers * 50_000) == bytes, "{figures}");
    }
    let plan = STORE_OVER_TLS.replace("PORT", port.trim());
    std::fs::write(bench.path("store.toml"), &plan).expect("a plan");
    let valid = bench.assize(&["run", "store.toml", "--quiet"]);
    assert_eq!(valid.code, 0, "{}{}", valid.out, valid.err);
    bench
        .assize(&["run", "store.toml", "--quiet", "--set", "client.ca=other.pem"])
        .refuses(65, &["there is no file `other.pem`"]);
    std::fs::write(bench.path("store.toml"), plan.replace("ca = \"cert.pem\"", "")).expect("a plan");
    bench.assize(&["run", "store.toml", "--quiet"]).refuses(69, &["`client.ca`"]);
}

const STORE_OVER_TLS: &str = r#"
name = "over-tls"
[system]
endpoints = ["https://localhost:PORT"]
[client]
kind = "http"
ca = "cert.pem"
processes = 4
get = { request = "GET /kv/{key}", missing = [404] }
put = { request = "PUT /kv/{key}", body = "{value}" }
[workload]
kind = "register"
[load]
rate = "100/s"
[phases]
warmup = "0s"
load = "1s"
[objectives]
model = "linearizable"
"#;

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn several_servers_share_the_load() {
    let bench = Bench::exclusive();
    let servers = [server(), server()];
    let [one, other] = servers.each_ref().map(|server| server.address.to_string());
    let (code, figures) = load(
        &bench,
        &format!("http://{one}/"),
        &[&format!("http://{other}/broken"), "--rate", "200/s", "--balance", "round-robin"],
    );
    assert_eq!(
        (code, &figures["statuses"]["200"], &figures["statuses"]["500"]),
        (1, &100.into(), &100.into()),
        "{figures}"
    );
    let (_, figures) = load(&bench, &format!("{other}/broken"), &["--rate", "50/s", "--objective", "p50 < 1s"]);
    assert_eq!((&figures["objectives"][0]["met"], &figures["latency_us"]["p50"]), (&false.into(), &"never".into()));
    assert!(figures["service_us"]["p50"].is_number(), "{figures}");
    bench.assize(&["load", &one, &other, "--balance", "fair"]).refuses(64, &["two-choices"]);
}

#[test]
fn rules_of_balancing_are_compared_and_drawn() {
    let bench = Bench::new();
    let page = bench.path("queues.html");
    let ended = bench.assize(&["balance", "--servers", "4", "--json", "--html", &page.display().to_string()]);
    let found: Value = serde_json::from_str(&ended.out).expect("JSON");
    let p99 = |rule: &str| {
        let rules = found["rules"].as_array().expect("rules");
        rules.iter().find(|row| row["rule"] == rule).and_then(|row| row["p99"].as_f64()).expect("a figure")
    };
    assert!(p99("least-loaded") < p99("two-choices") && p99("two-choices") < p99("random"), "{found}");
    assert_eq!(std::fs::read_to_string(page).expect("a page").matches("<svg").count(), 7);
    bench.assize(&["balance", "--load", "100%"]).refuses(64, &["grow for ever"]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn errors_fail_a_load_unless_they_are_allowed_or_expected() {
    let server = server();
    let urls = ["/", "/broken"].map(|path| format!("http://{}{path}", server.address));
    let bench = Bench::new();
    let load =
        |options: &[&str]| bench.assize(&[&["load", &urls[0], &urls[1], "-n", "40", "-c", "2"], options].concat());
    load(&[]).expect(1).says(&["MISSED", "`--objective 'errors <= 50%'`", "`--expect-status 500`"]);
    load(&["--objective", "errors <= 50%"]).expect(0);
    load(&["--expect-status", "500", "--objective", "p99 < 5s"]).expect(0);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_fixed_rate_is_spread_over_the_connections() {
    let connections_used = |options: &[&str]| {
        // The server has a thread for each connection.
        let threads = Arc::new(Mutex::new(HashSet::new()));
        let seen = Arc::clone(&threads);
        let server = Server::start(move |_| {
            seen.lock().expect("no poison").insert(std::thread::current().id());
            ("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n".into(), Then::Keep)
        });
        let url = format!("http://{}/", server.address);
        Bench::new().assize(&[&["load", &url, "--rate", "100/s", "-n", "60"], options].concat()).expect(0);
        threads.lock().expect("no poison").len()
    };
    assert_eq!(connections_used(&["-c", "50"]), 50);
    assert!(connections_used(&[]) >= 32);
}
