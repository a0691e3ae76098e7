//! Declares every subcommand and option for clap. The doc comments here are the text of `--help`.
//!
//! Old spellings of options stay as hidden aliases, because scripts depend on them.

use std::path::PathBuf;

use clap::{Args, CommandFactory, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;

use crate::help;

/// The whole command line.
#[derive(Parser, Debug)]
#[command(
    name = "assize",
    version,
    about = "A test bench for distributed systems: deploy, load, inject faults, check the history",
    after_help = help::assize(),
)]
pub struct Arguments {
    /// What to do; without it, the default plan is run.
    #[command(subcommand)]
    pub command: Option<Command>,
    #[command(flatten)]
    pub run: RunOptions,
}

/// One `--set KEY=VALUE`.
pub type Setting = (String, String);

/// The parser of the command line, with its subcommands grouped by task in `--help`.
pub fn parser() -> clap::Command {
    let root = Arguments::command();
    let template = help::root_template(&root);
    root.help_template(template)
}

/// The parser without hidden subcommands, which clap would otherwise offer in completions.
pub fn parser_for_completions() -> clap::Command {
    let whole = Arguments::command();
    let subcommands = whole.get_subcommands().filter(|command| !command.is_hide_set()).cloned();
    clap::Command::new("assize")
        .version(env!("CARGO_PKG_VERSION"))
        .args(whole.get_arguments().cloned())
        .groups(whole.get_groups().cloned())
        .subcommands(subcommands)
}

