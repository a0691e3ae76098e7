//! Tests that a denial is named with the line that allows it, and that the line works.

use std::process::Command;

use super::machine::Machine;
use super::{WITHOUT_NAMESPACES, run};
use crate::bench::{Bench, CommandOutput};

/// A node that is ready once its script has succeeded.
fn plan(script: &str) -> String {
    format!(
        "phases = {{ load = '100ms', settle = '0s' }}
        tests.idle = {{ command = 'true', when = 'after' }}
        [system]
        kind = 'command'
        nodes = 1
        start = '''python3 -IS -c \"import socket, sqlite3, time; {script}; server = socket.create_server(('{{ip}}', {{port}})); time.sleep(99)\"'''"
    )
}

/// Runs the plan, which must fail and name the denial, and then again with the setting that it has printed.
#[track_caller]
fn fails_until_allowed(machine: &Machine, shell: &[&str], testbed: &str, script: &str, denial: &str) {
    machine.project.write("plan.toml", &plan(script));
    let line = format!("run plan.toml --set testbed={testbed}");
    let refused = run(machine, shell, &line).expect(69).says(&[&format!("a node tried to {denial}")]);
    let setting = refused.err.split("add `").nth(1).and_then(|rest| rest.split('`').next()).expect("a setting");
    run(machine, shell, &format!("{line} --set {setting}")).expect(0);
}

#[test]
#[ignore = "needs root: cargo xtask test"]
fn a_denied_file_socket_or_port_is_named_with_the_line_that_allows_it() {
    testkit::require!(virtual time);
    testkit::require!(&["python3", "unshare"], root = true);
    let machine = Machine::new();
    let outside = machine.outside().display();
    let write = "open('link/new', 'w')";
    let connect = format!("socket.socket(socket.AF_UNIX).connect('{outside}/db.sock')");
    // Python names no path in this error.
    let connect = format!("print('connecting to {outside}/db.sock', flush=True); {connect}");
    for testbed in ["auto", "virtual"] {
        fails_until_allowed(&machine, &[], testbed, write, &format!("change `{outside}/new`"));
        std::fs::remove_file(machine.outside().join("new")).expect("the allowed write is real");
        fails_until_allowed(&machine, &[], testbed, &connect, &format!("reach the socket `{outside}/db.sock`"));
        assert_eq!(machine.take_called_servers(), ["socket"]);
    }
    let database = "sqlite3.connect('link/changed').execute('CREATE TABLE rows (id)')";
    std::fs::write(machine.outside().join("changed"), "").unwrap();
    fails_until_allowed(&machine, &[], "virtual", database, &format!("change `{outside}/changed`"));

    let without_namespaces = ["unshare", "-Ur", "sh", "-c", WITHOUT_NAMESPACES, "sh"];
    let own = format!("change `{}`", machine.project.path("data/new").display());
    fails_until_allowed(&machine, &without_namespaces, "auto", "open('data/new', 'w')", &own);

    let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = server.local_addr().unwrap().port();
    let call = format!("error = socket.socket().connect_ex(('localhost', {port}))");
    let call = format!("{call}; assert not error, 'connection to localhost:{port} refused'");
    fails_until_allowed(&machine, &[], "auto", &call, &format!("reach the server on the port {port}"));
}

/// The host is an address in a network namespace of the test, where it echoes TCP and UDP on the port 7000.
#[test]
#[ignore = "needs unshare: cargo xtask test"]
fn an_allowed_host_is_reached_on_any_port_by_its_name_or_its_address() {
    const HOST: &str = r#"ip link set lo up; ip address add 10.99.0.2/32 dev lo
        printf '127.0.0.1 localhost\n10.99.0.2 db.test\n' >hosts; mount --bind hosts /etc/hosts
        exec python3 -IS -c 'import socket, subprocess, sys, threading
tcp = socket.create_server(("10.99.0.2", 7000))
udp = socket.socket(type=socket.SOCK_DGRAM)
udp.bind(("10.99.0.2", 7000))
threading.Thread(target=lambda: tcp.accept()[0].send(b"tcp"), daemon=True).start()
threading.Thread(target=lambda: udp.sendto(*udp.recvfrom(9)), daemon=True).start()
sys.exit(subprocess.call(sys.argv[1:]))' "$@""#;
    testkit::require!(virtual time);
    testkit::require!(&["python3", "unshare", "ip"]);
    let machine = Machine::new();
    for host in ["db.test", "10.99.0.2"] {
        let script = format!(
            "assert socket.create_connection(('{host}', 7000)).recv(9) == b'tcp'; \
             udp = socket.socket(type=socket.SOCK_DGRAM); udp.sendto(b'udp', ('{host}', 7000)); \
             assert udp.recv(9) == b'udp'"
        );
        let shell = ["unshare", "-Urnm", "sh", "-ec", HOST, "sh"];
        fails_until_allowed(&machine, &shell, "auto", &script, &format!("reach the outside host `{host}`"));
    }
}

#[test]
#[ignore = "needs python3: cargo xtask test"]
fn a_server_on_localhost_works_by_default_and_can_write_its_caches() {
    const NODE: &str = "mkdir -p $HOME/.cache/new $(mktemp -d)/new && cat $HOME/changed && \
        exec python3 -m http.server {port} --bind 127.0.0.1";
    testkit::require!(virtual time);
    testkit::require!(&["python3", "unshare", "curl"]);
    let machine = Machine::new();
    let test =
        "tests.page = { command = 'curl -fsS --noproxy localhost localhost:{port}/data/changed', when = 'after' }";
    machine
        .project
        .write("plan.toml", &format!("{test}\nsystem = {{ kind = 'command', nodes = 2, start = '{NODE}' }}"));
    let line = "run plan.toml --set phases={load='100ms',settle='0s'}";
    run(&machine, &[], line).expect(0).says(&["namespaces"]);
    run(&machine, &["unshare", "-Ur", "sh", "-c", WITHOUT_NAMESPACES, "sh"], line).expect(0).says(&["loopback"]);
    assert!(machine.changed_folders().is_empty() && !machine.home.path().join(".cache").exists());
}

#[test]
fn a_snapshot_in_real_time_has_what_the_fixture_has_changed() {
    testkit::require!(virtual time);
    let bench = Bench::outside_checkout();
    bench.write("rows", "user\n");
    let plan = "phases = { load = '100ms', settle = '0s' }
        system = { kind = 'command', nodes = 1, start = 'cat rows; touch {dir}/up; exec sleep 99', ready = 'test -e {dir}/up' }
        fixture = { setup = ['echo fixture >>rows'], snapshots = 'kept' }
        tests.idle = { command = 'true', when = 'after' }";
    bench.write("plan.toml", plan);
    bench.assize(&["run", "plan.toml"]).expect(0).says(&["from the snapshot"]);
    let mut show = Command::new("cat");
    show.args(["runs/latest/nodes/n1/log", "rows"]).current_dir(bench.path("."));
    assert!(CommandOutput::of(show.output().unwrap()).out.ends_with("user\nfixture\nuser\n"));
}
