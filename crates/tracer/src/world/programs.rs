//! Starts and ends programs and containers.

use std::collections::BTreeSet;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::time::SystemTime;

use rustix::fs::OFlags;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socketpair};

use super::World;
use super::syscalls::seccomp_filter;
use crate::control::lifecycle;
use crate::control::signals::signal_process;
use crate::data::{ConnectionId, Container, ContainerUser, Event, Exit, Program, ProgramId, ProjectView, name};
use crate::handlers::project_files::ProjectFiles;
use crate::identity::{Credentials, USER};
use crate::ids::NodeIndex;
use crate::kernel::procfs::thread_name;
use crate::kernel::{PidFd, ThreadPath, file_id, signals};
use crate::project::ProjectPath;
use crate::spawn::container::tmpfs_mounts;
use crate::spawn::host::describe_user_of_nodes;
use crate::spawn::{Environment, Sandbox, SpawnPlan, Streams, inherited_environment};

impl World {
    /// From now on programs start as if they were our children on one machine: they inherit our
    /// environment, see two processors, and have different process ids. Otherwise each has a clean
    /// environment and one processor, and each node counts its own ids.
    pub fn start_as_children(&mut self) {
        self.inherited = Some(inherited_environment());
        // A task that blocks on standard input would starve a runtime's single worker.
        self.machine.set_processors(2);
    }

    /// From now on, programs outside containers have UTC and fixed limits, and look up this machine's
    /// files in no time. So the length of our `PATH` and the depth of our working folder change nothing.
    pub fn isolate_from_caller(&mut self) {
        self.is_isolated = true;
    }

    /// From now on, programs outside containers see the folder `project` at a fixed path, and its sources
    /// with the time `modified`. `spellings` are the forms that its real path has in commands.
    ///
    /// # Errors
    /// If the run folder cannot be written.
    pub fn isolate_from_checkout(
        &mut self,
        project: &Path,
        spellings: &[String],
        modified: SystemTime,
    ) -> io::Result<()> {
        self.project_path = ProjectPath::new(project, spellings, &self.options.folder)?;
        self.project_files = Some(ProjectFiles::new(project, modified));
        Ok(())
    }

    /// For a world without containers. From now on, the nodes' user has this name. If root has made the world,
    /// they also own only the files that the run has created, and may do with the rest what every user may.
    /// Returns whether that is so.
    ///
    /// # Errors
    /// If the run folder cannot be written.
    pub fn run_nodes_as(&mut self, name: &str) -> io::Result<bool> {
        describe_user_of_nodes(&self.options.folder, name)?;
        self.user_of_nodes = Some(name.into());
        let user = ContainerUser { ids: [USER; 2], ..ContainerUser::default() };
        self.rights_of_nodes = self.storage.separate_from_root().then(|| Credentials::new(&user));
        Ok(self.rights_of_nodes.is_some())
    }

    /// From now on, Python outside containers keeps what it compiles in its node's
    /// [`BYTECODE_FOLDER`](crate::BYTECODE_FOLDER), which ends with the world. Wherever Python has such a folder, it
    /// still finds the modules that were installed with their bytecode.
    pub fn cache_bytecode(&mut self) {
        self.caches_bytecode = true;
    }

    /// Gives the next programs other process ids than a new world does. The nodes' disks may have the
    /// pid files of an earlier one.
    pub fn skip_process_ids(&mut self) {
        (0..self.options.nodes).for_each(|node| self.processes.ids[NodeIndex(node)].skip());
    }

    /// A text for programs, with the [project's](World::isolate_from_checkout) fixed path for its real one.
    pub fn with_fixed_paths(&self, text: &str) -> String {
        self.project_path.as_ref().map_or_else(|| text.into(), |project| project.rewrite(text))
    }

    /// Starts a program on a node.
    ///
    /// # Errors
    /// If it cannot be started at all: [`setup_hint`](crate::setup_hint) explains it. A program that
    /// is not found ends with code 127, and its log says why.
    pub fn start(&mut self, node: usize, program: &Program) -> io::Result<ProgramId> {
        self.start_on_host(NodeIndex(node), program, &Streams::logged(&program.log)?)
    }

