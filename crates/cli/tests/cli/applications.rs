//! Tests an application in front of its store: faults on one link on each testbed that has them,
//! roles as targets, spared endpoints, restart policies, and what the server said.

use std::process::Command;

use serde_json::Value;

use crate::bench::{Bench, CommandOutput, with_settings};
use crate::compose::TestImage;

const LOAD: &str = "seed = 1\nload.rate = '20/s'\nphases = { warmup = '300ms', load = '4s', settle = '500ms' }\n\
    client = { processes = 4, add.request = 'POST /{key}/{value}', read.request = 'GET /{key}' }\n\
    workload = { kind = 'counter', keys = 1 }\nfaults.recover = '0s'\n";
const PROCESSES: &str = "[system]\nkind = 'command'\nvars.bug = 'none'\n\
    roles.app.start = '/usr/bin/python3 shop.py {ip} {port} {db.addr} {vars.bug}'\n\
    roles.db = { start = '/usr/bin/python3 shop.py {ip} {port}', clients = false }\n";
const CONTAINERS: &str = "[system]\nkind = 'compose'\nfile = 'compose.yaml'\nservices = ['db']\nendpoints = ['app:80']\n\
    ready = 'GET /ready'\nleader = 'test {node} = db'\n";

/// The fault on another port has no traffic, and is dropped.
const EVERY_KIND: &str = "faults.at=[
    { at = '200ms', lasts = '400ms', kind = 'reset', from = 'app', target = 'db' },
    { at = '700ms', lasts = '500ms', kind = 'lost-reply', from = 'app', target = 'db', share = '100%' },
    { at = '1300ms', lasts = '500ms', kind = 'delay', from = 'app', target = 'db', delay = '10ms' },
    { at = '1900ms', lasts = '500ms', kind = 'bandwidth', from = 'clients', target = 'app', port = 'client' },
    { at = '2s', lasts = '500ms', kind = 'loss', target = 'db', port = 9, loss = '100%', optional = true },
    { at = '2600ms', lasts = '700ms', kind = 'partition', from = 'app', target = 'db' },
]";
const LOST_REPLIES: &str =
    "faults.at=[{ at = '200ms', lasts = '2s', kind = 'lost-reply', from = 'app', target = 'db' }]";

fn with_shop(bench: Bench, system: &str) -> Bench {
    bench.write("shop.py", include_str!("applications/shop.py"));
    bench.write("plan.toml", &[LOAD, system].concat());
    bench
}

fn run(bench: &Bench, set: &[&str]) -> CommandOutput {
    bench.assize(&with_settings(&["run", "plan.toml"], set))
}

fn check_every_kind(bench: &Bench, set: &[&str]) {
    run(bench, &[set, &[EVERY_KIND]].concat()).expect(0).says(&["status 503", "Error: the store says"]);
    let results = bench.results();
    let faults = results["faults"].as_array().expect("faults");
    let kinds = Vec::from_iter(faults.iter().filter_map(|fault| fault["kind"].as_str()));
    assert_eq!(kinds, ["reset", "lost-reply", "delay", "bandwidth", "partition"]);
    assert!(faults[0].to_string().contains("connections reset: 1"), "{}", faults[0]);
}

