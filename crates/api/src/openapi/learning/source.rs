//! Reads the OpenAPI file with the files that it refers to, from this machine and from the tested server.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use import::openapi::{FileBundle, ReferredFile};

use crate::engine::abort::{Abort, ApiResult, attempt};
use crate::engine::file::template::RequestTemplate;
use crate::engine::judging::answers::ApiResponse;
use crate::openapi::proposing::server::path_of;
use crate::openapi::sending::client::ApiClient;
use crate::script::session::ApiSession;

/// The whole description that begins with the file `name` of this machine.
pub(crate) async fn read_openapi(session: &mut ApiSession, name: &str, text: &str) -> ApiResult<String> {
    let path = std::path::absolute(name).map_err(|error| error.to_string())?;
    complete(session, FileBundle::from_local_file(&path, text).map_err(no_openapi)?).await
}

/// The whole description that the application serves at `path`.
pub(crate) async fn fetch_openapi(session: &mut ApiSession, path: &str) -> ApiResult<String> {
    let request = RequestTemplate::new("GET", &path.replace(char::is_whitespace, "%20"));
    let response = fetch(&mut session.app.client, &request).await?;
    if !response.is_success() {
        let needs_login = matches!(response.status, 401 | 403);
        let hint = if needs_login { "; give its login in `api.headers`, or save it first" } else { "" };
        return Err(format!("there is no file `{path}`, and {}{hint}", response.failure(&request)).into());
    }
    complete(session, FileBundle::from_served_file(path, &response.text).map_err(no_openapi)?).await
}

async fn complete(session: &mut ApiSession, mut bundle: FileBundle) -> ApiResult<String> {
    while let Some(file) = bundle.next_file() {
        let text = attempt(read_referred(&mut session.app.client, file).await)?;
        bundle.add(text).map_err(|why| format!("`api.openapi` is too large: {why}; keep only the paths to test"))?;
    }
    session.app.client.login.header.clear();
    session.app.client.account("").log_out();
    bundle.notes().into_iter().for_each(|note| session.record.note(note));
    Ok(bundle.into_text())
}

async fn read_referred(client: &mut ApiClient, file: &ReferredFile) -> ApiResult<String> {
    if let Some(path) = file.local_path() {
        return Ok(read_local(&path).map_err(|error| error.to_string())?);
    }
    if !client.settings.server.serves(file.address()) {
        return Err("it is neither a local file nor on the tested server".into());
    }
    let request = RequestTemplate::new("GET", &path_of(file.address()).ok_or("its address has no path")?);
    // A login that was refused once could lock the account, if each further file tried it again.
    let response = if client.account("").is_logged_in {
        client.send_plain("read the OpenAPI file", &request, &request).await?
    } else {
        fetch(client, &request).await?
    };
    Ok(response.success(&request)?.text)
}

fn read_local(path: &Path) -> io::Result<String> {
    // Opening a pipe would block.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("it is no regular file"));
    }
    let mut bytes = Vec::new();
    File::open(path)?.take(FileBundle::MAX_BYTES as u64).read_to_end(&mut bytes)?;
    base::text::decode(&bytes)
}

/// Logs in if the server asks for that.
async fn fetch(client: &mut ApiClient, request: &RequestTemplate) -> ApiResult<ApiResponse> {
    let mut response = client.send_plain("read the OpenAPI file", request, request).await?;
    if response.is_malformed {
        let line = request.line();
        return Err(
            format!("`{line}` got no HTTP response, or more than the 64 MiB that an OpenAPI file may have").into()
        );
    }
    // Only the file says where a token goes, so these are the usual places.
    for header in ["", "X-API-Key: {token}", "Authorization: Token {token}"] {
        if matches!(response.status, 0 | 401 | 403) {
            client.login.header = header.into();
            response = client.send("read the OpenAPI file", request).await?;
        }
    }
    Ok(response)
}

fn no_openapi(why: String) -> Abort {
    format!("`api.openapi` is no OpenAPI file: {why}").into()
}
