//! Replaces the host paths that services could change by copies in the project's folder.
//!
//! The copies keep their relative paths, so services that share a folder, or mount a subfolder of
//! another's mount, still see each other's files.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use deployments::compose::{ComposeProject, bound_folder, exclude_runs_from_build, paths_to_copy, resolve_path};
use serde_json::Value;
use sut::RunError;
use sut::outside::AllowedPaths;
use testbed::sandbox::MachineSocket;

use crate::compose::tools::HostTools;

/// Copies the paths, and makes the project mount the copies. Returns the paths that had content.
pub(crate) fn redirect_to_copies(
    project: &mut ComposeProject,
    allowed: &AllowedPaths,
    tools: &HostTools<'_>,
) -> Result<Vec<PathBuf>, RunError> {
    let allowed = allowed.resolve()?;
    let mut sockets = Vec::from_iter(MachineSocket::all().into_iter().map(|socket| socket.path));
    sockets.retain(|socket| !allowed.iter().any(|path| socket.starts_with(path)));
    let roots = paths_to_copy(project, &sockets);
    let mirror = |path: &Path| tools.docker.folder().join("mounts").join(path.strip_prefix("/").unwrap_or(path));
    for root in &roots {
        let copy = mirror(root);
        let refuse =
            |why: String| RunError::Unavailable(format!("the mount `{}` cannot be copied: {why}", root.display()));
        if copy.starts_with(root) {
            return Err(refuse("it holds the folder for copies; set `TMPDIR` to another".into()));
        }
        tools.prepare_removal()?;
        std::fs::create_dir_all(copy.parent().unwrap_or(&copy)).map_err(|error| base::io_error::at(&copy, error))?;
        // Docker creates a missing folder, or refuses it, as it would with the original.
        if root.try_exists().unwrap_or(true) {
            tools.copy(root, &copy).map_err(|error| refuse(error.to_string()))?;
        }
    }
    let copy_of = |path: &Path| {
        Some(resolve_path(path))
            .filter(|path| roots.iter().any(|root| path.starts_with(root)))
            .map(|path| mirror(&path))
    };
    for service in project.services.values_mut() {
        for mount in service.bind_mounts() {
            if let Some(copy) = copy_of(&mount.source) {
                service.redirect(&mount, &copy);
            }
        }
    }
    for volume in project.resources["volumes"].as_object_mut().into_iter().flat_map(|all| all.values_mut()) {
        if let Some(copy) = bound_folder(volume).and_then(copy_of) {
            volume["driver_opts"]["device"] = copy.to_string_lossy().into();
        }
    }
    let has_content = |root: &PathBuf| root.read_dir().is_ok_and(|mut entries| entries.next().is_some());
    Ok(roots.into_iter().filter(has_content).collect())
}

/// Makes a run's Compose file build from copies of the contexts that have folders of runs. Returns notes.
pub(crate) fn exclude_runs_from_builds(file: &mut Value, tools: &HostTools<'_>) -> Vec<String> {
    let mut notes = Vec::new();
    let mut redirected = BTreeMap::new();
    let services = file["services"].as_object_mut().into_iter().flat_map(|all| all.values_mut());
    for build in services.filter_map(|spec| spec.get_mut("build")) {
        let copy = tools.docker.folder().join(format!("build{}", redirected.len()));
        let shared = redirected.entry(build.to_string()).or_insert_with(|| {
            notes.extend(exclude_runs_from_build(build, &copy).err());
            build.clone()
        });
        build.clone_from(shared);
    }
    notes
}
