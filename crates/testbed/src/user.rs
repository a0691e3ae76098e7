//! Runs nodes as another user. Many servers refuse to run as root.

use std::collections::BTreeSet;
use std::fs::Permissions;
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rustix::fs::XattrFlags;
use rustix::process::{Gid, Uid};

/// A user of this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    name: String,
    home: String,
    uid: Uid,
    gid: Gid,
    groups: Vec<Gid>,
}

impl User {
    /// Looks up a user by name or number in the system's user database.
    pub fn find(name: &str) -> Option<User> {
        let entry = output_of("getent", &["passwd", "--", name])?;
        let fields: Vec<&str> = entry.trim_end().split(':').collect();
        let [name, _, uid, gid, _, home, ..] = fields[..] else { return None };
        let groups = output_of("id", &["-G", "--", name])?;
        let groups: Option<Vec<Gid>> =
            groups.split_whitespace().map(|group| group.parse().ok().map(Gid::from_raw)).collect();
        Some(User {
            name: name.to_string(),
            home: home.to_string(),
            uid: Uid::from_raw(uid.parse().ok()?),
            gid: Gid::from_raw(gid.parse().ok()?),
            groups: groups?,
        })
    }

    /// The user's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The user who has started assize.
    pub fn own() -> Option<User> {
        User::find(&rustix::process::geteuid().as_raw().to_string())
    }

    /// Its home folder, unless that is somebody else's, as `/bin` is for some system users.
    pub(crate) fn own_home(&self) -> Option<&Path> {
        let home = Path::new(&self.home);
        home.metadata().is_ok_and(|folder| folder.uid() == self.uid.as_raw()).then_some(home)
    }

    /// Makes the user the owner of a folder, but not of its contents.
    pub fn give(&self, folder: &Path) -> io::Result<()> {
        std::os::unix::fs::chown(folder, Some(self.uid.as_raw()), Some(self.gid.as_raw()))
    }

    /// The same user with another primary group. It stays a member of all its groups.
    #[must_use]
    pub fn with_group(self, gid: u32) -> User {
        User { gid: Gid::from_raw(gid), ..self }
    }

    /// The outermost ancestor of `folder`, or itself, that this user may not enter.
    ///
    /// # Errors
    /// If nothing can be started as this user.
    pub fn barred_by(&self, folder: &Path) -> io::Result<Option<PathBuf>> {
        let mut ancestors: Vec<&Path> = folder.ancestors().collect();
        ancestors.reverse();
        // Ask the kernel, because a folder's mode does not show access lists and mounts.
        let mut probe = Command::new("/bin/sh");
        probe.args(["-c", "for folder; do cd \"$folder\" || exit; echo; done", "sh"]).args(&ancestors).current_dir("/");
        let user = self.clone();
        // SAFETY: the closure runs between fork and exec and makes system calls only: it neither
        // allocates nor takes locks.
        unsafe { probe.pre_exec(move || user.assume()) };
        let entered = probe.stdin(Stdio::null()).output()?.stdout.len();
        Ok(ancestors.get(entered).map(|barrier| barrier.to_path_buf()))
    }

    /// Its environment, as after a login.
    pub(crate) fn environment(&self) -> [(&'static str, &str); 3] {
        [("HOME", &self.home), ("USER", &self.name), ("LOGNAME", &self.name)]
    }

    /// Switches the calling single-threaded process to this user permanently. Makes only system
    /// calls.
    pub(crate) fn assume(&self) -> io::Result<()> {
        rustix::thread::set_thread_groups(&self.groups)?;
        rustix::thread::set_thread_gid(self.gid)?;
        rustix::thread::set_thread_uid(self.uid)?;
        Ok(())
    }
}

/// Lets these users pass through a folder, which they cannot list. Nobody else but its owner can enter it.
///
/// # Errors
/// If the folder's permissions cannot be changed.
pub fn let_pass(folder: &Path, users: &[User]) -> io::Result<()> {
    let Some(first) = users.first() else { return Ok(()) };
    match rustix::fs::setxattr(folder, "system.posix_acl_access", &access_list(users), XattrFlags::empty()) {
        // Without access lists only a group can be let in, which may have other members.
        Err(rustix::io::Errno::OPNOTSUPP) => {
            std::os::unix::fs::chown(folder, None, Some(first.gid.as_raw()))?;
            std::fs::set_permissions(folder, Permissions::from_mode(0o710))
        }
        result => Ok(result?),
    }
}

/// What `setfacl --set u::rwx,u:USER:x,g::-,m::x,o::-` writes, in the format of `linux/posix_acl_xattr.h`.
fn access_list(users: &[User]) -> Vec<u8> {
    const VERSION: u32 = 2;
    const NO_ID: u32 = u32::MAX;
    const OWNER: u16 = 0x01;
    const USER: u16 = 0x02;
    const GROUP: u16 = 0x04;
    const MASK: u16 = 0x10;
    const OTHERS: u16 = 0x20;
    let ids = BTreeSet::from_iter(users.iter().map(|user| user.uid.as_raw()));
    let mut entries: Vec<(u16, u16, u32)> = vec![(OWNER, 0o7, NO_ID)];
    entries.extend(ids.into_iter().map(|id| (USER, 0o1, id)));
    entries.extend([(GROUP, 0, NO_ID), (MASK, 0o1, NO_ID), (OTHERS, 0, NO_ID)]);
    let mut bytes = VERSION.to_le_bytes().to_vec();
    for (tag, permissions, id) in entries {
        bytes.extend(tag.to_le_bytes());
        bytes.extend(permissions.to_le_bytes());
        bytes.extend(id.to_le_bytes());
    }
    bytes
}

/// Whether this process may start others as another user.
pub fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// A tool's output, if it succeeds.
fn output_of(tool: &str, arguments: &[&str]) -> Option<String> {
    let output = Command::new(tool).args(arguments).stdin(Stdio::null()).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}
