//! Decides what a service is for. Its command and its place among the others count before its name.

use sut::words::is_in;

use super::facts::ServiceFacts;
use super::images::Purpose;
use super::ports::{DEVELOPMENT_PORTS, HTTP_PORT};

pub(super) const API_NAMES: &str = "*api *backend back server app application core";
pub(super) const WEB_NAMES: &str = "web webapp webserver www site website";
pub(super) const GATEWAY_NAMES: &str = "*gateway gw bff edge ingress zuul";
pub(super) const ADMIN_NAMES: &str = "admin dashboard console monitor monitoring board studio gui ui docs";
pub(super) const FRONT_END_NAMES: &str =
    "*frontend front fe client ui webui spa react vue angular svelte vite webpack* storybook static assets css js";
const PROXY_NAMES: &str = "proxy lb balancer loadbalancer";
/// Words that say nothing about a role.
pub(super) const FILLERS: &str = "service svc container dev development prod production local";

pub(super) const WEB_SERVERS: &str = "gunicorn uvicorn daphne hypercorn uwsgi runserver puma unicorn fpm";
const SERVING: &str = "serve *server start dev daemon";
const BUNDLERS: &str = "vite webpack* ng react vue parcel storybook esbuild tailwind* gulp";
const BROWSER_VARIABLES: &str = "VITE_* REACT_APP_* NEXT_PUBLIC_* VUE_APP_* NUXT_PUBLIC_*";
const PACKAGE_MANAGERS: &str = "npm yarn pnpm bun composer";
const MONITORS: &str = "flower rq-dashboard resque-web bull-board studio jupyter*";

const WORKERS: &str = "*worker workers work celery* sidekiq resque rq dramatiq huey arq taskiq qcluster horizon \
    consume* *consumer beat *scheduler schedule cron* queue jobs";

const JOBS: &str = "init initdb initial* dbinit setup bootstrap migrat* *migrate *migrations *migrator seed seeds \
    seeder create createdb createbucket* createsuperuser provision configure configurator prestart prepare fixtures \
    upgrade collectstatic loaddata install apply populate precompile";
/// Programs that end by themselves.
const SHORT_PROGRAMS: &str = "true exit echo chown chmod mkdir cp curl wget psql pg_restore mysql mongo mongosh \
    mongoimport mongorestore redis-cli cqlsh sqlcmd mc aws kafka-topics* alembic flyway liquibase dbmate goose";
const TESTS: &str = "test tests pytest rspec jest phpunit cypress lint";
/// Without arguments, these wait for those of `docker compose run`.
const INTERACTIVE: &str = "npm yarn pnpm composer php artisan";
/// Without a command, these images exit at once.
const BARE_IMAGES: &str = "busybox alpine ubuntu debian node python composer true";

/// The order is that in which a draft lists the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    /// A database, queue or cache.
    Store,
    Worker,
    /// A part of the application that answers requests.
    Server,
    Proxy,
    /// It serves or builds the files of a browser application.
    FrontEnd,
    /// An admin page, monitoring, or another aid.
    Tool,
    Job,
    /// Tests, load generators, and commands for `docker compose run`.
    Manual,
    /// It joins the network namespace of another service.
    Sidecar,
}

impl Role {
    pub fn from_facts(it: &ServiceFacts<'_>, all: &[ServiceFacts<'_>]) -> Role {
        let awaits = |other: &ServiceFacts<'_>| {
            other.service.spec["depends_on"][it.name]["condition"] == "service_completed_successfully"
        };
        let always_restarts = it.service.restart_policy().is_some_and(|policy| !policy.starts_with("on-failure"));
        let is_job = runs_once(it, all);
        match it.purpose() {
            _ if all.iter().any(awaits) => Role::Job,
            _ if is_manual(it, all) => Role::Manual,
            _ if is_job && !always_restarts => Role::Job,
            _ if it.service.network_owner().is_some() => Role::Sidecar,
            _ if is_job || it.service.networks().is_empty() => Role::Tool,
            _ if it.is_store() => Role::Store,
            Some(Purpose::Backing) => Role::Server,
            _ if is_tool(it) => Role::Tool,
            _ if is_worker(it) => Role::Worker,
            _ if is_front_end(it, all) => Role::FrontEnd,
            Some(Purpose::Proxy) => Role::Proxy,
            _ if it.words.last_in(PROXY_NAMES) && !all.iter().any(|to| to.is_store() && it.depends_on(to)) => {
                Role::Proxy
            }
            _ => Role::Server,
        }
    }

    pub fn is_node(self) -> bool {
        self <= Role::Proxy
    }
}

fn is_manual(it: &ServiceFacts<'_>, all: &[ServiceFacts<'_>]) -> bool {
    let shares_volumes = |other: &ServiceFacts<'_>| other.service.spec["volumes_from"].is_array();
    if it.is_store() || all.iter().any(|other| other.uses(it) || shares_volumes(other)) {
        return false;
    }
    let is_test = it.words.last_in(TESTS) || it.name.ends_with("e2e") || it.command.words.any_in(TESTS);
    let lacks_arguments = it.command.words.all_in(INTERACTIVE) && it.service.spec["command"].is_null();
    it.purpose() == Some(Purpose::Testing)
        || (is_test && !it.is_published())
        || (lacks_arguments && it.words.any_in(INTERACTIVE) && it.certain_port().is_none_or(|_| !it.is_built()))
}

