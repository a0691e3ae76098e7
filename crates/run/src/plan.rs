//! A whole plan: every stage reads its own section of the document, and all that is wrong is told
//! at once.

use std::time::Duration;

use base::{NodeNames, Seed};
use check::stream::Recorded;
use fault::Injection;
use history::Function;
use load::TargetPolicy;
use measure::{Figure, Objective};
use plan::reference::{Section, field};
use plan::{Diagnostics, Document, Growth, Rate, Share, Table};
use system::System;
use workload::{Generator, Profile, Workload};

use crate::operator::Planned;
use crate::secrets::Redact;
use crate::simulated::{self, Surroundings};
use crate::traced;

/// A plan that can be run.
pub struct Plan {
    /// Its name, in the run folder's name and in reports.
    pub name: String,
    /// The seed from which operations, arrivals and faults are drawn.
    pub seed: Seed,
    /// The system under test.
    pub system: Box<dyn System>,
    /// Where its nodes run.
    pub testbed: TestbedKind,
    /// How the simulated world behaves, if they run there.
    pub simulated: Surroundings,
    /// How the world of real programs in virtual time behaves, if they run there.
    pub traced: traced::Surroundings,
    /// Whether links on loopback run through relays, which can break them.
    pub relays: bool,
    /// Who asks.
    pub client: load::Settings,
    /// What is asked.
    pub generator: Box<dyn Generator>,
    /// What every register holds before the run writes to it; nothing if `None`.
    pub initial: Option<u64>,
    /// Which workload that is.
    pub workload: &'static Workload,
    /// When it is asked.
    pub profile: Profile,
    /// What goes wrong, from the start of the load phase.
    pub faults: Vec<Injection>,
    /// What an operator asks for meanwhile, from the start of the load phase.
    pub admin: Vec<Planned>,
    /// How long each phase is.
    pub phases: Phases,
    /// How it is checked while it goes on.
    pub check: Check,
    /// What the run must reach.
    pub objectives: Vec<Objective>,
    /// The plan as it is run, seed and overrides and defaults included; running it again runs the
    /// same.
    pub effective: String,
    /// What can be run and is probably not meant.
    pub warnings: Vec<String>,
    /// Whether a fault that cannot be inflicted where it runs refuses the run. [`read`] leaves that
    /// to whoever runs it: otherwise such faults are left out.
    pub strict: bool,
}

impl Plan {
    /// What its system needs and is not here, each with the way out.
    pub fn missing(&self) -> Vec<String> {
        crate::deploy::missing(&*self.system)
    }
}

/// Where nodes run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestbedKind {
    /// Processes on loopback; links through relays if the system's frames are known.
    Loopback,
    /// A network namespace for each node; needs root.
    Namespaces,
    /// Namespaces if they can be had, else loopback.
    Auto,
    /// Actors in the simulated world; our own protocols only.
    Simulated,
    /// Unmodified programs in virtual time.
    Virtual,
}

impl TestbedKind {
    /// The names in plans.
    pub const NAMES: &[(&str, TestbedKind)] = &[
        ("loopback", TestbedKind::Loopback),
        ("namespaces", TestbedKind::Namespaces),
        ("auto", TestbedKind::Auto),
        (simulated::NAME, TestbedKind::Simulated),
        (traced::NAME, TestbedKind::Virtual),
    ];

    /// What each is, for readers.
    pub const ABOUT: &[(&str, &str)] = &[
        ("loopback", "real processes on 127.0.0.1; links of our own systems can be broken"),
        ("namespaces", "real processes in network namespaces; any links can be broken; needs root"),
        ("auto", "namespaces if they can be had, else loopback"),
        (simulated::NAME, "our own protocols as state machines in virtual time"),
        (traced::NAME, "any programs, unmodified, in virtual time; every run repeats"),
    ];
}

/// How long each phase is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Phases {
    /// Load before measuring, without faults.
    pub warmup: Duration,
    /// Load with faults: what is measured.
    pub load: Duration,
    /// Quiet time after the heal, before the final reads.
    pub settle: Duration,
    /// Whether every key is read on every node at the end.
    pub final_reads: bool,
}

