//! Makes a control group for each node whose processes assize starts.
//!
//! A node must be in its group from its start, because memory stays charged to the group in which it
//! was first used.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use base::NodeId;
use rustix::fs::{Access, access};

use super::group::ControlGroup;
use super::{Controller, MOUNT_POINT, Membership, cpu_quota, memory_limit};
use crate::registry::RunTag;
use crate::undo_shell::UndoShell;

/// A group can be removed only once its processes have ended.
const REMOVE_FUNCTION: &str = r#"remove() {
    for round in $(seq 100); do
        rmdir "$1" || [ ! -d "$1" ] && return
        kill -9 $(cat "$1/cgroup.procs")
        sleep 0.1
    done
}"#;

/// The groups of a run's nodes. They are removed when this is dropped, or this process is killed.
#[derive(Default)]
pub(crate) struct NodeGroups {
    groups: BTreeMap<(NodeId, Controller), ControlGroup>,
    watchdog: Option<UndoShell>,
}

impl NodeGroups {
    /// Makes the groups of these nodes. Returns the reason for each controller that they cannot have.
    pub fn create(
        &mut self,
        tag: &RunTag,
        nodes: &[NodeId],
        controllers: &BTreeSet<Controller>,
    ) -> BTreeMap<Controller, String> {
        let memberships = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        let mut obstacles = BTreeMap::new();
        for &controller in controllers {
            let parent = find_parent(Path::new(MOUNT_POINT), &memberships, controller, controllers);
            let created = parent.and_then(|parent| {
                nodes.iter().try_for_each(|node| self.create_group(tag, &parent, *node, controller))
            });
            if let Err(error) = created {
                self.groups.retain(|(_, of_group), _| *of_group != controller);
                obstacles.insert(controller, format!("the nodes cannot get control groups of their own: {error}"));
            }
        }
        obstacles
    }

    pub fn get(&self, node: NodeId, controller: Controller) -> Option<&ControlGroup> {
        self.groups.get(&(node, controller))
    }

    /// The files into which a process writes `0` to join the groups of a node.
    pub fn entrances(&self, node: NodeId) -> io::Result<Vec<File>> {
        let groups = self.groups.iter().filter(|((owner, _), _)| *owner == node);
        groups.map(|(_, group)| File::options().write(true).open(group.folder.join("cgroup.procs"))).collect()
    }

    fn create_group(&mut self, tag: &RunTag, parent: &Path, node: NodeId, controller: Controller) -> io::Result<()> {
        let folder = parent.join(format!("assize-{}-{}-{}", tag.run(), std::process::id(), node.index() + 1));
        // In version 2, one group has all controllers.
        if self.groups.values().all(|group| group.folder != folder) {
            tag.record(|entry| entry.control_groups.push(folder.clone())).map_err(io::Error::other)?;
            let watchdog = match &self.watchdog {
                Some(watchdog) => watchdog,
                None => self.watchdog.insert(UndoShell::start(REMOVE_FUNCTION)?),
            };
            watchdog.on_exit(&["remove", &folder.to_string_lossy()])?;
            fs::create_dir(&folder).map_err(|error| base::io_error::at(&folder, error))?;
        }
        let group = ControlGroup::open(folder, controller)?;
        // A kernel may have the controller, but no limits for it.
        group.settings()?;
        self.groups.insert((node, controller), group);
        Ok(())
    }
}

/// The group in which to make the nodes' groups for one of the `wanted` controllers.
///
/// In version 1 that is this process's own group. In version 2 a group with processes cannot pass
/// controllers on, so it is the nearest group above that does so already. No existing group is changed.
pub(super) fn find_parent(
    mount_point: &Path,
    memberships: &str,
    controller: Controller,
    wanted: &BTreeSet<Controller>,
) -> io::Result<PathBuf> {
    let unavailable = || io::Error::other(format!("this user has no control group for `{}`", controller.name()));
    let own = Membership::of_controller(memberships, controller).ok_or_else(unavailable)?;
    let is_writable = |folder: &&PathBuf| access(folder.join("cgroup.procs"), Access::WRITE_OK).is_ok();
    let folders = Vec::from_iter(own.path.ancestors().map(|path| own.folder_of(mount_point, path)));
    if !own.is_version_2() {
        return folders.first().filter(is_writable).cloned().ok_or_else(unavailable);
    }
    // The nodes must not escape a limit that was put on assize.
    let first_limited = folders.iter().position(|folder| cpu_quota(folder).is_some() || memory_limit(folder).is_some());
    let candidates = folders.iter().take(first_limited.map_or(usize::MAX, |index| index + 1)).filter(is_writable);
    let passes_on = |folder: &Path, it: Controller| it.is_listed_in(&folder.join("cgroup.subtree_control"));
    // A process has only one group, so all controllers must get the same parent.
    let best = candidates.min_by_key(|folder| wanted.iter().filter(|it| !passes_on(folder, **it)).count());
    best.filter(|folder| passes_on(folder, controller)).cloned().ok_or_else(unavailable)
}
