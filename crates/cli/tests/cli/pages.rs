//! Tests in a browser that the site and the reports tell what has happened, also on a phone.

use std::fs;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use serde_json::json;
use testkit::http::{Server, Then};
use testkit::{KillOnDrop, require};

use crate::bench::{Bench, CommandOutput, read_json, with_settings};
use crate::browser::Browser;
use crate::compose::TestImage;
use crate::run_history::SIMULATED;
use crate::site::Served;

/// Answers each tenth request with status 500.
fn flaky_server() -> Server {
    let requests = AtomicU32::new(0);
    Server::start(move |_| {
        let status = if requests.fetch_add(1, Ordering::Relaxed) % 10 == 9 { "500 Broken" } else { "200 OK" };
        (format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n").into(), Then::Keep)
    })
}

/// Runs the command that the first element with this selector and this text shows.
#[track_caller]
fn run_shown_command(bench: &Bench, browser: &mut Browser, selector: &str, text: &str) -> CommandOutput {
    let all = format!("[...document.querySelectorAll({selector:?})].map(it => it.textContent)");
    let command = browser.evaluate(&format!("{all}.find(it => it.includes({text:?}))"));
    let arguments = command.as_str().and_then(|it| it.strip_prefix("assize "));
    let line = format!("exec \"$0\" {}", arguments.unwrap_or_else(|| panic!("no `{text}` in:\n{}", browser.text())));
    let assize = bench.command::<&str>(&[]);
    let mut shell = Command::new("sh");
    shell.args(["-c", &line]).arg(assize.get_program()).current_dir(bench.path(""));
    shell.envs(assize.get_envs().filter_map(|(name, value)| Some((name, value?))));
    CommandOutput::of(shell.output().expect("sh runs"))
}

fn open_file<'b>(browser: &'b mut Browser, bench: &Bench, path: &str) -> &'b mut Browser {
    browser.open("about:blank").open(&format!("file://{}", bench.path(path).display()))
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_watched_load_leads_to_its_verdict_and_its_report() {
    require!(&["chromium"]);
    let bench = Bench::new();
    let server = flaky_server();
    let served = Served::start(&bench, &["serve"]);
    let mut browser = Browser::start(&bench.path("profile"));
    browser.open(&served.url()).shows(&["There are no runs yet"]);
    browser.evaluate("getSelection().selectAllChildren(document.querySelector('#runs p'))");

    let url = format!("http://{}/cart?key=hidden", server.address);
    let mut load = bench.command(&["load", &url, "--rate=50/s", "--for=12s", "--warmup=0s"]);
    let mut load = KillOnDrop(load.stdout(Stdio::null()).spawn().expect("it runs"));
    browser.waits_for("In progress");
    assert_eq!(browser.evaluate("String(getSelection()).startsWith('There are no runs yet')"), true);
    browser.click("#running a", "/cart").waits_for("Errors per second").waits_for("objective missed");
    assert_eq!(load.0.wait().expect("it ends").code(), Some(1));

    browser.shows(&["failed"]).click(".choices a", "Report");
    browser.shows(&["Objectives missed, with 10\u{a0}% errors", "Statuses", "200: 5", "500: "]);
    assert_eq!(browser.evaluate("document.querySelector('.mouse').textContent"), " Drag over a plot to zoom.");
    let report = browser.text();
    for wrong in ["hidden", "timeline", "`"] {
        assert!(!report.contains(wrong), "{wrong}: {report}");
    }
    assert_eq!(
        browser.evaluate("[...document.querySelectorAll('.plot, .key')].some(it => /no answer/.test(it.textContent))"),
        false
    );
    browser.click("#site a", "Overview").shows(&["Loads: 1 failed", "Open failures: 1"]);
    browser.click("nav a", "Loads").click("td a", "/cart").shows(&["failed", "Report"]);
    drop(served);
    browser.waits_for("This page is not up to date");
}

