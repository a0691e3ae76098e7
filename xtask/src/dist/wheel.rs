//! Builds the Python wheel with maturin: `python/`, its extension module, and the binary.

use std::fs;

use super::{Release, licenses};
use crate::{error_at, root, step, text, write};

const MATURIN: &str = "maturin>=1.17,<2";
const ENVIRONMENT: &str = "target/maturin";

/// Returns the name of the wheel.
pub(super) fn build(release: &Release) -> Result<String, String> {
    let tool = |name: &str| root().join(ENVIRONMENT).join("bin").join(name);
    if !tool("maturin").exists() {
        step("python3", &["-m", "venv", ENVIRONMENT], &[])?;
        step(&text(&tool("pip")), &["install", "--quiet", "--disable-pip-version-check", MATURIN], &[])?;
    }
    let inside = root().join("python/assize/bin");
    release.install(&release.binary, &inside.join("assize"))?;
    let licenses = root().join("python/assize/licenses");
    write(&licenses.join(licenses::FILE), &release.licenses)?;
    for own in ["LICENSE-APACHE", "LICENSE-MIT"] {
        release.install(&root().join(own), &licenses.join(own))?;
    }
    // maturin looks only at the extension module, but the binary may need a newer C library.
    let platform = format!("--compatibility=manylinux_{}", release.glibc.replace('.', "_"));
    let out = format!("--out={}", text(&release.folder));
    let arguments = ["--chdir=python", &text(&tool("maturin")), "build", "--release", "--locked", &platform, &out];
    let variables = release.target.cargo_environment();
    let mut environment = Vec::from_iter(variables.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    environment.push(("SOURCE_DATE_EPOCH", &release.time));
    let built = step("env", &arguments, &environment);
    let _ = fs::remove_dir_all(&licenses);
    let _ = fs::remove_dir_all(&inside);
    built?;
    let files = fs::read_dir(&release.folder).map_err(|error| error_at(&release.folder, &error))?;
    let mut names = files.flatten().map(|file| file.file_name().to_string_lossy().into_owned());
    let prefix = format!("assize-{}-", release.version);
    let wheel = names.find(|name| name.starts_with(&prefix) && name.ends_with(".whl"));
    wheel.ok_or_else(|| format!("maturin wrote no wheel of version {}; see python/native/Cargo.toml", release.version))
}
