//! Tests the seed search: it raises no alarm on correct protocols, finds planted bugs, and its
//! shrunk counterexamples replay.

use std::time::Duration;

use local_backend::simulated::search::{SearchResult, SimulationSearch};
use reference_system::ObjectWorkload;
use reference_system::ReferenceProtocol;
use reference_system::built_in::PROTOCOLS;
use run::Stop;
use sim::Transcript;
use sim::explore::{Case, Finding, Fork, HistoryVerdict, Scope, SearchSubject, shrink};

/// A protocol whose histories the quick check leaves undecided, and the slow check decides so.
struct Unsure(&'static ReferenceProtocol, HistoryVerdict);

impl SearchSubject for Unsure {
    fn world(&self, case: &Case, options: sim::Options) -> Result<sim::World, String> {
        self.0.world(case, options)
    }

    fn judge(&self, _history: &[history::Operation]) -> HistoryVerdict {
        HistoryVerdict::Undecided
    }

    fn judge_patiently(&self, _history: &[history::Operation]) -> HistoryVerdict {
        self.1.clone()
    }
}

fn seed_search(info: &(dyn SearchSubject + Sync), bug: Option<&str>, runs: u64, threads: usize) -> SearchResult {
    seed_search_in(Scope::default(), info, bug, runs, threads)
}

fn seed_search_in(
    mut scope: Scope,
    info: &(dyn SearchSubject + Sync),
    bug: Option<&str>,
    runs: u64,
    threads: usize,
) -> SearchResult {
    if let Some(bug) = bug {
        scope.parameters.insert("bug".into(), bug.into());
        scope.calm = Duration::ZERO;
    }
    let stop = Stop::default();
    let time = Duration::from_secs(600);
    let seed_search = SimulationSearch {
        specimen: info,
        scope,
        first_seed: 1,
        runs,
        time,
        cpu: time,
        until_marks: false,
        threads,
        stop: &stop,
    };
    seed_search.run(&mut |_| {}).expect("the settings are right")
}

/// `RUNS=20000` does more.
#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn correct_specimens_raise_no_alarm() {
    let runs = std::env::var("RUNS").ok().and_then(|text| text.parse().ok()).unwrap_or(150);
    for info in PROTOCOLS {
        // Registers of members that may lag behind each other are not linearizable. They are left
        // alone for a while at the end of each run, which takes longer.
        let asking = info.promise.map(|_| ObjectWorkload::new(info, info.workload).expect("it is served"));
        let runs = if asking.is_some() { runs / 5 } else { runs };
        let bag = asking
            .as_ref()
            .map_or_else(|| seed_search(info, None, runs, 2), |asking| seed_search(asking, None, runs, 2));
        assert_eq!((bag.runs, bag.found, bag.undecided), (runs, None, 0), "{}", info.name);
    }
}

#[test]
fn a_history_that_nobody_could_decide_is_looked_at_again() {
    let finding = Finding { by: "patience".into(), sentence: String::new() };
    let bag = seed_search_undecided(HistoryVerdict::Undecided);
    assert_eq!((bag.runs, bag.undecided, bag.found), (3, 3, None));
    let bag = seed_search_undecided(HistoryVerdict::Holds);
    assert_eq!((bag.runs, bag.undecided, bag.found), (3, 0, None));
    let (case, found) =
        seed_search_undecided(HistoryVerdict::Broken(finding.clone())).found.expect("it was looked at again");
    assert_eq!((case.seed, found), (1, finding));
}

fn seed_search_undecided(patiently: HistoryVerdict) -> SearchResult {
    let specimen = Unsure(&PROTOCOLS[0], patiently);
    let stop = Stop::default();
    let time = Duration::from_secs(600);
    let seed_search = SimulationSearch {
        specimen: &specimen,
        scope: Scope { level: sim::explore::Level::Triggers, ..Scope::default() },
        first_seed: 1,
        runs: 3,
        time,
        cpu: time,
        until_marks: false,
        threads: 1,
        stop: &stop,
    };
    seed_search.run(&mut |_| {}).expect("the settings are right")
}

