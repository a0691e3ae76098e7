//! Tests that `assize capacity` brackets the limit of a server whose capacity is known.

use std::process::Stdio;
use std::time::Duration;

use super::super::{Acceptance, assize};
use crate::json_output;

/// The server's service time per request, and the resulting capacity per second.
const SERVICE: Duration = Duration::from_micros(1_250);
const LIMIT: f64 = 800.0;
/// The largest ratio of upper to lower bound that is expected on an idle machine.
const WIDTH: f64 = 1.1;

pub fn run(acceptance: &mut Acceptance) -> Result<(), String> {
    let store = testkit::http::slow_store(SERVICE);
    let folder = acceptance.folder("capacity")?;
    let plan = folder.join("limited.toml");
    std::fs::write(&plan, PLAN.replace("ADDRESS", &store.address.to_string())).map_err(|error| error.to_string())?;
    let mut bracketed = 0;
    let mut narrow = 0;
    eprintln!("{:>6} {:>10} {:>10} {:>6}   the limit is {LIMIT}/s", "search", "passed", "failed", "runs");
    for search in 1..=acceptance.runs {
        let mut command = assize();
        command.arg("capacity").arg(&plan).args(["--each", "1s", "--json", "--seed"]);
        command.arg((search * 100).to_string()).arg("--runs").arg(folder.join("runs"));
        let report = json_output(command.stderr(Stdio::inherit()))?;
        let passed = report["passed"].as_f64();
        let failed = report["failed"].as_f64();
        let low = passed.unwrap_or(0.0);
        let high = failed.unwrap_or(f64::INFINITY);
        bracketed += u64::from(low <= LIMIT && LIMIT <= high);
        narrow += u64::from(high <= low * WIDTH);
        let attempts = report["attempts"].as_array().map_or(0, Vec::len);
        eprintln!("{search:>6} {low:>10.0} {high:>10.0} {attempts:>6}");
    }
    let runs = acceptance.runs;
    let allowed_misses = acceptance.allowed_misses();
    eprintln!("the limit lies in {bracketed} of {runs} brackets; {narrow} are at most 10 % wide");
    acceptance
        .expect(bracketed + allowed_misses >= runs, || format!("the limit lies in {bracketed} of {runs} brackets"));
    acceptance.expect(narrow * 2 >= runs, || format!("only {narrow} of {runs} brackets are at most 10 % wide"));
    Ok(())
}

/// The plan to search with. Each run lasts one second.
const PLAN: &str = r#"
name = "limited"
[system]
endpoints = ["ADDRESS"]
[client]
kind = "http"
processes = 100
get = { request = "GET /{key}", missing = [404] }
put = { request = "PUT /{key}", body = "{value}" }
[workload]
kind = "register"
keys = 16
[load]
rate = "300/s"
[phases]
warmup = "200ms"
settle = "0s"
load = "1s"
"#;
