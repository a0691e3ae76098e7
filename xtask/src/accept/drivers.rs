//! Measures the processor time per operation of the native drivers beside that of `redis-benchmark`
//! and `pgbench`: the same server on loopback, the same number of connections, the same commands.
//!
//! Each client's time is that of its whole process while it sends. Ours records the history, and
//! checks it afterwards, which does not count.

use std::path::Path;
use std::process::Command;

use testkit::{PostgresServer, RedisServer, postgres_program};

use super::{Acceptance, FinishedRun, children_cpu_seconds};
use crate::write;

const MAX_RATIO: f64 = 1.25;
const SECONDS: &str = "4";
const KEYS: &str = "10000";

const REDIS_CONNECTIONS: &str = "50";
const REDIS_REQUESTS: u32 = 300_000;
const POSTGRES_CONNECTIONS: &str = "16";

/// The default statements of the driver, for `pgbench`.
const READ: &str = "select value from data where key = :key";
const WRITE: &str = "insert into data values (:key, :value) on conflict (key) do update set value = excluded.value";

pub fn run(acceptance: &mut Acceptance) -> Result<(), String> {
    if !testkit::on_path("redis-benchmark") || !testkit::on_path("pg_createcluster") {
        return Err("a program is missing: apt-get install redis-server redis-tools postgresql".into());
    }
    let folder = acceptance.folder("runs")?;
    eprintln!("{:20} {:>9} {:>9} {:>9}", "us of CPU an op", "theirs", "ours", "ratio");
    let redis = RedisServer::start(&[])?;
    let ours = || assize("resp", redis.port, REDIS_CONNECTIONS, &folder);
    compare(acceptance, "redis-benchmark", &|| redis_benchmark(redis.port), &ours)?;
    let postgres = PostgresServer::start(&[])?;
    postgres.query("create table data (key bigint primary key, value text)")?;
    let ours = || assize("postgres", postgres.port, POSTGRES_CONNECTIONS, &folder);
    compare(acceptance, "pgbench", &|| pgbench(postgres.port, &folder), &ours)
}

/// Measures microseconds per operation.
type Measure<'a> = &'a dyn Fn() -> Result<f64, String>;

/// Runs both in turn, so that they share the machine's noise. The median ratio counts.
fn compare(acceptance: &mut Acceptance, name: &str, theirs: Measure<'_>, ours: Measure<'_>) -> Result<(), String> {
    let mut ratios = Vec::new();
    for _ in 0..acceptance.runs {
        let theirs = theirs()?;
        let ours = ours()?;
        eprintln!("{name:20} {theirs:>9.1} {ours:>9.1} {:>9.2}", ours / theirs);
        ratios.push(ours / theirs);
    }
    ratios.sort_by(f64::total_cmp);
    let median = ratios.get(ratios.len() / 2).copied().unwrap_or(f64::NAN);
    acceptance.expect(median <= MAX_RATIO, || format!("an operation costs {median:.2} times that of {name}"));
    Ok(())
}

/// Our CPU microseconds per operation, for half reads and half writes of registers.
fn assize(driver: &str, port: u16, connections: &str, folder: &Path) -> Result<f64, String> {
    let plan = folder.join("plan.toml");
    let text = format!(
        "system = {{ endpoints = ['127.0.0.1:{port}'], settle = '0s' }}\nclient.kind = '{driver}'\n\
         workload = {{ kind = 'register', keys = {KEYS}, mix = {{ read = 0.5, write = 0.5 }} }}\n\
         load = {{ profile = 'closed', processes = {connections} }}\n\
         phases = {{ warmup = '0s', load = '{SECONDS}s' }}\ncheck.online = false\n"
    );
    write(&plan, &text)?;
    let finished = FinishedRun::from_plan(&plan.display().to_string(), 1, &[], &folder.to_path_buf())?;
    if finished.verdict() != "valid" {
        return Err(format!("the run of `{driver}` is {}: {}", finished.verdict(), finished.reason()));
    }
    let seconds = finished.results["resources"]["bench_cpu_seconds"].as_f64().ok_or("the run has no CPU time")?;
    Ok(seconds * 1e6 / finished.count("/operations/ok") as f64)
}

fn redis_benchmark(port: u16) -> Result<f64, String> {
    let port = port.to_string();
    let each = (REDIS_REQUESTS / 2).to_string();
    let mut command = Command::new("redis-benchmark");
    command.args(["-h", "127.0.0.1", "-p", &port, "-c", REDIS_CONNECTIONS, "-n", &each, "-r", KEYS]);
    let (seconds, _) = timed(command.args(["-d", "8", "-t", "set,get", "-q"]))?;
    Ok(seconds * 1e6 / f64::from(REDIS_REQUESTS))
}

fn pgbench(port: u16, folder: &Path) -> Result<f64, String> {
    let mut command = Command::new(postgres_program("pgbench"));
    command.args(["-h", "127.0.0.1", "-p", &port.to_string(), "-U", "postgres", "-n", "-M", "prepared"]);
    command.args(["-c", POSTGRES_CONNECTIONS, "-T", SECONDS]);
    for (name, statement) in [("read.sql", READ), ("write.sql", WRITE)] {
        let script = format!("\\set key random(1, {KEYS})\n\\set value random(1, 1000000)\n{statement};\n");
        write(&folder.join(name), &script)?;
        command.arg("-f").arg(folder.join(name));
    }
    let (seconds, text) = timed(command.arg("postgres"))?;
    let count = text.lines().find_map(|line| line.strip_prefix("number of transactions actually processed: "));
    let count: f64 = count.and_then(|count| count.parse().ok()).ok_or(format!("pgbench printed: {text}"))?;
    Ok(seconds * 1e6 / count)
}

/// The processor time of a command, and its output.
fn timed(command: &mut Command) -> Result<(f64, String), String> {
    let before = children_cpu_seconds()?;
    let output = command.output().map_err(|error| format!("{command:?}: {error}"))?;
    if !output.status.success() {
        return Err(format!("{command:?}: {}", String::from_utf8_lossy(&output.stderr)));
    }
    Ok((children_cpu_seconds()? - before, String::from_utf8_lossy(&output.stdout).into()))
}
