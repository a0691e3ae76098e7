//! Runs a Compose project in virtual time, without an engine.
//!
//! - `limits`: the settings that cannot be modelled.
//! - `engine`: finds, builds and pulls the images.
//! - `service`: what a service's image and settings say about its program and its `privileges`.
//! - `networks`: the addresses and names of the machines, which `name_files` writes into `/etc`.
//! - `addresses`: changes them during a run.
//! - `files`: the roots, volumes and other mounts, in the folders of the machines.
//! - `disk`: fills those folders, from an overlay of the image and a `saved_disk`, and from `host_paths`.
//! - `source_files`: makes the mounted files look the same in every checkout.
//! - `supervisor`: starts, health checks and restarts, on the virtual clock.
//! - `upgrades`: the containers that replace those of the services during a run.
//! - `traffic`: which services the requests can have reached.
//!
//! Each network namespace of the project is a *machine*: a node of the tracer. The plan's nodes come
//! first. The others are its jobs, and the services that no fault hits.

use std::collections::BTreeMap;
use std::hash::{Hash as _, Hasher as _};
use std::path::Path;
use std::time::{Duration, SystemTime};

use crate::images::{Image, ImageCache};
use base::{Fingerprint, NodeId};
use deployments::compose::{ComposeProject, ComposeService, ComposeSystem};
use report::NoteKind;
use runner::{Event, Journal, RunPlan, SdkMount, Stop};
use serde_json::Value;
use sut::{Layout, NodeAddress, RunError};
use tracer::{ContainerMount, World};

pub use self::addresses::movable_nodes;
use self::disk::{InitialFile, MachineDisk};
pub use self::engine::clean_images;
use self::networks::VirtualNetworks;
use self::saved_disk::SavedDisk;
use self::service::ServiceSpec;
use self::source_files::SourceFiles;
pub(crate) use self::supervisor::Supervisor;
pub(crate) use self::traffic::TrafficBaseline;
use self::upgrades::ServiceUpgrade;
use crate::versions::{self, RunVersions};
use crate::{database_files, replays};

mod addresses;
mod disk;
mod engine;
mod files;
mod host_paths;
mod image_progress;
mod limits;
mod name_files;
mod networks;
mod privileges;
mod replay_mounts;
mod saved_disk;
mod service;
mod source_files;
mod stand_in_files;
mod supervisor;
mod traffic;
mod upgrades;

/// A project whose files are in the run folder.
pub(crate) struct VirtualProject {
    /// The name of each machine.
    pub machines: Vec<String>,
    pub layout: Layout,
    services: Vec<ServiceSpec>,
    upgrades: Vec<ServiceUpgrade>,
    /// By machine.
    disks: Vec<MachineDisk>,
    networks: VirtualNetworks,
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
    /// Those of the upgrades, by their own names.
    of_upgrades: BTreeMap<String, Image>,
    /// Keeps them from being removed.
    _cache: ImageCache,
}

impl ProjectImages {
    /// `None` unless the plan's system is a Compose project. Call it before any world is made: the
    /// engine's clients need our real user and network.
    pub fn load(plan: &RunPlan, stop: &Stop, emit: &mut dyn FnMut(&Event)) -> Result<Option<ProjectImages>, RunError> {
        if ComposeSystem::from_deployment(&*plan.system.deployment).is_none() {
            return Ok(None);
        }
        let (system, project) = compose_of(plan)?;
        limits::check(project, plan)?;
        let mut cache = ImageCache::open()?;
        let flag = stop.clone();
        cache.stop_when(move || flag.is_set());
        let emit = &mut |event: &Event| {
            if plan.execution.options.shows_image_steps || !matches!(event, Event::Phase { .. }) {
                emit(event);
            }
        };
        let images = engine::load_images(project, &system.image_archives, &cache, stop, emit)?;
        let mut of_upgrades = BTreeMap::new();
        for name in plan.schedule.faults.iter().filter_map(upgrades::new_image) {
            let image = engine::load_upgrade(project, &name, &system.image_archives, &cache, stop, emit)?;
            of_upgrades.insert(name, image);
        }
        Ok(Some(ProjectImages { images, of_upgrades, _cache: cache }))
    }

