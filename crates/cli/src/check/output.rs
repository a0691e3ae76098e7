//! Prints the verdict on one history, as text or as a line of JSON, and draws its witnesses (the
//! operations that show an anomaly) as SVG files.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ::check::txn::level;
use ::check::{Anomaly, AnomalyType, Report, Verdict, picture};
use base::io_error;
use history::event::{EventPair, Events, Value};
use history::import::Import;
use history::{NIL, Operation, Outcome, excerpt};
use serde::Serialize;
use terminal::exit::Exit;
use terminal::output::printable;

/// A verdict on a file.
pub struct FileVerdict {
    path: PathBuf,
    /// The workload; empty if nothing was checked.
    workload: &'static str,
    /// How the file was interpreted, if it is ambiguous.
    remark: Option<String>,
    report: Report,
    seconds: f64,
    /// How many malformed events were skipped, and the first of them.
    skipped: Option<(usize, String)>,
    /// The operations of the witnesses, by their index in the history.
    steps: BTreeMap<u32, WitnessStep>,
    /// The certificate that was written or read.
    certificate: Option<CertificateSummary>,
    /// The tool that recorded the history, if its isolation levels include session order.
    levels_with_sessions: Option<&'static str>,
    /// The verdict of the run, if the history comes from a run folder.
    run: Option<RunVerdict>,
}

/// The verdict of a run, which rests on more than its history.
struct RunVerdict {
    verdict: report::Verdict,
    headline: String,
    reasons: Vec<String>,
    exit_code: u8,
    /// The verdict on the recorded operations alone.
    history_verdict: Verdict,
    has_task_findings: bool,
    what_happened: Option<String>,
}

/// Describes a certificate in the output.
#[derive(Clone, Debug, Serialize)]
pub struct CertificateSummary {
    /// The certificate's path.
    pub file: String,
    /// `order`, `witness`, `anomalies` or `none`.
    pub proof: &'static str,
    /// A description of the proof.
    #[serde(skip)]
    pub what: String,
    /// Whether it was read and verified, rather than written.
    pub again: bool,
}

/// How to print a verdict.
#[derive(Clone, Debug, Default)]
pub struct OutputOptions {
    /// As a line of JSON.
    pub json: bool,
    /// Draw the witnesses into this folder.
    pub draw: Option<PathBuf>,
}

/// An operation of a witness, with the names and values of the history.
#[derive(Clone, Debug, Serialize)]
struct WitnessStep {
    /// Its index among all operations, in order of invocation.
    operation: u32,
    process: u32,
    /// The process's name in the history, if it differs from its number.
    #[serde(skip_serializing_if = "Option::is_none")]
    process_name: Option<String>,
    function: String,
    argument: serde_json::Value,
    result: serde_json::Value,
    outcome: &'static str,
    /// `null` if the history has no timestamps.
    invoked_ns: Option<u64>,
    /// `null` too if it never completed.
    completed_ns: Option<u64>,
    /// The lines of the file in which it is invoked and completed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    lines: Vec<usize>,
    /// Whether a very large `argument` or `result` is truncated.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    shortened: bool,
}

/// One line of `--json`.
#[derive(Serialize)]
struct VerdictJson<'a> {
    file: String,
    #[serde(skip_serializing_if = "str::is_empty")]
    workload: &'a str,
    model: &'a str,
    verdict: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    /// For a run: the verdict on the recorded operations alone.
    #[serde(skip_serializing_if = "Option::is_none")]
    history_verdict: Option<&'a str>,
    operations: usize,
    seconds: f64,
    /// Malformed events that `--lenient` skipped.
    #[serde(skip_serializing_if = "Option::is_none")]
    skipped: Option<usize>,
    /// How the file was interpreted, if it is ambiguous.
    #[serde(skip_serializing_if = "Option::is_none")]
    remark: Option<&'a str>,
    /// The first reason of an `invalid` verdict; `null` otherwise.
    witness: Option<WitnessJson<'a>>,
    /// All reported anomalies, including the first.
    anomalies: Vec<WitnessJson<'a>>,
    #[serde(flatten)]
    isolation: Option<IsolationJson<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    certificate: Option<&'a CertificateSummary>,
}

/// The results for transactions: the verdict at each isolation level, and every anomaly.
#[derive(Serialize)]
struct IsolationJson<'a> {
    levels: BTreeMap<&'a str, &'a str>,
    strongest: &'a [&'static str],
    weakest_violated: &'a [&'static str],
    found: Vec<AnomalyJson<'a>>,
}

