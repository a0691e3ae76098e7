//! Checks the dependencies between the crates against the layers in crates/README.md, and those
//! between the modules of the large crates.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The folder of the reference protocols, which are one layer.
const PROTOCOLS: &str = "protocols";
const PROTOCOLS_LAYER: u32 = 3;

const TRACER: &str = "crates/tracer/src";

type Layers = BTreeMap<String, BTreeSet<String>>;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask is inside the workspace")
}

/// The layer of each crate, from the rows of the index.
fn documented() -> BTreeMap<String, u32> {
    let index = std::fs::read_to_string(root().join("crates/README.md")).expect("the index");
    let row = |line: &str| {
        let (name, rest) = line.strip_prefix("| `")?.split_once("` | ")?;
        Some((name.to_string(), rest.split_once(" |")?.0.parse().ok()?))
    };
    index.lines().filter_map(row).chain([(PROTOCOLS.to_string(), PROTOCOLS_LAYER)]).collect()
}

/// The crates that each crate uses.
fn actual() -> Layers {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--format-version=1", "--no-deps", "--offline"])
        .current_dir(root())
        .output()
        .expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata: serde_json::Value = serde_json::from_slice(&output.stdout).expect("metadata is JSON");
    let packages = || metadata["packages"].as_array().expect("packages").iter();
    let name = |package: &serde_json::Value| package["name"].as_str().expect("name").to_string();
    let is_protocol = |package: &&serde_json::Value| {
        Path::new(package["manifest_path"].as_str().expect("a path")).starts_with(root().join(PROTOCOLS))
    };
    let protocols: BTreeSet<String> = packages().filter(is_protocol).map(name).collect();
    let short = |name: &str| match name.strip_prefix("assize-") {
        _ if protocols.contains(name) => PROTOCOLS.to_string(),
        Some(short) => short.to_string(),
        None if name == "assize" => "cli".to_string(),
        None => name.to_string(),
    };
    let uses = |package: &serde_json::Value| -> BTreeSet<String> {
        let ours = |dependency: &&serde_json::Value| dependency["kind"].is_null() && !dependency["path"].is_null();
        let dependencies = package["dependencies"].as_array().expect("dependencies").iter();
        dependencies.filter(ours).map(|dependency| short(dependency["name"].as_str().expect("name"))).collect()
    };
    let mut layers = Layers::new();
    for package in packages().filter(|package| !["xtask", "primary-backup"].contains(&name(package).as_str())) {
        layers.entry(short(&name(package))).or_default().extend(uses(package));
    }
    layers
}

#[test]
fn the_tests_of_one_crate_share_the_build_of_the_workspace() {
    let features = |packages: &str| -> BTreeSet<String> {
        let tree = ["tree", "--offline", "--prefix=none", "--format={p} {f}", packages];
        let output = Command::new(env!("CARGO")).args(tree).current_dir(root()).output().expect("cargo runs");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).lines().map(|line| line.replace(" (*)", "")).collect()
    };
    let different = &features("--package=assize") - &features("--workspace");
    assert!(different.is_empty(), "give these the workspace's features in crates/cli/Cargo.toml: {different:#?}");
}

#[test]
fn a_crate_uses_only_lower_layers() {
    let layers = documented();
    let layer = |name: &str| *layers.get(name).unwrap_or_else(|| panic!("crates/README.md lacks `{name}`"));
    for (name, uses) in &actual() {
        for used in uses.iter().filter(|used| *used != name) {
            assert!(layer(used) < layer(name), "`{name}` uses `{used}`, which is not in a lower layer");
        }
    }
}

/// Our crates that a build of this package compiles, without the prefix of their names.
fn compiled_with(package: &str) -> BTreeSet<String> {
    let tree = ["tree", "--offline", "--prefix=none", "--edges=normal", "--package", package];
    let output = Command::new(env!("CARGO")).args(tree).current_dir(root()).output().expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let name = |line: &str| Some(line.strip_prefix("assize-")?.split_once(' ')?.0.to_string());
    String::from_utf8_lossy(&output.stdout).lines().filter_map(name).collect()
}

