//! Runs the nodes of this host, with the supervision of the local testbeds.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use base::thread::lock;
use base::{NodeId, NodeNames};
use runner::FaultEvidence;
use runner::startup::write_files;
use sut::System;
use testbed::{
    Controller, Evidence, Footprint, Guard, Loopback, LoopbackOptions, NodeLimit, PressureCounters, Testbed, User,
};

use super::links::owner_id;
use crate::ssh::protocol::{HostPlan, NodeIndex, NodePlace, NodeState, NodeUsage, ProcessAction, Program};

pub(super) const STOP_GRACE_PERIOD: Duration = Duration::from_secs(2);

pub(super) struct HostProcesses {
    system: System,
    folder: PathBuf,
    nodes: Vec<NodeIndex>,
    /// The variables of every command of the plan.
    pub env: Vec<(String, String)>,
    /// The user that nodes run as, if it is not this process's.
    user: Option<User>,
    /// The nodes that run with a group of their own.
    own_groups: Mutex<BTreeMap<NodeIndex, User>>,
    testbed: Mutex<Loopback>,
}

impl HostProcesses {
    /// `path` has further folders with programs.
    pub fn new(
        guard: &Guard,
        folder: &Path,
        system: System,
        plan: &HostPlan,
        path: Vec<PathBuf>,
        notes: &mut Vec<String>,
    ) -> Result<HostProcesses, Box<dyn Error>> {
        let own_path = std::env::var_os("PATH").unwrap_or_default();
        let path = std::env::join_paths(std::env::split_paths(&own_path).chain(path))?.display().to_string();
        let env = [vec![("PATH".into(), path), guard.tag().variable()], plan.env.clone()].concat();
        // `sudo` is only for faults, so by default the nodes run as the login user.
        let name = system.info().user.clone().or_else(|| std::env::var("SUDO_USER").ok());
        let user = name.as_deref().filter(|_| testbed::is_root()).and_then(User::find);
        let mut testbed = Loopback::new(guard, LoopbackOptions::default())?;
        if let Some(user) = &user {
            open_folder(folder, user)?;
            testbed.nodes().run_as(user.clone());
        } else if let Some(name) = &system.info().user {
            notes.push(format!("only root can run nodes as `{name}`: they run as the login, unless `ssh.sudo` is set"));
        }
        let folder = folder.to_path_buf();
        let nodes = plan.nodes.clone();
        let testbed = Mutex::new(testbed);
        Ok(HostProcesses { system, folder, nodes, env, user, own_groups: Mutex::default(), testbed })
    }

    pub fn use_node_names(&self) -> NodeNames {
        self.system.use_node_names()
    }

    /// Gives each node that shares the host its own group id, by which nftables rules match its
    /// sockets. Returns all nodes of this host.
    pub fn assign_groups(&self, places: &[NodePlace]) -> Result<Vec<NodeIndex>, String> {
        for node in self.nodes.iter().filter(|node| places[usize::from(**node)].is_shared) {
            let user = self.user.clone().or_else(|| User::find("0")).ok_or("`getent` does not know root")?;
            lock(&self.own_groups).insert(*node, user.with_group(owner_id(*node)));
        }
        Ok(self.nodes.clone())
    }

    pub fn set_up(
        &self,
        node: NodeIndex,
        folders: &[String],
        files: &[(PathBuf, String)],
        command: Option<Program>,
    ) -> Result<(), Box<dyn Error>> {
        let folder = self.node_folder(node);
        folders.iter().try_for_each(|name| fs::create_dir_all(folder.join(name)))?;
        write_files(&folder.join("data"), files)?;
        if let Some(user) = &self.user {
            fs::set_permissions(self.folder.join("nodes"), fs::Permissions::from_mode(0o755))?;
            give_tree(&folder, user)?;
        }
        if let Some(command) = command {
            self.testbed_for(node).nodes().start_setup(NodeId(node), &command.into_local(&self.env)?.spec)?;
        }
        Ok(())
    }

