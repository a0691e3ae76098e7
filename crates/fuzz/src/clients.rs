//! Fuzzes the bytes received by the drivers' clients, the probes and the Maelstrom router.
//!
//! The first byte selects a plan and the second an operation. Each part of the rest is one read.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use base::{NodeId, Seed, Time};
use drivers::http::protocols::{Schema, decode_grpc_response};
use history::Invocation;
use proto::client::{ConnectionEnd, Effect, Effects};
use proto::{TimerId, Token};
use runner::RunPlan;
use sut::{LeaderProbe, ReadinessProbe};

use crate::input::{SEPARATOR, Target, choose, numbered, parts, site, valid_plan};

pub const HTTP_PLAN: &str = "system.endpoints = ['127.0.0.1:1']
client.get = { request = 'GET /kv/{key}', json = '/value' }
client.put = { request = 'PUT /kv/{key}', body = '{value}' }";

pub const SCENARIO_PLAN: &str = "system.endpoints = ['127.0.0.1:1']
workload.kind = 'scenario'
[[workload.scenario]]
name = 'page'
step = [{ request = 'GET /a/b', take = { a = 'text value=\"*\"', b = 'header Location', c = 'cookie s' } }]
[[workload.scenario]]
name = 'patterns'
[[workload.scenario.step]]
request = 'GET /'
until = { not_regex = 'a+b', in = 'headers' }
take = { a = 'css p > a @href', b = { css = 'h1', match = 'all' }, c = { regex = 'v(.?)', match = 'random' }, d = '/kvs/*' }
[[workload.scenario]]
name = 'json'
step = [{ request = 'POST /', take = { a = '/kvs/0/value', b = 'body' }, check = { json = { '/value' = 1 } } }]";

/// The HTTP driver, scenarios with their extractors, and etcd's gateway.
pub const HTTP: Target = (
    |bytes| {
        run_client(
            &[
                HTTP_PLAN,
                SCENARIO_PLAN,
                "system.kind = 'etcd'\nworkload.kind = 'cas-register'",
                "system.kind = 'etcd'\nworkload.kind = 'watch'",
            ],
            "",
            bytes,
        )
    },
    || seeds(4, responses()),
);

/// Streams of events over HTTP/1.1 and HTTP/2.
pub const EVENTS: Target = (
    |bytes| {
        let step = "workload.kind = 'scenario'\n[[workload.scenario]]\nstep = [{ request = 'GET /', take.a = '/0', \
                    events = { until = 'end', count = 9, each.text = '1' } }]";
        run_client(&[step, &format!("client.protocol = 'http2'\n{step}")], "client.kind = 'http'", bytes);
    },
    || {
        let events = b"data: 1\r\n\r\nevent: end\ndata\n\n";
        let frames = b"\0\0\0\x04\0\0\0\0\0\0\0\x01\x01\x04\0\0\0\x01\x88\0\0";
        let frames = [&frames[..], &[events.len() as u8, 0, 0, 0, 0, 0, 1]].concat();
        let heads = [b"HTTP/1.1 200 \r\nContent-Type: text/event-stream\r\n\r\n".to_vec(), frames];
        seeds(2, heads.map(|head| [&head[..], &[SEPARATOR], events].concat()).into())
    },
);

const HTTP2_PLANS: &[&str] = &[
    "client.protocol = 'http2'\nclient.get.request = 'GET /{key}'\nclient.put.request = 'PUT /{key}/{value}'",
    "client.get.request = 'GRPC a.B/Get'\nclient.put = { request = 'GRPC a.B/Put', body = '{value}' }",
];

/// Frames of HTTP/2, and gRPC's reflection.
pub const HTTP2: Target = (
    |bytes| run_client(HTTP2_PLANS, "client.kind = 'http'", bytes),
    || {
        let frame =
            |kind, flags, payload: &[u8]| [&[0, 0, payload.len() as u8, kind, flags, 0, 0, 0, 1], payload].concat();
        let file = b"\0\0\0\0\x0f\x22\x0d\x0a\x0b\x0a\x01f\x12\x01a\x32\x03\x0a\x01B";
        let response = [frame(1, 4, b"\x88"), frame(0, 0, file), frame(1, 5, b"\0\x0bgrpc-status\x010")].concat();
        seeds(HTTP2_PLANS.len(), vec![[&b"\0\0\0\x04\0\0\0\0\0"[..], &response].concat()])
    },
);

