//! Chooses the service of an application that gets the load: the one whose answers depend on the most.

use std::cmp::Reverse;

use super::images::Purpose;
use super::ports::{ClientPort, FASTCGI_PORT};
use super::role::{ADMIN_NAMES, API_NAMES, FILLERS, FRONT_END_NAMES, GATEWAY_NAMES, Role, WEB_NAMES};
use super::shape::Candidate;
use crate::compose::project::ComposeProject;

/// Words of services that stand beside the main one.
const SIDE_NAMES: &str = "admin auth identity ws websocket* socket* streaming cable realtime events mock* fake stub \
    config* discovery eureka registry ml ai metrics notification* mail email sms push payment* bot test debug grpc mcp";

pub(super) fn choose<'c, 'a>(project: &ComposeProject, all: &'c [Candidate<'a>]) -> Option<&'c Candidate<'a>> {
    let best = |role: Role| {
        all.iter().filter(|it| it.role == role).min_by_key(|it| Reverse((score(project, it, all), used_count(it, all))))
    };
    let published = |role: Role| best(role).filter(|it| it.facts.is_published());
    let server = best(Role::Server);
    if let Some(server) = server.filter(|it| is_plausible(it, all)) {
        let proxies = all.iter().filter(|it| leads_to(it, server, all));
        return proxies.min_by_key(|it| (it.role, !it.facts.uses(&server.facts))).or(Some(server));
    }
    let published = [Role::Proxy, Role::FrontEnd, Role::Worker].into_iter().find_map(published);
    let any = || [Role::Proxy, Role::FrontEnd, Role::Worker, Role::Store, Role::Tool].into_iter().find_map(best);
    published.or(server).or_else(any)
}

/// Whether anything shows that it is the application, and answers requests.
fn is_plausible(server: &Candidate<'_>, all: &[Candidate<'_>]) -> bool {
    let facts = &server.facts;
    let is_reached = facts.is_published() || facts.words.last_in(API_NAMES) || facts.words.last_in(WEB_NAMES);
    let is_used = facts.port.is_some() || all.iter().any(|other| other.facts.uses(facts));
    facts.purpose() != Some(Purpose::Backing) && (is_reached || (is_used && uses_store(server, all)))
}

/// Whether the load should reach `server` through `proxy`.
fn leads_to(proxy: &Candidate<'_>, server: &Candidate<'_>, all: &[Candidate<'_>]) -> bool {
    let is_in_front = proxy.facts.uses(&server.facts);
    let is_needed = !speaks_http(server);
    let is_usable = proxy.facts.violations.is_empty() && proxy.facts.port.is_some_and(ClientPort::may_be_http);
    // Its `/` is then a file, which it serves whatever happens to the server.
    let has_front_end = || all.iter().any(|it| it.role == Role::FrontEnd && proxy.facts.uses(&it.facts));
    match proxy.role {
        Role::FrontEnd => is_needed && is_in_front && proxy.facts.purpose() == Some(Purpose::Proxy),
        Role::Proxy if is_needed => proxy.facts.is_published() || is_in_front,
        Role::Proxy if !is_usable || !proxy.facts.is_published() => false,
        Role::Proxy => !server.facts.is_published() || (is_in_front && !has_front_end()),
        _ => false,
    }
}

fn speaks_http(server: &Candidate<'_>) -> bool {
    server.facts.port.is_some_and(|port| port.may_be_http() && port.number != FASTCGI_PORT)
}

/// A published port and the use of a store weigh most. Names decide between equals, except that a
/// gateway outweighs the services behind it, although it has no store.
fn score(project: &ComposeProject, it: &Candidate<'_>, all: &[Candidate<'_>]) -> i32 {
    let facts = &it.facts;
    let name = facts.words.without(FILLERS);
    let with_role = |roles: [Role; 2]| all.iter().filter(move |other| roles.contains(&other.role));
    let is_aside = name.any_in(SIDE_NAMES) || name.last_in(ADMIN_NAMES) || name.last_in(FRONT_END_NAMES);
    let is_behind = |other: &Candidate<'_>| {
        other.role == Role::Server && other.facts.is_published() && other.facts.depends_on(facts)
    };
    let signs = [
        (5, facts.is_published()),
        (2, facts.port.is_some_and(ClientPort::may_be_http)),
        (4, uses_store(it, all)),
        (2, facts.is_built()),
        (2, with_role([Role::Worker, Role::Job]).any(|other| project.have_same_image(facts.name, other.facts.name))),
        (2, with_role([Role::Proxy, Role::FrontEnd]).any(|other| other.facts.uses(facts))),
        (9, name.any_in(GATEWAY_NAMES) && !is_aside && facts.is_published()),
        (2, name.last_in(API_NAMES) || name.last_in(WEB_NAMES)),
        (1, name.all_in(API_NAMES) || name.all_in(WEB_NAMES)),
        (-1, all.iter().any(is_behind)),
        (-6, is_aside),
        (-12, facts.purpose() == Some(Purpose::Backing)),
    ];
    signs.into_iter().filter(|(_, holds)| *holds).map(|(weight, _)| weight).sum()
}

fn uses_store(it: &Candidate<'_>, all: &[Candidate<'_>]) -> bool {
    // It may wait only for the migration, which waits for the database.
    let mut jobs = all.iter().filter(|job| job.role == Role::Job && it.facts.depends_on(&job.facts));
    let is_user = |user: &Candidate<'_>| all.iter().any(|to| to.role == Role::Store && user.facts.uses(&to.facts));
    is_user(it) || jobs.any(is_user)
}

fn used_count(it: &Candidate<'_>, all: &[Candidate<'_>]) -> usize {
    all.iter().filter(|other| it.facts.uses(&other.facts)).count()
}
