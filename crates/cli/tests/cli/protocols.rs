//! Tests gRPC and WebSocket against real servers: Python's `grpcio` and `websockets`.

use testkit::require;

use crate::bench::{Bench, root};

const GRPCIO: &str = "/usr/lib/python3/dist-packages/grpc";
const WEBSOCKETS: &str = "/usr/lib/python3/dist-packages/websockets";
const SHORT: &str = "phases.load=2s";

#[test]
#[ignore = "needs grpc: cargo xtask test"]
fn a_grpc_store_is_valid_and_its_twin_is_not() {
    require!(&[GRPCIO]);
    let bench = Bench::new();
    let (code, results) = bench.run_example("grpc/right", 1, &[SHORT]);
    assert_eq!(code, 0, "{results}");
    assert!(results["operations"]["fail"].as_u64() > Some(0), "the server was killed");
    if cfg!(any(target_arch = "aarch64", target_arch = "x86_64")) {
        let digests = [(); 2].map(|()| {
            assert_eq!(bench.run_example("grpc/wrong", 1, &[SHORT, "testbed=virtual"]).0, 1);
            bench.digest()
        });
        assert_eq!(digests[0], digests[1]);
    }
}

#[test]
#[ignore = "needs websockets: cargo xtask test"]
fn websocket_works_in_templates_and_scenarios() {
    require!(&[WEBSOCKETS]);
    for plan in ["grpc/websocket", "grpc/scenario"] {
        let (code, results) = Bench::new().run_example(plan, 1, &[SHORT]);
        assert_eq!(code, 0, "{results}");
    }
}

#[test]
#[ignore = "needs grpc: cargo xtask test"]
fn the_proto_file_reaches_agents_and_is_not_needed_afterwards() {
    require!(&[GRPCIO]);
    let bench = Bench::new();
    let example = root().join("examples/grpc");
    let read = |name| std::fs::read_to_string(example.join(name)).unwrap();
    let plan = read("right.toml").replace("{plan_dir}", &example.display().to_string());
    bench.write("plan.toml", plan.split("[[faults").next().unwrap());
    bench.write("kv.proto", &format!("\u{feff}{}", read("kv.proto").replace('\n', "\r\n")));
    bench.assize(&["run", "plan.toml", "--set", "client.get.request=GRPC kv.Store/Got"]).says(&["`kv.Store/Get`?"]);
    bench.assize(&["try", "plan.toml"]).expect(0).says(&["> GRPC /kv.Store/Put", "< status 0 OK"]);
    bench.assize(&["run", "plan.toml", "--set", "phases.load=1s", "--set", "load.agents=['local']"]).expect(0);
    std::fs::remove_file(bench.path("kv.proto")).unwrap();
    bench.assize(&["check", "runs/latest"]).expect(0);
}
