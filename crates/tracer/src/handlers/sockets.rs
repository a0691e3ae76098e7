//! The calls that concern both the network and the disks.

use crate::disk::{self, Caller, DiskEnv, Storage};
use crate::inspect::Observer;
use crate::network::{self, Network, NetworkEnv};
use crate::syscall::{CallResult, Syscall};
use crate::time::Clock;

/// The bind of a Unix socket creates a file.
pub(crate) fn bind(call: &mut Syscall, network: &mut Network, storage: &mut Storage, clock: &Clock) -> CallResult {
    let caller = Caller::from_call(call, clock);
    network::handlers::bind(call, network, clock.now(), |file| storage.adopt_socket(caller, file))
}

/// `sendfile` and `splice`. The network handles those that write to a TCP connection.
pub(crate) fn splice(
    call: &mut Syscall,
    network: &mut Network,
    storage: &mut Storage,
    env: &mut NetworkEnv,
    observer: &mut Observer,
) -> CallResult {
    disk::handlers::check_copy_source(call, storage, &mut disk_env(call, env))?;
    network::handlers::splice(call, network, env, |call, env| {
        let mut env = disk_env(call, env);
        disk::handlers::copy(call, storage, &mut env, observer)
    })
}

fn disk_env<'a>(call: &Syscall, env: &'a mut NetworkEnv) -> DiskEnv<'a> {
    let caller = Caller::from_call(call, env.clock);
    DiskEnv { caller, processes: env.processes, rng: env.rng, unmodelled: env.unmodelled }
}
