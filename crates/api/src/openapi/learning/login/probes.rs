//! The reads that show whether a session works: each is compared with its response to an anonymous user.

use import::openapi::ApiDescription;

use crate::engine::abort::ApiResult;
use crate::engine::file::LoginMethod;
use crate::engine::file::template::RequestTemplate;
use crate::engine::judging::answers::ApiResponse;
use crate::openapi::proposing::login::answers::login_page;
use crate::openapi::proposing::login::{self, answers, csrf};
use crate::openapi::sending::client::ApiClient;

/// How many reads are kept if none clearly needs a login.
const MAX_UNCLEAR: usize = 3;

#[derive(Default)]
pub(super) struct LoginProbes {
    /// Each with its anonymous response, the clearest refusal first.
    reads: Vec<(RequestTemplate, ApiResponse)>,
    /// Whether a login that opens none of them has failed. Otherwise they may be public, or broken.
    are_decisive: bool,
    /// One that has offered a CSRF token.
    pub csrf_read: Option<RequestTemplate>,
    /// What the first session got, which was the likeliest.
    pub refusal: Option<String>,
}

impl LoginProbes {
    pub async fn read(client: &mut ApiClient, description: &ApiDescription) -> ApiResult<LoginProbes> {
        let mut probes = LoginProbes::default();
        probes.add(client, login::probes(description)).await?;
        probes.are_decisive = probes.reads.iter().any(|(_, response)| answers::demands_login(response));
        if probes.are_decisive {
            probes.reads.retain(|(_, response)| answers::demands_login(response));
            return Ok(probes);
        }
        if !client.account("").is_made_up {
            probes.add(client, login::further_probes(description)).await?;
        }
        probes.reads.sort_by_key(|(_, it)| (!answers::demands_login(it), it.status == 404, answers::is_served(it)));
        probes.reads.truncate(MAX_UNCLEAR);
        Ok(probes)
    }

    async fn add(&mut self, client: &mut ApiClient, reads: Vec<RequestTemplate>) -> ApiResult<()> {
        for read in reads {
            let response = client.send_plain("read without a login", &read, &read).await?;
            if response.meaning == 0 && self.reads.is_empty() {
                return Err(response.failure(&read));
            }
            if csrf::is_offered(&read.path, &response) {
                self.csrf_read.get_or_insert_with(|| read.clone());
            }
            if response.meaning != 0 {
                self.reads.push((read, response));
            }
        }
        Ok(())
    }

    /// A read that clearly needs a login.
    pub fn protected_read(&self) -> Option<&RequestTemplate> {
        let (read, _) = self.reads.first()?;
        self.are_decisive.then_some(read)
    }

    /// The clearest refusal of an anonymous read, if there was any.
    pub fn anonymous_response(&self) -> Option<&ApiResponse> {
        self.reads.first().map(|(_, response)| response).filter(|it| !answers::is_served(it) && it.status != 404)
    }

    pub fn login_pages(&self) -> Vec<String> {
        self.reads.iter().filter_map(|(_, response)| login_page(response)).collect()
    }

    /// Gives the client this way to send its session, and returns whether that opens a read.
    pub async fn open_with(&mut self, client: &mut ApiClient, method: LoginMethod) -> ApiResult<bool> {
        // Each refusal of Basic may count as a wrong password. One may be for a lack of rights, though.
        let is_basic = method.header.starts_with("Authorization: Basic");
        let mut refusals_left = if is_basic { 2 } else { self.reads.len() };
        client.login = method;
        client.account("").is_logged_in = true;
        for (read, anonymous) in &self.reads {
            let response = client.send_plain("try the login", read, read).await?;
            if csrf::is_offered(&read.path, &response) {
                self.csrf_read.get_or_insert_with(|| read.clone());
            }
            let was_looked_up =
                !self.are_decisive && answers::demands_login(anonymous) && matches!(response.status, 404 | 422);
            if was_looked_up || answers::is_opened(anonymous, &response) {
                return Ok(true);
            }
            self.refusal.get_or_insert_with(|| response.failure(read).to_string());
            refusals_left -= usize::from(response.status == anonymous.status);
            if response.meaning == 401 || refusals_left == 0 {
                break;
            }
        }
        Ok(false)
    }
}
