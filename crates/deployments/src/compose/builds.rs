//! Finds what must be built for a service: its image, and those of other services that it is built on.
//!
//! A build must not move the user's tags, so a run gives each image another name. A reference by the
//! old name would then find an outdated image, or ask a registry. So it becomes a reference to a service.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::compose::dockerfile::Dockerfile;
use crate::compose::project::ComposeProject;

/// How `additional_contexts` refers to the image of a service, and to any image.
const SERVICE_PREFIX: &str = "service:";
const IMAGE_PREFIX: &str = "docker-image://";
/// The start of the name of a service that is only built.
const BASE_PREFIX: &str = "assize-base-";

/// What is built for one service.
#[derive(Clone, Debug)]
pub struct ImageBuild {
    /// Its setting `build`, which writes no tags and no caches.
    pub build: Value,
    /// Those of the images that it is built on, by the names of the services to which it refers.
    pub bases: BTreeMap<String, Value>,
}

impl ImageBuild {
    /// Makes a service of a Compose file build this image, and adds one without containers for each base.
    /// The name of each base's image begins with `base_prefix`.
    pub fn add_to(&self, services: &mut Map<String, Value>, service: &str, image: &str, base_prefix: &str) {
        let spec = services.entry(service).or_insert(json!({}));
        set_build(spec, &self.build, image);
        for (name, build) in &self.bases {
            let image = format!("{base_prefix}{:016x}", base::Fingerprint::of(name));
            let spec = services.entry(name).or_insert(json!({ "scale": 0, "network_mode": "none" }));
            set_build(spec, build, &image);
        }
    }
}

fn set_build(spec: &mut Value, build: &Value, image: &str) {
    spec["build"] = build.clone();
    spec["image"] = image.into();
    // Otherwise Compose first asks a registry for the name.
    spec["pull_policy"] = "never".into();
}

/// A service of the files that has a `build`. It may have no replica, or be skipped.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct DeclaredBuild {
    pub build: Value,
    /// The name under which others find its image. A skipped service offers none.
    image: Option<String>,
}

/// The builds of the services that a run uses, and of those to which any build refers.
pub(crate) fn declared_builds(
    project: &str,
    declared: &Map<String, Value>,
    is_used: &dyn Fn(&String, &Value) -> bool,
) -> BTreeMap<String, DeclaredBuild> {
    let contexts = declared.values().filter_map(|spec| spec["build"]["additional_contexts"].as_object()).flatten();
    let bases = Vec::from_iter(contexts.filter_map(|(_, source)| source.as_str()?.strip_prefix(SERVICE_PREFIX)));
    let mut builds = BTreeMap::new();
    for (name, spec) in declared.iter().filter(|(_, spec)| spec["build"].is_object()) {
        let image = spec["image"].as_str().map_or(format!("{project}-{name}"), |it| short_name(it).into());
        let image = is_used(name, spec).then_some(image);
        if image.is_some() || bases.contains(&name.as_str()) {
            builds.insert(name.clone(), DeclaredBuild { build: spec["build"].clone(), image });
        }
    }
    builds
}

impl ComposeProject {
    /// What must be built for a service. One that runs the image which another builds has that build.
    pub fn image_build(&self, service: &str) -> Option<ImageBuild> {
        self.image_build_with(service, &|| self.source.program.links_builds())
    }

    /// The name of the service that builds an image.
    fn builder_of(&self, image: &str) -> Option<&str> {
        let builds_it = |(_, it): &(&String, &DeclaredBuild)| it.image.as_deref() == Some(short_name(image));
        self.builds.iter().find(builds_it).map(|(name, _)| name.as_str())
    }

    /// `can_link` tells whether the builder knows references to services. It is only called if one would be added.
    fn image_build_with(&self, service: &str, can_link: &dyn Fn() -> bool) -> Option<ImageBuild> {
        let service = self.services.get(service)?;
        let (builder, build) = match &service.spec["build"] {
            build @ Value::Object(_) => (service.written_as.as_str(), build),
            _ => {
                let builder = self.builder_of(service.spec["image"].as_str()?)?;
                (builder, &self.builds[builder].build)
            }
        };
        let (build, mut pending) = self.linked(builder, build, can_link);
        let mut bases = BTreeMap::new();
        while let Some(name) = pending.pop() {
            if let Entry::Vacant(entry) = bases.entry(format!("{BASE_PREFIX}{name}")) {
                let (build, its_bases) = self.linked(&name, &self.builds[&name].build, can_link);
                entry.insert(build);
                pending.extend(its_bases);
            }
        }
        Some(ImageBuild { build, bases })
    }