/// The subcommands. The first paragraph of each is its line in `assize --help`: keep it short, and
/// add the subcommand to a group in [`help::GROUPS`].
#[derive(Subcommand, Debug)]
pub enum Command {
    /// Run a plan: deploy, load, inject faults, check, report
    #[command(after_help = help::RUN)]
    Run {
        /// The plan: a file, or the name of a built-in plan (`assize list plans`)
        plan: Option<String>,
        #[command(flatten)]
        options: RunOptions,
    },
    /// Start a plan's system and show one operation of each kind
    #[command(after_help = help::TRY)]
    Try {
        /// The plan: a file, or the name of a built-in plan
        plan: String,
        /// Override a setting of the plan, like `system.nodes=1`; can be repeated
        #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
        set: Vec<Setting>,
        /// Where run folders go; the logs are kept in its subfolder `try`
        #[arg(long, value_name = "FOLDER", default_value = "runs")]
        runs: PathBuf,
    },
    /// Test the security of the cluster that a plan starts
    #[command(after_help = crate::audit::help())]
    Audit(crate::audit::AuditOptions),
    /// Check recorded histories against a consistency model
    #[command(after_help = help::CHECK)]
    Check {
        /// Run folders or history files
        #[arg(required_unless_present = "questions")]
        paths: Vec<PathBuf>,
        #[command(flatten)]
        options: CheckOptions,
    },
    /// Run many cases as one test, with one report
    #[command(after_help = crate::suite::HELP)]
    Suite(crate::suite::SuiteOptions),
    /// Measure which bugs the cases of a suite catch
    #[command(after_help = crate::evaluate::HELP)]
    Evaluate(crate::evaluate::EvaluateOptions),
    /// Compare the speed of plans, or of values of one setting
    #[command(after_help = help::COMPARE)]
    Compare {
        /// The plans: files, or names of built-in plans. All are measured against the first
        #[arg(required = true, value_name = "PLAN")]
        plans: Vec<String>,
        #[command(flatten)]
        options: CompareOptions,
    },
    /// Find the highest rate at which a plan meets its objectives
    #[command(after_help = help::CAPACITY)]
    Capacity {
        /// The plan: a file, or the name of a built-in plan
        plan: String,
        #[command(flatten)]
        options: CapacityOptions,
    },
    /// Put load on a URL and measure latency, without a plan
    #[command(after_help = help::LOAD)]
    Load {
        /// `http://host:port/path` or `https://...`; several URLs are replicas that share the load
        #[arg(required = true, value_name = "URL")]
        urls: Vec<String>,
        #[command(flatten)]
        options: Box<crate::load::LoadOptions>,
    },
    /// Search reference protocols for bugs in a deterministic simulator
    #[command(before_help = help::sim_modes(), help_template = help::SIM_TEMPLATE, after_help = help::SIM)]
    Sim(SimOptions),
    /// Compare load-balancing rules with each other and with theory
    #[command(after_help = help::balance())]
    Balance(BalanceOptions),
    /// Run a load-balancing reverse proxy for HTTP servers
    #[command(after_help = help::PROXY)]
    Proxy(ProxyOptions),
    /// Test programs that speak Maelstrom's protocol (Gossip Glomers)
    #[command(after_help = help::MAELSTROM)]
    Maelstrom {
        /// What to do
        #[command(subcommand)]
        command: MaelstromCommand,
    },
    /// Compare hashing schemes: balance, moved keys, look-up time
    #[command(after_help = help::hashing())]
    Hashing(HashingOptions),
    /// List earlier runs, their failures and their trends
    #[command(after_help = crate::runs::HELP)]
    Runs(crate::runs::RunsOptions),
    /// Browse suites, runs, logs and trends in a local site
    #[command(after_help = crate::serve::HELP)]
    Serve(crate::serve::ServeOptions),
    /// Search for bugs with drawn faults, settings and crash points
    #[command(after_help = crate::explore::HELP)]
    Explore(crate::explore::ExploreOptions),
    /// Repeat a run in virtual time, and stop it to look at the nodes
    #[command(after_help = crate::replay::HELP)]
    Replay(crate::replay::ReplayOptions),
    /// Find the commit that caused a failure or a slowdown
    #[command(after_help = crate::bisect::HELP)]
    Bisect(crate::bisect::BisectOptions),
    /// Write the report of a run again
    Report {
        /// The run folder
        #[arg(default_value = "runs/latest")]
        run: PathBuf,
        /// Open it in a browser
        #[arg(long)]
        open: bool,
    },
    /// Convert a history, or its measurements, to another format
    #[command(after_help = help::EXPORT)]
    Export {
        /// A run folder, or a history file in any format that `assize check` reads
        #[arg(default_value = "runs/latest")]
        history: PathBuf,
        /// The output format. JSON Lines has assize's fields for a run, and Jepsen's for a file of
        /// events
        #[arg(long, value_enum, default_value = "jsonl")]
        format: ExportFormat,
    },
    /// Undo what killed runs left behind, run their pending heals, and with `--keep` remove old runs
    Clean {
        /// Also remove all but the newest N runs that passed. Other runs and baselines stay
        #[arg(long, value_name = "N")]
        keep: Option<usize>,
        /// Where the run folders are
        #[arg(long, value_name = "FOLDER", default_value = "runs", requires = "keep")]
        runs: PathBuf,
    },
    /// List systems, workloads, faults, models and plans
    List {
        /// One category; without it, an overview
        #[arg(value_enum)]
        category: Option<Category>,
        /// Print one JSON object, with an array for each category
        #[arg(long)]
        json: bool,
    },
    /// Create a plan from a template
    New {
        /// Which template
        #[arg(value_enum)]
        template: PlanTemplate,
        /// Its name; the file is NAME.toml
        name: String,
        /// Copy a built-in product, like `zookeeper`, into the folder NAME; or draft a plan for a Compose file
        #[arg(long, value_name = "SOURCE")]
        from: Option<String>,
    },
    /// Print completions for a shell
    #[command(after_help = help::COMPLETIONS)]
    Completions {
        /// The shell
        shell: Shell,
    },
    /// Write a plan from a HAR file, curl commands or a JMeter test plan
    Import(crate::import::ImportArguments),
    /// Print the test data that a plan generates
    Data(crate::data::DataOptions),
    /// Run one node of a reference protocol (started by the testbed)
    #[command(hide = true)]
    Node(NodeOptions),
    /// Run a built-in client program (started by the load engine)
    #[command(hide = true)]
    Client {
        /// The driver that it belongs to
        name: String,
        /// Its arguments
        arguments: Vec<String>,
    },
    /// Run the nodes of one host (started by the testbed `ssh`)
    #[command(hide = true)]
    Host {
        /// After this many milliseconds without the controller, it cleans up
        max_silence_ms: u64,
    },
    /// Be a load agent (started by its controller)
    #[command(hide = true)]
    Agent(crate::agent::AgentOptions),
    /// Probe whether virtual time works here (started by `list`)
    #[command(hide = true)]
    TryVirtual {
        /// A scratch folder
        folder: PathBuf,
    },
    /// Write the reference pages of the docs from the registries
    #[command(hide = true)]
    Reference {
        /// Fail if a page is out of date, and change nothing
        #[arg(long)]
        check: bool,
        /// Write the pages
        #[arg(long, conflicts_with = "check")]
        write: bool,
        /// The folder of the docs
        folder: PathBuf,
    },
}

