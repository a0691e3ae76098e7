//! Tests `[build]`.

use crate::bench::Bench;

const PLAN: &str = "
testbed = 'virtual'
seed = 1
build.files = ['logs.py']
build.inputs = 'cat version || { echo \"the compiler is missing\"; exit 1; }'
build.command = 'echo made >> builds; python3 -m py_compile {build}/logs.py; cp {build}/logs.py {build}/server'
system = { kind = 'command', nodes = 1, start = 'python3 -IS {build}/server serve {ip} {port} {dir} none' }
client = { kind = 'stdio', command = 'python3 -IS {build}/server client {ip} {port}', processes = 1 }
workload = { kind = 'kafka', keys = 1, mix = { send = '60%', poll = '40%' } }
load.rate = '10/s'
phases = { warmup = '0s', load = '2s' }";

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_build_is_made_again_only_if_its_files_or_inputs_change() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    bench.write("plan.toml", PLAN);
    bench.write("logs.py", include_str!("logs.py"));
    let run = || bench.assize(&["run", "plan.toml"]);
    let builds = || std::fs::read_to_string(bench.path("builds")).unwrap().lines().count();
    run().refuses(69, &["the compiler is missing"]);
    bench.write("version", "1");
    run().expect(0);
    let digest = bench.digest();
    run().expect(0);
    assert_eq!((builds(), bench.digest()), (1, digest));
    bench.write("version", "2");
    run().expect(0);
    assert_eq!(builds(), 2);
    bench.write("logs.py", "def broken(:");
    run().refuses(69, &["`build.command` failed", "SyntaxError"]);
    run().refuses(69, &["SyntaxError"]);
}
