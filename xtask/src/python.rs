//! Lints Python: ruff on every file that `ruff.toml` does not exempt, and mypy on those of them
//! that are not tests.

use std::process::Command;

use crate::{root, skips, step};

/// Pinned, so that a new release of either cannot fail an unchanged checkout. Flask and pytest are
/// there for their types.
const TOOLS: [&str; 4] = ["ruff==0.14.0", "mypy==1.18.2", "flask==3.1.2", "pytest==8.4.2"];
const ENVIRONMENT: &str = "target/python-tools";

/// With `with_install`, first installs both tools into a virtual environment under `target`.
pub fn lint(with_install: bool) -> Result<(), String> {
    let tool = |name: &str| root().join(ENVIRONMENT).join("bin").join(name).display().to_string();
    let install = || {
        step("python3", &["-m", "venv", ENVIRONMENT], &[])?;
        step(&tool("pip"), &[&["install", "--quiet", "--disable-pip-version-check"], &TOOLS[..]].concat(), &[])
    };
    if with_install && let Err(why) = install() {
        return skips::add("ruff and mypy", &why);
    }
    let Ok(listed) = Command::new(tool("ruff")).args(["check", "--show-files"]).current_dir(root()).output() else {
        return skips::add("ruff and mypy", "`cargo xtask test --install` installs them");
    };
    step(&tool("ruff"), &["check", "--no-cache"], &[])?;
    let (files, prefix) = (String::from_utf8_lossy(&listed.stdout), root().display().to_string());
    let is_source = |file: &&str| file.ends_with(".py") && !file.trim_start_matches(&prefix).contains("/tests/");
    let mut sources = files.lines().filter(is_source);
    // One at a time: scripts in different folders may have the same name.
    sources.try_for_each(|file| step(&tool("mypy"), &["--strict", "--cache-dir=target/mypy", file], &[]))
}
