//! Building blocks for message encodings: LEB128 varints, so that small numbers take one byte, and
//! payloads that share the buffer of the frame they arrived in. [`Codec`] builds on them.

mod table;

#[doc(hidden)] // for `impl_message!`
pub use base::Bytes;
pub use table::{Codec, Trailing, flag_and_number, put_list};

use crate::actor::DecodeError;

/// Appends numbers as LEB128 varints.
pub fn put(buffer: &mut Vec<u8>, numbers: &[u64]) {
    numbers.iter().for_each(|number| varint(*number, |byte| buffer.push(byte)));
}

/// Emits the bytes of one varint.
#[inline]
pub fn varint(number: u64, mut emit: impl FnMut(u8)) {
    let mut rest = number;
    while rest >= 0x80 {
        emit(rest as u8 | 0x80);
        rest >>= 7;
    }
    emit(rest as u8);
}

/// Appends a length-prefixed payload.
pub fn put_bytes(buffer: &mut Vec<u8>, bytes: &[u8]) {
    put(buffer, &[bytes.len() as u64]);
    buffer.extend_from_slice(bytes);
}

/// Decodes what [`put`] and its relatives wrote. It returns descriptive errors and never panics.
#[derive(Debug)]
pub struct Reader<'a> {
    bytes: &'a Bytes,
    at: usize,
}

impl<'a> Reader<'a> {
    /// From the start of `bytes`.
    pub fn new(bytes: &'a Bytes) -> Self {
        Reader { bytes, at: 0 }
    }

    /// How many bytes are left.
    pub fn left(&self) -> usize {
        self.bytes.len() - self.at
    }

    /// One value of any type that has a codec.
    pub fn read<T: Codec>(&mut self) -> Result<T, DecodeError> {
        T::read_from(self)
    }

    /// One byte.
    pub fn byte(&mut self) -> Result<u8, DecodeError> {
        let byte = *self.bytes.get(self.at).ok_or_else(|| self.truncated())?;
        self.at += 1;
        Ok(byte)
    }

    /// A byte that is 0 or 1.
    pub fn flag(&mut self) -> Result<bool, DecodeError> {
        match self.byte()? {
            0 => Ok(false),
            1 => Ok(true),
            other => Err(DecodeError(format!("flag of value {other}"))),
        }
    }

    /// A varint of at most 64 bits.
    pub fn number(&mut self) -> Result<u64, DecodeError> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.byte()?;
            if shift == 63 && byte > 1 {
                break;
            }
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(DecodeError("number of more than 64 bits".into()))
    }

    /// A varint that fits a smaller type; `what` names it in the error.
    pub fn small<T: TryFrom<u64>>(&mut self, what: &str) -> Result<T, DecodeError> {
        let number = self.number()?;
        T::try_from(number).map_err(|_| DecodeError(format!("{what} {number} is too large")))
    }

    /// The next `length` bytes, shared.
    pub fn take(&mut self, length: u64) -> Result<Bytes, DecodeError> {
        let start = self.at;
        self.slice(length)?;
        Ok(self.bytes.slice(start..self.at))
    }

    /// The next `length` bytes as a slice. For a few bytes, copying them is cheaper than sharing.
    pub fn slice(&mut self, length: u64) -> Result<&'a [u8], DecodeError> {
        if length > self.left() as u64 {
            return Err(self.truncated());
        }
        let bytes: &'a Bytes = self.bytes;
        let start: usize = self.at;
        self.at += length as usize;
        Ok(&bytes[start..self.at])
    }

    /// A length-prefixed payload, shared.
    pub fn bytes(&mut self) -> Result<Bytes, DecodeError> {
        let length = self.number()?;
        self.take(length)
    }

    /// All that is left, shared.
    pub fn rest(&mut self) -> Bytes {
        let rest = self.bytes.slice(self.at..);
        self.at = self.bytes.len();
        rest
    }

    /// Fails if any bytes are left. `kind` names the message in the error.
    pub fn finish(&self, kind: &str) -> Result<(), DecodeError> {
        match self.left() {
            0 => Ok(()),
            left => Err(DecodeError(format!("{left} bytes after a {kind}"))),
        }
    }

    fn truncated(&self) -> DecodeError {
        DecodeError(format!("message cut off after {} bytes", self.bytes.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_payloads_survive() {
        let numbers = [0, 1, 127, 128, 300, u64::from(u32::MAX), u64::MAX];
        let mut buffer = Vec::new();
        put(&mut buffer, &numbers);
        put_bytes(&mut buffer, b"payload");
        let bytes = Bytes::from(buffer);
        let mut reader = Reader::new(&bytes);
        numbers.iter().for_each(|number| assert_eq!(reader.number(), Ok(*number)));
        assert_eq!(reader.bytes(), Ok(Bytes::from_static(b"payload")));
        assert_eq!(reader.finish("test"), Ok(()));
    }

    #[test]
    fn what_is_too_long_or_too_short_is_refused() {
        let long = Bytes::from_static(&[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x02]);
        assert!(Reader::new(&long).number().is_err());
        assert!(Reader::new(&Bytes::from_static(&[5, 1])).bytes().is_err());
        assert!(Reader::new(&Bytes::from_static(&[0x80])).number().is_err());
        assert!(Reader::new(&Bytes::from_static(&[0xff, 0x7f])).small::<u8>("node").is_err());
    }
}
