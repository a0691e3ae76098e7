//! Runs small C programs on the real kernel and in virtual time. Both must print the same.
//!
//! `probes.c` has one function for each behaviour that a man page describes. `random.c` makes a
//! seeded sequence of file, socket, timer and signal calls. `ASSIZE_SEEDS=500` tries more seeds.

#[path = "../harness/mod.rs"]
mod harness;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use base::{Seed, Time};
use tracer::{HOME, Options, Program, World};

/// A busy machine can upset the timing of a real run, so a difference must show this often.
const REAL_ATTEMPTS: usize = 3;

fn main() -> ExitCode {
    // A `World` takes over its process, so this test runs itself for each.
    if let Ok(seed) = std::env::var("ASSIZE_WORLD") {
        let words: Vec<String> = std::env::args().skip(1).collect();
        print!("{}", in_virtual_time(&words[0], &words[1], seed.parse().expect("a seed")));
        return ExitCode::SUCCESS;
    }
    if cfg!(not(can_trace)) {
        // The C programs would not compile. The harness reports the skip.
        return harness::run(&["differential"], None, |_| false);
    }
    let folder = tempfile::tempdir().expect("a folder");
    let probes = output(Command::new(compile("probes", folder.path())).arg("list"));
    compile("random", folder.path());
    let seeds = std::env::var("ASSIZE_SEEDS").map_or(20, |count| count.parse().expect("a number"));
    let mut names: Vec<String> = probes.lines().map(|name| format!("probes_{name}")).collect();
    names.extend((1..=seeds).map(|seed| format!("random_{seed}")));
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    harness::run(&names, Some("wall clock: cargo xtask test"), |name| {
        !kernel_allows(name) || passes(name, folder.path())
    })
}

/// Runs the test `PROGRAM_ARGUMENT`, and prints what differs.
fn passes(name: &str, programs: &Path) -> bool {
    let (program, argument) = name.split_once('_').expect("a program and its argument");
    let difference = [1, 2].into_iter().find_map(|seed| compare(&programs.join(program), argument, seed));
    difference.inspect(|lines| print!("{lines}")).is_none()
}

/// On older kernels, these probes get a note that the run may not repeat.
fn kernel_allows(test: &str) -> bool {
    match test {
        "probes_main_thread_exits_first" => testkit::kernel_available(test, [6, 9]),
        "probes_spinning_lets_others_run" if cfg!(target_arch = "aarch64") => testkit::kernel_available(test, [6, 12]),
        _ => true,
    }
}

fn compile(name: &str, folder: &Path) -> PathBuf {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/differential/{name}.c"));
    let program = folder.join(name);
    let status = Command::new("cc").args(["-w", "-pthread", "-o"]).arg(&program).arg(source).arg("-lrt").status();
    assert!(status.expect("a C compiler, which Rust needs for linking").success());
    program
}

fn output(command: &mut Command) -> String {
    let output = command.stdin(Stdio::null()).stderr(Stdio::inherit()).output().expect("it starts");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// The lines in which the two runs differ, if there are any.
fn compare(program: &Path, argument: &str, seed: u64) -> Option<String> {
    let this = std::env::current_exe().expect("this test");
    let traced = output(Command::new(this).arg(program).arg(argument).env("ASSIZE_WORLD", seed.to_string()));
    let mut real = String::new();
    for _ in 0..REAL_ATTEMPTS {
        let folder = tempfile::tempdir().expect("a folder");
        real = output(Command::new(program).arg(argument).current_dir(folder.path()));
        if real == traced && real.ends_with("done\n") {
            return None;
        }
    }
    let padded = |text: &str| text.lines().map(String::from).chain(["(the end)".into()]).collect::<Vec<_>>();
    let lines = padded(&real).into_iter().zip(padded(&traced)).enumerate().filter(|(_, (real, traced))| real != traced);
    Some(
        lines
            .take(8)
            .map(|(at, (real, traced))| format!("  {:4} Linux:   {real}\n       virtual: {traced}\n", at + 1))
            .collect(),
    )
}

/// What a program prints in virtual time. An even seed shuffles its threads and tracks its disk.
fn in_virtual_time(program: &str, argument: &str, seed: u64) -> String {
    let folder = tempfile::tempdir().expect("a folder");
    let span = (Duration::from_micros(100), Duration::from_micros(200));
    let options = Options {
        seed: Seed(seed),
        nodes: 1,
        folder: folder.path().to_path_buf(),
        latency: span,
        sync: span,
        shuffle: seed.is_multiple_of(2),
        shortest_sleep: Duration::from_millis(1),
        power_cuts: seed.is_multiple_of(2),
    };
    let mut world = World::new(options).expect("this machine allows virtual time");
    world.isolate_from_caller();
    std::fs::create_dir_all(folder.path().join("nodes/n1/data")).expect("a data folder");
    let dir = Path::new(HOME).join("nodes/n1/data");
    let log = folder.path().join("nodes/n1/log");
    // The shell stays, so that the program is not process 1.
    let args = ["-c", "\"$0\" \"$1\"; exit", program, argument].map(String::from).into();
    let shell = Program { program: "/bin/sh".into(), args, env: Vec::new(), dir, log: log.clone() };
    let running = world.start(0, &shell).expect("it starts");
    world.run_until(Time(60_000_000_000)).expect("time passes");
    assert!(world.exit(running).is_some() || !std::fs::read_to_string(&log).expect("a log").ends_with("done\n"));
    let surprises = (world.nondeterminism(), world.unmodelled());
    let surprises = if surprises == (None, Vec::new()) { String::new() } else { format!("{surprises:?}\n") };
    surprises + &std::fs::read_to_string(log).expect("a log")
}
