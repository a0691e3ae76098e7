//! `assize sim gossip --spread`: measures how fast a rumour spreads, how soon SWIM detects a failed
//! member and how often it suspects a live one. Prints tables, and writes them with a picture as an
//! HTML page.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use base::draw::{Markup, html};
use base::units::show_count;
use epidemic::{Detection, Epidemic, FalsePositives, SPREAD_MODES, expected};
use terminal::exit::{CliResult, Exit, usage, write_file};

use super::SimOptions;

use super::find;

mod picture;

/// The cluster sizes without `--nodes`.
const DEFAULT_SIZES: [usize; 3] = [10, 100, 1000];
/// The number of rumours to average over, and the number of members to kill.
const RUMOURS: u64 = 5;
const DEAD: usize = 20;
/// False positives are counted in a cluster of at most this size, over `PERIODS` protocol periods.
const MAX_FALSE_POSITIVE_MEMBERS: usize = 100;
const PERIODS: u32 = 3000;

/// Measures, prints and draws.
pub fn command(options: &SimOptions) -> CliResult {
    let info = find(options.protocol.as_deref().unwrap_or("gossip"))?;
    if info.name != "gossip" {
        return Err(usage(format!(
            "`--spread` is about rumours, which `{}` has not: assize sim gossip --spread",
            info.name
        )));
    }
    let mut sizes = if options.nodes.is_empty() { DEFAULT_SIZES.to_vec() } else { options.nodes.clone() };
    sizes.sort_unstable();
    let largest = sizes.last().copied().unwrap_or(DEFAULT_SIZES[2]);
    if let Some(size) = sizes.iter().find(|members| !(2..=20_000).contains(*members)) {
        return Err(usage(format!("`--nodes {size}`: rumours can be measured among 2 to 20 000 members")));
    }
    let progress = ProgressLine(std::io::stderr().is_terminal());
    let tables = [
        rumours(&sizes, options.seed, progress),
        failure_detection(&sizes, options.seed, progress),
        false_positives(largest.min(MAX_FALSE_POSITIVE_MEMBERS), options.seed, progress),
    ];
    let tables = tables.into_iter().collect::<Result<Vec<_>, _>>().map_err(usage)?;
    let epidemics =
        SPREAD_MODES.map(|(name, mode)| Epidemic::run(largest, mode, 0.0, options.seed).map(|it| (name, mode, it)));
    let epidemics = epidemics.into_iter().collect::<Result<Vec<_>, _>>().map_err(usage)?;
    let page = write(options, &picture::draw(&epidemics), &tables)?;
    println!("drawn in {}", page.display());
    Ok(Exit::Success)
}

/// A progress line, which is shown only on a terminal.
#[derive(Clone, Copy)]
struct ProgressLine(bool);

impl ProgressLine {
    fn show(self, text: &str) {
        if self.0 {
            eprint!("\r\x1b[K{text}");
        }
    }
}

/// A table with a title. Each row is printed at once, because the largest sizes take minutes.
struct ResultTable {
    title: String,
    columns: Vec<String>,
    rows: Vec<Vec<String>>,
    progress: ProgressLine,
}

impl ResultTable {
    /// Prints the header. Each column is as wide as its name, including padding.
    fn begin(title: &str, columns: &[&str], progress: ProgressLine) -> ResultTable {
        let columns: Vec<String> = columns.iter().map(ToString::to_string).collect();
        println!("{title}\n  {}", columns.join("  "));
        ResultTable { title: title.into(), columns, rows: Vec::new(), progress }
    }

    fn add(&mut self, row: Vec<String>) {
        self.progress.show("");
        let cells = row.iter().zip(&self.columns).map(|(cell, name)| format!("{cell:>width$}", width = name.len()));
        println!("  {}", cells.collect::<Vec<_>>().join("  "));
        self.rows.push(row);
    }

    fn end(self) -> ResultTable {
        self.progress.show("");
        println!();
        self
    }

    fn html(&self) -> Markup {
        let columns: Vec<&str> = self.columns.iter().map(|name| name.trim()).collect();
        let rows = self.rows.iter().map(|row| html::number_row(&row[0], &row[1..])).collect();
        html::paragraph("caption", &self.title) + html::table("numbers", &columns, rows)
    }
}

fn mean(all: impl Iterator<Item = f64> + Clone) -> f64 {
    all.clone().sum::<f64>() / all.count().max(1) as f64
}

