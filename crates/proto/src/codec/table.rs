//! The [`Codec`] trait, its implementations for common types, and the macros that implement it from
//! a table of fields, so that an encoding is written once for both directions.

use std::sync::Arc;
use std::time::Duration;

use base::{Bytes, NodeId, NodeSet, Time};
use history::{Function, Request};

use super::{Reader, put, put_bytes};
use crate::actor::DecodeError;

/// A value that can be part of a message or of a record on disk.
///
/// Numbers are varints. Lists, strings and payloads follow their length, and an optional value
/// follows a flag.
pub trait Codec: Sized {
    /// Appends the encoding to `buffer`.
    fn write_to(&self, buffer: &mut Vec<u8>);

    /// Reads one value.
    fn read_from(reader: &mut Reader<'_>) -> Result<Self, DecodeError>;
}

/// Implements [`Codec`] for a struct or an enum from a list of its fields in wire order.
///
/// An enum names the [`Reader`] method that reads its tag, and gives each variant a tag below 128.
/// Never reuse a tag. `a & b as format` encodes fields with `format::write(buffer, &a, &b)` and
/// `format::read(reader)` instead of their own codec, as [`Trailing`] does.
///
/// ```
/// use proto::codec::{Codec, Trailing};
///
/// enum Command { Clear, Get(u32), Set { key: u32, value: String } }
/// proto::impl_codec!(enum Command by byte {
///     0 => Clear,
///     1 => Get(key),
///     2 => Set { key, value as Trailing },
/// });
/// let mut buffer = Vec::new();
/// Command::Set { key: 7, value: "x".into() }.write_to(&mut buffer);
/// assert_eq!(buffer, [2, 7, b'x']);
/// ```
#[macro_export]
macro_rules! impl_codec {
    (struct $name:ident { $($($field:ident)&+ $(as $format:ident)?),* $(,)? }) => {
        impl $crate::codec::Codec for $name {
            fn write_to(&self, buffer: &mut Vec<u8>) {
                let Self { $($($field),+),* } = self;
                $($crate::impl_codec!(@write buffer [$($field)+] $($format)?);)*
            }

            fn read_from(reader: &mut $crate::codec::Reader<'_>) -> Result<Self, $crate::DecodeError> {
                $($crate::impl_codec!(@read reader [$($field)+] $($format)?);)*
                Ok(Self { $($($field),+),* })
            }
        }
    };
    (enum $name:ident by $read_tag:ident { $(
        $tag:literal => $variant:ident
        $({ $($($field:ident)&+ $(as $format:ident)?),* })?
        $(( $($($item:ident)&+ $(as $item_format:ident)?),* ))?
    ),* $(,)? }) => {
        impl $crate::codec::Codec for $name {
            fn write_to(&self, buffer: &mut Vec<u8>) {
                match self {
                    $(Self::$variant $({ $($($field),+),* })? $(( $($($item),+),* ))? => {
                        const { assert!($tag < 128, "a tag is one byte, also as a varint") };
                        buffer.push($tag);
                        $($($crate::impl_codec!(@write buffer [$($field)+] $($format)?);)*)?
                        $($($crate::impl_codec!(@write buffer [$($item)+] $($item_format)?);)*)?
                    })*
                }
            }

            fn read_from(reader: &mut $crate::codec::Reader<'_>) -> Result<Self, $crate::DecodeError> {
                match reader.$read_tag()? {
                    $($tag => {
                        $($($crate::impl_codec!(@read reader [$($field)+] $($format)?);)*)?
                        $($($crate::impl_codec!(@read reader [$($item)+] $($item_format)?);)*)?
                        Ok(Self::$variant $({ $($($field),+),* })? $(( $($($item),+),* ))?)
                    })*
                    tag => Err($crate::DecodeError(format!("{} of tag {tag}", stringify!($name).to_lowercase()))),
                }
            }
        }
    };
    (@write $buffer:ident [$field:ident]) => { $crate::codec::Codec::write_to($field, $buffer) };
    (@write $buffer:ident [$($field:ident)+] $format:ident) => { $format::write($buffer, $($field),+) };
    (@read $reader:ident [$field:ident]) => { let $field = $crate::codec::Codec::read_from($reader)?; };
    (@read $reader:ident [$field:ident] $format:ident) => { let $field = $format::read($reader)?; };
    (@read $reader:ident [$($field:ident)+] $format:ident) => { let ($($field),+) = $format::read($reader)?; };
}

/// Implements [`Message`](crate::Message) for an enum from a table like that of
/// [`impl_codec!`](crate::impl_codec), with each variant's [`kind`](crate::Message::kind) after it:
/// `3 => Ping { number } = "ping"`. The kind may depend on the fields.
#[macro_export]
macro_rules! impl_message {
    ($name:ident { $(
        $tag:literal => $variant:ident
        $({ $($($field:ident)&+ $(as $format:ident)?),* })? $(( $($item:ident),* ))? = $kind:expr
    ),* $(,)? }) => {
        $crate::impl_codec!(enum $name by byte {
            $($tag => $variant $({ $($($field)&+ $(as $format)?),* })? $(( $($item),* ))?),*
        });

        impl $crate::Message for $name {
            fn encode(&self, buffer: &mut Vec<u8>) {
                $crate::codec::Codec::write_to(self, buffer);
            }

            fn decode(bytes: &$crate::codec::Bytes) -> Result<Self, $crate::DecodeError> {
                let mut reader = $crate::codec::Reader::new(bytes);
                let message: Self = reader.read()?;
                reader.finish($crate::Message::kind(&message)).map(|()| message)
            }

            #[allow(unused_variables)] // few kinds depend on a field
            fn kind(&self) -> &'static str {
                match self {
                    $(Self::$variant $({ $($($field),+),* })? $(( $($item),* ))? => $kind,)*
                }
            }
        }
    };
}

