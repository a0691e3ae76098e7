use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use serde_json::json;

use crate::suite::condition::Condition;
use crate::suite::matrix::pairs;
use crate::suite::record::{CaseRecord, CaseStatus, PastExecutions, SuiteRecord};
use crate::suite::{Coverage, Job, Selection, Suite, render, timetable};

fn parse(text: &str) -> Suite {
    Suite::parse(Path::new("suite.toml"), text).unwrap_or_else(|error| panic!("{error}"))
}

fn ids(jobs: &[Job]) -> Vec<&str> {
    jobs.iter().map(|job| job.id.as_str()).collect()
}

/// 54 combinations of seed searches, whose settings nobody reads before they run.
const MATRIX: &str = "[matrix]\nsim = 'raft-kv'\nestimate = '1s'\nexclude = [{ a = 1, b = [1, 2] }]\n\
                      axes = { a = [1, 2, 3], b = [1, 2, 3], c = [1, 2, 3], d = ['x', 'y'] }\n";

const CASES: &str = "
    [[case]]\nid = 'timed'\nplan = 'raft-kv'\nestimate = '5s'\ntags = ['slow']
    [[case]]\nid = 'long'\nsim = 'raft-kv'\nargs = ['--for', '4s']\ntags = ['slow']
    [[case]]\nid = 'short'\nplan = 'raft-kv'\nset.testbed = 'simulated'\nestimate = '1s'\ntimes = 3";

#[test]
fn few_combinations_cover_every_pair_that_is_not_excluded() {
    let matrix = &parse(MATRIX).matrices[0];
    let chosen = matrix.choose(&|_| unreachable!("there is no budget")).unwrap();
    assert_eq!(chosen.iter().flat_map(|it| pairs(it)).collect::<BTreeSet<_>>(), matrix.possible_pairs());
    assert_eq!((matrix.combinations.len(), matrix.possible_pairs().len()), (42, 3 * 9 + 3 * 6 - 2));
    assert!(chosen.len() <= 12, "{}", chosen.len());
}

#[test]
fn a_budget_leaves_cases_out_and_coverage_names_the_best_of_them() {
    let suite = parse(&format!("{MATRIX}budget = '4500ms'"));
    let jobs = Selection::default().jobs(&suite).unwrap();
    assert_eq!(jobs.len(), 4);
    let result = |job: &Job, status| CaseRecord { status, verdict: Some(job.expected()), ..CaseRecord::pending(job) };
    let mut results: Vec<CaseRecord> = jobs.iter().map(|job| result(job, CaseStatus::Passed)).collect();
    results.push(result(&jobs[0], CaseStatus::Failed));
    let before = Coverage::new(&suite, &suite.matrices[0], &Vec::from_iter(&results));
    assert_eq!(before.summary(), "matrix: 24 of 43 pairs tried (18 passed, 6 failed), in 4 of 42 combinations");

    let (id, gain) = before.best_next.unwrap();
    let next = Selection { filters: vec![id], exact: true, ..Selection::default() }.jobs(&suite).unwrap();
    results.extend(next.iter().map(|job| result(job, CaseStatus::Passed)));
    let after = Coverage::new(&suite, &suite.matrices[0], &Vec::from_iter(&results));
    assert_eq!((after.count(None), gain > 0), (19 - gain, true));
}

#[test]
fn timed_cases_run_last_and_alone() {
    let jobs = Selection { seed: Some(7), ..Selection::default() }.jobs(&parse(CASES)).unwrap();
    assert_eq!(ids(&jobs), ["long", "short/1", "short/2", "short/3", "timed"]);
    assert_eq!(jobs.iter().map(|job| job.seed).collect::<Vec<_>>(), [7, 7, 8, 9, 7]);
    let (starts, end) = timetable(&jobs, 2);
    assert_eq!((starts, end.as_secs()), ([0, 0, 1, 2, 4].map(Duration::from_secs).to_vec(), 9));
}

#[test]
fn filters_and_shards_select_cases() {
    let select = |selection: Selection| ids(&selection.jobs(&parse(CASES)).unwrap()).join(" ");
    let all = Selection::default;
    let one = |text: &str| vec![text.to_string()];
    assert_eq!(select(Selection { filters: one("t/2"), ..all() }), "short/2");
    assert_eq!(
        select(Selection { filters: one("short"), exact: true, skip: one("short/1"), ..all() }),
        "short/2 short/3"
    );
    assert_eq!(select(Selection { tags: one("slow"), skip: one("lo"), ..all() }), "timed");
    assert_eq!(select(Selection { skip_tags: one("slow"), times: Some(1), ..all() }), "short");
    let shards = ["1/2", "2/2", "9/9"].map(|shard| select(Selection { shard: shard.parse().ok(), ..all() }));
    assert_eq!(shards, ["short/2 timed", "long short/1 short/3", ""]);
}