/// Options of `run`.
#[derive(Args, Debug, Clone, Default)]
pub struct RunOptions {
    /// Repeat the schedule of this seed (operations, arrivals, faults)
    #[arg(long)]
    pub seed: Option<u64>,
    /// Override a setting of the plan, like `load.rate=2k/s`; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    pub set: Vec<Setting>,
    /// Run the nodes on these hosts through ssh, like `db1,db2,admin@db3`
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', conflicts_with = "spark")]
    pub hosts: Vec<String>,
    /// Run it N times, with consecutive seeds, and say how often it was valid
    #[arg(long, value_name = "N", conflicts_with = "until_invalid", value_parser = clap::value_parser!(u32).range(1..))]
    pub times: Option<u32>,
    /// Repeat it with consecutive seeds until a run is invalid
    #[arg(long)]
    pub until_invalid: bool,
    /// With `--times`, in virtual time: spread the seeds over the executors of this Spark master,
    /// like `local[4]`, and keep only the runs that fail
    #[arg(long, value_name = "MASTER", requires = "times", conflicts_with_all = ["until_invalid", "keep"])]
    pub spark: Option<String>,
    /// Refuse to start if a fault of the plan is not possible here, instead of leaving it out
    #[arg(long)]
    pub strict: bool,
    /// Print only the verdict
    #[arg(long, short)]
    pub quiet: bool,
    /// Print the event stream, one JSON object a line
    #[arg(long, conflicts_with = "quiet")]
    pub json: bool,
    /// Where run folders go
    #[arg(long, value_name = "FOLDER", default_value = "runs")]
    pub runs: PathBuf,
    /// After each run, remove all but the newest N runs there that passed. Other runs and baselines
    /// stay
    #[arg(long, value_name = "N", value_parser = at_least_one)]
    pub keep: Option<usize>,
}

/// Options of `compare`.
#[derive(Args, Debug, Clone)]
pub struct CompareOptions {
    /// Compare these values of a setting, like `system.nodes=1,3,5`
    #[arg(long, value_name = "KEY=V1,V2,...", conflicts_with = "baseline")]
    pub over: Option<String>,
    /// Compare one plan with runs of it that are kept in this folder, from `assize run --times` or
    /// an earlier comparison
    #[arg(long, value_name = "FOLDER")]
    pub baseline: Option<PathBuf>,
    /// Fail if a metric is significantly worse than the first row's by more than this, like `p99 >
    /// +10%` or `rate < -5%`; can be repeated. Metrics: rate, p50, p99, cpu, syncs, recovery
    #[arg(long, value_name = "CHANGE")]
    pub fail_if: Vec<String>,
    /// Run each plan N times; with fewer than six, no difference is significant
    #[arg(long, value_name = "N", default_value_t = 6, value_parser = clap::value_parser!(u32).range(1..=measure::MAX_PAIRS as i64))]
    pub times: u32,
    /// The seed of the first round; those of the others follow
    #[arg(long)]
    pub seed: Option<u64>,
    /// Override a setting of all plans, like `phases.load=5s`; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    pub set: Vec<Setting>,
    /// Print the comparison as one JSON object
    #[arg(long)]
    pub json: bool,
    /// Write the comparison as a page for a browser
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Where run folders go
    #[arg(long, value_name = "FOLDER", default_value = "runs")]
    pub runs: PathBuf,
}

/// Options of `capacity`.
#[derive(Args, Debug, Clone)]
pub struct CapacityOptions {
    /// How long each rate is measured, after the plan's warm-up
    #[arg(long, value_name = "TIME", default_value = "5s")]
    pub each: String,
    /// The first rate [default: the plan's own]
    #[arg(long, value_name = "RATE")]
    pub from: Option<String>,
    /// Search again for each of these values of a setting, like `client.processes=1,2,4,8`, and
    /// draw the curve. With six numbers or more, the universal scalability law is fitted to it
    #[arg(long, value_name = "KEY=V1,V2,...")]
    pub over: Option<String>,
    /// The seed of the first run; those of the others follow
    #[arg(long)]
    pub seed: Option<u64>,
    /// Override a setting of the plan, like `objectives.p99=20ms`; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    pub set: Vec<Setting>,
    /// Print the result as one JSON object
    #[arg(long)]
    pub json: bool,
    /// Where run folders go
    #[arg(long, value_name = "FOLDER", default_value = "runs")]
    pub runs: PathBuf,
}

