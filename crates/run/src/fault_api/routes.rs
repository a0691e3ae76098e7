//! What each request does. A request that changes something is answered when that has taken effect.

use std::time::Duration;

use base::Time;
use base::units::parse_duration;
use runner::{FaultState, FaultStatus, TestContext};
use serde_json::{Value, json};

use crate::fault_api::http::{Reply, Request, Response};
use crate::fault_api::views;

const ROUTES: &str = "GET /run, /nodes, /logs, /faults, /faults/ID and /faults/ID/end; \
                      POST /faults and /pause; DELETE /faults, /faults/ID, /refusals/ID and /pause";

#[derive(Clone, Copy)]
pub(crate) struct RunInfo {
    pub testbed: &'static str,
    pub virtual_time: bool,
}

/// A request of a test command.
pub(crate) struct Call<'a> {
    pub request: &'a Request,
    /// The number of the command.
    pub caller: u64,
    pub info: RunInfo,
}

impl Call<'_> {
    /// `path` has the segments after the token.
    pub fn answer(&self, path: &[&str], run: &mut TestContext<'_>) -> Reply {
        let RunInfo { testbed, virtual_time } = self.info;
        let reply = match (self.request.method.as_str(), path) {
            ("GET", ["run"]) => {
                Ok(ok(json!({ "time": run.now.seconds(), "testbed": testbed, "virtual_time": virtual_time })))
            }
            ("GET", ["nodes"]) => Ok(ok(views::nodes(run.host, self.request.service.is_some()))),
            ("GET", ["logs"]) => self.since().map(|since| ok(views::logs(run.log_lines(since)))),
            ("GET", ["faults"]) => Ok(ok(run.faults.statuses().filter_map(views::fault).collect())),
            ("GET", ["faults", id]) => find(id, run).map(|status| ok(json!(views::fault(status)))),
            ("GET", ["faults", id, "end"]) => find(id, run).map(|status| when_over(status.record.id)),
            ("POST", ["faults"]) => self.start(run),
            ("DELETE", ["faults"]) => Ok(self.heal_all(run)),
            ("DELETE", ["faults", id]) => self.heal(id, run),
            ("DELETE", ["refusals", id]) => self.excuse(id, run),
            ("POST", ["pause"]) => self.pause(run),
            ("DELETE", ["pause"]) => {
                run.faults.resume(self.caller);
                Ok(ok(json!({})))
            }
            (method, _) => {
                let why = format!("there is no `{method} /{}`; known: {ROUTES}", path.join("/"));
                let is_fault = self.body().is_ok_and(|body| body.get("kind").is_some());
                Err(if is_fault { self.reject(404, &why, run) } else { error(404, &why) })
            }
        };
        reply.unwrap_or_else(Reply::Now)
    }

    fn start(&self, run: &mut TestContext<'_>) -> Result<Reply, Response> {
        let fault = self.body().and_then(|body| run.faults.read(&body));
        let fault = fault.map_err(|why| self.reject(400, &why, run))?;
        let id = run.faults.submit(fault, &[self.caller]).map_err(|why| self.reject(429, &why, run))?;
        let caller = self.caller;
        Ok(Reply::later(move |run| {
            let status = run.faults.status(id).filter(|status| !status.state.is_changing())?;
            let failure = |what| format!("`{}` {what}: {}", status.record.text, status.record.evidence.join("; "));
            Some(if status.state == FaultState::Refused {
                let why = failure("is not possible");
                if status.is_optional { error(501, &why) } else { refusal(501, &why, caller, run) }
            } else if status.state.is_over() && !status.record.proven && !status.is_optional {
                error(409, &failure("did not take effect"))
            } else {
                Response::json(201, &json!(views::fault(status)))
            })
        }))
    }

    /// Refuses a fault, and lets that count for the verdict.
    fn reject(&self, status: u16, why: &str, run: &mut TestContext<'_>) -> Response {
        let is_optional = self.body().is_ok_and(|body| body["optional"] == true);
        if is_optional { error(status, why) } else { refusal(status, why, self.caller, run) }
    }

    /// Only the test that was refused knows the id, so the skip of another one excuses nothing.
    fn excuse(&self, id: &str, run: &mut TestContext<'_>) -> Result<Reply, Response> {
        if id.parse().is_ok_and(|number| run.faults.excuse(self.caller, number)) {
            Ok(ok(json!({})))
        } else {
            Err(error(404, &format!("this command has got no refusal `{id}`")))
        }
    }

    fn heal(&self, id: &str, run: &mut TestContext<'_>) -> Result<Reply, Response> {
        let status = find(id, run)?;
        let id = status.record.id;
        if !status.owners.contains(&self.caller) {
            let text = format!("this command has not started fault #{id}; `POST /pause` heals those of the plan");
            return Err(error(403, &text));
        }
        run.faults.heal(id);
        Ok(when_over(id))
    }

    fn heal_all(&self, run: &mut TestContext<'_>) -> Reply {
        let mut ids = run.faults.requested_by(self.caller);
        ids.retain(|id| view_if_over(*id, run).is_none());
        ids.iter().for_each(|id| run.faults.heal(*id));
        Reply::later(move |run| {
            let healed: Option<Value> = ids.iter().map(|id| view_if_over(*id, run)).collect();
            Some(Response::json(200, &healed?))
        })
    }

    fn pause(&self, run: &mut TestContext<'_>) -> Result<Reply, Response> {
        let body = self.body().map_err(|why| error(400, &why))?;
        match (body.as_object().map(|fields| fields.len()), body["lasts"].as_str()) {
            (Some(0), _) => run.faults.pause(self.caller),
            (Some(1), Some(lasts)) => {
                let lasts = parse_duration(lasts).map_err(|why| error(400, &format!("`lasts`: {why}")))?;
                run.faults.pause_until(run.now + lasts);
            }
            _ => return Err(error(400, r#"a pause has no body, or one like {"lasts": "10s"}"#)),
        }
        Ok(Reply::later(|run| {
            let not_ready = run.faults.pause_result()?;
            Some(Response::json(200, &views::pause(not_ready)))
        }))
    }

    fn body(&self) -> Result<Value, String> {
        if self.request.body.is_empty() {
            return Ok(json!({}));
        }
        serde_json::from_slice(&self.request.body).map_err(|why| format!("the body is no JSON: {why}"))
    }

    fn since(&self) -> Result<Time, Response> {
        if self.request.query.is_empty() {
            return Ok(Time::ZERO);
        }
        let seconds = self.request.query.strip_prefix("since=").and_then(|seconds| seconds.parse().ok());
        match seconds.map(Duration::try_from_secs_f64) {
            Some(Ok(since)) => Ok(Time::ZERO + since),
            _ => Err(error(400, "the query is like `since=3.5`, in seconds of the run")),
        }
    }
}

pub(crate) fn error(status: u16, text: &str) -> Response {
    Response::json(status, &json!({ "error": plan::secret::redact(text) }))
}

/// An error that counts for the verdict.
fn refusal(status: u16, why: &str, caller: u64, run: &mut TestContext<'_>) -> Response {
    let id = run.faults.reject(caller, why);
    Response::json(status, &json!({ "error": plan::secret::redact(why), "refusal": id }))
}

fn ok(body: Value) -> Reply {
    Response::json(200, &body).into()
}

fn find<'a>(id: &str, run: &'a TestContext<'_>) -> Result<&'a FaultStatus, Response> {
    match id.parse().ok().and_then(|id| run.faults.status(id)) {
        Some(status) if status.state != FaultState::Refused => Ok(status),
        _ => Err(error(404, &format!("there is no fault `{id}`"))),
    }
}

fn when_over(id: u32) -> Reply {
    Reply::later(move |run| Some(Response::json(200, &view_if_over(id, run)?)))
}

fn view_if_over(id: u32, run: &TestContext<'_>) -> Option<Value> {
    let status = run.faults.status(id)?;
    status.state.is_over().then(|| json!(views::fault(status)))
}
