//! MapReduce over the user's files and commands.

use std::fs;

use crate::bench::{Bench, CommandOutput, with_settings};

const SUM: &str = r#"awk -F '\t' '{ n[$1] += $2 } END { for (w in n) print w "\t" n[w] }' | LC_ALL=C sort"#;

/// Runs jobs over two small files for a moment, without faults.
fn run(bench: &Bench, set: &[&str]) -> CommandOutput {
    fs::create_dir_all(bench.path("texts")).unwrap();
    bench.write("texts/a", "to be or\nnot to be\n");
    bench.write("texts/b", "be quick");
    let short = ["system.input=texts", "system.split=12B", "system.reduces=1", "system.nodes=3", "faults.at=[]"];
    let phases = [
        "phases.load=1s",
        "phases.settle=0s",
        "recovery.required=false",
        "workload.mix={ read = '0%', write = '100%' }",
    ];
    bench.assize(&with_settings(&["run", "mapreduce", "--seed", "1"], &[&short, &phases[..], set].concat()))
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn commands_count_the_words_of_files() {
    let bench = Bench::exclusive();
    bench.write("map.sh", r#"awk '{ for (i = 1; i <= NF; i++) print $i "\t1" }'"#);
    bench.write("sum.sh", SUM);
    run(&bench, &["system.mapper=sh map.sh", "system.combiner=sh sum.sh", "system.reducer=sh sum.sh"]).expect(0);
    let output = fs::read_to_string(bench.path("runs/latest/output/job-1/part-00000")).unwrap();
    assert_eq!(output, "be\t3\nnot\t1\nor\t1\nquick\t1\nto\t2\n");
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn a_combiner_that_changes_the_result_is_invalid() {
    let bench = Bench::exclusive();
    run(&bench, &["system.mapper=cat", "system.combiner=head -n 1"]).expect(1);
    let reasons = bench.results()["reasons"].to_string();
    assert!(reasons.contains("not equal to a sequential run"), "{reasons}");
    assert_ne!(bench.assize(&["check", "runs/latest"]).code, 0);
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn a_mapper_that_fails_is_quoted() {
    let bench = Bench::exclusive();
    run(&bench, &["system.mapper=echo no such table >&2; exit 3"]).expect(2);
    let results = bench.results();
    let tasks = results["tasks"].as_array().expect("tasks");
    assert!(tasks.iter().any(|task| task["error"] == "the mapper ended with exit status: 3: no such table"));
    assert!(results["reasons"].to_string().contains("no job was completed"), "{}", results["reasons"]);
}
