//! The Open Source Vulnerability format, and its rule for which versions are affected ("Evaluation"
//! in the OSV schema).

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;
use serde_json::Value;

use super::{cvss, version};
use crate::outcome::{Finding, Severity};

/// Ecosystems with versions of their own, which a package is in only if it says so.
const DISTRIBUTIONS: [&str; 12] = [
    "Debian",
    "Ubuntu",
    "Alpine",
    "AlmaLinux",
    "Rocky Linux",
    "Red Hat",
    "SUSE",
    "openSUSE",
    "Mageia",
    "Wolfi",
    "Chainguard",
    "openEuler",
];

/// An installed package.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Package {
    pub ecosystem: Option<String>,
    pub name: String,
    pub version: String,
}

impl fmt::Display for Package {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.name, self.version)?;
        self.ecosystem.iter().try_for_each(|ecosystem| write!(f, " ({ecosystem})"))
    }
}

/// Some databases write `null` for an empty list.
type List<T> = Option<Vec<T>>;

#[derive(Deserialize)]
pub struct Advisory {
    id: String,
    withdrawn: Option<String>,
    summary: Option<String>,
    details: Option<String>,
    aliases: List<String>,
    severity: List<Score>,
    affected: List<Affected>,
    #[serde(default)]
    database_specific: Value,
}

#[derive(Deserialize)]
struct Score {
    score: String,
}

#[derive(Deserialize)]
struct Affected {
    package: Option<PackageName>,
    severity: List<Score>,
    ranges: List<VersionRange>,
    versions: List<String>,
}

#[derive(Deserialize)]
struct PackageName {
    ecosystem: String,
    name: String,
}

#[derive(Deserialize)]
struct VersionRange {
    #[serde(rename = "type")]
    kind: String,
    /// Each has one of `introduced`, `fixed`, `last_affected` and `limit`.
    events: Vec<BTreeMap<String, String>>,
}

impl Advisory {
    /// Whether it is about this package, in any version.
    pub fn names(&self, package: &Package) -> bool {
        self.affected.iter().flatten().any(|affected| affected.is_about(package))
    }

    pub fn finding(&self, package: &Package) -> Option<Finding> {
        let mut entries = self.affected.iter().flatten().filter(|_| self.withdrawn.is_none());
        let affected = entries.find(|affected| affected.is_about(package) && affected.includes(&package.version))?;
        let text = self.summary.as_deref().or(self.details.as_deref()).unwrap_or("no summary");
        let events =
            affected.ranges.iter().flatten().filter(|range| range.kind != "GIT").flat_map(|range| &range.events);
        let fixed: Vec<&str> = events.filter_map(|event| Some(event.get("fixed")?.as_str())).collect();
        let fix = if fixed.is_empty() { "no fix is listed".into() } else { format!("fixed in {}", fixed.join(", ")) };
        let mut evidence = vec![format!("{package} is affected; {fix}")];
        evidence.extend(
            self.aliases.as_ref().filter(|it| !it.is_empty()).map(|it| format!("also known as {}", it.join(", "))),
        );
        let scores = affected.severity.iter().chain(&self.severity).flatten().map(|it| it.score.as_str());
        let severity = scores.chain(self.database_specific["severity"].as_str()).find_map(severity_of);
        evidence.extend(severity.is_none().then(|| "it states no severity that is understood here".into()));
        Some(Finding::new(&self.id, severity.unwrap_or(Severity::Medium), draw::shorten(text.trim(), 140), evidence))
    }
}

/// The severity of a CVSS 3 vector or a word.
fn severity_of(score: &str) -> Option<Severity> {
    match cvss::base_score(score) {
        Some(9.0..) => Some(Severity::Critical),
        Some(7.0..) => Some(Severity::High),
        Some(4.0..) => Some(Severity::Medium),
        Some(_) => Some(Severity::Low),
        None => Severity::find(&score.to_lowercase().replace("moderate", "medium").replace("negligible", "low")),
    }
}

impl Affected {
    fn is_about(&self, package: &Package) -> bool {
        let Some(PackageName { ecosystem, name }) = &self.package else { return false };
        let (name, wanted) = (name.to_lowercase(), package.name.to_lowercase());
        match &package.ecosystem {
            // `Ubuntu:22.04` is also `Ubuntu:22.04:LTS`.
            Some(own) => name == wanted && format!("{ecosystem}:").starts_with(&format!("{own}:")),
            // Go writes the major version after the name: `go.etcd.io/etcd/v3`.
            None => {
                let is_major = |part: &&str| part.strip_prefix('v').is_some_and(|it| it.parse::<u32>().is_ok());
                let is_named =
                    name == wanted || ecosystem == "Go" && name.rsplit('/').find(|it| !is_major(it)) == Some(&wanted);
                is_named && !DISTRIBUTIONS.iter().any(|distribution| ecosystem.starts_with(distribution))
            }
        }
    }

    fn includes(&self, installed: &str) -> bool {
        let ecosystem = self.package.as_ref().map_or("", |package| &package.ecosystem);
        let compare = |one: &str, other: &str| version::compare(ecosystem, one, other);
        let mut ranges = self.ranges.iter().flatten().filter(|range| range.kind != "GIT");
        self.versions.iter().flatten().any(|it| compare(it, installed).is_eq())
            || ranges.any(|range| range.includes(installed, &compare))
    }
}

impl VersionRange {
    fn includes(&self, installed: &str, compare: &dyn Fn(&str, &str) -> Ordering) -> bool {
        // `0` comes before every version, also before `0.0.0-alpha`.
        let compare = |one: &str, other: &str| (one != "0").cmp(&(other != "0")).then_with(|| compare(one, other));
        let events = self.events.iter().flatten().map(|(kind, version)| (kind.as_str(), version.as_str()));
        let (limits, mut events): (Vec<_>, Vec<_>) = events.partition(|(kind, _)| *kind == "limit");
        events.sort_by(|one, other| compare(one.1, other.1));
        let is_affected =
            events.iter().fold(false, |is_affected, (kind, version)| match (*kind, compare(installed, version)) {
                ("introduced", Ordering::Equal | Ordering::Greater) => true,
                ("fixed", Ordering::Equal | Ordering::Greater) | ("last_affected", Ordering::Greater) => false,
                _ => is_affected,
            });
        is_affected
            && (limits.is_empty() || limits.iter().any(|(_, limit)| *limit == "*" || compare(installed, limit).is_lt()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_in_a_range_or_the_list_are_affected() {
        let advisory: Advisory = serde_json::from_str(
            r#"{"id": "TEST-1", "affected": [{"package": {"ecosystem": "Go", "name": "example.org/store/v3"},
                "versions": ["v9.0.0"], "ranges": [{"type": "SEMVER", "events": [{"introduced": "3.5.0"},
                {"last_affected": "3.5.2"}, {"introduced": "0"}, {"fixed": "3.4.10"}]}]}]}"#,
        )
        .unwrap();
        let is_affected = |version: &&str| {
            advisory.finding(&Package { ecosystem: None, name: "store".into(), version: version.to_string() }).is_some()
        };
        let versions = ["0.0.0-a", "3.4.9", "3.4.10-rc.1", "3.4.10", "3.5.0-rc.1", "3.5", "3.5.2", "3.5.3", "9.0.0"];
        let affected: Vec<&str> = versions.into_iter().filter(is_affected).collect();
        assert_eq!(affected, ["0.0.0-a", "3.4.9", "3.4.10-rc.1", "3.5", "3.5.2", "9.0.0"]);
    }
}
