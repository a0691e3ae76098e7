//! Passes the commit of the sources to the binary, as `ASSIZE_COMMIT`. Without git there is none.

use std::path::Path;
use std::process::Command;

/// Fixed, because git's own abbreviation depends on the size of the clone.
const COMMIT_DIGITS: usize = 9;

fn main() {
    println!("cargo::rerun-if-env-changed=ASSIZE_COMMIT");
    // Whoever builds without a repository can name the commit.
    if std::env::var_os("ASSIZE_COMMIT").is_some() {
        return;
    }
    let Some(commit) = git(&["rev-parse", "--verify", "HEAD"]) else { return };
    println!("cargo::rustc-env=ASSIZE_COMMIT={commit:.COMMIT_DIGITS$}");
    let branch = git(&["symbolic-ref", "HEAD"]);
    for name in ["HEAD", "logs/HEAD", "reftable"].into_iter().chain(branch.as_deref()) {
        // For cargo, a missing file has always changed.
        if let Some(path) = git(&["rev-parse", "--git-path", name])
            && Path::new(&path).exists()
        {
            println!("cargo::rerun-if-changed={path}");
        }
    }
}

/// Asks our own repository, and never that of a project which holds a copy of the sources.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").arg("--git-dir=../../.git").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_string())
}