/// A certificate is worth something only if verifying it runs no code of a checker.
#[test]
fn the_verifier_cannot_import_a_checker() {
    assert_eq!(Vec::from_iter(compiled_with("assize-verifier")), ["base", "history", "verifier"]);
}

/// Users add `assize-check` to their own tests.
#[test]
fn the_checkers_build_without_the_bench() {
    assert_eq!(Vec::from_iter(compiled_with("assize-check")), ["base", "check", "history", "verifier"]);
}

#[test]
fn the_demo_compiles_one_protocol_and_one_backend() {
    let compiled = compiled_with("assize-demo");
    assert!(compiled.contains("raft"), "{compiled:?}");
    for name in ["paxos", "mapreduce", "drivers", "deployments", "tracer", "run"] {
        assert!(!compiled.contains(name), "the demo compiles `{name}`");
    }
}

/// The files at or below a path, without their lines of comments.
fn code_below(path: &Path) -> BTreeMap<PathBuf, String> {
    if let Ok(entries) = std::fs::read_dir(path) {
        return entries.flatten().flat_map(|entry| code_below(&entry.path())).collect();
    }
    let Ok(text) = std::fs::read_to_string(path) else { return BTreeMap::new() };
    let code = text.split_inclusive('\n').filter(|line| !line.trim().starts_with("//"));
    BTreeMap::from([(path.to_path_buf(), code.collect())])
}

fn words(code: &str) -> impl Iterator<Item = &str> {
    code.split(|c: char| !c.is_alphanumeric() && c != '_')
}

fn top_level_modules(source: &Path) -> BTreeSet<String> {
    let paths = std::fs::read_dir(source).expect("the crate").flatten().map(|entry| entry.path());
    let modules = paths.filter(|path| path.extension().is_some_and(|it| it == "rs") || path.join("mod.rs").exists());
    modules.filter_map(|path| Some(path.file_stem()?.to_str()?.to_string())).collect()
}

/// `crate` for the folder `src`, and `crate::NAME` for a folder in it.
fn module_path(folder: &Path) -> String {
    match folder.file_name().and_then(|name| name.to_str()).expect("a folder") {
        "src" => "crate".into(),
        name => format!("crate::{name}"),
    }
}

/// Those of `modules` that the files of `module` mention. They may mention nothing else in `source`.
fn imports(source: &Path, module: &str, modules: &BTreeSet<String>) -> BTreeSet<String> {
    let mut files = code_below(&source.join(format!("{module}.rs")));
    let siblings = files.values().flat_map(|code| code.split("super::").skip(1)).filter_map(|rest| words(rest).next());
    let mut found = BTreeSet::from_iter(siblings.map(String::from).filter(|name| modules.contains(name)));
    files.extend(code_below(&source.join(module)));
    let prefix = module_path(source) + "::";
    for (path, code) in &files {
        for rest in code.lines().flat_map(|line| line.split(&prefix).skip(1)) {
            let name = words(rest).next().unwrap_or_default();
            assert!(modules.contains(name), "{path:?}: import `{prefix}{rest}` from its module");
            found.insert(name.to_string());
        }
    }
    found.remove(module);
    found
}

/// The modules `above` use the crate as its callers do, and no other module may import them.
fn assert_no_circle(folder: &str, above: &[&str]) {
    let source = root().join(folder);
    let mut modules = top_level_modules(&source);
    modules.retain(|module| !above.contains(&module.as_str()));
    assert_acyclic(modules.iter().map(|module| (module.clone(), imports(&source, module, &modules))).collect());
}

fn assert_acyclic(mut left: Layers) {
    while let Some(leaf) = left.keys().find(|module| left[*module].iter().all(|used| !left.contains_key(used))).cloned()
    {
        left.remove(&leaf);
    }
    assert!(left.is_empty(), "these modules are in a circle, or depend on one: {left:?}");
}

#[test]
fn the_modules_of_the_core_import_each_other_in_no_circle() {
    assert_no_circle("crates/sut/src", &[]);
    assert_no_circle("crates/runner/src", &[]);
}

#[test]
fn the_modules_in_a_folder_of_the_runner_import_each_other_in_no_circle() {
    for folder in ["reading", "running", "faults", "run_folder", "checking", "backend", "extension"] {
        assert_no_circle(&format!("crates/runner/src/{folder}"), &[]);
    }
}

