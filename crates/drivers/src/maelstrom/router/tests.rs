//! Tests of the router and its services, with the test in the role of the nodes.

use super::*;

fn settings(workload: MaelstromWorkload) -> NetworkSettings {
    NetworkSettings {
        dialect: workload,
        latency: Duration::from_millis(100),
        spread: LatencyDistribution::Constant,
        names: vec!["n1".into(), "n2".into()],
        is_named: false,
        neighbours: None,
    }
}

fn at(ms: u64) -> Time {
    Time::ZERO + Duration::from_millis(ms)
}

/// Two nodes that have completed the handshake.
fn router(workload: MaelstromWorkload) -> MaelstromRouter {
    let mut router = MaelstromRouter::new(&settings(workload), Some(1.0), Duration::from_secs(5), Seed(1));
    for node in 0..2 {
        router.node_started(at(0), node);
        assert!(router.deliver(at(0))[0].1.contains("\"node_ids\":[\"n1\",\"n2\"]"));
        router.node_output(
            at(0),
            node,
            b"{\"src\":\"n1\",\"dest\":\"c0\",\"body\":{\"type\":\"init_ok\",\"in_reply_to\":1}}\n",
        );
        assert!(router.ready(node).is_err());
        router.deliver(at(0));
        assert!(router.ready(node).is_ok());
    }
    router
}

fn node_sends(router: &mut MaelstromRouter, now: Time, node: usize, dest: &str, body: &str) {
    router.node_output(now, node, format!("{{\"src\":\"n1\",\"dest\":\"{dest}\",\"body\":{body}}}\n").as_bytes());
}

