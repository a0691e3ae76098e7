//! Runs a Compose project in virtual time, without an engine.
//!
//! - `limits`: the settings that cannot be modelled.
//! - `engine`: finds, builds and pulls the images.
//! - `service`: what a service's image and settings say about its program and its `privileges`.
//! - `files`: the roots, volumes and other mounts, in the folders of the machines.
//! - `disk`: fills those folders, from an `overlay` of the image and a `saved_disk`, and from `host_paths`.
//! - `source_files`: makes the mounted files look the same in every checkout.
//! - `supervisor`: starts, health checks and restarts, on the virtual clock.
//!
//! Each network namespace of the project is a *machine*: a node of the tracer. The plan's nodes come
//! first. The others are its jobs, and the services that no fault hits.

use std::collections::BTreeMap;
use std::hash::{Hash as _, Hasher as _};
use std::path::Path;
use std::time::{Duration, SystemTime};

use base::{Fingerprint, NodeId};
use compose_system::{ComposeProject, ComposeService, ComposeSystem};
use images::{Image, ImageCache};
use runner::{Event, Journal, RunPlan, SdkMount};
use serde_json::Value;
use sut::{Layout, NodeAddress, RunError};
use tracer::{ContainerMount, World};

use self::disk::{InitialFile, MachineDisk};
pub use self::engine::clean_images;
use self::saved_disk::SavedDisk;
use self::service::ServiceSpec;
use self::source_files::SourceFiles;
pub(crate) use self::supervisor::Supervisor;
use crate::versions::{self, RunVersions};

mod disk;
mod engine;
mod files;
mod host_paths;
mod limits;
mod overlay;
mod privileges;
mod saved_disk;
mod service;
mod source_files;
mod supervisor;

/// A project whose files are in the run folder.
pub(crate) struct VirtualProject {
    /// The name of each machine.
    pub machines: Vec<String>,
    pub layout: Layout,
    services: Vec<ServiceSpec>,
    /// By machine.
    disks: Vec<MachineDisk>,
    peers: Vec<BTreeMap<String, Vec<usize>>>,
    nodes: usize,
    keeps_restart_policy: bool,
    /// For the healthchecks of the images.
    pub extra_start_time: Duration,
    /// Whether its disks are those of a saved start, in which its jobs have run.
    is_restored: bool,
}

/// The image of each service, by its name.
pub(crate) struct ProjectImages {
    images: BTreeMap<String, Image>,
    /// Keeps them from being removed.
    _cache: ImageCache,
}

impl ProjectImages {
    /// `None` unless the plan's system is a Compose project. Call it before any world is made: the
    /// engine's clients need our real user and network.
    pub fn load(plan: &RunPlan, emit: &mut dyn FnMut(&Event)) -> Result<Option<ProjectImages>, RunError> {
        if ComposeSystem::from_deployment(&*plan.system.deployment).is_none() {
            return Ok(None);
        }
        let (system, project) = compose_of(plan)?;
        limits::check(project, plan)?;
        let cache = ImageCache::open()?;
        let images = engine::load_images(project, &system.image_archives, &cache, emit)?;
        Ok(Some(ProjectImages { images, _cache: cache }))
    }

    pub fn versions(&self) -> RunVersions {
        self.images.iter().map(|(service, image)| (versions::image_of(service), image.digest.clone())).collect()
    }

    /// A hash of what the services start with: images, settings, secrets and mounted files.
    pub fn fingerprint(&self, plan: &RunPlan) -> Result<u64, RunError> {
        let (_, project) = compose_of(plan)?;
        let nowhere = Path::new("/nonexistent");
        let (services, disks) = self.place_services(plan, nowhere)?;
        let mut fingerprint = Fingerprint::new();
        serde_json::to_string(project).unwrap_or_default().hash(&mut fingerprint);
        self.images.values().for_each(|image| image.digest.hash(&mut fingerprint));
        let mounts = services.iter().flat_map(|service| &service.container.mounts);
        let mut mounted = Vec::from_iter(mounts.filter_map(|mount| mount.source.as_ref()));
        for file in disks.iter().flat_map(|disk| disk.files.values()) {
            match file {
                InitialFile::Host(path) => mounted.push(path),
                InitialFile::Text { text, .. } => text.hash(&mut fingerprint),
                InitialFile::Image { .. } | InitialFile::Folder => {}
            }
        }
        Ok(sut::memo::remember(("mounted files", fingerprint.finish()), || {
            for path in mounted.iter().filter_map(|path| path.canonicalize().ok()) {
                host_paths::add_to_fingerprint(&path, &mut fingerprint);
            }
            fingerprint.finish()
        }))
    }

