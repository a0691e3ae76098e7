//! Reads curl commands, as browsers copy them and API documentation prints them. Each request
//! becomes a step of one scenario.
//!
//! - `shell`: splits the text into commands. `words`: the quoting rules of the shells.
//! - `body`: the options for data and forms. `url`: globs and dot segments.

use crate::draft::{Draft, Step};
use crate::notes::ImportError;
use crate::request::{Body, split_url, split_user};
use crate::request::{FORM_TYPE, HttpRequest, Pairs, has_placeholder, outside_placeholders};
use crate::toml::{Settings, Value};

mod body;
mod shell;
mod url;
mod words;

use body::BodyOptions;
use shell::{Content, ShellCommand};
use words::Word;

/// The long names of the short options that matter here.
const SHORT_OPTIONS: &str = "A user-agent b cookie C continue-at c cookie-jar D dump-header d data E cert e referer \
    F form f fail G get g globoff H header I head i include K config k insecure L location m max-time N no-buffer \
    O remote-name o output r range S show-error s silent T upload-file U proxy-user u user v verbose w write-out \
    X request x proxy Y speed-limit y speed-time z time-cond # progress-bar J remote-header-name : next q disable";

/// The options that have an argument.
const WITH_ARGUMENT: &str = "abstract-unix-socket alt-svc aws-sigv4 cacert capath cert cert-type ciphers config \
    connect-timeout connect-to continue-at cookie cookie-jar crlfile curves data data-ascii data-binary data-raw \
    data-urlencode dns-servers doh-url dump-header etag-compare etag-save expect100-timeout form form-string header \
    hsts interface json keepalive-time key key-type limit-rate local-port max-filesize max-redirs max-time netrc-file \
    noproxy oauth2-bearer output output-dir parallel-max pass pinnedpubkey preproxy proto proto-default proto-redir \
    proxy proxy-cacert proxy-header proxy-user range rate referer request request-target resolve retry retry-delay \
    retry-max-time socks4 socks4a socks5 socks5-hostname speed-limit speed-time stderr time-cond tls-max tls13-ciphers \
    trace trace-ascii unix-socket upload-file url url-query user user-agent variable write-out";

/// The options that change nothing in a request.
const WITHOUT_EFFECT: &str = "basic create-dirs disable dump-header fail fail-with-body http1.1 include no-buffer \
    no-progress-meter output output-dir progress-bar remote-header-name remote-name show-error show-headers silent \
    stderr trace trace-ascii trace-time verbose write-out";

fn is_among(names: &str, name: &str) -> bool {
    names.split_whitespace().any(|known| known == name)
}

pub(crate) fn read(text: &str) -> Result<Draft, ImportError> {
    let is_curl = |word: &str| matches!(word.rsplit(['/', '\\', '>', '|']).next(), Some("curl" | "curl.exe"));
    let unknown_format = || {
        let help = "import a browser's `.har` file, a JMeter `.jmx` file, or a text file with a curl command";
        ImportError::new(1, "this is no HAR file, JMeter test plan or curl command", help)
    };
    if !text.split_whitespace().any(is_curl) {
        if let Some(index) = text.lines().position(|line| line.contains("$(curl ")) {
            return Err(ImportError::new(
                index + 1,
                "a command inside `$(...)` is not imported",
                "put it on a line of its own",
            ));
        }
        return Err(unknown_format());
    }
    let mut script = CurlScript::default();
    // Documentation puts commands between fences.
    let lines: Vec<&str> = text.lines().map(|line| if line.starts_with("```") { "" } else { line }).collect();
    for command in shell::commands(&lines.join("\n"), &mut script.draft.credentials)? {
        let words = &command.words;
        let notes = &mut script.draft.notes;
        match words.iter().position(|word| is_curl(&word.text)) {
            Some(at) if words[..at].iter().all(|word| is_among("sudo time", &word.text)) => script.add(&command, at)?,
            None if command.joined_by == "|" => notes.info(words[0].line, "left out: a command that reads the output"),
            _ => notes.not_translated(words[0].line, "a command that is not curl"),
        }
    }
    if script.steps.is_empty() {
        return Err(unknown_format());
    }
    Ok(script.finish())
}

/// The commands so far.
#[derive(Default)]
struct CurlScript {
    draft: Draft,
    steps: Vec<Step>,
    /// For each step, the settings of `[client]` that its command asks for.
    clients: Vec<Settings>,
    /// The files of `--cookie-jar`.
    jars: Vec<String>,
}

