//! `assize hashing`: compares consistent hashing and related schemes by balance, by the keys that
//! move when a node joins or leaves, and by look-up time.

use std::fmt::Write as _;
use std::path::PathBuf;
use std::time::Instant;

use balance::hashing::{
    Member, MemberGroup, PlantedBug, SCHEMES, Scheme, SchemeMetrics, Settings, find, median_and_worst, picture,
};
use base::units::{show_count, show_duration};
use base::{Seed, io_error};
use clap::Args;
use serde_json::{Value, json};
use terminal::exit::{CliResult, Exit, usage, write_file};

/// Options of `hashing`.
#[derive(Args, Debug, Clone)]
pub struct HashingOptions {
    /// Which schemes; without one, all
    #[arg(value_name = "SCHEME")]
    pub schemes: Vec<String>,
    /// How many nodes
    #[arg(long, value_name = "N", default_value_t = 10)]
    pub nodes: usize,
    /// A weight for each node, in place of `--nodes`: one of weight 2 gets twice as much
    #[arg(long, value_name = "N,N", value_delimiter = ',', conflicts_with = "nodes")]
    pub weights: Vec<u32>,
    /// How many keys
    #[arg(long, value_name = "N", default_value_t = 200_000)]
    pub keys: usize,
    /// Repeat it N times, with other random names of nodes, on which the balance of a ring depends
    #[arg(long, value_name = "N", default_value_t = 9)]
    pub times: u64,
    /// Points of a node on the ring (virtual nodes)
    #[arg(long, value_name = "N", default_value_t = 100)]
    pub points: u32,
    /// With bounded loads: how much of its share a node takes at most, in percent
    #[arg(long, value_name = "PERCENT", default_value_t = 125, value_parser = limit)]
    pub limit: u32,
    /// Slots of Maglev's table, at least
    #[arg(long, value_name = "N", default_value_t = 65_537)]
    pub slots: usize,
    /// How many bits of a hash count: with 32, as in many libraries, points collide
    #[arg(long, value_name = "N", default_value_t = 64)]
    pub bits: u32,
    /// Plant a bug
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// Draw who has which keys, and which move when a node joins, as SVG
    #[arg(long, value_name = "FILE")]
    pub draw: Option<PathBuf>,
    /// The seed of the names and keys
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Print one JSON array
    #[arg(long)]
    pub json: bool,
}

/// With `hashing --limit`: `125`, `125%` or `1.25`.
fn limit(text: &str) -> Result<u32, String> {
    let number = text.trim_end_matches('%').trim();
    let invalid = || format!("`{text}` is not a limit; write `125` for 125 % of its share");
    match (number.parse::<u32>(), number.parse::<f64>()) {
        (Ok(percent), _) => Ok(percent),
        (_, Ok(factor)) if (1.0..100.0).contains(&factor) && !text.ends_with('%') => {
            Ok((factor * 100.0).round() as u32)
        }
        _ => Err(invalid()),
    }
}

/// The results of one scheme: the median and the worst of the repetitions.
struct SchemeRow {
    scheme: &'static Scheme,
    median: SchemeMetrics,
    worst: SchemeMetrics,
    /// Time of one look-up, in seconds.
    lookup: f64,
}

/// Compares the schemes, and draws them if that is wanted.
pub fn command(options: &HashingOptions) -> CliResult {
    let (settings, schemes, weights) = read(options).map_err(usage)?;
    let groups: Vec<MemberGroup> = (0..options.times)
        .map(|round| MemberGroup::random(Seed(options.seed).nth(round), &weights, options.keys))
        .collect();
    let rows: Vec<SchemeRow> = schemes.iter().map(|scheme| row(scheme, &settings, &groups)).collect();
    if options.json {
        println!("{}", Value::from_iter(rows.iter().map(to_json)));
    } else {
        print!("{}", table(options, &weights, &rows));
    }
    if let Some(file) = &options.draw {
        let members: Vec<Member> = groups[0].members.clone();
        let drawn = picture::draw(&schemes, &settings, &members, groups[0].newcomer);
        write_file(file, drawn)?;
        if !options.json {
            println!("\npicture  {}", file.display());
        }
    }
    let disputed = rows.iter().filter(|row| !row.scheme.ordered && row.worst.disputed > 0.0);
    let broken: Vec<&str> = disputed.map(|row| row.scheme.name).collect();
    if broken.is_empty() {
        return Ok(Exit::Success);
    }
    eprintln!("invalid: with {}, the owner of a key depends on the order in which the nodes joined", broken.join(", "));
    Ok(Exit::Invalid)
}

/// Validates the options. Returns the settings, the schemes and the weight of each node.
fn read(options: &HashingOptions) -> Result<(Settings, Vec<&'static Scheme>, Vec<u32>), String> {
    let known = || SCHEMES.iter().map(|scheme| scheme.name).collect::<Vec<_>>().join(", ");
    let find = |name: &String| find(name).ok_or_else(|| format!("there is no scheme `{name}`; there are {}", known()));
    let schemes = match options.schemes.as_slice() {
        [] => SCHEMES.iter().collect(),
        names => names.iter().map(find).collect::<Result<_, _>>()?,
    };
    if let Some(file) = &options.draw {
        let ending = file.extension().and_then(|ending| ending.to_str()).unwrap_or_default().to_lowercase();
        if ["png", "jpg", "jpeg", "pdf", "gif"].contains(&ending.as_str()) {
            return Err(format!("the picture is SVG: `--draw {}`", file.with_extension("svg").display()));
        }
        io_error::has_folder(file)?;
    }
    let nodes = if options.weights.is_empty() { options.nodes } else { options.weights.len() };
    let ranges = [
        ("--nodes", nodes, 1, 10_000),
        ("--keys", options.keys, 1, 100_000_000),
        ("--times", options.times as usize, 1, 10_000),
        ("--points", options.points as usize, 1, 100_000),
        ("--bits", options.bits as usize, 1, 64),
        ("--limit", options.limit as usize, 100, 10_000),
        ("--slots", options.slots, 2, 100_000_000),
        ("--weights", options.weights.iter().copied().max().unwrap_or(1) as usize, 1, 1_000),
        ("--weights", options.weights.iter().copied().min().unwrap_or(1) as usize, 1, 1_000),
    ];
    for (name, value, min, max) in ranges {
        if !(min..=max).contains(&value) {
            return Err(format!(
                "`{name}` takes {min} to {}, not {}",
                show_count(max as u64),
                show_count(value as u64)
            ));
        }
    }
    let weights = if options.weights.is_empty() { vec![1; nodes] } else { options.weights.clone() };
    let bug = PlantedBug::parse(options.bug.as_deref().unwrap_or(""))?;
    let HashingOptions { points, limit, slots, bits, .. } = *options;
    Ok((Settings { points, limit, slots, bits, bug }, schemes, weights))
}

