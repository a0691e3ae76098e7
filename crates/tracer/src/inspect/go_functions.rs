//! Reads the functions of a Go program from `.gopclntab`, which even a stripped one needs for its
//! stack traces. All numbers are little-endian.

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
}

/// Functions with longer names are left out, so that a damaged table cannot need much memory.
const MAX_NAME_BYTES: usize = 1024;

/// The address and name of each function outside the runtime. `text` is the start of the Go code, if known.
pub(super) fn read(table: &[u8], text: Option<u64>) -> Option<Vec<(u64, &str)>> {
    let header = |index: usize| number(table, 8 + 8 * index, 8);
    let part = |index| table.get(header(index)? as usize..);
    let layout = match number(table, 0, 4)? {
        // Go 1.2, Go 1.16, and Go 1.18 with its successors.
        0xffff_fffb => TableLayout { entries: table.get(16..)?, records: table, names: table, width: 8, base: 0 },
        0xffff_fffa => TableLayout { entries: part(6)?, records: part(6)?, names: part(2)?, width: 8, base: 0 },
        0xffff_fff0 | 0xffff_fff1 => {
            let base = header(2).filter(|start| *start != 0).or(text)?;
            TableLayout { entries: part(7)?, records: part(7)?, names: part(3)?, width: 4, base }
        }
        _ => return None,
    };
    let entries = layout.entries.chunks_exact(2 * layout.width).take(header(0)? as usize);
    let is_runtime = |name: &str| !name.contains('.') || name.starts_with("runtime") || name.starts_with("internal/");
    Some(entries.filter_map(|entry| layout.function(entry)).filter(|(_, name)| !is_runtime(name)).collect())
}

/// The start of the Go code, from the section `.go.module`. Since Go 1.26 the table does not have it.
pub(super) fn text_start(module: &[u8]) -> Option<u64> {
    // The fields `minpc` and `text` of the runtime's `moduledata`. If they differ, the layout has changed.
    let first_function = number(module, 160, 8)?;
    let text = number(module, 176, 8)?;
    (text != 0 && text == first_function).then_some(text)
}

impl<'a> TableLayout<'a> {
    fn function(&self, entry: &[u8]) -> Option<(u64, &'a str)> {
        let address = self.base.checked_add(number(entry, 0, self.width)?)?;
        let record = self.records.get(number(entry, self.width, self.width)? as usize..)?;
        let name = self.names.get(number(record, self.width, 4)? as usize..)?;
        let name = CStr::from_bytes_until_nul(&name[..name.len().min(MAX_NAME_BYTES)]).ok()?;
        Some((address, name.to_str().ok()?))
    }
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
