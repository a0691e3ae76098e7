//! Tests `ASSIZE_LOG`. The canaries test that it shows no secret.

use crate::bench::{Bench, CommandOutput, root, with_settings};

#[test]
fn logging_shows_the_chosen_parts_in_virtual_time_and_changes_no_digest() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let plan = root().join("examples/compaction/right.toml").display().to_string();
    let settings = ["phases.load=5s", "faults.at=[{ at = '1s', lasts = '1s', kind = 'power-cut', target = 'n1' }]"];
    let run = |filter: &str| {
        let mut command = bench.command(&with_settings(&["run", &plan, "--seed", "1", "--quiet"], &settings));
        CommandOutput::of(command.env("ASSIZE_LOG", filter).output().expect("it runs")).expect(0).err
    };
    assert_eq!(run(""), "");
    let digest = bench.digest();

    let all = run("trace");
    assert_eq!(bench.digest(), digest);
    for target in ["runner::faults", "virtual_backend", "tracer::network", "tracer::disk"] {
        assert!(all.contains(&format!("virtual] DEBUG {target}")), "nothing from {target}");
    }
    let faults = run("runner::faults=debug");
    assert!(faults.lines().all(|line| line.contains(" runner::faults")), "{faults}");
    assert!(faults.starts_with("[   1.0"), "{faults}");
    assert!(run("runner=loud").starts_with("warning: `ASSIZE_LOG`"));
}
