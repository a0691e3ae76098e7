//! The settings that a step inherits from the workload, its scenario and its groups: headers, basic
//! authentication, redirects and `on_error`. The nearest one wins.

use base::release::USER_AGENT;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use plan::{Scalar, Table};

use super::scope::PlaceholderScope;
use super::template::{Lookup, StepTemplate};

/// The shared settings at one level of a plan.
#[derive(Clone, Debug, Default)]
pub(super) struct SharedSettings {
    /// Names and values. No value: the header is not sent.
    headers: Vec<(String, Option<String>)>,
    pub basic_auth: Option<BasicAuth>,
    pub redirects: Option<bool>,
    pub cookies: Option<bool>,
    pub escape: Option<bool>,
    pub take_on_error: Option<bool>,
    pub continues_on_error: bool,
    pub on_failed_check: OnFailedCheck,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum OnFailedCheck {
    #[default]
    Continue,
    End,
    /// It counts like an unexpected status.
    Error,
}

/// A user name and a password.
#[derive(Clone, Debug)]
pub(super) struct BasicAuth(pub [StepTemplate; 2]);

impl BasicAuth {
    /// The header line (RFC 7617).
    pub(super) fn render(&self, lookup: Lookup<'_, '_>) -> String {
        let [user, password] = self.0.each_ref().map(|part| part.render(lookup));
        format!("Authorization: Basic {}\r\n", BASE64.encode(format!("{user}:{password}")))
    }
}

impl SharedSettings {
    /// The defaults, overridden by the settings of `[workload]`.
    pub(super) fn from_workload(section: &Table<'_>, scope: &PlaceholderScope) -> SharedSettings {
        let encodings = (section.get("compression") == Some(true)).then_some(("Accept-Encoding", "gzip, br"));
        let defaults = [("User-Agent", USER_AGENT)].into_iter().chain(encodings);
        let headers = defaults.map(|(name, value)| (name.to_string(), Some(value.to_string()))).collect();
        SharedSettings { headers, ..SharedSettings::default() }.with(section, scope)
    }

    /// Returns these settings overridden by a nested table. `scope` validates its placeholders.
    pub(super) fn with(&self, table: &Table<'_>, scope: &PlaceholderScope) -> SharedSettings {
        let mut merged = self.clone();
        let overrides = read_headers(table);
        if let Some(auth) = table.table("basic_auth") {
            merged.basic_auth = Some(BasicAuth(["user", "password"].map(|key| {
                let text = StepTemplate::plain(&auth.need::<Scalar>(key).map_or(String::new(), |text| text.0));
                scope.check(&auth, key, &text);
                text
            })));
            merged.headers.retain(|(name, _)| !name.eq_ignore_ascii_case("authorization"));
        }
        merged.headers.retain(|(name, _)| !overrides.iter().any(|(other, _)| other.eq_ignore_ascii_case(name)));
        for (name, value) in overrides {
            scope.check(table, "headers", &StepTemplate::headers(&format!("{name}: {value}")));
            let had_auth = name.eq_ignore_ascii_case("authorization") && merged.basic_auth.take().is_some();
            let has_default = had_auth || name.eq_ignore_ascii_case("content-type") || self.has_header(&name);
            merged.headers.push((name, Some(value).filter(|value| !(value.is_empty() && has_default))));
        }
        merged.redirects = table.get("redirects").or(self.redirects);
        merged.cookies = table.get("cookies").or(self.cookies);
        merged.escape = table.get("escape").or(self.escape);
        merged.take_on_error = table.get("take_on_error").or(self.take_on_error);
        let continues = table.choice("on_error", &[("end", false), ("continue", true)]);
        merged.continues_on_error = continues.unwrap_or(self.continues_on_error);
        let choices =
            [("end", OnFailedCheck::End), ("continue", OnFailedCheck::Continue), ("error", OnFailedCheck::Error)];
        merged.on_failed_check = table.choice("on_failed_check", &choices).unwrap_or(self.on_failed_check);
        merged
    }

    /// Drops the settings whose placeholders have no value yet. The login step is thus sent without
    /// the token that it extracts.
    pub(super) fn known_in(&self, scope: &PlaceholderScope) -> SharedSettings {
        let is_known = |text: &StepTemplate| text.placeholders().all(|name| scope.has_value(name));
        let mut known = self.clone();
        known.headers.retain(|(_, value)| value.as_ref().is_none_or(|value| is_known(&StepTemplate::plain(value))));
        known.basic_auth = known.basic_auth.filter(|auth| auth.0.iter().all(is_known));
        known
    }

    /// Whether the plan sets or removes this header.
    pub(super) fn has_header(&self, name: &str) -> bool {
        self.headers.iter().any(|(other, _)| other.eq_ignore_ascii_case(name))
    }

    /// Sets a header, in place of any of that name.
    pub(super) fn set_header(&mut self, name: &str, value: &str) {
        self.headers.retain(|(other, _)| !other.eq_ignore_ascii_case(name));
        self.headers.push((name.into(), Some(value.into())));
    }

    /// The header lines, each with its CRLF.
    pub(super) fn lines(&self) -> String {
        self.headers.iter().filter_map(|(name, value)| Some(format!("{name}: {}\r\n", value.as_ref()?))).collect()
    }
}

fn read_headers(table: &Table<'_>) -> Vec<(String, String)> {
    let mut headers = Vec::new();
    for line in table.get::<Vec<String>>("headers").unwrap_or_default() {
        let (name, value) = line.split_once(':').unwrap_or_default();
        if name.trim().is_empty() || line.trim().contains(char::is_control) {
            table.error("headers", format!("`{line}` is not a header"), "write it like `Accept: text/plain`");
        } else if ["content-length", "transfer-encoding"].contains(&name.to_ascii_lowercase().trim()) {
            table.error("headers", format!("`{}` is set by assize", name.trim()), "leave it out");
        } else {
            headers.push((name.trim().to_string(), value.trim().to_string()));
        }
    }
    headers
}