impl CurlScript {
    /// Adds the requests of a command in which curl is the word number `at`.
    fn add(&mut self, command: &ShellCommand, at: usize) -> Result<(), ImportError> {
        let line = command.words[0].line;
        let input = command.input.as_ref();
        let mut options = options(&command.words[at + 1..])?;
        self.fill_gaps(&mut options);
        for word in options.iter().map(|(_, word)| word).chain(if let Some(Content::Text(word)) = input {
            Some(word)
        } else {
            None
        }) {
            word.doubt.into_iter().for_each(|doubt| self.draft.notes.not_translated(word.line, doubt));
        }
        if command.joined_by == "||" {
            self.draft.notes.approximate(line, "a command after `||` is always sent");
        }
        for options in options.split(|(name, _)| name == "next") {
            let mut curl = CurlCommand { line, ..CurlCommand::default() };
            for (name, argument) in options {
                let is_translated = curl.request_option(name, argument, input)
                    || curl.body.apply(name, argument, input)
                    || curl.client_option(name, &argument.text);
                if !is_translated && !is_among(WITHOUT_EFFECT, name) {
                    let source = if argument.text.starts_with('@') { " with this file or input" } else { "" };
                    let dashes = if name.chars().count() == 1 { "-" } else { "--" };
                    self.draft.notes.not_translated(argument.line, format!("the option `{dashes}{name}`{source}"));
                }
            }
            self.add_steps(curl)?;
        }
        Ok(())
    }

    /// Makes variables of the gaps in the URLs, and lists those that another argument has too.
    fn fill_gaps(&mut self, options: &mut [(String, Word)]) {
        if options.iter().any(|(name, _)| name == "globoff") {
            return;
        }
        let urls = options.iter_mut().filter(|(name, _)| name == "url");
        for gap in Vec::from_iter(urls.flat_map(|(_, url)| url::fill_gaps(url, &mut self.draft.credentials))) {
            if let Some((_, word)) = options.iter().find(|(_, word)| word.text.contains(&gap)) {
                self.draft.notes.approximate(word.line, format!("`{gap}` is a variable in the URL, and text here"));
            }
        }
    }

    fn add_steps(&mut self, mut curl: CurlCommand) -> Result<(), ImportError> {
        let line = curl.line;
        let notes = &mut self.draft.notes;
        if curl.urls.is_empty() {
            let help = "if the command has several lines, end each but the last with `\\`";
            return Err(ImportError::new(line, "the command has no URL", help));
        }
        let mut settings = Settings::default();
        if !curl.has("location") {
            settings.set("redirects", false);
        }
        // curl keeps cookies only in the files that it is given.
        match &curl.cookie_file {
            Some(file) if !file.is_empty() && !self.jars.contains(file) => {
                notes.not_translated(line, format!("the cookies that are in the file `{file}` at the start"));
            }
            None if !self.jars.is_empty() => notes.approximate(line, "the cookies of earlier commands are sent too"),
            _ => {}
        }
        if curl.jar.is_none() && !(curl.cookie_file.is_some() && (curl.has("location") || curl.urls.len() > 1)) {
            settings.set("cookies", false);
        }
        self.jars.extend(curl.jar.clone());
        let request = curl.request(&mut self.draft);
        let is_read = matches!(&*request.method, "GET" | "HEAD") && matches!(request.body, Body::None);
        if curl.has("location") && curl.method.is_some() && !is_read && !curl.body.is_upload {
            settings.set("keep_method", true);
        }
        for word in &curl.urls {
            url::note_differences(word, &mut self.draft.notes);
            let urls =
                if curl.has("globoff") { vec![word.text.clone()] } else { url::expand(word, &mut self.draft.notes) };
            for text in urls {
                let request = curl.with_url(request.clone(), &Word { text, ..word.clone() })?;
                self.steps.push(Step { settings: settings.clone(), ..Step::from_request(request) });
                self.clients.push(curl.client.clone());
            }
        }
        Ok(())
    }

