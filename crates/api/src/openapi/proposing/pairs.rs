//! Chooses the operations to send at once, and orders them by how likely they are to show a bug.
//!
//! First come the [`basic`] pairs of every resource, then its `links`, and then all others by their rank.

use std::collections::{BTreeMap, BTreeSet};

use crate::engine::file::OperationKind::{Action, Create, Delete, Read, Update};
use crate::engine::file::template::{ETAG, placeholders};
use crate::engine::file::{ApiFile, ApiOperation};

/// Each further pair of the same two endpoints comes this many ranks later.
const RANKS_PER_REPEAT: usize = 2;
const MAX_PAIRS_PER_GROUP: usize = 12;

/// Two operations to send at once, or one whose object is compared with its entry in a list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestPair {
    /// Their names, for `api.pairs`.
    pub operations: Vec<String>,
    /// The pairs of one group run the same handlers, so they probably show the same bug.
    pub group: String,
    /// Whether it should be tested before any pair is repeated, and before any fault.
    pub is_urgent: bool,
}

/// An operation, and the resources of which it needs an object.
struct Candidate<'a> {
    operation: &'a ApiOperation,
    needs: BTreeSet<&'a str>,
    /// Each pair asks for it.
    has_etag: bool,
}

pub(crate) fn ranked(api: &ApiFile) -> Vec<RequestPair> {
    let urgent = |pair: [ApiOperation; 2]| RequestPair {
        operations: names(&pair),
        group: group_of(api, &pair.each_ref()),
        is_urgent: true,
    };
    let mut all = Vec::from_iter(basic(api).into_iter().chain(links(api)).map(urgent));
    all.extend(by_rank(api));
    let mut seen = BTreeSet::new();
    all.retain(|pair| seen.insert((pair.operations.len(), BTreeSet::from_iter(pair.operations.clone()))));
    all
}

pub(crate) fn names(pair: &[ApiOperation]) -> Vec<String> {
    pair.iter().map(|operation| operation.name.clone()).collect()
}

/// For each resource: two updates at once, and an update beside its deletion. They show most bugs.
pub(crate) fn basic(api: &ApiFile) -> Vec<[ApiOperation; 2]> {
    let mut by_resource: BTreeMap<String, Vec<ApiOperation>> = BTreeMap::new();
    for operation in api.usable_operations() {
        by_resource.entry(operation.resource.clone()).or_default().push(operation);
    }
    let mut resources = Vec::from_iter(api.usable_resources().filter_map(|it| by_resource.get_key_value(&it.name)));
    resources.sort_by_key(|(_, operations)| std::cmp::Reverse(operations.len()));
    let mut pairs = Vec::new();
    for (resource, operations) in resources {
        let mut updates = Vec::from_iter(operations.iter().filter(|it| it.kind == Update));
        // The plainest are the least likely to be refused.
        updates.sort_by_cached_key(|it| (api.is_conditional(it), api.is_rename(it), api.needs(&it.request).len()));
        let Some((&first, others)) = updates.split_first() else { continue };
        let partners = others.iter().copied().filter(|other| other.request.has(ETAG) == first.request.has(ETAG));
        let second = partners.min_by_key(|other| share_a_field(first, other)).unwrap_or(first);
        pairs.push([first.clone(), second.clone()]);
        pairs.extend(deletion(operations, resource).map(|deletion| [first.clone(), deletion.clone()]));
    }
    pairs
}

/// A write that links to an object, beside the deletion of that object. One for each two endpoints.
fn links(api: &ApiFile) -> Vec<[ApiOperation; 2]> {
    let operations = Vec::from_iter(api.usable_operations());
    let mut groups = BTreeSet::new();
    let mut pairs = Vec::new();
    for kind in [Update, Action, Create] {
        for write in operations.iter().filter(|operation| operation.kind == kind) {
            for deletion in linked_resources(api, write).into_iter().filter_map(|name| deletion(&operations, name)) {
                if groups.insert((write.request.endpoint(), &deletion.name)) {
                    pairs.push([write.clone(), deletion.clone()]);
                }
            }
        }
    }
    pairs
}

/// The resources that a write names beside its own object and the parents of that.
fn linked_resources<'a>(api: &'a ApiFile, write: &ApiOperation) -> Vec<&'a str> {
    let needed = api.needs(&write.request);
    let is_parent = |name: &str| needed.iter().any(|child| api.needs_resource(&child.create, name));
    let is_in_path = |name: &str| placeholders(write.request.bare_path()).any(|it| it.split('.').next() == Some(name));
    let mut linked = Vec::from_iter(needed.iter().map(|it| it.name.as_str()).filter(|name| !is_parent(name)));
    match write.kind {
        Create => linked.retain(|name| !is_in_path(name)),
        // Either of its objects may keep the link.
        Action if linked.len() > 1 => {}
        _ => linked.retain(|name| *name != write.resource),
    }
    linked
}

