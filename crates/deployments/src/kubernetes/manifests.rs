//! Finds the manifests of a file or a folder. `kubectl` reads them, without a cluster, so that they
//! mean what they mean to `kubectl apply`.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use super::kubectl::{Kubectl, read_objects};
use super::object::{name_of, text};
use super::secrets::find_secrets;
use super::workload::Workload;

const KUSTOMIZE_FILES: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
const EXTENSIONS: [&str; 3] = ["yaml", "yml", "json"];
/// A folder of manifests is flat, or has a folder for each part.
const MAX_DEPTH: usize = 3;
const MAX_FILE_BYTES: u64 = 64 << 20;

/// The objects that a run deploys.
#[derive(Clone, Debug, Default)]
pub struct Manifests {
    /// In the order of the files.
    pub objects: Vec<Value>,
}

/// Whether a file or a folder has manifests, a Kustomization or a chart.
pub fn has_manifests(path: &Path) -> bool {
    is_kustomize_folder(path) || !manifest_files(path, MAX_DEPTH).is_empty()
}

fn is_kustomize_folder(path: &Path) -> bool {
    KUSTOMIZE_FILES.iter().any(|file| path.join(file).is_file())
}

/// The files with a top-level `apiVersion`. Others, such as a chart's values, may lie beside them.
fn manifest_files(path: &Path, depth: usize) -> Vec<PathBuf> {
    if path.is_dir() {
        let entries = path.read_dir().into_iter().flatten().flatten();
        let mut paths =
            Vec::from_iter(entries.filter(|it| !it.file_name().to_string_lossy().starts_with('.')).map(|it| it.path()));
        paths.sort();
        paths.retain(|path| depth > 0 || !path.is_dir());
        return paths.iter().flat_map(|path| manifest_files(path, depth.saturating_sub(1))).collect();
    }
    let extension = path.extension().unwrap_or_default();
    let is_candidate = EXTENSIONS.iter().any(|it| extension.eq_ignore_ascii_case(it))
        && path.metadata().is_ok_and(|file| file.is_file() && file.len() <= MAX_FILE_BYTES);
    let has_api_version = |text: String| {
        text.lines().any(|line| line.starts_with("apiVersion:"))
            || (text.trim_start().starts_with('{') && text.contains("apiVersion") && text.contains("metadata"))
    };
    Vec::from_iter((is_candidate && base::text::read(path).is_ok_and(has_api_version)).then(|| path.to_path_buf()))
}

impl Manifests {
    /// Reads a file, a folder or a Kustomize folder, and registers its secrets for redaction.
    ///
    /// # Errors
    /// If it has no manifests, or `kubectl` refuses one.
    pub fn load(path: &Path) -> Result<Manifests, String> {
        let mut command = Command::new("kubectl");
        // This removes an annotation that nobody has, and prints the objects.
        command.args(["annotate", "--local", "--output=json", "assize-"]).env("KUBECONFIG", "/dev/null");
        command.args(source_arguments(path)?);
        if let Some(missing) = Kubectl::missing() {
            return Err(format!("{} is missing; {}", missing.what, missing.hint));
        }
        let objects = read_objects(&mut command)?;
        plan::secret::register(find_secrets(&objects));
        Ok(Manifests::from_objects(objects))
    }

    /// Keeps what an installation creates. A chart also has tests, and hooks for upgrades and removal.
    pub(super) fn from_objects(mut objects: Vec<Value>) -> Manifests {
        objects.retain(|object| {
            let hooks = object["metadata"]["annotations"]["helm.sh/hook"].as_str();
            object["metadata"].is_object() && hooks.is_none_or(|hooks| hooks.contains("-install"))
        });
        Manifests { objects }
    }

    /// The objects of one kind.
    pub fn of_kind<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a Value> {
        self.objects.iter().filter(move |object| object["kind"] == kind)
    }

    /// The workloads whose pods can be nodes.
    pub fn workloads(&self) -> Vec<Workload> {
        self.objects.iter().filter_map(Workload::from_manifest).collect()
    }

    /// Changes the number of replicas of a workload. Returns whether it has such a number.
    pub(super) fn set_replicas(&mut self, workload: &str, replicas: u32) -> bool {
        let is_it = |object: &&mut Value| {
            name_of(object) == workload && matches!(text(&object["kind"]), "Deployment" | "StatefulSet")
        };
        let spec = self.objects.iter_mut().find(is_it).and_then(|object| object["spec"].as_object_mut());
        spec.map(|spec| spec.insert("replicas".into(), replicas.into())).is_some()
    }
}

/// The arguments with which `kubectl` reads this path.
fn source_arguments(path: &Path) -> Result<Vec<String>, String> {
    let shown = path.display();
    if !path.exists() {
        return Err(format!("there is no file or folder `{shown}`"));
    }
    if is_kustomize_folder(path) {
        return Ok(vec![format!("--kustomize={shown}")]);
    }
    let files = if path.is_dir() { manifest_files(path, MAX_DEPTH) } else { vec![path.to_path_buf()] };
    for folder in files.iter().filter(|file| *file != path).filter_map(|file| file.parent()) {
        let shown = folder.display();
        if folder.join("Chart.yaml").is_file() {
            return Err(format!("`{shown}` is a chart; render it with `helm template NAME {shown} > manifests.yaml`"));
        }
        if is_kustomize_folder(folder) {
            return Err(format!("`{shown}` is a Kustomize folder; name it, or the overlay that you want to test"));
        }
    }
    if files.is_empty() {
        return Err(format!("`{shown}` has no manifests"));
    }
    // The value of the option is a line of CSV.
    Ok(files.iter().map(|file| format!("--filename=\"{}\"", file.display().to_string().replace('"', "\"\""))).collect())
}
