//! Writes the memory and the registers of a stopped process as an ELF core file, see core(5).

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use libc::{Elf64_Ehdr, Elf64_Phdr};
use object::elf::{ET_CORE, EV_CURRENT, NT_AUXV, NT_FILE, NT_PRSTATUS, PF_R, PF_W, PF_X, PT_LOAD, PT_NOTE};

use crate::arch::{ELF_MACHINE, GeneralRegisters, PAGE_BYTES, Registers};
use crate::ids::Pid;
use crate::kernel::Plain;
use crate::kernel::procfs::{Mapping, MemoryMaps, thread_name};
use crate::process::{Processes, Thread};

/// The magic number; 64 bits, little-endian, version 1.
const ELF_IDENT: [u8; 16] = *b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0";
/// The count of segments has 16 bits, its highest value is reserved, and the notes need one.
const MAX_MAPPINGS: usize = u16::MAX as usize - 2;
const BLOCK_BYTES: u64 = 16 * PAGE_BYTES;
const NOTE_NAME: &[u8] = b"CORE\0";
const NOTE_ALIGNMENT: usize = 4;

/// `struct elf_prstatus`.
#[derive(Clone, Copy)]
#[repr(C)]
struct StatusNote {
    signal: [i32; 4],
    pending_and_blocked: [u64; 2],
    pid: i32,
    parent_group_and_session: [i32; 3],
    times: [libc::timeval; 4],
    registers: GeneralRegisters,
    has_floating_point: i32,
    _padding: i32,
}

// SAFETY: integers without gaps.
unsafe impl Plain for StatusNote {}

/// Writes `core.PROGRAM.PID` for the process of a main thread into a folder, and returns its path.
pub(crate) fn write(main: &Thread, processes: &Processes, folder: &Path) -> io::Result<PathBuf> {
    let program = thread_name(main.tid)?.replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    let mut path = folder.join(format!("core.{program}.{}", main.own_tid));
    while path.exists() {
        path.as_mut_os_string().push("+");
    }
    let file = File::options().write(true).create_new(true).mode(0o600).open(&path)?;
    write_content(main.process, processes, &file)?;
    Ok(path)
}

/// The file has its header, the headers of the segments, the notes, and then the memory.
fn write_content(process: Pid, processes: &Processes, file: &File) -> io::Result<()> {
    let maps = MemoryMaps::read(process.into());
    let readable = maps.iter().filter(|it| it.permissions.starts_with('r') && !it.path.starts_with("[vvar"));
    let mappings: Vec<Mapping<'_>> = readable.take(MAX_MAPPINGS).collect();
    let notes = notes(process, processes, &mappings)?;
    let segment_count = mappings.len() + 1;
    let notes_header = Elf64_Phdr {
        p_type: PT_NOTE,
        p_offset: (size_of::<Elf64_Ehdr>() + segment_count * size_of::<Elf64_Phdr>()) as u64,
        p_filesz: notes.len() as u64,
        p_align: NOTE_ALIGNMENT as u64,
        ..Plain::zeroed()
    };
    let mut head = [file_header(segment_count).as_bytes(), notes_header.as_bytes()].concat();
    let memory = File::open(format!("/proc/{process}/mem"))?;
    let mut end = (notes_header.p_offset + notes_header.p_filesz).next_multiple_of(PAGE_BYTES);
    for mapping in &mappings {
        let segment = segment_header(mapping, end);
        copy_segment(&segment, &memory, file)?;
        head.extend(segment.as_bytes());
        end += segment.p_filesz;
    }
    head.extend(notes);
    file.write_all_at(&head, 0)?;
    file.set_len(end)
}

fn file_header(segment_count: usize) -> Elf64_Ehdr {
    Elf64_Ehdr {
        e_ident: ELF_IDENT,
        e_type: ET_CORE,
        e_machine: ELF_MACHINE,
        e_version: EV_CURRENT.into(),
        e_phoff: size_of::<Elf64_Ehdr>() as u64,
        e_ehsize: size_of::<Elf64_Ehdr>() as u16,
        e_phentsize: size_of::<Elf64_Phdr>() as u16,
        e_phnum: segment_count as u16,
        ..Plain::zeroed()
    }
}

fn segment_header(Mapping { addresses, permissions, path, .. }: &Mapping<'_>, offset: u64) -> Elf64_Phdr {
    // A debugger reads code and shared files from the files.
    let is_in_file = permissions.contains(['x', 's']) && path.starts_with('/') && !path.ends_with("(deleted)");
    let size = addresses.end - addresses.start;
    let flag = |letter: char, flag: u32| if permissions.contains(letter) { flag } else { 0 };
    Elf64_Phdr {
        p_type: PT_LOAD,
        p_flags: flag('r', PF_R) | flag('w', PF_W) | flag('x', PF_X),
        p_offset: offset,
        p_vaddr: addresses.start,
        p_paddr: 0,
        p_filesz: if is_in_file { 0 } else { size },
        p_memsz: size,
        p_align: PAGE_BYTES,
    }
}

/// Blocks of zeros become holes.
fn copy_segment(segment: &Elf64_Phdr, memory: &File, file: &File) -> io::Result<()> {
    let mut block = vec![0; BLOCK_BYTES as usize];
    for at in (0..segment.p_filesz).step_by(block.len()) {
        let wanted = (segment.p_filesz - at).min(BLOCK_BYTES) as usize;
        let length = memory.read_at(&mut block[..wanted], segment.p_vaddr + at).unwrap_or(0);
        if block[..length].iter().any(|byte| *byte != 0) {
            file.write_all_at(&block[..length], segment.p_offset + at)?;
        }
    }
    Ok(())
}

fn notes(process: Pid, processes: &Processes, mappings: &[Mapping<'_>]) -> io::Result<Vec<u8>> {
    let mut notes = Vec::new();
    for thread in processes.threads_of(process) {
        let Some(registers) = Registers::read(thread.tid) else { continue };
        let status = StatusNote { pid: thread.own_tid.into(), registers: registers.general(), ..Plain::zeroed() };
        append_note(&mut notes, NT_PRSTATUS, status.as_bytes());
    }
    append_note(&mut notes, NT_AUXV, &std::fs::read(format!("/proc/{process}/auxv"))?);
    append_note(&mut notes, NT_FILE, &mapped_files(mappings));
    Ok(notes)
}

fn append_note(notes: &mut Vec<u8>, kind: u32, content: &[u8]) {
    let header = [NOTE_NAME.len() as u32, content.len() as u32, kind];
    for part in [header.as_bytes(), NOTE_NAME, content] {
        notes.extend(part);
        notes.resize(notes.len().next_multiple_of(NOTE_ALIGNMENT), 0);
    }
}

/// The content of `NT_FILE`: all ranges, and then all paths.
fn mapped_files(mappings: &[Mapping<'_>]) -> Vec<u8> {
    let files = Vec::from_iter(mappings.iter().filter(|mapping| mapping.path.starts_with('/')));
    let mut content = [files.len() as u64, PAGE_BYTES].as_bytes().to_vec();
    for file in &files {
        content.extend([file.addresses.start, file.addresses.end, file.offset / PAGE_BYTES].as_bytes());
    }
    for file in &files {
        content.extend(file.path.bytes());
        content.push(0);
    }
    content
}
