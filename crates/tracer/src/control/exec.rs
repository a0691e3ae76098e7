//! Prepares a program that has just been executed, and emulates the instructions that would show it
//! the real time or processor.

use crate::kernel::{self, Registers};
use crate::scheduler::watchdog::Stop;
use crate::time::clock;
use crate::world::World;

impl World {
    /// Redirects the new program's vDSO to the virtual clock, and seeds its `AT_RANDOM` bytes.
    pub(crate) fn prepare_program(&mut self, index: usize) {
        let (tid, _, node) = self.ids(index);
        self.roots[self.threads[index].root].begun = true;
        let Some(registers) = kernel::registers(tid) else { return };
        let word = |at: u64| kernel::read_words(tid, at).map_or(0, |[word]| word);
        // The stack holds argc, the arguments, null, the environment, null, and the auxiliary vector.
        let mut at = registers.rsp + 8 * (word(registers.rsp) + 2);
        while word(at) != 0 {
            at += 8;
        }
        at += 8;
        while let Some([key @ (1..), value]) = kernel::read_words(tid, at) {
            if key == libc::AT_RANDOM {
                let _ = self.fill_random(index, &[(value, 16)]);
            } else if key == libc::AT_SYSINFO_EHDR && !clock::redirect(tid, value, node, || self.run_to_trap(index)) {
                kernel::write_words(tid, at, &[libc::AT_IGNORE as i64]);
            }
            at += 16;
        }
    }

    /// Runs injected code up to its `int3`. A signal that comes first is sent again afterwards.
    fn run_to_trap(&mut self, index: usize) -> bool {
        let (tid, mut deferred_signals) = (self.threads[index].tid, Vec::new());
        loop {
            kernel::resume(tid, 0);
            let Stop::Stopped(status) = self.next_stop(index) else { return false };
            match (status >> 16, status >> 8 & 255) {
                (0, libc::SIGTRAP) => break,
                (0, signal) => deferred_signals.push(signal),
                _ => {}
            }
        }
        deferred_signals.into_iter().for_each(|signal| _ = kernel::signal(tid, signal));
        true
    }

    /// `rdtsc`, `rdtscp` and `cpuid` fault, and are emulated here. Returns false for any other instruction.
    pub(crate) fn emulate_instruction(&mut self, index: usize) -> bool {
        let (tid, _, node) = self.ids(index);
        let Some(mut registers) = kernel::registers(tid) else { return false };
        let mut code = [0; 3];
        kernel::read(tid, registers.rip, &mut code);
        match code {
            [0x0f, 0xa2, _] => {
                let [rax, rbx, rcx, rdx] = self.cpuid.result(registers.rax as u32, registers.rcx as u32).map(u64::from);
                kernel::set_registers(tid, &Registers { rax, rbx, rcx, rdx, rip: registers.rip + 2, ..registers });
                return true;
            }
            [0x0f, 0x31, _] => registers.rip += 2,
            [0x0f, 0x01, 0xf9] => (registers.rip, registers.rcx) = (registers.rip + 3, 0),
            _ => return false,
        }
        let now = self.clock.monotonic(node, self.clock.now()) as u64;
        (registers.rax, registers.rdx) = (now & 0xffff_ffff, now >> 32);
        kernel::set_registers(tid, &registers);
        self.spend_call(index);
        self.idle_call(index);
        self.count_idle_calls(index);
        true
    }
}
