//! Emulates the calls that ask for the machine's processors, memory and random numbers.

use rustix::fs::Stat;
use rustix::io::Errno;

use crate::ids::OwnTid;
use crate::kernel::{IoVec, Plain};
use crate::machine::{FREE_KIB, MEMORY_KIB, Machine, PROCESS_COUNT};
use crate::process::Processes;
use crate::syscall::{CallResult, Outcome, Syscall, buffers};
use crate::time::{Clock, SECOND};

/// One call returns at most this many random bytes, as `getrandom` did before Linux 5.18.
const MAX_RANDOM_BYTES: u64 = (32 << 20) - 1;

/// `/dev/random` and `/dev/urandom`.
const RANDOM_DEVICES: [libc::dev_t; 2] = [libc::makedev(1, 8), libc::makedev(1, 9)];

const MASK_BYTES: u64 = size_of::<u64>() as u64;

/// `struct sysinfo`.
#[derive(Clone, Copy)]
#[repr(C)]
struct SystemInfo {
    uptime_s: i64,
    loads: [u64; 3],
    total_memory: i64,
    free_memory: i64,
    shared_and_buffers: [u64; 2],
    swap: [u64; 2],
    processes: u16,
    _after_processes: [u16; 3],
    high_memory: [u64; 2],
    memory_unit: u32,
    _after_unit: u32,
}

const _: () = assert!(size_of::<SystemInfo>() == size_of::<libc::sysinfo>());

// SAFETY: integers without gaps.
unsafe impl Plain for SystemInfo {}

pub(crate) fn sched_getaffinity(call: &Syscall, machine: &Machine, processes: &Processes) -> CallResult {
    let [pid, size, mask, ..] = call.args;
    if size as u32 == 0 || !size.is_multiple_of(MASK_BYTES) {
        return Err(Errno::INVAL);
    }
    if pid as i32 != 0 && processes.find_own(call.program, OwnTid(pid as i32)).is_none() {
        return Err(Errno::SRCH);
    }
    call.memory().write(mask, &machine.processor_mask())?;
    Ok(Outcome::Return(MASK_BYTES as i64))
}

/// The affinity is checked but not changed: all programs share the tracer's processor.
pub(crate) fn sched_setaffinity(call: &Syscall, machine: &Machine) -> CallResult {
    let [_, _, mask, ..] = call.args;
    let first_byte: u8 = call.memory().read(mask)?;
    if u64::from(first_byte) & machine.processor_mask() == 0 {
        return Err(Errno::INVAL);
    }
    Ok(Outcome::Return(0))
}

pub(crate) fn getcpu(call: &Syscall) -> CallResult {
    let [cpu, numa_node, ..] = call.args;
    call.memory().write_optional(cpu, &0u32)?;
    call.memory().write_optional(numa_node, &0u32)?;
    Ok(Outcome::Return(0))
}

pub(crate) fn sysinfo(call: &Syscall, clock: &Clock) -> CallResult {
    let [output, ..] = call.args;
    let info = SystemInfo {
        uptime_s: clock.uptime(call.node) / SECOND,
        total_memory: MEMORY_KIB << 10,
        free_memory: FREE_KIB << 10,
        processes: PROCESS_COUNT,
        memory_unit: 1,
        ..Plain::zeroed()
    };
    call.memory().write(output, &info)?;
    Ok(Outcome::Return(0))
}

pub(crate) fn getrandom(call: &Syscall, machine: &mut Machine) -> CallResult {
    let [address, length, flags, ..] = call.args;
    let flags = flags as u32;
    let exclusive = libc::GRND_RANDOM | libc::GRND_INSECURE;
    let has_unknown_flag = flags & !(libc::GRND_NONBLOCK | exclusive) != 0;
    if has_unknown_flag || flags & exclusive == exclusive {
        return Err(Errno::INVAL);
    }
    fill_random(call, machine, &[IoVec { address, length }])
}

/// Whether a character device gives random numbers.
pub(crate) fn is_random_device(stat: &Stat) -> bool {
    RANDOM_DEVICES.contains(&stat.st_rdev)
}

pub(crate) fn read_random_device(call: &Syscall, machine: &mut Machine) -> CallResult {
    fill_random(call, machine, &buffers(call))
}

fn fill_random(call: &Syscall, machine: &mut Machine, buffers: &[IoVec]) -> CallResult {
    let mut total = 0;
    for buffer in buffers {
        let length = buffer.length.min(MAX_RANDOM_BYTES - total);
        call.memory().write_bytes(buffer.address, &machine.random_bytes(call.program, length))?;
        total += length;
    }
    Ok(Outcome::Return(total as i64))
}
