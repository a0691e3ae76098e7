//! The Open Source Vulnerability format, and its rule for which versions are affected ("Evaluation"
//! in the OSV schema).

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;
use serde_json::Value;

use super::version::{self, Version, VersionOrder};
use super::{cvss, ecosystem};
use crate::outcome::{Finding, Severity};

/// An installed package.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Package {
    /// Such as `Go` or `Debian:12`, if it is known.
    pub ecosystem: Option<String>,
    /// Its name in that ecosystem.
    pub name: String,
    /// The installed version.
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

/// A vulnerability, and the versions of the packages that have it.
#[derive(Deserialize)]
pub struct Advisory {
    /// Its id in the database.
    pub id: String,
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
    repo: Option<String>,
    /// Each has one of `introduced`, `fixed`, `last_affected` and `limit`.
    events: Vec<BTreeMap<String, String>>,
}

impl Advisory {
    /// Whether the advisory concerns this package, in any version.
    pub fn names(&self, package: &Package) -> bool {
        self.affected.iter().flatten().any(|affected| affected.is_about(package))
    }

    /// The finding, if the package is affected.
    ///
    /// # Errors
    /// If the installed version cannot be compared with the advisory's versions.
    pub fn finding(&self, package: &Package) -> Result<Option<Finding>, String> {
        let mut result = Ok(None);
        for affected in self.affected.iter().flatten().filter(|it| self.withdrawn.is_none() && it.is_about(package)) {
            match affected.includes(&package.version) {
                Ok(true) => return Ok(Some(self.describe(affected, package))),
                Ok(false) => {}
                Err(reason) => result = Err(format!("{} cannot be compared with {package}: {reason}", self.id)),
            }
        }
        result
    }

    fn describe(&self, affected: &Affected, package: &Package) -> Finding {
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
        Finding::new(&self.id, severity.unwrap_or(Severity::Medium), base::draw::shorten(text.trim(), 140), evidence)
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
        let wanted = package.name.to_lowercase();
        // Go writes the major version after the name: `go.etcd.io/etcd/v3`.
        let is_major = |part: &&str| part.strip_prefix('v').is_some_and(|it| it.parse::<u32>().is_ok());
        let ends_in_name = |path: &str| {
            path.to_lowercase().trim_end_matches(".git").rsplit('/').find(|it| !is_major(it)) == Some(&wanted)
        };
        let Some(PackageName { ecosystem, name }) = &self.package else {
            // Programs outside any ecosystem are known only by their repository.
            let mut repositories = self.ranges.iter().flatten().filter_map(|range| range.repo.as_deref());
            return package.ecosystem.as_deref().is_none_or(|own| own == "GIT") && repositories.any(ends_in_name);
        };
        // PEP 503.
        let words = |name: &str| name.split(['-', '_', '.']).filter(|it| !it.is_empty()).collect::<Vec<_>>().join("-");
        let name = name.to_lowercase();
        let is_named = name == wanted || ecosystem == "PyPI" && words(&name) == words(&wanted);
        match &package.ecosystem {
            Some(own) => is_named && ecosystem::applies(ecosystem, own),
            None if ["Go", "GIT"].contains(&ecosystem.as_str()) => is_named || ends_in_name(&name),
            None => is_named && !ecosystem::is_distribution(ecosystem),
        }
    }

    fn includes(&self, installed: &str) -> Result<bool, String> {
        let ecosystem = self.package.as_ref().map_or("GIT", |package| &package.ecosystem);
        let order = ecosystem::order(ecosystem);
        let listed = self.versions.as_deref().unwrap_or_default();
        let parse = order.unwrap_or(version::semver);
        let own = parse(installed);
        let is_equal = |other: &String| Some(own.as_ref()?.compare(&parse(other)?).is_eq());
        if listed.iter().any(|other| other == installed || is_equal(other) == Some(true)) {
            return Ok(true);
        }
        let ranges = self.ranges.iter().flatten().filter(|range| range.kind != "GIT");
        let results: Vec<_> = ranges.map(|range| range.includes(installed, ecosystem)).collect();
        // Tags like `REL_15_2` do not show that `15.2` is not among them.
        if results.is_empty() && listed.iter().all(|other| is_equal(other).is_none()) {
            return Err("it has no range of versions, and lists none of this form".into());
        }
        if results.contains(&Ok(true)) {
            Ok(true)
        } else {
            results.into_iter().find(Result::is_err).unwrap_or(Ok(false))
        }
    }
}

