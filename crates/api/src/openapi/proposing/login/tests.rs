use serde_json::{Value, json};

use super::answers::own_id_field;
use super::requests::{UserName, declared_logins, guessed_logins};

/// An API with one `POST`, whose body has these texts.
fn api(endpoint: &str) -> import::openapi::ApiDescription {
    let (path, fields) = endpoint.split_once(' ').unwrap();
    let properties = Value::from_iter(fields.split(' ').map(|name| (name, json!({"type": "string"}))));
    let body = json!({"content": {"application/json": {"schema": {"properties": properties}}}});
    import::openapi::describe(
        &json!({"openapi": "3.0.3", "paths": {path: {"post": {"requestBody": body}}}}).to_string(),
    )
    .unwrap()
}

#[test]
fn credentials_find_their_fields() {
    for (endpoint, expected) in [
        ("/login username email password", r#"{"password":"{password}","username":"{login}"}"#),
        ("/auth/local identifier password", r#"{"identifier":"{login}","password":"{password}"}"#),
        ("/doLogin captcha userAccount userPwd", r#"{"userAccount":"{login}","userPwd":"{password}"}"#),
        ("/session handle secret", r#"{"handle":"{login}","secret":"{password}"}"#),
        ("/token client_id client_secret", r#"{"client_id":"{login}","client_secret":"{password}"}"#),
        ("/auth/sign-up username password", ""),
        ("/auth/reset email password", ""),
        ("/auth/password old_password new_password", ""),
        ("/databases name password", ""),
    ] {
        let bodies = declared_logins(&api(endpoint), UserName::Plain).into_iter().map(|request| request.body);
        assert_eq!(String::from_iter(bodies), expected, "{endpoint}");
    }
}

#[test]
fn no_guess_goes_to_a_path_that_would_store_it() {
    let guesses = guessed_logins(&api("/{collection} title"), UserName::Plain, &[]);
    assert!(guesses.iter().any(|request| request.path == "/auth/login"));
    assert!(!guesses.iter().any(|request| request.path == "/login"));
}

#[test]
fn swagger_has_token_urls_too() {
    let file =
        "{swagger: '2.0', securityDefinitions: {o: {type: oauth2, flow: application, tokenUrl: 'http://web/t'}}}";
    let first = declared_logins(&import::openapi::describe(file).unwrap(), UserName::Plain).remove(0);
    assert_eq!([first.path, first.body], ["/t", "grant_type=client_credentials"]);
}

#[test]
fn the_own_id_is_that_of_the_user() {
    for (path, body, expected) in [
        ("/api/v1/me", json!({"id": 1, "team": {"id": 2}}), "id"),
        ("/login", json!({"id": 9, "record": {"id": 1, "nick": "Ann"}}), "record.id"),
        ("/login", json!({"id": 9, "userId": 1}), "userId"),
        ("/account", json!({"data": {"id": 1, "attributes": {"name": "ann"}}}), "data.id"),
        ("/user", json!({"user": {"username": "ann"}}), "user.username"),
        ("/login", json!({"id": 9}), ""),
        ("/teams/current", json!({"id": 2}), ""),
        ("/user", json!([{"id": 3}]), ""),
    ] {
        assert_eq!(own_id_field(path, &body, &["ann".into()]).unwrap_or_default(), expected, "{body}");
    }
}
