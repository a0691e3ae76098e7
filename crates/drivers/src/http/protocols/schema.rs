//! Compiles the gRPC services of `.proto` files, and converts their messages from and to JSON.
//!
//! JSON follows protobuf's mapping. Responses use the field names of the `.proto` file, have 64-bit
//! integers as numbers, and include fields with default values. A stream of messages is an array.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use prost::Message as _;
use prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor, ReflectMessage as _,
    SerializeOptions, Value,
};
use protox::file::{File, FileResolver, GoogleFileResolver};
use serde_json::Value as Json;

const JSON_OPTIONS: SerializeOptions =
    SerializeOptions::new().use_proto_field_name(true).stringify_64_bit_integers(false).skip_default_fields(false);

/// The compiler recurses, so deeper nesting in a `.proto` file is refused.
const MAX_NESTING: i32 = 100;

/// Compiled `.proto` files.
#[derive(Clone, Debug)]
pub struct Schema(pub(super) DescriptorPool);

impl Schema {
    /// Compiles a [bundle](sut::proto_files::bundle).
    ///
    /// # Errors
    /// The compiler's error, with file, line and column.
    pub fn compile(bundle: &str) -> Result<Schema, String> {
        Schema::from_sources(&sut::proto_files::unbundle(bundle))
    }

    /// Compiles the first of `files`, given as `(name, source)`. It may import the others.
    ///
    /// # Errors
    /// As [`compile`](Schema::compile).
    pub fn from_sources(files: &[(&str, &str)]) -> Result<Schema, String> {
        if let Some((name, _)) = files.iter().find(|(_, text)| max_brace_depth(text) > MAX_NESTING) {
            return Err(format!("`{name}` nests more than {MAX_NESTING} levels deep"));
        }
        let sources = Sources(files.iter().map(|(name, text)| (name.to_string(), text.to_string())).collect());
        let mut compiler = protox::Compiler::with_file_resolver(sources);
        // Only the `Debug` output includes file, line and column.
        compiler.open_file(files.first().map_or("", |(name, _)| name)).map_err(|error| format!("{error:?}"))?;
        Ok(Schema::from_pool(compiler.descriptor_pool()))
    }

    /// Adds the well-known types, which an `Any` may hold without an import.
    pub(super) fn from_pool(mut pool: DescriptorPool) -> Schema {
        for file in DescriptorPool::global().files() {
            // The schema may have another version of the file.
            let _ = pool.add_file_descriptor_proto(file.file_descriptor_proto().clone());
        }
        Schema(pool)
    }

    /// Checks that there is a method at `path`, and that `json`, if given, is a request for it.
    ///
    /// # Errors
    /// If the method is unknown or the JSON does not fit it. The message includes a hint.
    pub fn check(&self, path: &str, json: Option<&[u8]>, text_bytes: bool) -> Result<(), String> {
        let method = self.method(path)?;
        json.map_or(Ok(()), |json| encode(&method, json, text_bytes).map(drop))
    }

    /// The method at `/package.Service/Method`.
    pub(super) fn method(&self, path: &str) -> Result<MethodDescriptor, String> {
        let (service, name) = split_path(path);
        let descriptor = self.0.get_service_by_name(service).and_then(|it| it.methods().find(|it| it.name() == name));
        descriptor.ok_or_else(|| {
            let mut method_names = Vec::new();
            for service in self.0.services() {
                method_names.extend(service.methods().map(|it| format!("{}/{}", service.full_name(), it.name())));
            }
            let path = path.trim_start_matches('/');
            match plan::nearest(path, method_names.iter().map(String::as_str)) {
                Some(suggestion) => format!("there is no gRPC method `{path}`; did you mean `{suggestion}`?"),
                None if method_names.is_empty() => format!("there is no gRPC method `{path}`: no service is defined"),
                None => format!("there is no gRPC method `{path}`; known: {}", method_names.join(", ")),
            }
        })
    }
}

