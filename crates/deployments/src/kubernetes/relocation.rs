//! Changes manifests so that they run in a namespace of the run's own, and stay inside it.

use std::collections::BTreeMap;

use base64::Engine as _;
use serde_json::{Value, json};

use super::kinds::{AllowedKinds, ObjectKind};
use super::manifests::Manifests;
use super::object::{items, name_of, pod_spec_pointer, text};
use super::secrets::decode;

/// The label of the pods in which the run's clients are.
pub const CLIENT_LABEL: &str = "assize-client";

/// These would lead traffic from outside the cluster to the pods, perhaps for a name in real use.
const ENTRY_KINDS: [&str; 13] = [
    "Ingress",
    "Gateway",
    "HTTPRoute",
    "GRPCRoute",
    "TCPRoute",
    "TLSRoute",
    "UDPRoute",
    "Route",
    "IngressRoute",
    "IngressRouteTCP",
    "IngressRouteUDP",
    "VirtualService",
    "HTTPProxy",
];
/// These would replace pods beside the plan's faults.
const SCALER_KINDS: [&str; 3] = ["HorizontalPodAutoscaler", "VerticalPodAutoscaler", "ScaledObject"];
/// How the annotations begin that a Service keeps. With others, a controller may point a name or a load
/// balancer in real use at the run, even if the Service has only an internal address.
const SERVICE_ANNOTATIONS: [&str; 8] = [
    "helm.sh/",
    "kubectl.kubernetes.io/",
    "meta.helm.sh/",
    "prometheus.io/",
    "service.alpha.kubernetes.io/tolerate-unready-endpoints",
    "service.alpha.openshift.io/serving-cert-",
    "service.beta.openshift.io/serving-cert-",
    "service.kubernetes.io/topology-",
];

/// What the plan lets the objects do beyond their namespace.
#[derive(Clone, Debug)]
pub struct RunLimits {
    /// Whether deployed pods have no route out.
    pub is_offline: bool,
    /// The kinds of objects that may reach outside the run's namespace, and change their machines.
    pub allowed_kinds: AllowedKinds,
}

impl RunLimits {
    /// The limits of a plan that allows nothing.
    pub const DEFAULT: RunLimits = RunLimits { is_offline: true, allowed_kinds: AllowedKinds::NONE };
}

/// Manifests that are ready to be created.
#[derive(Debug, Default)]
pub struct RelocatedManifests {
    /// The objects. Those without a `namespace` go into the run's, if their kind has one.
    pub objects: Vec<Value>,
    /// The labels that the manifests give their namespace, such as its level of Pod Security.
    pub namespace_labels: serde_json::Map<String, Value>,
    /// What was left out or changed.
    pub notes: Vec<String>,
}

impl Manifests {
    /// The namespace that they are written for: the one that most objects name.
    pub fn home_namespace(&self) -> &str {
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for namespace in self.objects.iter().filter_map(|object| object["metadata"]["namespace"].as_str()) {
            *counts.entry(namespace).or_default() += 1;
        }
        let declared = self.of_kind("Namespace").next().map_or("default", name_of);
        counts.into_iter().max_by_key(|(_, count)| *count).map_or(declared, |(namespace, _)| namespace)
    }

    /// Moves them into `namespace`.
    pub fn relocate(&self, namespace: &str, limits: &RunLimits) -> RelocatedManifests {
        let services = self.of_kind("Service").map(name_of).collect();
        let renaming = NamespaceRenaming { from: self.home_namespace(), to: namespace, services };
        let mut relocated = RelocatedManifests::default();
        for object in &self.objects {
            let kind = text(&object["kind"]);
            let name = name_of(object);
            let full_kind = ObjectKind::from_object(object);
            if full_kind.is("Namespace") && name == renaming.from {
                relocated.namespace_labels = object["metadata"]["labels"].as_object().cloned().unwrap_or_default();
                relocated.namespace_labels.remove("kubernetes.io/metadata.name");
            } else if ENTRY_KINDS.contains(&kind) {
                relocated
                    .notes
                    .push(format!("the {kind} `{name}` is left out, so that nothing outside reaches the run"));
            } else if SCALER_KINDS.contains(&kind) {
                relocated.notes.push(format!("the {kind} `{name}` is left out, so that only faults change the pods"));
            } else {
                let mut object = object.clone();
                renaming.apply(&mut object);
                match (full_kind.group, kind) {
                    ("", "Secret") => renaming.apply_to_secret(&mut object),
                    ("", "Service") => {
                        relocated.notes.extend(remove_annotations(&mut object));
                        relocated.notes.extend(keep_inside(&mut object));
                    }
                    ("networking.k8s.io", "NetworkPolicy") => adapt_policy(&mut object, limits.is_offline),
                    ("cilium.io", "CiliumNetworkPolicy") if limits.is_offline => remove_cilium_egress(&mut object),
                    _ => {}
                }
                if let Some(spec) = object.pointer_mut(pod_spec_pointer(&object))
                    && !limits.allowed_kinds.allows(full_kind)
                    && keep_off_machine(spec)
                {
                    relocated.notes.push(format!(
                        "the {kind} `{name}` may not write to its machine's folders here, or take its ports; \
                         `system.allow_outside_objects` allows that"
                    ));
                }
                relocated.objects.push(object);
            }
        }
        relocated
    }
}

/// Replaces a namespace where objects refer to it.
struct NamespaceRenaming<'a> {
    from: &'a str,
    to: &'a str,
    services: Vec<&'a str>,
}

