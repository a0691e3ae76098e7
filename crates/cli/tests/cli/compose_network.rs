//! Compares the addresses, routes, names and shared sockets of services with those under Docker.

use crate::bench::{Bench, CommandOutput};
use crate::compose::{TestImage, engine_version, use_compose_1};

const PLAN: &str = "seed = 1\nphases = { load = '100ms', settle = '100ms' }\ntests.idle.command = 'true'\n\
    [system]\nkind = 'compose'\nfile = 'compose.yaml'\n\
    endpoints = ['peer:8000']\nservices = ['peer']\njobs = ['probe', 'sidecar', 'alone']\n";

/// What the jobs print after a plain `compose up`.
const EXPECTED: &str = include_str!("compose_network/expected.txt");

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn a_service_has_the_network_that_it_has_under_docker() {
    let Some(image) = TestImage::with("a_service_has_the_network", &["/usr/bin/python3"]) else { return };
    let mut bench = Bench::exclusive();
    // Today's Compose sets a MAC address in a way that older engines ignore.
    if engine_version() < 25 && !use_compose_1(&mut bench, "a_service_has_the_network") {
        return;
    }
    bench.write("compose.yaml", &include_str!("compose_network/compose.yaml").replace("IMAGE", image.name()));
    bench.write("services.py", include_str!("compose_network/services.py"));
    bench.write("plan.toml", PLAN);
    let log = |job: &str| std::fs::read_to_string(bench.path(&format!("runs/latest/nodes/{job}/log"))).expect(job);
    for testbed in ["testbed=virtual", "testbed=compose"] {
        let mut command = bench.command(&["run", "plan.toml", "--set", testbed]);
        CommandOutput::of(command.env_remove("TMPDIR").output().expect("it runs")).expect(0);
        let printed = ["probe", "sidecar", "alone"].map(log).concat();
        assert_eq!(Vec::from_iter(printed.lines()), Vec::from_iter(EXPECTED.lines()), "{testbed}");
    }
}
