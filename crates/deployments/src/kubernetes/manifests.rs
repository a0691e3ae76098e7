//! Finds the manifests of a file or a folder. `kubectl` reads them, without a cluster, so that they
//! mean what they mean to `kubectl apply`.

use std::path::{Path, PathBuf};
use std::process::Command;

use base::Problem;
use serde_json::Value;

use super::kubectl::{Kubectl, read_objects};
use super::object::{name_of, text};
use super::secrets::find_secrets;
use super::workload::Workload;

const KUSTOMIZE_FILES: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
const EXTENSIONS: [&str; 3] = ["yaml", "yml", "json"];
/// A folder of manifests is flat, or has a folder for each part.
const USUAL_DEPTH: usize = 3;
/// Links may lead in a circle.
const MAX_DEPTH: usize = 12;
const MAX_FILE_BYTES: u64 = 64 << 20;

/// The objects that a run deploys.
#[derive(Clone, Debug, Default)]
pub struct Manifests {
    /// In the order of the files.
    pub objects: Vec<Value>,
}

/// Whether a file or a folder has manifests, a Kustomization or a chart.
pub fn has_manifests(path: &Path) -> bool {
    is_kustomize_folder(path) || data_files(path, USUAL_DEPTH).iter().any(|file| is_manifest(file) == Ok(true))
}

fn is_kustomize_folder(path: &Path) -> bool {
    KUSTOMIZE_FILES.iter().any(|file| path.join(file).is_file())
}

/// The files of YAML or JSON.
fn data_files(path: &Path, depth: usize) -> Vec<PathBuf> {
    if path.is_dir() {
        let entries = path.read_dir().into_iter().flatten().flatten();
        let mut paths =
            Vec::from_iter(entries.filter(|it| !it.file_name().to_string_lossy().starts_with('.')).map(|it| it.path()));
        paths.sort();
        paths.retain(|path| depth > 0 || !path.is_dir());
        return paths.iter().flat_map(|path| data_files(path, depth.saturating_sub(1))).collect();
    }
    let extension = path.extension().unwrap_or_default();
    let has_extension = EXTENSIONS.iter().any(|it| extension.eq_ignore_ascii_case(it));
    Vec::from_iter(has_extension.then(|| path.to_path_buf()))
}

/// Other files, such as a chart's values, may lie beside the manifests. One that cannot be read may be either.
fn is_manifest(file: &Path) -> Result<bool, String> {
    let unreadable = |error| format!("`{}` cannot be read: {}", file.display(), base::io_error::explain(&error));
    let metadata = file.metadata().map_err(unreadable)?;
    if !metadata.is_file() || metadata.len() > MAX_FILE_BYTES {
        return Err(format!("`{}` is no ordinary file of at most {} MiB", file.display(), MAX_FILE_BYTES >> 20));
    }
    let text = std::fs::read(file).and_then(|bytes| base::text::decode_lossy(&bytes)).map_err(unreadable)?;
    Ok(text.split("\n---").any(has_api_version))
}

/// Whether a document has that key at its top level.
fn has_api_version(document: &str) -> bool {
    let lines = document.lines().map(|line| line.strip_prefix("---").unwrap_or(line));
    let mut lines =
        lines.filter(|line| !line.trim().is_empty() && !line.trim_start().starts_with(['#', '%'])).peekable();
    let Some(first) = lines.peek().copied() else { return false };
    if first.trim_start().starts_with('{') {
        return document.contains("apiVersion") && document.contains("metadata");
    }
    let indentation = &first[..first.len() - first.trim_start().len()];
    let is_key = |line: &str| {
        line.split_once(':').is_some_and(|(key, _)| key.trim_end().trim_matches(['"', '\'']) == "apiVersion")
    };
    lines.any(|line| is_key(line.strip_prefix(indentation).unwrap_or(line)))
}

