//! Tests the way from a failure to its cause: the timeline, stacks, core files and `replay --cause`.

use std::process::Command;

use crate::bench::{Bench, CommandOutput, root, with_settings};
use crate::browser::Browser;

/// A store whose cache is never invalidated, or that crashes or hangs after a restart.
const STORE: &str = r#"
#include <arpa/inet.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
static long values[8], cache[8];
void replay_log(volatile long *entry) { *entry = 1; }
void wait_for_lock(void) { fprintf(stderr, "the lock is taken\n"); for (int c = 'a'; c < 'z'; c++) fprintf(stderr, "\tat %c\n", c); for (;;) pause(); }
int main(int argc, char **argv) {
  int on = 1, count = 1, is_restart = chdir(argv[3]) || open("started", O_CREAT | O_EXCL, 0600) < 0;
  if (is_restart && !strcmp(argv[4], "crashes")) replay_log(0);
  if (is_restart && !strcmp(argv[4], "hangs")) wait_for_lock();
  struct sockaddr_in at = {AF_INET, htons(atoi(argv[2])), {inet_addr(argv[1])}};
  struct pollfd fds[512] = {{socket(AF_INET, SOCK_STREAM, 0), POLLIN}};
  setsockopt(fds[0].fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (bind(fds[0].fd, (void *)&at, sizeof at) || listen(fds[0].fd, 128)) return 1;
  while (poll(fds, count, -1) > 0) {
    for (int i = count - 1; i > 0; i--) {
      char text[999] = "", body[32] = "";
      long key, value;
      if (!fds[i].revents) continue;
      if (read(fds[i].fd, text, sizeof text - 1) <= 0) { close(fds[i].fd); fds[i] = fds[--count]; continue; }
      key = text[4 + strcspn(text + 5, "/ ")] % 8; /* the last digit */
      if (sscanf(text, "PUT /%*[^/]/%ld", &value) == 1) values[key] = value + 1;
      else if (*text == 'G' && values[key]) {
        if (!cache[key] || strcmp(argv[4], "caches")) cache[key] = values[key];
        else fprintf(stderr, "<b>key %ld</b> comes from the cache\n", key);
        sprintf(body, "%ld", cache[key] - 1);
      }
      dprintf(fds[i].fd, "HTTP/1.1 %d X\r\nContent-Length: %zu\r\n\r\n%s", *body || *text == 'P' ? 200 : 404, strlen(body), body);
    }
    if (fds[0].revents) fds[count++] = (struct pollfd){accept(fds[0].fd, 0, 0), POLLIN};
  }
}
"#;

const PLAN: &str = "name = 'store'\nseed = 1\ntestbed = 'virtual'\nload.rate = '40/s'\nrecovery.timeout = '1s'\n\
    system = { kind = 'command', nodes = 1, start = 'exec ./store {ip} {port} {dir} {vars.bug}', vars.bug = 'caches' }\n\
    client = { get = { request = 'GET /{key}', missing = [404] }, put = { request = 'PUT /{key}/{value}' } }\n\
    workload = { kind = 'register', keys = 2 }\nphases = { warmup = '0s', load = '2s', settle = '100ms' }\n";
const KILL: &str = "faults={ recover = '0s', at = [{ at = '1s', lasts = '100ms', kind = 'kill', target = 'n1' }] }";

fn with_store() -> Bench {
    let bench = Bench::new();
    bench.write("store.c", STORE);
    bench.write("plan.toml", PLAN);
    let compiled =
        Command::new("cc").args(["-g", "-w", "-o", "store", "store.c"]).current_dir(bench.path(".")).output();
    CommandOutput::of(compiled.expect("it runs")).expect(0);
    bench
}

fn run(bench: &Bench, set: &[&str]) -> CommandOutput {
    bench.assize(&with_settings(&["run", "plan.toml"], set))
}

fn read(bench: &Bench, path: &str) -> String {
    std::fs::read_to_string(bench.path(path)).expect(path)
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn one_click_leads_from_a_counterexample_to_the_log() {
    testkit::require!(&["cc", "chromium"]);
    const LINE: &str = "</b> comes from the cache";
    const SHOW_ALL: &str = "document.querySelector('.controls button:last-child').click()";
    let bench = with_store();
    run(&bench, &["testbed=loopback"]).expect(1);
    let mut browser = Browser::start(&bench.path("profile"));
    // The page reacts to a new address in a later task.
    let listed_after = |browser: &mut Browser, action: &str| {
        browser.evaluate(action);
        std::thread::sleep(std::time::Duration::from_millis(500));
        browser.evaluate("document.querySelector('#timeline .list').innerText").as_str().expect("a list").to_string()
    };
    let filter = |name: &str, value: &str| {
        format!("with (document.querySelector('[name={name}]')) {{ value = '{value}'; (oninput ?? onchange)(); }}")
    };
    for width in [1200, 390] {
        browser.set_width(width);
        browser.open("about:blank").open(&format!("file://{}", bench.path("runs/latest/report.html").display()));
        browser.shows(&["A log line may be up to", "violation", "evidence of a problem"]);
        let at_first = listed_after(&mut browser, "");
        assert_eq!(browser.evaluate("scrollY"), 0);
        browser.shows(&["Usual causes", "answers before the write is committed"]);
        let all = listed_after(&mut browser, SHOW_ALL);
        let near = listed_after(&mut browser, "document.querySelector('#problems a.moment').click()");
        assert!(near.contains(LINE) && near.contains("wrote") && near.len() < all.len() / 2, "{near}");
        assert_eq!(at_first, near, "the timeline opens at the failure");
        assert_eq!(browser.evaluate("location.hash.startsWith('#t=') && !!document.querySelector('.guilty')"), true);
        assert!(!listed_after(&mut browser, &filter("outcome", "ok")).contains(LINE));
        let of_key = listed_after(&mut browser, &filter("key", "1"));
        assert!(of_key.contains("key 1") && !of_key.contains("key 0"), "{of_key}");
        assert!(!listed_after(&mut browser, &filter("text", "READ")).contains("wrote"));
        let linked = listed_after(&mut browser, "location.hash = 't=100'");
        assert_eq!(linked.trim(), "");
        assert_eq!(listed_after(&mut browser, SHOW_ALL).lines().count(), all.lines().count());
    }
}

#[test]
fn log_lines_stay_out_by_a_setting_and_of_exports_with_secrets() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"]);
    let bench = with_store();
    let has_lines = |folder: &str| {
        let mut grep = Command::new("grep");
        grep.args(["-rq", "--include=*.html", "--include=results.json", "from the cache"]).arg(bench.path(folder));
        grep.status().expect("it runs").success()
    };
    run(&bench, &["report.logs=false"]).expect(1);
    assert!(!has_lines("runs"));
    run(&bench, &["system.env.TOKEN='{secret.token}'"]).expect(1);
    bench.assize(&["serve", "--export", "site"]).expect(0);
    assert!(has_lines("runs") && !has_lines("site"));
}

#[test]
fn a_stripped_function_is_not_named_after_its_neighbour() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"]);
    let bench = with_store();
    bench.write("store.c", &STORE.replace("void replay_log", "static void replay_log"));
    let compiled = Command::new("cc")
        .args(["-s", "-rdynamic", "-w", "-o", "store", "store.c"])
        .current_dir(bench.path("."))
        .output();
    CommandOutput::of(compiled.expect("it runs")).expect(0);
    run(&bench, &["system.vars.bug=crashes", KILL]).expect(1).says(&["#0 store+0x", "#1 main"]);
}