/// Splits `/package.Service/Method` into the service and the method.
pub(super) fn split_path(path: &str) -> (&str, &str) {
    let path = path.trim_start_matches('/');
    path.split_once('/').unwrap_or((path, ""))
}

fn max_brace_depth(text: &str) -> i32 {
    let depths = text.bytes().scan(0, |depth, byte| {
        *depth = (*depth + i32::from(byte == b'{') - i32::from(byte == b'}')).max(0);
        Some(*depth)
    });
    depths.max().unwrap_or(0)
}

struct Sources(Vec<(String, String)>);

impl FileResolver for Sources {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        match self.0.iter().find(|(file_name, _)| file_name == name) {
            Some((_, text)) => File::from_source(name, text.trim_start_matches('\u{feff}')),
            None => GoogleFileResolver::new().open_file(name),
        }
    }
}

/// Encodes a JSON request body as protobuf messages. An empty body is one empty message.
pub(super) fn encode(method: &MethodDescriptor, json: &[u8], text_bytes: bool) -> Result<Vec<Vec<u8>>, String> {
    let input = method.input();
    let invalid_body = |error: serde_json::Error| {
        let fields: Vec<String> = input.fields().map(|it| format!("{} ({:?})", it.name(), it.kind())).collect();
        format!("the body is no `{}` in JSON: {error}; its fields: {}", input.full_name(), fields.join(", "))
    };
    let json = if json.trim_ascii().is_empty() { b"{}" } else { json.strip_prefix(b"\xef\xbb\xbf").unwrap_or(json) };
    let messages = match serde_json::from_slice(json).map_err(invalid_body)? {
        Json::Array(messages) if method.is_client_streaming() => messages,
        message => vec![message],
    };
    let encode = |mut json: Json| {
        if text_bytes {
            convert_bytes(&input, &mut json, &|text| BASE64.encode(text));
        }
        Ok(encode_sorted(&DynamicMessage::deserialize(input.clone(), json).map_err(invalid_body)?))
    };
    messages.into_iter().map(encode).collect()
}

/// Decodes the protobuf messages of a response into JSON.
pub(super) fn decode(method: &MethodDescriptor, messages: &[Vec<u8>], text_bytes: bool) -> Result<Vec<u8>, String> {
    let decode = |message: &Vec<u8>| decode_one(method, message, text_bytes);
    let json = match messages {
        _ if method.is_server_streaming() => Json::Array(messages.iter().map(decode).collect::<Result<_, String>>()?),
        [message] => decode(message)?,
        _ => return Err(format!("the response has {} messages instead of one", messages.len())),
    };
    Ok(json.to_string().into_bytes())
}

pub(super) fn decode_one(method: &MethodDescriptor, bytes: &[u8], text_bytes: bool) -> Result<Json, String> {
    let output = method.output();
    let invalid = |error: &dyn std::fmt::Display| format!("the response is no `{}`: {error}", output.full_name());
    let mut message = DynamicMessage::decode(output.clone(), bytes).map_err(|error| invalid(&error))?;
    let text = json_text(&message).or_else(|_| {
        wrap_unknown_types(&mut message, 0);
        json_text(&message).map(|text| text.replace(&format!("{WRAPPED}\""), "\""))
    });
    let mut json: Json = text.and_then(|text| serde_json::from_str(&text)).map_err(|error| invalid(&error))?;
    if text_bytes {
        let to_text = |text: &str| String::from_utf8_lossy(&BASE64.decode(text).unwrap_or_default()).into();
        convert_bytes(&output, &mut json, &to_text);
    }
    json.sort_all_objects();
    Ok(json)
}

/// Only as text does a `float` get its shortest digits. A [`Json`] value widens 0.1 to the double
/// 0.10000000149011612.
fn json_text(message: &DynamicMessage) -> serde_json::Result<String> {
    let mut text = Vec::new();
    message.serialize_with_options(&mut serde_json::Serializer::new(&mut text), &JSON_OPTIONS)?;
    Ok(String::from_utf8(text).expect("JSON is UTF-8"))
}

