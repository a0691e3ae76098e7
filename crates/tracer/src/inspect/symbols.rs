//! Finds the functions of an ELF file: those with symbols, and those that only its unwind table
//! or the table of Go lists.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use object::elf::STT_FUNC;
use object::read::elf::ElfFile64;
use object::{Endianness, Object, ObjectSection, ObjectSegment, ObjectSymbol};

use super::go_functions::{self, GoRuntime};

/// An executable or a shared library.
#[derive(Default)]
pub struct Module {
    /// The name of its file.
    pub name: String,
    /// Sorted by offset.
    pub functions: Vec<Function>,
    /// Set for a Go program, with the addresses of its Go functions outside the runtime.
    go_runtime: Option<(GoRuntime, BTreeSet<u64>)>,
}

/// A function in a [`Module`].
pub struct Function {
    /// Where it begins in the file, and in the program if that is loaded at address 0.
    pub offset: u64,
    address: u64,
    /// The start of its code: enough for the breakpoint of any processor.
    pub first_bytes: [u8; 4],
    symbols: Vec<FunctionSymbol>,
    /// It is only a line within a function, which can have a breakpoint in the same way.
    pub is_line: bool,
}

struct FunctionSymbol {
    mangled: Box<str>,
    path: OnceCell<String>,
}

impl FunctionSymbol {
    fn new(mangled: &str) -> FunctionSymbol {
        FunctionSymbol { mangled: mangled.into(), path: OnceCell::new() }
    }

    fn path(&self) -> &str {
        self.path.get_or_init(|| demangle(&self.mangled))
    }
}

impl Function {
    pub(crate) fn has_name(&self) -> bool {
        !self.symbols.is_empty()
    }
}

/// A part of a file that is loaded.
pub(crate) struct Segment {
    address: u64,
    offset: u64,
    size: u64,
}

impl Segment {
    pub fn new<'data>(segment: impl ObjectSegment<'data>) -> Segment {
        let (offset, size) = segment.file_range();
        Segment { address: segment.address(), offset, size }
    }

    pub fn address_of(&self, offset: u64) -> Option<u64> {
        let distance = offset.checked_sub(self.offset).filter(|distance| *distance < self.size)?;
        self.address.checked_add(distance)
    }

    fn offset_of(&self, address: u64) -> Option<u64> {
        let distance = address.checked_sub(self.address).filter(|distance| *distance < self.size)?;
        self.offset.checked_add(distance)
    }
}

/// The start of an `.eh_frame_hdr` as all linkers write it: version 1, and numbers of four bytes.
const UNWIND_TABLE_HEADER: [u8; 4] = [1, 0x1b, 0x03, 0x3b];

/// Compilers add these to the name of a function that they have specialised.
const CLONE_SUFFIXES: [&str; 4] = [".isra.", ".constprop.", ".lto_priv.", ".llvm."];

impl Module {
    /// Reads a file. One that is not ELF has no functions.
    pub fn parse(name: &str, data: &[u8]) -> Module {
        Module { name: name.into(), functions: functions(data).unwrap_or_default(), go_runtime: go_runtime(data) }
    }

    /// Go's runtime in a process that has this function at this address. `None` for C code, and for the
    /// runtime's own helpers, whose names may have no package: they may run outside any goroutine.
    pub(super) fn go_runtime(&self, function: &Function, address: u64) -> Option<GoRuntime> {
        let (runtime, own_functions) = self.go_runtime.as_ref()?;
        own_functions.contains(&function.address).then(|| runtime.moved_by(address.wrapping_sub(function.address)))
    }

    /// The index of the function that begins at this offset.
    pub fn find(&self, offset: u64) -> Option<usize> {
        self.functions.binary_search_by_key(&offset, |function| function.offset).ok()
    }

    /// The name of a function as plans write it: its path, or `MODULE+0xADDRESS` if it has no symbol.
    pub fn show(&self, function: &Function) -> String {
        function.symbols.first().map_or_else(|| format!("{}+{:#x}", self.name, function.address), |it| it.path().into())
    }

