//! Implements [`CommandHost`] with child processes. A command in a service is a child too: the
//! client of the container engine.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use base::NodeId;
use runner::{CommandHost, HostCommand, OutputLine};
use rustix::process::{Pid, Signal, kill_process_group};
use sut::{Site, System};

use crate::cluster::LocalCluster;

/// The commands whose end was not seen yet, by id, each with its service.
#[derive(Default)]
pub(crate) struct ChildCommands {
    running: BTreeMap<usize, (Child, Option<String>)>,
    started: usize,
}

impl Drop for ChildCommands {
    fn drop(&mut self) {
        for (child, _) in self.running.values_mut() {
            let _ = kill_process_group(Pid::from_child(child), Signal::KILL).map(|()| child.wait());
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
        let mut command = match self.deployed.as_services().zip(start.service.as_ref()) {
            Some((services, service)) => services.exec(service, id, start),
            None => {
                let mut command = Command::new(&start.words[0]);
                command.args(&start.words[1..]).envs(start.env.iter().cloned());
                self.deployed.run_tag().iter().for_each(|tag| tag.mark(&mut command));
                command
            }
        };
        let spawn = move || {
            let output = File::options().append(true).open(&start.output)?;
            command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output).process_group(0).spawn()
        };
        let child =
            self.deployed.clients().run_inside(spawn).map_err(|error| format!("`{}`: {error}", start.words[0]))?;
        self.commands.running.insert(id, (child, start.service.clone()));
        Ok(id)
    }

    fn exit_code(&mut self, id: usize) -> Option<i32> {
        let status = self.commands.running.get_mut(&id)?.0.try_wait().ok()??;
        self.commands.running.remove(&id);
        status.code().or(status.signal().map(|signal| 128 + signal))
    }

    fn kill_command(&mut self, id: usize) {
        match self.commands.running.get(&id) {
            Some((_, Some(service))) => self.deployed.as_services().into_iter().for_each(|it| it.kill(service, id)),
            Some((child, None)) => _ = kill_process_group(Pid::from_child(child), Signal::KILL),
            None => {}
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

    fn delayed_logs(&mut self) -> Vec<OutputLine> {
        let mut lines = Vec::new();
        self.deployed.timed_logs(self.epoch, &mut |line| lines.push(line));
        lines
    }
}
