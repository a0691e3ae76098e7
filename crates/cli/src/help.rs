//! The parts of `--help` that clap does not generate: the groups of subcommands, the modes of
//! `sim`, explanations and examples.
//!
//! A paragraph is one line, which clap wraps to the terminal. Examples fit into 96 columns.

use terminal::exit;

use crate::list::wrap;

/// The subcommands by task. Every subcommand that is not hidden is in exactly one group.
pub const GROUPS: [(&str, &[&str]); 7] = [
    ("Start here", &["new", "try", "run", "explore", "load"]),
    ("Understand a result", &["report", "replay", "runs", "serve", "bisect"]),
    ("Measure performance", &["capacity", "compare"]),
    ("Other kinds of test", &["suite", "audit", "check", "maelstrom", "evaluate"]),
    ("Write plans", &["list", "import", "data"]),
    ("Study protocols and algorithms", &["sim", "hashing", "balance"]),
    ("Other tools", &["clean", "export", "proxy", "completions"]),
];

/// The layout of `assize --help`. Clap itself can list subcommands under only one heading.
pub fn root_template(root: &clap::Command) -> String {
    let heading = root.get_styles().get_header();
    let literal = root.get_styles().get_literal();
    let examples = columns([
        ("assize run etcd", "does a cluster keep its promise under faults?"),
        ("assize run compose.yaml --record visit.har", "record your clicks through an application"),
        ("assize capacity compose.yaml --har visit.har", "how much load does it take, and why?"),
        ("assize explore compose.yaml --har visit.har", "where does that application break?"),
    ]);
    let mut template = format!("{{about-with-newline}}\n{heading}Examples:{heading:#}\n{examples}");
    template += "\n{usage-heading} {usage}\n";
    for (title, names) in GROUPS {
        template += &format!("\n{heading}{title}:{heading:#}\n");
        for name in names {
            let about = root.find_subcommand(name).and_then(clap::Command::get_about).expect("a subcommand with help");
            template += &format!("  {literal}{name:11}{literal:#}  {about}\n");
        }
    }
    template + &format!("\n{heading}Without a command, the default plan is run:{heading:#}\n{{options}}{{after-help}}")
}

/// The end of `assize --help`.
pub fn assize() -> String {
    let codes = exit::TABLE.iter().map(|(code, about)| (format!("{code:>3}"), *about));
    format!("Exit codes:\n{}", columns(codes))
}

/// Formats two columns, and wraps the second.
pub fn columns<N: AsRef<str>, A: AsRef<str>>(rows: impl IntoIterator<Item = (N, A)>) -> String {
    let rows: Vec<(N, A)> = rows.into_iter().collect();
    let described = rows.iter().filter(|(_, about)| !about.as_ref().is_empty());
    let left = described.map(|(name, _)| name.as_ref().len()).max().unwrap_or(0);
    let mut out = String::new();
    for (name, about) in &rows {
        for (i, line) in wrap(about.as_ref(), 92 - left).iter().enumerate() {
            let name = if i == 0 { name.as_ref() } else { "" };
            out.push_str(format!("  {name:left$}  {line}").trim_end());
            out.push('\n');
        }
    }
    out
}

pub const RUN: &str = "\
Examples:
  assize run plans/raft-kv.toml --seed 7
  assize run plans/raft-kv.toml --set load.rate=2k/s --set phases.load=10s
  assize run plans/etcd-pause.toml --until-invalid
  assize run compose.yaml -- go test ./...
  assize run compose.yaml --record visit.har
  assize run compose.yaml --record visit.har -- npx playwright test
  assize run plans/raft-kv.toml --json | jq -c 'select(.event == \"fault-ended\")'";

pub const CHECK: &str = "\
Reads run folders, Jepsen's EDN and JSON, and other tools' formats, compressed or not. Prints one \
line for each history; the exit code is that of the worst. Format and workload are detected.

Examples:
  assize check runs/latest
  assize check --json a.jsonl b.edn.zst | jq .verdict
  assize check --workload rw-register --model snapshot-isolation history.edn
  assize check --time-limit 10s --memory-limit 2GB history.edn
  assize check --certify proof.txt history.edn
  assize check --certificate proof.txt history.edn
  assize check --questions corpus/histories/QUESTIONS.tsv
  assize check runs/latest --same-as runs/20260101-120000-etcd-1";

