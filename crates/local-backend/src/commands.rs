//! Implements [`CommandHost`] with child processes. A command in a service is a child too: the
//! client of the container engine.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use base::NodeId;
use runner::{CommandHost, Foreground, HostCommand, OutputLine};
use rustix::process::{Pid, Signal, kill_process_group};
use sut::{Site, System};

use crate::cluster::LocalCluster;

/// The commands whose end was not seen yet, by id.
pub(crate) struct ChildCommands {
    running: BTreeMap<usize, ChildCommand>,
    started: usize,
    foreground: Option<Arc<dyn Foreground>>,
}

struct ChildCommand {
    child: Child,
    service: Option<String>,
    /// Without one, the child leads a process group.
    foreground: Option<Arc<dyn Foreground>>,
}

impl ChildCommands {
    pub fn new(foreground: Option<Arc<dyn Foreground>>) -> ChildCommands {
        ChildCommands { running: BTreeMap::new(), started: 0, foreground }
    }
}

impl ChildCommand {
    fn kill(&mut self) -> rustix::io::Result<()> {
        match &self.foreground {
            Some(foreground) => foreground.finish(&mut self.child),
            None => kill_process_group(Pid::from_child(&self.child), Signal::KILL)?,
        }
        Ok(())
    }
}

impl Drop for ChildCommands {
    fn drop(&mut self) {
        for command in self.running.values_mut() {
            let _ = command.kill().map(|()| command.child.wait());
        }
    }
}

impl CommandHost for LocalCluster<'_> {
    fn deployed(&self) -> (&System, &Site) {
        (self.system, self.deployed.site())
    }

    fn start_command(&mut self, start: &HostCommand) -> Result<usize, String> {
        self.commands.started += 1;
        let id = self.commands.started;
        let foreground = self.commands.foreground.clone().filter(|foreground| foreground.takes(start));
        let mut command = match self.deployed.as_services().zip(start.service.as_ref()) {
            Some((services, service)) => services.exec(service, id, start),
            None => {
                let mut command = Command::new(&start.words[0]);
                command.args(&start.words[1..]).envs(start.env.iter().cloned());
                if !foreground.as_ref().is_some_and(|foreground| foreground.spares_children()) {
                    self.deployed.run_tag().iter().for_each(|tag| tag.mark(&mut command));
                }
                command
            }
        };
        let spawn = || {
            let output = File::options().append(true).open(&start.output)?;
            if let Some(foreground) = &foreground {
                return foreground.spawn(command, output);
            }
            command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output).process_group(0);
            // The reports of a test belong into the real folder.
            if start.test.is_some() { command.spawn() } else { sut::spawning::spawn(command) }
        };
        let child =
            self.deployed.clients().run_inside(spawn).map_err(|error| format!("`{}`: {error}", start.words[0]))?;
        self.commands.running.insert(id, ChildCommand { child, service: start.service.clone(), foreground });
        Ok(id)
    }

    fn exit_code(&mut self, id: usize) -> Option<i32> {
        let command = self.commands.running.get_mut(&id)?;
        let status = command.child.try_wait().ok()??;
        if let Some(foreground) = &command.foreground {
            foreground.finish(&mut command.child);
        }
        self.commands.running.remove(&id);
        status.code().or(status.signal().map(|signal| 128 + signal))
    }

    fn kill_command(&mut self, id: usize) {
        let Some(command) = self.commands.running.get_mut(&id) else { return };
        match &command.service {
            Some(service) => self.deployed.as_services().into_iter().for_each(|it| it.kill(service, id)),
            None => _ = command.kill(),
        }
    }

    fn restarts(&mut self, node: NodeId) -> u64 {
        self.restarts.get(&node).unwrap_or(&0) + self.deployed.as_services().map_or(0, |it| it.restarts_by_policy(node))
    }

    fn node_of(&self, service: &str) -> Option<NodeId> {
        self.deployed.as_services()?.node_of(service)
    }

    fn copy_from_service(&mut self, service: &str, folder: &str, to: &Path) -> Result<bool, String> {
        self.deployed.as_services().ok_or("this testbed has no services")?.copy(service, folder, to)
    }

    fn network_of(&mut self, service: Option<&str>) -> Option<u64> {
        match self.deployed.as_services().zip(service) {
            Some((services, service)) => services.network_of(service),
            None => Some(0),
        }
    }

    fn listen(&mut self, service: Option<&str>, port: u16) -> Result<TcpListener, String> {
        if let Some((services, service)) = self.deployed.as_services().zip(service) {
            return services.listen(service, port);
        }
        let listener = self.deployed.clients().run_inside(|| TcpListener::bind((Ipv4Addr::LOCALHOST, port)));
        listener.map_err(|error| error.to_string())
    }

    fn own_port(&self, node: NodeId, name: &str) -> Option<u16> {
        self.deployed.port(node, name)
    }

    fn alias_port(&self, node: NodeId, alias: u16, port: u16) -> Result<(), String> {
        self.deployed
            .as_flow_control()
            .ok_or("this testbed has no faults on single links")?
            .alias_port(node, alias, port)
    }

    fn delayed_logs(&mut self) -> Vec<OutputLine> {
        let mut lines = Vec::new();
        if let Some(logs) = self.deployed.as_delayed_logs() {
            logs.timed_logs(self.epoch, &mut |line| lines.push(line));
        }
        lines
    }
}
