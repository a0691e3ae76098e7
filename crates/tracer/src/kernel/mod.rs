//! Wrappers for the system calls that stop, inspect and resume a traced thread. Most of the
//! tracer's unsafe code is here, in [`spawn`](crate::spawn::plan) and in [`clock`](crate::time::clock).

pub(crate) mod paths;

use std::ffi::c_void;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};

use rustix::io::Errno;

/// The registers of a stopped thread.
pub type Registers = libc::user_regs_struct;

/// The result of waiting for a thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitResult {
    /// It has stopped, or ended: the raw status.
    Status(i32),
    /// The thread's state has not changed.
    Nothing,
    /// A signal to the tracer interrupted the wait.
    Interrupted,
    /// There is no such thread any more.
    Gone,
}

/// Whether a wait status says that the thread has ended.
pub fn ended(status: i32) -> bool {
    !libc::WIFSTOPPED(status)
}

fn trace(request: libc::c_uint, tid: i32, address: usize, data: usize) -> bool {
    // SAFETY: every request used here takes its arguments by value; those with pointers have
    // wrappers of their own below.
    unsafe { libc::ptrace(request, tid, address as *mut c_void, data as *mut c_void) >= 0 }
}

/// The events that stop a traced thread besides signals: the calls in the seccomp filter, and
/// `clone`, `fork` and `exec`.
const PTRACE_OPTIONS: i32 = libc::PTRACE_O_TRACESECCOMP
    | libc::PTRACE_O_TRACECLONE
    | libc::PTRACE_O_TRACEFORK
    | libc::PTRACE_O_TRACEVFORK
    | libc::PTRACE_O_TRACEEXEC
    | libc::PTRACE_O_TRACESYSGOOD
    | libc::PTRACE_O_EXITKILL;

