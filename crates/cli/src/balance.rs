//! `assize balance`: simulates queues under each load-balancing rule, and compares the waiting
//! times with queueing theory.

use std::fmt::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use ::balance::{QueueResults, Queues, Rule, theory};
use base::Seed;
use base::draw::{Axis, Chart, Markup, html};
use base::units::parse_share;
use clap::Args;
use terminal::exit::{CliResult, Exit, usage, write_file};

use crate::arguments::rule;

/// More would take minutes.
const MAX_SERVERS: usize = 1000;

/// Options of `balance`.
#[derive(Args, Debug)]
pub struct BalanceOptions {
    /// How many servers
    #[arg(long, value_name = "N", default_value_t = 10)]
    pub servers: usize,
    /// How busy they are
    #[arg(long, value_name = "SHARE", default_value = "80%")]
    pub load: String,
    /// How many times slower than the others the first server is
    #[arg(long, value_name = "TIMES", default_value_t = 1)]
    pub slow: u32,
    /// Only this rule
    #[arg(long, value_name = "RULE", value_parser = rule)]
    pub rule: Option<Rule>,
    /// The seed of the simulated requests
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub seed: u64,
    /// Write a page with the queue of each server over time
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Print the results as one JSON object
    #[arg(long)]
    pub json: bool,
}

/// The results of one rule.
struct RuleRow {
    rule: Rule,
    results: QueueResults,
    /// Whether a server is overloaded, so that its queue grows without bound.
    is_overloaded: bool,
    /// The theoretical 99th percentile, in multiples of one request's service time.
    theory_p99: Option<f64>,
}

/// Simulates each rule and prints the comparison.
pub fn command(options: &BalanceOptions) -> CliResult {
    let queues = queues(options).map_err(usage)?;
    let chosen = Rule::NAMES.iter().map(|(_, rule)| *rule).filter(|rule| options.rule.is_none_or(|only| only == *rule));
    let servers = queues.work.len();
    let rows: Vec<RuleRow> = chosen
        .map(|rule| {
            let theory_p99 = if options.slow > 1 { None } else { theory::percentile(rule, servers, queues.load, 0.99) };
            let results = queues.run(rule);
            RuleRow { rule, is_overloaded: queues.is_overloaded(&results), results, theory_p99 }
        })
        .collect();
    let common_queue_p99 = (options.slow == 1).then(|| theory::common_queue(servers, queues.load, 0.99));
    if options.json {
        println!("{}", json(&rows, common_queue_p99))
    } else {
        print!("{}", table(options, &queues, &rows, common_queue_p99))
    }
    if let Some(file) = &options.html {
        write_file(file, page(options, &queues, &rows))?;
        if !options.json {
            println!("\nthe queues of each server: {}", file.display());
        }
    }
    Ok(Exit::Success)
}

fn queues(options: &BalanceOptions) -> Result<Queues, String> {
    let load = parse_share(&options.load).map_err(|error| match options.load.trim().parse::<f64>() {
        Ok(percent) if (1.0..100.0).contains(&percent) => format!("{error}; did you mean `{}%`?", options.load.trim()),
        _ => error.into(),
    })?;
    match load {
        0.0 => return Err("with a load of 0 there is nothing to compare; write it like `80%`".into()),
        1.0.. => {
            return Err(format!("with a load of {} the queues grow for ever; choose less than 100 %", options.load));
        }
        _ => {}
    }
    if !(1..=MAX_SERVERS).contains(&options.servers) {
        return Err(format!("`--servers` takes 1 to {MAX_SERVERS}, not {}", options.servers));
    }
    if !(1..=1000).contains(&options.slow) {
        return Err(format!("`--slow` takes 1 to 1000, not {}", options.slow));
    }
    if let Some(file) = &options.html {
        base::io_error::has_folder(file)?;
    }
    let mut queues = Queues { seed: Seed(options.seed), ..Queues::equal(options.servers, load) };
    queues.work[0] *= options.slow;
    Ok(queues)
}

/// Converts a time to multiples of one request's service time, which is a millisecond.
fn work_units(time: Duration) -> f64 {
    1e3 * time.as_secs_f64()
}

impl RuleRow {
    fn p99(&self) -> f64 {
        work_units(self.results.percentile(0.99))
    }
}

fn about(options: &BalanceOptions, queues: &Queues) -> String {
    let slow = if options.slow > 1 { format!(", the first {} times slower", options.slow) } else { String::new() };
    let servers = queues.work.len();
    format!("{servers} simulated servers{slow}, busy for {:.0} % of the time", 100.0 * queues.load)
}