#[derive(Serialize)]
struct AnomalyJson<'a> {
    name: &'a str,
    count: usize,
    witness: Option<WitnessJson<'a>>,
}

#[derive(Serialize)]
struct WitnessJson<'a> {
    kind: &'static str,
    anomaly: &'a str,
    story: &'a [String],
    /// The indices of the operations in the history.
    operations: &'a [u32],
    /// The details of those operations.
    steps: Vec<&'a WitnessStep>,
}

impl FileVerdict {
    /// The verdict on a history in assize's own format.
    pub fn new(
        path: &Path,
        workload: &'static str,
        report: Report,
        seconds: f64,
        skipped: Option<(usize, String)>,
    ) -> FileVerdict {
        let operations = report.anomalies.iter().flat_map(|found| found.indices.iter().zip(&found.operations));
        let steps =
            operations.map(|(&index, operation)| (index, WitnessStep::from_operation(index, operation))).collect();
        let path = path.to_path_buf();
        let levels_with_sessions = None;
        FileVerdict {
            path,
            workload,
            remark: None,
            report,
            seconds,
            skipped,
            steps,
            certificate: None,
            levels_with_sessions,
            run: None,
        }
        .unknown_if_empty()
    }

    /// A history without operations proves nothing. That happens when all events were skipped.
    fn unknown_if_empty(mut self) -> FileVerdict {
        if self.report.operations == 0 && self.report.verdict == Verdict::Valid {
            self.report.verdict = Verdict::unknown("there are no operations to check");
        }
        self
    }

    /// Shows the verdict of the run that has recorded this history.
    pub fn of_run(self, results: &report::RunResults) -> FileVerdict {
        let verdict = results.verdict;
        let reasons = results.reasons.clone();
        let exit_code = results.exit_code;
        let history_verdict = self.report.verdict.clone();
        let missing = || (verdict != report::Verdict::Valid).then(|| reasons.join("; "));
        let report = self.report.unless_unobserved(missing);
        let has_task_findings = results.findings.iter().any(|finding| finding.check == report::checks::TASKS);
        let run = RunVerdict {
            verdict,
            headline: results.headline(),
            reasons,
            exit_code,
            history_verdict,
            has_task_findings,
            what_happened: results.main_failure().map(|failure| results.what_happened(failure)),
        };
        FileVerdict { report, run: Some(run), ..self }
    }

    /// Makes a valid history `unknown` if its run lacks evidence.
    pub fn unless_missing(self, missing: impl FnOnce() -> Option<String>) -> FileVerdict {
        let Some(reason) = (self.report.verdict == Verdict::Valid).then(missing).flatten() else { return self };
        let mut unknown = report::RunResults::default();
        unknown.reasons.push(reason);
        self.of_run(&unknown)
    }

    fn history_verdict(&self) -> &Verdict {
        self.run.as_ref().map_or(&self.report.verdict, |run| &run.history_verdict)
    }

    /// The verdict of the run, if it differs from the history's verdict, is `unknown`, or says
    /// what became of background tasks.
    fn differing_run(&self) -> Option<&RunVerdict> {
        self.run.as_ref().filter(|run| {
            run.headline != run.history_verdict.name()
                || run.verdict == report::Verdict::Unknown
                || run.has_task_findings
        })
    }

    /// Adds a remark on how the file was interpreted.
    pub fn with_remark(self, remark: Option<String>) -> FileVerdict {
        FileVerdict { remark: remark.map(|remark| excerpt(&remark).into_owned()), ..self }
    }

    /// Adds the certificate that was written or verified.
    pub fn with_certificate(self, certificate: CertificateSummary) -> FileVerdict {
        FileVerdict { certificate: Some(certificate), ..self }
    }

    /// Gives the steps the names that their processes have in a history of registers.
    pub fn with_process_names(mut self, labels: &history::Labels) -> FileVerdict {
        for step in self.steps.values_mut() {
            let name = excerpt(&labels.process_name(step.process)).into_owned();
            step.process_name = Some(name).filter(|name| *name != step.process.to_string());
        }
        self
    }

    /// The checker's report.
    pub fn report(&self) -> &Report {
        &self.report
    }

