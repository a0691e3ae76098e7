//! Connects the workload `scenario` to the rest of a plan: its calendar, its users, the further
//! hosts that it may contact, and the values of its setup.

use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use base::Seed;
use history::Datum;
use plan::Table;
use sut::{FurtherHost, RunError, System};
use workload::scenario::ScenarioLoad;
use workload::{Generator, Profile, Workload, scenario};

use crate::reading::remote_writes::{self, RemoteWrites};
use crate::registry::BackendKind;

/// The addresses of a system's further hosts, which the load engine numbers after the nodes.
///
/// # Errors
/// If one accepts no connection.
pub fn further_endpoints(system: &System) -> Result<Vec<SocketAddr>, RunError> {
    let find = |host: &FurtherHost| {
        let message = |cause| format!("{} of `workload.hosts` cannot be reached: {cause}", host.origin());
        host.find_address().map_err(|cause| RunError::Unavailable(message(cause)))
    };
    system.further_hosts.iter().map(find).collect()
}

/// Reads `[workload]`. Outside virtual time, its users get the date from this machine.
pub(crate) fn read_workload(
    root: &Table<'_>,
    seed: Seed,
    backend: &BackendKind,
) -> Option<(&'static Workload, Box<dyn Generator>)> {
    let section = root.section("workload");
    let read = Workload::from_plan(&section, seed);
    if section.get::<String>("kind").as_deref() == Some(scenario::OBJECT) {
        // Marks the keys as read, so that they are not reported as unknown if the steps have errors.
        section.get::<Vec<String>>("hosts");
        section.get::<RemoteWrites>(remote_writes::SETTING);
    }
    let (workload, mut generator) = read?;
    if let Some(sessions) = generator.sessions_mut().filter(|_| !backend.virtual_time) {
        sessions.set_calendar(|_| SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default());
    }
    Some((workload, generator))
}

/// Checks scenarios against the load and the system, and gives the system their further hosts.
pub(crate) fn check(
    root: &Table<'_>,
    generator: &dyn Generator,
    profile: Option<&Profile>,
    system: Option<&mut System>,
    backend: &BackendKind,
) {
    let Some(sessions) = generator.sessions() else { return };
    let section = root.section("workload");
    profile.into_iter().for_each(|profile| check_claimed_users(root, sessions.claimed_users(), profile));
    let hosts = read_hosts(&section);
    if backend.virtual_time && !hosts.is_empty() {
        let message = format!("on testbed `{}` users reach only the nodes", backend.name);
        section.error("hosts", message, "take `hosts` out, or choose another testbed");
    }
    check_urls(root, &hosts);
    system.into_iter().for_each(|system| system.further_hosts.clone_from(&hosts));
}

/// Whether a scenario has a load of its own.
pub(crate) fn has_own_loads(root: &Table<'_>) -> bool {
    let workload = root.keys().contains(&"workload").then(|| root.table("workload")).flatten();
    let is_scenario = |workload: &Table<'_>| workload.get::<String>("kind").as_deref() == Some(scenario::OBJECT);
    let workload = workload.filter(|workload| workload.keys().contains(&"scenario") && is_scenario(workload));
    workload.is_some_and(|workload| workload.tables("scenario").iter().any(|table| table.keys().contains(&"load")))
}

/// The profile of a plan whose scenarios all have their own load. It only says whether any loop is open.
pub(crate) fn representative_profile(root: &Table<'_>, loads: &[ScenarioLoad], has_profile: bool) -> Option<Profile> {
    if has_profile && !loads.is_empty() {
        root.error("load", "every scenario has a load of its own, so none runs under this one", "take it out");
    }
    let open = loads.iter().find(|load| matches!(load.profile, Profile::Open(_)));
    Some(open.or(loads.first())?.profile.clone())
}

/// When each load ends at the latest, if one without a length of its own lasts `default`.
pub(crate) fn ends(loads: &[ScenarioLoad], default: Duration) -> Vec<Duration> {
    let mut ends = Vec::<Duration>::new();
    for load in loads {
        let wait = load.after.iter().map(|index| ends[*index]).max().unwrap_or_default();
        ends.push(wait.saturating_add(load.end(default)));
    }
    ends
}

