//! Implements [`CommandHost`]: the plan's commands are programs on the clients' node, or in
//! a service.

use std::net::TcpListener;
use std::path::Path;

use base::NodeId;
use runner::{CommandHost, HostCommand, ServiceSandbox};
use sut::{Site, System};
use tracer::{Exit, ProjectView, World};

use super::VirtualCluster;

impl CommandHost for VirtualCluster<'_> {
    fn deployed(&self) -> (&System, &Site) {
        (self.system, self.site)
    }

    fn start_command(&mut self, command: &HostCommand) -> Result<usize, String> {
        let in_service = |service: &String| self.supervised(|it, world| it.exec(command, service, world));
        let started = match command.service.as_ref().and_then(in_service) {
            Some(started) => started.map_err(|error| error.to_string())?,
            None => {
                let mut program = self.helper_program(command.words[0].clone().into(), command.words[1..].to_vec(), "");
                program.env.clone_from(&command.env);
                program.env.extend_from_slice(&self.test_variables);
                program.log.clone_from(&command.output);
                let view = if command.test.is_some() { ProjectView::Original } else { ProjectView::Private };
                let world = &mut self.shared.borrow_mut().world;
                world.start_test(&program, view).map_err(|error| tracer::setup_hint(&error))?
            }
        };
        if self.limits_polling
            && let Some(world) = self.shared.borrow_mut().world.world_mut()
        {
            world.limit_polling(started);
        }
        self.host_commands.push(started);
        Ok(self.host_commands.len() - 1)
    }

    fn exit_code(&mut self, id: usize) -> Option<i32> {
        self.shared.borrow().world.exit(self.host_commands[id]).map(|exit| match exit {
            Exit::Code(code) => code,
            Exit::Signal(signal) => 128 + signal,
        })
    }

    fn kill_command(&mut self, id: usize) {
        self.shared.borrow_mut().world.kill(self.host_commands[id]);
    }

    fn request_stacks(&mut self, id: usize) -> bool {
        self.shared.borrow_mut().world.world_mut().is_some_and(|world| world.quit_go_tests(self.host_commands[id]))
    }

    fn restarts(&mut self, node: NodeId) -> u64 {
        self.restarts.get(&node).unwrap_or(&0) + self.supervisor.as_ref().map_or(0, |it| it.restarts_by_policy(node))
    }

    fn node_of(&self, service: &str) -> Option<NodeId> {
        self.supervisor.as_ref()?.node_of(service)
    }

    fn copy_from_service(&mut self, service: &str, folder: &str, to: &Path) -> Result<bool, String> {
        let opened =
            self.supervised(|supervisor, world| world.open_in(supervisor.container(service)?, Path::new(folder)));
        let Some(opened) = opened.flatten() else { return Ok(false) };
        // It has no path of this machine if it is in a mount of the service.
        let mut copy = std::process::Command::new("cp");
        copy.args(["-dR", "--attributes-only", "--preserve=mode", "/proc/self/fd/0/."]).arg(to).stdin(opened);
        testbed::command_output(&mut copy).map(|_| true).map_err(|error| error.to_string())
    }

    fn network_of(&mut self, service: Option<&str>) -> Option<u64> {
        self.on_machine_of(service, |world, machine| world.network_id(machine))
    }

    fn listen(&mut self, service: Option<&str>, port: u16) -> Result<TcpListener, String> {
        let listener = self.on_machine_of(service, |world, machine| world.listen(machine, port));
        listener.ok_or("its service is not running")?.map_err(|error| error.to_string())
    }

    fn alias_port(&self, node: NodeId, alias: u16, port: u16) -> Result<(), String> {
        let mut shared = self.shared.borrow_mut();
        shared.world.world_mut().ok_or("these nodes have no network")?.alias_port(node.index(), alias, port);
        Ok(())
    }

    fn wake(&mut self, service: Option<&str>) {
        self.on_machine_of(service, World::wake_node);
    }

    fn as_sandbox(&mut self) -> Option<&mut dyn ServiceSandbox> {
        let is_traced = self.shared.borrow().world.world().is_some();
        if is_traced { Some(self) } else { None }
    }
}

impl VirtualCluster<'_> {
    /// Calls `act` with the tracer's node of a service or a node, or with that of the clients.
    pub(super) fn on_machine_of<T>(
        &self,
        service: Option<&str>,
        act: impl FnOnce(&mut World, usize) -> T,
    ) -> Option<T> {
        let shared = &mut *self.shared.borrow_mut();
        let machine = match (service, &self.supervisor) {
            (Some(service), Some(supervisor)) => supervisor.machine_of(service)?,
            (Some(name), None) => NodeId::all(self.running.len()).position(|node| node.to_string() == name)?,
            (None, _) => shared.world.client_node(),
        };
        Some(act(shared.world.world_mut()?, machine))
    }
}
