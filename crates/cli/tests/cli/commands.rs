//! Tests the output and the exit code of every subcommand, in the cases that need no running
//! system.

use crate::bench::{Bench, CommandOutput, root};

/// Two processes; the read sees the write that was acknowledged before it.
const VALID: &str = r#"{"process":0,"f":"write","key":1,"value":5,"sent":10,"done":20,"outcome":"ok"}
{"process":1,"f":"read","key":1,"value":5,"sent":30,"done":40,"outcome":"ok"}
"#;
/// The read misses the write that was acknowledged before it.
const INVALID: &str = r#"{"process":0,"f":"write","key":1,"value":5,"sent":10,"done":20,"outcome":"ok"}
{"process":1,"f":"read","key":1,"value":null,"sent":30,"done":40,"outcome":"ok"}
"#;

/// Runs the command in a folder of its own and compares exit code and parts of what it prints.
#[track_caller]
fn check(arguments: &[&str], code: i32, parts: &[&str]) {
    Bench::new().assize(arguments).expect(code).says(parts);
}

#[test]
fn help_shows_commands_examples_and_exit_codes() {
    // Completions offer every subcommand that is not hidden, and each must be in a group.
    let fish = Bench::new().assize(&["completions", "fish"]).out;
    let offered = fish.lines().filter_map(|line| line.split_once("needs_command\" -f -a \"")?.1.split('"').next());
    let commands: Vec<&str> = offered.filter(|name| *name != "help").collect();
    assert!(commands.len() >= 16, "{commands:?}");
    commands.iter().for_each(|name| check(&["--help"], 0, &[&format!("\n  {name} ")]));
    check(&["--help"], 0, &["Start here:\n  new ", "Measure performance:\n"]);
    check(&["sim", "--help"], 0, &["Modes", "Seed search:\n", "Replay:\n", "Planted bugs:\n", "Byzantine faults:\n"]);
    check(&["--help"], 0, &["Examples:", "assize run etcd", "Exit codes:", "\n  130  interrupted", "\n   69  "]);
    for command in commands {
        check(&[command, "--help"], 0, &["Usage: assize", command]);
    }
    assert!(Bench::new().assize(&["--help"]).out.lines().nth(2) == Some("Examples:"));
    Bench::new().assize(&["record", "compose.yaml", "--help"]).refuses(64, &["assize run compose.yaml --record"]);
    Bench::new().assize(&["try", "compose.yaml"]).refuses(64, &["assize new system NAME --from compose.yaml"]);
    Bench::new().assize(&["capacity", "http://127.0.0.1:1/"]).refuses(64, &["assize import", "--stages"]);
    check(&["run", "--help"], 0, &["--seed", "--set", "--times", "--until-invalid", "--json", "--quiet", "Examples:"]);
}

#[test]
fn nobody_has_to_read_to_the_end() {
    for command in [&["list"][..], &["completions", "bash"], &["clean"], &["--help"]] {
        let ended = Bench::new().unread(command).expect(0);
        assert_eq!(ended.err, "", "{command:?}");
    }
}

#[test]
fn version_is_the_package_version() {
    check(&["--version"], 0, &[concat!("assize ", env!("CARGO_PKG_VERSION")), terminal::COMMIT.unwrap_or_default()]);
}

#[test]
fn completions_are_scripts_of_their_shell() {
    check(&["completions", "bash"], 0, &["complete -F _assize", "--until-invalid"]);
    check(&["completions", "zsh"], 0, &["#compdef assize"]);
    check(&["completions", "fish"], 0, &["complete -c assize"]);
    check(&["completions", "telepathy"], 64, &["[possible values: bash"]);
    let offered = Bench::new().assize(&["completions", "fish"]).expect(0).out;
    assert!(offered.contains("-a \"sim\"") && !offered.contains("-a \"reference\""), "hidden commands stay hidden");
}

#[test]
fn list_names_everything_there_is() {
    let overview = Bench::new().assize(&["list"]).expect(0).says(&["assize list systems", "assize list plans", "kill"]);
    assert!(overview.out.lines().count() <= 24, "{}", overview.out);
    check(&["list", "systems"], 0, &["raft-kv", "etcd", "command", "endpoints", "stale-read", "lost-write", "forgets"]);
    check(&["list", "workloads"], 0, &["register", "cas-register"]);
    check(&["list", "faults"], 0, &["kill", "pause", "partition", "delay", "loss"]);
    check(&["list", "models"], 0, &["linearizable"]);
    check(&["list", "plans"], 0, &["raft-kv-stale-read", "etcd-pause", "bench/raft-kv"]);
}

