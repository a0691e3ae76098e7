//! Translates the options of `assize maelstrom test` to the TOML text of a plan, with Maelstrom's
//! defaults.

use std::fmt::Write as _;

use check::txn::Level;
use drivers::maelstrom::{LatencyDistribution, MaelstromWorkload, Topology, nemesis};
use plan::toml_text;

use super::options::MaelstromOptions;

/// The number of nodes for which virtual time has addresses.
const MAX_NODES: usize = 250;
/// The largest rate, and the longest time in seconds or latency in milliseconds.
const MAX_NUMBER: f64 = 1e6;
const MAX_CLIENTS: usize = 10_000;

/// Consumers commit and reassign more often than in the default mix, as Maelstrom's do.
const KAFKA_MIX: &str = "\n[workload.mix]\nsend = \"45%\"\npoll = \"40%\"\ncommit = \"11%\"\nassign = \"4%\"\n";

/// A plan, and the options that had no effect on it.
pub struct Translation {
    /// The plan as TOML.
    pub text: String,
    /// One for each ignored option.
    pub warnings: Vec<String>,
}

/// Translates the options.
///
/// # Errors
/// If an option is invalid; only the first is reported.
pub fn translate(options: &MaelstromOptions) -> Result<Translation, String> {
    check_numbers(options)?;
    let dialect = choice("workload", &options.workload, MaelstromWorkload::NAMES)?;
    let names = names(options)?;
    let mut writer = PlanWriter { options, dialect, names, text: String::new(), warnings: Vec::new() };
    let kinds = writer.nemesis_kinds()?;
    writer.system(&kinds)?;
    writer.client()?;
    writer.workload();
    writer.load(&kinds)?;
    writer.objectives()?;
    writer.warn_of_other_options();
    Ok(Translation { text: writer.text, warnings: writer.warnings })
}

struct PlanWriter<'a> {
    options: &'a MaelstromOptions,
    dialect: MaelstromWorkload,
    names: Vec<String>,
    text: String,
    warnings: Vec<String>,
}