    /// A plan has one client, so the commands' options for TLS and timeouts become those of all.
    fn finish(mut self) -> Draft {
        let requests = Vec::from_iter(self.steps.iter().flat_map(|step| &step.request));
        let main_origin = crate::draft::by_frequency(requests.iter().map(|it| it.origin.clone())).remove(0);
        let is_plain = |origin: &str| origin.starts_with("http://");
        let client = &mut self.draft.client;
        let notes = &mut self.draft.notes;
        client.set("timeout", "30s");
        for (request, own) in requests.iter().zip(&self.clients) {
            for (name, value) in &own.0 {
                // With these settings the plan would use TLS for its endpoint.
                match is_among("insecure ca cert key", name) {
                    true if is_plain(&request.origin) => continue,
                    true if is_plain(&main_origin) => {
                        notes.not_translated(request.line, "options for TLS, since the main endpoint has none");
                        continue;
                    }
                    true if !main_origin.starts_with("https://") => {
                        notes.approximate(request.line, format!("with `client.{name}`, the endpoint must use TLS"));
                    }
                    _ => {}
                }
                if self.clients.iter().any(|other| other.get(name) != Some(value)) {
                    notes.approximate(request.line, format!("`client.{name}` holds for all requests of the plan"));
                }
                client.set(name, value.clone());
            }
        }
        // As in a shell, the next command is run whatever the status was.
        if self.steps.len() > 1 {
            self.draft.workload.set("on_error", "continue");
        }
        self.draft.set_single_user(self.steps);
        self.draft
    }
}

/// The parsed options of one curl command.
#[derive(Default)]
struct CurlCommand {
    line: usize,
    urls: Vec<Word>,
    method: Option<String>,
    /// Those of `--header`. No value: curl's own header of that name is not sent.
    headers: Vec<(String, Option<String>)>,
    /// The headers of other options.
    implied_headers: Pairs,
    cookies: Vec<String>,
    cookie_file: Option<String>,
    jar: Option<String>,
    user: Option<String>,
    query: Vec<String>,
    body: BodyOptions,
    /// The options without an argument.
    flags: Vec<String>,
    client: Settings,
}

/// Each option by its long name, with its argument. A bare word is a `url`.
fn options(words: &[Word]) -> Result<Vec<(String, Word)>, ImportError> {
    let short: Vec<&str> = SHORT_OPTIONS.split_whitespace().collect();
    let mut options = Vec::new();
    let mut words = words.iter();
    while let Some(word) = words.next() {
        let with_text = |text: &str| Word { text: text.into(), ..word.clone() };
        let mut argument = |name: &str, attached: &str| {
            if is_among(WITH_ARGUMENT, name) && attached.is_empty() {
                words.next().cloned().ok_or_else(|| {
                    ImportError::new(word.line, format!("`--{name}` has no argument"), "copy the whole command")
                })
            } else {
                Ok(with_text(attached))
            }
        };
        if let Some(long) = word.text.strip_prefix("--") {
            options.push(match long.split_once('=') {
                Some((name, attached)) => (name.to_string(), with_text(attached)),
                None => (long.to_string(), argument(long, "")?),
            });
        } else if let Some(letters) = word.text.strip_prefix('-') {
            for (at, letter) in letters.char_indices() {
                let rest = &letters[at + letter.len_utf8()..];
                let letter = letter.to_string();
                let name = short.chunks(2).find(|pair| pair[0] == letter).map_or(&*letter, |pair| pair[1]);
                options.push((name.to_string(), argument(name, rest)?));
                if is_among(WITH_ARGUMENT, name) {
                    break;
                }
            }
        } else {
            options.push(("url".to_string(), word.clone()));
        }
    }
    Ok(options)
}

impl CurlCommand {
    fn has(&self, flag: &str) -> bool {
        self.flags.iter().any(|known| known == flag)
    }

    /// Applies an option for the method, URL or headers. Returns false for other options, and for
    /// what has no translation.
    fn request_option(&mut self, name: &str, argument: &Word, input: Option<&Content>) -> bool {
        let text = argument.text.as_str();
        let mut imply = |name: &str, value: &str| self.implied_headers.insert(0, (name.into(), value.into()));
        match name {
            "user-agent" => imply("User-Agent", text),
            "referer" if !text.is_empty() && !text.ends_with(";auto") => imply("Referer", text),
            "range" => imply("Range", &format!("bytes={text}{}", if text.contains('-') { "" } else { "-" })),
            "oauth2-bearer" => imply("Authorization", &format!("Bearer {text}")),
            "compressed" => imply("Accept-Encoding", "deflate, gzip, br, zstd"),
            "url" => self.urls.push(argument.clone()),
            "url-query" => {
                let parameter = text.strip_prefix('+').map(String::from).or_else(|| body::urlencoded(text, input));
                return parameter.map(|parameter| self.query.push(parameter)).is_some();
            }
            "request" if !text.is_empty() && text.chars().all(|c| c.is_ascii_alphabetic()) => {
                self.method = Some(text.into());
            }
            "head" | "get" | "location" | "globoff" | "path-as-is" | "http2" => self.flags.push(name.into()),
            "location-trusted" => {
                // Credentials still do not follow, so it is listed.
                self.flags.push("location".into());
                return false;
            }
            "header" => return header(text).map(|header| self.headers.push(header)).is_some(),
            "cookie" if text.contains('=') => self.cookies.push(text.into()),
            "cookie" => self.cookie_file = Some(text.into()),
            "cookie-jar" => self.jar = Some(text.into()),
            "user" => self.user = Some(text.into()),
            _ => return false,
        }
        true
    }

