//! Calls the API server through one `kubectl proxy`, on a Unix socket that only this user can reach.
//!
//! That keeps the user's login plugins working. A call takes milliseconds, where a start of `kubectl`
//! takes a tenth of a second, and it has the server's own status code.

use std::fmt;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::sync::{Arc, Weak};
use std::time::Duration;

use deployments::kubernetes::{Kubectl, items, text};
use serde_json::Value;
use sut::ProcessGroup;
use testbed::RunTag;

const CALL_TIMEOUT: Duration = Duration::from_secs(60);
/// The server ends a watch after so many seconds. One that is silent for longer has lost its connection.
const WATCH_SECONDS: u64 = 45;
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const MAX_ATTEMPTS: usize = 8;
const MAX_HEADERS: usize = 100;

/// A connection to a cluster. The proxy ends with the last clone.
#[derive(Clone)]
pub(super) struct ApiClient(Arc<ApiProxy>);

struct ApiProxy {
    kubectl: Kubectl,
    socket: PathBuf,
    process: Child,
    /// Ends the process after a `kill -9` of assize.
    _group: ProcessGroup,
}

/// A call that has failed.
#[derive(Debug)]
pub(super) struct ApiError {
    /// The status code; 0 if there was no response.
    pub status: u16,
    message: String,
    /// The server's `Retry-After`, with which it sheds load.
    retry_after: Option<Duration>,
}

/// What a watch has seen.
pub(super) enum WatchEvent {
    /// All objects that there are now. It comes first, and again after each gap.
    Listed(Vec<Value>),
    /// An object was added or has changed.
    Changed(Value),
    Deleted(Value),
}

impl ApiClient {
    /// Starts the proxy. It has not contacted the cluster yet.
    pub fn connect(kubectl: Kubectl, tag: &RunTag) -> Result<ApiClient, String> {
        let failed = |error: io::Error| format!("`kubectl proxy` does not start: {error}");
        let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
        // The path of a socket may have only about a hundred bytes, and `TMPDIR` may be longer.
        let folder = tempfile::Builder::new().prefix("assize-").permissions(private).tempdir_in("/tmp");
        let folder = folder.map_err(failed)?.keep();
        tag.add_temporary(&folder).map_err(|error| error.to_string())?;
        let socket = folder.join("api");
        let errors = folder.join("errors");
        // Some clusters, such as Rancher's, have their API below a path.
        let mut command =
            kubectl.command(&["proxy", "--append-server-path", &format!("--unix-socket={}", socket.display())]);
        // Ctrl-C must reach only assize, which still needs the cluster to clean up.
        let group = ProcessGroup::new().map_err(failed)?;
        command.process_group(group.id()).stdin(Stdio::null()).stdout(Stdio::piped());
        let mut process = command.stderr(std::fs::File::create(&errors).map_err(failed)?).spawn().map_err(failed)?;
        let mut first_line = String::new();
        process.stdout.take().map(|output| BufReader::new(output).read_line(&mut first_line));
        let proxy = ApiProxy { kubectl, socket, process, _group: group };
        if first_line.is_empty() {
            let printed = std::fs::read_to_string(errors).unwrap_or_default();
            let printed = printed.trim().trim_start_matches("error: ");
            return Err(format!("`kubectl` cannot use the context `{}`: {printed}", proxy.kubectl.context()));
        }
        Ok(ApiClient(Arc::new(proxy)))
    }

    pub fn kubectl(&self) -> &Kubectl {
        &self.0.kubectl
    }

    pub fn get(&self, path: &str) -> Result<Value, ApiError> {
        self.call("GET", path, None)
    }

    pub fn create(&self, path: &str, object: &Value) -> Result<Value, ApiError> {
        self.call("POST", path, Some(("application/json", object)))
    }

    /// Merges these fields into an object. It names no version of the object, so it has no conflicts.
    pub fn patch(&self, path: &str, fields: &Value) -> Result<Value, ApiError> {
        self.call("PATCH", path, Some(("application/strategic-merge-patch+json", fields)))
    }

