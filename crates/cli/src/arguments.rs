//! The command line, as data.

use std::path::PathBuf;

use clap::{Args, CommandFactory, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;

use crate::help;

/// The whole command line.
#[derive(Parser, Debug)]
#[command(
    name = "assize",
    version,
    about = "Puts distributed systems on trial: deploy, load, break, and judge what clients saw",
    after_help = help::assize(),
)]
pub struct Arguments {
    /// What to do; without it, the default plan is run.
    #[command(subcommand)]
    pub command: Option<Command>,
    #[command(flatten)]
    pub run: RunOptions,
}

/// The command line without what `--help` hides, for completions: clap offers hidden subcommands
/// there.
pub fn shown() -> clap::Command {
    let whole = Arguments::command();
    let subcommands = whole.get_subcommands().filter(|command| !command.is_hide_set()).cloned();
    clap::Command::new("assize")
        .version(env!("CARGO_PKG_VERSION"))
        .args(whole.get_arguments().cloned())
        .groups(whole.get_groups().cloned())
        .subcommands(subcommands)
}

/// The subcommands.
#[derive(Subcommand, Debug)]
pub enum Command {
    /// Run a plan: deploy, load, break, check, report
    #[command(after_help = help::RUN)]
    Run {
        /// The plan: a file, or the name of a built-in plan (`assize list plans`)
        plan: Option<String>,
        #[command(flatten)]
        options: RunOptions,
    },
    /// Judge recorded histories: run folders, Jepsen's EDN and JSON, and other tools' formats,
    /// compressed or not
    #[command(after_help = help::CHECK)]
    Check {
        /// Run folders or history files
        #[arg(required_unless_present = "questions")]
        paths: Vec<PathBuf>,
        #[command(flatten)]
        options: CheckOptions,
    },
    /// Run several plans, or one with several values of a setting, in turn, and say which is faster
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
    /// Load a web service: how fast it answers, without a plan
    #[command(after_help = help::LOAD)]
    Load {
        /// What to ask: `http://host:port/path` or `https://...`; several servers that do the same
        /// share the load
        #[arg(required = true, value_name = "URL")]
        urls: Vec<String>,
        #[command(flatten)]
        options: LoadOptions,
    },
    /// Hunt for bugs in the simulated world: thousands of whole clusters in virtual time, under
    /// faults
    #[command(after_help = help::sim())]
    Sim(SimOptions),
    /// Compare the rules of load balancing: how long requests wait under each, beside queueing
    /// theory
    #[command(after_help = help::balance())]
    Balance(BalanceOptions),
    /// Put one address in front of several HTTP servers that do the same work
    #[command(after_help = help::PROXY)]
    Proxy(ProxyOptions),
    /// Test nodes of the Gossip Glomers challenges: programs in any language that speak Maelstrom's
    /// protocol
    #[command(after_help = help::MAELSTROM)]
    Maelstrom {
        /// What to do
        #[command(subcommand)]
        command: MaelstromCommand,
    },
    /// Compare ways to spread keys over nodes: how even they are, which keys move when a node joins
    /// or leaves, and what a look-up costs
    #[command(after_help = help::hashing())]
    Hashing(HashingOptions),
    /// Write the report of a run again
    Report {
        /// The run folder
        #[arg(default_value = "runs/latest")]
        run: PathBuf,
        /// Open it in a browser
        #[arg(long)]
        open: bool,
    },
    /// Print a history in another notation
    #[command(after_help = help::EXPORT)]
    Export {
        /// A run folder, or a history file in any format that `assize check` reads
        #[arg(default_value = "runs/latest")]
        history: PathBuf,
        /// How: the history as JSON Lines (our own fields for a run, Jepsen's for a file of
        /// events), as Jepsen's EDN or as CSV; or what was measured of it
        #[arg(long, value_enum, default_value = "jsonl")]
        format: Format,
    },
    /// Clean up what killed runs have left on this machine, and with `--keep` old runs
    Clean {
        /// Also remove all but the newest N runs that passed. Other runs and baselines stay
        #[arg(long, value_name = "N")]
        keep: Option<usize>,
        /// Where the run folders are
        #[arg(long, value_name = "FOLDER", default_value = "runs", requires = "keep")]
        runs: PathBuf,
    },
    /// What there is, what can run here, and what is missing
    List {
        /// One kind; without it, all
        #[arg(value_enum)]
        what: Option<What>,
    },
    /// Start a plan or a description of your own system from a template
    New {
        /// What to start
        #[arg(value_enum)]
        what: New,
        /// Its name; the file is NAME.toml
        name: String,
    },
    /// Print completions for a shell
    #[command(after_help = help::COMPLETIONS)]
    Completions {
        /// The shell
        shell: Shell,
    },
    /// One node of one of our own systems (started by the testbed)
    #[command(hide = true)]
    Node(NodeOptions),
    /// Make a small world in virtual time and run a program in it (started by `list`)
    #[command(hide = true)]
    TryVirtual {
        /// The folder of the world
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

/// How to run.
#[derive(Args, Debug, Clone, Default)]
pub struct RunOptions {
    /// Repeat the schedule of this seed (operations, arrivals, faults)
    #[arg(long)]
    pub seed: Option<u64>,
    /// Override a setting of the plan, like `load.rate=2k/s`; can be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub set: Vec<String>,
    /// Run it N times, with consecutive seeds, and say how often it was valid
    #[arg(long, value_name = "N", conflicts_with = "until_invalid", value_parser = clap::value_parser!(u32).range(1..))]
    pub times: Option<u32>,
    /// Repeat it with consecutive seeds until a run is invalid
    #[arg(long)]
    pub until_invalid: bool,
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

/// How to compare.
#[derive(Args, Debug, Clone)]
pub struct CompareOptions {
    /// Compare these values of a setting, like `system.nodes=1,3,5`
    #[arg(long, value_name = "KEY=V1,V2,...", conflicts_with = "baseline")]
    pub over: Option<String>,
    /// Compare one plan with runs of it that are kept in this folder, from `assize run --times` or
    /// an earlier comparison
    #[arg(long, value_name = "FOLDER")]
    pub baseline: Option<PathBuf>,
    /// Fail if a figure is certainly worse than the first row's by more than this, like
    /// `p99 > +10%` or `rate < -5%`; can be repeated. Figures: rate, p50, p99, cpu, syncs, recovery
    #[arg(long, value_name = "CHANGE")]
    pub fail_if: Vec<String>,
    /// How often each is run; below six times no difference can be told from chance
    #[arg(long, value_name = "N", default_value_t = 6, value_parser = clap::value_parser!(u32).range(1..=measure::MOST_PAIRS as i64))]
    pub times: u32,
    /// The seed of the first round; those of the others follow
    #[arg(long)]
    pub seed: Option<u64>,
    /// Override a setting of all plans, like `phases.load=5s`; can be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub set: Vec<String>,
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

/// How to search for the capacity.
#[derive(Args, Debug, Clone)]
pub struct CapacityOptions {
    /// How long each rate is measured, after the plan's warm-up
    #[arg(long, value_name = "TIME", default_value = "5s")]
    pub each: String,
    /// The first rate [default: the plan's own]
    #[arg(long, value_name = "RATE")]
    pub from: Option<String>,
    /// Search again for each of these values of a setting, like `client.processes=1,2,4,8`, and
    /// draw the curve. With six numbers or more it gets a law (universal scalability), with its
    /// peak
    #[arg(long, value_name = "KEY=V1,V2,...")]
    pub over: Option<String>,
    /// The seed of the first run; those of the others follow
    #[arg(long)]
    pub seed: Option<u64>,
    /// Override a setting of the plan, like `objectives.p99=20ms`; can be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub set: Vec<String>,
    /// Print what was found as one JSON object
    #[arg(long)]
    pub json: bool,
    /// Where run folders go
    #[arg(long, value_name = "FOLDER", default_value = "runs")]
    pub runs: PathBuf,
}

/// How to load a URL.
#[derive(Args, Debug, Clone)]
pub struct LoadOptions {
    /// Requests per second, like `5k/s`: an open loop
    #[arg(short = 'R', long, value_name = "RATE")]
    pub rate: Option<String>,
    /// Most requests in flight at once, each on a connection of its own [default: 64, or 256 with
    /// `--rate`]
    #[arg(short = 'c', long, value_name = "N")]
    pub processes: Option<String>,
    /// How each request gets one of several servers (`assize balance` shows what the rules do)
    #[arg(long, value_name = "RULE", default_value = "two-choices", value_parser = rule)]
    pub balance: ::balance::Rule,
    /// Threads that ask, each with its share of the requests. One sends some 100 000 a second
    #[arg(short = 't', long, value_name = "N", default_value_t = 1)]
    pub threads: usize,
    /// How long
    #[arg(short = 'z', long = "for", value_name = "TIME", default_value = "10s")]
    pub length: String,
    /// Load before anything counts
    #[arg(long, value_name = "TIME", default_value = "1s")]
    pub warmup: String,
    /// The method [default: GET, or POST with `--data`]
    #[arg(short = 'm', long, value_name = "METHOD")]
    pub method: Option<String>,
    /// A header, like `Accept: text/html`; can be repeated
    #[arg(short = 'H', long, value_name = "HEADER")]
    pub header: Vec<String>,
    /// The body; `@FILE` takes it from a file
    #[arg(short = 'd', long, value_name = "TEXT")]
    pub data: Option<String>,
    /// Let requests come by chance, as independent users do, not at equal distances
    #[arg(long, requires = "rate")]
    pub poisson: bool,
    /// How long a request may wait for a connection, and again for its answer
    #[arg(long, value_name = "TIME", default_value = "5s")]
    pub timeout: String,
    /// What must be reached, like `p99 < 20ms`, `rate > 4k/s` or `errors < 1%`; can be repeated.
    /// Missed: exit code 1
    #[arg(long, value_name = "OBJECTIVE")]
    pub objective: Vec<String>,
    /// Trust the certificates of this PEM file instead of this machine's
    #[arg(long, value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// Accept any certificate
    #[arg(long)]
    pub insecure: bool,
    /// Print the figures as one JSON object
    #[arg(long)]
    pub json: bool,
    /// Print only the figures
    #[arg(short, long)]
    pub quiet: bool,
}

/// What can be done with such nodes.
#[derive(Subcommand, Debug)]
pub enum MaelstromCommand {
    /// Start nodes, ask them, and judge what they answered; takes Maelstrom's options
    #[command(after_help = help::MAELSTROM, args_override_self = true)]
    Test(Box<MaelstromOptions>),
    /// List the reports of earlier tests; they are HTML files and need no server
    Serve {
        /// Where the run folders are
        #[arg(long, value_name = "FOLDER", default_value = "runs")]
        runs: PathBuf,
        #[arg(long, short = 'b', hide = true)]
        host: Option<String>,
        #[arg(long, short, hide = true)]
        port: Option<u16>,
    },
}

/// Maelstrom's options, and a few of ours.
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
    /// How many clients ask at once: a number, or a multiple of the nodes like `2n`
    #[arg(long, default_value = "1n")]
    pub concurrency: String,
    /// Requests per second, of all clients together; with 0 the nodes run without requests
    #[arg(long, default_value_t = 5.0)]
    pub rate: f64,
    /// How many seconds they ask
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
    /// The neighbours that `broadcast` tells: `grid`, `line`, `total`, `tree`, `tree2`, `tree3` or
    /// `tree4` [default: grid]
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
    /// How many seeds are tried, until one fails
    #[arg(long, visible_alias = "test-count", value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub seeds: Option<u32>,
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

/// Which servers, and what they have to do.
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
    /// Print the figures as one JSON object
    #[arg(long)]
    pub json: bool,
}

/// Who serves whom.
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

fn at_least_one(text: &str) -> Result<usize, String> {
    text.parse().ok().filter(|number| *number > 0).ok_or_else(|| "expected a number of at least 1".to_string())
}

fn rule(text: &str) -> Result<::balance::Rule, String> {
    let names: Vec<&str> = ::balance::Rule::NAMES.iter().map(|(name, _)| *name).collect();
    let known = ::balance::Rule::NAMES.iter().find(|(name, _)| *name == text).map(|(_, rule)| *rule);
    known.ok_or_else(|| format!("the rules are {}", names.join(", ")))
}

/// How one node is started.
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
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub set: Vec<String>,
}

/// How to print a history.
#[derive(ValueEnum, Debug, Clone, Copy)]
pub enum Format {
    /// JSON Lines: one operation a line
    Jsonl,
    /// Jepsen's EDN: one event a line
    Edn,
    /// For spreadsheets: one operation a line, times in microseconds
    Csv,
    /// Latencies as HdrHistogram's interval log: a line a second of the load, and one for each
    /// function
    Hlog,
    /// The figures of a run as OpenMetrics text, for Prometheus and others
    Openmetrics,
}

/// What to list.
#[derive(ValueEnum, Debug, Clone, Copy, PartialEq, Eq)]
pub enum What {
    /// Systems under test
    Systems,
    /// Our own protocols, which `assize sim` hunts in
    Specimens,
    /// Workloads
    Workloads,
    /// Where nodes can run
    Testbeds,
    /// Faults
    Faults,
    /// Consistency models
    Models,
    /// Built-in plans
    Plans,
}

/// What to start from a template.
#[derive(ValueEnum, Debug, Clone, Copy)]
pub enum New {
    /// A plan for our own store
    Plan,
    /// A plan for your own system
    System,
}

/// How `check` reads and judges.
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
    /// A setting of the workload, like `group-size=3`; can be repeated
    #[arg(long = "option", value_name = "KEY=VALUE")]
    pub settings: Vec<String>,
    /// Skip and count what is malformed
    #[arg(long)]
    pub lenient: bool,
    /// Check a whole table of histories: tab-separated columns file, workload, model, options,
    /// verdict
    #[arg(long, value_name = "TABLE", conflicts_with_all = ["paths", "model", "workload", "format", "json"])]
    pub questions: Option<PathBuf>,
    /// Where a table of questions is wrong, and why: columns file, workload, model, verdict,
    /// reason; otherwise a list of our own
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
    /// Check the proof in this file again, and nothing else
    #[arg(long, value_name = "FILE", conflicts_with_all = ["questions", "certify", "model", "workload", "draw"])]
    pub certificate: Option<PathBuf>,
    /// Compare with another run in virtual time, and judge nothing: the same (0), or which node
    /// differed first and when (1)
    #[arg(long, value_name = "RUN", conflicts_with_all = ["questions", "certify", "certificate", "model", "workload", "draw"])]
    pub same_as: Option<PathBuf>,
    /// One JSON object a line
    #[arg(long)]
    pub json: bool,
}

/// What `hashing` takes.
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
    /// How many groups of nodes to draw: how even a ring is depends on their names
    #[arg(long, value_name = "N", default_value_t = 9)]
    pub rounds: u64,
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

/// What `sim` takes.
#[derive(Args, Debug, Clone)]
pub struct SimOptions {
    /// Which specimen: `raft-kv` if none is named
    pub specimen: Option<String>,
    /// Plant a bug (`assize list systems`)
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// What clients ask (`assize list workloads`): if nothing is said, what reveals the planted
    /// bug, or what suits the specimen
    #[arg(long, value_name = "NAME", conflicts_with = "exhaustive")]
    pub workload: Option<String>,
    /// The seed of the first run; the next has the next
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// How many runs; without it, as many as the time allows
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub runs: Option<u64>,
    /// How long: 10s without `--runs`
    #[arg(long = "for", value_name = "DURATION")]
    pub time: Option<String>,
    /// Sizes of cluster to draw from
    #[arg(long, value_name = "N,N", value_delimiter = ',')]
    pub nodes: Vec<usize>,
    /// A setting of the protocol, the same in every run
    #[arg(long, value_name = "NAME=VALUE")]
    pub set: Vec<String>,
    /// Threads: one for each core if not said
    #[arg(long, value_name = "N", value_parser = at_least_one)]
    pub threads: Option<usize>,
    /// Only whole runs: do not go on from rare states of earlier ones, which takes half of the time
    #[arg(long)]
    pub whole: bool,
    /// Stop when every rare path that the protocol marks was taken
    #[arg(long)]
    pub until_marks: bool,
    /// Where what was found is kept: runs/sim-SPECIMEN-SEED/case.json if not said, with the report
    /// and the diagram beside it
    #[arg(long, value_name = "FILE")]
    pub save: Option<PathBuf>,
    /// Repeat a run that was kept
    #[arg(long, value_name = "FILE")]
    pub replay: Option<PathBuf>,
    /// With `--replay`: walk through it, a step at a time (Enter)
    #[arg(long, requires = "replay")]
    pub step: bool,
    /// With `--replay`: tell every message, timer and sync
    #[arg(long, requires = "replay")]
    pub full: bool,
    /// Hunt every planted bug (of one specimen, if named), and say how soon each is found
    #[arg(long)]
    pub bugs: bool,
    /// Let one of four servers lie, in one way after another, and say which promises hold (of one
    /// specimen, if named)
    #[arg(long, conflicts_with = "bugs")]
    pub liars: bool,
    /// Of `gossip`: measure how a rumour spreads, how soon a death is known and who is taken for
    /// dead, and draw it. `--nodes` says among how many members (10,100,1000)
    #[arg(long, conflicts_with_all = ["bugs", "liars"])]
    pub spread: bool,
    /// With `--bugs`: measure lesser hunts too, and write the table there. With `--liars`: write
    /// the page there
    #[arg(long, value_name = "FILE")]
    pub table: Option<PathBuf>,
    /// With `--bugs`: from so many base seeds each
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    pub bases: u32,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
    /// Every state of a small scope
    #[command(flatten)]
    pub exhaustive: ExhaustiveOptions,
}

/// What `sim --exhaustive` takes.
#[derive(Args, Debug, Clone)]
#[command(next_help_heading = "Exhaustive search")]
pub struct ExhaustiveOptions {
    /// Search every state of one small cluster instead of drawing runs of many. `--nodes` says how
    /// many servers (2), and `--bug`, `--set`, `--threads` and `--json` mean the same
    #[arg(long)]
    pub exhaustive: bool,
    /// How many operations: writes and reads in turn, each of the next server
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub operations: usize,
    /// How many clients share them
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = at_least_one)]
    pub clients: usize,
    /// No server goes beyond this epoch (term, ballot, view)
    #[arg(long, value_name = "N")]
    pub terms: Option<u64>,
    /// How many timers may fire; any number if not said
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
    /// A client asks its next operation as soon as the last is answered, not at any later time
    #[arg(long)]
    pub at_once: bool,
    /// Go no further than so many steps
    #[arg(long, value_name = "N")]
    pub depth: Option<u32>,
    /// See at most so many states
    #[arg(long, value_name = "N", default_value_t = 20_000_000)]
    pub states: u64,
    /// The latest state first: less memory, and a longer story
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
