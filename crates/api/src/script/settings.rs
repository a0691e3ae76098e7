//! The section `[api]` of a plan.

use std::collections::BTreeMap;
use std::time::Duration;

use plan::reference::{Section, field};
use plan::{Rate, Table};
use runner::ExtensionInput;
use runner::remote_writes::{self, RemoteWrites};
use sut::Launch;

use crate::engine::channel::NAME;
use crate::engine::channel::hook::ScriptHook;
use crate::engine::file::recording::RecordingFile;
use crate::engine::file::{ApiFile, PLAN_PLACEHOLDERS};
use crate::engine::trials::faults::FailureModel;
use crate::engine::trials::schedule::FirstTrial;
use crate::openapi::proposing::pairs::{self, RequestPair};
use crate::openapi::proposing::recorded_pairs;
use crate::openapi::proposing::safety::SafetyLevel;
use crate::openapi::proposing::server::TestedServer;
use crate::recording::stand_in::RecordedHosts;
use crate::script::settings::recording::{RecordingSource, SavedRecording};

pub(crate) mod recording;

const NOT_ISOLATED: &str = "a recording is replayed only in virtual time, on a system that the run starts. Elsewhere \
    its requests might send real mail or payments, and data that is not the run's own would be undone";

/// The settings of a plan with the workload `api`.
#[derive(Clone)]
pub struct ApiSettings {
    pub(crate) source: ApiSource,
    pub(crate) recording: Option<RecordingSource>,
    /// It has no hosts unless a recording has calls to any.
    pub(crate) stand_in: RecordedHosts,
    pub(crate) has_saved_start: bool,
    pub(crate) trial: Option<FirstTrial>,
    pub(crate) tests_fixes: bool,
    pub(crate) base_path: String,
    pub(crate) server: TestedServer,
    /// Of the parents that the API cannot create, by the names of their parameters.
    pub(crate) ids: BTreeMap<String, String>,
    pub(crate) learns: bool,
    pub(crate) tests_while_learning: bool,
    pub(crate) pairs: Vec<Vec<String>>,
    pub(crate) calls: CallSettings,
    pub(crate) restarts: Vec<String>,
    /// By their names in the API file. The main user's is empty.
    pub(crate) users: BTreeMap<String, Credentials>,
    pub(crate) token_command: Option<String>,
    pub(crate) hook: ScriptHook,
    pub(crate) headers: Vec<String>,
    pub(crate) settle: Duration,
    /// Requests a second.
    pub(crate) rate: Option<f64>,
    pub(crate) safety: SafetyLevel,
    /// Whether the server runs already, and so outlives the run.
    pub(crate) is_attached: bool,
    /// Whether it runs already, and not on loopback.
    pub(crate) is_remote: bool,
    /// How many the system has.
    pub(crate) nodes: usize,
    /// There a hook can reach the database.
    pub(crate) is_virtual: bool,
}

/// The table `api.calls`.
#[derive(Clone)]
pub(crate) struct CallSettings {
    pub operations: Vec<String>,
    pub allowed: FailureModel,
}

impl CallSettings {
    fn from_plan(table: &Table<'_>) -> CallSettings {
        let known = FailureModel::EFFECTS.map(|effect| effect.kind().to_string());
        let names: Vec<String> = table.get("faults").unwrap_or_else(|| known.to_vec());
        if let Some(unknown) = names.iter().find(|name| !known.contains(name)) {
            table.error("faults", format!("`{unknown}` is no fault at a call"), format!("known: {}", known.join(", ")));
        }
        let listed = FailureModel::EFFECTS.into_iter().filter(|effect| names.iter().any(|it| it == effect.kind()));
        CallSettings {
            operations: table.unexpanded().get("operations").unwrap_or_default(),
            allowed: FailureModel { effects: listed.collect(), nodes: table.get("nodes") },
        }
    }
}