pub const COMPARE: &str = "\
The plans take turns (A B, B A, ...) with the same seeds, and each is compared with the first, \
round by round. A difference is reported only if an exact test finds that chance alone would \
rarely cause it (p < 5 %), which takes at least six rounds. Compare a plan with itself to see how \
noisy the machine is. Every run must be valid: the speed of a store that loses writes means nothing.

With `--fail-if`, the exit code is 1 if a metric got worse by more than you allow, and 2 if the \
runs are inconclusive. To compare two builds of one system, use `--over system.bin=./old,./new`: they \
take turns. Runs kept from another day (`--baseline`) cannot, so a change of the machine would look \
like a change of the system.

Examples:
  assize compare plans/bench/etcd.toml plans/bench/raft-kv.toml
  assize compare a.toml b.toml c.toml --times 10 --set phases.load=5s
  assize compare my.toml --over system.nodes=1,3,5
  assize compare my.toml --over system.bin=./old,./new --fail-if 'p99 > +10%'
  assize compare a.toml b.toml --html report.html
  assize compare a.toml b.toml --json | jq '.figures[] | {name, found}'
  assize run my.toml --times 10 --runs before && assize compare my.toml --baseline before";

pub const CAPACITY: &str = "\
Runs the plan without its faults. The rate is doubled until a run misses an objective or is not \
valid; then rates in between are tried, until the highest that passed and the lowest that failed \
are at most 10 % apart. A longer run confirms the result, so it takes some minutes. If the plan has no \
objective for latency, p99 < 100 ms and errors < 1 % are used, and for a recording p95 < 1 s.

Examples:
  assize capacity compose.yaml --har visit.har
  assize capacity raft-kv
  assize capacity my.toml --each 10s --from 5k/s --set objectives.p99=20ms
  assize capacity my.toml --over client.processes=1,2,4,8,16,32
  assize capacity my.toml --json | jq '{passed, failed}'";

pub const LOAD: &str = "\
With `--rate`, requests leave on schedule, whether the server keeps up or not, and latency counts \
from the scheduled time: the latencies show a stall at its full length. Without `--rate`, each \
process sends its next request when the last was answered, as wrk does. A status of 400 or \
above counts as an infinite latency, so quick errors meet no objective.

Examples:
  assize load http://127.0.0.1:8080/ --rate 5k/s --for 30s
  assize load http://127.0.0.1:8080/ --rate 1k/s --objective 'p99 < 20ms' --objective 'errors < 0.1%'
  assize load http://127.0.0.1:8080/orders -d '{\"item\": 1}'
  assize load http://127.0.0.1:8080/ --stages 30s:50,1m:50,10s:0 --report load.html
  assize load http://127.0.0.1:8080/ --stages 30s:200/s,1m:200/s,10s:0/s --traceparent
  assize load https://127.0.0.1:8443/ --processes 64 --ca my-ca.pem
  assize load http://127.0.0.1:8081/ http://127.0.0.1:8082/ --balance least-loaded";

/// The layout of `assize sim --help`: the modes come before the options.
pub const SIM_TEMPLATE: &str = "{about-with-newline}\n{usage-heading} {usage}\n\n{before-help}{all-args}{after-help}";

pub fn sim_modes() -> String {
    let modes = columns([
        ("(default)", "Seed search: run random clusters under faults until one is invalid"),
        ("--replay FILE", "Replay: run a saved counterexample again"),
        ("--bugs", "Planted bugs: measure how soon the seed search finds each"),
        ("--liars", "Byzantine faults: show which protocols tolerate which"),
        ("--spread", "Gossip measurements: dissemination and failure detection"),
        ("--exhaustive", "Exhaustive search: visit every state of one small cluster"),
    ]);
    format!("Modes (an option that the mode does not use gets a warning):\n{}", modes.trim_end())
}

pub const SIM: &str = "\
In a seed search, each seed is one run in virtual time, with its own cluster size, network, disks, \
faults and parameters. The first invalid run is shrunk and saved to a file.

Examples:
  assize sim raft-kv --for 60s
  assize sim paxos-register --bug own-value-first --times 500
  assize sim --replay runs/sim-paxos-register-own-value-first-1/case.json
  assize sim raft-kv --bugs --times 1
  assize sim pbft-kv --liars
  assize sim gossip --spread --nodes 10,100
  assize sim paxos-register --exhaustive --depth 12";

/// The end of `assize balance --help`.
pub fn balance() -> String {
    let examples = columns([
        ("assize balance --servers 10 --load 80%", ""),
        ("assize balance --slow 4", "one server is four times slower"),
        ("assize balance --html queues.html", "draw the queue of every server"),
    ]);
    format!(
        "Requests arrive at random at servers that have a queue each, in simulated time. Plans \
         (`client.balance`), `assize load` and `assize proxy` use the same rules.\n\nExamples:\n{examples}"
    )
}