    fn healthchecks(&self) -> compose_system::ImageHealthchecks {
        self.images.iter().map(|(name, image)| (name.clone(), image.config["config"]["Healthcheck"].clone())).collect()
    }

    /// The services in the order of their machines, and the disks of those, below `nodes`.
    fn place_services(&self, plan: &RunPlan, nodes: &Path) -> Result<(Vec<ServiceSpec>, Vec<MachineDisk>), RunError> {
        let (system, project) = compose_of(plan)?;
        let machines = machines(system, project);
        let mut services = Vec::new();
        for (name, image) in &self.images {
            let spec = ServiceSpec::new(name, project, image, machine_of(name, &machines, project), nodes);
            let mut spec = spec.map_err(|why| RunError::Unavailable(format!("the service `{name}` {why}")))?;
            spec.is_job = system.selection.jobs.contains(name);
            spec.restarts_after_success = system.restarts_after_success(name);
            services.push(spec);
        }
        services.sort_by_key(|service| service.machine);
        let folders = Vec::from_iter(machines.iter().map(|machine| nodes.join(machine).join("data")));
        let disks = files::assign(project, &self.images, &mut services, &folders)?;
        Ok((services, disks))
    }
}

impl VirtualProject {
    /// Call it before the world is made, in which the files of other users cannot be read.
    pub fn prepare(
        plan: &RunPlan,
        images: &ProjectImages,
        date: Option<SystemTime>,
        guard: &testbed::Guard,
        journal: &mut Journal<'_>,
    ) -> Result<VirtualProject, RunError> {
        let (system, project) = compose_of(plan)?;
        limits::check(project, plan)?.into_iter().try_for_each(|note| journal.note(note))?;
        journal.set_versions(images.versions());
        let machines = machines(system, project);
        let nodes = journal.folder().path().canonicalize()?.join("nodes");
        let (mut services, mut disks) = images.place_services(plan, &nodes)?;
        for service in &mut services {
            note_shared_mounts(service, &nodes, &machines[service.machine], journal)?;
            if !plan.test_services().is_empty() {
                let SdkMount { source, env, .. } = SdkMount::create(journal.folder(), &service.name)?;
                service.container.mounts.insert(0, ContainerMount::new(Some(source), SdkMount::TARGET, false));
                service.program.env.extend(env);
            }
        }
        let saved_start = plan.system.fixture.restore.as_ref();
        for (index, disk) in disks.iter_mut().enumerate() {
            disk.sources = SourceFiles::find(project, services.iter().filter(|it| it.machine == index), disk, date);
            guard.tag().add_temporary(&disk.generated())?;
            disk.saved = saved_start.map(|folder| SavedDisk::open(&folder.join(index.to_string()))).transpose()?;
        }
        let find_machine = |service: &str| machine_of(service, &machines, project);
        let project = VirtualProject {
            peers: machines.iter().map(|it| peers(project.network_owner(it), project, &find_machine)).collect(),
            machines,
            layout: layout(system),
            services,
            disks,
            nodes: system.selection.nodes.len(),
            keeps_restart_policy: system.keeps_restart_policy,
            extra_start_time: system.extra_start_time(&images.healthchecks()),
            is_restored: saved_start.is_some(),
        };
        project.disks.iter().try_for_each(MachineDisk::create_files)?;
        Ok(project)
    }

    /// Tells a new world of the files and the peers. Returns why the images were copied, if they were.
    pub fn enter(&self, world: &mut World) -> std::io::Result<Option<std::io::Error>> {
        world.isolate_from_caller();
        let mut refusal = None;
        for (machine, (disk, peers)) in self.disks.iter().zip(&self.peers).enumerate() {
            refusal = disk.attach(machine, world)?.or(refusal);
            world.set_peers(machine, peers.clone())?;
        }
        Ok(refusal)
    }

    /// Keeps the disks of the stopped services in a folder, from which a later run can start.
    pub fn save(&self, world: &mut World, folder: &Path) -> std::io::Result<()> {
        self.disks.iter().enumerate().try_for_each(|(index, disk)| disk.save(world, &folder.join(index.to_string())))
    }

    /// Lets the files of a saved start stay in the run folder, also those that the run has not used.
    pub fn keep_saved_files(&self) {
        self.disks.iter().for_each(MachineDisk::keep_saved_files);
    }

