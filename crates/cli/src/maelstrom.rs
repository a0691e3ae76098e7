//! `assize maelstrom test`: Maelstrom's options as a plan, and its run.

use std::fmt::Write as _;
use std::time::Duration;

use base::trouble;
use system::maelstrom::Dialect;

use crate::arguments::{MaelstromOptions, RunOptions};
use crate::exit::Exit;
use crate::run;

/// Writes the plan and runs it.
pub fn command(options: &MaelstromOptions) -> Exit {
    let text = match plan(options) {
        Ok(text) => text,
        Err(text) => {
            eprintln!("error: {text}");
            return Exit::Usage;
        }
    };
    if !options.nemesis.is_empty() && !text.contains("[[faults.at]]") {
        let (first, end) = (options.nemesis_interval, options.time_limit);
        eprintln!(
            "note: nothing goes wrong in this test: faults begin after {first} s, and it lasts {end} s; `--nemesis-interval {}` has one",
            (end / 4.0).max(0.1)
        );
    }
    if options.plan {
        print!("{text}");
        return Exit::Success;
    }
    // Hunts start other processes, and the run can be repeated by hand.
    let file = options.runs.join(format!("maelstrom-{}.toml", options.workload));
    let written = std::fs::create_dir_all(&options.runs).and_then(|()| std::fs::write(&file, &text));
    if let Err(error) = written {
        eprintln!("error: {}", trouble::at(&file, error));
        return Exit::Unavailable;
    }
    let seeds = options.seeds.filter(|seeds| *seeds != 1);
    let options = RunOptions {
        seed: options.seed,
        set: Vec::new(),
        times: seeds,
        until_invalid: seeds.is_some(),
        strict: false,
        quiet: options.quiet,
        json: false,
        runs: options.runs.clone(),
        keep: None,
    };
    let name = file.display().to_string();
    run::of_text(&name, &name, &text, &[], &options)
}

fn plan(options: &MaelstromOptions) -> Result<String, String> {
    let dialect = Dialect::NAMES.iter().find(|(name, _)| *name == options.workload).map(|(_, dialect)| *dialect);
    let dialect = dialect.ok_or_else(|| {
        let names: Vec<&str> = Dialect::NAMES.iter().map(|(name, _)| *name).collect();
        format!("there is no workload `{}`; choose one of {}", options.workload, names.join(", "))
    })?;
    let names = names(options);
    let numbers = [options.rate, options.time_limit, options.nemesis_interval, names.len() as f64];
    if numbers.iter().any(|number| !(*number > 0.0 && number.is_finite())) || !(0.0..=1e6).contains(&options.latency) {
        return Err("rate, time limit, interval and the number of nodes must be above 0".into());
    }
    let mut text = format!(
        "name = {}\ntestbed = \"{}\"\n\n[system]\nkind = \"maelstrom\"\nworkload = {}\nbin = {}\nargs = {}\nnames = {}\n",
        quoted(&options.workload),
        if is_real(options) { "loopback" } else { "virtual" },
        quoted(&options.workload),
        quoted(&options.bin),
        list(&options.arguments),
        list(&names),
    );
    let _ = writeln!(text, "latency = \"{}us\"", (options.latency * 1000.0).round());
    let _ =
        writeln!(text, "latency_dist = {}\ntopology = {}", quoted(&options.latency_dist), quoted(&options.topology));
    let _ =
        writeln!(text, "\n[client]\nprocesses = {}\ntimeout = \"5s\"", processes(&options.concurrency, names.len())?);
    let _ = writeln!(text, "\n[workload]\nkind = \"{}\"", dialect.workload());
    if dialect == Dialect::GCounter {
        text.push_str("least = 0\n");
    }
    // Few keys, or hardly anybody would meet.
    let keys = options.key_count.or((dialect == Dialect::LinKv).then_some(2));
    if let Some(keys) = keys {
        let _ = writeln!(text, "keys = {keys}");
    }
    if matches!(dialect, Dialect::TxnListAppend | Dialect::TxnRwRegister) {
        let (length, writes) = (options.max_txn_length.unwrap_or(4), options.max_writes_per_key.unwrap_or(16));
        let _ = writeln!(text, "length = {length}\nwrites_per_key = {writes}");
    }
    if dialect == Dialect::Kafka {
        text.push_str(CONSUMERS);
    }
    let _ = writeln!(text, "\n[load]\nprofile = \"poisson\"\nrate = \"{}/s\"", options.rate);
    let _ = writeln!(text, "\n[phases]\nwarmup = \"0s\"\nload = \"{}ms\"", milliseconds(options.time_limit));
    if is_real(options) {
        let _ = writeln!(text, "settle = \"{}ms\"", REAL_SETTLE.as_millis());
    }
    text.push_str(&faults(options)?);
    let share = match options.availability.as_deref() {
        None => None,
        Some("total") => Some(0.0),
        Some(share) => {
            let share = share.parse::<f64>().ok().filter(|share| (0.0..=1.0).contains(share));
            Some(1.0 - share.ok_or("availability is `total`, or a number from 0 to 1")?)
        }
    };
    if share.is_some() || options.consistency_models.is_some() {
        text.push_str("\n[objectives]\n");
    }
    if let Some(model) = &options.consistency_models {
        let _ = writeln!(text, "model = {}", quoted(model));
    }
    if let Some(share) = share {
        let _ = writeln!(text, "error_share = \"{}%\"", (share * 100.0 * 1e6).round() / 1e6);
    }
    Ok(text)
}

