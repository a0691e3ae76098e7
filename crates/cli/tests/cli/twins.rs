//! Tests assize itself with broken systems and their correct twins. `suites/twins` has the tables.

use std::process::Command;

use crate::bench::{CommandOutput, root};

#[test]
#[ignore = "slow: cargo xtask test"]
fn no_broken_system_passes_and_no_correct_twin_fails() {
    testkit::require!(virtual time);
    testkit::require!(&["curl", "/usr/lib/python3/dist-packages/pytest"], root = false);
    let mut command = Command::new("/usr/bin/python3");
    command.args(["-B", "-m", "twins", "--seconds=30", "--jobs=2"]).current_dir(root().join("suites"));
    command.env("ASSIZE_BINARY", env!("CARGO_BIN_EXE_assize"));
    CommandOutput::of(command.output().expect("Python starts")).expect(0).says(&["  1 right", "wrong exit codes: 0"]);
}
