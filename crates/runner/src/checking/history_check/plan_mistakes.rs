//! The mistakes in a plan that make a correct system look wrong: requests without `{key}`, reads that
//! never find a write, and data of an earlier run. Trials and runs share this diagnosis.

use std::path::Path;

use base::Time;
use check::{Report, Verdict};
use history::History;
use history::event::Events;
use report::{Finding, FindingKind};
use sut::Launch;

use super::data_flow::{DataFlow, DataKind, UnwrittenData};
use super::scenario_reads::EmptyRead;
use super::{HistoryChecker, banks_and_locks};
use crate::checking::operation_tally::FaultPeriod;
use crate::plan::RunPlan;
use crate::run_folder::folder::Folder;
use crate::run_folder::record::FaultRecord;

const BANK: &str = "bank";
const LOCKS: &str = "fenced-mutex";
const SCENARIO: &str = "scenario";

/// What a plan's settings leave room for.
#[derive(Clone, Default)]
pub(super) struct PlanRisks {
    /// The setting of a request that does not tell the workload's keys apart.
    request_without_key: Option<String>,
    storage: Storage,
    /// The setting that defines all operations, unless they are HTTP requests.
    client_code: Option<&'static str>,
}

/// Whether the nodes may have data at the start.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Storage {
    /// Assize configures the system, and starts it empty.
    #[default]
    Empty,
    /// They get new folders or volumes, but may also write elsewhere.
    ProbablyEmpty,
    /// They are not told of their folders.
    WithoutFolder,
    /// They were running before.
    Attached,
}

impl PlanRisks {
    pub fn from_plan(plan: &RunPlan) -> PlanRisks {
        let settings = Vec::from_iter(plan.settings.values());
        let client_code = ["client.commands", "client.sql", "client.script", "client.command"]
            .into_iter()
            .find(|path| values_below(&settings, path).next().is_some());
        PlanRisks {
            client_code,
            request_without_key: request_without_key(plan, &settings),
            storage: storage(plan, &settings),
        }
    }
}

impl HistoryChecker {
    /// Whether reads are expected to return what the plan's own requests have written.
    pub(crate) fn expects_read_back(&self) -> bool {
        let has_reads = DataKind::from_workload(self.workload).is_some() || self.checks(BANK);
        self.checks(SCENARIO) || (self.described && has_reads && !self.lacks_end)
    }

    /// Whether the plan says where and how values are read.
    pub(super) fn has_own_reads(&self) -> bool {
        self.described || self.checks(SCENARIO)
    }

    fn checks(&self, workload: &str) -> bool {
        self.workload.is_some_and(|it| it.name == workload)
    }

    /// The finding if no write of the trial in this folder has been read back so far.
    pub(crate) fn unread_writes_of_trial(&self, folder: &Path) -> Option<Finding> {
        let reason = match self.workload {
            _ if !self.expects_read_back() => None,
            None => self.never_read_reason(&History::open(folder).ok()?.operations),
            Some(_) => self.nothing_came_out(&history::recorded::events(folder).ok()?),
        };
        Some(Finding::new(FindingKind::NothingRead).with_detail(reason?))
    }

    /// The mistake that a trial shows. It excuses no anomaly, so any sign of old data counts.
    pub(crate) fn mistake_of_trial(&self, folder: &Path) -> Option<Finding> {
        self.missing_key().or_else(|| self.unread_writes_of_trial(folder)).or_else(|| {
            let data = match self.workload {
                None => self.unwritten_registers(&History::open(folder).ok()?),
                Some(_) => self.unwritten_objects(&history::recorded::events(folder).ok()?),
            };
            Some(self.old_data(&data?))
        })
    }

    /// The mistake that would explain anomalies and lost writes of registers.
    pub(crate) fn mistake_of_registers(&self, history: &History) -> Option<Finding> {
        self.proven_mistake(self.unwritten_registers(history).as_ref())
    }

    /// The same for other objects.
    pub(crate) fn mistake_of_objects(&self, events: &Events) -> Option<Finding> {
        self.proven_mistake(self.unwritten_objects(events).as_ref())
    }

