//! Runs scenario scripts: commands that drive a simulation, each followed by the expected
//! transcript. The reference protocols are tested this way.
//!
//! A script consists of blocks. A block has commands, a line `----`, and the output, which ends at
//! an empty line. One world lives through the whole script, and `#` starts a comment. [`run`]
//! executes a script and returns it with the actual outputs, so a test compares two texts.
//! `testkit::script::check` does that for a folder, and rewrites the files under `UPDATE_EXPECT=1`.
//!
//! ```text
//! # A leader that lost its quorum must not answer reads.
//! cluster nodes=3 leader=n1
//! partition n1 | n2 n3
//! read n1 x
//! run 500ms
//! ----
//!      0ms  partition n1 | n2 n3
//!      0ms  c1 invokes read x
//!      2ms  n1 ⇥ n2  append  (dropped)
//! ```
//!
//! | command | what it does |
//! | --- | --- |
//! | `cluster nodes=3 [leader=n1] [seed=7] [latency=1ms..10ms] [loss=2%] [duplicate=1%] [sync=1ms..2ms] [unsynced=lost\|prefix\|any] [remembered=5%] [regions=3] [apart=50ms] [timeout=1s] [NAME=VALUE]...` | builds a new world; other names are parameters of the protocol. `leader=n1` tries seeds from `seed` on until `n1` is the only leader, all quiet; time and answers start there |
//! | `show off\|story\|kinds\|full [times=no]` | what the transcript shows: faults, roles, labels, lost messages, operations (`story`, the default); deliveries by kind; everything |
//! | `run 500ms` | lets time pass |
//! | `run until leader`, `run until leader n2`, `run until idle` | lets time pass until a server leads, or no operation is under way; at most 10 s |
//! | `read x`, `read n1 x`, `read only n1 x` | a client sends to the leader, `n1` first, or `n1` alone. Each operation has an idle client or a new one |
//! | `write [n1] x 5`, `cas [n1] x 5 6` | writes 5; compare-and-sets 5 to 6. Targets as for `read` |
//! | `members n1 n2 n4`, `transfer n2`, `compact n1` | admin operations: change to these members or this leader, or take a snapshot of `n1` |
//! | `crash n1`, `restart n1`, `pause n1`, `resume n1` | server faults; several servers may be named |
//! | `wipe n1`, `replace n1` | a server crashes and its disk is erased; `replace` then boots it |
//! | `slow-disk n1 10`, `fail-disk n1`, `fill-disk n1`, `free-disk n1` | syncs take ten times as long (1: as usual); the next sync fails; the disk is full, or no longer |
//! | `rot n1 3` | corrupts the record (or, past the log's end, the blob) at this index, so that the server cannot boot |
//! | `drift n1 50%`, `jump n1 5s`, `jump n1 -5s` | clocks run faster from now on; the wall clock jumps |
//! | `partition n1 \| n2 n3` | cuts the links between groups of servers, both ways; clients still reach every server |
//! | `cut n1 -> n2`, `mend n1 -> n2` | one direction of one link; `c1` is the first client |
//! | `delay n1 -> n2 50ms`, `lose n1 -> n2 20%` | one direction of a link between servers is slow, or loses messages |
//! | `replay 3` | delivers an old message again (needs `remembered=5%`) |
//! | `drop append n1 -> n2` | loses messages of one kind on one direction of a link |
//! | `heal` | lifts all cuts, partitions, drops |
//! | `loss 5%`, `latency 1ms..50ms` | changes the network |
//! | `state`, `state n1` | prints the servers' status |
//!
//! `leader` may stand for the current leader. A wrong command prints `error: ...`.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::Duration;

use base::units::{parse_duration, parse_share};
use base::{NodeId, Seed};
use fault::LinkRule;
use history::{AdminAction, Request};
use proto::{Address, Parameters, Target};

use crate::core::Options;
use crate::disk::CrashRetention;
use crate::network::Regions;
use crate::sim_fault::SimFault;
use crate::trace::{Transcript, TranscriptLine};
use crate::world::World;

/// The arguments of a `cluster` command.
#[derive(Clone, Debug)]
pub struct ClusterSpec {
    /// How many servers.
    pub nodes: usize,
    /// How the world behaves.
    pub options: Options,
    /// The command's other arguments, which are protocol settings.
    pub parameters: Parameters,
}

