//! `api`: tests an HTTP API without expected values. The application is its own model.
//!
//! **Object**: the resources of the API. **Guarantees under test**: two requests at once end as one of
//! their serial orders does, and an acknowledged request survives faults. Each request depends on the
//! responses before it, so a script decides them, which the plan's section `[api]` brings.

use history::{Datum, Function, Invocation};

use crate::{Generator, Workload};

/// The registry's entry.
pub(crate) static API: Workload = Workload {
    name: "api",
    object: "api",
    about: "requests to an HTTP API, two at once or under faults, are compared with the same requests in turn",
    reveals: "lost updates, wrong counters, stale caches, orphans, and requests that are lost or repeated",
    functions: &[Function::Visit, Function::Submit],
    options: &[],
    build: |_, _| Some(Box::new(RootPage)),
};

/// The one request that is known without the script. `assize try` sends it.
struct RootPage;

impl Generator for RootPage {
    fn invocation(&mut self, _index: u64, _process: u32) -> Invocation {
        Invocation::new(API.object, Function::Visit, 0, Datum::map([("request", "GET /".into())]))
    }

    fn final_reads(&self) -> Vec<Invocation> {
        Vec::new()
    }
}