#[test]
fn only_messages_between_nodes_have_latency() {
    let mut router = router(MaelstromWorkload::Broadcast);
    router.client_request(at(1), 7, 0, r#"{"type":"read","msg_id":3}"#);
    let lines = router.deliver(at(1));
    assert!(lines[0].1.contains(r#""src":"c8""#), "{lines:?}");
    node_sends(&mut router, at(1), 0, "c8", r#"{"type":"read_ok","messages":[],"in_reply_to":3}"#);
    node_sends(&mut router, at(1), 0, "n2", r#"{"type":"gossip"}"#);
    assert!(router.deliver(at(1)).is_empty());
    assert_eq!(router.take_replies(), [(7, "{\"in_reply_to\":3,\"messages\":[],\"type\":\"read_ok\"}\n".to_string())]);
    assert_eq!(router.next_delivery(), Some(at(101)));
    assert_eq!(router.deliver(at(101))[0].0, 1);
    assert_eq!(router.message_counts.nodes, 1);
}

#[test]
fn a_cut_link_loses_what_arrives_while_it_is_cut() {
    let mut router = router(MaelstromWorkload::Broadcast);
    node_sends(&mut router, at(0), 0, "n2", r#"{"type":"a"}"#);
    router.set_link(0, 1, LinkRule::CUT);
    assert!(router.deliver(at(100)).is_empty());
    node_sends(&mut router, at(100), 0, "n2", r#"{"type":"b"}"#);
    router.set_link(0, 1, LinkRule::CLEAR);
    assert!(router.deliver(at(200))[0].1.contains("\"b\""));
    assert_eq!((router.counters(0, 1).dropped, router.counters(0, 1).forwarded), (1, 1));
}

#[test]
fn a_violation_is_reported_once_with_a_hint() {
    let mut router = router(MaelstromWorkload::Echo);
    router.node_output(at(0), 0, b"starting 1...\nstarting 2...\n");
    node_sends(&mut router, at(0), 1, "n9", "{}");
    router.client_request(at(0), 0, 0, r#"{"type":"echo","echo":"hello","msg_id":5}"#);
    router.deliver(at(0));
    node_sends(&mut router, at(0), 0, "c1", r#"{"type":"echo_ok","echo":"hullo","in_reply_to":5}"#);
    router.deliver(at(0));
    let reported: Vec<String> =
        router.violations.iter().map(|it| format!("{} {}x {}", it.node, it.times, it.text)).collect();
    assert!(
        reported[0].starts_with("n1 2x printed `starting 1...`") && reported[0].contains("standard error"),
        "{reported:?}"
    );
    assert_eq!(reported[1], "n2 1x wrote to \"n9\", which does not exist; the nodes are n1 to n2");
    assert_eq!(
        reported[2],
        "n1 1x answered with `echo_ok` whose `echo` must be the text of the request, but is \"hullo\""
    );
    assert!(router.take_replies()[0].1.contains(r#""type":"error""#), "the client does not see it");
}

#[test]
fn a_reply_after_the_timeout_is_no_success() {
    let mut router = router(MaelstromWorkload::UniqueIds);
    router.client_request(at(0), 0, 1, r#"{"type":"generate","msg_id":1}"#);
    node_sends(&mut router, at(5_001), 1, "c1", r#"{"type":"generate_ok","id":1,"in_reply_to":1}"#);
    router.deliver(at(5_001));
    assert!(router.take_replies().is_empty());
    let (node, text) = &router.violations()[0];
    assert!(*node == NodeId(1) && text.contains("0 of 1 requests succeeded"), "{text}");
}

#[test]
fn envelopes_and_handshakes_are_checked() {
    let first_problem = |line: &str| {
        let mut router =
            MaelstromRouter::new(&settings(MaelstromWorkload::Echo), None, Duration::from_secs(5), Seed(1));
        router.node_started(at(0), 0);
        router.node_output(at(0), 0, format!("{line}\n").as_bytes());
        router.deliver(at(0));
        router.violations().remove(0).1
    };
    assert!(first_problem(r#"{"src":null,"dest":"n2","body":{}}"#).starts_with("wrote as `src` null"));
    assert!(first_problem(r#"{"src":"n1","dest":"n2","type":"a","body":{}}"#).starts_with("sent `type` beside `body`"));
    assert!(first_problem(r#"{"src":"n1","dest":"c0","body":{"type":"init_ok"}}"#).ends_with("as `in_reply_to`"));
}

#[test]
fn output_without_end_ends_the_run() {
    let mut one_line = router(MaelstromWorkload::Echo);
    (0..=MAX_LINE_BYTES >> 20).for_each(|_| one_line.node_output(at(0), 1, &vec![b'x'; 1 << 20]));
    assert!(one_line.fatal_error().is_some_and(|why| why.starts_with("n2 printed a line of more than 16 MB")));
    let mut many_lines = router(MaelstromWorkload::Echo);
    many_lines.node_output(at(0), 0, "y\n".repeat(MAX_STRAY_LINES as usize).as_bytes());
    assert!(many_lines.fatal_error().is_some_and(|why| why.starts_with("n1 prints lines like `y` without end")));
}

#[test]
fn the_replicas_of_lww_kv_lag_and_converge() {
    let mut services = Services::new(Seed(1).rng());
    let mut request = |body: String| services.answer(Service::LwwKv, "n1", &MessageBody::parse(&body).unwrap()).value;
    let read = |key| format!(r#"{{"type":"read","key":{key}}}"#);
    let mut missed = 0;
    for key in 0..100 {
        request(format!(r#"{{"type":"write","key":{key},"value":{key}}}"#));
        missed += u32::from(request(read(key))["code"] == 20);
    }
    assert!(missed > 10, "{missed}");
    assert!((0..100).all(|key| request(read(key))["value"] == key));
}

#[test]
fn stores_keep_large_integers_apart() {
    let mut services = Services::new(Seed(1).rng());
    let mut request = |body: &str| services.answer(Service::LinKv, "n1", &MessageBody::parse(body).unwrap()).text;
    request(r#"{"type":"write","key":1,"value":1180591620717411303425}"#);
    assert!(request(r#"{"type":"cas","key":1,"from":1180591620717411303426,"to":0}"#).contains(r#""code":22"#));
    assert!(request(r#"{"type":"read","key":1}"#).contains(r#""value":1180591620717411303425"#));
}

#[test]
fn services_answer_as_strongly_as_they_are_called() {
    let mut services = Services::new(Seed(1).rng());
    let mut call = |service, caller: &str, body: &str| {
        let reply = services.answer(service, caller, &MessageBody::parse(body).unwrap()).value;
        reply["value"].as_i64().or(reply["code"].as_i64()).or(reply["ts"].as_i64()).unwrap_or(-1)
    };
    assert_eq!(call(Service::LinKv, "n1", r#"{"type":"read","key":"a"}"#), 20);
    assert_eq!(
        call(Service::LinKv, "n1", r#"{"type":"cas","key":"a","from":0,"to":1,"create_if_not_exists":true}"#),
        -1
    );
    assert_eq!(call(Service::LinKv, "n2", r#"{"type":"cas","key":"a","from":0,"to":2}"#), 22);
    assert_eq!(call(Service::LinKv, "n2", r#"{"type":"read","key":"a"}"#), 1);
    assert_eq!([0, 1].map(|_| call(Service::LinTso, "n1", r#"{"type":"ts"}"#)), [0, 1]);
    let mut stale = 0;
    let mut back = 0;
    for value in 0..300 {
        call(Service::SeqKv, "writer", &format!(r#"{{"type":"write","key":1,"value":{value}}}"#));
        assert_eq!(call(Service::SeqKv, "writer", r#"{"type":"read","key":1}"#), value, "who wrote it sees it");
        let found = call(Service::SeqKv, "reader", r#"{"type":"read","key":1}"#);
        if found != 20 {
            assert!(found >= back, "{found} after {back}");
            back = found;
            stale += u64::from(found < value);
        }
    }
    assert!(stale > 100, "{stale}");
}