/// Runs a script in worlds that `build` makes, and returns it with the actual outputs. An error of
/// `build`, such as an unknown parameter, becomes the command's output.
pub fn run(script: &str, build: impl Fn(&ClusterSpec) -> Result<World, String>) -> String {
    let mut interpreter =
        Interpreter { build: &build, world: None, keys: BTreeMap::new(), clients: 0, times: true, reported: false };
    let mut text = String::new();
    let mut output = String::new();
    let mut in_output = false;
    for line in script.lines() {
        match (in_output, line.trim()) {
            (true, "") => {
                in_output = false;
                text.push('\n');
            }
            (true, _) => {}
            (false, "----") => {
                in_output = true;
                text.push_str("----\n");
                text.push_str(&std::mem::take(&mut output));
            }
            (false, command) => {
                text.push_str(line);
                text.push('\n');
                interpreter.run_line(command, &mut output);
            }
        }
    }
    if !output.is_empty() {
        // The last block of a new script has no output yet.
        text.push_str("----\n");
        text.push_str(&output);
    }
    text
}

struct Interpreter<'a> {
    build: &'a dyn Fn(&ClusterSpec) -> Result<World, String>,
    world: Option<World>,
    /// Key names, numbered in order of appearance.
    keys: BTreeMap<String, u32>,
    clients: u32,
    times: bool,
    /// Set once a violation has been printed.
    reported: bool,
}

