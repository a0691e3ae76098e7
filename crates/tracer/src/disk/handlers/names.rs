//! Handles the calls that create, remove and rename files.

use super::arguments::PathArgument;
use crate::arch::nr;
use crate::disk::names::{NameTarget, PlannedChange, RenameMode};
use crate::disk::{Caller, DiskEnv, Storage};
use crate::identity::CAP_MKNOD;
use crate::syscall::{CallResult, Outcome, Syscall};

/// `mkdir`, `mknod`, `symlink`, `link` and their variants.
pub(crate) fn create_name(call: &mut Syscall, storage: &mut Storage, env: &mut DiskEnv) -> CallResult {
    let Some(target) = target(call, storage, env, PathArgument::new_name(call)) else { return Ok(Outcome::Run) };
    if target.before.is_some() {
        return Ok(Outcome::Run);
    }
    if matches!(call.number, nr::SYS_mkdir | nr::SYS_mkdirat) {
        storage.check_space(env.caller, &target.directory)?;
    }
    if creates_device(call) && call.credentials().is_some_and(|own| own.has(CAP_MKNOD)) {
        call.note_unmodelled("`mknod` for a device, which fails with `EPERM`");
    }
    let result = call.execute();
    if result == Some(0)
        && let Some(stat) = target.name.stat()
    {
        match call.number {
            nr::SYS_link | nr::SYS_linkat => storage.link_created(env.caller, &target, &stat),
            _ => storage.file_created(env.caller, &target, &stat),
        }
    }
    Ok(result.into())
}

fn creates_device(call: &Syscall) -> bool {
    let mode = match call.number {
        nr::SYS_mknod => call.args[1],
        nr::SYS_mknodat => call.args[2],
        _ => return false,
    };
    matches!(mode as u32 & libc::S_IFMT, libc::S_IFCHR | libc::S_IFBLK)
}

/// `unlink`, `unlinkat` and `rmdir`.
pub(crate) fn remove_name(call: &mut Syscall, storage: &mut Storage, env: &mut DiskEnv) -> CallResult {
    let Some(target) = target(call, storage, env, PathArgument::old_name(call)) else { return Ok(Outcome::Run) };
    if removes_folder(call)
        && let Some(removed) = target.before.and_then(|folder| storage.remove_overlay(&folder, &target.directory))
    {
        return removed.map(|()| Outcome::Return(0));
    }
    let Some(planned) = storage.plan_removal(env.caller, target) else { return Ok(Outcome::Run) };
    execute_change(call, storage, env.caller, planned)
}

fn removes_folder(call: &Syscall) -> bool {
    let [_, _, flags, ..] = call.args;
    call.number == nr::SYS_rmdir || (call.number == nr::SYS_unlinkat && flags as i32 & libc::AT_REMOVEDIR != 0)
}

/// `rename` and its variants.
pub(crate) fn rename(call: &mut Syscall, storage: &mut Storage, env: &mut DiskEnv) -> CallResult {
    let from = target(call, storage, env, PathArgument::old_name(call));
    let to = target(call, storage, env, PathArgument::new_name(call));
    let (Some(mut from), Some(mut to)) = (from, to) else { return Ok(Outcome::Run) };
    // Between two file systems a rename fails anyway.
    if from.directory.st_dev == to.directory.st_dev {
        prepare_move(storage, &mut from);
        if rename_mode(call) == RenameMode::Exchange {
            prepare_move(storage, &mut to);
        }
    }
    let Some(planned) = storage.plan_rename(env.caller, from, to, rename_mode(call)) else { return Ok(Outcome::Run) };
    execute_change(call, storage, env.caller, planned)
}

fn prepare_move(storage: &mut Storage, moved: &mut NameTarget) {
    if moved.before.is_some_and(|stat| storage.may_be_original(&stat)) {
        storage.prepare_rename(&moved.name);
        moved.before = moved.name.stat();
    }
}

pub(super) fn rename_mode(call: &Syscall) -> RenameMode {
    let [.., flags, _] = call.args;
    let exchanges = call.number == nr::SYS_renameat2 && flags as u32 & libc::RENAME_EXCHANGE != 0;
    if exchanges { RenameMode::Exchange } else { RenameMode::Replace }
}

fn execute_change(call: &mut Syscall, storage: &mut Storage, caller: Caller, planned: PlannedChange) -> CallResult {
    let result = call.execute();
    match result {
        Some(0) => storage.complete_change(caller, planned),
        _ => storage.cancel_change(planned),
    }
    Ok(result.into())
}

/// `None` if the path is invalid, which the kernel reports.
fn target(call: &Syscall, storage: &mut Storage, env: &mut DiskEnv, path: Option<PathArgument>) -> Option<NameTarget> {
    let name = path?.read(call)?.name()?;
    storage.name_target(env, name)
}
