//! Starts containers: programs with a root folder of their own, and further programs inside them.
//!
//! The kernel provides the mounts and the pid namespace. It knows only one user, so `credentials`
//! and the disk's `owners` emulate the others. The network's `dns` answers for the peers.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;

use crate::disk::ThreadPath;
use crate::identity::credentials::Credentials;
use crate::spawn::mounts::Mount;
use crate::spawn::plan::{Sandbox, SpawnPlan};
use crate::world::{World, open_log};
use crate::{Container, ContainerMount, Program, ProgramId};

/// Where a container finds the files that the tracer generates for `/proc`.
pub const GENERATED_FILE: &str = "/dev/.generated";
/// As under `docker-init`, which itself has started a few threads.
pub const PID_BELOW_INIT: u32 = 7;
const DEVICES: [&str; 6] = ["/dev/full", "/dev/null", "/dev/random", "/dev/tty", "/dev/urandom", "/dev/zero"];
const LINKS: [(&str, &str); 6] = [
    ("/dev/fd", "/proc/self/fd"),
    ("/dev/stdin", "/proc/self/fd/0"),
    ("/dev/stdout", "/proc/self/fd/1"),
    ("/dev/stderr", "/proc/self/fd/2"),
    ("/dev/ptmx", "pts/ptmx"),
    ("/dev/core", "/proc/kcore"),
];

impl World {
    /// Starts a container on a node, whose files were [installed](World::install_files). The program
    /// is searched in its own `PATH`, and gets no other variables.
    ///
    /// # Errors
    /// As [`start`](World::start).
    pub fn start_container(&mut self, node: usize, container: &Container, program: &Program) -> io::Result<ProgramId> {
        self.refuse_links(container)?;
        let mut sandbox = Sandbox::for_container(&container.hostname, mounts(container, &program.dir));
        sandbox.pid = container.has_init.then_some(PID_BELOW_INIT);
        let id = self.spawn_in_container(node, &SpawnPlan::new(program, &sandbox)?, container, program)?;
        let standard = ["/dev", "/dev/shm"].map(|path| ContainerMount::new(None, path, false));
        for mount in standard.iter().chain(&container.mounts).filter(|mount| mount.source.is_none()) {
            self.open_in(id, &mount.target).into_iter().try_for_each(|root| self.adopt_tmpfs(node, &root, mount))?;
        }
        // The mount points and the working folder may be new.
        self.scan_disk(node);
        Ok(id)
    }

    /// Starts a program inside a running container, as `docker exec` does. It ends with the container,
    /// and its output is kept only in its log.
    ///
    /// # Errors
    /// If the container has ended, and as [`start`](World::start).
    pub fn exec_in(&mut self, container: ProgramId, program: &Program) -> io::Result<ProgramId> {
        let root = &self.roots[container.0 as usize];
        let (node, settings) = (root.node, root.container.clone().filter(|_| root.exit.is_none()));
        let pidfd = crate::kernel::open_pidfd(root.init, 0);
        let (settings, pidfd) = settings.zip(pidfd).ok_or(io::Error::other("its container is not running"))?;
        let mut sandbox = Sandbox::for_container("", Vec::new());
        sandbox.joins = Some(pidfd);
        let id = self.spawn_in_container(node, &SpawnPlan::new(program, &sandbox)?, &settings, program)?;
        let root = &mut self.roots[id.0 as usize];
        (root.namespace, root.output_bytes) = (container.0 as usize, crate::inspect::output::MAX_TIMED_OUTPUT_BYTES);
        // The process that has forked it is outside the namespace.
        if let Some(outside) = self.find(self.roots[id.0 as usize].init) {
            self.threads[outside].own_tid = -1;
        }
        Ok(id)
    }

    /// An `O_PATH` descriptor of a file, as a running container sees it.
    pub fn open_in(&self, container: ProgramId, path: &Path) -> Option<OwnedFd> {
        ThreadPath { tid: self.roots[container.0 as usize].process, path: path.into() }.open(OFlags::empty())
    }