impl Manifests {
    /// Reads a file, a folder or a Kustomize folder, and registers its secrets for redaction.
    ///
    /// # Errors
    /// If it has no manifests, or `kubectl` refuses one.
    pub fn load(path: &Path) -> Result<Manifests, Problem> {
        let mut command = Command::new("kubectl");
        // This removes an annotation that nobody has, and prints the objects.
        command.args(["annotate", "--local", "--output=json", "assize-"]).env("KUBECONFIG", "/dev/null");
        command.args(source_arguments(path)?);
        if let Some(missing) = Kubectl::missing() {
            return Err(Problem::new(format!("{} is missing", missing.what), missing.hint));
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
        let mut manifests = Manifests { objects };
        for (workload, minimum) in Vec::from_iter(manifests.objects.iter().filter_map(autoscaled_minimum)) {
            if manifests.workloads().iter().any(|it| it.name == workload && it.replicas.len() < minimum as usize) {
                manifests.set_replicas(&workload, minimum);
            }
        }
        manifests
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

/// The workload of an autoscaler, and the fewest pods that it leaves it. A run has no autoscaler, and starts so many.
fn autoscaled_minimum(object: &Value) -> Option<(String, u32)> {
    let key = match text(&object["kind"]) {
        "HorizontalPodAutoscaler" => "minReplicas",
        "ScaledObject" => "minReplicaCount",
        _ => return None,
    };
    let minimum = object["spec"][key].as_u64().unwrap_or(1).max(1).try_into().ok()?;
    Some((text(&object["spec"]["scaleTargetRef"]["name"]).into(), minimum))
}

/// The arguments with which `kubectl` reads this path.
fn source_arguments(path: &Path) -> Result<Vec<String>, Problem> {
    let shown = path.display();
    if !path.exists() {
        return Err(format!("there is no file or folder `{shown}`").into());
    }
    if is_kustomize_folder(path) {
        return Ok(vec![format!("--kustomize={shown}")]);
    }
    let mut files = Vec::from_iter((!path.is_dir()).then(|| path.to_path_buf()));
    for file in if path.is_dir() { data_files(path, MAX_DEPTH) } else { Vec::new() } {
        files.extend(is_manifest(&file)?.then_some(file));
    }
    for folder in files.iter().filter(|file| *file != path).filter_map(|file| file.parent()) {
        let shown = folder.display();
        if folder.join("Chart.yaml").is_file() {
            let hint = format!("render it with `helm template NAME {shown} > manifests.yaml`");
            return Err(Problem::new(format!("`{shown}` is a chart"), hint));
        }
        if is_kustomize_folder(folder) {
            let hint = "name it, or the overlay that you want to test";
            return Err(Problem::new(format!("`{shown}` is a Kustomize folder"), hint));
        }
    }
    if files.is_empty() {
        return Err(format!("`{shown}` has no manifests").into());
    }
    // The value of the option is a line of CSV.
    Ok(files.iter().map(|file| format!("--filename=\"{}\"", file.display().to_string().replace('"', "\"\""))).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_manifest_is_recognised_however_it_was_saved() {
        let folder = tempfile::tempdir().unwrap();
        let check = |bytes: &[u8]| {
            let file = folder.path().join("web.yaml");
            std::fs::write(&file, bytes).unwrap();
            is_manifest(&file).unwrap()
        };
        assert!(check(b"# Gr\xf6\xdfe\r\nkind: Service\r\napiVersion: v1\r\n"));
        assert!(check(b"---\n  kind: Service\n  \"apiVersion\" : v1\n"));
        assert!(check(b"# empty\n--- {apiVersion: v1, metadata: {name: web}}"));
        assert!(!check(b"replicas: 2\nextra:\n  apiVersion: v1\n"));
        assert!(is_manifest(&folder.path().join("gone.yaml")).unwrap_err().contains("gone.yaml"));
    }

    #[test]
    fn an_autoscaled_workload_starts_with_at_least_its_minimum() {
        let replicas = |spec: Value| {
            let web = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec});
            let scaling = json!({"scaleTargetRef": {"name": "web"}, "minReplicas": 3});
            let autoscaler = json!({"kind": "HorizontalPodAutoscaler", "metadata": {}, "spec": scaling});
            Manifests::from_objects(vec![web, autoscaler]).workloads()[0].replicas.len()
        };
        assert_eq!([json!({}), json!({"replicas": 1}), json!({"replicas": 5})].map(replicas), [3, 3, 5]);
    }
}
