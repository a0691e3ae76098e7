//! Emulates the owners of semaphores, shared memory and message queues in containers. The kernel
//! keeps the objects, which all really belong to one user.

use libc::{R_OK, W_OK};
use rustix::io::Errno;

use crate::arch::nr;
use crate::data::FileOwner;
use crate::disk::{Caller, Storage};
use crate::identity::ipc::{IpcKind, IpcNamespace, IpcObject};
use crate::identity::{CAP_DAC_OVERRIDE, UNCHANGED, USER};
use crate::kernel::Plain;
use crate::syscall::{CallResult, Outcome, Syscall, opaque_call};
use crate::time::Clock;

const SHM_STAT: i32 = 13;
const SHM_STAT_ANY: i32 = 15;
const MSG_STAT: i32 = 11;
const MSG_STAT_ANY: i32 = 13;
const SEM_STAT: i32 = 18;
const SEM_STAT_ANY: i32 = 20;

/// The kernel refuses more in one `semop`.
const MAX_OPERATIONS: u64 = 500;

/// The start of `struct ipc64_perm`, with which the status of each kind begins.
#[derive(Clone, Copy)]
#[repr(C)]
struct IpcPermissions {
    key: i32,
    owner: FileOwner,
    creator: FileOwner,
    mode: u32,
}

// SAFETY: integers of one size.
unsafe impl Plain for IpcPermissions {}
// SAFETY: integers of one size.
unsafe impl Plain for libc::sembuf {}

/// The System V calls, `mq_open` and `mq_unlink`. Outside containers, `namespace` stays empty.
pub(crate) fn handle(
    call: &mut Syscall,
    namespace: &mut IpcNamespace,
    storage: &mut Storage,
    clock: &Clock,
) -> CallResult {
    match call.number {
        nr::SYS_semget | nr::SYS_shmget | nr::SYS_msgget => get(call, namespace),
        nr::SYS_semctl | nr::SYS_shmctl | nr::SYS_msgctl => control(call, namespace),
        nr::SYS_mq_open => open_queue(call, namespace, storage, clock),
        nr::SYS_mq_unlink => unlink_queue(call, namespace, storage),
        nr::SYS_shmat => check_use(call, namespace).map(|()| Outcome::Run),
        _ => check_use(call, namespace).and_then(|()| opaque_call(call, clock)),
    }
}

/// `semget`, `shmget` and `msgget`.
fn get(call: &mut Syscall, namespace: &mut IpcNamespace) -> CallResult {
    let Some(owner) = call.owner() else { return Ok(Outcome::Run) };
    let flags = if call.number == nr::SYS_msgget { call.args[1] } else { call.args[2] };
    let mode = flags as u32 & 0o777;
    let result = call.execute();
    if let Some(id @ 0..) = result {
        let wanted = (mode >> 6 | mode >> 3 | mode) & 0o7;
        check_access(call, namespace, id as i32, wanted as i32)?;
        namespace.objects.entry((kind(call), id as i32)).or_insert(IpcObject { owner, creator: owner, mode });
    }
    Ok(result.into())
}

/// `semctl`, `shmctl` and `msgctl`.
fn control(call: &mut Syscall, namespace: &mut IpcNamespace) -> CallResult {
    let [id, second, third, fourth, ..] = call.args;
    let id = id as i32;
    let [command, buffer] = if call.number == nr::SYS_semctl { [third, fourth] } else { [second, third] };
    match (kind(call), command as i32) {
        (_, libc::IPC_SET) => return set_permissions(call, namespace, id, buffer),
        (_, libc::IPC_RMID) => remove(call, namespace, id)?,
        (_, libc::IPC_STAT) => {
            check_access(call, namespace, id, R_OK)?;
            return read_status(call, namespace, Some(id), buffer);
        }
        (IpcKind::Semaphores, SEM_STAT | SEM_STAT_ANY)
        | (IpcKind::SharedMemory, SHM_STAT | SHM_STAT_ANY)
        | (IpcKind::MessageQueue, MSG_STAT | MSG_STAT_ANY) => return read_status(call, namespace, None, buffer),
        (IpcKind::Semaphores, libc::SETVAL | libc::SETALL) => check_access(call, namespace, id, W_OK)?,
        (IpcKind::Semaphores, libc::GETPID..=libc::GETZCNT) => check_access(call, namespace, id, R_OK)?,
        _ => {}
    }
    Ok(Outcome::Run)
}

/// Fails if the caller may not make its `semop`, `shmat`, `msgsnd` or `msgrcv`.
fn check_use(call: &Syscall, namespace: &IpcNamespace) -> Result<(), Errno> {
    let [id, _, flags, ..] = call.args;
    let wanted = match call.number {
        nr::SYS_shmat if flags as i32 & libc::SHM_RDONLY == 0 => R_OK | W_OK,
        nr::SYS_semop | nr::SYS_semtimedop if alters_semaphores(call) => W_OK,
        nr::SYS_msgsnd => W_OK,
        _ => R_OK,
    };
    check_access(call, namespace, id as i32, wanted)
}

