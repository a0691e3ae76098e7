//! Tests that I/O errors name their file and give a hint, and that a disk that fills up during a
//! run loses no recorded operation.

use std::process::Command;

use crate::bench::{Bench, CommandOutput};

/// In mounts of its own, which end with it: a small disk, on which something else takes all room
/// under load. Then the command that the message names is typed.
const FULL: &str = r#"
mkdir small && mount -t tmpfs -o size=120m tmpfs small && cd small || exit 99
(until grep -q '"phase":"load"' runs/latest/events.jsonl; do sleep 0.1; done; sleep 1; dd if=/dev/zero of=fill bs=4k) 2>/dev/null &
"$ASSIZE" run ../full.toml --quiet 2>told
echo "run $?"
rm fill
cat told
$(sed -n 's/.*them with: assize/"$ASSIZE"/p' told | sed "s|\"\$ASSIZE\"|$ASSIZE|")
echo "check $?"
"#;

const PLAN: &str = r#"
name = "full"
seed = 1
system = { kind = "raft-kv", nodes = 3 }
workload.keys = 4
load.rate = "300/s"
phases = { warmup = "300ms", load = "20s", settle = "500ms" }
"#;

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn a_disk_that_fills_up_leaves_what_was_recorded_whole() {
    testkit::require!(&["unshare", "dd"], root = true);
    let bench = Bench::exclusive();
    bench.write("full.toml", PLAN);
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", FULL]).current_dir(bench.path(""));
    command.env("ASSIZE", env!("CARGO_BIN_EXE_assize")).env("XDG_RUNTIME_DIR", bench.path("state"));
    let ended = CommandOutput::of(command.output().expect("unshare runs")).expect(0);
    let told = &ended.out;
    assert!(told.contains("run 69") && told.contains("check 2"), "{told}{}", ended.err);
    assert!(told.contains("No space left on device (os error 28); make room"), "{told}");
    assert!(told.contains("events.jsonl`") && told.contains("linearizable valid"), "{told}");
}

#[test]
fn an_io_error_names_its_file_and_gives_a_hint() {
    let bench = Bench::new();
    bench.write("taken", "");
    bench.write("history", r#"{"process":0,"f":"write","key":1,"value":5,"sent":10,"done":20,"outcome":"ok"}"#);
    std::fs::create_dir(bench.path("folder")).expect("a folder");
    let check = |arguments: &[&str], expected: &[&str]| {
        let ended = bench.assize(arguments);
        assert!(ended.code >= 64, "{arguments:?} ended with {}", ended.code);
        for text in expected {
            assert!(ended.err.contains(text), "{arguments:?}: `{text}` is not in\n{}", ended.err);
        }
    };
    check(&["run", "raft-kv", "--runs", "taken/runs"], &["`taken/runs`", "name a folder"]);
    check(&["sim", "--replay", "folder"], &["`folder`", "name a file"]);
    check(&["check", "--certificate", "folder", "history"], &["folder", "name a file"]);
    check(&["new", "plan", "taken/mine"], &["`taken/mine.toml`", "name a folder"]);
}
