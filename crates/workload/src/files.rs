//! `files`: clients on different mounts write and read the same files, and measure I/O on files of
//! their own.
//!
//! **Object**: a file system. **Guarantees under test**: close-to-open consistency, atomic rename,
//! and that synced data survives. **Anomalies**: stale, corrupt, missing and unreadable files.
//! **Final reads**: every shared file and every new file, on every mount.

use base::mix;
use history::{Datum, Function, Invocation};
use plan::reference::field;
use plan::{Size, Table};

use crate::choice::{Choice, keys_field, value};
use crate::{Generator, Workload};

/// The registry's entry.
pub static FILES: Workload = Workload {
    name: "files",
    object: "files",
    about: "clients write, rename and read files on mounts of one file system, and measure its I/O",
    reveals: "stale or corrupt contents, renames that are not atomic, synced files that are lost",
    functions: &[Function::Write, Function::Read, Function::Submit],
    options: &[
        keys_field("8", "How many shared files are written in place, and how many are replaced by a rename."),
        field("file_size", "a size", "\"16MiB\"", "The data file of each process, on which I/O is measured."),
        field("seq_block", "a size", "\"1MiB\"", "The bytes of one sequential read or write."),
        field("rand_block", "a size", "\"4KiB\"", "The bytes of one random read or write."),
        field(
            "batch",
            "a whole number",
            "256",
            "The calls in a batch of random I/O. A metadata batch has a tenth as many files.",
        ),
        field("direct", "`true` or `false`", "false", "Whether data files are opened with `O_DIRECT`."),
        field(
            "sync",
            "`true` or `false`",
            "true",
            "Whether a file that is written in place is synced before it is closed. With `false`, a fault may lose it legitimately.",
        ),
    ],
    build: |section, seed| {
        let shares = MIX_NAMES.map(|name| if name == "read" { (name, 0.4) } else { crate::mix::declared(name) });
        let choice = Choice::from_plan(section, seed, shares, FILES.options);
        let io = io_settings(section);
        let sync = section.or_declared::<bool>(FILES.options, "sync");
        let seed = seed.derive("files").0;
        Some(Box::new(FilesGenerator { choice: choice?, io: io?, sync, seed, created: Vec::new() }))
    },
};

const MIX_NAMES: [&str; 9] =
    ["read", "overwrite", "rename", "create", "seq-write", "seq-read", "rand-write", "rand-read", "metadata"];

/// The two ways in which shared files are written. Each is also the start of their names.
const SHARED: [&str; 2] = ["overwrite", "rename"];

/// Blocks are multiples of this, as `O_DIRECT` requires.
const SECTOR: u64 = 512;
const MAX_BLOCK: u64 = 64 << 20;
/// A client keeps four bytes for each random block of its data file.
const MAX_BLOCKS: u64 = 1 << 26;

struct FilesGenerator {
    choice: Choice<9>,
    /// The settings that every measured operation carries.
    io: Vec<(&'static str, Datum)>,
    sync: bool,
    seed: u64,
    /// The indexes of the operations that created a file.
    created: Vec<u64>,
}

impl Generator for FilesGenerator {
    fn invocation(&mut self, index: u64, _process: u32) -> Invocation {
        let key = self.choice.key(index);
        match MIX_NAMES[self.choice.function(index)] {
            "read" => read(&format!("{}-{key}", SHARED[(mix(self.seed, index) % 2) as usize])),
            "create" => {
                self.created.push(index);
                self.write("create", &new_file(index), value(index))
            }
            how if SHARED.contains(&how) => self.write(how, &format!("{how}-{key}"), value(index)),
            pattern => {
                let params = [("io", pattern.into()), ("seed", (mix(self.seed, index) as u32).into())];
                let fields = params.into_iter().chain(self.io.iter().cloned());
                Invocation::new(FILES.object, Function::Submit, 0, Datum::map(fields))
            }
        }
    }

    /// Creates the shared files before the load, because clients may cache negative lookups.
    fn initial_operations(&self) -> Vec<Invocation> {
        self.shared_files().map(|(how, file)| self.write(how, &file, Datum::Integer(0))).collect()
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let new = self.created.iter().copied().map(new_file);
        self.shared_files().map(|(_, file)| file).chain(new).map(|file| read(&file)).collect()
    }

    fn probe(&mut self, access: crate::Access, index: u64, _process: u32) -> Option<Invocation> {
        Some(match access {
            crate::Access::Write => self.write("create", &new_file(index), value(index)),
            crate::Access::Read => read("rename-0"),
        })
    }
}

impl FilesGenerator {
    fn shared_files(&self) -> impl Iterator<Item = (&'static str, String)> {
        self.choice.keys().flat_map(|key| SHARED.map(|how| (how, format!("{how}-{key}"))))
    }

    fn write(&self, how: &str, file: &str, version: Datum) -> Invocation {
        let fields = [("file", file.into()), ("how", how.into()), ("version", version)];
        let unsynced = (how == "overwrite" && !self.sync).then(|| ("sync", Datum::Word("false".into())));
        Invocation::new(FILES.object, Function::Write, 0, Datum::map(fields.into_iter().chain(unsynced)))
    }
}

fn read(file: &str) -> Invocation {
    Invocation::new(FILES.object, Function::Read, 0, Datum::map([("file", file.into())]))
}

fn new_file(index: u64) -> String {
    format!("new-{}", index + 1)
}

fn io_settings(section: &Table<'_>) -> Option<Vec<(&'static str, Datum)>> {
    let [size, seq, rand] =
        ["file_size", "seq_block", "rand_block"].map(|key| section.or_declared::<Size>(FILES.options, key).0);
    let batch = section.or_declared::<u64>(FILES.options, "batch");
    let direct = section.or_declared::<bool>(FILES.options, "direct");
    let divides = |part: u64, whole: u64| whole > 0 && part > 0 && whole.is_multiple_of(part);
    let rules = [
        ("rand_block", divides(SECTOR, rand), "choose a multiple of 512 bytes, like `4KiB`"),
        ("seq_block", divides(rand, seq) && seq <= MAX_BLOCK, "choose a multiple of `rand_block`, at most `64MiB`"),
        ("file_size", divides(seq, size), "choose a multiple of `seq_block`, like `16MiB`"),
        ("file_size", size / rand.max(1) <= MAX_BLOCKS, "choose at most 67 million times `rand_block`"),
        ("batch", (1..=1_000_000).contains(&batch), "choose from 1 to a million"),
    ];
    if let Some((key, _, help)) = rules.into_iter().find(|(_, holds, _)| !holds) {
        section.error(key, format!("`{key}` is out of range"), help);
        return None;
    }
    let numbers = [("size", size), ("seq_block", seq), ("rand_block", rand), ("batch", batch)];
    let numbers = numbers.map(|(name, number)| (name, Datum::Integer(number as i64)));
    Some(numbers.into_iter().chain([("direct", Datum::Word(direct.to_string().into()))]).collect())
}
