//! Reads the state and the logs of containers back from the engine.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::net::IpAddr;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::Value;
use testbed::DockerProject;

/// A container's state, from `docker inspect`.
#[derive(Clone, Debug, Default)]
pub(crate) struct ContainerState {
    pub id: String,
    /// `created`, `running`, `paused`, `restarting`, `exited` or `dead`.
    pub status: String,
    /// The pid of its init process in the engine's pid namespace; 0 if it has none.
    pub pid: u32,
    pub exit_code: i64,
    /// How often its restart policy has started it again.
    pub restarts: u64,
    /// When it last exited.
    pub finished: Option<SystemTime>,
    out_of_memory: bool,
    /// Why it is not healthy, if it has a healthcheck.
    unhealthy: Option<String>,
    /// Its healthcheck, which includes that of its image.
    pub healthcheck: Value,
    pub addresses: Vec<IpAddr>,
    pub stop_signal: String,
}

impl ContainerState {
    fn from_json(container: &Value) -> ContainerState {
        let state = &container["State"];
        let text = |value: &Value| value.as_str().unwrap_or_default().to_string();
        let last_check = state["Health"]["Log"].as_array().and_then(|checks| checks.last());
        let unhealthy =
            state["Health"]["Status"].as_str().filter(|status| *status != "healthy").map(|_| match last_check {
                Some(check) => {
                    format!("its healthcheck ends with {}: {}", check["ExitCode"], text(&check["Output"]).trim())
                }
                None => "its healthcheck has not run yet".to_string(),
            });
        let networks = container["NetworkSettings"]["Networks"].as_object().into_iter().flatten();
        let addresses = networks.flat_map(|(_, network)| [&network["IPAddress"], &network["GlobalIPv6Address"]]);
        ContainerState {
            id: text(&container["Id"]),
            status: text(&state["Status"]),
            pid: state["Pid"].as_u64().unwrap_or(0) as u32,
            exit_code: state["ExitCode"].as_i64().unwrap_or(0),
            restarts: container["RestartCount"].as_u64().unwrap_or(0),
            finished: state["FinishedAt"].as_str().and_then(parse_time),
            out_of_memory: state["OOMKilled"] == true,
            unhealthy: unhealthy.map(|reason| reason.trim_end_matches([':', ' ']).to_string()),
            healthcheck: container["Config"]["Healthcheck"].clone(),
            addresses: addresses.filter_map(|address| address.as_str()?.parse().ok()).collect(),
            stop_signal: container["Config"]["StopSignal"].as_str().unwrap_or("SIGTERM").to_string(),
        }
    }

    /// The state of a container that the engine does not show.
    pub fn missing() -> ContainerState {
        ContainerState { status: "missing".into(), ..ContainerState::default() }
    }

    /// Whether it has processes, paused or not.
    pub fn is_up(&self) -> bool {
        matches!(self.status.as_str(), "running" | "paused")
    }

    /// Why the container is not ready, by its status and healthcheck; `None` if it is ready.
    pub fn why_not_ready(&self) -> Option<String> {
        match self.status.as_str() {
            "running" => self.unhealthy.clone(),
            "restarting" => Some(format!("it keeps ending with exit code {}", self.exit_code)),
            status => Some(format!("its container is {status}")),
        }
    }

    /// Describes the container's exit; `None` if it has not exited.
    pub fn exit(&self) -> Option<String> {
        let why = if self.out_of_memory { " (out of memory)" } else { "" };
        matches!(self.status.as_str(), "exited" | "dead").then(|| format!("exit code {}{why}", self.exit_code))
    }

    /// The signal that has ended it. The engine reports signal N as exit code 128 + N.
    pub fn signal(&self) -> Option<i32> {
        i32::try_from(self.exit_code - 128).ok().filter(|signal| (1..=64).contains(signal))
    }

    /// The pid of its init process, if that pid is valid on this machine. The engine may run in a
    /// virtual machine, or assize in a container.
    pub fn local_pid(&self) -> Option<u32> {
        let groups = fs::read_to_string(format!("/proc/{}/cgroup", self.pid)).ok()?;
        (self.is_up() && groups.contains(&self.id)).then_some(self.pid)
    }
}

impl fmt::Display for ContainerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.exit() {
            Some(exit) => write!(f, "ended with {exit}"),
            None if self.is_up() => write!(f, "{} as process {}", self.status, self.pid),
            None => f.write_str(&self.status),
        }
    }
}

