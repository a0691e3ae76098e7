//! How the URLs of one load relate: which are replicas of one page, and how results name them.

use crate::{LoadConfig, LoadExtras, LoadTarget, redacted};

impl LoadConfig<'_> {
    pub(crate) fn targets(&self) -> Vec<&LoadTarget> {
        [&self.target].into_iter().chain(&self.others).collect()
    }
}

/// For each target, the index of the first one that has the same page.
pub(crate) fn pages(targets: &[&LoadTarget]) -> Vec<usize> {
    let first_replica = |target: &&LoadTarget| targets.iter().take_while(|other| !is_same_page(other, target)).count();
    targets.iter().map(first_replica).collect()
}

/// Two names of one address are virtual hosts, each with its own pages.
fn is_same_page(one: &LoadTarget, other: &LoadTarget) -> bool {
    one.path == other.path && (one.host == other.host || one.address != other.address)
}

/// The host of each target, and its path if they differ in that.
pub(crate) fn names(targets: &[&LoadTarget]) -> Vec<String> {
    let has_one_path = targets.iter().all(|target| target.path == targets[0].path);
    let name = |target: &&LoadTarget| {
        if has_one_path { target.host.clone() } else { redacted(&format!("{}{}", target.host, target.path)) }
    };
    targets.iter().map(name).collect()
}

/// Names the address that gets the load, for each host that has several.
pub(crate) fn address_notes(config: &LoadConfig<'_>, extras: &LoadExtras) -> Vec<String> {
    if extras.unix_socket.is_some() {
        return Vec::new();
    }
    let servers = config.targets().into_iter().map(|target| (&target.host, target.address));
    let servers = std::collections::BTreeSet::from_iter(servers);
    servers.into_iter().filter_map(|(host, address)| runner::addresses::note(host, address)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each target is `host/path`. The first letter of its host decides its address.
    fn read(texts: &[&str]) -> (Vec<usize>, Vec<String>) {
        let target = |text: &&str| {
            let (host, path) = text.split_at(text.find('/').unwrap());
            let address = ([127, 0, 0, host.as_bytes()[0]], 80).into();
            LoadTarget { host: host.into(), address, path: path.into(), secure: false }
        };
        let targets = Vec::from_iter(texts.iter().map(target));
        let targets = Vec::from_iter(&targets);
        (pages(&targets), names(&targets))
    }

    #[test]
    fn only_the_same_page_on_other_servers_is_a_replica() {
        assert_eq!(read(&["a/x", "b/x", "a/x"]).0, [0, 0, 0]);
        assert_eq!(read(&["a/x", "a/y", "b/y", "b/x"]).0, [0, 1, 1, 0]);
        assert_eq!(read(&["a/x?q=1", "a/x?q=2"]).0, [0, 1]);
        assert_eq!(read(&["shop/", "status/"]).0, [0, 1]);
    }

    #[test]
    fn names_tell_pages_apart_without_secrets() {
        assert_eq!(read(&["a/x", "b/x"]).1, ["a", "b"]);
        assert_eq!(read(&["a/x", "a/y?token=t"]).1, ["a/x", "a/y?token=[redacted]"]);
    }
}
