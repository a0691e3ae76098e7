//! Tests the engine with an in-memory transport and a virtual clock.

mod toy;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::{Duration, Instant};

use balance::Rule;
use base::{NodeId, Time};
use history::{AdminAction, ClockDomain, Completion, ErrorKind, History, NIL, Operation, Recorder};
use load::{
    AdminClient, DialResult, Engine, EngineOptions, Limit, Readiness, SchedulerStats, StageReport, TargetPolicy,
    Transport,
};
use measure::Latency;
use proto::{Target, Token};
use testkit::ms;
use toy::{Reply, Server, ToyClient, load};
use workload::Profile;

/// How long a connection takes to be made.
const DIAL: Duration = ms(3);

/// The toy server in memory: what it has to say, and when.
struct MemoryTransport {
    now: Time,
    script: fn(u64) -> Reply,
    /// What happens next, in order: to which connection, and what it brings. `None`: the server
    /// ends the connection.
    coming: BTreeMap<(Time, u64), (u64, Option<String>)>,
    happened: u64,
    /// What came and was not yet read, by connection.
    inbox: BTreeMap<u64, String>,
    ended: BTreeSet<u64>,
    ready: BTreeSet<u64>,
}

#[derive(Clone)]
struct Fake(Rc<RefCell<MemoryTransport>>);

impl Fake {
    fn new(script: fn(u64) -> Reply) -> Fake {
        let (coming, inbox, ended, ready) = Default::default();
        Fake(Rc::new(RefCell::new(MemoryTransport {
            now: Time::ZERO,
            script,
            coming,
            happened: 0,
            inbox,
            ended,
            ready,
        })))
    }

    /// Lets time pass until something happens, at most that long.
    fn pass(&self, wait: Duration) {
        let memory = &mut *self.0.borrow_mut();
        let end = memory.now + wait;
        let next = memory.coming.first_key_value().map_or(end, |(&(at, _), _)| at.min(end));
        memory.now = next.max(memory.now);
        while let Some(first) = memory.coming.first_entry().filter(|first| first.key().0 <= memory.now) {
            let (connection, what) = first.remove();
            match what {
                Some(text) => memory.inbox.entry(connection).or_default().push_str(&text),
                None => _ = memory.ended.insert(connection),
            }
            memory.ready.insert(connection);
        }
    }
}

impl MemoryTransport {
    fn later(&mut self, after: Duration, connection: u64, what: Option<String>) {
        self.happened += 1;
        self.coming.insert((self.now + after, self.happened), (connection, what));
    }
}

impl Transport for Fake {
    type End = u64;

    const REAL: bool = false;

    fn now(&self) -> Time {
        self.0.borrow().now
    }

    fn dial(&mut self, _group: u32, _node: NodeId, data: u64) -> io::Result<DialResult<u64>> {
        self.0.borrow_mut().later(DIAL, data, Some(String::new()));
        Ok(DialResult::Connecting(data))
    }

    fn is_up(&mut self, _end: &u64) -> bool {
        true
    }

    fn send(&mut self, &end: &u64, bytes: &[u8]) -> io::Result<Option<usize>> {
        let mut memory = self.0.borrow_mut();
        for line in std::str::from_utf8(bytes).unwrap().lines() {
            let (id, argument) = line.trim_end().split_once(' ').unwrap();
            match (memory.script)(argument.parse().unwrap()) {
                Reply::After(time) => memory.later(time, end, Some(format!("{id}\n"))),
                Reply::Close => memory.later(ms(1), end, None),
                Reply::Never | Reply::InTwoParts => {}
            }
        }
        Ok(Some(bytes.len()))
    }

    fn receive(&mut self, end: &u64, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        let mut memory = self.0.borrow_mut();
        let text = memory.inbox.remove(end).unwrap_or_default();
        buffer[..text.len()].copy_from_slice(text.as_bytes());
        Ok((!text.is_empty() || memory.ended.contains(end)).then_some(text.len()))
    }

    fn wait(&mut self, wait: Duration, ready: &mut Vec<Readiness>) -> io::Result<()> {
        self.pass(wait);
        let memory = &mut *self.0.borrow_mut();
        let told = |&data| Readiness { data, readable: true, writable: true, gone: memory.ended.contains(&data) };
        ready.extend(memory.ready.iter().map(told));
        memory.ready.clear();
        Ok(())
    }
}

fn options(nodes: Vec<SocketAddr>, processes: usize) -> EngineOptions {
    let mut options = EngineOptions::new(nodes, move |_| Box::new(ToyClient::new(processes)));
    options.processes = processes;
    options.target = TargetPolicy::Fixed;
    options.timeout = ms(200);
    options
}

/// Runs one stage with the engine that `make` makes of a recorder. Returns the report and the
/// history.
fn history<W: Transport>(
    make: impl FnOnce(Recorder) -> io::Result<Engine<W>>,
    profile: &Profile,
    count: u64,
) -> (StageReport, Vec<Operation>) {
    let dir = tempfile::tempdir().unwrap();
    let mut engine = make(Recorder::create(dir.path(), 0, &ClockDomain::default()).unwrap()).unwrap();
    let report = load(&mut engine, profile.clone(), Limit::Operations(count), ms(500));
    engine.finish().unwrap().finish().unwrap();
    (report, History::open(dir.path()).unwrap().iter().collect())
}

fn nodes() -> Vec<SocketAddr> {
    vec![([127, 0, 0, 1], 1).into()]
}

