//! Reads the functions and lines of a Go program from `.gopclntab`, which even a stripped one needs
//! for its stack traces. All numbers are little-endian.

use std::collections::BTreeMap;
use std::ffi::CStr;

/// Where the parts of one version of the table are.
struct TableLayout<'a> {
    /// Pairs of an address and an offset into `records`.
    entries: &'a [u8],
    /// Each begins with the address, and four bytes of offset into `names`.
    records: &'a [u8],
    names: &'a [u8],
    /// The bytes of an address or an offset in `entries`.
    width: usize,
    /// What addresses are relative to.
    base: u64,
    /// Read only since Go 1.18.
    lines: Option<LineTables<'a>>,
}

struct LineTables<'a> {
    /// The offsets into `files`, for one compilation unit after another.
    units: &'a [u8],
    files: &'a [u8],
    /// For each function, how its file and its line change from one instruction to the next.
    changes: &'a [u8],
    /// The unit of distances in `changes`.
    instruction_bytes: u64,
}

/// An instruction that belongs to another line than the one before it.
pub struct GoLine {
    /// From the start of its function.
    pub distance: u64,
    /// Like `shop.Pay at pay.go:7`. Code that was inlined from another file has the line of its call.
    pub name: String,
}

/// The addresses of the runtime's functions with which a goroutine is held.
#[derive(Clone, Copy)]
pub(super) struct GoRuntime {
    pub debug_call: u64,
    pub enter_blocking: u64,
    pub exit_blocking: u64,
}

impl GoRuntime {
    /// The addresses in a process that has loaded the program at this distance from those in its file.
    pub fn moved_by(self, distance: u64) -> GoRuntime {
        GoRuntime {
            debug_call: self.debug_call.wrapping_add(distance),
            enter_blocking: self.enter_blocking.wrapping_add(distance),
            exit_blocking: self.exit_blocking.wrapping_add(distance),
        }
    }
}

/// Where the runtime's `_func` has `pcfile`, `pcln` and `cuOffset`.
const FILES_FIELD: usize = 20;
const LINES_FIELD: usize = 24;
const UNIT_FIELD: usize = 32;
/// Further ones are left out.
const MAX_LINES_PER_FUNCTION: usize = 2_000;

/// Functions with longer names are left out, so that a damaged table cannot need much memory.
const MAX_NAME_BYTES: usize = 1024;

/// The address and name of each function outside the runtime. `text` is the start of the Go code, if known.
pub fn read(table: &[u8], text: Option<u64>) -> Option<Vec<(u64, &str)>> {
    let layout = TableLayout::parse(table, text)?;
    Some(layout.own_functions().map(|(address, name, _)| (address, name)).collect())
}

/// `None` before Go 1.17.
pub(super) fn runtime(table: &[u8], text: Option<u64>) -> Option<GoRuntime> {
    let layout = TableLayout::parse(table, text)?;
    // A wrapper for assembly code has the same name, and comes later.
    let find = |wanted: &str| layout.functions().find(|(_, name, _)| *name == wanted).map(|(address, ..)| address);
    Some(GoRuntime {
        debug_call: find("runtime.debugCallV2")?,
        enter_blocking: find("runtime.entersyscallblock")?,
        exit_blocking: find("runtime.exitsyscall")?,
    })
}

/// The address and the lines of each of these functions that is wanted.
pub fn lines(table: &[u8], text: Option<u64>, is_wanted: impl Fn(u64) -> bool) -> BTreeMap<u64, Vec<GoLine>> {
    let Some(layout) = TableLayout::parse(table, text) else { return BTreeMap::new() };
    let Some(tables) = &layout.lines else { return BTreeMap::new() };
    let mut lines = BTreeMap::new();
    for (address, name, record) in layout.own_functions().filter(|(address, ..)| is_wanted(*address)) {
        lines.entry(address).or_insert_with(|| tables.lines(name, record).unwrap_or_default());
    }
    lines
}

/// The start of the Go code, from the section `.go.module`. Since Go 1.26 the table does not have it.
pub(super) fn text_start(module: &[u8]) -> Option<u64> {
    // The fields `minpc` and `text` of the runtime's `moduledata`. If they differ, the layout has changed.
    let first_function = number(module, 160, 8)?;
    let text = number(module, 176, 8)?;
    (text != 0 && text == first_function).then_some(text)
}