/// Attaches to a child as its tracer. The child is killed when the tracer exits.
pub fn seize(pid: i32) -> io::Result<()> {
    let seized = trace(libc::PTRACE_SEIZE, pid, 0, PTRACE_OPTIONS as usize) && trace(libc::PTRACE_INTERRUPT, pid, 0, 0);
    if seized { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Resumes a thread, with a signal or 0.
pub fn resume(tid: i32, signal: i32) {
    trace(libc::PTRACE_CONT, tid, 0, signal as usize);
}

/// Resumes a thread until its next system call entry or exit.
pub fn resume_until_call(tid: i32, signal: i32) {
    trace(libc::PTRACE_SYSCALL, tid, 0, signal as usize);
}

/// Resumes a thread for one instruction.
pub fn single_step(tid: i32) {
    trace(libc::PTRACE_SINGLESTEP, tid, 0, 0);
}

/// A hash of the floating-point and SSE registers of a stopped thread.
pub fn hash_vector_registers(tid: i32) -> u64 {
    let mut area = [0u64; 64];
    // SAFETY: the kernel writes a `user_fpregs_struct`, which has 512 bytes.
    unsafe { libc::ptrace(libc::PTRACE_GETFPREGS, tid, 0, area.as_mut_ptr()) };
    area[4..52].iter().fold(0, |hash, word| base::mix(hash, *word))
}

/// Stops a thread wherever it is.
pub fn interrupt(tid: i32) {
    trace(libc::PTRACE_INTERRUPT, tid, 0, 0);
}

/// The message of a ptrace event: the id of the new thread.
pub fn event_message(tid: i32) -> i32 {
    let mut message: libc::c_ulong = 0;
    // SAFETY: the kernel writes one word to `message`, which lives on.
    unsafe { libc::ptrace(libc::PTRACE_GETEVENTMSG, tid, 0, &raw mut message) };
    message as i32
}

/// The registers of a stopped thread; none if it is gone.
pub fn registers(tid: i32) -> Option<Registers> {
    let mut registers = std::mem::MaybeUninit::<Registers>::zeroed();
    // SAFETY: the kernel fills the structure if it returns 0, and all its values may be zero
    // otherwise.
    unsafe {
        (libc::ptrace(libc::PTRACE_GETREGS, tid, 0, registers.as_mut_ptr()) == 0).then(|| registers.assume_init())
    }
}

pub fn set_registers(tid: i32, registers: &Registers) {
    // SAFETY: the kernel reads the structure, which lives on.
    unsafe { libc::ptrace(libc::PTRACE_SETREGS, tid, 0, std::ptr::from_ref(registers)) };
}

/// Writes whole words into a program's memory, even into read-only pages.
pub fn poke(tid: i32, address: u64, bytes: &[u8]) {
    for (at, word) in bytes.chunks(8).enumerate() {
        let mut padded = [0; 8];
        padded[..word.len()].copy_from_slice(word);
        trace(libc::PTRACE_POKEDATA, tid, address as usize + 8 * at, usize::from_le_bytes(padded));
    }
}

/// Reads a program's memory. Returns false unless the whole range is readable.
pub fn read(tid: i32, address: u64, bytes: &mut [u8]) -> bool {
    let local = libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };
    let remote = libc::iovec { iov_base: address as *mut c_void, iov_len: bytes.len() };
    // SAFETY: `local` is a slice that lives on and may be written to; the other address is only
    // looked up in the other process.
    unsafe { libc::process_vm_readv(tid, &raw const local, 1, &raw const remote, 1, 0) == bytes.len() as isize }
}

/// Writes a program's memory. Returns false unless the whole range is writable.
pub fn write(tid: i32, address: u64, bytes: &[u8]) -> bool {
    let local = libc::iovec { iov_base: bytes.as_ptr().cast_mut().cast(), iov_len: bytes.len() };
    let remote = libc::iovec { iov_base: address as *mut c_void, iov_len: bytes.len() };
    // SAFETY: `local` is only read; the other address is only looked up in the other process.
    unsafe { libc::process_vm_writev(tid, &raw const local, 1, &raw const remote, 1, 0) == bytes.len() as isize }
}

/// Reads `length` bytes of a program's memory.
pub fn read_bytes(tid: i32, address: u64, length: usize) -> Option<Vec<u8>> {
    let mut bytes = vec![0; length];
    (length == 0 || read(tid, address, &mut bytes)).then_some(bytes)
}

/// Words of a program's memory.
pub fn read_words<const N: usize>(tid: i32, address: u64) -> Option<[u64; N]> {
    let mut words = [[0; 8]; N];
    read(tid, address, words.as_flattened_mut()).then(|| words.map(u64::from_le_bytes))
}

/// Reads a null-terminated string, without the terminator. `None` if it exceeds `PATH_MAX`.
pub fn read_text(tid: i32, address: u64) -> Option<Vec<u8>> {
    let mut text = Vec::new();
    // The string may end just before an unmapped page, so read one small aligned block at a time.
    while text.len() < libc::PATH_MAX as usize {
        let at = address + text.len() as u64;
        let mut block = vec![0; 256 - at as usize % 256];
        if !read(tid, at, &mut block) {
            return None;
        }
        if let Some(end) = block.iter().position(|byte| *byte == 0) {
            text.extend_from_slice(&block[..end]);
            return Some(text);
        }
        text.append(&mut block);
    }
    None
}

pub fn read_u32(tid: i32, address: u64) -> Option<u32> {
    let mut bytes = [0; 4];
    read(tid, address, &mut bytes).then(|| u32::from_le_bytes(bytes))
}

pub fn write_words(tid: i32, address: u64, words: &[i64]) -> bool {
    let bytes: Vec<u8> = words.iter().flat_map(|word| word.to_le_bytes()).collect();
    write(tid, address, &bytes)
}

/// Waits for a thread to stop or exit. With `poll_only`, it only polls.
pub fn wait(tid: i32, poll_only: bool) -> WaitResult {
    let mut status = 0;
    let options = libc::__WALL | if poll_only { libc::WNOHANG } else { 0 };
    // SAFETY: the kernel writes one number to `status`, which lives on.
    match unsafe { libc::waitpid(tid, &raw mut status, options) } {
        0 => WaitResult::Nothing,
        pid if pid > 0 => WaitResult::Status(status),
        _ if io::Error::last_os_error().raw_os_error() == Some(libc::EINTR) => WaitResult::Interrupted,
        _ => WaitResult::Gone,
    }
}

/// Sends a signal. Returns false if the process does not exist.
pub fn signal(pid: i32, signal: i32) -> bool {
    // SAFETY: takes numbers only.
    unsafe { libc::kill(pid, signal) == 0 }
}

/// A pidfd for a process, or with `PIDFD_THREAD` for a thread.
pub fn open_pidfd(pid: i32, flags: u32) -> Option<OwnedFd> {
    // SAFETY: takes numbers only.
    let process = unsafe { libc::syscall(libc::SYS_pidfd_open, pid, flags) } as i32;
    // SAFETY: the kernel has just made this descriptor for us.
    (process >= 0).then(|| unsafe { OwnedFd::from_raw_fd(process) })
}

/// Duplicates a descriptor of another process into this one.
pub fn copy_fd(pidfd: &OwnedFd, fd: i32) -> Option<OwnedFd> {
    // SAFETY: takes numbers only.
    let fd = unsafe { libc::syscall(libc::SYS_pidfd_getfd, pidfd.as_raw_fd(), fd, 0) } as i32;
    // SAFETY: as above; it is closed on exec.
    (fd >= 0).then(|| unsafe { OwnedFd::from_raw_fd(fd) })
}

/// Reads a socket option that rustix does not have.
pub fn get_socket_option(socket: &OwnedFd, level: i32, name: i32, value: &mut [u8]) -> Result<(), Errno> {
    let mut length = value.len() as libc::socklen_t;
    // SAFETY: the kernel writes at most `length` bytes to `value`.
    check(unsafe { libc::getsockopt(socket.as_raw_fd(), level, name, value.as_mut_ptr().cast(), &raw mut length) })
}

pub fn set_socket_option(socket: &OwnedFd, level: i32, name: i32, value: &[u8]) -> Result<(), Errno> {
    // SAFETY: the kernel only reads `value`, and checks any pointer in it.
    check(unsafe { libc::setsockopt(socket.as_raw_fd(), level, name, value.as_ptr().cast(), value.len() as u32) })
}

fn check(result: i32) -> Result<(), Errno> {
    if result < 0 { Err(Errno::from_io_error(&io::Error::last_os_error()).unwrap_or(Errno::IO)) } else { Ok(()) }
}

/// The signal mask of a stopped thread; `None` if it has been killed.
pub fn signal_mask(tid: i32) -> Option<u64> {
    let mut mask = 0u64;
    // SAFETY: the kernel writes eight bytes to `mask`, which lives on.
    (unsafe { libc::ptrace(libc::PTRACE_GETSIGMASK, tid, 8usize, &raw mut mask) } == 0).then_some(mask)
}

pub fn set_signal_mask(tid: i32, mask: u64) {
    // SAFETY: the kernel reads eight bytes from `mask`, which lives on.
    unsafe { libc::ptrace(libc::PTRACE_SETSIGMASK, tid, 8usize, &raw const mask) };
}

/// Whether a thread is in a ptrace stop, and has not been killed.
pub fn is_stopped(tid: i32) -> bool {
    signal_mask(tid).is_some()
}

/// Whether a stopped thread blocks a signal.
pub fn blocks(tid: i32, signal: i32) -> bool {
    signal_mask(tid).is_none_or(|mask| mask >> (signal - 1) & 1 == 1)
}

/// A `siginfo_t`: the signal, an error number, the code, padding, and fields that depend on the code.
pub type SignalInfo = [i32; 32];

/// The first signals that are pending for a stopped thread and for its process.
pub fn pending_signals(tid: i32) -> Vec<SignalInfo> {
    let peek = |flags: u32| {
        let mut infos = [[0; 32]; 32];
        let request = libc::ptrace_peeksiginfo_args { off: 0, flags, nr: infos.len() as i32 };
        // SAFETY: the kernel reads `request`, and writes at most `nr` structures to `infos`.
        let count = unsafe { libc::ptrace(libc::PTRACE_PEEKSIGINFO, tid, &raw const request, infos.as_mut_ptr()) };
        infos[..count.max(0) as usize].to_vec()
    };
    const SHARED: u32 = 1;
    [peek(0), peek(SHARED)].concat()
}

/// The signal of a POSIX timer.
pub struct TimerSignal {
    pub process: i32,
    /// Set if the signal is for one thread.
    pub tid: Option<i32>,
    pub signal: i32,
    pub id: i32,
    pub value: u64,
}

impl TimerSignal {
    /// Queues the signal as the kernel's timer would.
    pub fn send(&self, overruns: u64) {
        let mut info: SignalInfo = [0; 32];
        let (low, high) = (self.value as i32, (self.value >> 32) as i32);
        info[..8].copy_from_slice(&[self.signal, 0, libc::SI_TIMER, 0, self.id, overruns as i32, low, high]);
        // SAFETY: the kernel reads `info`, which has the size of a `siginfo_t`.
        unsafe {
            match self.tid {
                Some(tid) => libc::syscall(libc::SYS_rt_tgsigqueueinfo, self.process, tid, self.signal, info.as_ptr()),
                None => libc::syscall(libc::SYS_rt_sigqueueinfo, self.process, self.signal, info.as_ptr()),
            };
        }
    }

    /// Whether a pending signal came from this timer.
    pub fn sent(&self, info: &SignalInfo) -> bool {
        (info[0], info[2], info[4]) == (self.signal, libc::SI_TIMER, self.id)
    }
}

/// Sets the expirations that the next read of a timerfd returns, and wakes its readers.
pub fn set_timerfd_ticks(timer: &OwnedFd, ticks: u64) -> bool {
    const TFD_IOC_SET_TICKS: libc::Ioctl = 0x4008_5400;
    // SAFETY: the kernel reads one number, which lives on.
    unsafe { libc::ioctl(timer.as_raw_fd(), TFD_IOC_SET_TICKS, &raw const ticks) == 0 }
}

/// The text of `/proc/TID/status`.
pub fn status(tid: i32) -> String {
    String::from_utf8_lossy(&std::fs::read(format!("/proc/{tid}/status")).unwrap_or_default()).into_owned()
}

/// One field of the text that [`status`] returns.
pub fn status_field<'a>(status: &'a str, name: &str) -> Option<&'a str> {
    status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).map(str::trim)
}

