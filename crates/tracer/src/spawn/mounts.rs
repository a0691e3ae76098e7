//! Computes a program's mounts. It sees the machine's files, with the run folder at [`HOME`] and
//! with its own `/proc`, `/tmp` and `/dev/shm`.
//!
//! A project may itself lie in a folder that is covered in this way. What the program needs of that
//! folder is then bound into the replacement, so that all paths keep their meaning.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use super::host::{EMPTY_FOLDER, about};
use crate::data::{HOME, Program, ProjectView, WritableFiles};
use crate::project::{FIXED_PATH, ProjectPath};

/// Programs see this folder empty, because the limits and the usage in it are those of assize.
const CONTROL_GROUPS: &str = "/sys/fs/cgroup";
/// Each node has its own of these, with this name in its folder.
const TEMPORARY_FOLDERS: [(&str, &str); 2] = [("/tmp", ".tmp"), ("/dev/shm", ".shm")];

/// One step towards a program's view of the files.
pub(crate) enum Mount {
    /// Shows a file or folder, with the mounts below it, at a second path.
    Bind(PathBuf, PathBuf),
    /// Makes a folder the root.
    Root(PathBuf),
    Proc,
    /// A new `/sys` without the mounts below it, if the machine allows that.
    Sysfs,
    /// A new `/dev/pts`, if the machine allows that.
    Terminals,
    Tmpfs(PathBuf),
    /// Makes a tmpfs read-only. It needs no kernel as new as `ReadOnly` does.
    SealTmpfs(PathBuf),
    /// Keeps a file or folder, with the mounts below it, under a number.
    Open(PathBuf, usize),
    /// Shows what was kept under this number.
    Attach(usize, PathBuf),
    ReadOnly {
        target: PathBuf,
        with_submounts: bool,
    },
    /// These create a path unless it exists.
    Folder(PathBuf),
    File(PathBuf),
    /// The target, and the link.
    Link(PathBuf, PathBuf),
}

/// The mounts of a program on the node `host`, in order. Creates their mount points.
pub(crate) fn mounts(
    folder: &Path,
    host: &str,
    program: &Program,
    inherited: &BTreeMap<OsString, OsString>,
) -> io::Result<Vec<Mount>> {
    let about = about(folder);
    let home = Path::new(HOME);
    let mut mounts = Vec::new();
    if !home.is_dir() {
        // The tracer cannot create `HOME`, so the program gets a mirror of the root that includes
        // it.
        let root = about.join("root");
        std::fs::create_dir_all(root.join(HOME.trim_start_matches('/')))?;
        mounts.push(Mount::Bind(root.clone(), root.clone()));
        mounts.extend(mirror(entries(Path::new("/")).into_values().filter(|path| path != home), &root)?);
        mounts.push(Mount::Root(root));
    }
    mounts.push(Mount::Proc);
    if can_replace_terminals() {
        mounts.push(Mount::Terminals);
    }
    mounts.extend(["hosts", "passwd", "group"].map(|name| Mount::Bind(about.join(name), Path::new("/etc").join(name))));
    if Path::new(CONTROL_GROUPS).is_dir() {
        mounts.push(Mount::Bind(about.join(EMPTY_FOLDER), CONTROL_GROUPS.into()));
    }
    mounts.extend(home_mounts(folder)?);
    let words = words(program, inherited);
    for (shared, private) in TEMPORARY_FOLDERS {
        let private = Path::new("nodes").join(host).join(private);
        std::fs::create_dir_all(folder.join(&private))?;
        let Some(needed) = needed_below(Path::new(shared), program, &words) else { continue };
        for name in needed {
            std::fs::create_dir_all(folder.join(&private).join(&name))?;
            mounts.push(Mount::Bind(Path::new(shared).join(&name), home.join(&private).join(&name)));
        }
        mounts.push(Mount::Bind(home.join(private), shared.into()));
    }
    Ok(mounts)
}

/// Shows the project at its fixed path: once [`HOME`] is there, and before `/tmp` is covered.
pub(super) fn add_project(mounts: &mut Vec<Mount>, project: &ProjectPath) {
    let mut folders = Vec::from_iter(ProjectPath::fixed_folders().map(PathBuf::from));
    let top = folders.pop().expect("the fixed path is below `HOME`");
    let mut added = vec![Mount::Tmpfs(top.clone())];
    added.extend(folders.into_iter().rev().map(Mount::Folder));
    added.extend(project.links.iter().map(|(target, link)| Mount::Link(target.clone(), link.clone())));
    added.push(Mount::SealTmpfs(top));
    added.push(Mount::Bind(project.real.clone(), FIXED_PATH.into()));
    let is_home = |mount: &Mount| matches!(mount, Mount::Bind(_, target) if target == Path::new(HOME));
    let after_home = mounts.iter().position(is_home).map_or(0, |index| index + 1);
    mounts.splice(after_home..after_home, added);
}

