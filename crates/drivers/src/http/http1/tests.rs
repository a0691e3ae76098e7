//! Tests the response parser on every kind of framing, with the bytes split at every position.

use super::*;

/// A complete answer on a connection that stays open: status, body and whether it must be closed.
#[track_caller]
fn check(bytes: &str, expected: (u16, &str, bool)) {
    check_when(bytes, ResponseContext::default(), expected);
}

/// The answer must be the same however its bytes are cut, and must not be taken for complete before
/// its end.
#[track_caller]
fn check_when(bytes: &str, context: ResponseContext, (status, body, close): (u16, &str, bool)) {
    let expected = Response { status, body: body.into(), close };
    assert_eq!(read_final_response(bytes.as_bytes(), context), Ok(Some((expected, bytes.len()))), "{bytes:?}");
    let open = ResponseContext { ended: false, ..context };
    for cut in 0..bytes.len() {
        assert_eq!(read_final_response(&bytes.as_bytes()[..cut], open), Ok(None), "after {cut} bytes of {bytes:?}");
    }
}

const HEAD: ResponseContext = ResponseContext { head: true, ended: false };
const ENDED: ResponseContext = ResponseContext { head: false, ended: true };

#[test]
fn a_length_ends_the_body_and_the_next_answer_is_left_alone() {
    check("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello", (200, "hello", false));
    let (_, length) = read_response(b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhelloHTTP").unwrap().unwrap();
    assert_eq!(length, 43);
}

#[test]
fn chunks_are_joined_past_extensions_and_trailers() {
    let chunks = "3\r\nabc\r\n2 ; x=\"1\"\r\nde\r\n0\r\nGrpc-Trailer-Foo: x\r\n\r\n";
    check(&format!("HTTP/1.1 503 No\r\nTransfer-Encoding: chunked\r\n\r\n{chunks}"), (503, "abcde", false));
    let both = "Transfer-Encoding: Chunked\r\nContent-Length: 2";
    check(&format!("HTTP/1.1 200 OK\r\n{both}\r\n\r\n{chunks}"), (200, "abcde", false));
    let both = "Content-Length: 2\r\nTransfer-Encoding: gzip,\tchunked";
    check(&format!("HTTP/1.1 200 OK\r\n{both}\r\n\r\n{chunks}"), (200, "abcde", false));
}

#[test]
fn names_have_any_case_and_values_any_space() {
    check("HTTP/1.1 200 OK\r\ncontent-LENGTH:2\r\n\r\nok", (200, "ok", false));
    check("HTTP/1.1 200 OK\r\nContent-Length:\t 2 \t\r\nCONNECTION:close\r\n\r\nok", (200, "ok", true));
    check("HTTP/1.1 200\r\nContent-Length: 2, 2\r\nContent-Length: 2\r\n\r\nok", (200, "ok", false));
    check("HTTP/1.1 200 OK\nContent-Length: 2\n\nok", (200, "ok", false));
}

#[test]
fn other_headers_may_hold_anything() {
    let bytes = b"HTTP/1.1 200 gr\xfcn\r\nServer: M\xfcller\r\nno colon\r\nContent-Length: 1\r\n\r\n7";
    assert_eq!(read_response(bytes).unwrap().unwrap().0.body, b"7");
}

#[test]
fn versions_and_options_say_whether_the_connection_stays() {
    let close = |version, option| {
        let bytes = format!("HTTP/{version} 200 OK\r\n{option}Content-Length: 0\r\n\r\n");
        read_final_response(bytes.as_bytes(), ENDED).unwrap().unwrap().0.close
    };
    assert!(!close("1.1", ""));
    assert!(close("1.1", "Connection: close\r\n"));
    assert!(close("1.1", "Connection: x, Close\r\n"));
    assert!(close("1.1", "Connection: close\r\nConnection: x\r\n"));
    assert!(close("1.0", ""));
    assert!(!close("1.0", "Connection: Keep-Alive\r\n"));
    assert!(close("1.0", "Connection: keep-alive, close\r\n"));
    assert!(close("1.0", "Connection: keep-alive\r\nTransfer-Encoding: gzip\r\n"));
}

#[test]
fn some_answers_have_no_body_whatever_they_announce() {
    check_when("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n", HEAD, (200, "", false));
    check_when("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n", HEAD, (200, "", false));
    check_when("HTTP/1.1 200 OK\r\n\r\n", HEAD, (200, "", false));
    check("HTTP/1.1 204 No Content\r\n\r\n", (204, "", false));
    check("HTTP/1.1 304 Not Modified\r\nContent-Length: 5\r\n\r\n", (304, "", false));
    // It may send the body that it announces: the connection cannot be used again.
    check("HTTP/1.1 204 No Content\r\nContent-Length: 2\r\n\r\n", (204, "", true));
}

#[test]
fn informational_answers_are_passed_over() {
    let early = "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </x>\r\nContent-Length: 9\r\n\r\n";
    check(&format!("{early}HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"), (200, "ok", false));
    check_when(&format!("{early}HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n"), HEAD, (200, "", false));
    assert!(read_response(b"HTTP/1.1 101 Switching Protocols\r\n\r\n").is_err());
}

#[test]
fn a_body_without_a_length_ends_with_the_connection() {
    check_when("HTTP/1.1 200 OK\r\n\r\nhello", ENDED, (200, "hello", true));
    check_when(
        "HTTP/1.0 404 No\r\nTransfer-Encoding: gzip\r\nContent-Length: 2\r\n\r\nhello",
        ENDED,
        (404, "hello", true),
    );
}

#[test]
fn what_breaks_off_is_not_an_answer() {
    let ended = |bytes: &[u8]| read_final_response(bytes, ENDED);
    assert_eq!(ended(b""), Ok(None));
    assert_eq!(ended(b"HTTP/1.1 100 Continue\r\n\r\n"), Ok(None));
    assert_eq!(ended(b"HTTP/1.1 200 OK\r\nConnection: close\r\n"), Ok(None));
    assert_eq!(ended(b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhell"), Ok(None));
    assert_eq!(ended(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n"), Ok(None));
    let last_chunk = ended(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n");
    assert_eq!(last_chunk.unwrap().unwrap().0.body, b"abc", "the last chunk completes the body");
}

#[test]
fn what_is_not_http_is_an_error() {
    let refused = |bytes: &[u8]| read_response(bytes).unwrap_err();
    refused(b"SSH-2.0-OpenSSH\r\n\r\n");
    refused(b"HTTP/2 200\r\n\r\n");
    for length in ["-1", "+1", "", "1, 2", "1\r\nContent-Length: 2", "99999999999"] {
        refused(format!("HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\n").as_bytes());
    }
    for chunk in ["zz\r\n", "+2\r\n", "\r\n", "2\r\nabc\r\n"] {
        refused(format!("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n{chunk}").as_bytes());
    }
    refused(&[b'x'; MAX_HEAD + 1]);
}

#[test]
fn only_bodies_are_announced() {
    let sent = |method, body| {
        let mut buffer = Vec::new();
        put_request(&mut buffer, method, "/x", "h:1", "A: b\r\n", body);
        String::from_utf8(buffer).unwrap()
    };
    assert_eq!(sent("GET", b""), "GET /x HTTP/1.1\r\nHost: h:1\r\nA: b\r\n\r\n");
    assert_eq!(sent("PUT", b""), "PUT /x HTTP/1.1\r\nHost: h:1\r\nA: b\r\nContent-Length: 0\r\n\r\n");
    assert_eq!(sent("PUT", b"7"), "PUT /x HTTP/1.1\r\nHost: h:1\r\nA: b\r\nContent-Length: 1\r\n\r\n7");
}

#[test]
fn compressed_bodies_are_decoded() {
    let answer = |coding: &str, body: &[u8]| {
        let head = format!("HTTP/1.1 200 OK\r\nContent-Encoding: {coding}\r\nContent-Length: {}\r\n\r\n", body.len());
        read_response(&[head.as_bytes(), body].concat()).map(|found| found.unwrap().0.body)
    };
    for (coding, body) in [
        ("GZIP", &b"\x1f\x8b\x08\0\0\0\0\0\0\x03\xcb\xcf\x06\0\x47\xdd\xdc\x79\x02\0\0\0"[..]),
        ("deflate", b"\x78\x9c\xcb\xcf\x06\0\x01\x4b\0\xdb"),
        ("deflate", b"\xcb\xcf\x06\0"),
        ("br", b"\x8b\0\x80ok\x03"),
        ("zstd", b"\x28\xb5\x2f\xfd\x20\x02\x11\0\0ok"),
        ("utf-8", b"ok"),
        ("deflate, br", b"\x8b\x01\x80\xcb\xcf\x06\0\x03"),
        ("deflate\r\nContent-Encoding: identity, zstd", b"\x28\xb5\x2f\xfd\x20\x04\x21\0\0\xcb\xcf\x06\0"),
    ] {
        assert_eq!(answer(coding, body), Ok(b"ok".to_vec()), "{coding}");
    }
    assert!(answer("gzip", b"not compressed").is_err());
}

#[test]
fn a_body_is_the_same_in_pieces_of_any_size() {
    let bytes = b"3;x\r\nabc\r\n10\r\n0123456789abcdef\r\n0\r\nT: 1\r\n\r\nnext";
    for size in 1..bytes.len() {
        let mut reader = BodyReader::chunked();
        let mut waiting = Vec::new();
        let mut body = Vec::new();
        for piece in bytes.chunks(size) {
            waiting.extend_from_slice(piece);
            let used = reader.read(&waiting, |data| body.extend_from_slice(data)).unwrap();
            waiting.drain(..used);
        }
        assert!(reader.is_complete(false) && body == b"abc0123456789abcdef" && waiting == b"next", "{size}");
    }
}
