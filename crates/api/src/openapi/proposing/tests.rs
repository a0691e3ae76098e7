//! Tables of small APIs, and what is proposed for them. Add a row whenever an application surprises you.

use expect_test::{Expect, expect};
use import::openapi::paths::parameters;
use serde_json::{Value, json};

use super::drafts::RequestDraft;
use super::lookups::{self, NewObjects};
use super::obstacles::Obstacle;
use super::paths::{PathMap, title};
use super::repairs::{Refusal, RequestAttempts};
use super::safety::{SafetyLevel, SafetyPolicy};
use super::spellings;
use super::{creations, login, operations};
use crate::engine::file::ApiFile;
use crate::engine::file::template::RequestTemplate;

/// Reads endpoints like `POST /teams name size?:integer`. A field is a required text unless it says otherwise.
fn describe(endpoints: &str) -> import::openapi::ApiDescription {
    let mut paths = json!({});
    for endpoint in endpoints.split(';') {
        let words = Vec::from_iter(endpoint.split_whitespace());
        let parameter = |name| json!({ "name": name, "in": "path", "required": true, "schema": { "type": "integer" } });
        let mut operation = json!({ "parameters": Value::from_iter(parameters(words[1]).into_iter().map(parameter)) });
        let mut properties = json!({});
        let mut required = Vec::new();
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
    import::openapi::describe(&json!({ "openapi": "3.0.0", "paths": paths }).to_string()).unwrap()
}

fn show(request: &RequestTemplate) -> String {
    format!("{} {}", request.line(), request.body).trim_end().into()
}

fn first_request<'a>(
    api: &ApiFile,
    map: &PathMap<'_>,
    drafts: Vec<RequestDraft<'a>>,
) -> Result<(RequestDraft<'a>, RequestTemplate), Obstacle> {
    let mut attempts = RequestAttempts::new(drafts);
    attempts.next(api, map).ok_or_else(|| attempts.obstacle.unwrap_or(Obstacle::NoOwnObject))
}

