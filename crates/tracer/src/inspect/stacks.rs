//! Unwinds the stacks of stopped threads, and names their frames.
//!
//! A caller is found by the module's `.eh_frame`, or else by the frame pointer, which Go keeps.

use std::collections::BTreeMap;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::path::PathBuf;

use gimli::{BaseAddresses, CfaRule, EhFrame, LittleEndian, RegisterRule, UnwindContext, UnwindSection};
use object::{Object, ObjectSection, ObjectSymbol};
use rustix::fs::OFlags;

use super::symbols::{Segment, demangle};
use crate::arch::{Processor, Registers, StackFrame, frames};
use crate::ids::Tid;
use crate::kernel::procfs::{Mapping, MemoryMaps, thread_name};
use crate::kernel::{Memory, ThreadPath};
use crate::process::Thread;

const MAX_FRAMES: usize = 16;
/// Of a node's distinct stacks, those with the most frames are shown.
const MAX_STACKS: usize = 6;

/// The modules that were read for some stacks, by their paths.
type Modules = BTreeMap<String, Option<DebugInfo>>;

/// What a module says about its frames.
struct DebugInfo {
    symbols: addr2line::Loader,
    /// The addresses of each symbol. The loader would name a stripped function after the symbol before it.
    named: Vec<Range<u64>>,
    segments: Vec<Segment>,
    eh_frame_address: u64,
    eh_frame: Vec<u8>,
}

/// Threads with equal stacks.
struct StackGroup<'a> {
    frames: Vec<String>,
    first: &'a Thread,
    others: usize,
}

/// Where the threads of the node with this name are: for each distinct stack a heading, and its frames.
pub(crate) fn describe<'a>(node: &str, threads: impl Iterator<Item = &'a Thread>) -> Vec<String> {
    let mut modules = Modules::new();
    let mut groups: Vec<StackGroup<'_>> = Vec::new();
    for thread in threads {
        let frames = unwind(thread.tid, &mut modules);
        match groups.iter_mut().find(|group| group.frames == frames) {
            Some(group) => group.others += 1,
            None => groups.push(StackGroup { frames, first: thread, others: 0 }),
        }
    }
    groups.sort_by_key(|group| std::cmp::Reverse(group.frames.len()));
    let mut lines = Vec::new();
    for StackGroup { frames, first, others } in groups.into_iter().take(MAX_STACKS) {
        let name = thread_name(first.tid).unwrap_or_default();
        let others = if others > 0 { format!(", like {others} more,") } else { String::new() };
        lines.push(format!("{node} thread {} (`{name}`){others} is at:", first.own_tid));
        lines.extend(frames);
    }
    lines
}

/// The frames of one thread, while the world runs.
pub(crate) fn of_thread(thread: &Thread, processor: &mut Processor) -> Vec<String> {
    // The libraries that decompress debug information may ask the processor for its features.
    processor.allow_feature_queries();
    unwind(thread.tid, &mut Modules::new())
}

/// A line for each frame, like `#0 replay_log at store.c:9`.
fn unwind(tid: Tid, modules: &mut Modules) -> Vec<String> {
    let memory = Memory::of(tid);
    let maps = MemoryMaps::read(tid);
    let code: Vec<Mapping<'_>> = maps.iter().filter(|mapping| mapping.permissions.contains('x')).collect();
    let mut names = Vec::new();
    let mut knows_stack_pointer = true;
    let mut next = Registers::read(tid).map(|registers| registers.frame());
    while let Some(frame) = next.take()
        && names.len() < MAX_FRAMES
    {
        let is_innermost = names.is_empty();
        // A return address is behind its call.
        let at = if is_innermost {
            frame.instruction_pointer
        } else {
            frames::code_address(frame.instruction_pointer).wrapping_sub(1)
        };
        if let Some(mapping) = code.iter().find(|mapping| mapping.addresses.contains(&at)) {
            let module = modules.entry(mapping.path.into()).or_insert_with(|| DebugInfo::read(tid, mapping.path));
            let offset = mapping.offset_of(at);
            names.extend(frame_names(module.as_ref(), mapping.path, offset));
            let by_rules = match module {
                Some(module) if knows_stack_pointer => module.caller(offset, frame, memory),
                _ => None,
            };
            knows_stack_pointer = by_rules.is_some() || frames::FRAME_POINTER_GIVES_STACK_POINTER;
            let caller = by_rules.unwrap_or_else(|| caller_by_frame_pointer(frame, memory));
            // A function whose return address is in a register may use no stack.
            let min_frame_bytes = u64::from(frame.link_register.is_none());
            next = caller.filter(|caller| caller.stack_pointer >= frame.stack_pointer.saturating_add(min_frame_bytes));
        } else if is_innermost && let Some(caller) = frames::caller_at_entry(frame, memory) {
            // It has called a bad pointer.
            names.push(format!("{at:#x}"));
            next = Some(caller);
        }
    }
    names.iter().enumerate().map(|(number, name)| format!("#{number} {name}")).collect()
}

