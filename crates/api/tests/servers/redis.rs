use std::process::Command;

use testkit::{RedisServer, eventually};

use crate::loopback::{Session, assert_foreign_folder_is_refused, open, service, wait};
use crate::random_writes::check_restores;

const WRITES: &str = r#"
    SELECT #
    SET "\xff#" "\x00#"
    PEXPIRE "\xff#" #000000
    PERSIST "\xff#"
    HSET hash# f# #
    LPUSH list# #
    RPOP list#
    ZADD sorted # m#
    XADD stream# * f #
    DEL hash# stream#
    FLUSHDB"#;

const DUMP: &str = "EVAL \"local all = {} for db = 0, 3 do redis.call('SELECT', db) \
    local keys = redis.call('KEYS', '*') table.sort(keys) for _, key in ipairs(keys) do \
    table.insert(all, {db, key, redis.call('DUMP', key), math.ceil(redis.call('PTTL', key) / 1e6)}) \
    end end return all\" 0";

fn session(server: &RedisServer) -> Session {
    let mut client = Command::new("redis-cli");
    client.args(["-h", "127.0.0.1", "-p", &server.port.to_string()]).env("REDISCLI_AUTH", "s3cret");
    Session::start(client, "ECHO DONE")
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn keys_are_restored_and_workers_keep_waiting() {
    testkit::require!(&["redis-server"]);
    let server = RedisServer::start(&["--requirepass", "s3cret"]).unwrap();
    let cache = service(server.port, "start --requirepass s3cret", &[]);
    assert_foreign_folder_is_refused(&cache);
    let mut stores = open(&[cache]);
    assert_eq!(stores.descriptions(), ["Redis in db"]);
    let mut app = session(&server);
    let empty = wait(stores.mark()).unwrap();
    app.run("CLIENT KILL TYPE normal");
    check_restores(&mut stores, &mut app, WRITES, DUMP);

    app.run("SELECT 0\nSET gone 1\nSET same 1");
    let before = wait(stores.mark()).unwrap();
    app.run("DEL gone\nSET same 1\nHSET cart tea 2\nSETEX page 60 html");
    let changes = wait(stores.key_changes(&before)).unwrap();
    let changes =
        Vec::from_iter(changes.iter().map(|it| serde_json::json!([it.key, it.expires, it.value]).to_string()));
    assert_eq!(changes, [r#"["cart",false,{"tea":"2"}]"#, r#"["gone",false,null]"#, r#"["page",true,"html"]"#]);

    let before = wait(stores.mark()).unwrap();
    app.run(r#"SET "\xfe" "\\\xc7\x00""#);
    let changes = wait(stores.key_changes(&before)).unwrap();
    assert_eq!((changes[0].key.as_str(), &changes[0].value), (r"\xfe", &Some("\\\\xc7\0".into())));

    let read = "XREADGROUP GROUP workers w BLOCK 60000 STREAMS jobs >";
    app.run("SELECT 0\nXGROUP CREATE jobs workers $ MKSTREAM");
    for mark in [wait(stores.mark()).unwrap(), empty] {
        app.run(&format!("XADD jobs * job old\n{read}"));
        let mut workers = [session(&server), session(&server)];
        workers[0].send(read);
        workers[1].send("BRPOP queue 60");
        eventually("the workers wait", || app.run("INFO clients").contains("blocked_clients:2"));
        wait(stores.restore(&mark)).unwrap();
        assert_eq!(app.run("XLEN jobs"), "0");
        app.run("XADD jobs * job new\nLPUSH queue new");
        assert!(workers.iter_mut().all(|worker| worker.receive().ends_with("new")));
    }

    app.run("EVAL \"for i = 1, 20000 do redis.call('SET', i, i) end\" 0");
    assert!(wait(stores.mark()).err().unwrap().contains("more than 20000 keys"));
}
