//! The released `Plan`, `Phases` and `TestbedKind`. They are frozen; `RunPlan` and `PhaseSettings`
//! grow instead, and the registry names the backends.

use std::time::Duration;

use ::plan::reference::Section;
use ::plan::{Diagnostics, Document};
use base::Seed;
use fault::Injection;
use local_backend::{LocalBackend, Network};
use measure::Objective;
use runner::{AdminStep, Backend, RecoverySettings, RunPlan};
pub use runner::{OnlineCheck as Check, PlanSource as Source};
use sut::Transport;
use system::System;
use workload::{Generator, Profile, Workload};

use super::simulated::Surroundings;
use super::traced;
use crate::REGISTRY;

pub struct Plan {
    pub name: String,
    pub seed: Seed,
    pub system: Box<dyn System>,
    pub testbed: TestbedKind,
    pub simulated: Surroundings,
    pub traced: traced::Surroundings,
    pub relays: bool,
    pub client: load::Settings,
    pub generator: Box<dyn Generator>,
    pub initial: Option<u64>,
    pub workload: &'static Workload,
    pub profile: Profile,
    pub faults: Vec<Injection>,
    pub admin: Vec<AdminStep>,
    pub phases: Phases,
    pub check: Check,
    pub objectives: Vec<Objective>,
    pub effective: String,
    pub warnings: Vec<String>,
    pub strict: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestbedKind {
    Loopback,
    Namespaces,
    Auto,
    Simulated,
    Virtual,
}

impl TestbedKind {
    pub const NAMES: &[(&str, TestbedKind)] = &[
        ("loopback", TestbedKind::Loopback),
        ("namespaces", TestbedKind::Namespaces),
        ("auto", TestbedKind::Auto),
        ("simulated", TestbedKind::Simulated),
        ("virtual", TestbedKind::Virtual),
    ];

    pub const ABOUT: &[(&str, &str)] = &[
        ("loopback", "real processes on 127.0.0.1; links of our own systems can be broken"),
        (
            "namespaces",
            "real processes in network namespaces; every network fault for any program; needs root or user namespaces",
        ),
        ("auto", "namespaces if they can be had, else loopback"),
        ("simulated", "our own protocols as state machines in virtual time"),
        ("virtual", "any programs, unmodified, in virtual time; runs repeat from their seed"),
    ];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Phases {
    pub warmup: Duration,
    pub load: Duration,
    pub settle: Duration,
    pub final_reads: bool,
}

impl Phases {
    pub fn total(&self) -> Duration {
        self.warmup + self.load + self.settle
    }
}

pub fn sections() -> Vec<Section> {
    registry::sections()
}

/// Refuses only a testbed that `TestbedKind` cannot name.
pub fn read(source: &Source<'_>) -> Result<Plan, Diagnostics> {
    let plan = REGISTRY.read_plan(source)?;
    let document = Document::parse(source.name, &plan.effective)?;
    let root = document.root();
    let Some((_, testbed)) = TestbedKind::NAMES.iter().find(|(name, _)| *name == plan.testbed) else {
        root.error("testbed", "`run::plan::read` does not know this testbed", "call `run::read_plan`");
        root.give_up();
        return Err(document.finish().expect_err("an error was reported"));
    };
    let runner::PhaseSettings { warmup, load, settle, final_reads, .. } = plan.phases;
    Ok(Plan {
        name: plan.name,
        seed: plan.seed,
        system: system::from_current(plan.system),
        testbed: *testbed,
        simulated: Surroundings::from_plan(&root.section("simulated")),
        traced: traced::Surroundings::from_plan(&root.section("virtual")),
        relays: root.or_declared(&[local_backend::RELAYS], "relays"),
        client: plan.client,
        generator: plan.generator,
        initial: plan.initial,
        workload: plan.workload,
        profile: plan.profile,
        faults: plan.faults,
        admin: plan.admin,
        phases: Phases { warmup, load, settle, final_reads },
        check: plan.check,
        objectives: plan.objectives,
        effective: plan.effective,
        warnings: plan.warnings,
        strict: plan.strict,
    })
}

impl Plan {
    pub fn missing(&self) -> Vec<String> {
        self.system.missing().iter().map(|it| format!("{} is missing; {}", it.what, it.way_out)).collect()
    }

    /// Settings that are newer than this type come from its effective text; its fields win.
    pub(super) fn into_current(self) -> Result<(RunPlan, Box<dyn Backend>), Diagnostics> {
        let mut plan = REGISTRY.read_stored_plan(&self.effective)?;
        plan.system = system::into_current(self.system);
        let backend: Box<dyn Backend> = match self.testbed {
            TestbedKind::Simulated => Box::new(self.simulated),
            TestbedKind::Virtual => Box::new(self.traced),
            _ if plan.system.transport() == Transport::Stdio => Box::new(virtual_backend::WallClockBackend),
            TestbedKind::Loopback => Box::new(LocalBackend::new(Network::Loopback, self.relays)),
            TestbedKind::Namespaces => Box::new(LocalBackend::new(Network::Namespaces, self.relays)),
            TestbedKind::Auto => Box::new(LocalBackend::new(Network::Auto, self.relays)),
        };
        let document = Document::parse("plan.toml", &self.effective)?;
        plan.recovery = RecoverySettings::from_plan(&document.root(), plan.system.info().start_timeout);
        let (phases, Phases { warmup, load, settle, final_reads }) = (&mut plan.phases, self.phases);
        (phases.warmup, phases.load, phases.settle, phases.final_reads) = (warmup, load, settle, final_reads);
        (plan.name, plan.seed, plan.client, plan.generator) = (self.name, self.seed, self.client, self.generator);
        (plan.initial, plan.workload, plan.profile) = (self.initial, self.workload, self.profile);
        (plan.faults, plan.admin, plan.check, plan.objectives) = (self.faults, self.admin, self.check, self.objectives);
        (plan.effective, plan.warnings, plan.strict) = (self.effective, self.warnings, self.strict);
        Ok((plan, backend))
    }
}
