//! The options of `assize load` for HTTP/2, gRPC and WebSocket.

use std::path::PathBuf;

use clap::Args;
use url_load::{EventRules, LoadConfig, LoadProtocol, Protocol, REPLY_HEADER, Schema};

/// The options.
#[derive(Args, Debug, Clone)]
pub struct ProtocolOptions {
    /// Use HTTP/2: by ALPN with `https://`, by prior knowledge with `http://`
    #[arg(long)]
    pub http2: bool,
    /// How many processes share one connection of HTTP/2 or gRPC [default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub streams: Option<u16>,
    /// The `.proto` file for `grpc://HOST/package.Service/Method` or `grpcs://`; `--data` is the
    /// message as JSON [default: ask the server by reflection]
    #[arg(long, value_name = "FILE")]
    pub proto: Option<PathBuf>,
    /// A folder with its imports; can be repeated [default: the file's folder, and those above]
    #[arg(long, value_name = "FOLDER", requires = "proto")]
    pub proto_path: Vec<PathBuf>,
    /// With `ws://` or `wss://`: the answer to `--data` is the next message that contains this text
    /// [default: the next message]
    #[arg(long, value_name = "TEXT")]
    pub reply: Option<String>,
    /// Read each response as a stream of events, up to the N-th, or to its end with 0. `--timeout`
    /// then limits the silence
    #[arg(long, value_name = "N")]
    pub events: Option<u64>,
    /// The same, up to the event that contains this text
    #[arg(long, value_name = "TEXT")]
    pub until: Option<String>,
}

impl ProtocolOptions {
    /// Builds the protocol settings, and adds `--reply` to the headers of `config`.
    pub fn read(&self, config: &mut LoadConfig<'_>) -> Result<LoadProtocol, String> {
        let kind = Protocol::from_method(config.method.as_bytes());
        let mut protocol = LoadProtocol { streams: self.streams.map(usize::from), ..LoadProtocol::default() };
        protocol.settings.tls = config.target.secure;
        protocol.settings.http2 = self.http2 || kind == Protocol::Grpc;
        let conflicts = [
            (self.http2 && kind == Protocol::WebSocket, "WebSocket uses HTTP/1.1; leave out `--http2`"),
            (self.streams.is_some() && !protocol.settings.http2, "`--streams` needs `--http2` or a `grpc://` URL"),
            (self.proto.is_some() && kind != Protocol::Grpc, "`--proto` needs a `grpc://` or `grpcs://` URL"),
            (self.reply.is_some() && kind != Protocol::WebSocket, "`--reply` needs a `ws://` or `wss://` URL"),
            (self.reply.as_ref().is_some_and(|text| text.contains(['\r', '\n'])), "`--reply` has a line break"),
            (
                kind == Protocol::Grpc && config.target.path.matches('/').count() != 2,
                "a gRPC URL names a method, like `grpc://127.0.0.1:50051/package.Service/Method`",
            ),
        ];
        if let Some((_, message)) = conflicts.iter().find(|(applies, _)| *applies) {
            return Err(message.to_string());
        }
        if let Some(file) = &self.proto {
            let schema = Schema::compile(&sut::proto_files::bundle(file, &self.proto_path)?)?;
            schema.check(&config.target.path, Some(&config.body), false)?;
            protocol.settings.schema = Some(schema);
        }
        if self.events.is_some() || self.until.is_some() {
            let rules = protocol.events.insert(EventRules::default());
            rules.count = self.events.filter(|count| *count > 0);
            rules.until = self.until.clone();
        }
        config.headers.extend(self.reply.iter().map(|text| format!("{REPLY_HEADER}: {text}\r\n")));
        Ok(protocol)
    }
}