fn runs_once(it: &ServiceFacts<'_>, all: &[ServiceFacts<'_>]) -> bool {
    let command = &it.command;
    if it.is_published() || command.is_endless() || all.iter().any(|other| other.dials.contains(it.name)) {
        return false;
    }
    if it.purpose() == Some(Purpose::Migration) || command.program_in(SHORT_PROGRAMS) {
        return true;
    }
    let is_named_so = it.words.any_in(JOBS) && !it.words.last_in(API_NAMES) && !it.words.last_in(WORKERS);
    // `prisma migrate dev` and `server migrate` serve nothing.
    let has_subcommand = command.operands.iter().any(|operand| is_in("migrate db:* migration:*", operand));
    let serves = [WEB_SERVERS, SERVING, WORKERS].iter().any(|list| command.words.any_in(list));
    if has_subcommand || serves {
        return has_subcommand;
    }
    if it.is_store() {
        // A cluster may have a member called `seed`, and a database may start through `init.sh`.
        let has_command = it.is_built() || !command.operands.is_empty();
        return (is_named_so && has_command) || command.operands.iter().any(|operand| operand == "init");
    }
    let builds = command.program_in(PACKAGE_MANAGERS) && command.words.any_in("ci push");
    let is_application = [API_NAMES, WEB_NAMES, WORKERS].iter().any(|list| it.words.last_in(list));
    // `no` is the default, so it is written to say that the service ends, unless servers have it too.
    let says_no = |other: &ServiceFacts<'_>| other.service.spec["restart"] == "no";
    let is_everywhere = all.iter().any(|other| other.is_published() && says_no(other));
    let is_never_restarted = says_no(it) && !is_everywhere && !it.service.spec["command"].is_null();
    let seems_to_end = command.words.any_in(JOBS) || is_never_restarted;
    is_named_so || builds || (seems_to_end && !is_application && it.service.ports().is_empty())
}

fn is_tool(it: &ServiceFacts<'_>) -> bool {
    let command = &it.command;
    let is_bare = !it.is_built() && command.operands.is_empty() && it.image().all_in(BARE_IMAGES);
    let is_idle = is_bare || (command.program_in("sleep tail") && !command.text.contains(" & "));
    // Such a proxy finds its routes through the engine, which a run does not allow.
    let asks_engine = it.service.bind_mounts().iter().any(|mount| mount.source.ends_with("docker.sock"));
    it.purpose() >= Some(Purpose::Tool)
        || command.operands.iter().any(|operand| is_in(MONITORS, operand))
        || (!it.is_published() && (is_idle || it.words.last_in("backup backups cli shell")))
        || (it.purpose() == Some(Purpose::Proxy) && asks_engine)
}

fn is_worker(it: &ServiceFacts<'_>) -> bool {
    let is_named_so = it.words.without(FILLERS).last_in(WORKERS) || it.image().last_in(WORKERS);
    let may_serve = it.is_published() || it.words.last_in(API_NAMES) || it.words.last_in(WEB_NAMES);
    let starts_more = may_serve && (it.command.text.contains(" & ") || it.certain_port() == Some(HTTP_PORT));
    let serves = it.command.words.any_in(WEB_SERVERS) || it.words.all_in(API_NAMES) || it.words.all_in(WEB_NAMES);
    if serves || starts_more {
        return it.words.all_in(WORKERS);
    }
    is_named_so || it.command.words.any_in(WORKERS) || (it.words.any_in(WORKERS) && !may_serve)
}

/// A program that depends on a store and on no API renders its pages itself. Variables are
/// weaker evidence, since all services may share one `env_file`.
fn is_front_end(it: &ServiceFacts<'_>, all: &[ServiceFacts<'_>]) -> bool {
    let name = it.words.without(FILLERS);
    let stores = || all.iter().filter(|other| other.is_store());
    let programs = || all.iter().filter(|other| other.product.is_none() && !other.is_store());
    if name.last_in("*api *backend") || name.last_in(GATEWAY_NAMES) {
        return false;
    }
    let has_development_port = it.port.is_some_and(|port| DEVELOPMENT_PORTS.contains(&port.number));
    let builds = it.command.program_in(PACKAGE_MANAGERS) && it.command.words.any_in("build") && !it.is_published();
    let is_bundler = it.command.words.any_in(BUNDLERS) || has_development_port || builds;
    if stores().any(|store| it.depends_on(store)) {
        // Some front ends wait for all other services.
        let has_api = programs().any(|api| it.uses(api) && api.words.all_in(API_NAMES));
        let is_only_web = name.last_in(WEB_NAMES) && !stores().any(|store| it.dials.contains(store.name));
        return (name.any_in(FRONT_END_NAMES) && (is_bundler || has_api))
            || (is_only_web && has_api && it.product.is_none());
    }
    let is_named_so = name.without("app end web").last_in(FRONT_END_NAMES) || name.any_in("frontend");
    if is_named_so || is_bundler {
        return true;
    }
    if stores().any(|store| it.uses(store)) || it.purpose() == Some(Purpose::Proxy) {
        return false;
    }
    let mut variables = it.service.spec["environment"].as_object().into_iter().flatten();
    let folder = it.service.spec["build"]["context"].as_str().and_then(|path| path.rsplit('/').next());
    let is_web =
        name.last_in(WEB_NAMES) || it.command.program_in(PACKAGE_MANAGERS) || it.command.words.any_in("next nuxt");
    variables.any(|(name, _)| is_in(BROWSER_VARIABLES, name))
        || folder.is_some_and(|folder| is_in(FRONT_END_NAMES, folder))
        || (is_web && programs().any(|api| it.uses(api) && stores().any(|store| api.uses(store))))
}