    /// Applies an option that is a setting of `[client]`. Returns false for other options.
    fn client_option(&mut self, name: &str, text: &str) -> bool {
        let seconds = text.parse::<f64>().ok().filter(|seconds| *seconds > 0.0);
        match (name, seconds.map(|seconds| Value::duration((seconds * 1000.0).ceil() as u64))) {
            ("insecure", _) => self.client.set("insecure", true),
            ("cacert", _) => self.client.set("ca", text),
            ("cert", _) if !text.contains(':') => self.client.set("cert", text),
            ("key", _) => self.client.set("key", text),
            ("http2-prior-knowledge", _) => self.client.set("protocol", "http2"),
            ("max-time", Some(time)) => self.client.set("timeout", time),
            ("connect-timeout", Some(time)) => self.client.set("connect_timeout", time),
            _ => return false,
        }
        true
    }

    /// The request without its URL.
    fn request(&mut self, draft: &mut Draft) -> HttpRequest {
        let line = self.line;
        let notes = &mut draft.notes;
        if self.has("get") {
            self.query.extend(self.body.data.take());
            if self.body.file.take().is_some() {
                notes.not_translated(line, "a query from a file");
            }
        }
        let mut request = HttpRequest { line, headers: self.all_headers(), ..HttpRequest::default() };
        request.body = self.body.body(request.header("content-type").unwrap_or_default(), line, notes);
        let usual_method = match request.body {
            _ if self.has("head") => "HEAD",
            _ if self.body.is_upload => "PUT",
            Body::None => "GET",
            _ => "POST",
        };
        request.method = self.method.as_deref().unwrap_or(usual_method).to_ascii_uppercase();
        let user = self.user.as_ref().filter(|_| request.header("authorization").is_none());
        let lone_user = user.filter(|user| !user.contains(':'));
        let is_plain = self.urls.iter().any(|url| !url.text.starts_with("https://"));
        let has_range = self.implied_headers.iter().any(|(name, _)| name == "Range");
        let upgrades = self.has("http2") && is_plain && self.client.get("protocol").is_none();
        let differences = [
            (self.method.as_ref().is_some_and(|it| *it != request.method), "the method is sent in capitals"),
            (
                self.has("location") && self.body.is_upload && self.method.is_some(),
                "after status 301, 302 or 303, curl keeps the method of `--request`; the plan does as a browser",
            ),
            (request.header("transfer-encoding").is_some(), "the body is sent with its length, not in chunks"),
            (self.body.is_upload && self.body.data.is_some(), "the body is sent with its length, not in chunks"),
            (has_range && !matches!(request.body, Body::None), "with a body, curl sends `--range` as `Content-Range`"),
            (self.own_headers("host").any(Option::is_none), "`Host` is always sent"),
            (self.own_headers("cookie").count() > 1, "the cookies are sent in one header"),
            (self.body.is_upload && self.urls.len() > 1, "the file of `--upload-file` is sent to every URL"),
            (self.urls.len() > 1 && self.urls.iter().any(is_variable), "a variable by itself is taken for a URL"),
            (lone_user.is_some_and(|it| has_placeholder(it)), "the variable of `--user` is only the name"),
            (upgrades, "`--http2` asks a server without TLS to upgrade; the plan uses HTTP/1.1"),
        ];
        differences.iter().filter(|(applies, _)| *applies).for_each(|(_, message)| notes.approximate(line, *message));
        if self.has("http2") && !is_plain {
            self.client.set("protocol", "http2");
        }
        request.basic_auth = user.map(|user| split_user(user));
        // curl asks for the password. A long name is an API key, which has none.
        if let Some(user) = lone_user.filter(|user| user.len() < 20 && !has_placeholder(user)) {
            request.basic_auth = Some((user.clone(), draft.credentials.external("PASSWORD", line)));
        }
        request
    }

