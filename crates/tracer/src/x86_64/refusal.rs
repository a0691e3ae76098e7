//! Why a machine allows no world: the step that failed, and what would help.

use std::io;

/// What a program in virtual time needs of a machine, in the order in which it is asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// A user namespace, in which no other step needs root.
    User,
    /// Its own user and group in there.
    Identity,
    /// A network for each node.
    Network,
    /// A pid namespace for each program.
    Process,
    /// To be its tracer.
    Trace,
    /// To look into its memory and at its open files.
    Look,
    /// Mounts, a host name and shared memory of its own.
    Separate,
    /// One of these mounts.
    Mount(String),
    /// The folder that the program starts in.
    Folder(String),
    /// A filter that stops it at the calls that the tracer answers.
    Filter,
}

/// A step that failed.
#[derive(Debug)]
pub struct Refusal {
    step: Step,
    error: io::Error,
}

impl Step {
    /// Names the step in an error.
    pub fn refused(self, error: impl Into<io::Error>) -> io::Error {
        let error = error.into();
        io::Error::new(error.kind(), Refusal { step: self, error })
    }

    /// What was wanted, after "no".
    fn wanted(&self) -> String {
        match self {
            Step::User => "user namespace".into(),
            Step::Identity => "user of its own in a user namespace".into(),
            Step::Network => "network namespace".into(),
            Step::Process => "pid namespace".into(),
            Step::Trace => "tracing of a child (`ptrace`)".into(),
            Step::Look => "look into a traced child (`process_vm_readv`, `pidfd_getfd`)".into(),
            Step::Separate => "namespaces for mounts, host name and shared memory".into(),
            Step::Mount(place) if place == "/proc" => "new `/proc`".into(),
            Step::Mount(place) => format!("mount at `{place}` for one program alone"),
            Step::Folder(folder) => format!("folder `{folder}` to start the program in"),
            Step::Filter => "filter for system calls (seccomp)".into(),
        }
    }
}

impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let wanted = self.step.wanted();
        match self.error.raw_os_error() {
            // Of namespaces the kernel says "No space left on device", which sends readers to their
            // disks.
            Some(libc::ENOSPC) => write!(f, "no further {wanted}"),
            _ => write!(f, "no {wanted}: {}", self.error),
        }
    }
}

impl std::error::Error for Refusal {}

/// Why a world could not be made or a program not be started in it, and what would help.
pub fn way_out(error: &io::Error) -> String {
    let refusal = error.get_ref().and_then(|inner| inner.downcast_ref::<Refusal>());
    match refusal {
        Some(Refusal { step: Step::Folder(_), .. }) => error.to_string(),
        Some(refusal) => format!("this machine allows {refusal}; {}", help(&refusal.step, &refusal.error, &setting)),
        None => format!("programs cannot run in virtual time here: {error}"),
    }
}

/// A setting of the kernel, by its path below /proc; empty if there is none.
fn setting(path: &str) -> String {
    std::fs::read_to_string(format!("/proc/{path}")).unwrap_or_default().trim().to_string()
}

const CONTAINER: &str = "in a container, allow it (Docker: `--security-opt seccomp=unconfined --security-opt apparmor=unconfined \
                         --security-opt systempaths=unconfined`; others: docs/guides/ci.md)";

