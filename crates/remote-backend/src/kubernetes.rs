//! The backend that runs pods on a Kubernetes cluster, in real time, through the user's `kubectl`.
//!
//! A run makes two namespaces, and deletes them however it ends. One has the manifests and the clients.
//! The other has the agents, which need rights that an application's namespace may forbid.
//!
//! | job | modules |
//! | --- | --- |
//! | talk to the cluster | `api`, `permissions` |
//! | create and remove objects | `objects`, `undo` |
//! | close the pods' network | `egress`, `gate` |
//! | follow the pods | `tracker`, `logs`, `startup`, `exits` |
//! | run copies of assize in pods | `helper_pod`, `protocol`, `streams`, and [`worker`], which is that copy |
//! | reach the nodes | `clients`, `addresses` |
//! | inject faults | `support`, `faults`; `changes` and `handover` through the API; `agents`, `network` and `limits` on the machines |
//!
//! `nodes` joins these for the local backend's run loop.

use std::sync::Arc;

use deployments::kubernetes::{Kubectl, KubernetesSystem, PodSource};
use report::NoteKind;
use runner::{Backend, BackendKind, Event, Journal, RunPlan, Stop, leave_out};
use sut::{RunError, Transport};

use self::agents::MachineAgents;
use self::api::ApiClient;
use self::changes::ChangeTools;
use self::clients::ClientPods;
use self::egress::EgressBlock;
use self::nodes::KubernetesNodes;
use self::objects::RunNamespaces;
use self::settings::KubernetesSettings;
use self::tracker::PodTracker;
use self::undo::UndoList;

mod addresses;
mod agents;
mod api;
mod changes;
mod clients;
mod egress;
mod exits;
mod faults;
mod gate;
mod handover;
mod helper_pod;
mod limits;
mod logs;
mod network;
mod nodes;
mod objects;
mod permissions;
mod protocol;
mod settings;
mod startup;
mod streams;
mod support;
mod tracker;
mod undo;
pub mod worker;

/// The kinds of faults that only a mechanism can inject.
const MECHANISM_FAULTS: &[&fault::FaultKind] = &[
    &fault::ACTION,
    &fault::RESET,
    &fault::LOST_REPLY,
    &fault::HTTP_ERROR,
    &fault::DNS,
    &fault::SLOW_CPU,
    &fault::LOW_MEMORY,
    &fault::DELETE_POD,
    &fault::EVICT,
    &fault::ROLLOUT,
    &fault::SCALE,
];

/// The registry entry of `testbed = "kubernetes"`.
pub const BACKEND: BackendKind = {
    let about = "pods of a cluster, for systems of the kind `kubernetes`; kill, pause, network faults, CPU and memory pressure, and the faults of Kubernetes";
    let mut kind = BackendKind::new("kubernetes", about, |plan, _| Box::new(KubernetesSettings::from_plan(plan)));
    kind.sections = &[settings::SECTION];
    kind.transports = &[Transport::Pods];
    kind.default_for = Some(Transport::Pods);
    kind.faults = MECHANISM_FAULTS;
    kind.offers = Some(|injection, system| support::unsupported(injection, system, &|_| None).is_none());
    kind.is_remote = true;
    kind
};

impl Backend for KubernetesSettings {
    fn run(&self, plan: &mut RunPlan, stop: &Stop, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let deployment = Arc::clone(&plan.system.deployment);
        let system = KubernetesSystem::from_deployment(&*deployment).filter(|system| system.source.is_some());
        let system =
            system.ok_or_else(|| refusal("the testbed `kubernetes` needs a plan with manifests or a selector"))?;
        let context = self.context.as_deref();
        let context = context.ok_or_else(|| refusal(format!("no cluster is named; {}", Kubectl::NAME_THE_CONTEXT)))?;
        let guard = local_backend::claim(journal)?;
        let api = ApiClient::connect(Kubectl::new(context), &guard.tag()).map_err(refusal)?;
        let undo = Arc::new(UndoList::new(api.kubectl().clone(), journal.folder().path()));
        let run = ClusterRun { settings: self, system, api, undo, tag: guard.tag(), stop };
        let outcome = run.run(plan, journal);
        if !run.undo.is_empty() {
            journal.emit(Event::Note { text: "removing what the run has put on the cluster".into() })?;
        }
        let noted = journal.notes(NoteKind::Setup, run.undo.finish());
        outcome.and(noted)
    }
}

fn refusal(text: impl Into<String>) -> RunError {
    RunError::Unavailable(text.into())
}

/// One run, from the checks of the cluster to the end of its helper pods.
struct ClusterRun<'a> {
    settings: &'a KubernetesSettings,
    system: &'a KubernetesSystem,
    api: ApiClient,
    undo: Arc<UndoList>,
    tag: testbed::RunTag,
    stop: &'a Stop,
}