    /// The indices of the functions with this name. A path may leave out its first segments.
    pub fn named(&self, name: &str) -> BTreeSet<usize> {
        let address =
            name.strip_prefix(&self.name).and_then(|it| u64::from_str_radix(it.strip_prefix("+0x")?, 16).ok());
        // Demangling is slow, and a plain last segment is in the mangled name too.
        let last = name.rsplit("::").next().filter(|it| it.chars().all(|c| c.is_ascii_alphanumeric() || c == '_'));
        let is_named = |symbol: &FunctionSymbol| {
            let has_path = || symbol.path().strip_suffix(name).is_some_and(|it| it.is_empty() || it.ends_with("::"));
            let may_match = if symbol.mangled.starts_with('_') {
                symbol.path.get().is_some() || symbol.mangled.contains(last.unwrap_or_default())
            } else {
                symbol.mangled.starts_with(name)
            };
            *symbol.mangled == *name || (may_match && has_path())
        };
        if address.is_none() && name.contains("+0x") {
            return BTreeSet::new();
        }
        let matches = |function: &Function| match address {
            Some(address) => function.address == address,
            None => function.symbols.iter().any(is_named),
        };
        (0..self.functions.len()).filter(|index| matches(&self.functions[*index])).collect()
    }

    /// Adds the lines of those of these functions that are in Go, which changes all indices. Returns
    /// the offset and the name of each line. `jump_targets` finds where else a thread may enter one.
    pub(crate) fn add_go_lines(
        &mut self,
        functions: &BTreeSet<usize>,
        data: &[u8],
        jump_targets: fn(&[u8]) -> Vec<u64>,
    ) -> Vec<(u64, String)> {
        let functions = functions.iter().map(|index| &self.functions[*index]);
        let offsets = BTreeMap::from_iter(functions.map(|function| (function.address, function.offset)));
        let file = ElfFile64::<Endianness>::parse(data).ok();
        let Some((table, text)) = file.as_ref().and_then(go_table) else { return Vec::new() };
        let mut names = Vec::new();
        for (start, lines) in go_functions::lines(table, text, |address| offsets.contains_key(&address)) {
            let code = data.get(offsets[&start] as usize..).unwrap_or_default();
            let length = lines.last().map_or(0, |line| line.distance as usize);
            let targets = jump_targets(code.get(..length).unwrap_or_default());
            for distance in lines.iter().map(|line| line.distance).chain(targets) {
                let Some(&first_bytes) = code.get(distance as usize..).and_then(<[u8]>::first_chunk) else { continue };
                let offset = offsets[&start] + distance;
                let address = start.wrapping_add(distance);
                self.functions.push(Function { offset, address, first_bytes, symbols: Vec::new(), is_line: true });
                names.push((offset, lines[lines.partition_point(|line| line.distance <= distance) - 1].name.clone()));
            }
        }
        self.functions.sort_by_key(|function| function.offset);
        self.functions.dedup_by_key(|function| function.offset);
        names
    }
}

