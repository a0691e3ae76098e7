//! `assize list`: prints the registries of systems, workloads, faults, models and plans, as text or
//! JSON, and says what this machine lacks to use an entry.

use clap::ValueEnum;
use serde::Serialize;
use terminal::exit::Exit;

/// The categories of `list`.
#[derive(ValueEnum, Debug, Clone, Copy, PartialEq, Eq)]
pub enum Category {
    /// Systems under test
    Systems,
    /// Reference protocols, which `assize sim` searches for bugs
    Protocols,
    /// Where nodes can run
    Testbeds,
    /// Workloads
    Workloads,
    /// Faults
    Faults,
    /// Consistency models
    Models,
    /// Built-in plans
    Plans,
    /// Projects for `assize new example`
    Examples,
}

/// One entry of a registry. The field names are the keys of `--json`.
#[derive(Serialize)]
struct ListEntry {
    name: String,
    about: String,
    /// Why the entry cannot be used on this machine; empty if it can.
    unavailable: Vec<String>,
    /// The bugs that can be planted in a reference protocol.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    bugs: Vec<BugEntry>,
}

#[derive(Serialize)]
struct BugEntry {
    name: &'static str,
    about: &'static str,
    /// Where the bug happened in reality.
    source: &'static str,
}

/// Prints one category, or an overview of all.
pub fn command(category: Option<Category>, json: bool) -> Exit {
    if json {
        let chosen = Category::value_variants().iter().filter(|it| category.is_none_or(|chosen| chosen == **it));
        let field = |it: &Category| (format!("{it:?}").to_lowercase(), serde_json::json!(entries(*it)));
        println!("{}", chosen.map(field).collect::<serde_json::Value>());
    } else if let Some(category) = category {
        print!("{}", text(category));
    } else {
        print!("{}", overview());
    }
    Exit::Success
}

/// A few names of each category.
fn overview() -> String {
    const SHOWN: usize = 4;
    let mut rows = Vec::new();
    for category in Category::value_variants() {
        let value = category.to_possible_value().expect("no category is hidden");
        let entries = entries(*category);
        let first = Vec::from_iter(entries.iter().take(SHOWN).map(|entry| entry.name.as_str())).join(", ");
        let about = value.get_help().map(ToString::to_string).unwrap_or_default();
        let more = entries.len().checked_sub(SHOWN).filter(|more| *more > 0).map(|more| format!(" and {more} more"));
        rows.push((
            format!("assize list {}", value.get_name()),
            format!("{about}: {first}{}", more.unwrap_or_default()),
        ));
    }
    table("Each list has its own command:", rows.iter().map(|(command, about)| (command.as_str(), about)))
}

fn entries(category: Category) -> Vec<ListEntry> {
    let entry = |name: &str, about: &str| ListEntry {
        name: name.into(),
        about: without_links(about),
        unavailable: Vec::new(),
        bugs: Vec::new(),
    };
    match category {
        Category::Systems | Category::Protocols => {
            let system = |info: &'static sut::SystemKind| {
                let protocol = reference_system::built_in::find_protocol(info.name);
                let bugs = protocol.into_iter().flat_map(|protocol| protocol.bugs);
                let missing = (info.missing)().into_iter();
                (protocol.is_some() || category == Category::Systems).then(|| ListEntry {
                    unavailable: missing.map(|it| format!("{} is missing; {}", it.what, it.hint)).collect(),
                    bugs: bugs.map(|bug| BugEntry { name: bug.name, about: bug.about, source: bug.source }).collect(),
                    ..entry(info.name, info.about)
                })
            };
            run::registry::SYSTEMS.iter().filter_map(system).collect()
        }
        Category::Testbeds => {
            let testbed = |kind: &runner::BackendKind| ListEntry {
                unavailable: testbed_problems(kind.name),
                ..entry(kind.name, kind.about)
            };
            run::REGISTRY.listed_backends().map(testbed).collect()
        }
        Category::Workloads => workload::WORKLOADS.iter().map(|it| entry(it.name, it.about)).collect(),
        Category::Faults => fault::FAULTS.iter().map(|it| entry(it.name, it.about)).collect(),
        Category::Models => {
            let models = check::MODELS.iter().map(|it| entry(it.name, it.summary));
            models.chain(check::OBJECTS.iter().map(|it| entry(it.name, it.summary))).collect()
        }
        Category::Plans => {
            run::registry::plans::descriptions().iter().map(|(name, about)| entry(name, about)).collect()
        }
        Category::Examples => crate::examples::EXAMPLES.iter().map(|it| entry(it.name, it.about)).collect(),
    }
}

