//! The virtual clock that all programs share, and the machine code that reads it inside them.
//!
//! The clock is one number in memory that every program has mapped. Reading it costs nanoseconds,
//! whereas an intercepted system call costs microseconds. The vDSO's clock functions are patched to
//! jump to code that reads the number, advances it slightly, and adds the node's clock skew. Each
//! node has its own page for the skew.

use std::ffi::c_void;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use fault::MachineRule;

use crate::arch::x86_64::cpuid::ARCH_SET_CPUID;
use crate::kernel::{self, Registers};
use crate::process::thread::NEVER;

/// The wall-clock time at which every run starts, in Unix nanoseconds: 2030-06-15T15:06:40Z. It is
/// later than any file on the machine, or build tools would consider every file changed.
pub const WALL_CLOCK_START: i64 = 1_907_766_400_000_000_000;
/// The monotonic clock at the start of a run, as on a machine that has been up for a while.
pub const MONOTONIC_START: i64 = 1_000_000_000_000;
/// The address of the clock page in every program. The next page holds the code that reads the
/// clock, and the page after that the node's clock skew.
const PAGE: u64 = 0x6ff0_0000_0000;
const SIZE: usize = 4096;
/// The file descriptor at which a new program inherits the shared memory.
pub const DESCRIPTOR: i32 = 200;

// In place of the vDSO's clock_gettime(edi: clock, rsi: struct timespec *). Changes only registers
// that a function may change.
std::arch::global_asm!(
    ".pushsection .rodata",
    ".globl assize_clock_code",
    ".hidden assize_clock_code",
    ".globl assize_clock_code_end",
    ".hidden assize_clock_code_end",
    "assize_clock_code:",
    "movabs r8, 0x6ff000000000",
    "dec qword ptr [r8 + 8]", // the reads that are left until the tracer may preempt the thread
    "js 6f",
    "mov rax, [r8]",
    "add rax, 50", // each read takes 50 ns, so that a busy wait on the clock ends
    "mov [r8], rax",
    "lea r9, [r8 + 8192]",
    "mov rcx, [r9]", // the node's drift in ppm
    "test rcx, rcx",
    "je 2f",
    "mov r10, rax",
    "sub rax, [r9 + 8]", // the start of the drift
    "imul rcx",
    "mov r11d, 1000000",
    "idiv r11",
    "add rax, r10",
    "2:",
    "add rax, [r9 + 16]", // the offset at the start of the drift
    "test edi, edi",      // CLOCK_REALTIME
    "je 3f",
    "cmp edi, 5", // CLOCK_REALTIME_COARSE
    "je 3f",
    "cmp edi, 1", // CLOCK_MONOTONIC
    "je 4f",
    "cmp edi, 4", // CLOCK_MONOTONIC_RAW
    "je 4f",
    "cmp edi, 6", // CLOCK_MONOTONIC_COARSE
    "je 4f",
    "cmp edi, 7", // CLOCK_BOOTTIME
    "je 4f",
    "6:",
    "mov eax, 228", // the tracer handles all other clocks
    "syscall",
    "ret",
    "3:",
    "add rax, [r9 + 24]",
    "4:",
    "inc qword ptr [r9 + 32]",
    "xor edx, edx",
    "mov ecx, 1000000000",
    "div rcx",
    "mov [rsi], rax",
    "mov [rsi + 8], rdx",
    "xor eax, eax",
    "ret",
    // Replaces gettimeofday(rdi: struct timeval *, rsi: struct timezone *).
    ".globl assize_day_code",
    ".hidden assize_day_code",
    "assize_day_code:",
    "xor eax, eax",
    "test rsi, rsi",
    "je 7f",
    "mov [rsi], rax",
    "7:",
    "test rdi, rdi",
    "je 5f",
    "push rdi",
    "mov rsi, rdi",
    "xor edi, edi",
    "call assize_clock_code",
    "pop rdi",
    "mov rax, [rdi + 8]",
    "xor edx, edx",
    "mov ecx, 1000",
    "div rcx",
    "mov [rdi + 8], rax",
    "xor eax, eax",
    "5:",
    "ret",
    // Replaces time(rdi: time_t *).
    ".globl assize_time_code",
    ".hidden assize_time_code",
    "assize_time_code:",
    "push rdi",
    "sub rsp, 16",
    "mov rsi, rsp",
    "xor edi, edi",
    "call assize_clock_code",
    "pop rax",
    "pop rdi",
    "pop rdi",
    "test rdi, rdi",
    "je 5b",
    "mov [rdi], rax",
    "ret",
    // Replaces getcpu(rdi: unsigned *cpu, rsi: unsigned *node).
    ".globl assize_cpu_code",
    ".hidden assize_cpu_code",
    "assize_cpu_code:",
    "xor eax, eax",
    "test rdi, rdi",
    "je 8f",
    "mov [rdi], eax",
    "8:",
    "test rsi, rsi",
    "je 5b",
    "mov [rsi], eax",
    "ret",
    "assize_clock_code_end:",
    ".popsection",
);

