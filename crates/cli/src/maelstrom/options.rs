//! The subcommands and options of `assize maelstrom`. The doc comments are the text of `--help`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::help;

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
    #[arg(long, visible_alias = "test-count", value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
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
