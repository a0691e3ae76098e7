//! Proposes which writes create an object, and where that object can then be read. Drafts take the
//! proposals that the paths alone support. The workload `api` tries the others too.

use std::collections::BTreeMap;

use crate::openapi::names::has_word;
use crate::openapi::paths::{collection, ends_in_parameter, is_prefix, noun, shape};

/// The methods and paths of a file.
#[derive(Debug, Default)]
pub struct RouteMap<'a> {
    by_noun: BTreeMap<String, Vec<(&'a str, &'a str)>>,
}

/// A write that may create an object.
#[derive(Debug, PartialEq, Eq)]
pub struct ProposedCreation<'a> {
    /// Whether its description or its status says so.
    pub says_it_creates: bool,
    /// The paths that one of its objects may have, the likeliest first.
    pub items: Vec<ProposedItem<'a>>,
    /// The paths of the `GET`s that list its collection.
    pub lists: Vec<&'a str>,
}

/// The path of one object.
#[derive(Debug, PartialEq, Eq)]
pub struct ProposedItem<'a> {
    /// As in the file.
    pub path: &'a str,
    /// Whether it has a `GET`.
    pub is_readable: bool,
    /// Whether it is in the creation's own collection. If not, it only has the same noun.
    pub is_in_collection: bool,
}

impl<'a> RouteMap<'a> {
    /// Takes each method in upper case, with its path.
    pub fn new(routes: impl IntoIterator<Item = (&'a str, &'a str)>) -> RouteMap<'a> {
        let mut map = RouteMap::default();
        routes.into_iter().for_each(|route| map.by_noun.entry(noun(route.1)).or_default().push(route));
        map
    }

    /// `description` has the write's summary and id, and `answers_created` says whether it declares 201.
    ///
    /// # Errors
    /// Why it seems to create nothing.
    pub fn propose_creation(
        &self,
        (method, path): (&str, &str),
        description: &str,
        answers_created: bool,
    ) -> Result<ProposedCreation<'a>, &'static str> {
        let says_it_creates = answers_created || has_word(description, &["create", "creates", "upsert", "upserts"]);
        let says_it_adds = says_it_creates || has_word(description, &["add", "adds"]);
        let relatives = self.by_noun.get(&noun(path)).map_or(&[][..], Vec::as_slice);
        let has = |method: &str, path: &str| relatives.iter().any(|it| it.0 == method && shape(it.1).eq(shape(path)));
        let may_create = match method {
            "POST" => says_it_adds || !ends_in_parameter(path),
            "PUT" if ends_in_parameter(path) => true,
            // Any other `PUT` on a collection may replace all of it.
            "PUT" => says_it_adds && !has_word(description, &["replace", "replaces"]),
            _ => false,
        };
        if !may_create {
            return Err("it seems only to update");
        }
        let own_collection = collection(path);
        let is_below = |item: &str| is_prefix(path, item) && shape(item).skip(shape(path).count()).all(|it| it == "{}");
        let is_item = |(method, item): &&(&str, &str)| ends_in_parameter(item) && (*method == "GET" || is_below(item));
        let mut items = Vec::from_iter(relatives.iter().filter(is_item).map(|(_, item)| ProposedItem {
            path: item,
            is_readable: has("GET", item),
            is_in_collection: collection(item) == own_collection,
        }));
        items.sort_by_cached_key(|item| {
            let common = shape(path).zip(shape(item.path)).take_while(|(one, other)| one == other).count();
            let has_foreign_parent = shape(item.path).skip(common).skip_while(|it| *it != "{}").any(|it| it != "{}");
            let merits = (!has_foreign_parent, item.is_readable, is_below(item.path), has("DELETE", item.path), common);
            (std::cmp::Reverse(merits), item.path)
        });
        items.dedup();
        let is_list =
            |it: &&(&str, &str)| it.0 == "GET" && !ends_in_parameter(it.1) && collection(it.1) == own_collection;
        let mut lists = Vec::from_iter(relatives.iter().filter(is_list).map(|(_, list)| *list));
        lists.sort_by_key(|list| !list.starts_with(path));
        Ok(ProposedCreation {
            says_it_creates: if ends_in_parameter(path) { says_it_creates } else { says_it_adds },
            items,
            lists,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first of the routes is the write. A `?` marks an item that only has the same noun.
    #[track_caller]
    fn check(routes: &str, description: &str, expected: &str) {
        let routes = Vec::from_iter(routes.split("; ").filter_map(|route| route.split_once(' ')));
        let describe = |proposed: ProposedCreation<'_>| {
            let item = |it: &ProposedItem<'_>| format!("{}{}", it.path, if it.is_in_collection { "" } else { "?" });
            Vec::from_iter(proposed.items.iter().map(item).chain(proposed.lists.iter().map(ToString::to_string)))
                .join(" ")
        };
        let proposed = RouteMap::new(routes.iter().copied()).propose_creation(routes[0], description, false);
        assert_eq!(proposed.map_or_else(String::from, describe), expected);
    }

    #[test]
    fn a_creation_is_read_at_its_item_or_in_its_list() {
        check("POST /pets; GET /pets; GET /pets/{id}", "", "/pets/{id} /pets");
        check("POST /teams; GET /team/{code}", "", "/team/{code}");
        check("POST /pets/create; GET /pets/list; GET /pets/get/{id}", "", "/pets/get/{id} /pets/list");
        check("POST /tags; DELETE /tags/{id}; GET /tags", "", "/tags/{id} /tags");
        check("POST /user/repos; GET /repos/{owner}/{repo}", "", "/repos/{owner}/{repo}?");
        check("POST /tags; GET /posts/{post}/tags/{id}; GET /tags/{id}", "", "/tags/{id} /posts/{post}/tags/{id}?");
        check("POST /likes; GET /posts/{id}", "", "");
    }

    #[test]
    fn a_put_on_a_collection_must_say_that_it_creates() {
        check("PUT /rules; GET /rules/{id}", "Add a rule", "/rules/{id}");
        check("PUT /rules; GET /rules/{id}", "Change a rule", "it seems only to update");
        check("PUT /rules; GET /rules/{id}", "Create or replace all rules", "it seems only to update");
        check("PUT /rules/{id}; GET /rules/{id}", "", "/rules/{id}");
        check("POST /rules/{id}; GET /rules/{id}", "", "it seems only to update");
    }
}
