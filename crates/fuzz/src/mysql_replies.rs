//! What MariaDB and MySQL send to the client of `crates/api/src/stores`.

use api::stores::mysql_packets::{LoginPacket, PacketCodec, QueryReply};
use api::stores::mysql_public_key::PublicKey;

use crate::input::{Target, parts};

pub const REPLY: Target = (reply, seeds);

const KEY: &str = "-----BEGIN PUBLIC KEY-----
MFwwDQYJKoZIhvcNAQEBBQADSwAwSAJBALpIfLVRNwLpVi+eOmYg4bmWTNvqT21Z
kRQO5TeusIZhtAwaQAfSfGa0OdMC+DOZa8uvAXlIGTujtMAKaNr6xtsCAwEAAQ==
-----END PUBLIC KEY-----";

fn reply(bytes: &[u8]) {
    drop(PublicKey::from_pem(&String::from_utf8_lossy(bytes)).and_then(|key| key.encrypt(b"password")));
    let mut codec = PacketCodec::default();
    let mut reply = QueryReply::default();
    for part in parts(bytes) {
        codec.receive(part);
        while let Some(payload) = codec.next_payload() {
            drop(LoginPacket::parse(&payload));
            if reply.receive(&payload).is_none() {
                reply = QueryReply::default();
            }
        }
    }
}

fn seeds() -> Vec<Vec<u8>> {
    let replies: [&[&[u8]]; 3] = [
        &[b"\x0a11.4\0conn12345678capabilities-status123456789012\0mysql_native_password\0", b"\x01\x03"],
        &[b"\x02", b"\x03def", b"\xfe\0\0\0\0", b"\xfc\x01\0a\xfb", b"\xfe\0\0\x08\0", b"\0\0\0\0\0\0\0"],
        &[b"\xff\x15\x04#28000Access denied"],
    ];
    let mut codec = PacketCodec::default();
    let framed = replies.iter().map(|payloads| payloads.iter().flat_map(|payload| codec.frame(payload)).collect());
    framed.chain([KEY.into()]).collect()
}
