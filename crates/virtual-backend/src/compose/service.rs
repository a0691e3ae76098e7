//! Combines a service's settings with the configuration of its image, as Compose and Docker do.

use std::collections::BTreeMap;
use std::os::fd::AsRawFd as _;
use std::path::Path;

use crate::images::{ARCHITECTURE, Image, resolve_in_root};
use deployments::compose::{ComposeProject, Healthcheck, ServiceDependency};
use serde_json::Value;
use tracer::{Container, ContainerUser, Program, ProgramId, World};

use super::{hostname, items, privileges, scalar, texts};

const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// In the order of their numbers.
const SIGNALS: &str = "HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT STOP TSTP TTIN TTOU URG \
    XCPU XFSZ VTALRM PROF WINCH IO PWR SYS";

/// All that is needed to run one service. Its root and mounts are set with the project's files.
pub(super) struct ServiceSpec {
    pub name: String,
    pub machine: usize,
    pub container: Container,
    pub program: Program,
    pub healthcheck: Option<Healthcheck>,
    pub dependencies: Vec<ServiceDependency>,
    /// The ports of other services that it waits for, by `system.start_first`.
    pub awaited_ports: BTreeMap<String, u16>,
    pub restart_policy: Option<String>,
    pub restarts_after_success: bool,
    pub is_job: bool,
    /// Whether the project starts even if it fails.
    pub is_optional: bool,
}

impl ServiceSpec {
    /// `nodes` is the folder of the logs. The error completes "the service ...".
    pub fn new(
        name: &str,
        project: &ComposeProject,
        image: &Image,
        machine: usize,
        nodes: &Path,
    ) -> Result<ServiceSpec, String> {
        let service = &project.services[name];
        let config = &image.config["config"];
        let owner = project.network_owner(name);
        let spec = &service.spec;
        if let Some(other) = image.config["architecture"].as_str().filter(|it| *it != ARCHITECTURE) {
            return Err(format!(
                "has an image for `{other}`, and virtual time runs only this machine's `{ARCHITECTURE}`: \
                 pull or build it with `--platform linux/{ARCHITECTURE}`, and save it again if it is in an archive"
            ));
        }
        let setting =
            |key: &str, of_image: &str| scalar(&spec[key]).or(scalar(&config[of_image])).filter(|it| !it.is_empty());
        let (user, home) = find_user(&setting("user", "User").unwrap_or("0".into()), &spec["group_add"], image)?;
        let mut container = Container {
            user,
            hostname: hostname(owner, &project.services[owner]),
            has_init: spec["init"] == true,
            is_read_only: spec["read_only"] == true,
            stop_signal: signal_number(&setting("stop_signal", "StopSignal").unwrap_or("TERM".into()))?,
            has_terminal: spec["tty"] == true,
            has_open_input: spec["stdin_open"] == true,
            limits: privileges::resource_limits(spec)?,
            ..Container::default()
        };
        privileges::set_capabilities(&mut container.user, spec)?;
        let defaults = [("PATH", DEFAULT_PATH.into()), ("HOSTNAME", container.hostname.clone()), ("HOME", home)];
        let mut env = BTreeMap::from(defaults.map(|(name, value)| (name.to_string(), value)));
        env.extend(container.has_terminal.then(|| ("TERM".to_string(), "xterm".to_string())));
        let listed = texts(&config["Env"]).chain(texts(&spec["environment"])).filter_map(|line| line.split_once('='));
        env.extend(listed.map(|(name, value)| (name.into(), value.into())));
        env.extend(
            spec["environment"]
                .as_object()
                .into_iter()
                .flatten()
                .filter_map(|(name, value)| Some((name.clone(), scalar(value)?))),
        );
        let words = command(spec, config)?;
        let (program, args) = words.split_first().ok_or("has no command")?;
        let dir = Path::new("/").join(setting("working_dir", "WorkingDir").unwrap_or_default());
        let program = Program {
            program: program.into(),
            args: args.into(),
            env: env.into_iter().collect(),
            dir,
            log: nodes.join(name).join("log"),
        };
        let healthcheck = Healthcheck::new(&spec["healthcheck"], &config["Healthcheck"])?;
        Ok(ServiceSpec {
            name: name.into(),
            machine,
            container,
            program,
            healthcheck,
            dependencies: project.dependencies(name),
            awaited_ports: BTreeMap::new(),
            restart_policy: service.restart_policy(),
            restarts_after_success: false,
            is_job: false,
            is_optional: project.is_optional(name),
        })
    }

