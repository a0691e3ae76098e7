//! Fills in the templates that describe a cluster: commands, config files and probes.
//!
//! A template is expanded in three steps:
//!
//! 1. `{vars.NAME}` is replaced by its text, which is a template itself. `{tls.NAME}` becomes a
//!    path in the node's data folder.
//! 2. `{for all}...{end}` is unrolled. In each copy, `{ip}` becomes `{n1.ip}`, `{n2.ip}` and so on.
//! 3. The remaining placeholders get their values, which are quoted in commands.

use base::NodeId;
use plan::template::{DoubledBraces, Placeholder, Template};

use crate::deployment::{CLIENT_PORT, DeploymentInfo, Launch};
use crate::driver::Servers;
use crate::shell::{self, is_shell_variable};

/// An error in a template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TemplateError {
    /// The error message.
    pub message: String,
    /// A hint.
    pub help: String,
}

impl TemplateError {
    fn new(message: String, help: impl Into<String>) -> TemplateError {
        TemplateError { message, help: help.into() }
    }
}

/// The placeholders that have a value for each node.
const NODE_FIELDS: [&str; 7] = ["node", "index", "role", "ip", "port", "addr", "dir"];

/// Fills in templates for one node.
pub struct NodeTemplates<'a> {
    info: &'a DeploymentInfo,
    node: NodeId,
    /// The values by placeholder, with its braces.
    values: Vec<(String, String)>,
}

