//! Gets the schema of a service from its server, by gRPC server reflection (`v1`, then `v1alpha`).
//!
//! Each client asks on its own connection, so that this works in virtual time and on load agents.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use ::http::Request;
use bytes::Bytes;
use prost::Message;
use prost_reflect::DescriptorPool;
use prost_reflect::prost_types::FileDescriptorProto;

use super::grpc;
use super::request::RequestText;
use super::schema::{Schema, split_path};
use super::stream::{StreamResponse, request_head};

const PATHS: [&str; 2] = [
    "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
];
const MAX_FILES: usize = 1000;

/// The schemas of a run by the fingerprint of their files, so that clients share the memory.
#[derive(Clone, Default)]
pub(super) struct SchemaCache(Arc<Mutex<BTreeMap<u64, Schema>>>);

/// One client's reflection state for one node.
#[derive(Default)]
pub(super) struct Reflection {
    cache: SchemaCache,
    /// By service.
    schemas: BTreeMap<String, Schema>,
    /// The index in [`PATHS`].
    version: usize,
    /// The service that is being asked for, and its files so far, by name.
    service: String,
    files: BTreeMap<String, FileDescriptorProto>,
}

#[derive(Message)]
struct ReflectionRequest {
    #[prost(string, optional, tag = "3")]
    file_by_filename: Option<String>,
    #[prost(string, optional, tag = "4")]
    file_containing_symbol: Option<String>,
}

#[derive(Message)]
struct ReflectionResponse {
    #[prost(message, optional, tag = "4")]
    files: Option<FileList>,
}

#[derive(Message)]
struct FileList {
    #[prost(message, repeated, tag = "1")]
    files: Vec<FileDescriptorProto>,
}

impl Reflection {
    pub fn new(cache: SchemaCache) -> Reflection {
        Reflection { cache, ..Reflection::default() }
    }

    pub fn schema_for(&self, path: &str) -> Option<&Schema> {
        self.schemas.get(split_path(path).0)
    }

    /// The next request for the service of this call, with the call's metadata.
    pub fn request(&mut self, call: &RequestText<'_>, tls: bool) -> Result<(Request<()>, Bytes), String> {
        let (service, _) = split_path(call.path);
        if self.service != service {
            self.service = service.to_string();
            self.files = BTreeMap::new();
        }
        let file_by_filename = self.missing_import().cloned();
        let file_containing_symbol = file_by_filename.is_none().then(|| self.service.clone());
        let message = ReflectionRequest { file_by_filename, file_containing_symbol }.encode_to_vec();
        let mut text = call.clone();
        text.path = PATHS[self.version];
        Ok((request_head(&text, tls)?, grpc::frame(vec![message])))
    }

    /// Takes the response to the last request. Further requests may be needed.
    pub fn on_response(&mut self, response: &StreamResponse) -> Result<(), String> {
        match grpc::status(response)? {
            (grpc::OK, _) => self.add_files(response).inspect_err(|_| self.files.clear()),
            (grpc::UNIMPLEMENTED | 404, _) => {
                self.version = (self.version + 1) % PATHS.len();
                let absent = "the server does not offer it; name a `.proto` file with `client.proto` or `--proto`";
                if self.version == 0 { Err(absent.into()) } else { Ok(()) }
            }
            (code, message) => Err(format!("status {code}: {}", message.escape_debug())),
        }
    }

    fn add_files(&mut self, response: &StreamResponse) -> Result<(), String> {
        let count_before = self.files.len();
        for message in grpc::messages(response)? {
            let list = ReflectionResponse::decode(&message[..]).map_err(|error| error.to_string())?.files;
            self.files.extend(list.into_iter().flat_map(|list| list.files).map(|file| (file.name().into(), file)));
        }
        if self.files.len() == count_before {
            return Err(format!("the server does not know `{}`", self.missing_import().unwrap_or(&self.service)));
        }
        if self.files.len() > MAX_FILES {
            return Err(format!("the schema has more than {MAX_FILES} files"));
        }
        if self.missing_import().is_none() {
            let schema = self.cache.build(std::mem::take(&mut self.files).into_values().collect())?;
            self.schemas.insert(std::mem::take(&mut self.service), schema);
        }
        Ok(())
    }

    fn missing_import(&self) -> Option<&String> {
        self.files.values().flat_map(|file| &file.dependency).find(|name| !self.files.contains_key(*name))
    }
}

impl SchemaCache {
    fn build(&self, files: Vec<FileDescriptorProto>) -> Result<Schema, String> {
        let key = base::Fingerprint::of(&files.iter().map(Message::encode_to_vec).collect::<Vec<_>>());
        let mut schemas = base::thread::lock(&self.0);
        if let Some(schema) = schemas.get(&key) {
            return Ok(schema.clone());
        }
        let mut pool = DescriptorPool::new();
        pool.add_file_descriptor_protos(files).map_err(|error| error.to_string())?;
        Ok(schemas.entry(key).or_insert(Schema::from_pool(pool)).clone())
    }
}