    /// Its environment, in which `X_FILE` also sets `X`, as the entrypoints of official images do.
    pub fn resolved_environment(&self, container: ProgramId, world: &World) -> BTreeMap<String, String> {
        const MAX_BYTES: u64 = 4096;
        let read = |(name, path): &(String, String)| {
            let name = name.strip_suffix("_FILE")?;
            let file = std::fs::File::from(world.open_in(container, Path::new(path))?);
            file.metadata().ok().filter(|it| it.is_file() && it.len() <= MAX_BYTES)?;
            let text = std::fs::read_to_string(format!("/proc/self/fd/{}", file.as_raw_fd())).ok()?;
            Some((name.to_string(), text.trim_end_matches('\n').to_string()))
        };
        self.program.env.iter().filter_map(read).chain(self.program.env.iter().cloned()).collect()
    }

    /// Another program with its environment and working folder.
    pub fn program_inside(&self, words: &[String], log: &Path) -> Program {
        Program { program: words[0].clone().into(), args: words[1..].into(), log: log.into(), ..self.program.clone() }
    }
}

/// An `entrypoint` of the service also replaces the image's command.
fn command(spec: &Value, config: &Value) -> Result<Vec<String>, String> {
    let words = |value: &Value| match value.as_str() {
        Some(line) => shlex::split(line).ok_or("has a command with an open quote".to_string()),
        None => Ok(items(value).iter().filter_map(scalar).collect()),
    };
    let (entrypoint, command) = match (&spec["entrypoint"], &spec["command"]) {
        (Value::Null, Value::Null) => (&config["Entrypoint"], &config["Cmd"]),
        (Value::Null, command) => (&config["Entrypoint"], command),
        own => own,
    };
    Ok(words(entrypoint)?.into_iter().filter(|word| !word.is_empty()).chain(words(command)?).collect())
}

/// The ids of `USER[:GROUP]` and the home folder, by the image's `/etc/passwd` and `/etc/group`.
fn find_user(text: &str, added_groups: &Value, image: &Image) -> Result<(ContainerUser, String), String> {
    let table = |path: &str| {
        let text = resolve_in_root(&image.root, Path::new(path)).and_then(std::fs::read_to_string).unwrap_or_default();
        let rows = text.lines().map(|line| Vec::from_iter(line.split(':').map(String::from)));
        Vec::from_iter(rows.filter(|row| row.len() >= 4))
    };
    let users = table("/etc/passwd");
    let groups = table("/etc/group");
    let id = |rows: &[Vec<String>], name: &str, what: &str| {
        let id = rows.iter().find(|row| row[0] == name).map_or(name, |row| &row[2]).parse::<u32>();
        id.map_err(|_| format!("has the {what} `{name}`, which its image does not know"))
    };
    let (name, group) = text.split_once(':').map_or((text, None), |(name, group)| (name, Some(group)));
    let (mut user, user_id) = (ContainerUser::default(), id(&users, name, "user")?);
    let row = users.iter().find(|row| row[0] == name).or(users.iter().find(|row| row[2] == user_id.to_string()));
    user.ids = [user_id, id(&groups, group.or(row.map(|row| &*row[3])).unwrap_or("0"), "group")?];
    let is_member =
        |of: &&Vec<String>| group.is_none() && row.is_some_and(|row| of[3].split(',').any(|member| member == row[0]));
    let further = groups
        .iter()
        .filter(is_member)
        .map(|group| group[2].clone())
        .chain(items(added_groups).iter().filter_map(scalar));
    user.groups =
        further.map(|group| id(&groups, &group, "group")).chain([Ok(user.ids[1])]).collect::<Result<_, _>>()?;
    user.groups.sort_unstable();
    user.groups.dedup();
    Ok((user, row.and_then(|row| row.get(5).cloned()).unwrap_or("/".into())))
}

fn signal_number(text: &str) -> Result<i32, String> {
    const FIRST_REAL_TIME: i32 = 34;
    let name = text.to_uppercase().replace("SIG", "");
    let real_time = name.strip_prefix("RTMIN").map(|offset| FIRST_REAL_TIME + offset.parse().unwrap_or(0));
    let named = (1..).zip(SIGNALS.split(' ')).find(|(_, other)| *other == name).map(|(number, _)| number);
    named.or(real_time).or(name.parse().ok()).ok_or(format!("has the unknown stop signal `{text}`"))
}
