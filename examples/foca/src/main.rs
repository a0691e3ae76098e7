//! Compares two SWIM implementations in the same simulation: the `foca` crate and assize's own.
//!
//! First some of 1000 members (or as many as the argument says) crash, and it measures detection.
//! Then it counts false positives among a hundred members, none of which crashes.

#![forbid(unsafe_code)]

mod member;

use epidemic::{Detection, EventLog, FalsePositives, WatchedWorld, quiet};
use gossip::Settings;
use member::FocaCluster;

const SEED: u64 = 1;
/// The number of members that crash simultaneously.
const CRASHED_MEMBERS: usize = 20;
/// The cluster size for counting false positives, over `PERIODS` protocol periods.
const FALSE_POSITIVE_MEMBERS: usize = 100;
const PERIODS: u32 = 3000;

/// An implementation to compare: its name, and a constructor for a world of a given size.
type Peer = (&'static str, fn(usize) -> WatchedWorld);

const PEERS: [Peer; 3] = [
    ("foca", |members| {
        let notes = EventLog::default();
        let cluster = FocaCluster { members, notes: notes.clone() };
        let world = sim::World::new(cluster, members, quiet(SEED));
        WatchedWorld { world, notes, period: Settings::new(members).period }
    }),
    ("gossip, plain SWIM", |members| ours(members, false)),
    ("gossip", |members| ours(members, true)),
];

fn ours(members: usize, lifeguard: bool) -> WatchedWorld {
    let settings = Settings { joined: true, lifeguard, ..Settings::new(members) };
    WatchedWorld::new(settings, quiet(SEED)).expect("so many members may be")
}

fn main() -> Result<(), String> {
    let members = match std::env::args().nth(1) {
        Some(text) => text.parse().map_err(|_| format!("`{text}` is not a number of members"))?,
        None => 1000,
    };
    let dead = CRASHED_MEMBERS.min(members / 5);
    if !(5..=20_000).contains(&members) {
        return Err(format!("{members} members; choose 5 to 20000"));
    }
    println!(
        "{dead} of {members} members die; periods until a first member suspects one, and until all consider it dead;"
    );
    println!("messages and bytes that a member sends in a period before that, and from then on until all know");
    println!(
        "{:>18} {:>9} {:>5} {:>8} {:>6} {:>8} {:>6}",
        "", "suspected", "known", "messages", "bytes", "messages", "bytes"
    );
    for (name, world) in PEERS {
        let found = Detection::among(world(members), dead, |_, _| {})?;
        let [suspected, known] = [&found.suspected, &found.known].map(|all| mean(all, dead));
        let Detection { load, bytes, busy, .. } = found;
        println!("{name:>18} {suspected:>9} {known:>5} {load:>8.1} {bytes:>6.0} {:>8.1} {:>6.0}", busy.0, busy.1);
    }
    println!(
        "\n{FALSE_POSITIVE_MEMBERS} members of whom nobody dies, {PERIODS} periods: how often one that is well was accused, and declared dead by its accuser"
    );
    for (trouble, loss, slow) in [
        ("5 % of messages lost", 0.05, 0),
        ("20 % of messages lost", 0.2, 0),
        ("10 members hear everything 3 s late", 0.0, 10),
    ] {
        println!("{trouble}");
        for (name, world) in PEERS {
            // `lifeguard` is unused here: the world's constructor has set it.
            let mistakes = FalsePositives { loss, slow, lifeguard: false };
            let (accused, buried) = mistakes.count_among(world(FALSE_POSITIVE_MEMBERS), PERIODS, SEED)?;
            println!("{name:>18} {accused:>9} {buried:>5}");
        }
    }
    Ok(())
}

/// Formats the mean, or `never` if there are fewer than `expected` values.
fn mean(all: &[f64], expected: usize) -> String {
    if all.len() < expected { "never".into() } else { format!("{:.1}", all.iter().sum::<f64>() / expected as f64) }
}
