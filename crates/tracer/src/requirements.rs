//! Recognises machines on which virtual time cannot work, and on which no setup step would say why:
//! an old kernel makes a run spin, and an emulator fails with misleading errors.

use std::fs::File;
use std::io::{self, Read as _};

/// The tracer waits with `epoll_pwait2` (5.11), and makes mounts read-only with `mount_setattr` (5.12).
const MIN_KERNEL: [u32; 2] = [5, 12];

/// Enough for the vendor and the model of the first processor. The whole file is slow to read.
const CPU_INFO_BYTES: u64 = 256;

/// Checks the kernel's version, and that no emulator runs this process. It changes nothing, so it can
/// precede slow preparations.
///
/// # Errors
/// The cause and the remedy, for [`setup_hint`](crate::setup_hint).
pub fn check_machine() -> io::Result<()> {
    match MachineFacts::read().obstacle() {
        Some(obstacle) => Err(io::Error::new(io::ErrorKind::Unsupported, obstacle)),
        None => Ok(()),
    }
}

struct MachineFacts {
    kernel_release: String,
    /// The kernel's real architecture, whereas an emulator falsifies `uname`. Old kernels do not say.
    kernel_architecture: Option<String>,
    cpu_info: String,
    has_ptrace: bool,
}

impl MachineFacts {
    fn read() -> MachineFacts {
        let mut cpu_info = String::new();
        let _ = File::open("/proc/cpuinfo").and_then(|file| file.take(CPU_INFO_BYTES).read_to_string(&mut cpu_info));
        MachineFacts {
            kernel_release: rustix::system::uname().release().to_string_lossy().into_owned(),
            kernel_architecture: std::fs::read_to_string("/proc/sys/kernel/arch").ok(),
            cpu_info,
            has_ptrace: has_ptrace(),
        }
    }

    fn obstacle(&self) -> Option<String> {
        if let Some(sign) = self.sign_of_emulation() {
            return Some(format!(
                "{sign}; use a build of assize and images for the real processor \
                 (Docker: build and run without `--platform` and `DOCKER_DEFAULT_PLATFORM`)"
            ));
        }
        if kernel_version(&self.kernel_release)? >= MIN_KERNEL {
            return None;
        }
        let [major, minor] = MIN_KERNEL;
        Some(format!(
            "the kernel is Linux {}, and {major}.{minor} or later is needed; upgrade it \
             (a container has the kernel of its host; on Windows: `wsl --update`)",
            self.kernel_release
        ))
    }

    fn sign_of_emulation(&self) -> Option<String> {
        let built_for = std::env::consts::ARCH;
        let real = self.kernel_architecture.as_deref().map_or(built_for, str::trim);
        if self.cpu_info.contains("VirtualApple") {
            Some("assize is emulated by Rosetta".into())
        } else if real != built_for {
            Some(format!("assize is built for {built_for}, and emulated on {real}"))
        } else if !self.has_ptrace {
            Some("there is no `ptrace`, as when QEMU's user mode emulates assize".into())
        } else {
            None
        }
    }
}

fn has_ptrace() -> bool {
    // SAFETY: takes numbers only. No process has the id 0, so the call always fails.
    unsafe { libc::ptrace(libc::PTRACE_CONT, 0, 0usize, 0usize) };
    io::Error::last_os_error().raw_os_error() != Some(libc::ENOSYS)
}

/// The first two numbers of a release like `5.10.0-28-amd64`.
fn kernel_version(release: &str) -> Option<[u32; 2]> {
    let mut numbers = release.split(|character: char| !character.is_ascii_digit());
    Some([numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn native(release: &str) -> MachineFacts {
        MachineFacts {
            kernel_release: release.into(),
            kernel_architecture: Some(format!("{}\n", std::env::consts::ARCH)),
            cpu_info: String::new(),
            has_ptrace: true,
        }
    }

    #[test]
    fn only_old_kernels_are_refused() {
        for old in ["5.10.0-28-amd64", "5.11.22", "4.19.128-microsoft-standard"] {
            assert!(native(old).obstacle().expect(old).contains("5.12 or later"));
        }
        for other in ["5.12.0", "6.1-rc2", "10.0.1", "unusual"] {
            assert_eq!(native(other).obstacle(), None);
        }
    }

    #[test]
    fn emulators_are_named() {
        let cases = [
            (MachineFacts { cpu_info: "vendor_id\t: VirtualApple\n".into(), ..native("6.12") }, "Rosetta"),
            (MachineFacts { kernel_architecture: Some("s390x\n".into()), ..native("6.12") }, "emulated on s390x;"),
            (MachineFacts { has_ptrace: false, ..native("6.12") }, "QEMU"),
        ];
        for (facts, expected) in cases {
            assert!(facts.obstacle().expect(expected).contains(expected));
        }
    }
}
