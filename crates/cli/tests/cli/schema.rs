//! `assize new`: the schemas, checked by an outside validator, and the examples without the sources.

use std::path::PathBuf;
use std::process::Command;

use crate::bench::{Bench, CommandOutput, root};

pub const VALIDATOR: &str = "/usr/lib/python3/dist-packages/jsonschema";

/// What the validator objects to in these files, a line each.
pub fn objections(bench: &Bench, files: &[PathBuf]) -> String {
    bench.assize(&["new", "schema", "schemas"]).expect(0);
    let mut command = Command::new("/usr/bin/python3");
    command.arg(root().join("crates/cli/tests/cli/validate.py")).arg(bench.path("schemas")).args(files);
    CommandOutput::of(command.output().expect("Python runs")).expect(0).out
}

/// The files that git tracks under these patterns, from the root of the repository.
pub fn tracked(patterns: &[&str]) -> Vec<String> {
    let output = Command::new("git").arg("ls-files").args(patterns).current_dir(root()).output();
    CommandOutput::of(output.expect("git runs")).expect(0).out.lines().map(String::from).collect()
}

#[test]
#[ignore = "needs jsonschema: cargo xtask test"]
fn our_plans_and_suites_fit_the_schemas() {
    testkit::require!(&[VALIDATOR, "git"]);
    let folders = ["plans", "examples", "suites", "crates/import/testdata", "crates/cli/templates"];
    let files = tracked(&folders).into_iter().filter(|file| file.ends_with(".toml") && !file.ends_with("Cargo.toml"));
    let files = Vec::from_iter(files.map(|file| root().join(file)));
    assert!(files.len() > 150, "{files:?}");
    let objections = objections(&Bench::new(), &files);
    assert!(objections.is_empty(), "{objections}");
}

#[test]
#[ignore = "needs jsonschema: cargo xtask test"]
fn mistakes_do_not_fit_the_schemas() {
    testkit::require!(&[VALIDATOR]);
    let mistakes = [
        ("sede = 1", "sede"),
        ("system.nodse = 3", "nodse"),
        ("system.nodes = 'three'", "three"),
        ("system.kind = 'comand'", "comand"),
        ("system.roles.db.strat = 'x'", "strat"),
        ("client.put.reqest = 'PUT /'", "reqest"),
        ("faults.at = [{ kind = 'kill', last = '1s' }]", "last"),
        ("faults.at = [{ kind = 'kil' }]", "kil"),
        ("workload.scenario = [{ step = [{ step = [{ check.staus = 200 }] }] }]", "staus"),
        ("case = [{ id = 'a', retry = 1 }]", "retry"),
        ("defaults.timout = '1s'", "timout"),
    ];
    let bench = Bench::new();
    let write = |(text, wrong): &(&str, &str)| {
        bench.write(wrong, text);
        bench.path(wrong)
    };
    let objections = objections(&bench, &Vec::from_iter(mistakes.iter().map(write)));
    for (text, wrong) in mistakes {
        assert!(objections.contains(&format!("'{wrong}'")), "{text}:\n{objections}");
    }
}

#[test]
fn a_new_suite_names_its_schema_and_passes() {
    let bench = Bench::new();
    bench.assize(&["new", "suite", "mine"]).expect(0);
    let text = std::fs::read_to_string(bench.path("mine.toml")).unwrap();
    let schema = text.lines().next().unwrap().strip_prefix("#:schema ").expect("the line for editors");
    assert!(bench.path(schema).is_file());
    bench.assize(&["suite", "mine.toml"]).expect(0);
}

#[test]
fn every_example_is_in_the_binary() {
    testkit::require!(&["git"]);
    let bench = Bench::new();
    for file in tracked(&["examples"]).iter().filter(|file| !file.ends_with("Cargo.lock")) {
        let copy = file.strip_prefix("examples/").unwrap();
        let name = copy.split('/').next().unwrap();
        if !bench.path(name).exists() {
            bench.assize(&["new", "example", name]).expect(0);
        }
        assert!(bench.path(copy).is_file(), "crates/cli/src/examples.rs lacks {file}");
    }
    bench.assize(&["new", "example", "store"]).refuses(64, &["exists already"]);
    bench.assize(&["new", "example", "stor"]).refuses(64, &["`store`"]);
}

#[test]
fn an_example_brings_the_examples_that_it_uses() {
    let bench = Bench::new();
    bench.assize(&["new", "example", "checkout"]).expect(0).says(&["assize explore checkout/plan.toml"]);
    assert!(rustix::fs::access(bench.path("compose/import-image.sh"), rustix::fs::Access::EXEC_OK).is_ok());
}

#[test]
fn a_new_plan_leaves_an_edited_schema() {
    let bench = Bench::new();
    bench.write("assize-plan.schema.json", "mine");
    bench.assize(&["new", "plan", "first"]).expect(0).says(&["assize new schema"]);
    assert_eq!(std::fs::read_to_string(bench.path("assize-plan.schema.json")).unwrap(), "mine");
}