impl<'a> TableLayout<'a> {
    fn parse(table: &'a [u8], text: Option<u64>) -> Option<TableLayout<'a>> {
        let header = |index: usize| number(table, 8 + 8 * index, 8);
        let part = |index| table.get(header(index)? as usize..);
        let oldest =
            TableLayout { entries: table.get(16..)?, records: table, names: table, width: 8, base: 0, lines: None };
        let mut layout = match number(table, 0, 4)? {
            // Go 1.2, Go 1.16, and Go 1.18 with its successors.
            0xffff_fffb => oldest,
            0xffff_fffa => TableLayout { entries: part(6)?, records: part(6)?, names: part(2)?, ..oldest },
            0xffff_fff0 | 0xffff_fff1 => {
                let base = header(2).filter(|start| *start != 0).or(text)?;
                let instruction_bytes = number(table, 6, 1)?;
                let lines = Some(LineTables { units: part(4)?, files: part(5)?, changes: part(6)?, instruction_bytes });
                TableLayout { entries: part(7)?, records: part(7)?, names: part(3)?, width: 4, base, lines }
            }
            _ => return None,
        };
        let entry_bytes = (header(0)? as usize).saturating_mul(2 * layout.width);
        layout.entries = layout.entries.get(..entry_bytes).unwrap_or(layout.entries);
        Some(layout)
    }

    /// Those outside the runtime.
    fn own_functions(&self) -> impl Iterator<Item = (u64, &'a str, &'a [u8])> {
        let is_runtime =
            |name: &str| !name.contains('.') || name.starts_with("runtime") || name.starts_with("internal/");
        self.functions().filter(move |(_, name, _)| !is_runtime(name))
    }

    /// The address, name and record of each function.
    fn functions(&self) -> impl Iterator<Item = (u64, &'a str, &'a [u8])> {
        self.entries.chunks_exact(2 * self.width).filter_map(|entry| {
            let address = self.base.checked_add(number(entry, 0, self.width)?)?;
            let record = self.records.get(number(entry, self.width, self.width)? as usize..)?;
            let name = name_at(self.names, number(record, self.width, 4)?)?;
            Some((address, name, record))
        })
    }
}

impl LineTables<'_> {
    fn lines(&self, name: &str, record: &[u8]) -> Option<Vec<GoLine>> {
        let files = self.values(number(record, FILES_FIELD, 4)?)?;
        let &(_, own_file) = files.first()?;
        let index = number(record, UNIT_FIELD, 4)? as usize + usize::try_from(own_file).ok()?;
        let file_name = name_at(self.files, number(self.units, 4 * index, 4)?)?.rsplit('/').next()?;
        let mut own_line = 0;
        let mut lines = Vec::new();
        for (distance, line) in self.values(number(record, LINES_FIELD, 4)?)? {
            let (_, file) = files[files.partition_point(|(start, _)| *start <= distance) - 1];
            if file == own_file {
                own_line = line;
            }
            lines.push(GoLine { distance, name: format!("{name} at {file_name}:{own_line}") });
        }
        Some(lines)
    }

    /// Each value with the distance from which it holds. The table has pairs of a change in zigzag
    /// encoding and a length. It ends at a change of 0, unless that is the first.
    fn values(&self, offset: u64) -> Option<Vec<(u64, i32)>> {
        if offset == 0 {
            return None;
        }
        let mut bytes = self.changes.get(offset as usize..)?;
        let mut values = Vec::new();
        let mut value = -1_i32;
        let mut distance = 0;
        while values.len() < MAX_LINES_PER_FUNCTION {
            let change = take_varint(&mut bytes)?;
            if change == 0 && !values.is_empty() {
                break;
            }
            value = value.wrapping_add((change >> 1) as i32 ^ -((change & 1) as i32));
            values.push((distance, value));
            distance += u64::from(take_varint(&mut bytes)?) * self.instruction_bytes;
        }
        Some(values)
    }
}

fn take_varint(bytes: &mut &[u8]) -> Option<u32> {
    let last = bytes.iter().take(5).position(|byte| byte & 0x80 == 0)?;
    let digits = bytes.split_off(..=last)?;
    Some(digits.iter().rev().fold(0, |value, byte| value << 7 | u32::from(byte & 0x7f)))
}

fn name_at(names: &[u8], offset: u64) -> Option<&str> {
    let name = names.get(offset as usize..)?;
    CStr::from_bytes_until_nul(&name[..name.len().min(MAX_NAME_BYTES)]).ok()?.to_str().ok()
}

fn number(bytes: &[u8], at: usize, width: usize) -> Option<u64> {
    let mut word = [0; 8];
    word[..width].copy_from_slice(bytes.get(at..at + width)?);
    Some(u64::from_le_bytes(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_start_of_the_code_is_read_only_from_a_known_layout() {
        // `findfunctab`, `minpc`, `maxpc`, `text` and `etext` of an etcd that Go 1.26 has built.
        let fields = [0x01d2_0cc8_u64, 0x0040_24c0, 0x00fd_13e1, 0x0040_24c0, 0x00fd_13f0];
        let module = [vec![0; 152], fields.map(u64::to_le_bytes).concat()].concat();
        assert_eq!(text_start(&module), Some(0x0040_24c0));
        assert_eq!(text_start(&module[8..]), None);
        assert_eq!(text_start(&module[..180]), None);
    }
}
