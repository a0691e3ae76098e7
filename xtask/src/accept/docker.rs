//! `cargo xtask accept docker`: the tests with Docker, on a newer engine than CI has.

use super::{Acceptance, has_tier, run_tests};
use crate::docker::Docker;
use crate::test::tiers::Test;
use crate::{output, python, root};

const TESTS: &str = "crates/cli/tests/cli/";

pub(super) fn run(acceptance: &mut Acceptance) -> Result<(), String> {
    let docker = Docker::newest()?;
    // Each test that uses Docker first asks for it in one of these ways.
    let files = output("git", &["grep", "-lE", "TestImage|docker_available", "--", TESTS], &root())?;
    let modules = Vec::from_iter(files.lines().filter_map(|file| file.strip_prefix(TESTS)?.split(['/', '.']).next()));
    let is_chosen = |test: &Test| {
        let is_in_module =
            test.program == "assize::cli" && test.name.split("::").next().is_some_and(|it| modules.contains(&it));
        (is_in_module && test.tier.is_later()) || has_tier(test, "docker")
    };
    run_tests(acceptance, "slow", &is_chosen, &docker.environment)?;
    if acceptance.parts.is_empty() {
        python::install()?;
        acceptance.misses.extend(python::test_plugin(&[], &docker.environment)?);
    }
    Ok(())
}
