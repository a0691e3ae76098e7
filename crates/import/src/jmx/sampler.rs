//! Translates an HTTP sampler, with the defaults and managers in its scope, into a request.

use plan::template::{DoubledBraces, Template, placeholders};

use super::Translator;
use super::element::Element;
use super::functions::{plan_call, split_arguments};
use super::variables::{Variable, next_reference};
use crate::request::{Body, FORM_TYPE, HttpRequest, Pairs, Part, decode, encode, escape_spaces, fixed_text, split_url};

pub(super) const NO_SERVER: &str = "has no protocol, server or method that is known before the run";

const ARGUMENTS: [&str; 2] = ["HTTPsampler.Arguments", "Arguments.arguments"];

/// What is applied to the text of a parameter, and the plan's function that does it to values.
type Coding = (fn(&str) -> String, &'static str);
const ENCODE: Coding = (encode, "url_encode");
const DECODE: Coding = (decode, "url_decode");

/// The settings that have no translation, if they are set.
const UNSUPPORTED: [(&str, &str); 4] = [
    ("HTTPSampler.md5", "the MD5 hash in place of the response"),
    ("HTTPSampler.image_parser", "the download of embedded resources; add steps for those that matter"),
    ("HTTPSampler.proxyHost", "a proxy"),
    ("HTTPSampler.ipSource", "a source address"),
];

/// A sampler and the elements in its scope, the nearest first.
pub(super) struct Sampler<'a, 's> {
    pub element: Element<'a>,
    pub scope: &'s [Element<'a>],
}

impl<'a> Sampler<'a, '_> {
    pub(super) fn all(&self, kind: &str) -> impl Iterator<Item = Element<'a>> {
        self.scope.iter().copied().filter(move |element| element.kind() == kind)
    }

    fn with_defaults(&self) -> impl Iterator<Item = Element<'a>> {
        std::iter::once(self.element).chain(self.all("ConfigTestElement"))
    }

    /// The sampler if it sets the property, or else the nearest defaults that do.
    fn owner(&self, name: &str) -> Element<'a> {
        self.with_defaults().find(|element| !matches!(element.text(name).trim(), "" | "0")).unwrap_or(self.element)
    }

    /// A switch of the sampler, or else of the nearest defaults that have it.
    fn flag(&self, name: &str) -> bool {
        self.with_defaults().find(|it| !it.text(name).is_empty()).is_some_and(|it| it.flag(name))
    }

    /// Its own parameters and those of the defaults, also if they have the same names.
    fn arguments(&self) -> Vec<Element<'a>> {
        let all = self.with_defaults().flat_map(|element| element.items(&ARGUMENTS));
        all.filter(|it| it.is_enabled() && it.text("HTTPArgument.enabled") != "false").collect()
    }

    /// Of several managers, the outermost replaces the others.
    pub(super) fn cookie_manager(&self) -> Option<Element<'a>> {
        self.all("CookieManager").last().filter(|manager| manager.text("CookieManager.policy") != "ignoreCookies")
    }

    /// Whether Java's own client sends it, instead of Apache HttpClient.
    fn uses_java(&self) -> bool {
        self.owner("HTTPSampler.implementation").text("HTTPSampler.implementation") == "Java"
    }

    pub(super) fn follows_redirects(&self) -> bool {
        self.flag("HTTPSampler.follow_redirects") || self.flag("HTTPSampler.auto_redirects")
    }
}

