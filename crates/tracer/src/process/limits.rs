//! The resource limits of a process.
//!
//! Only root can raise a hard limit, and the limits of assize's caller must not change a run. So
//! programs see these, and the kernel gets real soft limits that come as close as it allows.

use rustix::io::Errno;

use crate::data::ResourceLimit;
use crate::ids::Pid;
use crate::kernel::Plain;

const UNLIMITED: u64 = u64::MAX;
const NO_LIMIT: ResourceLimit = ResourceLimit::new(UNLIMITED, UNLIMITED);
/// The usual `fs.nr_open`.
const MAX_OPEN_FILES: u64 = 1 << 20;

/// By the numbers of the resources: the name and the unit in `/proc/PID/limits`, and the default.
/// Docker's defaults are those of its daemon, and differ between machines.
const RESOURCES: [(&str, &str, ResourceLimit); 16] = [
    ("cpu time", "seconds", NO_LIMIT),
    ("file size", "bytes", NO_LIMIT),
    ("data size", "bytes", NO_LIMIT),
    ("stack size", "bytes", ResourceLimit::new(8 << 20, UNLIMITED)),
    ("core file size", "bytes", ResourceLimit::new(0, UNLIMITED)),
    ("resident set", "bytes", NO_LIMIT),
    ("processes", "processes", NO_LIMIT),
    // Enough for the checks of databases, and few enough for programs that close each one.
    ("open files", "files", ResourceLimit::new(65_536, MAX_OPEN_FILES)),
    ("locked memory", "bytes", ResourceLimit::new(8 << 20, 8 << 20)),
    ("address space", "bytes", NO_LIMIT),
    ("file locks", "locks", NO_LIMIT),
    ("pending signals", "signals", ResourceLimit::new(65_536, 65_536)),
    ("msgqueue size", "bytes", ResourceLimit::new(819_200, 819_200)),
    ("nice priority", "", ResourceLimit::new(0, 0)),
    ("realtime priority", "", ResourceLimit::new(0, 0)),
    ("realtime timeout", "us", NO_LIMIT),
];

/// The kernel would count the others in real time, or for all containers together.
const ENFORCED: [usize; 7] = [
    libc::RLIMIT_FSIZE as usize,
    libc::RLIMIT_DATA as usize,
    libc::RLIMIT_STACK as usize,
    libc::RLIMIT_CORE as usize,
    libc::RLIMIT_NOFILE as usize,
    libc::RLIMIT_MEMLOCK as usize,
    libc::RLIMIT_AS as usize,
];

// SAFETY: two words, as in `struct rlimit64`.
unsafe impl Plain for ResourceLimit {}

#[derive(Clone, Copy)]
pub(crate) struct ResourceLimits([ResourceLimit; RESOURCES.len()]);

impl ResourceLimits {
    pub fn with_defaults(chosen: &[(usize, ResourceLimit)]) -> ResourceLimits {
        let mut limits = RESOURCES.map(|(.., default)| default);
        for &(resource, limit) in chosen.iter().filter(|(resource, _)| *resource < RESOURCES.len()) {
            limits[resource] = limit;
        }
        let files = &mut limits[libc::RLIMIT_NOFILE as usize];
        *files = ResourceLimit::new(files.soft.min(MAX_OPEN_FILES), files.hard.min(MAX_OPEN_FILES));
        ResourceLimits(limits)
    }

    pub fn get(&self, resource: usize) -> Result<ResourceLimit, Errno> {
        self.0.get(resource).copied().ok_or(Errno::INVAL)
    }

    /// By the rules of setrlimit(2).
    pub fn set(&mut self, resource: usize, new: ResourceLimit, is_privileged: bool) -> Result<(), Errno> {
        if new.soft > new.hard {
            return Err(Errno::INVAL);
        }
        let raises = new.hard > self.get(resource)?.hard;
        let has_too_many_files = resource == libc::RLIMIT_NOFILE as usize && new.hard > MAX_OPEN_FILES;
        if has_too_many_files || (raises && !is_privileged) {
            return Err(Errno::PERM);
        }
        self.0[resource] = new;
        Ok(())
    }

    pub fn may_lock_all_memory(&self) -> bool {
        self.0[libc::RLIMIT_MEMLOCK as usize].soft == UNLIMITED
    }

    /// Sets the real soft limits of a process, or with `None` of this one. It does not allocate.
    pub fn enforce(&self, process: Option<Pid>) {
        let process = process.map_or(0, i32::from);
        let none = std::ptr::null::<ResourceLimit>();
        for resource in ENFORCED {
            let mut real = NO_LIMIT;
            // SAFETY: the kernel writes one structure and reads another, and both live on.
            unsafe {
                libc::syscall(libc::SYS_prlimit64, process, resource, none, &raw mut real);
                let closest = ResourceLimit::new(self.0[resource].soft.min(real.hard), real.hard);
                libc::syscall(libc::SYS_prlimit64, process, resource, &raw const closest, none);
            }
        }
    }

    /// The text of `/proc/PID/limits`.
    pub fn proc_file(&self) -> String {
        let bound = |value: u64| if value == UNLIMITED { "unlimited".into() } else { value.to_string() };
        let mut text = format!("{:25} {:20} {:20} {:10}\n", "Limit", "Soft Limit", "Hard Limit", "Units");
        for ((name, unit, _), limit) in RESOURCES.into_iter().zip(self.0) {
            let width = if unit.is_empty() { 0 } else { 10 };
            text += &format!("Max {name:21} {:20} {:20} {unit:width$}\n", bound(limit.soft), bound(limit.hard));
        }
        text
    }
}
