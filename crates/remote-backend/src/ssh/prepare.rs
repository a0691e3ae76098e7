//! Connects to the hosts, copies the plan's files, checks each host, and gives the nodes their
//! addresses. It starts no node.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use base::thread::in_parallel;
use fault::Requirement;
use load::remote::{Message, SshHost, Worker};
use plan::EffectivePlan;
use runner::folder::short_path;
use runner::{Folder, RunPlan, Stop};
use sut::{Layout, NodeAddress, RunError, Site};
use testbed::RunTag;

use crate::connection::HostConnection;
use crate::ssh::nodes::{Host, RemoteNodes};
use crate::ssh::plan_files::PlanFiles;
use crate::ssh::protocol::{HostCheck, HostFacts, HostPlan, NodePlace, Request};
use crate::ssh::settings::{SshSettings, expand_variables};
use crate::ssh::transfer;

/// A host needs this much room beside the plan's files.
const MIN_FREE_BYTES: u64 = 100_000_000;

pub(crate) struct PreparedHosts {
    pub nodes: RemoteNodes,
    /// By host.
    pub checks: Vec<HostCheck>,
    /// By node.
    pub places: Vec<NodePlace>,
    pub notes: Vec<String>,
}

/// A connected host.
struct ReachedHost {
    connection: HostConnection,
    facts: HostFacts,
    address: IpAddr,
    nodes: Vec<NodeId>,
}

/// The requirements that every host is checked against.
struct PlanNeeds<'a> {
    settings: &'a EffectivePlan,
    files: &'a PlanFiles,
    peers: Vec<IpAddr>,
    has_link_faults: bool,
    controllers: BTreeSet<testbed::Controller>,
}

/// # Errors
/// The errors of all hosts together.
pub(crate) fn prepare(
    settings: &SshSettings,
    plan: &RunPlan,
    tag: RunTag,
    folder: &Folder,
    stop: &Stop,
) -> Result<PreparedHosts, RunError> {
    let files = Arc::new(find_files(settings, plan)?);
    let reached = connect(settings, plan.system.nodes(), folder, stop)?;
    let has_link_faults = plan.schedule.faults.iter().any(|it| it.spec.kind.needs.contains(&Requirement::LinkRules));
    let peers = reached.iter().map(|host| host.address).collect();
    let controllers = local_backend::planned_controllers(plan);
    let needs = PlanNeeds { settings: &plan.settings, files: &files, peers, has_link_faults, controllers };
    let checks = all_or_errors(in_parallel(&reached, |host| check(host, &needs, stop)));
    let mut checks = if stop.is_set() { Err(interrupted(folder)) } else { checks }?;
    let agents = plan.settings.document().root().section("load").texts().join(" ");
    let (layout, places) = place_nodes(plan.system.nodes(), &reached, &mut checks, &agents);
    let site = Site { layout, folder: folder.path().to_path_buf(), prefix: format!("{}-", tag.run()), seed: plan.seed };
    let notes = notes(&reached, &checks, &files);
    let with_site = |host: ReachedHost| Host {
        connection: host.connection,
        site: Site { folder: host.facts.folder, ..site.clone() },
        files: Arc::clone(&files),
    };
    let hosts = reached.into_iter().map(with_site).collect();
    let nodes = RemoteNodes::new(hosts, plan.system.clone(), site, tag, settings.fetch_data);
    Ok(PreparedHosts { nodes, checks, places, notes })
}

/// Gives each node the address of its host, and the ports that the host has found for it. Notes in
/// `checks` which hosts cannot delay the packets of a single node.
fn place_nodes(
    nodes: usize,
    reached: &[ReachedHost],
    checks: &mut [HostCheck],
    agents: &str,
) -> (Layout, Vec<NodePlace>) {
    let mut addresses = Vec::new();
    let mut places = Vec::new();
    for node in NodeId::all(nodes) {
        let host = &reached[node.index() % reached.len()];
        let check = &mut checks[node.index() % reached.len()];
        let ports = check.ports[node.index() / reached.len()].clone();
        let is_shared = host.is_shared(agents);
        if is_shared && check.no_delay.is_none() {
            let why = format!("`{}` has several nodes, or clients too", host.connection.name);
            check.no_delay = Some((why, "give each node a host of its own".into()));
        }
        let address = host.address;
        let sources = check.sources.clone();
        places.push(NodePlace { address, sources, ports: ports.values().copied().collect(), is_shared });
        addresses.push(NodeAddress { node, ip: address, ports });
    }
    (Layout::new(addresses), places)
}

