//! Creates the run's namespaces, and the objects of the manifests in them.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use deployments::kubernetes::{
    KubernetesSystem, ObjectKind, PlannedObject, PodSource, describe, has_claims, items, name_of, pod_spec,
    refuse_escapes, text, use_own_classes,
};
use serde_json::{Map, Value, json};

use super::api::{self, ApiClient};
use super::gate::NetworkGate;
use super::undo::{UndoList, UndoStep};

/// The label of the run's namespaces, and of its objects outside them. Its value is the run's own namespace.
const RUN_LABEL: &str = "assize-run";
/// The server needs a moment to serve a kind that has just been defined.
const NEW_KIND_ATTEMPTS: usize = 20;

/// The namespaces that a run uses.
#[derive(Clone)]
pub(super) struct RunNamespaces {
    /// The new one with the clients, and with the manifests if there are any.
    pub own: String,
    /// The new one with the agents.
    pub agents: String,
    /// That of the nodes.
    pub of_nodes: String,
    /// The labels of the pods, if the run attaches to them.
    pub selector: Option<String>,
}

/// An object of the manifests, and where it goes.
pub(super) struct PlacedObject {
    /// Its API group, which is empty for the core.
    pub group: String,
    /// The plural of its kind.
    pub resource: String,
    /// `None` if it is cluster-wide.
    pub namespace: Option<String>,
    object: Value,
}

impl RunNamespaces {
    pub fn new(system: &KubernetesSystem) -> RunNamespaces {
        let own = format!("assize-{:08x}", RandomState::new().hash_one(std::process::id()) >> 32);
        let (of_nodes, selector) = match &system.source {
            Some(PodSource::Attached { namespace, selector }) => (namespace.clone(), Some(selector.clone())),
            _ => (own.clone(), None),
        };
        RunNamespaces { agents: format!("{own}-agents"), own, of_nodes, selector }
    }

    pub fn is_attached(&self) -> bool {
        self.selector.is_some()
    }

    pub fn describe(&self, context: &str) -> String {
        let nodes = format!("the pods are in the namespace `{}` of `{context}`", self.of_nodes);
        if self.is_attached() { format!("{nodes}, and the clients in `{}`", self.own) } else { nodes }
    }

    /// Creates the run's own namespace with these labels.
    pub fn create(&self, api: &ApiClient, undo: &UndoList, labels: Map<String, Value>) -> Result<(), String> {
        self.create_one(api, undo, &self.own, labels)
    }

    /// Creates the namespace of the agents. Only for pods with their rights does it ask for more than the default.
    pub fn create_for_agents(&self, api: &ApiClient, undo: &UndoList, has_agent: bool) -> Result<(), String> {
        let level = has_agent.then(|| ("pod-security.kubernetes.io/enforce".to_string(), "privileged".into()));
        self.create_one(api, undo, &self.agents, Map::from_iter(level))
    }

    fn create_one(
        &self,
        api: &ApiClient,
        undo: &UndoList,
        name: &str,
        mut labels: Map<String, Value>,
    ) -> Result<(), String> {
        labels.insert(RUN_LABEL.into(), self.own.as_str().into());
        undo.add(&UndoStep::delete_namespace(name))?;
        let namespace = json!({ "metadata": { "name": name, "labels": labels } });
        api.create("/api/v1/namespaces", &namespace).map_err(|error| format!("cannot create a namespace: {error}"))?;
        Ok(())
    }
}

/// Asks the cluster where each object belongs, and refuses those that would reach beyond the run.
pub(super) fn place(
    api: &ApiClient,
    system: &KubernetesSystem,
    namespaces: &RunNamespaces,
    objects: Vec<Value>,
) -> Result<Vec<PlacedObject>, String> {
    let mut kinds = defined_kinds(&objects);
    for version in BTreeSet::from_iter(objects.iter().map(|object| text(&object["apiVersion"]))) {
        let served = match api.get(&api::version_path(version)) {
            Err(error) if error.status == 404 => continue,
            served => served?,
        };
        for resource in items(&served["resources"]).iter().filter(|it| !text(&it["name"]).contains('/')) {
            let kind = (group_of(version).to_string(), text(&resource["kind"]).to_string());
            kinds.insert(kind, (text(&resource["name"]).to_string(), resource["namespaced"] == true));
        }
    }
    place_by_kinds(&kinds, system, namespaces, objects)
}

fn place_by_kinds(
    kinds: &ServedKinds,
    system: &KubernetesSystem,
    namespaces: &RunNamespaces,
    objects: Vec<Value>,
) -> Result<Vec<PlacedObject>, String> {
    let mut placed = Vec::new();
    for object in objects {
        let version = text(&object["apiVersion"]);
        let group = group_of(version).to_string();
        let Some((resource, is_namespaced)) = kinds.get(&(group.clone(), text(&object["kind"]).into())).cloned() else {
            return Err(format!(
                "the cluster does not know {} of `{version}`; install its operator",
                describe(&object)
            ));
        };
        let namespace = object["metadata"]["namespace"].as_str().filter(|it| !it.is_empty()).unwrap_or(&namespaces.own);
        placed.push(PlacedObject { group, resource, namespace: is_namespaced.then(|| namespace.into()), object });
    }
    let planned = placed.iter().map(|it| PlannedObject { object: &it.object, namespace: it.namespace.as_deref() });
    refuse_escapes(&Vec::from_iter(planned), &namespaces.own, &system.limits)?;
    placed.sort_by_key(PlacedObject::creation_order);
    Ok(placed)
}