pub(crate) fn check_own_loads(root: &Table<'_>, loads: &[ScenarioLoad], length: Duration, engines: usize) {
    let mut awaited = loads.iter().flat_map(|load| &load.after).map(|index| &loads[*index]).peekable();
    if awaited.peek().is_some() && engines > 1 {
        let message = format!("{engines} threads and agents cannot wait for each other's users");
        root.section("workload").error("scenario", message, "replace `after` by `start`, or use one thread");
    } else if awaited.any(|load| load.lasts.is_none() && !load.shape.ends_by_count()) {
        let message = "`after` names a scenario that runs until the load phase ends";
        root.section("workload").error("scenario", message, "give that one `lasts`, `count` or `iterations`");
    }
    if loads.iter().any(|load| load.start >= length) {
        root.section("phases").error(
            "load",
            "the load ends before a scenario's `start`",
            "lengthen it, or take it out",
        );
    }
    let is_divided = |load: &&ScenarioLoad| load.shape.count.is_some() || matches!(load.profile, Profile::Open(_));
    if loads.iter().filter(is_divided).any(|load| load.processes < engines) {
        let message = format!("{engines} threads and agents cannot share the users of a scenario's load");
        root.section("workload").error("scenario", message, format!("give it at least {engines} `processes`"));
    }
}

/// Gives the values of the setup to the users of every thread, and registers the secret ones.
pub(crate) fn share(generator: &mut dyn Generator, setup: &Datum) {
    let [values, redacted] = setup.items() else { return };
    for value in redacted.pairs().iter().filter_map(|(name, _)| values.get(name.text()?)) {
        plan::secret::register_token(&value.text().map_or_else(|| value.to_string(), String::from));
    }
    generator.sessions_mut().into_iter().for_each(|sessions| sessions.share(setup));
    generator.shards().iter_mut().filter_map(|shard| shard.sessions_mut()).for_each(|sessions| sessions.share(setup));
}

fn check_claimed_users(root: &Table<'_>, (claimed, has_weights): (usize, bool), profile: &Profile) {
    match profile {
        _ if claimed == 0 => {}
        Profile::Open(_) => {
            let help = "write `load.profile = \"closed\"`, or give the scenarios a `weight` instead";
            root.error("load", "a scenario has `users`, and this load has a rate", help);
        }
        Profile::Closed { processes, .. } if *processes < claimed || (*processes > claimed) != has_weights => {
            let message = format!("the scenarios claim {claimed} users, and the load has {processes}");
            let help = if has_weights {
                format!("give it more than {claimed}, so that some are left for the scenarios without `users`")
            } else {
                format!("give it {claimed}, or change the `users` of a scenario")
            };
            root.section("load").error("processes", message, help);
        }
        Profile::Closed { .. } => {}
    }
}

fn read_hosts(section: &Table<'_>) -> Vec<FurtherHost> {
    let origins = section.get::<Vec<String>>("hosts").unwrap_or_default();
    // The plan of a finished run has no values for its variables.
    let origins = origins.iter().filter(|origin| plan::variables(origin).next().is_none());
    let read = |origin: &String| {
        let host = FurtherHost::parse(origin);
        if host.is_none() {
            section.error("hosts", format!("`{origin}` is not an origin"), "write it like `https://login.test:8443`");
        }
        host
    };
    origins.filter_map(read).collect()
}

/// Reports the URLs of steps that name no known server. Those with placeholders in the host, and
/// the addresses of nodes that the run starts, are known only when a step is sent.
fn check_urls(root: &Table<'_>, hosts: &[FurtherHost]) {
    let section = root.section("workload");
    let system = root.section("system");
    let endpoints = system.keys().contains(&"endpoints").then(|| system.get::<Vec<String>>("endpoints")).flatten();
    let listed = [endpoints.clone(), section.get("hosts")].into_iter().flatten().flatten();
    if listed.into_iter().any(|text| text.contains('{')) {
        return;
    }
    for (step, url) in scenario::absolute_urls(&section) {
        let (scheme, rest) = url.split_once("://").unwrap_or_default();
        let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
        let origin = |text: &str| FurtherHost::parse(&format!("{scheme}://{text}")).map(|host| host.origin());
        let is_node =
            |endpoint: &String| origin(endpoint.rsplit("://").next().unwrap_or_default()) == origin(authority);
        let has_host_header = step.texts().iter().any(|text| text.to_ascii_lowercase().starts_with("host:"));
        let may_be_node = has_host_header || endpoints.iter().flatten().any(is_node);
        let is_host = hosts.iter().any(|host| Some(host.origin()) == origin(authority));
        if authority.contains('@') {
            step.error("request", "the URL has a user name in it", "use `basic_auth`");
        } else if !(authority.contains('{') || may_be_node || is_host) {
            let message = format!("`{scheme}://{authority}` is neither an endpoint nor in `workload.hosts`");
            step.error(
                "request",
                message,
                "write only the path to reach a node, or add the origin to `workload.hosts`",
            );
        }
    }
}