impl ClusterRun<'_> {
    fn run(&self, plan: &mut RunPlan, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let ClusterRun { settings, system, api, .. } = self;
        let (client_count, client_note) = clients::count(settings, plan).map_err(refusal)?;
        let namespaces = RunNamespaces::new(system);
        let version = support::check_cluster(api).map_err(refusal)?;
        let manifests = match &system.source {
            Some(PodSource::Manifests(manifests)) => manifests.relocate(&namespaces.own, &system.limits),
            _ => Default::default(),
        };
        let mut objects = objects::place(api, system, &namespaces, manifests.objects).map_err(refusal)?;
        permissions::check(api, &permissions::needed(system, plan, &namespaces, &objects)).map_err(refusal)?;
        objects::add_storage_classes(api, &namespaces, &mut objects).map_err(refusal)?;
        let blocks_egress = system.limits.is_offline && !namespaces.is_attached();
        namespaces.create(api, &self.undo, manifests.namespace_labels).map_err(refusal)?;
        if settings.has_agent || blocks_egress {
            namespaces.create_for_agents(api, &self.undo, settings.has_agent).map_err(refusal)?;
        }

        let helpers = helper_pod::HelperPods::new(api, settings, plan, self.stop);
        let agent_obstacle = support::agent_obstacle(settings, &helpers, &namespaces);
        let ask_agent = |needs| support::obstacle_of_agent(needs, agent_obstacle.as_ref());
        let left_out = leave_out(plan, &|injection, plan| support::unsupported(injection, &plan.system, &ask_agent))?;
        let mut notes = vec![namespaces.describe(api.kubectl().context())];
        notes.extend(manifests.notes.into_iter().chain(client_note));
        journal.set_versions(plan.system.deployment.versions().into_iter().chain([("kubernetes".into(), version)]));
        journal.started(plan, BACKEND.name, &notes)?;
        journal.left_out(left_out)?;

        journal.emit(Event::Note { text: "starting the clients' pod, and copying assize there".into() })?;
        let clients = Arc::new(ClientPods::start(&helpers, &namespaces.own, client_count).map_err(refusal)?);
        let mut block = None;
        if blocks_egress {
            journal.emit(Event::Note { text: "checking that the cluster enforces network policies".into() })?;
            block = Some(egress::block(api, &helpers, &namespaces, clients.first()).map_err(refusal)?);
        }
        let tracker = PodTracker::start(api, system, &namespaces).map_err(refusal)?;
        let gate = block.as_ref().map(|block| &block.gate);
        objects::create(api, &self.undo, &namespaces, &objects, gate).map_err(refusal)?;
        let started = startup::wait_for_pods(&tracker, system, plan.system.info().start_timeout, self.stop, journal);
        if let Err(error) = started {
            tracker.save_logs(journal.folder().path());
            return Err(error);
        }

        let agents = Arc::new(MachineAgents::new(helpers, &namespaces.agents, agent_obstacle));
        let limit = plan.system.info().start_timeout;
        let undo = Arc::clone(&self.undo);
        let cancel = Stop::default();
        let tools = ChangeTools { api: api.clone(), undo, tracker, namespaces, limit, cancel: cancel.clone() };
        plan.load.agents = clients.agent_settings();
        let nodes = KubernetesNodes::prepare(system, tools, (clients, agents), plan, self.tag.clone(), journal);
        self.run_nodes(&nodes.map_err(refusal)?, block.as_ref(), &cancel, plan, journal)
    }

    /// Runs the phases, while a thread follows the pods. `cancel` ends the waits of the faults.
    fn run_nodes(
        &self,
        nodes: &KubernetesNodes<'_>,
        block: Option<&EgressBlock>,
        cancel: &Stop,
        plan: &mut RunPlan,
        journal: &mut Journal<'_>,
    ) -> Result<(), RunError> {
        let lost_pod = || nodes.lost().or_else(|| block?.outside.lost());
        let must_stop = || self.stop.is_set() || lost_pod().is_some();
        let outcome = base::thread::scope(|scope| {
            scope.spawn(|| nodes.keep_following(cancel));
            crate::connection::run_until(nodes, &must_stop, cancel, plan, journal)
        });
        let lost = lost_pod();
        let failed = nodes.failed_helpers();
        let noted = journal.notes(NoteKind::Event, nodes.close());
        let noted = noted.and(failed.iter().try_for_each(|(name, exit)| journal.service_ended(name, exit)));
        match lost {
            Some(lost) if !self.stop.is_set() => Err(refusal(format!(
                "{lost}\nthe run is incomplete, so it cannot be valid; an agent that still runs heals its faults by itself"
            ))),
            _ => outcome.and(noted),
        }
    }
}
