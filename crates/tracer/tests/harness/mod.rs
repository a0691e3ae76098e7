//! Runs the tests of a program without Rust's harness, whose threads a `World` does not allow.
//! It takes that harness's filters, `--exact`, `--list`, `--ignored` and `--include-ignored`, and accepts
//! the `--format` with which nextest asks for the list.

use std::process::ExitCode;
use std::time::Instant;

/// Calls `passes` for each test that the command line chooses. `ignore` is the reason of an
/// `#[ignore]` on all of them.
pub(crate) fn run(names: &[&str], ignore: Option<&str>, mut passes: impl FnMut(&str) -> bool) -> ExitCode {
    if has_flag("--ignored") && ignore.is_none() {
        return ExitCode::SUCCESS;
    }
    let ignore = if has_flag("--ignored") || has_flag("--include-ignored") { None } else { ignore };
    let mut code = ExitCode::SUCCESS;
    for name in names.iter().filter(|name| is_chosen(name)) {
        if has_flag("--list") {
            println!("{name}: test");
        } else if let Some(reason) = ignore {
            println!("test {name} ... ignored, {reason}");
        } else if can_run(name) {
            let began = Instant::now();
            let result = if passes(name) {
                "ok"
            } else {
                code = ExitCode::FAILURE;
                "FAILED"
            };
            println!("test {name} ... {result} <{:.3}s>", began.elapsed().as_secs_f64());
        }
    }
    code
}

fn can_run(name: &str) -> bool {
    if cfg!(can_trace) {
        testkit::virtual_time_available(name)
    } else {
        testkit::report_missing(name, &["an x86-64 or ARM64 processor".into()])
    }
}

fn has_flag(flag: &str) -> bool {
    std::env::args().any(|argument| argument == flag)
}

fn is_chosen(name: &str) -> bool {
    let words = Vec::from_iter(std::env::args());
    let is_filter = |pair: &&[String]| pair[0] != "--format" && !pair[1].starts_with('-');
    let filters = Vec::from_iter(words.windows(2).filter(is_filter).map(|pair| pair[1].as_str()));
    let matches = |filter: &&str| if has_flag("--exact") { name == *filter } else { name.contains(filter) };
    filters.is_empty() || filters.iter().any(matches)
}
