//! Tests which rules a fault gives the network of a node. That is n1, and its peer n2 has two addresses.

use expect_test::{Expect, expect};

use super::*;
use crate::testing::{assert_support, fault_setting, ssh_plan};

fn addresses() -> Vec<Vec<IpAddr>> {
    let parse = |address: &&str| address.parse().unwrap();
    [&["10.0.0.1"][..], &["10.0.0.2", "fd00::2"], &["10.0.0.3"]].map(|it| it.iter().map(parse).collect()).into()
}

fn injection(fault: &str) -> Injection {
    ssh_plan(&fault_setting(&format!("target = 'n1', {fault}"))).schedule.faults.remove(0)
}

/// Compares the rules that a change adds.
fn check(change: impl FnOnce(&mut NodeFilter), expected: &Expect) {
    let mut filter = NodeFilter::default();
    let without_faults = filter.rules_of_faults(&addresses()).to_string();
    change(&mut filter);
    let script = filter.rules_of_faults(&addresses()).to_string();
    let added = script.lines().filter(|line| line.starts_with("add rule") && !without_faults.contains(line));
    expected.assert_eq(&String::from_iter(added.map(|line| line.replace("add rule inet assize ", "") + "\n")));
}

fn check_flow(fault: &str, expected: &Expect) {
    let flow = injection(fault).spec.flows().unwrap().flow(NodeId(0), 3, |_| None).unwrap();
    check(|filter| filter.begin_flow(1, &flow, vec![addresses()[1][0]]).unwrap(), expected);
}

#[test]
fn a_cut_drops_what_arrives_from_each_address_of_one_peer() {
    check(
        |filter| _ = filter.set(NodeId(1), LinkRule::CUT),
        &expect![[r#"
        in iifname != lo ip saddr 10.0.0.2 counter name from_1 drop
        in iifname != lo ip6 saddr fd00::2 counter name from_1 drop
    "#]],
    );
    check(
        |filter| _ = filter.set(NodeId(2), LinkRule { loss: 0.25, ..LinkRule::default() }),
        &expect![[r#"
        in iifname != lo ip saddr 10.0.0.3 numgen random mod 1000000 < 250000 counter name from_2 drop
    "#]],
    );
    check(
        |filter| filter.set_replies_cut(NodeId(2), true),
        &expect![[r#"
        leaving ip daddr 10.0.0.3 tcp flags & (syn | ack) != syn counter name to_2 drop
    "#]],
    );
}

#[test]
fn a_heal_leaves_no_rule() {
    let mut filter = NodeFilter::default();
    filter.set(NodeId(1), LinkRule::CUT);
    filter.set_replies_cut(NodeId(1), true);
    filter.begin_dns_fault(1, DnsAnswer::Hang);
    assert_eq!(filter.set(NodeId(1), LinkRule::default()), LinkRule::CUT);
    filter.set_replies_cut(NodeId(1), false);
    filter.end_dns_fault(1);
    assert!(!filter.has_rules());
    let script = |filter: &NodeFilter| filter.rules_of_faults(&addresses()).to_string();
    assert_eq!(script(&filter), script(&NodeFilter::default()));
}

#[test]
fn the_fault_of_a_link_hits_only_its_peer_and_its_port() {
    check_flow(
        "kind = 'partition', from = 'n2', port = 5432",
        &expect![[r#"
        in meta mark != 2768240643-2785017855 ip saddr 10.0.0.2 meta l4proto { tcp, udp } th dport 5432 counter name flow_1  drop
        out meta mark != 2768240644-2785017855 ip daddr 10.0.0.2 meta l4proto { tcp, udp } th sport 5432 counter name flow_1  meta mark set 2768240640 accept
    "#]],
    );
    check_flow(
        "kind = 'delay', delay = '100ms', from = 'n2', port = 5432",
        &expect![[r#"
        in meta mark != 2768240643-2785017855 ip saddr 10.0.0.2 meta l4proto { tcp, udp } th dport 5432 counter name flow_1 log group 42321 prefix "delay 100000000 0 2768240643" drop
        out meta mark != 2768240644-2785017855 ip daddr 10.0.0.2 meta l4proto { tcp, udp } th sport 5432 counter name flow_1 log group 42321 prefix "delay 100000000 0 2768240644" meta mark set 2768240640 accept
    "#]],
    );
    check_flow(
        "kind = 'lost-reply', from = 'n2', port = 5432",
        &expect![[r#"
        out meta mark != 2768240644-2785017855 ip daddr 10.0.0.2 tcp sport 5432 tcp flags & psh == psh numgen random mod 1000000 < 200000 counter name flow_1 log group 42321 prefix "reset" reject with tcp reset
    "#]],
    );
}

#[test]
fn a_dns_fault_takes_only_the_queries() {
    let hang = |name_server| {
        move |filter: &mut NodeFilter| {
            filter.name_server = name_server;
            filter.begin_dns_fault(1, DnsAnswer::Hang);
        }
    };
    check(
        hang(NameServer::Docker),
        &expect![[r#"
        dns_untracked ip daddr 127.0.0.11 tcp dport 53 notrack
        dns_untracked ip saddr 127.0.0.11 tcp sport 53 notrack
        dns_queries ip daddr 127.0.0.11 tcp dport 53 counter name flow_1 drop
        dns_untracked ip daddr 127.0.0.11 udp dport 53 notrack
        dns_untracked ip saddr 127.0.0.11 udp sport 53 notrack
        dns_queries ip daddr 127.0.0.11 udp dport 53 counter name flow_1 log group 42321 prefix "dns hang" drop
    "#]],
    );
    check(
        hang(NameServer::Remote),
        &expect![[r#"
        out tcp dport 53 counter name flow_1 meta mark set 2768240640 accept
        out udp dport 53 counter name flow_1 log group 42321 prefix "dns hang" meta mark set 2768240640 accept
    "#]],
    );
}

#[test]
fn only_a_fault_of_one_link_can_do_more_than_drop_packets() {
    for (fault, expected, has_helper) in [
        ("kind = 'kill'", "supported", false),
        ("kind = 'pause'", "supported", false),
        ("kind = 'partition'", "needs the filter", false),
        ("kind = 'loss'", "needs the filter", false),
        ("kind = 'delay'", "can only be dropped", false),
        ("kind = 'duplicate'", "can only be dropped", false),
        ("kind = 'delay', from = 'n2'", "needs the filter", true),
        ("kind = 'reset'", "needs the filter", true),
        ("kind = 'dns'", "needs the filter", true),
    ] {
        let injection = injection(fault);
        assert_support(fault, unsupported(&injection, 3, &|| Some(Unsupported::new("needs the filter", ""))), expected);
        assert_eq!(needs_helper(&injection, 3), has_helper, "{fault}");
    }
}