#[test]
#[ignore = "needs apt-get: cargo xtask test"]
fn list_says_what_is_missing_here() {
    let bench = Bench::new();
    CommandOutput::of(bench.command(&["list", "systems"]).env("PATH", "").output().expect("it runs"))
        .expect(0)
        .says(&["`etcd` cannot run here", "apt-get install etcd-server"]);
    let listed = CommandOutput::of(bench.command(&["list", "--json"]).env("PATH", "").output().expect("it runs"));
    let all = &listed.expect(0).json()[0];
    for category in ["systems", "protocols", "testbeds", "workloads", "faults", "models", "plans"] {
        assert!(all[category][0]["name"].is_string() && all[category][0]["about"].is_string(), "{category}");
    }
    let system = |name: &str| all["systems"].as_array().unwrap().iter().find(|it| it["name"] == name).expect(name);
    assert!(system("etcd")["unavailable"][0].as_str().is_some_and(|why| why.contains("etcd-server")));
    assert!(system("raft-kv")["bugs"][0]["source"].is_string() && system("raft-kv")["unavailable"][0].is_null());
}

#[test]
fn schemes_of_hashing_are_compared_and_drawn() {
    let bench = Bench::new();
    let few = ["hashing", "--keys", "5000", "--times", "3"];
    bench.assize(&[&few[..], &["--draw", "owners.svg"]].concat()).expect(0).says(&[
        "10 nodes, 5 000 keys",
        "modulo",
        "rendezvous",
        "maglev",
        "owners.svg",
    ]);
    let drawn = std::fs::read_to_string(bench.path("owners.svg")).expect("it is drawn");
    assert!(drawn.starts_with("<svg") && drawn.ends_with("</svg>\n") && drawn.matches("% move").count() == 7);
    let told = bench.assize(&[&few[..], &["ring", "--json"]].concat()).expect(0).out;
    let told: serde_json::Value = serde_json::from_str(&told).expect("it is JSON");
    let moved = &told[0]["middle"]["joined"];
    let least = &told[0]["join_share"];
    assert!(moved.as_f64() < Some(0.2) && (least.as_f64().expect("a share") - 1.0 / 11.0).abs() < 1e-9, "{told}");
    let planted = [&few[..], &["ring", "--bits", "12", "--bug", "point-taken"]].concat();
    bench.assize(&planted).expect(1).says(&["depends on the order in which the nodes joined"]);
    check(&["hashing", "rings"], 64, &["there is no scheme `rings`", "rendezvous"]);
    check(&["hashing", "--nodes", "0"], 64, &["`--nodes` takes 1 to 10 000, not 0"]);
}

#[test]
fn a_wrong_command_line_is_64() {
    check(&["run", "--nope"], 64, &["unexpected argument '--nope'"]);
    check(&["judge"], 64, &["unrecognized subcommand"]);
    check(&["run", "raft-kv", "--set", "load.rate"], 64, &["expected `KEY=VALUE`, not `load.rate`"]);
    check(&["run", "raft-kv", "--times", "2", "--until-invalid"], 64, &["cannot be used with"]);
    check(&["run", "raft-kv", "--quiet", "--json"], 64, &["cannot be used with"]);
    check(&["check"], 64, &["required"]);
    check(&["check", "--model", "linearisable", "x"], 64, &["no model `linearisable`", "did you mean `linearizable`?"]);
}

#[test]
fn a_bad_plan_is_65_and_every_place_is_named() {
    let bench = Bench::new();
    bench.write(
        "bad.toml",
        "[system]\nkind = \"raft-kv\"\nnodes = 5.0\n\n[load]\nrate = 2000\n\n[phase]\nload = \"1s\"\n",
    );
    let ended = bench.assize(&["run", "bad.toml"]).expect(65).says(&[
        "bad.toml:3:9",
        "bad.toml:6:8",
        "`\"2000/s\"`",
        "bad.toml:8:2",
        "did you mean `phases`?",
    ]);
    assert!(ended.err.matches("error:").count() >= 3, "{}", ended.err);
    assert!(!bench.path("runs").exists(), "a plan that cannot be run makes no run folder");
}

#[test]
fn a_bad_override_is_65_and_shown_like_a_line_of_the_plan() {
    check(&["run", "raft-kv", "--set", "load.rate=fast"], 65, &["--set", "load.rate", "is not a rate"]);
    check(&["run", "raft-kv", "--set", "load.rat=5/s"], 65, &["unknown setting `rat`", "did you mean `rate`?"]);
}

