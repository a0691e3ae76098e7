//! Lints Python and tests the pytest plugin, with tools in a virtual environment under `target`.

use std::path::{Path, PathBuf};

use crate::{all_errors, command, lines, output, root, skips, step, text};

/// Pinned, so that a new release cannot fail an unchanged checkout. Flask is there for its types.
const TOOLS: [&str; 5] = ["ruff==0.14.0", "mypy==1.18.2", "flask==3.1.2", "pytest==8.4.2", "toxiproxy-python==0.1.1"];
const ENVIRONMENT: &str = "target/python-tools";
const PLUGIN_TESTS: &str = "python/tests/test_plugin.py";
/// The exit code of pytest if it has run all tests, and some have failed.
const TESTS_FAILED: i32 = 1;
const NOT_INSTALLED: &str = "`cargo xtask test --install` installs the Python tools";

pub fn install() -> Result<(), String> {
    let pip = [&["install", "--quiet", "--disable-pip-version-check"], &TOOLS[..]].concat();
    step("python3", &["-m", "venv", ENVIRONMENT], &[])
        .and_then(|()| step(&text(&tool("pip")), &pip, &[]))
        .or_else(|why| skips::add("installing the Python tools", &why))
}

/// Runs ruff on every file that `ruff.toml` does not exempt, and mypy on those that are not tests.
pub fn lint() -> Result<(), String> {
    if !tool("ruff").exists() {
        return skips::add("ruff and mypy", NOT_INSTALLED);
    }
    let ruff = text(&tool("ruff"));
    let mut results = vec![step(&ruff, &["check", "--no-cache"], &[])];
    let files = output(&ruff, &["check", "--show-files"], &root())?;
    let prefix = format!("{}/", root().display());
    let files = files.lines().map(|file| file.trim_start_matches(&prefix));
    let sources = files.filter(|file| file.ends_with(".py") && !file.contains("/tests/"));
    for batch in batches(sources) {
        results.push(step(&text(&tool("mypy")), &[&["--strict", "--cache-dir=target/mypy"], &batch[..]].concat(), &[]));
    }
    all_errors(results)
}

/// Groups files so that no group has a name twice, which mypy refuses.
fn batches<'a>(files: impl Iterator<Item = &'a str>) -> Vec<Vec<&'a str>> {
    let mut batches: Vec<Vec<&str>> = Vec::new();
    for file in files {
        let has_same_name = |other: &&str| Path::new(other).file_name() == Path::new(file).file_name();
        match batches.iter_mut().find(|batch| !batch.iter().any(has_same_name)) {
            Some(batch) => batch.push(file),
            None => batches.push(vec![file]),
        }
    }
    batches
}

/// Tests the plugin with the binary of the tests. `accept pytest` does so with the wheel, which
/// takes a release build. Runs these tests, or all without any, and returns those that fail.
pub fn test_plugin(tests: &[String], environment: &[(&str, String)]) -> Result<Vec<String>, String> {
    const NAME: &str = "the tests of the pytest plugin";
    if !tool("pytest").exists() {
        return skips::add(NAME, NOT_INSTALLED).map(|()| Vec::new());
    }
    let has_programs = ["nft", "gunicorn", "pg_createcluster", "redis-server"].into_iter().all(testkit::on_path);
    let docker = command("docker").arg("version").envs(environment.iter().cloned()).output();
    if !has_programs || !docker.is_ok_and(|output| output.status.success()) {
        let why = "they need Docker, and the packages of `cargo xtask test --install`";
        return skips::add(NAME, why).map(|()| Vec::new());
    }
    install_plugin()?;
    eprintln!("\n== pytest {PLUGIN_TESTS}");
    let mut pytest = command(&text(&tool("pytest")));
    pytest.envs(environment.iter().cloned());
    pytest.args(tests).args(tests.is_empty().then_some(PLUGIN_TESTS));
    // That client's build takes minutes, and it does not use the plugin.
    pytest.args(["-k", "not crates_io"]);
    pytest.args(["-p", "no:cacheprovider", "--durations=5", "--verbose", "--color=no"]);
    let mut failed = Vec::new();
    let status = lines::follow(pytest, |line| failed.extend(failed_test(line).map(String::from)))?;
    let is_explained = status.code() == Some(TESTS_FAILED) && !failed.is_empty();
    if status.success() || is_explained { Ok(failed) } else { Err(format!("pytest ended with {status}")) }
}

/// The test in a line like `FILE::TEST[PARAMETERS] FAILED [ 50%]`.
fn failed_test(line: &str) -> Option<&str> {
    let (test, _) = line.rsplit_once(" FAILED").or_else(|| line.rsplit_once(" ERROR"))?;
    test.starts_with(PLUGIN_TESTS).then_some(test)
}

/// Puts the binary, the plugin and its entry point into the environment, as the wheel would.
fn install_plugin() -> Result<(), String> {
    let xtask = std::env::current_exe().map_err(|error| error.to_string())?;
    output("ln", &["-sf", &text(&xtask.with_file_name("assize")), &text(&tool("assize"))], &root())?;
    let script = "import sysconfig; print(sysconfig.get_path('purelib'), end='')";
    let packages = PathBuf::from(output(&text(&tool("python")), &["-c", script], &root())?);
    output("cp", &["python/pytest_assize.py", &text(&packages)], &root())?;
    let metadata = packages.join("assize-0.dist-info");
    crate::write(&metadata.join("METADATA"), "Metadata-Version: 2.1\nName: assize\nVersion: 0\n")?;
    crate::write(&metadata.join("entry_points.txt"), "[pytest11]\npytest_assize = pytest_assize\n")
}

fn tool(name: &str) -> PathBuf {
    root().join(ENVIRONMENT).join("bin").join(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_and_errors_of_the_plugins_own_tests_are_found() {
        let test = format!("{PLUGIN_TESTS}::test_hint[no such file]");
        assert_eq!(failed_test(&format!("{test} FAILED   [ 50%]")), Some(test.as_str()));
        assert_eq!(failed_test(&format!("{test} ERROR [100%]")), Some(test.as_str()));
        assert_eq!(failed_test(&format!("{test} PASSED [100%]")), None);
        assert_eq!(failed_test("test_checkout.py::test_of_a_nested_pytest FAILED [100%]"), None);
    }
}