pub const PROXY: &str = "\
Chooses a server for each request, also when many requests share a connection. A server that fails \
three times in a row, or refuses connections, gets no requests for a while.

Examples:
  assize proxy 127.0.0.1:8080 127.0.0.1:8081 127.0.0.1:8082
  assize proxy 127.0.0.1:8080 127.0.0.1:8081 127.0.0.1:8082 --balance least-loaded";

/// The command lines of the Gossip Glomers challenges.
pub const MAELSTROM: &str = "\
Time is virtual: 20 seconds take one or two, and the same seed usually repeats a run. Add `--times \
100` to look for a seed that fails.

The Gossip Glomers challenges:
  1   assize maelstrom test -w echo --bin ./echo --node-count 1 --time-limit 10
  2   assize maelstrom test -w unique-ids --bin ./ids --node-count 3 --time-limit 30 \\
        --rate 1000 --availability total --nemesis partition
  3a  assize maelstrom test -w broadcast --bin ./broadcast --node-count 1 --time-limit 20 --rate 10
  3b  assize maelstrom test -w broadcast --bin ./broadcast --node-count 5 --time-limit 20 --rate 10
  3c  assize maelstrom test -w broadcast --bin ./broadcast --node-count 5 --time-limit 20 \\
        --rate 10 --nemesis partition
  3d  assize maelstrom test -w broadcast --bin ./broadcast --node-count 25 --time-limit 20 \\
        --rate 100 --latency 100
  4   assize maelstrom test -w g-counter --bin ./counter --node-count 3 --time-limit 20 \\
        --rate 100 --nemesis partition
  5a  assize maelstrom test -w kafka --bin ./kafka --node-count 1 --time-limit 20 \\
        --rate 1000 --concurrency 2n
  5b  assize maelstrom test -w kafka --bin ./kafka --node-count 2 --time-limit 20 \\
        --rate 1000 --concurrency 2n
  6a  assize maelstrom test -w txn-rw-register --bin ./txn --node-count 1 --time-limit 20 \\
        --rate 1000 --concurrency 2n --consistency-models read-uncommitted --availability total
  6c  assize maelstrom test -w txn-rw-register --bin ./txn --node-count 2 --time-limit 20 \\
        --rate 1000 --concurrency 2n --consistency-models read-committed --availability total \\
        --nemesis partition";

/// The end of `assize hashing --help`.
pub fn hashing() -> String {
    let schemes = balance::hashing::SCHEMES.iter().map(|scheme| (scheme.name, scheme.about));
    let bugs = balance::hashing::BUGS.iter().map(|bug| (bug.name, format!("{} ({})", bug.about, bug.source)));
    format!(
        "Schemes:\n{}\nPlanted bugs (`--bug NAME`, with few `--bits`):\n{}\n\
         `fullest` is the load of the fullest node: 1 if all have their share. `needless` counts keys that moved \
         between nodes that stayed.\n\n\
         Examples:\n  assize hashing\n  assize hashing ring maglev --nodes 100 --points 400\n  \
         assize hashing --weights 1,1,2,4 --draw owners.svg\n  assize hashing ring --bits 16 --bug point-taken",
        columns(schemes),
        columns(bugs),
    )
}

pub const NEW: &str = "\
Examples:
  assize new example webshop                    a small shop with a planted race, to try assize on
  assize new system mystore                     a plan for your own server
  assize new system shop --from compose.yaml    a draft of a plan for your Compose project
  assize new suite nightly                      a list of plans that run as one test";

pub const EXPORT: &str = "\
Examples:
  assize export runs/latest > history.jsonl
  assize export --format edn store/latest/history.txt > history.edn
  assize export --format hlog runs/latest > latency.hlog";

pub const COMPLETIONS: &str = "\
Example:
  assize completions bash > ~/.local/share/bash-completion/completions/assize";

/// The end of `assize try --help`.
pub const TRY: &str = "Use it while you write a plan. It starts the system without load or faults, and prints each \
request, the raw response, and how the response was understood. It exits with 0 if every operation was answered and \
every action and hook succeeded, and with 2 if not. It checks no consistency. For the workload `api`, it lists the \
operations that work.

Examples:
  assize try my.toml
  assize try etcd --set system.nodes=1";
