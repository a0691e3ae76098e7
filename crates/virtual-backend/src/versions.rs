//! Says what differs between two runs: the release of assize, images, `programs`, the kernel or the
//! processor. A seed repeats only with the same ones.

pub(crate) mod failed_calls;
pub(crate) mod programs;

use std::collections::{BTreeMap, BTreeSet};

use base::escape::printable_line;
use runner::folder::Folder;
use runner::record::RunRecord;

use crate::digest;

/// The setting in which a saved failure has its versions.
pub const SETTING: &str = "virtual.found_with";

const RELEASE: &str = "assize";
const DIGEST: &str = "digest";
const MACHINE: [&str; 2] = ["kernel", "processor"];
const IMAGE_PREFIX: &str = "image of ";
const PROGRAM_PREFIX: &str = "program ";
/// A saved plan should stay readable.
const MAX_SAVED_PROGRAMS: usize = 60;

/// Versions by their names in the report: `assize`, `image of db`.
pub type RunVersions = BTreeMap<String, String>;

/// What a saved failure keeps of its run.
pub fn to_save(run: &Folder) -> RunVersions {
    let mut versions = read_with_digest(run);
    versions.extend(programs::hashes(run).take(MAX_SAVED_PROGRAMS));
    versions.extend(failed_calls::to_save(run));
    versions
}

/// A sentence for each version of `run` that is not as in `earlier`. None if either is no run.
pub fn differences(earlier: &Folder, run: &Folder) -> Vec<String> {
    describe_changes(&read(earlier), &read(run), "in the other run")
}

/// A sentence for each entry of a plan's [`SETTING`] that its run does not match.
pub fn changes_since(found_with: &RunVersions, run: &Folder) -> Vec<String> {
    if found_with.is_empty() {
        return Vec::new();
    }
    let mut current = read_with_digest(run);
    current.extend(programs::hashes(run));
    compare_with_saved(found_with.clone(), current)
}

/// Whether a run has gone another way than the one in which its failure was found.
pub fn has_other_digest(found_with: &RunVersions, run: &Folder) -> bool {
    found_with.get(DIGEST).is_some_and(|saved| read_with_digest(run).get(DIGEST) != Some(saved))
}

fn compare_with_saved(mut saved: RunVersions, mut current: RunVersions) -> Vec<String> {
    saved.remove(failed_calls::ENTRY);
    let saved_digest = saved.remove(DIGEST);
    let digest = current.remove(DIGEST);
    // Earlier releases have saved less, and a run that ends with an error has recorded less.
    current.retain(|name, _| saved.contains_key(name) || name.starts_with(IMAGE_PREFIX));
    saved.retain(|name, _| digest.is_some() || current.contains_key(name));
    let mut changes = describe_changes(&saved, &current, "when the failure was found, so it may not repeat");
    if let Some((old, new)) = saved_digest.zip(digest).filter(|(old, new)| old != new) {
        let hint = if changes.is_empty() { "; look for other settings, variables or input files" } else { "" };
        changes.push(printable_line(&format!(
            "the digest of the run differs: it is {new}, and was {old} when the failure was found{hint}"
        )));
    }
    changes
}

/// The name of the version that is the digest of a service's image.
pub(crate) fn image_of(service: &str) -> String {
    format!("{IMAGE_PREFIX}{service}")
}

fn read(run: &Folder) -> RunVersions {
    let record: RunRecord = run.read_json("run.json").unwrap_or_default();
    let machine = record.machine.into_iter().filter(|(name, _)| MACHINE.contains(&name.as_str()));
    record.versions.into_iter().chain(machine).collect()
}

fn read_with_digest(run: &Folder) -> RunVersions {
    let mut versions = read(run);
    if let Ok(digest) = std::fs::read_to_string(run.file(digest::FILE)) {
        versions.insert(DIGEST.into(), digest.trim().into());
    }
    versions
}

fn describe_changes(old: &RunVersions, new: &RunVersions, when: &str) -> Vec<String> {
    if old.is_empty() || new.is_empty() {
        return Vec::new();
    }
    let describe = |name: &String| {
        let missing = if name.starts_with(PROGRAM_PREFIX) { "not used" } else { "absent" };
        let [old, new] = [old, new].map(|versions| versions.get(name).map_or(missing, String::as_str));
        (old != new).then(|| printable_line(&format!("{} differs: it is {new}, and was {old} {when}", subject(name))))
    };
    BTreeSet::from_iter(old.keys().chain(new.keys())).into_iter().filter_map(describe).collect()
}

fn subject(name: &str) -> String {
    if let Some(service) = name.strip_prefix(IMAGE_PREFIX) {
        format!("the image of `{service}`")
    } else if let Some(program) = name.strip_prefix(PROGRAM_PREFIX) {
        format!("the program `{program}`")
    } else if MACHINE.contains(&name) {
        format!("the {name}")
    } else if name == RELEASE {
        "the release of assize".into()
    } else {
        format!("the version of `{name}`")
    }
}
