//! Tests that `--times` and `--set` are spelled the same on all subcommands, and that the old
//! spellings still do the same.

use crate::bench::{Bench, CommandOutput};

const HISTORY: &str = "{:type :invoke :process 0 :f :read}\n{:type :ok :process 0 :f :read :value 0}\n";

fn assize(line: &str) -> CommandOutput {
    let bench = Bench::new();
    bench.write("h.edn", HISTORY);
    bench.assize(&line.split(' ').collect::<Vec<_>>())
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn old_and_new_spellings_do_the_same() {
    let bugs = "sim paxos --bugs --bug own-value-first";
    for (line, spellings, expected) in [
        ("sim paxos --whole --json {}", &["--times 2", "--runs 2"][..], "\"runs\":2,"),
        (&format!("{bugs} {{}}"), &["--times 2", "--bases 2"], "found 2 of 2"),
        ("hashing jump --keys 10 {}", &["--times 2", "--rounds 2"], "of 2 repetitions"),
        ("check h.edn {}", &["--set initial=0", "--set workload.initial=0", "--option initial=0"], " valid"),
        ("list {}", &["protocols", "specimens"], "raft-kv"),
    ] {
        for spelling in spellings {
            let output = assize(&line.replace("{}", spelling)).expect(0).says(&[expected]);
            assert_eq!(output.err, "", "{line} with {spelling}");
        }
    }
    // `--runs` never applied to `--bugs`, nor `--bases` to anything else.
    assize(&format!("{bugs} --bases 1 --runs 2")).expect(0).says(&["`--runs` is ignored", "found 1 of 1"]);
    assize("sim --times 1 --runs 2").expect(64);
}

#[test]
fn every_set_takes_key_and_value() {
    for command in ["run", "compare a b", "capacity a", "check a", "sim", "sim --exhaustive"] {
        assize(&format!("{command} --set rate")).expect(64).says(&["--set <KEY=VALUE>", "expected `KEY=VALUE`"]);
    }
    for key in ["bug", "system.bug"] {
        assize(&format!("sim paxos --exhaustive --nodes 3 --operations 2 --timeouts 0 --set {key}=read-local"))
            .expect(1);
    }
}

#[test]
fn help_shows_no_old_spelling() {
    for (command, old) in [
        ("sim", "--runs"),
        ("sim", "--bases"),
        ("hashing", "--rounds"),
        ("maelstrom test", "--seeds"),
        ("check", "--option"),
    ] {
        let help = assize(&format!("{command} --help")).expect(0).out;
        assert!(!help.contains(old), "{help}");
    }
}
