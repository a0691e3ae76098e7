//! Tables of small APIs, and what is proposed for them. Add a row whenever an application surprises you.

use expect_test::{Expect, expect};
use openapi::paths::{noun, parameters};
use serde_json::{Value, json};

use super::paths::{PathMap, PlacedResource, title};
use super::safety::{SafetyLevel, SafetyPolicy};
use super::{creations, login, operations};
use crate::file::template::RequestTemplate;
use crate::file::{ApiFile, ApiResource};

/// Reads endpoints like `POST /teams name size?:integer`. A field is a required text unless it says otherwise.
fn describe(endpoints: &str) -> openapi::ApiDescription {
    let mut paths = json!({});
    for endpoint in endpoints.split(';') {
        let words = Vec::from_iter(endpoint.split_whitespace());
        let parameter = |name| json!({ "name": name, "in": "path", "required": true, "schema": { "type": "integer" } });
        let mut operation = json!({ "parameters": Value::from_iter(parameters(words[1]).into_iter().map(parameter)) });
        let (mut properties, mut required) = (json!({}), Vec::new());
        for field in &words[2..] {
            let (name, kind) = field.split_once(':').unwrap_or((field, "string"));
            properties[name.trim_end_matches('?')] = json!({ "type": kind, "items": { "type": "integer" } });
            required.extend((!name.ends_with('?')).then_some(name));
        }
        if words.len() > 2 {
            let schema = json!({ "type": "object", "properties": properties, "required": required });
            operation["requestBody"] = json!({ "content": { "application/json": { "schema": schema } } });
        }
        paths[words[1]][words[0].to_lowercase()] = operation;
    }
    openapi::describe(&json!({ "openapi": "3.0.0", "paths": paths }).to_string()).unwrap()
}

fn show(request: &RequestTemplate) -> String {
    format!("{} {}", request.line(), request.body).trim_end().into()
}

/// The first request that is proposed for each write, if each creation works and has the key `id`.
fn proposals(level: SafetyLevel, endpoints: &str) -> Vec<String> {
    let description = describe(endpoints);
    let mut map = PathMap::new(&description.endpoints, SafetyPolicy { level, ..SafetyPolicy::default() });
    let (mut api, mut lines) = (ApiFile::default(), Vec::new());
    let mut all = creations::all(&map);
    // A run tries the others again once it has their parents.
    all.sort_by_key(|creation| creation.endpoint.path != "/accounts");
    for creation in &all {
        let create = match creations::requests(&api, &map, creation) {
            Ok(requests) => requests[0].clone(),
            Err(why) => {
                lines.push(format!("no {}: {why}", title(creation.endpoint)));
                continue;
            }
        };
        lines.push(show(&create));
        let resource = creations::untried_resource(&api, &map, creation, &create);
        let name = resource.name.clone();
        let copy = ApiResource { name: format!("other_{name}"), copy_of: Some(name.clone()), ..resource.clone() };
        api.resources.extend([resource, copy]);
        let samples = [json!({ "id": 1 }), json!({ "id": 2 })];
        let keys = creations::keys(&map, creation.item_path, &name, [&samples[0], &samples[1]]).remove(0);
        let (create, item_path, sample) = (creation.endpoint, creation.item_path, samples[0].clone());
        map.resources.push(PlacedResource { name, noun: noun(&create.path), create, item_path, keys, sample });
    }
    let is_creation = |endpoint| all.iter().any(|creation| std::ptr::eq(creation.endpoint, endpoint));
    for endpoint in description.endpoints.iter().filter(|it| it.method != "GET" && !is_creation(*it)) {
        match operations::for_endpoint(&api, &map, endpoint) {
            Ok(proposed) => lines.extend(proposed.operations.iter().map(|variants| show(&variants[0].request))),
            Err(why) => lines.push(format!("no {}: {why}", title(endpoint))),
        }
    }
    lines
}

/// Each row is added to an API with accounts. It shows what is proposed for that row, at both levels.
fn check(rows: &[&str], expected: Expect) {
    const ACCOUNTS: &str = "POST /accounts name; GET /accounts/{id}";
    let mut table = String::new();
    for row in rows {
        let endpoints = format!("{ACCOUNTS}; {row}");
        let [shared, disposable] = [SafetyLevel::Shared, SafetyLevel::Disposable].map(|level| {
            let mut lines = proposals(level, &endpoints);
            lines.retain(|line| !line.starts_with("POST /accounts {"));
            lines.join("; ")
        });
        table += &match shared == disposable {
            true => format!("{row}\n    {shared}\n"),
            false => format!("{row}\n    shared: {shared}\n    disposable: {disposable}\n"),
        };
    }
    expected.assert_eq(&table);
}

