//! Keeps the plan's commands inside the run's own keys, on a cluster that holds other data.

use base::Problem;

use crate::native::Parameter;

use crate::resp::command::Command;

/// The commands that touch no key but their first argument.
const SINGLE_KEY_COMMANDS: &str = "APPEND DECR DECRBY EXPIRE GET GETDEL GETEX GETRANGE GETSET HDEL HGET HGETALL \
    HINCRBY HKEYS HMGET HMSET HSET HSETNX HVALS INCR INCRBY JSON.GET JSON.NUMINCRBY JSON.SET LINDEX LLEN LPOP LPUSH \
    LRANGE LREM LSET LTRIM PSETEX RPOP RPUSH SADD SCARD SET SETEX SETNX SETRANGE SISMEMBER SMEMBERS SPOP SREM ZADD \
    ZCARD ZINCRBY ZPOPMAX ZPOPMIN ZRANGE ZRANGEBYSCORE ZREM ZSCORE";

/// Refuses a command that might change a key outside the prefix.
pub(crate) fn check(command: &Command) -> Result<(), Problem> {
    if !SINGLE_KEY_COMMANDS.split(' ').any(|name| name == command.name) {
        let message = format!("`{}` might change other keys of a running cluster than the run's own", command.name);
        let help = "use a command on one key, or the default; or let the run start the servers (`system.start`)";
        return Err(Problem::new(message, help));
    }
    let is_own_key = command
        .words
        .get(1)
        .is_some_and(|key| key.texts().next() == Some("") && key.placeholders().next() == Some(&Parameter::Key));
    if !is_own_key {
        let help = format!("begin the key with `{{key}}`, which has the run's prefix: `{} {{key}}`", command.name);
        return Err(Problem::new("on a running cluster, a run uses only its own keys", help));
    }
    Ok(())
}