impl NamespaceRenaming<'_> {
    fn apply(&self, value: &mut Value) {
        match value {
            Value::String(text) => *text = self.in_host_names(text),
            Value::Array(items) => items.iter_mut().for_each(|item| self.apply(item)),
            Value::Object(fields) => {
                let is_variable = fields.get("name").is_some_and(|name| text(name).ends_with("NAMESPACE"));
                for (key, field) in fields {
                    let names_namespace = key.to_lowercase().ends_with("namespace")
                        || key == "kubernetes.io/metadata.name"
                        || (is_variable && key == "value");
                    if names_namespace && *field == self.from {
                        *field = self.to.into();
                    } else {
                        self.apply(field);
                    }
                }
            }
            _ => {}
        }
    }

    fn apply_to_secret(&self, secret: &mut Value) {
        for value in secret.get_mut("data").and_then(Value::as_object_mut).into_iter().flat_map(|it| it.values_mut()) {
            if let Some(decoded) = decode(text(value)) {
                *value = base64::prelude::BASE64_STANDARD.encode(self.in_host_names(&decoded)).into();
            }
        }
    }

    /// Rewrites `db.FROM.svc`, and `db.FROM` if `db` is one of the Services. The API server keeps its name.
    fn in_host_names(&self, text: &str) -> String {
        let is_name_part = |c: char| c.is_ascii_alphanumeric() || c == '-';
        let mut rewritten = String::new();
        let mut copied = 0;
        for (at, found) in text.match_indices(&format!(".{}", self.from)) {
            let service = text[..at].rsplit(|c| !is_name_part(c)).next().unwrap_or_default();
            let rest = &text[at + found.len()..];
            let ends_here = !rest.starts_with(|c| is_name_part(c) || c == '.');
            if (rest.starts_with(".svc") && service != "kubernetes") || (ends_here && self.services.contains(&service))
            {
                rewritten += &format!("{}.{}", &text[copied..at], self.to);
                copied = at + found.len();
            }
        }
        rewritten + &text[copied..]
    }
}

/// Removes the annotations of a Service that are not known to be harmless. Returns a note if it had any.
fn remove_annotations(service: &mut Value) -> Option<String> {
    let name = name_of(service).to_string();
    let annotations = service.pointer_mut("/metadata/annotations")?.as_object_mut()?;
    let is_harmless = |key: &str| SERVICE_ANNOTATIONS.iter().any(|start| key.starts_with(start));
    let removed = Vec::from_iter(annotations.keys().filter(|key| !is_harmless(key)).cloned());
    annotations.retain(|key, _| is_harmless(key));
    let list = removed.join("`, `");
    (!removed.is_empty()).then(|| {
        format!("the Service `{name}` has no annotation `{list}` here, so that nothing outside reaches the run")
    })
}

/// Takes away a Service's ways in from outside, and a fixed address that may be taken. Returns a note if it had one.
fn keep_inside(service: &mut Value) -> Option<String> {
    let name = name_of(service).to_string();
    let spec = service.get_mut("spec")?.as_object_mut()?;
    let is_outside = |key: &str| {
        key.to_lowercase().contains("loadbalancer")
            || ["externalIPs", "externalTrafficPolicy", "healthCheckNodePort"].contains(&key)
    };
    spec.retain(|key, value| !is_outside(key) && key != "clusterIPs" && (key != "clusterIP" || value == "None"));
    for port in items_mut(spec.get_mut("ports")) {
        port.as_object_mut().map(|port| port.remove("nodePort"));
    }
    let kind = spec.get_mut("type").filter(|kind| matches!(text(kind), "LoadBalancer" | "NodePort"))?;
    let before = std::mem::replace(kind, "ClusterIP".into());
    Some(format!("the Service `{name}` is no {} here, so that nothing outside reaches the run", text(&before)))
}

/// Lets the clients in. Policies add up, so an offline run also removes the rules that lead out.
fn adapt_policy(policy: &mut Value, is_offline: bool) {
    let Some(spec) = policy.get_mut("spec").filter(|spec| spec.is_object()) else { return };
    let types = items(&spec["policyTypes"]);
    if types.is_empty() || types.iter().any(|kind| kind == "Ingress") {
        let clients = json!({ "from": [{ "podSelector": { "matchLabels": { CLIENT_LABEL: "true" } } }] });
        spec["ingress"] = [items(&spec["ingress"]), &[clients]].concat().into();
    }
    if is_offline && let Some(spec) = spec.as_object_mut() {
        spec.remove("egress");
    }
}

fn remove_cilium_egress(policy: &mut Value) {
    let remove = |spec: &mut Value| _ = spec.as_object_mut().map(|spec| spec.remove("egress"));
    policy.get_mut("spec").into_iter().for_each(remove);
    items_mut(policy.get_mut("specs")).iter_mut().for_each(remove);
}

/// Makes the folders of the machine read-only for a pod, and gives it none of the machine's ports. What it
/// wrote there would stay after the run. Returns whether that has changed the pod.
fn keep_off_machine(spec: &mut Value) -> bool {
    let before = spec.clone();
    let is_of_machine = |mount: &Value| {
        items(&before["volumes"]).iter().any(|volume| volume["name"] == mount["name"] && volume["hostPath"].is_object())
    };
    for key in ["initContainers", "containers"] {
        for container in items_mut(spec.get_mut(key)) {
            for mount in items_mut(container.get_mut("volumeMounts")) {
                if mount.is_object() && is_of_machine(mount) {
                    mount["readOnly"] = true.into();
                }
            }
            for port in items_mut(container.get_mut("ports")).iter_mut().filter_map(Value::as_object_mut) {
                port.remove("hostPort");
            }
        }
    }
    *spec != before
}

fn items_mut(field: Option<&mut Value>) -> &mut [Value] {
    field.and_then(Value::as_array_mut).map_or(&mut [], Vec::as_mut_slice)
}
