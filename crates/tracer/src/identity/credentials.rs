//! The users, groups and capabilities of threads in containers.
//!
//! Without root, a user namespace has one user. So every thread really is that user, and the calls
//! that read and change ids work on this record instead, by the rules of credentials(7) and
//! capabilities(7). Set-user-ID bits have no effect, as with `no-new-privileges`.

#![expect(non_upper_case_globals, reason = "libc names system calls so")]

use std::rc::Rc;

use libc::*;
use rustix::io::Errno;

use crate::kernel;
use crate::syscall::execution::{CallResult, Outcome};
use crate::world::World;
use crate::{ContainerUser, FileOwner};

/// The capabilities that Docker gives a container.
const DEFAULT_CAPABILITIES: u64 = 0xa804_25fb;
pub const CAP_CHOWN: u32 = 0;
pub const CAP_DAC_OVERRIDE: u32 = 1;
pub const CAP_FOWNER: u32 = 3;
const CAP_SETGID: u32 = 6;
const CAP_SETUID: u32 = 7;
const LAST_CAPABILITY: u64 = 40;
const CAPABILITY_VERSION_3: u32 = 0x2008_0522;
const MAX_GROUPS: usize = 65_536;
/// As an argument: leave this id as it is.
pub const UNCHANGED: u32 = u32::MAX;

/// The real, effective and saved id.
type Ids = [u32; 3];

#[derive(Clone)]
pub struct Credentials {
    users: Ids,
    primary_groups: Ids,
    groups: Vec<u32>,
    /// The effective, permitted and inheritable capabilities.
    capabilities: [u64; 3],
    bounding: u64,
    keeps_capabilities: bool,
}

impl Credentials {
    pub fn new(ContainerUser { ids: [user, group], groups }: &ContainerUser) -> Credentials {
        let (users, primary_groups, groups) = ([*user; 3], [*group; 3], groups.clone());
        Credentials {
            users,
            primary_groups,
            groups,
            capabilities: [0; 3],
            bounding: DEFAULT_CAPABILITIES,
            keeps_capabilities: false,
        }
    }

    /// The owner of the files that it creates.
    pub fn owner(&self) -> FileOwner {
        [self.users[1], self.primary_groups[1]]
    }

    pub fn has(&self, capability: u32) -> bool {
        self.capabilities[0] >> capability & 1 == 1
    }

    pub fn is_in_group(&self, group: u32) -> bool {
        self.primary_groups[1] == group || self.groups.contains(&group)
    }

    /// The credentials after `execve`.
    pub fn after_exec(&self) -> Credentials {
        let ([real, user, _], [real_group, group, _]) = (self.users, self.primary_groups);
        let if_root = |is_root: bool| if is_root { self.bounding } else { 0 };
        let capabilities = [if_root(user == 0), if_root(real == 0 || user == 0), self.capabilities[2]];
        let (users, primary_groups) = ([real, user, user], [real_group, group, group]);
        Credentials { users, primary_groups, capabilities, keeps_capabilities: false, ..self.clone() }
    }

    /// The value of a field of `/proc/PID/status`, if it is about credentials.
    pub fn status_field(&self, name: &str) -> Option<String> {
        let ids = |[real, effective, saved]: Ids| format!("{real}\t{effective}\t{saved}\t{effective}");
        let set = |bits: u64| format!("{bits:016x}");
        Some(match name {
            "Uid" => ids(self.users),
            "Gid" => ids(self.primary_groups),
            "Groups" => Vec::from_iter(self.groups.iter().map(u32::to_string)).join(" ") + " ",
            "CapEff" => set(self.capabilities[0]),
            "CapPrm" => set(self.capabilities[1]),
            "CapInh" => set(self.capabilities[2]),
            "CapBnd" => set(self.bounding),
            "CapAmb" => set(0),
            _ => return None,
        })
    }

    /// `setuid`, `setreuid`, `setresuid`, and the same for groups.
    fn set_ids(&mut self, call: i64, [first, second, third]: Ids) -> Result<(), Errno> {
        let is_user = matches!(call, SYS_setuid | SYS_setreuid | SYS_setresuid);
        let is_privileged = self.has(if is_user { CAP_SETUID } else { CAP_SETGID });
        let old = if is_user { self.users } else { self.primary_groups };
        let or_old = |id, position: usize| if id == UNCHANGED { old[position] } else { id };
        let new = match call {
            SYS_setuid | SYS_setgid if first == UNCHANGED => return Err(Errno::INVAL),
            SYS_setuid | SYS_setgid if is_privileged => [first; 3],
            SYS_setuid | SYS_setgid => [old[0], first, old[2]],
            SYS_setreuid | SYS_setregid => {
                let saves = first != UNCHANGED || (second != UNCHANGED && second != old[0]);
                [or_old(first, 0), or_old(second, 1), if saves { or_old(second, 1) } else { old[2] }]
            }
            _ => [or_old(first, 0), or_old(second, 1), or_old(third, 2)],
        };
        if !is_privileged && !new.iter().all(|id| old.contains(id)) {
            return Err(Errno::PERM);
        } else if !is_user {
            self.primary_groups = new;
            return Ok(());
        }
        self.users = new;
        if old.contains(&0) && !new.contains(&0) && !self.keeps_capabilities {
            self.capabilities[..2].fill(0);
        }
        if (old[1] == 0) != (new[1] == 0) {
            self.capabilities[0] = if new[1] == 0 { self.capabilities[1] } else { 0 };
        }
        Ok(())
    }

