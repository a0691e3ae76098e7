//! `accept load-cpu`: CPU time per request beside wrk, h2load and k6, and our Raft beside etcd over
//! gRPC.
//!
//! The server runs on one core, and the two generators in turn on the other, each with 64
//! connections in a closed loop. Times are those of whole processes; only k6's start is subtracted.

use std::path::Path;
use std::process::{Command, Stdio};

use testkit::KillOnDrop;

use super::super::{Acceptance, assize, children_cpu_seconds, compare_with_raft};
use super::engine::{ADDRESS, HTTP2_ADDRESS, Nginx, measure};
use crate::{json_output, read_json, root, write};

const LENGTH: &str = "2s";
const ETCD_ADDRESS: &str = "127.0.0.1:18096";
const ETCD_PEER_URL: &str = "http://127.0.0.1:18097";
/// Reads a key without a round of consensus.
const RANGE: &str = r#"{"key": "a2V5", "serializable": true}"#;

/// Sends load, and returns the number of good responses.
type Generator<'a> = &'a mut dyn FnMut() -> Result<f64, String>;

/// Runs the comparisons, or those that are named (`accept load-cpu/http2`).
pub fn run(acceptance: &mut Acceptance) -> Result<(), String> {
    let programs = ["nginx", "wrk", "h2load", "etcd", "k6", "taskset"];
    if let Some(missing) = programs.iter().find(|program| !testkit::on_path(program)) {
        return Err(format!(
            "`{missing}` is missing: apt-get install nginx-light wrk nghttp2-client etcd-server; get k6"
        ));
    }
    let folder = acceptance.folder("files")?;
    let parts = std::mem::take(&mut acceptance.parts);
    let known = ["http1", "http2", "scenario", "grpc", "etcd"];
    if let Some(unknown) = parts.iter().find(|part| !known.contains(&part.as_str())) {
        return Err(format!("there is no part `{unknown}`; known: {}", known.join(", ")));
    }
    eprintln!("{:24} {:>7} {:>7} {:>7}  range of ratios", "us of CPU a request", "assize", "other", "ratio");
    for part in known.into_iter().filter(|name| parts.is_empty() || parts.iter().any(|part| part == name)) {
        let _nginx = ["http1", "http2", "scenario"].contains(&part).then(|| Nginx::start(&folder)).transpose()?;
        match part {
            "http1" => http1(acceptance),
            "http2" => http2(acceptance),
            "scenario" => scenario(acceptance, &folder),
            "grpc" => grpc(acceptance, &folder),
            _ => compare_with_raft(acceptance, "bench/etcd-grpc", 6, &["phases.warmup=1s", "phases.load=4s"]),
        }?;
    }
    Ok(())
}

fn http1(acceptance: &mut Acceptance) -> Result<(), String> {
    let url = format!("http://{ADDRESS}/");
    let wrk = &mut || number_before(pinned("wrk").args(["-t1", "-c64", "-d", LENGTH, &url]), "requests in");
    compare(acceptance, "HTTP/1.1, wrk", 1.0, &mut || assize_load(&[&url]), (wrk, 0.0))
}

fn http2(acceptance: &mut Acceptance) -> Result<(), String> {
    let url = format!("http://{HTTP2_ADDRESS}/");
    let h2load = &mut || number_before(pinned("h2load").args(["-t1", "-c64", "-D", LENGTH, &url]), "succeeded");
    compare(acceptance, "HTTP/2, h2load", 2.0, &mut || assize_load(&[&url, "--http2"]), (h2load, 0.0))
}

fn scenario(acceptance: &mut Acceptance, folder: &Path) -> Result<(), String> {
    let plan = folder.join("scenario.toml");
    write(&plan, &SCENARIO_PLAN.replace("ADDRESS", ADDRESS).replace("LENGTH", LENGTH))?;
    let ours = &mut || {
        output(pinned(assize().get_program()).args(["run", "--quiet", "--runs"]).arg(folder).arg(&plan))?;
        let results = read_json(&folder.join("latest/results.json"))?;
        results["operations"]["ok"].as_f64().filter(|ok| *ok > 0.0).ok_or("no step succeeded".into())
    };
    beside_k6(acceptance, "five steps, k6", folder, &SCENARIO_SCRIPT.replace("ADDRESS", ADDRESS), ours)
}

fn grpc(acceptance: &mut Acceptance, folder: &Path) -> Result<(), String> {
    let mut etcd = Command::new("taskset");
    let url = format!("http://{ETCD_ADDRESS}");
    etcd.args(["-c", "0", "etcd", "--listen-client-urls", &url, "--advertise-client-urls", &url]);
    etcd.args(["--listen-peer-urls", ETCD_PEER_URL, "--initial-advertise-peer-urls", ETCD_PEER_URL]);
    etcd.args(["--initial-cluster", &format!("default={ETCD_PEER_URL}"), "--data-dir"]).arg(folder.join("etcd"));
    etcd.stderr(Stdio::null());
    let _etcd = KillOnDrop::listening(etcd, ETCD_ADDRESS)?;
    let proto = root().join("crates/deployments/src/etcd/etcd.proto").display().to_string();
    std::fs::copy(&proto, folder.join("etcd.proto")).map_err(|error| error.to_string())?;
    let url = format!("grpc://{ETCD_ADDRESS}/etcdserverpb.KV/Range");
    let ours = &mut || assize_load(&[&url, "--proto", &proto, "--data", RANGE]);
    // etcd listens before it serves.
    ours()?;
    beside_k6(
        acceptance,
        "gRPC, k6",
        folder,
        &GRPC_SCRIPT.replace("ADDRESS", ETCD_ADDRESS).replace("RANGE", RANGE),
        ours,
    )
}

