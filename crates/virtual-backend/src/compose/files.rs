//! Puts all that services can write into the data folders of their machines, where the disk model
//! applies: `root/` has the image, `volumes/` has the volumes, and `mounts/` the copies of
//! writable host paths. What several services share is on the first machine that mounts it.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::images::{Image, resolve_in_root};
use deployments::compose::{ComposeProject, bound_folder, paths_to_copy, resolve_path};
use serde_json::Value;
use sut::RunError;
use tracer::ContainerMount;

use super::disk::{GENERATED, InitialFile, MachineDisk, ROOT};
use super::host_paths::needs_copy_for_owners;
use super::networks::VirtualNetworks;
use super::service::ServiceSpec;
use super::{items, name_files, scalar, texts};

/// Sets the root and the mounts of each service. `folders` are the data folders of the machines.
pub(super) fn assign(
    project: &ComposeProject,
    networks: &VirtualNetworks,
    images: &BTreeMap<String, Image>,
    services: &mut [ServiceSpec],
    folders: &[PathBuf],
) -> Result<Vec<MachineDisk>, RunError> {
    let machines = folders.iter().map(|data| MachineDisk::new(data.clone())).collect();
    let mut placement = Placement {
        project,
        copied: paths_to_copy(project, &[]),
        copy_names: BTreeMap::new(),
        shared: BTreeMap::new(),
        machines,
    };
    let mut volumes = BTreeMap::new();
    for service in services.iter_mut() {
        let image = &images[&service.name];
        let spec = &project.services[&service.name].spec;
        let is_first = !placement.machines[service.machine].files.keys().any(|path| path.ends_with("data/root"));
        let root = if is_first { ROOT.into() } else { format!("root-{}", service.name) };
        let copy = InitialFile::Image { from: image.root.clone(), owners: image.owners.clone(), is_root: true };
        service.container.root = placement.add(service.machine, Path::new(&root), copy);
        let mounts = placement.volumes(service, image)?;
        volumes.insert(service.name.clone(), mounts.clone());
        service.container.mounts.extend(placement.host_files(service, networks).into_iter().chain(mounts));
        service.container.mounts.extend(texts(&spec["tmpfs"]).map(tmpfs));
        for (kind, folder) in [("secrets", "/run/secrets"), ("configs", "/")] {
            for entry in items(&spec[kind]) {
                service.container.mounts.push(placement.secret(service.machine, &service.name, entry, kind, folder)?);
            }
        }
    }
    for service in services.iter_mut() {
        let declared = items(&project.services[&service.name].spec["volumes"]).iter().map(VolumeEntry::new);
        let declared = Vec::from_iter(declared.map(|entry| entry.target));
        let inherited = inherited_mounts(project, &service.name, &volumes);
        service.container.mounts.extend(inherited.into_iter().filter(|mount| !declared.contains(&mount.target)));
        placement.keep_owners(service);
    }
    Ok(placement.machines)
}

/// The mounts of `volumes_from`.
fn inherited_mounts(
    project: &ComposeProject,
    name: &str,
    volumes: &BTreeMap<String, Vec<ContainerMount>>,
) -> Vec<ContainerMount> {
    let mut all = Vec::new();
    for entry in project.services.get(name).into_iter().flat_map(|service| texts(&service.spec["volumes_from"])) {
        let (other, mode) = entry.split_once(':').unwrap_or((entry, ""));
        let mounts = volumes.get(other).into_iter().flatten().cloned().chain(inherited_mounts(project, other, volumes));
        all.extend(
            mounts
                .filter(|it| it.source.is_some())
                .map(|it| ContainerMount::new(it.source, it.target, it.is_read_only || mode == "ro")),
        );
    }
    all
}

/// The mount of an entry such as `/run:uid=999,mode=0700`.
fn tmpfs(entry: &str) -> ContainerMount {
    let (target, options) = entry.split_once(':').unwrap_or((entry, ""));
    let option =
        |name: &str, radix| u32::from_str_radix(options.split(',').find_map(|it| it.strip_prefix(name))?, radix).ok();
    let mut mount = ContainerMount::new(None, target, options.split(',').any(|it| it == "ro"));
    mount.owner = ["uid=", "gid="].map(|name| option(name, 10).unwrap_or(0));
    mount.mode = option("mode=", 8);
    mount
}

fn is_tmpfs_volume(definition: &Value) -> bool {
    definition["driver_opts"]["type"] == "tmpfs"
}

/// A container's tmpfs is private, so a folder stands in for one that services share.
fn tmpfs_root(definition: &Value) -> InitialFile {
    let options = definition["driver_opts"]["o"].as_str().unwrap_or_default();
    let ContainerMount { mode, owner, .. } = tmpfs(&format!("/:{options}"));
    InitialFile::OwnedFolder { mode: mode.unwrap_or(0o1777), owner }
}