impl PlanWriter<'_> {
    fn line(&mut self, line: impl std::fmt::Display) {
        let _ = writeln!(self.text, "{line}");
    }

    fn ignore(&mut self, option: &str, reason: &str) {
        self.warnings.push(format!("`{option}` is ignored: {reason}"));
    }

    fn ignore_for_workload(&mut self, option: &str) {
        self.ignore(option, &format!("it does not apply to the workload `{}`", self.dialect.name()));
    }

    fn uses_real_clock(&self) -> bool {
        self.options.clock == "real"
    }

    fn has_transactions(&self) -> bool {
        matches!(self.dialect, MaelstromWorkload::TxnListAppend | MaelstromWorkload::TxnRwRegister)
    }

    fn nemesis_kinds(&mut self) -> Result<Vec<&'static str>, String> {
        let known = nemesis::KINDS.map(|kind| (kind, kind));
        let mut kinds = Vec::new();
        for name in words(&self.options.nemesis) {
            match choice("nemesis", name, &known)? {
                "partition" if self.names.len() == 1 => self.ignore("--nemesis partition", "there is only one node"),
                kind => kinds.push(kind),
            }
        }
        Ok(kinds)
    }

    fn system(&mut self, kinds: &[&str]) -> Result<(), String> {
        let options = self.options;
        let workload = toml_text::string(&options.workload);
        let testbed = if self.uses_real_clock() { "loopback" } else { "virtual" };
        self.line(format!("name = {workload}\ntestbed = \"{testbed}\"\n\n[system]\nkind = \"maelstrom\""));
        self.line(format!("workload = {workload}\nbin = {}", toml_text::string(&options.bin)));
        self.line(format!("args = {}\nnames = {}", toml_text::list(&options.arguments), toml_text::list(&self.names)));
        choice("latency distribution", &options.latency_dist, LatencyDistribution::NAMES)?;
        self.line(format!("latency = \"{}us\"", (options.latency * 1000.0).round()));
        self.line(format!("latency_dist = {}", toml_text::string(&options.latency_dist)));
        if let Some(topology) = &options.topology {
            choice("topology", topology, Topology::NAMES)?;
            match self.dialect {
                MaelstromWorkload::Broadcast => self.line(format!("topology = {}", toml_text::string(topology))),
                _ => self.ignore_for_workload("--topology"),
            }
        }
        if let Some(share) = self.availability(kinds)? {
            self.line(format!("availability = \"{}%\"", (share * 1e8).round() / 1e6));
        }
        let logs =
            [("stderr", options.log_stderr), ("net_send", options.log_net_send), ("net_recv", options.log_net_recv)];
        for (name, _) in logs.into_iter().filter(|(_, wanted)| *wanted) {
            if options.quiet || options.times.is_some_and(|times| times > 1) {
                let reason = "only verdicts are printed; the run folder has `nodes/*/log` and `messages.jsonl`";
                self.ignore(&format!("--log-{}", name.replace('_', "-")), reason);
            } else {
                self.line(format!("log_{name} = true"));
            }
        }
        Ok(())
    }

    /// The share of requests that must succeed.
    fn availability(&self, kinds: &[&str]) -> Result<Option<f64>, String> {
        match self.options.availability.as_deref() {
            // Maelstrom's checker wants every echo back. A node that is down cannot send one.
            None => Ok((self.dialect == MaelstromWorkload::Echo && kinds.iter().all(|kind| *kind == "partition"))
                .then_some(1.0)),
            Some("total") => Ok(Some(1.0)),
            Some(share) => match share.parse::<f64>() {
                Ok(share) if (0.0..=1.0).contains(&share) => Ok(Some(share)),
                _ => Err("`--availability` is `total`, or a number from 0 to 1".into()),
            },
        }
    }

    fn client(&mut self) -> Result<(), String> {
        let text = &self.options.concurrency;
        let (number, multiplier) =
            text.strip_suffix('n').map_or((text.as_str(), 1), |number| (number, self.names.len()));
        let processes = number.parse::<usize>().ok().and_then(|number| number.checked_mul(multiplier));
        let processes = processes.filter(|processes| (1..=MAX_CLIENTS).contains(processes)).ok_or_else(|| {
            format!("`{text}` is no concurrency; write it like `10` or `2n`, for 1 to {MAX_CLIENTS} clients")
        })?;
        // Maelstrom's timeouts.
        let timeout_ms =
            if self.dialect == MaelstromWorkload::LinKv { (10.0 * self.options.latency).max(1000.0) } else { 5000.0 };
        self.line(format!("\n[client]\nprocesses = {processes}\ntimeout = \"{}ms\"", timeout_ms.round()));
        Ok(())
    }

    fn workload(&mut self) {
        let options = self.options;
        let dialect = self.dialect;
        let has_transactions = self.has_transactions();
        self.line(format!("\n[workload]\nkind = \"{}\"", dialect.workload()));
        if dialect == MaelstromWorkload::GCounter {
            self.line("least = 0");
        }
        let has_keys = has_transactions || matches!(dialect, MaelstromWorkload::LinKv | MaelstromWorkload::Kafka);
        // With more registers, clients would rarely contend.
        let few_keys = (dialect == MaelstromWorkload::LinKv).then_some(2);
        let settings = [
            ("--key-count", "keys", has_keys, options.key_count, few_keys),
            ("--max-txn-length", "length", has_transactions, options.max_txn_length, Some(4)),
            ("--max-writes-per-key", "writes_per_key", has_transactions, options.max_writes_per_key, Some(16)),
        ];
        for (option, key, applies, given, default) in settings {
            match given.or(default) {
                Some(value) if applies => self.line(format!("{key} = {value}")),
                _ if given.is_some() => self.ignore_for_workload(option),
                _ => {}
            }
        }
        if dialect == MaelstromWorkload::Kafka {
            self.text.push_str(KAFKA_MIX);
        }
    }

    fn load(&mut self, kinds: &[&str]) -> Result<(), String> {
        let options = self.options;
        let load_ms = milliseconds(self.options.time_limit);
        if options.rate > 0.0 {
            self.line(format!("\n[load]\nprofile = \"poisson\"\nrate = \"{}/s\"", options.rate));
        } else {
            self.line(format!("\n[load]\nprofile = \"steps\"\nsteps = [\"0/s\"]\nevery = \"{load_ms}ms\""));
        }
        self.line(format!("\n[phases]\nwarmup = \"0s\"\nload = \"{load_ms}ms\""));
        // Without faults, Maelstrom lets none of these workloads settle. In virtual time the
        // default of ten seconds is free.
        let answers_at_once = self.has_transactions()
            || matches!(
                self.dialect,
                MaelstromWorkload::Echo | MaelstromWorkload::UniqueIds | MaelstromWorkload::LinKv
            );
        if self.uses_real_clock() && answers_at_once && kinds.is_empty() {
            self.line("settle = \"300ms\"");
        }
        let interval_ms = milliseconds(options.nemesis_interval.unwrap_or(10.0));
        self.text.push_str(&nemesis::faults(kinds, interval_ms, load_ms)?);
        Ok(())
    }

    fn objectives(&mut self) -> Result<(), String> {
        let workload_models =
            check::Workload::find(self.dialect.workload()).map_or(&[][..], |workload| workload.models);
        let is_any_model = |name: &str| check::WORKLOADS.iter().any(|workload| workload.models.contains(&name));
        let mut models: Vec<String> = Vec::new();
        for name in words(&self.options.consistency_models) {
            if workload_models.contains(&name) {
                models.push(name.into());
            } else if is_any_model(name) && !self.has_transactions() {
                self.ignore_for_workload(&format!("--consistency-models {name}"));
            } else {
                let hint = plan::nearest(name, workload_models.iter().copied())
                    .map_or("`assize list models` shows them".into(), |near| format!("did you mean `{near}`?"));
                return Err(format!("there is no consistency model `{name}` for `{}`; {hint}", self.dialect.name()));
            }
        }
        // As in Maelstrom, only the models decide about losses, and only `--availability` about errors.
        self.line("\n[objectives]\nlost_writes = \"any\"");
        if self.options.rate > 0.0 {
            self.line("error_share = \"100%\"");
        }
        if let Some((model, others)) = strongest(models).split_first() {
            self.line(format!("model = {}", toml_text::string(model)));
            if !others.is_empty() {
                self.line(format!("other_models = {}", toml_text::list(others)));
            }
        }
        Ok(())
    }

    fn warn_of_other_options(&mut self) {
        let options = self.options;
        if options.nemesis_interval.is_some() && options.nemesis.is_empty() {
            self.ignore("--nemesis-interval", "there is no `--nemesis`");
        }
        if options.latency_dist != "constant" && options.latency == 0.0 {
            self.ignore("--latency-dist", "there is no `--latency`");
        }
        if options.node_count.is_some() && (!options.nodes.is_empty() || options.nodes_file.is_some()) {
            self.ignore(
                if options.nodes.is_empty() { "--nodes-file" } else { "--nodes" },
                "`--node-count` overrides it",
            );
        }
        let jepsen = &options.jepsen;
        let unused = [
            ("--username", jepsen.username.is_some()),
            ("--password", jepsen.password.is_some()),
            ("--ssh-private-key", jepsen.ssh_private_key.is_some()),
            ("--strict-host-key-checking", jepsen.strict_host_key_checking),
            ("--no-ssh", jepsen.no_ssh),
            ("--leave-db-running", jepsen.leave_db_running),
        ];
        for (option, _) in unused.into_iter().filter(|(_, given)| *given) {
            self.ignore(option, "nodes run on this machine and end with the test");
        }
        if jepsen.logging_json {
            self.ignore("--logging-json", "the run folder has `events.jsonl` and `results.json`");
        }
    }
}

