//! Whether the public API of every library crate still has everything that the release had.
//!
//! Both versions are documented as rustdoc's JSON, and compared in three ways:
//!
//! - `cargo-semver-checks` finds removed items, new fields of exhaustive structs and the like.
//! - It does not compare types, so [`surface`] does: parameters, results, fields and constants.
//! - It cannot follow a re-export into another crate, so a generated crate imports each of them.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use super::Trial;
use crate::{root, step};
use surface::Surface;

mod surface;

/// The commit whose API is released.
const RELEASE: &str = "cc1f51a";

/// What `cargo-semver-checks` passes to rustdoc itself.
const RUSTDOC_FLAGS: &str =
    "-Z unstable-options --output-format=json --document-private-items --document-hidden-items --cap-lints=allow";

pub fn run(trial: &mut Trial) -> Result<(), String> {
    if output("cargo", &["semver-checks", "--version"], &root()).is_err() {
        return Err("cargo-semver-checks is missing; install it: cargo install --locked cargo-semver-checks".into());
    }
    // Not below `trial.folder`, which is emptied: what is built here serves the next time too.
    let cache = root().join("target/api");
    let (old_docs, new_docs) = (document_release(&cache)?, cache.join("target/doc"));
    document(&root(), &cache.join("target"))?;
    let packages = libraries()?;
    let mut current = BTreeMap::new();
    for name in packages.keys() {
        current.insert(name.clone(), Surface::from_rustdoc(&read_json(&new_docs.join(format!("{name}.json")))?));
    }
    let scratch = trial.folder("scratch")?;
    let mut imports = String::new();
    for (name, file) in json_files(&old_docs)? {
        if !current.contains_key(&name) {
            trial.miss(format!("the crate `{name}` is gone"));
            continue;
        }
        let mut rustdoc = read_json(&file)?;
        let released = Surface::from_rustdoc(&rustdoc);
        released.changes(&current).into_iter().for_each(|change| trial.miss(change));
        imports.push_str(&import_re_exports(&released, &packages));
        released.hide_moved(&current[&name], &mut rustdoc);
        let baseline = scratch.join(format!("{name}.json"));
        write(&baseline, &rustdoc.to_string())?;
        let holds = semver_checks(&baseline, &new_docs.join(format!("{name}.json")));
        trial.expect(holds, || format!("cargo-semver-checks refuses `{name}`"));
    }
    let compiles = compile(&imports, &packages, &scratch, &cache.join("target"))?;
    trial.expect(compiles, || "a re-export from another crate is gone, or is of another item".into());
    Ok(())
}

/// The folder with the JSON of the release, made once for each version of rustdoc.
fn document_release(cache: &Path) -> Result<PathBuf, String> {
    let version = output("rustdoc", &["--version"], &root())?;
    let docs = cache.join(format!("{RELEASE}-{}", version.split_whitespace().nth(1).unwrap_or_default()));
    if docs.is_dir() {
        return Ok(docs);
    }
    let source = cache.join("release");
    let _ = fs::remove_dir_all(&source);
    fs::create_dir_all(&source).map_err(|error| at(&source, &error))?;
    let archive = source.join("source.tar").display().to_string();
    output("git", &["archive", "--output", &archive, RELEASE], &root())
        .map_err(|error| format!("{error}; a shallow clone needs `git fetch --unshallow`"))?;
    output("tar", &["--extract", "--file", &archive], &source)?;
    // Cargo tells versions of a crate apart by the times of files, so this one has its own target.
    document(&source, &source.join("target"))?;
    fs::rename(source.join("target/doc"), &docs).map_err(|error| at(&docs, &error))?;
    let _ = fs::remove_dir_all(&source);
    Ok(docs)
}

fn document(workspace: &Path, target: &Path) -> Result<(), String> {
    let (manifest, target) = (workspace.join("Cargo.toml").display().to_string(), target.display().to_string());
    let arguments =
        ["doc", "--quiet", "--workspace", "--lib", "--no-deps", "--manifest-path", &manifest, "--target-dir", &target];
    step("cargo", &arguments, &[UNSTABLE, UNOPTIMISED, ("RUSTDOCFLAGS", RUSTDOC_FLAGS)])
}

/// Rustdoc's JSON is unstable.
const UNSTABLE: (&str, &str) = ("RUSTC_BOOTSTRAP", "1");
/// Nothing that is built here is run, and `ring` has C code.
const UNOPTIMISED: (&str, &str) = ("CARGO_PROFILE_DEV_OPT_LEVEL", "0");