impl Interpreter<'_> {
    fn run_line(&mut self, line: &str, output: &mut String) {
        let command = line.split('#').next().unwrap_or_default().trim();
        if command.is_empty() {
            return;
        }
        let result = self.execute(command);
        if let Some(world) = &mut self.world {
            let lines = world.take_transcript();
            lines.iter().for_each(|line| self.render_line(line, output));
        }
        if let Some(violation) = self.world.as_ref().and_then(World::violation)
            && !std::mem::replace(&mut self.reported, true)
        {
            let _ = writeln!(output, "violation: {violation}");
        }
        match result {
            Ok(printed) => output.push_str(&printed),
            Err(error) => _ = writeln!(output, "error: {error}"),
        }
    }

    fn render_line(&self, line: &TranscriptLine, output: &mut String) {
        let text = self.with_key_names(&line.text);
        let _ = if self.times {
            writeln!(output, "{:>6}ms  {text}", line.at.0 / 1_000_000)
        } else {
            writeln!(output, "{text}")
        };
    }

    /// Replaces the key numbers in a transcript with the script's key names.
    fn with_key_names(&self, text: &str) -> String {
        let mut words: Vec<String> = text.split(' ').map(str::to_owned).collect();
        for word in &mut words {
            let Some(rest) = word.strip_prefix('k') else { continue };
            let digits = rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len());
            let name = rest[..digits].parse::<u32>().ok().and_then(|key| self.keys.iter().find(|(_, k)| **k == key));
            if let Some((name, _)) = name {
                *word = format!("{name}{}", &rest[digits..]);
            }
        }
        words.join(" ")
    }

    fn execute(&mut self, command: &str) -> Result<String, String> {
        let (verb, rest) = command.split_once(char::is_whitespace).unwrap_or((command, ""));
        let words: Vec<&str> = rest.split_whitespace().collect();
        match verb {
            "cluster" => self.cluster(&words)?,
            "show" => self.show(&words)?,
            "run" => self.run(&words)?,
            "read" | "write" | "cas" => self.invoke(verb, &words)?,
            "members" | "transfer" | "compact" => self.administer(verb, &words)?,
            "crash" | "restart" | "pause" | "resume" | "wipe" | "replace" | "fail-disk" | "fill-disk" | "free-disk" => {
                self.server_fault(verb, &words)?
            }
            "slow-disk" | "rot" | "drift" | "jump" => self.server_fault_with_amount(verb, &words)?,
            "replay" => self.world()?.apply_fault(SimFault::Replay(number(rest)? as u32)),
            "delay" | "lose" => self.link_fault(verb, &words)?,
            "partition" => self.partition(rest)?,
            "cut" | "mend" => {
                let (from, to) = self.link(&words)?;
                let rule = if verb == "cut" { LinkRule::CUT } else { LinkRule::CLEAR };
                self.world()?.set_link(from, to, rule);
            }
            "drop" => {
                let (kind, link) = words.split_first().ok_or("write it like `drop append n1 -> n2`")?;
                let (from, to) = self.link(link)?;
                self.world()?.drop_kind(from, to, kind);
            }
            "heal" => self.world()?.heal(),
            "loss" => self.world()?.network_mut().loss = parse_share(rest)?,
            "latency" => self.world()?.network_mut().latency = parse_range(rest)?,
            "state" => return self.state(&words),
            _ => return Err(format!("`{verb}` is not a command")),
        }
        Ok(String::new())
    }

    fn world(&mut self) -> Result<&mut World, String> {
        self.world.as_mut().ok_or_else(|| "there is no world yet; begin with `cluster nodes=3`".into())
    }

    fn cluster(&mut self, words: &[&str]) -> Result<(), String> {
        let options = Options { transcript: Transcript::Story, ..Options::default() };
        let mut cluster = ClusterSpec { nodes: 3, options, parameters: Parameters::new() };
        let mut leader = None;
        for word in words {
            let (name, value) =
                word.split_once('=').ok_or_else(|| format!("`{word}` is not of the form name=value"))?;
            match name {
                "leader" => leader = Some(value.parse::<NodeId>()?),
                _ => cluster.set(name, value)?,
            }
        }
        self.keys.clear();
        self.clients = 0;
        self.reported = false;
        self.world = Some(match leader {
            Some(leader) => self.with_leader(&cluster, leader)?,
            None => (self.build)(&cluster)?,
        });
        Ok(())
    }

    /// A world in which `leader` leads. A leader cannot be forced on a protocol, so this tries
    /// seeds until one elects it.
    fn with_leader(&self, cluster: &ClusterSpec, leader: NodeId) -> Result<World, String> {
        let mut cluster = cluster.clone();
        for _ in 0..1000 {
            let mut world = (self.build)(&cluster)?;
            let settled = world.run_for(Duration::from_secs(3)).is_ok();
            let leaders = NodeId::all(cluster.nodes).filter(|node| world.leads(*node).is_some()).count();
            if settled && leaders == 1 && world.leader() == Some(leader) {
                world.take_transcript();
                return Ok(world);
            }
            cluster.options.seed.0 += 1;
        }
        Err(format!("no seed makes {leader} the leader within 3 s"))
    }

    fn show(&mut self, words: &[&str]) -> Result<(), String> {
        for word in words {
            let level = match *word {
                "times=no" | "times=yes" => {
                    self.times = *word == "times=yes";
                    continue;
                }
                "off" => Transcript::Off,
                "story" => Transcript::Story,
                "kinds" => Transcript::Kinds,
                "full" => Transcript::Full,
                _ => return Err(format!("`{word}` is not one of off, story, kinds, full, times=no, times=yes")),
            };
            self.world()?.set_transcript(level);
        }
        Ok(())
    }

    fn run(&mut self, words: &[&str]) -> Result<(), String> {
        const MAX_RUN_UNTIL: Duration = Duration::from_secs(10);
        let world = self.world()?;
        let (reached, what) = match words {
            ["until", "idle"] => (world.run_until(MAX_RUN_UNTIL, |world| world.pending_operations() == 0), "idle"),
            ["until", "leader"] => (world.run_until(MAX_RUN_UNTIL, |world| world.leader().is_some()), "a leader"),
            ["until", "leader", node] => {
                let node: NodeId = node.parse()?;
                (world.run_until(MAX_RUN_UNTIL, |world| world.leader() == Some(node)), "that leader")
            }
            [span] => (world.run_for(parse_duration(span)?).map(|()| true), "its time"),
            _ => return Err("write it like `run 500ms`, `run until leader` or `run until idle`".into()),
        };
        match reached {
            Ok(true) => Ok(()),
            Ok(false) => Err(format!("not within 10 s: {what}")),
            Err(_) => Err(format!("stopped by the violation before {what}")),
        }
    }

    // operations

    fn invoke(&mut self, verb: &str, words: &[&str]) -> Result<(), String> {
        let (target, words) = self.target(words)?;
        let request = match (verb, words) {
            ("read", [key]) => Request::read(self.key(key)),
            ("write", [key, value]) => Request::write(self.key(key), number(value)?),
            ("cas", [key, from, to]) => Request::cas(self.key(key), number(from)?, number(to)?),
            _ => return Err("write it like `read n1 x`, `write x 5` or `cas x 5 6`".into()),
        };
        let client = self.idle_client()?;
        self.world()?.invoke(client, request, target);
        Ok(())
    }

    fn administer(&mut self, verb: &str, words: &[&str]) -> Result<(), String> {
        let nodes = self.nodes(words.iter().copied())?;
        let (action, target) = match (verb, &nodes[..]) {
            ("members", [_, ..]) => (AdminAction::Members(nodes.into_iter().collect()), Target::Leader),
            ("transfer", [node]) => (AdminAction::Transfer(*node), Target::Leader),
            ("compact", [node]) => (AdminAction::Compact, Target::Only(*node)),
            _ => return Err("write it like `members n1 n2`, `transfer n2` or `compact n1`".into()),
        };
        let client = self.idle_client()?;
        self.world()?.administer(client, action, target);
        Ok(())
    }

    fn idle_client(&mut self) -> Result<u32, String> {
        let clients = self.clients;
        let world = self.world()?;
        let client = (0..clients).find(|client| !world.is_waiting(*client)).unwrap_or_else(|| world.add_client());
        self.clients = clients.max(client + 1);
        Ok(client)
    }

    fn target<'w>(&mut self, words: &'w [&'w str]) -> Result<(Target, &'w [&'w str]), String> {
        match words {
            ["only", node, rest @ ..] => Ok((Target::Only(self.node(node)?), rest)),
            ["leader", rest @ ..] => Ok((Target::Leader, rest)),
            [node, rest @ ..] if node.starts_with('n') && node.parse::<NodeId>().is_ok() => {
                Ok((Target::Node(self.node(node)?), rest))
            }
            rest => Ok((Target::Leader, rest)),
        }
    }

    fn key(&mut self, name: &str) -> u32 {
        let next = self.keys.len() as u32;
        *self.keys.entry(name.to_owned()).or_insert(next)
    }

    // faults

    fn server_fault(&mut self, verb: &str, words: &[&str]) -> Result<(), String> {
        for word in words {
            let NodeId(node) = self.node(word)?;
            self.world()?.apply_fault(match verb {
                "crash" => SimFault::Crash(node),
                "restart" => SimFault::Restart(node),
                "pause" => SimFault::Pause(node),
                "resume" => SimFault::Resume(node),
                "wipe" => SimFault::Wipe(node),
                "replace" => SimFault::Replace(node),
                "fail-disk" => SimFault::FailDisk(node),
                "fill-disk" => SimFault::FillDisk(node),
                _ => SimFault::FreeDisk(node),
            });
        }
        Ok(())
    }

    fn server_fault_with_amount(&mut self, verb: &str, words: &[&str]) -> Result<(), String> {
        let [node, amount] = words else { return Err(format!("write it like `{verb} n1 AMOUNT`")) };
        let NodeId(node) = self.node(node)?;
        let fault = match verb {
            "slow-disk" => SimFault::SlowDisk(node, number(amount)? as u32),
            "rot" => SimFault::Rot(node, number(amount)? as u32),
            "drift" => SimFault::Drift(node, (parse_share(amount)? * 1e6) as i32),
            _ => {
                let nanos = parse_duration(amount.trim_start_matches('-'))?.as_nanos() as i64;
                SimFault::Jump(node, if amount.starts_with('-') { -nanos } else { nanos })
            }
        };
        self.world()?.apply_fault(fault);
        Ok(())
    }

    fn link_fault(&mut self, verb: &str, words: &[&str]) -> Result<(), String> {
        let [from, "->", to, amount] = words else { return Err(format!("write it like `{verb} n1 -> n2 AMOUNT`")) };
        let links = vec![(self.node(from)?.0, self.node(to)?.0)];
        let fault = match verb {
            "delay" => SimFault::Delay(links, parse_duration(amount)?, Duration::ZERO),
            _ => SimFault::Lose(links, (parse_share(amount)? * 1e6) as u32),
        };
        self.world()?.apply_fault(fault);
        Ok(())
    }

    fn partition(&mut self, text: &str) -> Result<(), String> {
        let groups =
            text.split('|').map(|group| self.nodes(group.split_whitespace())).collect::<Result<Vec<_>, _>>()?;
        self.world()?.partition(&groups);
        Ok(())
    }

    fn link(&mut self, words: &[&str]) -> Result<(Address, Address), String> {
        match words {
            [from, "->", to] => Ok((self.address(from)?, self.address(to)?)),
            _ => Err("write a link like `n1 -> n2`".into()),
        }
    }

    fn address(&mut self, word: &str) -> Result<Address, String> {
        match word.strip_prefix('c').and_then(|digits| digits.parse::<u32>().ok()) {
            Some(client) if (1..=self.clients).contains(&client) => Ok(Address::Client(client - 1)),
            Some(_) => Err(format!("there is no client `{word}` yet")),
            None => Ok(Address::Node(self.node(word)?)),
        }
    }

    fn node(&mut self, word: &str) -> Result<NodeId, String> {
        let world = self.world()?;
        let node = match word {
            "leader" => world.leader().ok_or("nobody leads")?,
            _ => word.parse::<NodeId>()?,
        };
        if node.index() < world.servers() { Ok(node) } else { Err(format!("there is no server `{word}`")) }
    }

    fn nodes<'w>(&mut self, words: impl Iterator<Item = &'w str>) -> Result<Vec<NodeId>, String> {
        words.map(|word| self.node(word)).collect()
    }

    fn state(&mut self, words: &[&str]) -> Result<String, String> {
        let nodes = match words {
            [] => NodeId::all(self.world()?.servers()).collect(),
            words => self.nodes(words.iter().copied())?,
        };
        let world = self.world()?;
        let mut text = String::new();
        for node in nodes {
            let _ = match (world.observe(node), world.halted(node)) {
                (Some(seen), _) => {
                    let gauges: String = seen.gauges.iter().map(|(name, value)| format!(" {name}={value}")).collect();
                    writeln!(text, "{node} {} epoch={}{gauges}", seen.role, seen.epoch)
                }
                (None, Some(reason)) => writeln!(text, "{node} stopped: {reason}"),
                (None, None) => writeln!(text, "{node} down"),
            };
        }
        Ok(text)
    }
}