#[test]
#[ignore = "needs gdb: cargo xtask test"]
fn crashes_and_hangs_have_stacks() {
    testkit::require!(&["cc", "gdb"]);
    let bench = with_store();
    for seed in ["seed=1", "seed=2"] {
        run(&bench, &["system.vars.bug=crashes", KILL, seed]).expect(1).says(&[
            "#0 replay_log at",
            "store.c:10",
            "#1 main at",
        ]);
    }
    let listed = bench.assize(&["runs", "--failures"]).expect(0).says(&["2 of 2", "in replay_log, called by main"]).out;
    assert!(!listed.contains("did not recover"), "{listed}");
    let hang =
        ["new since the last success: n1 | the lock is taken", "n1 thread 1101 (`store`) is at", "wait_for_lock at"];
    run(&bench, &["system.vars.bug=hangs", KILL]).expect(1);
    let evidence = bench.results()["problems"].to_string().replace("\",\"", " ");
    hang.iter().for_each(|part| assert!(evidence.contains(part), "{part}: {evidence}"));
    let shown = bench.assize(&["replay", "runs/latest", "--until", "1.9s", "--core"]).expect(0).out;
    let core = shown
        .split_whitespace()
        .find(|word| word.ends_with("core.*"))
        .expect("a path")
        .replace("/*/", "/n1/")
        .replace('*', "store.1101");
    assert_eq!(
        std::os::unix::fs::MetadataExt::mode(&bench.path(&core).metadata().expect("a core file")) & 0o777,
        0o600
    );
    let mut gdb = Command::new("gdb");
    gdb.args(["-nx", "-batch", "-iex", "set debuginfod enabled off", "-ex", "bt", "store", &core])
        .current_dir(bench.path("."));
    CommandOutput::of(gdb.output().expect("it runs")).says(&["in wait_for_lock", "in main (argc=5"]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn the_cause_is_the_kill_in_the_middle_of_a_compaction() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    let plan = root().join("examples/compaction/wrong.toml");
    let kill = "faults={ recover = '0s', at = [{ at = '1s', after = 'unlink', kind = 'kill', lasts = '100ms' }] }";
    let set = [kill, "seed=1", "system.env.LOG_LIMIT='10'", "phases.load=3s", "workload.keys=32"];
    bench.assize(&with_settings(&["run", plan.to_str().expect("a path")], &set)).expect(1);
    bench.assize(&["replay", "runs/latest", "--cause"]).expect(0).says(&[
        "6 of 6 after",
        "fault #1 begins: kill",
        "unlink",
    ]);
    assert!(read(&bench, "runs/latest/report.html").contains("The failure became inevitable between"));
}