    /// The verdict on an imported history. Witnesses hold indices into [`Events::operations`].
    pub fn imported(
        path: &Path,
        workload: &'static str,
        import: &Import,
        report: Report,
        seconds: f64,
        skipped: Option<(usize, String)>,
    ) -> FileVerdict {
        let found = report.isolation.iter().flat_map(|isolation| &isolation.found).filter_map(|it| it.witness.as_ref());
        let indices: Vec<u32> =
            report.anomalies.iter().chain(found).flat_map(|it| it.indices.iter().copied()).collect();
        let mut steps = BTreeMap::new();
        if let (false, Ok(operations)) = (indices.is_empty(), import.events.operations()) {
            let pairs = indices.into_iter().filter(|&index| (index as usize) < operations.len());
            let pairs: BTreeMap<u32, EventPair<'_>> =
                pairs.map(|index| (index, operations.get(index as usize))).collect();
            steps.extend(
                pairs.iter().map(|(index, pair)| (*index, WitnessStep::from_event(*index, pair, &import.events))),
            );
            add_lines(import, &pairs, &mut steps);
        }
        let levels_with_sessions = import.events.levels_with_sessions;
        FileVerdict { steps, levels_with_sessions, ..FileVerdict::new(path, workload, report, seconds, skipped) }
    }

    /// The verdict `unknown` for a file whose check a limit prevented or cut off.
    pub fn unchecked(path: &Path, reason: String) -> FileVerdict {
        FileVerdict::new(path, "", Report::new("", Verdict::unknown(reason), 0), 0.0, None)
    }

    /// Prints and draws the verdict, and returns its exit code.
    pub fn print(&self, output: &OutputOptions) -> Exit {
        if output.json {
            println!("{}", serde_json::to_string(&self.line()).expect("plain data serialises"));
        } else {
            println!("{}", self.text());
        }
        let drawn = output.draw.as_ref().map_or(Ok(()), |folder| self.draw(folder, !output.json));
        match drawn {
            Ok(()) if self.report.verdict.is_bug() => Exit::Bug,
            Ok(()) => crate::exit_of(self.run.as_ref().map_or(self.report.verdict.exit_code(), |run| run.exit_code)),
            Err(error) => {
                eprintln!("error: cannot draw: {error}");
                Exit::NoInput
            }
        }
    }

    /// The verdict and its explanation, as the terminal shows them.
    pub fn text(&self) -> String {
        if self.report.model.is_empty() {
            return format!("{}: {}", self.path.display(), self.report.verdict);
        }
        let mut text = Vec::new();
        let operations = operations(self.report.operations);
        let milliseconds = self.seconds * 1e3;
        let file = self.path.display();
        let workload = self.workload;
        let model = self.report.model;
        let verdict = self.history_verdict();
        let history_verdict = format!("{model} {verdict} ({operations}, {milliseconds:.1} ms)");
        match self.differing_run() {
            Some(RunVerdict { headline, reasons, .. }) => {
                let because: String = reasons.iter().take(1).map(|reason| format!(": {}", printable(reason))).collect();
                text.push(format!("{file}: {workload}: the run is {headline}{because}"));
                text.extend(reasons.iter().skip(1).map(|reason| format!("  {}", printable(reason))));
                text.push(format!("  the recorded operations: {history_verdict}"));
            }
            None => text.push(format!("{file}: {workload}: {history_verdict}")),
        }
        if let Some(RunVerdict { what_happened: Some(story), .. }) = &self.run {
            text.push(format!("  {story}"));
        }
        if let Some(remark) = &self.remark {
            text.push(format!("  {remark}"));
        }
        if let Some((count, first)) = &self.skipped {
            let s = if *count == 1 { "" } else { "s" };
            text.push(format!("  {count} malformed event{s} skipped, the first: {first}"));
        }
        self.add_isolation(&mut text);
        for anomaly in &self.report.anomalies {
            text.push(format!("  {}", anomaly.title));
            text.extend(anomaly.story.iter().map(|sentence| format!("    {sentence}")));
            if let Some(lines) = self.lines(anomaly) {
                text.push(format!("    in the file: {lines}"));
            }
        }
        let hidden = self.report.broken.saturating_sub(self.report.anomalies.len());
        if hidden > 0 {
            text.push(format!("  and {hidden} more"));
        }
        if let Some(CertificateSummary { file, what, again, .. }) = &self.certificate {
            text.push(format!(
                "  {} {file}: {what}",
                if *again { "checked again by the certificate" } else { "certificate" }
            ));
        }
        text.join("\n")
    }

    /// The file lines of a witness's operations: `T0 in lines 1 and 3, T1 in line 2`.
    fn lines(&self, anomaly: &Anomaly) -> Option<String> {
        const SHOWN: usize = 12;
        let steps: Vec<&WitnessStep> = anomaly.indices.iter().filter_map(|index| self.steps.get(index)).collect();
        if steps.is_empty() || steps.iter().any(|step| step.lines.is_empty()) {
            return None;
        }
        let mut locations: Vec<String> =
            steps.iter().take(SHOWN).map(|step| step.describe_lines(anomaly.kind)).collect();
        if steps.len() > SHOWN {
            locations.push(format!("and {} more", steps.len() - SHOWN));
        }
        Some(locations.join(", "))
    }

