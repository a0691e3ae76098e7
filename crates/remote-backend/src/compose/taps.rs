//! Watches the bridges of the project's own networks. They are there before the first container, and
//! outlast every restart.

use std::collections::BTreeMap;
use std::io::{self, BufRead, Write};
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, OwnedFd};

use local_backend::TappedNetwork;
use testbed::PacketTap;

use crate::compose::containers::ComposeNodes;
use crate::compose::socket_channel;

pub(crate) const HELPER: &str = "tap";

impl TappedNetwork for ComposeNodes<'_> {
    fn open_taps(&self) -> Result<Vec<PacketTap>, String> {
        if !self.networks.is_reachable {
            return Err("the containers' networks are not on this machine".into());
        }
        let taps = self.networks.bridges.iter().map(|bridge| PacketTap::from_socket(self.socket_on(bridge)?));
        taps.collect::<io::Result<_>>().map_err(|error| error.to_string())
    }

    fn hosts(&self) -> BTreeMap<Ipv4Addr, String> {
        let mut hosts = BTreeMap::new();
        for (service, addresses) in &self.networks.addresses {
            let node = self.services.iter().position(|services| services.contains(service));
            let name = node.map_or(service, |index| &self.system.selection.nodes[index]);
            hosts.extend(addresses.values().map(|address| (*address, name.clone())));
        }
        hosts
    }
}

impl ComposeNodes<'_> {
    fn socket_on(&self, bridge: &str) -> io::Result<OwnedFd> {
        if testbed::is_root() {
            return PacketTap::socket_on_bridge(bridge);
        }
        let assize = std::env::current_exe()?;
        let program = format!("--volume={0}:{0}:ro", assize.display());
        socket_channel::request(&self.tools.docker.folder().join("tap.sock"), bridge, |mount| {
            let options = ["--network=host", "--cap-drop=ALL", "--cap-add=NET_RAW", &program, mount];
            let mut helper = self.tools.in_container(&options)?;
            helper.arg(&assize).args(["client", HELPER]);
            Ok(helper)
        })
    }
}

/// The helper. Its arguments are the bridge, and the path of the Unix socket.
pub(crate) fn serve(arguments: &[String], _: &mut dyn BufRead, _: &mut dyn Write) -> io::Result<()> {
    let [bridge, path] = arguments else { return Err(io::Error::other("it needs a bridge and a path")) };
    socket_channel::send(PacketTap::socket_on_bridge(bridge)?.as_fd(), path)
}