    pub fn versions(&self) -> RunVersions {
        let all = self.of_upgrades.iter().chain(&self.images);
        all.map(|(name, image)| (versions::image_of(name), image.digest.clone())).collect()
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
                InitialFile::Image { .. } | InitialFile::Folder | InitialFile::OwnedFolder { .. } => {}
            }
        }
        Ok(sut::memo::remember(("mounted files", fingerprint.finish()), || {
            for path in mounted.iter().filter_map(|path| path.canonicalize().ok()) {
                host_paths::add_to_fingerprint(&path, &mut fingerprint);
            }
            fingerprint.finish()
        }))
    }

    fn healthchecks(&self) -> deployments::compose::ImageHealthchecks {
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
            spec.awaited_ports = system.awaited_ports(name);
            services.push(spec);
        }
        services.sort_by_key(|service| service.machine);
        let folders = Vec::from_iter(machines.iter().map(|machine| nodes.join(machine).join("data")));
        let networks = VirtualNetworks::new(project, &machines)?;
        let mut disks = files::assign(project, &networks, &self.images, &mut services, &folders)?;
        if replays::has_recording(plan) {
            services.iter_mut().for_each(|service| replay_mounts::add(&mut disks[service.machine], service));
        }
        Ok((services, disks))
    }
}

impl VirtualProject {
    /// Call it before the world is made, in which the files of other users cannot be read.
    pub fn prepare(
        plan: &RunPlan,
        images: &ProjectImages,
        date: Option<SystemTime>,
        stand_in: Option<&crate::stand_ins::VirtualStandIn>,
        guard: &testbed::Guard,
        journal: &mut Journal<'_>,
    ) -> Result<VirtualProject, RunError> {
        let (system, project) = compose_of(plan)?;
        journal.notes(NoteKind::Setup, limits::check(project, plan)?)?;
        journal.set_versions(images.versions());
        let machines = machines(system, project);
        let nodes = journal.folder().path().canonicalize()?.join("nodes");
        let (mut services, mut disks) = images.place_services(plan, &nodes)?;
        let mut upgrades = upgrades::prepare(plan, &images.of_upgrades, &services, &mut disks, &nodes)?;
        services.iter().try_for_each(|it| note_shared_mounts(it, &nodes, &machines[it.machine], journal))?;
        for service in services.iter_mut().chain(upgrades.iter_mut().map(|upgrade| &mut upgrade.spec)) {
            if !plan.test_services().is_empty() {
                let SdkMount { source, env, .. } = SdkMount::create(journal.folder(), &service.name)?;
                service.container.mounts.insert(0, ContainerMount::new(Some(source), SdkMount::TARGET, false));
                service.program.env.extend(env);
            }
        }
        if let Some(stand_in) = stand_in {
            let all = services.iter_mut().chain(upgrades.iter_mut().map(|upgrade| &mut upgrade.spec));
            stand_in_files::add(stand_in, &journal.folder().path().canonicalize()?, all, &mut disks)?;
        }
        let saved_start = plan.system.fixture.restore.as_ref();
        for (index, disk) in disks.iter_mut().enumerate() {
            disk.sources = SourceFiles::find(project, services.iter().filter(|it| it.machine == index), disk, date);
            guard.tag().add_temporary(&disk.generated())?;
            if let Some(folder) = saved_start {
                disk.saved = SavedDisk::open(&folder.join(index.to_string()))?.into();
            }
        }
        let mut networks = VirtualNetworks::new(project, &machines)?;
        if plan.has_local_tests() || replays::has_recording(plan) {
            networks.publish(&system.localhost_ports(&plan.settings), &machines, project);
        }
        let project = VirtualProject {
            machines,
            layout: layout(system, &networks),
            networks,
            services,
            upgrades,
            disks,
            nodes: system.selection.nodes.len(),
            keeps_restart_policy: system.keeps_restart_policy,
            extra_start_time: system.extra_start_time(&images.healthchecks()),
            is_restored: saved_start.is_some(),
        };
        project.disks.iter().try_for_each(MachineDisk::create_files)?;
        Ok(project)
    }

