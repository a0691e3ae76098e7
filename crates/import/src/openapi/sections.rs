//! Writes the sections `[client]`, `[workload]` and `[objectives]` for the best resource of a file.

use std::collections::BTreeMap;

use base::escape::printable_line;
use plan::toml_text::{list, readable_string};

use crate::openapi::document::ApiDocument;
use crate::openapi::lookup::IdSource;
use crate::openapi::request::RequestDraft;
use crate::openapi::resource::{self, ApiResource};

/// How many other resources or reasons are named.
const MAX_LISTED: usize = 8;
const EXTERNAL_REFERENCES: &str = "`$ref`s to other files and to URLs are not followed; bundle them into one file";

/// A part of a plan.
#[derive(Debug)]
pub struct WorkloadDraft {
    /// The sections in TOML. Comments with `TODO` mark what the file does not say.
    pub sections: String,
    /// Lines for the user: which resource was chosen, and which others there are.
    pub notes: Vec<String>,
}

/// Drafts a workload that creates resources and reads each back. `resource` is the path of the request
/// that creates them; by default the one that leaves least to fill in.
///
/// # Errors
/// If the text is no OpenAPI or Swagger file, or has no resource whose loss could be proven.
pub fn draft_workload(text: &str, resource: Option<&str>) -> Result<WorkloadDraft, String> {
    let document = ApiDocument::parse(text)?;
    let search = resource::search(&document, resource);
    if document.is_exhausted() {
        return Err("its schemas are too large to search; name one path with `--resource`".into());
    }
    let external = document.met_external_reference.get().then(|| EXTERNAL_REFERENCES.to_string());
    let Some((best, others)) = search.found.split_first() else {
        let place = resource.map_or(String::new(), |path| format!(" at `{path}`"));
        let mut lines = vec![format!("it has no resource{place} that can be created and then read")];
        lines.extend(search.rejected.iter().take(MAX_LISTED).map(|reason| printable_line(reason)).chain(external));
        return Err(lines.join("\n  "));
    };
    let create = best.create.operation.title();
    let read = best.read.operation.title();
    let mut notes = vec![printable_line(&format!("the workload creates with {create}, and reads back with {read}"))];
    if !others.is_empty() {
        let paths = Vec::from_iter(others.iter().take(MAX_LISTED).map(|it| it.create.operation.path));
        notes.push(printable_line(&format!("`--resource` chooses another, such as {}", paths.join(", "))));
    }
    notes.extend(external);
    let sections = [client(best), add(best), self::read(best) + &duplicates(best), workload(best)].join("\n");
    Ok(WorkloadDraft { sections, notes })
}

fn client(resource: &ApiResource<'_>) -> String {
    let mut text = String::from("[client]\nkind = \"http\"\nprocesses = 20\ntimeout = \"2s\"\n");
    if let Some(credential) = resource.login.credential {
        text += &todo(&format!("the API needs a login. Put {credential} into the variable API_TOKEN."));
        text +=
            "# Each run has empty volumes. A job or `system.init` can create the user; `{init.NAME}` is its output.\n";
    }
    let mut headers = resource.login.headers.clone();
    headers.extend(cookie_header(resource));
    headers.push("Accept: application/json, */*;q=0.1".into());
    text + &format!("headers = {}\n", list(&headers))
}

/// A request has one such header, and that of `[client]` replaces its own.
fn cookie_header(resource: &ApiResource<'_>) -> Option<String> {
    let requests = [&resource.create, &resource.read].into_iter().chain(resource.list.iter().map(|(list, _)| list));
    let pairs = requests.flat_map(|request| &request.cookies).chain(&resource.login.cookies);
    let by_name = BTreeMap::from_iter(pairs.map(|pair| (pair.split('=').next(), pair.as_str())));
    (!by_name.is_empty()).then(|| format!("Cookie: {}", Vec::from_iter(by_name.into_values()).join("; ")))
}

fn add(resource: &ApiResource<'_>) -> String {
    let mut text = String::from("[client.add]\n");
    if !resource.unknown.is_empty() {
        let names = Vec::from_iter(resource.unknown.iter().copied()).join("`, `");
        text += &todo(&format!("the file does not say which values of `{names}` are valid; fill them in."));
    }
    text += &request(&resource.create);
    if resource.is_asynchronous() {
        text += "ok = [200, 201, 202, 204]\n";
    }
    if let Some(IdSource::Guess(_)) = resource.id {
        text += &todo(&format!("check that the response has the id for {} here.", resource.read.operation.title()));
    }
    if let Some(IdSource::Response(source) | IdSource::Guess(source)) = &resource.id {
        text += &setting("id", source);
    }
    text
}

fn read(resource: &ApiResource<'_>) -> String {
    let mut text = String::from("[client.read]\n");
    if resource.id.is_none() {
        text += &todo("the file shows no paging. Check that this list is complete, however long it gets.");
    }
    text += &request(&resource.read);
    if resource.id.is_some() {
        text += "missing = [404, 410]\n";
    }
    if !resource.expectation.pointer.is_empty() {
        text += &setting("json", &resource.expectation.pointer);
    }
    text + &setting("expect", &resource.expectation.template)
}

fn duplicates(resource: &ApiResource<'_>) -> String {
    let Some((list, pointer)) = &resource.list else { return String::new() };
    let mut text = String::from("\n[client.list]\n# Shows duplicates. If it has pages, ask for a large one.\n");
    text += &request(list);
    if !pointer.is_empty() {
        text += &setting("json", pointer);
    }
    text
}

fn workload(resource: &ApiResource<'_>) -> String {
    let mut text = String::from("[workload]\nkind = \"set\"\nby_element = true\n");
    text += "\n[objectives]\nlost_writes = 0\n";
    if resource.is_asynchronous() {
        text += "model = \"jepsen\"\n\n[recovery]\n";
        text += &todo("status 202 promises a write for later. Say how long it may take after the last fault.");
        text += "timeout = \"60s\"\n";
    }
    text
}

fn request(request: &RequestDraft<'_>) -> String {
    let mut text = setting("request", &request.line());
    if !request.headers.is_empty() {
        text += &format!("headers = {}\n", list(&request.headers));
    }
    text.extend(request.body.as_ref().map(|body| setting("body", body)));
    text
}

fn setting(key: &str, value: &str) -> String {
    format!("{key} = {}\n", readable_string(value))
}

fn todo(text: &str) -> String {
    format!("# TODO: {}\n", printable_line(text))
}
