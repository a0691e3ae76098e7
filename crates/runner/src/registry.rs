//! The [`Registry`]: the systems, drivers, backends and extensions that plans can name. The runner
//! knows them only from here.

use fault::{FAULTS, FaultKind};
use plan::Table;
use plan::reference::Section;
use sut::{DriverKind, RunError, SystemKind, Transport};

use crate::backend::interface::Backend;
use crate::extension::interface::Extension;
use crate::plan::{PlannedBackend, RunPlan};

/// Loads a file that a plan refers to. Takes the plan's name and the path as written, and returns
/// the file's name and text.
pub(crate) type LoadPlan = fn(&str, &str) -> Result<(String, String), String>;

/// Everything that plans can name.
#[derive(Clone, Copy)]
pub struct Registry {
    /// The values of `system.kind`.
    pub systems: &'static [SystemKind],
    /// The values of `client.kind`, the default first.
    pub drivers: &'static [DriverKind],
    /// The values of `testbed`. A name may occur once for each transport.
    pub backends: &'static [BackendKind],
    /// The sections of tools.
    pub extensions: &'static [Extension],
    pub(crate) load_plan: LoadPlan,
}

impl Registry {
    /// A registry with at least one backend.
    pub const fn new(
        systems: &'static [SystemKind],
        drivers: &'static [DriverKind],
        backends: &'static [BackendKind],
        extensions: &'static [Extension],
        load_plan: LoadPlan,
    ) -> Registry {
        assert!(!backends.is_empty());
        Registry { systems, drivers, backends, extensions, load_plan }
    }

    /// The extensions of the backends, those of the tools, and the one that every registry has.
    pub(crate) fn all_extensions(&self) -> impl Iterator<Item = &'static Extension> {
        self.backends
            .iter()
            .filter_map(|kind| kind.extension)
            .chain(self.extensions)
            .chain([&crate::test_commands::EXTENSION])
    }

    /// The first backend of each name.
    pub fn listed_backends(&self) -> impl Iterator<Item = &'static BackendKind> {
        let all = self.backends;
        let is_first = move |(index, kind): &(usize, &BackendKind)| all[..*index].iter().all(|it| it.name != kind.name);
        all.iter().enumerate().filter(is_first).map(|(_, kind)| kind)
    }

    /// The built-in kinds of faults, and those that only backends bring.
    pub(crate) fn fault_kinds(&self) -> Vec<&'static FaultKind> {
        let mut kinds = FAULTS.to_vec();
        for kind in self.backends.iter().flat_map(|backend| backend.faults) {
            if kinds.iter().all(|known| known.name != kind.name) {
                kinds.push(kind);
            }
        }
        kinds
    }

    /// The backend of this name that supports the transport.
    pub fn find_backend(&self, name: &str, transport: Transport) -> Option<&'static BackendKind> {
        self.backends.iter().find(|kind| kind.name == name && kind.transports.contains(&transport))
    }

    /// The backend that a plan names, with the plan's settings.
    ///
    /// # Errors
    /// If there is none, which means that the plan was changed after it was read.
    pub fn backend_for(&self, plan: &RunPlan) -> Result<Box<dyn Backend>, RunError> {
        let kind = self.find_backend(plan.backend.name, plan.system.transport());
        let kind =
            kind.ok_or_else(|| RunError::NotFound(format!("no testbed `{}` runs this system", plan.backend.name)))?;
        Ok((kind.read)(&plan.settings.document().root(), true))
    }
}

/// Reads a backend's settings from the whole plan. The flag says whether the plan runs on it: only
/// then do its defaults belong into the effective plan.
type ReadBackend = fn(&Table<'_>, bool) -> Box<dyn Backend>;

/// The registry entry of a backend.
pub struct BackendKind {
    /// Its name as `testbed` in plans.
    pub name: &'static str,
    /// What it is, in one sentence.
    pub about: &'static str,
    /// The reference of its settings.
    pub sections: &'static [Section],
    /// How the texts of its section are treated, and what it adds to the results.
    pub extension: Option<&'static Extension>,
    /// Whether its nodes are state machines inside assize, which no command can reach.
    pub simulates_nodes: bool,
    /// Whether it runs in virtual time, so that a seed repeats exactly.
    pub virtual_time: bool,
    /// Whether it sees the system calls and log lines of the nodes as they happen.
    pub traces_programs: bool,
    /// Whether its nodes run on other machines, so that this one need not have their programs.
    pub is_remote: bool,
    /// Whether it applies the latency of a plan's `[regions]`. If not, a plan with regions is
    /// refused.
    pub supports_regions: bool,
    /// The kinds of faults that need a [mechanism](fault::FaultEffect::mechanism) and that it has
    /// one for. Plans can name them; other backends leave them out.
    pub faults: &'static [&'static FaultKind],
    /// Whether it can inject a fault on a machine that has all it needs. A plan that names no
    /// testbed gets the first that offers the most of its faults; `None` if it must be named.
    pub offers: Option<fn(&fault::Injection, &sut::System) -> bool>,
    /// The kinds of nodes that it can run.
    pub transports: &'static [Transport],
    /// Systems with this transport run on it unless their plan says otherwise. Without such an
    /// entry, the first suitable backend is the default.
    pub default_for: Option<Transport>,
    pub(crate) read: ReadBackend,
}

impl BackendKind {
    /// A backend in real time for nodes with sockets, without documented settings.
    pub const fn new(name: &'static str, about: &'static str, read: ReadBackend) -> BackendKind {
        let transports = &[Transport::Sockets];
        BackendKind {
            name,
            about,
            sections: &[],
            extension: None,
            simulates_nodes: false,
            virtual_time: false,
            traces_programs: false,
            is_remote: false,
            supports_regions: false,
            faults: &[],
            offers: None,
            transports,
            default_for: None,
            read,
        }
    }

    /// What a plan that runs on this backend knows of it.
    pub(crate) fn planned(&self, is_named: bool) -> PlannedBackend {
        PlannedBackend {
            name: self.name,
            is_named,
            virtual_time: self.virtual_time,
            has_remote_nodes: self.is_remote,
            traces_programs: self.traces_programs,
            mechanisms: self.faults,
        }
    }
}