    fn prctl(&mut self, option: i32, argument: u64) -> Result<i64, Errno> {
        const SECBIT_KEEP_CAPS: u64 = 1 << 4;
        match option {
            PR_CAPBSET_READ | PR_CAPBSET_DROP if argument > LAST_CAPABILITY => return Err(Errno::INVAL),
            PR_CAPBSET_READ => return Ok((self.bounding >> argument & 1) as i64),
            PR_GET_KEEPCAPS => return Ok(self.keeps_capabilities.into()),
            PR_GET_SECUREBITS => return Ok(i64::from(self.keeps_capabilities) * SECBIT_KEEP_CAPS as i64),
            PR_CAPBSET_DROP => self.bounding &= !(1 << argument),
            PR_SET_KEEPCAPS => self.keeps_capabilities = argument != 0,
            PR_SET_SECUREBITS => self.keeps_capabilities = argument & SECBIT_KEEP_CAPS != 0,
            // No capability is ever ambient.
            _ => {}
        }
        Ok(0)
    }
}

/// The options of `prctl` that [`World::credentials_call`] handles.
pub const PRCTL_OPTIONS: &[i32] = &[
    PR_GET_KEEPCAPS,
    PR_SET_KEEPCAPS,
    PR_CAPBSET_READ,
    PR_CAPBSET_DROP,
    PR_GET_SECUREBITS,
    PR_SET_SECUREBITS,
    PR_CAP_AMBIENT,
];

impl World {
    /// The calls that read or change ids and capabilities.
    pub(crate) fn credentials_call(&mut self, index: usize) -> CallResult {
        let thread = &mut self.threads[index];
        let (tid, call, [first, second, third, ..]) = (thread.tid, thread.call(), thread.arguments());
        let Some(own) = thread.credentials.as_mut().map(Rc::make_mut) else { return Ok(Outcome::Run) };
        let write_all =
            |ids: Ids| [first, second, third].into_iter().zip(ids).try_for_each(|(at, id)| write_ids(tid, at, &[id]));
        let result = match call {
            SYS_getuid | SYS_geteuid => own.users[usize::from(call == SYS_geteuid)].into(),
            SYS_getgid | SYS_getegid => own.primary_groups[usize::from(call == SYS_getegid)].into(),
            SYS_getresuid => write_all(own.users).map(|()| 0)?,
            SYS_getresgid => write_all(own.primary_groups).map(|()| 0)?,
            SYS_setfsuid | SYS_setfsgid => own.owner()[usize::from(call == SYS_setfsgid)].into(),
            SYS_getgroups if first as u32 == 0 => own.groups.len() as i64,
            SYS_getgroups if (first as i32 as i64) < own.groups.len() as i64 => return Err(Errno::INVAL),
            SYS_getgroups => write_ids(tid, second, &own.groups).map(|()| own.groups.len() as i64)?,
            SYS_setgroups if !own.has(CAP_SETGID) => return Err(Errno::PERM),
            SYS_setgroups if first as u32 as usize > MAX_GROUPS => return Err(Errno::INVAL),
            SYS_setgroups => {
                own.groups = read_ids(tid, second, first as u32 as usize)?;
                own.groups.sort_unstable();
                0
            }
            SYS_prctl => own.prctl(first as i32, second)?,
            // The kernel answers a query for its version.
            SYS_capget | SYS_capset if second == 0 || kernel::read_u32(tid, first) != Some(CAPABILITY_VERSION_3) => {
                return Ok(Outcome::Run);
            }
            // The lower halves of the three sets come first.
            SYS_capget => {
                let halves = [0, 32].map(|shift| own.capabilities.map(|set| (set >> shift) as u32));
                write_ids(tid, second, halves.as_flattened()).map(|()| 0)?
            }
            SYS_capset => {
                let halves = read_ids(tid, second, 6)?;
                let sets = [0, 1, 2].map(|set| u64::from(halves[set]) | u64::from(halves[set + 3]) << 32);
                if sets[1] & !own.capabilities[1] != 0 || sets[0] & !sets[1] != 0 {
                    return Err(Errno::PERM);
                }
                own.capabilities = sets;
                0
            }
            _ => own.set_ids(call, [first, second, third].map(|id| id as u32)).map(|()| 0)?,
        };
        Ok(Outcome::Return(result))
    }

    /// `getsockopt` with `SO_PEERCRED`, by which servers authenticate local clients.
    pub(crate) fn peer_credentials(&mut self, index: usize) -> CallResult {
        let (tid, root, at) = (self.threads[index].tid, self.threads[index].root, self.threads[index].arguments()[3]);
        let result = self.execute(index);
        let peer =
            kernel::read_u32(tid, at).filter(|_| result == Some(0)).and_then(|pid| self.find_own(root, pid as i32));
        if let Some(peer) = peer.and_then(|peer| self.threads[peer].credentials.as_ref()) {
            write_ids(tid, at + 4, &peer.owner())?;
        }
        Ok(result.into())
    }
}

fn read_ids(tid: i32, at: u64, count: usize) -> Result<Vec<u32>, Errno> {
    let bytes = if count == 0 { Vec::new() } else { kernel::read_bytes(tid, at, 4 * count).ok_or(Errno::FAULT)? };
    Ok(bytes.as_chunks().0.iter().map(|id| u32::from_le_bytes(*id)).collect())
}

fn write_ids(tid: i32, at: u64, ids: &[u32]) -> Result<(), Errno> {
    let bytes = Vec::from_iter(ids.iter().flat_map(|id| id.to_le_bytes()));
    if ids.is_empty() || kernel::write(tid, at, &bytes) { Ok(()) } else { Err(Errno::FAULT) }
}