#[test]
#[ignore = "needs chromium: cargo xtask test"]
fn a_p99_that_becomes_infinite_is_a_change_point() {
    require!(&["chromium"]);
    let bench = Bench::new();
    bench.write("plan.toml", SIMULATED);
    bench.assize(&["run", "plan.toml", "--runs", "first"]).expect(0);
    let mut results = read_json(&bench.path("first/latest/results.json"));
    for day in 1..=16 {
        results["started"] = json!(format!("2026-01-{day:02}T03:00:00Z"));
        results["latency_us"]["p99"] = if day <= 10 { json!(47_000) } else { json!("never") };
        fs::create_dir_all(bench.path(&format!("runs/{day}"))).expect("a folder");
        bench.write(&format!("runs/{day}/results.json"), &results.to_string());
    }
    let served = Served::start(&bench, &["serve"]);
    let mut browser = Browser::start(&bench.path("profile"));
    let change = ["2026-01-11", "p99 from 47.0 ms to never"];
    browser.open(&served.url()).shows(&change).click("nav a", "Trends").shows(&["never"]);
    browser.click("td a", "").shows(&change);
    assert_eq!(browser.evaluate("document.querySelectorAll('.dot[title^=never]').length"), 6);
    bench.assize(&["runs", "--trends"]).expect(0).says(&["p99 never", "worse"]);
}

/// Its runs fail by a line in the log.
const LOGGING_JOB: &str = "name = 'job'\ntestbed = 'virtual'\ncheck.log_patterns = ['out of order']\n\
    system = { kind = 'command', nodes = 1, start = 'echo out of order; sleep 1000', ready = 'true' }\n\
    client = { get.request = 'GET /{key}', put.request = 'PUT /{key}' }\nload.rate = '5/s'\n\
    phases = { warmup = '0s', load = '1s' }\nrecovery.timeout = '1s'\n";

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn failed_searches_and_cases_are_open_failures_wherever_the_runs_are() {
    require!(&["chromium"]);
    require!(virtual time);
    let bench = Bench::new();
    bench.write("store.toml", SIMULATED);
    bench.write("job.toml", LOGGING_JOB);
    bench.write(
        "suite.toml",
        "[[case]]\nid = 'paxos'\nsim = 'paxos-register'\nargs = ['--bug=own-value-first', '--times=500']",
    );
    bench.assize(&["run", "store.toml"]).expect(0);
    bench.assize(&["explore", "job.toml", "--times=1", "--minimize-for=0s"]).expect(1);
    bench.assize(&["suite", "suite.toml"]).expect(1);
    fs::create_dir_all(bench.path("ci/night")).expect("a folder");
    fs::rename(bench.path("runs"), bench.path("ci/night/runs")).expect("moved");

    let served = Served::start(&bench, &["serve", "--runs", "ci/night/runs"]);
    let mut browser = Browser::start(&bench.path("profile"));
    let summary = "Runs: 1 passed. Suites: 1 failed. Searches: 1 failed. Open failures: 2.";
    browser.open(&served.url()).shows(&[summary]).click("nav a", "Failures").shows(&["paxos", "out of order"]);
    run_shown_command(&bench, &mut browser, "code", "ci/night/runs/explore/").expect(1);
    browser.click("td a", "logs").click("#logs a", "nodes/n1/log").shows(&["out of order"]);
    browser.open(&served.url()).click("#failures a", "report");
    run_shown_command(&bench, &mut browser, "pre code", "ci/night/runs/explore/").expect(1);

    // The case, its report and its replay all tell the reduced counterexample.
    let message = read_json(&bench.path("ci/night/runs/suites/latest/suite.json"))["cases"][0]["message"].take();
    browser.open(&served.url()).click("#suites a", "suite").click("td a", "paxos");
    let sentence = browser.evaluate("document.querySelector('.lead').textContent");
    let sentence = sentence.as_str().expect("a text");
    assert!(message.as_str().expect("a text").ends_with(sentence), "{message}: {sentence}");
    run_shown_command(&bench, &mut browser, "pre code", "--replay ci/night/runs/").expect(1).says(&[sentence]);
}

