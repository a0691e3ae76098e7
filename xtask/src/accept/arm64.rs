//! Builds for ARM64, and tests virtual time in a machine that QEMU emulates.
//!
//! In the folder `arm64`, `prepare.sh` makes the guest, `boot.sh` runs a command in it, and `init.sh`
//! is its first process. `suite.toml` has the runs of whole systems.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::Acceptance;
use crate::dist::copy_tree;
use crate::target::Target;
use crate::{root, step, text, write};

const SCRIPTS: &str = "xtask/src/accept/arm64";
/// It is kept for the next time.
const GUEST: &str = "target/arm64-guest";
/// For everything after the build.
const TIME_LIMIT: Duration = Duration::from_secs(30 * 60);

/// What one guest tests. The guests run side by side, each on one core.
struct GuestTest {
    name: &'static str,
    /// Returns the programs, which the guest gets in `/usr/local/bin`.
    build: fn() -> Result<Vec<PathBuf>, String>,
    /// The folders of the checkout that it reads.
    sources: &'static [&'static str],
    /// Runs in the guest's copy of the checkout, and sets `failed=1` for a failure.
    script: &'static str,
}

const TESTS: [GuestTest; 2] = [
    GuestTest {
        name: "tracer",
        build: || Target::ARM64.build(&["test", "--no-run", "--release", "--locked", "--package", "assize-tracer"]),
        sources: &["crates/tracer/tests"],
        script: "for test in /usr/local/bin/*; do $test --include-ignored || failed=1; done",
    },
    GuestTest {
        name: "systems",
        build: || Ok(vec![Target::ARM64.build_assize()?]),
        sources: &["examples", SCRIPTS],
        script: "assize suite xtask/src/accept/arm64/suite.toml || failed=1; cp -r runs /shared",
    },
];

pub fn run(acceptance: &mut Acceptance) -> Result<(), String> {
    let names = TESTS.map(|test| test.name);
    if let Some(unknown) = acceptance.parts.iter().find(|part| !names.contains(&part.as_str())) {
        return Err(format!("there is no part `{unknown}`; known: {}", names.join(", ")));
    }
    Target::ARM64.require_cross_tools(&[Target::ARM64.tool("gcc")])?;
    let mut built = Vec::new();
    for test in TESTS {
        if acceptance.parts.is_empty() || acceptance.parts.iter().any(|part| part == test.name) {
            built.push(((test.build)()?, test));
        }
    }
    let began = Instant::now();
    step("bash", &[&format!("{SCRIPTS}/prepare.sh"), GUEST], &[])?;
    let failures = std::thread::scope(|scope| {
        let guests = built.iter().map(|(programs, test)| {
            let shared = acceptance.folder(test.name);
            scope.spawn(move || test.run(programs, &shared?))
        });
        let guests = Vec::from_iter(guests);
        Vec::from_iter(guests.into_iter().filter_map(|guest| guest.join().expect("it does not panic").err()))
    });
    acceptance.misses.extend(failures);
    let elapsed = began.elapsed();
    acceptance.expect(elapsed <= TIME_LIMIT, || format!("it took {} s after the build", elapsed.as_secs()));
    Ok(())
}

impl GuestTest {
    fn run(&self, programs: &[PathBuf], shared: &Path) -> Result<(), String> {
        for program in programs {
            step("install", &["-D", "--target-directory", &text(&shared.join("bin")), &text(program)], &[])?;
        }
        for folder in self.sources {
            copy_tree(folder, &shared.join("checkout").join(folder))?;
        }
        // Tests look for their files where they were compiled.
        let checkout = format!("'{}'", text(&root()).replace('\'', r"'\''"));
        let lines = [
            &format!("mkdir -p /usr/local {checkout}"),
            &format!("cd {checkout}"),
            "cp -r /shared/bin /usr/local",
            "cp -r /shared/checkout/* .",
            "failed=0",
            self.script,
            "exit $failed",
        ];
        write(&shared.join("test.sh"), &lines.join("\n"))?;
        step("bash", &[&format!("{SCRIPTS}/boot.sh"), GUEST, &text(shared), "bash -e /shared/test.sh"], &[])
    }
}
