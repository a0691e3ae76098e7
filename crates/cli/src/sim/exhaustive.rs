//! `assize sim --exhaustive`: model-checks one small cluster of a reference protocol, and prints
//! the shortest counterexample if there is one.

use std::time::Instant;

use ::sim::exhaust::{Cluster, Disk, Invocations, Limits, Network, Order, Report, Scope, StopReason, search};
use base::NodeId;
use base::units::{show_count, show_duration};
use clap::{Args, ValueEnum};
use history::Request;
use proto::{Parameters, Target};
use terminal::exit::{CliResult, Exit, usage};

use super::SimOptions;
use crate::arguments::at_least_one;

/// Options of `sim --exhaustive`.
#[derive(Args, Debug, Clone)]
#[command(next_help_heading = "Exhaustive search")]
pub struct ExhaustiveOptions {
    /// Visit every state of one small cluster (model checking)
    #[arg(long)]
    pub exhaustive: bool,
    /// How many operations: writes and reads alternate, each on the next server
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub operations: usize,
    /// How many clients share them
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = at_least_one)]
    pub clients: usize,
    /// No server goes beyond this epoch (term, ballot, view)
    #[arg(long, value_name = "N")]
    pub terms: Option<u64>,
    /// How many timers may fire [default: any number]
    #[arg(long, value_name = "N")]
    pub timeouts: Option<u8>,
    /// How many crashes there may be
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub crashes: u8,
    /// With `--crashes`: what is written is durable at once, not at any later time
    #[arg(long)]
    pub safe_disk: bool,
    /// How many operations may be given up
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub abandons: u8,
    /// How messages travel
    #[arg(long, value_enum, default_value_t = NetworkKind::Unordered)]
    pub network: NetworkKind,
    /// How many messages may be in flight from one participant to another; more are lost
    #[arg(long, value_name = "N")]
    pub in_flight: Option<u8>,
    /// A client invokes its next operation as soon as the last completes, not at any later time
    #[arg(long)]
    pub at_once: bool,
    /// Go no further than so many steps
    #[arg(long, value_name = "N")]
    pub depth: Option<u32>,
    /// Visit at most so many states
    #[arg(long, value_name = "N", default_value_t = 20_000_000)]
    pub states: u64,
    /// Search depth-first: less memory, but a longer counterexample
    #[arg(long)]
    pub depth_first: bool,
}

/// How messages travel in an exhaustive search.
#[derive(ValueEnum, Debug, Clone, Copy, PartialEq, Eq)]
pub enum NetworkKind {
    /// In any order, or never
    Unordered,
    /// In any order, any number of times, or never
    Repeating,
    /// In the order of sending
    Ordered,
    /// In the order of sending, or never
    OrderedLossy,
}

/// Searches all states and prints the verdict.
pub fn command(options: &SimOptions) -> CliResult {
    let cluster = &cluster(options)?;
    let began = Instant::now();
    let report = search(cluster, &limits(options));
    if options.json {
        println!("{}", json(&report));
    } else {
        println!("{} · {}", statistics(&report), show_duration(began.elapsed()));
        cluster.unchecked().iter().for_each(|name| println!("  not checked: {name} (it cannot be copied along)"));
        print_verdict(&report);
    }
    Ok(match report.stopped {
        None => Exit::Success,
        Some(StopReason::Broken) => Exit::Invalid,
        Some(_) => Exit::Unknown,
    })
}

fn cluster(options: &SimOptions) -> CliResult<Cluster> {
    let info = super::find(options.protocol.as_deref().unwrap_or(super::DEFAULT_PROTOCOL))?;
    let mut parameters: Parameters = options.set.iter().cloned().collect();
    parameters.extend(options.bug.iter().map(|bug| ("bug".to_string(), bug.clone())));
    info.cluster(&parameters, scope(options)).map_err(usage)
}

fn scope(options: &SimOptions) -> Scope {
    let servers = options.nodes.first().copied().unwrap_or(2);
    let ExhaustiveOptions { operations, clients, terms, crashes, timeouts, abandons, in_flight, .. } =
        options.exhaustive;
    let mut operations_by_client = vec![Vec::new(); clients.clamp(1, operations.max(1))];
    for operation in 0..operations {
        // Writes and reads alternate and go to different servers, so that a read can miss a write.
        let request = if operation % 2 == 0 { Request::write(0, operation as u64 + 1) } else { Request::read(0) };
        let client = operation % operations_by_client.len();
        operations_by_client[client].push((request, Target::Only(NodeId((operation % servers.max(1)) as u16))));
    }
    let network = match options.exhaustive.network {
        NetworkKind::Unordered => Network::Unordered,
        NetworkKind::Repeating => Network::Repeating,
        NetworkKind::Ordered => Network::Ordered,
        NetworkKind::OrderedLossy => Network::OrderedLossy,
    };
    let has_unsynced_writes = crashes > 0 && !options.exhaustive.safe_disk;
    Scope {
        network,
        crashes,
        timeouts,
        abandons,
        in_flight,
        epoch: terms,
        disk: if has_unsynced_writes { Disk::Later } else { Disk::Immediate },
        invocations: if options.exhaustive.at_once { Invocations::AtOnce } else { Invocations::AnyTime },
        ..Scope::new(servers, operations_by_client)
    }
}

fn limits(options: &SimOptions) -> Limits {
    let ExhaustiveOptions { depth, states, depth_first, .. } = options.exhaustive;
    let order = if depth_first { Order::Depth } else { Order::Breadth };
    Limits { order, threads: options.threads(), depth, states, ..Limits::default() }
}

fn statistics(report: &Report) -> String {
    format!(
        "{} states ({} generated), {} steps deep · {} bytes each · chance of a hash collision: 1 in {:.0e}",
        show_count(report.unique),
        show_count(report.generated),
        report.depth,
        report.bytes / report.unique.max(1),
        1.0 / report.collision().max(f64::MIN_POSITIVE),
    )
}

fn print_verdict(report: &Report) {
    report.missed.iter().for_each(|name| println!("  never: {name}"));
    match (&report.counterexample, report.stopped) {
        (Some(found), _) => {
            println!("INVALID · {} in {} steps", found.broken, found.steps);
            found.lines.iter().for_each(|line| println!("  {line}"));
        }
        (None, None) => println!("VALID · every state within this scope was seen"),
        (None, Some(StopReason::Depth)) => {
            println!("UNKNOWN · no violation so far; there are states beyond `--depth`")
        }
        (None, Some(StopReason::States)) => {
            println!("UNKNOWN · no violation so far; there are more states than `--states`")
        }
        (None, Some(_)) => println!("UNKNOWN · no violation so far; memory is used up"),
    }
}

fn json(report: &Report) -> String {
    let found = report.counterexample.as_ref();
    serde_json::json!({
        "states": report.unique,
        "generated": report.generated,
        "depth": report.depth,
        "bytes": report.bytes,
        "collision": report.collision(),
        "stopped": report.stopped.map(|why| format!("{why:?}").to_lowercase()),
        "reached": report.reached,
        "missed": report.missed,
        "broken": found.map(|found| found.broken.property.clone()),
        "sentence": found.map(|found| found.broken.sentence.clone()),
        "story": found.map(|found| found.lines.clone()),
    })
    .to_string()
}