fn check_numbers(options: &MaelstromOptions) -> Result<(), String> {
    let numbers = [
        ("--rate", options.rate, 0.0),
        ("--latency", options.latency, 0.0),
        ("--time-limit", options.time_limit, 0.001),
        ("--nemesis-interval", options.nemesis_interval.unwrap_or(10.0), 0.001),
    ];
    match numbers.into_iter().find(|(_, number, min)| !(*min..=MAX_NUMBER).contains(number)) {
        Some((option, _, min)) => Err(format!("`{option}` must be from {min} to {MAX_NUMBER}")),
        None => Ok(()),
    }
}

/// Leaves out the models that another one of the list implies.
fn strongest(models: Vec<String>) -> Vec<String> {
    let implies = |strong: &str, weak: &str| {
        strong == weak || Level::find(strong).zip(Level::find(weak)).is_some_and(|(strong, weak)| strong.contains(weak))
    };
    let mut kept: Vec<String> = Vec::new();
    for model in models {
        if !kept.iter().any(|known| implies(known, &model)) {
            kept.retain(|known| !implies(&model, known));
            kept.push(model);
        }
    }
    kept
}

/// Maelstrom counts nodes from 0 if it is given their number, and from 1 if not.
fn names(options: &MaelstromOptions) -> Result<Vec<String>, String> {
    let numbered = |numbers: std::ops::Range<usize>| numbers.map(|number| format!("n{number}")).collect();
    let names: Vec<String> = match (options.node_count, &options.nodes_file) {
        (Some(count), _) => numbered(0..count.min(MAX_NODES + 1)),
        (None, None) if options.nodes.is_empty() => numbered(1..6),
        (None, file) => {
            let read = |file: &std::path::PathBuf| {
                base::text::read(file).map_err(|error| base::io_error::at(file, error).to_string())
            };
            let listed = file.as_ref().map(read).transpose()?.unwrap_or_default();
            listed.split_whitespace().chain(words(&options.nodes)).map(str::to_string).collect()
        }
    };
    if !(1..=MAX_NODES).contains(&names.len()) {
        return Err(format!("there must be 1 to {MAX_NODES} nodes"));
    }
    Ok(names)
}

/// The items of a list with commas, without the spaces around them.
fn words(items: &[String]) -> impl Iterator<Item = &str> {
    items.iter().map(|item| item.trim()).filter(|item| !item.is_empty())
}

fn choice<T: Copy>(what: &str, name: &str, known: &[(&str, T)]) -> Result<T, String> {
    known.iter().find(|(known, _)| *known == name).map(|(_, value)| *value).ok_or_else(|| {
        let names: Vec<&str> = known.iter().map(|(name, _)| *name).collect();
        format!("there is no {what} `{name}`; choose one of {}", names.join(", "))
    })
}

fn milliseconds(seconds: f64) -> u64 {
    (seconds * 1000.0).round() as u64
}