/// Subcommands of `maelstrom`.
#[derive(Subcommand, Debug)]
pub enum MaelstromCommand {
    /// Start nodes, send them requests and check the history; takes Maelstrom's options
    #[command(after_help = help::MAELSTROM, args_override_self = true)]
    Test(Box<MaelstromOptions>),
    /// Browse the results of earlier tests, as with `assize serve`
    Serve {
        /// Where the run folders are
        #[arg(long, value_name = "FOLDER", default_value = "runs")]
        runs: PathBuf,
        #[arg(long, short = 'b', hide = true)]
        host: Option<String>,
        /// The port; 0 takes a free one
        #[arg(long, short, default_value_t = crate::serve::DEFAULT_PORT)]
        port: u16,
    },
}

/// Options of `maelstrom test`: Maelstrom's, and a few of assize's.
#[derive(Args, Debug)]
pub struct MaelstromOptions {
    /// What the nodes serve: `echo`, `unique-ids`, `broadcast`, `g-set`, `g-counter`, `pn-counter`,
    /// `lin-kv`, `txn-list-append`, `txn-rw-register` or `kafka`
    #[arg(short, long, default_value = "lin-kv")]
    pub workload: String,
    /// The program of a node; a name is looked up in the current folder, then in `PATH`
    #[arg(long)]
    pub bin: String,
    /// How many nodes, called n0, n1 and so on [default: five, called n1 to n5]
    #[arg(long, value_name = "N")]
    pub node_count: Option<usize>,
    /// The names of the nodes, with commas; `--node-count` goes before them
    #[arg(long, short = 'n', alias = "node", value_name = "NAMES", value_delimiter = ',')]
    pub nodes: Vec<String>,
    /// A file with names of nodes, one a line
    #[arg(long, value_name = "FILE")]
    pub nodes_file: Option<PathBuf>,
    /// How many concurrent clients: a number, or a multiple of the nodes like `2n`
    #[arg(long, default_value = "1n")]
    pub concurrency: String,
    /// Requests per second, of all clients together; with 0 the nodes run without requests
    #[arg(long, default_value_t = 5.0)]
    pub rate: f64,
    /// How many seconds the load lasts
    #[arg(long, value_name = "SECONDS", default_value_t = 60.0)]
    pub time_limit: f64,
    /// How many milliseconds a message takes between two nodes, on average
    #[arg(long, value_name = "MS", default_value_t = 0.0)]
    pub latency: f64,
    /// How much that varies: `constant`, `uniform` or `exponential`
    #[arg(long, value_name = "NAME", default_value = "constant")]
    pub latency_dist: String,
    /// What goes wrong: `partition`, `kill`, `pause`; several with commas
    #[arg(long, value_name = "FAULTS", value_delimiter = ',')]
    pub nemesis: Vec<String>,
    /// How many seconds a fault lasts at most, and about the time between two [default: 10]
    #[arg(long, value_name = "SECONDS")]
    pub nemesis_interval: Option<f64>,
    /// The topology that `broadcast` nodes are given: `grid`, `line`, `total`, `tree`, `tree2`,
    /// `tree3` or `tree4` [default: grid]
    #[arg(long, value_name = "NAME")]
    pub topology: Option<String>,
    /// Which share of the requests must succeed: `total`, or a number from 0 to 1
    #[arg(long, value_name = "SHARE")]
    pub availability: Option<String>,
    /// The consistency models to check, with commas [default for transactions: strict-serializable]
    #[arg(long, value_name = "MODELS", value_delimiter = ',')]
    pub consistency_models: Vec<String>,
    /// How many keys are used at once
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub key_count: Option<u32>,
    /// `virtual`, or `real`: by this machine's clock
    #[arg(long, value_name = "CLOCK", default_value = "virtual", value_parser = ["virtual", "real"])]
    pub clock: String,
    /// Run it up to N times, with consecutive seeds, until a run is invalid
    #[arg(long, alias = "seeds", visible_alias = "test-count", value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub times: Option<u32>,
    /// Repeat the run of this seed
    #[arg(long)]
    pub seed: Option<u64>,
    /// Print what nodes write to standard error; it is always in the run folder
    #[arg(long)]
    pub log_stderr: bool,
    /// Print every message that is sent
    #[arg(long)]
    pub log_net_send: bool,
    /// Print every message that arrives
    #[arg(long)]
    pub log_net_recv: bool,
    /// Most reads and writes of a transaction [default: 4]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub max_txn_length: Option<u32>,
    /// After about so many writes, transactions leave a key for a new one [default: 16]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub max_writes_per_key: Option<u32>,
    /// Print the plan that this is, and run nothing
    #[arg(long)]
    pub plan: bool,
    /// Print only the verdict
    #[arg(long, short)]
    pub quiet: bool,
    /// Where run folders go
    #[arg(long, value_name = "FOLDER", default_value = "runs")]
    pub runs: PathBuf,
    #[command(flatten)]
    pub jepsen: JepsenOptions,
    /// Arguments of the node; put `--` before those that begin with a dash
    #[arg(value_name = "ARGUMENT")]
    pub arguments: Vec<String>,
}