/// `mq_open`.
fn open_queue(call: &mut Syscall, namespace: &mut IpcNamespace, storage: &mut Storage, clock: &Clock) -> CallResult {
    let [name, flags, ..] = call.args;
    let name = call.memory().read_text(name)?;
    let Some(caller) = call.credentials() else { return Ok(Outcome::Run) };
    if let Some(queue) = namespace.queues.get(&name) {
        let is_granted = storage.grants(caller, &rustix::fs::fstat(queue)?, access_of_open(flags as i32));
        return if is_granted || caller.has(CAP_DAC_OVERRIDE) { Ok(Outcome::Run) } else { Err(Errno::ACCESS) };
    }
    let result = call.execute();
    if let Some(fd @ 0..) = result
        && let Some(queue) = call.copy_fd(fd as i32)
    {
        storage.adopt_queue(Caller::from_call(call, clock), &rustix::fs::fstat(&queue)?);
        namespace.queues.insert(name, queue);
    }
    Ok(result.into())
}

/// `mq_unlink`. The queues are in a sticky folder.
fn unlink_queue(call: &Syscall, namespace: &mut IpcNamespace, storage: &mut Storage) -> CallResult {
    let name = call.memory().read_text(call.args[0])?;
    if let Some(queue) = namespace.queues.get(&name)
        && let Some(caller) = call.credentials()
        && !storage.acts_as_owner(caller, &rustix::fs::fstat(queue)?)
    {
        return Err(Errno::PERM);
    }
    namespace.queues.remove(&name);
    Ok(Outcome::Run)
}

fn access_of_open(flags: i32) -> i32 {
    const MUST_CREATE: i32 = libc::O_CREAT | libc::O_EXCL;
    match flags & libc::O_ACCMODE {
        _ if flags & MUST_CREATE == MUST_CREATE => libc::F_OK,
        libc::O_RDONLY => R_OK,
        libc::O_WRONLY => W_OK,
        _ => R_OK | W_OK,
    }
}

fn set_permissions(call: &mut Syscall, namespace: &mut IpcNamespace, id: i32, buffer: u64) -> CallResult {
    let Some(object) = namespace.objects.get_mut(&(kind(call), id)) else { return Ok(Outcome::Run) };
    let Some(caller) = call.credentials() else { return Ok(Outcome::Run) };
    let memory = call.memory();
    let wanted: IpcPermissions = memory.read(buffer)?;
    object.check_control(caller)?;
    if wanted.owner.contains(&UNCHANGED) {
        return Err(Errno::INVAL);
    }
    memory.write(buffer, &IpcPermissions { owner: [USER; 2], ..wanted })?;
    let result = call.execute();
    memory.write(buffer, &wanted)?;
    if result == Some(0) {
        object.owner = wanted.owner;
        object.mode = wanted.mode;
    }
    Ok(result.into())
}

fn remove(call: &Syscall, namespace: &mut IpcNamespace, id: i32) -> Result<(), Errno> {
    let key = (kind(call), id);
    if let Some((object, caller)) = namespace.objects.get(&key).zip(call.credentials()) {
        object.check_control(caller)?;
    }
    // Shared memory lives on while it is attached.
    if kind(call) != IpcKind::SharedMemory {
        namespace.objects.remove(&key);
    }
    Ok(())
}

/// Without `id`, the call takes an index and returns the id.
fn read_status(call: &mut Syscall, namespace: &IpcNamespace, id: Option<i32>, buffer: u64) -> CallResult {
    let result = call.execute();
    if let Some(returned @ 0..) = result
        && let Some(object) = namespace.objects.get(&(kind(call), id.unwrap_or(returned as i32)))
    {
        let real = call.memory().read(buffer)?;
        call.memory().write(buffer, &IpcPermissions { owner: object.owner, creator: object.creator, ..real })?;
    }
    Ok(result.into())
}

/// The kernel reports an unknown id itself.
fn check_access(call: &Syscall, namespace: &IpcNamespace, id: i32, wanted: i32) -> Result<(), Errno> {
    match namespace.objects.get(&(kind(call), id)).zip(call.credentials()) {
        Some((object, caller)) => object.check_access(caller, wanted),
        None => Ok(()),
    }
}

fn alters_semaphores(call: &Syscall) -> bool {
    let [_, address, count, ..] = call.args;
    let operations = call.memory().read_array::<libc::sembuf>(address, count.min(MAX_OPERATIONS) as usize);
    operations.unwrap_or_default().iter().any(|operation| operation.sem_op != 0)
}

fn kind(call: &Syscall) -> IpcKind {
    match call.number {
        nr::SYS_shmget | nr::SYS_shmctl | nr::SYS_shmat => IpcKind::SharedMemory,
        nr::SYS_msgget | nr::SYS_msgctl | nr::SYS_msgsnd | nr::SYS_msgrcv => IpcKind::MessageQueue,
        _ => IpcKind::Semaphores,
    }
}
