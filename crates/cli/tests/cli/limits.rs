//! Tests that `assize check --time-limit` and `--memory-limit` hold, and that partial results are
//! reported.

use std::fmt::Write as _;
use std::time::{Duration, Instant};

use base::Rng;

use crate::bench::{Bench, CommandOutput};

/// One register, a hundred clients that all overlap and write five values: far too hard for any
/// search.
fn hard() -> String {
    let mut rng = Rng::new(base::Seed(1));
    let mut lines = String::new();
    for round in 0..4 {
        for process in 0..100 {
            let sent = round * 1000 + rng.below(100);
            let done = round * 1000 + 850 + rng.below(450);
            let expected = rng.below(5);
            let value = rng.below(5);
            let what = match rng.below(4) {
                0 => "\"f\":\"read\"".to_string(),
                1 => "\"f\":\"write\"".to_string(),
                _ => format!("\"f\":\"cas\",\"expected\":{expected}"),
            };
            let _ = writeln!(
                lines,
                "{{\"process\":{process},{what},\"key\":0,\"value\":{value},\"sent\":{sent},\"done\":{done},\"outcome\":\"ok\"}}"
            );
        }
    }
    lines
}

/// Ends the command, and says the most memory it used, in bytes.
///
/// It is asked while it runs: what the system tells of an ended child counts the memory of whoever
/// started it, and other tests run in here.
fn peak(bench: &Bench, arguments: &[&str]) -> (CommandOutput, u64) {
    let out = std::fs::File::create(bench.path("out")).expect("a file");
    let mut child = bench.command(arguments).stdout(out).spawn().expect("the binary runs");
    let told = format!("/proc/{}/status", child.id());
    let mut most = 0;
    let status = loop {
        let status = std::fs::read_to_string(&told).unwrap_or_default();
        let peak =
            status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB")?.parse().ok());
        most = peak.unwrap_or(most);
        if let Some(status) = child.try_wait().expect("it ends") {
            break status;
        }
        std::thread::sleep(Duration::from_millis(1));
    };
    let out = std::fs::read_to_string(bench.path("out")).expect("its output");
    (CommandOutput { code: status.code().unwrap_or(-1), out, err: String::new() }, most * 1024)
}

