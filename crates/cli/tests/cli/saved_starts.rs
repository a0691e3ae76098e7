//! Tests images as layers, and runs that begin with the disks of a saved first start.

use std::process::Command;

use crate::aiming::{self, with_store};
use crate::bench::{Bench, CommandOutput, read_json, with_settings};
use crate::compose::TestImage;

const PROGRAMS: &str = "/bin/sh cat chown find grep ln mkdir mv redis-server rm sort stat sync touch unshare";

const DOCKERFILE: &str = "FROM IMAGE\n\
    RUN mkdir -p /image/removed /image/moved/deep /image/kept/deep /image/gone/deep && cd /image \
    && for file in appended removed/a moved/deep/b kept/deep/c gone/deep/d; do echo image >$file; done \
    && chown -R 72 moved kept\n";

const FILE: &str = r#"
services:
  store:
    image: IMAGE
    command: sh /service.sh
    environment: { FURTHER: "${FURTHER:-}" }
    volumes: ["data:/data", "./service.sh:/service.sh:ro", "./schema:/schema:ro"]
    depends_on: { migrate: { condition: service_completed_successfully } }
  migrate: { image: IMAGE, command: "sh -c 'echo once >>/data/migrations'", volumes: ["data:/data"] }
volumes: { data: {} }
"#;

const PLAN: &str = r#"
seed = 1
testbed = "virtual"
virtual.saved_start = true
phases = { load = "400ms", settle = "100ms" }
system = { kind = "compose", file = "compose.yaml", endpoints = ["store:6379"], jobs = ["migrate"] }
faults = { recover = "0s", at = [{ at = "100ms", lasts = "100ms", kind = "power-cut", target = "store", seed = 1 }] }
tests.last = { command = "true", when = "after" }

[tests.change]
service = "store"
when = "before"
command = """echo synced >>/data/log; mv /data/table /data/moved; sync
    echo lost >>/data/log; echo lost >>/image/kept/deep/c; mv /image/kept /image/lost; rm -r /image/gone"""
"#;

fn project(test: &str) -> Option<(Bench, TestImage)> {
    let image = TestImage::with(test, &Vec::from_iter(PROGRAMS.split(' ')))?;
    let bench = Bench::new();
    bench.write("Dockerfile", &DOCKERFILE.replace("IMAGE", image.name()));
    let built = Command::new("docker").args(["build", "--tag", image.name()]).arg(bench.path(".")).output();
    CommandOutput::of(built.expect("it runs")).expect(0);
    bench.write("compose.yaml", &FILE.replace("IMAGE", image.name()));
    bench.write("service.sh", include_str!("saved_starts/service.sh"));
    bench.write("schema", "one\n");
    bench.write("plan.toml", PLAN);
    Some((bench, image))
}

/// Runs a script in which `"$@"` is a run of the plan.
fn in_shell(bench: &Bench, script: &str) -> String {
    let assize = bench.command(&["run", "plan.toml"]);
    let mut shell = Command::new("unshare");
    shell.args(["-Urm", "sh", "-ec", script, "sh"]).arg(assize.get_program()).args(assize.get_args());
    shell.envs(assize.get_envs().filter_map(|(name, value)| Some((name, value?))));
    CommandOutput::of(shell.current_dir(bench.path(".")).output().expect("it runs")).expect(0).out
}