/// What describes the API.
#[derive(Clone)]
pub(crate) enum ApiSource {
    File {
        name: String,
        text: String,
    },
    OpenApi {
        name: String,
        text: String,
    },
    /// The path at which the application serves its OpenAPI file.
    Served(String),
    /// Only a recording.
    Recording,
    /// Why no run can begin. The report of a stored one can still be made.
    Unusable(String),
}

/// Each is empty if the plan does not give it.
#[derive(Clone, Default)]
pub(crate) struct Credentials {
    pub user: String,
    pub password: String,
    pub token: String,
}

/// Also for a plan with another workload, which may have `system.stand_ins`.
fn install_stand_in(system: &sut::System, recording: Option<RecordingSource>) -> RecordedHosts {
    let files = &system.info().stand_in_files;
    let is_needed = recording.is_some() || !files.is_empty();
    let stand_in = RecordingSource::stand_in(recording, files.clone());
    if is_needed {
        system.info().outside_proxy.get_or_init(|| std::sync::Arc::new(stand_in.clone()));
    }
    stand_in
}

impl ApiSettings {
    pub(crate) fn from_plan(input: &ExtensionInput<'_>) -> Option<ApiSettings> {
        let api = &input.section;
        if input.system.is_none() {
            api.give_up();
        }
        if !input.system?.driver_properties().has_script {
            install_stand_in(input.system?, None);
            if api.is_present() {
                api.give_up();
                input.root.error(
                    NAME,
                    "`[api]` needs its workload",
                    "set `workload.kind` and `client.kind` to \"api\"",
                );
            }
            return None;
        }
        let others = api.section("users");
        let others = others.keys().into_iter().map(|name| (name.to_string(), read_credentials(&others.section(name))));
        let routes: Vec<Vec<String>> = input.root.section("client").get("routes").unwrap_or_default();
        let recording = RecordingSource::from_plan(api, &routes, input.system?.driver.uses_tls());
        let mut source = read_source(api, recording.is_some());
        check_file(api, &source, recording.is_some());
        let remote_hosts = remote_writes::remote_hosts(input.system?);
        let allowed: RemoteWrites = api.get(remote_writes::SETTING).unwrap_or_default();
        if let Some(refusal) = allowed.refusal(NAME, &remote_hosts) {
            source = ApiSource::Unusable(refusal);
        }
        let is_attached = matches!(input.system?.info().launch, Launch::Attached(_));
        let is_isolated = is_isolated(input.root.get::<String>("testbed").as_deref(), input.system?.info());
        let is_virtual = !is_attached && input.root.get::<String>("testbed").as_deref() == Some("virtual");
        if recording.is_some() && !is_virtual {
            source = ApiSource::Unusable(NOT_ISOLATED.into());
        }
        if !routes.is_empty() && recording.is_none() {
            input.root.section("client").error("routes", "only a recording has routes", "take them out");
        }
        let trial = read_trial(api);
        let mut calls = CallSettings::from_plan(&api.section("calls"));
        // A fix may move the call. Other faults than the saved one may be outside the failure model.
        if let Some((_, fault)) = trial.as_ref().and_then(|trial| trial.schedule.fault()) {
            calls.allowed.effects.retain(|effect| *effect == fault.effect.listed_as());
            calls.allowed.nodes = Some(vec![fault.target().into()]);
        }
        Some(ApiSettings {
            stand_in: install_stand_in(input.system?, recording.clone()),
            recording,
            trial,
            tests_fixes: api.get("fixes").unwrap_or(true),
            safety: if is_isolated && !is_attached { SafetyLevel::Disposable } else { SafetyLevel::Shared },
            is_attached,
            learns: api.get("learn").unwrap_or(false) || !matches!(source, ApiSource::File { .. }),
            tests_while_learning: api.get("early_pairs").unwrap_or(false),
            source,
            server: TestedServer::from_plan(&input.root, input.system?.info()),
            base_path: api.get("base_path").unwrap_or_default(),
            pairs: api.unexpanded().get("pairs").unwrap_or_default(),
            users: others.chain([(String::new(), read_credentials(api))]).collect(),
            token_command: api.unexpanded().get("token_command"),
            hook: ScriptHook::default(),
            headers: api.get("headers").unwrap_or_default(),
            settle: api.or_declared(SECTION.fields, "settle"),
            rate: read_rate(api),
            is_remote: !remote_hosts.is_empty(),
            is_virtual,
            ids: read_ids(&api.section("ids")),
            nodes: input.system?.nodes(),
            has_saved_start: is_virtual && input.root.section("virtual").get("saved_start").unwrap_or(false),
            calls,
            restarts: api.get("restarts").unwrap_or_default(),
        })
    }

