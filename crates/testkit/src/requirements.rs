//! Skips tests that need a missing program or root, and makes every skip visible.

use std::io::Write as _;
use std::process::Command;
use std::sync::LazyLock;

/// Whether a test can run here: `programs` on the path and, if `root`, the privilege.
///
/// If it cannot, the test's name and what is missing are written to standard error and to the file
/// that `ASSIZE_SKIPPED` names, so that no skip goes unseen; where nothing may be skipped
/// (`ASSIZE_SKIP_NOTHING`, as in CI) it panics.
pub fn available(test: &str, programs: &[&str], root: bool) -> bool {
    let mut missing: Vec<String> = programs.iter().filter(|p| !on_path(p)).map(|p| format!("program `{p}`")).collect();
    if root && !is_root() {
        missing.push("root".into());
    }
    report_missing(test, &missing)
}

/// As [`available`], for a test that needs a Docker engine and Compose.
pub fn docker_available(test: &str) -> bool {
    let works =
        |arguments: &[&str]| Command::new("docker").args(arguments).output().is_ok_and(|it| it.status.success());
    let has_compose = on_path("docker-compose") || works(&["compose", "version"]);
    let missing = [(works(&["version"]), "a Docker engine"), (has_compose, "Compose")];
    report_missing(test, &Vec::from_iter(missing.iter().filter(|(has, _)| !has).map(|(_, what)| what.to_string())))
}

/// As [`available`], for a test that needs at least this major and minor version of Linux.
pub fn kernel_available(test: &str, [major, minor]: [u32; 2]) -> bool {
    let release = rustix::system::uname().release().to_string_lossy().into_owned();
    let numbers = release.split(['.', '-']).map_while(|number| number.parse::<u32>().ok());
    numbers.ge([major, minor]) || report_missing(test, &[format!("Linux {major}.{minor}")])
}

/// As [`available`], for a test that runs programs in virtual time.
pub fn virtual_time_available(test: &str) -> bool {
    static HAS_NAMESPACES: LazyLock<bool> = LazyLock::new(|| {
        let arguments = ["--map-root-user", "--net", "--pid", "--fork", "--mount-proc", "true"];
        Command::new("unshare").args(arguments).output().is_ok_and(|output| output.status.success())
    });
    let missing = "user namespaces (`assize run PLAN --set testbed=virtual` says how to allow them)";
    *HAS_NAMESPACES || report_missing(test, &[missing.into()])
}

/// Records a skip if anything is missing. Returns whether the test can run.
pub fn report_missing(test: &str, missing: &[String]) -> bool {
    if missing.is_empty() {
        return true;
    }
    let line = format!("{test}: needs {}", missing.join(", "));
    let strict = std::env::var_os("ASSIZE_SKIP_NOTHING").is_some_and(|value| !value.is_empty());
    assert!(!strict, "{line}");
    // The harness would swallow what `eprintln!` writes for a test that passes.
    let _ = writeln!(std::io::stderr(), "SKIPPED {line}");
    if let Some(path) = std::env::var_os("ASSIZE_SKIPPED") {
        let file = std::fs::OpenOptions::new().create(true).append(true).open(path);
        let _ = file.and_then(|mut file| file.write_all(format!("  {line}\n").as_bytes()));
    }
    false
}

/// Returns from the calling test unless the programs, and with `root` that privilege, are
/// [`available`]. `require!(virtual time)` asks [`virtual_time_available`].
#[macro_export]
macro_rules! require {
    (virtual time) => {
        if !$crate::virtual_time_available(std::thread::current().name().unwrap_or("a test")) {
            return;
        }
    };
    ($programs:expr) => {
        $crate::require!($programs, root = false)
    };
    ($programs:expr, root = $root:expr) => {
        // The type of a closure is named `module::test::{{closure}}`.
        if !$crate::available(
            std::any::type_name_of_val(&|| ()).rsplit("::").nth(1).unwrap_or("a test"),
            $programs,
            $root,
        ) {
            return;
        }
    };
}

/// Whether a program is on the `PATH` or in an `sbin` folder, or an absolute path exists.
pub fn on_path(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).chain(["/usr/sbin".into(), "/sbin".into()]).any(|folder| folder.join(program).exists())
}

/// Whether this process is root, by the owner of its own /proc entry.
pub(crate) fn is_root() -> bool {
    std::fs::read_to_string("/proc/self/status")
        .is_ok_and(|status| status.lines().any(|line| line.starts_with("Uid:\t0\t")))
}

/// The factor on the number of seeds of a simulation test: `SEEDS`, or 1.
pub fn seed_factor() -> u64 {
    std::env::var("SEEDS").ok().and_then(|text| text.parse().ok()).unwrap_or(1)
}
