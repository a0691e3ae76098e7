//! Gets the privilege to create network namespaces. Root has it. Any other user gets it by moving
//! the whole process into a user namespace, in which the user keeps the same uid and gid.

use std::ffi::CStr;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use rustix::thread::UnshareFlags;

use super::bridge::in_new_network;
use crate::error::{Error, IoContext, Result};
use crate::user::is_root;

pub const CONTAINER_HINT: &str = "in a container, give root CAP_SYS_ADMIN, CAP_NET_ADMIN and CAP_NET_RAW, or allow an ordinary \
    user to create user namespaces (Docker: `--security-opt seccomp=unconfined --security-opt apparmor=unconfined`)";

/// How this process can create network namespaces.
#[derive(PartialEq, Eq)]
pub enum Access {
    Privileged,
    ThroughUserNamespace,
}

/// Determines the access by trying it, without changing this process.
pub fn access() -> Result<Access> {
    let refused = |what: &str, error: io::Error| {
        let hint = hint(Errno::from_io_error(&error), is_root(), &setting);
        // For a limit on namespaces the kernel says "No space left on device".
        let why = if error.kind() == io::ErrorKind::StorageFull {
            "their limit is reached".into()
        } else {
            error.to_string()
        };
        Error::Privilege { what: format!("{what}: {why}"), hint }
    };
    match in_new_network(|| Ok(())) {
        Ok(()) => Ok(Access::Privileged),
        // In a user namespace root could no longer read other users' files, or run nodes as them.
        Err(error) if is_root() => Err(refused("network namespaces cannot be created", error)),
        Err(_) => match try_in_child() {
            Ok(()) => Ok(Access::ThroughUserNamespace),
            Err(error) => {
                Err(refused("without root, network namespaces need a user namespace, which is refused", error))
            }
        },
    }
}

/// Fails unless this process has one thread, as the kernel requires for a new user namespace.
pub fn require_single_thread() -> Result<()> {
    // A thread that was just joined may still be listed.
    let deadline = Instant::now() + Duration::from_millis(500);
    while std::fs::read_dir("/proc/self/task").map_or(0, Iterator::count) > 1 {
        if Instant::now() > deadline {
            return Err(Error::Privilege {
                what:
                    "without root, network namespaces need a user namespace, which a process with threads cannot enter"
                        .into(),
                hint: "call `Namespaces::acquire_privilege` before starting any thread, or run as root",
            });
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    Ok(())
}

/// Moves this process into a new user namespace for good.
pub fn enter_user_namespace() -> Result<()> {
    Identity::own().enter().context(|| "enter a user namespace".into())
}

/// Entering cannot be undone, and AppArmor refuses only the steps after it. So a child tries first.
fn try_in_child() -> io::Result<()> {
    let mut child = Command::new("/bin/sh");
    let identity = Identity::own();
    child.args(["-c", ""]).stdin(Stdio::null());
    // SAFETY: the closure runs between fork and exec and makes system calls only: it neither
    // allocates nor takes locks.
    unsafe {
        child.pre_exec(move || {
            identity.enter()?;
            Ok(rustix::thread::unshare_unsafe(UnshareFlags::NEWNET)?)
        });
    }
    child.status().map(drop)
}

/// The lines that map this user and group to themselves: user_namespaces(7).
struct Identity {
    uid_map: String,
    gid_map: String,
}

impl Identity {
    fn own() -> Identity {
        let uid = rustix::process::geteuid().as_raw();
        let gid = rustix::process::getegid().as_raw();
        Identity { uid_map: format!("{uid} {uid} 1"), gid_map: format!("{gid} {gid} 1") }
    }

    /// Makes system calls only. The IPC namespace frees killed nodes' shared memory when it ends.
    fn enter(&self) -> io::Result<()> {
        // SAFETY: these namespaces leave memory and the table of open files as they are.
        unsafe { rustix::thread::unshare_unsafe(UnshareFlags::NEWUSER | UnshareFlags::NEWIPC) }?;
        write(c"/proc/self/setgroups", "deny")?;
        write(c"/proc/self/uid_map", &self.uid_map)?;
        write(c"/proc/self/gid_map", &self.gid_map)
    }
}

fn write(path: &CStr, text: &str) -> io::Result<()> {
    let file = rustix::fs::open(path, OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty())?;
    Ok(rustix::io::write(file, text.as_bytes()).map(drop)?)
}

/// A setting of the kernel; empty if there is none.
fn setting(name: &str) -> String {
    std::fs::read_to_string(format!("/proc/sys/kernel/{name}")).unwrap_or_default().trim().to_string()
}

/// A hint on how to get the privilege. `setting` reads the kernel's settings.
fn hint(error: Option<Errno>, is_root: bool, setting: &dyn Fn(&str) -> String) -> &'static str {
    match error {
        Some(Errno::NOSPC) => "raise it: `sudo sysctl user.max_user_namespaces=10000 user.max_net_namespaces=10000`",
        _ if is_root => CONTAINER_HINT,
        _ if setting("unprivileged_userns_clone") == "0" => {
            "allow it with `sudo sysctl kernel.unprivileged_userns_clone=1`, or run as root"
        }
        _ if setting("apparmor_restrict_unprivileged_userns") == "1" => {
            "allow it with `sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0` (Ubuntu), or run as root"
        }
        _ => CONTAINER_HINT,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hint_names_the_setting_that_forbids_it() {
        let with = |error, name: &str, value: &str| {
            hint(Some(error), false, &|asked| if asked == name { value.into() } else { String::new() })
        };
        assert!(with(Errno::NOSPC, "", "").contains("user.max_user_namespaces"));
        assert!(with(Errno::PERM, "unprivileged_userns_clone", "0").contains("unprivileged_userns_clone=1"));
        assert!(with(Errno::PERM, "apparmor_restrict_unprivileged_userns", "1").contains("Ubuntu"));
        assert!(with(Errno::PERM, "apparmor_restrict_unprivileged_userns", "0").contains("seccomp=unconfined"));
    }
}
