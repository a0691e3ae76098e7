//! Finds out how to log in: tries each way that the file suggests, on a read that needs a login.

use openapi::ApiDescription;

use crate::file::LoginMethod;
use crate::file::template::RequestTemplate;
use crate::proposing::login::{
    self, LOGIN_ENDS, SIGN_UP_ENDS, credential_requests, is_about_own_user, own_name, token_in, token_methods,
};
use crate::sending::channel::Sent;
use crate::sending::client::ApiClient;

pub(super) const HINT: &str = "give a login with `--set api.user=NAME --set api.password=TEXT`, `--set api.token=TEXT` \
                               or `--set api.token_command=COMMAND`";
const BASIC: &str = "Authorization: Basic {basic}";

/// Leaves the way that works in the client. Returns notes for the summary.
pub(super) async fn learn(client: &mut ApiClient, description: &ApiDescription) -> Sent<Vec<String>> {
    let probes = protected_reads(client, description).await?;
    let given = client.account("").given.clone();
    let is_made_up = client.account("").is_made_up;
    let has_token = !given.token.is_empty() || client.settings.token_command.is_some();
    // With the user's own session, a sign-up could change that user.
    let has_login_header = client
        .settings
        .headers
        .iter()
        .any(|line| plan::secret::is_secret_name(line.split(':').next().unwrap_or_default()));
    let mut failures = Vec::new();
    let mut methods = Vec::new();
    if has_token {
        client.log_in("").await?;
        methods = token_methods(description, &LoginMethod::default());
    } else if !is_made_up || !has_login_header {
        methods = password_methods(client, description, &mut failures).await?;
    }
    // Without a protected read, only the writes will show whether the login works.
    if probes.is_empty() || (has_login_header && is_made_up) {
        client.login = methods.into_iter().next().unwrap_or_default();
        client.account("").is_logged_in = true;
        return Ok(Vec::new());
    }
    client.account("").is_logged_in = true;
    let mut refusal = None;
    for method in methods {
        client.login = method;
        for probe in &probes {
            let response = client.send_plain("try the login", probe, probe).await?;
            if response.is_success() {
                if !is_made_up && is_about_own_user(&probe.path) {
                    client.login.name = own_name(&response.json).filter(|name| *name != given.user).unwrap_or_default();
                }
                return Ok(Vec::new());
            }
            refusal = Some(response.failure(probe).to_string());
            if response.meaning == 401 {
                break;
            }
        }
    }
    failures.extend(refusal);
    if !is_made_up {
        return Err(format!("the login does not work: {}", failures.join("; ")).into());
    }
    // Some of the API may be open.
    client.login = LoginMethod::default();
    let needs_login = format!("`{}` needs a login; {HINT}", probes[0].endpoint());
    let failures = failures.into_iter().map(|failure| format!("signing up did not work: {failure}"));
    Ok([needs_login].into_iter().chain(failures).collect())
}

/// A few reads that are refused without a login.
async fn protected_reads(client: &mut ApiClient, description: &ApiDescription) -> Sent<Vec<RequestTemplate>> {
    let mut protected = Vec::new();
    for request in login::probes(description) {
        let response = client.send_plain("read without a login", &request, &request).await?;
        match response.meaning {
            0 => return Err(response.failure(&request)),
            401 | 403 => protected.push(request),
            _ => {}
        }
    }
    Ok(protected)
}

/// Signs up if the account is made up, and logs in. Returns the ways to use that session.
async fn password_methods(
    client: &mut ApiClient,
    description: &ApiDescription,
    failures: &mut Vec<String>,
) -> Sent<Vec<LoginMethod>> {
    let mut method = LoginMethod::default();
    let mut response = None;
    let is_made_up = client.account("").is_made_up;
    let sign_ups = if is_made_up { credential_requests(description, &SIGN_UP_ENDS) } else { Vec::new() };
    for request in sign_ups {
        let answer = client.sign_up("", &request).await?;
        if answer.is_success() {
            method.sign_up = Some(request);
            response = Some(answer);
            break;
        }
        failures.push(answer.failure(&request).to_string());
    }
    let has_account = !is_made_up || method.sign_up.is_some();
    let basic = LoginMethod { header: BASIC.into(), ..method.clone() };
    let logins = if has_account { credential_requests(description, &LOGIN_ENDS) } else { Vec::new() };
    for request in logins {
        let answer = client.send_credentials("log in", "", &request).await?;
        if (200..400).contains(&answer.meaning)
            && (token_in(&answer.json).is_some() || answer.headers("set-cookie").next().is_some())
        {
            method.log_in = Some(request);
            response = Some(answer);
            break;
        }
        failures.push(answer.failure(&request).to_string());
    }
    failures.dedup();
    let mut methods = Vec::new();
    if let Some((field, token)) = response.as_ref().and_then(|it| token_in(&it.json)) {
        client.account("").set_token(&token);
        methods = token_methods(description, &LoginMethod { token: field, ..method.clone() });
    }
    // The session may be a cookie.
    methods.extend(method.log_in.is_some().then_some(method));
    methods.extend((description.has_basic_login || has_account).then_some(basic));
    Ok(methods)
}