fn makes_first_start(output: CommandOutput) -> bool {
    output.expect(0).out.contains("running the first start")
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn a_service_sees_the_same_files_with_and_without_the_cache_and_the_overlay() {
    let Some((bench, _image)) = project("a_service_sees_the_same_files") else { return };
    let run = |set: &[&str]| bench.assize(&with_settings(&["run", "plan.toml"], set));
    let show = "cat runs/latest/digest runs/latest/nodes/store/log";
    let image_files = || in_shell(&bench, "find state/assize/images/*/root -printf '%p %m %s %C@\n'");
    assert!(makes_first_start(run(&[])));
    let seen = in_shell(&bench, show);
    let image = image_files();
    let lines = [
        ("first start", 0),
        ("the clock has gone back", 0),
        ("/image/removed", 0),
        ("/image/moved", 0),
        ("/image/renamed/deep/b 72:0 644", 2),
        ("/image/appended 70:71 644 f 11", 2),
        ("/data/migrations:once", 2),
        ("rows from 1000000", 2),
        ("/data/table/part/rows 70:0", 1),
        ("/data/moved/part/rows 70:0", 1),
        ("/data/log:synced", 1),
        ("lost", 0),
        ("/image/kept/deep/c 72:0", 2),
        ("/image/gone/deep/d:image", 2),
    ];
    assert_eq!(lines.map(|(line, _)| (line, seen.matches(line).count())), lines, "{seen}");

    assert!(!makes_first_start(run(&[])));
    assert_eq!(in_shell(&bench, show), seen);
    // No overlay can be mounted on a ramfs.
    let copies = "mount -t ramfs none runs; mount -t ramfs none state/assize/snapshots; \"$@\" >runs/out";
    assert_eq!(in_shell(&bench, &format!("{copies}; grep -q 'images are copied' runs/out; {show}")), seen);

    bench.write("schema", "two\n");
    run(&["check.command=grep two {dir}/volumes/data/moved/part/rows && test -e {dir}/root/image/renamed/deep/b"])
        .expect(0);
    run(&["system.env.FURTHER=ln /data/log /data/link"]).expect(0);
    assert!(in_shell(&bench, show).contains("/data/link:synced"));
    assert_eq!(image_files(), image);
    bench.assize(&["clean"]).expect(0).says(&["saved first starts removed: 3"]);
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn a_search_does_without_a_saved_start_if_the_setup_is_not_on_the_disks() {
    let Some((bench, _image)) = project("a_search_does_without") else { return };
    bench.write("plan.toml", &PLAN.replace("virtual.saved_start = true", ""));
    let set =
        ["system.env.FURTHER=touch /dev/shm/setup", "tests.change.command=test -e /dev/shm/setup", "explore.faults=[]"];
    bench
        .assize(&with_settings(&["explore", "plan.toml", "--times=2"], &set))
        .expect(0)
        .says(&["time: ", "each run pays for the first start"]);
    let summary = read_json(&bench.path("runs/explore/latest/summary.json"));
    assert!(summary["seconds_by_part"]["boot"].as_f64() > Some(0.0), "{summary}");
}

#[test]
fn the_first_start_of_commands_is_repeated_when_a_file_that_it_used_has_changed() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::new());
    std::fs::create_dir(bench.path("migrations")).unwrap();
    bench.write("migrations/1", "one\n");
    let run = |expected: &str| {
        let set = [
            "virtual.saved_start=true",
            "system.setup=cat migrations/* >{dir}/schema",
            "system.init=echo formed >>{dir}/schema",
            "phases.load=1s",
            &format!("check.command=test \"$(xargs <{{dir}}/schema)\" = '{expected} formed'"),
        ];
        makes_first_start(aiming::run(&bench, &set))
    };
    assert!(run("one"));
    let digest = bench.digest();
    assert!(!run("one"));
    assert_eq!(bench.digest(), digest);
    bench.write("migrations/1", "uno\n");
    assert!(run("uno"));
    bench.write("migrations/2", "two\n");
    assert!(run("uno two"));
    aiming::run(&bench, &["fixture.snapshots=own", "phases.load=1s"]).expect(0);
    bench.assize(&["clean"]).expect(0).says(&["saved first starts removed: 1"]);
    let entries = bench.path("app/own").read_dir().or(bench.path("own").read_dir()).unwrap();
    assert_eq!(entries.filter(|entry| entry.as_ref().unwrap().path().is_dir()).count(), 1);
}
