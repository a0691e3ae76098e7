//! Says which images, programs or release of assize differ between two runs. A seed repeats only
//! with the same ones.

use std::collections::{BTreeMap, BTreeSet};

use runner::folder::Folder;
use runner::record::RunRecord;

/// The setting in which a saved failure has its versions.
pub const SETTING: &str = "virtual.found_with";

const RELEASE: &str = "assize";
const IMAGE_PREFIX: &str = "image of ";

/// Versions by their names in the report: `assize`, `image of db`.
pub type RunVersions = BTreeMap<String, String>;

/// The versions of a run that a saved failure keeps: the release and the images.
pub fn to_save(run: &Folder) -> RunVersions {
    read(run).into_iter().filter(|(name, _)| name == RELEASE || name.starts_with(IMAGE_PREFIX)).collect()
}

/// A sentence for each version of `run` that is not as in `earlier`. None if either is no run.
pub fn differences(earlier: &Folder, run: &Folder) -> Vec<String> {
    describe_changes(&read(earlier), &read(run), "in the other run")
}

/// The name of the version that is the digest of a service's image.
pub(crate) fn image_of(service: &str) -> String {
    format!("{IMAGE_PREFIX}{service}")
}

/// The notes of a run whose plan has [`SETTING`].
pub(crate) fn notes(found_with: &RunVersions, images: RunVersions) -> Vec<String> {
    let mut current = images;
    current.insert(RELEASE.into(), base::release::description().into());
    describe_changes(found_with, &current, "when the failure was found, so it may not repeat")
}

fn read(run: &Folder) -> RunVersions {
    run.read_json::<RunRecord>("run.json").unwrap_or_default().versions.into_iter().collect()
}

fn describe_changes(old: &RunVersions, new: &RunVersions, when: &str) -> Vec<String> {
    if old.is_empty() || new.is_empty() {
        return Vec::new();
    }
    let describe = |name: &String| {
        let subject = match name.strip_prefix(IMAGE_PREFIX) {
            Some(service) => format!("the image of `{service}`"),
            None if name == RELEASE => "the release of assize".into(),
            None => format!("the version of `{name}`"),
        };
        let [old, new] = [old, new].map(|versions| versions.get(name).map_or("absent", String::as_str));
        let sentence = format!("{subject} differs: it is {new}, and was {old} {when}");
        (old != new).then(|| sentence.chars().map(base::escape::printable).collect())
    };
    BTreeSet::from_iter(old.keys().chain(new.keys())).into_iter().filter_map(describe).collect()
}