fn semver_checks(baseline: &Path, current: &Path) -> bool {
    let (baseline, current) = (baseline.display().to_string(), current.display().to_string());
    let files = ["--baseline-rustdoc", &baseline, "--current-rustdoc", &current];
    step("cargo", &[&["semver-checks", "--release-type", "minor"], &files[..]].concat(), &[]).is_ok()
}

/// A library crate of the workspace.
struct Package {
    name: String,
    folder: String,
}

/// By the name of the library.
fn libraries() -> Result<BTreeMap<String, Package>, String> {
    let metadata = output("cargo", &["metadata", "--no-deps", "--format-version", "1"], &root())?;
    let metadata: Value = serde_json::from_str(&metadata).map_err(|error| format!("cargo metadata: {error}"))?;
    let library = |package: &Value| {
        let target = package["targets"].as_array()?.iter().find(|target| target["kind"][0] == "lib")?;
        let folder = package["manifest_path"].as_str()?.strip_suffix("/Cargo.toml")?.to_string();
        Some((target["name"].as_str()?.to_string(), Package { name: package["name"].as_str()?.to_string(), folder }))
    };
    Ok(metadata["packages"].as_array().into_iter().flatten().filter_map(library).collect())
}

/// Code that imports every re-export from another crate. Two globs may bring the same name only if
/// it is the same item, so this also proves that the re-export still is of the original.
fn import_re_exports(released: &Surface, packages: &BTreeMap<String, Package>) -> String {
    let mut code = String::new();
    for (path, source) in &released.re_exports {
        let is_ours = source.split("::").next().is_some_and(|first| packages.contains_key(first));
        let original = if is_ours { source } else { path };
        let _ = writeln!(
            code,
            "mod {} {{ mod a {{ pub use ::{path} as Item; }} mod b {{ pub use ::{original} as Item; }} \
             use a::*; use b::*; use self::Item as _; }}",
            path.replace("::", "_")
        );
    }
    code
}

fn compile(code: &str, packages: &BTreeMap<String, Package>, folder: &Path, target: &Path) -> Result<bool, String> {
    let mut manifest =
        "[workspace]\n[package]\nname = \"re-exports\"\nedition = \"2024\"\n[lib]\npath = \"lib.rs\"\n[dependencies]\n"
            .to_string();
    for (library, Package { name, folder }) in
        packages.iter().filter(|(library, _)| code.contains(&format!(" ::{library}")))
    {
        let _ = writeln!(manifest, "{library} = {{ package = {name:?}, path = {folder:?} }}");
    }
    write(&folder.join("Cargo.toml"), &manifest)?;
    write(
        &folder.join("lib.rs"),
        &format!("#![allow(unused_imports, non_snake_case)]\n#![deny(ambiguous_glob_imports)]\n{code}"),
    )?;
    fs::copy(root().join("Cargo.lock"), folder.join("Cargo.lock")).map_err(|error| at(folder, &error))?;
    let (manifest, target) = (folder.join("Cargo.toml").display().to_string(), target.display().to_string());
    let arguments = ["check", "--quiet", "--offline", "--manifest-path", &manifest, "--target-dir", &target];
    Ok(step("cargo", &arguments, &[UNSTABLE, UNOPTIMISED]).is_ok())
}

/// The JSON files of a folder, by the name of their crate.
fn json_files(folder: &Path) -> Result<BTreeMap<String, PathBuf>, String> {
    let files = fs::read_dir(folder).map_err(|error| at(folder, &error))?.flatten().map(|entry| entry.path());
    let named = |file: PathBuf| Some((file.file_name()?.to_str()?.strip_suffix(".json")?.to_string(), file.clone()));
    let found: BTreeMap<String, PathBuf> = files.filter_map(named).filter(|(name, _)| !name.starts_with('.')).collect();
    if found.is_empty() { Err(format!("`{}` has no crates; remove it", folder.display())) } else { Ok(found) }
}

fn output(program: &str, arguments: &[&str], folder: &Path) -> Result<String, String> {
    let ended = Command::new(program).args(arguments).current_dir(folder).output();
    let ended = ended.map_err(|error| format!("`{program}` does not start: {error}"))?;
    if !ended.status.success() {
        return Err(format!("`{program} {}`: {}", arguments.join(" "), String::from_utf8_lossy(&ended.stderr).trim()));
    }
    Ok(String::from_utf8_lossy(&ended.stdout).into_owned())
}

fn read_json(file: &Path) -> Result<Value, String> {
    serde_json::from_slice(&fs::read(file).map_err(|error| at(file, &error))?).map_err(|error| at(file, &error))
}

fn write(file: &Path, text: &str) -> Result<(), String> {
    fs::write(file, text).map_err(|error| at(file, &error))
}

fn at(path: &Path, error: &dyn std::fmt::Display) -> String {
    format!("`{}`: {error}", path.display())
}
