//! `assize try`: prints the request, the raw response and the outcome of one operation of each kind.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use base::NodeId;
use base::escape::shell_word;
use drivers::http::http1::{self, ResponseContext};
use history::{Answer, Datum, ErrorKind, Function, Outcome};
use plan::secret::{is_secret_name, redact, redact_response, register_fields};
use run::{Event, PlanSource, RunError, RunRequest};
use runner::folder::{create_runs_subfolder, log_tail, short_path};
use runner::trial::{CallTrial, Exchange, Transfer, Trial, TriedCall};
use terminal::exit::{CliResult, Exit, stop_on_signals};
use terminal::output::printable;
use workload::custom;
use workload::scenario::POLL_PENDING;

use crate::arguments::Setting;

/// How much of a request or a response is shown.
const MAX_LINES: usize = 25;

const LOG_LINES: usize = 8;

pub fn command(plan: &str, set: &[Setting], runs: &Path) -> CliResult {
    if plan.ends_with(".yaml") || plan.ends_with(".yml") {
        let file = shell_word(plan);
        return Err(Exit::Usage.error(format!(
            "`try` needs a plan; draft one with `assize new system NAME --from {file}`, or record a visit with \
             `assize run {file} --record visit.har`"
        )));
    }
    let (name, text) = crate::run::plan_text(plan)?;
    let parsed = run::read_plan(&PlanSource { name: &name, text: &text, set, seed: None }).map_err(RunError::Plan)?;
    if parsed.backend.name == "simulated" {
        return Err(Exit::Usage.error("simulated nodes exchange no bytes; add `--set testbed=auto`"));
    }
    let _names = parsed.system.use_node_names();
    let nodes = NodeId::all(parsed.system.info().serving_nodes()).map(|node| node.to_string());
    let servers = Vec::from_iter(nodes.chain(parsed.system.further_hosts.iter().map(|host| host.authority.clone())));
    let agreement = if parsed.load.workload.is_custom() { " as the script says" } else { "" };
    let warnings = parsed.warnings.clone();
    let has_tests = parsed.settings.has("tests");
    let stop = stop_on_signals()?;
    let runs = create_runs_subfolder(runs, "try").map_err(RunError::from)?;
    let trial = runner::trial::execute(&run::REGISTRY, RunRequest::new(parsed, &runs, &stop), &mut show_event)?;
    let responses = trial.exchanges.iter().flat_map(|exchange| &exchange.transfers).filter(|it| !it.is_request);
    responses.for_each(|response| register_fields(&String::from_utf8_lossy(&decoded(response))));
    trial.exchanges.iter().for_each(|exchange| show_exchange(exchange, &servers));
    if let Some(Ok(lines)) = &trial.script {
        println!("\n{}", Vec::from_iter(lines.iter().map(|line| printable(line))).join("\n"));
    }
    show_probes_and_actions(&trial);
    for problem in &trial.problems {
        println!("\n{} {}", problem.node, problem.text);
        problem.evidence.iter().for_each(|line| println!("  {}", printable(line)));
    }
    // The notes at the start have scrolled away by now.
    warnings.iter().for_each(|warning| println!("\nwarning: {}", printable(warning)));
    if !trial.untried_steps.is_empty() {
        println!("\nsteps that were not tried: {}", printable(&format!("`{}`", trial.untried_steps.join("`, `"))));
    }
    if has_tests {
        println!("\nthe commands of `[tests]` were not tried");
    }
    if let Some(objection) = objection(&trial) {
        show_logs(&trial);
        println!("\n{}", Vec::from_iter(objection.lines().map(printable)).join("\n"));
        return Ok(Exit::Unknown);
    }
    let result = match trial.script {
        Some(_) => "the plan is ready for a run".into(),
        None if trial.calls.iter().any(|call| call.error.is_some()) => {
            "every operation was answered, but not every action or read of a replica has worked".into()
        }
        None if trial.untried_steps.is_empty() => format!("every operation was answered{agreement}"),
        None => "every operation was answered, but not every step was sent".into(),
    };
    println!("\n{result}; next: assize run {}", shell_word(plan));
    Ok(Exit::Success)
}

/// Why the trial does not approve the plan.
fn objection(trial: &Trial) -> Option<String> {
    const NOT_READY: &str = "the plan is not ready for a run";
    if let Some(mistake) = &trial.mistake {
        let evidence = String::from_iter(mistake.evidence.iter().map(|line| format!("\n  {}", line.text)));
        return Some(format!("{NOT_READY}: {}{evidence}", mistake.detail));
    }
    let logs = format!("the logs are in {}", short_path(&trial.folder));
    let has_crash = trial.problems.iter().any(|problem| !problem.survived);
    let failed = trial.exchanges.iter().filter(|exchange| !exchange.is_success()).count();
    match &trial.script {
        Some(Err(why)) => Some(format!("{NOT_READY}: {why}")),
        Some(Ok(_)) => has_crash.then(|| format!("a node has ended; {logs}")),
        None if trial.exchanges.is_empty() => Some(format!("no operation was sent, so nothing was tried; {logs}")),
        None if failed > 0 || has_crash => {
            Some(format!("{failed} of {} operations failed; {logs}", trial.exchanges.len()))
        }
        None => broken_probe(trial).or_else(|| first_gap(trial)).map(|why| format!("{NOT_READY}: {why}")),
    }
}

