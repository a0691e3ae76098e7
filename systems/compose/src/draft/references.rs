//! Finds the hosts that a service connects to: in its variables, its command and a proxy's configuration.

use std::path::PathBuf;

use super::command::joined;
use super::ports::{self, HTTP_PORT};
use super::words::{Words, is_in};
use crate::dockerfile::read_small_file;
use crate::service::ComposeService;

/// Words of variables in which a bare name is a host. In `DB_USER=postgres` it is not.
pub(super) const HOST_VARIABLES: &str =
    "*host hosts hostname server servers addr address endpoint broker brokers connection* dsn";
/// Words of variables that list who may connect.
const CALLER_VARIABLES: &str = "origin origins cors allowed trusted no";
const CONFIGURATION_FILES: &str = "*.conf *.cfg *.template Caddyfile";

/// A name that may be that of a service.
pub(super) struct HostReference {
    pub host: String,
    pub port: Option<u16>,
}

pub(super) fn in_variables(service: &ComposeService) -> Vec<HostReference> {
    let environment = &service.spec["environment"];
    let mut references = Vec::new();
    for (name, value) in environment.as_object().into_iter().flatten() {
        let words = Words::new(name);
        if words.any_in(CALLER_VARIABLES) {
            continue;
        }
        let value = joined(value);
        references.extend(in_text(&value));
        if words.any_in(HOST_VARIABLES) {
            let port = ports::parse(&joined(&environment[name.replace("HOST", "PORT")]));
            references.extend(pieces(&value).map(|host| HostReference { host: host.into(), port }));
        }
    }
    references
}

/// The upstream servers in the files that a proxy mounts or is built from.
pub(super) fn in_configuration(service: &ComposeService) -> Vec<HostReference> {
    let context = service.spec["build"]["context"].as_str().map(PathBuf::from);
    let mut files = Vec::new();
    for path in service.bind_mounts().into_iter().map(|mount| mount.source).chain(context) {
        files.extend(path.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()));
        files.push(path);
    }
    files.retain(|file| is_in(CONFIGURATION_FILES, &file.file_name().unwrap_or_default().to_string_lossy()));
    files.sort();
    let texts = Vec::from_iter(files.iter().filter_map(|file| read_small_file(file)));
    let lines = texts.iter().flat_map(|text| text.lines()).filter(|line| !line.trim_start().starts_with('#'));
    // In nginx, `http://api` may name a group of servers, so the scheme implies no port.
    lines.flat_map(|line| in_text(&line.replace("http://", "//"))).collect()
}

/// The URLs of a text, and its words of the form `host:port`.
pub(super) fn in_text(text: &str) -> Vec<HostReference> {
    pieces(text).filter_map(parse_address).collect()
}

fn pieces(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| c.is_whitespace() || ",;=\"'()[]|".contains(c))
}

fn parse_address(text: &str) -> Option<HostReference> {
    let after_scheme = text.split_once("//").map(|(_, rest)| rest);
    let authority = after_scheme.unwrap_or(text).rsplit('@').next()?.split(['/', '?']).next()?;
    let (host, port) = match authority.split_once(':') {
        Some((host, port)) => (host, ports::parse(port)),
        None => (authority, text.starts_with("http://").then_some(HTTP_PORT)),
    };
    (after_scheme.is_some() || port.is_some()).then(|| HostReference { host: host.into(), port })
}
