//! Describes the same machine in every run: its processors, memory, load and random numbers, in
//! system calls and in the files of `/proc` and `/sys`.
//!
//! A file is generated when it is opened. Reading it again through the same descriptor gives the
//! same text.

use std::path::Path;

use rustix::io::Errno;

use crate::HOME;
use crate::handlers::clocks::{SECOND, TICK, write_output};
use crate::kernel;
use crate::process::thread::ThreadState;
use crate::spawn::container::GENERATED_FILE;
use crate::syscall::execution::{CallResult, Outcome};
use crate::world::{World, about};

const MEMORY_KIB: i64 = 8 << 20;
const FREE_KIB: i64 = MEMORY_KIB / 2;
/// The memory that every process appears to use.
pub const RESIDENT_KIB: i64 = 64 << 10;
const VIRTUAL_KIB: i64 = 1 << 20;

/// One call returns at most this many random bytes, as `getrandom` did before Linux 5.18.
const MAX_RANDOM_BYTES: u64 = (32 << 20) - 1;

/// The files in `/proc` that count events on the real machine. Their numbers are shown as 0.
const COUNTERS: &str = "vmstat interrupts softirqs schedstat net/dev net/snmp net/netstat net/sockstat sys/fs/file-nr \
                        pressure/cpu pressure/io pressure/memory";
/// The files that differ from run to run, and are passed through unmodified.
const VARYING: &str = "sched smaps smaps_rollup numa_maps locks zoneinfo pagemap net/tcp net/tcp6 net/udp net/unix";

impl World {
    /// The number of CPUs that programs see, by which runtimes size their pools. Nodes that read
    /// standard input see two, because a task that blocks on it would starve a single worker.
    fn processors(&self) -> u32 {
        if self.inherited.is_some() { 2 } else { 1 }
    }

    pub(crate) fn sched_getaffinity(&mut self, index: usize) -> CallResult {
        let thread = &self.threads[index];
        let [pid, size, mask, ..] = thread.arguments();
        if size as u32 == 0 || size % 8 != 0 {
            return Err(Errno::INVAL);
        } else if pid as i32 != 0 && self.find_own(thread.root, pid as i32).is_none() {
            return Err(Errno::SRCH);
        }
        write_output(thread.tid, mask, &[(1 << self.processors()) - 1]).map(|_| Outcome::Return(8))
    }

    /// The affinity is checked but not changed: all programs share the tracer's processor.
    pub(crate) fn sched_setaffinity(&mut self, index: usize) -> CallResult {
        let thread = &self.threads[index];
        let mask = kernel::read_bytes(thread.tid, thread.registers.rdx, 1).ok_or(Errno::FAULT)?;
        if mask[0] & ((1 << self.processors()) - 1) == 0 { Err(Errno::INVAL) } else { Ok(Outcome::Return(0)) }
    }

    pub(crate) fn getcpu(&mut self, index: usize) -> CallResult {
        let thread = &self.threads[index];
        let written = thread.arguments()[..2].iter().all(|at| *at == 0 || kernel::write(thread.tid, *at, &[0; 4]));
        written.then_some(Outcome::Return(0)).ok_or(Errno::FAULT)
    }

    pub(crate) fn sysinfo(&mut self, index: usize) -> CallResult {
        let thread = &self.threads[index];
        // `struct sysinfo`: uptime, three loads, total and free memory, ..., processes, ..., the unit.
        let uptime = self.uptime_ns(thread.node) / SECOND;
        let info = [uptime, 0, 0, 0, MEMORY_KIB << 10, FREE_KIB << 10, 0, 0, 0, 0, 64, 0, 0, 1];
        write_output(thread.tid, thread.registers.rdi, &info)
    }

    pub(crate) fn getrandom(&mut self, index: usize) -> CallResult {
        let [address, length, flags, ..] = self.threads[index].arguments();
        let exclusive = libc::GRND_RANDOM | libc::GRND_INSECURE;
        if flags as u32 & !(libc::GRND_NONBLOCK | exclusive) != 0 || flags as u32 & exclusive == exclusive {
            return Err(Errno::INVAL);
        }
        self.fill_random(index, &[(address, length)]).map(Outcome::Return)
    }

