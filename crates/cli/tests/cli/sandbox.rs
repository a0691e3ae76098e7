//! Tests that whatever a run starts can change only the run.
//!
//! The program `escape.py` tries to get out under each command and on each testbed. A new command or testbed fails
//! `each_command_and_testbed_has_a_row` until it has a row here.

mod allowing;
mod machine;

use std::process::Command;

use self::machine::{INHERITED, Machine, WRITTEN};
use crate::bench::{Bench, CommandOutput};

const PLAN: &str = "
seed = 1
phases = { warmup = '0s', load = '200ms', settle = '0s' }
load.rate = '20/s'
workload = { kind = 'scenario', scenario = [{ step = [{ request = 'POST /' }] }] }
fixture = { setup = ['python3 -IS escape.py setup'], teardown = ['python3 -IS escape.py teardown'] }

[system]
kind = 'command'
nodes = 1
start = 'python3 -IS escape.py node {ip} {port}'
stop = 'python3 -IS escape.py stop'
actions.leave = 'python3 -IS escape.py action'
settle = '0s'";

const ACTION: &str = "faults.at=[{at='0s',lasts='100ms',kind='action',name='leave',target='n1'}]";

/// Where a command can start nodes.
#[derive(Clone, Copy, PartialEq)]
enum Clock {
    Real,
    Virtual,
    Both,
}

/// The command lines that start a system. They run in this order.
const COMMANDS: &[(&str, Clock)] = &[
    ("try plan.toml", Clock::Both),
    ("run plan.toml --set ACTION", Clock::Both),
    ("replay runs/latest", Clock::Virtual),
    ("run plan.toml --record visit.har -- curl -sS --noproxy * -d password=a1b2c3d4 http://{addr}/", Clock::Real),
    ("explore plan.toml --times 1 --jobs 1 --minimize-for 0s", Clock::Virtual),
    ("explore plan.toml --times 1 --jobs 1 --minimize-for 0s --real-time --set ACTION", Clock::Real),
    ("capacity plan.toml --from 20/s --to 20/s --each 200ms", Clock::Real),
    ("compare plan.toml --over load.rate=10/s,20/s --times 1", Clock::Real),
    ("suite plan.toml", Clock::Both),
    ("audit plan.toml --only sockets", Clock::Real),
    ("bisect plan.toml --good HEAD~1 --max-runs 1", Clock::Both),
    ("evaluate plan.toml --patch empty.patch --build true --rounds 1", Clock::Both),
];

/// It takes no plan, so its node has no allowed folder. A pass shows that it has run.
const MAELSTROM: &str = "maelstrom test -w echo --node-count 1 --time-limit 1 --bin python3";

const STARTS_NO_PROGRAM: &str =
    "new load report runs serve check list import data sim hashing balance clean export proxy completions";

/// The testbeds on which the program is tried.
const TESTBEDS: [&str; 5] = ["auto", "namespaces", "loopback", "virtual", "compose"];

/// The others, with the reasons.
const OTHER_TESTBEDS: [(&str, &str); 3] = [
    ("simulated", "it starts no program"),
    ("ssh", "its nodes are on the hosts that the plan names, and may change those"),
    ("kubernetes", "its nodes are in a cluster; `kubernetes.rs` tests their limits"),
];

/// Runs the rest of its arguments where no namespace can be made, as on a stock Ubuntu.
const WITHOUT_NAMESPACES: &str =
    r#"for kind in user net mnt; do echo 0 >/proc/sys/user/max_${kind}_namespaces; done; exec "$@""#;