impl<'a> Translator<'a> {
    pub(super) fn request(&mut self, sampler: &Sampler<'a, '_>) -> Option<HttpRequest> {
        let element = sampler.element;
        let line = sampler.element.line();
        let method = self.inherited(sampler, "HTTPSampler.method").to_ascii_uppercase();
        let method = if method.is_empty() { "GET".into() } else { method };
        let Some((origin, target, is_whole)) = self.url(sampler).filter(|_| method.chars().all(char::is_alphabetic))
        else {
            let message = format!("{} {NO_SERVER}; `-J NAME=VALUE` sets properties", element.label());
            self.draft.notes.not_translated(line, message);
            return None;
        };
        let mut request = HttpRequest { line, method, origin, target, ..HttpRequest::default() };
        self.headers(sampler, &mut request);
        self.cookies(sampler, &mut request);
        self.authorization(sampler, &mut request);
        self.body(sampler, is_whole, &mut request);
        request.target.truncate(request.target.find('#').unwrap_or(request.target.len()));
        self.note_request_differences(sampler, &request);
        let timeouts = ["HTTPSampler.response_timeout", "HTTPSampler.connect_timeout"];
        let timeouts = timeouts.map(|name| self.count(sampler.owner(name), name).filter(|ms| *ms > 0));
        self.timeouts.push((line, timeouts));
        Some(request)
    }

    fn note_request_differences(&mut self, sampler: &Sampler<'a, '_>, request: &HttpRequest) {
        for (name, what) in UNSUPPORTED {
            let owner = sampler.with_defaults().find(|element| !matches!(element.text(name).trim(), "" | "false"));
            owner.into_iter().for_each(|owner| self.draft.notes.not_translated(owner.line(), what));
        }
        let encoding = self.inherited(sampler, "HTTPSampler.contentEncoding").to_lowercase();
        let line = request.line;
        let notes = &mut self.draft.notes;
        let texts = request.body.texts();
        if texts.iter().any(|text| text.contains(char::REPLACEMENT_CHARACTER)) {
            notes.not_translated(line, "a binary body, which the file has only as text; use `body_file`");
        }
        let is_ascii = texts.iter().all(|text| text.is_ascii())
            && sampler.arguments().iter().all(|it| it.text("Argument.value").is_ascii());
        if !matches!(&*encoding, "" | "utf-8" | "utf8") && !is_ascii {
            notes.approximate(line, format!("the parameters and the body are sent in UTF-8, not in {encoding}"));
        }
        if !sampler.uses_java() && is_rejected(&request.target) {
            notes.approximate(line, "the URL has a character for which JMeter fails the sample; the plan sends it");
        }
    }

    fn inherited(&mut self, sampler: &Sampler<'a, '_>, name: &str) -> String {
        self.setting(sampler.owner(name), name)
    }

    /// The origin, the target, and whether the path is a whole URL.
    fn url(&mut self, sampler: &Sampler<'a, '_>) -> Option<(String, String, bool)> {
        let owner = sampler.owner("HTTPSampler.path");
        let written = owner.text("HTTPSampler.path").trim_matches(['\r', '\n', '\t']);
        let line = owner.line();
        let path = self.constant(written, owner.line());
        if path.trim() != path {
            self.draft.notes.info(line, "JMeter sends the spaces around a path as `%20`, and so does the plan");
        }
        if let Some((origin, ..)) = self.url_of_first_row(&path).filter(|(_, target, _)| target != "/") {
            self.draft
                .notes
                .approximate(line, "the URLs of a data set go to the endpoint, unless `hosts` has their server");
            return Some((origin, path, true));
        }
        let path = self.with_known_origin(&path, line);
        let (origin, target) = match split_url(&path) {
            Some((origin, target, user)) => {
                if user.is_some() {
                    self.draft.notes.not_translated(sampler.element.line(), "a user in the URL; add `basic_auth`");
                }
                (origin, target)
            }
            None => {
                let (origin, prefix) = self.server(sampler)?;
                let path = self.template(written, line);
                let slash =
                    if path.starts_with('/') || (prefix.is_empty() && self.is_link(&path, line)) { "" } else { "/" };
                (origin, format!("{prefix}{slash}{path}"))
            }
        };
        let is_known = !origin.contains('$') && placeholders(&origin).all(|it| it.variable().is_some());
        let target = escape_spaces(&target);
        let target = if sampler.uses_java() { target } else { without_empty_segments(&target) };
        is_known.then_some((origin, target, split_url(&path).is_some()))
    }

