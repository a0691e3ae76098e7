//! Follows a thread through `exec`, and connects the new program to the virtual clock and the seed.

use std::fs::File;
use std::io::Read as _;
use std::mem::offset_of;
use std::time::Instant;

use object::read::elf::ElfFile64;
use object::{Endianness, Object, ObjectSymbol};

use super::injection::Injector;
use super::lifecycle::{MAX_EXIT_WAIT, release_vfork_parent, remove_thread, wake_changed_futexes};
use crate::arch::{PAGE_BYTES, Processor, Registers, vdso};
use crate::ids::ThreadId;
use crate::kernel::ptrace::{self, Stop};
use crate::kernel::{Memory, Plain};
use crate::process::{Processes, Thread};
use crate::scheduler::{LanguageRuntime, Scheduler, Watchdog};
use crate::time::{Clock, RepeatBudget};

const MAX_VDSO_PAGES: u64 = 4;
/// More than the usual arguments and variables, and half of the stack that `exec` maps below them.
const STACK_ALIGNMENT: u64 = 64 << 10;
const POINTER_BYTES: u64 = size_of::<usize>() as u64;

/// `Elf64_auxv_t`: what the kernel passes to a new program, see getauxval(3).
#[derive(Clone, Copy)]
#[repr(C)]
struct AuxiliaryEntry {
    key: u64,
    value: u64,
}

// SAFETY: two words.
unsafe impl Plain for AuxiliaryEntry {}

/// Lets the kernel run a thread's `execve`, and returns the stop after it. On success the kernel
/// kills the other threads, and this one takes the id of the main thread.
pub(crate) fn execute(
    processes: &mut Processes,
    scheduler: &mut Scheduler,
    watchdog: &Watchdog,
    thread: ThreadId,
) -> Stop {
    let Thread { tid, node, .. } = processes[thread];
    let siblings: Vec<ThreadId> = processes.siblings(thread).map(|other| other.id).collect();
    ptrace::finish_call(tid);
    let stop =
        if siblings.is_empty() { watchdog.wait_for_call(tid, node) } else { wait_with_siblings(processes, thread) };
    if stop == Stop::Exec {
        for sibling in siblings {
            remove_thread(processes, scheduler, sibling);
        }
        processes.executed(thread);
        release_vfork_parent(processes, scheduler, thread);
        wake_changed_futexes(processes, scheduler, node);
    }
    stop
}

/// The call completes only when the other threads have been reaped.
fn wait_with_siblings(processes: &Processes, thread: ThreadId) -> Stop {
    let Thread { tid, process, .. } = processes[thread];
    let start = Instant::now();
    while start.elapsed() < MAX_EXIT_WAIT {
        for sibling in processes.siblings(thread).filter(|sibling| !sibling.is_main()) {
            ptrace::try_wait(sibling.tid);
        }
        let stop = match ptrace::try_wait(tid) {
            Some(Stop::Exited(None)) => ptrace::try_wait(process.into()),
            stop => stop,
        };
        match stop {
            None | Some(Stop::Exited(None)) => std::thread::yield_now(),
            Some(stop) => return stop,
        }
    }
    Stop::Exited(None)
}

/// The budget of a thread that has just executed a program. Go reads the clock on one stack for all
/// goroutines, so unrelated reads would look like those of a loop.
pub(crate) fn repeat_budget(runtime: LanguageRuntime, now: i64) -> RepeatBudget {
    if runtime == LanguageRuntime::Go { RepeatBudget::exempt() } else { RepeatBudget::starting(now) }
}

pub(crate) fn language_runtime(thread: &Thread) -> LanguageRuntime {
    /// The type and the owner of the ELF note with Go's build id.
    const GO_NOTE: &[u8] = b"\x04\0\0\0Go\0\0";
    let mut headers = [0; PAGE_BYTES as usize];
    let _ = File::open(format!("/proc/{}/exe", thread.tid)).and_then(|mut file| file.read_exact(&mut headers));
    let is_go = headers.windows(GO_NOTE.len()).any(|bytes| bytes == GO_NOTE);
    if is_go { LanguageRuntime::Go } else { LanguageRuntime::None }
}

