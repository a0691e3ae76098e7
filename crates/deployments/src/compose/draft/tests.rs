//! Which service a draft loads, which it breaks, and which it waits for.

use super::{draft_from_config, drafted_roles};

/// The draft for these services and PostgreSQL as `db`.
fn draft_beside_database(services: &str) -> String {
    draft_from_config(&format!("services: {{ db: {{image: postgres}}, {} }}", services.replace('\n', " "))).unwrap()
}

/// `expected`: the lists of `[system]`, without their punctuation.
#[track_caller]
fn check(services: &str, expected: &str) {
    let plan = draft_beside_database(services);
    let lists = plan.lines().take_while(|line| *line != "[client]").filter_map(|line| line.split_once(" = ["));
    let lists = lists.filter(|(key, _)| !["file", "start_first"].contains(key));
    let shown = lists.map(|(key, names)| format!("{key} {}", names.replace(['"', ',', ']'], "")));
    assert_eq!(Vec::from_iter(shown).join("; "), expected, "{plan}");
}

#[test]
fn stores_start_first_also_if_they_have_a_healthcheck() {
    let plan = draft_beside_database(
        "app: {image: shop, ports: [8000], depends_on: {db: {}, cache: {}}},
         cache: {image: redis, healthcheck: {test: redis-cli ping}}",
    );
    let line = plan.lines().find(|line| line.starts_with("start_first")).unwrap();
    assert!(line.contains("db:5432") && line.contains("cache:6379") && !line.contains("app"), "{plan}");
}

#[test]
fn the_roles_are_printed_as_in_the_guide() {
    let plan = draft_beside_database(
        "api: {image: order-manager, ports: [8000], depends_on: {db: {}}},
         worker: {image: order-manager, command: celery worker},
         migrate: {image: order-manager, command: alembic upgrade head},
         frontend: {image: pages, ports: [3000], depends_on: {api: {}}},
         adminer: {image: adminer, ports: [8080], depends_on: {db: {}}}",
    );
    let table = Vec::from_iter(drafted_roles(&plan)).join("\n");
    let guide = include_str!("../../../../../docs/guides/applications.md");
    assert!(guide.contains(&format!("```text\n{table}\n```")), "{table}");
}

#[test]
fn the_last_command_decides_between_services_of_one_image() {
    check(
        "a: {image: shop, command: celery -A shop flower, ports: [5555]},
         b: {image: shop, command: 'sh -c \"./manage.py migrate && gunicorn -k a.Worker -b :8001 shop\"'},
         c: {image: shop, command: 'sh -c \"./manage.py migrate && celery -A shop worker\"', expose: [8001]},
         d: {image: shop, command: 'sh -c \"sleep 5; ./manage.py migrate\"'},
         e: {image: shop, command: pytest},
         f: {image: postgres, command: psql -f /data.sql}",
        "skip e; services db c; endpoints b:8001; ready_ports db:5432; jobs d f",
    );
}

#[test]
fn the_port_of_a_debugger_gets_no_load() {
    check("app: {image: shop, ports: [9229, 22, 3333]}", "services db; endpoints app:3333; ready_ports db:5432");
    check(
        "app: {image: shop, ports: [8000, 8081], environment: {OPTS: '-agentlib:jdwp=server=y,address=*:8000'}}",
        "services db; endpoints app:8081; ready_ports db:5432",
    );
}

#[test]
fn the_built_stage_of_a_dockerfile_gives_the_port() {
    check(
        r#"app: {build: {target: b, dockerfile_inline: "FROM x AS a\r\nEXPOSE \\\r\n 81\nfrom a as b\nFROM y\nEXPOSE 80"}}"#,
        "services db; endpoints app:81; ready_ports db:5432",
    );
}

