//! Hides what differs between a fresh checkout and a used one: Python's compiled modules, and the
//! times and inode numbers of files, which servers pass on in `Last-Modified` and `ETag`.
//!
//! Installed packages stay as they are, because compiling them at each start would be slow. So do the
//! times that a build tool may compare: it must neither rebuild everything nor miss an edit.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use base::Fingerprint;
use rustix::io::Errno;

use crate::arch::nr;
use crate::data::PrivateCopy;
use crate::disk::Storage;
use crate::kernel::{CWD, ThreadPath};
use crate::project::FIXED_PATH;
use crate::syscall::Syscall;

const PYTHON_CACHE: &str = "__pycache__";

/// The files that are served or run as they are.
const PINNED_EXTENSIONS: [&str; 16] =
    ["css", "csv", "gif", "htm", "html", "ico", "jpeg", "jpg", "js", "json", "pdf", "png", "py", "sh", "svg", "txt"];
/// The ends of the names by which a folder is recognised.
const INSTALLATION_MARKS: [&str; 3] = [".dist-info", "pyvenv.cfg", "conda-meta"];
const BUILD_FILES: [&str; 12] = [
    "Makefile",
    "makefile",
    "Rakefile",
    "CMakeLists.txt",
    "meson.build",
    "Cargo.toml",
    "pom.xml",
    ".gradle",
    ".gradle.kts",
    ".csproj",
    "mix.exs",
    "tsconfig.json",
];

/// A folder has at least the kind of its parent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum FolderKind {
    Plain,
    Built,
    Installed,
}

pub(crate) struct ProjectFiles {
    root: PathBuf,
    /// Where the tracer finds the files that nodes see: in a private copy, or else in the root.
    root_of_nodes: PathBuf,
    /// Since the epoch.
    modified: Duration,
    /// By their paths below the root.
    folders: BTreeMap<PathBuf, FolderKind>,
}

impl ProjectFiles {
    pub fn new(root: &Path, modified: SystemTime) -> ProjectFiles {
        let modified = modified.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        ProjectFiles { root: root.into(), root_of_nodes: root.into(), modified, folders: BTreeMap::new() }
    }

    /// The copy of the project comes before that of a folder around it.
    pub fn use_copies(&mut self, copies: &[PrivateCopy]) {
        let in_copy = |copy: &PrivateCopy| Some(copy.path.join(self.root.strip_prefix(&copy.original).ok()?));
        self.root_of_nodes = copies.iter().find_map(in_copy).unwrap_or_else(|| self.root.clone());
    }

    /// The time that programs see for the file at this real path, if it is pinned.
    pub fn pinned_time(&mut self, real: &Path) -> Option<i128> {
        let file = real.strip_prefix(&self.root).ok()?;
        self.is_pinned(file).then(|| self.modified.as_nanos().cast_signed())
    }

    /// Pins the file that a call looks up, or fails the call if that is a compiled module.
    pub fn before_call(&mut self, call: &Syscall, storage: &mut Storage) -> Result<(), Errno> {
        let Some(path) = looked_up_path(call) else { return Ok(()) };
        let Ok(file) = path.strip_prefix(FIXED_PATH) else { return Ok(()) };
        let (Some(folder), Some(extension)) = (file.parent(), file.extension()) else { return Ok(()) };
        if extension == "pyc" && folder.ends_with(PYTHON_CACHE) && self.kind(folder) != FolderKind::Installed {
            return Err(Errno::NOENT);
        }
        if !self.is_pinned(file) {
            return Ok(());
        }
        // Test commands see the user's own files.
        let of_tests = storage.is_client_node(call.node).then_some(&self.root);
        let roots = of_tests.into_iter().chain([&self.root_of_nodes]);
        for stat in roots.filter_map(|root| rustix::fs::stat(root.join(file)).ok()) {
            let key = Fingerprint::of(&file.to_string_lossy());
            storage.pin_host_file(&stat, key, self.modified.as_nanos().cast_signed());
        }
        Ok(())
    }

    /// The name that a `getdents64` leaves out.
    pub fn hidden_name(&mut self, call: &Syscall) -> Option<&'static str> {
        let [fd, ..] = call.args;
        let listed = ThreadPath::of_descriptor(call.tid, fd.cast_signed())?;
        let folder = listed.path.strip_prefix(FIXED_PATH).ok()?;
        (self.kind(folder) != FolderKind::Installed).then_some(PYTHON_CACHE)
    }

    fn is_pinned(&mut self, file: &Path) -> bool {
        let (Some(folder), Some(extension)) = (file.parent(), file.extension()) else { return false };
        PINNED_EXTENSIONS.iter().any(|pinned| extension == *pinned) && self.kind(folder) == FolderKind::Plain
    }

    fn kind(&mut self, folder: &Path) -> FolderKind {
        if let Some(kind) = self.folders.get(folder) {
            return *kind;
        }
        let inherited = folder.parent().map_or(FolderKind::Plain, |parent| self.kind(parent));
        let entries = self.root_of_nodes.join(folder).read_dir().into_iter().flatten().flatten();
        let kind = entries.map(|entry| kind_marked_by(&entry.file_name().to_string_lossy())).fold(inherited, Ord::max);
        self.folders.insert(folder.into(), kind);
        kind
    }
}

fn kind_marked_by(name: &str) -> FolderKind {
    if INSTALLATION_MARKS.iter().any(|mark| name.ends_with(mark)) {
        FolderKind::Installed
    } else if BUILD_FILES.iter().any(|mark| name.ends_with(mark)) {
        FolderKind::Built
    } else {
        FolderKind::Plain
    }
}

/// The path of a `stat`, or of an `open` for reading.
fn looked_up_path(call: &Syscall) -> Option<PathBuf> {
    let [first, second, third, ..] = call.args;
    let reads = |flags: u64| flags as i32 & libc::O_ACCMODE == libc::O_RDONLY;
    let (directory, address) = match call.number {
        nr::SYS_open if reads(second) => (CWD, first),
        nr::SYS_openat if reads(third) => (first, second),
        nr::SYS_stat | nr::SYS_lstat => (CWD, first),
        nr::SYS_newfstatat | nr::SYS_statx => (first, second),
        _ => return None,
    };
    ThreadPath::read(call.tid, directory, address)?.without_descriptor()
}