/// A thread's state (`R`, `S`, `D`, `t` or `Z`) and its CPU time in hundredths of a second.
pub fn state_and_cpu_ticks(tid: i32) -> Option<(char, u64)> {
    let stat = std::fs::read(format!("/proc/{tid}/task/{tid}/stat")).ok()?;
    let stat = String::from_utf8_lossy(&stat);
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    let state = fields.next()?.chars().next()?;
    Some((state, fields.skip(10).take(2).filter_map(|ticks| ticks.parse::<u64>().ok()).sum()))
}

/// A timer that interrupts the waits of this thread every ten milliseconds.
pub struct WatchdogTimer(libc::timer_t);

const WATCHDOG_INTERVAL_NS: i64 = 10_000_000;

impl WatchdogTimer {
    pub fn start() -> io::Result<WatchdogTimer> {
        extern "C" fn ignore_signal(_signal: i32) {}
        // SAFETY: the structures are plain data; the handler does nothing, so it may run anywhere;
        // the timer lives until `drop`.
        unsafe {
            let mut action: libc::sigaction = std::mem::zeroed();
            action.sa_sigaction = ignore_signal as extern "C" fn(i32) as usize;
            let mut event: libc::sigevent = std::mem::zeroed();
            event.sigev_notify = libc::SIGEV_THREAD_ID;
            event.sigev_signo = libc::SIGALRM;
            event.sigev_notify_thread_id = libc::gettid();
            let mut timer: libc::timer_t = std::ptr::null_mut();
            let period = libc::timespec { tv_sec: 0, tv_nsec: WATCHDOG_INTERVAL_NS };
            let every = libc::itimerspec { it_interval: period, it_value: period };
            if libc::sigaction(libc::SIGALRM, &raw const action, std::ptr::null_mut()) != 0
                || libc::timer_create(libc::CLOCK_MONOTONIC, &raw mut event, &raw mut timer) != 0
                || libc::timer_settime(timer, 0, &raw const every, std::ptr::null_mut()) != 0
            {
                return Err(io::Error::last_os_error());
            }
            Ok(WatchdogTimer(timer))
        }
    }
}

impl Drop for WatchdogTimer {
    fn drop(&mut self) {
        // SAFETY: the timer was made by `start` and is deleted once.
        unsafe { libc::timer_delete(self.0) };
    }
}
