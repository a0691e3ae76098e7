//! Tests streams of events and the WebSockets of users, against servers that keep or drop them.

use serde_json::Value;
use testkit::require;

use crate::bench::{Bench, CommandOutput};

const GRPCIO: &str = "/usr/lib/python3/dist-packages/grpc";
const WEBSOCKETS: &str = "/usr/lib/python3/dist-packages/websockets";

/// Two users go through the steps twice.
fn run(bench: &Bench, server: &str, drop: u32, steps: &str) -> CommandOutput {
    bench.write("streams.py", include_str!("streams.py"));
    let service = "service S { rpc Watch(M) returns (stream M); }";
    bench.write("s.proto", &format!("syntax = 'proto3'; package p; message M {{ int32 event_id = 1; }} {service}"));
    let client = if server == "grpc" { "client.proto = 's.proto'" } else { "" };
    let plan = format!(
        "system = {{ kind = 'command', nodes = 1, settle = '0s', start = '/usr/bin/python3 {{plan_dir}}/streams.py {server} {{addr}} {drop}' }}
         {client}
         load = {{ profile = 'closed', processes = 2, iterations = 2 }}
         workload = {{ kind = 'scenario', scenario = [{{ name = 's', step = [{steps}] }}] }}"
    );
    bench.write("plan.toml", &plan);
    bench.assize(&["run", "plan.toml"])
}

/// The count of a row of the table of request times.
fn count(results: &Value, row: &str) -> Option<f64> {
    let rows = results["tables"][0]["rows"].as_array()?;
    rows.iter().find(|it| it[0].as_str().is_some_and(|name| name.starts_with(row)))?[1][0].as_f64()
}

#[test]
#[ignore = "needs websockets: cargo xtask test"]
fn server_sent_events_are_timed_and_checked() {
    require!(&[WEBSOCKETS]);
    let bench = Bench::new();
    let step = |more: &str| {
        format!("{{ request = 'GET /tokens', check.json.'/4/token' = 4, events = {{ until = '[DONE]', {more} }} }}")
    };
    run(&bench, "http", 0, &step("each.present = '/token', at_least = 5")).expect(0);
    let counts = ["connect", "first byte", "first event", "gap"].map(|row| count(&bench.results(), row));
    assert_eq!(counts, [4.0, 4.0, 4.0, 16.0].map(Some));
    run(&bench, "http", 0, &step("gap_within = '20ms'")).expect(1).says(&["each further event within 20ms"]);
    run(&bench, "http", 0, &step("each.not_text = '3'")).expect(1).says(&["(event 4)"]);
    run(&bench, "http", 4, &step("at_least = 1")).expect(1).says(&["streams were dropped", "after 2 events"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn an_endless_grpc_stream_is_read_up_to_its_limit() {
    require!(&[GRPCIO]);
    let bench = Bench::new();
    let steps = "{ request = 'GRPC p.S/Watch', events.count = 3, check.json.'/2/eventId' = 3 },
                 { name = 'timed', request = 'GRPC p.S/Watch', events.lasts = '2500ms' }";
    run(&bench, "grpc", 0, steps).expect(0);
    assert_eq!(count(&bench.results(), "connect"), Some(2.0), "a cancelled stream keeps its connection");
    run(&bench, "grpc", 3, steps).expect(1).says(&["streams were dropped", "going down"]);
}

#[test]
#[ignore = "needs websockets: cargo xtask test"]
fn a_user_keeps_its_websocket_beside_requests_and_answers_heartbeats() {
    require!(&[WEBSOCKETS]);
    let bench = Bench::new();
    let steps = "{ request = 'WS-OPEN /chat', heartbeat = { on = '2', send = '3' }, think = '1500ms' },
                 { request = 'GET /notify', check.text = '茶' },
                 { request = 'WS /chat', events = { count = 1, each.text = 'notified' } },
                 { request = 'WS-CLOSE /chat' }";
    run(&bench, "http", 0, steps).expect(0);
    assert_eq!(bench.results()["scenarios"][0]["completed"], 4);
    run(&bench, "http", 4, steps).expect(1).says(&["streams were dropped without a fault: 1", "code 1011"]);
}
