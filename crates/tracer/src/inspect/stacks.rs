//! Unwinds the stacks of stopped threads, and names their frames.
//!
//! A caller is found by the module's `.eh_frame`, or else by the frame pointer, which Go keeps.

use std::collections::BTreeMap;
use std::ops::Range;

use gimli::{BaseAddresses, CfaRule, EhFrame, LittleEndian, RegisterRule, UnwindContext, UnwindSection, X86_64};
use object::{Object, ObjectSection, ObjectSegment, ObjectSymbol};

use crate::inspect::symbols::demangle;
use crate::kernel;
use crate::world::World;

const MAX_FRAMES: usize = 16;
/// Of a node's distinct stacks, those with the most frames are shown.
const MAX_STACKS: usize = 6;

/// A line of `/proc/PID/maps`.
pub struct Mapping {
    pub addresses: Range<u64>,
    pub permissions: String,
    pub offset: u64,
    /// Empty if it is anonymous.
    pub path: String,
}

pub fn mappings(tid: i32) -> Vec<Mapping> {
    let parse = |line: &str| {
        let [range, permissions, offset, _, _, path] = *Vec::from_iter(line.splitn(6, ' ')) else { return None };
        let (hex, (start, end)) = (|text| u64::from_str_radix(text, 16).ok(), range.split_once('-')?);
        Some(Mapping {
            addresses: hex(start)?..hex(end)?,
            permissions: permissions.into(),
            offset: hex(offset)?,
            path: path.trim().into(),
        })
    };
    std::fs::read_to_string(format!("/proc/{tid}/maps")).unwrap_or_default().lines().filter_map(parse).collect()
}

/// The modules that were read for some stacks, by their paths.
type Modules = BTreeMap<String, Option<Module>>;

struct Module {
    symbols: addr2line::Loader,
    /// The addresses of each symbol. The loader would name a stripped function after the symbol before it.
    named: Vec<Range<u64>>,
    /// The address, the offset in the file and the size of each segment.
    segments: Vec<(u64, u64, u64)>,
    /// The address and the content of `.eh_frame`.
    unwind_rules: (u64, Vec<u8>),
}

/// The instruction, stack and frame pointers.
type Frame = [u64; 3];

impl World {
    /// Where the threads of a node are: for each distinct stack a heading, and its frames.
    pub fn thread_stacks(&self, node: usize) -> Vec<String> {
        let (mut modules, mut stacks) = (Modules::new(), Vec::<(Vec<String>, Vec<String>)>::new());
        for thread in self.threads.iter().filter(|thread| thread.node == node && thread.is_live()) {
            let name = std::fs::read_to_string(format!("/proc/{}/comm", thread.tid)).unwrap_or_default();
            let (name, stack) = (format!("{} (`{}`)", thread.own_tid, name.trim()), unwind(thread.tid, &mut modules));
            match stacks.iter_mut().find(|(known, _)| *known == stack) {
                Some((_, names)) => names.push(name),
                None => stacks.push((stack, vec![name])),
            }
        }
        stacks.sort_by_key(|(stack, _)| std::cmp::Reverse(stack.len()));
        let node = crate::name(node, self.options.nodes);
        let describe = |(stack, names): (Vec<String>, Vec<String>)| {
            let others = if names.len() > 1 { format!(", like {} more,", names.len() - 1) } else { String::new() };
            [format!("{node} thread {}{others} is at:", names[0])].into_iter().chain(stack)
        };
        stacks.into_iter().take(MAX_STACKS).flat_map(describe).collect()
    }

    /// The frames of a thread that is about to die.
    pub(crate) fn stack(&mut self, tid: i32) -> Vec<String> {
        // The libraries that decompress debug information may ask the processor for its features.
        self.cpuid.forbid_here(false);
        unwind(tid, &mut Modules::new())
    }
}

