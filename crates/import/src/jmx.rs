//! Reads a JMeter test plan. Each thread group becomes a scenario.
//!
//! Samplers and controllers run in the order of the tree. All other elements apply to every sampler
//! below their parent, wherever they stand among its children (the manual's "scoping rules"). So a
//! timer is a pause before each sampler in its scope. User-defined variables are global.
//!
//! The tree is walked twice. The first walk finds out which variables are assigned and used.
//!
//! - `element`: the XML. `variables` and `functions`: `${...}`. `data`: CSV files and counters.
//! - `sampler`: the request. `response`: extractors and assertions.
//! - `controller`: loops and conditions. `timer`: pauses. `load`: threads and schedules.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::draft::{Draft, Step};
use crate::notes::{ImportError, LineIndex};
use crate::request::{Body, is_mixed};
use crate::toml::Settings;
use crate::{FirstLine, ImportOptions};

mod controller;
mod data;
mod element;
mod functions;
mod load;
mod response;
mod sampler;
#[cfg(test)]
mod tests;
mod timer;
mod variables;

use element::Element;
use load::{GroupLoad, GroupOrder};
use sampler::Sampler;
use variables::Variables;

/// Module controllers can repeat a part of the tree without bound.
const MAX_STEPS: usize = 20_000;
const MAX_MODULE_DEPTH: usize = 4;

/// What an element is for.
#[derive(Clone, Copy, PartialEq)]
enum Role {
    ThreadGroup,
    Controller,
    Sampler,
    /// It applies to the samplers in its scope.
    Scoped,
    /// It only shows or stores results, or is a tool of JMeter's GUI.
    Listener,
    Unknown,
}

fn role(element: Element<'_>) -> Role {
    let kind = element.kind();
    match kind {
        "HTTPSamplerProxy" | "HTTPSampler" | "HTTPSampler2" | "TestAction" | "DebugSampler" => Role::Sampler,
        "HeaderManager" | "CookieManager" | "AuthManager" | "CacheManager" | "Arguments" | "UserParameters" => {
            Role::Scoped
        }
        "ConfigTestElement" if !element.attribute("guiclass").contains("Login") => Role::Scoped,
        _ if timer::is_timer(kind) || data::is_data(element) => Role::Scoped,
        _ if response::is_assertion(kind) || response::is_extractor(kind) => Role::Scoped,
        "Summariser" | "ResultSaver" | "JDBCDataSource" | "ProxyControl" | "HttpMirrorControl" => Role::Listener,
        "JSR223Listener" | "BeanShellListener" | "BSFListener" => Role::Unknown,
        _ if kind.ends_with("Listener") || kind.ends_with("Collector") || kind.starts_with("Debug") => Role::Listener,
        "DNSCacheManager"
            if !element.flag("DNSCacheManager.isCustomResolver")
                && element.items(&["DNSCacheManager.hosts"]).is_empty() =>
        {
            Role::Listener
        }
        _ if kind.ends_with("ThreadGroup") => Role::ThreadGroup,
        "InterleaveControl" | "RunTime" => Role::Controller,
        _ if kind.ends_with("Controller") || kind == "ParallelSampler" => Role::Controller,
        _ => Role::Unknown,
    }
}

/// Whether the element runs in the order of the tree.
fn is_ordered(element: Element<'_>) -> bool {
    matches!(role(element), Role::Sampler | Role::Controller)
}

/// What a walk over the tree has found out about variables.
#[derive(Default)]
struct Survey {
    /// Those that get a value during the run, each with the line of its thread group.
    assigned: BTreeSet<(usize, String)>,
    used: BTreeSet<String>,
    /// Those that each thread group uses, by its line.
    used_by_group: BTreeSet<(usize, String)>,
}