impl ClusterSpec {
    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let options = &mut self.options;
        match name {
            "nodes" => self.nodes = number(value)?.clamp(1, 1000) as usize,
            "seed" => options.seed = Seed(number(value)?),
            "latency" => options.network.latency = parse_range(value)?,
            "loss" => options.network.loss = parse_share(value)?,
            "duplicate" => options.network.duplicate = parse_share(value)?,
            "sync" => options.disk.sync = parse_range(value)?,
            "unsynced" => options.disk.unsynced = parse_unsynced(value)?,
            "remembered" => options.network.remembered = parse_share(value)?,
            "regions" => options.network.regions.get_or_insert_with(Regions::default).count = number(value)? as u16,
            "apart" => options.network.regions.get_or_insert_with(Regions::default).apart = parse_duration(value)?,
            "timeout" => options.operation_timeout = parse_duration(value)?,
            _ => _ = self.parameters.insert(name.to_owned(), value.to_owned()),
        }
        Ok(())
    }
}

/// Reads `1ms..10ms`, or `5ms` for both.
fn parse_range(text: &str) -> Result<(Duration, Duration), String> {
    let (min, max) = text.split_once("..").unwrap_or((text, text));
    Ok((parse_duration(min)?, parse_duration(max)?))
}

fn parse_unsynced(text: &str) -> Result<CrashRetention, String> {
    match text {
        "lost" => Ok(CrashRetention::Lost),
        "prefix" => Ok(CrashRetention::Prefix),
        "any" => Ok(CrashRetention::Any),
        _ => Err(format!("`{text}` is not one of lost, prefix, any")),
    }
}

fn number(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| format!("`{text}` is not a number"))
}
