//! Tests `assize run FILE --record HAR`.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::MetadataExt as _;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use crate::bench::{Bench, CommandOutput, read_json};

const PLAN: &str = "testbed = 'loopback'\nsystem = { kind = 'command', start = 'python3 record.py {ip} {port}' }";
const RECORD: &[&str] = &["run", "plan.toml", "--record", "visit.har"];

fn bench_with_old_recording() -> Bench {
    let bench = Bench::new();
    bench.write("plan.toml", PLAN);
    bench.write("record.py", include_str!("record.py"));
    bench.write("visit.har", "old");
    bench
}

#[test]
#[ignore = "needs python3: cargo xtask test"]
fn the_requests_of_a_command_end_up_only_in_a_private_file() {
    testkit::require!(&["python3"]);
    let bench = bench_with_old_recording();
    let output = bench.assize(&[RECORD, &["--set=name=a b", "--", "python3", "record.py", "{addr}"]].concat());
    output.expect(0).says(&["3 requests (3 writes)", "assize explore plan.toml --har visit.har --set 'name=a b'"]);
    assert_eq!(bench.path("visit.har").metadata().expect("written").mode() & 0o777, 0o600);
    assert_eq!(std::fs::read_to_string(bench.path("runs/.secrets/visit.replaced.har")).expect("it is kept"), "old");
    let with_password =
        Command::new("grep").args(["-rl", "hunter2"]).arg(bench.path("runs")).output().expect("it runs");
    assert_eq!(with_password.status.code(), Some(1), "{with_password:?}");
    let mut in_runs = bench.path("runs").read_dir().expect("a folder").flatten();
    assert!(in_runs.all(|entry| entry.file_name().to_string_lossy().starts_with('.')), "the run folder stays");

    bench.assize(&[RECORD, &["--", "true"]].concat()).refuses(66, &["nothing was recorded"]);
    let entries = &read_json(&bench.path("visit.har"))["log"]["entries"];
    assert_eq!(entries[0]["request"]["url"], "http://shop.test/login");
    assert_eq!(entries[0]["response"]["content"]["text"], "password=hunter2");
    assert_eq!(entries[1]["request"]["postData"]["text"], "/wA=");
    assert_eq!(entries[1]["request"]["postData"]["encoding"], "base64");
}

#[test]
#[ignore = "needs python3: cargo xtask test"]
fn a_later_repository_ignores_the_recordings_with_passwords_even_after_a_kill() {
    testkit::require!(&["python3", "git"]);
    let bench = bench_with_old_recording();
    let record =
        |file: &str, script: &str| bench.assize(&["run", "plan.toml", "--record", file, "--", "sh", "-c", script]);
    record("visit.har", "python3 record.py {addr}").expect(0);
    record(
        "plain.har",
        "python3 -c 'import http.client as c; c.HTTPConnection(\"{addr}\").request(\"GET\", \"/\")'; sleep 1",
    )
    .expect(0);
    let waits =
        ["run", "plan.toml", "--record=killed.har", "--", "sh", "-c", "python3 record.py {addr}; echo sent; cat"];
    let mut assize = bench.command(&waits).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
    let has_sent =
        BufReader::new(assize.stdout.take().expect("piped")).lines().map_while(Result::ok).any(|it| it == "sent");
    assize.kill().and_then(|()| assize.wait()).expect("our child");
    bench.assize(&["clean"]).expect(0);
    assert!(has_sent && bench.path("killed.har").exists());

    let git = |arguments: &[&str]| {
        CommandOutput::of(Command::new("git").args(arguments).current_dir(bench.path("")).output().expect("git runs"))
    };
    git(&["init", "--quiet"]).expect(0);
    git(&["add", "--all"]).expect(0);
    assert_eq!(git(&["ls-files", "*.har"]).out, "plain.har\n");
    git(&["add", "--force", "visit.har"]).expect(0);
    record("visit.har", "python3 record.py {addr}").expect(0).says(&["Git tracks visit.har"]);
}

#[test]
#[ignore = "needs python3: cargo xtask test"]
fn ctrl_c_is_the_normal_end_of_a_recording() {
    testkit::require!(&["python3"]);
    let bench = bench_with_old_recording();
    let mut assize = bench.command(RECORD).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts");
    let mut lines = BufReader::new(assize.stderr.take().expect("piped")).lines().map_while(Result::ok);
    let address = lines.find_map(|line| Some(line.split_once(" at http://")?.1.to_string()));
    let response = TcpStream::connect(address.unwrap_or_default()).and_then(|mut browser| {
        browser.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
        browser.read_to_end(&mut Vec::new())
    });
    kill_process(Pid::from_child(&assize), Signal::INT).expect("our child");
    CommandOutput::of(assize.wait_with_output().expect("our child")).expect(0).says(&["1 request (0 writes)"]);
    assert!(response.is_ok_and(|length| length > 0));
}

#[test]
#[ignore = "needs python3: cargo xtask test"]
fn a_recording_that_does_not_end_well_leaves_the_earlier_one() {
    testkit::require!(&["python3"]);
    let bench = bench_with_old_recording();
    let earlier = || std::fs::read_to_string(bench.path("visit.har")).expect("it stays");
    let failed = bench.assize(&[RECORD, &["--", "sh", "-c", "python3 record.py {addr}; exit 3"]].concat());
    failed
        .expect(1)
        .says(&["visit.har stays as it was", "3 requests (3 writes) in runs/.secrets/visit.incomplete.har"]);
    assert_eq!(earlier(), "old");
    assert_eq!(
        read_json(&bench.path("runs/.secrets/visit.incomplete.har"))["log"]["entries"][2]["response"]["status"],
        200
    );

    let waits = [RECORD, &["--", "sh", "-c", "python3 record.py {addr}; echo sent; exec sleep 20"]].concat();
    for (signal, code) in [(Signal::INT, Some(130)), (Signal::KILL, None)] {
        let mut assize = bench.command(&waits).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("it starts");
        let mut lines = BufReader::new(assize.stdout.take().expect("piped")).lines().map_while(Result::ok);
        let has_sent = lines.any(|line| line == "sent");
        kill_process(Pid::from_child(&assize), signal).expect("our child");
        assert_eq!(assize.wait().expect("our child").code(), code);
        assert!(has_sent);
        assert_eq!(earlier(), "old");
    }
    bench.assize(&["clean"]).expect(0);
}
