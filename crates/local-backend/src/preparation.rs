//! Creates the testbed of a run, with its addresses and its sandbox.

use certificates::{Authority, trust};
use report::SkippedFault;
use runner::{Folder, RunPlan, leave_out};
use sut::outside::refuse_stores;
use sut::{Layout, PortSpec, RunError};
use testbed::sandbox::{MachinePorts, Sandbox, SandboxRules};
use testbed::{
    Framing, Gateway, GatewayRules, Guard, Loopback, LoopbackOptions, Namespaces, NodeNetworks, Testbed, User,
};

use crate::Network;
use crate::support::{NodeControllers, unsupported};

const OPEN_LOOPBACK: &str = "not all connections can be blocked on loopback; with `--set testbed=namespaces` they are";
const NO_RECORDER: &str =
    "calls to outside hosts are not recorded on loopback; with `--set testbed=namespaces` they are";
const NO_STAND_IN: &str = "`system.stand_ins` needs the testbed `namespaces`, `compose` or `virtual`";

/// What a testbed is made for.
pub(crate) struct TestbedRequest<'a> {
    pub plan: &'a RunPlan,
    pub guard: &'a Guard,
    pub folder: &'a Folder,
    pub ports: &'a [PortSpec],
    /// Whether the links on loopback run through relays.
    pub relays: bool,
    /// The user that the nodes run as, if it differs from ours.
    pub user: Option<&'a User>,
}

/// A testbed on which nothing runs yet.
pub(crate) struct PreparedTestbed {
    pub testbed: Box<dyn Testbed>,
    pub layout: Layout,
    /// Notes on what this machine lacks.
    pub notes: Vec<String>,
    pub controllers: NodeControllers,
    pub sandbox: Sandbox,
    pub gateway: Option<Gateway>,
    pub trust_variables: Vec<(String, String)>,
}