fn find_files(settings: &SshSettings, plan: &RunPlan) -> Result<PlanFiles, RunError> {
    let may_name_files = |(setting, _): &(String, String)| {
        let is_upgrade = setting.starts_with("faults.") && setting.ends_with(".bin");
        is_upgrade || (setting.starts_with("system.") && !setting.ends_with(".template"))
    };
    let texts = plan.settings.texts().into_iter().filter(may_name_files);
    let texts: Vec<String> = texts.map(|(_, text)| expand_variables(&text)).collect();
    let listed: Vec<String> = settings.copy.iter().map(|path| expand_variables(path)).collect();
    let found = PlanFiles::find(std::env::current_dir()?, &texts, &listed);
    found
        .map_err(|error| RunError::Unavailable(format!("the files for the hosts (`ssh.copy`) cannot be read: {error}")))
}

/// Starts assize on the hosts that get a node. Logging in may take long, so Ctrl-C does not wait.
fn connect(settings: &SshSettings, nodes: usize, folder: &Folder, stop: &Stop) -> Result<Vec<ReachedHost>, RunError> {
    let count = settings.hosts.len().min(nodes);
    let mut threads = Vec::new();
    for (index, entry) in settings.hosts[..count].iter().enumerate() {
        let host = settings.ssh_host(entry).map_err(RunError::Unavailable)?;
        let address = entry.address().map_err(RunError::Unavailable)?;
        let max_silence = settings.max_silence;
        let logs = folder.file("nodes");
        let nodes = NodeId::all(nodes).skip(index).step_by(count).collect();
        threads.push(base::thread::spawn(move || {
            ReachedHost::new(start_worker(&host, max_silence, logs)?, address, nodes)
        }));
    }
    while !threads.iter().all(std::thread::JoinHandle::is_finished) {
        if stop.is_set() {
            return Err(interrupted(folder));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    let joined = threads.into_iter().map(|it| it.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
    let reached = all_or_errors(joined.collect())?;
    for (index, host) in reached.iter().enumerate() {
        let name = &host.connection.name;
        let address = host.address;
        let problem = match reached[..index].iter().find(|other| other.address == address) {
            Some(other) => format!("`{}` and `{name}` both have the address {address}", other.connection.name),
            None if address.is_loopback() && count > 1 => format!("other hosts cannot reach `{name}` at {address}"),
            None => continue,
        };
        return Err(RunError::Unavailable(format!("{problem}; name each host once, and {}", address_hint(name))));
    }
    Ok(reached)
}

impl ReachedHost {
    fn new(connection: HostConnection, address: Option<IpAddr>, nodes: Vec<NodeId>) -> Result<ReachedHost, String> {
        let facts: HostFacts = connection.call(&Request::Describe)?;
        let unknown = || format!("`{}` does not know its address; {}", connection.name, address_hint(&connection.name));
        let address = address.or(facts.connection.map(|(_, server)| server)).ok_or_else(unknown)?;
        Ok(ReachedHost { connection, facts, address, nodes })
    }

    /// Whether other nodes or clients share the host's address. `agents` lists the load agents'
    /// hosts.
    fn is_shared(&self, agents: &str) -> bool {
        let machine = |name: &'_ str| name.rsplit('@').next().unwrap_or(name).to_string();
        let is_agent = agents.split(' ').any(|agent| machine(agent) == machine(&self.connection.name));
        self.nodes.len() > 1 || is_agent || self.facts.connection.is_some_and(|(client, server)| client == server)
    }
}

/// Copies the plan's files to a host, and checks the system's dependencies there.
fn check(host: &ReachedHost, needs: &PlanNeeds<'_>, stop: &Stop) -> Result<HostCheck, String> {
    let files = needs.files;
    let name = &host.connection.name;
    let needed = files.bytes + MIN_FREE_BYTES;
    if host.facts.free_bytes < needed {
        let free = host.facts.free_bytes / 1_000_000;
        let needed = needed / 1_000_000;
        return Err(format!("`{name}` has {free} MB free, and needs {needed} MB; make room, or set `ssh.folder`"));
    }
    files.all.iter().take_while(|_| !stop.is_set()).try_for_each(|path| upload(&host.connection, path))?;
    let root = host.facts.folder.join("files");
    let system = system_section(needs.settings, files, &root);
    let names = BTreeSet::from_iter(plan::variables(&system).map(|(_, name)| name));
    let value = |name: &str| Some((name.to_string(), files.relocate_word(&std::env::var(name).ok()?, &root)));
    let check: HostCheck = host.connection.call(&Request::Check(HostPlan {
        env: names.into_iter().filter_map(value).collect(),
        system,
        current_folder: root.join(files.current.strip_prefix("/").unwrap_or(&files.current)),
        nodes: host.nodes.iter().map(|node| node.0).collect(),
        address: host.address,
        peers: needs.peers.clone(),
        has_link_faults: needs.has_link_faults,
        controllers: needs.controllers.clone(),
    }))?;
    let missing: Vec<String> = check.missing.iter().map(|line| format!("on `{name}`: {line}")).collect();
    if missing.is_empty() { Ok(check) } else { Err(missing.join("\n")) }
}

/// `[system]`, with the host's paths in the settings that say what must be installed.
fn system_section(settings: &EffectivePlan, files: &PlanFiles, root: &Path) -> String {
    let mut document = settings.only(&["system"]);
    document.edit_strings(&mut |setting, _, text| {
        if setting == "system.version" {
            *text = files.relocate_command(text, root);
        } else if ["system.bin", "system.path", "system.requires"].iter().any(|key| setting.starts_with(key)) {
            *text = files.relocate_word(&expand_variables(text), root);
        }
    });
    document.effective()
}

fn notes(hosts: &[ReachedHost], checks: &[HostCheck], files: &PlanFiles) -> Vec<String> {
    let describe = |host: &ReachedHost| {
        let nodes: Vec<String> = host.nodes.iter().map(NodeId::to_string).collect();
        format!("{} on `{}` ({})", nodes.join(" and "), host.connection.name, host.address)
    };
    let mut notes = vec![Vec::from_iter(hosts.iter().map(describe)).join(", ")];
    if !files.named.is_empty() {
        let name = |path: &PathBuf| if *path == files.current { ".".into() } else { short_path(path) };
        notes.push(format!("copied to the hosts: `{}`", Vec::from_iter(files.named.iter().map(name)).join("`, `")));
    }
    let in_memory = hosts.iter().filter(|host| host.facts.is_in_memory).map(|it| format!("`{}`", it.connection.name));
    if let names @ [_, ..] = &Vec::from_iter(in_memory)[..] {
        notes.push(format!("the nodes' data is in memory on {}; `ssh.folder` can put it on a disk", names.join(", ")));
    }
    notes.extend(BTreeSet::from_iter(checks.iter().flat_map(|check| check.notes.clone())));
    notes
}

fn all_or_errors<T>(results: Vec<Result<T, String>>) -> Result<Vec<T>, RunError> {
    let errors: Vec<&str> = results.iter().filter_map(|result| Some(result.as_ref().err()?.as_str())).collect();
    if !errors.is_empty() {
        return Err(RunError::Unavailable(errors.join("\n")));
    }
    Ok(results.into_iter().flatten().collect())
}

fn address_hint(name: &str) -> String {
    format!("say where its nodes listen: `{{ host = \"{name}\", address = \"10.0.0.1\" }}`")
}

fn interrupted(folder: &Folder) -> RunError {
    RunError::Interrupted { folder: folder.path().display().to_string() }
}

/// Starts assize on the host. The files that it sends go to `nodes_folder`.
fn start_worker(host: &SshHost, max_silence: Duration, nodes_folder: PathBuf) -> Result<HostConnection, String> {
    log::debug!(target: "ssh_backend", "connecting to {host}");
    let worker = Worker::start(host, &["host", &max_silence.as_millis().to_string()], max_silence)?;
    let receive = move |message: Message| transfer::receive(&nodes_folder, &message.payload);
    Ok(HostConnection::new(host.to_string(), worker, Box::new(receive)))
}

/// Copies a file, or creates a folder, below the host's `files`.
fn upload(connection: &HostConnection, path: &Path) -> Result<(), String> {
    log::debug!(target: "ssh_backend", "uploading `{}`", path.display());
    let sent = transfer::send(&connection.sender()?, path, path.strip_prefix("/").unwrap_or(path), 0);
    sent.map(drop).map_err(|error| format!("cannot copy `{}` to `{}`: {error}", path.display(), connection.name))
}
