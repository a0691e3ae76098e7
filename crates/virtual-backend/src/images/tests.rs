//! Tests how images are found and cached, with images that have no layers.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::images::{ARCHITECTURE, ImageArchive, ImageCache, ImageMatch, sha256};

/// Returns its descriptor.
fn write_blob(folder: &Path, content: &Value) -> Value {
    let digest = sha256(content.to_string().as_bytes());
    fs::create_dir_all(folder.join("blobs/sha256")).unwrap();
    fs::write(folder.join("blobs").join(digest.replace(':', "/")), content.to_string()).unwrap();
    json!({ "digest": digest })
}

/// Writes an OCI layout with a nested index. Returns the digests of index, manifest and configuration.
fn write_layout(folder: &Path, name: Option<&str>) -> [String; 3] {
    let config = write_blob(folder, &json!({ "architecture": ARCHITECTURE }));
    let manifest = write_blob(folder, &json!({ "config": config }));
    let foreign = json!({ "digest": "sha256:0", "platform": { "architecture": ARCHITECTURE, "os": "windows" } });
    let mut other_processor = write_blob(folder, &json!({}));
    other_processor["platform"] = json!({ "architecture": "s390x", "os": "linux" });
    let mut index = write_blob(folder, &json!({ "manifests": [foreign, other_processor, manifest] }));
    index["annotations"] = json!({ "org.opencontainers.image.ref.name": name });
    fs::write(folder.join("index.json"), json!({ "manifests": [index] }).to_string()).unwrap();
    [index, manifest, config].map(|descriptor| descriptor["digest"].as_str().unwrap().into())
}

fn find(folder: &Path, name: &str) -> Option<ImageMatch> {
    ImageArchive::open(folder).unwrap().best_match(name)
}

#[test]
fn an_image_is_found_by_the_names_that_engines_give_it() {
    let scratch = tempfile::tempdir().unwrap();
    let folder = scratch.path().join("shop.oci");
    for (saved, wanted, expected) in [
        (Some("docker.io/library/app:latest"), "app", Some(ImageMatch::Exact)),
        (Some("localhost:5000/app"), "localhost:5000/app:latest", Some(ImageMatch::Exact)),
        (Some("localhost/team/app:1"), "team/app:1", Some(ImageMatch::Localhost)),
        (Some("localhost/team/app:1"), "app:1", None),
        (Some("localhost/app:1"), "app", None),
        (Some("7"), "shop:7", Some(ImageMatch::FileName)),
        (Some("7"), "shop:8", None),
        (None, "shop", Some(ImageMatch::FileName)),
        (None, "app", None),
    ] {
        write_layout(&folder, saved);
        assert_eq!(find(&folder, wanted), expected, "{wanted} in {saved:?}");
    }
}

#[test]
fn a_digest_decides_where_the_archive_keeps_digests() {
    let scratch = tempfile::tempdir().unwrap();
    let folder = scratch.path();
    let [index, manifest, _] = write_layout(folder, Some("app:1"));
    fs::write(folder.join("manifest.json"), r#"[{ "RepoTags": ["app:1"] }]"#).unwrap();
    assert_eq!(find(folder, &format!("app@{index}")), Some(ImageMatch::Exact));
    assert_eq!(find(folder, &format!("app:2@{manifest}")), Some(ImageMatch::Exact));
    assert_eq!(find(folder, "app:1@sha256:other"), None);
    fs::remove_file(folder.join("index.json")).unwrap();
    assert_eq!(find(folder, "app:1@sha256:other"), Some(ImageMatch::WithoutDigest));
}

#[test]
fn an_image_is_cached_once_whatever_an_engine_calls_it() {
    let scratch = tempfile::tempdir().unwrap();
    let layout = scratch.path().join("layout");
    let [.., config] = write_layout(&layout, None);
    let cache = ImageCache::in_folder(&scratch.path().join("cache")).unwrap();
    let mut saves = 0;
    for key in ["one", "two", "one"] {
        let image = cache.load_by_key(key, |file| {
            saves += 1;
            tar::Builder::new(fs::File::create(file)?).append_dir_all(".", &layout)
        });
        assert_eq!(image.unwrap().digest, config);
    }
    assert_eq!((saves, cache.empty().unwrap()), (2, 1));
}

#[test]
fn an_image_that_was_saved_without_its_layers_is_refused_with_the_remedy() {
    let scratch = tempfile::tempdir().unwrap();
    let layout = scratch.path().join("layout");
    let config = write_blob(&layout, &json!({ "rootfs": { "diff_ids": ["sha256:0"] } }));
    let saved_config = format!("blobs/{}", config["digest"].as_str().unwrap().replace(':', "/"));
    let cache = ImageCache::in_folder(&scratch.path().join("cache")).unwrap();
    for (config, missing) in [("blobs/config", "blobs/config"), (&saved_config, "blobs/layer")] {
        let manifest = json!([{ "Config": config, "RepoTags": ["app"], "Layers": ["blobs/layer"] }]);
        fs::write(layout.join("manifest.json"), manifest.to_string()).unwrap();
        let save = |file: &Path| tar::Builder::new(fs::File::create(file)?).append_dir_all(".", &layout);
        let from_engine = cache.load_by_key("app", save).unwrap_err();
        let from_folder = cache.load_from_archive(&ImageArchive::open(&layout).unwrap(), "app", &mut || {});
        for error in [from_engine, from_folder.unwrap_err()].map(|error| error.to_string()) {
            assert!(error.contains(&format!("without its layers: `{missing}`")), "{error}");
            assert!(error.contains("`docker image rm`"), "{error}");
        }
    }
}