fn deletion<'a>(operations: &'a [ApiOperation], resource: &str) -> Option<&'a ApiOperation> {
    operations.iter().find(|operation| operation.kind == Delete && operation.resource == resource)
}

fn share_a_field(one: &ApiOperation, other: &ApiOperation) -> bool {
    one.changes.iter().any(|field| other.changes.contains(field))
}

fn by_rank(api: &ApiFile) -> Vec<RequestPair> {
    let mut operations = Vec::from_iter(api.usable_operations());
    operations.sort_by_key(|operation| operation.kind);
    let needs =
        |operation: &ApiOperation| api.needs(&operation.request).into_iter().map(|it| it.name.as_str()).collect();
    let candidates = Vec::from_iter(operations.iter().map(|operation| Candidate {
        operation,
        needs: needs(operation),
        has_etag: operation.request.has(ETAG),
    }));
    let mut groups: BTreeMap<String, Vec<(usize, Vec<&ApiOperation>)>> = BTreeMap::new();
    let mut add = |rank, pair: Vec<_>| groups.entry(group_of(api, &pair)).or_default().push((rank, pair));
    for operation in operations.iter().filter(|operation| can_leave_list_stale(api, operation)) {
        add(1, vec![operation]);
    }
    // Neighbours come first, so that each field of an update gets its turn early.
    for distance in 0..candidates.len() {
        for (one, other) in candidates.iter().zip(&candidates[distance..]) {
            let rank = if distance == 0 { rank_twice(one) } else { rank(one, other) };
            rank.into_iter().for_each(|rank| add(rank, vec![one.operation, other.operation]));
        }
    }
    let mut ranked = Vec::new();
    for (group, mut pairs) in groups {
        pairs.sort_by_key(|(rank, _)| *rank);
        for (repeat, (rank, pair)) in pairs.into_iter().take(MAX_PAIRS_PER_GROUP).enumerate() {
            // A resource with many operations is what the application is about.
            let richness = candidates.iter().filter(|it| it.needs.contains(pair[0].resource.as_str())).count();
            let operations = pair.iter().map(|operation| operation.name.clone()).collect();
            let order = (rank + RANKS_PER_REPEAT * repeat, std::cmp::Reverse(richness));
            ranked.push((order, RequestPair { operations, group: group.clone(), is_urgent: false }));
        }
    }
    ranked.sort_by_key(|(order, _)| *order);
    ranked.into_iter().map(|(_, pair)| pair).collect()
}

/// The writes for faults at their calls. One of each endpoint comes first, because its others mostly run
/// the same code. A rename does not: it must change each place that has the name.
pub(crate) fn ranked_writes(api: &ApiFile) -> Vec<String> {
    let mut writes = Vec::from_iter(api.usable_operations().filter(|operation| operation.kind != Read));
    writes.sort_by_key(|write| std::cmp::Reverse(write.changes.len()));
    let mut repeats: BTreeMap<(String, bool), usize> = BTreeMap::new();
    let mut ranked = Vec::new();
    for write in &writes {
        let repeat = repeats.entry((write.request.endpoint(), api.is_rename(write))).or_default();
        *repeat += 1;
        let changes_paths = matches!(write.kind, Create | Delete) || api.is_rename(write);
        let richness = writes.iter().filter(|other| other.resource == write.resource).count();
        ranked.push(((*repeat, std::cmp::Reverse(richness), !changes_paths), write.name.clone()));
    }
    ranked.sort();
    ranked.into_iter().map(|(_, name)| name).collect()
}

fn group_of(api: &ApiFile, pair: &[&ApiOperation]) -> String {
    match pair {
        [one, other] if one.name == other.name => format!("{} twice", one.name),
        _ => {
            let condition = if pair[0].request.has(ETAG) { " with If-Match" } else { "" };
            let handler = |it: &&ApiOperation| if api.is_rename(it) { it.name.clone() } else { it.request.endpoint() };
            Vec::from_iter(pair.iter().map(handler)).join(", ") + condition
        }
    }
}

fn can_leave_list_stale(api: &ApiFile, operation: &ApiOperation) -> bool {
    let has_both = api.resource(&operation.resource).is_some_and(|it| it.read.is_some() && it.list.is_some());
    has_both && operation.kind != Read && !api.is_rename(operation)
}

/// The rank of an operation beside itself. The lowest is tested first.
fn rank_twice(Candidate { operation, needs, .. }: &Candidate<'_>) -> Option<usize> {
    match operation.kind {
        Read => None,
        Action => Some(0),
        // Parents count their children.
        Create => Some(usize::from(needs.is_empty())),
        Delete => Some(if needs.len() > 1 { 0 } else { 3 }),
        Update if operation.request.has(ETAG) => Some(1),
        // It does more than store a value.
        Update if operation.changes.len() > 1 => Some(1),
        Update => Some(6),
    }
}