/// Options that Maelstrom inherits from Jepsen. They are accepted and ignored with a warning.
#[derive(Args, Debug)]
pub struct JepsenOptions {
    #[arg(long, hide = true)]
    pub username: Option<String>,
    #[arg(long, hide = true)]
    pub password: Option<String>,
    #[arg(long, hide = true)]
    pub ssh_private_key: Option<PathBuf>,
    #[arg(long, hide = true)]
    pub strict_host_key_checking: bool,
    #[arg(long, hide = true)]
    pub no_ssh: bool,
    #[arg(long, hide = true)]
    pub leave_db_running: bool,
    #[arg(long, hide = true)]
    pub logging_json: bool,
}

/// Options of `balance`.
#[derive(Args, Debug)]
pub struct BalanceOptions {
    /// How many servers
    #[arg(long, value_name = "N", default_value_t = 10)]
    pub servers: usize,
    /// How busy they are
    #[arg(long, value_name = "SHARE", default_value = "80%")]
    pub load: String,
    /// How many times slower than the others the first server is
    #[arg(long, value_name = "TIMES", default_value_t = 1)]
    pub slow: u32,
    /// Only this rule
    #[arg(long, value_name = "RULE", value_parser = rule)]
    pub rule: Option<::balance::Rule>,
    /// The seed of the simulated requests
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub seed: u64,
    /// Write a page with the queue of each server over time
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Print the results as one JSON object
    #[arg(long)]
    pub json: bool,
}

/// Options of `proxy`.
#[derive(Args, Debug)]
pub struct ProxyOptions {
    /// The address to listen on
    pub listen: String,
    /// The addresses of the servers
    #[arg(required = true, value_name = "SERVER")]
    pub servers: Vec<String>,
    /// How each request gets a server (`assize balance` shows what the rules do)
    #[arg(long, value_name = "RULE", default_value = "two-choices", value_parser = rule)]
    pub balance: ::balance::Rule,
    /// How long a server may take for an answer
    #[arg(long, value_name = "TIME", default_value = "60s")]
    pub timeout: String,
    /// Stop after this time
    #[arg(long = "for", value_name = "TIME")]
    pub length: Option<String>,
}

/// With `hashing --limit`: `125`, `125%` or `1.25`.
fn limit(text: &str) -> Result<u32, String> {
    let number = text.trim_end_matches('%').trim();
    let wrong = || format!("`{text}` is not a limit; write `125` for 125 % of its share");
    match (number.parse::<u32>(), number.parse::<f64>()) {
        (Ok(percent), _) => Ok(percent),
        (_, Ok(times)) if (1.0..100.0).contains(&times) && !text.ends_with('%') => Ok((times * 100.0).round() as u32),
        _ => Err(wrong()),
    }
}

/// Splits `KEY=VALUE`.
pub fn setting(text: &str) -> Result<Setting, String> {
    match text.split_once('=') {
        Some((key, value)) if !key.trim().is_empty() => Ok((key.trim().to_string(), value.trim().to_string())),
        _ => Err(format!("expected `KEY=VALUE`, not `{text}`")),
    }
}

/// A parameter of a protocol. The key may be written as in a plan: `system.heartbeat`.
fn system_setting(text: &str) -> Result<Setting, String> {
    setting(text.strip_prefix("system.").unwrap_or(text))
}

/// A setting of a workload. The key may be written as in a plan: `workload.initial`.
fn workload_setting(text: &str) -> Result<Setting, String> {
    setting(text.strip_prefix("workload.").unwrap_or(text))
}

fn at_least_one(text: &str) -> Result<usize, String> {
    text.parse().ok().filter(|number| *number > 0).ok_or_else(|| "expected a number of at least 1".to_string())
}

pub fn rule(text: &str) -> Result<::balance::Rule, String> {
    let names: Vec<&str> = ::balance::Rule::NAMES.iter().map(|(name, _)| *name).collect();
    let known = ::balance::Rule::NAMES.iter().find(|(name, _)| *name == text).map(|(_, rule)| *rule);
    known.ok_or_else(|| format!("the rules are {}", names.join(", ")))
}