struct Placement<'a> {
    project: &'a ComposeProject,
    /// The outermost host paths that are copied.
    copied: Vec<PathBuf>,
    /// The path of each copy in a data folder. Crash points name it, so it has no part of the host path.
    copy_names: BTreeMap<PathBuf, PathBuf>,
    /// The machine of each volume and copy, by its path in the data folder.
    shared: BTreeMap<PathBuf, usize>,
    machines: Vec<MachineDisk>,
}

impl Placement<'_> {
    /// Returns its real path. As under Docker, a volume gets the files of the first image that has any.
    fn add(&mut self, machine: usize, path: &Path, file: InitialFile) -> PathBuf {
        let MachineDisk { data, files, .. } = &mut self.machines[machine];
        let is_empty = |known: &InitialFile| match known {
            InitialFile::Image { from, .. } => {
                matches!(file, InitialFile::Image { .. })
                    && fs::read_dir(from).is_ok_and(|mut all| all.next().is_none())
            }
            other => matches!(other, InitialFile::Folder),
        };
        if files.get(&data.join(path)).is_none_or(is_empty) {
            files.insert(data.join(path), file);
        }
        data.join(path)
    }

    fn add_shared(&mut self, machine: usize, path: PathBuf, file: InitialFile) -> PathBuf {
        let machine = *self.shared.entry(path.clone()).or_insert(machine);
        self.add(machine, &path, file)
    }

    /// Whether several services mount a volume.
    fn is_shared(&self, volume: &str) -> bool {
        let mounts_it = |volumes: &Value| items(volumes).iter().any(|entry| VolumeEntry::new(entry).source == volume);
        self.project.services.values().filter(|service| mounts_it(&service.spec["volumes"])).count() > 1
    }

    /// The mounts of the image's `VOLUME`s and the service's `volumes`.
    fn volumes(&mut self, service: &ServiceSpec, image: &Image) -> io::Result<Vec<ContainerMount>> {
        let declared =
            Vec::from_iter(items(&self.project.services[&service.name].spec["volumes"]).iter().map(VolumeEntry::new));
        let of_image = image.config["config"]["Volumes"]
            .as_object()
            .into_iter()
            .flatten()
            .map(|(target, _)| VolumeEntry::new(&target.as_str().into()));
        let anonymous =
            Vec::from_iter(of_image.filter(|volume| declared.iter().all(|other| other.target != volume.target)));
        let mut mounts = Vec::new();
        for (number, entry) in anonymous.into_iter().chain(declared).enumerate() {
            let definition = &self.project.resources["volumes"][&entry.source];
            let source =
                match bound_folder(definition).or(entry.source.starts_with('/').then(|| Path::new(&entry.source))) {
                    Some(path) => Some(self.host_path(service.machine, path, &entry.target)),
                    None if entry.is_tmpfs || (is_tmpfs_volume(definition) && !self.is_shared(&entry.source)) => None,
                    None => {
                        let name = if entry.source.is_empty() {
                            format!("{}-{number}", service.name)
                        } else {
                            entry.source.replace('/', "-")
                        };
                        let content =
                            if entry.copies_image { image_folder(image, &entry.target)? } else { InitialFile::Folder };
                        let content = match content {
                            InitialFile::Folder if is_tmpfs_volume(definition) => tmpfs_root(definition),
                            content => content,
                        };
                        Some(self.add_shared(service.machine, Path::new("volumes").join(name), content))
                    }
                };
            let below = |source: PathBuf| {
                entry
                    .subpath
                    .iter()
                    .filter(|part| *part != ".." && *part != "/")
                    .fold(source, |path, part| path.join(part))
            };
            let mut mount = ContainerMount::new(source.map(below), entry.target, entry.is_read_only);
            mount.mode = entry.tmpfs_mode;
            mounts.push(mount);
        }
        Ok(mounts)
    }

    /// The path itself if nobody writes to it, or else its copy.
    fn host_path(&mut self, machine: usize, path: &Path, target: &Path) -> PathBuf {
        let path = resolve_path(path);
        let Some(root) = self.copied.iter().find(|root| path.starts_with(root)).cloned() else { return path };
        let name = format!("mounts/{}-{}", self.copy_names.len() + 1, target.file_name().unwrap_or_default().display());
        let copy = self.copy_names.entry(root.clone()).or_insert(name.into()).clone();
        let in_data = |path: &Path| PathBuf::from_iter(copy.iter().chain(path.strip_prefix(&root).unwrap_or(path)));
        self.add_shared(
            machine,
            in_data(&root),
            if root.exists() { InitialFile::Host(root.clone()) } else { InitialFile::Folder },
        );
        let machine = self.shared[&in_data(&root)];
        // Docker creates a folder that is missing.
        if path.exists() {
            self.machines[machine].data.join(in_data(&path))
        } else {
            self.add(machine, &in_data(&path), InitialFile::Folder)
        }
    }

    /// Replaces the read-only host paths that have files of other users by copies.
    fn keep_owners(&mut self, service: &mut ServiceSpec) {
        for (number, mount) in service.container.mounts.iter_mut().enumerate() {
            let Some(source) = mount.source.as_ref().and_then(|path| path.canonicalize().ok()) else { continue };
            if mount.is_read_only && needs_copy_for_owners(&source) {
                let path = Path::new(GENERATED).join(&service.name).join(format!("mount-{number}"));
                mount.source = Some(self.add(service.machine, &path, InitialFile::Host(source)));
            }
        }
    }

    /// The three files that Docker writes for each container.
    fn host_files(&mut self, service: &ServiceSpec, networks: &VirtualNetworks) -> Vec<ContainerMount> {
        let spec = &self.project.services[self.project.network_owner(&service.name)].spec;
        let hostname = &service.container.hostname;
        let hosts = name_files::hosts(spec, hostname, &networks.machines[service.machine]);
        let resolver = name_files::resolv_conf(spec);
        let mount = |(name, text): (&str, String)| {
            let path = Path::new(GENERATED).join(&service.name).join(name);
            let source = self.add(service.machine, &path, InitialFile::Text { text, mode: 0o644, owner: [0, 0] });
            ContainerMount::new(Some(source), Path::new("/etc").join(name), service.container.is_read_only)
        };
        [("hosts", hosts), ("hostname", format!("{hostname}\n")), ("resolv.conf", resolver)].map(mount).into()
    }

    /// The mount of an entry of `secrets` or `configs`, whose default target is in `folder`.
    fn secret(
        &mut self,
        machine: usize,
        service: &str,
        entry: &Value,
        kind: &str,
        folder: &str,
    ) -> Result<ContainerMount, RunError> {
        let name = entry.as_str().or(entry["source"].as_str()).unwrap_or_default();
        let definition = &self.project.resources[kind][name];
        let target = Path::new(folder).join(entry["target"].as_str().unwrap_or(name));
        if let Some(file) = definition["file"].as_str() {
            return Ok(ContainerMount::new(Some(file.into()), target, true));
        }
        let variable = |name: &str| self.project.source.env.get(name).cloned().or_else(|| std::env::var(name).ok());
        let text = scalar(&definition["content"]).or_else(|| variable(definition["environment"].as_str()?));
        let text = text.ok_or_else(|| {
            RunError::Unavailable(format!("`{name}` of `{kind}` has no file, content or variable that is set"))
        })?;
        let mode = file_mode(&entry["mode"]);
        let owner = ["uid", "gid"].map(|key| scalar(&entry[key]).and_then(|id| id.parse().ok()).unwrap_or(0));
        let path = Path::new(GENERATED).join(service).join(format!("{kind}-{}", name.replace('/', "-")));
        Ok(ContainerMount::new(
            Some(self.add(machine, &path, InitialFile::Text { text, mode: mode.unwrap_or(0o444) & 0o777, owner })),
            target,
            true,
        ))
    }
}

