//! Emulates the calls that read or change ids and capabilities in containers.

use rustix::io::Errno;

use crate::arch::nr;
use crate::identity::{CAP_SETGID, CAP_SYS_CHROOT, Capabilities, Credentials, IdChange, IdKind, Identities};
use crate::ids::Tid;
use crate::kernel::{CapabilityData, CapabilityHeader, Plain, get_socket_option};
use crate::process::Processes;
use crate::syscall::{CallResult, Outcome, Syscall};

const MAX_GROUPS: usize = 65_536;

/// The options of `prctl` that [`change_credentials`] handles.
pub(crate) const PRCTL_OPTIONS: &[i32] = &[
    libc::PR_GET_KEEPCAPS,
    libc::PR_SET_KEEPCAPS,
    libc::PR_CAPBSET_READ,
    libc::PR_CAPBSET_DROP,
    libc::PR_GET_SECUREBITS,
    libc::PR_SET_SECUREBITS,
    libc::PR_CAP_AMBIENT,
];

/// `getuid` and the other calls that change nothing.
pub(crate) fn read_credentials(call: &Syscall) -> CallResult {
    let Some(own) = call.credentials() else { return Ok(Outcome::Run) };
    let id = match call.number {
        nr::SYS_getuid => own.ids(IdKind::User).real,
        nr::SYS_getgid => own.ids(IdKind::Group).real,
        // The ids for files always follow the effective ones.
        nr::SYS_geteuid | nr::SYS_setfsuid => own.ids(IdKind::User).effective,
        nr::SYS_getegid | nr::SYS_setfsgid => own.ids(IdKind::Group).effective,
        nr::SYS_getresuid => return write_ids(call, own, IdKind::User),
        nr::SYS_getresgid => return write_ids(call, own, IdKind::Group),
        nr::SYS_capget => return capget(call, own),
        other => unreachable!("call {other} has another handler"),
    };
    Ok(Outcome::Return(id.into()))
}

/// `setuid` and its relatives.
pub(crate) fn change_credentials(call: &Syscall, identities: &mut Identities) -> CallResult {
    let Some(own) = identities.of_mut(call.thread) else { return Ok(Outcome::Run) };
    match call.number {
        nr::SYS_setuid | nr::SYS_setreuid | nr::SYS_setresuid => set_ids(call, own, IdKind::User),
        nr::SYS_setgid | nr::SYS_setregid | nr::SYS_setresgid => set_ids(call, own, IdKind::Group),
        nr::SYS_setgroups => setgroups(call, own),
        nr::SYS_capset => capset(call, own),
        nr::SYS_prctl => own.prctl(call.args[0] as i32, call.args[1]).map(Outcome::Return),
        other => unreachable!("call {other} has another handler"),
    }
}

/// Every program of a container really has the capability for it.
pub(crate) fn chroot(call: &Syscall) -> CallResult {
    let is_allowed = call.credentials().is_none_or(|own| own.has(CAP_SYS_CHROOT));
    if is_allowed { Ok(Outcome::Run) } else { Err(Errno::PERM) }
}

/// Whether a `getsockopt` is one for [`peer_credentials`].
pub(crate) fn wants_peer_credentials(call: &Syscall) -> bool {
    let [_, level, name, ..] = call.args;
    call.credentials().is_some() && level as i32 == libc::SOL_SOCKET && name as i32 == libc::SO_PEERCRED
}

/// `getsockopt` with `SO_PEERCRED`, by which servers authenticate local clients.
pub(crate) fn peer_credentials(call: &mut Syscall, identities: &Identities, processes: &Processes) -> CallResult {
    let [fd, _, _, output, ..] = call.args;
    let result = call.execute();
    if result == Some(0)
        && let Ok(libc::ucred { pid, .. }) = call.memory().read(output)
        && let Some(peer) = peer_process(call, fd as i32).and_then(|peer| processes.find(peer))
        && let Some(credentials) = identities.of(peer.id)
    {
        let [uid, gid] = credentials.owner();
        call.memory().write(output, &libc::ucred { pid, uid, gid })?;
    }
    Ok(result.into())
}