    /// The values that `--header` gives this header.
    fn own_headers(&self, name: &str) -> impl Iterator<Item = &Option<String>> {
        self.headers.iter().filter(move |(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    /// The headers of `--header`, and those of curl that they do not replace.
    fn all_headers(&self) -> Pairs {
        let BodyOptions { data, file, is_json, is_upload, .. } = &self.body;
        let content_type = match (is_json, is_upload) {
            (true, _) => Some("application/json"),
            (_, true) => Some(""),
            _ => (data.is_some() || file.is_some()).then_some(FORM_TYPE),
        };
        let cookies = self.cookies.join("; ");
        let defaults = [
            ("Cookie", Some(&*cookies).filter(|cookies| !cookies.is_empty())),
            ("Content-Type", content_type),
            ("Accept", Some(if *is_json { "application/json" } else { "*/*" })),
        ];
        let defaults = defaults.into_iter().filter_map(|(name, value)| Some((name.to_string(), value?.to_string())));
        let mut headers = self.headers.clone();
        for (name, value) in self.implied_headers.iter().cloned().chain(defaults) {
            if !headers.iter().any(|(known, _)| known.eq_ignore_ascii_case(&name)) {
                headers.push((name, Some(value)));
            }
        }
        // A plan removes its own two defaults by an empty value.
        let has_default = |name: &str| is_among("user-agent content-type", &name.to_ascii_lowercase());
        let sent = headers.into_iter().filter(|(name, value)| value.is_some() || has_default(name));
        sent.map(|(name, value)| (name, value.unwrap_or_default())).collect()
    }

    fn with_url(&self, mut request: HttpRequest, url: &Word) -> Result<HttpRequest, ImportError> {
        let has_scheme = url.text.split(['?', '=']).next().unwrap_or_default().contains("://");
        let absolute =
            if has_scheme { url.text.clone() } else { format!("http://{}", url::with_slash_after_base(&url.text)) };
        let Some((origin, target, user)) = split_url(&absolute) else {
            let help = "write it like `https://host/path`, and put arguments with spaces in quotes";
            return Err(ImportError::new(url.line, "an argument is neither an option nor an HTTP URL", help));
        };
        // A variable at the start holds the scheme too.
        let has_variable = url.text.starts_with("{env.") && origin.ends_with('}');
        request.origin = if has_variable { origin.replace("http://", "") } else { origin };
        request.target = if self.has("path-as-is") { target } else { url::without_dot_segments(&target) };
        let folder_end = request.target.split('?').next().filter(|path| path.ends_with('/')).map(str::len);
        if let Some(((file, _), at)) = self.body.file.as_ref().zip(folder_end).filter(|_| self.body.is_upload) {
            let name = outside_placeholders(file.rsplit(['/', '\\']).next().unwrap_or_default(), body::escape);
            request.target.insert_str(at, &name.replace('+', "%20"));
        }
        for parameter in self.query.iter().filter(|parameter| !parameter.is_empty()) {
            let separator = if request.target.contains('?') { "&" } else { "?" };
            request.target.extend([if request.target.ends_with(separator) { "" } else { separator }, parameter]);
        }
        if let Some(user) = user.filter(|_| request.basic_auth.is_none() && request.header("authorization").is_none()) {
            let unescaped = |text: &str| percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned();
            let (user, password) = split_user(user);
            request.basic_auth = Some((unescaped(&user), unescaped(&password)));
        }
        Ok(request)
    }
}

/// `Name: value`, `Name:` for none, or `Name;` for an empty one.
fn header(text: &str) -> Option<(String, Option<String>)> {
    let (name, value) = match text.split_once(':') {
        Some((name, value)) => (name, Some(value.trim()).filter(|value| !value.is_empty())),
        None => (text.trim_end().strip_suffix(';')?, Some("")),
    };
    let is_valid = !name.trim().is_empty() && !name.starts_with('@') && !text.trim().contains(['\r', '\n']);
    is_valid.then(|| (name.trim().into(), value.map(String::from)))
}

fn is_variable(word: &Word) -> bool {
    plan::template::variables(&word.text).any(|(range, _)| range.len() == word.text.len())
}