/// Ends the load before its time. The schedule stays that of the whole load, without what would
/// begin later.
fn end_early(phases: &mut Phases, table: &Table<'_>, faults: &mut Vec<Injection>, admin: &mut Vec<Planned>) {
    if let Some(until) = table.get::<Duration>("until") {
        phases.load = phases.load.min(until);
        faults.retain(|injection| injection.at < until);
        admin.retain(|planned| planned.at < until);
    }
}

/// How a run is checked while the load runs. The whole history is checked afterwards in any case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Check {
    /// Whether it is.
    pub online: bool,
    /// Whether the first violation ends the run.
    pub stop: bool,
}

/// Where a plan comes from, and what the command line changes in it.
#[derive(Clone, Debug, Default)]
pub struct Source<'a> {
    /// The file's name, for messages.
    pub name: &'a str,
    /// Its text.
    pub text: &'a str,
    /// Overrides: dotted path and value.
    pub set: &'a [(String, String)],
    /// The seed, if it is given on the command line.
    pub seed: Option<u64>,
}

/// Reads a plan.
///
/// # Errors
/// Everything that is wrong with it.
pub fn read(source: &Source<'_>) -> Result<Plan, Diagnostics> {
    let attach = |document: &mut Document, name: &str| {
        crate::secrets::read_environment(document);
        crate::traces::attach(document, name)
    };
    let plan = read_with(source, &attach).map_err(Redact::redacted)?;
    if plan::variables(&plan.effective).next().is_some() {
        // The run is checked by its stored plan, in which variables have no values.
        crate::traces::read_again(&plan.effective)?;
    }
    Ok(plan)
}

/// Reads the files that a plan names, and says which settings name them, with their full paths.
pub(crate) type Attach<'a> = &'a dyn Fn(&mut Document, &str) -> Result<Vec<(String, String)>, Diagnostics>;

/// The same with files that are read otherwise, or not at all.
pub(crate) fn read_with(source: &Source<'_>, attach: Attach<'_>) -> Result<Plan, Diagnostics> {
    let mut document = Document::parse_with(source.name, source.text, &crate::plans::load)?;
    let kind = source.set.iter().rev().find(|(key, _)| key.trim() == "workload.kind");
    let left_out = kind.map_or(Vec::new(), |(_, kind)| crate::adapt::to_workload(&mut document, kind));
    for (key, value) in source.set {
        document.set(key, value)?;
    }
    if let Some(seed) = source.seed {
        document.set("seed", &seed.to_string())?;
    }
    let files = attach(&mut document, source.name)?;
    let parts = Parts::read(&document);
    crate::secrets::register(&mut document);
    document.finish()?;
    let warnings = document.warnings().redacted();
    for (setting, file) in files {
        document.set(&setting, &file)?;
    }
    let effective = document.effective();
    let parts = parts.unwrap_or_else(|| panic!("a reader gave up on `{}` without saying why", source.name));
    let warnings = warnings.list.iter().map(|warning| format!("{}; {}", warning.message, warning.help));
    let warnings = left_out.into_iter().chain(warnings).collect();
    Ok(parts.plan(effective, warnings))
}

/// What the sections hold, all of them readable.
struct Parts {
    name: String,
    seed: Seed,
    testbed: TestbedKind,
    simulated: Surroundings,
    traced: traced::Surroundings,
    relays: bool,
    system: Box<dyn System>,
    client: load::Settings,
    generator: Box<dyn Generator>,
    initial: Option<u64>,
    workload: &'static Workload,
    profile: Profile,
    faults: Vec<Injection>,
    admin: Vec<Planned>,
    phases: Phases,
    check: Check,
    objectives: Vec<Objective>,
}

/// Where it runs. Nodes that read and write lines have no sockets, and not every world can carry
/// their messages.
fn testbed(root: &Table<'_>) -> TestbedKind {
    let speaks = root.section("system").get::<String>("kind").is_some_and(|kind| kind == "maelstrom");
    let testbed = root.choice_or("testbed", TestbedKind::NAMES, if speaks { traced::NAME } else { "loopback" });
    if speaks && !matches!(testbed, TestbedKind::Virtual | TestbedKind::Loopback) {
        let message = "nodes that speak Maelstrom's protocol run in virtual time, or by this machine's clock";
        root.error("testbed", message, "take it out, or write `testbed = \"loopback\"` for the clock");
    }
    testbed
}