/// The tracer also sees a peer in another container, for which the caller gets the id 0.
fn peer_process(call: &Syscall, fd: i32) -> Option<Tid> {
    let mut peer = libc::ucred::zeroed();
    get_socket_option(&call.copy_fd(fd)?, libc::SOL_SOCKET, libc::SO_PEERCRED, peer.as_bytes_mut()).ok()?;
    Some(Tid(peer.pid))
}

fn write_ids(call: &Syscall, own: &Credentials, kind: IdKind) -> CallResult {
    for (output, id) in call.args.into_iter().zip(own.ids(kind).to_array()) {
        call.memory().write(output, &id)?;
    }
    Ok(Outcome::Return(0))
}

fn set_ids(call: &Syscall, own: &mut Credentials, kind: IdKind) -> CallResult {
    let [first, second, third, ..] = call.args.map(|id| id as u32);
    let change = match call.number {
        nr::SYS_setuid | nr::SYS_setgid => IdChange::One(first),
        nr::SYS_setreuid | nr::SYS_setregid => IdChange::RealAndEffective { real: first, effective: second },
        _ => IdChange::Each { real: first, effective: second, saved: third },
    };
    own.set_ids(kind, change)?;
    log::debug!("{} thread {}: has the user and group {:?}", call.node, call.own_tid, own.owner());
    Ok(Outcome::Return(0))
}

/// Outside containers there are none, whichever groups assize's user is in.
pub(crate) fn getgroups(call: &Syscall) -> CallResult {
    let groups = call.credentials().map(Credentials::groups).unwrap_or_default();
    let [capacity, output, ..] = call.args;
    let count = groups.len() as i64;
    match i64::from(capacity as i32) {
        0 => {}
        capacity if capacity < count => return Err(Errno::INVAL),
        _ => call.memory().write_array(output, groups)?,
    }
    Ok(Outcome::Return(count))
}

fn setgroups(call: &Syscall, own: &mut Credentials) -> CallResult {
    let [count, groups, ..] = call.args;
    let count = count as u32 as usize;
    if !own.has(CAP_SETGID) {
        return Err(Errno::PERM);
    }
    if count > MAX_GROUPS {
        return Err(Errno::INVAL);
    }
    own.set_groups(call.memory().read_array(groups, count)?);
    Ok(Outcome::Return(0))
}

fn capget(call: &Syscall, own: &Credentials) -> CallResult {
    let Some(data) = capability_data(call) else { return Ok(Outcome::Run) };
    let Capabilities { effective, permitted, inheritable } = own.capabilities();
    let halves = [0, 32].map(|shift| CapabilityData {
        effective: (effective >> shift) as u32,
        permitted: (permitted >> shift) as u32,
        inheritable: (inheritable >> shift) as u32,
    });
    call.memory().write(data, &halves)?;
    Ok(Outcome::Return(0))
}

fn capset(call: &Syscall, own: &mut Credentials) -> CallResult {
    let Some(data) = capability_data(call) else { return Ok(Outcome::Run) };
    let [low, high]: [CapabilityData; 2] = call.memory().read(data)?;
    let join = |low: u32, high: u32| u64::from(low) | u64::from(high) << 32;
    own.set_capabilities(Capabilities {
        effective: join(low.effective, high.effective),
        permitted: join(low.permitted, high.permitted),
        inheritable: join(low.inheritable, high.inheritable),
    })?;
    Ok(Outcome::Return(0))
}

/// The address of the sets; `None` for a query of the version, which the kernel answers.
fn capability_data(call: &Syscall) -> Option<u64> {
    let [header, data, ..] = call.args;
    let header: CapabilityHeader = call.memory().read(header).ok()?;
    (data != 0 && header.version == CapabilityHeader::VERSION_3).then_some(data)
}
