//! Tests what a saved failure of `examples/compaction` does after its store has changed.

use crate::bench::{Bench, root, with_settings};

const BUG: &str = "log.unlink()";
const MOVE_ASIDE: &str = "log.replace(folder / 'aside')";
const SAVED: &str = "
    extends = 'wrong.toml'
    seed = 4
    phases.load = '4s'
    faults.at = [{ at = '200ms', lasts = '100ms', kind = 'kill', after = 'unlink', matching = '^log$' }]
    virtual.found_with = { kernel = '2.6.0', processor = 'Z80' }";

fn example(file: &str) -> String {
    std::fs::read_to_string(root().join("examples/compaction").join(file)).unwrap()
}

fn project() -> Bench {
    let bench = Bench::new();
    for file in ["right.toml", "wrong.toml", "store.py"] {
        bench.write(file, &example(file));
    }
    bench.write("saved.toml", SAVED);
    bench
}

fn replace_bug(bench: &Bench, fix: &str) {
    bench.write("store.py", &example("store.py").replace(BUG, fix));
}

#[test]
fn a_saved_crash_at_a_call_that_now_fails_is_undecided() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = project();
    replace_bug(&bench, MOVE_ASIDE);
    let run = |set: &[&str]| bench.assize(&with_settings(&["run", "saved.toml"], set));
    run(&[]).expect(2).says(&["that call now fails", "the kernel differs", "the processor differs"]);
    run(&["virtual.found_with={ 'faults at failed calls' = '1' }"]).expect(0);
    run(&["virtual={}"]).expect(0);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_saved_failure_names_the_program_that_has_changed() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = project();
    bench.assize(&["explore", "saved.toml", "--times=2", "--minimize-for=0s"]).expect(1);
    let saved = std::fs::read_to_string(bench.path("runs/explore/latest/failures/1.toml")).unwrap();
    assert!(saved.contains("3..10"), "the search space is kept: {saved}");
    bench.write("crash.toml", &saved);
    let repeated = bench.assize(&["run", "crash.toml"]).expect(1).out;
    assert!(!repeated.contains("differs") && saved.contains(bench.digest().trim()), "{repeated}");
    replace_bug(&bench, "pass");
    bench.assize(&["run", "crash.toml"]).expect(0).says(&[
        "the program `store.py` differs",
        "the digest of the run differs",
        "the saved failure is gone",
        "assize explore crash.toml",
    ]);
}

fn search_with_fix(fix: &str, code: i32) {
    let bench = project();
    replace_bug(&bench, fix);
    // With several jobs, the draws depend on which run ends first.
    let search = ["explore", "saved.toml", "--until-invalid", "--times=24", "--minimize-for=0s", "--jobs=1"];
    bench.assize(&search).expect(code).says(&["around the saved failure"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_search_around_a_saved_failure_rejects_a_fix_that_only_moves_the_bug_and_passes_the_right_one() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    search_with_fix(MOVE_ASIDE, 1);
    search_with_fix("pass", 0);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_search_around_a_saved_failure_rejects_other_wrong_fixes() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    for fix in ["log.write_text('')", "snapshot.unlink(missing_ok=True)"] {
        search_with_fix(fix, 1);
    }
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_saved_failure_still_fails_if_a_change_has_only_moved_its_bug() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = project();
    // The crash at the saved call is harmless now, and only those at its neighbours lose data.
    replace_bug(&bench, MOVE_ASIDE);
    let moved = ["run", "saved.toml", "--set=virtual.found_with={ digest = '0', 'faults at failed calls' = '1' }"];
    bench.assize(&[&moved[..], &["--seed=4"]].concat()).expect(0);
    bench.assize(&moved).expect(1).says(&["this variation of it fails"]);
    assert_eq!(bench.results()["exit_code"], 1);
    assert!(!bench.path("runs/explore").exists());
}
