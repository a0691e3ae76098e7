//! Builds for this machine or for another processor, and asks cargo where the programs are.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use serde_json::Value;

use crate::{HOST, command, output, root, text};

/// Linux with glibc on one kind of processor.
#[derive(Clone, Copy)]
pub struct Target {
    /// As rustc calls it.
    pub triple: &'static str,
    /// As `uname -m` calls it.
    pub architecture: &'static str,
    /// As Debian and Docker call it.
    pub debian_architecture: &'static str,
}

impl Target {
    pub const X86_64: Target =
        Target { triple: "x86_64-unknown-linux-gnu", architecture: "x86_64", debian_architecture: "amd64" };
    pub const ARM64: Target =
        Target { triple: "aarch64-unknown-linux-gnu", architecture: "aarch64", debian_architecture: "arm64" };

    pub fn from_triple(triple: &str) -> Result<Target, String> {
        let all = [Target::X86_64, Target::ARM64];
        let unknown = || format!("the target `{triple}` is neither `{}` nor `{}`", all[0].triple, all[1].triple);
        all.into_iter().find(|target| target.triple == triple).ok_or_else(unknown)
    }

    pub fn is_host(self) -> bool {
        self.triple == HOST
    }

    /// The name of a program of its toolchain, such as `gcc` or `strip`.
    pub fn tool(self, name: &str) -> String {
        if self.is_host() { name.into() } else { format!("{}-linux-gnu-{name}", self.architecture) }
    }

    /// The program that runs its binaries on other processors.
    pub fn emulator(self) -> String {
        format!("qemu-{}", self.architecture)
    }

    /// Fails before a long build if it is not the host, and one of these programs is missing.
    pub fn require_cross_tools(self, tools: &[String]) -> Result<(), String> {
        match tools.iter().find(|tool| !testkit::on_path(tool)) {
            Some(missing) if !self.is_host() => Err(format!(
                "`{missing}` is missing; `apt install crossbuild-essential-{} qemu-user`, and `rustup target add {}`",
                self.debian_architecture, self.triple
            )),
            _ => Ok(()),
        }
    }

    /// The variables with which cargo builds for it. A linker that the user has chosen stays.
    pub fn cargo_environment(self) -> Vec<(String, String)> {
        if self.is_host() {
            return Vec::new();
        }
        let variable = format!("CARGO_TARGET_{}_LINKER", self.triple.to_uppercase().replace('-', "_"));
        let linker = std::env::var(&variable).unwrap_or_else(|_| self.tool("gcc"));
        vec![("CARGO_BUILD_TARGET".into(), self.triple.into()), (variable, linker)]
    }

    /// Runs cargo with arguments like `build` or `test --no-run`, and returns the executables that it reports.
    pub fn build(self, arguments: &[&str]) -> Result<Vec<PathBuf>, String> {
        let line = format!("cargo {}", arguments.join(" "));
        eprintln!("\n== {line}, for {}", self.triple);
        let mut cargo = command("cargo");
        cargo.args(arguments).arg("--message-format=json-render-diagnostics");
        cargo.envs(self.cargo_environment()).stderr(Stdio::inherit());
        let result = cargo.output().map_err(|error| format!("`{line}` does not start: {error}"))?;
        if !result.status.success() {
            return Err(format!("`{line}` ended with {}", result.status));
        }
        let messages = String::from_utf8_lossy(&result.stdout);
        let messages = messages.lines().filter_map(|message| serde_json::from_str::<Value>(message).ok());
        Ok(messages.filter_map(|message| message["executable"].as_str().map(PathBuf::from)).collect())
    }

    /// Builds the release binary, and returns its path.
    pub fn build_assize(self) -> Result<PathBuf, String> {
        let mut built = self.build(&["build", "--release", "--locked", "--package", "assize"])?;
        built.pop().ok_or_else(|| "cargo has reported no binary".into())
    }

    /// Runs one of its binaries, emulated if necessary, and returns the standard output.
    pub fn output(self, binary: &Path, arguments: &[&str]) -> Result<String, String> {
        let binary = text(binary);
        if self.is_host() {
            return output(&binary, arguments, &root());
        }
        let libraries = format!("/usr/{}-linux-gnu", self.architecture);
        output(&self.emulator(), &[&["-L", &libraries, &binary], arguments].concat(), &root())
    }
}