    fn add_isolation(&self, text: &mut Vec<String>) {
        let Some(isolation) = &self.report.isolation else { return };
        if let (Some(tool), Some(tool_level)) = (self.levels_with_sessions, level::tool_name(self.report.model)) {
            text.push(format!(
                "  the levels of {tool} keep the order of sessions: its `{tool_level}` is `{}`",
                self.report.model
            ));
        }
        let list = |names: &[&str]| if names.is_empty() { "none".to_string() } else { names.join(", ") };
        let strongest = list(&isolation.strongest);
        let weakest = list(&isolation.weakest_violated);
        text.push(format!("  strongest that hold: {strongest}; weakest violated: {weakest}"));
        if !isolation.found.is_empty() {
            let show = |count| if count > 1 { format!(" ({count})") } else { String::new() };
            let found = isolation.found.iter().map(|found| format!("{}{}", found.name, show(found.count)));
            text.push(format!("  anomalies: {}", found.collect::<Vec<_>>().join(", ")));
        }
    }

    /// Writes an SVG file for each reported witness, named after the history.
    fn draw(&self, folder: &Path, print_paths: bool) -> std::io::Result<()> {
        let name = self.path.to_string_lossy().replace(['/', '\\', ' '], "-");
        for (number, anomaly) in self.report.anomalies.iter().enumerate() {
            std::fs::create_dir_all(folder).map_err(|error| io_error::at(folder, error))?;
            let path = folder.join(format!("{}-{}.svg", name.trim_start_matches(['.', '-']), number + 1));
            std::fs::write(&path, picture::standalone(&anomaly.svg())).map_err(|error| io_error::at(&path, error))?;
            if print_paths {
                println!("  drawn: {}", path.display());
            }
        }
        Ok(())
    }

    fn line(&self) -> VerdictJson<'_> {
        let reason = match (self.differing_run(), &self.report.verdict) {
            (Some(run), _) if !run.reasons.is_empty() => Some(run.reasons.join("; ")),
            (_, Verdict::Unknown { reason, .. }) => Some(reason.clone()),
            _ => None,
        };
        VerdictJson {
            file: self.path.display().to_string(),
            workload: self.workload,
            model: self.report.model,
            verdict: self.run.as_ref().map_or(self.report.verdict.name(), |run| run.verdict.name()),
            reason,
            history_verdict: self.run.as_ref().map(|run| run.history_verdict.name()),
            operations: self.report.operations,
            seconds: self.seconds,
            skipped: self.skipped.as_ref().map(|(count, _)| *count),
            remark: self.remark.as_deref(),
            witness: self.report.anomalies.first().map(|anomaly| self.witness(anomaly)),
            anomalies: self.report.anomalies.iter().map(|anomaly| self.witness(anomaly)).collect(),
            isolation: self.isolation(),
            certificate: self.certificate.as_ref(),
        }
    }

    fn isolation(&self) -> Option<IsolationJson<'_>> {
        let isolation = self.report.isolation.as_ref()?;
        let found = isolation.found.iter().map(|found| AnomalyJson {
            name: &found.name,
            count: found.count,
            witness: found.witness.as_ref().map(|anomaly| self.witness(anomaly)),
        });
        Some(IsolationJson {
            levels: isolation.levels.iter().map(|(name, verdict)| (*name, verdict.name())).collect(),
            strongest: &isolation.strongest,
            weakest_violated: &isolation.weakest_violated,
            found: found.collect(),
        })
    }

    fn witness<'a>(&'a self, anomaly: &'a Anomaly) -> WitnessJson<'a> {
        WitnessJson {
            kind: anomaly.kind.name(),
            anomaly: &anomaly.title,
            story: &anomaly.story,
            operations: &anomaly.indices,
            steps: anomaly.indices.iter().filter_map(|index| self.steps.get(index)).collect(),
        }
    }
}

impl WitnessStep {
    fn from_operation(index: u32, operation: &Operation) -> WitnessStep {
        let value = |value: u64| if value == NIL { serde_json::Value::Null } else { value.into() };
        let request = &operation.request;
        let outcome = operation.completion.outcome;
        let argument = match request.function {
            history::Function::Cas => serde_json::Value::Array(vec![value(request.expected), value(request.argument)]),
            _ => value(request.argument),
        };
        WitnessStep {
            operation: index,
            process: operation.process.0,
            function: request.function.name().to_string(),
            argument,
            result: value(operation.completion.result),
            outcome: outcome.name(),
            invoked_ns: Some(operation.sent.0),
            completed_ns: (outcome != Outcome::Info).then_some(operation.done.0),
            process_name: None,
            shortened: false,
            lines: Vec::new(),
        }
    }

