//! Keeps fuzzing inside the process. Some parsers resolve the host names that they read, and some
//! plans make their reader look for Docker or Python.

use libc::{BPF_ABS, BPF_JEQ, BPF_JMP, BPF_LD, BPF_RET, BPF_W, sock_filter, sock_fprog};

/// From now on `socket` and `execve` fail with `EPERM`, in this thread and those that it starts.
pub fn forbid_sockets_and_programs() {
    let instruction = |code: u32, k: u32, jt: u8| sock_filter { code: code as u16, jt, jf: 0, k };
    let mut filter = [
        instruction(BPF_LD | BPF_W | BPF_ABS, 0, 0),
        instruction(BPF_JMP | BPF_JEQ, libc::SYS_socket as u32, 2),
        instruction(BPF_JMP | BPF_JEQ, libc::SYS_execve as u32, 1),
        instruction(BPF_RET, libc::SECCOMP_RET_ALLOW, 0),
        instruction(BPF_RET, libc::SECCOMP_RET_ERRNO | libc::EPERM as u32, 0),
    ];
    let program = sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
    // SAFETY: the kernel copies the program, which outlives the call.
    unsafe {
        libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
        libc::prctl(libc::PR_SET_SECCOMP, libc::SECCOMP_MODE_FILTER, &program);
    }
    assert!(std::os::unix::net::UnixDatagram::unbound().is_err(), "this kernel has no seccomp filters");
}