    pub fn delete(&self, path: &str, options: &Value) -> Result<Value, ApiError> {
        self.call("DELETE", path, Some(("application/json", options)))
    }

    /// Sends a request again if the server sheds load, and a read also after any error of the server.
    fn call(&self, method: &str, path: &str, body: Option<(&str, &Value)>) -> Result<Value, ApiError> {
        let mut attempts = 1;
        loop {
            let result = self.0.open(method, path, body, Some(CALL_TIMEOUT)).and_then(|response| {
                serde_json::from_reader(response).map_err(|error| ApiError::without_response(&error))
            });
            let pause = match &result {
                // A disruption budget refuses with 429 too, and the caller decides how long to try.
                Err(error) if error.status == 429 && !path.ends_with("/eviction") => error.retry_after,
                Err(error) if method == "GET" && error.status >= 500 && attempts < 3 => Some(RETRY_PAUSE),
                _ => None,
            };
            match pause {
                Some(pause) if attempts < MAX_ATTEMPTS => std::thread::sleep(pause.min(10 * RETRY_PAUSE)),
                _ => return result,
            }
            attempts += 1;
        }
    }

    /// The body of a response that may go on for long, such as a log.
    pub fn stream(&self, path: &str) -> Result<BufReader<UnixStream>, ApiError> {
        self.0.open("GET", path, None, None)
    }

    /// Passes the objects of a collection and their changes to `observe`, on a thread, until the proxy
    /// has ended. The first list has been observed when this returns. `path` has a query.
    pub fn watch(&self, path: String, mut observe: impl FnMut(WatchEvent) + Send + 'static) -> Result<(), ApiError> {
        let version = self.list(&path, &mut observe)?;
        let proxy = Arc::downgrade(&self.0);
        base::thread::spawn(move || {
            let mut version = Some(version);
            while proxy.strong_count() > 0 {
                version = match version {
                    Some(version) => follow(&proxy, &path, version, &mut observe),
                    None => {
                        std::thread::sleep(RETRY_PAUSE);
                        proxy.upgrade().and_then(|proxy| ApiClient(proxy).list(&path, &mut observe).ok())
                    }
                };
            }
        });
        Ok(())
    }

    /// Returns the version of the list.
    fn list(&self, path: &str, observe: &mut dyn FnMut(WatchEvent)) -> Result<String, ApiError> {
        let list = self.get(path)?;
        observe(WatchEvent::Listed(items(&list["items"]).to_vec()));
        Ok(text(&list["metadata"]["resourceVersion"]).into())
    }
}

/// Watches once, and returns the version to go on from. That is `None` if the watch has expired or has
/// failed, so that the objects must be listed again.
fn follow(
    proxy: &Weak<ApiProxy>,
    path: &str,
    mut version: String,
    observe: &mut dyn FnMut(WatchEvent),
) -> Option<String> {
    let path =
        format!("{path}&watch=1&allowWatchBookmarks=true&timeoutSeconds={WATCH_SECONDS}&resourceVersion={version}");
    let response = proxy.upgrade()?.open("GET", &path, None, Some(CALL_TIMEOUT)).ok()?;
    for event in serde_json::Deserializer::from_reader(response).into_iter::<Value>() {
        let mut event = event.ok()?;
        let object = event.get_mut("object")?.take();
        version = text(&object["metadata"]["resourceVersion"]).into();
        match text(&event["type"]) {
            "ADDED" | "MODIFIED" => observe(WatchEvent::Changed(object)),
            "DELETED" => observe(WatchEvent::Deleted(object)),
            "BOOKMARK" => {}
            _ => return None,
        }
    }
    Some(version)
}