/// Between 1 and 7 ms.
fn service(value: u64) -> Duration {
    Duration::from_micros(1_000 + value * 977 % 6_000)
}

#[test]
fn in_virtual_time_latencies_are_exact_and_histories_repeat() {
    let run = || {
        let fake = Fake::new(|value| Reply::After(service(value)));
        history(
            |recorder| Engine::with_transport(fake, options(nodes(), 64), recorder),
            &Profile::constant(2_000.0),
            5_000,
        )
    };
    let (report, operations) = run();
    assert_eq!((report.counts.ok, report.machine), (5_000, SchedulerStats::default()), "{report}");
    let none = Some(Latency::Nanos(0));
    assert_eq!((report.lateness.max(), report.read_lag.max()), (none, none), "{report}");
    for operation in &operations {
        let connected = operation.sent.max(Time::ZERO + DIAL);
        assert_eq!(operation.done, connected + service(operation.request.argument), "{operation:?}");
        assert_eq!(operation.due, operation.sent, "{operation:?}");
    }
    assert_eq!(run().1, operations);
}

#[test]
#[ignore = "needs idle processors: cargo xtask test"]
fn a_broken_connection_leads_to_the_same_as_the_kernels() {
    fn script(value: u64) -> Reply {
        match value % 10 {
            5 => Reply::Close,
            7 => Reply::Never,
            _ => Reply::After(ms(1)),
        }
    }
    let told = |(_, operations): (StageReport, Vec<Operation>)| -> Vec<_> {
        operations.iter().map(|it| (it.process, it.request.argument, it.completion)).collect()
    };
    let fake = Fake::new(script);
    let profile = Profile::closed(1);
    let virtually = told(history(|recorder| Engine::with_transport(fake, options(nodes(), 1), recorder), &profile, 20));
    let server = Server::start(script, None);
    let make = |recorder| Engine::new(options(vec![server.address], 1), recorder, Instant::now());
    assert_eq!(virtually, told(history(make, &profile, 20)));
    assert_eq!(virtually[4].2, Completion::info(ErrorKind::Disconnected));
}

#[test]
fn equal_nodes_share_the_load_and_their_queues_decide() {
    // Every fourth operation takes ten times as long: with turns, all of these would be one node's.
    let script = |value: u64| Reply::After(if value % 4 == 1 { ms(10) } else { ms(1) });
    let asked = |rule| {
        let four: Vec<SocketAddr> = (1..=4).map(|port| ([127, 0, 0, 1], port).into()).collect();
        let mut options = options(four, 16);
        options.balance = Some(rule);
        let make = |recorder| Engine::with_transport(Fake::new(script), options, recorder);
        let (_, operations) = history(make, &Profile::constant(1_000.0), 400);
        let slow = operations.iter().filter(|it| it.request.argument % 4 == 1);
        let mut counts = [0; 4];
        slow.for_each(|it| counts[it.node.index()] += 1);
        counts
    };
    assert_eq!(asked(Rule::RoundRobin).iter().max(), Some(&100));
    assert!(asked(Rule::LeastLoaded).iter().all(|count| *count < 50), "{:?}", asked(Rule::LeastLoaded));
}

#[test]
fn a_client_that_refuses_everything_does_not_stop_a_virtual_clock() {
    struct RejectingClient;
    impl proto::client::Client for RejectingClient {
        fn invoke(
            &mut self,
            _now: Time,
            token: Token,
            _request: &history::Request,
            _target: Target,
            effects: &mut proto::client::Effects,
        ) {
            effects.complete(token, Completion::fail(ErrorKind::Other));
        }
        fn abandon(&mut self, _token: Token, _effects: &mut proto::client::Effects) {}
        fn receive(&mut self, _: Time, _: NodeId, bytes: &[u8], _: &mut proto::client::Effects) -> usize {
            bytes.len()
        }
        fn lost(&mut self, _now: Time, _node: NodeId, _unsent: bool, _effects: &mut proto::client::Effects) {}
    }
    let options = EngineOptions::new(nodes(), |_| Box::new(RejectingClient));
    let mut engine = Engine::with_transport(Fake::new(|_| Reply::Never), options, None).unwrap();
    let report = load(&mut engine, Profile::closed(2), Limit::Time(ms(10)), ms(1));
    assert_eq!((report.counts.fail, report.lasted()), (report.asked, ms(10)), "{report}");
}

#[test]
fn an_admin_client_never_blocks() {
    let fake = Fake::new(|_| Reply::After(ms(2)));
    let mut solo = AdminClient::new(Box::new(ToyClient::new(1)), 1, fake.clone(), ms(100));
    let ask =
        |solo: &mut AdminClient<Fake>, token| solo.administer(token, AdminAction::Compact, Target::Leader).unwrap();
    ask(&mut solo, Token(1));
    assert_eq!(
        (solo.poll().unwrap(), solo.next_timer()),
        (None, Some(Time::ZERO + ms(100))),
        "when it must be connected"
    );
    fake.pass(ms(50));
    assert_eq!((solo.poll().unwrap(), fake.now()), (None, Time::ZERO + DIAL), "connected, and asked");
    fake.pass(ms(50));
    assert_eq!((solo.poll().unwrap(), fake.now()), (Some((Token(1), Completion::ok(NIL))), Time::ZERO + DIAL + ms(2)));
    ask(&mut solo, Token(2));
    solo.abandon(Token(2)).unwrap();
    fake.pass(ms(50));
    assert_eq!((solo.poll().unwrap(), solo.next_timer()), (None, None));
}