impl TestbedRequest<'_> {
    pub fn prepare(&self, network: Network) -> Result<PreparedTestbed, RunError> {
        let rules = self.sandbox_rules()?;
        let gateway = self.gateway_rules()?;
        let has_regions = self.plan.schedule.regions.is_some();
        if network == Network::Loopback && !has_regions {
            // With it, the nodes get private copies. But `sudo` stops working, which faults by commands may need.
            if !self.plan.settings.has("faults.commands") {
                let _ = Namespaces::acquire_privilege();
            }
            return self.on_loopback(rules, None);
        }
        let shares_network = network == Network::Auto && crate::shared_network::is_needed(self.plan);
        let networks = if shares_network { NodeNetworks::Shared } else { NodeNetworks::Separate };
        // Only creating them shows that they work: a container may allow namespaces but not interfaces.
        self.in_namespaces(rules.clone(), gateway, networks).or_else(|refused| match network {
            _ if has_regions => {
                Err(RunError::Unavailable(format!("`[regions]` needs network namespaces or virtual time: {refused}")))
            }
            Network::Auto => self.on_loopback(rules, Some(&refused)),
            _ => Err(RunError::Unavailable(format!(
                "{refused}; or choose `--set testbed=auto`, which falls back to loopback"
            ))),
        })
    }

    fn sandbox_rules(&self) -> Result<SandboxRules, RunError> {
        let mut rules = SandboxRules::new(self.plan.system.info(), &self.plan.settings.texts(), self.folder.path())?;
        self.user.iter().for_each(|user| rules.add_home_of(user));
        Ok(rules)
    }

    fn gateway_rules(&self) -> Result<GatewayRules, RunError> {
        let system = &self.plan.system;
        Ok(GatewayRules {
            allowed: system.info().allowed_hosts.clone(),
            of_clients: system.further_hosts.clone(),
            proxy: system.info().outside_proxy()?.filter(|(_, hosts)| !hosts.is_empty()),
        })
    }

    fn in_namespaces(
        &self,
        rules: SandboxRules,
        outside: GatewayRules,
        networks: NodeNetworks,
    ) -> Result<PreparedTestbed, testbed::Error> {
        let refusal = |error: std::io::Error| testbed::Error::State(error.to_string());
        let regions = self.plan.schedule.regions.clone();
        let mut testbed = Namespaces::new(self.guard)?.in_regions(regions).with_networks(networks);
        let layout = testbed.layout(self.plan.system.nodes(), self.ports)?;
        let mut trust_variables = Vec::new();
        if outside.proxy.is_some() {
            let files = rules.run_folder.join(trust::FOLDER);
            trust_variables = trust::install(Authority::shared(), &files, &files).map_err(refusal)?;
        }
        let gateway = testbed.open_gateway(outside, self.folder.path())?;
        let saved = self.plan.system.fixture.restore.as_deref();
        let sandbox = Sandbox::with_copies(rules, saved, &gateway.files).map_err(refusal)?;
        Ok(PreparedTestbed { gateway: Some(gateway), trust_variables, ..self.finish(testbed, layout, sandbox) })
    }

    /// `refused` says why there are no namespaces, if those were wanted.
    fn on_loopback(&self, rules: SandboxRules, refused: Option<&testbed::Error>) -> Result<PreparedTestbed, RunError> {
        let system = &self.plan.system;
        let mut notes = Vec::from_iter(refused.map(|why| format!("on loopback instead of network namespaces: {why}")));
        if !system.info().stand_in_files.is_empty() {
            return Err(RunError::Unavailable([notes, vec![NO_STAND_IN.into()]].concat().join("\n")));
        }
        refuse_stores(system.deployment.outside_stores(), &system.info().allowed_hosts, OPEN_LOOPBACK)?;
        notes.extend(self.gateway_rules()?.proxy.map(|_| NO_RECORDER.into()));
        let saved = system.fixture.restore.as_deref();
        let sandbox = Sandbox::on_loopback(rules, saved, &MachinePorts::read(), &self.guard.tag())?;
        notes.extend(sandbox.note().map(String::from));
        let relay = self.relays.then_some(Framing::Frames);
        let mut testbed = Loopback::new(self.guard, LoopbackOptions { seed: self.plan.seed.derive("links"), relay })?;
        if let Some(refused) = refused {
            testbed = testbed.instead_of_namespaces(refused);
        }
        let layout = testbed.layout(system.nodes(), self.ports)?;
        Ok(PreparedTestbed { notes, ..self.finish(testbed, layout, sandbox) })
    }

    fn finish(&self, mut testbed: impl Testbed + 'static, layout: Layout, sandbox: Sandbox) -> PreparedTestbed {
        testbed.nodes().confine(&sandbox);
        let planned = crate::planned_controllers(self.plan);
        let nodes = Vec::from_iter(base::NodeId::all(self.plan.system.nodes()));
        let obstacles = testbed.nodes().create_control_groups(&nodes, &planned);
        PreparedTestbed {
            testbed: Box::new(testbed),
            layout,
            notes: Vec::new(),
            controllers: NodeControllers { planned, obstacles },
            sandbox,
            gateway: None,
            trust_variables: Vec::new(),
        }
    }
}

impl PreparedTestbed {
    /// Takes the faults that this testbed cannot inject out of the plan. `bypassed`: the plan has
    /// turned the relays off.
    pub fn leave_out(&self, plan: &mut RunPlan, bypassed: bool) -> Result<Vec<SkippedFault>, RunError> {
        let capabilities = self.testbed.capabilities();
        let left_out = leave_out(plan, &|injection, plan| {
            unsupported(&capabilities, bypassed, injection, &plan.system)
                .or_else(|| self.controllers.obstacle(injection))
        });
        left_out.map_err(|refused| match refused {
            RunError::Unavailable(text) => RunError::Unavailable([&self.notes[..], &[text]].concat().join("\n")),
            other => other,
        })
    }
}