/// Makes the machine read-only, except for these files. That comes before all other steps, so that every path to a
/// user's folder leads to the same files.
pub(super) fn add_view(mounts: &mut Vec<Mount>, run_folder: &Path, writable: &WritableFiles, view: ProjectView) {
    // A program that goes through the project's files would find all of them again in the run folder.
    let covers = writable.copies.iter().map(|it| Mount::Bind(about(run_folder).join(EMPTY_FOLDER), it.path.clone()));
    if view == ProjectView::Original {
        mounts.splice(..0, covers);
        return;
    }
    let mut first = Vec::new();
    let mut slots = 0..;
    let mut open = |first: &mut Vec<Mount>, source: &Path| {
        let slot = slots.next().expect("the numbers do not end");
        first.push(Mount::Open(source.into(), slot));
        slot
    };
    let mut shown = BTreeMap::from_iter(writable.copies.iter().map(|it| (&*it.original, open(&mut first, &it.path))));
    first.extend(covers);
    let allowed = Vec::from_iter(writable.allowed.iter().map(PathBuf::as_path).filter(|path| path.parent().is_some()));
    shown.extend(allowed.iter().chain([&run_folder]).map(|path| (*path, open(&mut first, path))));
    // The program's own `/tmp` hides those of the machine.
    for path in allowed.iter().filter(|path| TEMPORARY_FOLDERS.iter().any(|(folder, _)| path.starts_with(folder))) {
        mounts.extend(Vec::from_iter(path.ancestors().skip(1)).into_iter().rev().map(|it| Mount::Folder(it.into())));
        mounts.push(if path.is_dir() { Mount::Folder(path.into()) } else { Mount::File(path.into()) });
        mounts.push(Mount::Attach(open(&mut first, path), path.into()));
    }
    if !writable.allowed.iter().any(|path| path == Path::new("/")) {
        first.push(Mount::ReadOnly { target: "/".into(), with_submounts: true });
    }
    // An outer folder comes before an inner one, which it would hide.
    first.extend(shown.into_iter().map(|(path, slot)| Mount::Attach(slot, path.into())));
    mounts.splice(..0, first);
}

/// A `/dev/ptmx` that is a mount, as under LXC, would go on making terminals in the old `/dev/pts`.
fn can_replace_terminals() -> bool {
    let device = |path: &str| rustix::fs::lstat(path).map(|stat| stat.st_dev);
    device("/dev/ptmx") == device("/dev")
}

/// Shows the run folder at [`HOME`], beside whatever the machine has there.
fn home_mounts(folder: &Path) -> io::Result<Vec<Mount>> {
    let mut machine = entries(Path::new(HOME));
    if machine.is_empty() {
        return Ok(vec![Mount::Bind(folder.into(), HOME.into())]);
    }
    machine.remove(&OsString::from("nodes"));
    let merged = about(folder).join("home");
    let mut combined = entries(folder);
    combined.extend(machine);
    std::fs::create_dir_all(&merged)?;
    let mut mounts = mirror(combined.into_values(), &merged)?;
    mounts.push(Mount::Bind(merged, HOME.into()));
    Ok(mounts)
}

/// The paths in a folder by their names; none if it cannot be read.
fn entries(folder: &Path) -> BTreeMap<OsString, PathBuf> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    entries.map(|entry| (entry.file_name(), entry.path())).collect()
}

/// Shows files and folders under their names in another folder.
fn mirror(sources: impl Iterator<Item = PathBuf>, folder: &Path) -> io::Result<Vec<Mount>> {
    let mut mounts = Vec::new();
    for source in sources {
        let Some(name) = source.file_name() else { continue };
        let Ok(metadata) = source.symlink_metadata() else { continue };
        let target = folder.join(name);
        match target.symlink_metadata() {
            Ok(_) => {}
            Err(_) if metadata.is_symlink() => std::os::unix::fs::symlink(source.read_link()?, &target)?,
            Err(_) if metadata.is_dir() => std::fs::create_dir(&target)?,
            Err(_) => std::fs::write(&target, "")?,
        }
        if !metadata.is_symlink() {
            mounts.push(Mount::Bind(source, target));
        }
    }
    Ok(mounts)
}

/// The characters at which a path in a command or a variable may end.
const DELIMITERS: [char; 11] = [':', ';', ',', '\'', '"', '=', '(', ')', ' ', '\t', '\n'];

/// The texts that may contain paths which a program needs, also behind symbolic links.
fn words(program: &Program, inherited: &BTreeMap<OsString, OsString>) -> Vec<String> {
    let text = |path: &Path| path.to_string_lossy().into_owned();
    let arguments = program.args.iter().map(|argument| argument.replace('\\', ""));
    let variables = program.env.iter().map(|(_, value)| value.clone()).chain(std::env::var("PATH"));
    let mut words: Vec<String> =
        arguments.chain(variables).chain([text(&program.program), text(&program.dir)]).collect();
    let paths = words.iter().flat_map(|word| word.split(DELIMITERS)).collect::<BTreeSet<_>>();
    let resolved: Vec<PathBuf> =
        paths.into_iter().filter_map(|path| program.dir.join(path).canonicalize().ok()).collect();
    words.extend(resolved.iter().map(|path| text(path)));
    words.extend(inherited.values().map(|value| text(Path::new(value))));
    words
}

/// The direct subfolders of a shared folder that these words name. `None` if the program runs in
/// the folder itself or names a file in it, since it may then need that file's siblings.
fn needed_below(shared: &Path, program: &Program, words: &[String]) -> Option<BTreeSet<String>> {
    if program.dir == shared {
        return None;
    }
    let prefix = format!("{}/", shared.display());
    let mut needed = BTreeSet::new();
    for rest in words.iter().flat_map(|word| word.split(&prefix).skip(1)) {
        let rest = rest.split('/').next().unwrap_or_default();
        // A name may contain delimiters.
        let ends = rest.match_indices(DELIMITERS).map(|(at, _)| at).chain([rest.len()]);
        for name in ends.map(|end| &rest[..end]) {
            match shared.join(name).metadata() {
                Ok(metadata) if metadata.is_dir() && !name.is_empty() => _ = needed.insert(name.to_string()),
                Ok(_) => return None,
                // The program will create it.
                Err(_) => {}
            }
        }
    }
    Some(needed)
}
