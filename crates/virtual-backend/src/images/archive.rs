//! Reads the images in the output of `docker save`, in an OCI layout, or in Podman's `docker-dir`:
//! a folder, or a tar file that may be compressed.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use ring::digest::{Context, SHA256};
use serde_json::Value;

use crate::images::compression::{decompress, is_compressed};
use crate::images::layers::{MAX_BYTES, UnpackedFiles, resolve_in_root};
use crate::images::reference::{ImageMatch, ImageReference};
use crate::images::{ARCHITECTURE, digest_text, invalid, sha256};

const MAX_JSON_BYTES: u64 = 8 << 20;
const MAX_FILES: usize = 100_000;
const MAX_NESTED_INDEXES: usize = 4;

/// An archive with its images.
pub struct ImageArchive {
    path: PathBuf,
    /// Of a tar file, the offset and the length of each entry in its uncompressed bytes.
    entries: Option<BTreeMap<PathBuf, (u64, u64)>>,
    pub(crate) images: Vec<ArchivedImage>,
    /// Those of an `index.json` beside a `manifest.json`. Only pinned names need them.
    indexed_images: OnceLock<Vec<ArchivedImage>>,
    /// Whether its manifests were written anew, and so have other digests than in the registry.
    has_new_manifests: bool,
}

/// The names of an image, and the paths of its parts in the archive.
pub(crate) struct ArchivedImage {
    names: Vec<String>,
    /// Those of its manifest, and of the indexes above that.
    digests: Vec<String>,
    pub config: String,
    layers: Vec<String>,
}

impl ImageArchive {
    /// Reads the list of its images.
    ///
    /// # Errors
    /// If it is neither kind of archive.
    pub fn open(path: &Path) -> io::Result<ImageArchive> {
        let entries = if path.is_dir() { None } else { Some(index_tar(path)?) };
        let mut archive = ImageArchive {
            path: path.into(),
            entries,
            images: Vec::new(),
            indexed_images: OnceLock::new(),
            has_new_manifests: false,
        };
        archive.images = match archive.json("manifest.json") {
            Ok(Value::Array(images)) => {
                // Docker's classic store writes this key, and its containerd store does not.
                archive.has_new_manifests = images.iter().any(|image| image["LayerSources"].is_object());
                images.iter().map(from_docker_manifest).collect()
            }
            Ok(manifest) => vec![from_folder_manifest(&manifest, sha256(&archive.bytes("manifest.json")?))],
            Err(_) => archive.read_index().ok_or(invalid("it is no output of `docker save`, and no OCI layout"))?,
        };
        Ok(archive)
    }

    /// How well it serves a name, if it has such an image.
    pub fn best_match(&self, name: &str) -> Option<ImageMatch> {
        self.find(name).map(|(quality, _)| quality)
    }

    pub(crate) fn find(&self, name: &str) -> Option<(ImageMatch, &ArchivedImage)> {
        let wanted = ImageReference::parse(name);
        let Some(digest) = wanted.digest else { return self.find_by_name(wanted) };
        let indexed = self.indexed_images.get_or_init(|| self.read_index().unwrap_or_default());
        let all = || self.images.iter().chain(indexed);
        if let Some(image) = all().find(|image| image.has_digest(digest)) {
            return Some((ImageMatch::Exact, image));
        }
        let keeps_digests = !self.has_new_manifests && all().any(|image| !image.digests.is_empty());
        if keeps_digests {
            return None;
        }
        self.find_by_name(wanted).map(|(_, image)| (ImageMatch::WithoutDigest, image))
    }

    fn find_by_name(&self, wanted: ImageReference<'_>) -> Option<(ImageMatch, &ArchivedImage)> {
        let file_name = self.path.file_name().and_then(|name| name.to_str()?.split('.').next());
        let match_image = |image: &ArchivedImage| {
            let by_name = image.names.iter().filter_map(|name| wanted.match_name(ImageReference::parse(name))).min();
            // An OCI layout may have only the tag.
            let has_tag = image.names.iter().any(|name| name == wanted.tag);
            let is_unnamed = image.names.is_empty() && self.images.len() == 1;
            let fits_file_name = (has_tag || is_unnamed) && file_name == Some(wanted.short_name());
            by_name.or(fits_file_name.then_some(ImageMatch::FileName))
        };
        self.images.iter().filter_map(|image| Some((match_image(image)?, image))).min_by_key(|(quality, _)| *quality)
    }

