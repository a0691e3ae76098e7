//! The table of examples. Each is a shop, `app`, with a database and a payment provider.

use std::time::Duration;

use calls::CallProtocol::{self, Http, Postgres};
use expect_test::expect;

use crate::clients::{ClientSummary, ServerShare};
use crate::summary::{
    CallSummary, ConnectionCeiling, LinkSummary, LoadPattern, LoadSummary, MachineSummary, NodeSummary,
};
use crate::{CLIENTS, Symptom};

const SLOW: Symptom = Symptom::Latency(Duration::from_millis(100));
// The indices of the nodes, and of the links that lead to them.
const APP: usize = 0;
const DB: usize = 1;
const PROVIDER: usize = 2;

fn call(name: &str, rate: f64, unloaded: f64, in_flight: f64) -> CallSummary {
    let answered_seconds = in_flight / rate;
    CallSummary { name: name.into(), rate, sent: rate, in_flight, answered_seconds, unloaded, ..CallSummary::default() }
}

fn link(from: &str, to: &str, protocol: CallProtocol, call: CallSummary) -> LinkSummary {
    LinkSummary { from: from.into(), to: to.into(), protocol: Some(protocol), calls: vec![call], ..Default::default() }
}

fn idle(name: &str) -> NodeSummary {
    NodeSummary { name: name.into(), samples: 20, cpu: 0.05, cpu_limit: Some(4.0), ..NodeSummary::default() }
}

/// It answers 10 of 30 requests a second, and 50 wait at `app`.
fn overloaded() -> LoadSummary {
    let clients = ClientSummary {
        offered: 30.0,
        answered: 10.0,
        latency: 3.0,
        service: 3.0,
        slowest: 6.0,
        unloaded: 0.2,
        servers: vec![ServerShare { node: "app".into(), rate: 30.0, in_flight: 50.0 }],
        ..ClientSummary::default()
    };
    LoadSummary {
        seconds: 6.0,
        clients,
        machine: MachineSummary { processors: 4.0, busy: 1.0, outside: 0.0 },
        nodes: ["app", "db", "provider"].map(idle).into(),
        links: vec![
            link(CLIENTS, "app", Http, call("POST /orders", 10.0, 0.2, 50.0)),
            link("app", "db", Postgres, call("UPDATE stock", 10.0, 0.001, 0.01)),
            link("app", "provider", Http, call("POST /charges", 10.0, 0.19, 1.9)),
        ],
        ..LoadSummary::default()
    }
}

fn keep_up(load: &mut LoadSummary) {
    load.clients = ClientSummary { offered: 10.0, latency: 0.2, service: 0.2, slowest: 0.3, ..load.clients.clone() };
    load.links[APP].calls[0].in_flight = 2.0;
}

fn serve_at_once(load: &mut LoadSummary, requests: f64) {
    load.nodes[APP].unread = 50.0 - requests;
    load.nodes[APP].in_service = Some((requests, requests));
}

fn hold_two_connections(load: &mut LoadSummary) {
    load.links[DB].ceiling = Some(ConnectionCeiling { connections: 2.0, share: 0.95 });
    load.links[DB].held_during = Some(("POST /charges".into(), 1.9));
    load.links[PROVIDER].ceiling = load.links[DB].ceiling;
}

fn queue_in_database(load: &mut LoadSummary) {
    serve_at_once(load, 16.0);
    load.links[DB].calls[0].in_flight = 14.0;
}

fn starve(node: &mut NodeSummary, cpu: f64, processor_wait: f64) {
    *node = NodeSummary { cpu, processor_wait, runnable_share: 1.0, ..node.clone() };
}

/// `app` spreads its calls over three providers, at these rates.
fn balance(load: &mut LoadSummary, rates: [f64; 3], seconds: f64) {
    load.links.truncate(PROVIDER);
    load.nodes.truncate(PROVIDER);
    for (name, rate) in ["provider-1", "provider-2", "provider-3"].into_iter().zip(rates) {
        load.nodes.push(idle(name));
        load.links
            .extend((rate > 0.0).then(|| link("app", name, Http, call("POST /charges", rate, 0.19, rate * seconds))));
    }
}

