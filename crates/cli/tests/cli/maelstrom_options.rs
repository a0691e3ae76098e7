//! Tests that Maelstrom's options work as in Maelstrom, with nodes that are small shell scripts.

use std::os::unix::fs::PermissionsExt;

use crate::bench::{Bench, CommandOutput};

/// A node whose replies are shell text: `$1` is the rest of every reply to a client. It may use the
/// request in `$line`, its number in `$count`, and the node's name in `$me`.
const NODE: &str = r#"
count=0
while read -r line; do
  client=${line#*'"src":"'}; client=${client%%'"'*}
  me=${line#*'"dest":"'}; me=${me%%'"'*}
  type=${line##*'"type":"'}; type=${type%%'"'*}
  number=${line#*'"msg_id":'}; number=${number%%[,\}]*}
  echo=${line#*'"echo":"'}; echo=${echo%%'"'*}
  count=$((count + 1))
  rest="\"type\":\"${type}_ok\""
  case $type in init) echo "$me is up" >&2 ;; topology) ;; *) eval "$1" ;; esac
  echo "{\"src\":\"$me\",\"dest\":\"$client\",\"body\":{\"in_reply_to\":$number,$rest}}"
done
"#;

const ECHO: &str = r#"rest="$rest,\"echo\":\"$echo\"""#;

/// What a node of `unique-ids` does that gives out this id.
fn id(id: &str) -> String {
    format!(r#"rest="$rest,\"id\":{id}""#)
}

fn executable(bench: &Bench, name: &str, text: &str) {
    bench.write(name, text);
    std::fs::set_permissions(bench.path(name), std::fs::Permissions::from_mode(0o755)).unwrap();
}

/// A folder with the node in it. It is called `echo` like a program in `PATH`, and has no `#!` line.
fn bench() -> Bench {
    let bench = Bench::new();
    executable(&bench, "echo", NODE);
    bench
}

/// Runs the node for two seconds. `options` are words with spaces between them.
fn test(bench: &Bench, options: &str, behaviour: &str) -> CommandOutput {
    let usual = "maelstrom test --bin echo --seed 1 --node-count 2 --time-limit 2 --rate 20";
    let words: Vec<&str> = usual.split(' ').chain(options.split_whitespace()).chain([behaviour]).collect();
    let mut command = bench.command(&words);
    CommandOutput::of(command.env("NODE_PREFIX", "7").output().expect("it runs"))
}

#[track_caller]
fn has(text: &str, part: &str) {
    assert!(text.contains(part), "no `{part}` in:\n{text}");
}

#[test]
fn a_right_echo_node_is_valid_and_its_logs_are_printed() {
    testkit::require!(virtual time);
    let bench = bench();
    let ended = test(&bench, "-w echo --concurrency 2n --log-stderr --log-net-send --log-net-recv", ECHO).expect(0);
    ["n1: n1 is up", "send c0 → n0", "recv n0 → c0"].iter().for_each(|part| has(&ended.out, part));
    has(&crate::site::Served::start(&bench, &["maelstrom", "serve"]).get("/"), "1 passed");
}

#[test]
fn times_has_the_spellings_of_maelstrom_and_of_earlier_releases() {
    testkit::require!(virtual time);
    for option in ["--times", "--test-count"] {
        has(&test(&bench(), &format!("-w echo {option} 2"), ECHO).expect(0).out, "2 runs: 2 passed");
    }
}

#[test]
fn ids_are_compared_exactly() {
    testkit::require!(virtual time);
    let bench = bench();
    let ids = |text: &str| test(&bench, "-w unique-ids", &id(text));
    ids("1180591620717411303${me#n}$((1000 + count))").expect(0);
    ids("[$$,$count]").expect(0);
    ids(r#"${NODE_PREFIX:?}${me#n}$((1000 + count))"#).expect(0);
    has(&ids("null").expect(1).out, "the id null was given out twice");
    has(&ids(r#"\"a$count\""#).expect(1).out, "the id a2 was given out twice");
}

#[test]
fn a_reply_of_the_wrong_shape_names_the_node() {
    testkit::require!(virtual time);
    let on_n1 = r#"case $me$type in n1read) rest="$rest,\"value\":[]" ;; n0read) rest="$rest,\"messages\":[]" ;; esac"#;
    has(&test(&bench(), "-w broadcast", on_n1).expect(1).out, "n1 answered with `read_ok` that lacks `messages`");
}

#[test]
fn availability_counts_aborted_requests() {
    testkit::require!(virtual time);
    let bench = bench();
    let aborts = format!(r#"{}; [ $((count % 4)) = 0 ] && rest='"type":"error","code":30'"#, id("[$$,$count]"));
    test(&bench, "-w unique-ids --availability 0.5", &aborts).expect(0);
    has(&test(&bench, "-w unique-ids --availability total", &aborts).expect(1).out, "availability must be 100 %");
}

#[test]
fn with_rate_zero_nodes_run_without_requests() {
    testkit::require!(virtual time);
    let ended = test(&bench(), "-w broadcast --rate 0 --log-stderr", "exit 1").expect(2);
    has(&ended.out, "n0 is up");
}

#[test]
fn options_that_do_not_apply_are_named() {
    testkit::require!(virtual time);
    let ignored = [
        "--key-count 3",
        "--max-txn-length 2",
        "--max-writes-per-key 2",
        "--topology line",
        "--consistency-models serializable",
        "--nemesis partition",
        "--latency-dist uniform",
        "--nodes a,b",
        "--no-ssh",
    ];
    let ended = test(&bench(), &format!("-w echo --node-count 1 {}", ignored.join(" ")), ECHO).expect(0);
    ignored.iter().for_each(|option| has(&ended.err, &format!("warning: `{}", option.split(' ').next().unwrap())));
}

#[test]
fn nonsense_is_refused() {
    let bench = bench();
    for (options, message) in [
        ("--nemesis partiton", "there is no nemesis `partiton`"),
        ("--topology ring", "there is no topology `ring`"),
        ("--consistency-models serialisable", "there is no consistency model `serialisable`"),
        ("--concurrency 0n", "is no concurrency"),
        ("--node-count 0", "1 to 250 nodes"),
        ("--time-limit 0", "`--time-limit` must be"),
        ("--availability 2", "from 0 to 1"),
        ("--test-count 0", "--times"),
    ] {
        has(&test(&bench, options, "").expect(64).err, message);
    }
}

#[test]
fn the_plan_has_maelstroms_defaults_and_the_strongest_models() {
    let bench = bench();
    bench.write("nodes", "a\r\nb\r\n");
    let plan = |options: &str| {
        let words: Vec<&str> = "maelstrom test --bin echo --plan".split(' ').chain(options.split(' ')).collect();
        bench.assize(&words).expect(0).out
    };
    let usual = plan("--nodes-file nodes -n c --nemesis partition --time-limit 5");
    [r#"workload = "lin-kv""#, r#"names = ["a", "b", "c"]"#, r#"timeout = "1000ms""#, r#"at = "0ms""#]
        .iter()
        .for_each(|part| has(&usual, part));
    has(&plan("-w txn-rw-register --consistency-models read-committed,serializable"), r#"model = "serializable""#);
}

#[test]
fn every_model_of_a_list_is_checked() {
    testkit::require!(virtual time);
    // Transactions of one step, on a store that forgets every write: serializable, but not in the
    // order of a session.
    let bench = bench();
    let forgets = r#"txn=${line#*'"txn":'}; rest="$rest,\"txn\":${txn%',"type"'*}""#;
    let models = |list: &str| {
        test(
            &bench,
            &format!("-w txn-rw-register --max-txn-length 1 --key-count 1 --consistency-models {list}"),
            forgets,
        )
    };
    let ended = models("PL-3,strong-session-snapshot-isolation").expect(1);
    has(&bench.results()["reasons"].to_string(), "not strong-session-snapshot-isolation");
    has(&ended.out, "valid    PL-3");
    models("PL-3,strong-read-uncommitted").expect(0);
}

#[test]
fn a_script_that_cannot_start_says_why() {
    testkit::require!(virtual time);
    let bench = bench();
    bench.write("plain.sh", "#!/bin/sh\n");
    executable(&bench, "windows.sh", "#!/bin/sh\r\n");
    has(&test(&bench, "--bin plain.sh", "").expect(69).err, "chmod +x plain.sh");
    has(&test(&bench, "--bin windows.sh", "").expect(69).err, "Unix line ends");
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn by_the_real_clock_final_reads_wait_for_late_replicas() {
    // Each element appears in a shared file a second after it was acknowledged.
    let bench = bench();
    let file = bench.path("elements").display().to_string();
    let late = format!(
        r#"if [ $type = add ]; then element=${{line#*'"element":'}}; (sleep 1; echo ${{element%%,*}} >>'{file}') &
           else rest="$rest,\"value\":[$(paste -sd, '{file}')]"; fi"#
    );
    bench.write("elements", "");
    let began = std::time::Instant::now();
    test(&bench, "-w g-set --clock real --time-limit 0.5", &late).expect(0);
    assert!(began.elapsed().as_secs() < 10, "the wait ends when the replicas agree");
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_node_that_spins_gets_a_hint() {
    testkit::require!(virtual time);
    let bench = bench();
    executable(&bench, "spins", "#!/bin/sh\nwhile :; do :; done\n");
    let spins = bench.path("spins").display().to_string();
    let mut running = bench.command(&["maelstrom", "test", "--node-count", "1", "--bin", &spins]);
    let mut child = running.stdout(std::process::Stdio::piped()).spawn().unwrap();
    let lines = std::io::BufRead::lines(std::io::BufReader::new(child.stdout.take().unwrap()));
    let hinted = lines.map_while(Result::ok).any(|line| line.contains("try `--clock real`"));
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(hinted);
}
