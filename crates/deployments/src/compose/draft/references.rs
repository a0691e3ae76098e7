//! Finds the hosts that a service connects to: in its variables, its command and a proxy's configuration.

use std::path::PathBuf;

use sut::outside::{HOST_VARIABLES, HostReference, address_words};
use sut::words::{Words, is_in};

use super::command::joined;
use super::ports;
use crate::compose::dockerfile::read_small_file;
use crate::compose::service::ComposeService;

/// Words of variables that list who may connect.
const CALLER_VARIABLES: &str = "origin origins cors allowed trusted no";
const CONFIGURATION_FILES: &str = "*.conf *.cfg *.template Caddyfile";

pub(super) fn in_variables(service: &ComposeService) -> Vec<HostReference> {
    let environment = &service.spec["environment"];
    let mut references = Vec::new();
    for (name, value) in environment.as_object().into_iter().flatten() {
        let words = Words::new(name);
        if words.any_in(CALLER_VARIABLES) {
            continue;
        }
        let value = joined(value);
        references.extend(HostReference::all_in(&value));
        if words.any_in(HOST_VARIABLES) {
            let port = ports::parse(&joined(&environment[name.replace("HOST", "PORT")]));
            references.extend(address_words(&value).map(|host| HostReference { host: host.into(), port }));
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
    lines.flat_map(|line| HostReference::all_in(&line.replace("http://", "//"))).collect()
}