    /// Turns `invalid` into `unknown` if the plan is to blame. A mere suspicion only adds a hint.
    pub(super) fn unless_mistaken(&self, mut report: Report, data: impl FnOnce() -> Option<UnwrittenData>) -> Report {
        if report.verdict != Verdict::Invalid {
            return report;
        }
        let data = data();
        if let Some(mistake) = self.proven_mistake(data.as_ref()) {
            return Report::new(report.model, Verdict::unknown(mistake.detail), report.operations);
        }
        if let Some(anomaly) = report.anomalies.first_mut() {
            anomaly.story.extend(self.hint_at_old_data(data));
        }
        report
    }

    /// Adds to a reason for `unknown` the mistake that explains it.
    pub(super) fn with_mistake(&self, reason: String, events: &Events) -> String {
        match self.mistake_of_objects(events) {
            Some(mistake) => format!("{reason}; {}", mistake.detail),
            None => reason,
        }
    }

    /// Steps that read at once and never find anything may be stale, or look in the wrong place.
    pub(super) fn add_hint_at_empty_reads(&self, report: &mut Report, events: &Events) {
        if let Some(anomaly) = report.anomalies.first_mut() {
            anomaly.story.extend(self.hint_at_empty_reads(events));
        }
    }

    fn hint_at_empty_reads(&self, events: &Events) -> Option<String> {
        if !self.checks(SCENARIO) {
            return None;
        }
        Some(format!("Check the plan too: {}.", EmptyRead::find(events, self.first_fault())?.reason()))
    }

    fn hint_at_old_data(&self, data: Option<UnwrittenData>) -> Option<String> {
        let suspect = data.filter(|data| data.value != Some(0) && (data.predates_run || self.may_keep_data()))?;
        Some(format!("Check the plan too: {}.", self.old_data(&suspect).detail))
    }

    fn proven_mistake(&self, data: Option<&UnwrittenData>) -> Option<Finding> {
        // No run writes 0.
        let data = data.filter(|data| data.predates_run && data.value != Some(0) && self.may_keep_data());
        self.missing_key().or_else(|| Some(self.old_data(data?)))
    }

    fn may_keep_data(&self) -> bool {
        matches!(self.risks.storage, Storage::WithoutFolder | Storage::Attached)
    }

    fn missing_key(&self) -> Option<Finding> {
        let setting = self.risks.request_without_key.as_ref()?;
        let detail = format!("`{setting}` has no `{{key}}`, so all keys are one; add it, or set `workload.keys = 1`");
        Some(Finding::new(FindingKind::MissingKey).with("setting", setting).with_detail(detail))
    }

    pub(super) fn unwritten_registers(&self, history: &History) -> Option<UnwrittenData> {
        if self.risks.storage == Storage::Empty {
            return None;
        }
        let initial = self.initial.as_ref().and_then(|initial| initial.parse().ok());
        DataFlow::from_registers(&history.operations, initial).unwritten_data()
    }

    pub(super) fn unwritten_objects(&self, events: &Events) -> Option<UnwrittenData> {
        if self.risks.storage == Storage::Empty {
            return None;
        }
        match self.workload?.name {
            BANK => banks_and_locks::old_overdraft(events),
            LOCKS => banks_and_locks::old_lock(events),
            _ => DataFlow::from_events(events, DataKind::from_workload(self.workload)?)?.unwritten_data(),
        }
    }

    fn old_data(&self, data: &UnwrittenData) -> Finding {
        let found = data.value.map_or("a value".into(), |value| value.to_string());
        let advice = match self.risks.storage {
            Storage::WithoutFolder => "`[system]` has no `{dir}`, the new folder in which a node must keep its data",
            Storage::Attached => "remove it in `fixture.setup`, or use `{key}`, which differs from run to run",
            _ => "nodes must keep all their data in `{dir}`, and containers in volumes of their own",
        };
        let sign = if self.checks(LOCKS) {
            format!("lock {} was held, although this run had not acquired it", data.key)
        } else {
            format!("the first read of key {} found {found}, which this run had not written", data.key)
        };
        let mut detail = format!("{sign}, so data may be left from an earlier run; {advice}");
        if let (None, Some(value)) = (self.workload, data.value) {
            detail += &format!("; if every key begins with that value, set `workload.initial = {value}`");
        }
        Finding::new(FindingKind::OldData).with_detail(detail)
    }

