//! Learns an API by trying it: an OpenAPI file only suggests requests, and the running application
//! decides which of them work.
//!
//! - `login`: finds out how credentials become a session.
//! - `fixed_parents`: fills in the id of a parent that nobody can create.
//! - `resources`: finds what can be created, and the paths of what was created.
//! - `candidates` derives the updates and actions; `operations` keeps those that change a read.
//! - `paths` and `bodies` make the requests. `safety` says which must never be sent.

mod bodies;
mod candidates;
mod fixed_parents;
mod login;
mod operations;
mod paths;
mod resources;
mod safety;

use std::collections::BTreeSet;

pub(crate) use self::operations::{NO_CHANGE, try_variants};
use crate::file::template::RequestTemplate;
use crate::sending::channel::{Sent, attempt};
use crate::sending::session::ApiSession;

pub(crate) async fn fetch_openapi(session: &mut ApiSession, path: &str) -> Sent<String> {
    let request = RequestTemplate::new("GET", &path.replace(char::is_whitespace, "%20"));
    let mut response = session.send_plain("read the OpenAPI file", &request, &request).await?;
    if response.is_malformed {
        return Err(format!(
            "`GET {path}` got no HTTP response, or more than the 64 MiB that an OpenAPI file may have"
        )
        .into());
    }
    // Only the file says where a token goes, so these are the usual places.
    for header in ["", "X-API-Key: {token}", "Authorization: Token {token}"] {
        if matches!(response.status, 0 | 401 | 403) {
            session.api.login.header = header.into();
            response = session.send("read the OpenAPI file", &request).await?;
        }
    }
    session.api.login.header.clear();
    session.account("").log_out();
    if matches!(response.status, 401 | 403) {
        return Err(format!(
            "there is no file `{path}`, and {}; give its login in `api.headers`, or save it first",
            response.failure(&request)
        )
        .into());
    }
    if !response.is_success() {
        return Err(format!("there is no file `{path}`, and {}", response.failure(&request)).into());
    }
    Ok(response.text)
}

pub(crate) async fn from_openapi(session: &mut ApiSession, text: &str) -> Sent<()> {
    let mut description = openapi::describe(text).map_err(|why| format!("`api.openapi` is no OpenAPI file: {why}"))?;
    let base_path = &session.settings.base_path;
    for endpoint in description.endpoints.iter_mut().filter(|endpoint| !endpoint.path.starts_with(base_path)) {
        endpoint.path.insert_str(0, base_path);
    }
    login::learn(session, &description).await?;
    fixed_parents::fill_in(session, &mut description.endpoints).await?;
    let writes = Vec::from_iter(description.endpoints.iter().filter(|endpoint| endpoint.method != "GET"));
    session.api.writes = writes.len() as u64;
    let mut map = paths::PathMap::new(&description.endpoints);
    let mut used = BTreeSet::new();
    resources::learn(session, &mut map, &mut used).await?;
    for endpoint in writes.into_iter().filter(|endpoint| !used.contains(&paths::title(endpoint))) {
        match candidates::for_endpoint(session, &map, endpoint) {
            Ok(candidates) => operations::learn(session, candidates).await?,
            Err(why) => session.api.skipped.push((paths::title(endpoint), why)),
        }
    }
    operations::learn(session, candidates::linked_creations(session, &map)).await?;
    operations::retry_with_preconditions(session).await?;
    operations::add_conditional_updates(session, &map).await?;
    session.remove_objects().await;
    Ok(())
}

/// Tries each resource of an API file, and the operations that are not known to change anything.
/// A trial tries all operations.
pub(crate) async fn from_file(session: &mut ApiSession) -> Sent<()> {
    for index in 0..session.api.resources.len() {
        session.api.resources[index].dropped = attempt(resources::verify(session, index).await)?.err();
        session.remove_objects().await;
    }
    for index in 0..session.api.operations.len() {
        let operation = session.api.operations[index].clone();
        if session.is_trial || operation.dropped.is_some() || operation.changes.is_empty() {
            session.api.operations[index] = operations::try_variants(session, vec![operation], &mut None).await?;
            session.remove_objects().await;
        }
    }
    Ok(())
}

pub(crate) fn why_nothing_works(session: &ApiSession) -> String {
    const MAX_REASONS: usize = 5;
    let dropped = session.api.resources.iter().filter_map(|resource| resource.dropped.clone());
    let skipped = session.api.skipped.iter().map(|(endpoint, why)| format!("`{endpoint}` was skipped: {why}"));
    let reasons = String::from_iter(dropped.chain(skipped).take(MAX_REASONS).map(|reason| format!("\n  {reason}")));
    let hint = if matches!(session.last_status, 401 | 403) { format!("\n{}", login::HINT) } else { String::new() };
    let file = runner::folder::short_path(&session.folder.file(crate::file::LEARNT_FILE));
    format!(
        "no object could be created and read back{reasons}{hint}\n{file} has what was tried; you can correct it, and give it to `--openapi`"
    )
}
