//! The mounts that a service gets in the runs of a recording. They are on its disk, so that each start from
//! saved files has them: its tmpfs, which may hold a database, and a folder for Python's bytecode.

use std::fs;
use std::path::Path;

use testbed::sandbox::file_copy::{is_folder, sorted_names};
use tracer::{BYTECODE_FOLDER, ContainerMount, World};

use super::disk::{InitialFile, MachineDisk};
use super::service::ServiceSpec;

/// The folder in a data folder that has the stand-in for each tmpfs.
const TMPFS: &str = "tmpfs";
const FOR_EVERYBODY: u32 = 0o1777;
const CACHE_VARIABLE: &str = "PYTHONPYCACHEPREFIX";

pub(super) fn add(disk: &mut MachineDisk, service: &mut ServiceSpec) {
    for (index, mount) in service.container.mounts.iter_mut().enumerate() {
        if mount.source.is_none() && !mount.is_read_only && !mount.target.starts_with("/dev") {
            let folder = disk.data.join(TMPFS).join(format!("{}-{index}", service.name));
            let mode = mount.mode.unwrap_or(FOR_EVERYBODY);
            disk.files.insert(folder.clone(), InitialFile::OwnedFolder { mode, owner: mount.owner });
            mount.source = Some(folder);
        }
    }
    if service.program.env.iter().all(|(name, _)| name != CACHE_VARIABLE) {
        add_bytecode_cache(disk, service);
    }
}

fn add_bytecode_cache(disk: &mut MachineDisk, service: &mut ServiceSpec) {
    let folder = disk.data.join(BYTECODE_FOLDER).join(&service.name);
    let target = format!("/{BYTECODE_FOLDER}");
    disk.files.insert(folder.clone(), InitialFile::OwnedFolder { mode: FOR_EVERYBODY, owner: [0, 0] });
    service.container.mounts.push(ContainerMount::new(Some(folder), &target, false));
    service.program.env.retain(|(name, _)| name != "PYTHONDONTWRITEBYTECODE");
    service.program.env.push((CACHE_VARIABLE.into(), target));
}

/// Call it before a service starts. Many have a tmpfs so that no old pid file keeps them from starting.
pub(super) fn remove_pid_files(disk: &MachineDisk, service: &ServiceSpec, world: &mut World) {
    let sources = service.container.mounts.iter().flat_map(|mount| &mount.source);
    for folder in sources.filter(|source| source.starts_with(disk.data.join(TMPFS))) {
        remove_below(folder, world);
    }
}

fn remove_below(folder: &Path, world: &mut World) {
    for path in sorted_names(folder).iter().map(|name| folder.join(name)) {
        if is_folder(&path) {
            remove_below(&path, world);
        } else if path.extension().is_some_and(|ending| ending == "pid") && fs::remove_file(&path).is_ok() {
            let _ = world.adopt_change(folder);
        }
    }
}
