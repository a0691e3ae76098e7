//! The ids and capabilities of one thread, by the rules of credentials(7) and capabilities(7).
//! Set-user-ID bits have no effect, as with `no-new-privileges`.

use rustix::io::Errno;

use crate::data::{ContainerUser, FileOwner};

pub(crate) const CAP_CHOWN: u32 = 0;
pub(crate) const CAP_DAC_OVERRIDE: u32 = 1;
pub(crate) const CAP_FOWNER: u32 = 3;
const CAP_KILL: u32 = 5;
pub(crate) const CAP_SETGID: u32 = 6;
const CAP_SETUID: u32 = 7;
pub(crate) const CAP_NET_BIND_SERVICE: u32 = 10;
pub(crate) const CAP_SYS_CHROOT: u32 = 18;
pub(crate) const CAP_MKNOD: u32 = 27;
pub(crate) const CAP_SETFCAP: u32 = 31;
const LAST_CAPABILITY: u64 = 40;
/// The capabilities that Docker gives a container.
const DEFAULT_CAPABILITIES: u64 = 0xa804_25fb;

const ROOT: u32 = 0;
/// As an argument: leave this id as it is.
pub(crate) const UNCHANGED: u32 = u32::MAX;

#[derive(Clone)]
pub(crate) struct Credentials {
    user: Ids,
    group: Ids,
    supplementary_groups: Vec<u32>,
    /// Invariant: each effective capability is permitted.
    capabilities: Capabilities,
    bounding: u64,
    keeps_capabilities: bool,
}

/// The three ids of a user, or of a group.
#[derive(Clone, Copy)]
pub(crate) struct Ids {
    pub real: u32,
    pub effective: u32,
    pub saved: u32,
}

/// Sets of capabilities, with a bit for each.
#[derive(Clone, Copy, Default)]
pub(crate) struct Capabilities {
    pub effective: u64,
    pub permitted: u64,
    pub inheritable: u64,
}

#[derive(Clone, Copy)]
pub(crate) enum IdKind {
    User,
    Group,
}

/// What `setuid`, `setreuid` and `setresuid` ask for, or the same calls for groups.
#[derive(Clone, Copy, Debug)]
pub(crate) enum IdChange {
    One(u32),
    RealAndEffective { real: u32, effective: u32 },
    Each { real: u32, effective: u32, saved: u32 },
}

impl Credentials {
    pub fn new(settings: &ContainerUser) -> Credentials {
        let ContainerUser { ids: [user, group], groups, dropped_capabilities, added_capabilities } = settings;
        let bounding = (DEFAULT_CAPABILITIES & !dropped_capabilities) | added_capabilities;
        let initial = if *user == ROOT { bounding } else { 0 };
        Credentials {
            user: Ids::all(*user),
            group: Ids::all(*group),
            supplementary_groups: groups.clone(),
            capabilities: Capabilities { effective: initial, permitted: initial, inheritable: 0 },
            bounding,
            keeps_capabilities: false,
        }
    }

    pub fn ids(&self, kind: IdKind) -> Ids {
        match kind {
            IdKind::User => self.user,
            IdKind::Group => self.group,
        }
    }

    /// The owner of the files that it creates.
    pub fn owner(&self) -> FileOwner {
        [self.user.effective, self.group.effective]
    }

    pub fn groups(&self) -> &[u32] {
        &self.supplementary_groups
    }

    pub fn is_in_group(&self, group: u32) -> bool {
        self.group.effective == group || self.supplementary_groups.contains(&group)
    }

    pub fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    pub fn has(&self, capability: u32) -> bool {
        self.capabilities.effective >> capability & 1 == 1
    }

    /// See kill(2).
    pub fn may_signal(&self, target: &Credentials) -> bool {
        let own = [self.user.real, self.user.effective];
        self.has(CAP_KILL) || own.contains(&target.user.real) || own.contains(&target.user.saved)
    }

    /// The value of a field of `/proc/PID/status`, if it is about credentials.
    pub fn status_field(&self, name: &str) -> Option<String> {
        let ids = |Ids { real, effective, saved }| format!("{real}\t{effective}\t{saved}\t{effective}");
        let set = |bits: u64| format!("{bits:016x}");
        Some(match name {
            "Uid" => ids(self.user),
            "Gid" => ids(self.group),
            "Groups" => Vec::from_iter(self.groups().iter().map(u32::to_string)).join(" ") + " ",
            "CapEff" => set(self.capabilities.effective),
            "CapPrm" => set(self.capabilities.permitted),
            "CapInh" => set(self.capabilities.inheritable),
            "CapBnd" => set(self.bounding),
            "CapAmb" => set(0),
            _ => return None,
        })
    }