/// Implements [`Codec`] for types that are one varint: how to get the number, and how to read it.
macro_rules! varints {
    ($($name:ty: |$value:ident| $number:expr, |$reader:ident| $read:expr;)*) => {$(
        impl Codec for $name {
            #[inline]
            fn write_to(&self, buffer: &mut Vec<u8>) {
                let $value = *self;
                super::varint($number, |byte| buffer.push(byte));
            }

            #[inline]
            fn read_from($reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
                $read
            }
        }
    )*};
}

varints! {
    bool: |flag| flag.into(), |reader| reader.flag();
    u8: |number| number.into(), |reader| reader.small("number");
    u16: |number| number.into(), |reader| reader.small("number");
    u32: |number| number.into(), |reader| reader.small("number");
    u64: |number| number, |reader| reader.number();
    i64: |number| number as u64, |reader| reader.number().map(|number| number as i64);
    NodeId: |node| node.0.into(), |reader| reader.small("node").map(NodeId);
    NodeSet: |nodes| nodes.0, |reader| reader.number().map(NodeSet);
    Time: |time| time.0, |reader| reader.number().map(Time);
    Duration: |span| span.as_nanos().try_into().unwrap_or(u64::MAX), |reader| reader.number().map(Duration::from_nanos);
}

impl Codec for Bytes {
    fn write_to(&self, buffer: &mut Vec<u8>) {
        put_bytes(buffer, self);
    }

    fn read_from(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.bytes()
    }
}

impl Codec for String {
    fn write_to(&self, buffer: &mut Vec<u8>) {
        put_bytes(buffer, self.as_bytes());
    }

    fn read_from(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        text(&reader.bytes()?)
    }
}

fn text(bytes: &[u8]) -> Result<String, DecodeError> {
    String::from_utf8(bytes.to_vec()).map_err(|_| DecodeError("a string that is not UTF-8".into()))
}

impl<T: Codec> Codec for Option<T> {
    fn write_to(&self, buffer: &mut Vec<u8>) {
        self.is_some().write_to(buffer);
        self.iter().for_each(|value| value.write_to(buffer));
    }

