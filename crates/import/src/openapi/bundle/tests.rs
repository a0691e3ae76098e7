use super::*;

const MAIN: &str = "{openapi: 3.0.3, paths: {/pets: {$ref: paths/pets.yaml}}, components: {schemas: {$ref: all.json}}}";

fn served() -> FileBundle {
    FileBundle::from_served_file("/api/main.yaml", MAIN).unwrap()
}

fn local() -> FileBundle {
    FileBundle::from_local_file(Path::new("/api/main.yaml"), MAIN).unwrap()
}

/// Returns the addresses that were asked for.
fn complete(bundle: &mut FileBundle, files: &[(&str, &str)]) -> Vec<String> {
    let mut asked = Vec::new();
    while let Some(file) = bundle.next_file() {
        asked.push(file.address().to_string());
        let found = files.iter().find(|(name, _)| *name == file.address().trim_start_matches("file://"));
        bundle.add(found.map(|(_, text)| text.to_string()).ok_or("it is missing".into())).unwrap();
    }
    asked
}

#[test]
fn references_are_relative_to_their_file_and_may_form_cycles() {
    let files = [
        (
            "/api/paths/pets.yaml",
            "{post: {$ref: add.yaml}, parameters: [$ref: '#/x-shop'], x-shop: {name: shop, in: query}}",
        ),
        (
            "/api/paths/add.yaml",
            "requestBody: {content: {application/json: {schema: {$ref: '#/components/schemas/Pet'}}}}",
        ),
        (
            "/api/all.json",
            r#"{"Pet": {"oneOf": [{"$ref": "Cat.yml"}], "discriminator": {"propertyName": "kind", "mapping": {"c": "./Cat.yml"}}}}"#,
        ),
        ("/api/Cat.yml", "properties: {mother: {$ref: 'paths/../main.yaml#/components/schemas/Pet'}}"),
    ];
    for mut bundle in [served(), local()] {
        assert_eq!(complete(&mut bundle, &files).len(), files.len());
        assert!(bundle.notes().is_empty());
        let endpoint = crate::openapi::describe(&bundle.into_text()).unwrap().endpoints.remove(0);
        assert_eq!(endpoint.parameters[0].1.name, "shop");
        let fields = endpoint.body.unwrap().1.children;
        assert_eq!(fields[0].children[0].name, "mother");
        assert_eq!(fields[1].choices, ["c"]);
    }
}

#[test]
fn a_served_file_cannot_name_a_local_one() {
    let files = [
        ("/api/all.json", "$ref: http://localhost/more.yaml"),
        ("http://localhost/more.yaml", "$ref: FILE:///private.json"),
    ];
    for mut bundle in [served(), local()] {
        assert!(!complete(&mut bundle, &files).concat().contains("private"));
        assert_eq!(bundle.files.last().unwrap().local_path(), None);
        let notes = [
            "the `$ref` to `FILE:///private.json` was not followed: a served file may not refer to a file of this machine",
            "the `$ref` to `paths/pets.yaml` was not followed: it is missing",
        ];
        assert_eq!(bundle.notes(), notes);
    }
}

#[test]
fn the_number_and_the_size_of_the_files_are_limited() {
    let mut endless = served();
    let error = (0..MAX_FILES).find_map(|index| endless.add(Ok(format!("$ref: {index}.yaml"))).err());
    assert_eq!(error.unwrap(), "it is split into more than 5000 files");
    assert!(served().add(Ok(" ".repeat(FileBundle::MAX_BYTES))).unwrap_err().contains("more than 64 MiB"));
}