/// The rank of two operations, whose kinds are in order; `None` if they have nothing in common.
fn rank(first: &Candidate<'_>, second: &Candidate<'_>) -> Option<usize> {
    let one = first.operation;
    let other = second.operation;
    let is_same_resource = one.resource == other.resource;
    let share_a_field = share_a_field(one, other);
    let uses_other = first.needs.contains(other.resource.as_str());
    let is_direct = uses_other && first.needs.len() <= second.needs.len() + 1 && one.kind != Delete;
    if first.has_etag != second.has_etag && other.kind == Update {
        return None;
    }
    match (one.kind, other.kind) {
        (Read, _) => None,
        (Create, Read) => (uses_other || is_same_resource).then_some(if is_same_resource { 3 } else { 5 }),
        (Update, Read) => is_same_resource.then_some(1),
        (_, Read) => is_same_resource.then_some(3),
        (Update, Update) if is_same_resource => Some(if share_a_field { 2 } else { 0 }),
        (Update, Delete) if is_same_resource => Some(0),
        (Create, Delete) if uses_other => Some(if first.needs.len() == second.needs.len() { 0 } else { 3 }),
        (Create, _) if is_same_resource => (!first.needs.is_empty()).then_some(3),
        (Action, Action) if one.request.endpoint() == other.request.endpoint() => Some(0),
        _ if share_a_field => Some(1),
        (Update, Action) | (Action, Delete) if is_same_resource => Some(2),
        (Action, Action) if is_same_resource => Some(4),
        (Create, Update | Action) if is_direct => Some(if other.kind == Update { 2 } else { 5 }),
        (_, Delete) if is_direct => Some(4),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = r#"
        [[resource]]
        name = "post"
        create = { request = "POST /posts", body = '{"title": "{unique}"}' }
        read = "GET /posts/{post.id}"
        delete = "DELETE /posts/{post.id}"
        [[resource]]
        name = "tag"
        create = "POST /tags"
        read = "GET /tags/{tag.id}"
        [[operation]]
        name = "like"
        request = "POST /posts/{post.id}/likes"
        reads = [{ request = "GET /posts/{post.id}/likes", as = "bob" }]
        [[operation]]
        name = "hide"
        request = "PATCH /posts/{post.id}"
        dropped = "422"
        [skipped]
        "DELETE /posts" = "it is a bulk write"
    "#;

    #[test]
    fn related_operations_are_paired_and_actions_come_first() {
        let pairs = ranked(&ApiFile::parse("api.toml", FILE).unwrap());
        let names = Vec::from_iter(pairs.iter().map(|pair| pair.operations.join(", ")));
        assert_eq!(names[0], "like, like");
        assert!(names.contains(&"like, delete post".into()) && names.contains(&"like, read post".into()), "{names:?}");
        assert!(!names.iter().any(|pair| pair.contains("hide") || (pair.contains("tag") && pair.contains("post"))));
    }

    #[test]
    fn every_resource_gets_its_basic_pairs_and_then_its_links() {
        let updates = r#"
            [[operation]]
            name = "pin"
            resource = "tag"
            request = "PATCH /tags/{tag.id}"
            body = '{"pinned": ["{post.id}"]}'
            [[operation]]
            name = "paint"
            request = "PATCH /tags/{tag.id}"
            [[operation]]
            name = "edit"
            request = "PATCH /posts/{post.id}"
        "#;
        let pairs = ranked(&ApiFile::parse("api.toml", &format!("{FILE}{updates}")).unwrap());
        let urgent = pairs.iter().take_while(|pair| pair.is_urgent);
        let names = Vec::from_iter(urgent.map(|pair| pair.operations.join(", ")));
        assert_eq!(names, ["edit, edit", "edit, delete post", "paint, pin", "pin, delete post"]);
        assert!(pairs.iter().all(|pair| pair.operations != ["pin", "paint"]));
    }

    #[test]
    fn a_file_is_written_as_it_was_read() {
        let api = ApiFile::parse("api.toml", FILE).unwrap();
        assert_eq!(ApiFile::parse("api.toml", &api.to_toml()), Ok(api));
    }

    #[test]
    fn mistakes_in_a_file_are_named() {
        for (right, wrong, message) in [
            ("{post.id}/likes\"\n", "{pots.id}/likes\"\n", "`{pots.id}` is no placeholder"),
            ("DELETE /posts/{post.id}", "DELETE /posts", "more than the created object"),
            ("POST /tags", "POST http://other/tags", "not a method and a path"),
            ("dropped = \"422\"", "before = [\"lik\"]", "no operation `lik`"),
        ] {
            let error = String::from(ApiFile::parse("api.toml", &FILE.replace(right, wrong)).unwrap_err());
            assert!(error.contains(message), "{error}");
        }
    }
}