/// Options of `node`.
#[derive(Args, Debug)]
pub struct NodeOptions {
    /// Which system: `raft-kv`
    pub system: String,
    /// Which node: `n1`
    #[arg(long)]
    pub id: String,
    /// The address to listen on
    #[arg(long)]
    pub listen: String,
    /// The addresses at which this node dials all nodes, in order, comma-separated
    #[arg(long)]
    pub peers: String,
    /// The folder of its data
    #[arg(long)]
    pub dir: PathBuf,
    /// `durable`, or `volatile:20ms`: unsynced writes stay in the process and are synced so often
    #[arg(long, default_value = "durable")]
    pub disk: String,
    /// The same on all nodes of one cluster and no other
    #[arg(long, default_value_t = 0)]
    pub cluster: u64,
    /// The seed of its random choices
    #[arg(long, default_value_t = 0)]
    pub seed: u64,
    /// A parameter of the protocol, like `heartbeat=50ms`; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    pub set: Vec<Setting>,
}

/// The formats of `export`.
#[derive(ValueEnum, Debug, Clone, Copy)]
pub enum ExportFormat {
    /// JSON Lines: one operation a line
    Jsonl,
    /// Jepsen's EDN: one event a line
    Edn,
    /// For spreadsheets: one operation a line, times in microseconds
    Csv,
    /// JMeter's results file, as CSV: one operation of the load a line
    Jtl,
    /// Latencies as HdrHistogram's interval log: a line a second of the load, and one for each
    /// function
    Hlog,
    /// The metrics of a run as OpenMetrics text, for Prometheus and others
    Openmetrics,
    /// For Spark and other engines: one operation a row. Needs the Python package
    Parquet,
}

/// The categories of `list`.
#[derive(ValueEnum, Debug, Clone, Copy, PartialEq, Eq)]
pub enum Category {
    /// Systems under test
    Systems,
    /// Reference protocols, which `assize sim` searches for bugs
    #[value(alias = "specimens")]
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
}

/// The templates of `new`.
#[derive(ValueEnum, Debug, Clone, Copy)]
pub enum PlanTemplate {
    /// A plan for the built-in Raft store
    Plan,
    /// A plan for your own system
    System,
}

/// Options of `check`.
#[derive(Debug, clap::Args)]
pub struct CheckOptions {
    /// The consistency model (`assize list models`); otherwise the workload's own
    #[arg(long)]
    pub model: Option<String>,
    /// The workload, instead of recognising it: `cas-register`, `list-append`, ...
    #[arg(long)]
    pub workload: Option<String>,
    /// The format of the files, instead of recognising it: `jepsen-edn`, `plume-text`, ...
    #[arg(long)]
    pub format: Option<String>,
    /// Override a setting of the workload, like `initial=0` or `workload.initial=0`; can be
    /// repeated
    #[arg(long, alias = "option", value_name = "KEY=VALUE", value_parser = workload_setting)]
    pub set: Vec<Setting>,
    /// Skip and count what is malformed
    #[arg(long)]
    pub lenient: bool,
    /// Split histories of registers by key, and check the keys on the executors of this Spark
    /// master, like `local[4]`. Also reads Parquet
    #[arg(long, value_name = "MASTER", conflicts_with_all = [
        "format", "lenient", "questions", "time_limit", "memory_limit", "draw", "certify", "certificate", "same_as",
    ])]
    pub spark: Option<String>,
    /// Check a whole table of histories: tab-separated columns file, workload, model, options,
    /// verdict
    #[arg(long, value_name = "TABLE", conflicts_with_all = ["paths", "model", "workload", "format", "json"])]
    pub questions: Option<PathBuf>,
    /// Known mistakes of that table: columns file, workload, model, verdict, reason [default: a
    /// built-in list]
    #[arg(long, value_name = "TABLE", requires = "questions")]
    pub corrections: Option<PathBuf>,
    /// Stop after this time (for a table: after this time for each row), like `10s`, with what is
    /// known by then and verdict `unknown`
    #[arg(long, value_name = "DURATION")]
    pub time_limit: Option<String>,
    /// Stop before using more memory than this, like `2GB`, with what is known by then and verdict
    /// `unknown`
    #[arg(long, value_name = "SIZE")]
    pub memory_limit: Option<String>,
    /// Show no progress of long checks
    #[arg(long, short)]
    pub quiet: bool,
    /// Draw every counterexample that is printed, as an SVG in this folder
    #[arg(long, value_name = "DIR", conflicts_with = "questions")]
    pub draw: Option<PathBuf>,
    /// Write a proof of the verdict to this file (docs/reference/certificates.md)
    #[arg(long, value_name = "FILE", conflicts_with = "questions")]
    pub certify: Option<PathBuf>,
    /// Only verify the proof in this file
    #[arg(long, value_name = "FILE", conflicts_with_all = ["questions", "certify", "model", "workload", "draw"])]
    pub certificate: Option<PathBuf>,
    /// Compare with another run in virtual time instead of checking: the same (0), or which node
    /// diverged first and when (1)
    #[arg(long, value_name = "RUN", conflicts_with_all = ["questions", "certify", "certificate", "model", "workload", "draw"])]
    pub same_as: Option<PathBuf>,
    /// One JSON object a line
    #[arg(long)]
    pub json: bool,
}

