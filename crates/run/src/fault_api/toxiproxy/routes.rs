//! The requests, with the statuses of Toxiproxy's `api.go`.

use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::link::{NodeViews, ProxyLink};
use super::proxy::{LinkProxy, ProxyFields};
use super::separation::ProxyPorts;
use super::toxic::Toxic;
use crate::fault_api::http::{Request, Response};

const VERSION: &str = "2.12.0";
const MAX_PROXIES: usize = 256;
const MAX_TOXICS: usize = 32;

pub(super) type ProxyResult<T = Response> = Result<T, ProxyError>;

#[derive(Debug)]
pub(super) struct ProxyError {
    pub status: u16,
    pub message: String,
}

impl ProxyError {
    /// The status is 400 also where 501 would fit, because more clients turn it into an exception.
    pub fn refused(message: impl Into<String>) -> ProxyError {
        ProxyError::new(400, message)
    }

    fn new(status: u16, message: impl Into<String>) -> ProxyError {
        ProxyError { status, message: message.into() }
    }

    pub fn to_response(&self) -> Response {
        Response::json(self.status, &json!({ "error": self.message, "status": self.status }))
    }
}

pub(super) struct ProxyCall<'a> {
    pub request: &'a Request,
    pub nodes: &'a NodeViews,
    pub ports: ProxyPorts<'a>,
    /// Whether it may create proxies that the plan does not have.
    pub allows_any_link: bool,
    /// The test commands that are running. Without a token, the caller may be any of them.
    pub owners: &'a [u64],
}