impl ApiProxy {
    /// Sends a request, and returns the body of a successful response. With HTTP/1.0 that has no
    /// chunks, and ends with the connection.
    fn open(
        &self,
        method: &str,
        path: &str,
        body: Option<(&str, &Value)>,
        timeout: Option<Duration>,
    ) -> Result<BufReader<UnixStream>, ApiError> {
        log::debug!(target: "kubernetes_backend", "{method} {path}");
        let (content_type, body) =
            body.map_or(("application/json", String::new()), |(kind, body)| (kind, body.to_string()));
        let exchange = || {
            let mut stream = UnixStream::connect(&self.socket)?;
            stream.set_read_timeout(timeout)?;
            let head = format!("Host: localhost\r\nContent-Type: {content_type}\r\nContent-Length: {}", body.len());
            stream.write_all(format!("{method} {path} HTTP/1.0\r\n{head}\r\n\r\n{body}").as_bytes())?;
            let mut response = BufReader::new(stream);
            read_head(&mut response).map(|head| (head, response))
        };
        let ((status, retry_after), mut response) = exchange().map_err(|error| ApiError::without_response(&error))?;
        if (200..300).contains(&status) {
            return Ok(response);
        }
        let mut body = String::new();
        // Without the body, the status says enough.
        let _ = response.read_to_string(&mut body);
        let parsed: Value = serde_json::from_str(&body).unwrap_or_default();
        let causes = items(&parsed["details"]["causes"]).iter().filter(|cause| cause["reason"] == "DisruptionBudget");
        let message = causes.chain([&parsed]).find_map(|it| it["message"].as_str()).unwrap_or(body.trim());
        Err(ApiError { status, message: plan::secret::redact(message), retry_after })
    }
}

/// Reads the head of a response, and returns its status and `Retry-After`.
fn read_head(response: &mut impl BufRead) -> io::Result<(u16, Option<Duration>)> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") && response.read_until(b'\n', &mut head)? > 0 {}
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut parsed = httparse::Response::new(&mut headers);
    parsed.parse(&head).map_err(io::Error::other)?;
    let retry_after = parsed.headers.iter().find(|header| header.name.eq_ignore_ascii_case("retry-after"));
    let seconds = retry_after.and_then(|header| std::str::from_utf8(header.value).ok()?.parse().ok());
    Ok((parsed.code.ok_or(io::ErrorKind::UnexpectedEof)?, seconds.map(Duration::from_secs)))
}

impl Drop for ApiProxy {
    fn drop(&mut self) {
        let _ = self.process.kill().and_then(|()| self.process.wait());
    }
}

impl ApiError {
    fn without_response(error: &dyn fmt::Display) -> ApiError {
        ApiError { status: 0, message: format!("the API server does not answer: {error}"), retry_after: None }
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.message.is_empty() { write!(f, "status {}", self.status) } else { f.write_str(&self.message) }
    }
}

impl From<ApiError> for String {
    fn from(error: ApiError) -> String {
        error.to_string()
    }
}

/// A text as one segment of a path, or as a value in a query.
pub(super) fn encode(text: &str) -> String {
    const RESERVED: &percent_encoding::AsciiSet = &percent_encoding::NON_ALPHANUMERIC.remove(b'-').remove(b'.');
    percent_encoding::utf8_percent_encode(text, RESERVED).to_string()
}

/// The path of a resource in a namespace. `version` is like `v1` or `apps/v1`.
pub(super) fn collection(version: &str, namespace: &str, resource: &str) -> String {
    format!("{}/namespaces/{}/{resource}", version_path(version), encode(namespace))
}

/// The path of a pod.
pub(super) fn pod_path(namespace: &str, pod: &str) -> String {
    format!("{}/{}", collection("v1", namespace, "pods"), encode(pod))
}

/// The path below which the resources of an API version are.
pub(super) fn version_path(version: &str) -> String {
    match version.split_once('/') {
        Some((group, version)) => format!("/apis/{}/{}", encode(group), encode(version)),
        None => format!("/api/{}", encode(version)),
    }
}
