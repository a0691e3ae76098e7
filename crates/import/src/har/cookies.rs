//! The recorded cookies in which a cookie jar would differ: those that no step gets, and those that
//! the client did not send back.

use std::collections::BTreeSet;

use cookie_store::{Cookie, RawCookie};
use plan::secret::names_credential;
use url::Url;

use super::correlate::Correlator;
use super::entry::Entry;
use super::{Chain, set_variable};
use crate::draft::{Draft, Step};
use crate::notes::Notes;
use crate::request::{HttpRequest, Pairs, placeholder_name};
use crate::toml::Value;

/// The jar of a user of the plan, filled from the recorded responses.
pub(super) struct SimulatedJar {
    cookies: Vec<RecordedCookie>,
    /// The names of all cookies that the client sent, and all values that a server set.
    returned: BTreeSet<String>,
    set_values: BTreeSet<String>,
    /// For each cookie that a request lacked: its name, the step that got it, and the request's line.
    withheld: BTreeSet<(String, usize, usize)>,
}

struct RecordedCookie {
    cookie: Cookie<'static>,
    /// The steps that got it.
    steps: Vec<usize>,
    /// When it first arrived. A request that was under way by then cannot have it.
    set_ms: i64,
    expires_ms: i64,
}

impl SimulatedJar {
    pub(super) fn new(entries: &[Entry]) -> SimulatedJar {
        SimulatedJar {
            cookies: Vec::new(),
            returned: entries.iter().flat_map(|it| &it.sent_cookies).map(|it| it.0.clone()).collect(),
            set_values: entries.iter().flat_map(Entry::set_cookies).map(|it| it.1.to_string()).collect(),
            withheld: BTreeSet::new(),
        }
    }

    /// Goes through the requests of a step. Returns the cookies that the first had and the jar lacks.
    pub(super) fn replay(&mut self, chain: &Chain, step: usize, notes: &mut Notes) -> Pairs {
        let mut first = None;
        for (entry, url) in chain.iter().filter_map(|entry| Some((entry, Url::parse(&entry.url).ok()?))) {
            let lacking = self.compare(entry, &url, notes);
            let own: &Pairs = first.get_or_insert_with(|| lacking.clone());
            for (name, _) in lacking.iter().filter(|it| !own.contains(it) && !is_of_analytics(&it.0)) {
                notes.not_translated(entry.request.line, format!("the cookie `{name}`, which only a redirect had"));
            }
            entry.header_values("set-cookie").for_each(|line| self.store(line, &url, entry, step));
        }
        first.unwrap_or_default()
    }

    /// Returns the cookies of a request that the jar lacks, and notes the other differences.
    fn compare(&mut self, entry: &Entry, url: &Url, notes: &mut Notes) -> Pairs {
        let line = entry.request.line;
        let mut lacking = entry.sent_cookies.clone();
        let is_across_origins = matches!(entry.request.header("sec-fetch-site"), Some("same-site" | "cross-site"));
        // A recording without any cookie may have been cleaned of them.
        let shows_all =
            !lacking.is_empty() || (entry.omits_cookies && (is_across_origins || !self.returned.is_empty()));
        self.cookies.retain(|stored| stored.expires_ms > entry.started_ms);
        for stored in self.cookies.iter_mut().filter(|it| it.cookie.domain.matches(url) && it.cookie.path.matches(url))
        {
            let name = stored.cookie.name();
            lacking.retain(|(other, _)| other != name);
            match entry.sent_cookies.iter().find(|(other, _)| other == name) {
                Some((_, value)) if self.set_values.contains(value) => {}
                Some(_) => notes.approximate(
                    line,
                    format!("a script changed the cookie `{name}`; the plan sends it as the server set it"),
                ),
                None if stored.set_ms > entry.started_ms => {}
                None if shows_all => {
                    self.withheld.extend(stored.steps.iter().map(|step| (name.to_string(), *step, line)));
                    // Further requests matter only if the cookie cannot be left out.
                    stored.steps.drain(..stored.steps.len() - usize::from(self.returned.contains(name)));
                }
                None => {
                    notes.info(line, "the recording has requests without cookies; the plan sends those that it gets")
                }
            }
        }
        lacking
    }

    fn store(&mut self, header: &str, url: &Url, entry: &Entry, step: usize) {
        let Ok(raw) = RawCookie::parse(header) else { return };
        let Ok(cookie) = Cookie::try_from_raw_cookie(&raw, url).map(Cookie::into_owned) else { return };
        // By the time of the recording, not by today's.
        let expires_ms = match (raw.max_age().map(|age| age.whole_seconds()), raw.expires_datetime()) {
            (Some(..=0), _) => i64::MIN,
            (Some(seconds), _) => entry.ended_ms.saturating_add(seconds.saturating_mul(1000)),
            (None, Some(date)) => date.unix_timestamp() * 1000,
            (None, None) => {
                if raw.value().is_empty() {
                    i64::MIN
                } else {
                    i64::MAX
                }
            }
        };
        let is_same = |old: &&mut RecordedCookie| {
            (old.cookie.name(), old.cookie.domain.as_cow(), &*old.cookie.path)
                == (cookie.name(), cookie.domain.as_cow(), &*cookie.path)
        };
        match self.cookies.iter_mut().find(is_same) {
            Some(old) => {
                old.steps.push(step);
                old.expires_ms = expires_ms;
            }
            None => self.cookies.push(RecordedCookie { cookie, steps: vec![step], set_ms: entry.ended_ms, expires_ms }),
        }
    }