const SUITE: &str = "[defaults]\nplan = 'store.toml'\n\
    [[case]]\nid = 'calm'\nrequire = ['elections >= 30']\ntimes = 2\n\
    [[case]]\nid = 'stale'\nset.system.bug = 'stale-read'\n\
    [[case]]\nid = 'lossy'\nset.system.bug = 'lost-write'\n\
    [[case]]\nid = 'fine'\npurpose = 'A `register` stays linearizable while nothing disturbs its cluster'\n";

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn each_failure_of_a_suite_has_a_command_that_fails_again() {
    require!(&["chromium"]);
    let bench = Bench::new();
    bench.write("store.toml", SIMULATED);
    bench.write("suite.toml", SUITE);
    bench.assize(&["suite", "suite.toml", "--runs", "night", "--seed=3"]).expect(1).says(&["1 passed, 4 failed"]);
    let cases = read_json(&bench.path("night/suites/latest/suite.json"))["cases"].take();
    fs::remove_dir_all(bench.path("night").join(cases[4]["run"].as_str().expect("a run"))).expect("removed");

    let served = Served::start(&bench, &["serve", "--runs", "night"]);
    let mut browser = Browser::start(&bench.path("profile"));
    browser.open(&served.url()).shows(&["Runs: 4 failed.", "Open failures: 3."]);
    browser.click("#suites a", "suite").click("td a", "calm/2").shows(&["failed", "elections >= 30 is required"]);
    run_shown_command(&bench, &mut browser, "pre code", "assize").expect(1).says(&["0 passed, 1 failed"]);
    assert_eq!(bench.results()["seed"], 4);
    browser.click(".choices a", "Report").shows(&["Its case calm/2 has failed"]);

    browser.open(&served.url()).click("#suites a", "suite").click(".choices a", "Report");
    for bug in ["system.bug=stale-read", "system.bug=lost-write", "calm/1"] {
        run_shown_command(&bench, &mut browser, ".problem pre code", bug).expect(1);
    }
    assert_eq!(browser.evaluate("document.querySelectorAll('.problem').length"), 4);
    let linked = browser.evaluate("[...document.querySelectorAll('.cases a[href]')].map(it => it.textContent)");
    assert_eq!(linked, json!(["calm/1", "calm/2", "stale", "lossy"]));
}

#[test]
#[ignore = "needs chromium: cargo xtask test"]
fn the_page_of_a_node_that_does_not_start_has_the_end_of_its_log() {
    require!(&["chromium"]);
    let bench = Bench::new();
    bench.write("job.toml", LOGGING_JOB);
    let set = ["testbed=loopback", "system.start=echo no license; exit 3", "system.ready=exit 1"];
    bench.assize(&with_settings(&["run", "job.toml"], &set)).refuses(69, &["the end of its log:", "no license"]);
    let served = Served::start(&bench, &["serve"]);
    let mut browser = Browser::start(&bench.path("profile"));
    browser.open(&served.url()).click("#runs td a", ":").shows(&["exit code 3", "nodes/n1/log", "no license"]);
    assert!(!browser.text().contains("the end of its log:"), "{}", browser.text());
}

/// Writes some thousand lines a second. Only its first start has two rare ones, because after the second
/// they could come while it is being stopped, when the timeline has ended.
const CHATTY_SERVICE: &str = r#"
busybox httpd -p 8000 -h /
[ -e /started ] && start=second || start=first
: >/started
while :; do
    round=$((round + 1))
    for line in $(busybox seq 200); do echo "round $round: served request $line"; done
    case $start$round in first30 | first45) echo "the quota is nearly used" ;; esac
    busybox usleep 40000
