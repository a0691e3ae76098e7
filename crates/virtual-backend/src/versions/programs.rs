//! The programs of this machine that a run has used: executables, shared libraries and scripts.
//!
//! Other files are left out, because the hash of a short secret would give it away. A run only lists
//! the files. Hashing takes longer, and most runs of a search never need it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::hash::Hasher as _;
use std::io::{self, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use base::Fingerprint;
use runner::folder::Folder;
use tracer::{HostFileUse, World};

use super::PROGRAM_PREFIX;

const FILE: &str = "programs.json";
const CODE_EXTENSIONS: [&str; 16] =
    ["beam", "cjs", "class", "dll", "exs", "jar", "js", "lua", "mjs", "php", "pl", "py", "rb", "sh", "ts", "wasm"];
/// These have hundreds of scripts, which a run loads as it needs them.
const PACKAGE_FOLDERS: [&str; 3] = ["node_modules", "site-packages", "vendor"];
/// The same, outside the project.
const SYSTEM_FOLDERS: [&str; 3] = ["lib", "lib64", "share"];
const CHUNK_BYTES: u64 = 1 << 20;

/// In the order in which they are worth saving.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum ProgramKind {
    Executable,
    Script,
    SharedLibrary,
}

/// Lists the programs in the run folder. Their names are the same in every checkout.
pub(crate) fn record(world: &World, run: &Folder) -> io::Result<()> {
    let project = std::env::current_dir().unwrap_or_default();
    let assize = std::env::current_exe().unwrap_or_default();
    let mut programs = BTreeMap::<_, Vec<&Path>>::new();
    for (path, file_use) in world.host_files() {
        let in_project = path.strip_prefix(&project).ok();
        if *path != assize
            && path.to_str().is_some()
            && let Some(kind) = classify(path, in_project, *file_use)
            && let Some(name) = in_project.or(path.file_name().map(Path::new))
        {
            programs.entry((kind, name)).or_default().push(path);
        }
    }
    run.write_json(FILE, &Vec::from_iter(programs.into_iter().map(|((_, name), paths)| (name, paths))))
}

fn classify(path: &Path, in_project: Option<&Path>, file_use: HostFileUse) -> Option<ProgramKind> {
    let name = path.file_name()?.to_str()?;
    let is_below =
        |folders: [&str; 3]| in_project.unwrap_or(path).iter().any(|part| folders.iter().any(|it| part == *it));
    let is_script = name.rsplit_once('.').is_some_and(|(_, extension)| CODE_EXTENSIONS.contains(&extension));
    let is_installed = is_below(PACKAGE_FOLDERS) || (in_project.is_none() && is_below(SYSTEM_FOLDERS));
    let kind = match file_use {
        HostFileUse::Written => return None,
        _ if is_script && is_installed => return None,
        // Python only looks at the status of a script that it has compiled before.
        _ if is_script => ProgramKind::Script,
        HostFileUse::Content if is_shared_library(name) => ProgramKind::SharedLibrary,
        HostFileUse::Content if is_executable(path) => ProgramKind::Executable,
        _ => return None,
    };
    path.is_file().then_some(kind)
}

fn is_shared_library(name: &str) -> bool {
    name.trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.').ends_with(".so")
}

/// On some mounts every file has the mode of an executable.
fn is_executable(path: &Path) -> bool {
    let mut start = [0; 4];
    path.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
        && File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok()
        && (start.starts_with(b"#!") || start == *b"\x7fELF")
}

/// The name and the present hash of each program of a run.
pub(super) fn hashes(run: &Folder) -> impl Iterator<Item = (String, String)> {
    let programs: Vec<(String, Vec<PathBuf>)> = run.read_json(FILE).unwrap_or_default();
    programs.into_iter().filter_map(|(name, paths)| {
        let hashes: BTreeSet<u64> = paths.iter().map(|path| hash(path).ok()).collect::<Option<_>>()?;
        Some((format!("{PROGRAM_PREFIX}{name}"), format!("{:016x}", Fingerprint::of(&hashes))))
    })
}

fn hash(path: &Path) -> io::Result<u64> {
    let file = File::open(path)?;
    let mut hash = Fingerprint::new();
    let mut chunk = Vec::new();
    while (&file).take(CHUNK_BYTES).read_to_end(&mut chunk)? > 0 {
        hash.write(&chunk);
        chunk.clear();
    }
    Ok(hash.finish())
}
