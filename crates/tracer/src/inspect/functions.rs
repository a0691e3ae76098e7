//! Breakpoints at the entries of functions. They hold threads, and show which functions run.
//!
//! A breakpoint is an `int3` in the process's private copy of its code. A thread that hits one gets
//! the original byte back and goes on. If a hold still needs the breakpoint, it is written again at
//! that thread's next stop: no other thread runs meanwhile, so nothing has to be single-stepped. Calls
//! of a function without a system call between them therefore count once.
//!
//! A hit takes no virtual time, so a run is the same with breakpoints unless they hold a thread.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use base::Rng;
use fault::Hold;

use crate::inspect::symbols::Module;
use crate::kernel::{self, Registers};
use crate::scheduler::watchdog::Stop;
use crate::world::World;
use crate::{HoldStats, ModuleCoverage};

pub const INT3: u8 = 0xcc;
const PAGE_BYTES: u64 = 4096;

/// The libraries of the languages, and the shells that start programs. Their functions can be held,
/// but are not recorded.
const SHELLS: [&str; 2] = ["dash", "bash"];
const RUNTIME_LIBRARIES: [&str; 7] = ["ld-", "libc.", "libc-", "libm.", "libpthread", "libstdc++", "libgcc_s"];

/// The calls of the dynamic linker between opening a library and running it.
const LOADING_CALLS: [i64; 8] = {
    use libc::*;
    [SYS_open, SYS_openat, SYS_read, SYS_pread64, SYS_fstat, SYS_newfstatat, SYS_stat, SYS_mprotect]
};

#[derive(Default)]
pub struct FunctionBreakpoints {
    modules: Vec<Module>,
    /// The indices of the modules, by the device, inode and path of their files.
    files: BTreeMap<String, usize>,
    /// By the id of the fault and the node.
    holds: BTreeMap<(u32, usize), ActiveHold>,
    is_recording: bool,
    reached: BTreeSet<FunctionId>,
}

/// The index of a module, and that of a function in it.
type FunctionId = (usize, usize);

struct ActiveHold {
    options: Hold,
    rng: Rng,
    functions: BTreeSet<FunctionId>,
    /// The modules that have been searched for its names.
    searched: BTreeSet<usize>,
    stats: HoldStats,
}

/// A part of a module that a process can execute.
#[derive(Clone, PartialEq, Eq)]
pub struct CodeMapping {
    addresses: Range<u64>,
    /// The offset of its start in the file.
    offset: u64,
    module: usize,
}

impl World {
    /// From now on the threads of a node may be held at these functions.
    pub fn begin_hold(&mut self, id: u32, node: usize, options: &Hold) {
        let hold = ActiveHold {
            rng: self.options.seed.derive("hold").nth(node as u64).nth(self.now().nanos()).rng(),
            stats: HoldStats { unknown: options.functions.clone(), ..HoldStats::default() },
            options: options.clone(),
            functions: BTreeSet::new(),
            searched: BTreeSet::new(),
        };
        self.functions.holds.insert((id, node), hold);
        self.write_breakpoints_of(node);
    }

    /// Ends a hold. A thread that is held goes on when its time is over.
    pub fn end_hold(&mut self, id: u32, node: usize) -> HoldStats {
        self.functions.holds.remove(&(id, node)).map(|hold| hold.stats).unwrap_or_default()
    }

    /// Starts or stops recording which functions the nodes run. That does not change the run.
    pub fn record_functions(&mut self, is_recording: bool) {
        self.functions.is_recording = is_recording;
        if is_recording {
            // All code counts as new.
            self.processes.values_mut().for_each(|process| process.code.clear());
            (0..self.options.nodes).for_each(|node| self.write_breakpoints_of(node));
        }
    }

    /// The recorded functions of each module that has any.
    pub fn function_coverage(&self) -> Vec<ModuleCoverage> {
        let FunctionBreakpoints { modules, reached, .. } = &self.functions;
        let coverage = |(index, module): (usize, &Module)| {
            let reached = reached.range((index, 0)..(index + 1, 0)).map(|id| module.show(&module.functions[id.1]));
            ModuleCoverage { name: module.name.clone(), functions: module.functions.len(), reached: reached.collect() }
        };
        modules.iter().enumerate().map(coverage).filter(|module| !module.reached.is_empty()).collect()
    }

