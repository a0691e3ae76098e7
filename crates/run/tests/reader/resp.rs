//! Tests the RESP driver against scripted servers.

use base::NodeId;
use history::Request;
use proto::Target;

use super::conversation::{Conversation, read_plan, transaction};

const MASTER: &str = "*1\r\n$6\r\nmaster\r\n";
const REPLICA: &str = "*1\r\n$5\r\nslave\r\n";
const CAS: &str = "workload.kind = 'cas-register'";

/// The last request, without the lengths.
fn sent(conversation: &Conversation) -> String {
    let text = String::from_utf8_lossy(&conversation.request);
    let words: Vec<&str> = text.lines().filter(|line| !line.starts_with(['*', '$'])).collect();
    format!("{}: {}", conversation.node, words.join(" "))
}

#[test]
fn an_error_is_a_failure_only_if_the_command_cannot_have_written() {
    let write = Request::write(0, 1);
    let script = Request::cas(0, 1, 2);
    for (request, reply, expected) in [
        (write, "+OK", "ok null"),
        (write, "-READONLY You can't write against a read only replica.", "goes on at n2"),
        (write, "-LOADING Redis is loading the dataset in memory", "goes on at n2"),
        (write, "-CLUSTERDOWN The cluster is down", "goes on at n2"),
        (write, "-OOM command not allowed", "fail overloaded"),
        (write, "-WRONGTYPE Operation against a key", "fail other"),
        (write, "-ERR upstream timed out", "info other"),
        (write, "HTTP/1.1 400", "info malformed"),
        (Request::read(0), "-ERR upstream timed out", "fail other"),
        (Request::read(0), "$2\r\n42", "ok 42"),
        (Request::read(0), "$-1", "ok null"),
        (Request::read(0), "$2\r\n4x", "fail foreign-value"),
        (script, "$-1", "fail precondition-failed"),
        (script, ":7", "info malformed"),
        (script, "-WRONGTYPE Operation against a key script: 1f, on @user_script:1.", "info other"),
    ] {
        let mut client = Conversation::new("resp", CAS);
        assert_eq!(client.invoke(request).reply(MASTER).reply(format!("{reply}\r\n")).outcome(), expected, "{reply}");
    }
}