/// The first action, hook or service that has failed, and how a plan accepts that.
fn first_gap(trial: &Trial) -> Option<String> {
    let sentence = trial.untested.open().next()?.finding().sentence();
    Some([vec![sentence], trial.untested.closing_lines()].concat().join("\n"))
}

/// A probe that works on no node. Single nodes may need more time.
fn broken_probe(trial: &Trial) -> Option<String> {
    if trial.leaders.as_ref().is_some_and(Vec::is_empty) {
        return Some("no node has passed `system.leader`".into());
    }
    [TriedCall::Replica, TriedCall::ReplicaLog].iter().find_map(|kind| {
        let mut calls = trial.calls.iter().filter(|it| it.call == *kind).peekable();
        let has_always_failed = calls.peek().is_some() && calls.all(|call| call.error.is_some());
        has_always_failed.then(|| format!("{} has failed on every node", call_name(kind)))
    })
}

fn show_probes_and_actions(trial: &Trial) {
    let leaders = trial.leaders.iter().map(|leaders| match &leaders[..] {
        [] => "leader: none".into(),
        [leader] => format!("leader: {leader}"),
        several => format!("warning: {} all claim to lead, so no fault can aim at the leader", several.join(", ")),
    });
    let describe = |CallTrial { call, node, error }: &CallTrial| match error {
        None => format!("{} works on {node}", call_name(call)),
        Some(error) => format!("warning: {} has failed on {node}: {error}", call_name(call)),
    };
    let lines = Vec::from_iter(leaders.chain(trial.calls.iter().map(describe)).map(|line| printable(&line)));
    if !lines.is_empty() {
        println!("\n{}", lines.join("\n"));
    }
}

fn call_name(call: &TriedCall) -> String {
    match call {
        TriedCall::Replica => "`system.replica`".into(),
        TriedCall::ReplicaLog => "`system.replica.log`".into(),
        TriedCall::Action(name) => format!("the action `{name}`"),
    }
}

fn show_event(event: &Event) {
    match event {
        Event::Started { system, nodes, testbed, .. } => {
            println!("starting {system}, nodes: {nodes}, testbed: {testbed}")
        }
        Event::Ready { seconds } => println!("ready after {seconds:.1} s"),
        Event::Note { text } => println!("note: {text}"),
        _ => {}
    }
}

/// `servers` has the names of the nodes, and after them those of further hosts.
fn show_exchange(exchange: &Exchange, servers: &[String]) {
    show_notes(&exchange.notes_before);
    let request = exchange.invocation.request;
    let value = exchange.invocation.value().recorded().clone();
    let own_name = custom::name(&exchange.invocation);
    let title = match exchange.step.as_deref().or(own_name) {
        Some(name) if own_name.is_some() => format!("{name}, key {}", request.key),
        Some(step) => format!("step `{step}`"),
        None if value.is_nil() => format!("{} key {}", request.function, request.key),
        None if request.function == Function::Txn => format!("txn {value}"),
        None => format!("{} {value}, key {}", request.function, request.key),
    };
    let attempts = if exchange.attempts > 1 { format!(" (attempt {})", exchange.attempts) } else { String::new() };
    println!("\n{}{}{attempts}", printable(&title), if exchange.is_repeated { " again" } else { "" });
    let max_lines = if exchange.is_repeated && exchange.is_success() { 1 } else { MAX_LINES };
    for transfer in &exchange.transfers {
        let server = servers.get(transfer.node.index()).cloned().unwrap_or_else(|| transfer.node.to_string());
        show_transfer(transfer, &printable(&server), max_lines);
    }
    match &exchange.answer {
        Some(answer) if exchange.step.is_some() && answer.is_ok() => {
            show_step(exchange.invocation.body.recorded(), answer)
        }
        Some(answer) if custom::is_refusal(&exchange.invocation, answer) => println!("  understood as: refused"),
        Some(answer) if own_name.is_some() && answer.is_ok() => println!("  understood as: ok"),
        answer => {
            println!("  understood as: {}", answer.as_ref().map_or("not sent".into(), |it| printable(&describe(it))))
        }
    }
    show_notes(&exchange.notes_after);
}

fn show_notes(notes: &[String]) {
    let shown = notes.iter().take(MAX_LINES).map(|note| printable(note));
    let more = notes.len().checked_sub(MAX_LINES + 1).map(|more| format!("and {} more", more + 1));
    if !notes.is_empty() {
        println!("\n{}", Vec::from_iter(shown.chain(more).map(|note| format!("-- {note}"))).join("\n"));
    }
}

