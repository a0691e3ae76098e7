//! Breakpoints at the entries of functions. They hold threads, and show which functions run.
//!
//! A breakpoint is a trap in the process's private copy of its code. A thread that hits one gets
//! the original code back and goes on. If a hold still needs the breakpoint, it is written again at
//! that thread's next stop: no other thread runs meanwhile, so nothing has to be single-stepped. Calls
//! of a function without a system call between them therefore count once.
//!
//! A hit takes no virtual time, so a run is the same with breakpoints unless they hold a thread.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use base::Rng;
use fault::Hold;

use super::code_patches::{BreakpointSite, WritableCode};
use super::symbols::Module;
use crate::arch::{Registers, breakpoint, nr};
use crate::data::{HoldStats, ModuleCoverage};
use crate::ids::{NodeIndex, PerThread, Pid, ThreadId, Tid};
use crate::kernel::procfs::{Mapping, MemoryMaps};
use crate::process::{Processes, Thread};

/// The libraries of the languages, and the shells that start programs. Their functions can be held,
/// but are not recorded.
const SHELLS: [&str; 2] = ["dash", "bash"];
const RUNTIME_LIBRARIES: [&str; 7] = ["ld-", "libc.", "libc-", "libm.", "libpthread", "libstdc++", "libgcc_s"];

/// The calls of the dynamic linker between opening a library and running it.
const LOADING_CALLS: [i64; 8] = [
    nr::SYS_open,
    nr::SYS_openat,
    nr::SYS_read,
    nr::SYS_pread64,
    nr::SYS_fstat,
    nr::SYS_newfstatat,
    nr::SYS_stat,
    nr::SYS_mprotect,
];

/// Longer holds are cut to this, so that sums do not overflow.
const MAX_HOLD_NS: u128 = i64::MAX as u128 / 4;

#[derive(Default)]
pub(crate) struct FunctionBreakpoints {
    modules: Vec<Module>,
    /// The indices of the modules, by the device, inode and path of their files.
    files: BTreeMap<[String; 3], usize>,
    /// By the id of the fault and the node.
    holds: BTreeMap<(u32, NodeIndex), ActiveHold>,
    is_recording: bool,
    reached: BTreeSet<FunctionId>,
    code: BTreeMap<Pid, ProcessCode>,
    /// The function at which a thread was held. It passes that breakpoint next time.
    held_at: PerThread<Option<u64>>,
    /// The breakpoints that the running thread has passed and a hold still needs.
    lifted: Vec<BreakpointSite>,
}

/// What becomes of a thread that has hit a breakpoint.
pub(crate) enum FunctionHit {
    Passes,
    /// For so many nanoseconds.
    Held(i64),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct FunctionId {
    module: usize,
    /// Its index in the module.
    function: usize,
}

struct ActiveHold {
    options: Hold,
    rng: Rng,
    functions: BTreeSet<FunctionId>,
    /// The modules that have been searched for its names.
    searched: BTreeSet<usize>,
    stats: HoldStats,
}

#[derive(Default)]
struct ProcessCode {
    /// The code that it had mapped when that was last looked at.
    mappings: Vec<CodeMapping>,
    /// Whether `mappings` and the breakpoints in them are up to date.
    is_current: bool,
}

/// A part of a module that a process can execute.
#[derive(Clone, PartialEq, Eq)]
struct CodeMapping {
    addresses: Range<u64>,
    /// The offset of its start in the file.
    offset: u64,
    module: usize,
}

/// Holds and recording.
impl FunctionBreakpoints {
    pub fn begin_hold(&mut self, id: u32, node: NodeIndex, options: &Hold, rng: Rng, processes: &Processes) {
        log::debug!("{node}: hold {id} begins at {} functions", options.functions.len());
        let hold = ActiveHold {
            rng,
            stats: HoldStats { unknown: options.functions.clone(), ..HoldStats::default() },
            options: options.clone(),
            functions: BTreeSet::new(),
            searched: BTreeSet::new(),
        };
        self.holds.insert((id, node), hold);
        self.write_breakpoints_on(node, processes);
    }

    pub fn end_hold(&mut self, id: u32, node: NodeIndex) -> HoldStats {
        let stats = self.holds.remove(&(id, node)).map(|hold| hold.stats).unwrap_or_default();
        log::debug!("{node}: hold {id} ends, and has held {} of {} calls", stats.held, stats.calls);
        stats
    }

    pub fn start_recording(&mut self, nodes: impl Iterator<Item = NodeIndex>, processes: &Processes) {
        self.is_recording = true;
        // All code counts as new.
        self.code.values_mut().for_each(|code| code.mappings.clear());
        nodes.for_each(|node| self.write_breakpoints_on(node, processes));
    }