    /// If not, the load sends any operations, beside the plan's own faults.
    pub(crate) fn names_operations(&self) -> bool {
        !self.pairs.is_empty() || !self.calls.operations.is_empty() || !self.restarts.is_empty()
    }

    /// Whether its requests come from a recording.
    pub fn has_recording(&self) -> bool {
        self.recording.is_some()
    }

    /// The recording without its secrets, for a saved failure. `None` if there is none, or it cannot be read.
    pub fn saved_recording(&self) -> Option<SavedRecording> {
        let learnt = self.file_text().and_then(|text| RecordingFile::parse("", text).ok());
        self.recording.as_ref()?.for_saving(&learnt.unwrap_or_default()).ok()
    }

    /// Whether each trial starts the system anew.
    pub fn starts_anew(&self) -> bool {
        self.has_recording()
            && self.file_text().is_some_and(|text| RecordingFile::parse("", text).is_ok_and(|it| !it.undo))
    }

    /// The list `untested` of the API file of a recording.
    pub fn accepted_untested(&self) -> Vec<String> {
        let text = self.file_text().filter(|_| self.has_recording());
        text.and_then(|text| RecordingFile::parse("", text).ok()).map(|file| file.untested).unwrap_or_default()
    }

    /// The text of the API file, if the plan has one.
    pub fn file_text(&self) -> Option<&str> {
        if let ApiSource::File { text, .. } = &self.source { Some(text) } else { None }
    }

    /// The same as a value of `api.text`, without the comment at its top.
    pub fn embedded_file(&self) -> Option<String> {
        let lines = self.file_text()?.split_inclusive('\n').skip_while(|line| line.starts_with('#'));
        let escape = |text: String, name: &&str| text.replace(&format!("{{{name}"), &format!("{{\\{name}"));
        Some(PLAN_PLACEHOLDERS.iter().fold(lines.collect(), escape))
    }

    /// The writes of `api.file` for `api.calls.operations`, the likeliest bugs first.
    pub fn ranked_writes(&self) -> Vec<String> {
        let ApiSource::File { name, text } = &self.source else { return Vec::new() };
        if self.has_recording() {
            return RecordingFile::parse(name, text)
                .map(|file| recorded_pairs::ranked_writes(&file))
                .unwrap_or_default();
        }
        ApiFile::parse(name, text).map(|api| pairs::ranked_writes(&api)).unwrap_or_default()
    }

    /// How many of the first of those write to another service.
    pub fn writes_that_call_services(&self) -> usize {
        let file = self.file_text().filter(|_| self.has_recording()).and_then(|it| RecordingFile::parse("", it).ok());
        file.map_or(0, |file| recorded_pairs::writes_that_call_services(&file))
    }

    /// The services that call outside hosts, as far as the API file of a recording says.
    pub fn outside_callers(&self) -> Vec<String> {
        let file = self.file_text().filter(|_| self.has_recording()).and_then(|it| RecordingFile::parse("", it).ok());
        file.map(|file| file.outside_callers).unwrap_or_default()
    }