#[test]
fn faults_on_one_link_work_in_virtual_time() {
    testkit::require!(virtual time);
    testkit::require!(&["/usr/bin/python3"], root = false);
    let bench = with_shop(Bench::new(), PROCESSES);
    check_every_kind(&bench, &["testbed=virtual"]);
    run(&bench, &["testbed=virtual", LOST_REPLIES]).expect(0);
    run(&bench, &["testbed=virtual", LOST_REPLIES, "system.vars.bug=retries"]).expect(1);
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn faults_on_one_link_work_in_namespaces_and_are_left_out_on_loopback() {
    testkit::require!(&["/usr/bin/python3"], root = true);
    let bench = with_shop(Bench::exclusive(), PROCESSES);
    check_every_kind(&bench, &["testbed=namespaces"]);
    run(&bench, &["testbed=loopback", LOST_REPLIES, "faults.required=true"]).refuses(69, &["testbed=namespaces"]);
}

#[test]
fn a_counterexample_quotes_the_responses() {
    testkit::require!(virtual time);
    testkit::require!(&["/usr/bin/python3"], root = false);
    let bench = with_shop(Bench::new(), PROCESSES);
    let set =
        ["testbed=virtual", "faults.at=[{ at = '1s', lasts = '2s', kind = 'partition', from = 'app', target = 'db' }]"];
    run(&bench, &[&set[..], &["system.vars.bug=swallows"]].concat()).expect(1);
    let anomaly = bench.results()["anomalies"][0].to_string();
    assert!(anomaly.contains("The responses: p") && anomaly.contains(": status 200 `"), "{anomaly}");
}

/// Held while the images of the example `checkout` are made or used.
pub fn lock_checkout_images() -> std::fs::File {
    crate::bench::lock("checkout-images")
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn the_checkout_service_charges_twice_if_a_reply_is_lost() {
    let programs =
        ["nft", "gunicorn", "/usr/lib/python3/dist-packages/flask", "pg_createcluster", "redis-server", "curl"];
    if !testkit::available("the_checkout_service", &programs, false)
        || !testkit::docker_available("the_checkout_service")
    {
        return;
    }
    let _images = lock_checkout_images();
    let bench = Bench::exclusive();
    let example = crate::bench::root().join("examples/checkout");
    CommandOutput::of(Command::new(example.join("make-images.sh")).output().expect("it runs")).expect(0);
    let plan = example.join("plan.toml").display().to_string();
    // Few charges are made twice: the first reply must be lost, and none while the service connects again.
    let load = ["phases.load=4s", "load.rate=80/s", "workload.mix={ add = '90%', read = '10%' }"];
    let set = [&load[..], &["system.env.MISTAKE=charges-twice", "faults.recover=1s", LOST_REPLIES]].concat();
    bench.assize(&with_settings(&["run", &plan], &set)).expect(1).says(&["twice"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn in_containers_the_application_is_spared_and_restarted_by_its_policy() {
    if !testkit::available("in_containers", &["nft", "/usr/bin/python3"], false) {
        return;
    }
    let Some(image) = TestImage::with("in_containers", &["sh"]) else { return };
    let bench = with_shop(Bench::exclusive(), CONTAINERS);
    let mounts = ["/usr", "/lib", "/lib64"].into_iter().filter(|folder| std::path::Path::new(folder).exists());
    let mounts = Value::from_iter(mounts.map(|it| format!("{it}:{it}:ro")).chain(["./shop.py:/shop.py:ro".into()]));
    let service = format!(
        "image: {}, dns: 127.0.0.1, init: true, volumes: {mounts}, command: /usr/bin/python3 /shop.py 0.0.0.0 80",
        image.name()
    );
    bench.write(
        "compose.yaml",
        &format!("services:\n  app: {{ {service} db:80, restart: always }}\n  db: {{ {service} }}\n"),
    );
    check_every_kind(&bench, &[]);
    assert!(bench.results()["notes"].to_string().contains("restart policies are removed: `always` of app"));

    let faults = "faults.at=[{ at = '0s', lasts = '300ms', kind = 'pause', target = 'leader' }, \
        { at = '5s', lasts = '1s', kind = 'lost-reply', from = 'clients', target = 'app', share = '100%' }]";
    let set = ["system.keep_restart_policy=true", "phases.load=7s", "faults.required=true", faults];
    let mut running = bench.start(&with_settings(&["plan.toml"], &set), &[]);
    running.wait_for("it is ready", |event| event["event"] == "ready");
    let record = std::fs::read_to_string(bench.path("runs/latest/run.json")).expect("a run");
    let project = record.split("project is `").nth(1).and_then(|rest| rest.split('`').next()).expect("a project");
    let exit = ["exec", &format!("{project}-app"), "/usr/bin/python3", "-c", "import os; os.kill(1, 15)"];
    Command::new("docker").args(exit).output().expect("it runs");
    running.exit_code();
    let results = bench.results();
    assert_eq!(results["verdict"], "valid", "{}", results["reasons"]);
    assert_eq!(results["faults"][0]["nodes"][0], "db");
    let page = std::fs::read_to_string(bench.path("runs/latest/report.html")).expect("a report");
    assert_eq!(page.matches(r#""restart","app","app","","","has ended with exit code 143, and its"#).count(), 1);
    assert!(
        results["notes"].to_string().contains("restarts of `app` by its restart policy: 1"),
        "{}",
        results["notes"]
    );
}
