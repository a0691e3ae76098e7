//! The sandbox: whatever a run starts can change only the run.
//!
//! - [`SandboxRules`] say what its programs may change, and [`project`] finds the folders of the project.
//! - [`PrivateCopies`] replace the project, the home folder and the temporary folders. They are made of an
//!   [`overlay`] each, with the help of [`file_copy`]. Virtual time uses the same rules and copies.
//! - [`Sandbox`] starts programs in real time. `mounts` gives them the copies and a read-only machine, and hides the
//!   machine's Unix `sockets`. Where that is not possible, `restrictions` and `own_folders` stand in.
//! - [`Denials`] names what was denied.
//!
//! Hosts are blocked by the network of [`Namespaces`](crate::Namespaces), or by that of the tracer.

mod copies;
mod denials;
pub mod file_copy;
mod folder_copy;
mod mounts;
pub mod overlay;
mod own_folders;
pub mod project;
mod restrictions;
mod rules;
mod sockets;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use sut::spawning::Spawner;

pub use self::copies::PrivateCopies;
pub use self::denials::{Denial, Denials, FileProtection};
pub use self::folder_copy::FolderCopy;
use self::mounts::{FileView, MountNamespace, Replacement};
use self::overlay::Syncs;
use self::own_folders::OwnFolders;
pub use self::rules::{CopiedFolder, CopyKind, SandboxRules};
pub use self::sockets::{MachinePorts, MachineSocket};
use crate::registry::RunTag;
use crate::supervisor::Supervisor;
use crate::user::User;

/// A thread that is confined for good, and starts the programs of a run in real time. They inherit its limits.
pub struct Sandbox {
    rules: SandboxRules,
    protection: FileProtection,
    pub(crate) supervisor: Arc<Supervisor>,
    /// The copies, with the namespace in which they are mounted beside their originals.
    copies: Option<(MountNamespace, PrivateCopies)>,
}

/// A file that programs see in place of one of the machine, such as `/etc/hosts`.
pub struct CoveringFile {
    /// The file of the machine.
    pub path: PathBuf,
    /// The file that covers it.
    pub cover: PathBuf,
}

impl Sandbox {
    /// With private copies, which begin with the changes that were [saved](Sandbox::save) in a folder. It needs the
    /// [privilege](crate::Namespaces::acquire_privilege) to create namespaces.
    ///
    /// # Errors
    /// If the project cannot be copied, or the machine refuses a mount.
    pub fn with_copies(mut rules: SandboxRules, saved: Option<&Path>, covers: &[CoveringFile]) -> io::Result<Sandbox> {
        // Most sockets of the machine are there, and a copy also hides those that are bound later.
        rules.add_scratch("run", Path::new("/run"));
        User::own().iter().for_each(|user| rules.add_home_of(user));
        let saved = saved.map(std::path::absolute).transpose()?;
        let namespace = MountNamespace::create()?;
        let entrance = namespace.try_clone()?;
        let supervisor = Arc::new(Supervisor::new(Vec::new())?);
        let copies = namespace.run(|| PrivateCopies::mount(&rules, saved.as_deref(), Syncs::Real))?;
        let view = file_view(&rules, &copies, covers);
        let sandbox =
            Sandbox { rules, protection: FileProtection::Copies, supervisor, copies: Some((namespace, copies)) };
        sandbox.supervisor.run(move || entrance.enter().and_then(|()| view?.enter()))?;
        Ok(sandbox)
    }

    /// The best that this machine offers for programs that stay in its network. They cannot reach the ports of
    /// `servers`, which were read before the run opened its own.
    ///
    /// # Errors
    /// If the kernel fails to do what it offers.
    pub fn on_loopback(
        rules: SandboxRules,
        saved: Option<&Path>,
        servers: &MachinePorts,
        run: &RunTag,
    ) -> io::Result<Sandbox> {
        let closed = restrictions::closed_ports(servers, &rules.allowed_hosts);
        let sandbox = Sandbox::with_copies(rules.clone(), saved, &[]).or_else(|error| {
            log::debug!("the nodes get no private copies: {error}");
            Sandbox::with_landlock(rules, run)
        })?;
        sandbox.supervisor.run(move || restrictions::restrict_network(&closed).map_err(io::Error::other))?;
        Ok(sandbox)
    }

    fn with_landlock(mut rules: SandboxRules, run: &RunTag) -> io::Result<Sandbox> {
        let OwnFolders { root, variables } = OwnFolders::create(run)?;
        rules.allowed.push(root);
        let writable = Vec::from_iter(rules.shared().cloned());
        let supervisor = Arc::new(Supervisor::new(variables)?);
        let is_enforced = supervisor.run(move || restrictions::restrict_files(&writable).map_err(io::Error::other))?;
        let protection = if is_enforced { FileProtection::Landlock } else { FileProtection::None };
        Ok(Sandbox { rules, protection, supervisor, copies: None })
    }

    /// What the user must know if the machine allows no private copies.
    pub fn note(&self) -> Option<&'static str> {
        match self.protection {
            FileProtection::Copies => None,
            FileProtection::Landlock => Some(
                "this machine allows no private copy of the project, so the nodes can write only to `{dir}` and to \
                 `$TMPDIR`",
            ),
            FileProtection::None => Some(
                "the nodes can change your files, because this machine has neither user namespaces with overlayfs \
                 nor Landlock",
            ),
        }
    }

    /// Starts commands in it, in the network of the machine.
    pub fn spawner(&self) -> Spawner {
        self.supervisor.spawner(None)
    }

    /// Keeps the changes to the copies in a folder.
    ///
    /// # Errors
    /// If that cannot be written.
    pub fn save(&self, folder: &Path) -> io::Result<()> {
        let Some((namespace, copies)) = &self.copies else { return Ok(()) };
        let folder = std::path::absolute(folder)?;
        namespace.run(|| copies.save(&folder).map(drop))
    }

    /// What it has denied, beside what others have seen.
    pub fn denials(&self, seen: Vec<Denial>) -> Denials<'_> {
        Denials::new(&self.rules, self.protection, seen)
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        if let Some((namespace, copies)) = self.copies.take() {
            let _ = namespace.run(|| {
                drop(copies);
                Ok(())
            });
        }
    }
}

fn file_view(rules: &SandboxRules, copies: &PrivateCopies, covers: &[CoveringFile]) -> io::Result<FileView> {
    let replace = |path: &PathBuf, source: &PathBuf, has_submounts| Replacement {
        path: path.clone(),
        source: source.clone(),
        has_submounts,
    };
    let mut replaced = Vec::from_iter(copies.iter().map(|copy| replace(&copy.original, &copy.view, true)));
    let allowed = rules.allowed.iter().filter(|path| path.parent().is_some());
    replaced.extend(allowed.map(|path| replace(path, path, true)));
    // A program that goes through the project's files must not find all of them again in the run folder.
    replaced.push(replace(&rules.run_folder, &rules.run_folder, false));
    let covers = covers.iter().filter(|file| file.path.symlink_metadata().is_ok());
    replaced.extend(covers.map(|file| replace(&file.path, &file.cover, false)));
    Ok(FileView {
        replaced,
        sockets: MachineSocket::all().into_iter().filter(|socket| !rules.is_shared(&socket.path)).collect(),
        is_read_only: !rules.allows_all_files(),
        current_folder: std::env::current_dir()?,
    })
}
