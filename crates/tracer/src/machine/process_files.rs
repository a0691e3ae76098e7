//! The files in `/proc/PID`, with their times, sizes and mounts replaced.

use std::path::Path;

use super::text::replace_fields;
use super::{Machine, RESIDENT_KIB, VIRTUAL_KIB};
use crate::data::Container;
use crate::data::HOME;
use crate::identity::Identities;
use crate::ids::{OwnTid, ThreadId};
use crate::process::{Processes, Thread};
use crate::scheduler::{Scheduler, ThreadState};
use crate::time::TICK;

/// What these files are made from.
#[derive(Clone, Copy)]
pub(crate) struct ProcessView<'a> {
    pub processes: &'a Processes,
    pub scheduler: &'a Scheduler,
    pub identities: &'a Identities,
    pub run_folder: &'a Path,
}

/// The folder of a process or a thread, as some thread reads it.
pub(super) struct ProcessFolder<'a> {
    machine: &'a Machine,
    view: ProcessView<'a>,
    reader: &'a Thread,
    owner: &'a Thread,
    is_of_thread: bool,
}

impl<'a> ProcessFolder<'a> {
    /// The folder `/proc/NAME`.
    pub fn find(machine: &'a Machine, view: ProcessView<'a>, reader: ThreadId, name: &str) -> Option<Self> {
        let reader = &view.processes[reader];
        let own_tid = match name {
            "self" => view.processes.process(reader.process)?.own_pid,
            "thread-self" => reader.own_tid,
            _ => OwnTid(name.parse().ok()?),
        };
        let owner = view.processes.find_own(reader.program, own_tid)?;
        Some(ProcessFolder { machine, view, reader, owner, is_of_thread: name == "thread-self" })
    }

    /// The folder of the same name below `task`.
    pub fn of_thread(self) -> Self {
        ProcessFolder { is_of_thread: true, ..self }
    }

    pub fn file(&self, name: &str) -> Option<String> {
        // It is a copy of the tracer.
        let is_init =
            self.owner.own_tid == OwnTid(1) && self.view.processes.child_of_init(self.reader.program).is_some();
        Some(match name {
            "cmdline" if is_init => "/sbin/docker-init\0".into(),
            "comm" if is_init => "docker-init\n".into(),
            "environ" if is_init => String::new(),
            "statm" => format!("{} {} 0 0 0 {1} 0\n", pages(VIRTUAL_KIB), pages(RESIDENT_KIB)),
            "mounts" => self.stable_mounts(name)?,
            "mountinfo" => renumber_mounts(&self.stable_mounts(name)?),
            "io" => "rchar wchar syscr syscw read_bytes write_bytes cancelled_write_bytes ".replace(' ', ": 0\n"),
            "status" => replace_fields(&self.real(name)?, ":\t", |field| self.status_field(field)),
            "limits" => self.view.processes.process(self.owner.process)?.limits?.proc_file(),
            "stat" => self.stat()?,
            _ => return None,
        })
    }

    fn real(&self, name: &str) -> Option<String> {
        std::fs::read_to_string(format!("/proc/{}/root/proc/{}/{name}", self.reader.tid, self.owner.own_tid)).ok()
    }

    /// The lines of `mounts` or `mountinfo` that every run has.
    fn stable_mounts(&self, name: &str) -> Option<String> {
        let escaped = |path: &Path| path.to_string_lossy().replace(' ', "\\040");
        let working = escaped(&std::fs::read_link(format!("/proc/{}/cwd", self.owner.tid)).ok()?);
        let real = self.real(name)?;
        let mount_point_column = if name == "mounts" { 1 } else { 4 };
        if let Some(container) = &self.view.processes.program(self.owner.program).container {
            return Some(real.lines().map(|line| container_mount(container, line, mount_point_column)).collect());
        }
        // The mounts of the run's real folder have its name, which has the time of the run.
        let run_folder = escaped(self.view.run_folder) + "/";
        let is_stable = |line: &&str| {
            let point = line.split(' ').nth(mount_point_column).unwrap_or_default();
            is_shown_mount(Path::new(point), Path::new(&working)) && !line.contains(&run_folder)
        };
        Some(real.split_inclusive('\n').filter(is_stable).collect())
    }