/// A line for each frame, like `#0 replay_log at store.c:9`.
fn unwind(tid: i32, modules: &mut Modules) -> Vec<String> {
    let (all, mut names) = (mappings(tid), Vec::new());
    let mut next = kernel::registers(tid).map(|it| [it.rip, it.rsp, it.rbp]);
    while let Some(frame @ [rip, rsp, rbp]) = next.filter(|_| names.len() < MAX_FRAMES) {
        // A return address is behind its call.
        let at = rip.wrapping_sub(u64::from(!names.is_empty()));
        let word = |address: u64| kernel::read_words(tid, address).map(|[word]| word);
        let Some(mapping) = all.iter().find(|it| it.addresses.contains(&at) && it.permissions.contains('x')) else {
            // After a call through a bad pointer, the return address is on top.
            next = word(rsp).filter(|_| names.is_empty()).map(|caller| [caller, rsp + 8, rbp]);
            names.extend(next.map(|_| format!("{rip:#x}")));
            continue;
        };
        let (offset, file) =
            (at - mapping.addresses.start + mapping.offset, mapping.path.rsplit('/').next().unwrap_or_default());
        let module = modules.entry(mapping.path.clone()).or_insert_with(|| Module::read(tid, &mapping.path)).as_ref();
        let located = module.and_then(|module| Some((module, module.address(offset)?)));
        let unnamed = format!(
            "{}+{:#x}",
            if file.is_empty() { "generated code" } else { file },
            located.map_or(offset, |it| it.1)
        );
        names.extend(
            located.map(|(module, address)| module.names(address)).filter(|it| !it.is_empty()).unwrap_or(vec![unnamed]),
        );
        let by_frame_pointer = || Some([word(rbp.checked_add(8)?)?, rbp + 16, word(rbp)?]);
        let by_rules = located.and_then(|(module, address)| module.caller(address, frame, &word));
        next = by_rules.unwrap_or_else(by_frame_pointer).filter(|caller| caller[1] > rsp);
    }
    names.iter().enumerate().map(|(number, name)| format!("#{number} {name}")).collect()
}

impl Module {
    fn read(tid: i32, path: &str) -> Option<Module> {
        let opened = crate::disk::ThreadPath { tid, path: path.into() }.open(rustix::fs::OFlags::empty())?;
        let path = std::path::PathBuf::from(format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(&opened)));
        let data = object::ReadCache::new(std::fs::File::open(Some(&path).filter(|path| path.is_file())?).ok()?);
        let file = object::read::elf::ElfFile64::<object::Endianness, _>::parse(&data).ok()?;
        let rules = file.section_by_name(".eh_frame").and_then(|it| Some((it.address(), it.data().ok()?.to_vec())));
        let segments = file.segments().map(|it| (it.address(), it.file_range().0, it.file_range().1)).collect();
        let symbols = file.symbols().chain(file.dynamic_symbols()).filter(ObjectSymbol::is_definition);
        let named = symbols.map(|it| it.address()..it.address().saturating_add(it.size())).collect();
        Some(Module {
            symbols: addr2line::Loader::new(path).ok()?,
            named,
            segments,
            unwind_rules: rules.unwrap_or_default(),
        })
    }

    /// The address, as the file counts it, of an offset in it.
    fn address(&self, offset: u64) -> Option<u64> {
        let within = |&(address, start, size): &(u64, u64, u64)| {
            address.checked_add(offset.checked_sub(start).filter(|it| *it < size)?)
        };
        self.segments.iter().find_map(within)
    }

    /// The function at an address, after those that were inlined there.
    fn names(&self, address: u64) -> Vec<String> {
        let is_named = self.named.iter().any(|range| range.contains(&address));
        let (mut names, symbol) = (Vec::new(), self.symbols.find_symbol(address).filter(|_| is_named).map(demangle));
        let mut frames = self.symbols.find_frames(address).ok();
        while let Some(frame) = frames.as_mut().and_then(|frames| frames.next().ok()?) {
            let function = frame.function.and_then(|it| Some(demangle(&it.raw_name().ok()?))).or(symbol.clone());
            let place = frame.location.and_then(|it| Some(format!(" at {}:{}", it.file?, it.line?)));
            names.extend(function.map(|function| function + &place.unwrap_or_default()));
        }
        if names.is_empty() { symbol.into_iter().collect() } else { names }
    }

    /// `None` if the module has no rules for the address, and `Some(None)` at the end of the stack.
    fn caller(&self, address: u64, [_, rsp, rbp]: Frame, word: &dyn Fn(u64) -> Option<u64>) -> Option<Option<Frame>> {
        let (rules, mut context) = (EhFrame::new(&self.unwind_rules.1, LittleEndian), UnwindContext::new());
        let bases = BaseAddresses::default().set_eh_frame(self.unwind_rules.0);
        let row = rules.unwind_info_for_address(&bases, &mut context, address, EhFrame::cie_from_offset).ok()?;
        let top = match *row.cfa() {
            CfaRule::RegisterAndOffset { register: X86_64::RSP, offset } => rsp.wrapping_add_signed(offset),
            CfaRule::RegisterAndOffset { register: X86_64::RBP, offset } => rbp.wrapping_add_signed(offset),
            _ => return None,
        };
        let saved = |register| match row.register(register) {
            RegisterRule::Offset(offset) => word(top.wrapping_add_signed(offset)),
            _ => None,
        };
        Some(saved(X86_64::RA).map(|caller| [caller, top, saved(X86_64::RBP).unwrap_or(rbp)]))
    }
}