/// How long replicas have to agree when the load is over, by this machine's clock: nobody wants to
/// wait. In virtual time it is ten seconds.
const REAL_SETTLE: Duration = Duration::from_millis(300);

/// Consumers commit and begin anew more often than elsewhere, as Maelstrom's do.
const CONSUMERS: &str = "\n[workload.mix]\nsend = \"45%\"\npoll = \"40%\"\ncommit = \"11%\"\nassign = \"4%\"\n";

/// Maelstrom counts from 0 if it is told how many, and from 1 if not.
fn names(options: &MaelstromOptions) -> Vec<String> {
    match options.node_count {
        Some(count) => (0..count).map(|number| format!("n{number}")).collect(),
        None if options.nodes.is_empty() => (1..=5).map(|number| format!("n{number}")).collect(),
        None => options.nodes.iter().map(|name| name.trim().to_string()).collect(),
    }
}

fn is_real(options: &MaelstromOptions) -> bool {
    options.clock == "real"
}

/// A text as TOML has it: JSON's way is one of them.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn list(texts: &[String]) -> String {
    format!("[{}]", texts.iter().map(|text| quoted(text)).collect::<Vec<_>>().join(", "))
}

fn milliseconds(seconds: f64) -> u64 {
    (seconds * 1000.0).round().max(1.0) as u64
}

fn processes(text: &str, nodes: usize) -> Result<usize, String> {
    let (number, each) = text.strip_suffix('n').map_or((text, 1), |number| (number, nodes));
    let number: usize =
        number.parse().map_err(|_| format!("`{text}` is no concurrency; write it like `10` or `2n`"))?;
    Ok((number * each).max(1))
}

/// A fault, a calm, a fault, as long as there is time.
fn faults(options: &MaelstromOptions) -> Result<String, String> {
    let (interval, mut end) = (milliseconds(options.nemesis_interval), milliseconds(options.time_limit));
    if is_real(options) {
        // What was missed is made up for while the load still runs.
        end -= end / 5;
    }
    let mut text = String::new();
    for (place, at) in (interval..end).step_by(2 * interval as usize).enumerate() {
        let Some(kind) = options.nemesis.get(place % options.nemesis.len().max(1)).map(|kind| kind.trim()) else {
            break;
        };
        if !["partition", "kill", "pause"].contains(&kind) {
            return Err(format!("there is no nemesis `{kind}`; choose `partition`, `kill` or `pause`"));
        }
        let shape = if kind == "partition" && place.is_multiple_of(2) { "shape = \"halves\"\n" } else { "" };
        let lasts = interval.min(end - at);
        let _ = write!(
            text,
            "\n[[faults.at]]\nat = \"{at}ms\"\nlasts = \"{lasts}ms\"\nkind = \"{kind}\"\n{shape}target = \"random\"\n"
        );
    }
    Ok(text)
}
