//! Tests the seed search on raft-rs: published fixes are reverted one at a time, and the search
//! must find the bugs that they fixed.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;

use super::Acceptance;
use crate::{json_output, output, read, root, text, write};

/// The fixes and their sources. The header of the file describes its format.
const FIXES: &str = include_str!("fixes.txt");

/// The CPU time limit of one search, in seconds.
const CPU_SECONDS: &str = "60";

/// The gap between the start seeds of two searches, so that their seed ranges do not overlap.
const SEED_DISTANCE: u64 = 1_000_000;

/// The search must find at least this many of the ten bugs.
const MIN_FOUND: usize = 8;

/// A published fix, and the edits that revert it.
struct Fix<'a> {
    name: &'a str,
    about: &'a str,
    /// `(file, old text, new text)`. The old text must occur exactly once in the file.
    edits: Vec<(&'a str, &'a str, &'a str)>,
}

/// Searches unmodified raft-rs, then raft-rs with each fix reverted. `accept fixes/early-read` runs
/// only the named fix.
pub fn run(acceptance: &mut Acceptance) -> Result<(), String> {
    let fixes = parse(FIXES)?;
    let parts = std::mem::take(&mut acceptance.parts);
    if let Some(unknown) = parts.iter().find(|part| !fixes.iter().any(|fix| fix.name == **part)) {
        let names: Vec<&str> = fixes.iter().map(|fix| fix.name).collect();
        return Err(format!("there is no fix `{unknown}`; known: {}", names.join(", ")));
    }
    let scratch = ScratchCopy::new(acceptance)?;
    if parts.is_empty() {
        let program = scratch.build(None)?;
        for seed in 1..=acceptance.runs {
            let outcome = search(&program, seed)?;
            print_result("(as it is)", seed, &outcome);
            acceptance.expect(outcome["found"].is_null(), || format!("raft-rs as it is fails: {}", outcome["found"]));
        }
    }
    let chosen: Vec<&Fix<'_>> =
        fixes.iter().filter(|fix| parts.is_empty() || parts.contains(&fix.name.into())).collect();
    let mut bugs_found = vec![0; acceptance.runs as usize];
    for fix in &chosen {
        eprintln!("\n{}: {}", fix.name, fix.about);
        let program = scratch.build(Some(fix))?;
        for (seed, count) in (1..).zip(&mut bugs_found) {
            let outcome = search(&program, seed)?;
            print_result(fix.name, seed, &outcome);
            *count += usize::from(!outcome["found"].is_null());
        }
    }
    let required = chosen.len().min(MIN_FOUND);
    for (seed, count) in (1..).zip(bugs_found) {
        let total = chosen.len();
        acceptance
            .expect(count >= required, || format!("{count} of {total} are found by seed {seed}, and not {required}"));
    }
    Ok(())
}

fn print_result(name: &str, seed: u64, outcome: &Value) {
    let violation = &outcome["found"];
    let description = match violation["by"].as_str() {
        Some(checker) => format!("{checker}: {}", violation["sentence"].as_str().unwrap_or_default()),
        None => "nothing was found".into(),
    };
    let runs = outcome["runs"].as_u64().unwrap_or(0);
    let seconds = outcome["cpu_seconds"].as_f64().unwrap_or(0.0);
    eprintln!("{name:18} seed {seed} {runs:>5} runs {seconds:>6.1} CPU-s  {description}");
}

/// Runs one search and returns its result.
fn search(program: &Path, seed: u64) -> Result<Value, String> {
    let mut command = Command::new(program);
    command
        .args(["--json", "--seconds", CPU_SECONDS, "--seed", &(seed * SEED_DISTANCE).to_string()])
        .stdin(Stdio::null());
    json_output(&mut command)
}

/// A scratch copy of the raft-rs example, built against a patched copy of raft-rs.
struct ScratchCopy {
    raft_source: PathBuf,
    folder: PathBuf,
}