#[test]
fn a_field_refers_to_an_object_of_the_run() {
    let rows = [
        "POST /cards name account_id:integer; GET /cards/{id}",
        "POST /cards name accountId:integer; GET /cards/{id}",
        "POST /cards name account:integer; GET /cards/{id}",
        "POST /cards name shirt_id:integer; GET /cards/{id}",
        "POST /cards name payer:integer; GET /cards/{id}",
        "POST /accounts/{account_id}/cards name; GET /accounts/{account_id}/cards/{id}",
        "POST /transfers debit_account:integer credit_account:integer amount:integer; GET /transfers/{id}",
        "POST /accounts/{id}/send to_account_id:integer amount:integer",
        "POST /likes account_id:integer",
        "POST /secrets name; GET /secrets/{id}; POST /secrets/{id}/rotate",
    ];
    check(
        &rows,
        expect![[r#"
            POST /cards name account_id:integer; GET /cards/{id}
                POST /cards {"account_id":"{account.id}","name":"{unique}"}
            POST /cards name accountId:integer; GET /cards/{id}
                POST /cards {"accountId":"{account.id}","name":"{unique}"}
            POST /cards name account:integer; GET /cards/{id}
                POST /cards {"account":"{account.id}","name":"{unique}"}
            POST /cards name shirt_id:integer; GET /cards/{id}
                shared: no POST /cards: no created object or made-up value fits its `shirt_id`
                disposable: POST /cards {"name":"{unique}","shirt_id":"{account.id}"}
            POST /cards name payer:integer; GET /cards/{id}
                shared: POST /cards {"name":"{unique}","payer":0}
                disposable: POST /cards {"name":"{unique}","payer":1}
            POST /accounts/{account_id}/cards name; GET /accounts/{account_id}/cards/{id}
                POST /accounts/{account.id}/cards {"name":"{unique}"}
            POST /transfers debit_account:integer credit_account:integer amount:integer; GET /transfers/{id}
                POST /transfers {"amount":1,"credit_account":"{account.id}","debit_account":"{other_account.id}"}
            POST /accounts/{id}/send to_account_id:integer amount:integer
                shared: no POST /accounts/{id}/send: it may make the server call out
                disposable: POST /accounts/{account.id}/send {"amount":1,"to_account_id":"{other_account.id}"}
            POST /likes account_id:integer
                POST /likes {"account_id":"{account.id}"}
            POST /secrets name; GET /secrets/{id}; POST /secrets/{id}/rotate
                POST /secrets {"name":"{unique}"}; POST /secrets/{secret2.id}/rotate
        "#]],
    );
}

#[test]
fn the_level_decides_on_risky_writes() {
    let rows = [
        "POST /accounts/{id}/freeze",
        "POST /accounts/{id}/invitations email",
        "POST /accounts/{id}/transfer",
        "POST /accounts/{id}/test",
        "POST /accounts/batch ids:array",
        "POST /hooks name url; GET /hooks/{id}",
        "POST /storages name s3_bucket; GET /storages/{id}",
        "PATCH /accounts/{id} note? is_default?:boolean",
        "POST /locks enabled:boolean; GET /locks/{id}",
        "POST /logout",
        "POST /system/shutdown",
        "POST /accounts/{id}/password password",
    ];
    check(
        &rows,
        expect![[r#"
            POST /accounts/{id}/freeze
                POST /accounts/{account.id}/freeze
            POST /accounts/{id}/invitations email
                shared: no POST /accounts/{id}/invitations: it may make the server call out
                disposable: POST /accounts/{account.id}/invitations {"email":"{unique}@example.com"}
            POST /accounts/{id}/transfer
                shared: no POST /accounts/{id}/transfer: it may leave an object that cannot be found again
                disposable: POST /accounts/{account.id}/transfer
            POST /accounts/{id}/test
                shared: no POST /accounts/{id}/test: it may make the server call out
                disposable: POST /accounts/{account.id}/test
            POST /accounts/batch ids:array
                shared: no POST /accounts/batch: it may be a bulk or global write
                disposable: POST /accounts/batch {"ids":["{account.id}","{other_account.id}"]}
            POST /hooks name url; GET /hooks/{id}
                shared: no POST /hooks: it may make the server call out
                disposable: POST /hooks {"name":"{unique}","url":"http://assize.invalid/{unique}"}
            POST /storages name s3_bucket; GET /storages/{id}
                shared: no POST /storages: it may make the server call out
                disposable: POST /storages {"name":"{unique}","s3_bucket":"{unique}"}
            PATCH /accounts/{id} note? is_default?:boolean
                shared: PATCH /accounts/{account.id} {"note":"{unique}"}
                disposable: PATCH /accounts/{account.id} {"is_default":false}; PATCH /accounts/{account.id} {"note":"{unique}"}
            POST /locks enabled:boolean; GET /locks/{id}
                shared: no POST /locks: it carries no fresh name
                disposable: POST /locks {"enabled":false}
            POST /logout
                no POST /logout: it concerns the login
            POST /system/shutdown
                no POST /system/shutdown: it may stop the server
            POST /accounts/{id}/password password
                no POST /accounts/{id}/password: it concerns the login
        "#]],
    );
}

#[test]
fn a_token_is_found_in_a_response() {
    let field = |response: Value| {
        let response = crate::judging::answers::ApiResponse::from_parts(200, String::new(), response.to_string());
        login::tokens::named_sources(&response).into_iter().next()
    };
    assert_eq!(field(json!({ "refresh": "a", "access": "b" })).as_deref(), Some("access"));
    assert_eq!(field(json!({ "data": { "accessToken": "a" } })).as_deref(), Some("data.accessToken"));
    assert_eq!(field(json!("a")).as_deref(), Some("."));
    assert_eq!(field(json!({ "token_type": "bearer" })), None);
}

#[test]
fn proposing_and_judging_cannot_send() {
    let source = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let files = ["proposing", "proposing/login", "judging", "judging/state"]
        .map(|folder| std::fs::read_dir(source.join(folder)).unwrap());
    for file in files.into_iter().flatten().map(|entry| entry.unwrap().path()).filter(|path| path.is_file()) {
        let text = std::fs::read_to_string(&file).unwrap();
        for module in ["sending", "session", "observing", "confirming"] {
            assert!(!text.contains(&format!("crate::{module}")), "{} uses `{module}`", file.display());
        }
    }
}