/// The state of the walk over one thread group.
#[derive(Default)]
struct GroupState<'a> {
    line: usize,
    /// The lines of its own elements, which no other group shares.
    lines: Range<usize>,
    name: &'a str,
    is_setup: bool,
    /// Whether a failed sample ends the iteration.
    ends_on_error: bool,
    users: u64,
    /// The plan's number of its first user.
    first_user: u64,
    /// `None` is for ever.
    iterations: Option<u64>,
    /// The most iterations that its data sets have rows for: of each user, and of all.
    row_limits: [Option<u64>; 2],
    /// The line of the endless loop that ends it.
    endless_loop: Option<usize>,
    /// How many loops and conditions are around this point. At 0, it is reached once in an iteration.
    depth: usize,
    /// Whether a thread reaches this point only once.
    is_once: bool,
    has_values: bool,
    /// Whether it has samples with a result of their own that are no request.
    has_silent_samples: bool,
    /// The variables that were used so far.
    used: BTreeSet<String>,
    /// The counters that each iteration resets.
    resets: Settings,
    /// A cell of each data set of which a thread reads one row.
    kept_rows: Settings,
    file_positions: BTreeSet<String>,
    /// For the line of each call of `__counter`, the last step that made it.
    counter_users: BTreeMap<usize, usize>,
    /// The line of its first throughput timer.
    pacer: Option<usize>,
    /// The cookie manager of each sampler.
    cookie_managers: Vec<Option<Element<'a>>>,
    cache_manager: Option<Element<'a>>,
}

impl GroupState<'_> {
    /// Whether a thread comes to this point at most once in the whole run.
    fn is_reached_once(&self) -> bool {
        self.is_once || (self.iterations == Some(1) && self.depth == 0 && self.endless_loop.is_none())
    }
}

/// The state of a walk over the tree.
struct Translator<'a> {
    options: &'a ImportOptions,
    first_line: FirstLine<'a>,
    test_plan: Element<'a>,
    is_before_version_5: bool,
    draft: Draft,
    survey: Survey,
    group: GroupState<'a>,
    /// The thread groups that become scenarios, and their threads.
    group_count: usize,
    all_users: u64,
    /// The variables that have a value at this point of the walk.
    variables: Variables,
    plan_names: BTreeMap<String, String>,
    /// The values of `plan_names`.
    used_names: BTreeSet<String>,
    /// The values for which the plan has `{env.NAME}`, by that placeholder.
    hidden_values: BTreeMap<String, String>,
    /// The data files in scope whose columns are not known. Any variable may be one.
    unread_data: Vec<String>,
    /// For the placeholder of each column, its first cell, and whether all others are known to be equal.
    first_cells: BTreeMap<String, (String, bool)>,
    /// The index of the data set for each of JMeter's positions in a file.
    file_positions: BTreeMap<String, usize>,
    vars: Settings,
    /// The assignments that the next step must make.
    results: Settings,
    /// The data sets whose next row that step takes.
    next_rows: Vec<String>,
    /// The line of each sampler, with its response and connect timeouts in milliseconds.
    timeouts: Vec<(usize, [Option<u64>; 2])>,
    steps: usize,
    module_depth: usize,
}

