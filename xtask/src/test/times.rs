//! The times of the steps and of the single tests, for the table at the end.

use std::sync::Mutex;
use std::time::Instant;

const SLOWEST_TESTS: usize = 20;

/// Seconds by the wall clock, with the name of what took them.
#[derive(Default)]
pub struct Times {
    steps: Mutex<Vec<(f64, String)>>,
    tests: Mutex<Vec<(f64, String)>>,
}

impl Times {
    pub fn step<T>(&self, name: &str, run: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        let result = run();
        self.steps.lock().expect("no poison").push((began.elapsed().as_secs_f64(), name.into()));
        result
    }

    pub fn add_test(&self, name: &str, seconds: f64) {
        self.tests.lock().expect("no poison").push((seconds, name.into()));
    }

    pub fn print(self) {
        let mut tests = self.tests.into_inner().expect("no poison");
        tests.sort_by(|a, b| b.0.total_cmp(&a.0));
        print_table(&format!("the slowest of {} tests", tests.len()), &tests[..tests.len().min(SLOWEST_TESTS)]);
        print_table("the steps, some of which ran side by side", &self.steps.into_inner().expect("no poison"));
    }
}

fn print_table(heading: &str, rows: &[(f64, String)]) {
    eprintln!("\n{heading}:");
    for (seconds, name) in rows {
        eprintln!("{seconds:7.0} s  {name}");
    }
}
