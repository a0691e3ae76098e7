//! Finds the image of each service: in the plan's archives, or else in the local engine, which builds
//! or pulls it.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::images::{ARCHITECTURE, Image, ImageArchive, ImageCache, ImageMatch};
use deployments::compose::{ComposeProject, ImageBuild, exclude_runs_from_build};
use runner::{Event, Stop};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use sut::RunError;
use testbed::command_output;

use super::image_progress::ImageProgress;

/// A build must not move the user's tags. The engine keeps these, so that the next run gets the same image.
const BUILT_PREFIX: &str = "assize-built-";
/// Compose labels an image with its project, whose name must therefore not depend on the caller.
const BUILD_PROJECT: &str = "assize-built";
const BUILD_SERVICE: &str = "image";

/// The image of each service, by its name.
pub(super) fn load_images(
    project: &ComposeProject,
    archives: &[String],
    cache: &ImageCache,
    stop: &Stop,
    emit: &mut dyn FnMut(&Event),
) -> Result<BTreeMap<String, Image>, RunError> {
    let archives = open_archives(archives)?;
    let mut loaded = BTreeMap::new();
    let mut images = BTreeMap::new();
    for (name, service) in &project.services {
        let image = &service.spec["image"];
        let build = project.image_build(name);
        let key = (image.to_string(), build.as_ref().map(describe));
        if !loaded.contains_key(&key) {
            let mut progress = ImageProgress { image: format!("the image of `{name}`"), stop, emit };
            let image = load(project, image.as_str(), build.as_ref(), &archives, cache, &mut progress);
            loaded.insert(key.clone(), progress.finish(image)?);
        }
        images.insert(name.clone(), loaded[&key].clone());
    }
    Ok(images)
}

/// The image to which a fault upgrades.
pub(super) fn load_upgrade(
    project: &ComposeProject,
    name: &str,
    archives: &[String],
    cache: &ImageCache,
    stop: &Stop,
    emit: &mut dyn FnMut(&Event),
) -> Result<Image, RunError> {
    let mut progress = ImageProgress { image: format!("the image `{name}` of the upgrade"), stop, emit };
    let image = load(project, Some(name), None, &open_archives(archives)?, cache, &mut progress);
    progress.finish(image)
}

fn open_archives(paths: &[String]) -> Result<Vec<ImageArchive>, RunError> {
    let open = |path: &String| {
        ImageArchive::open(Path::new(path))
            .map_err(|error| RunError::Unavailable(format!("`{path}` of `system.images` cannot be read: {error}")))
    };
    paths.iter().map(open).collect()
}

fn load(
    project: &ComposeProject,
    name: Option<&str>,
    build: Option<&ImageBuild>,
    archives: &[ImageArchive],
    cache: &ImageCache,
    progress: &mut ImageProgress<'_>,
) -> io::Result<Image> {
    if let Some(name) = name
        && let Some((quality, archive)) = best_archive(archives, name)
        && let Some(image) = cache.load_from_archive(archive, name, &mut || progress.begin("unpacking"))?
    {
        if quality == ImageMatch::WithoutDigest {
            progress.note("the archive keeps no digests, so only the name and tag have chosen");
        }
        return Ok(image);
    }
    if sut::find_program("docker").is_none() {
        return Err(io::Error::other(format!(
            "no archive of `system.images` has it for `linux/{ARCHITECTURE}`, and `docker` is not installed"
        )));
    }
    let question = ("image", name, build.map(describe));
    let image = sut::memo::try_remember(question, || find_in_engine(project, name, build, cache, progress))?;
    cache.load_by_key(&image.content, |file| {
        docker_step("unpacking", &["save", "--output", &file.to_string_lossy(), &image.id], progress)
    })
}

fn best_archive<'a>(archives: &'a [ImageArchive], name: &str) -> Option<(ImageMatch, &'a ImageArchive)> {
    let matches = archives.iter().filter_map(|archive| Some((archive.best_match(name)?, archive)));
    matches.min_by_key(|(quality, _)| *quality)
}

#[derive(Serialize, Deserialize)]
struct EngineImage {
    /// On the containerd store it covers the attestation too, which is new after each build.
    id: String,
    /// Its layers and configuration, which change only with the image.
    content: String,
}

