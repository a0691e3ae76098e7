//! Stores how each change to the cluster is undone, before it is made. The end of the run and
//! `assize clean` then run the same commands.

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use base::thread::{in_parallel, lock};
use deployments::kubernetes::Kubectl;
use local_backend::{HealCommand, PendingHeal};

/// Volumes may take minutes to be released.
const TIMEOUT: Duration = Duration::from_secs(300);
/// The command of a heal that needs no further proof.
const NEVER_BROKEN: &str = "false";

/// The changes that are not undone yet.
pub(super) struct UndoList {
    kubectl: Kubectl,
    run: PathBuf,
    /// Each with the words that describe it.
    pending: Mutex<Vec<(String, PendingHeal)>>,
}

impl UndoList {
    pub fn new(kubectl: Kubectl, run: &Path) -> UndoList {
        UndoList { kubectl, run: run.into(), pending: Mutex::default() }
    }

    pub fn is_empty(&self) -> bool {
        lock(&self.pending).is_empty()
    }

    /// Stores calls of `kubectl` that undo a change, unless that change has some already. `what` follows
    /// the words "has not healed".
    pub fn add(&self, what: &str, calls: &[&[&str]]) -> Result<(), String> {
        let mut pending = lock(&self.pending);
        if pending.iter().all(|(known, _)| known != what) {
            let heal = Vec::from_iter(calls.iter().map(|arguments| self.kubectl.shell_line(arguments))).join(" && ");
            let command = HealCommand::new(&self.run, what.into(), [heal, NEVER_BROKEN.into()], TIMEOUT);
            let stored =
                PendingHeal::store(command).map_err(|error| format!("cannot store how to undo it: {error}"))?;
            pending.push((what.into(), stored));
        }
        Ok(())
    }

    /// Stores the deletion of a namespace. Its pods get no grace period, because their data goes with them.
    pub fn add_namespace(&self, name: &str) -> Result<(), String> {
        let delete = ["delete", "namespace", name, "--ignore-not-found"];
        let delete_pods = ["delete", "pods", "--all", "--namespace", name, "--grace-period=1", "--wait=false"];
        let begin = [&delete[..], &["--wait=false"]].concat();
        self.add(&format!("the namespace `{name}`"), &[&begin, &delete_pods, &delete])
    }

    /// Undoes one change now.
    pub fn undo(&self, what: &str) -> Result<(), String> {
        let mut pending = lock(&self.pending);
        let Some(index) = pending.iter().position(|(known, _)| known == what) else { return Ok(()) };
        pending[index].1.heal()?;
        pending.remove(index);
        Ok(())
    }

    /// Undoes all changes. Returns a note for each that stays.
    pub fn finish(&self) -> Vec<String> {
        let pending = std::mem::take(&mut *lock(&self.pending));
        let undo = |(what, heal): (String, PendingHeal)| {
            heal.heal().err().map(|error| format!("{what} is not undone yet, try `assize clean`: {error}"))
        };
        in_parallel(pending, undo).into_iter().flatten().collect()
    }
}

impl Drop for UndoList {
    /// After a panic.
    fn drop(&mut self) {
        self.finish();
    }
}