/// Appended to the type of an `Any` that the schema lacks.
const WRAPPED: &str = "/unknown/google.protobuf.BytesValue";

/// Makes each `Any` of an unknown type one of bytes: `{"@type": "...", "value": "<base64>"}`.
fn wrap_unknown_types(message: &mut DynamicMessage, depth: i32) {
    fn visit(value: &mut Value, depth: i32) {
        match value {
            Value::Message(message) => wrap_unknown_types(message, depth),
            Value::List(items) => items.iter_mut().for_each(|item| visit(item, depth)),
            Value::Map(map) => map.values_mut().for_each(|item| visit(item, depth)),
            _ => {}
        }
    }
    if message.descriptor().full_name() != "google.protobuf.Any" {
        return message.fields_mut().for_each(|(_, value)| visit(value, depth + 1));
    }
    let url = message.get_field_by_number(1).and_then(|url| url.as_str().map(String::from)).unwrap_or_default();
    let bytes = message.get_field_by_number(2).and_then(|value| value.as_bytes().cloned()).unwrap_or_default();
    let known = url.rsplit_once('/').and_then(|(_, name)| message.descriptor().parent_pool().get_message_by_name(name));
    let mut value = Vec::new();
    match known.filter(|_| depth < MAX_NESTING).and_then(|known| DynamicMessage::decode(known, bytes.clone()).ok()) {
        Some(mut inner) => {
            wrap_unknown_types(&mut inner, depth + 1);
            value = inner.encode_to_vec();
        }
        None => {
            prost::encoding::bytes::encode(1, &bytes, &mut value);
            message.set_field_by_number(1, Value::String(url + WRAPPED));
        }
    }
    message.set_field_by_number(2, Value::Bytes(value.into()));
}

/// Converts the value of every `bytes` field.
fn convert_bytes(message: &MessageDescriptor, json: &mut Json, convert: &dyn Fn(&str) -> String) {
    fn convert_value(kind: &Kind, json: &mut Json, convert: &dyn Fn(&str) -> String) {
        match (kind, json) {
            (_, Json::Array(items)) => items.iter_mut().for_each(|item| convert_value(kind, item, convert)),
            (Kind::Bytes, Json::String(text)) => *text = convert(text),
            (Kind::Message(entry), Json::Object(map)) if entry.is_map_entry() => {
                map.values_mut().for_each(|value| convert_value(&entry.map_entry_value_field().kind(), value, convert));
            }
            (Kind::Message(message), json) => convert_bytes(message, json, convert),
            _ => {}
        }
    }
    for (name, value) in json.as_object_mut().into_iter().flatten() {
        if let Some(field) = message.get_field_by_name(name).or_else(|| message.get_field_by_json_name(name)) {
            convert_value(&field.kind(), value, convert);
        }
    }
}

/// Encodes maps in the order of their keys. The library's order is random, and the same seed must
/// give the same bytes.
fn encode_sorted(message: &DynamicMessage) -> Vec<u8> {
    let is_nested = |field: &FieldDescriptor| matches!(field.kind(), Kind::Message(_)) && !field.is_group();
    let mut flat = message.clone();
    let mut nested = Vec::new();
    for (field, value) in message.fields().filter(|(field, _)| is_nested(field)) {
        flat.clear_field(&field);
        let mut put = |item: &DynamicMessage| {
            prost::encoding::bytes::encode(field.number(), &encode_sorted(item), &mut nested);
        };
        match (value, field.kind()) {
            (Value::Map(map), Kind::Message(entry)) => {
                for (key, value) in map.iter().collect::<std::collections::BTreeMap<_, _>>() {
                    let mut pair = DynamicMessage::new(entry.clone());
                    pair.set_field_by_number(1, key.clone().into());
                    pair.set_field_by_number(2, value.clone());
                    put(&pair);
                }
            }
            (Value::List(items), _) => items.iter().filter_map(Value::as_message).for_each(put),
            (value, _) => value.as_message().into_iter().for_each(put),
        }
    }
    [flat.encode_to_vec(), nested].concat()
}