unsafe extern "C" {
    static assize_clock_code: u8;
    static assize_day_code: u8;
    static assize_clock_code_end: u8;
    static assize_time_code: u8;
    static assize_cpu_code: u8;
}

/// The address of a label of the clock code inside a traced program.
fn address_of(label: *const u8) -> u64 {
    PAGE + (SIZE + label.addr() - (&raw const assize_clock_code).addr()) as u64
}

fn code() -> &'static [u8] {
    let (start, end) = (&raw const assize_clock_code, &raw const assize_clock_code_end);
    // SAFETY: both labels stand in this order in one read-only section, with nothing but
    // initialised bytes between them.
    unsafe { std::slice::from_raw_parts(start, end.offset_from(start) as usize) }
}

/// The fields of a node's skew page, in order.
#[derive(Clone, Copy)]
enum SkewField {
    Drift,
    Since,
    Shift,
    Real,
    Reads,
}

/// A thread that reads the clock this often without a system call is taken to be spinning.
const MAX_READS_WITHOUT_CALL: i64 = 2_000;

/// A reading of a node's clock at which something happens. The true time of that moment changes
/// when the clock is stepped or drifts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deadline {
    Never,
    Monotonic(i64),
    Realtime(i64),
}

impl Deadline {
    pub fn plus(self, span: i64) -> Deadline {
        match self {
            Deadline::Never => Deadline::Never,
            Deadline::Monotonic(time) => Deadline::Monotonic(time.saturating_add(span)),
            Deadline::Realtime(time) => Deadline::Realtime(time.saturating_add(span)),
        }
    }
}

/// The shared memory as the tracer sees it.
pub struct Clock {
    memory: *mut i64,
    nodes: usize,
    /// The wall clock of a healthy node, minus true time.
    epoch: i64,
    _file: OwnedFd,
}

impl Clock {
    /// A clock for `nodes` nodes. Programs started later find it under [`DESCRIPTOR`].
    pub fn new(nodes: usize) -> io::Result<Clock> {
        let size = (2 + nodes) * SIZE;
        let file = rustix::fs::memfd_create("clock", rustix::fs::MemfdFlags::CLOEXEC)?;
        rustix::fs::ftruncate(&file, size as u64)?;
        let access = libc::PROT_READ | libc::PROT_WRITE;
        // SAFETY: a new mapping of a file of that size, which nobody truncates; it is taken away in
        // `drop`.
        let memory = unsafe { libc::mmap(std::ptr::null_mut(), size, access, libc::MAP_SHARED, file.as_raw_fd(), 0) };
        if memory == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        let clock = Clock { memory: memory.cast(), nodes, epoch: WALL_CLOCK_START, _file: file };
        // SAFETY: the second page is ours and larger than the code; no program runs yet.
        unsafe { memory.cast::<u8>().add(SIZE).copy_from_nonoverlapping(code().as_ptr(), code().len()) };
        clock.set(MONOTONIC_START);
        (0..nodes).for_each(|node| clock.put(node, SkewField::Real, WALL_CLOCK_START));
        Ok(clock)
    }

    /// Sets the wall clock's reading at the start. It takes effect with each node's next rule.
    pub fn set_start_date(&mut self, date: i64) {
        self.epoch = date - MONOTONIC_START;
    }

    /// The wall clock's reading at the start.
    pub fn start_date(&self) -> i64 {
        self.epoch + MONOTONIC_START
    }

    /// The descriptor that a new program must find under [`DESCRIPTOR`].
    pub fn descriptor(&self) -> i32 {
        self._file.as_raw_fd()
    }

    /// True time: nanoseconds, from [`MONOTONIC_START`] on.
    pub fn now(&self) -> i64 {
        // SAFETY: inside the mapping; programs write to it too, but none runs while the tracer
        // does.
        unsafe { self.memory.read_volatile() }
    }

    /// Sets true time.
    pub fn set(&self, now: i64) {
        // SAFETY: as in `now`.
        unsafe { self.memory.write_volatile(now) }
    }

