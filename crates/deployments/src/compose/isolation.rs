//! Finds the settings by which a service would reach beyond its project. A run touches only what
//! it has created, so it refuses them.

use std::path::Path;

use serde_json::Value;

use crate::compose::attributes::outside_attributes;
use crate::compose::project::ComposeProject;
use crate::compose::service::{ComposeService, SHARED_NAMESPACES, items, texts};

/// Capabilities that change the host's kernel, clock or devices.
const HOST_CAPABILITIES: [&str; 6] = ["ALL", "SYS_ADMIN", "SYS_BOOT", "SYS_MODULE", "SYS_RAWIO", "SYS_TIME"];
/// Paths whose files are not data, and cannot be copied.
const KERNEL_PATHS: [&str; 3] = ["/dev", "/proc", "/sys"];
/// The folder of the sockets of the engine and other daemons.
const SOCKET_FOLDER: &str = "/run";

/// The ways in which a service reaches beyond its project, as phrases like "is `privileged`".
pub(crate) fn violations(project: &ComposeProject, service: &ComposeService) -> Vec<String> {
    let mut reasons = settings(&service.spec);
    reasons.extend(service.bind_mounts().iter().filter_map(|mount| host_path(&mount.source, mount.writable)));
    let sources = |kind| items(&service.spec[kind]).iter().filter_map(|it| it.as_str().or(it["source"].as_str()));
    let networks = service.networks().into_iter().map(|name| ("network", name));
    let volumes = service.mounts().map(|(name, _)| ("volume", name));
    let files = sources("secrets").map(|name| ("secret", name)).chain(sources("configs").map(|name| ("config", name)));
    for (kind, name) in networks.chain(volumes).chain(files) {
        reasons.extend(resource(kind, name, &project.resources[format!("{kind}s")][name]));
    }
    reasons
}

/// The host folder behind a volume with `driver_opts: { o: bind, device: PATH }`.
pub fn bound_folder(volume: &Value) -> Option<&Path> {
    let options = &volume["driver_opts"];
    let is_bind = options["o"].as_str()?.split(',').any(|option| option == "bind" || option == "rbind");
    options["device"].as_str().filter(|_| is_bind).map(Path::new)
}

fn settings(spec: &Value) -> Vec<String> {
    let mut reasons = Vec::new();
    for key in SHARED_NAMESPACES.into_iter().chain(["uts", "cgroup"]) {
        match spec[key].as_str() {
            Some("host") => reasons.push(format!("shares a namespace with the host (`{key}: host`)")),
            None | Some("" | "none" | "private" | "shareable") => {}
            Some(mode) if mode.starts_with("service:") => {}
            Some(mode) => reasons.push(format!("joins a namespace outside the project (`{key}: {mode}`)")),
        }
    }
    let hooks = ["pre_start", "post_start", "pre_stop"].into_iter().flat_map(|key| items(&spec[key]));
    if hooks.chain([spec]).any(|settings| settings["privileged"] == true) {
        reasons.push("is `privileged`".into());
    }
    reasons.extend(outside_attributes(spec).filter(|key| key != "privileged").map(|key| format!("uses `{key}`")));
    let capabilities = texts(&spec["cap_add"]).map(|name| name.to_uppercase().replace("CAP_", ""));
    let capabilities = capabilities.filter(|name| HOST_CAPABILITIES.contains(&name.as_str()));
    reasons.extend(capabilities.map(|name| format!("can change the host (`cap_add: {name}`)")));
    let containers = texts(&spec["volumes_from"]).filter(|from| from.starts_with("container:"));
    reasons.extend(containers.map(|from| format!("mounts volumes from outside the project (`volumes_from: {from}`)")));
    reasons
}

/// The violation of mounting this host path, if any. A read-only mount does not protect a socket or
/// a device: both can still be opened for writing.
pub(crate) fn host_path(path: &Path, writable: bool) -> Option<String> {
    let real = path.canonicalize().unwrap_or_else(|_| path.to_path_buf());
    let is_special = real.metadata().is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir());
    let is_harmless = ["/dev/null", "/dev/random", "/dev/urandom"].iter().any(|device| real == Path::new(device));
    let has_sockets = Path::new(SOCKET_FOLDER).starts_with(&real) || real.join("docker.sock").exists();
    let description = match () {
        () if is_harmless => return None,
        () if is_special || real.ends_with("docker.sock") => "a socket or device of the host",
        () if has_sockets || real == Path::new("/dev") => "which holds sockets or devices of the host",
        () if writable && KERNEL_PATHS.iter().any(|kernel| real.starts_with(kernel)) => "a part of the host's kernel",
        () => return None,
    };
    Some(format!("mounts `{}`, {description}", path.display()))
}

fn resource(kind: &str, name: &str, definition: &Value) -> Option<String> {
    // A run makes its own networks and volumes, also in place of external ones.
    if matches!(kind, "secret" | "config") && !matches!(definition["external"], Value::Null | Value::Bool(false)) {
        return Some(format!("uses the `external` {kind} `{name}`"));
    }
    if let Some(driver) = definition["driver"].as_str().filter(|it| !["local", "bridge", "overlay"].contains(it)) {
        return Some(format!("uses the {kind} `{name}`, whose driver `{driver}` leads outside the project"));
    }
    if let Some(folder) = bound_folder(definition) {
        return host_path(folder, true);
    }
    let options = &definition["driver_opts"];
    let is_device = kind == "volume" && options["device"].is_string() && options["type"] != "tmpfs";
    is_device.then(|| format!("uses the volume `{name}`, which mounts a device or a network share"))
}