    /// Tells a new world of the files and the networks. Returns why the images were copied, if they were.
    pub fn enter(&self, world: &mut World) -> std::io::Result<Option<std::io::Error>> {
        let mut refusal = None;
        for (machine, disk) in self.disks.iter().enumerate() {
            refusal = disk.attach(machine, world)?.or(refusal);
            for service in self.services.iter().filter(|service| mounts_from(service, disk)) {
                world.share_files(machine, service.machine);
            }
        }
        self.networks.install(world)?;
        Ok(refusal)
    }

    /// Keeps the disks of the stopped services in a folder, from which a later run can start.
    pub fn save(&self, world: &mut World, folder: &Path) -> std::io::Result<()> {
        self.disks.iter().enumerate().try_for_each(|(index, disk)| disk.save(world, &folder.join(index.to_string())))
    }

    /// Saves the disks as they are, and makes that copy what a reinstalled machine begins with.
    fn rebase(&self, world: &mut World, folder: &Path) -> std::io::Result<()> {
        self.save(world, folder)?;
        for (index, disk) in self.disks.iter().enumerate() {
            let saved = SavedDisk::open(&folder.join(index.to_string()))?;
            disk.saved.get_or_init(|| saved);
        }
        Ok(())
    }

    /// The SQLite databases to which a service can write.
    pub fn database_files(&self, service: &str) -> Vec<std::path::PathBuf> {
        /// Theirs belong to the image's packages.
        const SYSTEM_FOLDERS: [&str; 5] = ["usr/lib", "usr/share", "var/cache", "var/lib/dnf", "var/lib/rpm"];
        let Some(ServiceSpec { container, .. }) = self.services.iter().find(|it| it.name == service) else {
            return Vec::new();
        };
        let covered = container.mounts.iter().filter_map(|mount| mount.target.strip_prefix("/").ok());
        let skipped = Vec::from_iter(covered.chain(SYSTEM_FOLDERS.map(Path::new)).map(|it| container.root.join(it)));
        let is_skipped = |path: &Path| skipped.iter().any(|folder| folder == path) && path.is_dir();
        let mut found =
            if container.is_read_only { Vec::new() } else { database_files::find(&container.root, &is_skipped) };
        for source in container.mounts.iter().filter(|mount| !mount.is_read_only).flat_map(|mount| &mount.source) {
            // If the file alone is mounted, the service has its WAL elsewhere than we would look for it.
            let lacks_wal = source.is_file() && database_files::has_wal(source);
            if self.disks.iter().any(|disk| source.starts_with(&disk.data)) && !lacks_wal {
                found.extend(database_files::find(source, &|_| false));
            }
        }
        found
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
            journal.note(NoteKind::Setup.note(format!(
                "`{}` of `{}` is on the disk of another service, and only that one's disk faults reach it",
                mount.target.display(),
                service.name
            )))?;
        }
    }
    Ok(())
}

fn mounts_from(service: &ServiceSpec, disk: &MachineDisk) -> bool {
    let mut sources = service.container.mounts.iter().filter_map(|mount| mount.source.as_ref());
    sources.any(|source| source.starts_with(&disk.data))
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

fn layout(system: &ComposeSystem, networks: &VirtualNetworks) -> Layout {
    let address = |node: NodeId| {
        let ports = system.ports_of(node);
        NodeAddress { node, ip: networks.address(node.index()).into(), ports }
    };
    Layout::new(NodeId::all(system.selection.nodes.len()).map(address).collect())
}

fn hostname(name: &str, service: &ComposeService) -> String {
    service.spec["hostname"].as_str().map_or_else(|| container_id(name), String::from)
}

/// Twelve hexadecimal digits, like the short id of a container.
fn container_id(service: &str) -> String {
    format!("{:012x}", Fingerprint::of(&service) >> 16)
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
