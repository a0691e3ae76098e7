//! The API file of a recording: what its first replay has shown. The requests stay in the HAR files,
//! so this file has no password.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use plan::{Document, Table};

use super::FileErrors;
use super::limits::LimitingNumber;
use super::read::FORMAT;
use super::write::TomlWriter;

const HEAD: &str = "\
# What assize has learnt from a recording. To change what is compared, edit `ignore`, which takes
# `table` and `table.column`, and give this file to the search with a further `--har`.
";
const AS_SECOND_USER: &str = " by a second user";
/// Follows the second name of a pair. Then may come ` of ` and the name of a number.
const AT_LIMIT: &str = " at the limit";

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct RecordingFile {
    /// Whether rows are the state, and are undone. Otherwise each trial starts the system anew.
    pub undo: bool,
    /// The tables and columns that are not compared.
    pub ignore: Vec<String>,
    /// The keys of Redis that are compared, like `stock:?`.
    pub keys: Vec<String>,
    /// What may stay untested in a pass, as in the setting of a plan.
    pub untested: Vec<String>,
    /// How many keys without a time to live Redis has before the first step.
    pub first_keys: usize,
    /// The services whose HTTPS from other services is opened.
    pub opened_tls: Vec<String>,
    /// The services that call outside hosts with a stand-in.
    pub outside_callers: Vec<String>,
    /// Where the second user sends the recorded text, although it is equal to a value that this user types differently.
    /// Each is the field of that value, and the field or the path before the equal text.
    pub fixed_places: Vec<[String; 2]>,
    /// By their indices.
    pub steps: BTreeMap<usize, LearntStep>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct LearntStep {
    pub name: String,
    pub role: StepRole,
    /// The steps whose responses have values that it sends.
    pub needs: Vec<usize>,
    /// The writes that are sent beside it, the likeliest bugs first.
    pub partners: Vec<usize>,
    /// How long its rows may still change after the response.
    pub lag: Duration,
    /// The tables that a write changes, or a page reads.
    pub tables: Vec<String>,
    /// Whether the second user repeats it.
    pub is_repeated: bool,
    /// For a sign-up, the fields in which the second user has other values.
    pub renames: Vec<String>,
    /// Whether its own user sends it once more, with the second user's names and ids.
    pub is_for_second_user: bool,
    /// The further fields in which the second user has other values.
    pub unique: Vec<String>,
    /// Those in which it tries other values, if it is refused.
    pub texts: Vec<String>,
    /// The fields that have the key of a row of the user, each with the table.
    pub row_ids: Vec<[String; 2]>,
    /// Whether it gets the token of the last login, which the recording lacks.
    pub needs_authorization: bool,
    /// Whether it is sent until its response is like the recorded one.
    pub is_awaited: bool,
    /// Whether it adds rows or changes a number, so that repeating it may reach a limit.
    pub is_cumulative: bool,
    /// The numbers that may limit it.
    pub numbers: Vec<LimitingNumber>,
    /// Whether it only stores what it sends, in rows that were there.
    pub is_edit: bool,
    /// Whether its response has only the id of a job, whose outcome the client then asks for.
    pub starts_job: bool,
    /// Whether it writes to another service by HTTP.
    pub calls_service: bool,
    /// Whether it sends a token that may be for one use.
    pub is_single_use: bool,
    /// The pages that show its rows, and are read beside it.
    pub readers: Vec<usize>,
}

impl LearntStep {
    /// Whether a replay with a second user sends it again.
    pub fn is_sent_twice(&self) -> bool {
        self.is_repeated || self.is_for_second_user
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum StepRole {
    /// A read that no other step needs.
    #[default]
    Page,
    /// Later steps may need it, but it changes nothing that is compared.
    Setup,
    Write,
    /// It is sent, but gets another response than the recorded one.
    Failing,
}

const ROLES: &[(&str, StepRole)] =
    &[("page", StepRole::Page), ("setup", StepRole::Setup), ("write", StepRole::Write), ("failing", StepRole::Failing)];

/// A step, and who sends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StepId {
    pub index: usize,
    pub is_second_user: bool,
}

impl StepId {
    pub fn first(index: usize) -> StepId {
        StepId { index, is_second_user: false }
    }

    pub fn second(index: usize) -> StepId {
        StepId { index, is_second_user: true }
    }

    /// Only the number counts, because the rest of a name may have been redacted.
    pub fn from_name(name: &str) -> Option<StepId> {
        let index = name.split(' ').next()?.parse::<usize>().ok()?.checked_sub(1)?;
        Some(StepId { index, is_second_user: name.ends_with(AS_SECOND_USER) })
    }
}

/// The name of a step without its number and its user.
pub(crate) fn endpoint_of(name: &str) -> &str {
    let name = name.split_once(AT_LIMIT).map_or(name, |(step, _)| step);
    name.split_once(' ').map_or(name, |(_, rest)| rest.trim_end_matches(AS_SECOND_USER))
}

/// If a name is that of a test at a limit: the name of its number, which is empty if the write is repeated.
pub(crate) fn limit_in(name: &str) -> Option<&str> {
    let (_, rest) = name.trim_end_matches(AS_SECOND_USER).split_once(AT_LIMIT)?;
    Some(rest.trim_start_matches(" of "))
}

/// Whether a user's `name` selects a step of a test. It may leave out the step's number, its user and its limit.
pub fn names_step(name: &str, step: &str) -> bool {
    let is_variant = |step: &str| {
        let rest = step.strip_prefix(name);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(AT_LIMIT) || rest == AS_SECOND_USER)
    };
    is_variant(step) || is_variant(without_number(step))
}

/// The name of a step as `untested` has it, which also holds for a new recording.
pub(crate) fn without_number(name: &str) -> &str {
    name.split_once(' ').filter(|(number, _)| number.parse::<usize>().is_ok()).map_or(name, |(_, rest)| rest)
}

impl RecordingFile {
    /// Whether it says what is ignored. A file with only `untested` does not.
    pub fn has_ignore_list(&self) -> bool {
        self.untested.is_empty() || !self.ignore.is_empty() || !self.steps.is_empty()
    }

    pub fn step(&self, index: usize) -> &LearntStep {
        static UNLISTED: LazyLock<LearntStep> = LazyLock::new(LearntStep::default);
        self.steps.get(&index).unwrap_or(&UNLISTED)
    }

    pub fn step_mut(&mut self, index: usize) -> &mut LearntStep {
        self.steps.entry(index).or_default()
    }

    /// As in `api.pairs`.
    pub fn name(&self, id: StepId) -> String {
        format!("{}{}", self.step(id.index).name, if id.is_second_user { AS_SECOND_USER } else { "" })
    }

    /// The second name of a test at a limit. Without a number, the write is repeated to get there.
    pub fn name_at_limit(&self, index: usize, number: Option<&LimitingNumber>) -> String {
        let name = format!("{}{AT_LIMIT}", self.step(index).name);
        let Some(number) = number else { return name };
        format!("{name} of {}{}", number.name(), if number.is_shared { AS_SECOND_USER } else { "" })
    }

    pub fn writes(&self) -> impl Iterator<Item = usize> {
        self.steps.iter().filter(|(_, step)| step.role == StepRole::Write).map(|(index, _)| *index)
    }

    pub fn parse(name: &str, text: &str) -> Result<RecordingFile, FileErrors> {
        let document = Document::parse(name, text)?;
        let root = document.root();
        if root.get::<u64>("format").is_some_and(|format| format > FORMAT) {
            return Err(FileErrors::one(format!("`{name}` is from a newer release of assize")));
        }
        let file = RecordingFile {
            undo: root.get("undo").unwrap_or(true),
            ignore: root.get("ignore").unwrap_or_default(),
            keys: root.unexpanded().get("keys").unwrap_or_default(),
            untested: root.unexpanded().get("untested").unwrap_or_default(),
            first_keys: root.get("first_keys").unwrap_or(0),
            opened_tls: root.get("opened_tls").unwrap_or_default(),
            outside_callers: root.get("outside_callers").unwrap_or_default(),
            fixed_places: read_pairs(&root, "fixed_places"),
            steps: root.tables("step").iter().filter_map(read_step).collect(),
        };
        document.finish()?;
        let mut named = file.steps.values().flat_map(|step| {
            let last_steps = step.numbers.iter().flat_map(|number| &number.last_steps);
            step.needs.iter().chain(&step.partners).chain(&step.readers).chain(last_steps)
        });
        match named.find(|index| !file.steps.contains_key(index)) {
            Some(index) => Err(FileErrors::one(format!("`{name}` refers to step {}, which it lacks", index + 1))),
            None => Ok(file),
        }
    }

    pub fn to_toml(&self) -> String {
        let ignore = plan::toml_text::list(&self.ignore);
        let mut out = TomlWriter(format!("{HEAD}format = {FORMAT}\nundo = {}\nignore = {ignore}\n", self.undo));
        out.list("keys", &self.keys);
        out.list("untested", &self.untested);
        if self.first_keys > 0 {
            out.0 += &format!("first_keys = {}\n", self.first_keys);
        }
        for (key, services) in [("opened_tls", &self.opened_tls), ("outside_callers", &self.outside_callers)] {
            if !services.is_empty() {
                out.list(key, services);
            }
        }
        write_pairs(&mut out, "fixed_places", &self.fixed_places);
        for step in self.steps.values() {
            out.heading("[[step]]");
            out.text("name", &step.name);
            out.text("role", ROLES.iter().find(|(_, role)| *role == step.role).map_or("", |(name, _)| name));
            for (key, indices) in [("needs", &step.needs), ("partners", &step.partners), ("readers", &step.readers)] {
                if !indices.is_empty() {
                    out.0 += &format!("{key} = {:?}\n", Vec::from_iter(indices.iter().map(|index| index + 1)));
                }
            }
            if !step.lag.is_zero() {
                out.text("lag", &format!("{}ms", step.lag.as_millis()));
            }
            out.list("tables", &step.tables);
            out.list("renames", &step.renames);
            out.list("unique", &step.unique);
            out.list("texts", &step.texts);
            write_pairs(&mut out, "row_ids", &step.row_ids);
            let flags = [
                ("second_user", step.is_repeated),
                ("for_second_user", step.is_for_second_user),
                ("bearer", step.needs_authorization),
                ("awaited", step.is_awaited),
                ("cumulative", step.is_cumulative),
                ("edit", step.is_edit),
                ("job", step.starts_job),
                ("calls_service", step.calls_service),
                ("single_use", step.is_single_use),
            ];
            out.0.extend(flags.iter().filter(|(_, is_set)| *is_set).map(|(key, _)| format!("{key} = true\n")));
            step.numbers.iter().for_each(|number| number.write(&mut out));
        }
        out.0
    }
}

fn read_pairs(table: &Table<'_>, key: &str) -> Vec<[String; 2]> {
    let lists: Vec<Vec<String>> = table.unexpanded().get(key).unwrap_or_default();
    lists.into_iter().filter_map(|pair| pair.try_into().ok()).collect()
}

fn write_pairs(out: &mut TomlWriter, key: &str, pairs: &[[String; 2]]) {
    if !pairs.is_empty() {
        out.0 +=
            &format!("{key} = [{}]\n", Vec::from_iter(pairs.iter().map(|pair| plan::toml_text::list(pair))).join(", "));
    }
}

fn read_step(table: &Table<'_>) -> Option<(usize, LearntStep)> {
    let indices = |key| {
        let numbers: Vec<usize> = table.get(key).unwrap_or_default();
        numbers.into_iter().map(|number| number.saturating_sub(1)).collect()
    };
    let step = LearntStep {
        name: table.unexpanded().need("name")?,
        role: table.choice("role", ROLES).unwrap_or_default(),
        needs: indices("needs"),
        partners: indices("partners"),
        lag: table.get("lag").unwrap_or_default(),
        tables: table.get("tables").unwrap_or_default(),
        is_repeated: table.get("second_user").unwrap_or(false),
        renames: table.get("renames").unwrap_or_default(),
        is_for_second_user: table.get("for_second_user").unwrap_or(false),
        unique: table.unexpanded().get("unique").unwrap_or_default(),
        texts: table.unexpanded().get("texts").unwrap_or_default(),
        row_ids: read_pairs(table, "row_ids"),
        needs_authorization: table.get("bearer").unwrap_or(false),
        is_awaited: table.get("awaited").unwrap_or(false),
        is_cumulative: table.get("cumulative").unwrap_or(false),
        numbers: table.tables("number").iter().filter_map(LimitingNumber::read).collect(),
        is_edit: table.get("edit").unwrap_or(false),
        starts_job: table.get("job").unwrap_or(false),
        calls_service: table.get("calls_service").unwrap_or(false),
        is_single_use: table.get("single_use").unwrap_or(false),
        readers: indices("readers"),
    };
    let id = StepId::from_name(&step.name);
    if id.is_none() {
        table.error("name", "the name of a step begins with its number", "write it like `3 POST /orders`");
    }
    Some((id?.index, step))
}