pub(crate) fn read(text: &str, options: &ImportOptions, first_line: FirstLine<'_>) -> Result<Draft, ImportError> {
    // An XML declaration must come first, but people paste it after an empty line.
    let (blank, rest) = text.split_at(text.len() - text.trim_start().len());
    let text = &if rest.starts_with("<?xml") { rest.replacen("?>", &format!("?>{blank}"), 1) } else { text.into() };
    let text = &element::without_control_characters(text);
    let file_lines = LineIndex::new(text);
    let document = element::parse(text, &file_lines)?;
    // Elements are told apart by their lines, also in a generated file that has only one.
    let lines = file_lines.separating(&element::offsets(&document));
    let root = Element::root(&document, &lines);
    if root.kind() != "jmeterTestPlan" {
        let message = format!("this XML is no JMeter test plan: it begins with `<{}>`", root.kind());
        return Err(ImportError::new(root.line(), message, "in JMeter, choose File > Save Test Plan as"));
    }
    // A saved selection has only a part of the tree.
    let test_plan = root.children().into_iter().find(|element| element.kind() == "TestPlan").unwrap_or(root);
    let translator = |survey| Translator {
        options,
        first_line,
        test_plan,
        is_before_version_5: root.attribute("jmeter").starts_with(['2', '3', '4']),
        draft: Draft::default(),
        survey,
        group: GroupState::default(),
        group_count: 1,
        all_users: 1,
        variables: Variables::new(),
        plan_names: BTreeMap::new(),
        used_names: BTreeSet::new(),
        hidden_values: BTreeMap::new(),
        unread_data: Vec::new(),
        first_cells: BTreeMap::new(),
        file_positions: BTreeMap::new(),
        vars: Settings::default(),
        results: Settings::default(),
        next_rows: Vec::new(),
        timeouts: Vec::new(),
        steps: 0,
        module_depth: 0,
    };
    let mut first_walk = translator(Survey::default());
    first_walk.thread_groups();
    translator(first_walk.survey).translate(|line| file_lines.line(lines.start(line)))
}

impl<'a> Translator<'a> {
    /// `in_file`: the line of the file for the line of an element.
    fn translate(mut self, in_file: impl Fn(usize) -> usize) -> Result<Draft, ImportError> {
        let plan = self.test_plan;
        let loads = self.thread_groups();
        if self.steps > MAX_STEPS {
            return Err(ImportError::new(plan.line(), format!("the plan has more than {MAX_STEPS} steps"), "split it"));
        }
        if loads.is_empty() {
            self.draft.map_lines(in_file);
            let mut groups = plan.children().into_iter().filter(|it| role(*it) == Role::ThreadGroup).peekable();
            let are_disabled = groups.peek().is_some() && groups.all(|it| !it.is_enabled());
            let notes = self.draft.notes.0.iter().filter(|_| !are_disabled);
            let causes = ["IncludeController", sampler::NO_SERVER, "Sampler", "has no threads"];
            let cause = notes.min_by_key(|note| (causes.map(|it| !note.message.contains(it)), note.kind));
            let help =
                cause.map_or("only HTTP samplers in enabled thread groups are imported".into(), |it| it.to_string());
            return Err(ImportError::new(
                plan.line(),
                "the test plan sends no HTTP request that can be imported",
                help,
            ));
        }
        self.set_load(loads);
        self.set_timeouts();
        // JMeter inserts values as they are.
        self.draft.workload.set("escape", false);
        if !self.vars.is_empty() {
            self.draft.workload.set("vars", self.vars);
        }
        self.draft.map_lines(in_file);
        Ok(self.draft)
    }

    /// Adds the scenarios, and returns the load of each.
    fn thread_groups(&mut self) -> Vec<GroupLoad> {
        let plan = self.test_plan;
        self.define_constants(plan.items(&["TestPlan.user_defined_variables", "Arguments.arguments"]));
        self.define_constants_below(plan);
        // JMeter also runs the groups that a handwritten file has beside the test plan.
        let stray_groups = Vec::from_iter(plan.later_siblings().filter(|it| role(*it) == Role::ThreadGroup));
        stray_groups.iter().for_each(|group| self.define_constants_below(*group));
        let mut groups = vec![plan];
        let mut scope = Vec::new();
        if plan.kind() != "TestPlan" && plan.children().into_iter().all(|it| role(it) != Role::ThreadGroup) {
            self.draft.notes.info(plan.line(), "there is no thread group, so one user goes through the steps once");
        } else {
            (groups, scope) = self.enter(plan, &[]);
            groups.extend(stray_groups);
            for other in groups.extract_if(.., |child| role(*child) != Role::ThreadGroup) {
                if other.kind() != "TestFragmentController" {
                    self.draft.notes.not_translated(other.line(), format!("{} is in no thread group", other.label()));
                }
            }
        }
        let mut groups = Vec::from_iter(groups.into_iter().map(|group| (group, self.group_load(group))));
        groups.sort_by_key(|(_, load)| load.order);
        let users = groups.iter().filter(|(_, load)| !load.is_setup() && load.users > 0).map(|(_, load)| load.users);
        self.group_count = users.clone().count();
        self.all_users = users.sum();
        let mut loads = Vec::<GroupLoad>::new();
        for (group, load) in groups {
            let first_user = loads.iter().map(|load| load.users).sum();
            loads.extend(self.thread_group(group, &scope, load, first_user));
        }
        loads
    }

