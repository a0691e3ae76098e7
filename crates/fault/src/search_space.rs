//! The `[explore]` section of a plan: the faults that the system should survive, and the settings
//! that `assize explore` may vary.

use std::ops::RangeInclusive;
use std::time::Duration;

use base::NodeId;
use base::units::{parse_duration, parse_size};
use plan::reference::{Section, field};
use plan::{Scalar, Table};

use crate::registry::{FAULTS, FaultKind};
use crate::target::{Topology, hint};

/// What the search may vary. A plain run ignores it.
#[derive(Clone, Debug, Default)]
pub struct SearchSpace {
    /// The failure model, if the plan declares one.
    pub faults: Option<Vec<&'static FaultKind>>,
    /// The nodes that faults may hit, if not all.
    pub nodes: Option<Vec<NodeId>>,
    /// If set, faults do not overlap, and are at least this far apart.
    pub min_gap: Option<Duration>,
    /// The dotted paths of settings, with their values.
    pub settings: Vec<(String, SettingRange)>,
    /// The failures that neither end nor fail a search.
    pub known: Vec<KnownFailure>,
    /// Why the system cannot be searched in virtual time, if the plan says so.
    pub needs_real_time: Option<String>,
}

/// An entry of `explore.known`.
#[derive(Clone, Debug)]
pub struct KnownFailure {
    /// The name of a kind of finding.
    pub kind: String,
    /// A text in its symptom, its evidence or its faults.
    pub place: String,
}

/// The values that a setting may take.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SettingRange {
    /// One of these, written as for `--set`. Invariant: there is at least one.
    OneOf(Vec<String>),
    /// A number, followed by this unit.
    Numbers(RangeInclusive<u64>, &'static str),
}

impl SearchSpace {
    /// The reference of the section.
    pub const SECTION: Section = SECTION;

    /// The same with the sections below it.
    pub const SECTIONS: [Section; 2] = [SECTION, KNOWN];

    /// Reads the section, and reports errors to it.
    pub fn from_plan(table: &Table<'_>, topology: &Topology) -> SearchSpace {
        if !table.is_present() {
            return SearchSpace::default();
        }
        let drawable = FAULTS.iter().filter(|kind| kind.name != crate::LIE.name);
        let faults = table.choices("faults", &Vec::from_iter(drawable.map(|kind| (kind.name, *kind))));
        let settings = table.table("settings").map(|settings| ranges(&settings, "")).unwrap_or_default();
        let known = table.tables("known").iter().filter_map(KnownFailure::from_plan).collect();
        let nodes = read_nodes(table, topology);
        let min_gap = table.get("min_gap");
        let needs_real_time = table.get::<String>("needs_real_time").filter(|reason| !reason.is_empty());
        SearchSpace { faults, nodes, min_gap, settings, known, needs_real_time }
    }
}

impl KnownFailure {
    fn from_plan(entry: &Table<'_>) -> Option<KnownFailure> {
        let kind = entry.need("kind");
        let place = entry.need("place");
        Some(KnownFailure { kind: kind?, place: place? })
    }
}

fn read_nodes(table: &Table<'_>, topology: &Topology) -> Option<Vec<NodeId>> {
    let names: Vec<String> = table.get("nodes")?;
    let message = format!("`explore.nodes` must name some of the {} nodes", topology.nodes);
    if names.is_empty() {
        table.error("nodes", &message, "write it like `[\"n1\"]`, or take it out");
    }
    let mut nodes = Vec::new();
    for name in names {
        let named = topology.nodes_named(&name).unwrap_or_else(|| {
            table.error("nodes", format!("{message}, not `{name}`"), hint(&name, &Vec::from_iter(topology.names())));
            Vec::new()
        });
        nodes.retain(|node| !named.contains(node));
        nodes.extend(named);
    }
    Some(nodes)
}