fn row(scheme: &'static Scheme, settings: &Settings, groups: &[MemberGroup]) -> SchemeRow {
    let (median, worst) = median_and_worst(scheme, settings, groups);
    SchemeRow { scheme, median, worst, lookup: time(scheme, settings, &groups[0]) }
}

/// The time of a look-up: the minimum of several passes over the keys, because noise only adds
/// time.
fn time(scheme: &Scheme, settings: &Settings, group: &MemberGroup) -> f64 {
    let placement = scheme.build(settings, &group.members);
    let keys = &group.keys[..group.keys.len().min(100_000)];
    let pass = |_| {
        let began = Instant::now();
        std::hint::black_box(placement.place(std::hint::black_box(keys)));
        began.elapsed().as_secs_f64() / keys.len() as f64
    };
    (0..7).map(pass).fold(f64::INFINITY, f64::min)
}

/// The width of the longest bar.
const BAR_WIDTH: f64 = 24.0;

fn table(options: &HashingOptions, weights: &[u32], rows: &[SchemeRow]) -> String {
    let mut text = format!(
        "{} nodes, {} keys; the median of {} repetitions, in brackets the worst.\n\n",
        weights.len(),
        show_count(options.keys as u64),
        options.times,
    );
    let _ = writeln!(
        text,
        "{:10}  {:>17}  {:>9}  {:>9}  {:>9}  {:>9}  {:>9}  {:>8}",
        "scheme", "fullest node has", "emptiest", "join", "leave", "needless", "look-up", "memory"
    );
    for SchemeRow { scheme, median, worst, lookup } in rows {
        let _ = writeln!(
            text,
            "{:10}  {:>17}  {:>9}  {:>9}  {:>9}  {:>9}  {:>9}  {:>8}",
            scheme.name,
            format!("{:.2} ({:.2})", median.fullest, worst.fullest),
            format!("{:.2}", median.emptiest),
            percent(median.joined),
            percent(median.left),
            percent(median.needless),
            show_duration(std::time::Duration::from_secs_f64(*lookup)),
            bytes(median.memory),
        );
    }
    let first = &rows[0].median;
    let _ = writeln!(
        text,
        "\njoin      keys that move when a node joins; its equal share would be {}\n\
         leave     keys that move when a node in the middle of the list leaves; its equal share was {}\n\
         needless  those that moved between nodes that stayed, join and leave together",
        percent(first.join_share),
        percent(first.leave_share),
    );
    text.push_str("\nkeys that move when a node joins\n");
    for SchemeRow { scheme, median, .. } in rows {
        let _ = writeln!(text, "{:10}  {:>7}  {}", scheme.name, percent(median.joined), bar(median.joined));
    }
    text.push_str("\nfullest node, times its share\n");
    let max_load = rows.iter().map(|row| row.median.fullest).fold(1.0, f64::max);
    for SchemeRow { scheme, median, .. } in rows {
        let _ = writeln!(text, "{:10}  {:>7.2}  {}", scheme.name, median.fullest, bar(median.fullest / max_load));
    }
    let ordered: Vec<&str> = rows.iter().filter(|row| row.scheme.ordered).map(|row| row.scheme.name).collect();
    if !ordered.is_empty() {
        let _ = writeln!(text, "\nEvery client must list the nodes in the same order: {}.", ordered.join(", "));
    }
    text
}

fn bar(share: f64) -> String {
    "█".repeat((share.clamp(0.0, 1.0) * BAR_WIDTH).round().max(1.0) as usize)
}

fn percent(share: f64) -> String {
    match share {
        0.0 => "0 %".into(),
        share if share < 0.001 => "< 0.1 %".into(),
        share => format!("{:.1} %", share * 100.0),
    }
}

fn bytes(count: usize) -> String {
    match count {
        0..1_000 => format!("{count} B"),
        1_000..1_000_000 => format!("{:.1} kB", count as f64 / 1e3),
        _ => format!("{:.1} MB", count as f64 / 1e6),
    }
}

fn to_json(row: &SchemeRow) -> Value {
    let metrics_json = |metrics: &SchemeMetrics| {
        json!({
            "fullest": metrics.fullest, "emptiest": metrics.emptiest, "joined": metrics.joined, "left": metrics.left,
            "needless": metrics.needless, "disputed": metrics.disputed,
        })
    };
    json!({
        "scheme": row.scheme.name,
        "middle": metrics_json(&row.median),
        "worst": metrics_json(&row.worst),
        "join_share": row.median.join_share,
        "leave_share": row.median.leave_share,
        "lookup_ns": row.lookup * 1e9,
        "memory_bytes": row.median.memory,
    })
}