done
"#;

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_busy_container_has_its_last_and_its_rare_lines_on_the_timeline() {
    require!(&["chromium"]);
    let Some(image) = TestImage::with("a_busy_container", &["sh", "busybox"]) else { return };
    let bench = Bench::new();
    let command = ["sh", "-c", &CHATTY_SERVICE.replace('$', "$$")];
    let service = json!({ "image": image.name(), "command": command, "expose": [8000], "stop_signal": "SIGKILL" });
    bench.write("compose.yaml", &json!({ "services": { "app": service } }).to_string());
    let plan = "testbed = 'compose'\nsystem = { kind = 'compose', file = 'compose.yaml' }\nload.rate = '10/s'\n\
        workload = { kind = 'scenario', scenario = [{ name = 'visit', step = [{ request = 'GET /etc/hostname' }] }] }\n\
        phases = { warmup = '0s', load = '11s', settle = '0s' }\n\
        faults.at = [{ at = '8s', lasts = '200ms', kind = 'kill', target = 'app' }]\n";
    bench.write("plan.toml", plan);
    let run = bench.assize(&["run", "plan.toml"]);
    assert!(run.code <= 2, "{}{}", run.out, run.err);
    let log = fs::read_to_string(bench.path("runs/latest/nodes/app/log")).expect("a log");
    let lines = Vec::from_iter(log.lines());
    let restart = lines.iter().rposition(|line| *line == "round 1: served request 1").expect("a second start");
    let kill = bench.results()["faults"][0]["start"].take();

    let served = Served::start(&bench, &["serve"]);
    let mut browser = Browser::start(&bench.path("profile"));
    browser.open(&served.url()).click("#runs td a", ":").click(".choices a", "Report");
    browser.evaluate(&format!("location.hash = 't={kill}'"));
    browser.waits_for("#1 kill app");
    let search =
        |text: &str| format!("with (document.querySelector('[name=text]')) {{ value = '{text}'; oninput(); }}");
    // While Docker carries out the kill, the service may log more lines than the list shows at once.
    browser.evaluate(&search(lines[restart - 1]));
    browser.waits_for(lines[restart - 1]);
    browser.evaluate(&search("left out"));
    browser.shows(&["lines of its log are left out here"]);
    browser.evaluate(&search("QUOTA"));
    let hits = format!("{} rows. This page has only a part of the logs", log.matches("quota").count());
    browser.shows(&[&hits, "the quota is nearly used"]).click(".logs a", "app").shows(&["round 20: served request 7"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn no_table_is_cut_off_on_a_phone() {
    require!(&["chromium"]);
    require!(virtual time);
    let bench = Bench::new();
    let server = flaky_server();
    let scenario = format!(
        "name = 'shop'\nsystem.endpoints = ['{}']\nload.rate = '40/s'\nworkload.kind = 'scenario'\n\
         workload.scenario = [{{ name = 'visit', step = [{{ request = 'GET /products/with/a/long/path/of/many/parts' }}, \
         {{ request = 'GET /cart' }}] }}]\nphases = {{ warmup = '0s', load = '1s', settle = '0s' }}\nobjectives.p50 = '5s'",
        server.address
    );
    bench.write("shop.toml", &scenario);
    bench.write("store.toml", SIMULATED);
    bench.write("job.toml", LOGGING_JOB);
    bench.write("suite.toml", SUITE);
    let kill = "--set=faults.at=[{ at = '300ms', lasts = '200ms', kind = 'kill', target = 'leader' }]";
    let urls = ["a", "b"].map(|path| format!("http://{}/{path}", server.address));
    let reports: [(&[&str], &str); 9] = [
        (&["run", "store.toml", "--set=system.bug=stale-read", "--seed=1"], "runs/latest/report.html"),
        (&["run", "store.toml", "--set=testbed=loopback", kill], "runs/latest/report.html"),
        (&["run", "shop.toml"], "runs/latest/report.html"),
        (&["capacity", "shop.toml", "--each=500ms", "--to=40/s"], "runs/latest/report.html"),
        (&["load", &urls[0], &urls[1], "--rate=50/s", "--for=1s", "--warmup=0s", "--report=load.html"], "load.html"),
        (&["compare", "store.toml", "store.toml", "--times=2", "--fail-if=p50 > +10%", "--html=c.html"], "c.html"),
        (&["explore", "job.toml", "--times=1", "--minimize-for=0s"], "runs/explore/latest/report.html"),
        (&["suite", "suite.toml"], "runs/suites/latest/report.html"),
        (&["sim", "raft", "--times=1"], "runs/sim-raft-kv-1/report.html"),
    ];
    let mut browser = Browser::start(&bench.path("profile"));
    browser.set_width(390);
    for (arguments, report) in reports {
        let output = bench.assize(arguments);
        assert!(output.code <= 2, "{arguments:?}: {}{}", output.out, output.err);
        open_file(&mut browser, &bench, report).shows_whole_tables();
    }
    let cell = "getComputedStyle(document.querySelector('td[data-name=mean]'), '::before').content";
    assert_eq!(open_file(&mut browser, &bench, "load.html").evaluate(cell), "\"mean\"");
    let served = Served::start(&bench, &["serve"]);
    for section in ["Overview", "Suites", "Searches", "Runs", "Loads", "Failures", "Trends"] {
        browser.open(&served.url()).click("nav a", section).shows_whole_tables();
    }
}