/// A dotted key is a nested table unless it is in quotes. Both mean the same here.
fn ranges(table: &Table<'_>, prefix: &str) -> Vec<(String, SettingRange)> {
    let read = |key: &str| {
        let path = format!("{prefix}{key}");
        if table.has_tables(key) {
            return ranges(&table.section(key), &format!("{path}."));
        }
        let range = if table.is_nested(key) {
            table.get::<Vec<Scalar>>(key).map(|values| {
                let values: Vec<String> = values.into_iter().map(|Scalar(value)| value).collect();
                (!values.is_empty()).then_some(SettingRange::OneOf(values))
            })
        } else {
            table.get::<Scalar>(key).map(|Scalar(text)| parse_range(&text))
        };
        if range == Some(None) {
            let help = "write a list like `[1, 5]`, or a range like `\"1..5\"`, `\"10ms..1s\"` or `\"1kB..1MB\"`";
            table.error(key, format!("`explore.settings` has neither values nor a range for `{path}`"), help);
        }
        Vec::from_iter(range.flatten().map(|range| (path, range)))
    };
    table.keys().into_iter().flat_map(read).collect()
}

fn parse_range(text: &str) -> Option<SettingRange> {
    let (low, high) = text.split_once("..")?;
    let in_unit = |parse: &dyn Fn(&str) -> Option<u64>, unit| {
        let range = parse(low.trim())?..=parse(high.trim())?;
        (!range.is_empty()).then_some(SettingRange::Numbers(range, unit))
    };
    let duration = |text: &str, unit: Duration| {
        let nanos = parse_duration(text).ok()?.as_nanos();
        nanos.is_multiple_of(unit.as_nanos()).then(|| u64::try_from(nanos / unit.as_nanos()).ok())?
    };
    in_unit(&|text| text.parse().ok(), "")
        .or_else(|| in_unit(&|text| duration(text, Duration::from_millis(1)), "ms"))
        .or_else(|| in_unit(&|text| duration(text, Duration::from_micros(1)), "us"))
        .or_else(|| in_unit(&|text| parse_size(text).ok(), "B"))
}

const SECTION: Section = Section {
    when: None,
    path: "explore",
    about: "What [`assize explore`](../guides/exploring.md) may vary. Other commands ignore it.",
    fields: &[
        field(
            "faults",
            "list of kinds of faults",
            "kill, pause, rolling-restart, partition, delay, loss, flaky, slow-disk, hold, action, kill-process; between services also reset, lost-reply and http-error; in Compose also dns and new-address; on Kubernetes also delete-pod, evict, rollout and scale; and those of the plan's schedule that destroy no synced data",
            "the failure model: the faults that the system should survive",
        ),
        field("nodes", "list of texts", "all", "the nodes, roles or services that faults may hit"),
        field("known", "list of tables", "none", "failures that are counted, and neither end nor fail the search"),
        field(
            "min_gap",
            "duration",
            "none",
            "for a system that survives one fault at a time: faults do not overlap, and are at least this far apart",
        ),
        field(
            "needs_real_time",
            "text",
            "none",
            "why the system cannot be searched in virtual time; unless it is empty, a search without `--real-time` only says that",
        ),
        field(
            "settings",
            "table",
            "none",
            "for the dotted path of a setting, a list of values or a range like `\"1..5\"`, `\"10ms..1s\"` or `\"1kB..1MB\"`",
        ),
    ],
};

const KNOWN: Section = Section {
    when: None,
    path: "explore.known[]",
    about: "One [known failure](../guides/exploring.md#known-failures).",
    fields: &[
        field("kind", "text", "required", "the kind of its finding, as the search prints it"),
        field("place", "text", "required", "a part of its symptom, of its evidence, or of the name of its last fault"),
    ],
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_have_numbers_durations_or_sizes() {
        assert_eq!(parse_range("0..500000"), Some(SettingRange::Numbers(0..=500_000, "")));
        assert_eq!(parse_range("10ms .. 1s"), Some(SettingRange::Numbers(10..=1000, "ms")));
        assert_eq!(parse_range("200us..2ms"), Some(SettingRange::Numbers(200..=2000, "us")));
        assert_eq!(parse_range("1kB..1KiB"), Some(SettingRange::Numbers(1000..=1024, "B")));
        for wrong in ["5", "5..1", "1s..1kB", "..", "a..b"] {
            assert_eq!(parse_range(wrong), None, "{wrong}");
        }
    }
}
