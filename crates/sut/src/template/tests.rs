use std::collections::BTreeMap;
use std::net::IpAddr;

use base::Seed;

use super::*;
use crate::deployment::{Role, Site};
use crate::layout::{Layout, NodeAddress, PortSpec};

/// A primary and two replicas, each with a client port and a peer port.
fn info() -> DeploymentInfo {
    let ports = vec![PortSpec::client(CLIENT_PORT), PortSpec::peer("peer")];
    let mut info = DeploymentInfo::new("store", 3, Launch::Processes { ports, relayed: false });
    let vars = BTreeMap::from([("follow".to_string(), "--of {primary.addr.peer}".to_string())]);
    info.roles = vec![
        Role { name: "primary".into(), nodes: 0..1, ..Role::default() },
        Role { name: "replica".into(), nodes: 1..3, vars, ..Role::default() },
    ];
    info
}

/// The template as a command and as a text of n2.
fn filled(template: &str) -> (String, String) {
    let address = |node: NodeId| NodeAddress {
        node,
        ip: IpAddr::from([10, 0, 0, node.0 as u8 + 1]),
        ports: BTreeMap::from([(CLIENT_PORT.to_string(), 80), ("peer".to_string(), 90)]),
    };
    let layout = Layout::new(NodeId::all(3).map(address).collect());
    let info = info();
    let site = Site { layout, folder: "/my runs".into(), prefix: String::new(), seed: Seed(1) };
    let endpoints = NodeId::all(3).map(|node| site.address(node, CLIENT_PORT)).collect();
    let templates = NodeTemplates::new(
        &Servers {
            site: &site,
            info: &info,
            endpoints,
            hosts: Vec::new(),
            further_hosts: Default::default(),
            transcript: Default::default(),
            start_date: None,
            padding: Default::default(),
        },
        NodeId(1),
    );
    assert_eq!(NodeTemplates::check(template, &info, NodeId(1)), Ok(()));
    (templates.command(template), templates.text(template))
}

#[test]
fn templates_name_nodes_ports_and_roles() {
    for (template, expected) in [
        ("{node} {index} {role} {addr} {port.peer} {nodes} {majority}", "n2 2 replica 10.0.0.2:80 90 3 2"),
        ("{for all join ','}{node}={addr.peer}{end}", "n1=10.0.0.1:90,n2=10.0.0.2:90,n3=10.0.0.3:90"),
        ("{for others}{self.index}-{index}:{end}", "2-1:2-3:"),
        ("{for replica join \" \"}{ip}{end} {vars.follow} {n3.port}", "10.0.0.2 10.0.0.3 --of 10.0.0.1:90 80"),
    ] {
        assert_eq!(filled(template), (expected.to_string(), expected.to_string()));
    }
}

#[test]
fn values_are_quoted_only_in_commands() {
    assert_eq!(filled("{dir}"), (r"/my\ runs/nodes/n2/data".to_string(), "/my runs/nodes/n2/data".to_string()));
}

#[test]
fn the_braces_of_other_languages_stay() {
    let template = "${port} ${vars.x} awk '{for (i in a) print i} {print} {end}' {\"a\": {}} {other.name}";
    assert_eq!(filled(template), (template.to_string(), template.to_string()));
}

#[test]
fn mistakes_are_named() {
    for (template, expected) in [
        ("{port.per}", "there is no port `per`; did you mean `peer`?"),
        ("{for all}{addr.admin}{end}", "there is no port `admin`; known: client, peer"),
        ("{vars.folow}", "there is no variable `folow`; did you mean `follow`?"),
        ("{n4.ip}", "there is no node `n4`; the last one is `n3`"),
        ("{primary.adr}", "there is no field `adr`; did you mean `addr`?"),
        ("{for replicas}{ip}{end}", "there is no group of nodes `replicas`; did you mean `replica`?"),
        ("{for all}{ip}", "`{for all}` has no `{end}`; loops cannot be nested"),
        ("{for all join ,}{ip}{end}", "the separator `,` has no quotes; write `join ','`"),
    ] {
        let error = NodeTemplates::check(template, &info(), NodeId(1)).unwrap_err();
        assert_eq!(format!("{}; {}", error.message, error.help), expected);
    }
}