    /// A build as the run needs it, and the services on whose images it is built.
    fn linked(&self, builder: &str, build: &Value, can_link: &dyn Fn() -> bool) -> (Value, Vec<String>) {
        let other_builder = |image: &str| self.builder_of(image).filter(|other| *other != builder && can_link());
        let contexts = build["additional_contexts"].as_object().cloned().unwrap_or_default();
        let mut bases = BTreeMap::new();
        for (name, source) in contexts.iter().filter_map(|(name, source)| Some((name, source.as_str()?))) {
            let by_service = source.strip_prefix(SERVICE_PREFIX).filter(|base| self.builds.contains_key(*base));
            let base = by_service.or_else(|| other_builder(source.strip_prefix(IMAGE_PREFIX)?));
            bases.extend(base.map(|base| (name.clone(), base.to_string())));
        }
        let dockerfile = Dockerfile::from_build(build);
        for image in dockerfile.images().into_iter().map(short_name).filter(|image| !contexts.contains_key(*image)) {
            bases.extend(other_builder(image).map(|base| (image.to_string(), base.to_string())));
        }
        let mut build = build.clone();
        if let Some(settings) = build.as_object_mut() {
            settings.retain(|key, _| !["tags", "cache_to"].contains(&key.as_str()));
        }
        for (context, base) in &bases {
            build["additional_contexts"][context] = format!("{SERVICE_PREFIX}{BASE_PREFIX}{base}").into();
        }
        (build, bases.into_values().collect())
    }
}

/// An image's name without the parts that Docker assumes. BuildKit looks for a context of this name.
fn short_name(image: &str) -> &str {
    let image = image.strip_prefix("docker.io/").unwrap_or(image);
    let image = image.strip_prefix("library/").unwrap_or(image);
    image.strip_suffix(":latest").unwrap_or(image)
}

#[cfg(test)]
mod tests {
    use crate::compose::tests::project;

    const CONFIG: &str = r#"
name: shop
services:
  root: { image: "root:latest", scale: 0, build: { context: /root, tags: [mine] } }
  base: { scale: 2, build: { context: /base, additional_contexts: { first: "service:root" } } }
  web: { build: { context: /web, additional_contexts: { second: "service:base", files: /files } } }
  by-name: { build: { context: /by-name, dockerfile_inline: "FROM root:latest\nCOPY --from=shop-base /a /a" } }
  by-context: { build: { context: /by-context, additional_contexts: { image: "docker-image://root" } } }
  stage: { build: { context: /stage, dockerfile_inline: "FROM debian AS root\nFROM root" } }
  patched: { image: nginx, build: { context: /patched, dockerfile_inline: "FROM nginx" } }
  worker: { image: docker.io/library/root }
  db: { image: postgres }
"#;

    /// The contexts of a service's build, and then those of its bases.
    fn contexts(service: &str, can_link: bool) -> String {
        let Some(it) = project(CONFIG).image_build_with(service, &|| can_link) else { return String::new() };
        let builds = Vec::from_iter([&it.build].into_iter().chain(it.bases.values()));
        for build in &builds {
            assert!(build["tags"].is_null());
            let sources = build["additional_contexts"].as_object().into_iter().flat_map(|all| all.values());
            let mut services = sources.filter_map(|source| source.as_str()?.strip_prefix("service:"));
            assert!(services.all(|name| it.bases.contains_key(name)), "{build}");
        }
        Vec::from_iter(builds.iter().filter_map(|build| build["context"].as_str())).join(" ")
    }

    #[test]
    fn a_build_brings_the_images_that_it_is_built_on() {
        for (service, expected) in [
            ("web", "/web /base /root"),
            ("base-2", "/base /root"),
            ("by-name", "/by-name /base /root"),
            ("by-context", "/by-context /root"),
            ("stage", "/stage"),
            ("patched", "/patched"),
            ("worker", "/root"),
            ("db", ""),
        ] {
            assert_eq!(contexts(service, true), expected);
        }
    }

    #[test]
    fn an_old_builder_gets_no_reference_that_the_file_lacks() {
        assert_eq!(contexts("by-name", false), "/by-name");
        assert_eq!(contexts("web", false), "/web /base /root");
    }
}
