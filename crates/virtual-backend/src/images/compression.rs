//! Detects gzip and Zstandard by their first bytes, and decompresses them.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

use crate::images::invalid;

pub(crate) fn is_compressed(path: &Path) -> io::Result<bool> {
    BufReader::new(File::open(path)?).fill_buf().map(|start| is_gzip(start) || is_zstd(start))
}

pub(crate) fn decompress(mut bytes: impl Read + 'static) -> io::Result<Box<dyn Read>> {
    // One read from a compressed archive may give fewer bytes.
    let mut start = Vec::new();
    bytes.by_ref().take(4).read_to_end(&mut start)?;
    let source = BufReader::with_capacity(1 << 16, io::Cursor::new(start.clone()).chain(bytes));
    Ok(if is_gzip(&start) {
        Box::new(flate2::bufread::MultiGzDecoder::new(source))
    } else if is_zstd(&start) {
        Box::new(ZstdFrames { source, decoder: FrameDecoder::new() })
    } else {
        Box::new(source)
    })
}

fn is_gzip(start: &[u8]) -> bool {
    start.starts_with(&[0x1f, 0x8b])
}

/// The magic number of a frame, or of a skippable frame (RFC 8878, section 3.1).
fn is_zstd(start: &[u8]) -> bool {
    matches!(start, [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..])
}

/// Reads all frames. Podman's `zstd:chunked` has one for each file, and an index in skippable frames.
struct ZstdFrames<R> {
    source: R,
    decoder: FrameDecoder,
}

impl<R: BufRead> Read for ZstdFrames<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.decoder.can_collect() == 0 {
            if !self.decoder.is_finished() {
                self.decoder.decode_blocks(&mut self.source, BlockDecodingStrategy::UptoBlocks(1)).map_err(damaged)?;
            } else if self.source.fill_buf()?.is_empty() {
                return Ok(0);
            } else {
                self.begin_frame()?;
            }
        }
        self.decoder.read(buffer)
    }
}

impl<R: BufRead> ZstdFrames<R> {
    fn begin_frame(&mut self) -> io::Result<()> {
        match self.decoder.reset(&mut self.source) {
            Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame { length, .. })) => {
                io::copy(&mut self.source.by_ref().take(length.into()), &mut io::sink()).map(drop)
            }
            other => other.map_err(damaged),
        }
    }
}

fn damaged(error: FrameDecoderError) -> io::Error {
    invalid(format!("zstd: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One raw block.
    fn frame(text: &str) -> Vec<u8> {
        let length = text.len() as u8;
        [&[0x28, 0xb5, 0x2f, 0xfd, 0x20, length, (length << 3) | 1, 0, 0], text.as_bytes()].concat()
    }

    #[test]
    fn all_zstd_frames_are_read_except_skippable_ones() {
        let read = |frames: &[Vec<u8>]| decompress(io::Cursor::new(frames.concat())).and_then(io::read_to_string).ok();
        let skippable = || vec![0x50, 0x2a, 0x4d, 0x18, 2, 0, 0, 0, b'n', b'o'];
        let frames = [skippable(), frame("one "), frame(""), skippable(), frame("two"), skippable()];
        assert_eq!(read(&frames).as_deref(), Some("one two"));
        assert_eq!(read(&[frame("one"), frame("two")[..10].to_vec()]), None);
    }
}
