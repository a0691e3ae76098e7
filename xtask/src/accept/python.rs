//! Builds the wheel, installs it into a new virtual environment outside the checkout, and runs the
//! tests of `python/tests` there.

use super::Acceptance;
use crate::{dist, output, root, step, text};

pub fn package(acceptance: &mut Acceptance) -> Result<(), String> {
    pytest(acceptance, "arrow", &[], &["test_package.py"])
}

pub fn plugin(acceptance: &mut Acceptance) -> Result<(), String> {
    let packages = ["toxiproxy-python==0.1.1", "pytest-recording", "pytest-socket", "pytest-timeout", "pytest-xdist"];
    pytest(acceptance, "pytest", &packages, &["test_plugin.py", "test_sessions.py", "test_languages.py"])
}

pub fn spark(acceptance: &mut Acceptance) -> Result<(), String> {
    pytest(acceptance, "spark", &[], &["test_spark.py", "test_scale.py"])
}

/// Runs the test files with the wheel, one of its extras, and further packages.
fn pytest(acceptance: &mut Acceptance, extra: &str, packages: &[&str], files: &[&str]) -> Result<(), String> {
    dist::run(&[])?;
    let wheel = output("find", &["target/dist", "-name", "*.whl"], &root())?;
    let environment = output("mktemp", &["-d"], &root())?.trim().to_string();
    let python = format!("{environment}/bin/python");
    let tests: Vec<String> = files.iter().map(|file| text(&root().join("python/tests").join(file))).collect();
    let mut arguments = vec!["-P", "-m", "pytest", "-s", "-p", "no:cacheprovider"];
    arguments.extend(tests.iter().map(String::as_str));
    let passed = step("python3", &["-m", "venv", &environment], &[])
        .and_then(|()| {
            let wheel = format!("{}[{extra}]", wheel.trim());
            step(&python, &[&["-m", "pip", "install", "-q", "pytest", wheel.as_str()][..], packages].concat(), &[])
        })
        .and_then(|()| step(&python, &arguments, &[]));
    let _ = std::fs::remove_dir_all(&environment);
    acceptance.misses.extend(passed.err());
    Ok(())
}