    fn from_event(index: u32, pair: &EventPair<'_>, events: &Events) -> WitnessStep {
        let completed = pair.complete.filter(|_| pair.outcome != Outcome::Info);
        let name = pair.invoke.process().map(|process| excerpt(&events.process_name(process)).into_owned());
        let mut argument = JsonBudget::new();
        let mut result = JsonBudget::new();
        WitnessStep {
            operation: index,
            process: pair.process,
            function: pair.function().to_string(),
            argument: argument.json(pair.invoke.value()),
            result: completed
                .filter(|_| pair.outcome == Outcome::Ok)
                .map_or(serde_json::Value::Null, |it| result.json(it.value())),
            outcome: pair.outcome.name(),
            invoked_ns: pair.invoke.time(),
            completed_ns: completed.and_then(|event| event.time()),
            process_name: name.filter(|name| *name != pair.process.to_string()),
            shortened: argument.is_exceeded || result.is_exceeded,
            lines: Vec::new(),
        }
    }

    /// `T0 in lines 1 and 3` for a transaction, as explanations name it; else `write in lines 1 and
    /// 3`.
    fn describe_lines(&self, kind: AnomalyType) -> String {
        let what =
            if kind == AnomalyType::IsolationAnomaly { format!("T{}", self.operation) } else { self.function.clone() };
        match self.lines[..] {
            [begin, end] if begin != end => format!("{what} in lines {begin} and {end}"),
            [begin, ..] => format!("{what} in line {begin}"),
            [] => what,
        }
    }
}

/// Fills in the file lines of each step.
fn add_lines(import: &Import, operations: &BTreeMap<u32, EventPair<'_>>, steps: &mut BTreeMap<u32, WitnessStep>) {
    let events = |pair: &EventPair<'_>| -> Vec<usize> {
        [Some(pair.invoke), pair.complete].into_iter().flatten().map(|event| event.at()).collect()
    };
    let event_indices: Vec<usize> = operations.values().flat_map(events).collect();
    let mut lines = import.lines(&event_indices).into_iter();
    for (index, pair) in operations {
        if let Some(step) = steps.get_mut(index) {
            step.lines = lines.by_ref().take(events(pair).len()).collect();
        }
    }
}

/// `1 operation`, `1 000 operations`.
pub fn operations(count: usize) -> String {
    format!("{} operation{}", base::units::show_count(count as u64), if count == 1 { "" } else { "s" })
}

/// Turns a value into JSON of a bounded size.
struct JsonBudget {
    bytes_left: usize,
    is_exceeded: bool,
}

impl JsonBudget {
    /// Room for a list of 4000 numbers. The step's lines say where the whole value is.
    fn new() -> JsonBudget {
        JsonBudget { bytes_left: 16_000, is_exceeded: false }
    }

    /// Deducts `bytes` from the budget if they fit, and returns whether they did.
    fn spend(&mut self, bytes: usize) -> bool {
        let left = self.bytes_left.checked_sub(bytes);
        self.bytes_left = left.unwrap_or(self.bytes_left);
        self.is_exceeded |= left.is_none();
        left.is_some()
    }

    fn text(&mut self, text: &str) -> String {
        if self.spend(text.len()) {
            return text.to_string();
        }
        let text = excerpt(text).into_owned();
        self.bytes_left = self.bytes_left.saturating_sub(text.len());
        text
    }

    /// Converts a value. Names become strings; lists and maps are truncated when the budget is
    /// spent.
    fn json(&mut self, value: Value<'_>) -> serde_json::Value {
        const ITEM_BYTES: usize = 4;
        if let Some(number) = value.integer() {
            number.into()
        } else if let Some(word) = value.word() {
            self.text(word).into()
        } else if value.is_sequence() {
            value.items().map_while(|item| self.spend(ITEM_BYTES).then(|| self.json(item))).collect()
        } else if value.is_map() {
            let entry = |(key, value): (Value<'_>, Value<'_>)| {
                self.spend(ITEM_BYTES).then(|| (self.text(&key.to_string()), self.json(value)))
            };
            value.pairs().map_while(entry).collect()
        } else {
            serde_json::Value::Null
        }
    }
}
