//! Finds the end of an HTTP body (RFC 9112 §6.3 and §7.1) incrementally, and decodes chunks.

use super::MAX_HEAD;

/// Reads a body piece by piece, and keeps none of it.
#[derive(Clone, Debug)]
pub struct BodyReader {
    state: BodyState,
    /// Bytes of data so far.
    received: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BodyState {
    /// The remaining bytes of the body; 0 means complete.
    Length(u64),
    UntilClose,
    ChunkSize,
    /// The remaining bytes of a chunk; at 0, its line end comes next.
    Chunk(u64),
    Trailers,
}

impl BodyReader {
    pub(crate) fn with_length(length: u64) -> BodyReader {
        BodyReader { state: BodyState::Length(length), received: 0 }
    }

    pub(super) fn chunked() -> BodyReader {
        BodyReader { state: BodyState::ChunkSize, received: 0 }
    }

    pub(super) fn until_close() -> BodyReader {
        BodyReader { state: BodyState::UntilClose, received: 0 }
    }

    /// Passes the body data in `bytes` to `take`, and returns the number of bytes consumed. The
    /// rest follows the body, or is a partial line that must be passed again with more bytes.
    ///
    /// # Errors
    /// If a chunk is malformed.
    pub fn read(&mut self, bytes: &[u8], mut take: impl FnMut(&[u8])) -> Result<usize, String> {
        let mut at = 0;
        while at < bytes.len() && self.state != BodyState::Length(0) {
            let rest = &bytes[at..];
            let data = match &mut self.state {
                BodyState::UntilClose => rest,
                BodyState::Length(left) | BodyState::Chunk(left) if *left > 0 => {
                    let length = (*left).min(rest.len() as u64);
                    *left -= length;
                    &rest[..length as usize]
                }
                _ => {
                    let Some(end) = rest.iter().position(|byte| *byte == b'\n') else {
                        return if rest.len() > MAX_HEAD { Err("a chunk's line is too long".into()) } else { Ok(at) };
                    };
                    self.read_line(rest[..end].trim_ascii())?;
                    at += end + 1;
                    continue;
                }
            };
            take(data);
            self.received += data.len() as u64;
            at += data.len();
        }
        Ok(at)
    }

    /// Chunk extensions and trailers are ignored.
    fn read_line(&mut self, line: &[u8]) -> Result<(), String> {
        self.state = match self.state {
            BodyState::ChunkSize => match chunk_size(line)? {
                0 => BodyState::Trailers,
                size => BodyState::Chunk(size),
            },
            BodyState::Chunk(_) if line.is_empty() => BodyState::ChunkSize,
            BodyState::Chunk(_) => return Err("chunk does not end where its size says".into()),
            _ if line.is_empty() => BodyState::Length(0),
            trailers => trailers,
        };
        Ok(())
    }

    /// Whether the whole body was read. `ended`: the other side has closed the connection cleanly,
    /// and may have left out the end of the trailers.
    pub fn is_complete(&self, ended: bool) -> bool {
        self.state == BodyState::Length(0)
            || (ended && matches!(self.state, BodyState::UntilClose | BodyState::Trailers))
    }

    /// Bytes of data that were read or announced so far.
    pub(crate) fn min_length(&self) -> u64 {
        match self.state {
            BodyState::Length(left) | BodyState::Chunk(left) => self.received.saturating_add(left),
            _ => self.received,
        }
    }
}

fn chunk_size(line: &[u8]) -> Result<u64, String> {
    let digits = line.split(|byte| *byte == b';').next().unwrap_or_default().trim_ascii();
    let text = str::from_utf8(digits).ok().filter(|text| !text.starts_with('+'));
    let size = text.and_then(|text| u64::from_str_radix(text, 16).ok());
    size.ok_or_else(|| format!("chunk size `{}` is not hexadecimal", digits[..digits.len().min(20)].escape_ascii()))
}