/// Redirects a new program's vDSO to the virtual clock, and replaces its `AT_RANDOM` bytes.
/// `random_bytes` draws so many.
pub(crate) fn prepare_program(
    thread: &Thread,
    watchdog: &Watchdog,
    clock: &Clock,
    mut random_bytes: impl FnMut(u64) -> Vec<u8>,
) {
    let Some(registers) = Registers::read(thread.tid) else { return };
    let memory = thread.memory();
    let mut address = auxiliary_vector(memory, registers.frame().stack_pointer);
    while let Ok(AuxiliaryEntry { key, value }) = memory.read(address) {
        match key {
            libc::AT_NULL => break,
            libc::AT_RANDOM => _ = memory.write_bytes(value, &random_bytes(16)),
            libc::AT_HWCAP2 => {
                _ = memory.write(address, &AuxiliaryEntry { key, value: value & !Processor::HIDDEN_FEATURES })
            }
            libc::AT_SYSINFO_EHDR if !redirect_vdso(thread, watchdog, clock, value) => {
                log::debug!("{thread}: gets no vDSO, and reads clocks by system calls");
                let _ = memory.write(address + offset_of!(AuxiliaryEntry, key) as u64, &libc::AT_IGNORE);
            }
            _ => {}
        }
        address += size_of::<AuxiliaryEntry>() as u64;
    }
}

/// Lets a new program's stack begin at an address that the length of `PATH` and of its arguments does
/// not change. Programs use such addresses as random numbers, as `mkstemp` does in some versions of glibc.
pub(crate) fn align_stack(thread: &Thread) {
    let Some(registers) = Registers::read(thread.tid) else { return };
    let memory = thread.memory();
    let start = registers.frame().stack_pointer;
    let mut last = auxiliary_vector(memory, start);
    while memory.read::<AuxiliaryEntry>(last).is_ok_and(|entry| entry.key != libc::AT_NULL) {
        last += size_of::<AuxiliaryEntry>() as u64;
    }
    // Only the pointers move. The strings stay where `/proc/PID/cmdline` reads them.
    let Ok(vectors) = memory.read_bytes(start, (last - start) as usize + size_of::<AuxiliaryEntry>()) else { return };
    let aligned = start - start % STACK_ALIGNMENT;
    if memory.write_bytes(aligned, &vectors).is_ok() {
        registers.with_stack_pointer(aligned).write(thread.tid);
    }
}

/// The stack holds argc, the arguments, null, the environment, null, and the auxiliary vector.
fn auxiliary_vector(memory: Memory, stack: u64) -> u64 {
    let word = |address| memory.read::<u64>(address).unwrap_or(0);
    let argument_count = word(stack);
    let mut variable = stack + (1 + argument_count + 1) * POINTER_BYTES;
    while word(variable) != 0 {
        variable += POINTER_BYTES;
    }
    variable + POINTER_BYTES
}

/// Maps the clock into a program, and patches its vDSO to read that. Returns false on failure.
fn redirect_vdso(thread: &Thread, watchdog: &Watchdog, clock: &Clock, start: u64) -> bool {
    let functions = vdso_functions(thread.memory(), start);
    let Some(&(_, scratch)) = functions.iter().find(|(name, _)| name == "clock_gettime") else { return false };
    let injector = Injector { thread, watchdog, code: scratch };
    for request in Processor::AFTER_EXEC {
        injector.call(*request);
    }
    if !has_room_for_patches(&functions) {
        return false;
    }
    // An inherited descriptor would be simpler, but programs close and reuse any number.
    let Some(fd) = injector.pass_descriptor(clock.descriptor()) else { return false };
    let is_mapped = Clock::map_requests(thread.node, fd).into_iter().all(|mmap| injector.call(mmap).is_some());
    injector.close(fd);
    if !is_mapped {
        return false;
    }
    for (name, address) in &functions {
        ptrace::poke(thread.tid, *address, &vdso::patch(name));
    }
    true
}

/// A compiler may have reduced a function to a jump, which is shorter than its patch.
fn has_room_for_patches(functions: &[(String, u64)]) -> bool {
    functions.iter().all(|(name, start)| {
        let overwritten = start + 1..start + vdso::patch(name).len() as u64;
        !functions.iter().any(|(_, other)| overwritten.contains(other))
    })
}

/// The name and address of each function of the vDSO.
fn vdso_functions(memory: Memory, start: u64) -> Vec<(String, u64)> {
    let read_page = |index: u64| memory.read_bytes(start + index * PAGE_BYTES, PAGE_BYTES as usize).ok();
    let image = Vec::from_iter((0..MAX_VDSO_PAGES).map_while(read_page)).concat();
    let Ok(file) = ElfFile64::<Endianness>::parse(&image) else { return Vec::new() };
    let functions = file.dynamic_symbols().filter_map(|symbol| {
        let name = symbol.name().ok()?.strip_prefix(vdso::SYMBOL_PREFIX)?;
        Some((name.to_string(), start + symbol.address()))
    });
    functions.collect()
}