fn rumours(sizes: &[usize], seed: u64, progress: ProgressLine) -> Result<ResultTable, String> {
    let title =
        "Rounds until everybody knows, each member turning to one other in a round; beside them what theory expects";
    let mut table =
        ResultTable::begin(title, &["members", "      way", "rounds", "expected", "messages a member"], progress);
    for &members in sizes {
        for (name, mode) in SPREAD_MODES {
            let run = |number| {
                progress.show(&format!(
                    "{} members, {name}, rumour {} of {RUMOURS}",
                    show_count(members as u64),
                    number + 1
                ));
                Epidemic::run(members, mode, 0.0, seed + number)
            };
            let runs = (0..RUMOURS).map(run).collect::<Result<Vec<_>, _>>()?;
            let rounds: Option<Vec<u32>> = runs.iter().map(Epidemic::rounds).collect();
            let rounds =
                rounds.map_or("never".into(), |all| format!("{:.1}", mean(all.iter().map(|it| f64::from(*it)))));
            let messages = mean(runs.iter().map(|run| run.messages as f64 / members as f64));
            let expected = expected(members, mode).len() - 1;
            let row = [show_count(members as u64), name.into(), rounds, expected.to_string(), format!("{messages:.1}")];
            table.add(row.to_vec());
        }
    }
    Ok(table.end())
}

fn failure_detection(sizes: &[usize], seed: u64, progress: ProgressLine) -> Result<ResultTable, String> {
    let title = "Periods from a death until a first member suspects it, and until all hold it for dead; what a member sends in a period while nothing happens, and until then.\n\
        SWIM's analysis gives 1.58 periods for the first and 2 messages, whatever the size; its authors measured 2.0 messages of 15 to 135 bytes";
    let columns = ["members", "suspected", "known to all", "messages", "bytes", "messages then", "bytes then"];
    let mut table = ResultTable::begin(title, &columns, progress);
    for &members in sizes.iter().filter(|members| **members >= 3) {
        let dead = DEAD.min(members / 5).max(1);
        progress.show(&format!("{} members begin", show_count(members as u64)));
        let detection = Detection::among(Detection::members(members, seed)?, dead, |periods, known| {
            progress.show(&format!("{periods} periods after {dead} deaths everybody knows of {known}"));
        })?;
        let [suspected, known] = [&detection.suspected, &detection.known]
            .map(|all| if all.is_empty() { "never".into() } else { format!("{:.2}", mean(all.iter().copied())) });
        let sent = [(detection.load, detection.bytes), detection.busy];
        let sent = sent.map(|(messages, bytes)| [format!("{messages:.2}"), show_count(bytes.round() as u64)]);
        table.add(
            [show_count(members as u64), suspected, known].into_iter().chain(sent.into_iter().flatten()).collect(),
        );
    }
    Ok(table.end())
}

fn false_positives(members: usize, seed: u64, progress: ProgressLine) -> Result<ResultTable, String> {
    let title =
        format!("Live members that were declared dead, among {members} in {} periods", show_count(PERIODS.into()));
    let columns = ["                   condition", "Lifeguard", "accused", "held for dead"];
    let mut table = ResultTable::begin(&title, &columns, progress);
    let late = members.div_ceil(10);
    let slow = format!("{late} of {members} hear all 3 s late");
    let conditions = [("5 % of messages lost", 0.05, 0), ("20 % lost", 0.2, 0), (&slow, 0.0, late)];
    for (name, loss, slow) in conditions {
        for lifeguard in [false, true] {
            progress.show(name);
            let (accused, declared_dead) = FalsePositives { loss, slow, lifeguard }.count(members, PERIODS, seed)?;
            let lifeguard_label = if lifeguard { "with" } else { "without" };
            table.add(vec![
                name.into(),
                lifeguard_label.into(),
                show_count(accused as u64),
                show_count(declared_dead as u64),
            ]);
        }
    }
    Ok(table.end())
}

/// Writes the page, and the picture alone beside it.
fn write(options: &SimOptions, picture: &str, tables: &[ResultTable]) -> CliResult<PathBuf> {
    let page = match &options.save {
        Some(file) => file.with_extension("html"),
        None => {
            let folder = Path::new("runs").join(format!("sim-gossip-spread-{}", options.seed));
            super::create_output_folder(&folder)?;
            folder.join("report.html")
        }
    };
    write_file(&page.with_extension("svg"), picture)?;
    let header = html::header("", "assize sim gossip --spread", &[], picture::TITLE, Markup::default());
    let body = header + html::picture(picture, picture::TITLE, Markup::default());
    let style = ".caption { margin-top: 44px; font-weight: 600; }\n";
    write_file(&page, html::page(picture::TITLE, style, body + tables.iter().map(ResultTable::html).collect()))?;
    Ok(page)
}
