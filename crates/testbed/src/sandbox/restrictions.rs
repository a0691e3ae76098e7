//! Denies with Landlock what no namespace denies. A kernel enforces the rights that it knows:
//!
//! | Linux | denies |
//! | --- | --- |
//! | 5.19 | changes of files |
//! | 6.7 | TCP connections, by their port |
//! | 6.12 | abstract Unix sockets |
//! | later | Unix sockets with a file, and UDP |

use std::collections::BTreeSet;
use std::path::PathBuf;

use landlock::{
    ABI, AccessFs, AccessNet, BitFlags, CompatLevel, Compatible as _, NetPort, Ruleset, RulesetAttr as _,
    RulesetCreatedAttr as _, RulesetError, RulesetStatus, Scope, path_beneath_rules,
};
use sut::outside::AllowedHosts;

use super::sockets::MachinePorts;
use crate::user::is_root;

/// The ports below this one are those of the web, of mail and of other public services.
const FIRST_USER_PORT: u16 = 1024;
/// A program may look up the name of its own machine.
const DNS_PORT: u16 = 53;
/// PostgreSQL and Python keep shared memory there, and cannot be told another folder.
const SHARED_MEMORY: &str = "/dev/shm";
/// Programs may write to the files that exist there, such as `/dev/null`.
const KERNEL_FOLDERS: [&str; 2] = ["/dev", "/proc"];

/// Lets the calling thread and its future children change only these paths, and reach only the sockets in them.
/// Returns whether the kernel enforces that.
pub(super) fn restrict_files(writable: &[PathBuf]) -> Result<bool, RulesetError> {
    let changes = AccessFs::from_write(ABI::V9) & !AccessFs::IoctlDev;
    let writable = writable.iter().cloned().chain([SHARED_MEMORY.into()]);
    // Without `Refer`, no file could be moved to another folder, as many stores do.
    let status = Ruleset::default()
        .set_compatibility(CompatLevel::SoftRequirement)
        .handle_access(AccessFs::Refer)?
        .set_compatibility(CompatLevel::BestEffort)
        .handle_access(changes)?
        .create()?
        .add_rules(path_beneath_rules(writable, changes))?
        .add_rules(path_beneath_rules(KERNEL_FOLDERS, AccessFs::WriteFile | AccessFs::Truncate))?
        .restrict_self()?;
    Ok(status.ruleset != RulesetStatus::NotEnforced)
}

/// Keeps the calling thread and its future children from these ports of any host, and from the abstract Unix sockets
/// of other programs.
pub(super) fn restrict_network(closed: &MachinePorts) -> Result<(), RulesetError> {
    let open = |port: u16| {
        let mut rights = BitFlags::<AccessNet>::empty();
        rights.set(AccessNet::ConnectTcp, !closed.tcp.contains(&port));
        rights.set(AccessNet::ConnectSendUdp, !closed.udp.contains(&port));
        (!rights.is_empty()).then(|| Ok::<_, RulesetError>(NetPort::new(port, rights)))
    };
    Ruleset::default()
        .handle_access(AccessNet::ConnectTcp | AccessNet::ConnectSendUdp)?
        .scope(Scope::AbstractUnixSocket)?
        .create()?
        .add_rules((0..=u16::MAX).filter_map(open))?
        // Only root may restrict itself and still run setuid programs.
        .no_new_privs(!is_root() || !has_admin_capability())
        .restrict_self()
        .map(drop)
}

fn has_admin_capability() -> bool {
    rustix::thread::capabilities(None).is_ok_and(|own| own.effective.contains(rustix::thread::CapabilitySet::SYS_ADMIN))
}

/// The ports that lead out of a run on loopback. Landlock cannot tell hosts apart, and a node may start helpers on
/// any port. So these are the ports of the servers that `machine` has before the run, and those of public services.
pub(super) fn closed_ports(machine: &MachinePorts, allowed: &AllowedHosts) -> MachinePorts {
    let close = |in_use: &BTreeSet<u16>| {
        let is_closed = |port: &u16| match (in_use.contains(port), *port < FIRST_USER_PORT) {
            (true, _) if allowed.has_localhost() => false,
            (_, true) => !allowed.has_other_machine() && *port != DNS_PORT,
            (is_in_use, false) => is_in_use && !allowed.has_other_machine(),
        };
        (1..FIRST_USER_PORT).chain(in_use.iter().copied()).filter(is_closed).collect()
    };
    MachinePorts { tcp: close(&machine.tcp), udp: close(&machine.udp) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ports_of_the_machine_and_of_public_services_are_closed_unless_an_allowed_host_may_need_them() {
        let machine = MachinePorts { tcp: [22, 6379].into(), udp: BTreeSet::new() };
        let closed = |allowed: &[&str]| {
            let closed = closed_ports(&machine, &AllowedHosts::new(allowed)).tcp;
            Vec::from_iter([22, 25, 53, 443, 6379, 8080].into_iter().filter(|port| closed.contains(port)))
        };
        assert_eq!(closed(&[]), [22, 25, 443, 6379]);
        assert_eq!(closed(&["localhost"]), [25, 443]);
        assert_eq!(closed(&["cache.test"]), [0; 0]);
    }
}
