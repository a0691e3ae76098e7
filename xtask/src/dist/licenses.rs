//! Collects the licences of the crates that the binary and the Python module link. `deny.toml` says
//! which licences are allowed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::target::Target;
use crate::{command, error_at, json_output, output, read, root};

/// The name of the collection in each package.
pub const FILE: &str = "THIRD-PARTY-LICENSES";

const MANIFESTS: [&str; 2] = ["crates/cli/Cargo.toml", "python/native/Cargo.toml"];
const FILE_PREFIXES: [&str; 6] = ["LICENSE", "LICENCE", "COPYING", "COPYRIGHT", "NOTICE", "UNLICENSE"];

const INTRODUCTION: &str = "\
assize and its Python module contain Rust's standard library (MIT OR Apache-2.0, by the Rust Project
Developers), SQLite (public domain), and the crates below, all unmodified. Each crate is published with
its source under this name and version, and `cargo vendor` in assize's sources fetches them all.

The crates' own licence files follow the list. A crate that has none is listed with its authors.

";

/// The list of the crates, and then each distinct text once.
pub fn collect(target: Target) -> Result<String, String> {
    let mut crates = BTreeMap::new();
    for manifest in MANIFESTS {
        crates.extend(linked_crates(manifest, target)?);
    }
    let mut page = INTRODUCTION.to_string();
    let mut users_by_text: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for (name, package) in &crates {
        let license = package["license"].as_str().ok_or_else(|| format!("the crate {name} names no licence"))?;
        let _ = writeln!(page, "{name}: {license}");
        let files = license_files(&Path::new(field(package, "manifest_path")).with_file_name(""))?;
        if files.is_empty() {
            let authors = package["authors"].as_array().into_iter().flatten().filter_map(Value::as_str);
            let _ = writeln!(page, "    {}", Vec::from_iter(authors.chain(package["repository"].as_str())).join(", "));
        }
        for file in files {
            users_by_text.entry(read(&file)?.trim().to_string()).or_default().insert(name);
        }
    }
    let rule = "=".repeat(80);
    for (text, users) in users_by_text {
        let _ = writeln!(page, "\n{rule}\n{}\n{rule}\n\n{text}", Vec::from_iter(users).join("\n"));
    }
    Ok(page)
}

/// The metadata of others' crates, by `NAME vVERSION`. Only `cargo tree` knows which features are on.
fn linked_crates(manifest: &str, target: Target) -> Result<BTreeMap<String, Value>, String> {
    let chosen = ["--locked", "--manifest-path", manifest];
    let tree = ["tree", "--edges=normal,no-proc-macro", "--prefix=none", "--color=never", "--target", target.triple];
    let tree = output("cargo", &[&tree[..], &chosen].concat(), &root())?;
    // Our own crates are followed by their paths, so they match no name.
    let linked = BTreeSet::from_iter(tree.lines());
    let metadata = ["metadata", "--format-version=1", "--filter-platform", target.triple];
    let metadata = json_output(command("cargo").args(metadata).args(chosen))?;
    let packages = metadata["packages"].as_array().into_iter().flatten();
    let named = packages.map(|it| (format!("{} v{}", field(it, "name"), field(it, "version")), it.clone()));
    Ok(named.filter(|(name, _)| linked.contains(name.as_str())).collect())
}

/// Also those in subfolders, where crates keep the code that they have taken from others.
fn license_files(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(folder).map_err(|error| error_at(folder, &error))?.flatten() {
        let name = entry.file_name().to_string_lossy().to_uppercase();
        if entry.path().is_dir() {
            files.extend(license_files(&entry.path())?);
        } else if FILE_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) && !name.ends_with(".RS") {
            files.push(entry.path());
        }
    }
    Ok(files)
}

fn field<'a>(package: &'a Value, name: &str) -> &'a str {
    package[name].as_str().unwrap_or_default()
}
