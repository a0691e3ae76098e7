//! Tests the disk model. Each case is a script for `script.c`, and every state in which a power cut
//! can leave its files.

#[path = "../harness/mod.rs"]
mod harness;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Duration;

use base::Seed;
use fault::{DamageKind, FileDamage};
use tracer::DiskModel::{Ext4, Posix};
use tracer::{DiskModel, HOME, Options, Program, World};

/// A case ends when it has shown all its states, but not before it had a chance to show others.
const MIN_CUTS: usize = 20;
const MAX_CUTS: usize = 300;

/// Every script starts with the durable file `a`, which is open and contains `old`. In a state,
/// `_` stands for a run of zeros.
#[rustfmt::skip]
const CASES: &[(DiskModel, &str, &[&str])] = &[
    // Writes and syncs
    (Ext4, "write 0 new", &["a=old", "a=new"]),
    (Ext4, "write 0 new; fsync", &["a=new"]),
    (Ext4, "write 0 new; sync-range; fsync .", &["a=old", "a=new"]),
    (Ext4, "write 0 new; sleep 35", &["a=new"]),
    (Ext4, "truncate 600; fsync; write 511 xy", &["a=old_", "a=old_x_", "a=old_y_", "a=old_xy_"]),
    (Ext4, "write 0 one; fsync-in-child; write 0 two", &["a=one", "a=two"]),
    (Ext4, "write 0 new; open a dsync; write 4096 end", &["a=old_end", "a=new_end"]),
    (Ext4, "write 0 new; rwf-dsync 4096 end", &["a=old_end", "a=new_end"]),
    (Ext4, "splice 0 new", &["a=old", "a=new"]),
    (Ext4, "sendfile 0 new", &["a=old", "a=new"]),
    (Ext4, "open a dsync; copy 0 new", &["a=new"]),
    (Ext4, "aio 0 new", &["a=old", "a=new"]),
    (Ext4, "aio-dsync 0 new", &["a=new"]),
    (Ext4, "punch 0 1", &["a=old", "a=_ld"]),
    // Mappings. A page of memory has up to 64 KiB.
    (Ext4, "truncate 70000; map; store 0 new; store 65536 end; msync 65536", &["a=old_end_", "a=new_end_"]),
    (Ext4, "map; store 0 one; fsync; store 0 two", &["a=one", "a=two"]),
    (Ext4, "allocate 200000; map; store 0 one; fsync; store 99999 two", &["a=one_", "a=one_two_"]),
    (Ext4, "map; store 0 new; sleep 35", &["a=new"]),
    (Ext4, "map read-only; unprotect; store 0 new", &["a=old", "a=new"]),
    // Sizes
    (Ext4, "write 3 1; write 4 2", &["a=old", "a=old1", "a=old12"]),
    (Posix, "write 3 1", &["a=old", "a=old_", "a=old1"]),
    (Ext4, "allocate 9; write 3 1", &["a=old", "a=old_", "a=old1_"]),
    (Ext4, "open a trunc; write 0 newer", &["a=old", "a=", "a=newer"]),
    (Ext4, "open a trunc; write 0 newer; fsync .", &["a=", "a=newer"]),
    (Ext4, "open a trunc; write 0 newer; close; fsync .", &["a=newer"]),
    // Names
    (Ext4, "open b; write 0 new; fsync", &["a=old b=new"]),
    (Posix, "open b; write 0 new; fsync", &["a=old", "a=old b=new"]),
    (Ext4, "open b; write 0 new; rename b a; fsync .", &["a=new"]),
    (Posix, "open b; write 0 new; rename b a; fsync .", &["a=", "a=_", "a=new"]),
    (Ext4, "open b; write 0 new; fsync; rename b a", &["a=old b=new", "a=new"]),
    (Ext4, "link a b; remove a", &["a=old", "a=old b=old", "b=old"]),
    (Posix, "link a b; remove a", &["", "a=old", "a=old b=old", "b=old"]),
    (Ext4, "remove a; sleep 5", &[""]),
    (Ext4, "open b; write 0 new; fsync; exchange a b", &["a=old b=new", "a=new b=old"]),
    (Ext4, "tmpfile; write 0 new; fsync; name b", &["a=old", "a=old b=new"]),
    (Posix, "mkdir d; open d/b; write 0 new; fsync; rename d/b a; fsync .", &["a=new"]),
    (Posix, "mkdir d; open d/b; write 0 new; fsync; fsync d", &["a=old", "a=old d/b=new"]),
    (Ext4, "mkdir d; rename a d/a; sync; remove d/a; remove d", &["d/a=old", ""]),
    (Posix, "mkdir d; link a d/a; sync; remove d/a; remove d; mkdir d; open d/a; fsync d; fsync .", &["a=old d/a="]),
];

