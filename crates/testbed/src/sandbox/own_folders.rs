//! Gives programs that cannot have private copies a temporary folder and a home folder of their own.
//!
//! That home has a link to each entry of the real one, and so has its `.cache`. So programs find what is installed
//! there, and can add new caches.

use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use super::file_copy::sorted_names;
use crate::registry::RunTag;
use crate::user::is_root;

const JAVA_OPTIONS: &str = "JAVA_TOOL_OPTIONS";

pub(super) struct OwnFolders {
    /// It is removed with the run. It is not in the run folder, because the path of a Unix socket must be short.
    pub root: PathBuf,
    /// The variables that lead programs there.
    pub variables: Vec<(OsString, OsString)>,
}

impl OwnFolders {
    pub fn create(run: &RunTag) -> io::Result<OwnFolders> {
        let root = tempfile::Builder::new().prefix("assize-").tempdir()?.keep();
        run.add_temporary(&root).map_err(io::Error::other)?;
        let temporary = root.join("tmp");
        let home = root.join("home");
        let cache = home.join(".cache");
        fs::create_dir(&temporary)?;
        fs::create_dir_all(&cache)?;
        fs::set_permissions(&home, Permissions::from_mode(0o700))?;
        // Nodes that root starts may run as another user.
        fs::set_permissions(&root, Permissions::from_mode(if is_root() { 0o711 } else { 0o700 }))?;
        fs::set_permissions(&temporary, Permissions::from_mode(0o1777))?;
        let real_home = std::env::home_dir().unwrap_or_default();
        let real_cache = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
        link_entries(&real_home, &home);
        link_entries(real_cache.as_ref().unwrap_or(&real_home.join(".cache")), &cache);

        let mut java = std::env::var_os(JAVA_OPTIONS).unwrap_or_default();
        java.push(format!(" -Djava.io.tmpdir='{}'", temporary.display()));
        if !is_root() {
            java.push(format!(" -Duser.home='{}'", home.display()));
        }
        let mut variables =
            vec![("TMPDIR".into(), temporary.into()), ("HOME".into(), home.into()), (JAVA_OPTIONS.into(), java)];
        variables.extend(real_cache.map(|_| ("XDG_CACHE_HOME".into(), cache.into())));
        Ok(OwnFolders { root, variables })
    }
}

/// A name that the folder has already stays as it is.
fn link_entries(original: &Path, folder: &Path) {
    sorted_names(original).iter().for_each(|name| drop(symlink(original.join(name), folder.join(name))));
}
