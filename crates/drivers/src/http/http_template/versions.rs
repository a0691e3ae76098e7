//! Compare-and-set on stores that compare a version or an ETag instead of the value.
//!
//! A client remembers the version of each value that it has read. `cas(expected, value)` writes with
//! the version of `expected`, and reads first if it knows none. A refusal shows only that the version
//! was not current, so the client then reads:
//!
//! - another value: the precondition has failed;
//! - `expected` with the version that was refused: the store says that the precondition has failed;
//! - `expected` with a new version: the client writes again.

use std::collections::BTreeMap;

use history::{Datum, NIL, Request};
use plan::{Scalar, Table};

use super::request::{RequestTemplate, pointer};
use crate::http::http1::{self, Response};
use crate::http::template::OperationField;

/// The versions that a client remembers.
const MAX_VERSIONS: usize = 4096;
/// After this many refusals, an operation fails without saying anything about the value.
const MAX_WRITES: usize = 3;

/// `[client.version]` and `[client.create]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct VersionSettings {
    source: VersionSource,
    missing: Option<String>,
    wrong: Option<String>,
    pub create: Option<RequestTemplate>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum VersionSource {
    Header(String),
    Json(String),
}

impl VersionSettings {
    pub fn from_plan(client: &Table<'_>, cas: Option<&RequestTemplate>, can_read: bool) -> Option<VersionSettings> {
        let names_version = cas.is_some_and(|cas| cas.names(OperationField::Version));
        let Some(table) = client.table("version") else {
            if names_version && cas.is_some_and(|cas| !cas.names(OperationField::Expected)) {
                client.error(
                    "cas",
                    "nothing says what `{version}` is",
                    "add `version = { header = \"ETag\" }` to `[client]`",
                );
            }
            return None;
        };
        let [missing, wrong] = ["missing", "wrong"].map(|key| table.get(key).map(|Scalar(text)| text));
        let create = client.table("create").map(|table| RequestTemplate::from_plan(&table));
        if cas.is_some() && !(names_version && can_read) {
            table.error("", "nothing uses the version", "describe `get`, and write `{version}` in `cas`");
        } else if missing.is_none() && create.is_none() {
            let help = "add `missing = 0`, or a template `client.create`";
            table.error("", "nothing says how to write a key only if it holds nothing", help);
        }
        let source = match (table.get("header"), table.get("json")) {
            (Some(header), None) => VersionSource::Header(header),
            (None, Some(json)) => VersionSource::Json(pointer(&table, "json", json)),
            _ => {
                table.error("", "the version is either in a `header` or in `json`", "write `header = \"ETag\"`");
                return None;
            }
        };
        Some(VersionSettings { source, missing, wrong, create: create.flatten() })
    }

    /// The version in the head of a response, if it is in a header.
    pub fn in_head(&self, response: &[u8]) -> Option<String> {
        let VersionSource::Header(wanted) = &self.source else { return None };
        let mut headers = http1::headers(http1::final_head(response)).into_iter();
        headers.find(|(name, _)| name.eq_ignore_ascii_case(wanted)).map(|(_, value)| value)
    }

    /// The version in the body of a response, if it is in JSON.
    pub fn in_body(&self, response: &Response) -> Option<String> {
        let VersionSource::Json(pointer) = &self.source else { return None };
        let body: serde_json::Value = serde_json::from_slice(&response.body).ok()?;
        let version = body.pointer(pointer).filter(|version| !version.is_null())?;
        Some(version.as_str().map_or_else(|| version.to_string(), String::from))
    }
}

/// The next request of a compare-and-set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum CasStep {
    Read,
    /// A write after whose refusal the client reads.
    Attempt(String),
    /// A write whose refusal shows that the precondition has failed.
    Decide(String),
    /// The same by `client.create`.
    Create,
    /// The operation is another, or needs no version.
    #[default]
    Plain,
}

/// What a read means for the compare-and-set.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum AfterRead {
    Write,
    PreconditionFailed,
    GiveUp,
}

/// The versions that one client knows, and the state of its operation.
#[derive(Default)]
pub(super) struct VersionedCas {
    /// By key and value.
    versions: BTreeMap<(u32, u64), String>,
    pub step: CasStep,
    refused: Vec<String>,
}

impl VersionedCas {
    pub fn begin(&mut self, cas: Option<&Request>, settings: &VersionSettings) {
        self.refused.clear();
        self.step = match cas {
            None => CasStep::Plain,
            Some(cas) if cas.expected != NIL => {
                self.versions.remove(&(cas.key, cas.expected)).map_or(CasStep::Read, CasStep::Attempt)
            }
            Some(_) if settings.create.is_some() => CasStep::Create,
            Some(_) => CasStep::Decide(settings.missing.clone().unwrap_or_default()),
        };
    }

    /// The value of `{version}`. Digits are a number, so that they can stand outside quotes in JSON.
    pub fn version(&self) -> Option<Datum> {
        let (CasStep::Attempt(version) | CasStep::Decide(version)) = &self.step else { return None };
        let number = version.parse::<i64>().ok().filter(|number| number.to_string() == *version);
        Some(number.map_or_else(|| Datum::from(&**version), Datum::Integer))
    }