    fn read_from(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.flag()?.then(|| reader.read()).transpose()
    }
}

impl<A: Codec, B: Codec> Codec for (A, B) {
    fn write_to(&self, buffer: &mut Vec<u8>) {
        self.0.write_to(buffer);
        self.1.write_to(buffer);
    }

    fn read_from(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok((reader.read()?, reader.read()?))
    }
}

/// Appends a length-prefixed list.
pub fn put_list<T: Codec>(buffer: &mut Vec<u8>, items: &[T]) {
    put(buffer, &[items.len() as u64]);
    items.iter().for_each(|item| item.write_to(buffer));
}

impl<T: Codec> Codec for Vec<T> {
    fn write_to(&self, buffer: &mut Vec<u8>) {
        put_list(buffer, self);
    }

    /// Every item takes at least a byte, so an impossible length is refused at once.
    fn read_from(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let count = reader.number()?;
        if count > reader.left() as u64 {
            return Err(DecodeError(format!("list of {count} items in {} bytes", reader.left())));
        }
        (0..count).map(|_| reader.read()).collect()
    }
}

impl<T: Codec> Codec for Arc<[T]> {
    fn write_to(&self, buffer: &mut Vec<u8>) {
        put_list(buffer, self);
    }

    fn read_from(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Vec::read_from(reader).map(Arc::from)
    }
}

impl<T: Codec> Codec for Arc<T> {
    fn write_to(&self, buffer: &mut Vec<u8>) {
        T::write_to(self, buffer);
    }

    fn read_from(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.read().map(Arc::new)
    }
}

/// A write is padded to the workload's value size, so that benchmarks transfer that much.
impl Codec for Request {
    fn write_to(&self, buffer: &mut Vec<u8>) {
        let function = Function::ALL.iter().position(|known| *known == self.function).unwrap_or(0) as u64;
        put(buffer, &[function, self.key.into(), self.argument, self.expected, self.size.into()]);
        buffer.resize(buffer.len() + padding(self), b'.');
    }

    fn read_from(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let index: usize = reader.small("function")?;
        let function = *Function::ALL.get(index).ok_or_else(|| DecodeError(format!("request of function {index}")))?;
        let key = reader.small("key")?;
        let argument = reader.number()?;
        let expected = reader.number()?;
        let request = Request { function, key, argument, expected, size: reader.small("size")? };
        reader.slice(padding(&request) as u64).map(|_| request)
    }
}

fn padding(request: &Request) -> usize {
    if request.function.is_mutation() { (request.size as usize).saturating_sub(8) } else { 0 }
}

/// The format of a last field, which needs no length because it ends with the message.
pub trait Trailing: Sized {
    /// Appends the value without its length.
    fn write(buffer: &mut Vec<u8>, value: &Self);

    /// Reads all that is left.
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError>;
}

impl Trailing for Bytes {
    fn write(buffer: &mut Vec<u8>, value: &Self) {
        buffer.extend_from_slice(value);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(reader.rest())
    }
}

impl Trailing for String {
    fn write(buffer: &mut Vec<u8>, value: &Self) {
        buffer.extend_from_slice(value.as_bytes());
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        text(&reader.rest())
    }
}

impl<T: Codec> Trailing for Vec<T> {
    fn write(buffer: &mut Vec<u8>, items: &Self) {
        items.iter().for_each(|item| item.write_to(buffer));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        std::iter::from_fn(|| (reader.left() > 0).then(|| reader.read())).collect()
    }
}

/// The format of an optional number whose flag is always followed by a number, 0 if there is none.
pub mod flag_and_number {
    use super::{DecodeError, Reader, put};

    /// Appends the flag and the number.
    pub fn write(buffer: &mut Vec<u8>, number: &Option<u64>) {
        put(buffer, &[number.is_some().into(), number.unwrap_or(0)]);
    }

    /// Reads both back.
    pub fn read(reader: &mut Reader<'_>) -> Result<Option<u64>, DecodeError> {
        Ok(reader.flag()?.then_some(reader.number()?))
    }
}