    /// Stores no cookies that the client never sent back, as a script does across origins. Lists the
    /// other requests that lacked one.
    pub(super) fn withhold(&self, chains: &[Chain], steps: &mut [Step], notes: &mut Notes) {
        for (name, step, line) in &self.withheld {
            let mut names = chains[*step].iter().flat_map(Entry::set_cookies).map(|(name, _)| name);
            if names.any(|name| self.returned.contains(name)) || takes_cookie(&steps[*step]) {
                notes.approximate(*line, format!("a request without the cookie `{name}`; the plan sends it"));
            } else {
                steps[*step].settings.set("cookies", false);
            }
        }
    }
}

/// Whether a script for analytics keeps this cookie for itself.
fn is_of_analytics(name: &str) -> bool {
    const PREFIXES: &str = "_ga _gid _gcl __utm _fbp _hj _pk_ _uet _clck _clsk __hs _mkto _ym_ ajs_ \
        amp_ mp_ AMCV Hm_l optimizely __stripe_";
    PREFIXES.split(' ').any(|prefix| name.starts_with(prefix))
}

/// Writes the cookies that no step gets into the requests that had them.
#[derive(Default)]
pub(super) struct OwnCookies {
    /// Those that the variable `COOKIE` holds.
    session: Pairs,
    /// Whether an earlier request had any cookie, or could have made one.
    is_under_way: bool,
}

impl OwnCookies {
    pub(super) fn add(
        &mut self,
        request: &mut HttpRequest,
        own: Pairs,
        correlator: &mut Correlator<'_>,
        draft: &mut Draft,
    ) {
        let line = request.line;
        let mut cookies = Vec::new();
        let mut missing = Pairs::new();
        let has_own = !own.is_empty();
        for (name, value) in own {
            if is_of_analytics(&name) {
                draft.notes.info(line, "left out: the cookies of analytics scripts");
                continue;
            }
            // A script may have made it of a response.
            let is_new = !self.session.iter().any(|known| (&known.0, &known.1) == (&name, &value));
            match is_new
                .then(|| correlator.placeholder(&name, &value).or_else(|| setting(&name, &value, draft)))
                .flatten()
            {
                Some(value) => cookies.push(format!("{name}={value}")),
                None => missing.push((name, value)),
            }
        }
        if missing.iter().any(|(name, _)| is_session(name)) {
            self.note_session(line, &missing, &mut draft.notes);
            cookies.insert(0, draft.credentials.external("COOKIE", line));
        } else if !missing.is_empty() {
            draft.notes.not_translated(line, format!("cookies that no response set: {}", names(missing.iter())));
        }
        if !cookies.is_empty() {
            request.default_header("Cookie", &cookies.join("; "));
        }
        self.is_under_way |= has_own || request.method != "GET";
    }

    /// `COOKIE` is a credential like any other if the session was there from the start and never changes.
    fn note_session(&mut self, line: usize, cookies: &Pairs, notes: &mut Notes) {
        if self.session.is_empty() {
            self.session.clone_from(cookies);
            let held = format!("the variable COOKIE must hold the cookies {}", names(cookies.iter()));
            if self.is_under_way {
                notes.approximate(line, format!("a session appears that no step gets; {held}"))
            } else {
                notes.info(
                    line,
                    format!(
                        "the recording began with a session, which all users share; {held}; better record the login too"
                    ),
                )
            }
        }
        let changed =
            cookies.iter().chain(&self.session).filter(|it| !(cookies.contains(it) && self.session.contains(it)));
        if changed.clone().next().is_some() {
            notes.approximate(
                line,
                format!("COOKIE is sent as at first, although these cookies changed: {}", names(changed)),
            );
        }
    }
}

fn names<'a>(cookies: impl Iterator<Item = &'a (String, String)>) -> String {
    Vec::from_iter(BTreeSet::from_iter(cookies.map(|(name, _)| &**name))).join(", ")
}

fn is_session(name: &str) -> bool {
    names_credential(name) || name.to_lowercase().contains("sess")
}

/// The placeholder for a setting, like a language. Written into the header, it would count as a credential.
fn setting(name: &str, value: &str, draft: &mut Draft) -> Option<String> {
    let is_locale = ["lang", "locale", "zone", "currency", "theme"].iter().any(|it| name.to_lowercase().contains(it));
    let is_plain = value.len() < if is_locale { 32 } else { 8 };
    let variables = [format!("{name}_value"), format!("{name}_{value}")].map(|it| placeholder_name(&it));
    let variable = variables.iter().find(|it| is_plain && !is_session(name) && set_variable(draft, it, value))?;
    Some(format!("{{{variable}}}"))
}

fn takes_cookie(step: &Step) -> bool {
    let Some(Value::Table(takes)) = step.settings.get("take") else { return false };
    takes.0.iter().any(|(_, extractor)| matches!(extractor, Value::Text(text) if text.starts_with("cookie ")))
}