/// The handshake of a WebSocket, and its frames.
pub const WEBSOCKET: Target = (
    |bytes| {
        run_client(
            &["client.get.request = 'WS /{key}'\nclient.put.request = 'WS /{key}/{value}'"],
            "client.kind = 'http'",
            bytes,
        )
    },
    || {
        seeds(
            1,
            vec![
                b"HTTP/1.1 101 \r\nSec-WebSocket-Accept: iZQ6P8Ta7UBt3N04Oql5mx4hxC8=\r\n\r\n\x89\0\x81\x011\x88\0"
                    .to_vec(),
            ],
        )
    },
);

/// A `.proto` file, JSON for its method, and a response of that method.
pub const PROTO: Target = (
    |bytes| {
        let parts: Vec<&[u8]> = parts(bytes).collect();
        let [file, json, response] = parts[..] else { return };
        if let Ok(schema) = Schema::from_sources(&[("a.proto", &String::from_utf8_lossy(file))]) {
            let _ = (schema.check("/S/M", Some(json), true), decode_grpc_response(&schema, "/S/M", response));
        }
    },
    || {
        let file =
            "syntax='proto3'; service S { rpc M(A) returns (A); } message A { bytes b = 1; map<string, A> m = 2; }";
        vec![reads(&format!("{file}|{}|\0\0\0\0\x03\x0a\x01b", r#"{"b": "b", "m": {"k": {}}}"#))]
    },
);

pub const RESP: Target = (
    |bytes| run_client(&[WORKLOADS, REDIS_SETUPS].concat(), "client.kind = 'resp'", bytes),
    || {
        let replies = [
            "*1 $6 master |$2 42 |:2 ",
            "*1 $6 master |+OK +QUEUED +QUEUED *2 :1 *1 $1 4 ",
            "*1 $6 master |*4 $1 0 $2 10 $1 1 $-1 ",
            "*1 $6 master |-MOVED 1 127.0.0.1:2 |*1 $6 master |-ASK 1 :1 ",
            "*2 $9 127.0.0.1 $1 1 |+OK |*1 $5 slave ",
        ];
        let encode =
            |reply: &str| reply.replace(' ', "\r\n").replace("\r\n1\r\n127", " 1 127").replace("\r\n1\r\n:1", " 1 :1");
        seeds(WORKLOADS.len() + REDIS_SETUPS.len(), replies.map(|reply| reads(&encode(reply))).to_vec())
    },
);

pub const POSTGRES: Target = (
    |bytes| run_client(WORKLOADS, "client.kind = 'postgres'\nclient.password = 'password'", bytes),
    || {
        let scripts = [
            "R\0\0\0\x05salt|R\0\0\0\0;Sa\0b\0;ZI|D\0\x01\0\0\0\x03off;CSHOW\0;ZI|D\0\x01\0\0\0\x017;CSELECT 1\0;ZI",
            "ZI|D\0\x01\0\0\0\x03off;CSHOW\0;ZI|CBEGIN\0;D\0\x01\0\0\0\x05{3,4};CUPDATE 1\0;ZT|CCOMMIT\0;ZI",
            "ZI|D\0\x01\0\0\0\x03off;ZI|D\0\x02\0\0\0\x010\0\0\0\x015;NVWARNING\0\0;EVERROR\0C40001\0Ma\0\0;ZE",
            "R\0\0\0\x0aSCRAM-SHA-256\0\0|R\0\0\0\x0br=a,s=YQ==,i=1|R\0\0\0\x0cv=YQ==",
        ];
        let message = |text: &str| {
            let (tag, body) = text.as_bytes().split_at(1);
            [tag, &(body.len() as u32 + 4).to_be_bytes(), body].concat()
        };
        let encode = |script: &str| {
            let reads: Vec<Vec<u8>> =
                script.split('|').map(|read| read.split(';').flat_map(message).collect()).collect();
            reads.join(&SEPARATOR)
        };
        seeds(WORKLOADS.len(), scripts.map(encode).to_vec())
    },
);

pub const STDIO: Target = (
    |bytes| {
        run_client(
            &[WORKLOADS, &["workload.kind = 'watch'"]].concat(),
            "client.kind = 'stdio'\nclient.command = 'client'",
            bytes,
        )
    },
    || {
        let values = ["1", r#"[["append",1,5],["r",2,[4]]]"#, r#"{"0": 5}"#, "[1,2]", "[[2,1]]"];
        let mut lines = values.map(|value| format!("{{\"outcome\":\"ok\",\"value\":{value}}}\n").into_bytes()).to_vec();
        lines.push(b"{\"outcome\":\"fail\",\"error\":\"timeout\"}\n".to_vec());
        seeds(WORKLOADS.len() + 1, lines)
    },
);

/// Answers to readiness and leader probes.
pub const PROBE: Target = (probe, || {
    let status = serde_json::to_vec(&reference_system::host::NodeStatus::default()).unwrap();
    let mut frame = Vec::new();
    proto::wire::put_frame(&mut frame, proto::wire::FrameKind::Observation, &status);
    responses().into_iter().chain([frame]).collect()
});

/// A node's standard output. The first byte selects a workload.
pub const MAELSTROM: Target = (maelstrom, || {
    let messages = [
        ("c1", r#""type":"read_ok","in_reply_to":1,"value":1,"messages":[1],"msgs":{"1":[[0,1]]}"#),
        ("c1", r#""type":"txn_ok","in_reply_to":1,"txn":[["r",1,[1]]],"id":1,"offset":1,"echo":"a""#),
        ("c1", r#""type":"error","in_reply_to":1,"code":11,"text":"a""#),
        ("n1", r#""type":"gossip","msg_id":1"#),
        ("lin-kv", r#""type":"cas","msg_id":1,"key":1,"from":1,"to":2,"create_if_not_exists":true"#),
        ("seq-kv", r#""type":"write","msg_id":1,"key":1,"value":2"#),
    ];
    let lines = messages.map(|(to, body)| format!("{{\"src\":\"n0\",\"dest\":\"{to}\",\"body\":{{{body}}}}}\n"));
    seeds(MAELSTROM_PLANS.len(), lines.map(String::into_bytes).to_vec())
});

const WORKLOADS: &[&str] = &[
    "workload.kind = 'cas-register'",
    "workload.kind = 'list-append'",
    "workload.kind = 'rw-register'",
    "workload.kind = 'bank'",
    "workload.kind = 'set'",
    "workload.kind = 'counter'",
];

const REDIS_SETUPS: &[&str] = &[
    "workload.kind = 'total-queue'\nclient.wait.replicas = 2",
    "client.password = 'password'\nclient.sentinel = { master = 'm', endpoints = ['127.0.0.1:8'] }",
];

const MAELSTROM_PLANS: &[&str] = &[
    "system.workload = 'lin-kv'\nworkload.kind = 'cas-register'",
    "system.workload = 'echo'\nworkload.kind = 'unique-ids'",
    "system.workload = 'broadcast'\nworkload.kind = 'set-full'",
    "system.workload = 'pn-counter'\nworkload.kind = 'pn-counter'",
    "system.workload = 'txn-list-append'\nworkload.kind = 'list-append'",
    "system.workload = 'kafka'\nworkload.kind = 'kafka'",
];

fn responses() -> Vec<Vec<u8>> {
    let json = r#"{"value":1,"kvs":[{"value":"MQ=="}],"succeeded":true,"leader":"1","header":{"member_id":"1"}}"#;
    let responses = [
        format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{json}", json.len()),
        format!("HTTP/1.0 200 OK\r\n\r\n{json}"),
        "HTTP/1.0 503 No\r\n\r\n{\"code\":14,\"message\":\"etcdserver: no leader\"}".into(),
        "HTTP/1.1 302 Found\r\nLocation: ../c?d\r\nSet-Cookie: s=1; Path=/; Max-Age=9\r\nContent-Length: 0\r\n\r\n|\
         HTTP/1.0 200 OK\r\nLocation: /\r\nContent-Type: text/html; charset=latin1\r\n\r\n<input value=\"a&amp;b\">"
            .into(),
    ];
    responses.iter().map(|text| reads(text)).collect()
}

/// An input with a read for each part between `|`.
fn reads(text: &str) -> Vec<u8> {
    text.bytes().map(|byte| if byte == b'|' { SEPARATOR } else { byte }).collect()
}

/// Each reply for each plan, as the answer to two operations.
pub fn seeds(plans: usize, replies: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    let for_plan = |plan, reply: &Vec<u8>| [0, 1].map(|operation| numbered(plan, numbered(operation, reply)));
    (0..plans).flat_map(|plan| replies.iter().flat_map(move |reply| for_plan(plan, reply))).collect()
}

/// Calls `use_plan` with a plan and one operation of each of its functions. Plans are read once.
pub fn with_plan(text: &str, use_plan: impl FnOnce(&RunPlan, &[Invocation])) {
    thread_local! {
        static PLANS: RefCell<BTreeMap<String, (RunPlan, Vec<Invocation>)>> = RefCell::default();
    }
    let read = || {
        let mut plan = valid_plan(text);
        let mut invocations: Vec<_> =
            (0..32).map(|index| plan.load.generator.invocation(index, index as u32 % 8)).collect();
        invocations.sort_by_key(|invocation| invocation.request.function.to_string());
        invocations.dedup_by_key(|invocation| (invocation.request.function, invocation.body.items().len()));
        invocations.extend(plan.load.generator.final_reads().into_iter().take(1));
        (plan, invocations)
    };
    PLANS.with_borrow_mut(|plans| {
        let (plan, invocations) = plans.entry(text.into()).or_insert_with(read);
        use_plan(plan, invocations);
    });
}

/// Sends an operation, passes the reads to the client, and ends the connection.
pub fn run_client(plans: &[&str], common: &str, bytes: &[u8]) {
    let Some((text, bytes)) = choose(plans, bytes) else { return };
    let endpoints = if common.starts_with("client") { "system.endpoints = ['127.0.0.1:1', '127.0.0.1:2']" } else { "" };
    with_plan(&format!("{endpoints}\n{common}\n{text}"), |plan, invocations| {
        let Some((invocation, bytes)) = choose(invocations, bytes) else { return };
        let mut client = plan.system.client(0, &site(plan));
        let mut effects = Effects::default();
        let mut node = NodeId(0);
        let mut unread = Vec::new();
        client.ask(Time::ZERO, Token(1), invocation, proto::Target::Leader, &mut effects);
        for read in parts(bytes) {
            for effect in std::mem::take(&mut effects).effects {
                match effect {
                    Effect::Write { node: to, .. } => node = to,
                    Effect::Close(_) => unread.clear(),
                    _ => {}
                }
            }
            unread.extend(read);
            unread.drain(..client.receive(Time::ZERO, node, &unread, &mut effects));
        }
        client.ended(
            Time::ZERO,
            node,
            &ConnectionEnd { orderly: true, rest: &unread, ..Default::default() },
            &mut effects,
        );
        client.timer(Time::ZERO, TimerId(0), &mut effects);
    });
}

fn probe(bytes: &[u8]) {
    let _ = deployments::compose::read_database_replies(bytes);
    for text in ["system.kind = 'etcd'", "system.kind = 'raft-kv'"] {
        with_plan(text, |plan, _| {
            let deployment = &plan.system.deployment;
            let site = site(plan);
            if let Some(ReadinessProbe::Request(probe)) = deployment.readiness_probe(NodeId(0), &site) {
                probe.read(bytes, true);
            }
            if let Some(LeaderProbe::Request(probe)) = deployment.leader_probe(NodeId(0), &site) {
                probe.read(bytes, true);
            }
        });
    }
}

fn maelstrom(bytes: &[u8]) {
    let Some((text, bytes)) = choose(MAELSTROM_PLANS, bytes) else { return };
    with_plan(&format!("system.kind = 'maelstrom'\nsystem.bin = '/bin/true'\n{text}"), |plan, invocations| {
        let Some((invocation, bytes)) = choose(invocations, bytes) else { return };
        let mut router = plan.system.driver.stdio_protocol().unwrap().router(Duration::from_secs(1), Seed(1));
        let mut client = plan.system.client(0, &site(plan));
        let mut effects = Effects::default();
        client.ask(Time::ZERO, Token(1), invocation, proto::Target::Node(NodeId(0)), &mut effects);
        router.node_started(Time::ZERO, 0);
        router.client_request(Time::ZERO, 0, 0, String::from_utf8_lossy(&effects.bytes).trim());
        let later = Time(100_000_000);
        router.deliver(later);
        parts(bytes).for_each(|read| router.node_output(later, 0, read));
        router.deliver(Time(2 * later.0));
        for (_, reply) in router.take_replies() {
            client.receive(later, NodeId(0), format!("{}\n", reply.trim()).as_bytes(), &mut effects);
        }
        let _ = (router.ready(0), router.violations(), router.statistics(1), router.take_log());
    });
}
