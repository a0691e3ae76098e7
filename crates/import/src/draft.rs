//! The plan being built, and its output: notes first, shared headers once, no credentials.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use base::escape::printable_line;

use crate::ImportedPlan;
use crate::credentials::{Credentials, EnvVariable};
use crate::notes::Notes;
use crate::request::{HttpRequest, Pairs, header_lines, unpack_calls};
use crate::toml::{Edit, Settings, Value, key};

/// The sections of a plan.
#[derive(Clone, Debug, Default)]
pub(crate) struct Draft {
    /// The endpoint. Without one, it is the origin with the most requests.
    pub main_origin: Option<String>,
    /// Origins that steps may reach, if only by a redirect.
    pub reached_origins: Vec<String>,
    /// Origins of a recording that the plan only names in a comment.
    pub other_origins: Vec<String>,
    pub client: Settings,
    pub workload: Settings,
    pub data: Vec<(String, Settings)>,
    pub setup: Vec<Step>,
    pub scenarios: Vec<Step>,
    pub load: Settings,
    pub phases: Settings,
    pub objectives: Settings,
    pub notes: Notes,
    /// The names of the input's assertions that the plan lacks.
    pub untranslated_assertions: BTreeSet<String>,
    /// Input positions are HAR entry numbers instead of line numbers.
    pub counts_entries: bool,
    pub credentials: Credentials,
}

/// A request, a pause, or a group of steps. A scenario is written like a group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Step {
    pub name: String,
    /// When and how often it runs: `if`, `repeat`, `once`, ...
    pub control: Settings,
    pub request: Option<HttpRequest>,
    /// What follows the request: `take`, `check`, `think`, ...
    pub settings: Settings,
    pub steps: Vec<Step>,
}

impl Step {
    pub(crate) fn from_request(request: HttpRequest) -> Step {
        Step { request: Some(request), ..Step::default() }
    }

    pub(crate) fn group(name: &str, control: Settings, steps: Vec<Step>) -> Step {
        Step { name: name.into(), control, steps, ..Step::default() }
    }

    /// The requests of this step and of those in it.
    pub(crate) fn requests(&mut self) -> Vec<&mut HttpRequest> {
        self.request.iter_mut().chain(self.steps.iter_mut().flat_map(Step::requests)).collect()
    }
}

impl Draft {
    /// Sets a light load of one user, because the origin may be a production system.
    pub(crate) fn set_single_user(&mut self, steps: Vec<Step>) {
        self.scenarios = vec![Step::group("user", Settings::default(), steps)];
        self.load = Settings::of("profile", "closed").with("processes", 1).with("think", "1s");
        self.phases = Settings::of("warmup", "0s").with("load", "1m");
        self.objectives = Settings::of("error_share", "1%");
    }

    /// Renumbers the lines of the input that it refers to, in the same order.
    pub(crate) fn map_lines(&mut self, map: impl Fn(usize) -> usize) {
        let requests = self.setup.iter_mut().chain(&mut self.scenarios).flat_map(Step::requests);
        let lines = requests.map(|it| &mut it.line).chain(self.credentials.variables.iter_mut().map(|it| &mut it.line));
        lines.chain(self.notes.0.iter_mut().flat_map(|note| &mut note.lines)).for_each(|line| *line = map(*line));
        self.notes.0.iter_mut().for_each(|note| note.lines.dedup());
    }

    /// Shares the headers of the requests, whose credentials are replaced. Returns their origins and their number.
    fn prepare_requests(&mut self) -> (Vec<String>, usize) {
        let mut requests: Vec<_> = self.setup.iter_mut().chain(&mut self.scenarios).flat_map(Step::requests).collect();
        for request in &mut requests {
            request.remove_implied_headers();
            request.validate(&mut self.notes);
            request.keep_field_order(&mut self.notes);
        }
        let mut origins =
            by_frequency(requests.iter().map(|it| it.origin.clone()).chain(self.reached_origins.drain(..)));
        origins.sort_by_key(|origin| Some(origin) != self.main_origin.as_ref());
        let count = requests.len();
        share_headers(requests, &mut self.workload);
        for scenario in &mut self.scenarios {
            let mut shared = Settings::default();
            share_headers(scenario.requests(), &mut shared);
            scenario.settings.0.append(&mut shared.0);
            ["redirects", "cookies"].into_iter().for_each(|name| share_setting(scenario, name));
        }
        (origins, count)
    }

    /// Only `[workload]`, and the values of its credentials by their names. The plan has those from the data `data`.
    /// The credentials must already have been replaced in the requests.
    pub(crate) fn finish_workload(mut self, data: &str) -> (String, Pairs) {
        let (origins, _) = self.prepare_requests();
        let known = self.credentials.variables.iter().filter(|it| !it.value.is_empty());
        let values = Pairs::from_iter(known.map(|it| (it.name.clone(), it.value.clone())));
        let names = BTreeSet::from_iter(values.iter().map(|(name, _)| &**name));
        let edit = |text: &str| {
            let text = self.final_text(text);
            let mut out = String::new();
            let mut copied = 0;
            for (start, name) in variables_in(&text).filter(|(_, name)| names.contains(name)) {
                out.extend([&text[copied..start], data, ".", name]);
                copied = start + "env.".len() + name.len();
            }
            out + &text[copied..]
        };
        let main_origin = origins.first().map_or("", String::as_str);
        let mut writer = PlanWriter { out: String::new(), main_origin, edit: &edit };
        self.write_workload(&mut writer, Settings::default());
        (writer.out, values.clone())
    }

