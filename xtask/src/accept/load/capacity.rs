//! Tests that `assize capacity` brackets the limit of a server whose capacity is known.

use std::process::Stdio;
use std::time::Duration;

use super::super::{Acceptance, assize};
use crate::json_output;

/// What the server takes for a request, and so how many it can answer a second.
const SERVICE: Duration = Duration::from_micros(1_250);
const LIMIT: f64 = 800.0;
/// The widest bracket of a search that had a quiet machine.
const WIDTH: f64 = 1.1;

pub fn run(acceptance: &mut Acceptance) -> Result<(), String> {
    let store = testkit::http::slow_store(SERVICE);
    let folder = acceptance.folder("capacity")?;
    let plan = folder.join("limited.toml");
    std::fs::write(&plan, PLAN.replace("ADDRESS", &store.address.to_string())).map_err(|error| error.to_string())?;
    let (mut held, mut narrow) = (0, 0);
    eprintln!("{:>6} {:>10} {:>10} {:>6}   the limit is {LIMIT}/s", "search", "passed", "failed", "runs");
    for search in 1..=acceptance.runs {
        let mut command = assize();
        command.arg("capacity").arg(&plan).args(["--each", "1s", "--json", "--seed"]);
        command.arg((search * 100).to_string()).arg("--runs").arg(folder.join("runs"));
        let found = json_output(command.stderr(Stdio::inherit()))?;
        let (passed, failed) = (found["passed"].as_f64(), found["failed"].as_f64());
        let (low, high) = (passed.unwrap_or(0.0), failed.unwrap_or(f64::INFINITY));
        held += u64::from(low <= LIMIT && LIMIT <= high);
        narrow += u64::from(high <= low * WIDTH);
        let attempts = found["attempts"].as_array().map_or(0, Vec::len);
        eprintln!("{search:>6} {low:>10.0} {high:>10.0} {attempts:>6}");
    }
    let (runs, spare) = (acceptance.runs, acceptance.allowed_misses());
    eprintln!("the limit lies in {held} of {runs} brackets; {narrow} are at most 10 % wide");
    acceptance.expect(held + spare >= runs, || format!("the limit lies in {held} of {runs} brackets"));
    acceptance.expect(narrow * 2 >= runs, || format!("only {narrow} of {runs} brackets are at most 10 % wide"));
    Ok(())
}

/// The runs last a second each, so few operations are many already.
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
