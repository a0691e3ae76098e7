//! `assize sim --liars`: makes one of four servers Byzantine, with one kind of misbehaviour after
//! another, and counts for each protocol the runs in which its guarantees held. Prints a table and
//! can write it as a Markdown page.

use base::{ByzantineMode, ByzantineModes};
use history::Function;
use reference_system::ReferenceProtocol;
use reference_system::byzantine::{ByzantineTally, NODES};
use terminal::exit::{CliResult, Exit, usage, write_file};

use super::SimOptions;

const DEFAULT_RUNS: u64 = 20;

/// Tries every behaviour on the chosen protocols that serve linearizable registers.
pub fn command(options: &SimOptions) -> CliResult {
    let mut protocols = super::chosen_protocols(options)?;
    let first = protocols[0].name;
    // A protocol without a `promise` of its own promises linearizability.
    protocols.retain(|info| {
        info.promise.is_none() && Function::OF_REGISTERS[..2].iter().all(|it| info.functions.contains(it))
    });
    if protocols.is_empty() {
        return Err(usage(format!("`--liars` needs linearizable registers, which `{first}` does not serve")));
    }
    let behaviours: Vec<ByzantineModes> = ByzantineMode::ALL
        .map(|mode| ByzantineModes::NONE.with(mode))
        .into_iter()
        .chain([ByzantineModes::ALL])
        .collect();
    let seeds = options.seed..options.seed + options.times.unwrap_or(DEFAULT_RUNS);
    let mut tallies = Vec::new();
    println!("{:<16} {:<12} {:>10}  what breaks", "protocol", "lie", "holds in");
    for &info in &protocols {
        for modes in &behaviours {
            let tally = ByzantineTally::measure(info, *modes, &options.set, seeds.clone()).map_err(usage)?;
            println!(
                "{:<16} {:<12} {:>10}  {}",
                info.name,
                name(*modes),
                format!("{} of {}", tally.holds, tally.runs),
                broken(&tally)
            );
            tallies.push((info, *modes, tally));
        }
    }
    if let Some(file) = &options.table {
        write_file(file, page(&protocols, &behaviours, &tallies))?;
    }
    Ok(Exit::Success)
}

fn name(modes: ByzantineModes) -> String {
    if modes == ByzantineModes::ALL { "all of them".into() } else { modes.to_string() }
}

/// `linearizable (12), progress (3)`.
fn broken(tally: &ByzantineTally) -> String {
    let lines: Vec<String> = tally.broken.iter().map(|(by, (count, _))| format!("{by} ({count})")).collect();
    lines.join(", ")
}

fn page(
    protocols: &[&ReferenceProtocol],
    behaviours: &[ByzantineModes],
    tallies: &[(&ReferenceProtocol, ByzantineModes, ByzantineTally)],
) -> String {
    let tally = |info: &ReferenceProtocol, modes: ByzantineModes| {
        let found = tallies.iter().find(|(other, tally_modes, _)| other.name == info.name && *tally_modes == modes);
        found.map(|(.., tally)| tally)
    };
    let mut text = format!(
        "# When a server lies\n\n\
         `assize sim --liars --table protocols/pbft/README.md` measures and writes this page. Each protocol runs with {NODES} servers in the simulated world, on a network that \
         loses nothing; after a second one of the servers begins to lie (`kind = \"lie\"` in a plan, [faults](../reference/faults.md#lie)), and does not stop. A cell says in how many of {DEFAULT_RUNS} \
         runs every promise held: what clients saw is linearizable, no oracle objects, and every client is served. Most protocols promise nothing when servers lie; \
         PBFT does, for one of four.\n\n| lie |"
    );
    protocols.iter().for_each(|info| text.push_str(&format!(" {} |", info.name)));
    text.push_str("\n| --- |");
    protocols.iter().for_each(|_| text.push_str(" ---: |"));
    for modes in behaviours {
        text.push_str(&format!("\n| {} |", name(*modes)));
        for info in protocols {
            text.push_str(&tally(info, *modes).map_or(" - |".into(), |tally| format!(" {} |", tally.holds)));
        }
    }
    text.push_str("\n\nWhat broke, how often, and the first case of each:\n");
    for info in protocols {
        let lines = behaviours.iter().filter_map(|modes| Some((modes, tally(info, *modes)?)));
        let lines: Vec<String> = lines
            .flat_map(|(modes, tally)| {
                let line = move |(by, (count, sentence)): (&String, &(u64, String))| {
                    format!("- {}: {by} ({count} of {}): {}\n", name(*modes), tally.runs, sentence.replace('\n', " "))
                };
                tally.broken.iter().map(line)
            })
            .collect();
        let lines = if lines.is_empty() { "Nothing.\n".into() } else { lines.concat() };
        text.push_str(&format!("\n## {}\n\n{lines}", info.name));
    }
    text
}
