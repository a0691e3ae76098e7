//! Decompresses response bodies by their `Content-Encoding`: gzip, deflate, Brotli and zstd.

use std::io::{self, Read};

use flate2::bufread::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};

use super::MAX_BODY;

/// Proxies do compress a body again. A longer chain is a mistake, and would multiply the work.
const MAX_CODINGS: usize = 5;

/// The codings of a body, in the order in which they were applied.
#[derive(Clone, Debug, Default)]
pub(crate) struct Codings(Vec<Coding>);

impl Codings {
    /// From the values of all `Content-Encoding` headers.
    pub(crate) fn from_headers<'h>(values: impl Iterator<Item = &'h [u8]>) -> Codings {
        let mut codings = Codings::default();
        values.for_each(|value| codings.add(value));
        codings
    }

    /// Adds the list in one header.
    pub(crate) fn add(&mut self, value: &[u8]) {
        let codings = value.split(|byte| *byte == b',').map(|name| Coding::from_name(name.trim_ascii()));
        self.0.extend(codings.filter(|coding| *coding != Coding::Identity));
    }

    pub(crate) fn is_compressed(&self) -> bool {
        !self.0.is_empty()
    }

    /// The decompressed body.
    pub(crate) fn decode(&self, body: Vec<u8>) -> Result<Vec<u8>, String> {
        if self.0.len() > MAX_CODINGS {
            return Err(format!("the body is compressed more than {MAX_CODINGS} times"));
        }
        self.0.iter().rev().try_fold(body, |body, coding| coding.decode(body))
    }

    /// Decompresses as much of a truncated body as possible, up to `limit` bytes.
    pub(crate) fn decode_beginning(&self, beginning: Vec<u8>, limit: usize) -> Vec<u8> {
        let Some((first, later)) = self.0.split_first() else { return beginning };
        if self.0.len() > MAX_CODINGS {
            return Vec::new();
        }
        let inner = later.iter().rev().fold(beginning, |bytes, coding| coding.decode_beginning(&bytes, MAX_BODY));
        first.decode_beginning(&inner, limit)
    }
}

/// One way to compress a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Coding {
    Identity,
    Gzip,
    Deflate,
    Brotli,
    Zstd,
}

impl Coding {
    /// An unknown name means `Identity`, as in browsers: servers do send `Content-Encoding: UTF-8`.
    pub(crate) fn from_name(name: &[u8]) -> Coding {
        use Coding::{Brotli, Deflate, Gzip, Identity, Zstd};
        let codings = [("gzip", Gzip), ("x-gzip", Gzip), ("deflate", Deflate), ("br", Brotli), ("zstd", Zstd)];
        codings.iter().find(|(token, _)| name.eq_ignore_ascii_case(token.as_bytes())).map_or(Identity, |it| it.1)
    }

    /// The decompressed body.
    pub(crate) fn decode(self, body: Vec<u8>) -> Result<Vec<u8>, String> {
        if self == Coding::Identity || body.is_empty() {
            return Ok(body);
        }
        let mut plain = Vec::new();
        match self.read(&body, MAX_BODY + 1, &mut plain) {
            Ok(length) if length <= MAX_BODY => Ok(plain),
            Ok(_) => Err(format!("the decompressed body is longer than {} MiB", MAX_BODY >> 20)),
            Err(error) => Err(format!("the body is not compressed as its `Content-Encoding` says: {error}")),
        }
    }

    fn decode_beginning(self, beginning: &[u8], limit: usize) -> Vec<u8> {
        let mut plain = Vec::new();
        let _ = self.read(beginning, limit, &mut plain);
        plain
    }

    fn read(self, body: &[u8], limit: usize, plain: &mut Vec<u8>) -> io::Result<usize> {
        // `deflate` means zlib's format, but some servers leave its header out (RFC 9110 §8.4.1.2).
        let is_zlib = matches!(body, [a, b, ..] if a & 15 == 8 && u16::from_be_bytes([*a, *b]).is_multiple_of(31));
        let decoder: Box<dyn Read> = match self {
            Coding::Identity => Box::new(body),
            Coding::Gzip => Box::new(MultiGzDecoder::new(body)),
            Coding::Deflate if is_zlib => Box::new(ZlibDecoder::new(body)),
            Coding::Deflate => Box::new(DeflateDecoder::new(body)),
            Coding::Brotli => Box::new(brotli_decompressor::Decompressor::new(body, 4096)),
            Coding::Zstd => Box::new(ruzstd::decoding::StreamingDecoder::new(body).map_err(io::Error::other)?),
        };
        decoder.take(limit as u64).read_to_end(plain)
    }
}