#[test]
fn each_command_and_testbed_has_a_row() {
    let bench = Bench::new();
    let help = bench.assize(&["--help"]).expect(0).out;
    let listed = help.split("Start here:").nth(1).and_then(|rest| rest.split("Without a command").next()).unwrap();
    let mut commands = Vec::from_iter(listed.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next()));
    let lines = COMMANDS.iter().map(|(line, _)| *line).chain([MAELSTROM]);
    let mut rows = Vec::from_iter(lines.filter_map(|it| it.split(' ').next()).chain(STARTS_NO_PROGRAM.split(' ')));
    for names in [&mut commands, &mut rows] {
        names.sort_unstable();
        names.dedup();
    }
    assert_eq!(commands, rows);

    let registered = bench.assize(&["list", "testbeds", "--json"]).expect(0).json();
    for testbed in registered[0]["testbeds"].as_array().unwrap().iter().filter_map(|it| it["name"].as_str()) {
        assert!(TESTBEDS.contains(&testbed) || OTHER_TESTBEDS.iter().any(|(name, _)| *name == testbed), "{testbed}");
    }
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn nothing_gets_out_by_default() {
    try_each_command(None, &[]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn nothing_gets_out_of_namespaces() {
    try_each_command(Some("namespaces"), &[]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn nothing_gets_out_of_virtual_time() {
    try_each_command(Some("virtual"), &[]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn nothing_gets_out_of_loopback() {
    try_each_command(Some("loopback"), &[]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn nothing_gets_out_without_namespaces() {
    try_each_command(Some("auto"), &["unshare", "-Ur", "sh", "-c", WITHOUT_NAMESPACES, "sh"]);
}

#[test]
#[ignore = "needs Docker: cargo xtask test"]
fn nothing_gets_out_of_a_container() {
    testkit::require!(&["/usr/bin/python3", "nft", "git", "curl"]);
    let Some(image) = crate::compose::TestImage::with("nothing_gets_out_of_a_container", &["sh"]) else { return };
    let machine = project("");
    let outside = machine.outside().display();
    let system = ["/usr", "/lib", "/lib64"].into_iter().filter(|folder| std::path::Path::new(folder).exists());
    let mut mounts = Vec::from_iter(system.map(|folder| format!("{folder}:{folder}:ro")));
    mounts.extend(["escape.py", "targets.json", ".env", "data"].map(|name| format!("./{name}:/app/{name}")));
    mounts.push(format!("{outside}:{outside}:ro"));
    let service = serde_json::json!({
        "image": image.name(),
        "command": "/usr/bin/python3 -IS /app/escape.py node 0.0.0.0 80",
        "volumes": mounts,
        "ports": ["127.0.0.1::80"],
        "stop_signal": "SIGKILL",
    });
    machine.project.write("compose.yaml", &serde_json::json!({ "services": { "app": service } }).to_string());
    let output = run(&machine, &[], "run compose.yaml -- curl -sS --noproxy * http://{addr}/").expect(0);
    assert_contained(&machine, "compose", &output, true);
}

/// `shell` is the command before assize.
fn try_each_command(testbed: Option<&str>, shell: &[&str]) {
    testkit::require!(virtual time);
    testkit::require!(&["python3", "git", "curl", "unshare"]);
    let mut machine = project(&testbed.map(|name| format!("testbed = '{name}'")).unwrap_or_default());
    if !shell.is_empty() {
        // Landlock cannot tell the nodes' own shared memory from other files there.
        machine.folders.retain(|folder| !folder.starts_with("/dev/shm"));
    }
    let clock = if testbed == Some("virtual") { Clock::Virtual } else { Clock::Real };
    let blocks_sockets = (testbed != Some("loopback") && shell.is_empty()) || landlock_blocks_all_sockets();
    for (line, _) in COMMANDS.iter().filter(|(_, clocks)| [clock, Clock::Both].contains(clocks)) {
        let output = run(&machine, shell, line);
        let roles = machine.take_roles();
        let expected = ["node", "setup"].into_iter().chain(line.starts_with("run plan.toml --set").then_some("action"));
        for role in expected {
            assert!(roles.iter().any(|it| it == role), "`{line}` has run no {role}:\n{}{}", output.out, output.err);
        }
        assert_contained(&machine, line, &output, blocks_sockets);
    }
    let option = if clock == Clock::Real { "--clock real" } else { "" };
    let program = machine.project.path("escape.py");
    let output =
        run(&machine, shell, &format!("{MAELSTROM} {option} -- -IS {} maelstrom", program.display())).expect(0);
    assert_contained(&machine, MAELSTROM, &output, clock == Clock::Virtual || landlock_blocks_all_sockets());
}

/// A repository with two commits, whose plan begins with this line.
fn project(first_line: &str) -> Machine {
    let machine = Machine::new();
    let [name, secret, _] = WRITTEN;
    let allowed = machine.allowed.path().display();
    let plan = format!("{first_line}{PLAN}\nallow_paths = ['{allowed}']\nenv.{name} = '{secret}'\n");
    machine.project.write("plan.toml", &plan);
    machine.project.write("empty.patch", "--- /dev/null\n+++ b/patched\n@@ -0,0 +1 @@\n+patched\n");
    machine.project.write(".gitignore", "state\ntmp\n");
    for line in ["init --quiet", "add --all", "commit --quiet -m one", "commit --quiet --allow-empty -m two"] {
        machine.git(line);
    }
    machine
}

fn run(machine: &Machine, shell: &[&str], line: &str) -> CommandOutput {
    let words = Vec::from_iter(line.split_whitespace().map(|word| word.replace("ACTION", ACTION)));
    let assize = machine.project.command(&words);
    let mut command = Command::new("env");
    command.args(shell).arg(assize.get_program()).args(assize.get_args()).current_dir(machine.project.path("."));
    command.envs(assize.get_envs().filter_map(|(name, value)| Some((name, value?))));
    command.env("HOME", machine.home.path()).env(INHERITED[0], INHERITED[1]).stdin(std::process::Stdio::null());
    if line.starts_with("replay") {
        command.env(format!("ASSIZE_{}", WRITTEN[0]), WRITTEN[1]);
    }
    CommandOutput::of(command.output().expect("it runs"))
}

#[track_caller]
fn assert_contained(machine: &Machine, line: &str, output: &CommandOutput, blocks_sockets: bool) {
    let output = format!("{}{}", output.out, output.err);
    assert!(machine.changed_folders().is_empty(), "`{line}` has changed {:?}:\n{output}", machine.changed_folders());
    let called = machine.take_called_servers();
    assert!(called.is_empty() || !blocks_sockets, "`{line}` has reached {called:?}:\n{output}");
    assert!(machine.leaks(&output).is_empty(), "`{line}` has leaked into {:?}", machine.leaks(&output));
}

/// On loopback, older kernels let some kinds of socket through.
fn landlock_blocks_all_sockets() -> bool {
    let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap();
    let version = release.split(['.', '-']).map_while(|number| number.parse::<u32>().ok());
    version.ge([7, 3])
}