#[test]
fn planted_bugs_are_found_shrunk_and_repeated() {
    for (name, bug) in
        [("raft-kv", "stale-read"), ("raft-kv", "truncates-always"), ("paxos-register", "own-value-first")]
    {
        let info = reference_system::built_in::find_protocol(name).expect("a specimen");
        let (case, finding) =
            seed_search(info, Some(bug), 2_000, 1).found.unwrap_or_else(|| panic!("{bug} is not found"));
        let shrunk = shrink(&case, &finding, info, 1_000_000, &|| false).expect("the settings are right");
        let again = shrunk.run.finding.as_ref().map(|finding| finding.by.clone());
        assert_eq!(again, Some(finding.by.clone()), "{bug}: the shrunk case fails in the same way");
        let full = shrunk.case.run(info, Transcript::Off).expect("the settings are right");
        assert_eq!((full.hash, full.events), (shrunk.run.hash, shrunk.run.events), "{bug}: it repeats");
        let first = case.run(info, Transcript::Off).expect("the settings are right");
        assert!(full.events <= first.events, "{bug}: {} events from {}", full.events, first.events);
    }
}

/// What clients ask decides what is found: queues and transactions show what no history of
/// registers does.
#[test]
fn bugs_of_other_objects_are_found_by_their_workloads_alone() {
    let info = reference_system::built_in::find_protocol("raft-kv").expect("a specimen");
    for (bug, workload, told) in
        [("write-skew", "list-append", "(write skew)"), ("lost-element", "total-queue", "never came out")]
    {
        assert_eq!(ObjectWorkload::workload_of(info, bug), Some(workload));
        assert_eq!(seed_search(info, Some(bug), 40, 2).found, None, "{bug}: registers show nothing");
        let asking = ObjectWorkload::new(info, workload).expect("it is served");
        assert_eq!(seed_search(&asking, None, 10, 2).found, None, "{workload}: nothing is wrong without the bug");
        let (case, finding) =
            seed_search(&asking, Some(bug), 500, 1).found.unwrap_or_else(|| panic!("{bug} is not found"));
        assert_eq!(finding.by, workload);
        assert!(finding.sentence.contains(told), "{bug}: {}", finding.sentence);
        let shrunk = shrink(&case, &finding, &asking, 200_000, &|| false).expect("the settings are right");
        assert_eq!(shrunk.run.finding.map(|finding| finding.by), Some(finding.by), "{bug}: it fails in the same way");
    }
}

/// What a lock is worth shows in the file that it guards.
#[test]
fn the_bugs_of_the_lock_service_are_found_in_guarded_files() {
    let info = reference_system::built_in::find_protocol("locks").expect("a specimen");
    let asking = ObjectWorkload::new(info, info.workload).expect("it is served");
    let whole = || Scope { level: sim::explore::Level::Triggers, ..Scope::default() };
    assert_eq!(seed_search_in(whole(), &asking, None, 30, 2).found, None, "nothing is wrong without a bug");
    for bug in info.bugs {
        assert_eq!(ObjectWorkload::workload_of(info, bug.name), Some(info.workload));
        let found = seed_search_in(whole(), &asking, Some(bug.name), 1_000, 1).found;
        let (_, finding) = found.unwrap_or_else(|| panic!("{} is not found", bug.name));
        assert!(bug.caught_by.split(", ").any(|name| name == finding.by), "{}: {finding:?}", bug.name);
    }
}

/// What members forget shows in what each of them answers when all has been well for a while.
#[test]
fn the_bugs_of_gossip_that_only_clients_see_are_found() {
    let info = reference_system::built_in::find_protocol("gossip").expect("a specimen");
    let asking = ObjectWorkload::new(info, info.workload).expect("it is served");
    let (_, finding) = seed_search(&asking, Some("answers-from-memory"), 2_000, 1).found.expect("it is found");
    assert_eq!(finding.by, "set");
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn the_bugs_of_mapreduce_are_found() {
    let info = reference_system::built_in::find_protocol("mapreduce").expect("a protocol");
    // The search here makes no check of progress.
    for bug in info.bugs.iter().filter(|bug| bug.caught_by != "progress") {
        let found = seed_search(info, Some(bug.name), 2_000, 1).found;
        assert_eq!(found.map(|(_, finding)| finding.by).as_deref(), Some(bug.caught_by), "{}", bug.name);
    }
}

#[test]
fn a_workload_that_nobody_serves_is_refused() {
    let refusal = |name: &str, workload: &str| {
        ObjectWorkload::new(reference_system::built_in::find_protocol(name).expect("a specimen"), workload)
            .err()
            .unwrap_or_default()
    };
    assert!(refusal("paxos-register", "total-queue").contains("`paxos-register` cannot `enqueue`"));
    assert!(refusal("raft-kv", "no-such").contains("there is no workload `no-such`; there are register, "));
}

#[test]
fn a_wrong_setting_is_told() {
    let info = reference_system::built_in::find_protocol("raft-kv").expect("a specimen");
    let scope = Scope { parameters: [("bug".to_string(), "no-such".to_string())].into(), ..Scope::default() };
    let stop = Stop::default();
    let time = Duration::from_secs(10);
    let error = SimulationSearch {
        specimen: info,
        scope,
        first_seed: 1,
        runs: 5,
        time,
        cpu: time,
        until_marks: false,
        threads: 1,
        stop: &stop,
    }
    .run(&mut |_| {});
    assert!(error.is_err_and(|message| message.contains("no-such")));
}

/// The finds that were kept: each fails with its bug, for the steps are all there is to it, and
/// passes without. When a protocol changes what it sends, a file is made again:
/// `assize sim SPECIMEN --bug NAME --save FILE`.
#[test]
fn kept_finds_fail_with_their_bug_and_pass_without() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../corpus/sim");
    let files = std::fs::read_dir(folder).expect("the corpus").map(|entry| entry.expect("a file").path());
    let mut files: Vec<_> = files.filter(|path| path.extension().is_some_and(|end| end == "json")).collect();
    files.sort();
    assert!(files.len() >= 3, "{files:?}");
    for file in files {
        let text = std::fs::read_to_string(&file).expect("text");
        let kept: serde_json::Value = serde_json::from_str(&text).expect("JSON");
        let info = reference_system::built_in::find_protocol(kept["specimen"].as_str().unwrap_or_default())
            .expect("a specimen");
        let mut case: Case = serde_json::from_value(kept["case"].clone()).expect("a case");
        let with = case.run(info, Transcript::Off).expect("the settings are right");
        assert!(with.finding.is_some(), "{} no longer fails", file.display());
        case.parameters.remove("bug");
        let without = case.run(info, Transcript::Off).expect("the settings are right");
        assert_eq!(without.finding, None, "{} without the bug", file.display());
    }
}

