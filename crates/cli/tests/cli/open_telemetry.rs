//! `--otlp` and `--traceparent`.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serde_json::Value;
use testkit::http::{HttpRequest, Server, Then};

use crate::bench::{Bench, CommandOutput};
use crate::run_history::SIMULATED;

type Requests = Arc<Mutex<Vec<HttpRequest>>>;

/// Keeps its requests, and answers the third with status 500 if it is a `GET`.
fn recording_server() -> (Server, Requests) {
    let requests = Requests::default();
    let kept = Arc::clone(&requests);
    let server = Server::start(move |request| {
        let mut kept = kept.lock().unwrap();
        kept.push(request.clone());
        let status = if kept.len() == 3 && request.method == "GET" { 500 } else { 200 };
        (format!("HTTP/1.1 {status} X\r\nContent-Length: 0\r\n\r\n").into(), Then::Keep)
    });
    (server, requests)
}

fn with_collector(bench: &Bench, collector: std::net::SocketAddr, arguments: &[&str]) -> CommandOutput {
    let mut command = bench.command(arguments);
    command.arg("--otlp").env("OTEL_EXPORTER_OTLP_ENDPOINT", format!("http://{collector}/otlp"));
    CommandOutput::of(command.env("OTEL_EXPORTER_OTLP_HEADERS", "X-Team=a%20b").output().expect("it runs"))
}

/// The data points of a metric, over all requests.
fn points(requests: &Requests, name: &str, kind: &str) -> Vec<Value> {
    let mut points = Vec::new();
    for request in requests.lock().unwrap().iter() {
        assert_eq!((&*request.path, &*request.headers["x-team"]), ("/otlp/v1/metrics", "a b"));
        let body: Value = serde_json::from_str(&request.body).unwrap();
        let metrics = body["resourceMetrics"][0]["scopeMetrics"][0]["metrics"].as_array().unwrap();
        let metric = metrics.iter().find(|metric| metric["name"] == name);
        points.extend(metric.into_iter().flat_map(|metric| metric[kind]["dataPoints"].as_array().unwrap().clone()));
    }
    points
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_run_pushes_its_faults_and_its_last_figures_from_each_testbed() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    bench.write("plan.toml", SIMULATED);
    let kill = "--set=faults.at=[{ at = '300ms', lasts = '200ms', kind = 'kill', target = 'n2' }]";
    for testbed in ["loopback", "namespaces", "virtual"] {
        let (collector, requests) = recording_server();
        let testbed = format!("--set=testbed={testbed}");
        let output = with_collector(&bench, collector.address, &["run", "plan.toml", kill, &testbed]);
        assert!(output.code <= 2 && !output.err.contains("collector"), "{}{}", output.out, output.err);
        let fault =
            Vec::from_iter(points(&requests, "assize_fault_info", "gauge").iter().map(|it| it["asInt"].clone()));
        assert_eq!((&fault[0], fault.last().unwrap()), (&"1".into(), &"0".into()), "{testbed}");
        let latency = points(&requests, "assize_latency_seconds", "histogram").pop().unwrap();
        let number = |text: &Value| text.as_str().unwrap().parse::<u64>().unwrap();
        let in_buckets: u64 = latency["bucketCounts"].as_array().unwrap().iter().map(number).sum();
        assert!(in_buckets > 0 && in_buckets == number(&latency["count"]), "{latency}");
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_collector_that_hangs_or_is_down_does_not_affect_the_load() {
    let bench = Bench::new();
    let server = Server::start(|_| (b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n".into(), Then::Keep));
    let load = ["load", &format!("http://{}/", server.address), "--rate=100/s", "-n", "100", "--json"];
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap();
    let began = Instant::now();
    assert_eq!(with_collector(&bench, address, &load).expect(0).json()[0]["answered"], 100);
    assert!(began.elapsed() < Duration::from_secs(9), "it waits for two seconds at most, not for each request");
    drop(silent);
    let down = with_collector(&bench, address, &load).expect(0);
    assert_eq!(down.err.matches("metrics do not reach the collector").count(), 1, "{}", down.err);
}

#[test]
fn the_report_has_the_trace_ids_that_the_server_got() {
    let bench = Bench::new();
    let (server, requests) = recording_server();
    let url = format!("http://{}/", server.address);
    let output = bench.assize(&["load", &url, "-n", "20", "-c", "1", "--traceparent", "--objective=errors <= 1"]);
    let id = |request: &HttpRequest| request.headers["traceparent"].split('-').nth(1).unwrap().to_string();
    let ids = Vec::from_iter(requests.lock().unwrap().iter().map(id));
    assert_eq!(BTreeSet::from_iter(&ids).len(), 20);
    let output = output.expect(0).says(&[&format!("{} unexpected-answer", ids[2])]);
    assert_eq!(ids.iter().filter(|id| output.out.contains(&format!("{id} slow"))).count(), 5, "{}", output.out);
}