/// What the simulated and the virtual world are like. Their sections may stay while the plan runs
/// elsewhere.
fn surroundings(root: &Table<'_>, testbed: TestbedKind) -> (Surroundings, traced::Surroundings) {
    let section = |name, kind| if testbed == kind { Some(root.section(name)) } else { root.table(name) };
    let simulated = section(simulated::NAME, TestbedKind::Simulated);
    let traced = section(traced::NAME, TestbedKind::Virtual);
    (
        simulated.map(|table| Surroundings::from_plan(&table)).unwrap_or_default(),
        traced.map(|table| traced::Surroundings::from_plan(&table)).unwrap_or_default(),
    )
}

/// Lets nodes be called as they call themselves, until it is dropped.
pub(crate) fn node_names(system: &dyn System) -> NodeNames {
    let speech = system.speech().filter(|speech| speech.is_named);
    NodeNames::set(speech.map_or(&[], |speech| &speech.names))
}

/// More than any plan has.
const MANY_NODES: usize = 255;

impl Parts {
    fn read(document: &Document) -> Option<Parts> {
        let root = document.root();
        document.depends("faults", &["system", "phases"]);
        document.depends("admin", &["system", "phases"]);
        document.depends("workload", &["client", "system"]);
        let name = root.or("name", "unnamed".to_string());
        // A seed that is drawn becomes part of the effective plan, so that the run can be repeated.
        let seed = Seed(root.or("seed", crate::seed::fresh()));
        let testbed = testbed(&root);
        let (simulated, traced) = surroundings(&root, testbed);
        let relays = root.or("relays", true);
        let system = system::from_plan(&root.section("system"), Some(&root.section("client")));
        // Faults name nodes.
        let _names = system.as_deref().map(node_names);
        let mut phases = Phases::from_plan(&root.section("phases"), system.as_deref());
        let generator = Workload::from_plan(&root.section("workload"), seed.derive("workload"));
        let initial = initial(&root.section("workload"), system.as_deref());
        let profile = match generator.as_ref().and_then(|(_, generator)| generator.arrivals()) {
            Some(arrivals) => crate::traces::profile(&root, arrivals, phases.warmup),
            None => Profile::from_plan(&root.section("load"), seed.derive("load")),
        };
        let mut client = client(&root.section("client"), profile.as_ref(), system.as_deref());
        if let (Some((_, generator)), Some(client)) = (&generator, &mut client) {
            check_users(&root, &**generator, client, profile.as_ref());
            crate::threads::check(&root.section("client"), client, &**generator, testbed);
        }
        // What is wrong with the faults of a system that is not known is told once it is: it may
        // have any number of nodes.
        let nodes = system.as_ref().map_or(MANY_NODES, |system| system.nodes());
        let mut faults =
            fault::Schedule::from_plan(&root.section("faults"), seed.derive("faults"), phases.load, nodes).injections;
        let mut admin = Planned::from_plan(&root.section("admin"), phases.load, nodes);
        end_early(&mut phases, &root.section("phases"), &mut faults, &mut admin);
        crate::RecoverySettings::validate(&root);
        let mut check = Check::from_plan(&root.section("check"));
        let objectives = objectives(&root.section("objectives"), generator.as_ref());
        let (system, (workload, generator)) = (system?, generator?);
        check_functions(&root, &*system, workload, &*generator);
        if workload.is_of_registers() {
            phases.final_reads &= can_read(&root, &*system, &*generator);
        }
        if check.online && followed(workload, &objectives).is_none() {
            check = check.of_whole_histories(&root.section("check"), workload.name, model(&objectives));
        }
        let client = client?;
        let again = || Some(Workload::from_plan(&root.section("workload"), seed.derive("workload"))?.1);
        Some(Parts {
            name,
            seed,
            testbed,
            simulated,
            traced,
            relays,
            system,
            generator: crate::threads::generator(generator, client.threads, again),
            client,
            initial,
            workload,
            profile: profile?,
            faults,
            admin,
            phases,
            check,
            objectives,
        })
    }

    fn plan(self, effective: String, warnings: Vec<String>) -> Plan {
        let Parts {
            name,
            seed,
            testbed,
            simulated,
            traced,
            relays,
            system,
            client,
            generator,
            initial,
            workload,
            profile,
            faults,
            admin,
            phases,
            check,
            objectives,
        } = self;
        Plan {
            name,
            seed,
            system,
            testbed,
            simulated,
            traced,
            relays,
            client,
            generator,
            initial,
            workload,
            profile,
            faults,
            admin,
            phases,
            check,
            objectives,
            effective,
            warnings,
            strict: false,
        }
    }
}