    pub fn remember(&mut self, key: u32, value: u64, version: String) {
        if self.versions.len() == MAX_VERSIONS {
            self.versions.clear();
        }
        self.versions.insert((key, value), version);
    }

    /// Goes on after a read of the operation, whose version was [remembered](Self::remember).
    pub fn after_read(&mut self, cas: &Request, value: u64, settings: &VersionSettings) -> AfterRead {
        let version = self.versions.get(&(cas.key, value)).filter(|_| value == cas.expected);
        self.step = match (version, &settings.wrong) {
            (Some(version), _) if self.refused.last() == Some(version) => return AfterRead::PreconditionFailed,
            (Some(_), _) if self.refused.len() == MAX_WRITES => return AfterRead::GiveUp,
            (Some(version), _) => CasStep::Attempt(version.clone()),
            (None, Some(wrong)) if self.refused.is_empty() => CasStep::Decide(wrong.clone()),
            (None, _) => return AfterRead::PreconditionFailed,
        };
        AfterRead::Write
    }

    /// Notes that the store has refused a write. Returns whether a read follows.
    pub fn after_refusal(&mut self) -> bool {
        let CasStep::Attempt(version) = &self.step else { return false };
        self.refused.push(version.clone());
        self.step = CasStep::Read;
        true
    }
}

#[cfg(test)]
mod tests {
    use history::{ErrorKind, Invocation};

    use super::*;
    use crate::http::http_client::Exchange;
    use crate::http::http_template::{TemplateExchange, Templates};

    /// Runs operations against these responses, each a status, a version and a body. Returns the
    /// targets of the requests, and the error kind of each operation.
    fn transcript(settings: &str, operations: &[Request], responses: &[(u16, u32, &str)]) -> String {
        let plan = format!(
            "get = {{ request = 'GET /{{key}}', missing = [404] }}\n\
             cas = {{ request = 'PUT /{{key}}?v={{version}}', body = '{{value}}', fail = [412] }}\n\
             version = {{ header = 'etag', missing = 0, {settings} }}"
        )
        .replace(",  }", " }");
        let templates = Templates::from_plan(&plan::Document::parse("plan.toml", &plan).unwrap().root());
        let mut exchange = TemplateExchange::new(templates, vec!["h".into()], String::new());
        let mut lines = Vec::new();
        let mut responses = responses.iter();
        for invocation in operations.iter().map(|request| Invocation::from(*request)) {
            exchange.begin(&invocation);
            let answer = loop {
                let mut request = Vec::new();
                exchange.put_invocation(base::NodeId(0), &invocation, &mut request);
                lines.push(String::from_utf8(request).unwrap().split(" HTTP").next().unwrap().to_string());
                let (status, version, body) = responses.next().expect("a response");
                exchange.heed(&invocation, format!("HTTP/1.1 {status} \r\nETag: {version}\r\n\r\n").as_bytes());
                let response = Response { status: *status, body: body.as_bytes().into(), close: false };
                if let Some(answer) = exchange.answer(&invocation, &mut Vec::new(), &response) {
                    break answer;
                }
            };
            let error = Some(answer.completion.error).filter(|error| *error != ErrorKind::None);
            lines.push(format!(
                "{:?}{}",
                answer.completion.outcome,
                error.map_or(String::new(), |it| format!(" {it:?}"))
            ));
        }
        lines.join(", ")
    }

    #[test]
    fn a_refusal_is_a_failed_precondition_only_if_a_read_confirms_it() {
        let read = Request::read(1);
        let cas = Request::cas(1, 5, 6);
        let refused = (412, 0, "");
        let done = (200, 0, "");
        for (operations, responses, expected) in [
            (&[cas][..], &[(200, 9, "5"), done][..], "GET /1, PUT /1?v=9, Ok"),
            (&[cas], &[(200, 9, "4")], "GET /1, Fail Precondition"),
            (&[cas], &[(500, 0, "")], "GET /1, Fail Other"),
            (&[cas], &[(200, 9, "5"), (500, 0, "")], "GET /1, PUT /1?v=9, Info Other"),
            (
                &[read, cas],
                &[(200, 9, "5"), refused, (200, 10, "7")],
                "GET /1, Ok, PUT /1?v=9, GET /1, Fail Precondition",
            ),
            (
                &[read, cas],
                &[(200, 9, "5"), refused, (200, 11, "5"), done],
                "GET /1, Ok, PUT /1?v=9, GET /1, PUT /1?v=11, Ok",
            ),
            (&[cas], &[(200, 9, "5"), refused, (503, 0, "")], "GET /1, PUT /1?v=9, GET /1, Fail Unavailable"),
            (&[Request::cas(1, NIL, 6)], &[refused], "PUT /1?v=0, Fail Precondition"),
        ] {
            assert_eq!(transcript("", operations, responses), expected);
        }
        assert_eq!(
            transcript("wrong = 'x'", &[cas], &[(404, 0, ""), refused]),
            "GET /1, PUT /1?v=x, Fail Precondition"
        );
        assert_eq!(transcript("wrong = 'x'", &[cas], &[(404, 0, ""), done]), "GET /1, PUT /1?v=x, Ok");
    }
}
