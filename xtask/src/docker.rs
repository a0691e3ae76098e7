//! The Docker of the tests: an [`Engine`], and a client that has today's Compose as its plugin.

mod engine;

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::tools::{BUILDX, COMPOSE};
use crate::{error_at, output, root, skips, step, text, write};
use engine::Engine;

const NEWEST_ENGINE: &str = "target/tools/docker-engine";
/// The store of images that new installations use.
const CONTAINERD_STORE: &str = r#"{ "features": { "containerd-snapshotter": true } }"#;

/// By default that of the machine, as it is.
#[derive(Default)]
pub(crate) struct Docker {
    /// Set if we have started one.
    _engine: Option<Engine>,
    /// The variables that lead `docker` to the engine and the plugins.
    pub environment: Vec<(&'static str, String)>,
}

/// Whether the machine has an engine that this user can use.
pub(crate) fn answers() -> bool {
    Command::new("docker").arg("version").output().is_ok_and(|output| output.status.success())
}

impl Docker {
    /// The machine's engine if it answers, or else a new one.
    pub(crate) fn provide() -> Result<Docker, String> {
        let engine = if answers() { None } else { Some(Engine::start(None, "{}")?) };
        let config = empty_config("installed")?;
        match COMPOSE.install() {
            Ok(compose) => add_plugin(&config, "compose", &format!("exec {} \"$@\"", quoted(&compose)))?,
            Err(why) => skips::add("today's Compose", &why)?,
        }
        Docker::new(engine, &config)
    }

    /// The engine of Debian's stable release, with the containerd store and BuildKit.
    pub(crate) fn newest() -> Result<Docker, String> {
        step("xtask/src/docker/download.sh", &[NEWEST_ENGINE], &[])?;
        let config = empty_config("newest")?;
        add_plugin(&config, "compose", &format!("exec {} \"$@\"", quoted(&COMPOSE.install()?)))?;
        // This build does not know its own version, which Compose asks for.
        let buildx = quoted(&BUILDX.install()?);
        let version = BUILDX.version();
        let script = format!(
            "[ \"$1\" = docker-cli-plugin-metadata ] || exec {buildx} \"$@\"\n\
             {buildx} \"$1\" | sed s/v0.0.0+unknown/v{version}/"
        );
        add_plugin(&config, "buildx", &script)?;
        Docker::new(Some(Engine::start(Some(&root().join(NEWEST_ENGINE)), CONTAINERD_STORE)?), &config)
    }

    fn new(engine: Option<Engine>, config: &Path) -> Result<Docker, String> {
        // Our configuration lacks the user's contexts.
        let host = match &engine {
            Some(engine) => engine.host(),
            None => output("docker", &["context", "inspect", "--format={{.Endpoints.docker.Host}}"], &root())?,
        };
        let environment = vec![("DOCKER_HOST", host.trim().into()), ("DOCKER_CONFIG", text(config))];
        Ok(Docker { _engine: engine, environment })
    }
}

/// A folder that replaces `~/.docker`.
fn empty_config(name: &str) -> Result<PathBuf, String> {
    let folder = root().join("target/docker").join(name);
    let _ = std::fs::remove_dir_all(&folder);
    write(&folder.join("config.json"), "{}")?;
    Ok(folder)
}

fn add_plugin(config: &Path, name: &str, script: &str) -> Result<(), String> {
    let file = config.join(format!("cli-plugins/docker-{name}"));
    write(&file, &format!("#!/bin/sh\n{script}\n"))?;
    std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o755)).map_err(|error| error_at(&file, &error))
}

fn quoted(path: &str) -> String {
    format!("'{}'", path.replace('\'', r"'\''"))
}
