//! Shows programs the same machine in every run: its processors, memory, load and random numbers.
//!
//! [`files`] and [`process_files`] generate what `/proc` and `/sys` say about it.

mod files;
mod process_files;
pub(crate) mod text;

use base::{Rng, Seed};

pub(crate) use self::process_files::ProcessView;
use crate::data::ProgramId;
use crate::ids::{NodeIndex, PerNode};

pub(crate) const MEMORY_KIB: i64 = 8 << 20;
pub(crate) const FREE_KIB: i64 = MEMORY_KIB / 2;
/// The memory that every process appears to use.
pub(crate) const RESIDENT_KIB: i64 = 64 << 10;
const VIRTUAL_KIB: i64 = 1 << 20;
/// The processes that every node appears to have.
pub(crate) const PROCESS_COUNT: u16 = 64;

pub(crate) struct Machine {
    /// The number of CPUs that programs see, by which runtimes size their pools.
    processors: u32,
    seed: Seed,
    /// The random numbers of each program, by its id.
    generators: Vec<Rng>,
    programs_started: PerNode<u64>,
}

impl Machine {
    pub fn new(nodes: usize, seed: Seed) -> Machine {
        Machine { processors: 1, seed, generators: Vec::new(), programs_started: PerNode::from_fn(nodes, |_| 0) }
    }

    pub fn set_processors(&mut self, count: u32) {
        assert!((1..=u8::BITS).contains(&count), "the mask of the processors is one byte");
        self.processors = count;
    }

    /// A bit for each processor.
    pub fn processor_mask(&self) -> u64 {
        (1 << self.processors) - 1
    }

    /// The processors in the list format of cpuset(7).
    fn processor_list(&self) -> String {
        if self.processors == 1 { "0".into() } else { format!("0-{}", self.processors - 1) }
    }

    /// Gives a program random numbers that do not depend on what other nodes have started.
    pub fn add_program(&mut self, program: ProgramId, node: NodeIndex) {
        assert_eq!(program.0 as usize, self.generators.len(), "programs are numbered in order");
        self.programs_started[node] += 1;
        let seed = self.node_seed("program", node).nth(self.programs_started[node]);
        self.generators.push(seed.rng());
    }

    /// Gives all programs other random numbers from now on.
    pub fn reseed(&mut self, seed: Seed) {
        self.seed = seed;
        for (number, generator) in (0..).zip(&mut self.generators) {
            *generator = seed.derive("fork").nth(number).rng();
        }
    }

    pub fn random_bytes(&mut self, program: ProgramId, length: u64) -> Vec<u8> {
        let rng = self.generator(program);
        let mut bytes: Vec<u8> = (0..length.div_ceil(8)).flat_map(|_| rng.next_u64().to_le_bytes()).collect();
        bytes.truncate(length as usize);
        bytes
    }

    fn generator(&mut self, program: ProgramId) -> &mut Rng {
        &mut self.generators[program.0 as usize]
    }

    fn node_seed(&self, purpose: &str, node: NodeIndex) -> Seed {
        self.seed.derive(purpose).nth(usize::from(node) as u64)
    }
}
