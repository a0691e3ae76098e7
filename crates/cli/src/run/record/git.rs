//! Keeps a recording with credentials out of Git.
//!
//! The rule goes into the `.gitignore` beside the file. Unlike `.git/info/exclude`, that also works in a repository
//! that is made later, in a copy of the folder, and for whoever records the same file in another clone.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};

/// Makes Git ignore a recording, unless it does so already. Returns a warning if Git may still take the file.
pub(super) fn ignore(har: &Path) -> Option<String> {
    // The recording replaces the target of a link.
    let file = har.canonicalize().or_else(|_| std::path::absolute(har)).ok()?;
    let folder = file.parent()?;
    let name = file.file_name()?.to_string_lossy();
    let git_agrees = |arguments: [&str; 3]| {
        let mut git = Command::new("git");
        git.args(arguments).args(["--", &format!("./{name}")]).current_dir(folder);
        git.stdin(Stdio::null()).output().is_ok_and(|output| output.status.success())
    };
    if !git_agrees(["check-ignore", "--quiet", "--no-index"])
        && let Err(error) = add_rules(&folder.join(".gitignore"), &name)
    {
        return Some(format!("do not commit {}: it has credentials, and {error}", har.display()));
    }
    let is_tracked = git_agrees(["--literal-pathspecs", "ls-files", "--error-unmatch"]);
    is_tracked.then(|| format!("Git tracks {0}, which has credentials; `git rm --cached {0}` ends that", har.display()))
}

fn add_rules(ignore_file: &Path, name: &str) -> io::Result<()> {
    let existing = fs::read(ignore_file).unwrap_or_default();
    let Some(rules) = missing_rules(&String::from_utf8_lossy(&existing), name) else { return Ok(()) };
    let written = File::options().append(true).create(true).open(ignore_file);
    written
        .and_then(|mut file| file.write_all(rules.as_bytes()))
        .map_err(|error| base::io_error::at(ignore_file, error))
}

/// The text to append. `None` if a rule covers the file, or the user has made an exception for it.
fn missing_rules(existing: &str, name: &str) -> Option<String> {
    let mut pattern = String::new();
    for character in name.chars() {
        pattern.extend("\\*?[ ".contains(character).then_some('\\'));
        pattern.push(character);
    }
    let decides = |line: &str| line.trim_start_matches('!').trim_start_matches('/') == pattern;
    // A runs folder ignores all its files.
    if existing.lines().any(decides) || existing.ends_with("\n*\n") {
        return None;
    }
    let separator = if existing.is_empty() || existing.ends_with('\n') { "" } else { "\n" };
    // A `kill -9` leaves the second copy behind.
    Some(format!("{separator}# Added by assize: this recording has credentials.\n/{pattern}\n/.part.{pattern}\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_is_added_once_and_respects_an_exception() {
        let added = missing_rules("target", "a [1].har").unwrap();
        assert!(added.starts_with("\n#") && added.ends_with("\n/a\\ \\[1].har\n/.part.a\\ \\[1].har\n"), "{added}");
        assert_eq!(missing_rules(&added, "a [1].har"), None);
        assert_eq!(missing_rules("*.har\n!visit.har\n", "visit.har"), None);
    }
}