    fn define_constants_below(&mut self, parent: Element<'a>) {
        for element in parent.descendants().into_iter().filter(|element| element.kind() == "Arguments") {
            self.define_constants(element.items(&["Arguments.arguments"]));
        }
    }

    /// Adds a scenario and returns its load, or adds steps to the setup.
    fn thread_group(
        &mut self,
        group: Element<'a>,
        outer: &[Element<'a>],
        mut load: GroupLoad,
        first_user: u64,
    ) -> Option<GroupLoad> {
        let line = group.line();
        let name = group.name();
        let is_setup = load.is_setup();
        if load.users == 0 || load.iterations == Some(0) {
            self.draft.notes.info(line, format!("left out: {} has no threads or no loops", group.label()));
            return None;
        }
        let GroupLoad { users, iterations, .. } = load;
        self.group = GroupState { line, name, is_setup, users, first_user, iterations, ..GroupState::default() };
        self.group.lines = line..group.later_siblings().next().map_or(usize::MAX, Element::line);
        self.group.ends_on_error = !matches!(&*self.setting(group, "ThreadGroup.on_sample_error"), "" | "continue");
        let has_result = |it: &Element<'_>| it.kind() == "DebugSampler" || it.flag("TransactionController.parent");
        self.group.has_silent_samples = group.descendants().iter().any(has_result);
        let before = (self.variables.clone(), self.unread_data.clone());
        let mut scenario = Step::group(name, Settings::default(), self.iteration(group, outer));
        (self.variables, self.unread_data) = before;
        if scenario.requests().is_empty() {
            let pauses = scenario.steps.iter().any(|step| step.settings.get("think").is_some());
            if pauses && (load.order == GroupOrder::SetUp || self.is_serial()) {
                self.draft.notes.not_translated(line, format!("{} only pauses; set `start` instead", group.label()));
            }
            return None;
        }
        load.iterations = load.iterations.filter(|_| self.group.endless_loop.is_none());
        let [of_user, of_all] = self.group.row_limits;
        load.iterations = load.iterations.into_iter().chain(of_user).min();
        load.count = of_all;
        self.set_sessions(group, &load, &mut scenario);
        self.set_error_handling(group, &load, &mut scenario);
        if is_setup {
            scenario.settings.0.retain(|(key, _)| key != "keep_cookies");
            self.draft.setup.push(scenario);
            return None;
        }
        if self.group.has_values && load.iterations != Some(1) {
            scenario.settings.set("keep_values", true);
        }
        self.draft.scenarios.push(scenario);
        Some(load)
    }

    fn set_error_handling(&mut self, group: Element<'a>, load: &GroupLoad, scenario: &mut Step) {
        fn runs_once(step: &Step) -> bool {
            step.control.get("exactly_once").is_some() || step.steps.iter().any(runs_once)
        }
        if !self.group.ends_on_error {
            return scenario.settings.set("on_error", "continue");
        }
        scenario.settings.set("on_failed_check", "end");
        let difference = match &*self.setting(group, "ThreadGroup.on_sample_error") {
            "stoptest" | "stoptestnow" if load.is_setup() => return,
            _ if load.is_setup() => "an error ends the run",
            // A thread without a further iteration ends either way.
            "startnextloop" | "stopthread" if load.iterations == Some(1) => return,
            "startnextloop" if runs_once(scenario) => "steps that run once are not tried again after an error",
            "startnextloop" => return,
            _ => "an error ends the iteration, not the thread or the test",
        };
        self.differs(group, difference);
    }

    /// The steps of a thread group. If it ends in an endless loop, each pass of that is an
    /// iteration, and the steps before it run once.
    fn iteration(&mut self, group: Element<'a>, outer: &[Element<'a>]) -> Vec<Step> {
        let last = group.children().into_iter().rfind(|child| child.is_enabled() && is_ordered(*child));
        let is_endless = |it: &Element<'_>| it.kind() == "LoopController" && it.text("LoopController.loops") == "-1";
        self.group.endless_loop = last.filter(is_endless).map(Element::line);
        self.group.is_once = self.group.endless_loop.is_some();
        self.group.depth = usize::from(self.group.is_once);
        self.define_loop_index(group, "{iteration}");
        outer.iter().rev().filter(|element| data::is_data(**element)).for_each(|element| self.data(*element));
        let (assignments, children) = self.children(group, outer);
        let mut steps = self.group.merge_pauses(assignments.into_iter().chain(children.concat()).collect());
        if let Some(repeated) = steps.pop_if(|_| self.group.endless_loop.is_some()) {
            let once =
                (!steps.is_empty()).then(|| Step::group("before the loop", Settings::of("exactly_once", true), steps));
            let assignments = (!repeated.control.is_empty()).then(|| Step::group("", repeated.control, Vec::new()));
            steps = once.into_iter().chain(assignments).chain(repeated.steps).collect();
        }
        let rows = std::mem::take(&mut self.group.kept_rows);
        let resets = std::mem::take(&mut self.group.resets);
        let first =
            [("keep the rows", Settings::of("once", true), rows), ("reset the counters", Settings::default(), resets)];
        let first = first.into_iter().filter(|(.., values)| !values.is_empty());
        first
            .map(|(name, control, values)| Step::group(name, control.with("set", values), Vec::new()))
            .chain(steps)
            .collect()
    }