/// Gives the claims among the objects storage classes of the run's own, and adds those to the objects.
pub(super) fn add_storage_classes(
    api: &ApiClient,
    namespaces: &RunNamespaces,
    placed: &mut Vec<PlacedObject>,
) -> Result<(), String> {
    let mut existing = Value::Null;
    if placed.iter().any(PlacedObject::has_claims) {
        existing = api.get("/apis/storage.k8s.io/v1/storageclasses")?;
    }
    let mut objects = Vec::from_iter(placed.iter_mut().map(|placed| &mut placed.object));
    for object in use_own_classes(&mut objects, items(&existing["items"]), &namespaces.own)? {
        let group = ObjectKind::from_object(&object).group.into();
        placed.insert(0, PlacedObject { group, resource: "storageclasses".into(), namespace: None, object });
    }
    Ok(())
}

/// By group and kind, the plural and whether its objects have namespaces.
type ServedKinds = BTreeMap<(String, String), (String, bool)>;

/// The kinds that the manifests define themselves.
fn defined_kinds(objects: &[Value]) -> ServedKinds {
    let definitions = objects.iter().filter(|object| object["kind"] == "CustomResourceDefinition");
    let entry = |spec: &Value| {
        let kind = (text(&spec["group"]).to_string(), text(&spec["names"]["kind"]).to_string());
        (kind, (text(&spec["names"]["plural"]).to_string(), spec["scope"] == "Namespaced"))
    };
    definitions.map(|definition| entry(&definition["spec"])).collect()
}

fn group_of(version: &str) -> &str {
    version.split_once('/').map_or("", |(group, _)| group)
}

impl PlacedObject {
    pub fn is_outside(&self, namespaces: &RunNamespaces) -> bool {
        self.namespace.as_ref() != Some(&namespaces.own)
    }

    pub fn has_claims(&self) -> bool {
        has_claims(&self.object)
    }

    /// Namespaces and definitions come first, and then the other cluster-wide objects, so that no claim is
    /// created if the name of its volume is taken. Pods come last, so that they find what they mount and call.
    fn creation_order(&self) -> u8 {
        match text(&self.object["kind"]) {
            "Namespace" | "CustomResourceDefinition" => 0,
            _ if self.namespace.is_none() => 1,
            _ if pod_spec(&self.object).is_none() => 2,
            _ => 3,
        }
    }

    fn path(&self) -> String {
        let version = text(&self.object["apiVersion"]);
        let resource = api::encode(&self.resource);
        match &self.namespace {
            Some(namespace) => api::collection(version, namespace, &resource),
            None => format!("{}/{resource}", api::version_path(version)),
        }
    }

    /// The object to create. One outside the run's namespace has the run's label, and a step that deletes it.
    fn to_create(&self, namespaces: &RunNamespaces) -> (Value, Option<UndoStep>) {
        let mut object = self.object.clone();
        if let Some(metadata) = object["metadata"].as_object_mut() {
            // A manifest may have been saved from a cluster.
            metadata.retain(|key, _| !["resourceVersion", "uid", "ownerReferences"].contains(&key.as_str()));
        }
        if !self.is_outside(namespaces) {
            return (object, None);
        }
        object["metadata"]["labels"][RUN_LABEL] = namespaces.own.as_str().into();
        let kind = format!("{}.{}", self.resource, self.group);
        let label = format!("{RUN_LABEL}={}", namespaces.own);
        (object, Some(UndoStep::delete_labelled(kind.trim_end_matches('.'), self.namespace.as_deref(), &label)))
    }
}

/// Creates the objects. Nothing is replaced, except the service account that each namespace gets by itself.
pub(super) fn create(
    api: &ApiClient,
    undo: &UndoList,
    namespaces: &RunNamespaces,
    objects: &[PlacedObject],
    gate: Option<&NetworkGate>,
) -> Result<(), String> {
    for placed in objects {
        let (mut object, deletion) = placed.to_create(namespaces);
        if let Some(gate) = gate {
            gate.add_to(&mut object);
        }
        deletion.iter().try_for_each(|step| undo.add(step))?;
        let create = || api.create(&format!("{}?fieldValidation=Strict", placed.path()), &object);
        let mut created = create();
        for _ in 1..NEW_KIND_ATTEMPTS {
            if created.as_ref().is_err_and(|error| error.status == 404) {
                std::thread::sleep(Duration::from_millis(250));
                created = create();
            }
        }
        let is_own_account = object["kind"] == "ServiceAccount" && !placed.is_outside(namespaces);
        if is_own_account && created.as_ref().is_err_and(|error| error.status == 409) {
            created = api.patch(&format!("{}/{}", placed.path(), api::encode(name_of(&object))), &object);
        }
        created.map_err(|error| format!("the cluster refuses {}: {error}", describe(&object)))?;
    }
    Ok(())
}

#[cfg(test)]
pub(super) mod tests;
