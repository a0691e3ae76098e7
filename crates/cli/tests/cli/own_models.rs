//! Tests the workload `custom`, and `assize check` with a model of one's own.

use std::process::Command;

use crate::bench::{Bench, CommandOutput, root, with_settings};

mod decorators;
mod echoes;
mod keys;
mod types;
mod unknown_outcomes;

/// Writes `histories.py`'s histories of an object, and returns the names of their files.
fn write_histories(bench: &Bench, object: &str, count: usize) -> Vec<String> {
    let mut python = Command::new("python3");
    python.arg(root().join("crates/bench/own_models/histories.py")).args([object, "small", &count.to_string()]);
    assert!(python.current_dir(bench.path("")).status().unwrap().success());
    (0..count).map(|seed| format!("{object}-{seed}.jsonl")).collect()
}

fn compare_with_built_in_checkers(count: usize) {
    for object in ["register", "fifo-queue"] {
        let bench = Bench::new();
        let files = write_histories(&bench, object, count);
        let verdicts = |options: [&str; 2]| {
            let arguments = ["check", "--json"].into_iter().chain(options).chain(files.iter().map(String::as_str));
            let lines = bench.assize(&Vec::from_iter(arguments)).expect(1).json();
            Vec::from_iter(lines.iter().map(|line| (line["file"].clone(), line["verdict"].clone())))
        };
        let model = root().join(format!("crates/bench/own_models/{}.py", object.replace('-', "_")));
        let expected = verdicts(["--workload", object]);
        assert_eq!(verdicts(["--model", model.to_str().unwrap()]), expected);
        for verdict in ["valid", "invalid"] {
            assert!(expected.iter().filter(|(_, it)| it == verdict).count() > count / 5, "too few are {verdict}");
        }
    }
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn models_give_the_verdicts_of_the_built_in_checkers() {
    compare_with_built_in_checkers(20);
}

#[test]
#[ignore = "takes minutes: cargo xtask accept own-models"]
fn they_do_on_a_thousand_histories() {
    compare_with_built_in_checkers(500);
}

/// Checks operations that follow each other, each given as `NAME; ARGUMENT; ANSWER`.
fn check(script: &str, operations: &[&str]) -> CommandOutput {
    let events = |(process, operation): (usize, &&str)| {
        let [name, argument, answer] = Vec::from_iter(operation.split("; "))[..] else { panic!("{operation}") };
        let event = |fields: &str| format!("{{:process {process} :f :{name} {fields}}}\n");
        let completion = match answer {
            "?" => ":type :info".into(),
            "refused" => ":type :fail :error :precondition-failed".into(),
            value => format!(":type :ok :value {value}"),
        };
        event(&format!(":type :invoke :value {argument}")) + &event(&completion)
    };
    let bench = Bench::new();
    bench.write("history.edn", &String::from_iter(operations.iter().enumerate().map(events)));
    bench.write("model.py", &format!("from assize_model import *\n{script}"));
    bench.assize(&["check", "history.edn", "--model", "model.py"])
}

const NOTES: &str = "
class Notes(Model):
    def __init__(self):
        self.notes = {}
    def add(self, text):
        id = any_value()
        require(all(id > old for old in self.notes))
        self.notes[id] = text
        return id
    def list(self):
        return sorted(self.notes.items())
    def by_id(self):
        return self.notes
    def pop(self):
        if not self.notes:
            raise Refused
        return self.notes.pop(any_of(self.notes))
";

#[test]
#[ignore = "slow: cargo xtask test"]
fn the_server_chooses_within_what_the_model_allows() {
    let unseen_ids = ["add; :a; ?", "add; :b; 5", "add; :c; ?", "list; nil; [[3 :a] [5 :b] [8 :c]]"];
    check(NOTES, &unseen_ids).expect(0);
    check(NOTES, &["add; :a; 9", "add; :b; ?", "list; nil; [[3 :b] [9 :a]]"]).expect(1);
    check(NOTES, &[&unseen_ids[..], &["by-id; nil; {4 :a 5 :b 8 :c}"]].concat()).expect(1);
    check(NOTES, &["add; :a; 1", "add; :b; ?", "by-id; nil; {1 :a 2 :b}", "add; :c; 3"]).expect(0);
    check(NOTES, &["add; :a; 5", "add; :b; 4"])
        .expect(1)
        .says(&["`require(all(id > old for old in self.notes))` fails"]);
    check(NOTES, &["add; :a; 1", "add; :b; 2", "pop; nil; ?", "pop; nil; :a", "pop; nil; refused"]).expect(0);
    check(NOTES, &["add; :a; 1", "add; :b; 2", "pop; nil; refused"]).expect(1).says(&[
        "state before: Notes(notes={1: 'a', 2: 'b'})",
        "the system: pop() -> refused",
        "the model allows: \"a\", or \"b\"",
    ]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_mistake_in_the_model_is_unknown() {
    for (body, reason) in [
        ("return {}[7]", "model.py\", line 6, in next"),
        ("self.seen.append(1); return len(self.seen)", "not deterministic"),
        ("return random.randrange(10**9)", "not deterministic"),
        ("return sum(any_of(range(9)) for _ in range(9))", "too many states"),
        ("os._exit(3)", "has ended"),
        ("time.sleep(1000)", "it hangs"),
    ] {
        let script = format!("import os, random, time\nclass M(Model):\n seen = []\n def next(self):\n  {body}");
        check(&script, &["next; nil; 1", "next; nil; 2"]).expect(2).says(&[reason]);
    }
    check("@rule\ndef holds(history):\n return False", &["next; nil; 1"]).expect(2).says(&["must `yield`"]);
}

pub fn seats() -> Bench {
    let bench = Bench::new();
    bench.assize(&["new", "example", "seats"]).expect(0);
    bench
}

/// The ticket shop, with these replacements in its script.
fn seats_with(replacements: &[(&str, &str)]) -> Bench {
    let bench = seats();
    let mut script = std::fs::read_to_string(bench.path("seats/model.py")).unwrap();
    for (old, new) in replacements {
        assert!(script.contains(old), "the script has no `{old}`");
        script = script.replace(old, new);
    }
    bench.write("seats/model.py", &script);
    bench
}

fn run_seats(bench: &Bench, set: &[&str]) -> CommandOutput {
    let run = ["run", "seats/plan.toml", "--seed=1", "--set=client.processes=2", "--set=phases.load=2s"];
    bench.assize(&with_settings(&run, set))
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_rule_waits_for_the_end_and_its_verdict_is_stored() {
    testkit::require!(virtual time);
    let bench = seats();
    let run = ["run", "seats/mail.toml", "--seed=1", "--set=load.rate=10/s", "--set=recovery.timeout=4s"];
    bench.assize(&run).expect(0);
    let explanation = ["broken rule, `every_ticket_is_mailed`", "was never mailed", "reserve(seat="];
    bench.assize(&[&run[..], &["--set=system.vars.mistake=forgets-mail"]].concat()).expect(1).says(&explanation);
    bench.write("seats/mail.py", "open('executed', 'w')");
    bench.assize(&["check", "runs/latest"]).expect(1).says(&explanation);
    std::fs::remove_file(bench.path("runs/latest/report.html")).unwrap();
    bench.assize(&["report", "runs/latest"]);
    assert!(std::fs::read_to_string(bench.path("runs/latest/report.html")).unwrap().contains("was never mailed"));
    bench.assize(&["runs"]).expect(0);
    assert!(!bench.path("executed").exists());
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_trial_compares_model_and_system() {
    testkit::require!(virtual time);
    let bench = seats();
    bench.assize(&["new", "model", "shop"]).expect(0);
    bench.assize(&["try", "shop.toml"]).expect(0).says(&["cancel, key", "as the script says"]);
    let script = std::fs::read_to_string(bench.path("shop.py")).unwrap();
    bench.write("shop.py", &script.replace("del self.seats[ticket]", "pass"));
    bench.assize(&["try", "shop.toml"]).expect(2).says(&["with one client", "the model allows"]);
    bench.assize(&["try", "shop.toml", "--set=workload.kind=register"]).refuses(65, &["operations of its own"]);
}

#[test]
#[ignore = "needs node: cargo xtask test"]
fn another_language_has_operations_and_a_model() {
    testkit::require!(virtual time);
    testkit::require!(&["node"]);
    seats().assize(&["try", "seats/javascript.toml"]).expect(0).says(&["as the script says"]);
}