    /// Applies the group's managers of cookies and of the cache.
    fn set_sessions(&mut self, group: Element<'a>, load: &GroupLoad, scenario: &mut Step) {
        let is_endless = self.group.endless_loop.is_some();
        let is_kept = |manager: Element<'_>, by_group: &str, clears: &str| match manager.flag(by_group) {
            _ if is_endless => true,
            true => group.text("ThreadGroup.same_user_on_next_iteration") != "false",
            false => !manager.flag(clears),
        };
        let managers = &self.group.cookie_managers;
        match managers.iter().flatten().next().copied() {
            Some(manager) => {
                let keep =
                    is_kept(manager, "CookieManager.controlledByThreadGroup", "CookieManager.clearEachIteration");
                scenario.settings.set("keep_cookies", keep);
                let policy = manager.text("CookieManager.policy");
                if managers.iter().any(|other| other.map(Element::line) != Some(manager.line())) {
                    let message = format!("{}: all requests of the thread group share its cookies", manager.label());
                    self.draft.notes.approximate(manager.line(), message);
                } else if !matches!(policy, "" | "standard" | "default" | "compatibility" | "best-match") {
                    let message = format!("{}: cookies follow RFC 6265, not the policy `{policy}`", manager.label());
                    self.draft.notes.approximate(manager.line(), message);
                }
            }
            None => scenario.settings.set("cookies", false),
        }
        if let Some(cache) = self.group.cache_manager {
            let is_loop =
                |kind| matches!(kind, "LoopController" | "WhileController" | "ForeachController" | "ModuleController");
            let loops = group.descendants().iter().any(|it| is_loop(it.kind()));
            let is_kept = is_kept(cache, "CacheManager.controlledByThread", "clearEachIteration");
            let mut seen = BTreeSet::new();
            let mut reads = scenario.requests().into_iter().filter(|request| request.method == "GET");
            let repeats = reads.any(|read| !seen.insert((read.origin.clone(), read.target.clone())));
            if repeats || (!seen.is_empty() && (loops || (is_kept && load.iterations != Some(1)))) {
                self.draft
                    .notes
                    .not_translated(cache.line(), format!("{}: repeated requests are sent in full", cache.label()));
            } else {
                self.draft.notes.info(cache.line(), format!("left out: {}, as no request repeats", cache.label()));
            }
        }
    }

    /// Returns an element's samplers and controllers, and the scoped elements that apply to them.
    /// Adds notes for unsupported children.
    fn enter(&mut self, parent: Element<'a>, outer: &[Element<'a>]) -> (Vec<Element<'a>>, Vec<Element<'a>>) {
        let mut ordered = Vec::new();
        let mut scope = Vec::new();
        for child in parent.children() {
            match role(child) {
                _ if !child.is_enabled() => self.draft.notes.info(child.line(), "left out: disabled elements"),
                Role::Listener => {
                    self.draft
                        .notes
                        .info(child.line(), "left out: listeners and other elements without effect on requests");
                }
                Role::Unknown => {
                    self.draft.notes.not_translated(child.line(), child.label());
                    self.lose_assertions(child);
                }
                Role::Scoped => scope.push(child),
                _ => ordered.push(child),
            }
        }
        scope.extend(outer);
        (ordered, scope)
    }

    /// The step that takes the pending rows and makes the pending assignments.
    fn assignments(&mut self) -> Option<Step> {
        let mut control = Settings::default();
        self.next_rows.drain(..).for_each(|name| control.append("next_row", name));
        if !self.results.is_empty() {
            control.set("set", std::mem::take(&mut self.results));
        }
        (!control.is_empty()).then(|| Step::group("", control, Vec::new()))
    }

    /// The assignments that begin each pass of a controller, and the steps of each child that has any.
    fn children(&mut self, parent: Element<'a>, outer: &[Element<'a>]) -> (Option<Step>, Vec<Vec<Step>>) {
        let (children, scope) = self.enter(parent, outer);
        // A data set below a sampler belongs to the sampler's controller.
        let own = parent.children().into_iter().filter(|child| child.is_enabled());
        let own = own.flat_map(|child| if role(child) == Role::Sampler { child.children() } else { vec![child] });
        // JMeter calls them from the last to the first (`GenericController.addIterationListener`).
        own.rev().filter(|it| it.is_enabled() && data::is_data(*it)).for_each(|element| self.data(element));
        let assignments = self.assignments();
        let is_choice = matches!(parent.kind(), "RandomController" | "InterleaveControl" | "SwitchController");
        let children = self.fixed_case(parent).unwrap_or(children);
        self.group.depth += usize::from(is_choice);
        let steps = |child: Element<'a>| {
            self.steps += 1;
            match child.kind() {
                _ if self.steps > MAX_STEPS => Vec::new(),
                "TestAction" | "DebugSampler" => self.idle_sampler(child, &scope),
                "ModuleController" => self.module(child, &scope),
                _ if role(child) == Role::Sampler => self.sampler(child, &scope),
                _ => self.controller(child, &scope),
            }
        };
        let steps = children.into_iter().map(steps).filter(|steps| !steps.is_empty()).collect();
        self.group.depth -= usize::from(is_choice);
        (assignments, steps)
    }

    fn sampler(&mut self, element: Element<'a>, outer: &[Element<'a>]) -> Vec<Step> {
        let (ordered, mut scope) = self.enter(element, outer);
        for child in ordered {
            self.draft.notes.not_translated(child.line(), format!("{} is below a sampler", child.label()));
            self.lose_assertions(child);
        }
        let built_in =
            ["header", "cookie", "auth", "cache"].map(|it| element.property(&format!("HTTPSampler.{it}_manager")));
        scope.splice(..0, built_in.into_iter().flatten());
        // Processors and assertions run from the outside in.
        let mut processors = scope.clone();
        processors.sort_by_key(|it| it.depth());
        let parameters = processors.iter().filter(|it| it.kind() == "UserParameters" && !data::is_data(**it));
        parameters.for_each(|it| self.user_parameters(*it));
        let sampler = Sampler { element, scope: &scope };
        let Some(request) = self.request(&sampler) else {
            self.lose_assertions(element);
            return Vec::from_iter(self.assignments());
        };
        self.group.cookie_managers.push(sampler.cookie_manager());
        self.group.cache_manager = self.group.cache_manager.or(sampler.all("CacheManager").next());
        let mut step = Step { name: element.name().into(), ..Step::from_request(request) };
        // Such a form is written as text.
        if matches!(step.request.as_ref().map(|it| &it.body), Some(Body::Form(fields)) if is_mixed(fields.iter().map(|it| &it.0)))
        {
            step.settings.set("escape", true);
        }
        self.expect_all(&processors, sampler.follows_redirects(), &mut step.settings);
        step.control.0.extend(self.assignments().into_iter().flat_map(|it| it.control.0));
        self.after_timers(&scope, [step])
    }

    /// The pauses of a sampler that sends nothing.
    fn idle_sampler(&mut self, element: Element<'a>, outer: &[Element<'a>]) -> Vec<Step> {
        let (_, scope) = self.enter(element, outer);
        if element.kind() == "DebugSampler" {
            for it in outer.iter().filter(|it| response::is_extractor(it.kind())) {
                self.differs(*it, "it does not read debug samples");
            }
            let own = scope[..scope.len() - outer.len()].iter();
            for it in own.filter(|it| response::is_extractor(it.kind()) || response::is_assertion(it.kind())) {
                self.draft.notes.not_translated(it.line(), format!("{} is below a debug sampler", it.label()));
                self.lose_assertions(*it);
            }
        } else if element.text("ActionProcessor.action") != "1" {
            self.draft.notes.not_translated(element.line(), format!("{}: it is no pause", element.label()));
            return Vec::new();
        }
        let own = scope.iter().filter(|it| it.kind() == "UserParameters" && !data::is_data(**it));
        own.for_each(|it| self.user_parameters(*it));
        let (low, high) = self.range(element, "ActionProcessor.duration");
        let steps = self.assignments().into_iter().chain(timer::pause((low, high, 0.0)));
        self.after_timers(&scope, steps)
    }

    /// The steps of the controller that a module controller names.
    fn module(&mut self, element: Element<'a>, outer: &[Element<'a>]) -> Vec<Step> {
        // The path begins with the tree's root and the test plan.
        let path = element.items(&["ModuleController.node_path"]);
        let children = |parents: Vec<Element<'a>>, name: &Element<'a>| {
            let all = parents.into_iter().flat_map(Element::children);
            all.filter(|it| it.name() == name.value() && it.kind() != "ModuleController").collect()
        };
        // Of several with that path, JMeter takes the last.
        let target = path.iter().skip(2).fold(vec![self.test_plan], children).pop();
        let target = target.filter(|it| role(*it) == Role::Controller);
        let Some(target) = target.filter(|_| self.module_depth < MAX_MODULE_DEPTH) else {
            self.draft.notes.not_translated(
                element.line(),
                format!("{}: its target is missing, or nests too deep", element.label()),
            );
            return Vec::new();
        };
        self.module_depth += 1;
        if std::iter::successors(Some(target), |it| it.parent()).any(|it| !it.is_enabled()) {
            self.define_constants_below(target);
        }
        let (_, scope) = self.enter(element, outer);
        let steps = self.controller(target, &scope);
        self.module_depth -= 1;
        steps
    }
}