    /// The digest of an image's configuration, which has those of its layers, and the configuration.
    pub(crate) fn config(&self, image: &ArchivedImage) -> io::Result<(String, Value)> {
        self.require_parts([&image.config])?;
        let bytes = self.bytes(&image.config)?;
        Ok((sha256(&bytes), serde_json::from_slice(&bytes)?))
    }

    /// Applies the layers of an image, each of which must have the digest that `config` names.
    pub(crate) fn unpack(&self, image: &ArchivedImage, config: &Value, files: &mut UnpackedFiles) -> io::Result<()> {
        let digests = items(&config["rootfs"]["diff_ids"]);
        if digests.len() != image.layers.len() {
            return Err(invalid("its manifest and its configuration list different layers"));
        }
        self.require_parts(&image.layers)?;
        for (name, expected) in image.layers.iter().zip(digests) {
            let mut layer = Hashing(decompress(self.read(name)?)?.take(2 * MAX_BYTES), Context::new(&SHA256));
            files.apply(&mut layer)?;
            io::copy(&mut layer, &mut io::sink())?;
            if *expected != digest_text(layer.1.finish()) {
                return Err(invalid(format!("the layer `{name}` does not have its digest")));
            }
        }
        Ok(())
    }

    /// Docker's containerd store does not fetch a layer that another image has unpacked before. `docker save`
    /// then leaves out all layers and the configuration, and still succeeds.
    fn require_parts<'a>(&self, names: impl IntoIterator<Item = &'a String>) -> io::Result<()> {
        let has = |name: &str| match &self.entries {
            Some(entries) => entries.contains_key(&normalize(Path::new(name))),
            None => self.path.join(normalize(Path::new(name))).symlink_metadata().is_ok(),
        };
        let Some(name) = names.into_iter().find(|name| !has(name)) else { return Ok(()) };
        Err(invalid(format!(
            "it was saved without its layers: `{name}` is missing. `docker save` leaves them out if the containerd \
             image store shares one with another image. Remove both images with `docker image rm`, and pull or build \
             this one first; or put the archive of `skopeo copy docker://IMAGE docker-archive:FILE:IMAGE` into \
             `system.images`"
        )))
    }

    fn read_index(&self) -> Option<Vec<ArchivedImage>> {
        let index = self.json("index.json").ok()?;
        let descriptors = items(&index["manifests"]).iter().filter(|it| is_for_this_machine(it));
        Some(descriptors.filter_map(|it| self.read_oci_manifest(it)).collect())
    }

    /// Follows nested indexes to the manifest for this machine.
    fn read_oci_manifest(&self, descriptor: &Value) -> Option<ArchivedImage> {
        let blob = |descriptor: &Value| format!("blobs/{}", digest_of(descriptor).replace(':', "/"));
        let read = |descriptor: &Value| Some((digest_of(descriptor).to_string(), self.json(&blob(descriptor)).ok()?));
        let nested = |(_, index): &(String, Value)| {
            items(&index["manifests"]).iter().filter(|it| is_for_this_machine(it)).find_map(read)
        };
        let chain = Vec::from_iter(std::iter::successors(read(descriptor), nested).take(MAX_NESTED_INDEXES));
        let (_, manifest) = chain.last()?;
        let keys = ["io.containerd.image.name", "org.opencontainers.image.ref.name"];
        let name = keys.iter().find_map(|key| descriptor["annotations"][key].as_str());
        Some(ArchivedImage {
            names: Vec::from_iter(name.map(String::from)),
            digests: chain.iter().map(|(digest, _)| digest.clone()).collect(),
            config: blob(manifest.get("config")?),
            layers: items(&manifest["layers"]).iter().map(blob).collect(),
        })
    }

    fn json(&self, name: &str) -> io::Result<Value> {
        Ok(serde_json::from_slice(&self.bytes(name)?)?)
    }

    fn bytes(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.read(name)?.take(MAX_JSON_BYTES).read_to_end(&mut bytes)?;
        match name.strip_prefix("blobs/sha256/") {
            Some(digest) if !sha256(&bytes).ends_with(digest) => {
                Err(invalid(format!("`{name}` does not have its digest")))
            }
            _ => Ok(bytes),
        }
    }

    fn read(&self, name: &str) -> io::Result<Box<dyn Read>> {
        let Some(entries) = &self.entries else {
            return Ok(Box::new(File::open(resolve_in_root(&self.path, Path::new(name))?)?));
        };
        let &(offset, length) =
            entries.get(&normalize(Path::new(name))).ok_or(invalid(format!("it lacks `{name}`")))?;
        if !is_compressed(&self.path)? {
            let mut file = File::open(&self.path)?;
            return file.seek(SeekFrom::Start(offset)).map(|_| Box::new(file.take(length)) as _);
        }
        let mut all = decompress(File::open(&self.path)?)?;
        io::copy(&mut all.by_ref().take(offset), &mut io::sink()).map(|_| Box::new(all.take(length)) as _)
    }
}