impl VersionRange {
    fn includes(&self, installed: &str, ecosystem: &str) -> Result<bool, String> {
        let order: Option<VersionOrder> = match self.kind.as_str() {
            "SEMVER" => Some(version::semver),
            "ECOSYSTEM" => ecosystem::order(ecosystem),
            other => return Err(format!("`{other}` is no type of range")),
        };
        let parse = |text: &str| {
            let order = order.ok_or_else(|| format!("the order of versions in {ecosystem} is not known"))?;
            order(text).ok_or_else(|| format!("`{text}` is not understood in a range of type {}", self.kind))
        };
        if !self.events.iter().any(|event| event.contains_key("introduced")) {
            return Err("a range has no `introduced`".into());
        }
        let mut is_affected = false;
        let mut below_limits = Vec::new();
        // `(event kind, event version, installed version compared with it)`.
        let mut events: Vec<(&str, Version, Ordering)> = Vec::new();
        for (kind, text) in self.events.iter().flatten() {
            match kind.as_str() {
                // `0` precedes every version, even `0.0.0-alpha`.
                "introduced" if text == "0" => is_affected = true,
                "limit" => below_limits.push(text.contains('*') || parse(installed)?.compare(&parse(text)?).is_lt()),
                "introduced" | "fixed" | "last_affected" => {
                    events.push((kind, parse(text)?, parse(installed)?.compare(&parse(text)?)));
                }
                other => return Err(format!("`{other}` is no event of a range")),
            }
        }
        let is_last = |kind: &str| kind == "last_affected";
        events.sort_by(|one, other| one.1.compare(&other.1).then(is_last(one.0).cmp(&is_last(other.0))));
        for (kind, _, position) in events {
            if position.is_gt() || position.is_eq() && !is_last(kind) {
                is_affected = kind == "introduced";
            }
        }
        Ok(is_affected && (below_limits.is_empty() || below_limits.contains(&true)))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// For each version of `store`: `+` if it is affected, `-` if not, and `?` if that is not known.
    fn check(affected: &Value, ecosystem: Option<&str>, versions: &str) -> String {
        let advisory: Advisory = serde_json::from_value(json!({"id": "A", "affected": [affected]})).unwrap();
        let sign = |version: &str| {
            let package =
                Package { ecosystem: ecosystem.map(String::from), name: "store".into(), version: version.into() };
            advisory.finding(&package).map_or('?', |finding| if finding.is_some() { '+' } else { '-' })
        };
        versions.split(' ').map(sign).collect()
    }

    fn range(ecosystem: &str, kind: &str, events: &str) -> Value {
        let events = events.split(", ").filter_map(|event| event.split_once(' ')).map(|(kind, at)| json!({kind: at}));
        json!({"package": {"ecosystem": ecosystem, "name": "store"}, "ranges": [{"type": kind, "events": Vec::from_iter(events)}]})
    }

    #[test]
    fn versions_in_a_range_or_the_list_are_affected() {
        let mut affected = range("Go", "SEMVER", "introduced 3.5.0, last_affected 3.5.2, introduced 0, fixed 3.4.10");
        (affected["package"]["name"], affected["versions"]) = (json!("example.org/store/v3"), json!(["v9.0.0"]));
        let versions = "0.0.0-a 3.4.9 3.4.10-rc.1 3.4.10 3.5.0-rc.1 3.5 3.5.2 3.5.3 9.0.0";
        assert_eq!(check(&affected, None, versions), "+++--++-+");
        assert_eq!(check(&range("npm", "SEMVER", "last_affected 2, introduced 2"), None, "1 2 3"), "-+-");
        assert_eq!(check(&range("npm", "SEMVER", "introduced 0, limit 2"), None, "1 2"), "+-");
        assert_eq!(check(&range("npm", "SEMVER", "introduced 0, limit 2, limit 3.*"), None, "4"), "+");
    }

    #[test]
    fn the_type_of_a_range_chooses_its_order() {
        assert_eq!(check(&range("PyPI", "ECOSYSTEM", "introduced 0, fixed 1.0.0"), None, "1.0.0-1"), "-");
        assert_eq!(check(&range("PyPI", "SEMVER", "introduced 0, fixed 1.0.0"), None, "1.0.0-1"), "+");
    }

    #[test]
    fn what_cannot_be_compared_is_not_called_unaffected() {
        assert_eq!(check(&range("New", "ECOSYSTEM", "introduced 0, fixed 2"), None, "1 3"), "??");
        assert_eq!(check(&range("New", "ECOSYSTEM", "introduced 0"), None, "any"), "+");
        assert_eq!(check(&range("npm", "SEMVER", "introduced 0, fixed 2"), None, "3 nightly"), "-?");
        assert_eq!(check(&range("npm", "DATE", "introduced 0, fixed 2"), None, "3"), "?");
        let mut commits = json!({"ranges": [{"type": "GIT", "repo": "https://example.org/a/store.git", "events": []}]});
        for (tags, expected) in [(json!([]), "??"), (json!(["REL_1"]), "??"), (json!(["v1.0"]), "+-")] {
            commits["versions"] = tags;
            assert_eq!(check(&commits, None, "1 2"), expected);
        }
    }

    #[test]
    fn suffixes_choose_releases_and_registries() {
        for (advised, installed, expected) in [
            ("Ubuntu:Pro:22.04:LTS", Some("Ubuntu:22.04"), "+"),
            ("Ubuntu:22.04:LTS", Some("Ubuntu:Pro:22.04:LTS"), "+"),
            ("Ubuntu:Pro:20.04:LTS", Some("Ubuntu:22.04"), "-"),
            ("Ubuntu:Pro:FIPS:22.04:LTS", Some("Ubuntu:22.04"), "-"),
            ("Debian", Some("Debian:12"), "+"),
            ("Debian:1", Some("Debian:12"), "-"),
            ("Alpine:v3.20", Some("Alpine:3.20"), "+"),
            ("Photon OS:5.0", None, "-"),
            ("Maven:https://repo.maven.apache.org/maven2", Some("Maven"), "+"),
            ("Maven:https://example.org", Some("Maven"), "-"),
        ] {
            assert_eq!(check(&range(advised, "ECOSYSTEM", "introduced 0"), installed, "1"), expected, "{advised}");
        }
    }
}
