//! Sorts the tests into tiers. The reason of a test's `#[ignore]` says when it runs, in the form `WHY: COMMAND`.

use std::path::{Path, PathBuf};

use crate::output;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Tier {
    /// Not ignored: `cargo test` runs it.
    First,
    /// It takes long, depends on the wall clock, or needs more than Rust, C and Python.
    Slow,
    /// It holds the lock of the tests that run whole systems, so such tests get one thread.
    Exclusive,
    /// A thread that waits a few milliseconds for a processor can fail it, so nothing runs beside it.
    Idle,
    /// Another test of its subject always runs, so this one runs only if the commit draws it.
    Long,
    /// Too long for CI. The acceptance run of this name has it.
    Acceptance(String),
    /// The reason names no command.
    None,
}

impl Tier {
    fn from_reason(reason: &str) -> Tier {
        match reason.rsplit_once(": ").unwrap_or_default() {
            ("one at a time", "cargo xtask test") => Tier::Exclusive,
            ("needs idle processors", "cargo xtask test") => Tier::Idle,
            (_, "cargo xtask test") => Tier::Slow,
            (_, "cargo xtask accept long-tests") => Tier::Long,
            (_, command) => match command.strip_prefix("cargo xtask accept ") {
                Some(name) => Tier::Acceptance(name.into()),
                None => Tier::None,
            },
        }
    }

    /// Whether `cargo xtask test` runs it with nextest.
    pub(crate) fn is_later(&self) -> bool {
        matches!(self, Tier::Slow | Tier::Exclusive | Tier::Idle | Tier::Long)
    }
}

pub(crate) struct Test {
    /// Nextest's name for its program, such as `assize::cli`.
    pub program: String,
    /// The folder of its package.
    pub folder: PathBuf,
    pub name: String,
    pub tier: Tier,
}

/// The tests of one program. Only the program itself tells the reasons.
pub(super) fn list_tests(program: &str, executable: &str, folder: &Path) -> Result<Vec<Test>, String> {
    let names = |arguments: &[&str]| -> Result<Vec<String>, String> {
        let list = output(executable, arguments, folder)?;
        Ok(list.lines().filter_map(|line| line.strip_suffix(": test")).map(String::from).collect())
    };
    let ignored = names(&["--list", "--ignored"])?;
    // This runs nothing, and prints the reasons.
    let arguments = Vec::from_iter(["--exact", "no test"].into_iter().chain(ignored.iter().map(String::as_str)));
    let reasons = output(executable, &arguments, folder)?;
    let test = |name: String| {
        let tier = if ignored.contains(&name) { Tier::from_reason(reason(&reasons, &name)) } else { Tier::First };
        Test { program: program.into(), folder: folder.into(), name, tier }
    };
    Ok(names(&["--list"])?.into_iter().map(test).collect())
}

/// The end of the line `test NAME ... ignored, REASON`.
fn reason<'a>(output: &'a str, test: &str) -> &'a str {
    let lines = output.lines().filter_map(|line| line.strip_prefix("test ")?.split_once(" ... ignored, "));
    let mut own = lines.filter(|(name, _)| name.trim_end_matches(" - should panic") == test);
    own.next().map_or("", |(_, reason)| reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ignored_test_must_name_the_command_that_runs_it() {
        let tier = |end| Tier::from_reason(reason(&format!("test a ... ignored, x\ntest a::b ... {end}"), "a::b"));
        assert_eq!(tier("ignored, needs etcd: cargo xtask test"), Tier::Slow);
        assert_eq!(tier("ignored, one at a time: cargo xtask test"), Tier::Exclusive);
        assert_eq!(tier("ignored, takes minutes: cargo xtask accept truth"), Tier::Acceptance("truth".into()));
        assert_eq!(tier("ignored, long: cargo xtask accept long-tests"), Tier::Long);
        assert_eq!(tier("ignored, flaky"), Tier::None);
        assert_eq!(tier("ignored"), Tier::None);
    }
}
