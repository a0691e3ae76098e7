//! Tests `assize maelstrom test` with the Python and JavaScript nodes of `examples/glomers`.

use crate::bench::{Bench, CommandOutput};

fn test(bench: &Bench, options: &[&str]) -> CommandOutput {
    bench.assize_in_root(&[&["maelstrom", "test", "--seed", "1"], options].concat())
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn a_broadcast_that_tries_again_survives_a_partition_and_repeats() {
    testkit::require!(&["python3"]);
    let bench = Bench::exclusive();
    let run = || {
        let partition = ["--nemesis", "partition", "--nemesis-interval", "3"];
        let node = ["-w", "broadcast", "--bin", "examples/glomers/broadcast.py", "--latency", "100", "--rate", "10"];
        let ended = test(&bench, &[&node[..], &partition, &["--time-limit", "8"]].concat()).expect(0);
        (ended.out, bench.digest())
    };
    let (told, digest) = run();
    assert!(told.contains("messages for each operation") && told.contains("time until every node"), "{told}");
    assert_eq!(digest, run().1, "the same seed has the same end");
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn by_the_clock_a_test_takes_as_long_as_it_should_and_leaves_nothing() {
    testkit::require!(&["python3"]);
    let bench = Bench::exclusive();
    let node = ["-w", "broadcast", "--bin", "examples/glomers/broadcast.py", "--node-count", "3", "--rate", "20"];
    let ended = test(&bench, &[&node[..], &["--time-limit", "2", "--clock", "real"]].concat()).expect(0);
    assert!(ended.out.contains("by this machine's clock"), "{}", ended.out);
    let left = std::process::Command::new("pgrep").args(["-f", "glomers/broadcast.py"]).output().expect("pgrep");
    assert_eq!(String::from_utf8_lossy(&left.stdout), "");
}

#[test]
#[ignore = "needs node: cargo xtask test"]
fn a_counter_that_overwrites_others_is_found() {
    testkit::require!(&["node"]);
    let bench = Bench::new();
    let node = ["-w", "g-counter", "--bin", "examples/glomers/counter.js", "--node-count", "3"];
    let ended = test(&bench, &[&node[..], &["--rate", "50", "--time-limit", "3"]].concat()).expect(1);
    assert!(ended.out.contains("wrong sum"), "{}", ended.out);
}

#[test]
fn what_a_node_does_wrong_is_reported_with_a_hint() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let one = |node: &str| test(&bench, &["-w", "echo", "--node-count", "1", "--time-limit", "1", "--bin", node]);
    one("./no-such-node").refuses(69, &["the program `./no-such-node`", "build it"]);
    bench.write("lost.sh", "#!/no/such/shell -e\n");
    one(&bench.path("lost.sh").display().to_string()).refuses(69, &["`/no/such/shell`, which is to run"]);
    // It says hello on its standard output, answers the greeting, and ends.
    let greeting = r#"{"src":"n0","dest":"c0","body":{"type":"init_ok","in_reply_to":1}}"#;
    bench.write("node.sh", &format!("#!/bin/sh\necho hello\nread line\necho '{greeting}'\nsleep 0.3\n"));
    std::fs::set_permissions(bench.path("node.sh"), std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    let told = one(&bench.path("node.sh").display().to_string()).expect(1);
    assert!(told.out.contains("printed `hello`, which is no message"), "{}", told.out);
    assert!(told.out.contains("ended by itself"), "{}", told.out);
    test(&bench, &["-w", "brodcast", "--bin", "x"]).refuses(64, &["choose one of echo, unique-ids, broadcast"]);
}
