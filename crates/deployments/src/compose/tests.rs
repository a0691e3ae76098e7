//! Tests from the output of `config` to a drafted plan, without Compose.

use std::path::Path;

use expect_test::{Expect, expect};

use crate::compose::project::ComposeProject;
use crate::compose::source::ComposeSource;

pub(crate) fn project(config: &str) -> ComposeProject {
    let source = ComposeSource { files: vec!["/srv/shop/compose.yaml".into()], ..ComposeSource::default() };
    ComposeProject::from_config(source, &crate::compose::yaml::parse(config).unwrap()).unwrap()
}

/// Compares the settings that are drafted from the services.
fn check_draft(config: &str, expected: Expect) {
    let plan = crate::compose::draft::draft("x", project(config), Path::new("/srv/shop/tests"));
    let is_shown =
        |line: &&str| ["file", "skip", "# `", "services", "endpoints", "jobs"].iter().any(|it| line.starts_with(it));
    expected.assert_eq(&plan.lines().filter(is_shown).map(|line| format!("{line}\n")).collect::<String>());
}

#[test]
fn a_draft_tells_nodes_from_helpers_and_jobs() {
    let config = "
services:
  db: {image: db, deploy: {replicas: 2}, ports: ['127.0.0.1:1000:7000/tcp'], depends_on: {schema: {condition: service_completed_successfully}}}
  arbiter: {image: db}
  exporter: {image: exporter, network_mode: 'service:arbiter'}
  admin: {image: admin, ports: [{target: 53, protocol: udp}, {target: 80, published: 8080}]}
  schema: {image: db}
  cluster-init: {image: db}
  debug: {image: shell, profiles: [debug]}
";
    check_draft(
        config,
        expect![[r#"
        file = "../compose.yaml"
        services = ["db-1", "db-2", "arbiter"]
        endpoints = ["db-1:7000", "db-2:7000"]
        jobs = ["cluster-init", "schema"]
    "#]],
    );
}

#[test]
fn members_may_listen_on_different_ports() {
    check_draft(
        "services: {a: {image: db, expose: [7001]}, b: {image: db, expose: ['7002']}}",
        expect![[r#"
        file = "../compose.yaml"
        services = ["a", "b"]
        endpoints = ["a:7001", "b:7002"]
    "#]],
    );
}

#[test]
fn what_reaches_beyond_the_project_is_named() {
    let config = "
services:
  ok: {image: db, expose: [1], container_name: main, volumes: ['/etc:/etc:ro', '/dev/null:/log', 'bound:/b', 'memory:/m']}
  sidecar: {image: x, network_mode: 'container:main', volumes_from: ['container:main:ro']}
  a: {network_mode: host, pid: host, ipc: 'container:other'}
  b: {privileged: true, devices: [/dev/fuse], cap_add: [NET_ADMIN, cap_sys_time]}
  c: {volumes: ['/nowhere/docker.sock:/s:ro', '/:/host:ro', {type: bind, source: /sys/fs, target: /fs}]}
  d: {volumes: ['old:/o', 'share:/s'], volumes_from: ['container:other'], networks: {proxy: null, lan: null}, secrets: [key]}
volumes:
  bound: {driver_opts: {type: none, o: bind, device: /srv/data}}
  memory: {driver_opts: {type: tmpfs, device: tmpfs}}
  old: {external: true}
  unused: {external: true}
  share: {driver_opts: {type: nfs, device: ':/export'}}
networks: {proxy: {external: {name: proxy}}, lan: {driver: macvlan}}
secrets: {key: {external: true}}
";
    check_draft(
        config,
        expect![[r#"
        file = "../compose.yaml"
        # `a` shares a namespace with the host (`network_mode: host`), and shares a namespace with the host (`pid: host`), and joins a namespace outside the project (`ipc: container:other`).
        # `b` is `privileged`, and uses `devices`, and can change the host (`cap_add: SYS_TIME`).
        # `c` mounts `/nowhere/docker.sock`, a socket or device of the host, and mounts `/`, which holds sockets or devices of the host, and mounts `/sys/fs`, a part of the host's kernel.
        # `d` mounts volumes from outside the project (`volumes_from: container:other`), and uses the network `lan`, whose driver `macvlan` leads outside the project, and uses the volume `share`, which mounts a device or a network share, and uses the `external` secret `key`.
        skip = ["a", "b", "c", "d"]
        services = ["ok"]
        endpoints = ["ok:1"]
    "#]],
    );
}

#[test]
fn references_follow_replicas_and_container_names() {
    let project = project(
        "services:
  db: {scale: 2}
  main: {container_name: my-main}
  app: {depends_on: {db: {}, skipped: {}}, links: [db], pid: 'container:my-main', volumes_from: ['service:main:ro']}",
    );
    expect![[r#"{"depends_on":{"db-1":{},"db-2":{}},"links":["db-1:db"],"networks":{"default":null},"pid":"service:main","volumes_from":["main:ro"]}"#]].assert_eq(&project.services["app"].spec.to_string());
    assert_eq!(project.services["db-2"].aliases, ["shop-db-2", "shop_db_2"]);
}

#[test]
fn too_many_replicas_are_refused() {
    let refusal = crate::compose::draft_from_config("services: {db: {scale: 4000000000}}").unwrap_err();
    assert_eq!(refusal, "`db` has 4000000000 replicas; a run starts at most 255");
}

#[test]
fn a_draft_loads_the_application_and_breaks_what_is_behind_it() {
    let config = "
services:
  gate: {image: 'nginx:1', ports: ['80:80']}
  web: {build: {context: .}, image: shop-postgres, expose: [8000], deploy: {replicas: 2}}
  cache: {image: 'quay.example/valkey/valkey:8'}
  db: {image: 'postgres:15', ports: ['5432:5432']}
  metrics: {image: prometheuscommunity/postgres-exporter, ports: ['9187:9187']}
";
    check_draft(
        config,
        expect![[r#"
        file = "../compose.yaml"
        services = ["db", "cache", "web-1", "web-2"]
        endpoints = ["gate:80"]
    "#]],
    );
}

#[test]
fn a_cluster_is_known_by_its_image_and_not_by_its_published_ports() {
    let config = "
services:
  a: {image: 'rabbitmq:4-management', ports: ['15672:15672']}
  b: {image: 'rabbitmq:4'}
  names: {image: consul, scale: 3}
";
    check_draft(
        config,
        expect![[r#"
        file = "../compose.yaml"
        services = ["a", "b", "names-1", "names-2", "names-3"]
        endpoints = ["a:5672", "b:5672"]
    "#]],
    );
}

#[test]
fn a_draft_requests_the_page_of_the_healthcheck() {
    for (test, path) in [
        ("[CMD, curl, -f, 'http://localhost:8000/healthz?token=1']", "/healthz"),
        ("'wget -O /dev/null 127.0.0.1:8000/api/up||exit 1'", "/api/up"),
        (r#"[CMD, python, -c, "urlopen('http://app:8000/ping')"]"#, "/ping"),
        ("'curl http://localhost:9090/admin'", "/"),
    ] {
        let app = format!("app: {{ image: shop, expose: ['8000'], healthcheck: {{ test: {test} }} }}");
        let config = format!("services: {{ {app}, db: {{ image: redis }} }}");
        let plan = crate::compose::draft::draft_from_config(&config).unwrap();
        assert!(plan.contains(&format!(r#"step = [{{ request = "GET {path}" }}]"#)), "{test}: {plan}");
    }
}