    /// The parts of the first cell, if the path begins with a column of URLs.
    fn url_of_first_row(&self, path: &str) -> Option<(String, String, Option<&str>)> {
        split_url(&self.first_cells.get(path.split_inclusive('}').next()?)?.0)
    }

    /// Fills in the cells of a data set that stand in the origin of a whole URL.
    fn with_known_origin(&mut self, path: &str, line: usize) -> String {
        let end = match (
            self.url_of_first_row(path),
            path.split_once("://").filter(|(scheme, _)| !scheme.contains(['/', '?'])),
        ) {
            (Some(_), _) => path.find('}').map_or(0, |at| at + 1),
            (_, Some((_, rest))) => path.len() - rest.trim_start_matches(|c| !matches!(c, '/' | '?')).len(),
            _ => 0,
        };
        self.with_first_row(&path[..end], line) + &path[end..]
    }

    /// The origin of the protocol, server and port, and a path that stands after the server's name.
    fn server(&mut self, sampler: &Sampler<'a, '_>) -> Option<(String, String)> {
        let [protocol, domain, port] = ["HTTPSampler.protocol", "HTTPSampler.domain", "HTTPSampler.port"].map(|name| {
            let owner = sampler.owner(name);
            let text = self.numeral(owner.text(name), owner.line());
            self.with_first_row(&text, owner.line())
        });
        let protocol = if protocol.is_empty() { "http" } else { &protocol };
        let port = if matches!(&*port, "" | "0") { String::new() } else { format!(":{port}") };
        let has_slash = domain.contains('/');
        let domain = domain.trim_end_matches('/');
        if domain.is_empty() || (domain.contains('/') && (domain.contains(':') || !port.is_empty())) {
            return None;
        }
        let (origin, prefix, _) = split_url(&format!("{protocol}://{domain}{port}"))?;
        if has_slash {
            self.differs(
                sampler.owner("HTTPSampler.domain"),
                "JMeter fails a server name with a `/`; the plan sends the request",
            );
        }
        Some((origin, prefix.trim_end_matches('/').into()))
    }

    /// Whether a path begins with a value that may bring its own `/`.
    fn is_link(&mut self, path: &str, line: usize) -> bool {
        let Some(first) = placeholders(path).next().filter(|it| it.before().is_empty()) else { return false };
        let is_constant = matches!(self.variables.get(first.name()), Some(Variable::Constant(_)));
        let is_cell = self.draft.data.iter().any(|(data, _)| first.name().starts_with(&format!("{data}.")));
        let is_link = is_cell || first.after().is_empty() || first.after().starts_with('?');
        if !is_link && !is_constant {
            self.draft.notes.approximate(line, "a path gets a `/` before its first value, also if that has one");
        }
        is_link
    }

