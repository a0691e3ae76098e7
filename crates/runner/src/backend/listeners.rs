//! Explains a node that never gets ready by where its processes listen.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;

use rustix::net::{getsockname, sockopt};
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

/// Where these processes accept TCP connections. Those that we may not inspect are left out.
pub(super) fn addresses(processes: &[u32]) -> BTreeSet<SocketAddr> {
    let files = processes.iter().filter_map(|pid| open_files(*pid)).flatten();
    let listeners = files.filter(|file| sockopt::socket_acceptconn(file) == Ok(true));
    listeners.filter_map(|socket| getsockname(socket).ok()?.try_into().ok()).collect()
}

fn open_files(pid: u32) -> Option<impl Iterator<Item = OwnedFd>> {
    let process = pidfd_open(Pid::from_raw(pid as i32)?, PidfdFlags::empty()).ok()?;
    let entries = std::fs::read_dir(format!("/proc/{pid}/fd")).ok()?.flatten();
    let numbers = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    Some(numbers.filter_map(move |number| pidfd_getfd(&process, number, PidfdGetfdFlags::empty()).ok()))
}

/// What to change, if a process listens, but not at the address that its clients use.
pub(super) fn hint_for_process(found: &BTreeSet<SocketAddr>, expected: SocketAddr) -> Option<String> {
    let has_ip = |address: &SocketAddr| address.ip().is_unspecified() || address.ip().to_canonical() == expected.ip();
    let has_port = |address: &SocketAddr| address.port() == expected.port();
    if found.is_empty() || found.iter().any(|address| has_ip(address) && has_port(address)) {
        return None;
    }
    let advice = if found.iter().any(has_port) {
        "pass it `{ip}`, or let it listen on 0.0.0.0"
    } else {
        "unless it opens that port later, pass it `{addr}`, or `{ip}` and `{port}`"
    };
    Some(format!("it listens on {}, and not on {expected}: {advice}", list(found)))
}

/// Where a container listens. Its port may be published under another number, so only an address
/// that nobody else can reach is certainly wrong.
pub(super) fn hint_for_container(found: &BTreeSet<SocketAddr>) -> Option<String> {
    let is_private = found.iter().all(|address| address.ip().to_canonical().is_loopback());
    let advice = if is_private { ", which only the container itself can reach: let it listen on 0.0.0.0" } else { "" };
    (!found.is_empty()).then(|| format!("it listens on {}{advice}", list(found)))
}

fn list(addresses: &BTreeSet<SocketAddr>) -> String {
    Vec::from_iter(addresses.iter().map(SocketAddr::to_string)).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_server_that_listens_elsewhere_gets_a_hint() {
        let hint = |found: &[&str]| {
            let found = found.iter().map(|address| address.parse().unwrap()).collect();
            hint_for_process(&found, "10.0.0.1:80".parse().unwrap())
        };
        assert!(hint(&["127.0.0.1:80"]).unwrap().contains("0.0.0.0"));
        assert!(hint(&["0.0.0.0:81"]).unwrap().contains("`{port}`"));
        for right in ["0.0.0.0:80", "[::]:80", "10.0.0.1:80", "[::ffff:10.0.0.1]:80"] {
            assert_eq!(hint(&["127.0.0.1:9", right]), None);
        }
        assert_eq!(hint(&[]), None);
    }
}