    pub fn stop_recording(&mut self) {
        self.is_recording = false;
    }

    /// The recorded functions of each module that has any.
    pub fn coverage(&self) -> Vec<ModuleCoverage> {
        let coverage = |(index, module): (usize, &Module)| {
            let reached = in_module(&self.reached, index).map(|function| module.show(&module.functions[function]));
            ModuleCoverage { name: module.name.clone(), functions: module.functions.len(), reached: reached.collect() }
        };
        self.modules.iter().enumerate().map(coverage).filter(|module| !module.reached.is_empty()).collect()
    }
}

/// Keeping up with the code of processes.
impl FunctionBreakpoints {
    pub fn add_thread(&mut self, thread: ThreadId) {
        self.held_at.insert(thread, None);
    }

    /// A child has copies of its parent's breakpoints.
    pub fn forked(&mut self, child: Pid, parent: Pid) {
        if let Some(code) = self.code.get(&parent) {
            self.code.insert(child, ProcessCode { mappings: code.mappings.clone(), is_current: false });
        }
    }

    /// A process has exited, or executed another program.
    pub fn forget_code(&mut self, process: Pid) {
        self.code.remove(&process);
    }

    /// A process may lack breakpoints, as after it has opened a library.
    pub fn invalidate(&mut self, process: Pid) {
        if let Some(code) = self.code.get_mut(&process) {
            code.is_current = false;
        }
    }

    /// Gives a process its breakpoints once it has loaded new code. Call before each system call.
    pub fn update(&mut self, thread: &Thread, processes: &Processes) {
        let is_needed = self.is_recording || !self.holds.is_empty();
        if is_needed
            && !self.is_current(thread.process)
            && !LOADING_CALLS.contains(&thread.request().number)
            && processes.is_under_test(thread)
        {
            self.write_breakpoints(thread);
        }
    }

    fn is_current(&self, process: Pid) -> bool {
        self.code.get(&process).is_some_and(|code| code.is_current)
    }

    fn write_breakpoints_on(&mut self, node: NodeIndex, processes: &Processes) {
        let mut done = BTreeSet::new();
        for thread in processes.live_threads_on(node) {
            if processes.is_under_test(thread) && done.insert(thread.process) {
                self.write_breakpoints(thread);
            }
        }
    }

    fn write_breakpoints(&mut self, thread: &Thread) {
        let maps = MemoryMaps::read(thread.tid);
        let mappings: Vec<CodeMapping> = maps.iter().filter_map(|it| self.code_mapping(thread.tid, it)).collect();
        let Ok(code) = WritableCode::open(thread.tid) else { return };
        for mapping in &mappings {
            let wanted = self.wanted_functions(thread, mapping);
            let module = &self.modules[mapping.module];
            let sites: Vec<_> = wanted.into_iter().filter_map(|function| mapping.site(module, function)).collect();
            code.insert_all(&sites);
        }
        self.code.insert(thread.process, ProcessCode { mappings, is_current: true });
    }

    /// The functions of the node's holds, and in new code those that are still to be recorded.
    fn wanted_functions(&mut self, thread: &Thread, mapping: &CodeMapping) -> Vec<usize> {
        let module = &self.modules[mapping.module];
        let mut wanted = Vec::new();
        for hold in holds_on(&mut self.holds, thread.node) {
            wanted.extend(hold.functions_in(mapping.module, module));
        }
        let is_new = self.code.get(&thread.process).is_none_or(|code| !code.mappings.contains(mapping));
        if self.is_recording && is_new && !is_runtime(module) {
            let is_reached = |function| self.reached.contains(&FunctionId { module: mapping.module, function });
            wanted.extend((0..module.functions.len()).filter(|function| !is_reached(*function)));
        }
        wanted
    }

