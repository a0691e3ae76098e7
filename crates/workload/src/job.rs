//! `job`: runs the same batch job again and again, and compares each output with that of a baseline.
//!
//! **Object**: a batch system. **Guarantee under test**: faults do not change the output.
//! **Anomalies**: lost, duplicated and changed records. **Final reads**: one more job without faults,
//! which shows that the job is deterministic.

use history::{Datum, Function, Invocation};

use crate::{Generator, Workload};

/// The registry's entry.
pub static JOB: Workload = Workload {
    name: "job",
    object: "job",
    about: "a batch job runs under faults, and its output is compared with that of a run without faults",
    reveals: "records that are lost, duplicated or changed when tasks are retried",
    functions: &[Function::Submit],
    options: &[],
    build: |_, _| Some(Box::new(JobGenerator)),
};

/// The name of the job before the load.
pub const BASELINE: &str = "baseline";

struct JobGenerator;

impl Generator for JobGenerator {
    fn invocation(&mut self, index: u64, _process: u32) -> Invocation {
        submit(&format!("job-{}", index + 1))
    }

    fn initial_operations(&self) -> Vec<Invocation> {
        vec![submit(BASELINE)]
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![submit("final")]
    }
}

fn submit(name: &str) -> Invocation {
    Invocation::new(JOB.object, Function::Submit, 0, Datum::map([("job", name.into())]))
}
