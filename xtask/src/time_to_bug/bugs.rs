//! The bugs of the benchmark, and what they need installed.

use std::path::{Path, PathBuf};

use toml::de::{DeTable, DeValue};

use super::folder;
use crate::{output, read, root, step, text};

const CHECKOUT: &str = "examples/checkout/plan.toml";
const MISTAKES: [&str; 5] = ["charges-twice", "swallows-errors", "no-timeout", "dead-connections", "stale-cache"];

/// The planted bugs of the reference Raft, by their plans in `suites/planted`.
const PLANTED: [(&str, &[&str]); 3] = [
    (
        "raft.toml",
        &[
            "stale-read",
            "lost-write",
            "older-log-elected",
            "read-before-noop",
            "forgets",
            "vote-not-saved",
            "own-vote-not-recorded",
            "old-term-commit",
            "commit-unchecked",
            "acks-unchecked",
            "read-unconfirmed",
            "leader-counts-unsynced",
        ],
    ),
    (
        "raft-snapshots.toml",
        &[
            "boundary-off-by-one",
            "snapshot-keeps-conflict",
            "index-before-apply",
            "flushes-uncommitted",
            "commit-not-synced",
            "compacts-before-snapshot",
        ],
    ),
    ("raft-members.toml", &["changes-before-noop", "leaves-joint-early", "transfer-outlives-office"]),
];

/// Those to tune on.
const SUBSET: [&str; 7] = [
    "charges-twice",
    "dead-connections",
    "compaction",
    "leveldb-first-manifest",
    "redb-growth",
    "etcd-unsynced",
    "nats-encrypted-stream",
];

pub struct KnownBug {
    pub name: String,
    pub plan: PathBuf,
    /// Whether it is one of [`MISTAKES`].
    pub is_mistake: bool,
    /// Whether it is one of [`PLANTED`].
    pub is_planted: bool,
    /// A failure is this bug if it has one of these texts, or if there are none.
    expected: Vec<String>,
}

impl KnownBug {
    pub fn options(&self) -> Vec<String> {
        if self.is_planted {
            return vec![format!("--set=system.bug={}", self.name)];
        }
        if !self.is_mistake {
            return Vec::new();
        }
        [vec![format!("--set=system.env.MISTAKE={}", self.name)], padded_images()].concat()
    }

    pub fn max_cpu_seconds(&self) -> f64 {
        if self.is_planted { 60.0 } else { 120.0 }
    }

    /// Older binaries store no kinds of findings, only their words.
    pub fn is_shown_by(&self, failure: &str) -> bool {
        let in_words = |kind: &str| kind.replace("no-recovery", "did not recover").replace('-', " ");
        let is_there = |text: &String| failure.contains(text) || failure.contains(&in_words(text));
        self.expected.is_empty() || self.expected.iter().any(is_there)
    }
}

/// The bugs with these names, or all.
pub fn choose(names: &[String]) -> Result<Vec<KnownBug>, String> {
    let example = |name: &str, plan: &str| KnownBug {
        name: name.into(),
        plan: root().join(plan),
        is_mistake: plan == CHECKOUT,
        is_planted: false,
        expected: Vec::new(),
    };
    let mut bugs = Vec::from(MISTAKES.map(|name| example(name, CHECKOUT)));
    bugs.push(example("compaction", "examples/compaction/wrong.toml"));
    bugs.extend(of_suite(&read(&root().join("suites/bugs.toml"))?).ok_or("`suites/bugs.toml` cannot be read")?);
    for (file, planted) in PLANTED {
        let plan = format!("suites/planted/{file}");
        bugs.extend(planted.iter().map(|name| KnownBug { is_planted: true, ..example(name, &plan) }));
    }
    if names == ["--planted"] {
        bugs.retain(|bug| bug.is_planted);
        return Ok(bugs);
    }
    let names = if names == ["--subset"] { &SUBSET.map(String::from) } else { names };
    if let Some(unknown) = names.iter().find(|name| bugs.iter().all(|bug| bug.name != **name)) {
        return Err(format!("there is no bug `{unknown}`"));
    }
    bugs.retain(|bug| names.is_empty() || names.contains(&bug.name));
    Ok(bugs)
}

fn of_suite(suite: &str) -> Option<Vec<KnownBug>> {
    let suite = DeTable::parse(suite).ok()?.into_inner();
    let string = |value: &DeValue<'_>| value.as_str().map(String::from);
    let bug = |case: &DeValue<'_>| {
        let expected = match case.get("expect")?.get_ref().get("invalid")?.get_ref() {
            DeValue::Array(texts) => texts.iter().filter_map(|text| string(text.get_ref())).collect(),
            text => vec![string(text)?],
        };
        Some(KnownBug {
            name: string(case.get("id")?.get_ref())?,
            plan: root().join("suites").join(string(case.get("explore")?.get_ref())?),
            is_mistake: false,
            is_planted: false,
            expected,
        })
    };
    suite.get("case")?.get_ref().as_array()?.iter().map(|case| bug(case.get_ref())).collect()
}

fn padded_images() -> Vec<String> {
    let option = |image: &str| format!("--set=system.env.{}_IMAGE=padded-checkout-{image}", image.to_uppercase());
    ["python", "postgres", "redis"].map(option).into()
}

/// Installs the programs, and lets `assize` unpack the images, which no search is charged for.
pub fn install(bugs: &[KnownBug], assize: &Path) -> Result<(), String> {
    if bugs.iter().any(|bug| bug.plan.starts_with(root().join("suites/bugs"))) {
        step("sh", &["suites/bugs/install.sh"], &[])?;
    }
    if !bugs.iter().any(|bug| bug.is_mistake) {
        return Ok(());
    }
    if output("docker", &["image", "inspect", "padded-checkout-redis"], &root()).is_err() {
        step("sh", &["suites/bugs/padded-images.sh"], &[])?;
    }
    let runs = format!("--runs={}", text(&folder().join("runs")));
    let images = padded_images();
    let mut arguments = vec!["run", CHECKOUT, "--quiet", "--set=testbed=virtual", "--set=phases.load=1s", &runs];
    arguments.extend(images.iter().map(String::as_str));
    step(&text(assize), &arguments, &[("XDG_CACHE_HOME", &text(&folder()))])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bug_of_the_suite_is_recognised_by_its_kind_or_its_words() {
        let bugs = choose(&["--subset".into()]).unwrap();
        assert_eq!(bugs.len(), SUBSET.len());
        let nats = bugs.iter().find(|bug| bug.name.starts_with("nats")).unwrap();
        assert!(nats.is_shown_by("no-recovery") && nats.is_shown_by("the system did not recover"));
        assert!(!nats.is_shown_by("n1 ended by itself"));
    }
}