    fn state(&self) -> &'static str {
        match self.view.scheduler[self.owner.id].state() {
            ThreadState::Stopped => "T (stopped)",
            ThreadState::Ready | ThreadState::Preempted => "R (running)",
            _ => "S (sleeping)",
        }
    }

    fn status_field(&self, name: &str) -> Option<String> {
        match name {
            "State" => Some(self.state().into()),
            "VmPeak" | "VmSize" => Some(format!("{VIRTUAL_KIB:8} kB")),
            "VmHWM" | "VmRSS" | "RssAnon" | "VmData" => Some(format!("{RESIDENT_KIB:8} kB")),
            _ if name.starts_with("Vm") || name.starts_with("Rss") => Some(format!("{:8} kB", 0)),
            "SigQ" => Some("0/65536".into()),
            "Cpus_allowed" => Some(format!("{:x}", self.machine.processor_mask())),
            "Cpus_allowed_list" => Some(self.machine.processor_list()),
            "voluntary_ctxt_switches" | "nonvoluntary_ctxt_switches" => Some("0".into()),
            _ => self.view.identities.of(self.owner.id)?.status_field(name),
        }
    }

    fn stat(&self) -> Option<String> {
        let processes = self.view.processes;
        let real = self.real("stat")?;
        let (name, fields) = real.rsplit_once(") ")?;
        let cpu_ns = if self.is_of_thread { self.owner.cpu_ns() } else { processes.cpu_ns(self.owner.process) };
        let started = processes.process(self.owner.process)?.started;
        // The fields are numbered as in proc_pid_stat(5).
        let field = |(number, real): (u32, &str)| match number {
            3 => self.state()[..1].to_string(),
            14 => (cpu_ns / TICK).to_string(),
            18 => "20".into(), // the priority
            22 => (started / TICK).to_string(),
            23 => (VIRTUAL_KIB << 10).to_string(),
            24 => pages(RESIDENT_KIB).to_string(),
            7 | 10..=19 | 35 | 39 | 42..=44 | 52 => "0".into(),
            _ => real.into(),
        };
        let fields: Vec<String> = (3..).zip(fields.split_whitespace()).map(field).collect();
        Some(format!("{name}) {}\n", fields.join(" ")))
    }
}

/// A container's root and volumes look the same on every file system, and with or without an overlay.
fn container_mount(container: &Container, line: &str, mount_point_column: usize) -> String {
    let columns = Vec::from_iter(line.split(' '));
    let point = columns.get(mount_point_column).copied().unwrap_or_default();
    let is_of_system = ["/proc", "/sys", "/dev"].iter().any(|folder| Path::new(point).starts_with(folder));
    let is_tmpfs = container.mounts.iter().any(|mount| mount.source.is_none() && mount.target == Path::new(point));
    if is_of_system || is_tmpfs {
        return format!("{line}\n");
    }
    let is_read_only = columns.iter().any(|options| options.split(',').next() == Some("ro"));
    let access = if is_read_only { "ro" } else { "rw" };
    match mount_point_column {
        1 => format!("/dev/root {point} ext4 {access},relatime 0 0\n"),
        _ => format!("0 0 0:0 / {point} {access},relatime - ext4 /dev/root rw\n"),
    }
}

/// Mount ids, anonymous devices and the sources of bind mounts vary.
fn renumber_mounts(mountinfo: &str) -> String {
    let mount = |(id, line): (u32, &str)| {
        let [_, _, device, _, rest] = *line.splitn(5, ' ').collect::<Vec<_>>() else { return None };
        let device = if device.starts_with("0:") { format!("0:{id}") } else { device.into() };
        Some(format!("{id} 1 {device} / {rest}\n"))
    };
    (1..).zip(mountinfo.lines()).filter_map(mount).collect()
}

/// Whether programs see a mount: system mounts, and those above their working folder. Others change
/// with the host's containers and disks, and would make two runs differ.
fn is_shown_mount(point: &Path, working: &Path) -> bool {
    let is_of_system = ["/proc", "/sys", "/dev", "/etc", HOME].iter().any(|folder| point.starts_with(folder));
    let is_top_level = point.components().count() <= 2;
    // These are the folders of the project and of `PATH` that happen to lie there.
    let is_temporary = |folder: &Path| ["/tmp", "/dev/shm", ".tmp", ".shm"].iter().any(|name| folder.ends_with(name));
    if point.ancestors().skip(1).any(is_temporary) {
        return false;
    }
    (is_of_system || is_top_level || working.starts_with(point)) && !point.starts_with("/sys/fs/cgroup")
}

fn pages(kib: i64) -> i64 {
    (kib << 10) / rustix::param::page_size() as i64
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
        assert!(!is_shown("/srv/nodes/n1/.tmp/project"));
    }
}