#[test]
fn mistakes_are_reported_with_their_places() {
    let text = "[[case]]\nid = 'a'\nplan = 'x'\nexpct = 'invalid'\n[[case]]\nid = 'a'\nplan = 'x'\n[defaults]\nrequire = ['fast']\n\
                [matrix]\naxes.n = [1]\nexclude = [{ n = 2 }]";
    let error = Suite::parse(Path::new("suite.toml"), text).unwrap_err().to_string();
    for part in ["suite.toml:4:1", "did you mean `expect`", "used twice", "`fast` is no condition", "no value `2`"] {
        assert!(error.contains(part), "{part} is not in:\n{error}");
    }
}

#[test]
fn a_condition_needs_a_value_that_meets_it() {
    let results =
        json!({ "faults": [1, 2], "trusted": false, "nodes": { "a": { "ms": 3 }, "b": { "ms": 9.5 } }, "p99": null });
    let holds = |text: &&str| Condition::parse(text).unwrap().check(&results).is_ok();
    assert!(["faults >= 2", "faults.0 == 1", "trusted != true", "nodes.*.ms < 10"].iter().all(holds));
    assert!(!["faults > 2", "nodes.*.ms <= 9", "nodes.*.typo < 1", "p99 < 5", "trusted != 1"].iter().any(holds));
}

/// Adds an execution in which the jobs with these ids fail.
fn execute(past: &mut PastExecutions, jobs: &[Job], failing: &[&str]) {
    let status = |job: &Job| if failing.contains(&job.id.as_str()) { CaseStatus::Failed } else { CaseStatus::Passed };
    let cases = jobs.iter().map(|job| CaseRecord { status: status(job), ..CaseRecord::pending(job) }).collect();
    let started = format!("{:04}", past.executions.len());
    let file = "suite.toml".into();
    past.executions.push((Default::default(), SuiteRecord { started, file, cases, ..SuiteRecord::default() }));
}

#[test]
fn only_a_pass_of_the_same_seed_and_overrides_clears_a_failure() {
    let suite = parse(CASES);
    let all = Selection::default;
    let mut past = PastExecutions::default();
    let set = || vec![("objectives.p50".to_string(), "1us".to_string())];
    let failed = |past: &PastExecutions| {
        let describe = |job: &Job| format!("{} {}{}", job.id, job.seed, CaseRecord::pending(job).set_flags());
        all().failed_jobs(&suite, past).unwrap().iter().map(describe).collect::<Vec<_>>()
    };
    execute(&mut past, &Selection { times: Some(2), ..all() }.jobs(&suite).unwrap(), &["long/1", "long/2"]);
    execute(&mut past, &Selection { set: set(), ..all() }.jobs(&suite).unwrap(), &["short/3", "long"]);
    execute(&mut past, &Selection { seed: Some(9), ..all() }.jobs(&suite).unwrap(), &[]);
    assert_eq!(failed(&past), ["long/2 1000001", "long 1", "short/3 3 --set objectives.p50=1us"]);
    execute(&mut past, &all().jobs(&suite).unwrap(), &[]);
    assert_eq!(failed(&past), ["long/2 1000001", "short/3 3 --set objectives.p50=1us"]);
    let again = all().failed_jobs(&suite, &past).unwrap();
    execute(&mut past, &again, &[]);
    assert_eq!(failed(&past), [""; 0]);
}

#[test]
fn failures_stay_in_their_shard_and_survive_edits() {
    let suite = parse(CASES);
    let all = Selection::default;
    let mut past = PastExecutions::default();
    let shard = |part: &str| Selection { shard: part.parse().ok(), ..all() };
    let jobs = Selection { times: Some(4), ..shard("2/2") }.jobs(&suite).unwrap();
    execute(&mut past, &jobs, &ids(&jobs));
    assert_eq!(ids(&shard("2/2").failed_jobs(&suite, &past).unwrap()), ids(&jobs));
    let other = shard("1/2").failures(&suite, &past).unwrap();
    assert!(other.jobs.is_empty() && other.notes[0].ends_with(&format!("leave out: {}", jobs.len())), "{other:?}");

    let mut past = PastExecutions::default();
    execute(&mut past, &all().jobs(&suite).unwrap(), &["long"]);
    let renamed = all().failures(&parse(&CASES.replace("'long'", "'search'")), &past).unwrap();
    assert_eq!(ids(&renamed.jobs), ["search"]);
    assert_eq!(renamed.notes, ["`long` has failed, but is no longer in the suite"]);
}

