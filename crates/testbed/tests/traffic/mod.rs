//! Measures what each network fault does to real sockets in the namespaces of two nodes. With
//! `--nocapture` the tests print their figures. Upper bounds on time are loose, for busy machines.

use std::fs::File;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsFd;
use std::time::{Duration, Instant};

use base::NodeId;
use fault::{PacketRule, Regions};
use testbed::{Evidence, Guard, LinkRule, Namespaces, Testbed};

use crate::common::{Sandbox, run_id};

const N1: NodeId = NodeId(0);
const N2: NodeId = NodeId(1);
const N2_ADDRESS: &str = "10.77.0.2";
/// A fixed port cannot be bound twice: a process that another test has forked keeps the closed
/// socket open until its `exec`.
const ANY_PORT: u16 = 0;
const MS: Duration = Duration::from_millis(1);
const DATAGRAMS: u32 = 1000;

struct Pair {
    bed: Namespaces,
    networks: [File; 2],
    _run: (Guard, Sandbox),
}

impl Pair {
    fn new(name: &str, regions: Option<Regions>) -> Pair {
        let stage = Sandbox::new();
        let guard = stage.register(&run_id(name));
        let mut bed = Namespaces::new(&guard).unwrap().in_regions(regions);
        bed.layout(2, &[]).unwrap();
        let networks = [N1, N2].map(|node| match bed.start(node, &stage.shell("exec sleep 300")).unwrap() {
            Evidence::Started { pid, .. } => File::open(format!("/proc/{pid}/ns/net")).unwrap(),
            other => panic!("{other}"),
        });
        Pair { bed, networks, _run: (guard, stage) }
    }

    /// Opens a socket in the namespace of a node.
    fn on<T: Send>(&self, node: NodeId, open: impl FnOnce() -> std::io::Result<T> + Send) -> T {
        let network = self.networks[node.index()].as_fd();
        on_a_thread(|| {
            rustix::thread::move_into_link_name_space(network, None).unwrap();
            open().unwrap()
        })
    }

    /// Sends numbered datagrams from n1, and returns the numbers in the order of their arrival at
    /// n2.
    fn send_datagrams(&self, to: &str) -> Vec<u32> {
        let receiver = self.on(N2, || UdpSocket::bind(("0.0.0.0", ANY_PORT)));
        let to = (to, receiver.local_addr().unwrap().port());
        let sender = self.on(N1, || UdpSocket::bind("0.0.0.0:0"));
        sender.set_broadcast(true).and(receiver.set_nonblocking(true)).unwrap();
        let mut arrived = Vec::new();
        let mut number = [0; 4];
        // Reading between the sends keeps the receive buffer from overflowing.
        for round in 0..DATAGRAMS + 500 {
            if round < DATAGRAMS {
                sender.send_to(&round.to_be_bytes(), to).unwrap();
            }
            std::thread::sleep(MS / 4);
            while receiver.recv(&mut number).is_ok() {
                arrived.push(u32::from_be_bytes(number));
            }
        }
        arrived
    }

    fn connect(&self) -> (TcpStream, TcpStream) {
        let listener = self.on(N2, || TcpListener::bind((N2_ADDRESS, ANY_PORT)));
        (self.on(N1, || TcpStream::connect(listener.local_addr()?)), listener.accept().unwrap().0)
    }

    /// Bits per second from n1 to n2 over TCP. The bytes must arrive intact.
    fn throughput(&self, bytes: usize) -> f64 {
        let (mut sender, mut receiver) = self.connect();
        let sent = Vec::from_iter(0..=250).repeat(bytes / 251);
        let began = Instant::now();
        let mut received = vec![0; sent.len()];
        std::thread::scope(|scope| {
            scope.spawn(|| sender.write_all(&sent).unwrap());
            receiver.read_exact(&mut received).unwrap();
        });
        assert!(received == sent);
        bytes as f64 * 8.0 / began.elapsed().as_secs_f64()
    }
}

fn on_a_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| scope.spawn(work).join().unwrap())
}

/// The shortest, the median and the longest of eleven round trips.
fn round_trips((mut near, mut far): (TcpStream, TcpStream)) -> [Duration; 3] {
    let mut times = [(); 11].map(|()| {
        let began = Instant::now();
        let byte = &mut [0];
        near.write_all(byte).and_then(|()| far.read_exact(byte)).unwrap();
        far.write_all(byte).and_then(|()| near.read_exact(byte)).unwrap();
        began.elapsed()
    });
    times.sort();
    println!("round trips: {:?} to {:?}, median {:?}", times[0], times[10], times[5]);
    [times[0], times[5], times[10]]
}

fn packet_rule(set: impl FnOnce(&mut PacketRule)) -> PacketRule {
    let mut rule = PacketRule::CLEAR;
    set(&mut rule);
    rule
}

#[test]
#[ignore = "needs idle processors: cargo xtask test"]
fn loss_drops_its_share_also_of_broadcasts() {
    needs_namespaces!("loss_drops_its_share_also_of_broadcasts");
    let mut pair = Pair::new("loss", None);
    pair.bed.set_link(N1, N2, LinkRule { loss: 0.3, ..LinkRule::CLEAR }).unwrap();
    let lost = [N2_ADDRESS, "10.77.0.255"].map(|to| u64::from(DATAGRAMS) - pair.send_datagrams(to).len() as u64);
    println!("lost {lost:?} of {DATAGRAMS}");
    assert!(lost.iter().all(|lost| (220..380).contains(lost)), "{lost:?}");
    assert_eq!(pair.bed.link_counters().unwrap()[0].2.dropped, lost[0] + lost[1]);
}

