//! Finds the tests that no command runs.
//!
//! The compiler is silent about a test in a crate with `test = false`, in a file that no module names, or
//! behind a `cfg` that never holds. So the sources are compared with the lists of the test programs.

use std::collections::BTreeSet;
use std::path::Path;

use super::tiers::{Test, Tier};
use crate::{accept, all_errors, output, read, root};

pub(super) fn check(tests: &[Test]) -> Result<(), String> {
    let mut errors = Vec::from_iter(tests.iter().filter_map(without_command));
    errors.extend(unguarded_subjects(tests));
    let files =
        output("git", &["grep", "--untracked", "--files-with-matches", r"^ *#\[test\]", "--", "*.rs"], &root())?;
    for file in files.lines().filter(|file| !is_for_another_processor(file)) {
        let path = root().join(file);
        let package = package_folder(&path);
        // `accept outside` runs the tests of the other workspaces.
        if read(&package.join("Cargo.toml"))?.lines().any(|line| line == "[workspace]") {
            continue;
        }
        for function in test_functions(&read(&path)?) {
            if !tests.iter().any(|test| is_from(test, &path, package, function)) {
                errors.push(format!("{file}: no test program has `{function}`; is it `test = false`?"));
            }
        }
    }
    all_errors(errors.into_iter().map(Err))
}

fn without_command(test: &Test) -> Option<String> {
    let Test { program, name, .. } = test;
    match &test.tier {
        Tier::None => {
            Some(format!("{program} {name}: end its `ignore` with `: cargo xtask test` or `: cargo xtask accept NAME`"))
        }
        Tier::Acceptance(run) if !accept::exists(run) => Some(format!("{program} {name}: there is no `accept {run}`")),
        _ => None,
    }
}

/// A module of tests is about one subject. If it has long tests, one of its others must run for every commit.
fn unguarded_subjects(tests: &[Test]) -> Vec<String> {
    let subject = |test: &Test| (test.program.clone(), test.name.rsplit_once("::").unwrap_or_default().0.to_string());
    let always_runs = |test: &&Test| matches!(test.tier, Tier::First | Tier::Slow | Tier::Exclusive | Tier::Idle);
    let guarded = BTreeSet::from_iter(tests.iter().filter(always_runs).map(subject));
    let long = BTreeSet::from_iter(tests.iter().filter(|test| test.tier == Tier::Long).map(subject));
    let error =
        |(program, module): &(String, String)| format!("{program} {module}: all its tests are `long`; make one `slow`");
    long.difference(&guarded).map(error).collect()
}

/// `accept arm64` runs the tests of ARM64 on other machines.
fn is_for_another_processor(file: &str) -> bool {
    ["x86_64", "aarch64"].into_iter().any(|name| name != std::env::consts::ARCH && file.contains(name))
}

fn package_folder(file: &Path) -> &Path {
    file.ancestors().find(|folder| folder.join("Cargo.toml").is_file()).unwrap_or(file)
}

/// Whether a test is this function. Another package may include its file as a module of the same name.
fn is_from(test: &Test, file: &Path, package: &Path, function: &str) -> bool {
    let mut names = test.name.rsplit("::");
    let is_module = |name: &str| file.file_stem().is_some_and(|stem| stem == name);
    names.next() == Some(function) && (test.folder == package || names.any(is_module))
}

/// The functions with `#[test]`, without those that a macro names or that are for one processor.
fn test_functions(source: &str) -> Vec<&str> {
    let mut functions = Vec::new();
    let mut attributes = Vec::new();
    for line in source.lines().map(str::trim) {
        if line.starts_with("#[") {
            attributes.push(line);
        } else if !line.starts_with("//") {
            let is_test = attributes.contains(&"#[test]") && !attributes.iter().any(|it| it.contains("target_arch"));
            let name = line.strip_prefix("fn ").and_then(|rest| Some(rest.split_once('(')?.0));
            functions.extend(name.filter(|name| is_test && !name.starts_with('$')));
            attributes.clear();
        }
    }
    functions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subject_with_long_tests_needs_one_that_always_runs() {
        let test =
            |(name, tier): (&str, Tier)| Test { program: "cli".into(), folder: "".into(), name: name.into(), tier };
        let tests = [("a::one", Tier::Long), ("a::two", Tier::Slow), ("b::one", Tier::Long), ("b::two", Tier::None)];
        assert_eq!(unguarded_subjects(&tests.map(test)), ["cli b: all its tests are `long`; make one `slow`"]);
    }

    #[test]
    fn the_tests_of_a_source_file_are_found() {
        let source = "#[test]\nfn a() {}\nfn helper() {}\n  #[test]\n  // Why.\n  #[ignore]\n  fn b() {}\n\
            #[test]\nfn $name() {}\n#[cfg(target_arch = \"aarch64\")]\n#[test]\nfn c() {}";
        assert_eq!(test_functions(source), ["a", "b"]);
    }

    #[test]
    fn a_test_of_the_same_name_in_another_package_does_not_count() {
        let test = Test { program: "p".into(), folder: "/p".into(), name: "ports::tests::a".into(), tier: Tier::First };
        let finds = |file, package, function| is_from(&test, Path::new(file), Path::new(package), function);
        assert!(finds("/p/src/ports/tests.rs", "/p", "a") && finds("/q/src/ports.rs", "/q", "a"));
        assert!(!finds("/q/src/hosts.rs", "/q", "a") && !finds("/p/src/ports.rs", "/p", "b"));
    }

    #[test]
    fn an_ignored_test_needs_a_command_that_exists() {
        let test = |tier| Test { program: "p".into(), folder: root(), name: "a".into(), tier };
        assert_eq!(without_command(&test(Tier::Acceptance("truth".into()))), None);
        assert!(without_command(&test(Tier::Acceptance("trut".into()))).is_some());
        assert!(without_command(&test(Tier::None)).is_some());
    }
}