/// The megabytes that a check needs for next to nothing. Most are pages of the program, of which one kernel maps
/// twice as many as another.
fn idle_megabytes(bench: &Bench) -> u64 {
    std::fs::write(bench.path("endless.edn.zst"), endless()).expect("a file");
    peak(bench, &["check", "--time-limit", "200ms", "endless.edn.zst"]).1 / 1_000_000
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_time_limit_stops_a_hard_search_with_what_is_known() {
    let bench = Bench::new();
    bench.write("hard.jsonl", &hard());
    let began = Instant::now();
    let ended = bench.assize(&["check", "--time-limit", "1s", "hard.jsonl", "hard.jsonl"]).expect(2);
    // It takes 1.01 s; this machine may be busy.
    assert!(began.elapsed() < Duration::from_secs(5), "{:?}", began.elapsed());
    let lines: Vec<&str> = ended.out.lines().collect();
    assert_eq!(lines.len(), 2, "{}", ended.out);
    assert!(lines[0].contains("the time limit of 1s was reached"), "{}", lines[0]);
    let known = ["it is consistent up to there", "% done"];
    assert!(known.iter().any(|known| lines[0].contains(known)), "{}", lines[0]);
    assert!(lines[1].contains("the time limit of 1s was reached: not begun"), "{}", lines[1]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_memory_limit_holds_for_a_search() {
    let bench = Bench::new();
    bench.write("hard.jsonl", &hard());
    let at_start = peak(&bench, &["check", "--time-limit", "20ms", "hard.jsonl"]).1 / 1_000_000;
    // Its table doubles, so it uses at least a third of this room.
    let limit = at_start + 150;
    let (ended, most) = peak(&bench, &["check", "--memory-limit", &format!("{limit}MB"), "hard.jsonl"]);
    let ended = ended.expect(2);
    assert!(ended.out.contains(&format!("the memory limit of {limit}MB")), "{}", ended.out);
    assert!(ended.out.contains("it is consistent up to there"), "{}", ended.out);
    assert!(most < (limit + 6) * 1_000_000, "{most} bytes");
    assert!(
        most > (at_start + 25) * 1_000_000,
        "{most} bytes, from {at_start} MB: it was stopped long before it had to be"
    );
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_memory_limit_holds_for_one_big_request() {
    let bench = Bench::new();
    // Nothing of the file is on disk, but all of it would be in memory.
    std::fs::File::create(bench.path("big.jsonl")).and_then(|file| file.set_len(1 << 30)).expect("a sparse file");
    let limit = idle_megabytes(&bench) + 15;
    let (ended, most) = peak(&bench, &["check", "--memory-limit", &format!("{limit}MB"), "--json", "big.jsonl"]);
    let line = &ended.expect(2).json()[0];
    assert_eq!(line["verdict"], "unknown");
    let reason = line["reason"].as_str().expect("a reason");
    let expected = format!("the memory limit of {limit}MB leaves no room for 1073 MB more: reading big.jsonl");
    assert!(reason.contains(&expected), "{reason}");
    assert!(most < (limit + 5) * 1_000_000, "{most} bytes");
}

/// A history that takes minutes to read: one operation and thirteen gigabytes of empty lines,
/// compressed.
fn endless() -> Vec<u8> {
    let first = b"{:type :invoke :process 0 :f :write :value 1}\n{:type :ok :process 0 :f :write :value 1}\n";
    let header = |kind: u32, size: u32, last: bool| (size << 3 | kind << 1 | u32::from(last)).to_le_bytes();
    let mut bytes = vec![0x28, 0xb5, 0x2f, 0xfd, 0x00, 0x38];
    bytes.extend_from_slice(&header(0, first.len() as u32, false)[..3]);
    bytes.extend_from_slice(first);
    for block in 1..=100_000 {
        bytes.extend_from_slice(&header(1, 1 << 17, block == 100_000)[..3]);
        bytes.push(b'\n');
    }
    bytes
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_time_limit_stops_reading_too() {
    let bench = Bench::new();
    std::fs::write(bench.path("endless.edn.zst"), endless()).expect("a file");
    let began = Instant::now();
    let ended = bench.assize(&["check", "--time-limit", "500ms", "endless.edn.zst", "endless.edn.zst"]).expect(2);
    assert!(began.elapsed() < Duration::from_secs(4), "{:?}", began.elapsed());
    assert!(ended.out.contains("the time limit of 500ms was reached: reading endless.edn.zst"), "{}", ended.out);
    assert!(ended.out.trim_end().ends_with("not begun"), "{}", ended.out);
}

#[test]
fn each_question_of_a_table_has_the_limits() {
    let bench = Bench::new();
    std::fs::write(bench.path("endless.edn.zst"), endless()).expect("a file");
    bench.write(
        "good.edn",
        "{:type :invoke :process 0 :f :write :value 1}\n{:type :ok :process 0 :f :write :value 1}\n",
    );
    let row = |file: &str| format!("{file}\tregister\t\t\tvalid\n");
    let table = ["file\tworkload\tmodel\toptions\tverdict\n".to_string(), row("endless.edn.zst"), row("good.edn")];
    bench.write("table.tsv", &table.concat());
    let ended = bench.assize(&["check", "--questions", "table.tsv", "--time-limit", "300ms"]).expect(2);
    let told = "endless.edn.zst [register]: unknown (the time limit of 300ms was reached: reading endless.edn.zst)";
    assert!(ended.out.contains(told), "{}", ended.out);
    assert!(ended.out.contains("1 of 2 agree, 1 undecided"), "{}", ended.out);
}

#[test]
fn limits_are_read_as_quantities() {
    let bench = Bench::new();
    bench.assize(&["check", "--time-limit", "10", "x"]).expect(64);
    bench.assize(&["check", "--memory-limit", "much", "x"]).expect(64);
}