fn refuse(call: &mut CallSummary, refusal: &str) {
    call.refused = call.sent / 2.0;
    call.refusal = refusal.into();
}

type Example = (&'static str, fn(&mut LoadSummary));

const EXAMPLES: &[Example] = &[
    ("two workers", |load| {
        hold_two_connections(load);
        serve_at_once(load, 2.0);
    }),
    ("two connections", |load| {
        hold_two_connections(load);
        serve_at_once(load, 16.0);
    }),
    ("a hot row", |load| {
        queue_in_database(load);
        load.links[DB].calls[0].holders = 1.0;
        load.links[DB].calls[0].held_during = Some(("POST /charges".into(), 0.95));
    }),
    ("a lock of a session", queue_in_database),
    ("a scan, in transactions that go on", |load| {
        queue_in_database(load);
        load.links[DB].calls[0].holders = 1.0;
        starve(&mut load.nodes[DB], 3.8, 10.0);
    }),
    ("a quota", |load| {
        queue_in_database(load);
        starve(&mut load.nodes[DB], 0.25, 13.0);
        load.nodes[DB].cpu_limit = Some(0.25);
    }),
    ("a slow disk", |load| {
        queue_in_database(load);
        load.nodes[DB] = NodeSummary { disk_wait: 0.9, blocked_share: 0.9, busy_share: 1.0, ..idle("db") };
    }),
    ("a query in a loop", |load| {
        load.links[DB].calls[0] = call("SELECT vendor", 4000.0, 0.0001, 2.0);
        load.nodes[APP] = NodeSummary { cpu: 1.0, busiest_process: 1.0, runnable_share: 1.0, ..idle("app") };
    }),
    ("many threads that have room", |load| {
        hold_two_connections(load);
        starve(&mut load.nodes[APP], 2.0, 0.1);
    }),
    ("many threads that add up to one processor", |load| {
        hold_two_connections(load);
        load.nodes[APP] = NodeSummary { cpu: 1.0, busiest_process: 1.0, runnable_share: 0.65, ..idle("app") };
    }),
    ("a pipeline on one connection", |load| {
        keep_up(load);
        load.links[PROVIDER].ceiling = Some(ConnectionCeiling { connections: 1.0, share: 0.9 });
    }),
    ("other work on the machine", |load| {
        starve(&mut load.nodes[APP], 0.1, 5.0);
        load.machine = MachineSummary { processors: 4.0, busy: 4.0, outside: 3.7 };
    }),
    ("a starved node that would not keep up anyway", |load| {
        starve(&mut load.nodes[APP], 0.5, 5.0);
        load.machine = MachineSummary { processors: 4.0, busy: 4.0, outside: 3.3 };
    }),
    ("a mutex in the provider", |load| load.links[PROVIDER].calls[0] = call("POST /charges", 10.0, 0.1, 49.0)),
    ("a slow provider", keep_up),
    ("one slow replica", |load| {
        load.links[PROVIDER].calls[0].in_flight = 48.0;
        load.nodes.push(idle("replica"));
        load.links.push(link("app", "replica", Http, call("POST /charges", 10.0, 0.01, 0.1)));
    }),
    ("another service with the same path", |load| {
        keep_up(load);
        let mut accounts = link("app", "accounts", Http, call("POST /charges", 10.0, 0.01, 0.1));
        accounts.calls.push(call("GET /account", 10.0, 0.01, 0.1));
        load.links.push(accounts);
        load.nodes.push(idle("accounts"));
    }),
    ("a mutex around a call", |load| {
        load.links[PROVIDER].calls[0] = call("POST /charges", 10.0, 0.1, 1.0);
        load.links[PROVIDER].ceiling = Some(ConnectionCeiling { connections: 1.0, share: 0.97 });
    }),
    ("one worker with many quick syncs", |load| {
        load.links.truncate(1);
        load.nodes[APP] = NodeSummary { cpu: 0.4, blocked_share: 0.3, busy_share: 1.0, ..idle("app") };
        serve_at_once(load, 1.0);
    }),
    ("three slow replicas", |load| {
        keep_up(load);
        balance(load, [3.0, 3.0, 4.0], 0.19);
    }),
    ("idle replicas", |load| balance(load, [10.0, 0.0, 0.0], 4.9)),
    ("a provider that sheds load", |load| {
        keep_up(load);
        refuse(&mut load.links[APP].calls[0], "500");
        refuse(&mut load.links[PROVIDER].calls[0], "429");
    }),
    ("too many connections", |load| {
        keep_up(load);
        load.links[DB].calls[0].name = "login".into();
        refuse(&mut load.links[APP].calls[0], "500");
        refuse(&mut load.links[DB].calls[0], "error 53300");
    }),
    ("refusals that are retried", |load| {
        keep_up(load);
        load.links[PROVIDER].calls[0].growth = 2.0;
        refuse(&mut load.links[PROVIDER].calls[0], "503");
    }),
    ("errors that no client sees", |load| {
        keep_up(load);
        refuse(&mut load.links[DB].calls[0], "error 53300");
    }),
    ("timeouts and retries", |load| {
        let given_up = CallSummary {
            sent: 90.0,
            abandoned: 81.0,
            timeout: 0.4,
            growth: 3.0,
            ..call("POST /charges", 9.0, 0.1, 36.0)
        };
        load.links[PROVIDER].calls[0] = given_up;
    }),
    ("a quota far above the mean use", |load| {
        keep_up(load);
        let throttled_parent = Some("/shop.slice".into());
        load.nodes[PROVIDER] =
            NodeSummary { cpu_limit: Some(0.2), throttled: 0.3, throttled_parent, ..idle("provider") };
    }),
    ("a memory limit", |load| {
        queue_in_database(load);
        load.nodes[DB] = NodeSummary { memory_limit: Some(64 << 20), refaults: 9e3, blocked_share: 0.9, ..idle("db") };
    }),
    ("a database that writes at its memory limit", |load| {
        queue_in_database(load);
        load.nodes[DB] = NodeSummary { disk_wait: 0.9, blocked_share: 0.9, busy_share: 1.0, ..idle("db") };
        load.nodes[DB].memory_limit = Some(64 << 20);
    }),
    ("a full heap", |load| {
        starve(&mut load.nodes[APP], 3.8, 2.0);
        load.nodes[APP].thread = "GC Thread#0".into();
    }),
    ("a busy worker for which no request waits", |load| {
        keep_up(load);
        load.links.truncate(PROVIDER);
        load.nodes.push(NodeSummary { cpu: 1.0, busiest_thread: 1.0, ..idle("worker") });
    }),
    ("a queue in calls that have a twentieth of the time", |load| {
        load.links.truncate(PROVIDER);
        load.links[DB].calls[0].in_flight = 2.5;
    }),
    ("bursts", |load| {
        serve_at_once(load, 2.0);
        load.pattern = Some(LoadPattern::Bursts { every: 5.0, peak_rate: 30.0, mean_rate: 6.0 });
    }),
    ("a long statement of another service", |load| {
        queue_in_database(load);
        load.links.push(link("nightly", "db", Postgres, call("REFRESH MATERIALIZED VIEW sales", 0.25, 3.0, 0.75)));
    }),
    ("a body that waits for an ACK", |load| {
        keep_up(load);
        load.links[APP].calls[0] = call("POST /orders", 10.0, 0.05, 0.5);
        load.links[PROVIDER].calls[0] = CallSummary { body_seconds: 0.042, ..call("POST /charges", 10.0, 0.044, 0.44) };
    }),
    ("a rate limit", |load| {
        load.links.truncate(PROVIDER);
        load.links[APP].calls[0].unloaded = 0.01;
    }),
    ("a blocked event loop", |load| {
        load.links.truncate(PROVIDER);
        serve_at_once(load, 1.0);
    }),
    ("a late generator", |load| load.clients.lateness = 2.5),
    ("too few clients", |load| {
        load.clients.service = 0.2;
        load.links[APP].calls[0].in_flight = 2.0;
    }),
    ("a busy database on loopback", |load| {
        load.links.clear();
        serve_at_once(load, 16.0);
        starve(&mut load.nodes[DB], 3.8, 10.0);
    }),
    ("a URL", |load| {
        load.links.clear();
        load.nodes.clear();
        load.clients.servers.clear();
    }),
];

#[test]
fn each_example_has_its_bottleneck() {
    let describe = |(name, change): &Example| {
        let mut load = overloaded();
        change(&mut load);
        let found = super::bottleneck(&load, SLOW).expect(name);
        let weak = if found.is_weak { ", weak" } else { "" };
        let sentences = [found.limit, found.cause, found.remedy].into_iter().filter(|it| !it.is_empty());
        let lines =
            sentences.flat_map(|it| Vec::from_iter(it.split_inclusive(". ").map(|it| format!("  {}\n", it.trim()))));
        format!("{name}: {:?}{weak}\n{}", found.kind, String::from_iter(lines))
    };
    expect![[r#"
        two workers: Workers
          Requests wait for a worker of `app`, which serves 2 requests at once.
          Most time goes to `POST /charges`, for which `provider` takes 190 ms.
          Raise its number of workers or threads, add replicas, or shorten that wait.
        two connections: Pool
          Requests wait in `app`, which uses at most 2 connections to `db` at once.
          It keeps a transaction open during `POST /charges`, for 190 ms.
          Make that call outside the transaction, or end the transaction sooner.
        a hot row: Lock
          Requests wait for a lock in `db`, at `UPDATE stock`.
          `app` holds it during `POST /charges`, for 100 ms.
          Make that call outside the transaction, or end the transaction sooner.
        a lock of a session: Lock, weak
          Requests wait for a lock in `db`, at `UPDATE stock`.
          Who holds it was not seen.
          Hold the lock for less time, or spread the writes over more rows.
        a scan, in transactions that go on: Cpu
          Requests wait for the CPU of `db`.
          `UPDATE stock` takes 100 % of its time, 1.00 ms a call without a queue.
          Make that work cheaper, or give it more processors or replicas.
        a quota: Cpu
          Requests wait for the CPU of `db`, which is limited to 0.25 processors.
          `UPDATE stock` takes 100 % of its time, 1.00 ms a call without a queue.
          Raise that limit (`cpus` in Compose), or make a request compute less.
        a slow disk: Disk
          Requests wait for the disk of `db`.
          `UPDATE stock` takes 100 % of its time, 1.00 ms a call without a queue.
          Sync less often, for example in batches, or read and write less, or use a faster disk.
        a query in a loop: Cpu
          Requests wait for the CPU of `app`, where a process uses one whole processor and no more.
          `app` sends `SELECT vendor` to `db` 400 times for a request, on average.
          Do it all in one call, such as a join or a batch.
        many threads that have room: Pool
          Requests wait in `app`, which uses at most 2 connections to `db` at once.
          It keeps a transaction open during `POST /charges`, for 190 ms.
          Make that call outside the transaction, or end the transaction sooner.
        many threads that add up to one processor: Pool
          Requests wait in `app`, which uses at most 2 connections to `db` at once.
          It keeps a transaction open during `POST /charges`, for 190 ms.
          Make that call outside the transaction, or end the transaction sooner.
        a pipeline on one connection: Dependency
          Requests wait for `provider`, which is slow also without a queue.
          Most time goes to `POST /charges`, for which `provider` takes 190 ms.
          Make that call faster, cache its result, or move it out of the request.
        other work on the machine: Machine
          Requests wait for the machine's processors, so these times are untrusted.
          Work outside the run takes 92 % of them.
        a starved node that would not keep up anyway: Cpu, weak
          Requests wait for the CPU of `app`.
          `POST /orders` takes 100 % of its time, 200 ms a call without a queue.
          Make that work cheaper, or give it more processors or replicas.
        a mutex in the provider: Concurrency, weak
          Requests queue inside `provider`, which serves about 1 request at once.
          Look for a lock or a single worker, in `POST /charges`.
        a slow provider: Dependency
          Requests wait for `provider`, which is slow also without a queue.
          Most time goes to `POST /charges`, for which `provider` takes 190 ms.
          Make that call faster, cache its result, or move it out of the request.
        one slow replica: Member
          Requests wait for one member, `provider`.
          It answers in 4.80 s, and the others in 10.0 ms.
          Compare its settings and its data with theirs, and send it less until it is as fast.
        another service with the same path: Dependency
          Requests wait for `provider`, which is slow also without a queue.
          Most time goes to `POST /charges`, for which `provider` takes 190 ms.
          Make that call faster, cache its result, or move it out of the request.
        a mutex around a call: Lock
          Requests wait in `app` for a lock or a single connection: they use `provider` one at a time.
          Most time goes to `POST /charges`, for which `provider` takes 100 ms.
          Make that call outside the lock, or use a pool of connections.
        one worker with many quick syncs: Disk
          Requests wait for the disk of `app`.
          `POST /orders` takes 100 % of its time, 200 ms a call without a queue.
          Sync less often, for example in batches, or read and write less, or use a faster disk.
        three slow replicas: Dependency
          Requests wait for `provider-3`, which is slow also without a queue.
          So it is with its replicas (`provider-1`, `provider-2`).
          Most time goes to `POST /charges`, for which `provider-3` takes 190 ms.
          Make that call faster, cache its result, or move it out of the request.
        idle replicas: Concurrency, weak
          Requests queue inside `provider-1`, which serves about 2 requests at once.
          It gets 100 % of the calls, while its replicas (`provider-2`, `provider-3`) stay idle.
          Spread the calls evenly: check how the caller or its balancer chooses a server, and whether it keeps one connection or one address.
        a provider that sheds load: Refusals
          `provider` refuses 50 % of the calls `POST /charges`, with 429.
          It takes about 5.0 a second, and 1.9 at once.
          Raise its limit on calls or connections, or send fewer, for example with a cache.
        too many connections: Refusals
          `db` refuses 50 % of the calls `login`, with error 53300.
          It takes about 5.0 a second, and 0.01 at once.
          Use a pool that stays below its `max_connections`, or raise that.
        refusals that are retried: Refusals
          `provider` refuses 50 % of the calls `POST /charges`, with 503.
          It takes about 5.0 a second, and 1.9 at once.
          `app` retries: it sends 2.0 times as many for a request as at light load.
          Raise its limit on calls or connections, or send fewer, for example with a cache.
        errors that no client sees: Dependency
          Requests wait for `provider`, which is slow also without a queue.
          Most time goes to `POST /charges`, for which `provider` takes 190 ms.
          Make that call faster, cache its result, or move it out of the request.
        timeouts and retries: Timeouts
          Calls to `provider` time out: it answers in 100 ms without a queue, but not now.
          `app` gives up 90 % of its calls `POST /charges` after 400 ms.
          `app` retries: it sends 3.0 times as many for a request as at light load.
          Give it more workers or replicas.
          Limit the retries and add a backoff, since it still works on each try.
        a quota far above the mean use: Cpu
          Requests wait for the CPU of `provider`, which is limited to 0.20 processors by the control group `/shop.slice`.
          `POST /charges` takes 100 % of its time, 190 ms a call without a queue.
          Raise that limit (`cpus` in Compose), or make a request compute less.
        a memory limit: Memory
          Requests wait for the memory of `db`, which is limited to 64 MiB.
          The kernel evicts pages that it needs, and reads them from the disk again.
          Give it more memory (`mem_limit` in Compose), or make it read less data.
        a database that writes at its memory limit: Disk
          Requests wait for the disk of `db`.
          `UPDATE stock` takes 100 % of its time, 1.00 ms a call without a queue.
          Sync less often, for example in batches, or read and write less, or use a faster disk.
        a full heap: Cpu
          Requests wait for the CPU of `app`.
          Its busiest thread collects garbage: `GC Thread#0`.
          Give it a larger heap, or allocate and keep less.
        a busy worker for which no request waits: Unknown, weak
          assize does not know the bottleneck: no queue was seen, and requests spend their time inside `app`.
          `POST /orders` takes 100 % of its time, 200 ms a call without a queue.
        a queue in calls that have a twentieth of the time: Concurrency, weak
          Requests queue inside `app`, which serves about 2 requests at once.
          Look for a pool or workers of that number, in `POST /orders`.
        bursts: Workers
          Requests wait for a worker of `app`, which serves 2 requests at once.
          Most time goes to `POST /charges`, for which `provider` takes 190 ms.
          The load comes in bursts, about every 5.00 s: 30 requests a second, against 6.0 on average.
          Spread the bursts, for example with jitter, or plan for their peak.
          Raise its number of workers or threads, add replicas, or shorten that wait.
        a long statement of another service: Lock, weak
          Requests wait for a lock in `db`, at `UPDATE stock`.
          Meanwhile `nightly` runs `REFRESH MATERIALIZED VIEW sales`, for 3.00 s.
          Run that statement less often, in smaller parts, or in a form with a weaker lock, such as `CONCURRENTLY`.
        a body that waits for an ACK: Dependency
          Requests wait for `provider`, which is slow also without a queue.
          The body of `POST /charges` comes 42.0 ms after its head, as long as a delayed ACK takes.
          Set `TCP_NODELAY` on the server's sockets, or write the head and the body at once.
        a rate limit: Unknown, weak
          Requests wait inside `app`, and assize does not know what for.
          It answers 10 a second, far fewer than one worker could.
          Look for a rate limit, also in the clients that it uses.
        a blocked event loop: Workers
          Requests wait for a worker of `app`, which serves 1 request at once.
          `POST /orders` takes 100 % of its time, 200 ms a call without a queue.
          If it has an event loop, that call blocks it: make the wait asynchronous.
          Otherwise give it more workers.
        a late generator: Generator
          The load generator is the limit, not the system.
          It sends requests 2.50 s late; give it more processors or threads, or use load agents.
        too few clients: Generator
          The load generator is the limit, not the system.
          All its clients are busy; raise `client.processes`.
        a busy database on loopback: Cpu, weak
          Requests wait for the CPU of `db`.
          Which requests cause that is not known, because no calls to it were decoded.
          Make that work cheaper, or give it more processors or replicas.
        a URL: Concurrency, weak
          Requests queue at or behind the server, which serves about 2 requests at once.
          Look for a pool or workers of that number, or a full CPU.
    "#]]
    .assert_eq(&String::from_iter(EXAMPLES.iter().map(describe)));
}

#[test]
fn a_system_that_keeps_up_has_none_however_busy_it_is() {
    let mut load = overloaded();
    starve(&mut load.nodes[APP], 3.8, 1.0);
    assert!(super::bottleneck(&load, Symptom::None).is_some(), "it falls behind");
    assert_eq!(super::bottleneck(&load, Symptom::Unmeasurable), None);
    keep_up(&mut load);
    assert_eq!(super::bottleneck(&load, Symptom::None), None);
}

#[test]
fn quick_errors_and_a_closed_loop_blame_no_dependency() {
    let mut load = overloaded();
    keep_up(&mut load);
    load.clients.answered = 5.0;
    assert_eq!(super::bottleneck(&load, Symptom::Latency(Duration::from_secs(1))), None);
    assert_eq!(super::bottleneck(&load, Symptom::LimitedRate), None);
}

#[test]
fn an_event_loop_that_reads_in_batches_lacks_no_workers() {
    let mut load = overloaded();
    keep_up(&mut load);
    load.links = vec![link(CLIENTS, "app", CallProtocol::Redis, call("GET ?", 9000.0, 0.001, 15.0))];
    load.nodes[APP].unread = 14.0;
    assert_eq!(super::bottleneck(&load, Symptom::LimitedRate), None);
}

#[test]
fn the_throughput_decides_between_two_counts_of_workers() {
    let mut load = overloaded();
    serve_at_once(&mut load, 2.0);
    for (samples, expected) in [((1.0, 2.0), 2), ((2.0, 3.0), 2), ((4.0, 4.0), 4)] {
        load.nodes[APP].in_service = Some(samples);
        let limit = super::bottleneck(&load, SLOW).unwrap().limit;
        assert!(limit.contains(&format!("serves {expected} requests at once")), "{samples:?}: {limit}");
    }
}
