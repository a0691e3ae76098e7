//! The reference of the settings, from which the manual is generated.

use plan::reference::{Section, field};

pub(crate) const COMPOSE: Section = Section {
    path: "system",
    when: Some(("kind", "compose")),
    about: "The services of a [Compose file](../guides/applications.md), as containers of a project that belongs to the run.",
    fields: &[
        field(
            "file",
            "a path, or a list",
            "required",
            "the Compose files, relative to the plan; later ones override earlier ones. Unless it is in a list, a default name such as `compose.yaml` also brings its `compose.override.yaml`",
        ),
        field(
            "services",
            "list of services",
            "all but `jobs`",
            "the nodes, which faults hit; other services run undisturbed",
        ),
        field(
            "endpoints",
            "list of `\"service:port\"`",
            "the largest group of services with one image, each at its first port",
            "where clients connect, by the port inside the container; one that `services` leaves out is hit only by a fault that names it",
        ),
        field(
            "jobs",
            "list of services",
            "those whose completion another awaits, and those without ports that are named like `init`",
            "services that run once, and must exit with 0 before the load begins",
        ),
        field(
            "images",
            "list of paths",
            "none",
            "[in virtual time](../guides/applications.md#in-virtual-time): archives of `docker save` or OCI layouts, whose images need no engine",
        ),
        field("skip", "list of services", "none", "services that are not started"),
        field("profiles", "list of texts", "none", "the Compose profiles to enable"),
        field(
            "env",
            "a table of values",
            "none",
            "variables for `${NAME}` in the files, on top of the environment and `.env`",
        ),
        field(
            "ports",
            "a table of numbers",
            "none",
            "further container ports, for probes and clients: `{ metrics = 9090 }`",
        ),
        field(
            "publish",
            "`true` or `false`",
            "`false`",
            "clients use ports published on 127.0.0.1, even if they can reach the containers' own addresses",
        ),
        field(
            "offline",
            "`true` or `false`",
            "`true`",
            "the services reach only each other and `allow_hosts`; `false` gives them [their usual network](testbeds.md#outside-hosts)",
        ),
        sut::outside::ALLOW_HOSTS,
        sut::outside::ALLOW_PATHS,
        sut::outside::OUTSIDE_CA,
        sut::outside::STAND_INS,
        field(
            "foreign_ports",
            "list of numbers",
            "none",
            "published ports at which test commands may reach [another program](fault-api.md#addresses) than the run's service",
        ),
        field(
            "keep_restart_policy",
            "`true` or `false`",
            "`false`",
            "whether services that exit are [restarted](../guides/applications.md#check-that-no-data-is-lost) as their `restart` says; otherwise the exit of a node fails the run",
        ),
        field(
            "ready",
            "text, table or list",
            "an open port",
            "as for `command`, sent to each endpoint; the healthcheck of every node must pass too",
        ),
        field(
            "ready_ports",
            "list of `\"service:port\"`",
            "none",
            "a node in this list is ready only when that port of its container is open; for nodes without a healthcheck",
        ),
        field(
            "start_first",
            "list of `\"service:port\"`",
            "none",
            "in virtual time, the other services [wait for these ports](systems.md#in-virtual-time) before their first start",
        ),
        field(
            "require_traffic",
            "`true` or `false`",
            "`true`",
            "whether a run is `unknown` if [no request has reached](systems.md#drafts) any service that its faults broke",
        ),
        field(
            "leader",
            "text or table",
            "none",
            "as for `command`; in commands, `{container}` is the node's container",
        ),
        field("leader_when", "a table", "any 2xx response", "as for `command`"),
        field("replica", "text or table", "none", "as for `command`, with `{container}`"),
        field("actions", "a table of texts or tables", "none", "as for `command`, with `{container}`"),
        field("init", "text", "none", "a command of this machine that forms the cluster, as for `command`"),
        field(
            "after_start",
            "text",
            "none",
            "as for `command`, with `{container}`, for the nodes that `leader` goes to",
        ),
        field(
            "start_limit",
            "duration",
            "90 s more than the healthchecks and their retries can take",
            "how long the start may take after images are pulled and built",
        ),
        // TCP backs off during a partition, and a restarted container first runs its entrypoint.
        field("settle", "duration", "`\"4s\"`", "how long it may need after a heal until every node serves"),
    ],
};