    /// Fills a thread's buffers from its program's seed, and returns the number of bytes.
    pub(crate) fn fill_random(&mut self, index: usize, buffers: &[(u64, u64)]) -> Result<i64, Errno> {
        let mut total = 0;
        for &(address, length) in buffers {
            let length = length.min(MAX_RANDOM_BYTES - total);
            let rng = &mut self.roots[self.threads[index].root].rng;
            let bytes: Vec<u8> = (0..length.div_ceil(8)).flat_map(|_| rng.next_u64().to_le_bytes()).collect();
            if !kernel::write(self.threads[index].tid, address, &bytes[..length as usize]) {
                return Err(Errno::FAULT);
            }
            total += length;
        }
        Ok(total as i64)
    }

    /// Opens a file below `/proc` or `/sys`. `position` is the index of the path argument.
    pub(crate) fn open_machine_file(&mut self, index: usize, position: usize, path: &Path) -> CallResult {
        let parts: Vec<&str> = path.iter().skip(1).filter_map(|part| part.to_str()).collect();
        let text = match parts[..] {
            // A kernel without control groups, whose limits and usage would be those of assize.
            ["proc", "cgroups"] => return Err(Errno::NOENT),
            ["proc", .., "cgroup"] => Some(String::new()),
            ["sys", "devices", "system", "cpu", "online" | "possible" | "present"] => {
                Some(if self.processors() == 1 { "0\n".into() } else { "0-1\n".into() })
            }
            ["proc", "mounts"] => self.process_file(index, "self", "mounts", false),
            ["proc", _, "task", id, file] | ["proc", id, file] => self.process_file(index, id, file, parts.len() == 5),
            _ => None,
        };
        let Some(text) = text.or_else(|| self.system_file(index, path.to_str()?)) else {
            if let Some(file) = VARYING.split(' ').find(|file| path.starts_with("/proc") && path.ends_with(file)) {
                self.note_unmodelled(index, format!("`{file}` in `/proc`, which shows the real machine"));
            }
            return Ok(Outcome::Run);
        };
        let failed = |error: std::io::Error| Errno::from_io_error(&error).unwrap_or(Errno::IO);
        let (file, seen_as) = match self.threads[index].credentials {
            Some(_) => {
                (format!("/proc/{}/root{GENERATED_FILE}", self.threads[index].tid).into(), GENERATED_FILE.into())
            }
            None => (about(&self.options.folder).join("generated"), format!("{HOME}/nodes/about/generated")),
        };
        // No link that a program has put there is followed.
        std::fs::File::create_new(&file)
            .and_then(|mut file| std::io::Write::write_all(&mut file, text.as_bytes()))
            .map_err(failed)?;
        self.generated_file(self.threads[index].node, &file);
        let result = self.execute_with_path(index, position, &seen_as);
        std::fs::remove_file(file).map_err(failed)?;
        Ok(result.into())
    }