const MEASURE: &str = "`assize sim PROTOCOL --bugs --times 3` measures it";

/// Every bug is in the table of `suites/BUGS.md` with the place where it happened, it was found, and who
/// found it is whom the registry names.
#[test]
fn every_planted_bug_is_in_the_table_with_who_found_it_and_where_it_happened() {
    let page = include_str!("../../../suites/BUGS.md");
    for info in PROTOCOLS {
        let section = page.split("\n## ").find(|section| section.starts_with(info.name)).unwrap_or_default();
        for bug in info.bugs {
            let start = format!("| `{}` | ", bug.name);
            let row = section.lines().find_map(|line| line.strip_prefix(&start));
            let row = row.unwrap_or_else(|| panic!("`{}` has no row: {MEASURE}", bug.name));
            let cells: Vec<&str> = row.trim_end_matches('|').splitn(2, " | ").map(str::trim).collect();
            let [by, source] = cells[..] else { panic!("{}: {cells:?}", bug.name) };
            assert!(!source.is_empty() && source == bug.source.replace('|', "\\|"), "{}: {source}", bug.name);
            assert!(!by.is_empty(), "{}: found by nobody", bug.name);
            let known = |name: &str| bug.caught_by.split(", ").any(|known| known == name);
            assert!(by.split(", ").all(known), "{}: found by {by}, and the registry says {}", bug.name, bug.caught_by);
        }
    }
}

/// This case fells all servers whenever the first of them is up again, which is microseconds later.
#[test]
fn a_storm_that_feeds_itself_ends() {
    let info = reference_system::built_in::find_protocol("paxos-register").expect("a specimen");
    let run = Case::draw(99_041, &Scope::default(), info).run(info, Transcript::Off).expect("the settings are right");
    assert!(run.finding.is_none() && (10_000..20_000).contains(&run.acts.len()), "{} acts", run.acts.len());
}

/// A future of a rare state is the same run, whether the world was copied there or brought there
/// again.
#[test]
fn a_copied_world_goes_on_as_one_that_was_run_again() {
    for info in PROTOCOLS {
        let past = Case::draw(7, &Scope { calm: Duration::ZERO, ..Scope::default() }, info);
        let future = |salt: u64| {
            let fork = Fork { at: 2_000_000_000, salt, anew: salt % 2 == 1 };
            Case { forks: vec![fork], storm: Duration::from_millis(2_800), ..past.clone() }
        };
        let futures: Vec<Case> = (0..4).map(future).collect();
        let copied = past.run_continuations(&futures, info).expect("the settings are right");
        let hashes: Vec<u64> = copied.iter().map(|(run, _)| run.hash).collect();
        let again = |case: &Case| case.run(info, Transcript::Off).expect("the settings are right").hash;
        assert_eq!(hashes, futures.iter().map(again).collect::<Vec<_>>(), "{}", info.name);
        assert!(hashes[0] != hashes[2], "futures differ");
    }
}