    /// After the run: keeps only what the services have changed, and takes secrets out of their logs.
    pub fn tidy(&self) {
        self.disks.iter().for_each(MachineDisk::prune);
        self.services.iter().for_each(|service| redact_file(&service.program.log));
    }
}

impl Drop for VirtualProject {
    fn drop(&mut self) {
        self.tidy();
    }
}

fn compose_of(plan: &RunPlan) -> Result<(&ComposeSystem, &ComposeProject), RunError> {
    let system = ComposeSystem::from_deployment(&*plan.system.deployment);
    let project = system.and_then(|system| system.project.as_ref());
    system.zip(project).ok_or(RunError::Unavailable("the plan's Compose file was not read".into()))
}

fn note_shared_mounts(
    service: &ServiceSpec,
    nodes: &Path,
    machine: &str,
    journal: &mut Journal<'_>,
) -> Result<(), RunError> {
    let is_elsewhere = |source: &Path| source.starts_with(nodes) && !source.starts_with(nodes.join(machine));
    for mount in &service.container.mounts {
        if !service.is_job && !mount.is_read_only && mount.source.as_deref().is_some_and(is_elsewhere) {
            journal.note(format!(
                "`{}` of `{}` is on the disk of another service, and only that one's disk faults reach it",
                mount.target.display(),
                service.name
            ))?;
        }
    }
    Ok(())
}

fn machine_of(service: &str, machines: &[String], project: &ComposeProject) -> usize {
    machines.iter().position(|machine| project.network_owner(machine) == project.network_owner(service)).unwrap_or(0)
}

fn redact_file(file: &Path) {
    let text = String::from_utf8_lossy(&std::fs::read(file).unwrap_or_default()).into_owned();
    let _ = Some(plan::secret::redact(&text))
        .filter(|redacted| *redacted != text)
        .map(|redacted| std::fs::write(file, redacted));
}

fn machines(system: &ComposeSystem, project: &ComposeProject) -> Vec<String> {
    let nodes = &system.selection.nodes;
    let is_further = |name: &&String| {
        project.network_owner(name) == *name && nodes.iter().all(|node| project.network_owner(node) != *name)
    };
    nodes.iter().chain(project.services.keys().filter(is_further)).cloned().collect()
}

fn layout(system: &ComposeSystem) -> Layout {
    let address = |node: NodeId| {
        let ports = system.ports_of(node);
        NodeAddress { node, ip: (*tracer::address(node.index(), 0).ip()).into(), ports }
    };
    Layout::new(NodeId::all(system.selection.nodes.len()).map(address).collect())
}

/// The names by which a service finds those that share a network with it, each with its machines.
fn peers(own: &str, project: &ComposeProject, machine_of: &dyn Fn(&str) -> usize) -> BTreeMap<String, Vec<usize>> {
    let (mut peers, own) = (BTreeMap::<String, Vec<usize>>::new(), &project.services[own]);
    for (name, service) in &project.services {
        let linked = texts(&own.spec["links"]).filter_map(|link| link.split_once(':')).filter(|(to, _)| to == name);
        let linked = Vec::from_iter(linked.map(|(_, alias)| alias));
        for network in service.networks().into_iter().filter(|network| own.networks().contains(network)) {
            let hostname = hostname(name, service);
            let usual = [name, &service.written_as, &hostname].into_iter().chain(&service.aliases).map(String::as_str);
            for alias in usual.chain(texts(&service.spec["networks"][network]["aliases"])).chain(linked.iter().copied())
            {
                let machines = peers.entry(alias.to_lowercase()).or_default();
                machines.extend(Some(machine_of(name)).filter(|machine| !machines.contains(machine)));
            }
        }
    }
    peers
}

/// By default twelve hexadecimal digits, like the id of a container.
fn hostname(name: &str, service: &ComposeService) -> String {
    service.spec["hostname"].as_str().map_or_else(|| format!("{:012x}", Fingerprint::of(&name) >> 16), String::from)
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// The texts of a list, or one text.
fn texts(value: &Value) -> impl Iterator<Item = &str> {
    items(value).iter().chain([value]).filter_map(Value::as_str)
}

/// The text of a string or a number.
fn scalar(value: &Value) -> Option<String> {
    value.as_str().map(String::from).or_else(|| (value.is_number() || value.is_boolean()).then(|| value.to_string()))
}