/// Its folders are topics, not layers: the subjects write to `results::record`, and `results::output` describes them.
#[test]
fn the_modules_of_the_api_tester_import_each_other_in_no_circle() {
    let source = root().join("crates/api/src");
    let mut layers = Layers::new();
    for folder in ["engine", "openapi", "recording", "results", "script"] {
        for module in top_level_modules(&source.join(folder)) {
            let path = source.join(folder).join(&module);
            let mut files = code_below(&path.with_extension("rs"));
            let first_word = |rest: &str| format!("{folder}::{}", words(rest).next().unwrap_or_default());
            let mut used =
                BTreeSet::from_iter(files.values().flat_map(|it| it.split("super::").skip(1)).map(first_word));
            files.extend(code_below(&path));
            for rest in files.values().flat_map(|code| code.split("crate::").skip(1)) {
                // The stores are a library below all five folders.
                if rest.starts_with("stores::") {
                    continue;
                }
                let names = Vec::from_iter(rest.splitn(3, "::").take(2).filter_map(|name| words(name).next()));
                let file = source.join(names.join("/")).with_extension("rs");
                assert!(names.len() == 2 && file.exists(), "{path:?}: import `crate::{rest:.40}` from its module");
                assert!(folder != "engine" || names[0] == folder, "{path:?}: the engine must use no other folder");
                used.insert(names.join("::"));
            }
            let name = format!("{folder}::{module}");
            used.remove(&name);
            layers.insert(name, used);
        }
    }
    assert_acyclic(layers);
    for (path, code) in code_below(&source.join("stores")) {
        let uses_only_stores = code.split("crate::").skip(1).all(|rest| rest.starts_with("stores::"));
        assert!(uses_only_stores, "{path:?}: the stores must use no other folder");
    }
}

/// `world` imports every part, so no part can know `World`.
#[test]
fn the_modules_of_the_tracer_import_each_other_in_no_circle() {
    assert_no_circle(TRACER, &["probe", "unsupported"]);
}

#[test]
fn one_module_of_the_tracer_knows_the_processor() {
    let specific = [
        "x86_64",
        "X86_64",
        "EM_X86_64",
        "user_regs_struct",
        "global_asm",
        "rax",
        "rdi",
        "rip",
        "cpuid",
        "aarch64",
        "AArch64",
        "pstate",
    ];
    let source = root().join(TRACER);
    let mut files = code_below(&source);
    files.retain(|_, code| words(code).any(|word| specific.contains(&word)));
    assert!(!files.is_empty(), "no source file was read");
    for path in files.keys() {
        assert!(path.starts_with(source.join("arch")), "{path:?}: move what depends on the processor to `arch`");
    }
}

/// A thread that `std` starts would print `n1` for a node that its system calls otherwise.
#[test]
fn threads_inherit_the_names_of_nodes() {
    // `base` wraps `std`. The others know no nodes, or serve only tests and benchmarks.
    let exempt = ["base", "load/src/remote", "load/src/remote.rs", "testkit", "bench", "fuzz"];
    let exempt = exempt.map(|name| root().join("crates").join(name));
    let entries = |folder: &Path| {
        let paths = std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
        Vec::from_iter(paths.filter(|path| !exempt.contains(path)))
    };
    let crates = [entries(&root().join("crates")), entries(&root().join(PROTOCOLS))].concat();
    let mut paths = Vec::from_iter(crates.iter().map(|path| path.join("src")));
    let mut inheriting = 0;
    while let Some(path) = paths.pop() {
        paths.extend(entries(&path).into_iter().filter(|path| path.file_stem().is_some_and(|name| name != "tests")));
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        for line in code.lines().filter(|line| !line.trim().starts_with("//")) {
            for start in ["thread::spawn", "thread::scope", "thread::Builder"].iter().filter(|it| line.contains(*it)) {
                assert!(line.contains(&format!("base::{start}")), "{path:?}: write `base::{start}` in `{line}`");
                inheriting += 1;
            }
        }
    }
    assert!(inheriting > 0, "no source file was read");
}