/// Replaces each Markdown link by its label. The manual is made from the same descriptions.
fn without_links(text: &str) -> String {
    let mut plain = String::new();
    let mut rest = text;
    while let Some((head, tail)) = rest.split_once("](")
        && let Some((before, label)) = head.rsplit_once('[')
        && let Some((_, after)) = tail.split_once(')')
    {
        plain.extend([before, label]);
        rest = after;
    }
    plain + rest
}

fn testbed_problems(name: &str) -> Vec<String> {
    Vec::from_iter(match name {
        "namespaces" => testbed::Namespaces::check().err().map(|error| error.to_string()),
        virtual_backend::NAME => crate::virtual_probe::run().err(),
        _ => None,
    })
}

/// One category as text.
fn text(category: Category) -> String {
    let entries = entries(category);
    let rows = || entries.iter().map(|it| (it.name.as_str(), &it.about));
    let mut out = match category {
        Category::Protocols => table("Reference protocols (`assize sim NAME`)", rows()),
        Category::Examples => table("Examples (`assize new example NAME`)", rows()),
        Category::Models => {
            let count = check::MODELS.len();
            table("Models", rows().take(count)) + "\n" + &table("Models of other objects", rows().skip(count))
        }
        _ => table(&format!("{category:?}"), rows()),
    };
    let verb = if category == Category::Testbeds { "be used" } else { "run" };
    for ListEntry { name, unavailable, .. } in &entries {
        out.extend(unavailable.iter().map(|reason| format!("\n`{name}` cannot {verb} here: {reason}\n")));
    }
    for entry in entries.iter().filter(|it| category == Category::Systems && !it.bugs.is_empty()) {
        let title = format!("\nBugs that can be planted in `{}` (`bug = NAME` in [system])", entry.name);
        out += &table(&title, entry.bugs.iter().map(|bug| (bug.name, format!("{} ({})", bug.about, bug.source))));
    }
    out
}

/// A title and two columns, the second wrapped to the terminal.
fn table<'a>(title: &str, rows: impl Iterator<Item = (&'a str, impl AsRef<str>)>) -> String {
    let rows: Vec<_> = rows.collect();
    let name_width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    let width = usize::from(console::Term::stdout().size().1).clamp(60, 120);
    let mut out = format!("{title}\n");
    for (name, about) in rows {
        let lines = wrap(about.as_ref(), width.saturating_sub(name_width + 5));
        for (i, line) in lines.iter().enumerate() {
            let name = if i == 0 { name } else { "" };
            out.push_str(&format!("  {name:name_width$}   {line}\n"));
        }
    }
    out
}

/// Breaks a text into lines of at most `width` characters.
pub fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in text.split_whitespace() {
        let line = lines.last_mut().expect("there is always a line");
        if !line.is_empty() && line.chars().count() + 1 + word.chars().count() > width {
            lines.push(word.to_string());
        } else {
            if !line.is_empty() {
                line.push(' ');
            }
            line.push_str(word);
        }
    }
    lines
}

/// The hint for a model name that does not exist.
pub fn models_hint(name: &str) -> String {
    let workload_models = check::WORKLOADS.iter().flat_map(|workload| workload.models.iter().copied());
    plan::did_you_mean(name, check::MODELS.iter().map(|model| model.name).chain(workload_models))
        .unwrap_or_else(|| "`assize list models` shows them all".to_string())
}
