//! Finds out how to log in, and who the user is.
//!
//! - `probes`: the reads that show whether a session works.
//! - `password`: tries the sign-ups and logins, of which only a few may fail.

mod password;
mod probes;

use import::openapi::ApiDescription;

use self::password::PasswordSearch;
use self::probes::LoginProbes;
use crate::engine::abort::ApiResult;
use crate::engine::file::LoginMethod;
use crate::openapi::proposing::login::{self, answers, tokens};
use crate::openapi::sending::client::ApiClient;

pub(super) const HINT: &str = "give a login with `--set api.user=NAME --set api.password=TEXT`, `--set api.token=TEXT` \
                               or `--set api.token_command=COMMAND`";

/// Leaves the way that works in the client. Returns notes for the summary.
pub(super) async fn learn(client: &mut ApiClient, description: &ApiDescription) -> ApiResult<Vec<String>> {
    let mut probes = LoginProbes::read(client, description).await?;
    let base = LoginMethod {
        csrf: login::listed_csrf_read(description).or(probes.csrf_read.clone()),
        csrf_headers: tokens::csrf_headers(description),
        ..LoginMethod::default()
    };
    client.login = base.clone();
    let is_made_up = client.account("").is_made_up;
    let mut failures = Vec::new();
    let works = if !client.account("").given.token.is_empty() || client.settings.token_command.is_some() {
        try_token(client, description, &mut probes).await?
    } else if is_made_up && has_login_header(client) {
        // With the user's own session, a sign-up could change that user.
        true
    } else {
        PasswordSearch::new(client, description, &mut probes, &mut failures).run().await?
    };
    let mut notes = Vec::new();
    match probes.protected_read().map(|read| read.endpoint()) {
        _ if works => {}
        Some(read) if is_made_up => {
            // Some of the API may be open.
            client.login = base;
            notes.push(format!("`{read}` needs a login; {HINT}"));
            notes.extend(failures.iter().chain(&probes.refusal).map(|it| format!("signing up did not work: {it}")));
        }
        Some(_) => {
            failures.extend(probes.refusal);
            return Err(format!("the login does not work: {}", failures.join("; ")).into());
        }
        // Only the writes will show whether the login works.
        None if is_made_up || failures.is_empty() => {}
        None => notes.push(format!("the login may not work: {}", failures.join("; "))),
    }
    client.account("").is_logged_in = true;
    client.fetch_csrf_token("").await?;
    if works {
        find_own_id(client, description).await?;
    }
    Ok(notes)
}

/// Lets `client.login` know where the id of the logged-in user is.
async fn find_own_id(client: &mut ApiClient, description: &ApiDescription) -> ApiResult<()> {
    let names = client.account("").names();
    for read in login::own_user_reads(description) {
        let response = client.send_plain("read the own user", &read, &read).await?;
        if !answers::is_served(&response) {
            continue;
        }
        let field = answers::own_id_field(read.bare_path(), &response.json, &names);
        if !client.account("").is_made_up && (field.is_some() || client.login.name.is_empty()) {
            client.login.name = answers::own_name(&response.json).filter(|it| !names.contains(it)).unwrap_or_default();
        }
        if let Some(field) = field {
            client.login.id = field;
            client.login.own_user = Some(read);
            client.account("").bodies.own_user = response.json;
            return Ok(());
        }
    }
    let method = client.login.clone();
    let bodies = &client.account("").bodies;
    let sources = [(method.sign_up, &bodies.sign_up), (method.log_in, &bodies.log_in)];
    let mut fields =
        sources.iter().filter_map(|(it, body)| answers::own_id_field(it.as_ref()?.bare_path(), body, &names));
    client.login.id = fields.find(|field| *field != method.token).unwrap_or_default();
    Ok(())
}

/// Whether the token opens a read. If not, the client is left with the likeliest way to send it.
async fn try_token(client: &mut ApiClient, description: &ApiDescription, probes: &mut LoginProbes) -> ApiResult<bool> {
    client.log_in("").await?;
    let mut methods = tokens::methods(description, &client.login, probes.anonymous_response());
    methods.extend(tokens::BASIC_HEADERS.map(|header| LoginMethod { header: header.into(), ..client.login.clone() }));
    for method in &methods {
        if probes.open_with(client, method.clone()).await? {
            return Ok(true);
        }
    }
    client.login = methods.remove(0);
    Ok(false)
}

fn has_login_header(client: &ApiClient) -> bool {
    let mut names = client.settings.headers.iter().filter_map(|line| line.split(':').next());
    names.any(plan::secret::is_secret_name)
}
