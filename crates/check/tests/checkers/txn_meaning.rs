//! Tests that each level means the same for lists and registers, especially regarding session
//! order.

use base::{Rng, Seed};
use check::txn::{LEVELS, Level, check_transactions, check_transactions_with};
use check::workload::{CheckRequest, Workload};
use check::{Options, Verdict};
use history::import::{Format, read};
use history::txn::notation;
use testkit::brute_txn::{Shape, random_transactions};

/// Levels that keep the order of sessions without saying so in their names.
const WITH_SESSIONS: [&str; 3] = ["causal", "prefix", "parallel-snapshot-isolation"];

fn keeps_sessions(level: &Level) -> bool {
    WITH_SESSIONS.contains(&level.name) || level.name.starts_with("str")
}

/// The levels that a drawn history violates.
fn violated(drawing: &str) -> Vec<&'static str> {
    let report = check_transactions_with(&notation(drawing), &Options { recheck: true, ..Options::default() });
    let unknown = report.levels.iter().find(|(_, verdict)| matches!(verdict, Verdict::Unknown { .. }));
    assert_eq!(unknown, None, "{drawing}");
    report.levels.iter().filter(|(_, verdict)| *verdict == Verdict::Invalid).map(|(level, _)| level.name).collect()
}

/// A serial order explains each of these, but not one that keeps the order of each process.
const AGAINST_SESSIONS: [&str; 6] = [
    // Each reads what the other wrote before it.
    "p0: (x:=1)      (x=2)\np1:       (x:=2)      (x=1)",
    // A process misses its own write.
    "p0: (x:=1) (x=nil)",
    "p0: (x+1) (x=[])",
    "p0: (x=nil x:=1) (x=nil)",
    "p0: (x+1 !) (x+2) (x=[])",
    // The process goes on although the outcome of another is unknown.
    "p0: (x+1) (x=[])\np1: (x+2 ?)",
];

#[test]
fn levels_without_sessions_ignore_who_did_what() {
    for drawing in AGAINST_SESSIONS {
        let broken = violated(drawing);
        for level in LEVELS.iter().filter(|level| !keeps_sessions(level)) {
            assert!(!broken.contains(&level.name), "{}: {drawing}", level.name);
        }
        for level in
            ["causal", "prefix", "parallel-snapshot-isolation", "strong-session-read-atomic", "strict-serializable"]
        {
            assert!(broken.contains(&level), "{level}: {drawing}");
        }
    }
}

#[test]
fn a_list_tells_the_order_of_versions_to_whoever_appended_to_it() {
    for drawing in [
        "p0: (x+1 x=[1])\np1: (x+2)\np2:          (x=[2,1])",
        "p0: (x+1 x=[1])\np1: (x+2 x=[2])",
        "p0: (x=[] x+1 x=[1])\np1: (x+2)\np2:               (x=[2,1])",
        "p0: (x+1 x=[1] x+3)\np1: (x+2)\np2:               (x=[2,1,3])",
    ] {
        assert_eq!(violated(drawing).len(), LEVELS.len(), "{drawing}");
    }
    assert!(violated("p0: (x+1 x=[1])\np1: (x+2)\np2:          (x=[1,2])").is_empty());
}

#[test]
fn an_element_that_was_read_twice_is_an_anomaly() {
    for drawing in ["p0: (x+1 x=[1,1])", "p0: (x+1)\np1:       (x+2 x=[1,2,2])", "p0: (x+1 x=[1])\np1: (x=[1,1])"] {
        assert_eq!(violated(drawing).len(), LEVELS.len(), "{drawing}");
        let report = check_transactions(&notation(drawing));
        assert!(report.counts.contains_key("duplicate-elements"), "{drawing}: {:?}", report.counts);
    }
}

/// The map of levels is true: what contains a level that is violated does not hold.
#[test]
fn no_level_holds_without_those_that_it_contains() {
    let lists = Shape { transactions: 8, lies: 0.05, ..Shape::LISTS };
    let updates = Shape { lists: false, read_before_write: true, ..lists };
    let mut held = vec![0; LEVELS.len()];
    for (name, shape) in [("lists", lists), ("updates", updates), ("registers", Shape { lists: false, ..lists })] {
        for round in 0..3_000 {
            let history = random_transactions(&mut Rng::new(Seed(11).derive(name).nth(round)), shape);
            let report = check_transactions(&history);
            for (at, (level, verdict)) in report.levels.iter().enumerate() {
                if *verdict != Verdict::Valid {
                    continue;
                }
                held[at] += 1;
                let (_, below) =
                    (report.levels.iter().find(|(other, verdict)| level.contains(other) && *verdict != Verdict::Valid))
                        .map_or(("", Verdict::Valid), |(other, verdict)| (other.name, verdict.clone()));
                assert_eq!(below, Verdict::Valid, "{name}, round {round}: {} holds", level.name);
            }
        }
    }
    assert!(held.iter().all(|count| *count > 1_000), "{held:?}");
}

/// Tools that define their levels with sessions keep that meaning in their own formats, and the
/// report names the level.
#[test]
fn formats_of_tools_keep_the_meaning_of_their_levels() {
    let plume = b"w(1,1,0,0)\nw(1,2,1,1)\nr(1,2,0,2)\nr(1,1,1,3)\n";
    let events = read(plume, Format::Plume).expect("Plume's text");
    let workload = Workload::find("rw-register").expect("a workload");
    for (asked, checked, verdict) in [
        ("serializable", "strong-session-serializable", Verdict::Invalid),
        ("SI", "strong-session-snapshot-isolation", Verdict::Invalid),
        ("read-atomic", "strong-session-read-atomic", Verdict::Invalid),
        ("read-committed", "strong-session-monotonic-atomic-view", Verdict::Valid),
        ("causal", "causal", Verdict::Invalid),
    ] {
        let question = CheckRequest { model: Some(asked.to_string()), ..CheckRequest::default() };
        let report = workload.check(&events, &question).expect("a level");
        assert_eq!((report.model, report.verdict), (checked, verdict), "{asked}");
    }
}
