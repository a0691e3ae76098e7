//! Gives each start of a test command a secret address, which works until the command ends.

use std::collections::{BTreeSet, HashMap};
use std::fs::File;
use std::io::{self, Read};

use base::Seed;
use runner::{HookInput, TestContext, TestServer, TestStart};
use sut::RunError;

use crate::fault_api::http::{HttpServer, Request};
use crate::fault_api::routes::{Call, RunInfo, error};

pub(crate) struct FaultApi {
    server: HttpServer,
    info: RunInfo,
    seed: Seed,
    /// The numbers of the running commands by their tokens. With a keyed hash, the time of a lookup
    /// does not show how much of a token is right.
    callers: HashMap<String, u64>,
    /// The warnings that were shown.
    warnings: BTreeSet<String>,
}

impl FaultApi {
    pub fn new(input: &HookInput<'_>) -> FaultApi {
        FaultApi {
            server: HttpServer::new(0),
            info: RunInfo { testbed: input.testbed, virtual_time: input.virtual_time },
            seed: input.seed.derive("fault api"),
            callers: HashMap::new(),
            warnings: BTreeSet::new(),
        }
    }

    /// In virtual time it must repeat, and nothing outside the run can reach the server.
    fn new_token(&self, number: u64) -> io::Result<String> {
        if self.info.virtual_time {
            return Ok(format!("{:016x}", self.seed.nth(number).0));
        }
        let mut bytes = [0; 16];
        File::open("/dev/urandom")?.read_exact(&mut bytes)?;
        Ok(format!("{:032x}", u128::from_le_bytes(bytes)))
    }
}

impl TestServer for FaultApi {
    fn command_starts(&mut self, command: &mut TestStart, run: &mut TestContext<'_>) -> Result<(), RunError> {
        match self.server.listen(command.service.as_deref(), run.host) {
            Ok(address) => {
                let token = self.new_token(command.number)?;
                command.env.push(("ASSIZE_API".into(), format!("http://{address}/{token}")));
                command.scripts.push(("ANTITHESIS_STOP_FAULTS", include_str!("stop-faults.sh")));
                self.callers.insert(token, command.number);
            }
            // Most commands do not need it.
            Err(why) => {
                let warning = format!("a test starts without `ASSIZE_API`: {why}");
                if self.warnings.insert(warning.clone()) {
                    run.notes.push(warning);
                }
            }
        }
        Ok(())
    }

    fn command_ended(&mut self, number: u64) {
        self.callers.retain(|_, caller| *caller != number);
    }

    fn poll(&mut self, run: &mut TestContext<'_>) {
        self.server.poll(run, &mut |request: &Request, run: &mut TestContext<'_>| {
            if request.header("origin").is_some() {
                return error(403, "web pages cannot use this API").into();
            }
            let mut segments = request.path.split('/').filter(|segment| !segment.is_empty());
            match segments.next().and_then(|token| self.callers.get(token)) {
                Some(&caller) => Call { request, caller, info: self.info }.answer(&Vec::from_iter(segments), run),
                None => error(403, "this is not the `ASSIZE_API` of a test command that is running").into(),
            }
        });
    }
}
