//! Installs Kafka's jars from Maven Central, in the layout of a release.

use std::path::PathBuf;

use crate::{error_at, root, step, text};

const COPY: &str = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies";

/// The tests look for it there too.
pub(crate) fn home() -> PathBuf {
    root().join("target/tools/kafka")
}

/// Does nothing if it is there.
pub(crate) fn install() -> Result<(), String> {
    let libs = home().join("libs");
    let partial = home().join("partial");
    if libs.exists() {
        return Ok(());
    }
    let pom = text(&root().join("suites/kafka/pom.xml"));
    step("mvn", &["--quiet", "--batch-mode", "-f", &pom, COPY, &format!("-DoutputDirectory={}", text(&partial))], &[])?;
    std::fs::rename(&partial, &libs).map_err(|error| error_at(&libs, &error))
}