#[test]
#[ignore = "needs idle processors: cargo xtask test"]
fn delay_varies_by_its_jitter_keeps_the_order_and_ends() {
    needs_namespaces!("delay_varies_by_its_jitter_keeps_the_order_and_ends");
    let mut pair = Pair::new("delay", None);
    pair.bed.set_link(N1, N2, LinkRule { delay: 20 * MS, jitter: 10 * MS, ..LinkRule::CLEAR }).unwrap();
    let [shortest, _, longest] = round_trips(pair.connect());
    assert!(shortest >= 10 * MS && longest - shortest > 4 * MS);
    assert!(pair.send_datagrams(N2_ADDRESS).into_iter().eq(0..DATAGRAMS));
    assert!(pair.bed.heal_links(false).unwrap()[0].holds());
    assert!(round_trips(pair.connect())[0] < 10 * MS);
    let switched = pair.bed.link_counters().unwrap();
    println!("{:.0} Mbit/s over the bridge", pair.throughput(20 << 20) / 1e6);
    assert_eq!(pair.bed.link_counters().unwrap(), switched, "a healed link is back in the kernel");
}

#[test]
#[ignore = "needs idle processors: cargo xtask test"]
fn duplicates_arrive_as_counted() {
    needs_namespaces!("duplicates_arrive_as_counted");
    let mut pair = Pair::new("duplicate", None);
    pair.bed.set_packet_rule(N1, N2, packet_rule(|rule| rule.duplicate = 0.2)).unwrap();
    let mut arrived = pair.send_datagrams(N2_ADDRESS);
    let copies = arrived.len() as u64 - u64::from(DATAGRAMS);
    println!("{copies} of {DATAGRAMS} arrived twice");
    assert!((130..270).contains(&copies) && copies == pair.bed.packet_counters()[0].2.duplicated, "{copies}");
    arrived.dedup();
    assert!(arrived.into_iter().eq(0..DATAGRAMS));
}

#[test]
#[ignore = "needs idle processors: cargo xtask test"]
fn reordering_mixes_datagrams_and_leaves_tcp_intact() {
    needs_namespaces!("reordering_mixes_datagrams_and_leaves_tcp_intact");
    let mut pair = Pair::new("reorder", None);
    pair.bed.set_packet_rule(N1, N2, packet_rule(|rule| (rule.reorder, rule.hold) = (0.25, 20 * MS))).unwrap();
    let mut arrived = pair.send_datagrams(N2_ADDRESS);
    let late = (0..arrived.len()).filter(|at| arrived[..*at].iter().any(|earlier| *earlier > arrived[*at])).count();
    let counted = pair.bed.packet_counters()[0].2;
    println!("{late} of {DATAGRAMS} arrived late; {counted:?}");
    assert!(late > 50 && late as u64 <= counted.held_back && counted.overtaking > 50, "{late}, {counted:?}");
    arrived.sort_unstable();
    assert!(arrived.into_iter().eq(0..DATAGRAMS));
    pair.throughput(100_000);
}

#[test]
#[ignore = "needs idle processors: cargo xtask test"]
fn tcp_gets_the_bandwidth_and_no_more() {
    needs_namespaces!("tcp_gets_the_bandwidth_and_no_more");
    let mut pair = Pair::new("bandwidth", None);
    let limit = packet_rule(|rule| (rule.bandwidth, rule.queue) = ("8Mbit/s".parse().ok(), 200 * MS));
    pair.bed.set_packet_rule(N1, N2, limit).unwrap();
    let measured = pair.throughput(1_000_000);
    println!("{:.2} Mbit/s under a limit of 8; {:?}", measured / 1e6, pair.bed.packet_counters()[0].2);
    assert!((2e6..8e6).contains(&measured), "{measured}");
    assert_eq!(pair.bed.overruns(), 0);
    let limit = packet_rule(|rule| (rule.bandwidth, rule.queue) = ("100Gbit/s".parse().ok(), 200 * MS));
    pair.bed.set_packet_rule(N1, N2, limit).unwrap();
    println!("{:.0} Mbit/s through the switch, {} overruns", pair.throughput(20 << 20) / 1e6, pair.bed.overruns());
}

#[test]
#[ignore = "needs idle processors: cargo xtask test"]
fn regions_delay_nodes_and_load_but_not_probes_and_are_no_fault() {
    needs_namespaces!("regions_delay_nodes_and_load_but_not_probes_and_are_no_fault");
    let text = "nodes = { eu = ['n1'], us = ['n2'] }\nclients = 'eu'\nround_trip.eu.us = '30ms'";
    let mut pair = Pair::new("regions", Regions::from_plan(&plan::Document::parse("", text).unwrap().root(), 2));
    assert!((30 * MS..60 * MS).contains(&round_trips(pair.connect())[0]));
    let [load, probes] = [pair.bed.load_namespace(), pair.bed.client_namespace()].map(|clients| {
        let listener = pair.on(N2, || TcpListener::bind((N2_ADDRESS, ANY_PORT)));
        let address = listener.local_addr().unwrap();
        let near = on_a_thread(|| clients.enter().map(|()| TcpStream::connect(address).unwrap()).unwrap());
        round_trips((near, listener.accept().unwrap().0))[0]
    });
    assert!(load >= 30 * MS && probes < 15 * MS);
    assert!(pair.bed.link_counters().unwrap().iter().all(|(.., counters)| counters.touched() == 0));
    pair.bed.set_link(N1, N2, LinkRule { delay: 10 * MS, ..LinkRule::CLEAR }).unwrap();
    assert!(round_trips(pair.connect())[0] >= 40 * MS, "a fault adds to the latency");
    pair.bed.heal_links(false).unwrap();
    assert!(round_trips(pair.connect())[0] >= 30 * MS, "the heal leaves it");
}