    /// The pairs of `api.file`, the likeliest bugs first. None if the API has yet to be learnt.
    ///
    /// # Errors
    /// What is wrong with that file.
    pub fn ranked_pairs(&self) -> Result<Vec<RequestPair>, String> {
        match &self.source {
            ApiSource::File { name, text } if self.has_recording() => {
                Ok(recorded_pairs::ranked(&RecordingFile::parse(name, text)?))
            }
            ApiSource::File { name, text } => Ok(pairs::ranked(&ApiFile::parse(name, text)?)),
            ApiSource::Unusable(why) => Err(why.clone()),
            ApiSource::OpenApi { .. } | ApiSource::Served(_) | ApiSource::Recording => Ok(Vec::new()),
        }
    }
}

fn read_source(api: &Table<'_>, has_recording: bool) -> ApiSource {
    let content = |key| api.attached(key).unwrap_or(Err("the file was not read".into()));
    match (api.get::<String>("file"), api.unexpanded().get::<String>("text"), api.get::<String>("openapi")) {
        (Some(name), _, _) => match content("file") {
            Ok(text) => ApiSource::File { name, text: text.into() },
            Err(why) => ApiSource::Unusable(why.into()),
        },
        (None, Some(text), _) => {
            let unescape = |text: String, name: &&str| text.replace(&format!("{{\\{name}"), &format!("{{{name}"));
            ApiSource::File { name: "api.text".into(), text: PLAN_PLACEHOLDERS.iter().fold(text, unescape) }
        }
        (None, None, Some(name)) => match content("openapi") {
            Ok(text) => ApiSource::OpenApi { name, text: text.into() },
            Err(_) if name.starts_with('/') => ApiSource::Served(name),
            Err(why) => ApiSource::Unusable(format!("{why}; a path that the application serves begins with `/`")),
        },
        (None, None, None) if has_recording => ApiSource::Recording,
        (None, None, None) => {
            api.error("openapi", "nothing describes the API", "set `api.har`, `api.openapi` or `api.file`");
            ApiSource::Unusable(String::new())
        }
    }
}

/// Reports the mistakes in an API file as those of the plan, before anything starts.
fn check_file(api: &Table<'_>, source: &ApiSource, has_recording: bool) {
    let ApiSource::File { name, text } = source else { return };
    let errors = if has_recording { RecordingFile::parse(name, text).err() } else { ApiFile::parse(name, text).err() };
    let key = if api.keys().contains(&"file") { "file" } else { "text" };
    errors.into_iter().flat_map(|errors| errors.0).for_each(|problem| api.problem(key, problem));
}

fn read_ids(table: &Table<'_>) -> BTreeMap<String, String> {
    table.keys().into_iter().filter_map(|name| Some((name.to_string(), table.get::<plan::Scalar>(name)?.0))).collect()
}

/// Whether the nodes can change nothing outside the run. `auto` may fall back to loopback.
fn is_isolated(testbed: Option<&str>, system: &sut::DeploymentInfo) -> bool {
    let has_no_route_out =
        testbed == Some("virtual") || (testbed == Some("namespaces") && system.allowed_hosts.is_empty());
    has_no_route_out && system.allowed_paths.is_empty()
}

fn read_trial(api: &Table<'_>) -> Option<FirstTrial> {
    let trial = FirstTrial::from_json(&api.unexpanded().get::<String>("trial")?);
    if trial.is_none() {
        api.error("trial", "this is no trial that a search has saved", "take it out");
    }
    trial
}

fn read_rate(api: &Table<'_>) -> Option<f64> {
    let Rate(rate) = api.get("rate")?;
    if rate <= 0.0 {
        api.error("rate", "`rate` is 0/s: nothing would be sent", "choose more than `0/s`, or take it out");
    }
    Some(rate)
}

fn read_credentials(table: &Table<'_>) -> Credentials {
    let [user, password, token] = ["user", "password", "token"].map(|key| table.get::<String>(key).unwrap_or_default());
    if user.is_empty() && !password.is_empty() {
        table.error("password", "a password needs its user", "add `user`");
    }
    Credentials { user, password, token }
}

