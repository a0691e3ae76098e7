//! Plans, and the small languages and files inside them.

use base::{NodeId, Time, units};
use plan::escape::{BodyFormat, Escape};
use plan::template::{DoubledBraces, Template};
use proto::Token;
use proto::client::Effects;
use runner::{PlanSource, RunPlan};
use sut::Launch;

use crate::clients::{HTTP_PLAN, SCENARIO_PLAN};
use crate::input::{Target, choose, files, numbered, parts, read_plan, scratch_file, site, texts, with_text};

/// A plan, then overrides like `KEY=VALUE` as further parts. It is read for a run and for an audit.
pub const PLAN: Target = (plan, || {
    let folders = ["plans", "examples", "corpus/bad-plans", "crates/deployments/templates"];
    let overridden = b"extends = 'raft-kv'\xf5faults.at[0].lasts=1s\xf5workload.kind=bank\xf5system.nodes=3".to_vec();
    let with_move = b"extends = 'raft-kv'\xf5faults.at=[]\xf5faults.moves=[{ roles.a = ['n1'], leader = 'a', steps = [\
        { kind = 'kill', target = 'a', after = 'log' }, { wait = 'reads', target = 'a', count = 2, within = '1s' }, \
        { clients = 'all' }, { sleep = '1s' }, { heal = 'kill', target = 'a' }] }]";
    folders.iter().flat_map(|folder| files(folder, ".toml")).chain([overridden, with_move.to_vec()]).collect()
});

/// The value of one of [`SETTINGS`].
pub const SETTING: Target =
    (setting, || SETTINGS.iter().enumerate().map(|(index, (.., value))| numbered(index, value)).collect());

/// A file as a trace and as a scenario's data: CSV as spreadsheets save it, or JSON Lines.
pub const DATA: Target = (data, || {
    let traces = texts(&[
        "time,op,key,size\n0.5,get,a,1\n1.5,set,\"b\",64\n",
        "\u{feff}sep=;\r\nts;cmd;key\r\n2026-01-31 12:00:00,5;GET;a\r\n2026-01-31T12:00:01+01:00;PUT;a\r\n",
        "12:00:01\tread\t1\n12:00:02\twrite\t1\n",
        "{\"time\": 1700000000000, \"f\": \"read\", \"key\": 1, \"email\": \"a\"}\n",
    ]);
    [traces, files("examples", ".csv"), files("examples/shop", ".jsonl")].concat()
});

/// Placeholders, escaping, shell quoting and redaction: a template, then a value.
pub const TEMPLATE: Target = (template, || {
    let seeds: [&[u8]; 3] = [
        b"A=1 run '{a}' \"{a} $(x {a})\" ${a} {{a}} && cd `{env.B}` # c\xf5it's",
        b"{\"a\": \"{a}\", \"b\": {a}}\xf5-1.5e3",
        b"Cookie: s={a}\nContent-Type: text/xml\n<a><![CDATA[{a}]]></a>\xf5]]>",
    ];
    seeds.map(Vec::from).to_vec()
});

/// Files and terminal output with a secret in them, in any encoding.
pub const SECRET: Target = (secret, || {
    let seeds = [
        r#"{"text": ["s3cr\u00e9t\/key", "czNjcsOpdC9rZXk=", "s3cr%C3%A9t/k..."], "a": {"\ud83d\ude00": 1}}"#,
        r#"<p title="s3cr&eacute;t&#x2f;key">\xc3\251\u{e9}</p><script type="application/json">["pw12"]</script>"#,
    ];
    seeds.map(Vec::from).to_vec()
});

/// Units, names of nodes, selectors, and the encodings of text files.
pub const UNIT: Target = (unit, || {
    texts(&[
        "1.5ms",
        "2h",
        "10k/s",
        "64KiB",
        "5%",
        "1MB/h",
        "10Mbit/s",
        "n1",
        "n1,n3",
        "minority",
        "add n4",
        "\u{feff}a",
    ])
});

const RESP: &str = "system.endpoints = ['127.0.0.1:1']\nclient.kind = 'resp'\nworkload.mix = { write = '100%' }";
const SQL: &str = "system.endpoints = ['127.0.0.1:1']\nclient.kind = 'postgres'\nworkload.mix = { write = '100%' }";
const COMMAND: &str = "system = { kind = 'command', nodes = 3, start = 'x {addr}' }\nclient.kind = 'resp'";
const RAFT: &str = "system.kind = 'raft-kv'";