    fn system_file(&mut self, index: usize, path: &str) -> Option<String> {
        let (node, root) = (self.threads[index].node, self.threads[index].root);
        let uptime = self.uptime_ns(node);
        Some(match path.strip_prefix("/proc/")? {
            "uptime" => format!("{0}.{1:02} {0}.{1:02}\n", uptime / SECOND, uptime % SECOND / TICK),
            "loadavg" => "0.00 0.00 0.00 1/64 1\n".into(),
            "meminfo" => {
                let sizes = [
                    ("MemTotal", MEMORY_KIB),
                    ("MemFree", FREE_KIB),
                    ("MemAvailable", FREE_KIB),
                    ("Hugepagesize", 2048),
                ];
                let unused =
                    "Buffers Cached SwapCached Active Inactive SwapTotal SwapFree Dirty Shmem Slab SReclaimable";
                let lines = sizes.into_iter().chain(unused.split(' ').map(|name| (name, 0)));
                lines.map(|(name, kib)| format!("{:15} {kib:8} kB\n", format!("{name}:"))).collect()
            }
            "stat" => {
                let line = |name: String, idle: i64| format!("{name} 0 0 0 {} 0 0 0 0 0 0\n", idle / TICK);
                let each: String = (0..self.processors()).map(|cpu| line(format!("cpu{cpu}"), uptime)).collect();
                let boot = (self.clock.realtime(node, self.clock.now()) - uptime) / SECOND;
                let rest = format!("intr 0\nctxt 0\nbtime {boot}\nprocesses 64\nprocs_running 1\nprocs_blocked 0\n");
                line("cpu ".into(), uptime * i64::from(self.processors())) + &each + &rest
            }
            "cpuinfo" => {
                let real = std::fs::read_to_string(path).ok()?;
                let first = real.split("\n\n").next()?;
                let describe = |cpu: u32| {
                    replace_fields(first, ": ", |name| match name {
                        "processor" | "core id" | "apicid" | "initial apicid" => Some(cpu.to_string()),
                        "siblings" | "cpu cores" => Some(self.processors().to_string()),
                        "cpu MHz" => Some("1000.000".into()),
                        _ => None,
                    }) + "\n"
                };
                (0..self.processors()).map(describe).collect()
            }
            "sys/kernel/random/uuid" => uuid(&mut self.roots[root].rng),
            "sys/kernel/random/boot_id" => uuid(&mut self.options.seed.derive("boot").nth(node as u64).rng()),
            "sys/kernel/random/entropy_avail" => "256\n".into(),
            "diskstats" => String::new(),
            file if COUNTERS.split(' ').any(|counters| Path::new(file).ends_with(counters)) => {
                let below_self = file.rsplit_once("net/").map(|(_, name)| format!("/proc/net/{name}"));
                zero_numbers(&std::fs::read_to_string(below_self.as_deref().unwrap_or(path)).ok()?)
            }
            _ => return None,
        })
    }

    /// A file in the folder of the process or thread `id`, with its times and sizes replaced.
    fn process_file(&self, index: usize, id: &str, file: &str, of_thread: bool) -> Option<String> {
        let reader = &self.threads[index];
        let own_tid = match id {
            "self" => self.processes.get(&reader.process)?.own_pid,
            "thread-self" => reader.own_tid,
            _ => id.parse().ok()?,
        };
        let owner = &self.threads[self.find_own(reader.root, own_tid)?];
        let real = || std::fs::read_to_string(format!("/proc/{}/root/proc/{own_tid}/{file}", reader.tid)).ok();
        let mounts = || {
            let escaped = |path: &Path| path.to_string_lossy().replace(' ', "\\040");
            let working = escaped(&std::fs::read_link(format!("/proc/{}/cwd", owner.tid)).ok()?);
            // The mounts of the run's real folder have its name, which has the time of the run.
            let folder = escaped(&self.options.folder) + "/";
            let is_stable = |line: &&str| {
                let point = line.split(' ').nth(if file == "mounts" { 1 } else { 4 }).unwrap_or_default();
                owner.credentials.is_some()
                    || is_shown_mount(Path::new(point), Path::new(&working)) && !line.contains(&folder)
            };
            Some(real()?.split_inclusive('\n').filter(is_stable).collect::<String>())
        };
        let state = match owner.state {
            ThreadState::Stopped => "T (stopped)",
            ThreadState::Ready | ThreadState::Preempted => "R (running)",
            _ => "S (sleeping)",
        };
        // It is a copy of the tracer.
        let is_init = own_tid == 1 && self.program_below_init(reader.root).is_some();
        Some(match file {
            "cmdline" if is_init => "/sbin/docker-init\0".into(),
            "comm" if is_init => "docker-init\n".into(),
            "environ" if is_init => String::new(),
            "statm" => format!("{} {} 0 0 0 {1} 0\n", VIRTUAL_KIB / 4, RESIDENT_KIB / 4),
            "mounts" => mounts()?,
            "mountinfo" => {
                // Mount ids, anonymous devices and the sources of bind mounts vary.
                let mount = |(id, line): (u32, &str)| {
                    let [_, _, device, _, rest] = *line.splitn(5, ' ').collect::<Vec<_>>() else { return None };
                    let device = if device.starts_with("0:") { format!("0:{id}") } else { device.into() };
                    Some(format!("{id} 1 {device} / {rest}\n"))
                };
                (1..).zip(mounts()?.lines()).filter_map(mount).collect()
            }
            "io" => "rchar wchar syscr syscw read_bytes write_bytes cancelled_write_bytes ".replace(' ', ": 0\n"),
            "status" => replace_fields(&real()?, ":\t", |name| match name {
                "State" => Some(state.into()),
                "VmPeak" | "VmSize" => Some(format!("{VIRTUAL_KIB:8} kB")),
                "VmHWM" | "VmRSS" | "RssAnon" | "VmData" => Some(format!("{RESIDENT_KIB:8} kB")),
                _ if name.starts_with("Vm") || name.starts_with("Rss") => Some(format!("{:8} kB", 0)),
                "SigQ" => Some("0/65536".into()),
                "Cpus_allowed" => Some(((1 << self.processors()) - 1).to_string()),
                "Cpus_allowed_list" => Some(if self.processors() == 1 { "0" } else { "0-1" }.into()),
                "voluntary_ctxt_switches" | "nonvoluntary_ctxt_switches" => Some("0".into()),
                _ => owner.credentials.as_ref()?.status_field(name),
            }),
            "stat" => {
                let real = real()?;
                let (name, fields) = real.rsplit_once(") ")?;
                let cpu_ns =
                    if of_thread || id == "thread-self" { owner.cpu_ns } else { self.process_cpu_ns(owner.process) };
                // The fields are numbered as in proc_pid_stat(5).
                let field = |(number, real): (u32, &str)| match number {
                    3 => state[..1].to_string(),
                    14 => (cpu_ns / TICK).to_string(),
                    18 => "20".into(),
                    22 => (self.processes[&owner.process].started / TICK).to_string(),
                    23 => (VIRTUAL_KIB << 10).to_string(),
                    24 => (RESIDENT_KIB / 4).to_string(),
                    7 | 10..=19 | 35 | 39 | 42..=44 | 52 => "0".into(),
                    _ => real.into(),
                };
                format!("{name}) {}\n", (3..).zip(fields.split_whitespace()).map(field).collect::<Vec<_>>().join(" "))
            }
            _ => return None,
        })
    }
}

