//! Tests the testbed `kubernetes` on a real cluster, which each test starts. CI has one short test.

use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::bench::{Bench, CommandOutput, read_lines, root, with_settings};
use crate::pressure::{self, LOW_MEMORY, NO_MEMORY, SLOW_CPU};

const ONLINE: &str = "system.offline=false";
const HOOK: &str = "# lifecycle";

fn tools() -> PathBuf {
    root().join("target/tools/kubelet/bin")
}

macro_rules! require_cluster {
    () => {
        let kubelet = tools().join("kubelet").display().to_string();
        testkit::require!(
            &[&kubelet, "containerd", "runc", "busybox", "/usr/lib/cni/ptp", "iptables", "nft"],
            root = true
        );
    };
}

/// A cluster, and a folder with the example in which assize runs.
struct TestCluster {
    bench: Bench,
    script: Child,
    /// The cluster's unprivileged user must be able to reach it.
    folder: tempfile::TempDir,
}

impl TestCluster {
    fn start(nodes: u32) -> TestCluster {
        let bench = Bench::exclusive();
        let open = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        let folder = tempfile::Builder::new().permissions(open).tempdir_in("/tmp").unwrap();
        let mut script = Command::new(root().join("xtask/src/kubernetes/cluster.sh"));
        script.arg(tools()).arg(folder.path().join("c")).arg(nodes.to_string());
        let mut script = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let ready = BufReader::new(script.stdout.take().unwrap()).lines().next();
        assert_eq!(ready.expect("the cluster starts").unwrap(), "ready");
        for file in ["web.yaml", "etcd.yaml", "etcd.toml"] {
            bench.write(file, &example(file));
        }
        TestCluster { bench, script, folder }
    }

    fn path_variable(&self) -> String {
        format!("{}:{}", self.folder.path().join("c/bin").display(), std::env::var("PATH").unwrap())
    }

    fn assize(&self, arguments: &[&str], set: &[&str]) -> CommandOutput {
        let mut command = self.bench.command(&with_settings(arguments, set));
        CommandOutput::of(command.env("PATH", self.path_variable()).output().unwrap())
    }

    fn run(&self, plan: &str, set: &[&str]) -> CommandOutput {
        self.assize(&["run", plan, "--context", "test"], &[&[ONLINE], set].concat())
    }

    /// The output of a shell command that has `kubectl` and `on-node`.
    fn shell(&self, line: &str) -> String {
        let mut command = Command::new("sh");
        command.args(["-c", line]).env("PATH", self.path_variable()).current_dir(self.bench.path(""));
        let output = command.output().unwrap();
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).into()
    }

    /// Starts a script beside this file that plays a part which the cluster lacks. It ends with its input.
    fn start_script(&self, name: &str) -> Child {
        let mut script = Command::new(root().join("crates/cli/tests/cli").join(name));
        script.arg(self.folder.path().join("c")).env("PATH", self.path_variable());
        let mut script = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        assert_eq!(BufReader::new(script.stdout.take().unwrap()).lines().next().unwrap().unwrap(), "ready");
        script
    }

    fn assert_no_namespace_is_left(&self) {
        assert_eq!(self.shell("kubectl get namespaces --selector assize-run --output name"), "");
    }

    fn faults(&self) -> Vec<Value> {
        read_lines(&self.bench.path("runs/latest/faults.jsonl"))
    }
}

impl Drop for TestCluster {
    /// Waiting closes the input first.
    fn drop(&mut self) {
        let _ = self.script.wait();
    }
}

fn example(file: &str) -> String {
    std::fs::read_to_string(root().join("examples/kubernetes").join(file)).unwrap()
}