    /// Gives a process its breakpoints once it has loaded new code. Called before each system call.
    pub(crate) fn update_breakpoints(&mut self, index: usize) {
        let thread = &self.threads[index];
        let is_needed = self.functions.is_recording || !self.functions.holds.is_empty();
        if is_needed
            && !self.processes.get(&thread.process).is_none_or(|process| process.has_breakpoints)
            && !LOADING_CALLS.contains(&thread.call())
            && self.is_node_program(index)
        {
            self.write_breakpoints(index);
        }
    }

    fn write_breakpoints_of(&mut self, node: usize) {
        let mut done = BTreeSet::new();
        for index in 0..self.threads.len() {
            let thread = &self.threads[index];
            if thread.node == node && thread.is_live() && self.is_node_program(index) && done.insert(thread.process) {
                self.write_breakpoints(index);
            }
        }
    }

    /// Writes the breakpoints of the holds into a thread's process, and those for recording into
    /// its new code.
    fn write_breakpoints(&mut self, index: usize) {
        let (tid, process, node) = self.ids(index);
        let code = self.functions.read_mappings(tid);
        let memory = File::options().read(true).write(true).open(format!("/proc/{tid}/mem"));
        let (Some(process), Ok(memory)) = (self.processes.get_mut(&process), memory) else { return };
        let FunctionBreakpoints { modules, holds, is_recording, reached, .. } = &mut self.functions;
        for mapping in &code {
            let (module, mut wanted) = (&modules[mapping.module], Vec::new());
            for (_, hold) in holds.iter_mut().filter(|((_, held), _)| *held == node) {
                wanted.extend(hold.functions_in(mapping.module, module));
            }
            if *is_recording && !is_runtime(module) && !process.code.contains(mapping) {
                wanted.extend((0..module.functions.len()).filter(|it| !reached.contains(&(mapping.module, *it))));
            }
            let locate = |index: usize| {
                let function = &module.functions[index];
                let address = function.offset.checked_sub(mapping.offset)?.checked_add(mapping.addresses.start)?;
                mapping.addresses.contains(&address).then_some((address, function.first_byte))
            };
            write_int3(&memory, &Vec::from_iter(wanted.into_iter().filter_map(locate)));
        }
        (process.code, process.has_breakpoints) = (code, true);
    }

    /// Waits for a thread that runs its own code, and lets it pass breakpoints. Returns `None` if it
    /// is held or had to be preempted.
    pub(crate) fn next_stop_past_breakpoints(&mut self, index: usize) -> Option<Stop> {
        let (tid, mut lifted) = (self.threads[index].tid, Vec::new());
        let stop = loop {
            let stop = self.next_stop_or_preempt(index);
            let is_trap = matches!(stop, Some(Stop::Stopped(status)) if status >> 8 == libc::SIGTRAP);
            let Some((address, id)) = is_trap.then(|| self.rewind_to_breakpoint(index)).flatten() else { break stop };
            let (node, functions) = (self.threads[index].node, &mut self.functions);
            let module = &functions.modules[id.0];
            functions.reached.extend((functions.is_recording && !is_runtime(module)).then_some(id));
            let was_held = self.threads[index].held_at.take_if(|held_at| *held_at == address).is_some();
            let holds =
                functions.holds.iter_mut().filter(|((_, held), hold)| *held == node && hold.functions.contains(&id));
            if let Some((_, hold)) = holds.last() {
                if let Some(span) = (!was_held).then(|| hold.draw_span()).flatten() {
                    self.threads[index].held_at = Some(address);
                    self.preempt(index, span);
                    break None;
                }
                lifted.push((address, module.functions[id.1].first_byte));
            }
            replace_byte(tid, address, INT3, module.functions[id.1].first_byte);
            kernel::resume(tid, 0);
        };
        if !lifted.is_empty() && matches!(stop, Some(Stop::Exited(_))) {
            self.processes.entry(self.threads[index].process).and_modify(|process| process.has_breakpoints = false);
        }
        lifted.into_iter().for_each(|(address, first_byte)| replace_byte(tid, address, first_byte, INT3));
        stop
    }