impl ScratchCopy {
    fn new(acceptance: &Acceptance) -> Result<ScratchCopy, String> {
        let example = root().join("examples/raft-rs");
        let folder = acceptance.folder("example")?;
        copy(&example.join("src"), &folder.join("src"))?;
        let manifest = read(&example.join("Cargo.toml"))?.replace("../..", &root().display().to_string());
        let patch = "\n[patch.crates-io]\nraft = { path = \"../raft\" }\n";
        write(&folder.join("Cargo.toml"), &(manifest + patch))?;
        write(&folder.join("Cargo.lock"), &read(&example.join("Cargo.lock"))?)?;
        Ok(ScratchCopy { raft_source: raft_source(&example)?, folder })
    }

    /// Builds the search program, with the fix `reverted` undone if given. Returns its path.
    fn build(&self, reverted: Option<&Fix<'_>>) -> Result<PathBuf, String> {
        let library = self.folder.with_file_name("raft");
        let _ = std::fs::remove_dir_all(&library);
        copy(&self.raft_source, &library)?;
        for (file, old, new) in reverted.iter().flat_map(|fix| &fix.edits) {
            let path = library.join(file);
            let name = reverted.map_or("", |fix| fix.name);
            let text = read(&path)?;
            match text.matches(old).count() {
                1 => write(&path, &text.replace(old, new))?,
                times => return Err(format!("{name} does not apply: its text is {times} times in {file}")),
            }
        }
        // Reuse the example's target folder, so that only raft-rs and the program are recompiled.
        let target = root().join("examples/raft-rs/target");
        output("cargo", &["build", "--release", "--quiet", "--target-dir", &text(&target)], &self.folder)?;
        Ok(target.join("release/raft-rs-in-the-world"))
    }
}

/// The folder of the raft-rs source in cargo's cache. Cargo downloads it if needed.
fn raft_source(example: &Path) -> Result<PathBuf, String> {
    let mut command = Command::new("cargo");
    command.args(["metadata", "--format-version", "1", "--locked"]).current_dir(example);
    let metadata = json_output(&mut command)?;
    let packages = metadata["packages"].as_array().into_iter().flatten();
    let manifest = packages.filter(|package| package["name"] == "raft").find_map(|raft| raft["manifest_path"].as_str());
    let folder = manifest.and_then(|manifest| Path::new(manifest).parent());
    folder.map(Path::to_path_buf).ok_or_else(|| "the example does not use raft-rs".into())
}

fn copy(from: &Path, to: &Path) -> Result<(), String> {
    output("cp", &["-R", &text(from), &text(to)], &root()).map(drop)
}

/// Parses `fixes.txt`.
fn parse(text: &str) -> Result<Vec<Fix<'_>>, String> {
    let fixes = text.split("\n== ").skip(1).map(|part| {
        let name = part.lines().next().unwrap_or_default();
        let about = part.lines().find_map(|line| line.strip_prefix("about: ")).unwrap_or_default();
        let edits = part.split("\nfile: ").skip(1).map(|edit| {
            let (file, rest) = edit.split_once("\n<<<<\n")?;
            let (old, rest) = rest.split_once("====\n")?;
            Some((file, old, rest.split_once(">>>>").map(|(new, _)| new)?))
        });
        match edits.collect::<Option<Vec<_>>>() {
            Some(edits) if !edits.is_empty() && !about.is_empty() => Ok(Fix { name, about, edits }),
            _ => Err(format!("`{name}` in fixes.txt is not complete")),
        }
    });
    fixes.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fix_says_where_it_was_published_and_what_it_edits() {
        let fixes = parse(FIXES).expect("complete");
        assert_eq!((fixes.len(), FIXES.matches("\nsource: https://").count()), (10, 10));
        assert!(fixes.iter().all(|fix| fix.edits.iter().all(|(_, old, new)| old.ends_with('\n') && old != new)));
    }

    #[test]
    fn a_fix_without_an_edit_is_refused() {
        assert!(parse("\n== half\nabout: nothing\n").is_err_and(|error| error.contains("`half`")));
    }
}
