//! Tests that a search waits for a slow failover, in a system that reports no leader.

use crate::bench::{Bench, read_json};

/// A register. The standby serves it after 12 s without a heartbeat, and has none of the writes.
const NODE: &str = r#"
import select, socket, sys, time
address, standby = [(ip, int(sys.argv[3])) for ip in sys.argv[1:3]]
listener = socket.create_server(address)
heartbeats = socket.socket(type=socket.SOCK_DGRAM)
heartbeats.bind(address)
is_primary, value, missed = address != standby, b"", 0
next_beat = time.monotonic()
while True:
    ready = select.select([listener, heartbeats], [], [], 1)[0]
    if time.monotonic() >= next_beat:
        next_beat = time.monotonic() + 1
        missed += 1
        is_primary |= missed > 12
        if is_primary:
            heartbeats.sendto(b"!", standby)
    if heartbeats in ready:
        heartbeats.recv(1)
        missed = 0
    if listener in ready:
        try:
            with listener.accept()[0] as client:
                method, path, *_ = client.recv(999).split()
                if is_primary and method == b"PUT":
                    value = path.split(b"/")[2]
                status = 503 if not is_primary else 200 if value else 404
                head = b"HTTP/1.1 %d X\r\nConnection: close\r\nContent-Length: %d\r\n\r\n"
                client.send(head % (status, len(value)) + value)
        except (OSError, ValueError):
            pass
"#;

const PLAN: &str = r#"
system = { kind = "command", nodes = 2, start = "python3 -S node.py {ip} {n2.ip} {port}" }
client.get = { request = "GET /{key}", missing = [404], fail = [503] }
client.put = { request = "PUT /{key}/{value}", fail = [503] }
workload = { kind = "register", keys = 1 }
load.rate = "8/s"
phases = { warmup = "0s", load = "8s" }
explore.faults = ["pause"]
"#;

#[test]
#[ignore = "slow: cargo xtask test"]
fn the_first_fault_lasts_until_the_standby_has_taken_over() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    bench.write("node.py", NODE);
    bench.write("plan.toml", PLAN);
    let search = ["explore", "plan.toml", "--jobs=1", "--until-invalid", "--minimize-for=0s"];
    bench.assize(&[&search[..], &["--seed=1", "--times=1"]].concat()).expect(2);
    bench.assize(&[&search[..], &["--times=30", "--resume=runs/explore/latest"]].concat()).expect(1);
    let summary = read_json(&bench.path("runs/explore/latest/summary.json"));
    assert!(summary["failover_seconds"].as_f64().unwrap() > 10.0, "{summary}");
}