impl EngineImage {
    fn inspect(name: &str) -> io::Result<EngineImage> {
        let [image]: [Value; 1] = serde_json::from_str(&docker(&["image", "inspect", "--", name])?)?;
        let content = ["RootFS", "Config", "Architecture", "Created"].map(|key| image[key].to_string()).join(",");
        Ok(EngineImage { id: image["Id"].as_str().unwrap_or_default().into(), content })
    }
}

/// The engine builds or pulls the image if necessary.
fn find_in_engine(
    project: &ComposeProject,
    name: Option<&str>,
    build: Option<&ImageBuild>,
    cache: &ImageCache,
    progress: &mut ImageProgress<'_>,
) -> io::Result<EngineImage> {
    let name = match build {
        Some(build) => build_image(project, build, cache, progress)?,
        None => name.unwrap_or_default().to_string(),
    };
    let inspect = || EngineImage::inspect(&name);
    inspect().or_else(|_| {
        docker_step("pulling", &["pull", "--", &name], progress)?;
        inspect()
    })
}

/// Lets Compose build an image, and returns its name.
fn build_image(
    project: &ComposeProject,
    build: &ImageBuild,
    cache: &ImageCache,
    progress: &mut ImageProgress<'_>,
) -> io::Result<String> {
    let source = &project.source;
    let name = format!("{BUILT_PREFIX}{:016x}", base::Fingerprint::of(&describe(build)));
    // Two first builds at once would give two different images.
    let lock = std::fs::File::open(source.folder())?;
    progress.lock(&lock)?;
    let copies = cache.scratch_path(&format!("{name} {}", source.folder().display()));
    let _ = std::fs::remove_dir_all(&copies);
    let mut build = build.clone();
    let mut step = String::new();
    for (index, build) in [&mut build.build].into_iter().chain(build.bases.values_mut()).enumerate() {
        if let Err(note) = exclude_runs_from_build(build, &copies.join(index.to_string())) {
            step += &format!("{note}; ");
        }
    }
    progress.begin(&format!("{step}building"));
    let result = run_build(project, &build, &name, progress);
    let _ = std::fs::remove_dir_all(&copies);
    result.map(|()| name)
}

/// A text that differs for different builds.
fn describe(build: &ImageBuild) -> String {
    [&build.build].into_iter().chain(build.bases.values()).map(Value::to_string).collect()
}

fn run_build(
    project: &ComposeProject,
    build: &ImageBuild,
    name: &str,
    progress: &mut ImageProgress<'_>,
) -> io::Result<()> {
    let source = &project.source;
    let mut services = Map::new();
    build.add_to(&mut services, BUILD_SERVICE, name, &format!("{name}-"));
    let mut file = json!({ "services": services });
    project.resources("secrets").for_each(|(secret, definition)| file["secrets"][secret] = definition.clone());
    let mut command = source.program.command();
    // Otherwise each build would leave one more image on the containerd store.
    command.env("BUILDX_NO_DEFAULT_ATTESTATIONS", "1");
    command
        .args(["--project-name", BUILD_PROJECT, "--file", "-", "--project-directory"])
        .arg(source.folder())
        .args(["build", BUILD_SERVICE]);
    let built = progress.run("building", command.envs(&source.env), &file.to_string().replace('$', "$$"));
    built.map_err(|output| io::Error::other(format!("its build fails:{output}")))
}

fn docker_step(step: &str, arguments: &[&str], progress: &mut ImageProgress<'_>) -> io::Result<()> {
    progress.begin(step);
    let result = progress.run(step, Command::new("docker").args(arguments), "");
    result.map_err(|output| io::Error::other(format!("`docker` says:{output}")))
}

fn docker(arguments: &[&str]) -> io::Result<String> {
    command_output(Command::new("docker").args(arguments).stdin(Stdio::null()))
        .map_err(|error| io::Error::other(error.to_string()))
}

/// Empties the cache of unpacked images, and removes those that runs have built from the engine.
/// Returns how many there were of each.
///
/// # Errors
/// If a run uses the cache, or an image cannot be removed.
pub fn clean_images() -> io::Result<(usize, usize)> {
    let unpacked = ImageCache::open()?.empty()?;
    // There may be no engine.
    let built = docker(&["image", "ls", "--format={{.Repository}}", &format!("--filter=reference={BUILT_PREFIX}*")])
        .unwrap_or_default();
    built.lines().try_for_each(|image| docker(&["image", "rm", image]).map(drop))?;
    Ok((unpacked, built.lines().count()))
}