/// A plan, one of its settings, and a valid value.
const SETTINGS: &[(&str, &str, &str)] = &[
    (RESP, "client.commands.write", r#"EVAL "return '\x41\n'" 1 {key} 'a b{value}'"#),
    (SQL, "client.sql.write", "update {table} /* {a} */ set v = {value}, t = 'a''{key}' || $x$;$x$ || E'\\'' -- c"),
    (RESP, "system.endpoints[0]", "http://[::1]:80/"),
    (COMMAND, "system.start", "x {addr} {node} {dir} --peers {peers} '{host}:{port}'"),
    (HTTP_PLAN, "client.put.request", "PUT /kv/{key}?v={value}"),
    (HTTP_PLAN, "client.put.body", r#"{"key": "{key}", "value": {value}}"#),
    (HTTP_PLAN, "client.get.json", "/node/0/value"),
    (SCENARIO_PLAN, "workload.scenario[0].step[0].request", "GET /a/{user}?b=c d"),
    (SCENARIO_PLAN, "workload.scenario[0].step[0].body", "{fn.hash(md5, '{fn.date(%F, -1d)},{fn.div(7, 2)}', hex)}"),
    (SCENARIO_PLAN, "workload.scenario[0].step[0].take.a", "text <b>*</b>"),
    (SCENARIO_PLAN, "workload.scenario[0].step[0].think", "5ms..20ms"),
    (RAFT, "system.election_timeout", "300ms..600ms"),
    (RAFT, "system.disk", "volatile:20ms"),
    (RAFT, "workload.value_size", "64B"),
    ("system.kind = 'mapreduce'\nworkload.kind = 'job'", "system.program", "grep:a"),
    ("extends = 'etcd'", "faults.at[0].target", "n1,n2"),
];

fn plan(bytes: &[u8]) {
    let mut parts = parts(bytes).map(String::from_utf8_lossy);
    let text = parts.next().unwrap_or_default();
    let set: Vec<_> = parts.filter_map(|part| part.split_once('=').map(|(k, v)| (k.into(), v.into()))).collect();
    if text.contains("security") {
        let source = PlanSource { name: "plan.toml", text: &text, set: &set, seed: Some(1) };
        drop(::audit::AuditPlan::read(&run::REGISTRY, source).map_err(|error| error.to_string()));
    } else {
        drop(read_plan(&text, &set).map(render));
    }
}

fn setting(bytes: &[u8]) {
    let Some(((text, key, _), value)) = choose(SETTINGS, bytes) else { return };
    let value = serde_json::to_string(&String::from_utf8_lossy(value)).unwrap();
    drop(read_plan(text, &[("load.rate".into(), "1/s".into()), (key.to_string(), value)]).map(render));
}

fn data(bytes: &[u8]) {
    let file = scratch_file("data", bytes).display().to_string();
    let trace = [("workload.kind".into(), "trace".into()), ("workload.file".into(), file.clone())];
    drop(read_plan(RAFT, &trace).map(render));
    let scenario = "system.endpoints = ['127.0.0.1:1']\nload.processes = 1\nworkload.kind = 'scenario'\n\
        workload.scenario = [{ name = 'a', step = [{ request = 'GET /{rows.email}' }] }]";
    drop(read_plan(scenario, &[("workload.data.rows.file".into(), file)]).map(render));
}

/// Fills in the templates of an accepted plan.
fn render(mut plan: RunPlan) {
    let site = site(&plan);
    if matches!(plan.system.info().launch, Launch::Processes { .. }) {
        plan.system.deployment.start_command(NodeId(0), &site);
    }
    let invocation = plan.load.generator.invocation(0, 0);
    plan.system.client(0, &site).ask(Time::ZERO, Token(1), &invocation, proto::Target::Leader, &mut Effects::default());
}

fn template(bytes: &[u8]) {
    let mut parts = parts(bytes).map(String::from_utf8_lossy);
    let text = parts.next().unwrap_or_default();
    let value = parts.next().unwrap_or_default();
    let format = BodyFormat::detect(&text, &text, plan::escape::is_json_literal(&value));
    let escapes = |before: &str| [format.escape_after(before), Escape::in_headers(before), Escape::Url];
    Template::parse(&text, DoubledBraces::Literal, |found| Some(escapes(found.before())))
        .render(&mut String::new(), |out, escapes| escapes.iter().for_each(|escape| escape.write(out, &value)));
    plan::variables(&text).count();
    sut::shell::with_exec(&sut::shell::fill(&text, &[("a", value.to_string())]));
    let mut secrets = plan::secret::Secrets::default();
    secrets.add(&value, plan::secret::REDACTED);
    secrets.redact(&text);
}

fn secret(bytes: &[u8]) {
    ["s3crét/key", "pw12"].into_iter().for_each(plan::secret::register_token);
    let redact = |name: &str| plan::secret::redact_file(name.as_ref(), bytes);
    let is_json = |bytes: &[u8]| serde_json::from_slice::<serde_json::Value>(bytes).is_ok();
    assert!(is_json(&redact("a.json")) || !is_json(bytes));
    assert!(!String::from_utf8_lossy(&redact("a.log")).contains("s3crét/key"));
    redact("a.html");
}

fn unit(bytes: &[u8]) {
    drop(base::text::decode(bytes));
    with_text(bytes, |text| {
        let _ = (units::parse_duration(text).map(units::show_duration), units::parse_rate(text));
        let _ =
            (units::parse_count(text), units::parse_size(text), units::parse_growth(text), units::parse_share(text));
        let _ = (text.parse::<NodeId>(), text.parse::<base::NodeSet>(), text.parse::<history::AdminAction>());
        let _ = (text.parse::<fault::FaultTarget>(), text.parse::<fault::Bandwidth>());
    });
}
