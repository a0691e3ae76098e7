//! Tests `assize run FILE -- COMMAND`, and the ports of `localhost` that test commands get.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::{Command, Stdio};

use crate::bench::Bench;
use crate::compose::TestImage;

const PROGRAMS: &[&str] = &["redis-server", "redis-cli", "curl"];
const PLAN: &str = "testbed = 'loopback'\ntests.other.command = 'false'\n\
    system = { kind = 'command', start = 'redis-server --bind {ip} --port {port} --dir {dir}' }";

/// Its argument is the published port.
const MEETS_A_KILL: &str = r#"
ping() { redis-cli -h "$1" -p "$2" ping; }
api() { curl -fsS --noproxy '*' "$ASSIZE_API/faults" "$@"; }
ping "$ASSIZE_CACHE_HOST" "$ASSIZE_CACHE_PORT"
ping localhost "$1"
api -d '{"kind": "kill", "target": "cache"}'
if ping localhost "$1"; then exit 1; fi
api -X DELETE
ping localhost "$1"
"#;

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn a_command_gets_its_arguments_and_its_output_is_shown_and_checked() {
    testkit::require!(PROGRAMS);
    let bench = Bench::new();
    bench.write("plan.toml", PLAN);
    let run =
        |command: &[&str]| bench.assize(&[&["run", "--set=phases.settle=0s", "plan.toml", "--"], command].concat());
    let script = r#"redis-cli -u redis://{addr} ping; printf '<%s>' "$@""#;
    let output = run(&["sh", "-c", script, "sh", "", "it's {port}", "{env.UNSET} $HOME *"]).expect(0);
    assert!(output.out.starts_with("PONG\n<><it's {port}><{env.UNSET} $HOME *>"), "{}", output.out);
    run(&["echo", "1 failed in 0.10s"]).expect(1);
    run(&["no-such-program"]).refuses(69, &["no program `no-such-program`"]);
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn ctrl_c_in_a_shell_leaves_the_system_up() {
    testkit::require!(&["redis-server", "redis-cli", "script", "bash"]);
    let bench = Bench::new();
    bench.write("plan.toml", PLAN);
    let assize = bench.command(&["run"]);
    let mut terminal = Command::new("timeout");
    terminal.args(["60", "script", "-qec", r#"exec "$BINARY" run plan.toml -- bash --norc"#, "/dev/null"]);
    terminal.envs(assize.get_envs().filter_map(|(name, value)| Some((name, value?))));
    terminal.env("BINARY", assize.get_program()).env("HISTFILE", "").current_dir(bench.path(""));
    let mut terminal = terminal.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
    let mut keyboard = terminal.stdin.take().expect("piped");
    let mut screen = BufReader::new(terminal.stdout.take().expect("piped")).lines().map_while(Result::ok);
    let mut answers = |keys: &str, expected: &str| {
        keyboard.write_all(keys.as_bytes()).expect("typed");
        screen.any(|line| line.contains(expected))
    };
    assert!(answers("sh -c 'grep API runs/shell.env; exec cat'\n", "ASSIZE_API=http"));
    assert!(answers("\x03", "^C"));
    assert!(answers("redis-cli -p $ASSIZE_N1_PORT ping; exit\n", "PONG"));
    assert_eq!(terminal.wait().expect("our child").code(), Some(0));
    assert!(!bench.path("runs/shell.env").exists());
}

#[test]
#[ignore = "needs Docker: cargo xtask accept localhost"]
fn a_published_port_leads_into_the_run_or_stops_it() {
    let Some(image) = TestImage::with("published_port", PROGRAMS) else { return };
    let bench = Bench::exclusive();
    let own_copy = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = own_copy.local_addr().expect("bound").port().to_string();
    let service = format!("image: {}, command: redis-server --protected-mode no, dns: 127.0.0.1", image.name());
    bench.write("compose.yaml", &format!("services:\n  cache: {{ {service}, ports: ['{port}:6379'] }}\n"));
    let run = |set: &str, script: &str| {
        bench.assize(&["run", "compose.yaml", "--set", set, "--", "sh", "-ec", script, "sh", &port])
    };
    let is_meant = format!("system.foreign_ports=[{port}]");
    run("testbed=compose", MEETS_A_KILL).refuses(69, &[&is_meant]);
    run(&is_meant, "true").expect(0);
    run("testbed=virtual", MEETS_A_KILL).expect(0).says(&["PONG"]);
    drop(own_copy);
    run("testbed=compose", MEETS_A_KILL).expect(0).says(&["PONG"]);
    run("system.publish=true", r#"[ "$ASSIZE_CACHE_PORT" = "$1" ]; redis-cli -p "$1" ping"#).expect(0);
}
