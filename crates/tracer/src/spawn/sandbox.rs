//! The host name, files, environment and process id with which a program starts.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use super::container::{self, PID_BELOW_INIT};
use super::host::{USERS_OF_NODES, USERS_WITH_CALLERS_HOME};
use super::mounts::{Mount, add_project, add_view, mounts};
use crate::data::{BYTECODE_FOLDER, Container, HOME, Program, ProgramId, ProjectView, WritableFiles};
use crate::kernel::PidFd;
use crate::process::ResourceLimits;
use crate::project::ProjectPath;

pub(crate) type Environment = BTreeMap<OsString, OsString>;

/// More than the usual `PATH`, and well below `PATH_MAX`.
const PADDED_PATH_BYTES: usize = 2048;

#[derive(Default)]
pub(crate) struct Sandbox {
    /// Set if the program starts or joins a container.
    pub container: Option<Container>,
    pub(super) host: String,
    pub(super) mounts: Vec<Mount>,
    /// The program's own variables override these.
    pub(super) environment: Environment,
    /// Its process id, if that is not 1.
    pub(super) pid: Option<u32>,
    /// Whether it leads a process group, although it is not process 1.
    pub(super) leads_group: bool,
    /// The process whose namespaces it joins, instead of getting its own.
    pub(super) joins: Option<PidFd>,
    /// The program of that process.
    pub joined_program: Option<ProgramId>,
    /// Set for a program outside containers that does not inherit our limits and groups.
    pub is_isolated: bool,
}

impl Sandbox {
    /// For a program that sees this machine's files, and is process 1.
    pub fn on_host(run_folder: &Path, host: String, program: &Program, inherited: &Environment) -> io::Result<Sandbox> {
        let mounts = mounts(run_folder, &host, program, inherited)?;
        let mut environment = default_environment(&host);
        environment.extend(inherited.clone());
        Ok(Sandbox { host, mounts, environment, ..Sandbox::default() })
    }

    /// Makes the program a child of process 1.
    pub fn with_pid(self, pid: u32) -> Sandbox {
        Sandbox { pid: Some(pid), ..self }
    }

    /// As on the other testbeds, a node can then signal all its processes by its own id.
    pub fn leading_group(self) -> Sandbox {
        Sandbox { leads_group: true, ..self }
    }

    /// Gives the program's user our home folder in `/etc/passwd`. Java looks there and not at `HOME`.
    pub fn show_callers_home(&mut self) {
        self.choose_passwd(USERS_WITH_CALLERS_HOME);
    }

    /// Gives the program's user the name that the nodes' `passwd` has.
    pub fn show_user_of_nodes(&mut self, name: &str) {
        self.choose_passwd(USERS_OF_NODES);
        self.environment.insert("USER".into(), name.into());
    }

    fn choose_passwd(&mut self, file_name: &str) {
        for mount in &mut self.mounts {
            if let Mount::Bind(source, target) = mount
                && target == Path::new("/etc/passwd")
            {
                source.set_file_name(file_name);
            }
        }
    }

    /// Lets Python keep its compiled modules in the node's folder.
    pub fn cache_bytecode(&mut self) {
        let folder = PathBuf::from_iter([HOME, "nodes", &self.host, BYTECODE_FOLDER]);
        self.environment.remove(&OsString::from("PYTHONDONTWRITEBYTECODE"));
        self.environment.insert("PYTHONPYCACHEPREFIX".into(), folder.into());
    }

    /// Shows either the user's folders or their copies, at the paths of the former.
    pub fn choose_view(&mut self, run_folder: &Path, writable: Option<&WritableFiles>, view: ProjectView) {
        writable.into_iter().for_each(|writable| add_view(&mut self.mounts, run_folder, writable, view));
    }

    /// Mounts the project at its fixed path, and writes that into the variables.
    pub fn show_project(&mut self, project: &ProjectPath) {
        add_project(&mut self.mounts, project);
        for value in self.environment.values_mut() {
            if let Some(text) = value.to_str() {
                *value = project.rewrite(text).into();
            }
        }
    }

    /// Gives the program the time zone and the limits of a container, instead of ours.
    pub fn isolated(mut self) -> Sandbox {
        self.environment.entry("TZ".into()).or_insert("UTC".into());
        self.environment.entry("PATH".into()).and_modify(pad_path);
        Sandbox { is_isolated: true, ..self }
    }

    /// `None` if the program inherits ours.
    pub fn limits(&self) -> Option<ResourceLimits> {
        match &self.container {
            Some(container) => Some(ResourceLimits::with_defaults(&container.limits)),
            None => self.is_isolated.then(|| ResourceLimits::with_defaults(&[])),
        }
    }

    pub fn for_container(run_folder: &Path, container: &Container, program: &Program) -> io::Result<Sandbox> {
        container::refuse_links(container, run_folder)?;
        Ok(Sandbox {
            container: Some(container.clone()),
            host: container.hostname.clone(),
            mounts: container::mounts(container, &program.dir),
            pid: container.has_init.then_some(PID_BELOW_INIT),
            ..Sandbox::default()
        })
    }

    /// For a further program in a running container.
    pub fn joining(container: &Container, program: ProgramId, init: PidFd) -> Sandbox {
        let container = Some(container.clone());
        Sandbox { container, joins: Some(init), joined_program: Some(program), ..Sandbox::default() }
    }
}

/// Our environment, without the variables of the log and of a search: those must not change a run.
pub(crate) fn inherited_environment() -> Environment {
    std::env::vars_os().filter(|(name, _)| name != "ASSIZE_LOG" && name != "ASSIZE_SEARCH").collect()
}

/// Gives `PATH` a fixed length, by a last folder that does not exist. Programs copy their variables to
/// the heap, and its layout decides when an allocator such as jemalloc wakes its threads.
fn pad_path(path: &mut OsString) {
    path.push(":/nonexistent");
    let missing = path.len().next_multiple_of(PADDED_PATH_BYTES) - path.len();
    path.push("/".repeat(missing));
}

fn default_environment(host: &str) -> Environment {
    let defaults = [
        ("PATH", std::env::var_os("PATH").unwrap_or_else(|| "/usr/local/bin:/usr/bin:/bin".into())),
        ("HOME", PathBuf::from_iter([HOME, "nodes", host]).into()),
        ("LANG", "C.UTF-8".into()),
        ("USER", "assize".into()),
        // A program that finds what an earlier run has compiled is not the same program.
        ("PYTHONDONTWRITEBYTECODE", "1".into()),
    ];
    let packages = python_user_base().map(|folder| ("PYTHONUSERBASE", folder.into()));
    defaults.into_iter().chain(packages).map(|(name, value)| (name.into(), value)).collect()
}

/// Where pip has installed packages for a user without root. Python would look for them below the node's `HOME`.
fn python_user_base() -> Option<PathBuf> {
    let chosen = std::env::var_os("PYTHONUSERBASE").map(PathBuf::from);
    chosen.or_else(|| Some(std::env::home_dir()?.join(".local"))).filter(|folder| folder.join("lib").is_dir())
}
