//! The files of `/proc` and `/sys` that describe the machine.
//!
//! A file is generated when it is opened. Reading it again through the same descriptor gives the
//! same text.

use std::path::Path;

use rustix::io::Errno;

use super::process_files::{ProcessFolder, ProcessView};
use super::text::{replace_fields, zero_numbers};
use super::{FREE_KIB, MEMORY_KIB, Machine, PROCESS_COUNT};
use crate::ids::NodeIndex;
use crate::syscall::Syscall;
use crate::time::{Clock, SECOND, TICK};

/// The files in `/proc` that count events on the real machine. Their numbers are shown as 0.
const COUNTERS: &str = "vmstat interrupts softirqs schedstat net/dev net/snmp net/netstat net/sockstat sys/fs/file-nr \
                        pressure/cpu pressure/io pressure/memory";
/// The files that differ from run to run, and are passed through unmodified.
const VARYING: &str = "sched smaps smaps_rollup numa_maps locks zoneinfo pagemap net/tcp net/tcp6 net/udp net/unix";

impl Machine {
    /// The text of a file below `/proc` or `/sys`; `None` if the caller gets the real one.
    pub fn file(
        &mut self,
        call: &mut Syscall,
        path: &Path,
        view: ProcessView<'_>,
        clock: &Clock,
    ) -> Result<Option<String>, Errno> {
        let parts: Vec<&str> = path.iter().skip(1).filter_map(|part| part.to_str()).collect();
        let folder = |id| ProcessFolder::find(self, view, call.thread, id);
        let text = match parts[..] {
            // A kernel without control groups, whose limits and usage would be those of assize.
            ["proc", "cgroups"] => return Err(Errno::NOENT),
            ["proc", .., "cgroup"] => Some(String::new()),
            ["sys", "devices", "system", "cpu", "online" | "possible" | "present"] => {
                Some(self.processor_list() + "\n")
            }
            ["proc", "mounts"] => folder("self").and_then(|it| it.file("mounts")),
            ["proc", _, "task", id, file] => folder(id).and_then(|it| it.of_thread().file(file)),
            ["proc", id, file] => folder(id).and_then(|it| it.file(file)),
            _ => None,
        };
        let text = text.or_else(|| self.system_file(call, path.to_str()?, clock));
        if text.is_none()
            && path.starts_with("/proc")
            && let Some(file) = VARYING.split(' ').find(|file| path.ends_with(file))
        {
            call.note_unmodelled(format!("`{file}` in `/proc`, which shows the real machine"));
        }
        Ok(text)
    }

    fn system_file(&mut self, call: &Syscall, path: &str, clock: &Clock) -> Option<String> {
        let uptime = clock.uptime(call.node);
        Some(match path.strip_prefix("/proc/")? {
            "uptime" => format!("{0}.{1:02} {0}.{1:02}\n", uptime / SECOND, uptime % SECOND / TICK),
            "loadavg" => format!("0.00 0.00 0.00 1/{PROCESS_COUNT} 1\n"),
            "meminfo" => meminfo(),
            "stat" => self.stat(call.node, clock),
            "cpuinfo" => self.cpuinfo()?,
            "sys/kernel/random/uuid" => uuid(self.generator(call.program)),
            "sys/kernel/random/boot_id" => uuid(&mut self.node_seed("boot", call.node).rng()),
            "sys/kernel/random/entropy_avail" => "256\n".into(),
            "diskstats" => String::new(),
            file if COUNTERS.split(' ').any(|counters| Path::new(file).ends_with(counters)) => {
                let below_self = file.rsplit_once("net/").map(|(_, name)| format!("/proc/{}/net/{name}", call.tid));
                zero_numbers(&std::fs::read_to_string(below_self.as_deref().unwrap_or(path)).ok()?)
            }
            _ => return None,
        })
    }

    fn stat(&self, node: NodeIndex, clock: &Clock) -> String {
        let uptime = clock.uptime(node);
        let boot = (clock.realtime(node, clock.now()) - uptime) / SECOND;
        let line = |name: &str, idle: i64| format!("{name} 0 0 0 {} 0 0 0 0 0 0\n", idle / TICK);
        let all = line("cpu ", uptime * i64::from(self.processors));
        let each: String = (0..self.processors).map(|cpu| line(&format!("cpu{cpu}"), uptime)).collect();
        format!(
            "{all}{each}intr 0\nctxt 0\nbtime {boot}\nprocesses {PROCESS_COUNT}\nprocs_running 1\nprocs_blocked 0\n"
        )
    }

    fn cpuinfo(&self) -> Option<String> {
        let real = std::fs::read_to_string("/proc/cpuinfo").ok()?;
        let first = real.split("\n\n").next()?;
        let describe = |cpu: u32| {
            replace_fields(first, ": ", |name| match name {
                "processor" | "core id" | "apicid" | "initial apicid" => Some(cpu.to_string()),
                "siblings" | "cpu cores" => Some(self.processors.to_string()),
                "cpu MHz" => Some("1000.000".into()),
                _ => None,
            }) + "\n"
        };
        Some((0..self.processors).map(describe).collect())
    }
}

fn meminfo() -> String {
    let sizes = [("MemTotal", MEMORY_KIB), ("MemFree", FREE_KIB), ("MemAvailable", FREE_KIB), ("Hugepagesize", 2048)];
    let unused = "Buffers Cached SwapCached Active Inactive SwapTotal SwapFree Dirty Shmem Slab SReclaimable";
    let lines = sizes.into_iter().chain(unused.split(' ').map(|name| (name, 0)));
    lines.map(|(name, kib)| format!("{:15} {kib:8} kB\n", format!("{name}:"))).collect()
}

/// A line with a UUID of version 4.
fn uuid(rng: &mut base::Rng) -> String {
    let hex = format!("{:016x}{:016x}", rng.next_u64(), rng.next_u64());
    format!("{}-{}-4{}-a{}-{}\n", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..])
}
