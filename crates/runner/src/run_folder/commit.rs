//! `commit.json`: the git commit of the folder in which a run was started.

use std::process::{Command, Stdio};

use serde::{Deserialize, Serialize};

/// The content of `commit.json`. Runs outside a repository and runs of older versions have none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GitCommit {
    /// Version of the format.
    pub version: u32,
    /// The full hash.
    pub commit: String,
    /// The branch; empty if the head is detached.
    pub branch: String,
    /// Whether tracked files had uncommitted changes.
    pub dirty: bool,
}

/// The variables for commit and branch in GitHub Actions and GitLab CI. Their containers often have
/// no git, or git refuses a checkout that belongs to another user.
const CI_VARIABLES: [(&str, &str); 2] = [("GITHUB_SHA", "GITHUB_REF_NAME"), ("CI_COMMIT_SHA", "CI_COMMIT_REF_NAME")];

impl GitCommit {
    /// The name of the file in a run folder.
    pub const FILE: &str = "commit.json";

    /// The commit that is checked out in the current folder.
    pub fn current() -> Option<GitCommit> {
        GitCommit::from_git().or_else(GitCommit::from_ci)
    }

    fn from_git() -> Option<GitCommit> {
        let mut git = Command::new("git");
        git.args(["--no-optional-locks", "status", "--porcelain=v2", "--branch", "--no-ahead-behind", "-uno"]);
        let output = git.stdin(Stdio::null()).output().ok().filter(|output| output.status.success())?;
        GitCommit::from_status(&String::from_utf8_lossy(&output.stdout))
    }

    fn from_status(status: &str) -> Option<GitCommit> {
        let header = |name: &str| status.lines().find_map(|line| line.strip_prefix(name));
        let commit = header("# branch.oid ").filter(|commit| *commit != "(initial)")?.to_string();
        let branch = header("# branch.head ").filter(|branch| *branch != "(detached)").unwrap_or_default().to_string();
        Some(GitCommit { version: 1, commit, branch, dirty: status.lines().any(|line| !line.starts_with('#')) })
    }

    fn from_ci() -> Option<GitCommit> {
        CI_VARIABLES.into_iter().find_map(|(commit, branch)| {
            let commit = std::env::var(commit).ok().filter(|commit| !commit.is_empty())?;
            Some(GitCommit { version: 1, commit, branch: std::env::var(branch).unwrap_or_default(), dirty: false })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_gives_commit_branch_and_changes() {
        let read = |status| GitCommit::from_status(status).map(|it| (it.commit, it.branch, it.dirty));
        assert_eq!(read("# branch.oid abc\n# branch.head main\n"), Some(("abc".into(), "main".into(), false)));
        let detached = "# branch.oid abc\n# branch.head (detached)\n1 .M N... 100644 a.py\n";
        assert_eq!(read(detached), Some(("abc".into(), String::new(), true)));
        assert_eq!(read("# branch.oid (initial)\n# branch.head main\n"), None);
    }
}