    /// Header managers are merged, and the nearest wins. Only that one can repeat a name.
    fn headers(&mut self, sampler: &Sampler<'a, '_>, request: &mut HttpRequest) {
        for (at, manager) in sampler.all("HeaderManager").enumerate() {
            let mut manager_headers = Pairs::new();
            for header in manager.items(&["HeaderManager.headers"]) {
                let name = self.setting(header, "Header.name").trim_end_matches(':').to_string();
                let is_repeated = at > 0 && manager_headers.iter().any(|(known, _)| known.eq_ignore_ascii_case(&name));
                if name.is_empty() {
                    self.draft.notes.info(header.line(), "left out: a header without a name");
                } else if !is_repeated && request.header(&name).is_none() {
                    manager_headers.push((name, self.template(header.text("Header.value").trim(), header.line())));
                }
            }
            request.headers.append(&mut manager_headers);
        }
        if !sampler.flag("HTTPSampler.use_keepalive") {
            request.default_header("Connection", "close");
        }
        // JMeter adds the port of the URL to a `Host` without one.
        if let Some((_, port)) = request.origin.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok()) {
            let hosts = request.headers.iter_mut().filter(|(name, _)| name.eq_ignore_ascii_case("Host"));
            hosts.filter(|(_, host)| !host.contains(':')).for_each(|(_, host)| *host += &format!(":{port}"));
        }
    }

    /// Adds the cookies that the cookie manager has from the start.
    fn cookies(&mut self, sampler: &Sampler<'a, '_>, request: &mut HttpRequest) {
        if sampler.cookie_manager().is_some() && request.header("Cookie").is_some() {
            let message = "the header `Cookie` is always sent; JMeter drops it as soon as its manager has a cookie";
            self.draft.notes.approximate(request.line, message);
        }
        if sampler.cookie_manager().is_some() && sampler.flag("HTTPSampler.auto_redirects") {
            let message = "the plan stores the cookies of a redirect; with \"Redirect Automatically\", JMeter does not";
            self.draft.notes.approximate(request.line, message);
        }
        let host = request.origin.rsplit('/').next().unwrap_or_default().split(':').next().unwrap_or_default();
        let mut cookies = Vec::new();
        for cookie in sampler.cookie_manager().into_iter().flat_map(|it| it.items(&["CookieManager.cookies"])) {
            let [domain, path] = ["Cookie.domain", "Cookie.path"].map(|name| self.setting(cookie, name));
            let is_of_host = format!(".{host}").ends_with(&format!(".{}", domain.trim_start_matches('.')));
            let is_allowed = !cookie.flag("Cookie.secure") || request.origin.starts_with("https");
            if domain.is_empty() {
                self.draft.notes.info(cookie.line(), "left out: a cookie without a domain");
            } else if is_of_host && is_allowed && request.target.starts_with(&path) {
                let value = self.template(cookie.text("Cookie.value"), cookie.line());
                cookies.push(format!("{}={value}", cookie.attribute("name")));
                let message = "a cookie of the manager keeps its value, also if the server sets it again";
                self.draft.notes.approximate(cookie.line(), message);
            }
        }
        if !cookies.is_empty() {
            request.remove_header("Cookie");
            request.default_header("Cookie", &cookies.join("; "));
        }
    }

    fn authorization(&mut self, sampler: &Sampler<'a, '_>, request: &mut HttpRequest) {
        let mut url = format!("{}{}", request.origin, request.target);
        for found in placeholders(&request.target) {
            if let Some(Variable::Constant(value)) = self.variables.get(found.name()) {
                url = url.replace(found.as_str(), value);
            }
        }
        for entry in
            sampler.all("AuthManager").last().into_iter().flat_map(|manager| manager.items(&["AuthManager.auth_list"]))
        {
            let base = self.setting(entry, "Authorization.url");
            if !url.starts_with(&base)
                && !split_url(&base).is_some_and(|(origin, target, _)| url.starts_with(&(origin + &target)))
            {
                if url.split_once('{').is_some_and(|(start, _)| base.starts_with(start)) {
                    self.differs(
                        sampler.element,
                        "a value of the run decides whether JMeter sends basic auth; the plan sends none",
                    );
                }
                continue;
            }
            match entry.text("Authorization.mechanism") {
                "" | "BASIC" | "BASIC_DIGEST" => {
                    let user = self.template(entry.text("Authorization.username"), entry.line());
                    // Apache HttpClient writes a domain as Windows does.
                    let user = match self.setting(entry, "Authorization.domain") {
                        domain if domain.is_empty() || sampler.uses_java() => user,
                        domain => match fixed_text(&domain) {
                            Some(domain) => format!("{}\\{user}", domain.to_uppercase()),
                            None => format!("{}\\{user}", plan_call("upper", &[&domain]).unwrap_or(domain)),
                        },
                    };
                    request.basic_auth = Some((user, self.setting(entry, "Authorization.password")));
                }
                other => self.draft.notes.not_translated(entry.line(), format!("authentication by {other}")),
            }
            return;
        }
    }

    fn body(&mut self, sampler: &Sampler<'a, '_>, is_whole_url: bool, request: &mut HttpRequest) {
        let element = sampler.element;
        let mut arguments = sampler.arguments();
        let method = request.method.clone();
        let has_name = |argument: &Element<'_>| !argument.text("Argument.name").trim().is_empty();
        let is_raw =
            element.flag("HTTPSampler.postBodyRaw") || !(arguments.is_empty() || arguments.iter().any(has_name));
        if matches!(&*method, "GET" | "DELETE" | "OPTIONS") {
            for argument in arguments.iter().copied().filter(has_name) {
                if is_whole_url {
                    let message = "JMeter adds no parameters to a path that is a whole URL, and neither does the plan";
                    self.draft.notes.info(element.line(), message);
                    break;
                }
                let (name, value) = self.field(argument, argument.flag("HTTPArgument.always_encode").then_some(ENCODE));
                if name.is_empty() {
                    continue;
                }
                let lacks_equals = argument.text("HTTPArgument.use_equals") == "false"
                    || argument.property("Argument.metadata").is_some_and(|it| it.value().is_empty());
                let equals = if value.is_empty() && lacks_equals { "" } else { "=" };
                let separator = if request.target.contains('?') { '&' } else { '?' };
                request.target += &format!("{separator}{name}{equals}{value}");
            }
        }
        let files = self.files(element);
        let is_file = matches!(&files[..], [file] if file.name.is_empty()) && (is_raw || arguments.is_empty());
        if matches!(&*method, "HEAD" | "OPTIONS" | "TRACE") || (method == "GET" && !is_raw && !is_file) {
            return;
        }
        let is_multipart = element.flag("HTTPSampler.DO_MULTIPART_POST") || !(files.is_empty() || is_file);
        if is_multipart && (is_raw || is_file) {
            let message = format!("{}: its body is sent as it is, not as a multipart form", element.label());
            self.draft.notes.approximate(element.line(), message);
        }
        if matches!(&files[..], [file] if file.name.is_empty()) && !arguments.is_empty() {
            let message = format!("{}: its file is sent; JMeter sends only its parameters or body", element.label());
            self.draft.notes.approximate(element.line(), message);
        }
        if is_file {
            request.body = Body::File(files[0].file.clone().unwrap_or_default());
            files[0].content_type.iter().for_each(|kind| request.default_header("Content-Type", kind));
        } else if is_raw {
            request.body = self.raw_body(&arguments);
            let is_form = self.is_before_version_5 && method == "POST";
            if !matches!(request.body, Body::None) && request.header("Content-Type").is_none() {
                if is_form {
                    let message = "a body without `Content-Type` is sent as a form, as by the JMeter that saved the file; JMeter 5 sends `text/plain`";
                    self.draft.notes.approximate(element.line(), message);
                }
                request.default_header("Content-Type", if is_form { FORM_TYPE } else { "text/plain" });
            }
        } else {
            arguments.retain(has_name);
            if !arguments.is_empty() || !files.is_empty() {
                request.body = self.form(sampler, &arguments, files);
            } else if method != "DELETE" {
                request.default_header("Content-Type", FORM_TYPE);
            }
        }
    }

    fn raw_body(&mut self, arguments: &[Element<'a>]) -> Body {
        if let [argument] = arguments
            && let text = argument.text("Argument.value").trim()
            && next_reference(text).is_some_and(|(_, end)| end + 1 == text.len())
            && let Some(call) = text.strip_prefix("${__FileToString(").and_then(|it| it.strip_suffix(")}"))
            && let [path] | [path, _] | [path, _, ""] = split_arguments(call)[..]
            && let path = self.argument(path, argument.line(), 1)
            && let Some(path) = self.file(path.trim(), argument.line())
        {
            return Body::File(path);
        }
        let value = |it: &Element<'a>| self.field(*it, it.flag("HTTPArgument.always_encode").then_some(ENCODE)).1;
        Some(String::from_iter(arguments.iter().map(value)))
            .filter(|text| !text.is_empty())
            .map_or(Body::None, Body::Text)
    }

    fn form(&mut self, sampler: &Sampler<'a, '_>, arguments: &[Element<'a>], files: Vec<Part>) -> Body {
        if sampler.element.flag("HTTPSampler.DO_MULTIPART_POST") || !files.is_empty() {
            let part = |argument: &Element<'a>| {
                let (name, text) = self.field(*argument, None);
                let kind =
                    Some(argument.text("HTTPArgument.content_type")).filter(|it| !matches!(*it, "" | "text/plain"));
                Part {
                    content_type: kind.filter(|_| !sampler.uses_java()).map(String::from),
                    ..Part::field(name, text)
                }
            };
            return Body::Multipart(arguments.iter().map(part).filter(|it| is_sent(&it.name)).chain(files).collect());
        }
        let field = |it: &Element<'a>| self.field(*it, (!it.flag("HTTPArgument.always_encode")).then_some(DECODE));
        Body::Form(arguments.iter().map(field).filter(|(name, _)| is_sent(name)).collect())
    }

    fn field(&mut self, argument: Element<'_>, coding: Option<Coding>) -> (String, String) {
        let texts = [argument.text("Argument.name").trim_matches(' '), argument.text("Argument.value")];
        let translate = |text| match coding {
            Some((code, function)) => self.coded(text, argument.line(), code, function),
            None => self.template(text, argument.line()),
        };
        texts.map(translate).into()
    }

    fn files(&mut self, sampler: Element<'a>) -> Vec<Part> {
        let mut parts = Vec::new();
        for file in sampler.items(&["HTTPsampler.Files", "HTTPFileArgs.files"]) {
            let [path, name, kind] = ["File.path", "File.paramname", "File.mimetype"].map(|it| self.setting(file, it));
            if let Some(path) = self.file(&path, file.line()) {
                let content_type = Some(kind).filter(|kind| !kind.is_empty());
                parts.push(Part { name, file: Some(path), content_type, ..Part::default() });
            }
        }
        parts
    }

    /// The path of an upload, if it is fixed or depends only on the row of one data set.
    fn file(&mut self, path: &str, line: usize) -> Option<String> {
        let sources = placeholders(path).map(|it| it.name().split('.').next());
        match Vec::from_iter(std::collections::BTreeSet::from_iter(sources))[..] {
            _ if path.is_empty() => return None,
            [] => {
                let path = self.find_file(path.into(), line);
                self.note_missing_file(&path, line);
                return Some(path);
            }
            [Some(data)] if self.draft.data.iter().any(|(name, _)| name == data) => {}
            _ => {
                self.draft.notes.not_translated(line, "an upload whose file is chosen by more than a row of data");
                return None;
            }
        }
        Some(path.into())
    }
}

/// Whether `java.net.URI` rejects a target, whatever its placeholders are.
fn is_rejected(target: &str) -> bool {
    let text = Template::parse(target, DoubledBraces::Escape, |_| Some(())).sample();
    let is_escape = |rest: &str| rest.get(..2).is_some_and(|code| code.bytes().all(|byte| byte.is_ascii_hexdigit()));
    text.contains(|c: char| c.is_control() || " \"<>\\^`{|}".contains(c))
        || text.split('?').next().is_some_and(|path| path.contains(['[', ']']))
        || !text.split('%').skip(1).all(is_escape)
}

/// Apache HttpClient sends `//` in a path as `/`.
fn without_empty_segments(target: &str) -> String {
    let (path, query) = target.split_at(target.find('?').unwrap_or(target.len()));
    let mut characters = Vec::from_iter(path.chars());
    characters.dedup_by(|next, last| (*next, *last) == ('/', '/'));
    String::from_iter(characters) + query
}

/// JMeter leaves out a field whose name is empty, or a variable without a value.
fn is_sent(name: &str) -> bool {
    fixed_text(name).is_none_or(|name| !(name.trim().is_empty() || (name.starts_with("${") && name.ends_with('}'))))
}
