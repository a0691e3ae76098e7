//! Tests `assize capacity --har`.

use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::bench::{Bench, CommandOutput};
use crate::compose::TestImage;

const PLAN: &str = "
testbed = 'loopback'
system = { kind = 'command', nodes = 1, start = '/usr/bin/python3 -S shop.py serve {ip} {port}' }";
const PASSWORD: &str = "correct-horse-7";
const SECRETS: &str = "runs/.secrets/visit-load.secrets.jsonl";

fn record(bench: &Bench, system: &str) {
    bench.write("shop.py", include_str!("shop.py"));
    bench.assize(&["run", system, "--record=visit.har", "--", "/usr/bin/python3", "-S", "shop.py", "walk"]).expect(0);
}

fn capacity(bench: &Bench, system: &str, more: &[&str]) -> CommandOutput {
    bench.assize(&[&["capacity", system, "--har=visit.har", "--each=200ms"], more].concat())
}

#[test]
#[ignore = "needs idle processors: cargo xtask test"]
fn new_users_meet_the_limit_of_a_till_and_the_plan_is_saved() {
    testkit::require!(&["/usr/bin/python3"], root = true);
    let bench = Bench::exclusive();
    bench.write("plan.toml", PLAN);
    record(&bench, "plan.toml");
    let output = capacity(&bench, "plan.toml", &["--json", "--set=objectives.p95=200ms", "--from=8/s"]);
    let found: Value = serde_json::from_str(&output.out).unwrap_or_else(|_| panic!("{}{}", output.out, output.err));
    let rate = found["passed"].as_f64().unwrap_or_else(|| panic!("{found:#}"));
    assert!((5.0..21.0).contains(&rate) && found["confirmed"] == true, "{found:#}");
    assert!((2.5..3.5).contains(&(found["requests_per_second"].as_f64().unwrap() / rate)), "{found:#}");

    let saved = std::fs::read_to_string(bench.path("visit-load.toml")).unwrap();
    assert!(saved.contains(&format!("{rate}/s")) && !saved.contains(PASSWORD), "{saved}");
    assert_eq!(bench.path(SECRETS).metadata().unwrap().permissions().mode() & 0o777, 0o600);
    bench
        .assize(&["run", "visit-load.toml", "--set=load.rate=5/s", "--set=phases.load=1s"])
        .says(&["0 failed, 0 timed out"]);
    let page = std::fs::read_to_string(bench.path("runs/latest/report.html")).unwrap();
    assert!(["Users at once", "p95 latency: ", "The latency of each step"].iter().all(|title| page.contains(title)));
    assert!(!page.contains(PASSWORD));
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn stock_that_runs_out_is_no_capacity() {
    testkit::require!(&["/usr/bin/python3"], root = true);
    let bench = Bench::new();
    bench.write("plan.toml", PLAN);
    record(&bench, "plan.toml");
    let with_stock = |stock| capacity(&bench, "plan.toml", &["--from=10/s", stock]);
    with_stock("--set=system.env.STOCK=1").refuses(2, &["works only once", "POST /buy", "Add more"]);
    assert!(!bench.path(SECRETS).exists() && !bench.path("visit-load.secrets.jsonl").exists());
    with_stock("--set=system.env.STOCK=4").expect(2).says(&[
        "fresh in each visit: `email`",
        "no capacity",
        "POST /buy",
    ]);
    with_stock("--set=testbed=loopback").refuses(64, &["no route out"]);
    assert!(bench.path(SECRETS).exists(), "the saved plan needs it");
    bench.write("running.toml", "system.endpoints = ['127.0.0.1:1']");
    for target in ["running.toml", "http://127.0.0.1:1"] {
        capacity(&bench, target, &[]).refuses(64, &["running server", "assize import"]);
    }
}

/// No rate meets this objective, so a search ends soon.
const HOPELESS: &[&str] = &["--from=2/s", "--to=2/s", "--set=objectives.p95=1ms"];

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn only_an_unedited_plan_is_replaced() {
    testkit::require!(&["/usr/bin/python3"], root = true);
    let bench = Bench::new();
    let read = |name| std::fs::read_to_string(bench.path(name)).unwrap();
    bench.write("plan.toml", PLAN);
    record(&bench, "plan.toml");
    capacity(&bench, "plan.toml", HOPELESS).says(&["2/s  failed", "plan         visit-load.toml"]);
    assert!(!read("visit-load.toml").contains("rate = \"2/s\""), "it has a failed rate");
    capacity(&bench, "plan.toml", &[HOPELESS, &["--set=name=second"]].concat());
    assert!(read("visit-load.toml").contains("second") && !bench.path("visit-load-2.toml").exists());

    let edited = read("visit-load.toml") + "# mine\n";
    bench.write("visit-load.toml", &edited);
    capacity(&bench, "plan.toml", HOPELESS).says(&["plan         visit-load-2.toml"]);
    assert_eq!(read("visit-load.toml"), edited);
    bench.assize(&["try", "visit-load.toml"]).expect(0);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn an_interrupted_search_writes_no_plan() {
    testkit::require!(&["/usr/bin/python3"], root = true);
    let bench = Bench::new();
    bench.write("plan.toml", PLAN);
    record(&bench, "plan.toml");
    let mut command = bench.command(&["capacity", "plan.toml", "--har=visit.har", "--each=200ms", "--from=16/s"]);
    let mut assize = command.arg("--set=objectives.p95=1ms").stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(assize.stdout.take().unwrap()).lines().map_while(Result::ok);
    let has_begun = lines.any(|line| line.contains("16/s"));
    kill_process(Pid::from_child(&assize), Signal::INT).unwrap();
    assert_eq!(assize.wait().unwrap().code(), Some(130));
    assert!(has_begun);
    assert!(!bench.path("visit-load.toml").exists() && !bench.path(SECRETS).exists());
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn containers_do_not_even_reach_this_machine() {
    testkit::require!(&["/usr/bin/python3"]);
    let Some(image) = TestImage::with("containers_do_not_even_reach_this_machine", &["sh"]) else { return };
    let bench = Bench::new();
    let mail = TcpListener::bind("0.0.0.0:0").unwrap();
    let mounts = ["/usr", "/lib", "/lib64"].into_iter().filter(|folder| Path::new(folder).exists());
    let mounts = Value::from_iter(mounts.map(|it| format!("{it}:{it}:ro")).chain(["./shop.py:/shop.py:ro".into()]));
    let write_project = |mail_port: u16| {
        let service = format!(
            "image: {}, dns: 127.0.0.1, stop_signal: SIGKILL, volumes: {mounts}, ports: ['127.0.0.1:18631:80'], \
             command: /usr/bin/python3 -S /shop.py serve 0.0.0.0 80, environment: {{ MAIL: '10.213.7.1:{mail_port}' }}",
            image.name()
        );
        let network = "ipam: { config: [{ subnet: 10.213.7.0/24 }] }";
        bench.write(
            "compose.yaml",
            &format!("services: {{ shop: {{ {service} }} }}\nnetworks: {{ default: {{ {network} }} }}"),
        );
    };
    write_project(0);
    record(&bench, "compose.yaml");
    write_project(mail.local_addr().unwrap().port());
    capacity(&bench, "compose.yaml", &["--to=2/s"]).says(&["2/s  passed"]);
    mail.set_nonblocking(true).unwrap();
    assert!(mail.accept().is_err());
    bench.assize(&["run", "visit-load.toml", "--set=system.offline=false", "--set=phases.load=1s"]);
    assert!(mail.accept().is_ok(), "the control reaches it");
}
