//! Tests what toxics do to traffic on each testbed. `cargo xtask accept pytest` runs real clients.

use serde_json::Value;

use crate::bench::{Bench, CommandOutput, with_settings};
use crate::compose::TestImage;

const TESTS: &str = "seed = 1\nphases = { load = '100ms', settle = '100ms' }\n\
    tests.toxics = { command = '/usr/bin/python3 toxics.py', repeat = false }\n\
    toxiproxy.port = 0\n\
    toxiproxy.proxies.store = { from = 'clients', target = 'db' }\n\
    toxiproxy.proxies.twin = { from = 'clients', target = 'db' }\n";
const PROCESSES: &str = "system = { kind = 'command', roles.db.start = '/usr/bin/python3 toxics.py {ip} {port}' }";
const CONTAINERS: &str = "system = { kind = 'compose', file = 'compose.yaml', endpoints = ['db:80'] }";

fn run(bench: &Bench, system: &str, set: &[&str]) -> CommandOutput {
    bench.write("toxics.py", include_str!("toxiproxy/toxics.py"));
    bench.write("plan.toml", &[TESTS, system].concat());
    bench.assize(&with_settings(&["run", "plan.toml"], set))
}

#[test]
fn toxics_work_in_virtual_time_and_repeat() {
    testkit::require!(virtual time);
    testkit::require!(&["/usr/bin/python3"], root = false);
    let bench = Bench::new();
    let set = ["testbed=virtual", "tests.toxics.command=IS_VIRTUAL=1 /usr/bin/python3 toxics.py"];
    run(&bench, PROCESSES, &set).expect(0).says(&["toxic latency (upstream, latency 300)"]);
    let digest = bench.digest();
    run(&bench, PROCESSES, &set).expect(0);
    assert_eq!(bench.digest(), digest);
}

#[test]
#[ignore = "needs root: cargo xtask test"]
fn toxics_work_in_namespaces() {
    testkit::require!(&["/usr/bin/python3"], root = true);
    run(&Bench::new(), PROCESSES, &["testbed=namespaces"]).expect(0);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn toxics_work_in_containers() {
    if !testkit::available("toxics_work", &["nft", "/usr/bin/python3"], false) {
        return;
    }
    let Some(image) = TestImage::with("toxics_work", &["sh"]) else { return };
    let bench = Bench::new();
    let folders = ["/usr", "/lib", "/lib64"].into_iter().filter(|folder| std::path::Path::new(folder).exists());
    let mounts =
        Value::from_iter(folders.map(|it| format!("{it}:{it}:ro")).chain(["./toxics.py:/toxics.py:ro".into()]));
    let command = "/usr/bin/python3 /toxics.py 0.0.0.0 80";
    let service = format!("image: {}, dns: 127.0.0.1, init: true, volumes: {mounts}, command: {command}", image.name());
    bench.write("compose.yaml", &format!("services:\n  db: {{ {service} }}\n"));
    run(&bench, CONTAINERS, &[]).expect(0);
}

#[test]
#[ignore = "needs curl: cargo xtask test"]
fn a_refusal_that_the_client_ignores_leaves_the_run_unknown() {
    testkit::require!(&["/usr/bin/python3", "curl"], root = false);
    let bench = Bench::new();
    bench.write("toxic.json", r#"{"type": "timeout"}"#);
    let command = "tests.toxics.command=curl --noproxy 127.0.0.1 -d @toxic.json $TOXIPROXY_URL/proxies/store/toxics";
    run(&bench, PROCESSES, &["testbed=loopback", command]).expect(2).says(&["was refused", "testbed=namespaces"]);
}