impl ArchivedImage {
    /// Podman may write a manifest anew, and then keeps the original digest in the name.
    fn has_digest(&self, digest: &str) -> bool {
        let in_names = self.names.iter().filter_map(|name| ImageReference::parse(name).digest);
        self.digests.iter().map(String::as_str).chain(in_names).any(|own| own == digest)
    }
}

fn from_docker_manifest(image: &Value) -> ArchivedImage {
    let texts = |list: &Value| items(list).iter().filter_map(|text| text.as_str().map(String::from)).collect();
    ArchivedImage {
        names: texts(&image["RepoTags"]),
        digests: Vec::new(),
        config: image["Config"].as_str().unwrap_or_default().into(),
        layers: texts(&image["Layers"]),
    }
}

/// In a `docker-dir` the image has no name, and each blob is named by the digits of its digest.
fn from_folder_manifest(manifest: &Value, digest: String) -> ArchivedImage {
    let blob = |descriptor: &Value| digest_of(descriptor).trim_start_matches("sha256:").to_string();
    ArchivedImage {
        names: Vec::new(),
        digests: vec![digest],
        config: blob(&manifest["config"]),
        layers: items(&manifest["layers"]).iter().map(blob).collect(),
    }
}

fn digest_of(descriptor: &Value) -> &str {
    descriptor["digest"].as_str().unwrap_or_default()
}

fn is_for_this_machine(descriptor: &Value) -> bool {
    let platform = &descriptor["platform"];
    platform.is_null() || (platform["architecture"] == ARCHITECTURE && platform["os"] != "windows")
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn normalize(path: &Path) -> PathBuf {
    path.iter().fold(PathBuf::new(), |mut normal, part| {
        match part.to_str() {
            Some("..") => drop(normal.pop()),
            Some("." | "/") => {}
            _ => normal.push(part),
        }
        normal
    })
}

fn index_tar(path: &Path) -> io::Result<BTreeMap<PathBuf, (u64, u64)>> {
    if is_compressed(path)? {
        index_entries(tar::Archive::new(decompress(File::open(path)?)?.take(2 * MAX_BYTES)).entries()?)
    } else {
        index_entries(tar::Archive::new(File::open(path)?).entries_with_seek()?)
    }
}

/// `docker save` links to a layer that it has written before.
fn index_entries(entries: tar::Entries<'_, impl Read>) -> io::Result<BTreeMap<PathBuf, (u64, u64)>> {
    let mut index = BTreeMap::new();
    let mut links = Vec::new();
    for entry in entries.take(MAX_FILES) {
        let entry = entry.map_err(|_| invalid("it is no tar file, or is cut short"))?;
        let path = normalize(&entry.path()?);
        match entry.link_name()? {
            Some(target) => links.push((normalize(&path.with_file_name(&*target)), path)),
            None => drop(index.insert(path, (entry.raw_file_position(), entry.size()))),
        }
    }
    let linked = Vec::from_iter(links.into_iter().filter_map(|(target, link)| Some((link, *index.get(&target)?))));
    Ok(index.into_iter().chain(linked).collect())
}

struct Hashing<R>(R, Context);

impl<R: Read> Read for Hashing<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).inspect(|length| self.1.update(&buffer[..*length]))
    }
}