fn table(options: &BalanceOptions, queues: &Queues, rows: &[RuleRow], common_queue_p99: Option<f64>) -> String {
    let mut text = format!(
        "{}. Times from arrival to answer, 1 = the work of a request:\n\n{:<14}{:>8}{:>8}{:>8}{:>12}{:>16}\n",
        about(options, queues),
        "rule",
        "mean",
        "p50",
        "p99",
        "p99 theory",
        "most requests"
    );
    for row in rows {
        let theory_p99 = row.theory_p99.map_or("-".into(), |theory_p99| format!("{theory_p99:.1}"));
        let p50 = work_units(row.results.percentile(0.5));
        let busiest = format!("{:.2} x", row.results.busiest());
        let name = row.rule.name();
        let _ = if row.is_overloaded {
            writeln!(text, "{name:<14}{:>24}{theory_p99:>12}{busiest:>16}", "a queue grows for ever")
        } else {
            writeln!(
                text,
                "{name:<14}{:>8.2}{p50:>8.2}{:>8.1}{theory_p99:>12}{busiest:>16}",
                row.results.mean_ms(),
                row.p99()
            )
        };
    }
    let footnote = "\nmost requests: what one server got, compared with an equal share.\n";
    if let Some(common_queue_p99) = common_queue_p99 {
        let _ = writeln!(text, "{:<14}{:>8}{:>8}{:>8}{common_queue_p99:>12.1}", "(one queue)", "", "", "");
        text.push_str("\n(one queue): the best that is possible, as if all servers took requests from one queue.");
    }
    text.push_str(footnote);
    text
}

fn json(rows: &[RuleRow], common_queue_p99: Option<f64>) -> serde_json::Value {
    let row = |row: &RuleRow| {
        serde_json::json!({
            "rule": row.rule.name(),
            "mean": row.results.mean_ms(),
            "p50": work_units(row.results.percentile(0.5)),
            "p99": row.p99(),
            "p99_theory": row.theory_p99,
            "busiest": row.results.busiest(),
            "grows": row.is_overloaded,
        })
    };
    serde_json::json!({ "rules": rows.iter().map(row).collect::<Vec<_>>(), "p99_common_queue": common_queue_p99 })
}

/// The height of a server's row in pixels, and the queue length that fills it.
const ROW_HEIGHT: f64 = 22.0;
const FULL_QUEUE: f64 = 15.0;
const MAX_ROWS: usize = 20;

fn page(options: &BalanceOptions, queues: &Queues, rows: &[RuleRow]) -> String {
    let legend = format!(
        "Each row is a server. Time runs to the right, in multiples of the work of one request. The height is the \
         length of the server's queue ({FULL_QUEUE} fill the row). All rules get the same requests."
    );
    let lead = html::paragraph("lead", &about(options, queues)) + html::paragraph("muted", &legend);
    let mut body = html::header("", "assize balance", &[], "How long the queues are", lead);
    for row in rows {
        let p50 = work_units(row.results.percentile(0.5));
        let p99 = row.p99();
        let summary = if row.is_overloaded {
            "A server gets more than it can do, and its queue grows for ever.".into()
        } else {
            format!("Half of the requests take {p50:.1} times their work, 1 % more than {p99:.0} times.")
        };
        let chart = queue_lengths(queues, &row.results).to_html("", &summary, Markup::default());
        body += html::section(row.rule.name(), row.rule.name(), chart);
    }
    html::page("Load balancing", "", body)
}

/// The queue length of each server over time. The first server has the top row.
fn queue_lengths(queues: &Queues, results: &QueueResults) -> Chart {
    let servers = queues.work.len().min(MAX_ROWS);
    let end = work_units(queues.watched);
    let base = |server: usize| (servers - 1 - server) as f64;
    let label = |axis: Axis, server| axis.with_tick(base(server), &(server + 1).to_string());
    let y = (0..servers).fold(Axis::linear(0.0, servers as f64), label);
    let x = Axis::linear(0.0, end).with_round_ticks(6, &|time| time.to_string());
    let mut chart = Chart::new(x, y, Some((1000.0, servers as f64 * ROW_HEIGHT)));
    let Some(&(start, _)) = results.course.first() else { return chart };
    for server in 0..servers {
        let unchanged = results.course.chunk_by(|(_, before), (_, after)| before[server] == after[server]);
        let changes: Vec<(f64, u32)> =
            unchanged.map(|run| (work_units(run[0].0.since(start)), run[0].1[server])).collect();
        let ends = changes.iter().skip(1).map(|change| change.0).chain([end]);
        let top = |length: u32| base(server) + 0.85 * (f64::from(length) / FULL_QUEUE).min(1.0);
        let bars: Vec<_> = changes.iter().zip(ends).map(|(&(from, length), to)| (from, to, top(length))).collect();
        chart.bars("solid", base(server), &bars);
    }
    chart
}
