//! Plans for the tests of this crate's decisions. Reading them starts no program.

use deployments::kubernetes::KubernetesSystem;
use runner::{PlanSource, Registry, RunPlan, Unsupported};
use serde_json::json;
use sut::SystemKind;

const WITH_FIXED_MANIFESTS: SystemKind = {
    let mut kind = deployments::kubernetes::SYSTEM;
    kind.attach = |document| document.attach("system.manifests", Ok::<_, String>(manifests()));
    kind
};

static REGISTRY: Registry = Registry::new(
    &[deployments::command::COMMAND, WITH_FIXED_MANIFESTS],
    &[drivers::http::DRIVER],
    &[crate::ssh::BACKEND, crate::kubernetes::BACKEND],
    &[],
    |_, _| Err("there are no other plans".into()),
);

const LOAD: &str = "seed = 1
    workload = { kind = 'scenario', scenario = [{ step = [{ request = 'GET /' }] }] }
    load.rate = '10/s'
    phases.load = '60s'";

/// The Deployment `web`, the StatefulSet `db`, and the pod `lone`.
fn manifests() -> String {
    let pod = json!({ "containers": [{ "name": "app", "image": "app:1" }] });
    let workload = |kind, name| json!({ "apiVersion": "apps/v1", "kind": kind, "metadata": { "name": name }, "spec": { "template": { "spec": pod } } });
    let lone = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "lone" }, "spec": pod });
    json!([workload("Deployment", "web"), workload("StatefulSet", "db"), lone]).to_string()
}

fn read(system: &str, settings: &str) -> RunPlan {
    let text = format!("{LOAD}\n{system}\n{settings}");
    let source = PlanSource { name: "plan.toml", text: &text, set: &[], seed: None };
    REGISTRY.read_plan(&source).unwrap_or_else(|errors| panic!("{errors}"))
}

pub(crate) fn kubernetes_plan(settings: &str) -> RunPlan {
    read("system.kind = 'kubernetes'\nsystem.manifests = 'k8s'\nsystem.endpoints = ['web:80']", settings)
}

pub(crate) fn kubernetes_system(plan: &RunPlan) -> &KubernetesSystem {
    KubernetesSystem::from_deployment(&*plan.system.deployment).unwrap()
}

/// It has three nodes.
pub(crate) fn ssh_plan(settings: &str) -> RunPlan {
    let system = "system = { kind = 'command', nodes = 3, start = 'server {addr}' }";
    read(&format!("testbed = 'ssh'\nssh.hosts = ['one', 'two']\n{system}"), settings)
}

/// A schedule with one fault, which has these fields beside its times.
pub(crate) fn fault_setting(fields: &str) -> String {
    format!("faults.at = [{{ at = '1s', lasts = '5s', {fields} }}]")
}

/// `expected` is a part of the reason, or `supported`.
pub(crate) fn assert_support(fault: &str, obstacle: Option<Unsupported>, expected: &str) {
    let outcome = obstacle.map_or("supported".into(), |obstacle| obstacle.to_string());
    assert!(outcome.contains(expected), "{fault}: {outcome}");
}
