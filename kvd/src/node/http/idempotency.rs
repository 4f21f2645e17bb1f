//! `Idempotency-Key`: the session that a key names, and how a repetition is told from another request.
//!
//! A session recognises a command by its bytes. Different requests can make the same command, and
//! some make several. The first command therefore has a *mark*: a condition that always holds, and
//! that contains a hash of the whole request.

use axum::http::request::Parts;
use axum::http::{HeaderMap, header};
use bytes::Bytes;
use kvd_api::command::{CmpOp, Compare, IMPOSSIBLE_VERSION, Test};
use ring::digest::{Context, SHA256};

use super::conditions::Parsed;
use kvd_core::driver::session_of_key;

const HEADER: &str = "Idempotency-Key";
const KEY_BYTES_MAX: usize = 255;

/// A request with an `Idempotency-Key`.
pub(super) struct Keyed {
    /// The name of its session. Each principal has its own names.
    pub(super) session: u128,
    /// Has the method, the path, the query and the conditions.
    head: Context,
}

impl Keyed {
    /// `None` for a request without the header.
    pub(super) fn of(request: &Parts) -> Parsed<Option<Keyed>> {
        let Some(key) = key(&request.headers)? else {
            return Ok(None);
        };
        let mut hash = Context::new(&SHA256);
        hash.update(&key);
        Ok(Some(Keyed {
            session: session_of_key(u128::from_le_bytes(first_bytes(hash))),
            head: hash_head(request),
        }))
    }

    /// The mark of this request, which writes `value`.
    pub(super) fn mark(&self, value: &[u8]) -> Compare {
        let mut hash = self.head.clone();
        add(&mut hash, value);
        let version = u64::from_le_bytes(first_bytes(hash)) | IMPOSSIBLE_VERSION;
        Compare {
            key: Bytes::from_static(b"-"),
            test: Test::Version(CmpOp::NotEqual, version),
        }
    }
}

/// All releases must compute the same hash, or a repetition on another node is refused.
fn hash_head(request: &Parts) -> Context {
    let mut hash = Context::new(&SHA256);
    add(&mut hash, request.method.as_str().as_bytes());
    add(&mut hash, request.uri.path().as_bytes());
    add(&mut hash, request.uri.query().unwrap_or("").as_bytes());
    for name in [header::IF_MATCH, header::IF_NONE_MATCH] {
        for value in request.headers.get_all(&name) {
            add(&mut hash, name.as_str().as_bytes());
            add(&mut hash, value.as_bytes());
        }
    }
    hash
}

/// The length keeps the end of one part from passing for the start of the next.
fn add(hash: &mut Context, part: &[u8]) {
    hash.update(&(part.len() as u64).to_le_bytes());
    hash.update(part);
}

fn first_bytes<const N: usize>(hash: Context) -> [u8; N] {
    let digest = hash.finish();
    *digest.as_ref().first_chunk().expect("SHA-256 has 32 bytes")
}

/// The key in the header: a string as in RFC 8941, or the same without quotes.
fn key(headers: &HeaderMap) -> Parsed<Option<Vec<u8>>> {
    let mut values = headers.get_all(HEADER).iter();
    let Some(value) = values.next() else {
        return Ok(None);
    };
    if values.next().is_some() {
        return Err(format!("give {HEADER} once"));
    }
    let key = unquote(value.as_bytes()).filter(|key| key.iter().all(is_printable));
    let key = key.ok_or(format!(
        "{HEADER} takes one key of printable ASCII; put it in quotes if it has a comma"
    ))?;
    match key.len() {
        1..=KEY_BYTES_MAX => Ok(Some(key)),
        length => Err(format!(
            "{HEADER} takes 1 to {KEY_BYTES_MAX} characters, found {length}"
        )),
    }
}

fn is_printable(byte: &u8) -> bool {
    (b' '..=b'~').contains(byte)
}

fn unquote(value: &[u8]) -> Option<Vec<u8>> {
    let Some(quoted) = value.strip_prefix(b"\"") else {
        // A proxy joins two headers with a comma.
        let is_bare = !value.iter().any(|byte| b"\",".contains(byte));
        return is_bare.then(|| value.to_vec());
    };
    let mut key = Vec::new();
    let mut bytes = quoted.iter().copied();
    loop {
        match bytes.next()? {
            b'"' => return bytes.next().is_none().then_some(key),
            b'\\' => key.push(bytes.next().filter(|byte| b"\"\\".contains(byte))?),
            byte => key.push(byte),
        }
    }
}
