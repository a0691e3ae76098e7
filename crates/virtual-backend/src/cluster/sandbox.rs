//! Implements [`ServiceSandbox`]: no packet leaves the tracer's network.

use std::net::TcpStream;
use std::path::{Path, PathBuf};

use base::NodeId;
use runner::calls::SqlEdit;
use runner::secrets::required_variables;
use runner::startup::listening_ports;
use runner::{RunningService, ServiceSandbox};
use sut::StartContext;
use tracer::World;

use super::VirtualCluster;
use crate::cost::CostPart;
use crate::database_files;
use crate::reset_data::NODE_FOLDERS;
use crate::sandbox::VirtualSandbox;

impl ServiceSandbox for VirtualCluster<'_> {
    fn services(&self) -> Vec<RunningService> {
        self.supervised(|supervisor, world| supervisor.running_services(world)).unwrap_or_else(|| {
            let running = NodeId::all(self.running.len()).filter(|node| self.process_count(*node) > 0);
            running.map(|node| self.describe_node(node)).collect()
        })
    }

    fn connect(&mut self, service: &str, port: u16) -> Result<TcpStream, String> {
        let connected = self.on_machine_of(Some(service), |world, machine| world.connect_inside(machine, port));
        let connected = connected.ok_or_else(|| format!("there is no service `{service}`"))?;
        connected.map_err(|error| format!("cannot connect to {service}:{port}: {error}"))
    }

    fn database_files(&self, service: &str) -> Vec<PathBuf> {
        let shared = self.shared.borrow();
        if let Some(project) = &shared.project {
            return project.database_files(service);
        }
        let node = NodeId::all(self.running.len()).find(|node| node.to_string() == service);
        let folders = node.into_iter().flat_map(|node| NODE_FOLDERS.map(|name| self.node_folder(node).join(name)));
        let own = folders.flat_map(|folder| database_files::find(&folder, &|_| false));
        own.chain(shared.sandbox.iter().flat_map(VirtualSandbox::database_files)).collect()
    }

    fn announce_change(&mut self, file: &Path) -> Result<(), String> {
        let announced = self.shared.borrow_mut().world.world_mut().map_or(Ok(()), |world| world.adopt_change(file));
        announced.map_err(|error| base::io_error::at(file, error).to_string())
    }

    fn prepare_resets(&mut self) -> Result<(), String> {
        self.save_reset_data().map_err(|error| format!("the data of the services cannot be saved: {error}"))
    }

    fn begin_reset(&mut self) -> Result<(), String> {
        self.reset_nodes().map_err(|error| format!("the services cannot start anew: {error}"))
    }

    fn start_first(&mut self, services: &[String]) {
        self.resets.first =
            NodeId::all(self.running.len()).filter(|node| services.contains(&node.to_string())).collect();
    }

    fn take_reset_result(&mut self) -> Option<Result<(), String>> {
        Some(self.resets.result.take()?.map_err(|error| format!("the services do not start anew: {error}")))
    }

    fn edit_sql(&mut self, edit: Option<SqlEdit>) {
        if let Some(world) = self.shared.borrow_mut().world.world_mut() {
            world.edit_sql(edit);
        }
    }

    fn open_tls(&mut self, services: &[String]) {
        if let Some(world) = self.shared.borrow_mut().world.world_mut() {
            let clients = world.client_node();
            world.open_tls(&Vec::from_iter(
                (0..clients).filter(|node| services.contains(&tracer::name(*node, clients))),
            ));
        }
    }

    fn set_testing_fixes(&mut self, is_testing: bool) {
        self.shared.borrow_mut().stopwatch.charge(if is_testing { CostPart::Load } else { CostPart::Fixes });
    }

    fn take_outside_hosts(&mut self) -> Vec<String> {
        self.shared.borrow_mut().world.world_mut().map(World::take_outside_hosts).unwrap_or_default()
    }

    fn take_changed_files(&mut self) -> Vec<(String, String)> {
        let files = self.shared.borrow().events.borrow_mut().take_changed_files();
        files.into_iter().map(|(node, path)| (node.to_string(), path)).collect()
    }
}

impl VirtualCluster<'_> {
    fn describe_node(&self, node: NodeId) -> RunningService {
        let setup = self.system.lifecycle().node_setup(node, self.site).command;
        let programs = self.system.node_programs(node, self.site, &StartContext::default());
        let processes = self.shared.borrow().world.world().map(|world| world.process_ids(node.index()));
        let mut service = RunningService {
            name: node.to_string(),
            ports: listening_ports(&processes.unwrap_or_default()),
            own_folder: Some(self.site.node_folder(node)),
            ..RunningService::default()
        };
        for spec in setup.into_iter().chain(programs.into_iter().map(|program| program.spec)) {
            service.command += &format!("{} {}\n", spec.program.display(), spec.args.join(" "));
            service.env.extend(spec.env);
            service.env.extend(required_variables(&spec.args));
            service.env.extend(spec.args.iter().flat_map(|script| exported_variables(script)));
        }
        service
    }
}

/// A plan's `env` reaches a node as `export NAME=VALUE;` before its command.
fn exported_variables(script: &str) -> Vec<(String, String)> {
    let words = Vec::from_iter(shlex::Shlex::new(script));
    let assignments = words.windows(2).filter(|pair| pair[0] == "export");
    let variables = assignments.filter_map(|pair| pair[1].strip_suffix(';')?.split_once('='));
    let required = required_variables(&[script.into()]);
    let fill = |text: String, (name, value): &(String, String)| text.replace(&format!("${{{name}?}}"), value);
    variables.map(|(name, value)| (name.into(), required.iter().fold(value.into(), fill))).collect()
}