type Test = fn(&mut Bench);

const TESTS: &[(&str, Test)] = &[
    ("a_failed_sync_drops_its_pages", failed_sync),
    ("a_power_cut_names_the_files_that_it_changed", changed_files),
    ("shared_memory_survives_a_kill_but_no_power_cut", shared_memory),
    ("numbers_times_and_listings_do_not_depend_on_the_machine", metadata),
    ("a_file_is_damaged_inside_its_data", damage),
    ("a_node_that_opens_the_files_of_another_is_named", foreign_files),
    ("a_power_cut_leaves_each_possible_state_and_no_other", states_after_power_cuts),
];

fn main() -> ExitCode {
    let folder = tempfile::tempdir().expect("a folder");
    // A process can have only one world, so the tests share it, and the first failure ends them.
    let mut bench = None;
    harness::run(&Vec::from_iter(TESTS.iter().map(|(name, _)| *name)), None, |chosen| {
        let (_, test) = TESTS.iter().find(|(name, _)| *name == chosen).expect("it is in the list");
        test(bench.get_or_insert_with(|| Bench::new(folder.path())));
        true
    })
}

fn states_after_power_cuts(bench: &mut Bench) {
    for (model, script, states) in CASES {
        bench.world.set_disk_model(*model);
        let state = |bench: &mut Bench| {
            bench.script(script);
            assert_eq!(bench.output(), "", "{script}");
            bench.world.power_off(0);
            files(&bench.data(), "").join(" ")
        };
        let expected = states.iter().map(ToString::to_string).collect();
        assert_eq!(bench.outcomes(states.len(), state), expected, "{model:?}: {script}");
    }
}

/// A world of two nodes, and the compiled `script.c`.
struct Bench {
    world: World,
    folder: PathBuf,
}

impl Bench {
    fn new(folder: &Path) -> Bench {
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/disk/script.c");
        let status = Command::new("cc").args(["-w", "-o"]).arg(folder.join("script")).arg(source).status();
        assert!(status.expect("a C compiler, which Rust needs for linking").success());
        let span = (Duration::from_millis(10), Duration::from_millis(10));
        let options = Options {
            seed: Seed(1),
            nodes: 2,
            folder: folder.to_path_buf(),
            latency: span,
            sync: span,
            shuffle: false,
            shortest_sleep: Duration::from_millis(1),
            power_cuts: true,
        };
        Bench { world: World::new(options).expect("this machine allows virtual time"), folder: folder.to_path_buf() }
    }

    fn data(&self) -> PathBuf {
        self.folder.join("nodes/n1/data")
    }

    fn log(&self) -> PathBuf {
        self.folder.join("nodes/n1/log")
    }

    /// Gives the first node a new disk with the file `a`.
    fn reset(&mut self) {
        self.world.new_disk(0);
        let _ = (std::fs::remove_dir_all(self.data()), std::fs::remove_file(self.log()));
        std::fs::create_dir_all(self.data())
            .and_then(|()| std::fs::write(self.data().join("a"), "old"))
            .expect("a file");
    }

    fn start(&mut self, node: usize, program: &str, args: &[&str]) -> tracer::ProgramId {
        let args = args.iter().map(ToString::to_string).collect();
        let dir = Path::new(HOME).join("nodes/n1/data");
        let program = Program { program: program.into(), args, env: Vec::new(), dir, log: self.log() };
        self.world.start(node, &program).expect("it starts")
    }

    fn pass(&mut self, millis: u64) {
        let until = self.world.now() + Duration::from_millis(millis);
        while self.world.now() < until {
            self.world.run_until(until).expect("time passes");
            while self.world.take_event().is_some() {}
        }
    }

    /// Runs a script on a new disk, for half a second longer than it sleeps.
    fn script(&mut self, script: &str) {
        self.reset();
        self.start(0, &format!("{HOME}/script"), &[&format!("open a; {script}")]);
        let last_sleep = script.rsplit_once("sleep ").and_then(|(_, seconds)| seconds.parse().ok());
        self.pass(500 + 1000 * last_sleep.unwrap_or(0));
    }

    /// The output of a shell command, which is killed if it takes more than three seconds.
    fn shell(&mut self, node: usize, command: &str) -> String {
        let _ = std::fs::remove_file(self.log());
        let shell = self.start(node, "/bin/sh", &["-c", command]);
        self.pass(3000);
        self.world.kill(shell);
        self.output()
    }

    fn output(&self) -> String {
        std::fs::read_to_string(self.log()).expect("a log")
    }

