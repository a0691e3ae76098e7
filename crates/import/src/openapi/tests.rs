//! Tests the drafts for the files in `testdata`, and for hostile variants of them.

const LIBRARY: &str = include_str!("../../testdata/openapi/library.yaml");
const PAYMENTS: &str = include_str!("../../testdata/openapi/payments.yaml");
const TEAMS: &str = include_str!("../../testdata/openapi/teams.yaml");

/// Checks that the draft, or else the error, has these parts.
#[track_caller]
fn check(file: &str, resource: Option<&str>, parts: &[&str]) {
    let text = crate::openapi::draft_workload(file, resource).map_or_else(|error| error, |draft| draft.sections);
    for part in parts {
        assert!(text.contains(part), "`{part}` is not in:\n{text}");
    }
}

#[test]
fn a_read_by_id_is_preferred() {
    check(LIBRARY, None, &["POST /v2/books", "id = \"/id\"", "GET /v2/books/{add.id}", "json = \"/title\""]);
}

#[test]
fn the_body_fits_the_schema_and_has_no_placeholder_from_the_file() {
    check(LIBRARY, None, &[r#"'{"cover": "\u007benv.HOME}", "pages": 8, "title": "assize0{value}"}'"#]);
}

#[test]
fn a_list_is_read_only_if_it_has_no_pages() {
    check(LIBRARY, Some("/gifts"), &["GET /v2/gifts\"", "TODO: the file shows no paging"]);
    check(LIBRARY, Some("/loans"), &["no resource at `/loans`", "may be paged"]);
}

#[test]
fn an_accepted_write_may_be_late() {
    check(LIBRARY, Some("/orders"), &["202, 204]", "header Location", "model = \"jepsen\""]);
}

#[test]
fn logins_and_parents_are_marked() {
    check(LIBRARY, Some("/shelves/{shelf}/books"), &["Bearer {env.API_TOKEN}", "values of `shelf`"]);
}

#[test]
fn swagger_has_forms_and_ids_that_the_client_chooses() {
    check(TEAMS, None, &["X-Api-Key: {env", "code=A{value}", "GET /api/team/A{value}", "\"/data/code\""]);
}

#[test]
fn remote_references_are_not_followed() {
    check(&LIBRARY.replace("\"#/", "\"http://schemas.invalid/#/"), None, &["no resource", "are not followed"]);
}

#[test]
fn cycles_and_aliases_are_bounded() {
    check(&LIBRARY.replace("cover]", "sequel]"), None, &["\"sequel\": null", "`sequel`"]);
    let doubling = String::from_iter((1..60).map(|n| format!("- &a{n} [*a{0}, *a{0}]\n", n - 1)));
    check(&format!("- &a0 {}\n{doubling}", "x".repeat(1000)), None, &["aliases expand"]);
    check(&"- ".repeat(1000), None, &["nested more than"]);
}

#[test]
fn a_put_on_a_collection_creates_if_it_says_so() {
    check(PAYMENTS, None, &["PUT /payments", "GET /payments/{add.id}"]);
    check(&PAYMENTS.replace("Add a", "Change a"), None, &["it seems only to update"]);
}

#[test]
fn a_body_follows_its_discriminator_example_and_formats() {
    let body =
        r#"{"method": "by-card", "cents": 250, "currency": "EUR", "payer": "+12025550100", "title": "assize{value}"}"#;
    check(PAYMENTS, None, &[body]);
}

#[test]
fn required_headers_and_cookies_are_sent() {
    let headers = ["X-Client: till 2 %7Benv.HOME%7D", "X-Day: 2020-01-01", "Cookie: shop=north; sid={env.API_TOKEN}"];
    check(PAYMENTS, None, &headers);
}
