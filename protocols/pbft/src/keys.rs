//! The digests and signatures of PBFT, behind a trait with a real implementation and a cheap one
//! for simulation.

mod ed25519;

use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Deref;

use base::{Bytes, Fingerprint, NodeId, Seed, mix};

pub use ed25519::Ed25519;

/// The hash of a message or a state.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Digest(pub [u8; 32]);

impl Digest {
    /// The first eight bytes, for oracles and transcripts.
    pub fn short(&self) -> u64 {
        self.0.first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes))
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.short() as u32)
    }
}

/// The identity of a signer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Signer {
    /// A server.
    Node(NodeId),
    /// A client, by its id.
    Client(u64),
}

/// A digital signature.
#[derive(Clone, PartialEq, Eq)]
pub struct Signature(Tag);

/// Simulated signatures are stored inline, because every vote copies one.
#[derive(Clone, PartialEq, Eq)]
enum Tag {
    Word([u8; 8]),
    Long(Bytes),
}

impl Signature {
    /// Wraps the bytes of a signature.
    pub fn new(bytes: &[u8]) -> Self {
        Signature(bytes.try_into().map_or_else(|_| Tag::Long(Bytes::copy_from_slice(bytes)), Tag::Word))
    }
}

impl Deref for Signature {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match &self.0 {
            Tag::Word(word) => word,
            Tag::Long(bytes) => bytes,
        }
    }
}

impl Hash for Signature {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self[..].hash(state);
    }
}

impl fmt::Debug for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("signed")
    }
}

/// The cryptography of a cluster. Each participant signs only as itself.
pub trait Keys: fmt::Debug + Send + Sync {
    /// The digest of a text.
    fn digest(&self, text: &[u8]) -> Digest;

    /// Signs a text.
    fn sign(&self, signer: Signer, text: &[u8]) -> Signature;

    /// Whether this signer signed this text.
    fn is_signed(&self, signer: Signer, text: &[u8], signature: &Signature) -> bool;
}

/// A keyed fingerprint that takes a few nanoseconds, for simulation. It is safe there because no
/// actor uses another's key.
#[derive(Clone, Copy, Debug)]
pub struct SimulatedKeys(pub Seed);

impl Keys for SimulatedKeys {
    fn digest(&self, text: &[u8]) -> Digest {
        let mut hasher = Fingerprint::new();
        hasher.write(text);
        let word = hasher.finish();
        let mut digest = [0; 32];
        for (index, chunk) in digest.chunks_exact_mut(8).enumerate() {
            chunk.copy_from_slice(&mix(word, index as u64).to_le_bytes());
        }
        Digest(digest)
    }

    fn sign(&self, signer: Signer, text: &[u8]) -> Signature {
        Signature(Tag::Word(self.tag(signer, text).to_le_bytes()))
    }

    fn is_signed(&self, signer: Signer, text: &[u8], signature: &Signature) -> bool {
        signature[..] == self.tag(signer, text).to_le_bytes()
    }
}

impl SimulatedKeys {
    fn tag(&self, signer: Signer, text: &[u8]) -> u64 {
        let mut hasher = Fingerprint::new();
        hasher.word(self.0.0);
        hasher.word(Fingerprint::of(&signer));
        hasher.write(text);
        hasher.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_holds_for_one_signer_and_one_text() {
        check(&SimulatedKeys(Seed(1)));
        check(&Ed25519::new(1));
    }

    fn check(keys: &dyn Keys) {
        let signature = keys.sign(Signer::Node(NodeId(1)), b"yes");
        assert!([0; 2].map(|_| keys.is_signed(Signer::Node(NodeId(1)), b"yes", &signature)) == [true; 2]);
        assert!(!keys.is_signed(Signer::Node(NodeId(2)), b"yes", &signature));
        assert!(!keys.is_signed(Signer::Client(1), b"yes", &signature));
        assert!(!keys.is_signed(Signer::Node(NodeId(1)), b"no", &signature));
        assert_ne!(keys.digest(b"yes"), keys.digest(b"no"));
    }
}