/// A number, or octal digits.
fn file_mode(mode: &Value) -> Option<u32> {
    mode.as_u64().map(|mode| mode as u32).or_else(|| u32::from_str_radix(mode.as_str()?, 8).ok())
}

/// What an image has at the target of a volume.
fn image_folder(image: &Image, target: &Path) -> io::Result<InitialFile> {
    let from = resolve_in_root(&image.root, target)?;
    let below = from.strip_prefix(&image.root).unwrap_or(&from);
    let owners =
        image.owners.iter().filter_map(|(path, owner)| Some((path.strip_prefix(below).ok()?.into(), *owner))).collect();
    Ok(if from.is_dir() { InitialFile::Image { from, owners, is_root: false } } else { InitialFile::Folder })
}

/// An entry of `volumes`, in the short or the long syntax.
struct VolumeEntry {
    /// A host path, the name of a volume, or nothing.
    source: String,
    target: PathBuf,
    subpath: PathBuf,
    is_read_only: bool,
    is_tmpfs: bool,
    tmpfs_mode: Option<u32>,
    copies_image: bool,
}

impl VolumeEntry {
    fn new(entry: &Value) -> VolumeEntry {
        let text = |value: &'_ Value| value.as_str().unwrap_or_default().to_string();
        let (source, target, options) =
            match entry.as_str().map(|short| Vec::from_iter(short.splitn(3, ':'))).as_deref() {
                Some([target]) => (String::new(), target.to_string(), ""),
                Some([source, target, options @ ..]) => {
                    (source.to_string(), target.to_string(), options.first().copied().unwrap_or_default())
                }
                _ => (text(&entry["source"]), text(&entry["target"]), ""),
            };
        let has = |option| options.split(',').any(|it| it == option);
        VolumeEntry {
            source,
            target: Path::new("/").join(target),
            subpath: text(&entry["volume"]["subpath"]).into(),
            is_read_only: has("ro") || entry["read_only"] == true,
            is_tmpfs: entry["type"] == "tmpfs",
            tmpfs_mode: file_mode(&entry["tmpfs"]["mode"]),
            copies_image: !has("nocopy") && entry["volume"]["nocopy"] != true,
        }
    }
}
