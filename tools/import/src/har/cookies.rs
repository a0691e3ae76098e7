//! The recorded cookies in which a cookie jar would differ: those that no step gets, and those that
//! the client did not send back.

use std::collections::{BTreeMap, BTreeSet};

use super::correlate::Correlator;
use super::entry::Entry;
use super::{Chain, set_variable};
use crate::credentials::is_secret;
use crate::draft::{Draft, Step};
use crate::notes::Notes;
use crate::request::{HttpRequest, placeholder_name};
use crate::toml::Value;

/// Adds the cookies that no step gets. A script may have made them of a response.
pub(super) fn add_own(request: &mut HttpRequest, entry: &Entry, correlator: &mut Correlator<'_>, draft: &mut Draft) {
    /// How the cookies begin that scripts for analytics keep for themselves.
    const ANALYTICS: &str = "_ga _gid _gcl __utm _fbp _hj _pk_ _uet _clck _clsk __hs _mkto _ym_ ajs_ \
        amp_ mp_ AMCV Hm_l optimizely __stripe_";
    let (line, mut cookies, mut missing) = (request.line, Vec::new(), Vec::new());
    let is_session = |name: &str| is_secret(name) || name.to_lowercase().contains("sess");
    for (name, value) in &entry.sent_cookies {
        if ANALYTICS.split(' ').any(|start| name.starts_with(start)) {
            draft.notes.info(line, "left out: the cookies of analytics scripts");
            continue;
        }
        // A setting, like a language. Written into the header, it would count as a credential.
        let setting = || {
            let stems = [format!("{name}_value"), format!("{name}_{value}")];
            let mut variables =
                stems.iter().map(|it| placeholder_name(it)).filter(|_| value.len() < 8 && !is_session(name));
            variables.find(|variable| set_variable(draft, variable, value)).map(|variable| format!("{{{variable}}}"))
        };
        match correlator.placeholder(name, value).or_else(setting) {
            Some(value) => cookies.push(format!("{name}={value}")),
            None => missing.push(&**name),
        }
    }
    if missing.iter().any(|name| is_session(name)) {
        let message =
            "the recording began with a session, which the variable COOKIE must hold; better record the login too";
        draft.notes.approximate(line, message);
        cookies.insert(0, draft.credentials.external("COOKIE", line));
    } else if !missing.is_empty() {
        draft.notes.not_translated(line, format!("cookies that no response set: {}", missing.join(", ")));
    }
    if !cookies.is_empty() {
        request.default_header("Cookie", &cookies.join("; "));
    }
}

/// Stores no cookies that the client never sent back, as a script does across origins. Lists the other requests
/// that had none. `returned`: the names of all cookies that were sent.
pub(super) fn withhold(chains: &[Chain], returned: &BTreeSet<String>, steps: &mut [Step], notes: &mut Notes) {
    // By origin and name: the steps that got the cookie and are not judged yet, and when.
    let mut stored = BTreeMap::<(&str, &str), Vec<(usize, i64)>>::new();
    for (at, chain) in chains.iter().enumerate() {
        let Entry { request, started_ms, .. } = &chain[0];
        let is_across_origins = matches!(request.header("sec-fetch-site"), Some("same-site" | "cross-site"));
        // A recording without any cookie may have been cleaned of them.
        if chain[0].omits_cookies && (is_across_origins || !returned.is_empty()) {
            let of_origin = stored.iter_mut().filter(|(key, _)| key.0 == request.origin);
            for (step, _) in of_origin.flat_map(|(_, got)| got.extract_if(.., |(_, ms)| *ms <= *started_ms)) {
                let mut names = chains[step].iter().flat_map(Entry::set_cookies).map(|(name, _)| name);
                if names.any(|name| returned.contains(name)) || takes_cookie(&steps[step]) {
                    notes.approximate(request.line, "a request without cookies; the plan sends those that it has");
                } else {
                    steps[step].settings.set("cookies", false);
                }
            }
        }
        for entry in chain {
            for line in entry.header_values("set-cookie") {
                let key = (&*entry.request.origin, line.split('=').next().unwrap_or_default().trim());
                let attributes = Vec::from_iter(line.split(';').skip(1).map(|it| it.trim().to_ascii_lowercase()));
                if line.contains("=;") || attributes.iter().any(|it| it == "max-age=0" || it.contains("1970")) {
                    stored.remove(&key);
                } else if attributes.iter().any(|it| it == "path=/") {
                    stored.entry(key).or_default().push((at, entry.ended_ms));
                }
            }
        }
    }
}

fn takes_cookie(step: &Step) -> bool {
    let Some(Value::Table(takes)) = step.settings.get("take") else { return false };
    takes.0.iter().any(|(_, extractor)| matches!(extractor, Value::Text(text) if text.starts_with("cookie ")))
}