/// The first request that is proposed for each write, if the first guess of each read is right.
fn proposals(level: SafetyLevel, endpoints: &str) -> Vec<String> {
    let mut description = describe(endpoints);
    spellings::normalize(&mut description.endpoints, "");
    let mut map = PathMap::new(&description.endpoints, SafetyPolicy { level, ..SafetyPolicy::default() });
    let mut api = ApiFile::default();
    let mut lines = Vec::new();
    let mut all = creations::all(&map);
    all.retain(|creation| creation.has_item && creation.unread_item.is_none());
    // A run tries the others again once it has their parents.
    all.sort_by_key(|creation| creation.endpoint.path != "/accounts");
    for creation in &all {
        let (draft, create) = match first_request(&api, &map, creations::drafts(&api, &map, creation)) {
            Ok(first) => first,
            Err(why) => {
                lines.push(format!("no {}: {why}", title(creation.endpoint)));
                continue;
            }
        };
        lines.push(show(&create));
        let resource = creations::untried_resource(&api, &map, creation.endpoint, &create);
        let copy = resource.copy(format!("other_{}", resource.name));
        let samples = [&json!({ "id": 1 }), &json!({ "id": 2 })];
        let objects = NewObjects { api: &api, map: &map, creation: &draft, resource: &resource.name, samples };
        let (kinship, read) = lookups::reads(&map, creation.endpoint)[0];
        let placed = objects.placed(objects.addresses(kinship, read).remove(0), &copy.name);
        map.resources.push(placed);
        api.resources.extend([resource, copy]);
    }
    let is_creation = |endpoint| all.iter().any(|creation| std::ptr::eq(creation.endpoint, endpoint));
    for endpoint in description.endpoints.iter().filter(|it| !map.is_read(it) && !is_creation(*it)) {
        let requests = match operations::for_endpoint(&api, &map, endpoint) {
            Ok(proposed) => proposed.into_iter().map(|it| first_request(&api, &map, it.drafts)).collect(),
            Err(why) => vec![Err(why)],
        };
        let skipped = |why| format!("no {}: {why}", title(endpoint));
        lines.extend(requests.into_iter().map(|it| it.map_or_else(skipped, |(_, request)| show(&request))));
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
        table += &if shared == disposable {
            format!("{row}\n    {shared}\n")
        } else {
            format!("{row}\n    shared: {shared}\n    disposable: {disposable}\n")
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
                shared: no POST /cards: no created object gives its `shirt_id`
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
fn the_usual_styles_name_their_object() {
    let rows = [
        "POST /movies name; GET /movies/{id}; POST /tickets movie_id:integer",
        "POST /people name; GET /people/{id}; POST /loans person_id:integer",
        "POST /films name; GET /films/{reel_id}; POST /loans reel_id:integer",
        "POST /entity name; GET /entity/id/{id}; POST /entity/id/{id} note?",
        "POST /pages.{format} name; GET /pages/{id}.{format}; PUT /pages/{id}.{format} name? text?",
        "POST /notes name; GET {note_href}; POST {note_href}/pin",
        "POST /books name; GET /{name=books/*}; PATCH /{name=books/*} title? update_mask?",
        "POST /AddNote name; POST /GetNote id:integer; POST /DeleteNote id:integer",
        "POST /AddNote name; GET /GetNoteInfo/{id}; POST /DeleteNote id:integer",
        "PUT /accounts id:integer note?",
        "PUT /accounts id?:integer note?",
        "POST /accounts/card/delete id:integer",
        "PUT /accounts/settings account_id:integer",
        "POST /alias name; GET /alias/{id}; POST /alias/{id}/pin",
        "POST /quotas name; GET /quotas/{id}",
    ];
    check(
        &rows,
        expect![[r#"
            POST /movies name; GET /movies/{id}; POST /tickets movie_id:integer
                POST /movies {"name":"{unique}"}; POST /tickets {"movie_id":"{movie.id}"}
            POST /people name; GET /people/{id}; POST /loans person_id:integer
                POST /people {"name":"{unique}"}; POST /loans {"person_id":"{person.id}"}
            POST /films name; GET /films/{reel_id}; POST /loans reel_id:integer
                POST /films {"name":"{unique}"}; POST /loans {"reel_id":"{film.id}"}
            POST /entity name; GET /entity/id/{id}; POST /entity/id/{id} note?
                POST /entity {"name":"{unique}"}; POST /entity/id/{entity.id} {"note":"{unique}"}
            POST /pages.{format} name; GET /pages/{id}.{format}; PUT /pages/{id}.{format} name? text?
                POST /pages.json {"name":"{unique}"}; PUT /pages/{page.id}.json {"name":"{unique}"}; PUT /pages/{page.id}.json {"text":"{unique}"}
            POST /notes name; GET {note_href}; POST {note_href}/pin
                POST /notes {"name":"{unique}"}; POST /notes/{note.id}/pin
            POST /books name; GET /{name=books/*}; PATCH /{name=books/*} title? update_mask?
                POST /books {"name":"{unique}"}; PATCH /books/{book.id} {"title":"{unique}","update_mask":"title"}
            POST /AddNote name; POST /GetNote id:integer; POST /DeleteNote id:integer
                POST /AddNote {"name":"{unique}"}; POST /DeleteNote {"id":"{note.id}"}
            POST /AddNote name; GET /GetNoteInfo/{id}; POST /DeleteNote id:integer
                POST /AddNote {"name":"{unique}"}; POST /DeleteNote {"id":"{note.id}"}
            PUT /accounts id:integer note?
                PUT /accounts {"id":"{account.id}","note":"{unique}"}
            PUT /accounts id?:integer note?
                shared: no PUT /accounts: it is a bulk write
                disposable: PUT /accounts {"id":"{account.id}","note":"{unique}"}
            POST /accounts/card/delete id:integer
                shared: no POST /accounts/card/delete: it names no object that the run has created, and has no fresh name
                disposable: POST /accounts/card/delete {"id":"{account.id}"}
            PUT /accounts/settings account_id:integer
                shared: no PUT /accounts/settings: it names no object that the run has created, and has no fresh name
                disposable: PUT /accounts/settings {"account_id":"{account.id}"}
            POST /alias name; GET /alias/{id}; POST /alias/{id}/pin
                POST /alias {"name":"{unique}"}; POST /alias/{alias.id}/pin
            POST /quotas name; GET /quotas/{id}
                shared: no POST /quotas: it may be a bulk or global write
                disposable: POST /quotas {"name":"{unique}"}
        "#]],
    );
}

#[test]
fn a_global_write_is_no_creation_on_a_shared_system() {
    let description = describe("POST /leases/revoke lease; POST /leases/revoke/{lease}");
    assert!(creations::all(&PathMap::new(&description.endpoints, SafetyPolicy::default())).is_empty());
}

#[test]
fn a_command_to_the_server_is_no_creation() {
    for (endpoints, creations) in [
        ("POST /database operation plugin?", 0),
        ("POST /rules action name", 1),
        ("POST /jobs command; GET /jobs/{id}", 1),
    ] {
        let description = describe(endpoints);
        let map = PathMap::new(&description.endpoints, SafetyPolicy::UNRESTRICTED.clone());
        assert_eq!(creations::all(&map).len(), creations, "{endpoints}");
    }
}

#[test]
fn a_list_with_labels_is_not_overwritten_by_a_creation() {
    let description = describe("POST /themes name color");
    let fields = json!({ "name": "Name", "color": "Color" });
    for (found, expected) in [
        (json!({ "theme": fields }), true),
        (json!({ "theme": fields, "warnings": [] }), true),
        (json!({ "labels": fields, "result": [] }), false),
    ] {
        assert_eq!(creations::would_overwrite(&description.endpoints[0], &found), expected, "{found}");
    }
}

#[test]
fn only_a_disposable_system_gets_a_creation_again_without_its_text() {
    let description = describe("POST /drawings visible:boolean svg?; GET /drawings/{id}");
    let api = ApiFile::default();
    for (level, expected) in [(SafetyLevel::Shared, None), (SafetyLevel::Disposable, Some(r#"{"visible":false}"#))] {
        let map = PathMap::new(&description.endpoints, SafetyPolicy { level, ..SafetyPolicy::default() });
        let mut attempts = RequestAttempts::new(creations::drafts(&api, &map, &creations::all(&map)[0]));
        attempts.note_lost_text(&map);
        assert_eq!(attempts.next(&api, &map).map(|(_, request)| request.body).as_deref(), expected);
    }
}

#[test]
fn a_refusal_repairs_the_request_within_the_policy() {
    let answers = [
        r#"{"detail": [{"type": "missing", "loc": ["body", "size"], "msg": "Field required", "input": {"name": "a"}}]}"#,
        r#"{"detail": [{"loc": ["body", "kind"], "msg": "Input should be 'cat' or 'dog'"}]}"#,
        r#"{"detail": [{"loc": ["query", "zone"], "msg": "Field required"}]}"#,
        r#"{"title": ["This field is required."]}"#,
        r#"{"errors": ["Name is too short (minimum is 15 characters)", "Kind is not a valid UUID"]}"#,
        r#"{"message": ["kind must be one of the following values: cat, dog"]}"#,
        r#"{"errors": [{"field": "kind", "message": "must be a valid URL"}]}"#,
        r#"{"error": "'webhook' is a required property"}"#,
        r#"{"error": "payer must be one of 1, 2"}"#,
        "kind must be one of [cat dog]",
        "missing field `label`",
        "something went wrong",
    ];
    let description = describe("POST /pets name kind size?:number payer?:integer; GET /pets/{id}");
    let api = ApiFile::default();
    let mut table = String::new();
    for answer in answers {
        let mut repairs = Vec::from([SafetyLevel::Shared, SafetyLevel::Disposable].map(|level| {
            let map = PathMap::new(&description.endpoints, SafetyPolicy { level, ..SafetyPolicy::default() });
            let mut attempts =
                RequestAttempts::new(creations::drafts(&api, &map, &creations::all(&map)[0])[..1].to_vec());
            let (draft, request) = attempts.next(&api, &map).unwrap();
            let refusal =
                Refusal { status: 400, answer: answer.into(), sent: request.body, description: String::new() };
            attempts.note_refusal(&api, &map, &draft, &refusal);
            attempts.next(&api, &map).map_or("no repair".into(), |(_, request)| show(&request))
        }));
        repairs.dedup();
        table += &format!("{answer}\n    {}\n", repairs.join("\n    disposable: "));
    }
    expect![[r#"
        {"detail": [{"type": "missing", "loc": ["body", "size"], "msg": "Field required", "input": {"name": "a"}}]}
            POST /pets {"kind":"{unique}","name":"{unique}","size":1}
        {"detail": [{"loc": ["body", "kind"], "msg": "Input should be 'cat' or 'dog'"}]}
            POST /pets {"kind":"cat","name":"{unique}"}
        {"detail": [{"loc": ["query", "zone"], "msg": "Field required"}]}
            POST /pets?zone={unique} {"kind":"{unique}","name":"{unique}"}
        {"title": ["This field is required."]}
            POST /pets {"kind":"{unique}","name":"{unique}","title":"{unique}"}
        {"errors": ["Name is too short (minimum is 15 characters)", "Kind is not a valid UUID"]}
            POST /pets {"kind":"{uuid}","name":"{unique}xxx"}
        {"message": ["kind must be one of the following values: cat, dog"]}
            POST /pets {"kind":"cat","name":"{unique}"}
        {"errors": [{"field": "kind", "message": "must be a valid URL"}]}
            no repair
            disposable: POST /pets {"kind":"http://assize.invalid/{unique}","name":"{unique}"}
        {"error": "'webhook' is a required property"}
            no repair
            disposable: POST /pets {"kind":"{unique}","name":"{unique}","webhook":"{unique}"}
        {"error": "payer must be one of 1, 2"}
            POST /pets {"kind":"{unique}","name":"{unique}","payer":0}
            disposable: POST /pets {"kind":"{unique}","name":"{unique}","payer":1}
        kind must be one of [cat dog]
            POST /pets {"kind":"cat","name":"{unique}"}
        missing field `label`
            POST /pets {"kind":"{unique}","label":"{unique}","name":"{unique}"}
        something went wrong
            no repair
    "#]]
    .assert_eq(&table);
}

#[test]
fn a_link_of_the_file_is_tried_first() {
    let file = "
openapi: 3.0.0
paths:
  /zorks: { post: { responses: { '201': { links: { a: { operationId: see, parameters: { wug: '$response.body#/fep' } } } } } } }
  /zorks/{id}: { get: {} }
  /blips/{wug}: { get: { operationId: see } }";
    let description = import::openapi::describe(file).unwrap();
    let map = PathMap::new(&description.endpoints, SafetyPolicy::default());
    let creation = &RequestDraft::new(map.find("POST", "/zorks").unwrap(), &[]);
    let samples = [&json!({ "id": 1, "fep": 7 }), &json!({ "id": 2, "fep": 8 })];
    let objects = NewObjects { api: &ApiFile::default(), map: &map, creation, resource: "zork", samples };
    let (kinship, read) = lookups::reads(&map, creation.endpoint)[0];
    assert_eq!(objects.request(&objects.addresses(kinship, read)[0]).unwrap().line(), "GET /blips/{zork.fep}");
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
        "POST /storages name host? port?; GET /storages/{id}",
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
            POST /storages name host? port?; GET /storages/{id}
                shared: no POST /storages: it may make the server call out
                disposable: POST /storages {"name":"{unique}"}
            PATCH /accounts/{id} note? is_default?:boolean
                shared: PATCH /accounts/{account.id} {"note":"{unique}"}
                disposable: PATCH /accounts/{account.id} {"is_default":false}; PATCH /accounts/{account.id} {"note":"{unique}"}
            POST /locks enabled:boolean; GET /locks/{id}
                shared: no POST /locks: it names no object that the run has created, and has no fresh name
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
        let response =
            crate::engine::judging::answers::ApiResponse::from_parts(200, String::new(), response.to_string());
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
    let files = ["openapi/proposing", "openapi/proposing/login", "engine/judging", "engine/judging/state"]
        .map(|folder| std::fs::read_dir(source.join(folder)).unwrap());
    for file in files.into_iter().flatten().map(|entry| entry.unwrap().path()).filter(|path| path.is_file()) {
        let text = std::fs::read_to_string(&file).unwrap();
        for module in [
            "engine::channel",
            "import::openapi::sending",
            "script::session",
            "import::openapi::observing",
            "recording::replaying",
            "import::openapi::learning",
        ] {
            assert!(!text.contains(&["crate", module].join("::")), "{} uses `{module}`", file.display());
        }
    }
}
