//! The well-formed requests that corruptions start from, and how a corruption reaches a node.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use base::{NodeId, Seed};
use history::Invocation;

use super::mutate::mutate;
use crate::bytes;
use crate::operations::Keys;
use crate::settings::Action;
use crate::target::{Login, Target};

/// How long a node gets to answer and close after the last byte.
const REPLY_WAIT: Duration = Duration::from_millis(250);
/// How many of the workload's operations are searched for further kinds.
const SEARCHED_OPERATIONS: u64 = 200;

/// One write of a client.
struct Sample {
    /// The operation that it belongs to; `None` for one of `security.malformed.samples`.
    invocation: Option<Invocation>,
    /// How many writes come before it on a new connection, such as those of a login.
    preceding_writes: usize,
    bytes: Vec<u8>,
}

/// A corruption of a sample. Its credentials are masked.
#[derive(Clone)]
pub struct Input {
    pub sample: usize,
    pub mutation: &'static str,
    pub bytes: Vec<u8>,
}

pub struct Samples<'a> {
    target: &'a Target<'a>,
    /// `None` if the clients are programs.
    pub login: Option<Login>,
    pub keys: Keys,
    samples: Vec<Sample>,
    /// Each credential and a mask of its length. Inputs are stored, so they must hold no part of one.
    masks: Vec<(Vec<u8>, Vec<u8>)>,
    /// The nodes that have replied to an input.
    pub responsive: RefCell<BTreeSet<NodeId>>,
}

impl<'a> Samples<'a> {
    /// Sends one operation of each kind, and keeps its bytes.
    pub fn record(target: &'a Target<'a>) -> Result<Samples<'a>, String> {
        let mut secrets: Vec<(&String, &String)> =
            target.plan.credentials.iter().map(|(value, place)| (place, value)).collect();
        secrets.sort();
        let mask = |(index, (_, value)): (usize, (_, &String))| {
            (value.clone().into_bytes(), format!("{:_<1$}", format!("cred{index}"), value.len()).into_bytes())
        };
        let login = target.login(&[]);
        let keys = target.keys("malformed");
        let written = target.plan.security.malformed.samples.iter();
        let mut samples: Vec<Sample> = written
            .map(|text| Sample { invocation: None, preceding_writes: 0, bytes: text.clone().into_bytes() })
            .collect();
        let recorded = login.as_ref().map_err(String::clone).and_then(|login| record_workload(target, login, &keys));
        match recorded {
            Ok(recorded) if !recorded.is_empty() => samples.extend(recorded),
            _ if !samples.is_empty() => {}
            other => {
                return Err(format!(
                    "{}; list requests in `security.malformed.samples`",
                    other.err().unwrap_or("the client sends nothing".into())
                ));
            }
        }
        let masks: Vec<_> = secrets.into_iter().enumerate().map(mask).collect();
        for sample in &mut samples {
            masks.iter().for_each(|(value, mask)| sample.bytes = bytes::replace(&sample.bytes, value, mask));
        }
        if target.nodes.clients().is_separate() {
            // Each request has a connection of its own, and the ports would run out in TIME_WAIT.
            // The setting belongs to the run's own network namespace, in which this thread is.
            let _ = std::fs::write("/proc/sys/net/ipv4/tcp_tw_reuse", "1");
        }
        Ok(Samples { target, login: login.ok(), keys, samples, masks, responsive: RefCell::default() })
    }

    pub fn draw(&self, seed: Seed) -> Input {
        let mut rng = seed.rng();
        let sample = rng.below(self.samples.len() as u64) as usize;
        let (mutation, bytes) =
            mutate(&self.samples[sample].bytes, self.target.plan.security.malformed.max_size, &mut rng);
        Input { sample, mutation, bytes }
    }

    /// Sends an input on a new connection, after the writes that come before its sample. Returns
    /// whether the node has accepted the connection.
    pub fn send(&self, node: NodeId, input: &Input) -> bool {
        let target = self.target;
        let sample = &self.samples[input.sample];
        let logged_in = sample.invocation.as_ref().zip(self.login.as_ref()).filter(|_| sample.preceding_writes > 0);
        let logged_in = logged_in.and_then(|(it, login)| {
            target.session(login, &self.keys, node).interrupt(it, target.timeout, sample.preceding_writes)?.1
        });
        let connect = || target.route(self.login.as_ref(), node).connect(Instant::now() + target.timeout).ok();
        let Some(connection) = logged_in.or_else(connect) else { return false };
        let unmasked =
            self.masks.iter().fold(input.bytes.clone(), |bytes, (value, mask)| bytes::replace(&bytes, mask, value));
        let reply = connection.send_last(&unmasked, Instant::now() + REPLY_WAIT);
        target.note_reply(&reply);
        self.responsive.borrow_mut().extend((!reply.is_empty()).then_some(node));
        true
    }

    /// Writes an input to the run folder. Its name ends in the number of its sample.
    pub fn store(&self, name: &str, input: &Input) -> std::io::Result<PathBuf> {
        let file = self.target.folder.file(&format!("audit/{name}.sample{}.bin", input.sample));
        std::fs::create_dir_all(self.target.folder.file("audit")).and_then(|()| std::fs::write(&file, &input.bytes))?;
        Ok(file)
    }

    /// Reads an input. One without a number in its name is the first write of a connection.
    pub fn load(&self, file: &str) -> Result<Input, String> {
        let bytes = std::fs::read(file).map_err(|error| base::io_error::at(Path::new(file), error).to_string())?;
        let number = file.strip_suffix(".bin").and_then(|name| name.rsplit_once(".sample")?.1.parse().ok());
        match number.unwrap_or(0) {
            sample if sample < self.samples.len() => Ok(Input { sample, mutation: "from a file", bytes }),
            sample => Err(format!("{file} is for sample {sample}, which this plan does not have")),
        }
    }
}

fn record_workload(target: &Target<'_>, login: &Login, keys: &Keys) -> Result<Vec<Sample>, String> {
    let mut invocations: Vec<Invocation> =
        Action::ALL.iter().rev().filter_map(|it| target.operations.next(*it, keys)).collect();
    let mut plan = target.plan.with_client(&[]).map_err(|error| error.to_string())?;
    for invocation in (0..SEARCHED_OPERATIONS).map(|index| plan.load.generator.invocation(index, 0)) {
        if invocations.iter().all(|known| known.request.function != invocation.request.function) {
            invocations.push(invocation);
        }
    }
    target.create(login, keys)?;
    let mut samples = Vec::new();
    for invocation in invocations {
        if !target.plan.has_standard_client() {
            // The reference protocols have no login, and their further writes are retries.
            let first = target.session(login, keys, NodeId(0)).interrupt(&invocation, target.timeout, 0);
            samples.extend(first.map(|(bytes, _)| Sample { invocation: Some(invocation), preceding_writes: 0, bytes }));
            continue;
        }
        // A node that does not lead may stop the client before its request.
        let replies = target.servers().map(|node| target.call(login, keys, node, &invocation).sent);
        let writes = replies
            .max_by_key(Vec::len)
            .unwrap_or_default()
            .into_iter()
            .enumerate()
            .filter(|(_, bytes)| !bytes.is_empty());
        samples.extend(writes.map(|(preceding_writes, bytes)| Sample {
            invocation: Some(invocation.clone()),
            preceding_writes,
            bytes,
        }));
    }
    Ok(samples)
}