impl<'a> NodeTemplates<'a> {
    /// The templates of a node among these servers.
    pub fn new(servers: &Servers<'a>, node: NodeId) -> NodeTemplates<'a> {
        let info = servers.info;
        let peers: Vec<String> = servers.endpoints.iter().map(ToString::to_string).collect();
        let mut values = vec![
            ("{peers}".to_string(), peers.join(",")),
            ("{nodes}".to_string(), info.nodes.to_string()),
            ("{majority}".to_string(), (info.nodes / 2 + 1).to_string()),
        ];
        values.extend(info.init_output.values());
        values.extend(info.build_placeholder().map(|(name, folder)| (name.to_string(), folder)));
        let own = [(String::new(), node), ("self.".to_string(), node)];
        let roles = info.roles.iter().map(|role| (format!("{}.", role.name), NodeId(role.nodes.start as u16)));
        let all = NodeId::all(info.nodes).map(|other| (format!("n{}.", other.index() + 1), other));
        for (prefix, other) in own.into_iter().chain(roles).chain(all) {
            let named = |(field, value): (String, String)| (format!("{{{prefix}{field}}}"), value);
            values.extend(node_values(servers, other).into_iter().map(named));
        }
        NodeTemplates { info, node, values }
    }

    /// Adds a placeholder, such as `{process}`.
    #[must_use]
    pub fn with(mut self, placeholder: &str, value: String) -> Self {
        self.values.push((placeholder.to_string(), value));
        self
    }

    /// A shell command in which each value is one word.
    pub fn command(&self, template: &str) -> String {
        let values: Vec<(&str, String)> = self.values.iter().map(|(name, value)| (&**name, value.clone())).collect();
        shell::fill(&self.expand(template), &values)
    }

    /// Fills in a template without shell quoting, including the values of `{env.NAME}`.
    pub fn text(&self, template: &str) -> String {
        replace(&self.expand(template), |placeholder| match placeholder.variable() {
            Some(name) => std::env::var(name).ok(),
            None => self.values.iter().find(|(name, _)| name == placeholder.as_str()).map(|(_, value)| value.clone()),
        })
    }

    /// Returns the template unmodified if [`check`](Self::check) would reject it.
    fn expand(&self, template: &str) -> String {
        expand(template, self.info, self.node).unwrap_or_else(|_| template.to_string())
    }

    /// Checks for malformed loops, and for unknown variables, ports and nodes.
    ///
    /// # Errors
    /// The first error found.
    pub fn check(template: &str, info: &DeploymentInfo, node: NodeId) -> Result<(), TemplateError> {
        let expanded = expand(template, info, node)?;
        let mut placeholders =
            plan::template::placeholders(&expanded).filter(|placeholder| !is_shell_variable(placeholder));
        placeholders.try_for_each(|placeholder| check_placeholder(placeholder.name(), info))
    }
}

fn node_values(servers: &Servers<'_>, node: NodeId) -> Vec<(String, String)> {
    let role = servers.info.role_of(node).map_or("", |role| &role.name);
    let mut values = vec![
        ("node".to_string(), node.to_string()),
        ("index".to_string(), (node.index() + 1).to_string()),
        ("role".to_string(), role.to_string()),
        ("dir".to_string(), servers.site.node_folder(node).join("data").display().to_string()),
    ];
    let client = servers.address(node, CLIENT_PORT);
    let ip = client.map(|address| address.ip()).or(servers.site.layout.nodes.get(node.index()).map(|it| it.ip));
    values.extend(ip.map(|ip| ("ip".to_string(), ip.to_string())));
    let named = port_names(servers.info).map(|name| (format!(".{name}"), servers.address(node, name)));
    for (suffix, address) in [(String::new(), client)].into_iter().chain(named) {
        values.extend(address.map(|address| (format!("port{suffix}"), address.port().to_string())));
        values.extend(address.map(|address| (format!("addr{suffix}"), address.to_string())));
    }
    values
}

fn port_names(info: &DeploymentInfo) -> impl Iterator<Item = &str> + Clone {
    let ports = match &info.launch {
        Launch::Processes { ports, .. } => &ports[..],
        Launch::Attached(_) => &[],
    };
    ports.iter().map(|port| port.name.as_str())
}

/// The file in a node's data folder that a placeholder of this name stands for: `tls.ca`, `tls.cert`,
/// `tls.key`, and a client's `tls.NAME.cert` and `tls.NAME.key`.
pub fn tls_file(placeholder: &str) -> Option<String> {
    let name = placeholder.strip_prefix("tls.")?;
    let is_known = name == "ca" || matches!(name.split_once('.').map_or(name, |(_, part)| part), "cert" | "key");
    is_known.then(|| format!("tls/{name}.pem"))
}

/// Replaces variables and unrolls loops.
fn expand(template: &str, info: &DeploymentInfo, node: NodeId) -> Result<String, TemplateError> {
    let variable =
        |placeholder: Placeholder<'_>| info.role_of(node)?.vars.get(placeholder.name().strip_prefix("vars.")?).cloned();
    let text = replace(&replace(template, variable), |placeholder| {
        Some(format!("{{self.dir}}/{}", tls_file(placeholder.name())?))
    });
    let mut out = String::new();
    let mut rest = text.as_str();
    while let Some((before, header, after)) = find_loop(rest) {
        let body = after.split_once("{end}").filter(|(body, _)| find_loop(body).is_none());
        let unclosed = || TemplateError::new(format!("`{{for {header}}}` has no `{{end}}`"), "loops cannot be nested");
        let (body, after) = body.ok_or_else(unclosed)?;
        let (group, separator) = header.split_once(" join ").unwrap_or((header, "''"));
        let copies: Vec<String> = members(group.trim(), info, node)?.map(|index| qualify(body, index)).collect();
        out += before;
        out += &copies.join(unquote(separator.trim())?);
        rest = after;
    }
    Ok(out + rest)
}

/// The text before the first `{for GROUP}` or `{for GROUP join ...}`, what follows `for`, and the
/// text after it. A `for` of awk or of the shell is not one.
fn find_loop(text: &str) -> Option<(&str, &str, &str)> {
    text.match_indices("{for ").find_map(|(start, opening)| {
        let (header, after) = text[start + opening.len()..].split_once('}')?;
        let group = header.split_once(" join ").map_or(header, |(group, _)| group);
        plan::template::is_name(group.trim()).then_some((&text[..start], header, after))
    })
}

/// The indexes of the nodes over which a loop runs.
fn members(group: &str, info: &DeploymentInfo, node: NodeId) -> Result<impl Iterator<Item = usize>, TemplateError> {
    let range = match info.roles.iter().find(|role| role.name == group) {
        Some(role) => role.nodes.clone(),
        None if matches!(group, "all" | "others") => 0..info.nodes,
        None if group == "members" => 0..info.first_members(),
        None => {
            let roles = info.roles.iter().map(|role| role.name.as_str()).filter(|name| !name.is_empty());
            return Err(unknown("group of nodes", group, ["all", "others"].into_iter().chain(roles)));
        }
    };
    let skipped = (group == "others").then_some(node.index());
    Ok(range.filter(move |index| Some(*index) != skipped))
}

fn unquote(separator: &str) -> Result<&str, TemplateError> {
    let inside = |quote| separator.strip_prefix(quote)?.strip_suffix(quote);
    let error = || TemplateError::new(format!("the separator `{separator}` has no quotes"), "write `join ','`");
    inside('\'').or_else(|| inside('"')).ok_or_else(error)
}

/// Makes the placeholders of a loop's body refer to the node of this index.
fn qualify(body: &str, index: usize) -> String {
    replace(body, |placeholder| {
        let field = placeholder.name().split('.').next().filter(|field| NODE_FIELDS.contains(field));
        field.map(|_| format!("{{n{}.{}}}", index + 1, placeholder.name()))
    })
}

fn replace(text: &str, value: impl Fn(Placeholder<'_>) -> Option<String>) -> String {
    let resolve =
        |placeholder: Placeholder<'_>| if is_shell_variable(&placeholder) { None } else { value(placeholder) };
    let mut out = String::new();
    Template::parse(text, DoubledBraces::Literal, resolve).render(&mut out, |out, value| out.push_str(value));
    out
}

/// Braces around an unknown word may be meant for the program, so only dotted names are checked.
fn check_placeholder(name: &str, info: &DeploymentInfo) -> Result<(), TemplateError> {
    let Some((head, field)) = name.split_once('.') else { return Ok(()) };
    let number = head.strip_prefix('n').and_then(|number| number.parse::<usize>().ok());
    match head {
        "vars" => Err(unknown("variable", field, info.roles.iter().flat_map(|role| role.vars.keys()).map(|it| &**it))),
        "tls" => Err(unknown("TLS file", field, ["ca", "cert", "key", "client.cert", "client.key"].into_iter())),
        "port" | "addr" if !port_names(info).any(|port| port == field) => Err(unknown("port", field, port_names(info))),
        _ if number.is_some_and(|number| !(1..=info.nodes).contains(&number)) => {
            Err(TemplateError::new(format!("there is no node `{head}`"), format!("the last one is `n{}`", info.nodes)))
        }
        _ if number.is_some() || head == "self" || info.roles.iter().any(|role| role.name == head) => {
            let is_known = NODE_FIELDS.contains(&field) || field.starts_with("port.") || field.starts_with("addr.");
            if is_known {
                check_placeholder(field, info)
            } else {
                Err(unknown("field", field, NODE_FIELDS.into_iter()))
            }
        }
        _ => Ok(()),
    }
}

fn unknown<'n>(what: &str, name: &str, candidates: impl Iterator<Item = &'n str>) -> TemplateError {
    let candidates: Vec<&str> = candidates.collect();
    let help = match plan::nearest(name, candidates.iter().copied().filter(|other| *other != name)) {
        Some(near) => format!("did you mean `{near}`?"),
        None if candidates.is_empty() || candidates.contains(&name) => "define it in `[system]`".to_string(),
        None => format!("known: {}", candidates.join(", ")),
    };
    TemplateError::new(format!("there is no {what} `{name}`"), help)
}

#[cfg(test)]
mod tests;