/// The caller of a function that keeps a frame pointer.
fn caller_by_frame_pointer(frame: StackFrame, memory: Memory) -> Option<StackFrame> {
    let record: [u64; 2] = memory.read(frame.frame_pointer).ok()?;
    let [frame_pointer, return_address] = record;
    let stack_pointer = frame.frame_pointer + size_of_val(&record) as u64;
    Some(StackFrame { instruction_pointer: return_address, stack_pointer, frame_pointer, link_register: None })
}

/// The functions at an offset in a file, or else `FILE+0xADDRESS`.
fn frame_names(module: Option<&DebugInfo>, path: &str, offset: u64) -> Vec<String> {
    let address = module.and_then(|module| module.address(offset));
    let names = module.zip(address).map(|(module, address)| module.names(address)).unwrap_or_default();
    if !names.is_empty() {
        return names;
    }
    let file = path.rsplit('/').next().filter(|file| !file.is_empty()).unwrap_or("generated code");
    vec![format!("{file}+{:#x}", address.unwrap_or(offset))]
}

impl DebugInfo {
    fn read(tid: Tid, path: &str) -> Option<DebugInfo> {
        let opened = ThreadPath { tid, path: path.into() }.open(OFlags::empty())?;
        let path = PathBuf::from(format!("/proc/self/fd/{}", opened.as_raw_fd()));
        if !path.is_file() {
            return None;
        }
        let data = object::ReadCache::new(std::fs::File::open(&path).ok()?);
        let file = object::read::elf::ElfFile64::<object::Endianness, _>::parse(&data).ok()?;
        let eh_frame = file.section_by_name(".eh_frame");
        let symbols = file.symbols().chain(file.dynamic_symbols()).filter(ObjectSymbol::is_definition);
        Some(DebugInfo {
            symbols: addr2line::Loader::new(path).ok()?,
            named: symbols.map(|it| it.address()..it.address().saturating_add(it.size())).collect(),
            segments: file.segments().map(Segment::new).collect(),
            eh_frame_address: eh_frame.as_ref().map_or(0, |section| section.address()),
            eh_frame: eh_frame.and_then(|section| section.data().ok()).unwrap_or_default().to_vec(),
        })
    }

    /// The address, as the file counts it, of an offset in it.
    fn address(&self, offset: u64) -> Option<u64> {
        self.segments.iter().find_map(|segment| segment.address_of(offset))
    }

    /// The function at an address, after those that were inlined there.
    fn names(&self, address: u64) -> Vec<String> {
        let is_named = self.named.iter().any(|range| range.contains(&address));
        let symbol = if is_named { self.symbols.find_symbol(address).map(demangle) } else { None };
        let mut names = Vec::new();
        let mut frames = self.symbols.find_frames(address).ok();
        while let Some(frame) = frames.as_mut().and_then(|frames| frames.next().ok()?) {
            let function = frame.function.and_then(|it| Some(demangle(&it.raw_name().ok()?))).or(symbol.clone());
            let place = frame.location.and_then(|it| Some(format!(" at {}:{}", it.file?, it.line?)));
            names.extend(function.map(|function| function + &place.unwrap_or_default()));
        }
        if names.is_empty() { symbol.into_iter().collect() } else { names }
    }

    /// `None` if the module has no rules for the offset, and `Some(None)` at the end of the stack.
    fn caller(&self, offset: u64, frame: StackFrame, memory: Memory) -> Option<Option<StackFrame>> {
        let address = self.address(offset)?;
        let mut rules = EhFrame::new(&self.eh_frame, LittleEndian);
        rules.set_vendor(frames::VENDOR);
        let bases = BaseAddresses::default().set_eh_frame(self.eh_frame_address);
        let mut context = UnwindContext::new();
        let row = rules.unwind_info_for_address(&bases, &mut context, address, EhFrame::cie_from_offset).ok()?;
        let CfaRule::RegisterAndOffset { register, offset } = *row.cfa() else { return None };
        let stack_pointer = match register {
            frames::STACK_POINTER => frame.stack_pointer.wrapping_add_signed(offset),
            frames::FRAME_POINTER => frame.frame_pointer.wrapping_add_signed(offset),
            _ => return None,
        };
        let saved = |register| match row.register(register) {
            RegisterRule::Offset(offset) => memory.read(stack_pointer.wrapping_add_signed(offset)).ok(),
            _ => None,
        };
        let Some(instruction_pointer) = saved(frames::RETURN_ADDRESS).or(frame.link_register) else {
            return Some(None);
        };
        let frame_pointer = saved(frames::FRAME_POINTER).unwrap_or(frame.frame_pointer);
        Some(Some(StackFrame { instruction_pointer, stack_pointer, frame_pointer, link_register: None }))
    }
}