pub(crate) const SECTION: Section = Section {
    path: NAME,
    when: None,
    about: "The API that the workload `api` [tests](recordings.md#openapi-files). `assize explore` with `--openapi` or `--har` fills this section in.",
    fields: &[
        field("openapi", "text", "none", "an OpenAPI file, or else the path at which the application serves it"),
        field("har", "list of paths", "none", "the HAR files of [a recording](recordings.md), in place of `openapi`"),
        field(
            "recording",
            "text",
            "none",
            "a recording [without its secrets](recordings.md#saved-failures), as a saved failure has it; `har` replaces it",
        ),
        field(
            "recorded_from",
            "list of paths",
            "none",
            "the HAR files of `recording`. If they exist, they give the secrets whose variables are not set",
        ),
        field("trial", "text", "none", "with a recording: the trial to send before any undo. A search fills this in"),
        field(
            "fixes",
            "`true` or `false`",
            "`true`",
            "whether [fixes are tested](recordings.md#fixes) for a race that `trial` shows. A search switches that off when their time is up",
        ),
        field("base_path", "text", "none", "goes in front of the paths of `openapi` that do not begin with it"),
        field("file", "a file", "none", "an [API file](recordings.md#the-api-file), which replaces `openapi`"),
        field("text", "text", "none", "the text of an API file, as a saved failure has it; `file` replaces it"),
        field(
            "learn",
            "`true` or `false`",
            "`false`",
            "first tries the new and the dropped operations of `file`. A search does that unless the plan says `false`",
        ),
        field("user", "text", "none", "who logs in; without a login, assize signs up where it can"),
        field("password", "text", "none", "that user's password"),
        field("token", "text", "none", "a token or key, in place of a password"),
        field("token_command", "text", "none", "a shell command whose last line is a token; it runs again after a 401"),
        field("users", "a table", "none", "further logins by name, each with `user` and `password`, or `token`"),
        field(
            "ids",
            "a table",
            "none",
            "the ids of [parents that the API cannot create](recordings.md#parents), like `{ dag_id = \"nightly\" }`",
        ),
        field("headers", "list of texts", "none", "header lines for every request"),
        field(
            "pairs",
            "a list of lists of names",
            "none",
            "the operations to send at once. Without them and `calls`, the load sends single operations, which must survive the faults",
        ),
        field(
            "restarts",
            "list of texts",
            "none",
            "nodes that are killed once, to see [which writes survive](search.md#the-failure-model). A search fills this in",
        ),
        field(
            "early_pairs",
            "`true` or `false`",
            "`false`",
            "tests [the first pairs](../../crates/api/README.md#the-order-of-a-search) between the steps of learning, or after the first replay. A search fills this in",
        ),
        field("settle", "a duration", "\"10s\"", "how long a wrong state must remain"),
        field(
            "rate",
            "a rate",
            "none",
            "the most requests a second, in place of [the usual limits](recordings.md#what-assize-may-send)",
        ),
        field(
            "allow_remote",
            "a list of hosts, or `true` for all",
            "none",
            "the servers on other machines that may get writes",
        ),
    ],
};

pub(crate) const CALLS_SECTION: Section = Section {
    path: "api.calls",
    when: None,
    about: "[Faults at the calls](recordings.md#faults-at-calls) of single requests, in virtual time. A search fills this section in.",
    fields: &[
        field("operations", "list of texts", "none", "the operations whose calls get faults"),
        field(
            "faults",
            "list of texts",
            "all three",
            "`lost-reply`, `reset`, and `kill` of the caller; the first two include [more at outside hosts](../guides/outside-services.md#faults)",
        ),
        field("nodes", "list of texts", "all", "the nodes that may be killed, and to which calls may fail"),
    ],
};
