//! How to find a created resource again: which id to ask for, and which field must come back.
//!
//! A status of 200 is not enough. A database that has lost a row may give its id to the next one.

use base::names::{ID_WORDS, is_id, words};

use crate::openapi::names::{free_text_rank, has_word, is_same};
use crate::openapi::operation::ApiOperation;
use crate::openapi::sample::UniqueField;
use crate::openapi::scalar::VALUE;
use crate::openapi::schema::{ResponseField, Schema};

/// Words in parameters and headers that show that a list comes in parts.
const PAGING_NAMES: &str = "after before continuation continue count cursor first from last limit link marker max \
    maxresults more next num offset page pageable pages pagesize pagination paging perpage range rows since size skip \
    start take token top total";
/// The same in descriptions.
const PAGING_PROSE: &str =
    "first last latest limit limited maximum most newest page paged pages paginated pagination paging recent top";
/// Fields beside a list that say nothing about pages. Any other may.
const ENVELOPE_NAMES: [&str; 8] = ["code", "data", "error", "message", "msg", "ok", "status", "success"];

/// Where the id in the path of a read comes from.
pub(crate) enum IdSource {
    /// The client chooses it, by this template.
    Request(String),
    /// The value of `client.add.id`.
    Response(String),
    /// The same, if the file does not say it clearly.
    Guess(String),
}

/// What a read must return.
pub(crate) struct Expectation {
    pub template: String,
    /// The JSON pointer to the field or the list; empty for the whole response.
    pub pointer: String,
}

pub(crate) fn id_source(create: &ApiOperation<'_>, read: &ApiOperation<'_>, sent: &[UniqueField<'_>]) -> IdSource {
    let name = read.id_parameter().unwrap_or_default();
    let mut fields = create.response().response_fields();
    fields.retain(|field| field.schema.is_scalar());
    // 0 for `petId` itself, and 1 for its last word.
    let rank = |field: &str| {
        let is_suffix = words(name).last().is_some_and(|last| is_same(last, field));
        let is_any_id = is_id(name) && ID_WORDS.iter().any(|id| is_same(id, field));
        [is_same(name, field), is_suffix, is_any_id].iter().position(|matches| *matches)
    };
    let ranked = fields.iter().filter_map(|field| Some((field.depth(), rank(field.name)?, &field.pointer)));
    if let Some((depth, _, pointer)) = ranked.min() {
        // A nested id may be that of an owner.
        return if depth == 1 { IdSource::Response(pointer.clone()) } else { IdSource::Guess(pointer.clone()) };
    }
    if create.response_headers().iter().any(|header| is_same(header, "location")) {
        return IdSource::Response("header Location".into());
    }
    if let Some(field) = sent.iter().filter(|field| rank(field.name).is_some()).min_by_key(|field| rank(field.name)) {
        return IdSource::Request(field.template.clone());
    }
    IdSource::Guess(if create.response().is_scalar() { String::new() } else { guess_id(read, name, &fields) })
}

/// The pointer to a field that is named like a key, and has the type of the parameter.
fn guess_id(read: &ApiOperation<'_>, name: &str, fields: &[ResponseField<'_>]) -> String {
    let kind = read.parameters("path").iter().find(|it| it.name == name).map(|it| it.schema.kind());
    let candidates = || fields.iter().filter(|field| kind.is_none_or(|kind| field.schema.kind() == kind));
    let by_name = |usual: &&str| candidates().find(|field| is_same(field.name, usual));
    let any_id = candidates().find(|field| is_id(name) && is_id(field.name));
    let found = any_id.or_else(|| ["number", "id", "slug", "key", "name", "username", "code"].iter().find_map(by_name));
    let fallback = if is_id(name) { "/id".into() } else { format!("/{name}") };
    found.map_or(fallback, |field| field.pointer.clone())
}

/// The sent field that comes back in a response of this schema.
pub(crate) fn in_object(schema: &Schema<'_>, sent: &[UniqueField<'_>]) -> Result<Expectation, &'static str> {
    let fields = schema.response_fields();
    let returned = sent.iter().filter_map(|sent| {
        let pointer = match fields.iter().find(|field| is_same(field.name, sent.name)) {
            Some(field) => field.pointer.clone(),
            // Without a schema, the value may be anywhere. A small number could be there by chance.
            None if fields.is_empty() && sent.template != VALUE => String::new(),
            None => return None,
        };
        Some((pointer.matches('/').count(), free_text_rank(sent.name), pointer, &sent.template))
    });
    let (_, _, pointer, template) = returned.min().ok_or("no field that can take a unique value is read back")?;
    Ok(Expectation { template: template.clone(), pointer })
}

/// The same for a list, which must be complete.
pub(crate) fn in_list(read: &ApiOperation<'_>, sent: &[UniqueField<'_>]) -> Result<Expectation, &'static str> {
    let response = read.response();
    let (pointer, list) =
        find_list(&response).ok_or("it has no read by id, and its `GET` is not described as a list")?;
    let mut envelope = response.response_fields();
    envelope.retain(|field| field.schema.kind() != "array");
    let texts = Vec::from_iter(sent.iter().filter(|field| field.template != VALUE).cloned());
    if may_be_partial(read, &envelope) || response.is_incomplete() || list.get("maxItems").is_number() {
        return Err("it has no read by id, and its list may be paged or filtered");
    }
    Ok(Expectation { pointer, ..in_object(&list.element(), &texts)? })
}

/// The only list in a response, and the pointer to it.
pub(crate) fn find_list<'d>(response: &Schema<'d>) -> Option<(String, Schema<'d>)> {
    let mut lists = response.response_fields();
    lists.retain(|field| field.schema.kind() == "array");
    match &lists[..] {
        [] if response.kind() == "array" => Some((String::new(), response.clone())),
        [list] => Some((list.pointer.clone(), list.schema.clone())),
        _ => None,
    }
}

fn may_be_partial(read: &ApiOperation<'_>, envelope: &[ResponseField<'_>]) -> bool {
    let has_any = |text: &str, words: &str| has_word(text, &Vec::from_iter(words.split_whitespace()));
    let query = read.parameters("query");
    let headers = read.parameters("header");
    let header_names = headers.iter().map(|it| it.name).filter(|name| !plan::secret::is_secret_name(name));
    let mut names = query.iter().map(|it| it.name).chain(header_names).chain(read.response_headers());
    let restricts =
        |schema: &Schema<'_>| !schema.get("default").is_null() || matches!(schema.kind(), "integer" | "object");
    names.any(|name| has_any(name, PAGING_NAMES))
        || query.iter().any(|it| it.is_required || restricts(&it.schema))
        || envelope.iter().any(|field| !ENVELOPE_NAMES.iter().any(|name| is_same(name, field.name)))
        || has_any(&read.description(), PAGING_PROSE)
        || read.success_statuses().contains(&206)
        || read.has_unknown_parameters()
}