#[test]
fn a_deterministic_case_is_repeated_with_the_runs_that_it_differed_from() {
    let suite = parse("[[case]]\nid = 'same'\nplan = 'raft-kv'\ndeterministic = true");
    let all = Selection::default;
    let mut past = PastExecutions::default();
    execute(&mut past, &Selection { times: Some(4), ..all() }.jobs(&suite).unwrap(), &["same/3"]);
    execute(&mut past, &all().jobs(&suite).unwrap(), &[]);
    let again = all().failed_jobs(&suite, &past).unwrap();
    assert_eq!(ids(&again), ["same/1", "same/2", "same/3"]);
    execute(&mut past, &again, &[]);
    assert!(all().failed_jobs(&suite, &past).unwrap().is_empty());
}

#[test]
fn an_expected_anomaly_is_matched_by_whole_words() {
    let results = json!({
        "checks": [{ "model": "serializable", "verdict": "invalid" }, { "model": "nodes stay up", "verdict": "valid" }],
        "problems": [
            { "severity": "critical", "title": "G2-item, keys 1 and 2" },
            { "severity": "critical", "title": "1 acknowledged write is lost" },
            { "severity": "minor", "title": "stale read" },
        ],
    });
    let is_shown = |names: &&str| {
        let suite = parse(&format!("[[case]]\nid = 'a'\nplan = 'x'\nexpect.invalid = {names}"));
        suite.cases[0].settings.expect.as_ref().unwrap().is_shown_in(&results)
    };
    assert!(["'g2-item'", "['G0', 'Lost writes']", "'serializable'"].iter().all(is_shown));
    assert!(!["'G2'", "'stale read'", "'nodes stay up'", "'2 keys'"].iter().any(is_shown));
    for wrong in ["expect.invalid = []", "expect.invalid = ' '", "expect.valid = 'G0'", "expect = 'G0'"] {
        assert!(
            Suite::parse(Path::new("s.toml"), &format!("[[case]]\nid = 'a'\nplan = 'x'\n{wrong}")).is_err(),
            "{wrong}"
        );
    }
}

#[test]
fn text_stays_text_in_every_report() {
    let message = "<img src=x> | @team [a](b)\u{1b}".to_string();
    let case = CaseRecord { id: "a".into(), status: CaseStatus::Failed, message, ..CaseRecord::default() };
    let record = SuiteRecord { cases: vec![case, CaseRecord::default()], ..SuiteRecord::default() };
    let junit = render::junit::document(&record);
    let markdown = render::markdown::summary(&record, &[]);
    assert!(junit.contains(r#"failures="1" errors="1""#) && junit.contains("&lt;img") && !junit.contains('\u{1b}'));
    assert!(markdown.contains(r"| a | failed | 0 | \<img src=x\> \| @&#8203;team \[a\](b)  |"), "{markdown}");
    assert!(!render::report::page(&record, &[]).contains("<img"));
}

#[test]
fn our_own_suites_and_their_plans_can_be_read() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../suites");
    let jobs = |file: &Path| {
        let jobs = Suite::read(file).and_then(|suite| Selection::default().jobs(&suite));
        for job in jobs.iter().flatten().filter(|job| job.expected() == report::Verdict::Invalid) {
            assert!(job.settings.expect.iter().any(|it| !it.anomalies.is_empty()), "`{}` names no anomaly", job.id);
        }
        jobs
    };
    jobs(&root.join("security.toml")).unwrap_or_else(|error| panic!("{error}"));
    for file in std::fs::read_dir(root.join("accept")).unwrap().map(|entry| entry.unwrap().path()) {
        jobs(&file).unwrap_or_else(|error| panic!("{error}"));
    }
    assert_eq!([jobs(&root.join("all.toml")).unwrap().len(), jobs(&root.join("raft.toml")).unwrap().len()], [60, 4]);
}
