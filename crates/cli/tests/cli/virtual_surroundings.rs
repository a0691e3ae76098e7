//! Tests what programs find around them in virtual time: the environment, the date, TLS, and the
//! project's folder wherever that is.

use std::process::Command;

use crate::bench::{Bench, CommandOutput};

/// A store that has no keys. With an argument, it speaks TLS.
const SERVER: &str = r#"
import http.server, ssl, sys
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        self.send_response(404)
        self.send_header("Content-Length", "0")
        self.end_headers()
server = http.server.ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler)
if sys.argv[3:]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("cert.pem", "key.pem")
    server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"#;

/// Writes the server and a plan with this start command.
fn project(bench: &Bench, start: &str) {
    bench.write("server.py", SERVER);
    let plan = format!(
        "testbed = 'virtual'\nseed = 1\n[system]\nkind = 'command'\nstart = '{start}'\n\
         [client]\nprocesses = 2\nget = {{ request = 'GET /{{key}}', missing = [404] }}\n\
         [workload]\nkind = 'register'\nkeys = 1\nmix = {{ read = '100%' }}\n\
         [load]\nrate = '20/s'\n[phases]\nwarmup = '100ms'\nload = '1s'\n"
    );
    bench.write("plan.toml", &plan);
}

fn run(bench: &Bench, arguments: &str) -> CommandOutput {
    let arguments: Vec<&str> = ["run", "--runs", "runs"].into_iter().chain(arguments.split(' ')).collect();
    let mut command = bench.command(&arguments);
    command.current_dir(bench.path(".")).envs([("PASSED", "it's here"), ("LOST", "x")]);
    CommandOutput::of(command.output().expect("it runs"))
}

fn read(bench: &Bench, file: &str) -> String {
    std::fs::read_to_string(bench.path("runs/latest").join(file)).expect("the run has this file")
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_plan_adds_variables_to_a_clean_environment() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    project(&bench, "echo \"$A|$B|$LOST\"; python3 server.py {ip} {port}");
    let variables = "plan.toml --set system.env.A=a'{node} --set system.env.B=\"{env.PASSED}\"";
    for (testbed, line) in [("virtual", "a'n1|it's here|"), ("loopback", "a'n1|it's here|x")] {
        let ended = run(&bench, &format!("{variables} --set testbed={testbed}"));
        let output = ended.out + &ended.err;
        let log = read(&bench, "nodes/n1/log");
        assert!(log.lines().any(|logged| logged == line), "{log}{output}");
        assert_eq!(output.contains("`$LOST`"), testbed == "virtual", "{output}");
    }
}

#[test]
fn the_stored_plan_has_the_date_that_today_stood_for() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    project(&bench, "date -u +%FT%H; python3 server.py {ip} {port}");
    run(&bench, "plan.toml --set virtual.date=\"2001-02-03\"");
    assert!(read(&bench, "nodes/n1/log").starts_with("2001-02-03T00\n"));
    run(&bench, "plan.toml --set virtual.date=today");
    let log = read(&bench, "nodes/n1/log");
    let plan = read(&bench, "plan.toml");
    assert!(plan.contains(&format!("date = \"{}:", &log[..13])), "{log}{plan}");
}

#[test]
#[ignore = "needs openssl: cargo xtask test"]
fn clients_use_tls_and_the_run_repeats() {
    testkit::require!(virtual time);
    testkit::require!(&["python3", "openssl"]);
    let bench = Bench::new();
    project(&bench, "python3 server.py {ip} {port} tls");
    let make =
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem -subj /CN=n1";
    let made = Command::new("openssl").args(make.split(' ')).current_dir(bench.path(".")).output();
    assert!(made.is_ok_and(|made| made.status.success()));
    let [first, second] = [(); 2].map(|()| {
        let ended = run(&bench, "plan.toml --set client.ca=cert.pem");
        assert!(read(&bench, "nodes/n1/log").matches(" 404 ").count() > 10, "{}{}", ended.out, ended.err);
        (read(&bench, "digest"), read(&bench, "trail"))
    });
    assert_eq!(first, second);
    let untrusted = run(&bench, "plan.toml --set client.tls=true");
    assert!(untrusted.err.contains("`client.ca` trusts"), "{}", untrusted.err);
}

/// Each case runs in a mount namespace, and leaves the machine's folders alone.
#[test]
#[ignore = "needs mount: cargo xtask test"]
fn a_project_runs_wherever_it_lies() {
    testkit::require!(virtual time);
    testkit::require!(&["python3", "unshare"]);
    let bench = Bench::new();
    project(&bench, "echo {dir}; python3 server.py {ip} {port}");
    for (covered, place) in [("/srv", "/srv/my project"), ("/srv", "/srv"), ("/dev/shm", "/dev/shm/my project")] {
        let script = r#"mount -t tmpfs none "$1" && mkdir -p "$2" && cp server.py plan.toml "$2" && cd "$2" &&
            shift 2 && "$@" >&2; cat runs/latest/nodes/n1/log"#;
        let assize = bench.command(&["run", "plan.toml", "--runs", "runs"]);
        let mut command = Command::new("unshare");
        command.args(["-Urm", "sh", "-c", script, "sh", covered, place]).arg(assize.get_program());
        command.args(assize.get_args()).envs(assize.get_envs().filter_map(|(name, value)| Some((name, value?))));
        let ended = CommandOutput::of(command.current_dir(bench.path(".")).output().expect("it runs"));
        assert!(ended.out.starts_with("/srv/nodes/n1/data\n") && ended.out.contains(" 404 "), "{place}: {}", ended.err);
    }
}
