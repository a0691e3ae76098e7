//! Tests that a hold in a Go program stops only its goroutine. The server is `goroutine_holds.go`.
#![cfg(target_arch = "x86_64")]

use std::process::Command;

use crate::bench::Bench;

const PLAN: &str = "testbed = 'virtual'\nseed = 1\nload.rate = '10/s'\nphases = { warmup = '0s', load = '4s' }\n\
    system = { kind = 'command', start = './server {addr}' }\nworkload = { kind = 'register', keys = 1 }\n\
    client = { get = { request = 'GET /{key}', missing = [404] }, put = { request = 'PUT /{key}={value}' } }\n\
    [[faults.at]]\nat = '0s'\nlasts = '2s'\nkind = 'hold'\ntarget = 'n1'\nfunctions = ['main.commit']\n\
    span = '1500ms..1500ms'\nshare = '100%'\nlimit = 1\n";

#[test]
#[ignore = "slow: cargo xtask test"]
fn the_other_goroutines_run_and_collect_garbage_during_a_hold() {
    testkit::require!(virtual time);
    testkit::require!(&["go"], root = false);
    let bench = Bench::new();
    bench.write("main.go", include_str!("goroutine_holds.go"));
    bench.write("plan.toml", PLAN);
    for flags in ["-ldflags=", "-ldflags=-s"] {
        let mut go = Command::new("go");
        go.args(["build", flags, "-o", "server", "main.go"]).env("GOPROXY", "off");
        assert!(go.current_dir(bench.path(".")).status().unwrap().success());
        bench.assize(&["run", "plan.toml"]).expect(0);
        let log = std::fs::read_to_string(bench.path("runs/latest/nodes/n1/log")).unwrap();
        assert_eq!(log.trim(), "overtaken by 30");
        let digest = bench.digest();
        bench.assize(&["run", "plan.toml"]).expect(0);
        assert_eq!(bench.digest(), digest);
        if flags == "-ldflags=" {
            // The runtime calls this helper even while it takes the goroutine to be in a system call.
            let plan = PLAN.replace("main.commit", "gosave_systemstack_switch").replace("limit = 1", "limit = 500");
            bench.write("helper.toml", &plan.replace("1500ms..1500ms", "1ms..1ms"));
            bench.assize(&["run", "helper.toml"]).expect(0);
        }
    }
}