/// The script has one check for each request.
fn beside_k6(
    acceptance: &mut Acceptance,
    name: &str,
    folder: &Path,
    script: &str,
    ours: Generator,
) -> Result<(), String> {
    let file = folder.join("script.js");
    let summary = folder.join("summary.json");
    write(&file, script)?;
    let k6 = |amount: &[&str]| {
        let mut command = pinned("k6");
        command.args(["run", "--quiet", "--no-usage-report", "--address", "", "--vus", "64"]).args(amount);
        output(command.arg("--summary-export").arg(&summary).arg(&file))?;
        let passes = read_json(&summary)?["metrics"]["checks"]["passes"].as_f64();
        passes.filter(|passes| *passes > 0.0).ok_or("no check of k6 passed".to_string())
    };
    let before = children_cpu_seconds()?;
    k6(&["--iterations", "64"])?;
    let start = children_cpu_seconds()? - before;
    compare(acceptance, name, 0.2, ours, (&mut || k6(&["--duration", LENGTH]), start))
}

/// Compares CPU time per request and prints the medians. `start` is the other generator's start-up
/// cost in CPU-seconds, which is subtracted.
fn compare(
    acceptance: &mut Acceptance,
    name: &str,
    max_ratio: f64,
    ours: Generator,
    (other, start): (Generator, f64),
) -> Result<(), String> {
    let mut counts = Vec::new();
    let costs = measure(acceptance.runs, &mut [ours, &mut || other().inspect(|count| counts.push(*count))])?;
    let others: Vec<f64> = costs[1].iter().zip(counts).map(|(cost, count)| cost - start * 1e6 / count).collect();
    let ratios = costs[0].iter().zip(&others).map(|(ours, other)| ours / other).collect();
    let mut columns = [costs[0].clone(), others, ratios];
    columns.iter_mut().for_each(|column| column.sort_by(f64::total_cmp));
    let [ours, other, ratio] = columns.each_ref().map(|column| column[column.len() / 2]);
    let min = columns[2][0];
    let max = columns[2][columns[2].len() - 1];
    eprintln!("{name:24} {ours:>7.1} {other:>7.1} {ratio:>7.2}  {min:.2} to {max:.2}");
    acceptance.expect(ratio <= max_ratio, || format!("{name}: the ratio is {ratio:.2}, above {max_ratio}"));
    Ok(())
}

fn assize_load(arguments: &[&str]) -> Result<f64, String> {
    let mut command = pinned(assize().get_program());
    let report = json_output(command.args(["load", "--warmup", "0s", "--json", "--for", LENGTH]).args(arguments))?;
    let good = report["good_per_s"].as_f64().zip(report["seconds"].as_f64()).map(|(rate, seconds)| rate * seconds);
    good.filter(|good| *good > 0.0).ok_or("nothing was answered".into())
}

fn pinned(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new("taskset");
    command.args(["-c", "1"]).arg(program).stdin(Stdio::null());
    command
}

/// Runs a command and returns its output. Exit codes 0 to 2 are verdicts, not errors.
fn output(command: &mut Command) -> Result<String, String> {
    let output = command.output().map_err(|error| format!("{command:?}: {error}"))?;
    match output.status.code() {
        Some(0..=2) => Ok(String::from_utf8_lossy(&output.stdout).into()),
        _ => Err(format!("{command:?}: {}", String::from_utf8_lossy(&output.stderr))),
    }
}

/// The number that a command prints before these words.
fn number_before(command: &mut Command, words: &str) -> Result<f64, String> {
    let text = output(command)?;
    let number = text.split_once(words).and_then(|(before, _)| before.split_whitespace().next_back()?.parse().ok());
    number.filter(|number| *number > 0.0).ok_or(format!("{command:?} printed: {text}"))
}

const SCENARIO_PLAN: &str = r#"
name = "five-steps"
system = { endpoints = ["ADDRESS"], settle = "0s" }
load = { profile = "closed", processes = 64 }
phases = { warmup = "0s", load = "LENGTH" }
workload.kind = "scenario"

[[workload.scenario]]
name = "buy"
step = [
  { request = "GET /", check = { status = 200 } },
  { request = "POST /api/login", body = '{"user": "a"}', take = { session = "/session" } },
  { request = "GET /api/items", headers = ["X-Session: {session}"], take = { item = "/item" } },
  { request = "POST /api/cart/{item}", body = '{"count": 1}', check = { json = { "/item" = 7 } } },
  { request = "GET /done", check = { text = "xx" } },
]
"#;

const SCENARIO_SCRIPT: &str = r#"
import http from 'k6/http';
import { check } from 'k6';
const base = 'http://ADDRESS', json = { headers: { 'Content-Type': 'application/json' } };
export default function () {
  check(http.get(base + '/'), { home: (r) => r.status === 200 });
  const session = http.post(base + '/api/login', '{"user": "a"}', json).json('session');
  check(session, { login: (value) => value !== undefined });
  const item = http.get(base + '/api/items', { headers: { 'X-Session': session } }).json('item');
  check(item, { items: (value) => value !== undefined });
  check(http.post(base + '/api/cart/' + item, '{"count": 1}', json), { cart: (r) => r.json('item') === 7 });
  check(http.get(base + '/done'), { done: (r) => r.body.includes('xx') });
}
"#;

/// Like `assize load`, it does not decode the responses.
const GRPC_SCRIPT: &str = r#"
import grpc from 'k6/net/grpc';
import { check } from 'k6';
const client = new grpc.Client();
client.load([], 'etcd.proto');
export default function () {
  if (__ITER === 0) client.connect('ADDRESS', { plaintext: true });
  const response = client.invoke('etcdserverpb.KV/Range', RANGE, { discardResponseMessage: true });
  check(response, { ok: (r) => r.status === grpc.StatusOK });
}
"#;
