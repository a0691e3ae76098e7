//! The settings that vary between runs: valid configurations of raft-rs, and different ways of
//! using it.

use std::time::Duration;

use base::Rng;
use proto::Parameters;
use raft::Config;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Changes {
    /// One server at a time.
    One,
    /// Through a joint configuration that ends automatically.
    Joint,
    /// Through a joint configuration that ends with the next admin request.
    Explicit,
}

#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// How many of the servers are members at the start.
    pub members: usize,
    /// The range `min..max` of election timeouts, in ticks.
    pub election: (usize, usize),
    pub pre_vote: bool,
    pub batch: bool,
    /// Whether commits are not broadcast, but piggybacked on heartbeats and later appends.
    pub quiet: bool,
    /// The maximum number of append messages in flight to a follower.
    pub inflight: usize,
    /// The size limit for the entries of a message; `page_bytes` limits the committed entries of a
    /// `Ready`. A single entry may exceed either.
    pub message_bytes: u64,
    pub page_bytes: u64,
    pub snapshot_entries: u64,
    /// How many entries covered by a snapshot stay in the log.
    pub snapshot_keep: u64,
    pub apply_within: Duration,
    pub changes: Changes,
    /// Whether removed voters stay as learners.
    pub learners: bool,
}

impl Settings {
    /// The settings of a cluster of `nodes` servers.
    ///
    /// # Errors
    /// If a parameter is invalid.
    pub fn parse(parameters: &Parameters, nodes: usize) -> Result<Settings, String> {
        let number = |name: &str, default: u64| match parameters.get(name) {
            Some(text) => text.parse().map_err(|_| format!("`{name}` is a number, not `{text}`")),
            None => Ok(default),
        };
        let min_ticks = number("election", 20)? as usize;
        let settings = Settings {
            members: number("members", nodes as u64)? as usize,
            election: (min_ticks, min_ticks + number("spread", 20)?.max(1) as usize),
            pre_vote: number("pre-vote", 1)? == 1,
            batch: number("batch", 0)? == 1,
            quiet: number("quiet", 0)? == 1,
            inflight: number("inflight", 256)? as usize,
            message_bytes: number("message-bytes", 1 << 20)?,
            page_bytes: number("page-bytes", u64::MAX)?,
            snapshot_entries: number("snapshot-entries", 1000)?.max(1),
            snapshot_keep: number("snapshot-keep", 0)?,
            apply_within: Duration::from_millis(number("apply-ms", 0)?),
            changes: [Changes::Joint, Changes::One, Changes::Explicit][number("changes", 0)? as usize % 3],
            learners: number("learners", 0)? == 1,
        };
        match settings.members {
            members if (1..=nodes).contains(&members) => Ok(settings),
            members => Err(format!("`members` is {members}, of {nodes} servers")),
        }
    }

    /// Draws random settings for one run, to reach bugs that the defaults hide.
    pub fn draw(rng: &mut Rng, nodes: usize) -> Parameters {
        let mut chosen = Parameters::new();
        let mut draw = |rng: &mut Rng, name: &str, share: f64, from: &[u64]| {
            if rng.chance(share) {
                chosen.insert(name.into(), rng.pick(from).to_string());
            }
        };
        draw(rng, "election", 0.3, &[10, 40]);
        draw(rng, "spread", 0.5, &[10]);
        draw(rng, "pre-vote", 0.4, &[0]);
        draw(rng, "batch", 0.3, &[1]);
        draw(rng, "quiet", 0.2, &[1]);
        draw(rng, "inflight", 0.3, &[1, 4]);
        draw(rng, "message-bytes", 0.4, &[0, 100]);
        draw(rng, "page-bytes", 0.2, &[0, 100]);
        draw(rng, "snapshot-entries", 0.6, &[3, 10, 50]);
        draw(rng, "snapshot-keep", 0.4, &[3, 20]);
        draw(rng, "apply-ms", 0.5, &[2, 20, 100]);
        draw(rng, "changes", 0.7, &[1, 2]);
        draw(rng, "learners", 0.3, &[1]);
        let fewer: Vec<u64> = (nodes as u64 / 2 + 1..=nodes as u64).collect();
        draw(rng, "members", 0.2, &fewer);
        chosen
    }

    /// The raft-rs configuration. Without `check_quorum`, a removed server would disrupt the
    /// cluster forever.
    pub fn config(&self) -> Config {
        Config {
            election_tick: self.election.0,
            heartbeat_tick: 6.min(self.election.0 / 2),
            min_election_tick: self.election.0,
            max_election_tick: self.election.1,
            check_quorum: true,
            pre_vote: self.pre_vote,
            batch_append: self.batch,
            skip_bcast_commit: self.quiet,
            max_inflight_msgs: self.inflight,
            max_size_per_msg: self.message_bytes,
            max_committed_size_per_ready: self.page_bytes,
            ..Config::default()
        }
    }
}