    /// Renews the number of reads that the next thread may make without a system call.
    pub fn allow_reads(&self) {
        // SAFETY: as in `now`; the count is the second word.
        unsafe { self.memory.add(1).write_volatile(MAX_READS_WITHOUT_CALL) }
    }

    /// Whether the last thread has used up the reads of [`Clock::allow_reads`].
    pub fn reads_used_up(&self) -> bool {
        // SAFETY: as in `allow_reads`.
        unsafe { self.memory.add(1).read_volatile() < 0 }
    }

    fn field_ptr(&self, node: usize, field: SkewField) -> *mut i64 {
        assert!(node < self.nodes, "the world has so many nodes");
        self.memory.wrapping_add((2 + node) * SIZE / 8 + field as usize)
    }

    fn get(&self, node: usize, field: SkewField) -> i64 {
        // SAFETY: `field_ptr` is inside the mapping; no program runs while the tracer does.
        unsafe { self.field_ptr(node, field).read_volatile() }
    }

    fn put(&self, node: usize, field: SkewField, value: i64) {
        // SAFETY: as in `get`.
        unsafe { self.field_ptr(node, field).write_volatile(value) }
    }

    /// The reading of a node's monotonic clock at this true time.
    pub fn monotonic(&self, node: usize, at: i64) -> i64 {
        let drifted = i128::from(at - self.get(node, SkewField::Since)) * i128::from(self.get(node, SkewField::Drift))
            / 1_000_000;
        at + drifted as i64 + self.get(node, SkewField::Shift)
    }

    /// The reading of its wall clock at this true time.
    pub fn realtime(&self, node: usize, at: i64) -> i64 {
        self.monotonic(node, at) + self.get(node, SkewField::Real)
    }

    /// The deadline of a timeout that starts now.
    pub fn after(&self, node: usize, span: i64) -> Deadline {
        Deadline::Monotonic(self.monotonic(node, self.now())).plus(span)
    }

    /// By how much a node's clock is past a deadline; negative before it.
    pub fn overdue(&self, node: usize, deadline: Deadline) -> i64 {
        match deadline {
            Deadline::Never => -NEVER,
            Deadline::Monotonic(time) => self.monotonic(node, self.now()) - time,
            Deadline::Realtime(time) => self.realtime(node, self.now()).saturating_sub(time),
        }
    }

    /// The time until a deadline, by the node's clock.
    pub fn time_left(&self, node: usize, deadline: Deadline) -> i64 {
        self.overdue(node, deadline).saturating_neg().max(0)
    }

    /// The first true time at which a node's clock has reached a deadline, if its rule stays.
    pub fn due(&self, node: usize, deadline: Deadline) -> i64 {
        let monotonic = match deadline {
            Deadline::Never => return NEVER,
            Deadline::Monotonic(time) => time,
            Deadline::Realtime(time) => time.saturating_sub(self.get(node, SkewField::Real)),
        };
        let (since, drift) = (self.get(node, SkewField::Since), self.get(node, SkewField::Drift));
        let clock_elapsed = monotonic.saturating_sub(self.get(node, SkewField::Shift)).saturating_sub(since);
        // The readings are rounded, so under drift this errs on the late side.
        let true_elapsed = if drift == 0 {
            clock_elapsed.into()
        } else {
            (i128::from(clock_elapsed) + 2) * 1_000_000 / i128::from(1_000_000 + drift)
        };
        (i128::from(since) + true_elapsed).clamp(0, i128::from(NEVER - 1)) as i64
    }

    /// Sets or clears a node's clock skew. The monotonic clock continues from its current reading,
    /// and the wall clock jumps.
    pub fn set_rule(&self, node: usize, rule: &MachineRule) {
        let now = self.now();
        let shift = self.monotonic(node, now) - now;
        self.put(node, SkewField::Shift, shift);
        self.put(node, SkewField::Since, now);
        self.put(node, SkewField::Drift, i64::from(rule.drift_ppm).max(-900_000));
        self.put(node, SkewField::Real, self.epoch - shift + rule.ahead_ns);
    }

    /// How often the node's clocks were read.
    pub fn reads(&self, node: usize) -> u64 {
        self.get(node, SkewField::Reads) as u64
    }

    /// Counts a read that was answered by the tracer.
    pub fn count_read(&self, node: usize) {
        self.put(node, SkewField::Reads, self.get(node, SkewField::Reads) + 1);
    }
}

impl Drop for Clock {
    fn drop(&mut self) {
        // SAFETY: the mapping was made in `new` with this size and is not used any more.
        unsafe { libc::munmap(self.memory.cast::<c_void>(), (2 + self.nodes) * SIZE) };
    }
}

