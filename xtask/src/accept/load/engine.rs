//! Measures the load engine's processor time per request in an open loop, and tests that a
//! stalled server shows in the percentiles.
//!
//! nginx runs on one core and the load generator on another. Processor time is that of the whole
//! process, its start included.

use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;
use testkit::KillOnDrop;

use super::super::{Acceptance, assize, children_cpu_seconds};
use crate::{json_output, write};

const ADDRESS: &str = "127.0.0.1:18099";
/// The open-loop rates at which CPU time per request is measured. A program that only waits, sends
/// and reads needs 17 to 20 us at the lowest: it sleeps before each request, and its caches are
/// cold when it wakes.
const RATES: [u32; 3] = [5_000, 20_000, 80_000];
const MAX_MICROS: f64 = 25.0;
const PROCESSES: [&str; 2] = ["--processes", "64"];
/// The limit on CPU time per request with two threads, relative to one thread.
const MAX_RATIO_TO_ONE_THREAD: f64 = 1.15;
/// The number of measurements per generator. They alternate, so that noise affects all alike.
const PAIRS: u64 = 6;
/// The length of one measurement, in seconds.
const SECONDS: &str = "3";

pub fn run(acceptance: &mut Acceptance) -> Result<(), String> {
    if let Some(missing) = ["nginx", "taskset"].iter().find(|program| !testkit::on_path(program)) {
        return Err(format!("`{missing}` is missing: apt-get install nginx-light util-linux"));
    }
    let server = Nginx::start(&acceptance.folder("engine")?)?;
    let pairs = acceptance.runs.min(PAIRS);
    eprintln!("{:22} {:>9} {:>9} {:>9}", "us of CPU a request", "least", "median", "most");
    for rate in RATES {
        let rate = format!("{rate}/s");
        let costs = measure(pairs, &mut [&mut || assize_load(&[&["--rate", &rate], &PROCESSES[..]].concat())])?;
        let cost = show(&format!("open loop, {rate}"), &costs[0]);
        acceptance.expect(cost <= MAX_MICROS, || format!("a request costs {cost:.1} us at {rate}"));
    }
    let rate = ["--rate", "20k/s", "--threads"];
    let one = [&rate[..], &["1"]].concat();
    let two = [&rate[..], &["2"]].concat();
    let costs = measure(pairs, &mut [&mut || assize_load(&one), &mut || assize_load(&two)])?;
    let ratio = show("20 000/s, two threads", &costs[1]) / show("20 000/s, one thread", &costs[0]);
    acceptance
        .expect(ratio <= MAX_RATIO_TO_ONE_THREAD, || format!("a request of two threads costs {ratio:.2} times one's"));
    stall(acceptance, &server)
}

/// Runs the generators in turn, `rounds` times. Returns each one's CPU microseconds per request.
fn measure(rounds: u64, generators: &mut [&mut dyn FnMut() -> Result<f64, String>]) -> Result<Vec<Vec<f64>>, String> {
    let mut costs = vec![Vec::new(); generators.len()];
    for _ in 0..rounds {
        for (generator, costs) in generators.iter_mut().zip(&mut costs) {
            let before = children_cpu_seconds()?;
            let requests = generator()?;
            costs.push((children_cpu_seconds()? - before) * 1e6 / requests);
        }
    }
    Ok(costs)
}

/// Prints the minimum, median and maximum, and returns the median.
fn show(name: &str, costs: &[f64]) -> f64 {
    let mut costs = costs.to_vec();
    costs.sort_by(f64::total_cmp);
    let median = costs[costs.len() / 2];
    eprintln!("{name:22} {:>9.1} {median:>9.1} {:>9.1}", costs[0], costs[costs.len() - 1]);
    median
}

/// Runs `assize load`; returns the number of responses.
fn assize_load(options: &[&str]) -> Result<f64, String> {
    let length = format!("{SECONDS}s");
    let report = load(&[options, &["--for", &length]].concat())?;
    report["answered"].as_f64().filter(|answered| *answered > 0.0).ok_or("nothing was answered".into())
}

fn load(options: &[&str]) -> Result<Value, String> {
    let mut command = Command::new("taskset");
    command.args(["-c", "1"]).arg(assize().get_program());
    command.args(["load", &format!("http://{ADDRESS}/"), "--warmup", "0s", "--json"]).args(options);
    json_output(&mut command)
}

/// Sends 5000 requests a second for ten seconds, and pauses the server for about 200 ms. Requests
/// wait for the rest of the pause, so p99 = pause - 100 ms and p99.9 = pause - 10 ms.
fn stall(acceptance: &mut Acceptance, server: &Nginx) -> Result<(), String> {
    let (report, stalled) = std::thread::scope(|scope| {
        let load = scope.spawn(|| load(&["--rate", "5k/s", "--for", "10s"]));
        sleep(Duration::from_secs(5));
        server.signal("-STOP");
        let began = Instant::now();
        sleep(Duration::from_millis(200));
        server.signal("-CONT");
        let stalled = began.elapsed().as_secs_f64() * 1e3;
        load.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)).map(|report| (report, stalled))
    })?;
    let ms = |name: &str| report["latency_us"][name].as_f64().unwrap_or(f64::NAN) / 1e3;
    let (p50, p99, p999) = (ms("p50"), ms("p99"), ms("p99.9"));
    eprintln!("a stall of {stalled:.0} ms: p50 {p50:.3} ms, p99 {p99:.0} ms, p99.9 {p999:.0} ms");
    let holds = p50 < 0.15 && is_near(p99, stalled - 100.0) && is_near(p999, stalled - 10.0);
    acceptance.expect(holds, || format!("a stall of {stalled:.0} ms shows wrongly"));
    Ok(())
}

fn is_near(figure: f64, truth: f64) -> bool {
    (0.9..=1.15).contains(&(figure / truth))
}

/// One process that answers every request with 64 bytes; ended when dropped.
struct Nginx(KillOnDrop);

impl Nginx {
    fn start(folder: &Path) -> Result<Nginx, String> {
        let file = folder.join("nginx.conf");
        let body = "x".repeat(64);
        let text = format!(
            "daemon off; master_process off; pid {0}/pid; error_log {0}/error.log;
            events {{ worker_connections 4096; }}
            http {{
                access_log off; keepalive_requests 1000000000; client_body_temp_path {0}/body; proxy_temp_path {0}/proxy;
                fastcgi_temp_path {0}/fastcgi; uwsgi_temp_path {0}/uwsgi; scgi_temp_path {0}/scgi;
                server {{
                    listen {ADDRESS} backlog=4096;
                    location / {{ return 200 {body}; }}
                }}
            }}",
            folder.display()
        );
        write(&file, &text)?;
        let mut command = Command::new("taskset");
        command.args(["-c", "0", "nginx", "-p"]).arg(folder).arg("-c").arg(&file);
        KillOnDrop::listening(command, ADDRESS).map(Nginx)
    }

    fn signal(&self, signal: &str) {
        let _ = Command::new("kill").args([signal, &self.0.0.id().to_string()]).status();
    }
}
