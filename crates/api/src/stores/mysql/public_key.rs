//! Encrypts a password with the server's RSA key, by OAEP with SHA-1 (RFC 8017, 7.1.1). Pure.
//!
//! The seed is a digest of the message, so that a run repeats. That is no way to keep a secret, but the
//! bytes only go to a server that the run has started, inside its own network.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use num_bigint::BigUint;
use ring::digest::{Digest, SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN, digest};

/// Enough for 16,384 bits.
const MAX_PEM_BYTES: usize = 4096;
const MAX_EXPONENT_BITS: u64 = 64;

const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
const SEQUENCE: u8 = 0x30;

/// A server's public RSA key.
pub struct PublicKey {
    modulus: BigUint,
    exponent: BigUint,
}

impl PublicKey {
    /// Reads a `SubjectPublicKeyInfo`.
    pub fn from_pem(pem: &str) -> Option<PublicKey> {
        if pem.len() > MAX_PEM_BYTES {
            return None;
        }
        let lines = pem.lines().skip(1).take_while(|line| !line.starts_with('-'));
        let der = BASE64.decode(String::from_iter(lines)).ok()?;
        let mut info = take_element(&mut &der[..], SEQUENCE)?;
        let _algorithm = take_element(&mut info, SEQUENCE)?;
        let (_unused_bits, mut key) = take_element(&mut info, BIT_STRING)?.split_first()?;
        let mut numbers = take_element(&mut key, SEQUENCE)?;
        let modulus = BigUint::from_bytes_be(take_element(&mut numbers, INTEGER)?);
        let exponent = BigUint::from_bytes_be(take_element(&mut numbers, INTEGER)?);
        (exponent.bits() <= MAX_EXPONENT_BITS).then_some(PublicKey { modulus, exponent })
    }

    /// `None` if the message is too long for the key.
    pub fn encrypt(&self, message: &[u8]) -> Option<Vec<u8>> {
        let length = self.modulus.bits().div_ceil(8) as usize;
        let padding = vec![0; length.checked_sub(message.len() + 2 * SHA1_OUTPUT_LEN + 2)?];
        let seed = sha1(message);
        let block = masked(&[sha1(b"").as_ref(), &padding, &[1], message].concat(), seed.as_ref());
        let encoded = [masked(seed.as_ref(), &block), block].concat();
        let cipher = BigUint::from_bytes_be(&encoded).modpow(&self.exponent, &self.modulus).to_bytes_be();
        Some([vec![0; length - cipher.len()], cipher].concat())
    }
}

/// `bytes XOR MGF1(seed)`.
fn masked(bytes: &[u8], seed: &[u8]) -> Vec<u8> {
    let mask = (0_u32..).flat_map(|counter| sha1(&[seed, &counter.to_be_bytes()].concat()).as_ref().to_vec());
    bytes.iter().zip(mask).map(|(left, right)| left ^ right).collect()
}

fn sha1(bytes: &[u8]) -> Digest {
    digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes)
}

/// The content of the next element of DER, which must have this tag.
fn take_element<'a>(der: &mut &'a [u8], tag: u8) -> Option<&'a [u8]> {
    let (length, mut rest) = match der.strip_prefix(&[tag])? {
        [length @ 0..=0x7f, rest @ ..] | [0x81, length, rest @ ..] => (u16::from(*length), rest),
        [0x82, high, low, rest @ ..] => (u16::from_be_bytes([*high, *low]), rest),
        _ => return None,
    };
    let content = rest.split_off(..usize::from(length))?;
    *der = rest;
    Some(content)
}
