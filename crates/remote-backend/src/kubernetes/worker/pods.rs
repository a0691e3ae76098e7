//! What an agent does to other pods of its machine. Every request names a pod by its uid, so no other
//! process is ever touched.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::fs::MetadataExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use base::thread::lock;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::filter::TABLE;
use crate::kubernetes::protocol::{NFT, PodSignal};

/// How long the programs in the pods' networks get to end by themselves.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

/// The changes that must be undone.
#[derive(Default)]
pub(super) struct PodControl(Mutex<PodChanges>);

#[derive(Default)]
struct PodChanges {
    /// By the uid of their pod and by their ids. A descriptor never stands for a later process.
    paused: BTreeMap<String, BTreeMap<i32, OwnedFd>>,
    /// The network namespaces that were entered, by the uid of their pod.
    networks: BTreeMap<String, File>,
    children: Vec<Child>,
    /// A request may still be under way when the controller is gone.
    is_healed: bool,
}

impl PodControl {
    /// Returns the number of processes that have got the signal.
    pub fn signal(&self, uid: &str, signal: PodSignal) -> io::Result<usize> {
        let mut changes = lock(&self.0);
        changes.refuse_after_heal()?;
        if signal == PodSignal::Resume {
            return Ok(send_to_all(changes.paused.remove(uid).unwrap_or_default().values(), Signal::CONT));
        }
        // Stopping them first also keeps a process from starting another before it is killed.
        let stopped = changes.paused.entry(uid.into()).or_default();
        loop {
            let mut found = processes_of(uid)?;
            found.retain(|pid, _| !stopped.contains_key(pid));
            if found.is_empty() {
                break;
            }
            for process in found.values() {
                send(process, Signal::STOP)?;
            }
            stopped.append(&mut found);
        }
        if signal == PodSignal::Pause {
            return Ok(stopped.len());
        }
        let count = stopped.len();
        send_to_all(changes.paused.remove(uid).unwrap_or_default().values(), Signal::KILL);
        Ok(count)
    }

    /// Starts a program in a pod's network namespace.
    pub fn spawn_in_network(&self, uid: &str, command: &mut Command) -> io::Result<()> {
        let mut changes = lock(&self.0);
        changes.refuse_after_heal()?;
        if !changes.networks.contains_key(uid) {
            changes.networks.insert(uid.into(), network_of(uid)?);
        }
        let child = spawn_in(&changes.networks[uid], command)?;
        changes.children.retain_mut(|child| matches!(child.try_wait(), Ok(None)));
        changes.children.push(child);
        Ok(())
    }

    /// Lets every paused process continue, and removes all rules. The inputs of the children must have ended.
    pub fn heal_all(&self) {
        let mut changes = lock(&self.0);
        changes.is_healed = true;
        send_to_all(changes.paused.values().flat_map(BTreeMap::values), Signal::CONT);
        let deadline = Instant::now() + EXIT_TIMEOUT;
        for child in &mut changes.children {
            sut::ends_within(child, deadline.saturating_duration_since(Instant::now()));
            let _ = child.kill();
        }
        for network in changes.networks.values() {
            let mut nft = Command::new(NFT);
            nft.args(["delete", "table", "inet", TABLE])
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(Stdio::null());
            // It fails where no rule was ever installed.
            let _ = spawn_in(network, &mut nft).and_then(|mut child| child.wait());
        }
    }
}

impl PodChanges {
    fn refuse_after_heal(&self) -> io::Result<()> {
        if self.is_healed { Err(io::Error::other("the agent is ending")) } else { Ok(()) }
    }
}

/// A process that has ended is no error.
fn send(process: &OwnedFd, signal: Signal) -> io::Result<()> {
    match pidfd_send_signal(process, signal) {
        Err(rustix::io::Errno::SRCH) => Ok(()),
        sent => Ok(sent?),
    }
}

/// Returns how many have got the signal.
fn send_to_all<'a>(processes: impl Iterator<Item = &'a OwnedFd>, signal: Signal) -> usize {
    processes.filter(|process| pidfd_send_signal(process, signal).is_ok()).count()
}

/// The processes in the containers of a pod, by their ids.
pub(super) fn processes_of(uid: &str) -> io::Result<BTreeMap<i32, OwnedFd>> {
    let is_in_pod = |pid: i32| fs::read_to_string(format!("/proc/{pid}/mountinfo")).is_ok_and(|it| is_of_pod(&it, uid));
    let mut processes = BTreeMap::new();
    for entry in fs::read_dir("/proc")?.flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
        let descriptor = Pid::from_raw(pid).and_then(|pid| pidfd_open(pid, PidfdFlags::empty()).ok());
        // It is opened first, so that the id cannot pass to another process after the look.
        if let Some(descriptor) = descriptor
            && is_in_pod(pid)
        {
            processes.insert(pid, descriptor);
        }
    }
    Ok(processes)
}

/// The kubelet mounts a file from `pods/UID/containers/` into each container, for its termination message.
/// That works with every runtime and layout of control groups.
fn is_of_pod(mountinfo: &str, uid: &str) -> bool {
    let mut sources = mountinfo.lines().filter_map(|line| line.split(' ').nth(3));
    sources.any(|source| source.contains(&format!("/{uid}/containers/")) && !source.contains("/volumes/"))
}

fn network_of(uid: &str) -> io::Result<File> {
    let open = |pid: &i32| File::open(format!("/proc/{pid}/ns/net"));
    let processes = processes_of(uid)?;
    let network =
        processes.keys().map(open).reduce(Result::or).ok_or_else(|| io::Error::other("it has no process"))??;
    if open(&1)?.metadata()?.ino() == network.metadata()?.ino() {
        return Err(io::Error::other("it uses the network of its machine, which assize does not change"));
    }
    Ok(network)
}

/// A thread of its own enters the namespace, and the child inherits that.
fn spawn_in(network: &File, command: &mut Command) -> io::Result<Child> {
    let spawn = || {
        move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network))?;
        command.spawn()
    };
    base::thread::scope(|scope| scope.spawn(spawn).join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

#[cfg(test)]
mod tests {
    use super::is_of_pod;

    #[test]
    fn only_the_source_of_a_mount_names_the_pod() {
        let mount = |source: &str, target: &str| format!("9 8 254:0 {source} {target} rw - ext4 /dev/vda rw\n");
        let own = "/var/lib/kubelet/pods/u1/containers/app/5f";
        assert!(is_of_pod(&mount(own, "/dev/termination-log"), "u1"));
        assert!(!is_of_pod(&mount(own, "/dev/termination-log"), "u"));
        assert!(!is_of_pod(&mount("/", own), "u1"), "the kubelet sees it as a target");
        assert!(!is_of_pod(&mount("/pods/u2/volumes/a/u1/containers/b", "/data"), "u1"), "a volume of another pod");
    }
}