/// What to change. `read` gives the kernel's settings.
fn help(step: &Step, error: &io::Error, read: &dyn Fn(&str) -> String) -> String {
    let is = |path: &str, value: &str| read(path) == value;
    match (step, error.raw_os_error()) {
        (Step::User, Some(libc::EINVAL)) => "the process that makes a world must have one thread only".into(),
        (Step::User, Some(libc::EUSERS)) => "there are too many user namespaces inside each other".into(),
        (Step::User, Some(libc::ENOSPC)) => {
            "`sysctl user.max_user_namespaces=10000` raises the limit".into()
        }
        (Step::Network, Some(libc::ENOSPC)) => "`sysctl user.max_net_namespaces=10000` raises the limit".into(),
        (Step::Process, Some(libc::ENOSPC)) => "`sysctl user.max_pid_namespaces=10000` raises the limit".into(),
        (Step::Separate, Some(libc::ENOSPC)) => {
            "`sysctl user.max_mnt_namespaces=10000 user.max_uts_namespaces=10000 user.max_ipc_namespaces=10000` raises the limits".into()
        }
        (Step::User, _) if is("sys/kernel/unprivileged_userns_clone", "0") => {
            "`sysctl kernel.unprivileged_userns_clone=1` allows it to ordinary users".into()
        }
        (Step::User | Step::Identity | Step::Network | Step::Separate | Step::Mount(_), Some(libc::EPERM | libc::EACCES))
            if is("sys/kernel/apparmor_restrict_unprivileged_userns", "1") && is("self/attr/current", "unprivileged_userns (enforce)") =>
        {
            "`sysctl kernel.apparmor_restrict_unprivileged_userns=0` allows it to ordinary users (Ubuntu)".into()
        }
        (Step::Trace, _) if !is_untraced(&read("self/status")) => {
            "assize is being traced itself: run it without `strace -f` or a debugger".into()
        }
        (Step::Trace, _) if is("sys/kernel/yama/ptrace_scope", "3") => {
            "`sysctl kernel.yama.ptrace_scope` is 3, which only another start of the machine with a lower value undoes".into()
        }
        (Step::Mount(place), Some(libc::ENOENT)) => format!("make it: `mkdir -p {place}`, or an empty file if it is one"),
        (Step::Mount(place), _) if place == "/proc" => {
            "parts of the present one are hidden, as in most containers: show them (Docker: `--security-opt systempaths=unconfined`; \
             others: docs/guides/ci.md)"
                .into()
        }
        (_, Some(libc::ENOSYS)) => "a newer kernel has it: Linux 5.9 or later".into(),
        _ => CONTAINER.into(),
    }
}

/// Whether a process has no tracer, by its status.
fn is_untraced(status: &str) -> bool {
    let tracer = status.lines().find_map(|line| line.strip_prefix("TracerPid:"));
    tracer.is_none_or(|tracer| tracer.trim() == "0")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn helped(step: Step, code: i32, settings: &[(&str, &str)]) -> String {
        let read = |path: &str| {
            settings.iter().find(|(name, _)| *name == path).map(|(_, value)| value.to_string()).unwrap_or_default()
        };
        help(&step, &io::Error::from_raw_os_error(code), &read)
    }

    #[test]
    fn the_setting_that_forbids_it_is_named() {
        let cases = [
            (Step::User, libc::ENOSPC, ("", ""), "user.max_user_namespaces=10000"),
            (Step::User, libc::EPERM, ("", ""), "seccomp=unconfined"),
            (
                Step::User,
                libc::EPERM,
                ("sys/kernel/unprivileged_userns_clone", "0"),
                "kernel.unprivileged_userns_clone=1",
            ),
            (Step::Trace, libc::EPERM, ("self/status", "Name:\ta\nTracerPid:\t12\n"), "strace -f"),
            (Step::Trace, libc::EPERM, ("sys/kernel/yama/ptrace_scope", "3"), "ptrace_scope"),
            (Step::Trace, libc::EPERM, ("self/status", "TracerPid:\t0\n"), "seccomp=unconfined"),
            (Step::Mount("/proc".into()), libc::EPERM, ("", ""), "systempaths=unconfined"),
            (Step::Mount("/srv".into()), libc::ENOENT, ("", ""), "mkdir -p /srv"),
        ];
        for (step, code, setting, expected) in cases {
            let told = helped(step.clone(), code, &[setting]);
            assert!(told.contains(expected), "{step:?} {code}: {told}");
        }
    }

    #[test]
    fn the_step_is_named_with_the_error() {
        let told = way_out(&Step::Mount("/proc".into()).refused(io::Error::from_raw_os_error(libc::EPERM)));
        assert!(told.starts_with("this machine allows no new `/proc`: Operation not permitted"), "{told}");
        assert_eq!(way_out(&io::Error::other("odd")), "programs cannot run in virtual time here: odd");
    }
}
