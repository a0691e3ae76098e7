//! Tells apart runs that share the name of a plan but not its settings.

use std::collections::BTreeSet;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// The settings of a plan as executed, without what differs between repeats and checkouts.
pub(crate) struct Variant {
    /// A hash of the settings.
    pub id: String,
    /// `load.rate = 600/s`, a line each.
    pub settings: String,
}

impl Variant {
    /// From the `plan.toml` of a run. Ids are stored, so what is hashed must never change.
    pub fn from_plan(plan: &str) -> Variant {
        let (root, _) = DeTable::parse_recoverable(plan);
        let mut settings = settings_in(root.get_ref(), &[], plan);
        settings.retain(|setting| !setting.is_seed());
        settings.sort_by_key(|setting| setting.offset);
        let settings = String::from_iter(settings.iter().map(StoredSetting::to_line));
        Variant { id: short_hash(&settings), settings }
    }
}

/// A setting as its plan spells it. Writing it again could change the ids of older runs.
struct StoredSetting<'p> {
    section: Vec<&'p str>,
    key: &'p str,
    value: &'p str,
    /// Where it is in the plan.
    offset: usize,
}

impl StoredSetting<'_> {
    fn is_seed(&self) -> bool {
        self.section.is_empty() && self.key == "seed"
    }

    /// The path in a request is not that of a file.
    fn is_request(&self) -> bool {
        self.section.first() == Some(&"client") && self.key.ends_with("request")
    }

    fn to_line(&self) -> String {
        let section = String::from_iter(self.section.iter().flat_map(|&key| [key, "."]));
        let pair = format!("{} = {}", self.key, self.value).replace('"', "");
        let pair = if self.is_request() { pair } else { without_folders(&pair) };
        format!("{section}{pair}\n")
    }
}

/// The settings of a section and of those below it.
fn settings_in<'p>(table: &DeTable<'_>, section: &[&'p str], plan: &'p str) -> Vec<StoredSetting<'p>> {
    let mut settings = Vec::new();
    for (key, value) in table.iter() {
        let offset = key.span().start;
        let key = spelling(key, plan);
        let subsections = as_sections(value, plan);
        if subsections.is_empty() {
            settings.push(StoredSetting { section: section.to_vec(), key, value: spelling(value, plan), offset });
        }
        for subsection in subsections {
            settings.extend(settings_in(subsection, &[section, &[key]].concat(), plan));
        }
    }
    settings
}

/// The tables of `[key]` or `[[key]]`. An inline table is one value.
fn as_sections<'v, 'p>(value: &'v Spanned<DeValue<'p>>, plan: &str) -> Vec<&'v DeTable<'p>> {
    match value.get_ref() {
        DeValue::Table(table) if !spelling(value, plan).starts_with('{') => vec![table],
        DeValue::Array(items) => items.iter().flat_map(|item| as_sections(item, plan)).collect(),
        _ => Vec::new(),
    }
}

fn spelling<'p, T>(item: &Spanned<T>, plan: &'p str) -> &'p str {
    plan.get(item.span()).unwrap_or_default()
}

/// Eight hexadecimal digits that are the same in every version of assize.
pub(crate) fn short_hash(text: &str) -> String {
    format!("{:08x}", crc32fast::hash(text.as_bytes()))
}

/// Cuts each absolute path down to its file name.
fn without_folders(line: &str) -> String {
    let words = line.split_inclusive([' ', '=', '\'']);
    words.map(|word| word.strip_prefix('/').and_then(|path| path.rsplit('/').next()).unwrap_or(word)).collect()
}

/// The first few settings of one variant that some other variant lacks.
pub(crate) fn differences(settings: &str, all: &[&str]) -> String {
    let others: Vec<BTreeSet<&str>> = all.iter().map(|other| other.lines().collect()).collect();
    let distinct: Vec<&str> =
        settings.lines().filter(|line| others.iter().any(|other| !other.contains(line))).collect();
    distinct[..distinct.len().min(4)].join(", ") + if distinct.len() > 4 { ", ..." } else { "" }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED_PLAN: &str = r#"format = 1
name = "shop"
seed = 7

[system]
start = "python3 /srv/a.py --log=/var/a.log \"x\"\u0008\n"
args = ["/srv/a", "/srv/b"]
groups = [[1, 2], []]

[system.files."a.conf"]
"a key" = 1.50

[client.get]
request = "GET /kv/{key}"

[workload]
seed = 3
mix = { read = "50%", write = "50%" }

[[faults.at]]
kind = "kill"

[faults.at.when]
log = "ready"

[[faults.at]]
kind = "pause"

[check]
"#;

    #[test]
    fn the_id_is_the_one_that_earlier_releases_stored() {
        assert_eq!(Variant::from_plan(STORED_PLAN).id, "07217244");
    }

    #[test]
    fn comments_and_spaces_do_not_count() {
        let edited = STORED_PLAN.replace("seed = 7", "# a comment\nseed=8").replace("request = ", "  request=");
        assert_eq!(Variant::from_plan(&edited).id, Variant::from_plan(STORED_PLAN).id);
    }

    #[test]
    fn a_command_is_not_a_request() {
        let id = |folder| Variant::from_plan(&format!("[client]\ncommand = \"{folder}/c.py 'request = 1'\"")).id;
        assert_eq!(id("/a"), id("/b"));
    }

    #[test]
    fn seed_and_checkout_do_not_count_but_settings_do() {
        let plan = |seed, folder, flag| {
            Variant::from_plan(&format!("seed = {seed}\n\n[system]\nstart = \"python3 {folder}/a.py {flag}\"\n"))
        };
        let here = plan(1, "/a", "-x");
        let there = plan(2, "/b/c", "-x");
        let other = plan(1, "/a", "-y");
        assert_eq!(here.id, there.id);
        assert_ne!(here.id, other.id);
        assert_eq!(differences(&other.settings, &[&here.settings]), "system.start = python3 a.py -y");
    }
}