/// Prints the checks of a scenario step, and the values that it extracted.
fn show_step(step: &Datum, answer: &Answer) {
    let result = answer.body.recorded();
    let until = step.get("until").map(describe_checks);
    if answer.completion.result == POLL_PENDING {
        return println!("  not yet: {}", printable(&until.unwrap_or_default().join(", ")));
    }
    for (name, value) in result.get("took").map_or(&[][..], Datum::pairs) {
        println!("  took {}", printable(&format!("{} = {value}", name.text().unwrap_or_default())));
    }
    if let Some(failure) = result.get("wrong").and_then(Datum::text) {
        return println!("  check failed: {}", printable(failure));
    }
    if let Some(redirect) = result.get("redirect").and_then(Datum::text) {
        return println!("  no success: {}; if that is right, expect it with `check.status`", printable(redirect));
    }
    let others = step.get("checks").map_or(&[][..], Datum::items).iter().flat_map(describe_checks);
    let checks = Vec::from_iter(until.into_iter().flatten().chain(describe_checks(step)).chain(others));
    if !checks.is_empty() {
        println!("  checked {}", printable(&checks.join(", ")));
    }
    println!("  understood as: ok");
}

fn describe_checks(check: &Datum) -> Vec<String> {
    let keys = ["status", "text", "not_text", "regex", "not_regex", "in", "json", "includes", "json_regex"]
        .into_iter()
        .chain(["present", "absent", "min_size", "max_size"]);
    let within = check.get("within_ns").and_then(Datum::integer).map(|nanos| Duration::from_nanos(nanos as u64));
    let within = within.map(|limit| format!("within {limit:?}"));
    keys.filter_map(|key| Some(format!("{key} {}", check.get(key)?))).chain(within).collect()
}

fn describe(answer: &Answer) -> String {
    let completion = answer.completion;
    let value = answer.value().recorded().clone();
    let detail = if value.is_nil() { String::new() } else { format!(", {value}") };
    match completion.outcome {
        Outcome::Ok if value.is_nil() => "ok, no value".into(),
        Outcome::Ok => format!("ok, value {value}"),
        Outcome::Fail if completion.error == ErrorKind::Other => format!("fail (no effect){detail}"),
        Outcome::Fail => format!("fail (no effect), {}{detail}", completion.error),
        _ => format!("info (the effect is unknown), {}{detail}", completion.error),
    }
}

fn show_transfer(transfer: &Transfer, server: &str, max_lines: usize) {
    let arrow = if transfer.is_request { '>' } else { '<' };
    let bytes = decoded(transfer);
    let chunks = bytes.utf8_chunks();
    let text = redact_response(
        &chunks.map(|chunk| format!("{}{}", chunk.valid(), chunk.invalid().escape_ascii())).collect::<String>(),
    );
    let lines: Vec<&str> = text.lines().collect();
    for line in lines.iter().take(max_lines) {
        let secret_header =
            line.split_once(": ").filter(|(name, _)| !name.contains([' ', '"']) && is_secret_name(name));
        let line = secret_header
            .map_or_else(|| printable(&with_escapes(line)), |(name, _)| format!("{}: [redacted]", printable(name)));
        println!("{}", format!("  {server} {arrow} {line}").trim_end());
    }
    if lines.len() > max_lines && max_lines > 1 {
        println!("  {server} {arrow} ({} bytes in all)", transfer.bytes.len());
    }
}

/// Its bytes, with the body of an HTTP response joined from its chunks and decompressed.
fn decoded(transfer: &Transfer) -> Vec<u8> {
    let bytes = &transfer.bytes;
    let response = http1::read_final_response(bytes, ResponseContext { head: false, ended: true });
    let head_end = bytes.windows(4).position(|window| window == b"\r\n\r\n");
    match (response, head_end) {
        (Ok(Some((response, length))), Some(at)) => [&bytes[..at + 4], &response.body, &bytes[length..]].concat(),
        _ => bytes.clone(),
    }
}

/// Shows the end of the logs of the nodes and client programs of the operations that failed.
fn show_logs(trial: &Trial) {
    let failed = trial.exchanges.iter().filter(|exchange| !exchange.is_success());
    let nodes: BTreeSet<String> =
        failed.flat_map(|exchange| &exchange.transfers).map(|transfer| transfer.node.to_string()).collect();
    for node in nodes {
        let is_shown = trial.problems.iter().any(|problem| problem.node == node);
        let node_log = (!is_shown).then(|| format!("nodes/{node}/log"));
        for log in node_log.into_iter().chain([format!("clients/p0-{node}.log")]) {
            let lines = log_tail(&trial.folder.join(&log), 0, LOG_LINES);
            if !lines.is_empty() {
                println!("\nthe end of {log}:");
                lines.iter().for_each(|line| println!("  | {}", printable(line)));
            }
        }
    }
}

/// Shows the control characters of a protocol's bytes as escapes, like those that are not UTF-8.
fn with_escapes(line: &str) -> String {
    let escape = |c: char| if c.is_control() { format!("\\x{:02x}", u32::from(c)) } else { c.to_string() };
    redact(line).chars().map(escape).collect()
}
