//! `cargo xtask bench [WORD...] [--seed N] [--quick]`: the benchmark of the whole product.
//!
//! Its rows are Python, in `suites/bench`. They run in a network namespace that has only loopback,
//! so their ports are always free, and no program can reach another host.

use std::os::unix::process::CommandExt;

use crate::{accept, command, root};

const SCRIPT: &str = r#"ip link set lo up && exec python3 -m bench "$@""#;

/// Becomes the benchmark, and so returns only if that cannot start.
pub fn run(arguments: &[String]) -> Result<(), String> {
    accept::build_binary()?;
    let mut benchmark = command("unshare");
    benchmark.args(["--map-root-user", "--net", "sh", "-c", SCRIPT, "sh"]).args(arguments);
    benchmark.current_dir(root().join("suites"));
    benchmark.env(accept::BINARY_VARIABLE, accept::assize().get_program());
    // The state of runs in other networks must not be taken for leftovers of this one.
    benchmark.env("XDG_STATE_HOME", root().join("target/bench/state"));
    benchmark.env("XDG_CACHE_HOME", root().join("target/bench/cache"));
    Err(format!("`unshare` does not start: {}", benchmark.exec()))
}