    /// `None` unless it is private code from a file. Loads that module if it is new.
    fn code_mapping(&mut self, tid: Tid, mapping: Mapping<'_>) -> Option<CodeMapping> {
        if !matches!(mapping.permissions, "r-xp" | "rwxp") {
            return None;
        }
        let path = mapping.path.strip_suffix(" (deleted)").unwrap_or(mapping.path);
        let (_, name) = path.rsplit_once('/')?;
        let file = [mapping.device, mapping.inode, path].map(String::from);
        let module = *self.files.entry(file).or_insert_with(|| {
            let data = std::fs::read(format!("/proc/{tid}/root{path}")).unwrap_or_default();
            self.modules.push(Module::parse(name, &data));
            self.modules.len() - 1
        });
        Some(CodeMapping { addresses: mapping.addresses, offset: mapping.offset, module })
    }
}

/// Hits.
impl FunctionBreakpoints {
    /// Handles a thread's `SIGTRAP`; `None` if none of these breakpoints has caused it.
    pub fn hit(&mut self, thread: &Thread) -> Option<FunctionHit> {
        let (site, id) = self.rewind_to_breakpoint(thread)?;
        let module = &self.modules[id.module];
        if self.is_recording && !is_runtime(module) {
            self.reached.insert(id);
        }
        let was_held = self.held_at[thread.id].take_if(|address| *address == site.address).is_some();
        if let Some(hold) = holds_on(&mut self.holds, thread.node).rfind(|hold| hold.functions.contains(&id)) {
            if !was_held && let Some(span) = hold.draw_span() {
                log::debug!("{thread}: is held for {span} ns at `{}`", module.show(&module.functions[id.function]));
                self.held_at[thread.id] = Some(site.address);
                return Some(FunctionHit::Held(span));
            }
            self.lifted.push(site);
        }
        site.remove(thread.tid);
        Some(FunctionHit::Passes)
    }

    /// Writes the breakpoints again that a thread has passed. Call before another thread runs.
    pub fn restore(&mut self, thread: &Thread, has_exited: bool) {
        if has_exited && !self.lifted.is_empty() {
            self.invalidate(thread.process);
        }
        while let Some(site) = self.lifted.pop() {
            site.insert(thread.tid);
        }
    }

    /// If a thread has just hit a breakpoint, sets it back there.
    fn rewind_to_breakpoint(&mut self, thread: &Thread) -> Option<(BreakpointSite, FunctionId)> {
        // A child that shares its memory may have written breakpoints into code that is new to it.
        if !self.is_current(thread.process) && !self.modules.is_empty() {
            self.write_breakpoints(thread);
        }
        let registers = Registers::read(thread.tid)?;
        let address = breakpoint::hit_address(&registers);
        let mapping = self.code.get(&thread.process)?.mappings.iter().find(|it| it.addresses.contains(&address))?;
        let module = &self.modules[mapping.module];
        let function = module.find(address - mapping.addresses.start + mapping.offset)?;
        let site = mapping.site(module, function)?;
        // A function may begin with a trap of its own.
        if site.original == breakpoint::INSTRUCTION {
            return None;
        }
        registers.with_instruction_pointer(address).write(thread.tid);
        Some((site, FunctionId { module: mapping.module, function }))
    }
}

impl CodeMapping {
    /// The entry of a function of its module, if that is in this part.
    fn site(&self, module: &Module, function: usize) -> Option<BreakpointSite> {
        let function = &module.functions[function];
        let address = function.offset.checked_sub(self.offset)?.checked_add(self.addresses.start)?;
        let original = *function.first_bytes.first_chunk()?;
        self.addresses.contains(&address).then_some(BreakpointSite { address, original })
    }
}

impl ActiveHold {
    /// The indices of its functions in a module.
    fn functions_in(&mut self, index: usize, module: &Module) -> impl Iterator<Item = usize> {
        if self.searched.insert(index) {
            for name in &self.options.functions {
                let found = module.named(name);
                if !found.is_empty() {
                    self.stats.unknown.retain(|unknown| unknown != name);
                }
                self.functions.extend(found.into_iter().map(|function| FunctionId { module: index, function }));
            }
        }
        in_module(&self.functions, index)
    }

    /// Counts a call, and draws for how many nanoseconds it is held, if at all.
    fn draw_span(&mut self) -> Option<i64> {
        self.stats.calls += 1;
        if !self.rng.chance(self.options.share) {
            return None;
        }
        self.stats.held += 1;
        let span = self.rng.duration(self.options.span.min..=self.options.span.max);
        Some(span.as_nanos().min(MAX_HOLD_NS) as i64)
    }
}

fn holds_on(
    holds: &mut BTreeMap<(u32, NodeIndex), ActiveHold>,
    node: NodeIndex,
) -> impl DoubleEndedIterator<Item = &mut ActiveHold> {
    holds.iter_mut().filter(move |((_, held), _)| *held == node).map(|(_, hold)| hold)
}

/// The indices of those functions that are in one module.
fn in_module(functions: &BTreeSet<FunctionId>, module: usize) -> impl Iterator<Item = usize> {
    let first_of = |module| FunctionId { module, function: 0 };
    functions.range(first_of(module)..first_of(module + 1)).map(|id| id.function)
}

fn is_runtime(module: &Module) -> bool {
    RUNTIME_LIBRARIES.iter().any(|name| module.name.starts_with(name)) || SHELLS.contains(&&*module.name)
}
