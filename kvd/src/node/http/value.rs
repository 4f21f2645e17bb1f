//! Finds the value in the body of a request.
//!
//! `curl` declares every body as a form, even with `--data-binary`. Only a `POST` whose single field
//! is `value` is treated as one; any other body is the value as it stands.

use axum::body::Bytes;
use axum::http::{HeaderMap, Method, header};
use percent_encoding::percent_decode;

const FORM: &str = "application/x-www-form-urlencoded";
const MULTIPART: &str = "multipart/";
const FIELD: &[u8] = b"value=";

/// The part of a form that is decoded between two turns of the other tasks.
const SLICE_BYTES: usize = 64 << 10;

/// The body is a multipart form. Its text is not the value, and parsing it is not supported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct IsMultipart;

/// The value in a body.
pub(super) async fn value_of(
    method: &Method,
    headers: &HeaderMap,
    body: Bytes,
) -> Result<Bytes, IsMultipart> {
    let kind = headers.get(header::CONTENT_TYPE);
    let kind = kind.map_or(&[][..], |kind| kind.as_bytes());
    let begins_with = |prefix: &str| {
        let begin = kind.get(..prefix.len());
        begin.is_some_and(|begin| begin.eq_ignore_ascii_case(prefix.as_bytes()))
    };
    if begins_with(MULTIPART) {
        return Err(IsMultipart);
    }
    let is_form = method == Method::POST && begins_with(FORM);
    let field = body.strip_prefix(FIELD).filter(|_| is_form);
    Ok(match field {
        Some(text) if !text.contains(&b'&') => decode(body.into()).await.into(),
        Some(_) | None => body,
    })
}

/// Decodes the field of a form. The result is bytes and not text: `%FF` is the byte 255.
///
/// It yields between slices, so that heartbeats are sent in time. It decodes in place, so that
/// concurrent forms need no second buffer.
async fn decode(mut form: Vec<u8>) -> Vec<u8> {
    let (mut read, mut written) = (FIELD.len(), 0);
    while read < form.len() {
        let mut end = form.len().min(read + SLICE_BYTES);
        if end < form.len() {
            // An escape stays in one slice.
            end = (end - 2..end).find(|&at| form[at] == b'%').unwrap_or(end);
            tokio::task::yield_now().await;
        }
        let slice = &mut form[read..end];
        for plus in slice.iter_mut().filter(|byte| **byte == b'+') {
            *plus = b' ';
        }
        let decoded: Vec<u8> = percent_decode(slice).collect();
        form[written..][..decoded.len()].copy_from_slice(&decoded);
        (read, written) = (end, written + decoded.len());
    }
    form.truncate(written);
    form.shrink_to_fit();
    form
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(kind: &str, body: &'static [u8]) -> Result<Vec<u8>, IsMultipart> {
        let mut headers = HeaderMap::new();
        if !kind.is_empty() {
            headers.insert(header::CONTENT_TYPE, kind.parse().expect("a header"));
        }
        let runtime = tokio::runtime::Builder::new_current_thread().build();
        let finding = value_of(&Method::POST, &headers, Bytes::from_static(body));
        runtime.expect("a runtime").block_on(finding).map(Vec::from)
    }

    #[tokio::test]
    async fn long_form_lets_other_tasks_run_and_splits_no_escape() {
        for shift in 0..6 {
            let start = b"x".repeat(shift);
            let form = [FIELD, &start, &b"%%2B+".repeat(SLICE_BYTES)].concat();
            let other = tokio::spawn(async {});
            assert!(decode(form).await == [start, b"%+ ".repeat(SLICE_BYTES)].concat());
            assert!(other.is_finished());
        }
    }

    #[test]
    fn form_with_the_single_field_value_gives_its_bytes() {
        let form = |body| value(FORM, body).expect("a value");
        assert_eq!(form(b"value=a+b%26c"), b"a b&c");
        assert_eq!(form(b"value="), b"");
        assert_eq!(form(b"value=%FF%00%c3"), b"\xff\x00\xc3");
        assert_eq!(form(b"value=100%"), b"100%");
        assert_eq!(form(b"value=a=b"), b"a=b");
        let charset = "Application/X-WWW-Form-Urlencoded; charset=UTF-8";
        assert_eq!(value(charset, b"value=x"), Ok(b"x".to_vec()));
    }

    #[test]
    fn any_other_body_is_the_value() {
        for body in [
            &b"http://shop/?id=1&value=2"[..],
            b"value=1&value=2",
            b"value",
            b"other=1",
            b"a+b%20c",
            b"\xff\xfe",
            b"",
        ] {
            assert_eq!(value(FORM, body), Ok(body.to_vec()));
        }
        assert_eq!(value("", b"value=a+b"), Ok(b"value=a+b".to_vec()));
        assert_eq!(value("text/plain", b"value=a"), Ok(b"value=a".to_vec()));
    }

    #[test]
    fn multipart_form_is_refused() {
        assert_eq!(
            value("multipart/form-data; boundary=x", b"--x"),
            Err(IsMultipart)
        );
    }
}
