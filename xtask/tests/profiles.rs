//! Checks the profiles of the workspace against the code.

use std::path::Path;
use std::process::Command;

#[test]
fn crates_with_unsafe_code_or_debug_assertions_are_tested_with_them() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask is inside the workspace");
    let manifest = std::fs::read_to_string(root.join("Cargo.toml")).unwrap();
    let overrides = manifest.split("\n[profile.test.package]\n").nth(1).unwrap().split("\n[").next().unwrap();
    let mut grep = Command::new("grep");
    grep.args(["-rlE", "--include=*.rs", r"unsafe \{|debug_assert"]).current_dir(root);
    let files = grep.args(["backends", "checkers", "core", "crates", "drivers", "protocols", "systems", "tools"]);
    let files = String::from_utf8(files.output().expect("grep runs").stdout).unwrap();
    assert!(!files.is_empty(), "no source file was read");
    for file in files.lines() {
        let package = root.join(file).ancestors().find_map(|it| std::fs::read_to_string(it.join("Cargo.toml")).ok());
        let package = package.expect("a manifest");
        let name = package.lines().find_map(|line| line.strip_prefix("name = ")).unwrap().trim_matches('"');
        let own = overrides.lines().find(|line| line.starts_with(&format!("{name} = ")));
        let has_them = own.is_some_and(|line| line.contains("debug-assertions = true"));
        assert!(has_them, "{file}: give `{name}` debug assertions in `[profile.test.package]`");
    }
}
