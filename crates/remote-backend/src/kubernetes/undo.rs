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

/// The calls of `kubectl` that undo one change.
pub(super) struct UndoStep {
    /// The change. It follows the words "has not healed".
    pub what: String,
    calls: Vec<Vec<String>>,
}

impl UndoStep {
    fn new(what: String, calls: &[&[&str]]) -> UndoStep {
        UndoStep { what, calls: calls.iter().map(|call| call.iter().map(|word| word.to_string()).collect()).collect() }
    }

    /// Deletes a namespace. Its pods get no grace period, because their data goes with them.
    pub fn delete_namespace(name: &str) -> UndoStep {
        let delete = ["delete", "namespace", name, "--ignore-not-found"];
        let delete_pods = ["delete", "pods", "--all", "--namespace", name, "--grace-period=1", "--wait=false"];
        let begin = [&delete[..], &["--wait=false"]].concat();
        UndoStep::new(format!("the namespace `{name}`"), &[&begin, &delete_pods, &delete])
    }

    /// Deletes the objects of a kind by a label, so that one of the same name which was there before stays.
    pub fn delete_labelled(kind: &str, namespace: Option<&str>, label: &str) -> UndoStep {
        let place = namespace.map(|namespace| format!(" in `{namespace}`")).unwrap_or_default();
        let delete = ["delete", kind, "--namespace", namespace.unwrap_or("default"), &format!("--selector={label}")];
        UndoStep::new(format!("its `{kind}`{place}"), &[&delete])
    }

    /// Gives a container of a workload, like `deployments/web`, its image back, and waits for that rollout.
    pub fn restore_image(namespace: &str, workload: &str, container: &str, image: &str) -> UndoStep {
        let restore = ["set", "image", "--namespace", namespace, workload, &format!("{container}={image}")];
        let wait = ["rollout", "status", "--namespace", namespace, workload];
        UndoStep::new(format!("the image `{container}` of `{workload}` in `{namespace}`"), &[&restore, &wait])
    }

    /// It does not wait, because the system itself may never get ready with its old number of replicas.
    pub fn restore_replicas(namespace: &str, workload: &str, replicas: u64) -> UndoStep {
        let restore = ["scale", "--namespace", namespace, workload, &format!("--replicas={replicas}")];
        UndoStep::new(format!("the replicas of `{workload}` in `{namespace}`"), &[&restore])
    }

    #[cfg(test)]
    pub fn script(&self) -> String {
        Vec::from_iter(self.calls.iter().map(|call| call.join(" "))).join("; ")
    }
}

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

    /// Stores a step, unless its change has one already. That has the earlier value.
    pub fn add(&self, UndoStep { what, calls }: &UndoStep) -> Result<(), String> {
        let mut pending = lock(&self.pending);
        if pending.iter().all(|(known, _)| known != what) {
            let line = |call: &Vec<String>| self.kubectl.shell_line(&Vec::from_iter(call.iter().map(String::as_str)));
            let heal = Vec::from_iter(calls.iter().map(line)).join(" && ");
            let command = HealCommand::new(&self.run, what.into(), [heal, NEVER_BROKEN.into()], TIMEOUT);
            let stored =
                PendingHeal::store(command).map_err(|error| format!("cannot store how to undo it: {error}"))?;
            pending.push((what.into(), stored));
        }
        Ok(())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_names_its_namespace_and_the_earlier_value() {
        for (step, script) in [
            (
                UndoStep::delete_namespace("run"),
                "delete namespace run --ignore-not-found --wait=false; \
                 delete pods --all --namespace run --grace-period=1 --wait=false; delete namespace run --ignore-not-found",
            ),
            (
                UndoStep::restore_image("live", "deployments/web", "app", "web:1"),
                "set image --namespace live deployments/web app=web:1; rollout status --namespace live deployments/web",
            ),
            (
                UndoStep::restore_replicas("live", "statefulsets/db", 3),
                "scale --namespace live statefulsets/db --replicas=3",
            ),
        ] {
            assert_eq!(step.script(), script);
        }
    }
}