#[test]
fn a_transaction_is_unknown_if_a_part_of_it_has_run() {
    for (reply, expected) in [
        ("+OK +QUEUED +QUEUED *2 :1 *1 $1 4", r#"ok [["append",1,5],["r",2,[4]]]"#),
        ("+OK +QUEUED +QUEUED *2 :1 -WRONGTYPE", "info other"),
        ("+OK +QUEUED +QUEUED *-1", "fail conflict"),
        ("+OK -NOPERM +QUEUED -EXECABORT", "fail other"),
        ("+OK -READONLY +QUEUED -EXECABORT", "goes on at n2"),
        ("-NOPERM :1 *0 -ERR", "info other"),
    ] {
        let mut client = Conversation::new("resp", "workload.kind = 'list-append'");
        client.invoke(transaction()).reply(MASTER);
        assert_eq!(sent(&client), "n1: MULTI RPUSH run-{txn}1 5 LRANGE run-{txn}2 0 -1 EXEC");
        assert_eq!(client.reply(reply.replace(' ', "\r\n") + "\r\n").outcome(), expected, "{reply}");
    }
}

#[test]
fn a_write_is_unknown_until_enough_replicas_have_it() {
    let written = || {
        let mut client = Conversation::new("resp", "client.wait.replicas = 2");
        client.invoke(Request::write(0, 1)).reply(MASTER).reply("+OK\r\n");
        assert_eq!(sent(&client), "n1: WAIT 2 500");
        client
    };
    assert_eq!(written().reply(":2\r\n").outcome(), "ok null");
    assert_eq!(written().reply(":1\r\n").outcome(), "info unavailable");
    assert_eq!(written().reply("-UNBLOCKED instance state changed\r\n").outcome(), "info unavailable");
    assert_eq!(written().hang_up().outcome(), "info disconnected");
}

#[test]
fn a_timeout_closes_the_connection_and_a_login_is_no_write() {
    let mut client = Conversation::new("resp", "");
    assert_eq!(client.invoke(Request::write(0, 1)).hang_up().outcome(), "goes on at n2");
    client.reply(MASTER).time_out();
    assert_eq!(client.closed, [NodeId(1)]);
    assert_eq!(client.reply("+OK\r\n").outcome(), "goes on at n2", "the late reply completes nothing");
}

#[test]
fn redirects_of_a_cluster_are_followed_within_the_plan() {
    let mut client = Conversation::new("resp", "");
    client.invoke(Request::write(7, 1)).reply(MASTER).reply("-MOVED 1 127.0.0.1:3\r\n").reply(MASTER);
    assert_eq!(sent(&client), "n3: CLUSTER SLOTS");
    client.reply("*1\r\n*3\r\n:0\r\n:16383\r\n*2\r\n$0\r\n\r\n:3\r\n");
    assert_eq!(sent(&client), "n3: SET run-7 1");
    client.reply("-ASK 1 127.0.0.1:1\r\n");
    assert_eq!(sent(&client), "n1: ASKING");
    assert_eq!(client.reply("+OK\r\n").reply("+OK\r\n").outcome(), "ok null");
    assert_eq!(sent(client.invoke(Request::read(7))), "n3: GET run-7", "`ASK` does not move the slot");
    assert_eq!(client.reply("-MOVED 1 127.0.0.1:4\r\n").outcome(), "fail other");
    assert!(client.error_text().contains("add it to `system.endpoints`"));
}

#[test]
fn a_replica_of_a_cluster_is_asked_to_serve_reads_once_for_each_connection() {
    const MOVED: &str = "-MOVED 1 127.0.0.1:1\r\n";
    let mut client = Conversation::new("resp", "client.target = 'any'");
    let replica = Target::Node(NodeId(1));
    assert_eq!(sent(client.invoke_at(Request::read(7), replica).reply(REPLICA).reply(MOVED)), "n2: READONLY");
    assert_eq!(sent(client.reply("+OK\r\n")), "n2: GET run-7");
    assert_eq!(client.reply("$1\r\n5\r\n").outcome(), "ok 5");
    assert_eq!(sent(client.invoke_at(Request::read(8), replica).reply(MOVED)), "n1: ROLE", "a key of another shard");

    client.time_out().invoke_at(Request::read(7), replica).hang_up();
    client.invoke_at(Request::read(7), replica).reply(REPLICA).reply(MOVED).reply("-NOPERM no\r\n");
    assert_eq!(client.outcome(), "fail other");
    assert!(client.error_text().contains("need `READONLY`"), "{}", client.error_text());
}

#[test]
fn the_master_that_a_sentinel_names_must_confirm_its_role() {
    let settings =
        "client.password = 'ours'\nclient.sentinel = { master = 'm', endpoints = ['127.0.0.1:8', '127.0.0.1:9'] }";
    let address = |port| format!("*2\r\n$9\r\n127.0.0.1\r\n$1\r\n{port}\r\n");
    let mut client = Conversation::new("resp", settings);
    client.invoke(Request::read(0)).reply("+PONG\r\n");
    assert_eq!(sent(&client), "n4: SENTINEL GET-MASTER-ADDR-BY-NAME m");
    assert_eq!(sent(client.reply(address(2))), "n2: AUTH ours ROLE");
    assert_eq!(sent(client.reply(format!("+OK\r\n{REPLICA}"))), "n5: PING");
    client.reply("+PONG\r\n").reply(address(3)).reply(format!("+OK\r\n{MASTER}"));
    assert_eq!(sent(&client), "n3: GET run-0");
}

#[test]
fn a_running_cluster_gets_no_command_that_could_reach_other_keys() {
    let errors = |command: &str| read_plan("resp", &format!("client.commands.write = '''{command}'''")).err();
    assert_eq!(errors("hset {key}:x field {value}"), None);
    for (command, expected) in [
        ("SET other {value}", "only its own keys"),
        ("SET other{key} {value}", "only its own keys"),
        ("SET {value} {key}", "only its own keys"),
        ("MSET {key} {value} other 1", "`MSET` might change other keys"),
        ("EVAL \"return 1\" 1 {key} {value}", "`EVAL` might change other keys"),
        ("SET {key} \"{value}\"", "is inside quotes"),
        ("SET {key} 1", "`{value}` is missing"),
        ("SET {kye} {value}", "no placeholder `{kye}`"),
    ] {
        let errors = errors(command).unwrap_or_default();
        assert!(errors.contains(expected), "{command}: {errors}");
    }
}
