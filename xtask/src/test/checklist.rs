//! The steps and tests that have not passed yet.
//!
//! Everything is put on the list before it runs, and only a pass takes it off. So neither a crash nor
//! Ctrl-C can lose a failure. The file has the [`Settings`] in its first line, and then one line for
//! each change.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::sync::{Mutex, MutexGuard};

use serde_json::json;

use crate::{error_at, read, write};

pub(super) const FAILED: &str = "failed";
pub(super) const NOT_RUN: &str = "not run";
const TEST_PREFIX: &str = "tests in ";
/// A crash can leave hundreds of tests without a result. The summary counts those beyond this number.
const MAX_NAMES_WITHOUT_RESULT: usize = 10;

/// What a repeat takes from the first run.
#[derive(Debug, PartialEq)]
pub(super) struct Settings {
    /// Whether to install what the tests and lints need.
    pub install: bool,
    pub environment: BTreeMap<String, String>,
}

/// A step as a whole has an empty name, and a part of it has its own. An ignored test has
/// [`TEST_PREFIX`] and the name of its program as its group.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    group: String,
    name: String,
}

pub(super) struct Checklist {
    /// Why each entry is on the list.
    entries: Mutex<BTreeMap<Entry, String>>,
    file: File,
}

impl Checklist {
    /// Starts an empty list.
    pub(super) fn create(path: &Path, settings: &Settings) -> Result<Checklist, String> {
        write(path, &format!("{}\n", json!([settings.install, settings.environment])))?;
        Checklist::open(path).map(|(checklist, _)| checklist)
    }

    pub(super) fn open(path: &Path) -> Result<(Checklist, Settings), String> {
        let text = read(path).map_err(|error| format!("{error}; run `.ci/run` or `cargo xtask test` first"))?;
        let damaged = |error| error_at(path, &format_args!("{error}; run all tests again"));
        let mut lines = text.lines();
        let (install, environment) = serde_json::from_str(lines.next().unwrap_or_default()).map_err(damaged)?;
        let mut entries = BTreeMap::new();
        for line in lines {
            let (group, name, why): (String, String, Option<String>) = serde_json::from_str(line).map_err(damaged)?;
            match why {
                Some(why) => entries.insert(Entry { group, name }, why),
                None => entries.remove(&Entry { group, name }),
            };
        }
        let file = File::options().append(true).open(path).map_err(|error| error_at(path, &error))?;
        Ok((Checklist { entries: Mutex::new(entries), file }, Settings { install, environment }))
    }

    /// Puts an entry on the list, or changes why it is there.
    fn add(&self, group: &str, name: &str, why: &str) {
        self.append(group, name, Some(why));
        self.entries().insert(Entry { group: group.into(), name: name.into() }, why.into());
    }

    fn remove(&self, group: &str, name: &str) {
        if self.entries().remove(&Entry { group: group.into(), name: name.into() }).is_some() {
            self.append(group, name, None);
        }
    }

    fn has(&self, group: &str, name: &str) -> bool {
        self.entries().contains_key(&Entry { group: group.into(), name: name.into() })
    }

    pub(super) fn add_test(&self, program: &str, name: &str, why: &str) {
        self.add(&format!("{TEST_PREFIX}{program}"), name, why);
    }

    pub(super) fn remove_test(&self, program: &str, name: &str) {
        self.remove(&format!("{TEST_PREFIX}{program}"), name);
    }

    /// The program and the name of each ignored test on the list.
    pub(super) fn tests(&self) -> Vec<(String, String)> {
        let test = |entry: &Entry| Some((entry.group.strip_prefix(TEST_PREFIX)?.into(), entry.name.clone()));
        self.entries().keys().filter_map(test).collect()
    }

    pub(super) fn add_step(&self, step: &str) {
        self.add(step, "", NOT_RUN);
    }

    /// Whether the step or a part of it is on the list.
    pub(super) fn has_step(&self, step: &str) -> bool {
        self.parts(step).is_some()
    }

    /// The parts of a step that are on the list. Empty if the whole step is, and `None` if nothing is.
    pub(super) fn parts(&self, step: &str) -> Option<Vec<String>> {
        if self.has(step, "") {
            return Some(Vec::new());
        }
        Some(self.names(step)).filter(|parts| !parts.is_empty())
    }

    pub(super) fn end_step(&self, step: &str, result: Result<(), String>) {
        self.end_step_with_parts(step, result.map(|()| Vec::new()));
    }

    /// Leaves only the failed parts on the list. After an error, the whole step has to run again.
    pub(super) fn end_step_with_parts(&self, step: &str, failed: Result<Vec<String>, String>) {
        match failed {
            Ok(failed) => {
                failed.iter().for_each(|part| self.add(step, part, FAILED));
                self.names(step).iter().filter(|name| !failed.contains(name)).for_each(|name| self.remove(step, name));
            }
            Err(error) => self.add(step, "", &error),
        }
    }

    /// The list as text, or `None` if it is empty.
    pub(super) fn summary(&self) -> Option<String> {
        let entries = self.entries();
        let mut groups: BTreeMap<(&str, &str), Vec<&str>> = BTreeMap::new();
        for (entry, why) in entries.iter() {
            let names = groups.entry((&entry.group, why)).or_default();
            names.extend(Some(entry.name.as_str()).filter(|name| !name.is_empty()));
        }
        let mut text = String::new();
        for ((group, why), names) in groups {
            text += &format!("{group}: {}\n", why.replace('\n', "\n    "));
            let shown = if why == FAILED { names.len() } else { names.len().min(MAX_NAMES_WITHOUT_RESULT) };
            text.extend(names[..shown].iter().map(|name| format!("    {name}\n")));
            if shown < names.len() {
                text += &format!("    and {} more\n", names.len() - shown);
            }
        }
        Some(text).filter(|text| !text.is_empty())
    }

    fn names(&self, group: &str) -> Vec<String> {
        self.entries().keys().filter(|entry| entry.group == group).map(|entry| entry.name.clone()).collect()
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<Entry, String>> {
        self.entries.lock().expect("no poison")
    }

    /// One write, so that the lanes do not mix their lines.
    fn append(&self, group: &str, name: &str, why: Option<&str>) {
        let line = format!("{}\n", json!([group, name, why]));
        (&self.file).write_all(line.as_bytes()).expect("room on the disk for the list of failures");
    }
}

#[cfg(test)]
mod tests;
