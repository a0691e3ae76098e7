use super::*;

/// Asserts that `user:password` is among the first guesses from an application's settings.
#[track_caller]
fn check(env: &[(&str, &str)], command: &str, expected: &str) {
    let env = env.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    let app = ServiceDescription { name: "app".into(), env, command: command.into(), ..Default::default() };
    let logins = candidates(&crate::stores::postgres::PRODUCT, &ServiceDescription::default(), &[app]);
    let logins: Vec<_> = logins.iter().take(3).map(|login| format!("{}:{}", login.user, login.password)).collect();
    assert!(logins.iter().any(|login| login == expected), "{logins:?}");
}

#[test]
fn variables_are_paired_by_their_prefix() {
    check(&[], "", "postgres:");
    check(&[("POSTGRES_PASSWORD", "p")], "", "postgres:p");
    check(&[("POSTGRESQL_USERNAME", "u"), ("POSTGRESQL_PASSWORD", "p")], "", "u:p");
    check(&[("ADMIN_USER", "a"), ("ADMIN_PASSWORD", "b"), ("DB_USER", "u"), ("DB_PASS", "p")], "", "u:p");
    check(&[("database__connection__user", "u"), ("database__connection__password", "p")], "", "u:p");
    check(&[("PGUSER", "u")], "", "u:");
}

#[test]
fn urls_and_connection_strings_hold_logins() {
    check(&[("URL", "postgresql+psycopg://u:p%40x@db:5432/shop")], "", "u:p@x");
    check(&[("URL", "redis://:p@cache/0")], "", "postgres:p");
    check(&[("URL", "jdbc:postgresql://db/shop?user=u&password=p%21")], "", "u:p!");
    check(&[("DSN", "u:p@tcp(db:3306)/shop")], "", "u:p");
    check(&[("DSN", "host=db user=u password='p q'")], "", "u:p q");
    check(&[("DSN", "Server=db;User Id=u;Password=p")], "", "u:p");
}

#[test]
fn commands_hold_logins() {
    check(&[], "redis-server --requirepass 'p q'", "postgres:p q");
    check(&[], "redis-server --requirepass cA==", "postgres:cA==");
    check(&[("SECRET", "p")], r#"sh -c 'redis-server --requirepass "$SECRET"'"#, "postgres:p");
    check(&[("REDIS_ARGS", "--requirepass p")], "", "postgres:p");
    check(&[], "sh -c 'initdb -U u; exec postgres'", "u:");
    check(&[], "app --database=postgres://u:p@db/shop", "u:p");
}
