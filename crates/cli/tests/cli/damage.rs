//! Tests where `flip-bit` hits, and the verdict on a node that then stops.

use crate::bench::{Bench, with_settings};

/// `n1` serves the clients. `n2` only keeps a value, and checks it at its start.
const PLAN: &str = r#"
seed = 1
testbed = "virtual"
client = { get = { request = "GET /kv/{key}", missing = [404] }, put = { request = "PUT /kv/{key}", body = "{value}" } }
load.rate = "10/s"
phases = { warmup = "0s", load = "3s", settle = "100ms" }
faults = { recover = "1s", at = [{ at = "500ms", lasts = "200ms", kind = "flip-bit", target = "n2" }] }

[system]
kind = "command"
files.conf = "1.bcdfghjklmnp"
setup = "for name in a b c d e f; do echo setting > {dir}/$name; done"
vars.reaction = "raise"
roles.store.start = "exec python3 store.py {addr} {addr} {dir}"
roles.copy = { start = "exec python3 -IS copy_node.py {ip} {port} {dir} {vars.reaction}", clients = false }
"#;

const COPY: &str = r#"
import _socket, posix, sys, time
ip, port, folder, reaction = sys.argv[1:]
VALUE = b"7.kTzRbqWkTzRbqW"
def verify(stored: bytes) -> None:
    if stored != VALUE and reaction == "segfault":
        import ctypes
        ctypes.string_at(0)
    assert stored == VALUE, "wrong checksum"
if "value" not in posix.listdir(folder):
    open(folder + "/value", "wb").write(VALUE)
try:
    verify(open(folder + "/value", "rb").read())
except AssertionError as error:
    raise RuntimeError("cannot start") from error
server = _socket.socket()
server.bind((ip, int(port)))
server.listen()
time.sleep(1000)
"#;

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_damaged_node_may_stop_but_not_segfault() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    bench.write("plan.toml", PLAN);
    bench.write("copy_node.py", COPY);
    std::fs::copy(crate::bench::root().join("examples/store/right.py"), bench.path("store.py")).unwrap();
    let run = |set: &[&str]| bench.assize(&with_settings(&["run", "plan.toml"], set));
    run(&[]).expect(0).says(&["n2 stopped with exit code 1 after one of its files was damaged"]);
    let results = bench.results().to_string();
    for text in ["`data/value` has bit", "in a client's value", "in verify"] {
        assert!(results.contains(text), "{text}");
    }
    run(&["system.vars.reaction=segfault"]).expect(1).says(&["a segmentation fault"]);
    let then_kill = "faults.at=[{ at = '500ms', lasts = '200ms', kind = 'truncate-file', target = 'n2' }, \
                     { at = '1500ms', lasts = '200ms', kind = 'kill', target = 'n2', optional = true }]";
    run(&[then_kill]).expect(0).says(&["optional faults that were skipped"]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn damage_excuses_only_the_stop_that_it_can_have_caused() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    bench.write("plan.toml", PLAN);
    std::fs::copy(crate::bench::root().join("examples/store/right.py"), bench.path("store.py")).unwrap();
    let run = |file: &str, next: &str| {
        let faults = format!(
            "faults.at=[{{ at = '500ms', lasts = '200ms', kind = 'flip-bit', target = 'n2', file = '{file}' }}, \
             {{ at = '1500ms', lasts = '200ms', kind = '{next}', target = 'n2' }}]"
        );
        bench.assize(&with_settings(&["run", "plan.toml"], &[&faults]))
    };
    bench.write("copy_node.py", COPY);
    run("value", "wipe").expect(0).says(&["n2 stopped with exit code 1 after one of its files was damaged"]);
    let fails_at_third_start =
        "import sys\nprint('up', flush=True)\nassert open(sys.argv[3] + '/../log').read().split().count('up') < 3";
    bench.write("copy_node.py", &format!("{fails_at_third_start}{COPY}"));
    run("value", "wipe").expect(1);
    // The node never opens this file.
    run("a", "kill").expect(1);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_search_tries_a_stop_again_without_the_damage() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    bench.write("plan.toml", &format!("explore = {{ faults = ['flip-bit'], nodes = ['n2'] }}{PLAN}"));
    std::fs::copy(crate::bench::root().join("examples/store/right.py"), bench.path("store.py")).unwrap();
    let search = || bench.assize(&["explore", "plan.toml", "--times", "3", "--until-invalid"]);
    bench.write("copy_node.py", COPY);
    search().expect(0).says(&["after one of its files was damaged"]);
    let fails_at_restart = "import posix, sys\nfolder = sys.argv[3]\n\
        assert 'value' not in [name for name in posix.listdir(folder) if open(f'{folder}/{name}')]";
    bench.write("copy_node.py", &format!("{fails_at_restart}{COPY}"));
    search().expect(1).says(&["1 × kill"]);
}
