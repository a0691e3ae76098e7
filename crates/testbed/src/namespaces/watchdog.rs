//! Kills the processes in a run's namespaces when assize dies, also by `kill -9`.
//!
//! The kernel kills only the first process of each node. A daemon may have left its session and
//! overwritten its environment, and then only its namespace identifies it. The next run could not
//! do that safely, because the kernel reuses the inode of a namespace that has ended.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::sync::Arc;
use std::time::Duration;

use rustix::io::FdFlags;

use crate::{UndoShell, process};

/// Kills the processes in the namespaces given as arguments, which the shell holds open. It rescans after each kill,
/// to catch forks.
const KILL_FUNCTION: &str = r#"kill_members() {
    for round in 1 2 3 4 5 6 7 8 9 10; do
        killed=
        for process in /proc/[0-9]*; do
            for network; do
                [ "$process/ns/net" -ef "$network" ] && kill -9 "${process#/proc/}" && killed=yes
            done
        done
        [ "$killed" ] || return
    done
}"#;

const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// Dropping it empties the namespaces.
pub struct Watchdog {
    shell: UndoShell,
    networks: Vec<Arc<OwnedFd>>,
}

impl Watchdog {
    pub fn start(networks: Vec<Arc<OwnedFd>>) -> io::Result<Watchdog> {
        let inherited = networks.clone();
        let inherit = move || Ok(inherited.iter().try_for_each(|it| rustix::io::fcntl_setfd(it, FdFlags::empty()))?);
        let shell = UndoShell::start_with(KILL_FUNCTION, |shell| {
            // SAFETY: the closure runs between fork and exec and makes system calls only: it neither
            // allocates nor takes locks.
            unsafe { shell.pre_exec(inherit) };
            shell.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        })?;
        let paths = Vec::from_iter(networks.iter().map(|network| format!("/proc/self/fd/{}", network.as_raw_fd())));
        shell.on_exit(&Vec::from_iter(["kill_members"].into_iter().chain(paths.iter().map(String::as_str))))?;
        Ok(Watchdog { shell, networks })
    }
}

impl Drop for Watchdog {
    /// The script is not used here: it would kill this process if its main thread is a client.
    fn drop(&mut self) {
        let inodes: Vec<u64> = self.networks.iter().filter_map(|network| inode(network).ok()).collect();
        let inside = || process::find(|process| process.network().is_some_and(|inode| inodes.contains(&inode)));
        process::kill_until_gone(inside, KILL_TIMEOUT);
        self.shell.cancel();
    }
}

/// The number that identifies a namespace while it exists.
pub fn inode(network: &OwnedFd) -> io::Result<u64> {
    Ok(rustix::fs::fstat(network)?.st_ino)
}
