//! The settings of a cluster: their documentation, defaults and parser.

use std::time::Duration;

use base::units::{parse_count, parse_duration, parse_size};
use base::{Field, field};
use proto::{Parameters, parse_default};

use crate::{PlantedBug, Program};

/// The settings of a cluster. The reference of plans describes each under the same name.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The built-in functions.
    pub program: Program,
    /// The number of map tasks of a job.
    pub maps: usize,
    /// The number of reduce tasks of a job.
    pub reduces: usize,
    /// The lines of a generated split.
    pub lines: usize,
    /// The user's file or folder. With it, the runtime computes the tasks: see
    /// [`Server::computations`](crate::Server::computations).
    pub input: Option<String>,
    /// The size of a split of the user's files.
    pub split: usize,
    /// The user's map command.
    pub mapper: Option<String>,
    /// The user's combine command.
    pub combiner: Option<String>,
    /// The user's reduce command.
    pub reducer: Option<String>,
    pub(crate) jobs: usize,
    pub(crate) work: Duration,
    pub(crate) backup: Option<Duration>,
    pub(crate) heartbeat: Duration,
    pub(crate) chunk: usize,
    pub(crate) checkpoint: usize,
    pub(crate) bug: Option<PlantedBug>,
}

pub(crate) const PARAMETERS: &[Field] = &[
    field("program", "`word-count`, `inverted-index` or `sort`", "`\"word-count\"`", "what a job computes"),
    field("maps", "number", "`6`", "the map tasks of a job, if its input is generated"),
    field("reduces", "number", "`3`", "the reduce tasks of a job, and so the parts of its output"),
    field("lines", "number", "`100`", "the lines of each generated split"),
    field(
        "work",
        "duration",
        "`\"40ms\"`",
        "about how long a task over generated input takes; one attempt in twenty takes ten times as long",
    ),
    field("input", "path", "generated text", "a text file or a folder of them, which every job reads; real nodes only"),
    field("split", "size", "`\"16MB\"`", "how much of `input` one map task reads"),
    field("mapper", "shell command", "none", "replaces `program`: reads a split, prints lines of key, tab and value"),
    field("combiner", "shell command", "none", "shortens each sorted partition of a mapper's output"),
    field("reducer", "shell command", "`\"cat\"`", "reads a partition sorted by key, prints a part of the output"),
    field("jobs", "number", "`4`", "how many jobs run at once; more are refused"),
    field("backup", "duration or `never`", "`\"150ms\"`", "when an idle worker gets a second attempt of a task"),
    field("heartbeat", "duration", "`\"50ms\"`", "how often workers report; one that misses eight is given up"),
    field("chunk", "size", "`\"256kB\"`", "the most data in one message, up to 1 MB"),
    field("checkpoint", "number", "`1000`", "after so many records the master drops finished jobs from its log"),
    field("bug", "the name of a planted bug", "none", "a bug to plant, to see it found (`assize list systems`)"),
];

impl Settings {
    /// Reads the settings of a cluster of this size.
    ///
    /// # Errors
    /// A message that starts with the setting's name in backquotes.
    pub fn parse(parameters: &Parameters, nodes: usize) -> Result<Settings, String> {
        if nodes < 2 {
            return Err("`nodes` must be at least 2: a master and a worker".into());
        }
        if let Some(name) = parameters.keys().find(|name| PARAMETERS.iter().all(|field| field.key != *name)) {
            return Err(format!("`{name}` is not a setting of mapreduce"));
        }
        for (name, needs) in [("mapper", "input"), ("combiner", "mapper"), ("reducer", "mapper")] {
            if parameters.contains_key(name) && !parameters.contains_key(needs) {
                return Err(format!("`{name}` needs `{needs}` beside it"));
            }
        }
        let count = |name, max| read(parameters, name, |text| up_to(parse_count(text)?, max));
        let size = |name, max| read(parameters, name, |text| up_to(parse_size(text)? as usize, max));
        let backup = |text: &str| if text == "never" { Ok(None) } else { Ok(Some(parse_duration(text)?)) };
        let period = |text: &str| match parse_duration(text)? {
            period if period < Duration::from_millis(1) => Err("it must be at least 1ms".into()),
            period => Ok(period),
        };
        Ok(Settings {
            program: read(parameters, "program", Program::parse)?,
            maps: count("maps", 10_000)?,
            reduces: count("reduces", 1_000)?,
            lines: count("lines", 100_000)?,
            input: parameters.get("input").cloned(),
            split: size("split", 1 << 30)?,
            mapper: parameters.get("mapper").cloned(),
            combiner: parameters.get("combiner").cloned(),
            reducer: parameters.get("reducer").cloned(),
            jobs: count("jobs", 1_000)?,
            work: read(parameters, "work", |text| Ok(parse_duration(text)?))?,
            backup: read(parameters, "backup", backup)?,
            heartbeat: read(parameters, "heartbeat", period)?,
            chunk: size("chunk", 1 << 20)?,
            checkpoint: count("checkpoint", usize::MAX)?,
            bug: read(parameters, "bug", PlantedBug::parse)?,
        })
    }

    pub(crate) fn has(&self, bug: PlantedBug) -> bool {
        self.bug == Some(bug)
    }
}

fn read<T>(parameters: &Parameters, name: &str, parse: impl Fn(&str) -> Result<T, String>) -> Result<T, String> {
    let Some(text) = parameters.get(name) else { return Ok(parse_default(PARAMETERS, name, parse)) };
    parse(text).map_err(|error| format!("`{name}`: {error}"))
}

fn up_to(number: usize, max: usize) -> Result<usize, String> {
    if (1..=max).contains(&number) { Ok(number) } else { Err(format!("{number} is not between 1 and {max}")) }
}