/// The container state of each service. Services without a container are omitted.
pub(crate) fn inspect<'a>(
    docker: &DockerProject,
    services: impl IntoIterator<Item = &'a String>,
) -> BTreeMap<String, ContainerState> {
    let mut command = docker.command(["container", "inspect"]);
    // It fails if a container is missing, and still prints the others.
    let output = command.args(services.into_iter().map(|service| docker.name_of(service))).output();
    let containers: Vec<Value> = output.ok().and_then(|it| serde_json::from_slice(&it.stdout).ok()).unwrap_or_default();
    let prefix = format!("/{}", docker.name_of(""));
    let service = |container: &Value| Some(container["Name"].as_str()?.strip_prefix(&prefix)?.to_string());
    containers
        .iter()
        .filter_map(|container| Some((service(container)?, ContainerState::from_json(container))))
        .collect()
}

/// The codes of a container's latest exits, the last one first. A restart clears the code in its state,
/// and the engine keeps only a few hundred events, so call this soon.
pub(crate) fn latest_exit_codes(docker: &DockerProject, container: &ContainerState) -> Vec<i32> {
    let until = format!("--until={}", timestamp(SystemTime::now()));
    let filter = format!("--filter=container={}", container.id);
    let format = "--format={{.Actor.Attributes.exitCode}}";
    let codes = docker.run(["events", "--since=1", &until, &filter, "--filter=event=die", format]);
    codes.unwrap_or_default().lines().rev().filter_map(|code| code.parse().ok()).collect()
}

/// Whether the kernel has killed a process of a container for lack of memory since a time. A restart
/// clears that in the container's state, so the engine's events count too.
pub(crate) fn ran_out_of_memory(docker: &DockerProject, container: &ContainerState, since: SystemTime) -> bool {
    if container.out_of_memory && container.finished.is_some_and(|finished| finished >= since) {
        return true;
    }
    let since = format!("--since={}", timestamp(since));
    let until = format!("--until={}", timestamp(SystemTime::now()));
    let filter = format!("--filter=container={}", container.id);
    docker.run(["events", &since, &until, &filter, "--filter=event=oom"]).is_ok_and(|events| !events.trim().is_empty())
}

/// A time as `docker events` takes it.
fn timestamp(time: SystemTime) -> String {
    let unix = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    format!("{}.{:09}", unix.as_secs(), unix.subsec_nanos())
}

/// Writes a service's output, across all restarts, into a file, after that of its `earlier` containers.
pub(crate) fn save_log(docker: &DockerProject, service: &str, earlier: &[u8], file: &Path) -> io::Result<()> {
    let (reader, writer) = io::pipe()?;
    let mut command = docker.command(["logs", &docker.name_of(service)]);
    let mut child = command.stdout(writer.try_clone()?).stderr(writer).spawn()?;
    // `command` holds the write end of the pipe open.
    drop(command);
    let copied = write_redacted(earlier.chain(reader), file);
    child.wait().and(copied)
}

/// The last lines of a service's output, each with the time at which the engine got it.
pub(crate) fn timed_log(docker: &DockerProject, service: &str) -> io::Result<Vec<(SystemTime, String)>> {
    let output = docker.command(["logs", "--timestamps", "--tail=100000", &docker.name_of(service)]).output()?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    let parse = |(time, text): (&str, &str)| Some((parse_time(time)?, text.to_string()));
    let mut lines = Vec::from_iter(text.lines().filter_map(|line| parse(line.split_once(' ')?)));
    lines.sort_by_key(|(at, _)| *at);
    Ok(lines)
}

/// The engine writes the year 1 for "never".
fn parse_time(text: &str) -> Option<SystemTime> {
    UNIX_EPOCH.checked_add(text.parse::<jiff::Timestamp>().ok()?.as_duration().try_into().ok()?)
}

/// Copies lines into a file, without the secrets in them.
pub(crate) fn write_redacted(lines: impl Read, file: &Path) -> io::Result<()> {
    file.parent().map(fs::create_dir_all).transpose()?;
    let mut out = BufWriter::new(File::create(file)?);
    for line in BufReader::new(lines).split(b'\n') {
        writeln!(out, "{}", plan::secret::redact(&String::from_utf8_lossy(&line?)))?;
    }
    out.flush()
}
