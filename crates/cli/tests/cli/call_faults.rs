//! Tests faults at calls in virtual time, and their record. `call_faults.py` checks what each end sees.

use crate::bench::{Bench, read_lines};

const PLAN: &str = "seed = 1
testbed = 'virtual'
phases = { load = '1s', settle = '0s' }
tests.calls = { command = '/usr/bin/python3 {plan_dir}/app.py test', repeat = false }
[system]
kind = 'command'
roles.app.start = '/usr/bin/python3 {plan_dir}/app.py app {ip} {port} {store.addr}'
roles.store.start = '/usr/bin/python3 {plan_dir}/app.py store {ip} {port} {dir}'";

#[test]
fn each_fault_hits_its_call_and_the_record_shows_it() {
    testkit::require!(virtual time);
    testkit::require!(&["/usr/bin/python3"]);
    let bench = Bench::new();
    bench.write("plan.toml", PLAN);
    bench.write("app.py", include_str!("call_faults.py"));
    bench.assize(&["run", "plan.toml"]).expect(0);
    let mut shown = Vec::new();
    for call in read_lines(&bench.path("runs/latest/calls.jsonl")).iter().filter(|call| call["from"] == "n1") {
        let parts = [&call["values"][0], &call["reply"]["text"], &call["fault"]["kind"]];
        shown.push(parts.map(|part| part.as_str().unwrap_or("-")).join(" "));
    }
    let expected = "0 200 lost-reply, 1 - reset, 2 - kill, 3 200 kill, 4 - kill, 5 200 kill, 6 200 -, 7 200 -, \
        20 200 delay, 21 200 -, 22 200 delay, 23 200 lost-reply, 23 - http-error";
    assert_eq!(shown.join(", "), expected);
}

const ONE_WAY_PLAN: &str = "seed = 1
testbed = 'virtual'
phases = { load = '4s', settle = '0s' }
tests.wait = { command = 'sleep 4', repeat = false }
faults.at = [{ at = '0s', lasts = '3s', kind = 'reset', from = 'app', target = 'log', matching = '^turn ', nth = 4 }]
[system]
kind = 'command'
roles.app.start = 'python3 -S {plan_dir}/node.py {ip} {port} {log.addr}'
roles.log = { start = 'python3 -S {plan_dir}/node.py {ip} {port}', clients = false }";

#[test]
fn a_fault_hits_one_of_several_messages_without_a_reply() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    bench.write("plan.toml", ONE_WAY_PLAN);
    bench.write("node.py", include_str!("one_way_calls.py"));
    bench.assize(&["run", "plan.toml"]).expect(0);
    let mut calls = read_lines(&bench.path("runs/latest/calls.jsonl"));
    calls.retain(|call| call["from"] == "n1");
    let faults = Vec::from_iter(calls.iter().map(|call| call["fault"]["kind"].as_str().unwrap_or("-")));
    assert_eq!(faults, ["-", "-", "-", "reset"]);
}
