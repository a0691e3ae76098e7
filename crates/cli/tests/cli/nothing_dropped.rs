//! Tests that no option is ignored without a warning, and that no run folder is removed without
//! `--keep`.

use crate::bench::Bench;

const SHORT_RUN: [&str; 7] = ["run", "raft-kv", "-q", "--set", "testbed=simulated", "--set", "phases.until=1s"];

/// The seeds of the run folders, in order.
fn seeds(bench: &Bench) -> Vec<u64> {
    let folders = std::fs::read_dir(bench.path("runs")).expect("runs").flatten();
    let mut seeds: Vec<u64> =
        folders.filter_map(|it| it.file_name().to_str()?.rsplit('-').next()?.parse().ok()).collect();
    seeds.sort_unstable();
    seeds
}

#[test]
fn options_before_the_subcommand_are_applied_or_named() {
    let bench = Bench::new();
    bench.assize(&["--set", "nonsense=1", "run", "raft-kv"]).refuses(65, &["nonsense"]);
    bench.assize(&[&["--runs", "run", "--seed=7", "-q"], &SHORT_RUN[..]].concat()).expect(0);
    assert!(std::fs::read_link(bench.path("run/latest")).expect("a run").to_string_lossy().ends_with("-7"));
    let hashed = bench
        .assize(&["--json", "--keep", "3", "--seed", "1", "hashing", "jump", "--keys", "10", "--seed", "2"])
        .expect(0);
    assert!(hashed.out.starts_with('['), "{}", hashed.out);
    assert_eq!(
        hashed.err,
        "warning: the first `--seed` is ignored: it is given again after `hashing`\n\
         warning: `--keep` is ignored: `assize hashing` has no such option\n"
    );
}

#[test]
fn options_that_a_mode_does_not_use_are_named() {
    // Most of these end at once for another reason, after the warning.
    for (line, ignored) in [
        ("sim raft-kv --times 1 --depth 3", "`--depth`"),
        ("sim none --exhaustive --seed 3", "`--seed`"),
        ("sim none --exhaustive --safe-disk", "`--safe-disk`"),
        ("sim paxos --replay none.json", "`paxos`"),
        ("sim none --bugs --json", "`--json`"),
        ("sim none --liars --nodes 7", "`--nodes`"),
        ("sim none --spread --for 1s", "`--for`"),
        ("check --questions none --set a=1", "`--set`"),
        ("check a --same-as b --lenient", "`--lenient`"),
        ("check none --set max-versions=1", "`--set max-versions`"),
        ("compare none --over a=1,2 --set a=3", "`--set a`"),
        ("capacity none --set phases.load=1s", "`--set phases.load`"),
        ("load ftp://x --insecure", "`--insecure`"),
        ("hashing jump --keys 10 --slots 7", "`--slots`"),
    ] {
        let err = Bench::new().assize(&line.split(' ').collect::<Vec<_>>()).err;
        assert!(err.starts_with(&format!("warning: {ignored} is ignored ")), "{line}: {err}");
        assert_eq!(err.matches("warning").count(), 1, "{line}: {err}");
    }
}

#[test]
fn nonsense_is_refused() {
    let bench = Bench::new();
    bench.write(
        "h.jsonl",
        "{\"process\":0,\"f\":\"write\",\"key\":0,\"value\":1,\"outcome\":\"ok\",\"sent\":1,\"done\":2}\n",
    );
    for line in [
        "run --times 0",
        "run --keep 0",
        "sim --threads 0",
        "sim none --bugs",
        "sim --bugs --bug none",
        "sim none --liars",
        "sim gossip --liars",
        "sim --liars --set heartbeat",
        "check h.jsonl --set nonsense=1",
    ] {
        assert_eq!(bench.assize(&line.split(' ').collect::<Vec<_>>()).code, 64, "{line}");
    }
}

#[test]
fn only_keep_removes_runs_and_only_those_that_passed() {
    let bench = Bench::new();
    let run = |more: &[&str]| bench.assize(&[&SHORT_RUN[..], more].concat());
    run(&["--seed", "1", "--set", "objectives.rate=1000k/s"]).expect(1);
    run(&["--seed", "2"]).expect(0);
    // One run is too few to compare with, but it has been named as a baseline.
    bench.assize(&[&["compare", "raft-kv", "--baseline", "runs/latest"], &SHORT_RUN[3..]].concat()).expect(66);
    std::fs::create_dir(bench.path("runs/mine-0")).expect("a folder that is no run");
    let removed = run(&["--seed", "3", "--times", "4", "--keep", "2"]).expect(0).err;
    assert_eq!(seeds(&bench), [0, 1, 2, 5, 6]);
    assert_eq!(removed.lines().filter(|line| line.starts_with("removed runs/")).count(), 2, "{removed}");
    bench.assize(&["clean"]).expect(0);
    assert_eq!(seeds(&bench), [0, 1, 2, 5, 6]);
    bench.assize(&["clean", "--keep", "0"]).expect(0);
    assert_eq!(seeds(&bench), [0, 1, 2]);
}

#[test]
fn a_search_does_not_overwrite_an_earlier_counterexample() {
    let bench = Bench::new();
    std::fs::create_dir_all(bench.path("runs/sim-raft-kv-1")).expect("a folder");
    bench.write("runs/sim-raft-kv-1/case.json", "{}");
    let err = bench.assize(&["sim", "--times", "1", "--whole"]).expect(0).err;
    assert!(err.contains("sim-raft-kv-1.1") && bench.path("runs/sim-raft-kv-1.1/case.json").exists(), "{err}");
}
