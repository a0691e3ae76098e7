//! Gives the programs outside containers the sandbox of the run: its private copies, on a read-only machine.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use runner::RunPlan;
use sut::RunError;
use testbed::sandbox::overlay::Syncs;
use testbed::sandbox::project::belongs_to_tool;
use testbed::sandbox::{CopyKind, Denial, Denials, FileProtection, FolderCopy, PrivateCopies, SandboxRules};
use tracer::{PrivateCopy, RefusedAccess, World, WritableFiles};

use crate::database_files;

pub(crate) struct VirtualSandbox {
    rules: SandboxRules,
    copies: PrivateCopies,
    /// The SQLite databases in the user's project.
    databases: OnceCell<Vec<PathBuf>>,
}

impl VirtualSandbox {
    /// The copies begin with the changes of the snapshot or the saved start, if the plan has one.
    pub fn install(plan: &RunPlan, rules: SandboxRules, world: &mut World) -> Result<VirtualSandbox, RunError> {
        let copies = PrivateCopies::mount(&rules, plan.system.fixture.restore.as_deref(), Syncs::Skipped);
        let copies = copies.map_err(|error| RunError::Unavailable(error.to_string()))?;
        let sandbox = VirtualSandbox { rules, copies, databases: OnceCell::new() };
        sandbox.show(world);
        Ok(sandbox)
    }

    /// Drops all changes, except those that were saved in a folder. No node may be running.
    pub fn begin_anew(&mut self, saved: Option<&Path>, world: &mut World) -> io::Result<()> {
        self.copies.begin_anew(saved).map(|()| self.show(world))
    }

    /// Keeps the changes so far in a folder. Returns the files of the project that they hide.
    pub fn save(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        self.copies.save(folder)
    }

    /// The SQLite databases in the project, and those that the nodes have opened for writing in another copy.
    pub fn database_files(&self) -> Vec<PathBuf> {
        let originals = self.databases.get_or_init(|| self.databases_of_project());
        let in_copy = |copy: &FolderCopy| {
            let changed = database_files::find(&copy.changes, &belongs_to_tool);
            let changed = changed.iter().filter_map(|path| path.strip_prefix(&copy.changes).ok());
            let originals = match copy.kind {
                CopyKind::Project => originals.as_slice(),
                CopyKind::Scratch => &[],
            };
            let originals = originals.iter().filter_map(|path| path.strip_prefix(&copy.original).ok());
            // The nodes may have removed or replaced one.
            let all = BTreeSet::from_iter(originals.chain(changed));
            Vec::from_iter(all.iter().flat_map(|path| database_files::find(&copy.view.join(path), &|_| true)))
        };
        self.copies.iter().flat_map(in_copy).collect()
    }

    fn databases_of_project(&self) -> Vec<PathBuf> {
        let projects = self.copies.iter().filter(|copy| copy.kind == CopyKind::Project);
        // The current folder may itself lie in one that is skipped.
        let starts = BTreeSet::from_iter(projects.map(|copy| copy.original.clone()).chain(current_folder()));
        let find = || Vec::from_iter(starts.iter().flat_map(|start| database_files::find(start, &belongs_to_tool)));
        sut::memo::remember(("databases", &starts), find)
    }

    fn show(&self, world: &mut World) {
        let describe = |copy: &FolderCopy| PrivateCopy {
            original: copy.original.clone(),
            path: copy.view.clone(),
            overlays: copy.layers.clone(),
            added: copy.added.clone(),
        };
        let copies = self.copies.iter().map(describe).collect();
        world.set_writable_files(WritableFiles { copies, allowed: self.rules.allowed.clone() });
    }
}

/// What the sandbox with these rules has denied.
pub(crate) fn denials<'a>(rules: &'a SandboxRules, world: &World, has_containers: bool) -> Denials<'a> {
    let denial = |access| match access {
        RefusedAccess::Write(path) => Some(Denial::Write(path)),
        // It may also be a file that a node has left in its own folder.
        RefusedAccess::Socket(path) => (path.exists() && !has_containers).then_some(Denial::Socket(path)),
        RefusedAccess::Host(host) => Some(Denial::HostInVirtualTime(host)),
    };
    // The paths in a container's log are not those of this machine.
    let protection = if has_containers { FileProtection::None } else { FileProtection::Copies };
    Denials::new(rules, protection, world.refused_accesses().into_iter().filter_map(denial).collect())
}

fn current_folder() -> Option<PathBuf> {
    std::env::current_dir().ok().filter(|folder| folder.parent().is_some())
}