/// The setting for these faults, each with its time and length in seconds and its other settings.
fn schedule(faults: &[(u32, u32, &str)]) -> String {
    let entry = |(at, lasts, rest): &(u32, u32, &str)| format!("{{ at = '{at}s', lasts = '{lasts}s', {rest} }}");
    format!("faults.at=[{}]", Vec::from_iter(faults.iter().map(entry)).join(", "))
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn a_rollout_of_a_server_that_exits_on_sigterm_loses_requests() {
    require_cluster!();
    let cluster = TestCluster::start(1);
    cluster.assize(&["run", "web.yaml"], &[]).refuses(69, &["no cluster is named", "--context"]);
    cluster
        .assize(&["run", "web.yaml", "--context", "guest"], &[])
        .refuses(69, &["create namespaces", "kind: ClusterRole"]);
    let faults = schedule(&[(1, 1, "kind = 'rollout', target = 'web'")]);
    cluster.run("web.yaml", &[&faults, "phases.load=20s"]).expect(1).says(&["traffic after SIGTERM", "preStop"]);
    let timeline = std::fs::read_to_string(cluster.bench.path("runs/latest/said.jsonl")).unwrap();
    assert!(timeline.contains("ScalingReplicaSet"), "{timeline}");
    cluster.assert_no_namespace_is_left();
}

#[test]
#[ignore = "takes minutes: cargo xtask accept kubernetes"]
fn each_mistake_of_a_rollout_gets_its_cause_and_the_suggested_change_passes() {
    require_cluster!();
    let cluster = TestCluster::start(2);
    let web = example("web.yaml");
    let fixed = web.replace(HOOK, "lifecycle");
    cluster.bench.write("fixed.yaml", &fixed);
    cluster.run("fixed.yaml", &["kubernetes.clients=2"]).expect(0).says(&["planned changes lose no request"]);

    let faults = schedule(&[(1, 1, "kind = 'rollout', target = 'web'")]);
    let rollout = [&faults, "phases.load=35s"];
    let without_probe = Vec::from_iter(fixed.lines().filter(|line| !line.contains("readinessProbe"))).join("\n");
    cluster.bench.write("early.yaml", &without_probe.replace("trap exit TERM;", "trap exit TERM; sleep 3;"));
    cluster.run("early.yaml", &rollout).expect(1).says(&["traffic before a pod could serve", "readinessProbe"]);

    let deaf = web
        .replace("trap exit TERM;", "")
        .replace("      containers:", "      terminationGracePeriodSeconds: 4\n      containers:");
    // Only a request that is under way meets the kill.
    let slow_page = "mkdir /tmp/cgi-bin; printf '#!/bin/sh\\\\nsleep 6; echo; echo' > /tmp/cgi-bin/slow; chmod +x /tmp/cgi-bin/slow; httpd -f";
    cluster.bench.write("deaf.yaml", &deaf.replace("httpd -f", slow_page));
    let slow_requests = [
        "workload.scenario=[{ name = 'slow', step = [{ request = 'GET /cgi-bin/slow' }] }]",
        "client.timeout=10s",
        "load.rate=2/s",
    ];
    cluster
        .run("deaf.yaml", &[&rollout[..], &slow_requests].concat())
        .expect(1)
        .says(&["a process that ignores SIGTERM"]);
}

#[test]
#[ignore = "takes minutes: cargo xtask accept kubernetes"]
fn etcd_is_valid_only_with_linearizable_reads_and_with_claims() {
    require_cluster!();
    let cluster = TestCluster::start(2);
    let mut provisioner = cluster.start_script("kubernetes_volumes.sh");
    cluster.run("etcd.toml", &[]).expect(0);
    assert_eq!(cluster.faults().iter().filter(|fault| fault["proven"] == true).count(), 8);

    let partition = schedule(&[(1, 8, "kind = 'partition', target = 'leader'")]);
    cluster
        .run("etcd.toml", &[&partition, "phases.load=15s", "client.serializable_reads=true"])
        .expect(1)
        .says(&["older"]);

    let etcd = example("etcd.yaml");
    let (without_claims, _) = etcd.split_once("  volumeClaimTemplates").unwrap();
    cluster.bench.write("etcd.yaml", &format!("{without_claims}      volumes: [{{name: data, emptyDir: {{}}}}]\n"));
    let deletion = schedule(&[(1, 1, "kind = 'delete-pod', target = 'etcd-1'")]);
    cluster
        .run("etcd.toml", &[&deletion, "phases.load=20s", "recovery.timeout=40s"])
        .expect(1)
        .says(&["CrashLoopBackOff", "has lost its data"]);
    assert!(provisioner.wait().unwrap().success());
}

#[test]
#[ignore = "takes minutes: cargo xtask accept kubernetes"]
fn a_claim_takes_no_volume_that_the_cluster_has() {
    require_cluster!();
    let cluster = TestCluster::start(1);
    let no_faults = ["faults.at=[]", "phases.load=3s"];
    cluster.run("etcd.toml", &no_faults).refuses(69, &["only volumes that it has made", "has no storage class"]);

    let mut provisioner = cluster.start_script("kubernetes_volumes.sh");
    cluster.shell(r#"kubectl patch persistentvolume volume-1 --patch '{"spec": {"storageClassName": "standard"}}'"#);
    cluster.run("etcd.toml", &no_faults).expect(0);
    assert_eq!(cluster.shell("kubectl get persistentvolume volume-1 --output 'jsonpath={.status.phase}'"), "Available");
    assert_eq!(cluster.shell("kubectl get storageclasses --selector assize-run --output name"), "");
    assert!(provisioner.wait().unwrap().success());
}

#[test]
#[ignore = "takes minutes: cargo xtask accept kubernetes"]
fn a_killed_run_leaves_attached_pods_as_they_were() {
    require_cluster!();
    let cluster = TestCluster::start(2);
    cluster.shell("kubectl apply --filename web.yaml && kubectl rollout status deployment/web");
    let plan = "[system]\nkind = 'kubernetes'\nnamespace = 'default'\nselector = 'app=web'\nendpoints = ['web.svc:80']\n\
                [kubernetes]\ncontext = 'test'\nagent = true\n[client]\nkind = 'http'\n[load]\nrate = '20/s'\n[phases]\nload = '200s'\n\
                [workload]\nkind = 'scenario'\nscenario = [{ name = 'visit', step = [{ request = 'GET /' }] }]";
    cluster.bench.write("attached.toml", plan);
    let faults = schedule(&[
        (0, 1, "kind = 'rollout', target = 'web', image = 'busybox:other'"),
        (2, 150, "kind = 'scale', target = 'web'"),
        (3, 150, "kind = 'partition', target = 'web-0'"),
        (4, 150, "kind = 'delay', target = 'web-1', from = 'clients', delay = '10ms'"),
        (5, 150, "kind = 'pause', target = 'web-2'"),
    ]);
    let mut run = cluster.bench.start(&["attached.toml", "--set", &faults], &[("PATH", &cluster.path_variable())]);
    run.wait_for("the load", |event| event["event"] == "phase");
    run.wait_for("the last fault", |event| event["event"] == "fault-began" && event["id"] == 5);
    // Each line is a stopped process, a table of rules, or a route of the helper.
    let changes = || {
        cluster.shell(
            "on-node 1 sh -c 'ps -eo stat= | grep T; for pid in $(pgrep httpd); do \
             nsenter --target $pid --net sh -c \"nft list tables; ip rule | grep fwmark\"; done; true'",
        )
    };
    assert!(["T", "table inet assize", "fwmark"].iter().all(|change| changes().contains(change)), "{}", changes());
    run.kill_minus_nine();
    testkit::eventually("the agents have healed their faults", || changes().is_empty());

    cluster.assize(&["clean"], &[]).expect(0);
    cluster.assert_no_namespace_is_left();
    let state = cluster.shell("kubectl get deployment web --output 'jsonpath={.spec.replicas} {..image}'");
    assert_eq!(state, "3 busybox:stable");
}

#[test]
#[ignore = "takes minutes: cargo xtask accept kubernetes"]
fn what_cannot_run_safely_or_at_all_is_named() {
    require_cluster!();
    let cluster = TestCluster::start(1);
    cluster.assize(&["run", "web.yaml", "--context", "test"], &[]).refuses(69, &["ignores network policies", ONLINE]);
    let web = example("web.yaml");
    let role = "---\napiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRole\nmetadata: {name: reader}\n";
    cluster.bench.write("role.yaml", &format!("{web}{role}"));
    cluster.run("role.yaml", &[]).refuses(69, &["the ClusterRole `reader` is cluster-wide"]);
    cluster.bench.write(
        "role.yaml",
        &format!("{web}{role}").replace("busybox:stable", "missing:1\n          imagePullPolicy: Never"),
    );
    cluster.run("role.yaml", &["system.allow_outside_objects=true"]).refuses(69, &["cannot pull the image"]);
    assert_eq!(cluster.shell("kubectl get clusterroles --selector assize-run --output name"), "");
    cluster.assert_no_namespace_is_left();
}

/// A plan for the server of `pressure.py`. With `awaits_groups`, it starts once it has control groups of its own.
fn write_lease_server(bench: &Bench, mode: &str, awaits_groups: bool, faults: &[&str]) {
    let wait =
        if awaits_groups { "until grep -q memory.*assize-pods /proc/self/cgroup; do sleep 0.2; done;" } else { "" };
    let container = json!({
        "name": "ids",
        "image": "busybox:stable",
        "command": ["sh", "-c", format!("{wait} exec /usr/bin/python3 -S /app/pressure.py 0.0.0.0 7000 /tmp {mode}")],
        "readinessProbe": { "tcpSocket": { "port": 7000 }, "periodSeconds": 1 },
        "volumeMounts": [{ "name": "usr", "mountPath": "/usr" }, { "name": "app", "mountPath": "/app" }],
    });
    let volumes =
        json!([{ "name": "usr", "hostPath": { "path": "/usr" } }, { "name": "app", "configMap": { "name": "app" } }]);
    let labels = json!({ "app": "ids" });
    let pod = json!({
        "metadata": { "labels": labels },
        "spec": { "containers": [container], "volumes": volumes, "terminationGracePeriodSeconds": 0 },
    });
    let deployment = json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": { "name": "ids" },
        "spec": { "selector": { "matchLabels": labels }, "template": pod },
    });
    let data = json!({ "pressure.py": include_str!("pressure.py") });
    let script = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "app" }, "data": data });
    bench.write("ids.yaml", &format!("{script}\n---\n{deployment}"));
    let system = "system = { kind = 'kubernetes', manifests = 'ids.yaml', pods = ['ids'], endpoints = ['ids:7000'] }
        kubernetes.agent = true";
    pressure::write_plan(bench, "kubernetes", system, faults);
}