/// A system whose client cannot do what the workload asks would fail every such operation.
fn check_functions(root: &Table<'_>, system: &dyn System, workload: &Workload, generator: &dyn Generator) {
    let asked: Vec<Function> = workload.functions.iter().copied().filter(|it| generator.asks(*it)).collect();
    let section = root.section("workload");
    if is_described(system) {
        let one_key = section.get::<u64>("keys") == Some(1);
        return system.check_client(&root.section("client"), workload.object, &asked, one_key);
    }
    if let Some(dialect) = system.speech().map(|speech| speech.dialect).filter(|it| it.workload() != workload.name) {
        let message = format!("nodes that serve `{}` are not asked for `{}`", dialect.name(), workload.name);
        return section.error("kind", message, format!("write `workload.kind = \"{}\"`", dialect.workload()));
    }
    let can = system.functions();
    let missing: Vec<String> = asked.iter().filter(|it| !can.contains(it)).map(|it| format!("`{it}`")).collect();
    if !missing.is_empty() {
        let message =
            format!("the workload asks for {}, which `{}` does not serve", missing.join(" and "), system.name());
        let help = match workload.name {
            workload::scenario::OBJECT => {
                "users need a web application: `system.kind = \"command\"`, or `system.endpoints`"
            }
            _ => "choose another workload, or another system: `raft-kv` serves all of them",
        };
        section.error("kind", message, help);
    }
}

/// Each user has values of its own, so there must be enough.
fn check_users(root: &Table<'_>, generator: &dyn Generator, client: &load::Settings, profile: Option<&Profile>) {
    let users = match profile {
        Some(Profile::Closed { processes, .. }) => *processes,
        _ => client.processes,
    };
    if let Some((rows, name)) = generator.most_users().filter(|(rows, _)| *rows < users) {
        let data = root.section("workload").section("data").section(&name);
        let message = format!("`{name}` has rows for {rows} users, and there may be {users} at once");
        let setting = if profile.is_some_and(is_closed) { "load.processes" } else { "client.processes" };
        data.error(
            "file",
            message,
            format!("set `{setting} = {rows}`, or `share = true` if users may have the same row"),
        );
    }
}

fn is_closed(profile: &Profile) -> bool {
    matches!(profile, Profile::Closed { .. })
}

/// A plan may only write, through a client that cannot read: then nothing is read at the end
/// either.
fn can_read(root: &Table<'_>, system: &dyn System, generator: &dyn Generator) -> bool {
    let can = system.functions().contains(&Function::Read);
    let client = root.section("client");
    // One that the workload needs is told as a mistake.
    if !can && !generator.asks(Function::Read) && !["get", "read"].iter().any(|name| client.keys().contains(name)) {
        let help = "describe `[client.get]`, so that every key is read at the end";
        client.warning("get", "nothing is read, so nothing can be found wrong", help);
    }
    can
}

impl Phases {
    fn from_plan(table: &Table<'_>, system: Option<&dyn System>) -> Phases {
        let settle = system.map_or(Duration::from_secs(1), |system| system.settle());
        Phases {
            warmup: table.or("warmup", Duration::from_secs(2)),
            load: table.or("load", Duration::from_secs(30)),
            settle: table.or("settle", settle),
            final_reads: table.or("final_reads", true),
        }
    }

    /// All of them together.
    pub fn total(&self) -> Duration {
        self.warmup + self.load + self.settle
    }
}

impl Check {
    /// What can only be judged as a whole is checked when the load is over.
    fn of_whole_histories(self, table: &Table<'_>, workload: &str, model: &str) -> Check {
        if self.stop {
            let message =
                format!("`{model}` of `{workload}` is checked when the load is over, so no violation ends the run");
            table.warning("stop", message, "take it out, or set `check.stop = \"never\"`");
        }
        Check { online: false, stop: false }
    }

    fn from_plan(table: &Table<'_>) -> Check {
        let online = table.or("online", true);
        let stop = table.choice_or("stop", &[("never", false), ("first-violation", true)], "never");
        if stop && !online {
            let help = "set `check.online = true`, or `check.stop = \"never\"`";
            table.error("stop", "nothing is checked while the load runs, so no violation can end the run", help);
        }
        Check { online, stop }
    }
}