    /// Returns whether the evidence holds, and its text.
    pub fn control(&self, index: NodeIndex, action: ProcessAction) -> Result<(bool, String), Box<dyn Error>> {
        let node = NodeId(index);
        let mut testbed = self.testbed_for(index);
        let observed = |evidence: Evidence| FaultEvidence::new(evidence.holds(), evidence.to_string());
        let evidence = match action {
            ProcessAction::Start(programs) => {
                let programs: Result<Vec<_>, _> = programs.into_iter().map(|it| it.into_local(&self.env)).collect();
                observed(testbed.nodes().start_programs(node, &programs?)?)
            }
            ProcessAction::Kill => {
                let early_exit = testbed.nodes().ended_program(node);
                let killed = observed(testbed.kill(node)?);
                early_exit
                    .map_or(killed, |(name, exit)| FaultEvidence::program_had_ended(node, &name, &exit.to_string()))
            }
            ProcessAction::Pause => observed(testbed.pause(node)?),
            ProcessAction::Resume => observed(testbed.resume(node)?),
            ProcessAction::Terminate => FaultEvidence::terminated(node, testbed.nodes().terminate(node)),
        };
        Ok((evidence.holds, evidence.text))
    }

    /// Returns the reason for each controller that the nodes cannot have.
    pub fn create_control_groups(&self, plan: &HostPlan) -> BTreeMap<Controller, String> {
        let nodes = Vec::from_iter(self.nodes.iter().copied().map(NodeId));
        let obstacles = lock(&self.testbed).nodes().create_control_groups(&nodes, &plan.controllers);
        obstacles
            .into_iter()
            .map(|(controller, why)| (controller, format!("on the host {}, {why}", plan.address)))
            .collect()
    }

    pub fn begin_limit(&self, fault: u32, node: NodeIndex, limit: NodeLimit) -> io::Result<String> {
        lock(&self.testbed).nodes().begin_limit(fault, NodeId(node), limit)
    }

    pub fn end_limit(&self, fault: u32, node: NodeIndex) -> io::Result<PressureCounters> {
        lock(&self.testbed).nodes().end_limit(fault, NodeId(node))
    }

    pub fn inspect(&self, node: NodeIndex) -> NodeState {
        let node = NodeId(node);
        let mut testbed = lock(&self.testbed);
        NodeState {
            exit: testbed.exit_status(node),
            is_running: testbed.is_running(node),
            ended_program: testbed.nodes().ended_program(node),
            cpu: testbed.cpu(node),
        }
    }

    pub fn process_ids(&self, node: NodeIndex) -> Vec<u32> {
        lock(&self.testbed).nodes().process_ids(NodeId(node))
    }

    pub fn measure(&self) -> Vec<NodeUsage> {
        let footprints = lock(&self.testbed).footprints();
        let usage = |Footprint { node, starts, memory, files, threads, cpu }| {
            let disk = local_backend::folder_size(&self.node_folder(node.0).join("data"));
            NodeUsage { node: node.0, starts, memory, files, threads, cpu, disk }
        };
        footprints.into_iter().map(usage).collect()
    }

    pub fn stop(&self, grace: Duration) -> Result<(), testbed::Error> {
        lock(&self.testbed).stop_all(grace).map(drop)
    }

    /// The testbed, set to start processes as this node's user.
    fn testbed_for(&self, node: NodeIndex) -> MutexGuard<'_, Loopback> {
        let mut testbed = lock(&self.testbed);
        lock(&self.own_groups).get(&node).into_iter().for_each(|user| testbed.nodes().run_as(user.clone()));
        testbed
    }

    fn node_folder(&self, node: NodeIndex) -> PathBuf {
        self.folder.join("nodes").join(NodeId(node).to_string())
    }
}

/// Gives a user access to the run's folder and ownership of the plan's files. Others get no access.
fn open_folder(folder: &Path, user: &User) -> Result<(), Box<dyn Error>> {
    testbed::let_pass(folder, std::slice::from_ref(user))?;
    give_tree(&folder.join("files"), user)?;
    match user.barred_by(folder)? {
        Some(barrier) => {
            Err(format!("`{}` may not enter `{}`; set `ssh.folder`", user.name(), barrier.display()).into())
        }
        None => Ok(()),
    }
}

/// Changes the owner recursively. The folder comes last, so the user cannot modify it meanwhile.
fn give_tree(path: &Path, user: &User) -> io::Result<()> {
    if path.is_dir() {
        path.read_dir()?.try_for_each(|entry| give_tree(&entry?.path(), user))?;
    }
    user.give(path)
}
