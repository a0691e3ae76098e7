//! Tests that `--times` and `--set` are spelled the same on all subcommands.

use crate::bench::{Bench, CommandOutput};

const HISTORY: &str = "{:type :invoke :process 0 :f :read}\n{:type :ok :process 0 :f :read :value 0}\n";

fn assize(line: &str) -> CommandOutput {
    let bench = Bench::new();
    bench.write("h.edn", HISTORY);
    bench.assize(&line.split(' ').collect::<Vec<_>>())
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn times_and_set_mean_the_same_on_each_subcommand() {
    for (line, expected) in [
        ("sim paxos --whole --json --times 2", "\"runs\":2,"),
        ("sim paxos --bugs --bug own-value-first --times 2", "found 2 of 2"),
        ("hashing jump --keys 10 --times 2", "of 2 repetitions"),
        ("check h.edn --set initial=0", " valid"),
        ("check h.edn --set workload.initial=0", " valid"),
        ("list protocols", "raft-kv"),
    ] {
        let output = assize(line).expect(0).says(&[expected]);
        assert_eq!(output.err, "", "{line}");
    }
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