/// Whether programs see a mount: system mounts, and those above their working folder. Others change
/// with the host's containers and disks, and would make two runs differ.
fn is_shown_mount(point: &Path, working: &Path) -> bool {
    let is_of_system = ["/proc", "/sys", "/dev", "/etc", HOME].iter().any(|folder| point.starts_with(folder));
    let is_top_level = point.components().count() <= 2;
    (is_of_system || is_top_level || working.starts_with(point)) && !point.starts_with("/sys/fs/cgroup")
}

/// Replaces some values in lines of `name: value`.
fn replace_fields(text: &str, separator: &str, value: impl Fn(&str) -> Option<String>) -> String {
    let line = |line: &str| match line.split_once(':').and_then(|(name, _)| Some((name, value(name.trim())?))) {
        Some((name, value)) => format!("{name}{separator}{value}\n"),
        None => format!("{line}\n"),
    };
    text.lines().map(line).collect()
}

/// Replaces every word that is a number, or `name=number`, and the padding that its width decides.
fn zero_numbers(text: &str) -> String {
    let word = |word: &str| match word.split_once('=') {
        Some((name, _)) => format!("{name}=0"),
        None if word.parse::<f64>().is_ok() => "0".into(),
        None => word.into(),
    };
    text.lines().map(|line| line.split_whitespace().map(word).collect::<Vec<_>>().join(" ") + "\n").collect()
}

/// A line with a UUID of version 4.
fn uuid(rng: &mut base::Rng) -> String {
    let hex = format!("{:016x}{:016x}", rng.next_u64(), rng.next_u64());
    format!("{}-{}-4{}-a{}-{}\n", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mounts_that_come_and_go_are_hidden() {
        let is_shown = |point| is_shown_mount(Path::new(point), Path::new("/mnt/disk/project"));
        assert_eq!(["/", "/home", "/dev/shm", "/srv/nodes/n1/.shm", "/mnt/disk"].map(is_shown), [true; 5]);
        let others = ["/run/docker/netns/1f", "/var/lib/docker/overlay2/1f/merged", "/mnt/usb", "/sys/fs/cgroup/cpu"];
        assert_eq!(others.map(is_shown), [false; 4]);
    }
}