#[test]
fn a_front_end_gets_the_load_only_if_it_uses_the_database() {
    check(
        "shop: {image: node, command: npm run dev, ports: [3000], environment: {API: 'http://orders:4001/v1'}},
         orders: {image: orders, environment: {DB_HOST: db}}",
        "services db; endpoints orders:4001; ready_ports db:5432",
    );
    check(
        "frontend: {image: node, command: npm run dev, ports: [3000], depends_on: {db: {}}},
         login: {image: keycloak/keycloak, ports: [8080], depends_on: {db: {}}}",
        "services db login; endpoints frontend:3000; ready_ports db:5432 login:8080",
    );
}

#[test]
fn gateways_and_proxies_come_before_their_servers() {
    check(
        "gateway: {image: a, ports: [8080]}, orders: {image: b, ports: [8081], depends_on: {db: {}}}",
        "services db orders; endpoints gateway:8080; ready_ports db:5432 orders:8081",
    );
    check(
        "web: {image: nginx, ports: [443, 80]}, app: {image: 'php:8-fpm', ports: [9000], depends_on: {db: {}}}",
        "services db app; endpoints web:80; ready_ports db:5432 app:9000",
    );
}

#[test]
fn a_refused_proxy_is_skipped_but_a_refused_application_is_not() {
    check(
        "proxy: {image: traefik, ports: [80], volumes: ['/nowhere/docker.sock:/s']},
         app: {image: shop, privileged: true, labels: {traefik.http.services.a.loadbalancer.server.port: '81'}}",
        "skip proxy; services db; endpoints app:81; ready_ports db:5432",
    );
}

#[test]
fn a_probe_goes_to_the_port_that_a_dependency_uses() {
    check(
        "app: {image: shop, ports: [80], environment: {RATES_HOST: rates, RATES_PORT: '7000'}},
         rates: {image: rates},
         checked: {image: redis, healthcheck: {test: redis-cli ping}},
         moved: {image: redis, command: redis-server --port 6380, healthcheck: {disable: true}},
         socket: {image: redis, command: redis-server --port 0}",
        "services db checked moved socket rates; endpoints app:80; ready_ports db:5432 moved:6380 rates:7000",
    );
}

#[test]
fn unknown_commands_are_told_apart_by_their_settings() {
    check(
        "shop: {image: pdf-exporter, ports: [8000], depends_on: {db: {}}},
         a: {image: pdf-exporter, command: python a.py, expose: [8000], depends_on: {db: {}}},
         b: {image: python, command: python b.py, restart: 'no'}",
        "services db a; endpoints shop:8000; ready_ports db:5432; jobs b",
    );
}

#[test]
fn a_database_for_tests_is_a_node_only_if_the_application_uses_it() {
    check(
        "app: {image: shop, ports: [80]}, test-db: {image: postgres}",
        "services db; endpoints app:80; ready_ports db:5432",
    );
    check(
        "app: {image: shop, ports: [80], depends_on: {db: {}, test-db: {}}}, test-db: {image: postgres}",
        "services db test-db; endpoints app:80; ready_ports db:5432 test-db:5432",
    );
}

#[test]
fn a_database_with_an_unknown_image_is_known_by_its_name_and_variables() {
    check(
        "app: {image: shop, ports: [80]}, shop-db: {image: tables, environment: {MYSQL_ROOT_PASSWORD: x}}",
        "services db shop-db; endpoints app:80; ready_ports db:5432 shop-db:3306",
    );
}

#[test]
fn a_listener_on_a_broker_is_a_worker_also_beside_a_proxy() {
    let plan = draft_beside_database(
        "proxy: {image: nginx, ports: [80], depends_on: {app: {}}},
         app: {image: shop, expose: [8000], depends_on: {db: {}}},
         broker: {image: rabbitmq},
         listener: {image: orders, depends_on: {broker: {}}}",
    );
    assert!(drafted_roles(&plan).any(|row| row.starts_with("  listener  worker ")), "{plan}");
}

#[test]
fn what_virtual_time_refuses_is_marked() {
    let plan = draft_beside_database("app: {image: shop, ports: [80], runtime: nvidia}");
    assert!(plan.contains("# TODO: virtual time refuses `runtime` of the service `app`"), "{plan}");
}