    /// These paths are resolved on this machine, where a link of a container could lead anywhere.
    fn refuse_links(&self, container: &Container) -> io::Result<()> {
        let sources = container.mounts.iter().filter_map(|mount| Some((mount.source.clone()?, &*mount.target)));
        let standard = ["dev", "proc", "sys"].map(|name| (container.root.join(name), Path::new(name)));
        for (path, target) in sources.chain(standard).filter(|(path, _)| path.starts_with(&self.options.folder)) {
            if path.ancestors().take_while(|it| *it != self.options.folder).any(Path::is_symlink) {
                return Err(io::Error::other(format!("its mount `{}` is behind a symbolic link", target.display())));
            }
        }
        Ok(())
    }

    fn spawn_in_container(
        &mut self,
        node: usize,
        plan: &SpawnPlan,
        container: &Container,
        program: &Program,
    ) -> io::Result<ProgramId> {
        let (input, log): (OwnedFd, _) = (std::fs::File::open("/dev/null")?.into(), open_log(&program.log)?);
        let id = self.spawn(node, plan, [&input, &log, &log], &log)?;
        let root = &mut self.roots[id.0 as usize];
        root.container = Some(container.clone());
        let (init, credentials) = (root.init, Some(Credentials::new(&container.user).into()));
        self.find(init).into_iter().for_each(|thread| self.threads[thread].credentials.clone_from(&credentials));
        self.finish_spawn(id, plan)
    }

    /// Whether a process is process 1 of a container, which gets only the signals that it handles.
    pub(crate) fn is_container_init(&self, root: usize, process: i32) -> bool {
        let program = &self.roots[root];
        program.container.is_some() && program.namespace == root && program.init == process
    }

    /// The program of a container with an init process, which passes signals on to it.
    pub(crate) fn program_below_init(&self, root: usize) -> Option<i32> {
        let container = &self.roots[self.roots[root].namespace];
        container.container.as_ref().filter(|it| it.has_init).map(|_| container.process)
    }

    /// The processes in the pid namespace of a program, in the same order in every run.
    pub(crate) fn processes_beside(&self, root: usize) -> Vec<i32> {
        let namespace = self.roots[root].namespace;
        let threads = self.threads.iter().filter(|it| self.roots[it.root].namespace == namespace && !it.is_dead());
        threads.filter(|it| it.tid == it.process && it.own_tid > 0).map(|it| it.process).collect()
    }
}

/// The sources are opened before the root changes, and attached after it. So the kernel resolves the
/// image's symbolic links, and none leads out of the container.
fn mounts(container: &Container, working_folder: &Path) -> Vec<Mount> {
    let bind = |path: &str, is_read_only| ContainerMount::new(Some(path.into()), path, is_read_only);
    let tmpfs = |path: &str| ContainerMount::new(None, path, false);
    let standard = [bind("/proc", false), bind("/sys", true), tmpfs("/dev"), tmpfs("/dev/shm")];
    let devices = DEVICES.into_iter().filter(|device| Path::new(device).exists()).map(|device| bind(device, false));
    let all = standard.into_iter().chain(devices).chain(container.mounts.iter().cloned());
    // A later mount replaces one with the same target, and folders come before what is in them.
    let by_target: BTreeMap<PathBuf, ContainerMount> = all.map(|mount| (mount.target.clone(), mount)).collect();
    let root = &container.root;
    let (mut before, mut after) =
        (vec![Mount::Bind(root.clone(), root.clone()), Mount::Proc, Mount::Sysfs], Vec::new());
    let folders = |path: &Path| Vec::from_iter(path.ancestors().map(|it| Mount::Folder(it.into()))).into_iter().rev();
    for (slot, ContainerMount { source, target, is_read_only, .. }) in by_target.into_values().enumerate() {
        after.extend(target.parent().into_iter().flat_map(folders));
        after.push(if source.as_ref().is_none_or(|it| it.is_dir()) { Mount::Folder } else { Mount::File }(
            target.clone(),
        ));
        after.push(if source.is_some() { Mount::Attach(slot, target.clone()) } else { Mount::Tmpfs(target.clone()) });
        before.extend(source.map(|source| Mount::Open(source, slot)));
        after.extend(is_read_only.then_some(Mount::ReadOnly { target, with_submounts: true }));
    }
    after.extend([Mount::Folder("/dev/pts".into()), Mount::Terminals]);
    after.extend(LINKS.map(|(link, target)| Mount::Link(target.into(), link.into())));
    after.extend(folders(working_folder));
    after.extend(container.is_read_only.then(|| Mount::ReadOnly { target: "/".into(), with_submounts: false }));
    before.into_iter().chain([Mount::Root(root.clone())]).chain(after).collect()
}