impl ProxyCall<'_> {
    /// A request that fails changes nothing.
    pub fn answer(&self, proxies: &mut Vec<LinkProxy>) -> ProxyResult {
        self.check_caller()?;
        let mut changed = proxies.clone();
        let response = self.route(&mut changed)?;
        self.ports.separate(&mut changed).map_err(ProxyError::refused)?;
        changed.retain(|proxy| !proxy.is_gone());
        *proxies = changed;
        Ok(response)
    }

    fn route(&self, proxies: &mut Vec<LinkProxy>) -> ProxyResult {
        let segments = self.request.path.split('/').filter(|segment| !segment.is_empty());
        let decoded = Vec::from_iter(segments.map(|segment| percent_decode_str(segment).decode_utf8_lossy()));
        let path: Vec<&str> = decoded.iter().map(AsRef::as_ref).collect();
        match (self.request.method.as_str(), path.as_slice()) {
            ("GET", ["version"]) => ok(json!({ "version": VERSION })),
            ("GET", ["proxies"]) => {
                self.ports.prepare_list(proxies, self.owners);
                let listed = proxies.iter().filter(|proxy| proxy.is_listed());
                ok(listed.map(|it| (it.link.name.clone(), it.to_json(self.nodes))).collect())
            }
            ("POST", ["reset"]) => {
                proxies.iter_mut().filter(|proxy| proxy.is_listed()).for_each(LinkProxy::reset);
                no_content()
            }
            ("POST", ["proxies"]) => self.create(proxies),
            ("POST", ["populate"]) => self.populate(proxies),
            (_, ["proxies", name, rest @ ..]) => {
                let Some(index) = proxies.iter().position(|proxy| proxy.is_listed() && proxy.link.name == *name) else {
                    return Err(ProxyError::new(404, format!("proxy not found: `{name}`")));
                };
                self.ports.note_use(proxies, index, self.owners);
                self.answer_for_proxy(&mut proxies[index], rest)
            }
            _ => Err(self.no_route()),
        }
    }

    fn check_caller(&self) -> ProxyResult<()> {
        // A page can change its `User-Agent` in some browsers, but not its `Origin`.
        let agent = self.request.header("user-agent").unwrap_or_default();
        if agent.starts_with("Mozilla/") || self.request.header("origin").is_some() {
            return Err(ProxyError::new(403, "browsers cannot use this API"));
        }
        if self.owners.is_empty() {
            return Err(ProxyError::new(403, "no test command is running"));
        }
        Ok(())
    }

    /// Suites begin by creating their proxies, so the plan's count as new once.
    fn create(&self, proxies: &mut Vec<LinkProxy>) -> ProxyResult {
        let fields: ProxyFields = self.body()?;
        let name = fields.name.as_deref().unwrap_or_default();
        if proxies.iter().any(|proxy| proxy.link.name == name && proxy.is_created()) {
            return Err(ProxyError::new(409, format!("proxy already exists: `{name}`")));
        }
        Ok(Response::json(201, &self.create_or_replace(&fields, proxies)?))
    }

    fn populate(&self, proxies: &mut Vec<LinkProxy>) -> ProxyResult {
        let wanted: Vec<ProxyFields> = self.body()?;
        let created: ProxyResult<Value> = wanted.iter().map(|fields| self.create_or_replace(fields, proxies)).collect();
        Ok(Response::json(201, &json!({ "proxies": created? })))
    }

    fn create_or_replace(&self, fields: &ProxyFields, proxies: &mut Vec<LinkProxy>) -> ProxyResult<Value> {
        let Some(name) = fields.name.as_deref().filter(|name| !name.is_empty()) else {
            return Err(ProxyError::refused("missing required field: name"));
        };
        proxies.retain(|it| it.link.name != name || it.is_in_plan() || it.requested.upstream == fields.upstream);
        let index = proxies.iter().position(|proxy| proxy.link.name == name).unwrap_or(proxies.len());
        if index == proxies.len() {
            let link = self.new_link(name, fields.upstream.as_deref().unwrap_or_default(), proxies);
            proxies.push(LinkProxy::from_link(link.map_err(ProxyError::refused)?));
        }
        if proxies[index].is_created() {
            self.ports.note_use(proxies, index, self.owners);
        } else {
            self.ports.assign(proxies, index, self.owners);
        }
        proxies[index].create(fields, self.owners);
        Ok(proxies[index].to_json(self.nodes))
    }

    fn new_link(&self, name: &str, upstream: &str, proxies: &[LinkProxy]) -> Result<ProxyLink, String> {
        if proxies.len() >= MAX_PROXIES {
            return Err(format!("a run can have {MAX_PROXIES} proxies"));
        }
        let hint = "add it to `toxiproxy.proxies`";
        if !self.allows_any_link {
            let known = Vec::from_iter(proxies.iter().map(|proxy| proxy.link.name.as_str())).join(", ");
            return Err(format!("the plan has no proxy `{name}`, only {known}; {hint}"));
        }
        ProxyLink::from_upstream(name, upstream, self.nodes)
            .ok_or_else(|| format!("the plan has no proxy `{name}`, and `{upstream}` names no node; {hint}"))
    }

    fn answer_for_proxy(&self, proxy: &mut LinkProxy, path: &[&str]) -> ProxyResult {
        match (self.request.method.as_str(), path) {
            ("GET", []) => ok(proxy.to_json(self.nodes)),
            ("POST" | "PATCH", []) => self.update(proxy),
            ("DELETE", []) => {
                proxy.delete(self.owners);
                no_content()
            }
            ("GET", ["toxics"]) => ok(json!(proxy.toxics)),
            ("POST", ["toxics"]) => self.add_toxic(&mut proxy.toxics),
            (_, ["toxics", name]) => self.answer_for_toxic(&mut proxy.toxics, name),
            _ => Err(self.no_route()),
        }
    }

    fn update(&self, proxy: &mut LinkProxy) -> ProxyResult {
        let fields: ProxyFields = self.body()?;
        let ProxyFields { listen, upstream, .. } = &proxy.requested;
        for (key, address, requested) in [("listen", fields.listen, listen), ("upstream", fields.upstream, upstream)] {
            if address != *requested && address.is_some_and(|address| address != proxy.link.address(self.nodes)) {
                let name = &proxy.link.name;
                return Err(ProxyError::refused(format!(
                    "`{name}` is a link of the run, so its `{key}` cannot change"
                )));
            }
        }
        if let Some(is_enabled) = fields.enabled {
            proxy.set_enabled(is_enabled, self.owners);
        }
        ok(proxy.to_json(self.nodes))
    }

    fn add_toxic(&self, toxics: &mut Vec<Toxic>) -> ProxyResult {
        let toxic = Toxic::from_fields(&self.body()?, self.owners).map_err(ProxyError::refused)?;
        if toxics.iter().any(|other| other.name == toxic.name) {
            return Err(ProxyError::new(409, format!("toxic already exists: `{}`", toxic.name)));
        }
        if toxics.len() >= MAX_TOXICS {
            return Err(ProxyError::refused(format!("a proxy can have {MAX_TOXICS} toxics")));
        }
        toxics.push(toxic);
        ok(json!(toxics.last()))
    }

    fn answer_for_toxic(&self, toxics: &mut Vec<Toxic>, name: &str) -> ProxyResult {
        let Some(index) = toxics.iter().position(|toxic| toxic.name == name) else {
            return Err(ProxyError::new(404, format!("toxic not found: `{name}`")));
        };
        match self.request.method.as_str() {
            "GET" => ok(json!(toxics[index])),
            "POST" | "PATCH" => {
                toxics[index] = toxics[index].updated(&self.body()?).map_err(ProxyError::refused)?;
                ok(json!(toxics[index]))
            }
            "DELETE" => {
                toxics.remove(index);
                no_content()
            }
            _ => Err(self.no_route()),
        }
    }

    fn body<T: DeserializeOwned>(&self) -> ProxyResult<T> {
        serde_json::from_slice(&self.request.body)
            .and_then(|body| serde_json::from_value(with_lowercase_keys(body)))
            .map_err(|why| ProxyError::refused(format!("bad request body: {why}")))
    }

    fn no_route(&self) -> ProxyError {
        ProxyError::new(404, format!("assize has no `{} {}`", self.request.method, self.request.path))
    }
}

/// Go matches the keys of JSON in any case, and the client for .NET relies on that.
fn with_lowercase_keys(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            fields.into_iter().map(|(key, it)| (key.to_lowercase(), with_lowercase_keys(it))).collect()
        }
        Value::Array(items) => items.into_iter().map(with_lowercase_keys).collect(),
        scalar => scalar,
    }
}

fn ok(body: Value) -> ProxyResult {
    Ok(Response::json(200, &body))
}

fn no_content() -> ProxyResult {
    Ok(Response::json(204, &Value::Null))
}