/// Options of `hashing`.
#[derive(Args, Debug, Clone)]
pub struct HashingOptions {
    /// Which schemes; without one, all
    #[arg(value_name = "SCHEME")]
    pub schemes: Vec<String>,
    /// How many nodes
    #[arg(long, value_name = "N", default_value_t = 10)]
    pub nodes: usize,
    /// A weight for each node, in place of `--nodes`: one of weight 2 gets twice as much
    #[arg(long, value_name = "N,N", value_delimiter = ',', conflicts_with = "nodes")]
    pub weights: Vec<u32>,
    /// How many keys
    #[arg(long, value_name = "N", default_value_t = 200_000)]
    pub keys: usize,
    /// Repeat it N times, with other random names of nodes, on which the balance of a ring depends
    #[arg(long, alias = "rounds", value_name = "N", default_value_t = 9)]
    pub times: u64,
    /// Points of a node on the ring (virtual nodes)
    #[arg(long, value_name = "N", default_value_t = 100)]
    pub points: u32,
    /// With bounded loads: how much of its share a node takes at most, in percent
    #[arg(long, value_name = "PERCENT", default_value_t = 125, value_parser = limit)]
    pub limit: u32,
    /// Slots of Maglev's table, at least
    #[arg(long, value_name = "N", default_value_t = 65_537)]
    pub slots: usize,
    /// How many bits of a hash count: with 32, as in many libraries, points collide
    #[arg(long, value_name = "N", default_value_t = 64)]
    pub bits: u32,
    /// Plant a bug
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// Draw who has which keys, and which move when a node joins, as SVG
    #[arg(long, value_name = "FILE")]
    pub draw: Option<PathBuf>,
    /// The seed of the names and keys
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Print one JSON array
    #[arg(long)]
    pub json: bool,
}

/// Options of `sim`.
#[derive(Args, Debug, Clone)]
pub struct SimOptions {
    /// The reference protocol (`assize list protocols`) [default: raft-kv; all with `--bugs` and
    /// `--liars`]
    pub protocol: Option<String>,
    /// Plant a bug (`assize list systems`)
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// Override a parameter of the protocol, like `heartbeat=50ms` or `system.heartbeat=50ms`; can
    /// be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = system_setting)]
    pub set: Vec<Setting>,
    /// The first seed; the others follow
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Run N seeds [default: as many as `--for` allows]. With `--bugs`: N searches for each bug
    /// [default: 3]. With `--liars`: N runs for each behaviour [default: 20]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub times: Option<u64>,
    /// With `--times`: spread the seeds over the executors of this Spark master, like `local[4]`
    #[arg(long, value_name = "MASTER", conflicts_with_all = [
        "time", "threads", "save", "until_marks", "replay", "bugs", "table", "liars", "spread", "exhaustive",
    ])]
    pub spark: Option<String>,
    /// The old spelling of `--times` without `--bugs`. It is no alias, because old command lines
    /// may have both this and `--bases`
    #[arg(long, hide = true, conflicts_with = "times", value_parser = clap::value_parser!(u64).range(1..))]
    runs: Option<u64>,
    /// The old spelling of `--times` with `--bugs`
    #[arg(long, hide = true, conflicts_with = "times", value_parser = clap::value_parser!(u64).range(1..))]
    bases: Option<u64>,
    /// Stop after this time [default: 10s without `--times`]. With `--bugs`: CPU time for each
    /// search [default: 20s]
    #[arg(long = "for", value_name = "DURATION")]
    pub time: Option<String>,
    /// Cluster sizes to choose from [default with `--exhaustive`: 2; with `--spread`: 10,100,1000]
    #[arg(long, value_name = "N,N", value_delimiter = ',')]
    pub nodes: Vec<usize>,
    /// How many threads [default: one for each core]
    #[arg(long, value_name = "N", value_parser = at_least_one)]
    threads: Option<usize>,
    /// Where to save the counterexample, with report and diagram beside it [default:
    /// runs/sim-PROTOCOL-SEED/case.json]. With `--bugs`: the measurements. With `--spread`: the page
    #[arg(long, value_name = "FILE")]
    pub save: Option<PathBuf>,
    /// Print one JSON object (seed search and `--exhaustive`)
    #[arg(long)]
    pub json: bool,
    /// The workload (`assize list workloads`) [default: the one that reveals the planted bug, or
    /// the protocol's own]
    #[arg(long, value_name = "NAME", conflicts_with = "exhaustive", help_heading = "Seed search")]
    pub workload: Option<String>,
    /// Only whole runs: do not branch from rare states of earlier runs, which takes half the time
    #[arg(long, help_heading = "Seed search")]
    pub whole: bool,
    /// Stop when every coverage mark (rare path) of the protocol was reached
    #[arg(long, help_heading = "Seed search")]
    pub until_marks: bool,
    /// Run a saved counterexample again
    #[arg(long, value_name = "FILE", help_heading = "Replay")]
    pub replay: Option<PathBuf>,
    /// Show one step each time Enter is pressed
    #[arg(long, requires = "replay", help_heading = "Replay")]
    pub step: bool,
    /// Show every message, timer and sync
    #[arg(long, requires = "replay", help_heading = "Replay")]
    pub full: bool,
    /// Search for every planted bug, and measure how soon each is found
    #[arg(long, help_heading = "Planted bugs")]
    pub bugs: bool,
    /// Measure simpler search strategies too, and write the table as Markdown. Also for `--liars`
    #[arg(long, value_name = "FILE", help_heading = "Planted bugs")]
    pub table: Option<PathBuf>,
    /// Make one of four servers Byzantine, in one way after another, and show which guarantees hold
    #[arg(long, conflicts_with = "bugs", help_heading = "Byzantine faults")]
    pub liars: bool,
    /// Measure and draw how fast `gossip` spreads a rumour and detects a failure, and how often it
    /// suspects a live member
    #[arg(long, conflicts_with_all = ["bugs", "liars"], help_heading = "Gossip measurements")]
    pub spread: bool,
    #[command(flatten)]
    pub exhaustive: ExhaustiveOptions,
}

