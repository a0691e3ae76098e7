//! Hashes what clients saw beyond the fixed fields of their operations: the values in the history,
//! whole HTTP responses, and the output of test commands.

use std::hash::{Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::{fs, io};

use base::Fingerprint;
use runner::RunPlan;
use runner::folder::Folder;
use testbed::sandbox::file_copy::sorted_names;

/// Each run has other values for these placeholders, and a server may derive its answers from them.
const THROWAWAY_VALUES: [&str; 2] = ["secret", "tls"];

/// `received` is the hash of all bytes that the load's clients have read.
pub(super) fn hash(plan: &RunPlan, received: Fingerprint, folder: &Folder) -> io::Result<u64> {
    let has_throwaway_values = runner::secrets::has_placeholder(&plan.settings, &THROWAWAY_VALUES);
    let kind_of = |section: &str| plan.settings.values().remove(&format!("{section}.kind")).unwrap_or_default();
    let mut hash = Fingerprint::new();
    // Only scenarios record tokens and their pseudonyms.
    if !has_throwaway_values || kind_of("workload") != "scenario" {
        for file in files(&folder.file("history"), "bodies") {
            hash.write(&fs::read(file)?);
        }
    }
    if has_throwaway_values {
        return Ok(hash.finish());
    }
    // Other drivers record all of a result, and some of their logins have a random nonce.
    if kind_of("client") == "http" {
        hash.word(received.finish());
    }
    let working_folder = std::env::current_dir().unwrap_or_else(|_| "/".into());
    for log in files(&folder.file("tests"), "log") {
        let output = String::from_utf8_lossy(&fs::read(log)?).into_owned();
        let output = shorten_folder(output, &working_folder.to_string_lossy());
        portable_words(&output).for_each(|word| word.hash(&mut hash));
    }
    Ok(hash.finish())
}

fn files(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let paths = sorted_names(folder).into_iter().map(|name| folder.join(name));
    paths.filter(|path| path.extension().is_some_and(|it| it == extension)).collect()
}

/// Keeps a path in the folder one word. A folder without separators stays: `/app` may be part of `src/app.py`.
fn shorten_folder(output: String, folder: &str) -> String {
    if folder.contains(is_separator) { output.replace(folder, "/") } else { output }
}

fn is_separator(c: char) -> bool {
    c.is_whitespace() || "\"'`=:([<".contains(c)
}

/// Leaves out the paths and memory addresses of stack traces, which depend on the caller.
fn portable_words(output: &str) -> impl Iterator<Item = &str> {
    let words = output.split(is_separator);
    words.filter(|word| !word.is_empty() && !["/", "../", "0x"].iter().any(|start| word.starts_with(start)))
}