    /// The reason for `unknown` if values were put into an object, and every read found it empty.
    pub(super) fn nothing_came_out(&self, events: &Events) -> Option<String> {
        match self.workload?.name {
            SCENARIO => {
                EmptyRead::find(events, self.first_fault()).filter(|read| read.is_late).map(|read| read.reason())
            }
            BANK => self.no_transfer_was_seen(events),
            _ => self.only_empty_reads(events),
        }
    }

    fn no_transfer_was_seen(&self, events: &Events) -> Option<String> {
        let setting = self.risks.client_code.unwrap_or("client.read");
        let hint = format!("look at `{setting}` in the plan: reads must name the same accounts as transfers");
        banks_and_locks::balances_never_change(events, self.first_fault())
            .then(|| format!("no transfer ever changed a balance; {hint}"))
    }

    fn only_empty_reads(&self, events: &Events) -> Option<String> {
        let flow = DataFlow::with_only_empty_reads(events, DataKind::from_workload(self.workload)?)?;
        let read = match flow.kind {
            DataKind::Queue => "dequeue",
            DataKind::Transactions => "txn",
            DataKind::Log | DataKind::Watch => "poll",
            _ => "read",
        };
        let hint = match self.risks.client_code {
            Some(setting) => format!("look at `{setting}` in the plan: reads must name the same place as writes"),
            None => format!(
                "look at `client.{read}` in the plan: `request` must name the same place or id as the write, and \
                 `missing` has only the status of an empty one"
            ),
        };
        // A fault may have lost everything. But sets and queues are often read only at the end.
        let until = if matches!(flow.kind, DataKind::Set | DataKind::Queue) { Time::MAX } else { self.first_fault() };
        flow.has_read_after_write(until).then(|| format!("nothing that was written ever came out; {hint}"))
    }

    fn first_fault(&self) -> Time {
        let folder = self.folder.as_deref().and_then(|path| Folder::open(path).ok());
        let faults: Vec<FaultRecord> = folder.map(|folder| folder.read_lines("faults.jsonl")).unwrap_or_default();
        FaultPeriod::from_faults(&faults).map_or(Time::MAX, |faults| faults.start)
    }
}

fn storage(plan: &RunPlan, settings: &[(String, String)]) -> Storage {
    if plan.system.deployment.containers().is_some() {
        return Storage::ProbablyEmpty;
    }
    if matches!(plan.system.info().launch, Launch::Attached(_)) {
        return Storage::Attached;
    }
    if !values_below(settings, "system.kind").any(|kind| kind == "command") {
        return Storage::Empty;
    }
    let mut placeholders = values_below(settings, "system").flat_map(plan::template::placeholders);
    let has_folder = placeholders.any(|found| found.name().rsplit('.').next() == Some("dir"));
    if has_folder { Storage::ProbablyEmpty } else { Storage::WithoutFolder }
}

fn request_without_key(plan: &RunPlan, settings: &[(String, String)]) -> Option<String> {
    if values_below(settings, "workload.keys").any(|keys| keys == "1") {
        return None;
    }
    let requests: &[&str] = match plan.load.workload.object {
        "register" | "cas-register" => &["put", "write", "get", "read"],
        // An element is then its own key, so `{value}` names it too.
        "set" if values_below(settings, "workload.by_element").any(|it| it == "true") => &["read"],
        "set" | "counter" => &["add", "read"],
        "queue" => &["enqueue", "dequeue"],
        "txn" => &["read"],
        _ => return None,
    };
    // For other objects, the HTTP driver refuses such a plan.
    let http = plan.load.workload.is_of_registers().then_some("client");
    let sections = http.into_iter().chain(["client.commands", "client.sql"]);
    let mut paths = sections.flat_map(|section| requests.iter().map(move |name| format!("{section}.{name}")));
    paths.find(|path| {
        let texts = Vec::from_iter(values_below(settings, path));
        !texts.is_empty() && !texts.iter().any(|text| text.contains("{key}"))
    })
}

/// The value of a setting, or those of a section.
fn values_below<'a>(settings: &'a [(String, String)], path: &'a str) -> impl Iterator<Item = &'a str> {
    settings.iter().filter_map(move |(setting, value)| {
        let rest = setting.strip_prefix(path)?;
        (rest.is_empty() || rest.starts_with('.')).then_some(value.as_str())
    })
}
