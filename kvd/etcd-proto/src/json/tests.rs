use super::*;
use crate::{Event, EventType, KeyValue, LeaseGrantRequest, RangeRequest, SortOrder};

#[test]
fn defaults_are_left_out_and_large_numbers_are_text() {
    let kv = KeyValue {
        key: "a".into(),
        mod_revision: 1 << 60,
        ..KeyValue::default()
    };
    let event = Event {
        kind: EventType::Delete as i32,
        kv: Some(kv),
        prev_kv: None,
    };
    let text = r#"{"type":"DELETE","kv":{"key":"YQ==","mod_revision":"1152921504606846976"}}"#;
    assert_eq!(String::from_utf8(encode(&event)).unwrap(), text);
    assert_eq!(decode::<Event>(text.as_bytes()).unwrap(), event);
}

#[test]
fn input_may_use_every_spelling_of_protobuf_json() {
    let expected = RangeRequest {
        key: Bytes::from_static(b"\xfb\xff"),
        range_end: "b".into(),
        limit: 20,
        sort_order: SortOrder::Descend as i32,
        ..RangeRequest::default()
    };
    for text in [
        r#"{"key":"+/8=","range_end":"Yg==","limit":"20","sort_order":"DESCEND"}"#,
        r#"{"key":"-_8","rangeEnd":"Yg\n","limit":20.0,"sortOrder":2,"revision":null,"x":[]}"#,
    ] {
        assert_eq!(decode(text.as_bytes()), Ok(expected.clone()), "{text}");
    }
    assert_eq!(decode(b" "), Ok(RangeRequest::default()));
}

#[test]
fn error_names_the_field() {
    for ttl in ["1.5", "1.05", "\"soon\"", "9223372036854775808", "[]"] {
        let text = format!(r#"{{"TTL":{ttl}}}"#);
        let error = decode::<LeaseGrantRequest>(text.as_bytes()).unwrap_err();
        assert!(error.to_string().starts_with("TTL: expected an integer"));
    }
}
