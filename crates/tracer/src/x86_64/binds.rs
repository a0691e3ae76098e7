//! Computes a program's bind mounts: the host folders that it sees at another path, or has a
//! private copy of.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use crate::{HOME, Program};

/// The bind mounts as (source, target). The run's folder becomes [`HOME`], and `/tmp` and
/// `/dev/shm` are inside the node's own folder.
///
/// A program may itself be installed below `/tmp`. The folders there that its command or
/// environment names are therefore bound into its private `/tmp`.
pub fn binds(
    folder: &Path,
    host: &str,
    program: &Program,
    inherited: &BTreeMap<OsString, OsString>,
) -> io::Result<Vec<(PathBuf, PathBuf)>> {
    let home = Path::new(HOME).join("nodes").join(host);
    let make = |name: &str| std::fs::create_dir_all(folder.join("nodes").join(host).join(name));
    let mut binds = vec![(folder.to_path_buf(), PathBuf::from(HOME))];
    make(".tmp")?;
    let inherited: Vec<String> = inherited.values().map(|value| value.to_string_lossy().into_owned()).collect();
    if let Some(named) = named_below(program, &inherited, "/tmp") {
        for name in named {
            make(&format!(".tmp/{name}"))?;
            binds.push((Path::new("/tmp").join(&name), home.join(".tmp").join(&name)));
        }
        binds.push((home.join(".tmp"), "/tmp".into()));
    }
    make(".shm")?;
    binds.push((home.join(".shm"), "/dev/shm".into()));
    Ok(binds)
}

/// The direct subfolders of this folder that a command names. `None` if it names the folder itself
/// or a file in it, since it may then need that file's siblings.
fn named_below(program: &Program, inherited: &[String], folder: &str) -> Option<BTreeSet<String>> {
    let path = std::env::var("PATH").unwrap_or_default();
    let paths = [&program.program, &program.dir].map(|path| path.to_string_lossy().into_owned());
    if paths.iter().any(|path| path == folder) {
        return None;
    }
    let words = program.args.iter().chain(program.env.iter().map(|(_, value)| value)).chain(&paths).chain([&path]);
    let mut named = BTreeSet::new();
    for word in words.chain(inherited) {
        for (at, found) in word.match_indices(&format!("{folder}/")) {
            let rest = &word[at + found.len()..];
            let name = rest.split(|letter: char| "/:;,'\"=() \t\n".contains(letter)).next().unwrap_or_default();
            let known = Path::new(folder).join(name);
            match known.metadata() {
                Ok(about) if about.is_dir() && !name.is_empty() => _ = named.insert(name.to_string()),
                Ok(_) => return None,
                // What is not there yet, it will make for itself.
                Err(_) => {}
            }
        }
    }
    Some(named)
}
