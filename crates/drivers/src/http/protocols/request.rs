//! Parses the HTTP/1.1 text that an exchange writes, and chooses its protocol.

/// The protocol that a method stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// HTTP/1.1 or HTTP/2.
    Http,
    /// gRPC.
    Grpc,
    /// WebSocket.
    WebSocket,
}

impl Protocol {
    /// The protocol of a method, or of a request that begins with its method.
    pub fn from_method(text: &[u8]) -> Protocol {
        match text.split(|byte| *byte == b' ').next().unwrap_or_default() {
            b"GRPC" => Protocol::Grpc,
            b"WS" | b"WS-OPEN" | b"WS-SEND" | b"WS-CLOSE" => Protocol::WebSocket,
            _ => Protocol::Http,
        }
    }
}

/// The parts of a request.
#[derive(Clone)]
pub(super) struct RequestText<'a> {
    pub method: &'a str,
    pub path: &'a str,
    lines: &'a str,
    pub body: &'a [u8],
}

impl<'a> RequestText<'a> {
    pub fn parse(text: &'a [u8]) -> Result<RequestText<'a>, String> {
        let parse = || {
            let length = text.windows(4).position(|window| window == b"\r\n\r\n")?;
            let (first, lines) = str::from_utf8(&text[..length + 2]).ok()?.split_once("\r\n")?;
            let (method, path) = first.rsplit_once(' ')?.0.split_once(' ')?;
            Some(RequestText { method, path, lines, body: &text[length + 4..] })
        };
        parse().ok_or_else(|| "the request has no valid head".to_string())
    }

    pub fn headers(&self) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        self.lines.lines().filter_map(|line| line.split_once(':')).map(|(name, value)| (name, value.trim()))
    }

    pub fn header(&self, name: &str) -> Option<&'a str> {
        self.headers().find(|(header_name, _)| header_name.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }
}
