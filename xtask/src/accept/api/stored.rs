//! `cargo xtask api`: the quick check of the public API, which `cargo xtask test` runs as a lint.
//!
//! It compiles nothing and needs no history. Rustdoc reads today's API against the libraries of the
//! test build, and the JSON of the last release is stored in the repository. The comparison is that of
//! `accept api`. The older releases are left out, because the last one has passed against them.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::rustdoc::Api;
use super::{CACHE, RELEASES, RUSTDOC_FLAGS, compare, document_commit, json_files, rustdoc_version};
use crate::test::join;
use crate::{all_errors, command, error_at, output, read_json, root, text, write};

const FOLDER: &str = "xtask/released-api";
const LAST_RELEASE: &str = RELEASES[RELEASES.len() - 1];

pub(crate) fn run(arguments: &[String]) -> Result<(), String> {
    match arguments {
        [] => check(),
        [option] if option == "--store" => store(),
        _ => Err("`api` has only the option `--store`".into()),
    }
}

pub(crate) fn check() -> Result<(), String> {
    eprintln!("\n== the public API, against the release {LAST_RELEASE}");
    let current = Api::load(&document_test_build()?)?;
    let released = load_release()?;
    let breaks = compare::breaking_changes(&released, &current);
    let additions = compare::additions(&released, &current);
    eprintln!("{} breaking changes and {} new public names", breaks.len(), additions.paths.len());
    let cannot_grow = additions.exhaustive_types.iter().map(|path| super::cannot_grow(path));
    all_errors(breaks.into_iter().chain(cannot_grow).map(Err))
}

/// Rustdoc's JSON changes with its version, and so do the paths at which `std` defines its types.
fn stored_file() -> Result<PathBuf, String> {
    Ok(root().join(FOLDER).join(format!("{LAST_RELEASE}-{}.json.xz", rustdoc_version()?)))
}

fn load_release() -> Result<Api, String> {
    let file = stored_file()?;
    if !file.exists() {
        eprintln!("`{}` is missing, so the release is compiled; `cargo xtask api --store` saves that", file.display());
        return Api::load(&document_commit(LAST_RELEASE, &root().join(CACHE))?);
    }
    let json = output("xz", &["--decompress", "--stdout", &text(&file)], &root())?;
    serde_json::from_str(&json).map(Api::from_crates).map_err(|error| error_at(&file, &error))
}

/// Writes the JSON of each library, and returns the files.
fn document_test_build() -> Result<Vec<PathBuf>, String> {
    let folder = root().join(CACHE).join("current");
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).map_err(|error| error_at(&folder, &error))?;
    // Cargo runs one rustdoc at a time, so two of it share the crates.
    std::thread::scope(|scope| {
        let other = scope.spawn(|| document_unclaimed_crates(&folder));
        document_unclaimed_crates(&folder).and(join(other))
    })?;
    json_files(&folder)
}

fn document_unclaimed_crates(folder: &Path) -> Result<(), String> {
    // Unlike RUSTDOCFLAGS, this form allows spaces in the path.
    let flags = format!("{}\x1f--out-dir\x1f{}", RUSTDOC_FLAGS.replace(' ', "\x1f"), folder.display());
    let mut cargo = command("cargo");
    cargo.args(["test", "--doc", "--quiet"]).env("CARGO_ENCODED_RUSTDOCFLAGS", flags);
    cargo.env("RUSTDOC", root().join("xtask/src/accept/api/rustdoc_json.sh")).env("ASSIZE_CLAIMS", folder);
    let status = cargo.status().map_err(|error| format!("cargo does not start: {error}"))?;
    if status.success() { Ok(()) } else { Err(format!("documenting the crates ended with {status}")) }
}

/// Replaces the stored JSON with that of the last release, for this version of rustdoc.
fn store() -> Result<(), String> {
    let files = document_commit(LAST_RELEASE, &root().join(CACHE))?;
    let crates: Value = files.iter().map(|file| read_pruned(file)).collect::<Result<_, _>>()?;
    let _ = fs::remove_dir_all(root().join(FOLDER));
    let uncompressed = stored_file()?.with_extension("");
    write(&uncompressed, &crates.to_string())?;
    output("xz", &[&text(&uncompressed)], &root()).map(|_| ())
}

/// A crate's JSON without what the comparison never reads of a release.
fn read_pruned(file: &Path) -> Result<Value, String> {
    let mut docs = read_json(file)?;
    docs["external_crates"].take();
    docs["target"].take();
    let index = docs["index"].as_object_mut().ok_or_else(|| error_at(file, &"it has no index"))?;
    index.retain(|_, item| item["inner"]["impl"]["blanket_impl"].is_null());
    for item in index.values_mut().filter_map(Value::as_object_mut) {
        item.retain(|field, _| !["docs", "links", "span", "deprecation"].contains(&field.as_str()));
    }
    // Most paths are those of the dependencies' items.
    let mut mentioned = BTreeSet::new();
    collect_ids(&docs["index"], &mut mentioned);
    let paths = docs["paths"].as_object_mut().ok_or_else(|| error_at(file, &"it has no paths"))?;
    paths.retain(|id, summary| summary["crate_id"] == 0 || mentioned.contains(id));
    Ok(docs)
}

fn collect_ids(value: &Value, ids: &mut BTreeSet<String>) {
    match value {
        Value::Array(values) => values.iter().for_each(|value| collect_ids(value, ids)),
        Value::Object(fields) => {
            ids.extend(fields.get("id").map(Value::to_string));
            fields.values().for_each(|value| collect_ids(value, ids));
        }
        _ => {}
    }
}