    /// Repeats a power cut until it has had this many different outcomes.
    fn outcomes(&mut self, count: usize, cut: impl Fn(&mut Bench) -> String) -> BTreeSet<String> {
        let mut outcomes = BTreeSet::new();
        for round in 1..=MAX_CUTS {
            outcomes.insert(cut(self));
            if round >= MIN_CUTS && outcomes.len() >= count {
                break;
            }
        }
        outcomes
    }
}

/// Every file below a folder, with its content.
fn files(folder: &Path, prefix: &str) -> Vec<String> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).expect("a folder").flatten() {
        let name = format!("{prefix}{}", entry.file_name().display());
        let Ok(mut bytes) = std::fs::read(entry.path()) else {
            found.extend(files(&entry.path(), &format!("{name}/")));
            continue;
        };
        bytes.dedup_by(|next, previous| (*next, *previous) == (0, 0));
        found.push(format!("{name}={}", String::from_utf8_lossy(&bytes).replace('\0', "_")));
    }
    found.sort();
    found
}

fn failed_sync(bench: &mut Bench) {
    bench.script("write 0 new; sleep 1; fsync a; sleep 1; fsync; write 4096 end; fsync");
    bench.world.fail_disk(0, true);
    bench.pass(1000);
    bench.world.fail_disk(0, false);
    bench.pass(40_000);
    assert_eq!(bench.output(), "fsync: Input/output error\n".repeat(2), "each open file hears of it once");
    assert_eq!(files(&bench.data(), ""), ["a=new_end"], "the page is still in memory");
    bench.world.power_off(0);
    assert_eq!(files(&bench.data(), ""), ["a=old_end"]);
}

fn changed_files(bench: &mut Bench) {
    let report = |bench: &mut Bench| {
        bench.script("link a b; sync; write 3 more; rename b c");
        let report = bench.world.power_off(0);
        format!("{}: {}", report.stats, report.files.join(", "))
    };
    let reports = bench.outcomes(4, report);
    let all_lost = "1 write (4 bytes) and 1 other change undone that no sync had covered: \
                    `data/a` has 3 bytes instead of 7, `data/b` is back, `data/c` is gone";
    assert!(reports.contains(all_lost), "{reports:#?}");
    assert!(reports.contains("nothing was undone; 2 changes survived without a sync: "), "{reports:#?}");
}

fn shared_memory(bench: &mut Bench) {
    bench.reset();
    assert_eq!(
        bench.shell(0, "touch /dev/shm/x; stat -fc %T /dev/shm; stat -c %d . /dev/shm | uniq | wc -l"),
        "tmpfs\n2\n"
    );
    assert_eq!([0, 1].map(|node| bench.shell(node, "ls /dev/shm")), ["x\n", ""]);
    bench.world.power_off(0);
    assert_eq!(bench.shell(0, "ls /dev/shm"), "");
}

fn metadata(bench: &mut Bench) {
    bench.reset();
    let command = "touch b c d e; first=$(stat -c %i e); rm e; sleep 2; echo x > e; ls -U | xargs; \
                   echo $(($(stat -c %i e) > first)) $(($(stat -c %Y e) - $(stat -c %Y b))) $(stat -c '%b %h' e); \
                   ln e f; rm e; stat -c %h f; touch -d @86400 f; stat -c %Y f";
    assert_eq!(bench.shell(0, command), "d b e a c\n1 2 8 1\n1\n86400\n");
}

fn damage(bench: &mut Bench) {
    let mut damaged = |kind, pattern: &str| {
        bench.script("open log; write 0 data; allocate 1000000");
        let done = bench
            .world
            .damage_file(0, &FileDamage::new(kind, Some(pattern.into())), &Default::default())
            .expect("it can be changed");
        let content = std::fs::read(bench.data().join("log")).expect("a file");
        bench.world.power_off(0);
        (done, content)
    };
    let (done, content) = damaged(DamageKind::FlipBit, "l*");
    assert!(done.is_some_and(|done| done.starts_with("`data/log` has bit")));
    assert_eq!(content.iter().zip(b"data").map(|(new, old)| (new ^ old).count_ones()).sum::<u32>(), 1);
    let (done, content) = damaged(DamageKind::Truncate, "log");
    assert_eq!(done, Some(format!("`data/log` was truncated from 1000000 to {} bytes", content.len())));
    assert!(content.len() < 4);
    assert_eq!(damaged(DamageKind::FlipBit, "*.wal").0, None);
}

fn foreign_files(bench: &mut Bench) {
    bench.reset();
    assert_eq!((bench.shell(0, "cat a"), bench.world.unmodelled()), ("old".into(), Vec::new()));
    bench.shell(1, ": < a");
    assert_eq!(bench.world.unmodelled(), [("files of n1, which another machine could not open".into(), 1)]);
}