    pub(crate) fn finish(mut self, file_name: &str) -> ImportedPlan {
        for request in self.setup.iter_mut().chain(&mut self.scenarios).flat_map(Step::requests) {
            self.credentials.replace_in(request);
        }
        let (origins, count) = self.prepare_requests();
        let redact = |text: &str| self.credentials.redact(text);
        let stem = file_name.rsplit_once('.').map_or(file_name, |(stem, _)| stem);
        let sections = self.sections(stem, &origins, &|text| self.final_text(text));
        let is_doubled = |(start, name): &(usize, &str)| {
            sections[..*start].ends_with("{{") && sections[start + "env.".len() + name.len()..].starts_with("}}")
        };
        let doubled = BTreeSet::from_iter(variables_in(&sections).filter(is_doubled).map(|(_, name)| name));
        let written = BTreeSet::from_iter(variables_in(&sections).map(|(_, name)| name));
        for it in self.credentials.variables.iter().filter(|it| doubled.contains(&*it.name)) {
            self.notes
                .not_translated(it.line, format!("the variable {} right inside braces, which make it text", it.name));
        }
        let mut notes = self.notes.0.clone();
        for note in &mut notes {
            note.message = printable_line(&redact(&note.message));
            note.counts_entries = self.counts_entries;
        }
        notes.sort_by_key(|note| (note.kind, note.lines[0]));
        let unit = if self.counts_entries { "entry" } else { "line" };
        let used = self.credentials.variables.iter().filter(|it| written.contains(&*it.name));
        let about =
            |it: &EnvVariable| (it.name.clone(), format!("`{}` of {unit} {}", printable_line(&it.field), it.line));
        let variables: Pairs = used.map(about).collect();
        let mut text = format!("# Imported from {}.\n", printable_line(file_name));
        notes.iter().for_each(|note| _ = writeln!(text, "# {note}"));
        variables.iter().for_each(|(name, about)| _ = writeln!(text, "# set the variable {name}: {about}"));
        let origins = origins.iter().map(|origin| printable_line(&redact(origin))).collect();
        ImportedPlan { text: text + "\n" + &sections, requests: count, origins, notes, variables }
    }

    /// A template as the plan has it, without credentials. A credential may be equal to the name of
    /// a placeholder, which must stay.
    fn final_text(&self, template: &str) -> String {
        let template = unpack_calls(template);
        let mut out = String::new();
        let mut copied = 0;
        for found in plan::template::placeholders(&template).filter(|found| !found.name().starts_with("fn.")) {
            let is_text = found.before().ends_with('{') && found.after().starts_with('}');
            if is_text {
                continue;
            }
            out += &self.credentials.redact(&template[copied..found.before().len()]);
            // Drafts spell `{random 1..9}` with a dot, which makes it a placeholder like any other.
            out += &found.as_str().replace("{random.", "{random ");
            copied = template.len() - found.after().len();
        }
        out + &self.credentials.redact(&template[copied..])
    }

    fn sections(&self, name: &str, origins: &[String], edit: Edit<'_>) -> String {
        let (main_origin, hosts) = origins.split_first().map_or(("", origins), |(main, hosts)| (main, hosts));
        let mut writer = PlanWriter { out: String::new(), main_origin, edit };
        let name = if name.contains(char::is_alphanumeric) { name } else { "imported" };
        let name = name.replace(|c: char| !c.is_alphanumeric() && c != '_', "-");
        Settings::of("name", name).write(&mut writer.out, edit);
        if !self.untranslated_assertions.is_empty() {
            writer.out +=
                "# Write a `check` for each of these, and take it out of this list. Until then no run passes.\n";
            let names = Value::list(self.untranslated_assertions.iter().cloned());
            Settings::of("untranslated_assertions", names).write(&mut writer.out, edit);
        }
        writer.section("system", &Settings::of("endpoints", Value::list([main_origin])));
        writer.section("client", &self.client);
        writer.section("load", &self.load);
        writer.section("phases", &self.phases);
        writer.section("objectives", &self.objectives);
        // The origins may be production servers, so the user must allow each before it gets a write.
        let mut servers = Settings::of("allow_remote", Value::list(Vec::<String>::new()));
        if !hosts.is_empty() {
            servers.set("hosts", Value::list(hosts.iter().cloned()));
        }
        self.write_workload(&mut writer, servers);
        writer.out
    }