impl SimOptions {
    /// How many seeds to run, if that was given.
    pub fn runs(&self) -> Option<u64> {
        self.times.or(self.runs)
    }

    /// With `--bugs`: how many searches for each bug, each from a base seed of its own.
    pub fn bases(&self) -> u64 {
        self.times.or(self.bases).unwrap_or(3)
    }

    pub fn threads(&self) -> usize {
        self.threads.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from))
    }
}

/// Options of `sim --exhaustive`.
#[derive(Args, Debug, Clone)]
#[command(next_help_heading = "Exhaustive search")]
pub struct ExhaustiveOptions {
    /// Visit every state of one small cluster (model checking)
    #[arg(long)]
    pub exhaustive: bool,
    /// How many operations: writes and reads alternate, each on the next server
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub operations: usize,
    /// How many clients share them
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = at_least_one)]
    pub clients: usize,
    /// No server goes beyond this epoch (term, ballot, view)
    #[arg(long, value_name = "N")]
    pub terms: Option<u64>,
    /// How many timers may fire [default: any number]
    #[arg(long, value_name = "N")]
    pub timeouts: Option<u8>,
    /// How many crashes there may be
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub crashes: u8,
    /// With `--crashes`: what is written is durable at once, not at any later time
    #[arg(long)]
    pub safe_disk: bool,
    /// How many operations may be given up
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub abandons: u8,
    /// How messages travel
    #[arg(long, value_enum, default_value_t = NetworkKind::Unordered)]
    pub network: NetworkKind,
    /// How many messages may be in flight from one participant to another; more are lost
    #[arg(long, value_name = "N")]
    pub in_flight: Option<u8>,
    /// A client invokes its next operation as soon as the last completes, not at any later time
    #[arg(long)]
    pub at_once: bool,
    /// Go no further than so many steps
    #[arg(long, value_name = "N")]
    pub depth: Option<u32>,
    /// Visit at most so many states
    #[arg(long, value_name = "N", default_value_t = 20_000_000)]
    pub states: u64,
    /// Search depth-first: less memory, but a longer counterexample
    #[arg(long)]
    pub depth_first: bool,
}

/// How messages travel in an exhaustive search.
#[derive(ValueEnum, Debug, Clone, Copy, PartialEq, Eq)]
pub enum NetworkKind {
    /// In any order, or never
    Unordered,
    /// In any order, any number of times, or never
    Repeating,
    /// In the order of sending
    Ordered,
    /// In the order of sending, or never
    OrderedLossy,
}