/// What registers hold at first. Only systems that the plan describes may hold something: in all
/// others keys are new in every run.
fn initial(table: &Table<'_>, system: Option<&dyn System>) -> Option<u64> {
    let initial = table.get("initial")?;
    match system {
        Some(system) if !is_described(system) => {
            let message = format!("the keys of `{}` hold nothing at first", system.name());
            table.error("initial", message, "take it out");
            None
        }
        _ => Some(initial),
    }
}

/// Whether the plan itself says how the system is asked.
pub(crate) fn is_described(system: &dyn System) -> bool {
    matches!(system.name(), "command" | "endpoints")
}

/// Who asks; a closed loop says itself how many. Nobody knows the leader of a system that the plan
/// describes, so all nodes are asked.
fn client(table: &Table<'_>, profile: Option<&Profile>, system: Option<&dyn System>) -> Option<load::Settings> {
    let asks_any = system.is_some_and(is_described);
    // A client program stays with its node: each that is asked would cost another program. So do
    // clients of Maelstrom.
    let is_program = asks_any && table.get::<String>("kind").is_some_and(|kind| kind == "stdio");
    let stays = is_program || system.is_some_and(|system| system.speech().is_some());
    let usual = if stays { Some("fixed") } else { asks_any.then_some("any") };
    // Whoever asks first for a setting says what the plan in the run folder has.
    let target = usual
        .filter(|_| !table.keys().contains(&"target"))
        .map(|usual| table.choice_or("target", TargetPolicy::NAMES, usual));
    let mut settings = load::Settings::from_plan(table)?;
    settings.target = target.unwrap_or(settings.target);
    if let Some(Profile::Closed { processes, .. }) = profile {
        settings.processes = settings.processes.max(*processes);
    }
    Some(settings)
}

/// The models that a workload can be held against, the default first.
fn models(workload: &Workload, generator: &dyn Generator) -> Vec<&'static str> {
    let known = check::Workload::find(workload.judged_as()).map_or(&[][..], |workload| workload.models);
    let first = generator.model().or(known.first().copied());
    first.into_iter().chain(known.iter().copied().filter(|name| Some(*name) != first)).collect()
}

fn objectives(table: &Table<'_>, asked: Option<&(&'static Workload, Box<dyn Generator>)>) -> Vec<Objective> {
    let mut all = Vec::new();
    let names = asked.map_or_else(
        || check::WORKLOADS.iter().flat_map(|workload| workload.models.iter().copied()).collect(),
        |(workload, generator)| models(workload, &**generator),
    );
    let model: String = table.or("model", names.first().copied().unwrap_or(check::LINEARIZABLE.name).to_string());
    let others = table.get::<Vec<String>>("other_models").into_iter().flatten().map(|other| ("other_models", other));
    for (key, model) in std::iter::once(("model", model)).chain(others) {
        if !names.contains(&model.as_str()) {
            let help = match plan::nearest(&model, names.iter().copied()) {
                Some(near) => format!("did you mean `{near}`?"),
                None => format!("known: {}", names.join(", ")),
            };
            table.error(key, format!("there is no model `{model}`"), help);
        }
        all.push(Objective::Model(model));
    }
    all.extend(table.get("lost_writes").map(Objective::LostWrites));
    for (key, quantile) in [("p50", 0.5), ("p99", 0.99), ("p999", 0.999)] {
        all.extend(table.get(key).map(|limit| Objective::Latency(quantile, limit)));
    }
    all.extend(table.get::<Rate>("rate").map(|rate| Objective::Rate(rate.0)));
    all.extend(table.get::<Share>("error_share").map(|share| Objective::ErrorShare(share.0)));
    all.extend(table.get("recovery").map(Objective::Recovery));
    let growth = |figure| move |limit: Growth| Objective::Growth(figure, limit.0);
    all.extend(table.get("memory_growth").map(growth(Figure::Memory)));
    all.extend(table.get("disk_growth").map(growth(Figure::Disk)));
    all.extend(table.get::<Rate>("files_growth").map(|limit| Objective::Growth(Figure::Files, limit.0)));
    all.extend(table.get::<Share>("slowdown").map(|share| Objective::Slowdown(share.0)));
    all
}