#[test]
#[ignore = "takes minutes: cargo xtask accept kubernetes"]
fn a_lease_expires_under_pressure_in_pods() {
    require_cluster!();
    testkit::require!(&["/usr/bin/python3", "/sys/fs/cgroup/memory/memory.limit_in_bytes"], root = true);
    let cluster = TestCluster::start(1);
    let run = |mode, has_groups, faults| {
        write_lease_server(&cluster.bench, mode, has_groups, faults);
        cluster.run("plan.toml", &[])
    };
    run("fenced", false, &[SLOW_CPU]).expect(2).says(&["no control group of its own"]);

    let mut runtime = cluster.start_script("kubernetes_groups.sh");
    run("trusting", true, &[SLOW_CPU]).expect(1).says(&["duplicate", "was short of"]);
    run("trusting", true, &[LOW_MEMORY]).expect(1).says(&["duplicate", "was short of"]);
    run("fenced", true, &[SLOW_CPU, LOW_MEMORY, NO_MEMORY]).expect(0);
    let evidence = pressure::evidence(&cluster.bench);
    assert!(evidence[0].contains("was throttled in"), "{evidence:?}");
    assert!(evidence[1].contains("evicted pages again"), "{evidence:?}");
    cluster.assert_no_namespace_is_left();

    write_lease_server(&cluster.bench, "fenced", true, &[SLOW_CPU]);
    let long_fault = schedule(&[(0, 100, "kind = 'slow-cpu', target = 'all'")]);
    let arguments = with_settings(&["plan.toml", "--context", "test"], &[ONLINE, &long_fault, "phases.load=120s"]);
    let mut killed = cluster.bench.start(&arguments, &[("PATH", &cluster.path_variable())]);
    killed.wait_for("the fault", |event| event["event"] == "fault-began");
    let quotas = || cluster.shell("find /sys/fs/cgroup/cpu/ -path '*/assize-pods-*/cpu.cfs_quota_us' | xargs cat");
    let has_quota = || quotas().lines().any(|quota| quota != "-1");
    assert!(has_quota());
    killed.kill_minus_nine();
    let deadline = Instant::now() + Duration::from_secs(60);
    while has_quota() {
        assert!(Instant::now() < deadline, "a quota is left: {}", quotas());
        std::thread::sleep(Duration::from_millis(200));
    }
    cluster.shell("kubectl delete namespaces --selector assize-run");
    assert!(runtime.wait().unwrap().success());
}