    /// Applies what `execve` changes.
    pub fn exec(&mut self) {
        self.user.saved = self.user.effective;
        self.group.saved = self.group.effective;
        self.capabilities.permitted = if self.user.contains(ROOT) { self.bounding } else { 0 };
        self.capabilities.effective = if self.user.effective == ROOT { self.bounding } else { 0 };
        self.keeps_capabilities = false;
    }

    pub fn set_ids(&mut self, kind: IdKind, change: IdChange) -> Result<(), Errno> {
        match kind {
            IdKind::User => self.set_user(self.user.changed(change, self.has(CAP_SETUID))?),
            IdKind::Group => self.group = self.group.changed(change, self.has(CAP_SETGID))?,
        }
        Ok(())
    }

    /// See "Effect of user ID changes on capabilities" in capabilities(7).
    fn set_user(&mut self, new: Ids) {
        let old = std::mem::replace(&mut self.user, new);
        let capabilities = &mut self.capabilities;
        if old.contains(ROOT) && !new.contains(ROOT) && !self.keeps_capabilities {
            capabilities.permitted = 0;
            capabilities.effective = 0;
        }
        if old.effective == ROOT && new.effective != ROOT {
            capabilities.effective = 0;
        }
        if old.effective != ROOT && new.effective == ROOT {
            capabilities.effective = capabilities.permitted;
        }
        debug_assert_eq!(capabilities.effective & !capabilities.permitted, 0);
    }

    pub fn set_groups(&mut self, mut groups: Vec<u32>) {
        groups.sort_unstable();
        self.supplementary_groups = groups;
    }

    pub fn set_capabilities(&mut self, new: Capabilities) -> Result<(), Errno> {
        let gains = new.permitted & !self.capabilities.permitted != 0;
        let exceeds_permitted = new.effective & !new.permitted != 0;
        if gains || exceeds_permitted {
            return Err(Errno::PERM);
        }
        self.capabilities = new;
        Ok(())
    }

    /// The options of prctl(2) that are about capabilities.
    pub fn prctl(&mut self, option: i32, argument: u64) -> Result<i64, Errno> {
        const SECBIT_KEEP_CAPS: u64 = 1 << 4;
        match option {
            libc::PR_CAPBSET_READ | libc::PR_CAPBSET_DROP if argument > LAST_CAPABILITY => return Err(Errno::INVAL),
            libc::PR_CAPBSET_READ => return Ok((self.bounding >> argument & 1) as i64),
            libc::PR_GET_KEEPCAPS => return Ok(self.keeps_capabilities.into()),
            libc::PR_GET_SECUREBITS => return Ok(i64::from(self.keeps_capabilities) * SECBIT_KEEP_CAPS as i64),
            libc::PR_CAPBSET_DROP => self.bounding &= !(1 << argument),
            libc::PR_SET_KEEPCAPS => self.keeps_capabilities = argument != 0,
            libc::PR_SET_SECUREBITS => self.keeps_capabilities = argument & SECBIT_KEEP_CAPS != 0,
            // No capability is ever ambient.
            _ => {}
        }
        Ok(0)
    }
}

impl Ids {
    fn all(id: u32) -> Ids {
        Ids { real: id, effective: id, saved: id }
    }

    pub fn to_array(self) -> [u32; 3] {
        [self.real, self.effective, self.saved]
    }

    fn contains(self, id: u32) -> bool {
        self.to_array().contains(&id)
    }

    /// Without privilege, a thread can only choose among the ids that it has.
    fn changed(self, change: IdChange, is_privileged: bool) -> Result<Ids, Errno> {
        let or_old = |id, old| if id == UNCHANGED { old } else { id };
        let new = match change {
            IdChange::One(UNCHANGED) => return Err(Errno::INVAL),
            IdChange::One(id) if is_privileged => Ids::all(id),
            IdChange::One(effective) => Ids { effective, ..self },
            IdChange::RealAndEffective { real, effective } => {
                let saves = real != UNCHANGED || (effective != UNCHANGED && effective != self.real);
                let effective = or_old(effective, self.effective);
                let saved = if saves { effective } else { self.saved };
                Ids { real: or_old(real, self.real), effective, saved }
            }
            IdChange::Each { real, effective, saved } => Ids {
                real: or_old(real, self.real),
                effective: or_old(effective, self.effective),
                saved: or_old(saved, self.saved),
            },
        };
        let is_allowed = is_privileged || new.to_array().into_iter().all(|id| self.contains(id));
        if is_allowed { Ok(new) } else { Err(Errno::PERM) }
    }
}