    /// Starts a program on a node. Its standard input and output become a client connection.
    ///
    /// # Errors
    /// As [`start`](World::start).
    pub fn start_piped(&mut self, node: usize, program: &Program) -> io::Result<(ProgramId, ConnectionId)> {
        let node = NodeIndex(node);
        let (ours, theirs) = socketpair(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
        let streams = Streams::piped(theirs, &program.log)?;
        let running = self.start_on_host(node, program, &streams)?;
        Ok((running, self.network.adopt_pipe(ours, node)?))
    }

    /// Starts a container on a node, whose files were [installed](World::install_layers). The program
    /// is searched in its own `PATH`, and gets no other variables.
    ///
    /// # Errors
    /// As [`start`](World::start).
    pub fn start_container(&mut self, node: usize, container: &Container, program: &Program) -> io::Result<ProgramId> {
        let node = NodeIndex(node);
        let sandbox = Sandbox::for_container(&self.options.folder, container, program)?;
        let (streams, console) = Streams::for_container(container, &program.log)?;
        let id = self.spawn(node, program, &sandbox, &streams)?;
        self.processes.set_console(id, console);
        for mount in tmpfs_mounts(container) {
            if let Some(root) = self.open_in(id, &mount.target) {
                self.storage.adopt_tmpfs(node, &root, &mount, &self.clock)?;
            }
        }
        if let Some(terminal) = self.open_in(id, Path::new("/dev/pts/0")) {
            let [user, _] = container.user.ids;
            self.storage.adopt_terminal(&rustix::fs::fstat(terminal)?, user);
        }
        // The mount points and the working folder may be new.
        self.storage.adopt_new_files(node, &self.clock);
        Ok(id)
    }

    /// Starts a program inside a running container, as `docker exec` does. The processes that it leaves
    /// behind end with the container, and its output is kept only in its log.
    ///
    /// # Errors
    /// If the container has ended, and as [`start`](World::start).
    pub fn exec_in(&mut self, container: ProgramId, program: &Program) -> io::Result<ProgramId> {
        let running = self.processes.program(container);
        let not_running = || io::Error::other("its container is not running");
        if running.exit.is_some() {
            return Err(not_running());
        }
        let settings = running.container.as_ref().ok_or_else(not_running)?;
        let init = PidFd::of_process(running.init).ok_or_else(not_running)?;
        let sandbox = Sandbox::joining(settings, container, init);
        let id = self.spawn(running.node, program, &sandbox, &Streams::logged(&program.log)?)?;
        self.inspection.output.ignore(id);
        Ok(id)
    }

    /// An `O_PATH` descriptor of a file, as a running container sees it.
    pub fn open_in(&self, container: ProgramId, path: &Path) -> Option<OwnedFd> {
        let tid = self.processes.program(container).main.into();
        ThreadPath { tid, path: path.into() }.open(OFlags::empty())
    }

    /// Slows a program down while it sends the same requests again and again, without a pause.
    pub fn limit_polling(&mut self, program: ProgramId) {
        self.scheduler.polling.watch(program);
    }

    /// Slows every thread down that keeps connecting without a pause, and does nothing else.
    pub fn limit_reconnects(&mut self) {
        self.scheduler.polling.reconnects.get_or_insert_default();
    }

    /// Slows every thread down that keeps sending to its own node, or logging the same lines, without a pause.
    pub fn limit_local_loops(&mut self) {
        self.scheduler.polling.watch_local_loops();
    }

    /// How a program ended, if it has.
    pub fn exit(&self, running: ProgramId) -> Option<Exit> {
        self.processes.program(running).exit
    }

    /// When a program ended by itself, if it has.
    pub fn exit_time(&self, running: ProgramId) -> Option<base::Time> {
        self.processes.program(running).exit_time
    }

    /// The number of live processes of a program.
    pub fn processes(&self, running: ProgramId) -> usize {
        let all = self.processes.of_program(running);
        all.into_iter().filter(|process| self.processes.live_thread(*process).is_some()).count()
    }

    /// The ids that the live processes of a node have on this machine.
    pub fn process_ids(&self, node: usize) -> Vec<u32> {
        let ids = self.processes.live_threads_on(NodeIndex(node)).map(|thread| i32::from(thread.process) as u32);
        BTreeSet::from_iter(ids).into_iter().collect()
    }

    /// The same for one program.
    pub fn process_ids_of(&self, running: ProgramId) -> Vec<u32> {
        self.processes.of_program(running).into_iter().map(|process| i32::from(process) as u32).collect()
    }

    /// Kills a program and all its descendants at once. Returns how many processes there were.
    pub fn kill(&mut self, running: ProgramId) -> usize {
        let count = self.processes(running);
        lifecycle::kill_program(&mut self.processes, &mut self.scheduler, running);
        self.follow_process_events();
        count
    }

    /// Kills the first process of a program [in a container](World::exec_in), and not its children.
    pub fn kill_first_process(&mut self, running: ProgramId) {
        lifecycle::kill_main_process(&mut self.processes, &mut self.scheduler, running);
        self.follow_process_events();
    }

    /// Kills the worker process of these programs that has made the latest call. Returns its name.
    pub fn kill_worker(&mut self, programs: &[ProgramId]) -> Option<String> {
        let live = self.processes.threads().filter(|thread| thread.is_live() && programs.contains(&thread.program));
        let workers = live.filter(|thread| self.processes.process(thread.process).is_some_and(|it| it.is_worker));
        let process = workers.max_by_key(|thread| thread.last_call)?.process;
        let name = thread_name(process.into()).unwrap_or_default();
        signals::send(process, libc::SIGKILL);
        lifecycle::reap_process(&mut self.processes, &mut self.scheduler, process, None);
        self.follow_process_events();
        Some(name)
    }

    /// Sends SIGTERM to every process of a program, or a container's stop signal to its program.
    /// Returns how many processes there are.
    pub fn terminate(&mut self, running: ProgramId) -> usize {
        let program = self.processes.program(running);
        let signal = program.container.as_ref().map_or(libc::SIGTERM, |container| container.stop_signal);
        if signal == libc::SIGKILL {
            return self.kill(running);
        }
        let mut targets = self.processes.of_program(running);
        if program.container.is_some() {
            targets.retain(|process| *process == program.main);
        }
        for process in targets {
            signals::send(process, signal);
            signal_process(&mut self.processes, &mut self.scheduler, process, signal);
        }
        self.processes(running)
    }

    pub(crate) fn kill_programs_on(&mut self, node: NodeIndex) {
        let on_node = self.processes.programs().iter().filter(|program| program.node == node);
        for program in Vec::from_iter(on_node.map(|program| program.id)) {
            self.kill(program);
        }
    }

    fn start_on_host(&mut self, node: NodeIndex, program: &Program, streams: &Streams) -> io::Result<ProgramId> {
        let mut sandbox = self.host_sandbox(node, program)?;
        sandbox.choose_view(&self.options.folder, self.writable_files.as_ref(), ProjectView::Private);
        if let Some(name) = &self.user_of_nodes
            && !self.storage.is_client_node(node)
        {
            sandbox.show_user_of_nodes(name);
        }
        self.start_in_sandbox(node, program, sandbox, streams)
    }

    pub(super) fn host_sandbox(&mut self, node: NodeIndex, program: &Program) -> io::Result<Sandbox> {
        if let Some(inherited) = self.inherited.clone() {
            return self.child_sandbox(node, program, &inherited);
        }
        let mut sandbox = self.sandbox_with(node, program, &Environment::new())?;
        if self.caches_bytecode {
            sandbox.cache_bytecode();
        }
        let is_of_clients = node == NodeIndex(self.client_node());
        Ok(if is_of_clients { sandbox } else { sandbox.with_pid(self.processes.ids[node].next()).leading_group() })
    }

    /// All children share the process ids of the clients' node, as if they ran on one machine.
    pub(super) fn child_sandbox(
        &mut self,
        node: NodeIndex,
        program: &Program,
        inherited: &Environment,
    ) -> io::Result<Sandbox> {
        let clients = NodeIndex(self.client_node());
        let mut sandbox = self.sandbox_with(node, program, inherited)?;
        sandbox.show_callers_home();
        Ok(sandbox.with_pid(self.processes.ids[clients].next()))
    }

    fn sandbox_with(&mut self, node: NodeIndex, program: &Program, inherited: &Environment) -> io::Result<Sandbox> {
        self.storage.prepare(node, &self.clock)?;
        Sandbox::on_host(&self.options.folder, name(node.into(), self.options.nodes), program, inherited)
    }

    pub(super) fn start_in_sandbox(
        &mut self,
        node: NodeIndex,
        program: &Program,
        mut sandbox: Sandbox,
        streams: &Streams,
    ) -> io::Result<ProgramId> {
        let mut program = program.clone();
        if let Some(project) = &self.project_path {
            sandbox.show_project(project);
            program = project.rewrite_program(&program);
        }
        let sandbox = if self.is_isolated { sandbox.isolated() } else { sandbox };
        self.spawn(node, &program, &sandbox, streams)
    }

    /// Creates the first process of a program, and makes it known to the parts.
    pub(super) fn spawn(
        &mut self,
        node: NodeIndex,
        program: &Program,
        sandbox: &Sandbox,
        streams: &Streams,
    ) -> io::Result<ProgramId> {
        let container = sandbox.container.as_ref();
        let plan = SpawnPlan::new(program, sandbox, seccomp_filter(sandbox))?;
        self.network.power_on(node)?;
        let process = plan.start(streams)?;
        let log = rustix::fs::fstat(&streams.log)?;
        self.storage.forget_if_empty(&log);
        let id = self.processes.add_program(node, process, file_id(&log), container.cloned());
        self.machine.add_program(id, node);
        let thread = self.processes.add_thread(process.into(), id, None, self.clock.now());
        if let Some(container) = sandbox.joined_program {
            self.processes.join_namespace(id, container);
        }
        self.processes.set_limits(process, sandbox.limits());
        self.scheduler.add(thread, node);
        self.identities.start(thread, container.map(|container| &container.user));
        self.inspection.add_thread(thread);
        self.run_until_exec(id)?;
        if let Some(error) = plan.spawn_error(streams) {
            self.events.retain(|event| *event != Event::Ended(id));
            return Err(error);
        }
        Ok(id)
    }
}
