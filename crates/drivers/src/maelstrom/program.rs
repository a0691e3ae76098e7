//! Finds the program of a Maelstrom node, builds its command line, and diagnoses why it cannot
//! start.

use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use sut::{MissingDependency, find_program};

/// A name without a folder is looked up in the current folder, as in Maelstrom, and then in `PATH`.
fn find(bin: &Path) -> Option<PathBuf> {
    let found = if bin.is_file() { bin.to_path_buf() } else { find_program(&bin.to_string_lossy())? };
    // Nodes start in folders of their own.
    Some(found.canonicalize().unwrap_or(found))
}

/// The first 256 bytes of a file, which the kernel reads to decide how to execute it.
fn header(program: &Path) -> Option<Vec<u8>> {
    let mut header = Vec::new();
    std::fs::File::open(program).ok()?.take(256).read_to_end(&mut header).ok()?;
    Some(header)
}

/// The program to execute and its arguments. Java, and so Maelstrom, runs a script without `#!`
/// with `sh`.
pub(super) fn command(bin: &Path, args: &[String]) -> (PathBuf, Vec<String>) {
    let program = find(bin).unwrap_or_else(|| bin.to_path_buf());
    if header(&program).is_none_or(|header| header.starts_with(b"#!") || header.contains(&0)) {
        return (program, args.to_vec());
    }
    ("/bin/sh".into(), [&[program.to_string_lossy().into_owned()], args].concat())
}

/// Why the program cannot start, if that can be seen beforehand.
pub(super) fn missing(bin: &Path) -> Option<MissingDependency> {
    let shown = bin.display();
    let missing = |what: String, hint: &str| Some(MissingDependency { what, hint: hint.into() });
    let Some(program) = find(bin).filter(|program| program.is_file()) else {
        let hint = "build it, or name another; a path counts from the folder where assize is started";
        return missing(format!("the program `{shown}`"), hint);
    };
    let header = header(&program).unwrap_or_default();
    let line = header.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let script = line.strip_prefix(b"#!").map(String::from_utf8_lossy);
    if let Some(interpreter) = script.as_ref().and_then(|line| line.split_whitespace().next())
        && !Path::new(interpreter).exists()
    {
        let hint = "install it there, or change the first line of the script";
        return missing(format!("`{interpreter}`, which is to run `{shown}`,"), hint);
    }
    if script.is_some_and(|line| line.ends_with('\r')) || line.starts_with(b"\xef\xbb\xbf#!") {
        let hint = "save the script with Unix line ends (LF) and without a byte order mark";
        return missing(format!("a `#!` line that Linux can read in `{shown}`"), hint);
    }
    if program.metadata().is_ok_and(|metadata| metadata.permissions().mode() & 0o111 == 0) {
        return missing(format!("permission to execute `{shown}`"), &format!("run `chmod +x {shown}`"));
    }
    None
}