#[test]
fn a_bad_history_is_65() {
    let bench = Bench::new();
    bench.write("bad.jsonl", "{\"process\":0,\"f\":\"write\"\n");
    bench.assize(&["check", "bad.jsonl"]).expect(65).says(&["bad.jsonl"]);
}

#[test]
fn what_is_not_there_is_66() {
    check(&["run", "raft-kw"], 66, &["there is no plan `raft-kw`", "did you mean `raft-kv`?"]);
    check(&["run", "."], 66, &["`.` is a folder, not a plan"]);
    check(&["run", "/bin/sh"], 66, &["the plan `/bin/sh` cannot be read: "]);
    check(&["check", "nowhere.jsonl"], 66, &["nowhere.jsonl"]);
    check(&["report", "runs/nowhere"], 66, &["runs/nowhere"]);
    check(&["report"], 66, &["runs/latest"]);
    check(&["export", "runs/nowhere"], 66, &["runs/nowhere"]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_missing_program_is_69_and_names_its_package() {
    let bench = Bench::new();
    let output = bench.command(&["run", "etcd"]).env("PATH", "").output().expect("it runs");
    CommandOutput::of(output).expect(69).says(&["`etcd`", "etcd-server"]);
    let left = std::fs::read_dir(bench.path("state/assize")).map_or(0, |files| {
        files.flatten().filter(|file| file.path().extension().is_some_and(|ending| ending == "json")).count()
    });
    assert_eq!(left, 0, "a run that could not start leaves no state file");
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_node_that_does_not_start_is_69_with_the_end_of_its_log() {
    let bench = Bench::new();
    let start = "sh -c 'echo no such disk >&2; exit 3'";
    bench.assize(&["new", "system", "mine"]).expect(0);
    let start = format!("system.start={start:?}");
    bench.assize(&["run", "mine.toml", "--set", &start]).expect(69).says(&["n1 ended with", "no such disk"]);
    bench
        .assize(&["run", "mine.toml", "--set", "system.start=no-such-program"])
        .expect(69)
        .says(&["`system.start` was not found", "no-such-program"]);
}

#[test]
fn new_files_are_plans_that_parse_and_are_never_overwritten() {
    let bench = Bench::new();
    for what in ["plan", "system"] {
        bench.assize(&["new", what, what]).expect(0).says(&[&format!("wrote {what}.toml")]);
        let file = bench.path(&format!("{what}.toml"));
        let text = std::fs::read_to_string(&file).expect("it was written");
        let source = run::PlanSource { name: what, text: &text, ..Default::default() };
        let plan = run::read_plan(&source).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(plan.name, what);
        bench.assize(&["new", what, what]).expect(64).says(&["exists already"]);
        assert_eq!(std::fs::read_to_string(&file).expect("it is still there"), text);
    }
}

#[test]
fn check_prints_a_line_each_and_ends_with_the_worst() {
    let bench = Bench::new();
    bench.write("good.jsonl", VALID);
    bench.write("bad.jsonl", INVALID);
    bench.assize(&["check", "good.jsonl"]).expect(0).says(&["good.jsonl: register: linearizable valid (2 operations"]);
    bench.assize(&["check", "bad.jsonl", "good.jsonl"]).expect(1).says(&[
        "bad.jsonl: register: linearizable invalid (2 operations",
        "good.jsonl: register: linearizable valid (2 operations",
    ]);
    bench.assize(&["check", "bad.jsonl", "nowhere.jsonl", "good.jsonl"]).expect(66);
}

#[test]
fn check_in_json_has_the_documented_fields() {
    let bench = Bench::new();
    bench.write("good.jsonl", VALID);
    bench.write("bad.jsonl", INVALID);
    let lines = bench.assize(&["check", "--json", "good.jsonl", "bad.jsonl"]).expect(1).json();
    assert_eq!(lines.len(), 2);
    for (line, file, verdict) in [(&lines[0], "good.jsonl", "valid"), (&lines[1], "bad.jsonl", "invalid")] {
        assert_eq!((&line["file"], &line["verdict"]), (&file.into(), &verdict.into()));
        assert_eq!(line["workload"], "register");
        assert_eq!((&line["model"], &line["operations"]), (&"linearizable".into(), &2.into()));
        assert!(line["seconds"].as_f64().is_some_and(|seconds| seconds >= 0.0));
    }
    assert!(lines[0]["witness"].is_null());
    assert!(lines[1]["witness"]["story"].as_array().is_some_and(|story| !story.is_empty()));
}

#[test]
fn clean_finds_nothing_where_nothing_was_left() {
    check(&["clean"], 0, &["nothing to clean up"]);
}

#[test]
fn the_reference_pages_are_up_to_date() {
    let docs = root().join("docs/reference").display().to_string();
    check(&["reference", "--check", &docs], 0, &[]);
}

#[test]
fn every_plan_of_the_repository_is_built_in_and_parses() {
    let listed = &Bench::new().assize(&["list", "plans", "--json"]).expect(0).json()[0];
    let mut built_in: Vec<&str> =
        listed["plans"].as_array().unwrap().iter().filter_map(|it| it["name"].as_str()).collect();
    built_in.retain(|name| run::registry::products::find_plan(name).is_none());
    let mut files = Vec::new();
    for (folder, prefix) in [("plans", ""), ("plans/bench", "bench/"), ("plans/security", "security/")] {
        for file in std::fs::read_dir(root().join(folder)).expect("the plans").flatten() {
            let name = file.file_name().into_string().expect("a name");
            files.extend(name.strip_suffix(".toml").map(|name| format!("{prefix}{name}")));
        }
    }
    built_in.sort_unstable();
    files.sort_unstable();
    assert_eq!(built_in, files);
    for name in &files {
        let path = root().join("plans").join(format!("{name}.toml")).display().to_string();
        let text = std::fs::read_to_string(&path).expect("a plan");
        let source = run::PlanSource { name: &path, text: &text, ..Default::default() };
        run::read_plan(&source).unwrap_or_else(|error| panic!("{error}"));
    }
}

#[test]
fn a_certificate_is_written_checked_again_and_refused_when_changed() {
    for (text, code, verdict) in [(VALID, 0, "valid"), (INVALID, 1, "invalid")] {
        let bench = Bench::new();
        bench.write("history.jsonl", text);
        bench
            .assize(&["check", "history.jsonl", "--certify", "proof.txt"])
            .expect(code)
            .says(&[verdict, "certificate proof.txt: "]);
        bench
            .assize(&["check", "history.jsonl", "--certificate", "proof.txt"])
            .expect(code)
            .says(&[verdict, "checked again by the certificate proof.txt"]);
        bench
            .assize(&["check", "history.jsonl", "--certificate", "proof.txt", "--json"])
            .expect(code)
            .says(&["\"again\":true"]);
        let proof = std::fs::read_to_string(bench.path("proof.txt")).expect("the certificate was written");
        bench.write("forged.txt", &proof.replace("\n0 1\n", "\n1 -1\n").replace("witness", "order"));
        bench
            .assize(&["check", "history.jsonl", "--certificate", "forged.txt"])
            .expect(65)
            .says(&["error: forged.txt", "the certificate is refused"]);
    }
    let bench = Bench::new();
    bench.write("history.jsonl", VALID);
    bench.assize(&["check", "history.jsonl", "history.jsonl", "--certify", "proof.txt"]).expect(64);
    bench.assize(&["check", "history.jsonl", "--certificate", "missing.txt"]).expect(66);
    bench.write("other.txt", "nothing\n");
    bench
        .assize(&["check", "history.jsonl", "--certificate", "other.txt"])
        .expect(65)
        .says(&["other.txt:1: expected `assize-certificate 1`"]);
}

#[test]
fn a_history_that_says_nothing_is_not_called_valid() {
    let bench = Bench::new();
    bench.write("odd.jsonl", "{\"process\":0,\"f\":\"frob\",\"key\":1,\"sent\":30,\"done\":40,\"outcome\":\"ok\"}\n");
    bench.assize(&["check", "--lenient", "odd.jsonl"]).expect(64).says(&["`frob` is of no known workload"]);
    bench.write("orphan.edn", "{:type :ok :process 0 :f :write :value 1}\n");
    bench.assize(&["check", "--lenient", "orphan.edn"]).expect(2).says(&["unknown: the history records no times"]);
    bench.write("back.jsonl", &VALID.replace("\"done\":20", "\"done\":5"));
    bench
        .assize(&["check", "back.jsonl"])
        .expect(65)
        .says(&["back.jsonl:1:61: expected a time in `done` that is not before `sent`, 10, not 5"]);
    bench
        .assize(&["check", "--model", "snapshot-isolaton", "x"])
        .expect(64)
        .says(&["did you mean `snapshot-isolation`?"]);
}

#[test]
fn lists_have_no_markdown_links() {
    let listed = Bench::new().assize(&["list", "--json"]).expect(0).says(&["one of the system's actions is sent"]);
    assert!(!listed.out.contains("]("), "{}", listed.out);
}
