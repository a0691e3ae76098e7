//! Lists which options each mode of a subcommand does not use, and warns of those that were given.
//! Options are named as by [`name_of`].

use clap::Arg;

use super::{GivenOptions, name_of};

/// The options of `sim` that only the exhaustive search has.
const EXHAUSTIVE: [&str; 13] = [
    "operations",
    "clients",
    "terms",
    "timeouts",
    "crashes",
    "safe-disk",
    "abandons",
    "network",
    "in-flight",
    "at-once",
    "depth",
    "states",
    "depth-first",
];

/// A warning for each option that was typed and has no effect.
pub(super) fn unused(given: &GivenOptions<'_>) -> Vec<String> {
    let mut rules = ModeRules { given, warnings: Vec::new() };
    match given.path.first().copied() {
        Some("sim") => sim(&mut rules),
        Some("check") => check(&mut rules),
        Some("compare") => rules.settings_replaced_by_over(),
        Some("capacity") => capacity(&mut rules),
        Some("load") => load(&mut rules),
        Some("proxy") if given.values("servers").len() == 1 => rules.ignores(&["balance"], "with one server"),
        Some("hashing") => hashing(&mut rules),
        _ => {}
    }
    rules.warnings
}

/// The modes are in the order in which `sim::command` chooses among them.
fn sim(rules: &mut ModeRules<'_>) {
    let given = rules.given;
    if given.has("exhaustive") {
        rules.uses_only(
            "exhaustive",
            &[&["protocol", "bug", "nodes", "set", "threads", "json"], &EXHAUSTIVE[..]].concat(),
        );
        if given.values("crashes").iter().all(|crashes| crashes == "0") {
            rules.ignores(&["safe-disk"], "without `--crashes`");
        }
        if let [first, _, ..] = &given.values("nodes")[..] {
            rules.warnings.push(format!("only the first of `--nodes` is used with `--exhaustive`: {first}"));
        }
    } else if given.has("replay") {
        rules.uses_only("replay", &["step", "full"]);
    } else if given.has("bugs") {
        let used =
            ["protocol", "bug", "seed", "for", "nodes", "set", "threads", "until-marks", "save", "table", "times"];
        rules.uses_only("bugs", &used);
    } else if given.has("liars") {
        rules.uses_only("liars", &["protocol", "seed", "times", "set", "table"]);
    } else if given.has("spread") {
        rules.uses_only("spread", &["protocol", "seed", "nodes", "save"]);
    } else {
        rules.ignores(&EXHAUSTIVE, "without `--exhaustive`");
    }
}

fn check(rules: &mut ModeRules<'_>) {
    let given = rules.given;
    if given.has("questions") {
        rules.uses_only("questions", &["corrections", "lenient", "time-limit", "memory-limit", "quiet"]);
    } else if given.has("same-as") {
        rules.uses_only("same-as", &["paths", "json", "quiet"]);
    } else if given.has("certificate") {
        rules.ignores(&["set"], "with `--certificate`, which has the settings");
    } else if given.values("model") != ["bounded-staleness"] {
        let is_bound = |key: &str| ["max-staleness", "max-versions"].contains(&key.trim_start_matches("workload."));
        rules.ignores_settings("set", is_bound, "without `--model bounded-staleness`");
    }
}

fn capacity(rules: &mut ModeRules<'_>) {
    rules.settings_replaced_by_over();
    let is_in = |key: &str, section: &str| key.split('.').next() == Some(section);
    rules.ignores_settings(
        "set",
        |key| is_in(key, "faults") || is_in(key, "admin"),
        "by `capacity`, which runs without faults and admin operations",
    );
    rules.ignores_settings("set", |key| key == "phases.load", "by `capacity`: use `--each`");
    if rules.given.has("from") {
        rules.ignores_settings("set", |key| key == "load.rate", "with `--from`");
    }
}

fn load(rules: &mut ModeRules<'_>) {
    let urls = rules.given.values("urls");
    if urls.len() == 1 {
        rules.ignores(&["balance"], "with one URL");
    }
    if !urls.iter().any(|url| ["https://", "grpcs://", "wss://"].iter().any(|it| url.to_lowercase().starts_with(it))) {
        rules.ignores(&["ca", "insecure"], "without an `https://` URL");
    } else if rules.given.has("insecure") {
        rules.ignores(&["ca"], "with `--insecure`");
    }
}

fn hashing(rules: &mut ModeRules<'_>) {
    let chosen = rules.given.values("schemes");
    let schemes_by_option: [(&str, &[&str]); 4] = [
        ("points", &["ring", "bounded"]),
        ("limit", &["bounded"]),
        ("slots", &["maglev"]),
        ("bits", &["ring-1", "ring", "bounded", "rendezvous"]),
    ];
    for (option, schemes) in schemes_by_option {
        if !chosen.is_empty() && !chosen.iter().any(|scheme| schemes.contains(&scheme.as_str())) {
            rules.ignores(&[option], &format!("without the scheme `{}`", schemes.join("` or `")));
        }
    }
}

/// Collects the warnings of one command line.
struct ModeRules<'a> {
    given: &'a GivenOptions<'a>,
    warnings: Vec<String>,
}

impl ModeRules<'_> {
    /// Warns of every option except `used` and the flag `mode` itself.
    fn uses_only(&mut self, mode: &str, used: &[&str]) {
        self.assert_known(used);
        self.warn(|name| name != mode && !used.contains(&name), &format!("with `--{mode}`"));
    }

    fn ignores(&mut self, names: &[&str], when: &str) {
        self.assert_known(names);
        self.warn(|name| names.contains(&name), when);
    }

    /// Warns of the ignored keys of an option that takes `KEY=VALUE`.
    fn ignores_settings(&mut self, name: &str, is_ignored: impl Fn(&str) -> bool, when: &str) {
        for setting in self.given.values(name).iter().filter(|setting| is_ignored(key(setting))) {
            self.warnings.push(format!("`--{name} {}` is ignored {when}", key(setting)));
        }
    }

    fn settings_replaced_by_over(&mut self) {
        for over in self.given.values("over") {
            self.ignores_settings("set", |set| set == key(&over), "with `--over` of the same setting");
        }
    }

    fn warn(&mut self, is_ignored: impl Fn(&str) -> bool, when: &str) {
        for arg in self.given.typed().filter(|arg| is_ignored(name_of(arg))) {
            let shown = match arg.get_long() {
                Some(long) => format!("--{long}"),
                None => self.given.values(name_of(arg)).join(" "),
            };
            self.warnings.push(format!("`{shown}` is ignored {when}"));
        }
    }

    fn assert_known(&self, names: &[&str]) {
        let is_known = |name: &&str| self.given.command.get_arguments().any(|arg: &Arg| name_of(arg) == *name);
        debug_assert!(names.iter().all(is_known), "not all of {names:?} are options");
    }
}

fn key(setting: &str) -> &str {
    setting.split('=').next().unwrap_or(setting).trim()
}
