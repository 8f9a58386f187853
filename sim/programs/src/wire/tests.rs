use super::http2::{DATA, END_HEADERS, HEADERS, PING, PREFACE, SETTINGS, encode_headers};
use super::*;
use proptest::collection::vec;
use proptest::prelude::*;
use splitbrain::check::html::message_kind;

#[test]
fn a_chunk_is_described_by_its_protocol() {
    for (bytes, expected, kind) in [
        (&b"PUT /kv/k1 HTTP/1.1\r\nHost: a\r\n\r\n\x00"[..], "PUT /kv/k1", "PUT"),
        (b"HTTP/1.0 404 Not Found\r\n\r\n", "HTTP 404 Not Found", "HTTP"),
        (b"*3\r\n$3\r\nSET\r\n$2\r\nk1\r\n$2\r\n7\n\r\n", "SET k1 7\\n", "SET"),
        (b"+OK\r\n+OK\r\n", "OK, and more", "OK"),
        (b"-READONLY replica\r\n", "READONLY replica", "READONLY"),
        (b"$-1\r\n", "reply nil", "reply"),
        (b":12\r\n", "reply 12", "reply"),
        (b"PING\r\n", "PING", "PING"),
        (b"{\"a\":1}\n", "text {\"a\":1}", "text"),
        (b"1f\r\n\x00\x01", "data (6 bytes)", "data"),
        (b"", "data (0 bytes)", "data"),
    ] {
        let text = Describer::default().describe(bytes);
        assert_eq!((text.as_str(), message_kind(&text)), (expected, kind));
    }
}

#[test]
fn the_kind_of_a_message_has_no_values() {
    for (bytes, expected) in [
        (
            &b"GET /raft/stream/message/8e9e05?a=b HTTP/1.1\r\n\r\n"[..],
            Some("GET /raft/stream/message"),
        ),
        (b"PUT /kv/k1 HTTP/1.1\r\n\r\n", Some("PUT /kv/*")),
        (b"HTTP/1.0 404 Not Found\r\n\r\n", Some("HTTP 404")),
        (b"*3\r\n$8\r\nREPLCONF\r\n$3\r\nACK\r\n$2\r\n17\r\n+OK\r\n", Some("REPLCONF ACK")),
        (b":12\r\n", Some("reply")),
        (b"RMSG $SYS $NRG.V.abcdefgh 2\r\n\x00\x01\r\n", Some("RMSG $SYS $NRG.V")),
        (b"{\"term\":3,\"type\":\"vote\"}\n", Some("vote")),
        (b"{\"term\":3}\n", None),
        (b"1f\r\n\x00\x01", None),
        (b"ab\r\n", None),
        (b"vote 3\n", Some("vote")),
        (b"plication\r\nrole:master\r\n", None),
    ] {
        let text = Describer::default().describe(bytes);
        assert_eq!(kind::message_kind(&text, bytes).as_deref(), expected, "{text}");
    }
}

#[test]
fn a_grpc_call_is_described_by_its_path_even_if_its_frame_is_split() {
    let block = encode_headers(&[(":path", "/pb.KV/Put"), ("content-type", "application/grpc")]);
    let call = [Frame::encode(HEADERS, END_HEADERS, 1, &block), Frame::encode(DATA, 1, 1, b"x")];
    let call = call.concat();
    let mut describer = Describer::default();
    describer.describe(PREFACE);
    assert_eq!(describer.describe(&call[..12]), "HTTP2 (12 bytes)");
    assert_eq!(describer.describe(&call[12..]), "Put /pb.KV/Put");
    assert_eq!(describer.describe(&Frame::encode(PING, 0, 0, &[0; 8])), "PING");
}

#[test]
fn compressed_headers_refer_to_earlier_ones() {
    let mut encoder = httlib_hpack::Encoder::default();
    let mut describer = Describer::default();
    assert_eq!(describer.describe(&Frame::encode(SETTINGS, 0, 0, &[])), "SETTINGS");
    let mut lengths = Vec::new();
    for stream in [1, 3] {
        let mut block = Vec::new();
        for (name, value) in [("grpc-status", "14"), ("grpc-message", "no leader")] {
            // Huffman codes for both texts, an entry in the table, and the best form.
            let flags: u8 = 0x1 | 0x2 | 0x4 | 0x10;
            encoder.encode((Vec::from(name), Vec::from(value), flags), &mut block).unwrap();
        }
        let frame = Frame::encode(HEADERS, END_HEADERS, stream, &block);
        assert_eq!(describer.describe(&frame), "gRPC error 14: no leader");
        lengths.push(block.len());
    }
    assert_eq!(lengths[1], 2, "the second block has only indices");
}

/// Random bytes alone would rarely get past the first check of a protocol.
fn chunk() -> impl Strategy<Value = Vec<u8>> {
    let bytes = || vec(any::<u8>(), 0..40);
    let huffman = bytes().prop_map(|text| [&[0x44, 0x80 | text.len() as u8][..], &text].concat());
    let frame = (prop_oneof![Just(HEADERS), 0..10u8], any::<u8>(), prop_oneof![bytes(), huffman]);
    prop_oneof![
        bytes(),
        frame.prop_map(|(kind, flags, payload)| Frame::encode(kind, flags, 1, &payload)),
        "([*$:+-]-?[0-9]{1,20}\r\n|[*$][0-3]\r\n|.{0,3}\r\n){0,12}".prop_map(String::into_bytes),
        "(HTTP/1.1)?.{0,200}( HTTP/1.1)?\r?\n".prop_map(String::into_bytes),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]

    #[test]
    fn any_stream_gives_short_lines(is_http2: bool, chunks in vec(chunk(), 0..5)) {
        let mut describer = Describer::default();
        if is_http2 {
            describer.describe(PREFACE);
        }
        for chunk in chunks {
            let text = describer.describe(&chunk);
            prop_assert!(text.chars().count() <= MAX_CHARS && !text.contains(char::is_control));
            let kind = kind::message_kind(&text, &chunk).unwrap_or_default();
            prop_assert!(!kind.contains(char::is_control));
        }
    }
}