    fn write_workload(&self, writer: &mut PlanWriter<'_>, servers: Settings) {
        let mut workload = Settings::of("kind", "scenario");
        workload.0.extend(servers.0);
        workload.0.extend(self.workload.0.iter().cloned());
        writer.section("workload", &workload);
        if !self.other_origins.is_empty() {
            let mut hosts = String::new();
            Settings::of("hosts", Value::list(self.other_origins.iter().cloned())).write(&mut hosts, writer.edit);
            hosts.lines().for_each(|line| _ = writeln!(writer.out, "# {line}"));
        }
        self.data.iter().for_each(|(name, data)| writer.section(&format!("workload.data.{}", key(name)), data));
        writer.steps("workload.setup", &self.setup, &mut BTreeMap::new());
        let mut names = BTreeMap::new();
        for scenario in &self.scenarios {
            writer.step("workload.scenario", scenario, &mut names);
            writer.steps("workload.scenario.step", &scenario.steps, &mut BTreeMap::new());
        }
    }
}

/// The name in each `{env.NAME}`, with the position after the opening brace.
fn variables_in(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let placeholders = plan::template::placeholders(text);
    placeholders.filter_map(|found| Some((found.before().len() + 1, found.name().strip_prefix("env.")?)))
}

struct PlanWriter<'a> {
    out: String,
    main_origin: &'a str,
    edit: Edit<'a>,
}

/// How often each name was given. Steps of one scenario need different names.
pub(crate) type NameCounts = BTreeMap<String, usize>;

pub(crate) fn unique_name(name: &str, names: &mut NameCounts) -> String {
    // Names are often the request, whose query may have credentials.
    let name = printable_line(name).split(['?', ';']).next().unwrap_or_default().trim().to_string();
    let count = names.entry(name.clone()).and_modify(|count| *count += 1).or_insert(1);
    if *count > 1 && !name.is_empty() { format!("{name} ({count})") } else { name }
}

impl PlanWriter<'_> {
    fn section(&mut self, path: &str, settings: &Settings) {
        if !settings.is_empty() {
            _ = writeln!(self.out, "\n[{path}]");
            settings.write(&mut self.out, self.edit);
        }
    }

    fn steps(&mut self, path: &str, steps: &[Step], names: &mut NameCounts) {
        for step in steps {
            self.step(path, step, names);
            self.steps(&format!("{path}.step"), &step.steps, names);
        }
    }

    fn step(&mut self, path: &str, step: &Step, names: &mut NameCounts) {
        _ = writeln!(self.out, "\n[[{path}]]");
        let request = step.request.as_ref().map(|request| request.settings(self.main_origin)).unwrap_or_default();
        let default_name = match request.get("request") {
            Some(Value::Text(request)) => request.as_str(),
            _ => "",
        };
        let name = unique_name(if step.name.trim().is_empty() { default_name } else { &step.name }, names);
        if name != default_name {
            Settings::of("name", name).write(&mut self.out, self.edit);
        }
        [&step.control, &request, &step.settings].iter().for_each(|part| part.write(&mut self.out, self.edit));
    }
}

/// Moves each header that all requests have to `shared`, with its most frequent value.
fn share_headers(mut requests: Vec<&mut HttpRequest>, shared: &mut Settings) {
    let mut common = Pairs::new();
    let names: Vec<String> = requests.iter().take(1).flat_map(|it| &it.headers).map(|it| it.0.clone()).collect();
    for name in names {
        let has_one = |request: &&mut HttpRequest| {
            // An empty value would remove the shared header.
            request.headers.iter().filter(|(known, _)| known.eq_ignore_ascii_case(&name)).count() == 1
                && request.header(&name) != Some("")
        };
        if requests.len() < 2 || !requests.iter().all(has_one) {
            continue;
        }
        let value = by_frequency(requests.iter().filter_map(|it| it.header(&name)).map(String::from)).remove(0);
        let mut equal: Vec<_> = requests.iter_mut().filter(|it| it.header(&name) == Some(&value)).collect();
        if equal.len() > 1 {
            equal.iter_mut().for_each(|request| request.remove_header(&name));
            common.push((name, value));
        }
    }
    if !common.is_empty() {
        shared.set("headers", header_lines(&common));
    }
}

/// Moves a setting to the scenario if all its requests have the same.
fn share_setting(scenario: &mut Step, name: &str) {
    fn request_settings(step: &mut Step) -> Vec<&mut Settings> {
        let own = step.request.is_some().then_some(&mut step.settings);
        own.into_iter().chain(step.steps.iter_mut().flat_map(request_settings)).collect()
    }
    let mut all = request_settings(scenario);
    let Some(first) = all.first().and_then(|settings| settings.get(name)).cloned() else { return };
    if all.len() > 1 && all.iter().all(|settings| settings.get(name) == Some(&first)) {
        all.iter_mut().for_each(|settings| settings.0.retain(|(known, _)| known != name));
        scenario.settings.set(name, first);
    }
}

/// The distinct texts, the most frequent first; else in their order.
pub(crate) fn by_frequency(texts: impl Iterator<Item = String>) -> Vec<String> {
    let mut counts: BTreeMap<String, (usize, usize)> = BTreeMap::new();
    texts.enumerate().for_each(|(first, text)| counts.entry(text).or_insert((0, first)).0 += 1);
    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, (count, first))| (std::cmp::Reverse(*count), *first));
    counts.into_iter().map(|(text, _)| text).collect()
}