/// The model that the history is held against.
pub(crate) fn model(objectives: &[Objective]) -> &str {
    let named = objectives.iter().find_map(|objective| match objective {
        Objective::Model(name) => Some(name.as_str()),
        _ => None,
    });
    named.unwrap_or(check::LINEARIZABLE.name)
}

/// What checks the workload's operations while the load runs; `None` if they can only be judged as
/// a whole.
pub(crate) fn followed(workload: &Workload, objectives: &[Objective]) -> Option<Recorded> {
    let name = if workload.is_of_registers() { "register" } else { workload.name };
    Recorded::of(name, model(objectives))
}

/// Every section of a plan, in the order of the flow, for the reference pages.
pub fn sections() -> Vec<Section> {
    let mut sections = vec![SECTIONS[0]];
    sections.extend(system::sections());
    sections.push(load::CLIENT);
    sections.extend(workload::sections());
    sections.extend(workload::LOAD.iter().copied());
    sections.extend(fault::reference());
    sections.extend(&SECTIONS[1..]);
    sections
}

/// The sections that this crate reads: the plan as a whole, then the others.
const SECTIONS: &[Section] = &[
    Section {
        when: None,
        path: "",
        about: "The plan as a whole.",
        fields: &[
            field("name", "text", "`unnamed`", "names the run folder and the report"),
            field("seed", "number", "drawn", "operations, arrivals and faults follow from it"),
            field(
                "testbed",
                "`loopback`, `namespaces`, `auto`, `simulated` or `virtual`",
                "`loopback`",
                "where the nodes run; namespaces need root, only our own systems can be simulated, and `virtual` runs any programs in virtual time",
            ),
            field(
                "relays",
                "true or false",
                "`true`",
                "whether links on loopback run through relays, which can break them",
            ),
        ],
    },
    Section {
        when: None,
        path: simulated::NAME,
        about: "How the simulated world behaves where no fault says otherwise (`testbed = \"simulated\"`).",
        fields: &[
            field("latency", "range of durations", "`\"50us..500us\"`", "how long a message takes"),
            field("loss", "share", "`\"0%\"`", "the share of messages that are lost"),
            field("sync", "range of durations", "`\"200us..2ms\"`", "how long a disk takes to make writes durable"),
        ],
    },
    Section {
        when: None,
        path: traced::NAME,
        about: "How the world of real programs in virtual time behaves where no fault says otherwise (`testbed = \"virtual\"`).",
        fields: &[
            field("latency", "range of durations", "`\"50us..500us\"`", "how long bytes take from one node to another"),
            field("sync", "range of durations", "`\"200us..2ms\"`", "how long a disk takes to make writes durable"),
            field(
                "threads",
                "`in-turn` or `drawn`",
                "`\"in-turn\"`",
                "whether threads take turns, or the seed chooses after every call which thread continues, which finds races",
            ),
        ],
    },
    Section {
        when: None,
        path: "admin.at[]",
        about: "What an operator asks for while the load runs, beside the faults: one table `[[admin.at]]` for each action. An action that does not end `ok` makes the verdict `unknown`.",
        fields: &[
            field("at", "duration", "required", "when, from the start of the load phase"),
            field(
                "do",
                "`members n1 n2 n3`, `transfer n2` or `compact`",
                "required",
                "what: other members, another leader, a snapshot now",
            ),
        ],
    },
    Section {
        when: None,
        path: "phases",
        about: "How long each phase of the run is.",
        fields: &[
            field("warmup", "duration", "`\"2s\"`", "load before measuring, without faults"),
            field("load", "duration", "`\"30s\"`", "load with faults: what is measured"),
            field(
                "until",
                "duration",
                "none",
                "ends the load before its time; faults that would begin later are left out",
            ),
            field("settle", "duration", "the system's own", "quiet time after the heal, before the final reads"),
            field(
                "final_reads",
                "true or false",
                "`true`",
                "whether everything is read again at the end, on every node; `false` also sends no recovery probes",
            ),
        ],
    },
    crate::recovery::SECTION,
    Section {
        when: None,
        path: "check",
        about: "How the run is checked while the load runs. The verdict is that of the whole history, which is checked afterwards.",
        fields: &[
            field("online", "true or false", "`true`", "whether violations are looked for while the load runs"),
            field(
                "stop",
                "`never` or `first-violation`",
                "`\"never\"`",
                "whether the first violation ends the run: faults are healed, nothing more is asked, and there are no final reads",
            ),
        ],
    },
    Section {
        when: None,
        path: "objectives",
        about: "What the run must reach. A missed objective ends it with exit code 1.",
        fields: &[
            field("model", "a consistency model", "`\"linearizable\"`", "what the history must satisfy"),
            field("other_models", "list of models", "none", "further models that it must satisfy"),
            field("lost_writes", "number", "none", "at most this many acknowledged writes are lost"),
            field("p50", "duration", "none", "at most this median latency"),
            field("p99", "duration", "none", "at most this 99th percentile"),
            field("p999", "duration", "none", "at most this 99.9th percentile"),
            field("rate", "rate", "none", "at least this many `ok` per second"),
            field("error_share", "share", "none", "at most this share of operations without an answer"),
            field("recovery", "duration", "none", "from every fault the system recovers within this time"),
            field(
                "memory_growth",
                "growth",
                "none",
                "no node's memory grows by more than this: `5MB/min`, or `0` for no leak",
            ),
            field("files_growth", "rate", "none", "no node's open files grow by more than this: `2/min`, or `0/min`"),
            field("disk_growth", "growth", "none", "no node's data on disk grows by more than this: `1GB/h`"),
            field("slowdown", "share", "none", "the median latency grows by at most this over the run"),
        ],
    },
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_built_in_plan_is_read_and_every_setting_is_documented() {
        for plan in crate::plans::PLANS {
            let name = format!("plans/{}.toml", plan.name);
            let document = Document::parse_with(&name, plan.text, &crate::plans::load).expect("parses");
            assert!(Parts::read(&document).is_some(), "{name}");
            document.finish().unwrap_or_else(|wrong| panic!("{wrong}"));
            assert_eq!(plan::reference::undocumented(&document, &sections()), [""; 0], "{name}");
        }
    }

    #[test]
    fn faults_of_an_unknown_system_are_not_judged_by_its_nodes() {
        let text = "[system]\nkind = \"raft-kvv\"\n[load]\nrate = \"100/s\"\n[[faults.at]]\nat = \"2s\"\nlasts = \"1s\"\n\
                    kind = \"partition\"\ntarget = \"minority\"\n";
        let wrong = read(&Source { name: "plan.toml", text, ..Source::default() }).err().expect("no such system");
        let wrong = wrong.to_string();
        assert!(wrong.contains("there is no `raft-kvv`") && !wrong.contains("no effect"), "{wrong}");
    }

    #[test]
    fn reports_call_nodes_by_the_names_that_a_plan_gives_them() {
        let shown = |setting: &str| {
            let text = format!(
                "testbed = \"virtual\"\n[system]\nkind = \"maelstrom\"\nworkload = \"broadcast\"\nbin = \"node\"\n{setting}\n\
                 [workload]\nkind = \"set-full\"\n[load]\nrate = \"10/s\"\n"
            );
            let plan = read(&Source { name: "plan.toml", text: &text, ..Source::default() });
            let plan = plan.unwrap_or_else(|wrong| panic!("{wrong}"));
            let _names = node_names(&*plan.system);
            (plan.system.speech().expect("it speaks").names[0].clone(), base::NodeId(0).to_string())
        };
        assert_eq!(shown("names = [\"n0\", \"n1\"]"), ("n0".into(), "n0".into()));
        // As in run folders that count from n1, whatever the nodes do.
        assert_eq!(shown("first = 0"), ("n0".into(), "n1".into()));
    }

    #[test]
    fn the_effective_plan_is_its_own_effective_plan() {
        for plan in crate::plans::PLANS {
            let name = format!("plans/{}.toml", plan.name);
            let first =
                read(&Source { name: &name, text: plan.text, seed: Some(7), ..Source::default() }).expect("reads");
            let source = Source { name: "plan.toml", text: &first.effective, ..Source::default() };
            let second = read(&source).unwrap_or_else(|wrong| panic!("{name}: {wrong}"));
            assert_eq!(second.effective, first.effective, "{name}");
            assert_eq!(second.faults, first.faults, "{name}");
        }
    }
}
