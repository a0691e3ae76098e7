//! Tests that an operation is credited to the node that answered it, not to one that redirected it.

use std::collections::BTreeSet;

use testkit::http::{Server, Store, Then};

use crate::bench::{Bench, with_settings};

/// The nodes at which this function succeeded in the load phase of the latest run.
pub fn answering_nodes(bench: &Bench, function: &str) -> Vec<String> {
    let operations = bench.assize(&["export", "runs/latest", "--format", "jsonl"]).expect(0).json();
    let answered = operations.iter().filter(|it| it["f"] == function && it["phase"] == "load" && it["outcome"] == "ok");
    let nodes: BTreeSet<&str> = answered.filter_map(|it| it["node"].as_str()).collect();
    nodes.into_iter().map(String::from).collect()
}

fn response(status: u16, headers: &str, body: &str) -> (Vec<u8>, Then) {
    (format!("HTTP/1.1 {status} X\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len()).into(), Then::Keep)
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn an_http_redirect_credits_its_destination_also_through_an_agent() {
    for agents in ["", "agents = [{ host = 'local' }]"] {
        let store = Store::default();
        let leader = Server::start(move |request| {
            let (status, body) = store.handle(request);
            response(status, "", &body)
        });
        let address = leader.address;
        let follower =
            Server::start(move |request| response(307, &format!("Location: http://{address}{}\r\n", request.path), ""));
        let bench = Bench::new();
        let plan = format!(
            "system = {{ endpoints = ['{}', '{address}'], settle = '0s' }}\n\
             client.target = 'any'\n\
             client.get = {{ request = 'GET /{{key}}', missing = [404] }}\n\
             client.put = {{ request = 'PUT /{{key}}', body = '{{value}}' }}\n\
             workload = {{ kind = 'register', keys = 2 }}\n\
             phases = {{ warmup = '0s', load = '500ms', settle = '0s' }}\n\
             [load]\nprofile = 'closed'\nprocesses = 2\nthink = '1ms'\n{agents}",
            follower.address
        );
        bench.write("plan.toml", &plan);
        bench.assize(&["run", "plan.toml", "--quiet"]).expect(0);
        assert_eq!([answering_nodes(&bench, "read"), answering_nodes(&bench, "write")], [["n2"], ["n2"]]);
    }
}

#[test]
fn a_simulated_store_credits_every_write_to_its_leader() {
    let bench = Bench::new();
    let set = ["testbed=simulated", "client.target=any", "faults={}", "phases.load=1s"];
    bench.assize(&with_settings(&["run", "raft-kv", "--quiet", "--seed", "1"], &set)).expect(0);
    assert_eq!(answering_nodes(&bench, "write"), [bench.results()["leaders"][0]["node"].as_str().expect("a leader")]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_client_program_can_name_the_node_that_its_sdk_used() {
    let bench = Bench::new();
    bench.write("client.sh", r#"while read -r line; do echo '{"outcome":"ok","peer":1}'; done"#);
    let plan = "system = { kind = 'command', nodes = 2, start = 'sleep 1000', ready = 'true', settle = '0s' }\n\
                client = { kind = 'stdio', processes = 1, command = 'sh client.sh' }\n\
                workload = { kind = 'register', keys = 1, mix = { read = '100%' } }\n\
                load.rate = '20/s'\nphases = { warmup = '0s', load = '500ms', settle = '0s' }";
    bench.write("plan.toml", plan);
    let ended = bench.assize(&["run", "plan.toml", "--quiet"]);
    assert!(ended.code <= 2, "{}", ended.err);
    assert_eq!(answering_nodes(&bench, "read"), ["n2"]);
}