    /// If a thread has just hit a breakpoint, sets it back there and returns the address and the function.
    fn rewind_to_breakpoint(&mut self, index: usize) -> Option<(u64, FunctionId)> {
        let (tid, process, _) = self.ids(index);
        // A child that shares its memory may have written breakpoints into code that is new to it.
        if !self.processes.get(&process)?.has_breakpoints && !self.functions.modules.is_empty() {
            self.write_breakpoints(index);
        }
        let registers = kernel::registers(tid)?;
        let address = registers.rip.wrapping_sub(1);
        let mapping = self.processes.get(&process)?.code.iter().find(|it| it.addresses.contains(&address))?;
        let module = &self.functions.modules[mapping.module];
        let function = module.find(address - mapping.addresses.start + mapping.offset)?;
        // A function may begin with an `int3` of its own.
        (module.functions[function].first_byte != INT3).then(|| {
            kernel::set_registers(tid, &Registers { rip: address, ..registers });
            (address, (mapping.module, function))
        })
    }
}

impl FunctionBreakpoints {
    /// Reads proc_pid_maps(5), and loads the modules that are new.
    fn read_mappings(&mut self, tid: i32) -> Vec<CodeMapping> {
        let maps = std::fs::read(format!("/proc/{tid}/maps")).unwrap_or_default();
        let hex = |text: &str| u64::from_str_radix(text, 16).ok();
        let mapping = |line: &str| {
            let (addresses, rest) = line.split_once(" r-xp ").or_else(|| line.split_once(" rwxp "))?;
            let ((start, end), (offset, file)) = (addresses.split_once('-')?, rest.split_once(' ')?);
            let file = file.strip_suffix(" (deleted)").unwrap_or(file);
            let path = &file[file.find('/')?..];
            let module = *self.files.entry(file.split_whitespace().collect()).or_insert_with(|| {
                let data = std::fs::read(format!("/proc/{tid}/root{path}")).unwrap_or_default();
                self.modules.push(Module::parse(path.rsplit('/').next().unwrap_or(path), &data));
                self.modules.len() - 1
            });
            Some(CodeMapping { addresses: hex(start)?..hex(end)?, offset: hex(offset)?, module })
        };
        String::from_utf8_lossy(&maps).lines().filter_map(mapping).collect()
    }
}

impl ActiveHold {
    /// The indices of its functions in a module.
    fn functions_in(&mut self, index: usize, module: &Module) -> impl Iterator<Item = usize> {
        if self.searched.insert(index) {
            for name in &self.options.functions {
                let found = module.named(name);
                self.stats.unknown.retain(|unknown| unknown != name || found.is_empty());
                self.functions.extend(found.into_iter().map(|function| (index, function)));
            }
        }
        self.functions.range((index, 0)..(index + 1, 0)).map(|id| id.1)
    }

    /// Counts a call, and draws for how many nanoseconds it is held, if at all.
    fn draw_span(&mut self) -> Option<i64> {
        let (is_held, span) = (self.rng.chance(self.options.share), self.options.span);
        self.stats.calls += 1;
        self.stats.held += u64::from(is_held);
        is_held.then(|| self.rng.duration(span.min..=span.max).as_nanos().min(i64::MAX as u128 / 4) as i64)
    }
}

fn is_runtime(module: &Module) -> bool {
    RUNTIME_LIBRARIES.iter().any(|name| module.name.starts_with(name)) || SHELLS.contains(&&*module.name)
}

/// Writes breakpoints a page at a time, since a program may have tens of thousands. Each is an address
/// and the byte that must be there: code that has been changed gets none.
fn write_int3(memory: &File, breakpoints: &[(u64, u8)]) {
    let mut page = [0; PAGE_BYTES as usize];
    for in_page in breakpoints.chunk_by(|a, b| a.0 / PAGE_BYTES == b.0 / PAGE_BYTES) {
        let start = in_page[0].0 - in_page[0].0 % PAGE_BYTES;
        if memory.read_exact_at(&mut page, start).is_ok() {
            for (address, first_byte) in in_page {
                let byte = &mut page[(address - start) as usize];
                *byte = if byte == first_byte { INT3 } else { *byte };
            }
            let _ = memory.write_all_at(&page, start);
        }
    }
}

fn replace_byte(tid: i32, address: u64, old: u8, new: u8) {
    let index = address as usize % 8;
    if let Some(mut word) = kernel::read_bytes(tid, address & !7, 8).filter(|word| word[index] == old) {
        word[index] = new;
        kernel::poke(tid, address & !7, &word);
    }
}