/// Patches a new program's vDSO to read the virtual clock, and makes `cpuid` fault. `run` resumes
/// the thread until its next stop. Returns false on failure; the vDSO must then be hidden, so that
/// the program reads clocks through intercepted system calls.
pub fn redirect(tid: i32, vdso: u64, node: usize, mut run: impl FnMut() -> bool) -> bool {
    let Some(symbols) = symbols(tid, vdso) else { return false };
    let Some(&(_, entry)) = symbols.iter().find(|(name, _)| name == "clock_gettime") else { return false };
    inject(tid, entry, libc::SYS_arch_prctl, [ARCH_SET_CPUID, 0, 0, 0, 0, 0], &mut run);
    let (access, flags) = (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC, libc::MAP_SHARED | libc::MAP_FIXED);
    for (at, length, offset) in [(PAGE, 2 * SIZE, 0), (PAGE + 2 * SIZE as u64, SIZE, (2 + node) * SIZE)] {
        let arguments = [at, length as u64, access as u64, flags as u64, DESCRIPTOR as u64, offset as u64];
        if inject(tid, entry, libc::SYS_mmap, arguments, &mut run) != Some(at) {
            return false;
        }
    }
    for (name, address) in &symbols {
        // mov rax, our code; jmp rax
        let jump = |to: *const u8| [&b"\x48\xb8"[..], &address_of(to).to_le_bytes(), b"\xff\xe0"].concat();
        let mut code = match name.as_str() {
            "clock_gettime" => jump(&raw const assize_clock_code),
            "gettimeofday" => jump(&raw const assize_day_code),
            "time" => jump(&raw const assize_time_code),
            "getcpu" => jump(&raw const assize_cpu_code),
            // mov eax, call; syscall; ret
            "clock_getres" => [&b"\xb8"[..], &(libc::SYS_clock_getres as i32).to_le_bytes(), b"\x0f\x05\xc3"].concat(),
            _ => b"\xb8\xda\xff\xff\xff\xc3".to_vec(), // return -ENOSYS
        };
        code.resize(16, 0);
        kernel::poke(tid, *address, &code);
    }
    true
}

/// Injects a system call into a thread right after `exec`, by overwriting the function at `code`.
fn inject(tid: i32, code: u64, call: i64, arguments: [u64; 6], run: &mut impl FnMut() -> bool) -> Option<u64> {
    kernel::poke(tid, code, &[0xb8, call as u8, 0, 0, 0, 0x0f, 0x05, 0xcc]); // mov eax, call; syscall; int3
    let (before, [rdi, rsi, rdx, r10, r8, r9]) = (kernel::registers(tid)?, arguments);
    kernel::set_registers(tid, &Registers { rip: code, orig_rax: u64::MAX, rdi, rsi, rdx, r10, r8, r9, ..before });
    let after = run().then(|| kernel::registers(tid)).flatten();
    kernel::set_registers(tid, &before);
    after.map(|after| after.rax)
}

/// The name and address of each function of the vDSO.
fn symbols(tid: i32, vdso: u64) -> Option<Vec<(String, u64)>> {
    let mut image = Vec::new();
    let mut page = [0; SIZE];
    while image.len() < 4 * SIZE && kernel::read(tid, vdso + image.len() as u64, &mut page) {
        image.extend_from_slice(&page);
    }
    let number = |at: usize, size: usize| -> Option<usize> {
        let bytes = image.get(at..at + size)?;
        Some(bytes.iter().rev().fold(0, |value, byte| value << 8 | usize::from(*byte)))
    };
    // ELF64: sections at 40, how many at 60; a section has its kind at 4, offset at 24, size at 32,
    // the section of its names at 40.
    let (sections, count) = (number(40, 8)?, number(60, 2)?);
    let section = |index: usize| sections + 64 * index;
    const DYNSYM: usize = 11;
    let table = (0..count).map(section).find(|at| number(at + 4, 4) == Some(DYNSYM))?;
    let names = number(section(number(table + 40, 4)?) + 24, 8)?;
    let (start, size) = (number(table + 24, 8)?, number(table + 32, 8)?);
    let mut symbols = Vec::new();
    for at in (start..start + size).step_by(24) {
        let name = image.get(names + number(at, 4)?..)?;
        let name = String::from_utf8_lossy(name.split(|byte| *byte == 0).next()?).into_owned();
        if let Some(name) = name.strip_prefix("__vdso_") {
            symbols.push((name.to_string(), vdso + number(at + 8, 8)? as u64));
        }
    }
    Some(symbols)
}