fn functions(data: &[u8]) -> Option<Vec<Function>> {
    let file = ElfFile64::<Endianness>::parse(data).ok()?;
    let symbols = file.symbols().chain(file.dynamic_symbols()).filter(|it| it.elf_symbol().st_type() == STT_FUNC);
    let named = symbols.filter(ObjectSymbol::is_definition).map(|it| (it.address(), it.name().ok()));
    // V8 copies these to where no breakpoint would be recognised.
    let named =
        named.filter(|(_, name)| name.is_none_or(|it| !it.starts_with("Builtins_") && !it.contains("embedded_blob")));
    let mut starts: Vec<(u64, Option<&str>)> = named.collect();
    if let Some(section) = file.section_by_name(".eh_frame_hdr")
        && let Some(table) = section.data().ok()?.strip_prefix(&UNWIND_TABLE_HEADER).and_then(|rest| rest.get(8..))
    {
        // Each entry has the distances from the section to a function and to its unwind rules.
        let distances = table.as_chunks::<4>().0.iter().step_by(2).map(|bytes| i32::from_le_bytes(*bytes));
        starts.extend(distances.map(|distance| (section.address().wrapping_add_signed(distance.into()), None)));
    }
    if file.symbol_table().is_none()
        && let Some((table, text)) = go_table(&file)
    {
        let functions = go_functions::read(table, text);
        starts.extend(functions.into_iter().flatten().map(|(address, name)| (address, Some(name))));
    }
    starts.sort_unstable();
    starts.dedup();
    let segments: Vec<Segment> = file.segments().map(Segment::new).collect();
    let function = |names: &[(u64, Option<&str>)]| {
        let (address, _) = names[0];
        let offset = segments.iter().find_map(|segment| segment.offset_of(address))?;
        let first_bytes = *data.get(offset as usize..)?.first_chunk()?;
        let symbols = names.iter().filter_map(|(_, name)| name.map(FunctionSymbol::new)).collect();
        Some(Function { offset, address, first_bytes, symbols, is_line: false })
    };
    let mut functions: Vec<Function> = starts.chunk_by(|a, b| a.0 == b.0).filter_map(function).collect();
    functions.sort_by_key(|function| function.offset);
    Some(functions)
}

fn go_runtime(data: &[u8]) -> Option<(GoRuntime, BTreeSet<u64>)> {
    let file = ElfFile64::<Endianness>::parse(data).ok()?;
    let (table, text) = go_table(&file)?;
    let own_functions = go_functions::read(table, text)?.into_iter().map(|(address, _)| address);
    Some((go_functions::runtime(table, text)?, own_functions.collect()))
}

/// The table of a Go program, and the start of its Go code if that is known.
fn go_table<'data>(file: &ElfFile64<'data, Endianness>) -> Option<(&'data [u8], Option<u64>)> {
    let table = file.section_by_name(".gopclntab").or(file.section_by_name(".data.rel.ro.gopclntab"))?;
    // The system's linker, which adds `.init`, puts C code first.
    let text = if file.section_by_name(".init").is_none() { file.section_by_name(".text") } else { None };
    let module = file.section_by_name(".go.module").and_then(|section| section.data().ok());
    Some((table.data().ok()?, module.and_then(go_functions::text_start).or(text.map(|text| text.address()))))
}

/// The path of a function of C, C++ or Rust, without its parameters and its hash.
pub(crate) fn demangle(symbol: &str) -> String {
    let symbol = CLONE_SUFFIXES.iter().fold(symbol, |name, suffix| name.split(suffix).next().unwrap_or(name));
    if let Ok(path) = rustc_demangle::try_demangle(symbol) {
        return format!("{path:#}");
    }
    let options = cpp_demangle::DemangleOptions::new().no_params().no_return_type();
    let parsed = if symbol.starts_with("_Z") { cpp_demangle::Symbol::new(symbol).ok() } else { None };
    parsed.and_then(|parsed| parsed.demangle(&options).ok()).unwrap_or_else(|| symbol.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_lose_their_parameters_hashes_and_suffixes() {
        assert_eq!(demangle("_ZN5store3Log6AppendEPKcm"), "store::Log::Append");
        assert_eq!(demangle("_ZN5store3log6append17h0123456789abcdefE"), "store::log::append");
        assert_eq!(demangle("append.isra.0"), "append");
    }

    #[test]
    fn a_function_is_found_by_the_end_of_its_path_and_by_its_address() {
        let module = Module::parse("tests", &std::fs::read("/proc/self/exe").unwrap());
        let found = module.named("symbols::demangle");
        let function = &module.functions[*found.first().unwrap()];
        assert_eq!(module.show(function), "tracer::inspect::symbols::demangle");
        assert_eq!(module.named(&format!("tests+{:#x}", function.address)), found);
        assert!(
            module.named("ymbols::demangle").is_empty() && Module::parse("text", b"#!/bin/sh").functions.is_empty()
        );
    }
}
