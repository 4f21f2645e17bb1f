//! `DELETE /del/{key}`: removes a key, or all keys with a prefix.

use axum::Json;
use axum::http::{HeaderMap, Uri};
use axum::response::{IntoResponse as _, Response as HttpResponse};
use kvd_api::command::{KeyRange, Op, OpResult};
use serde_json::json;

use super::absent;
use super::body::WholeBody;
use super::conditions::{Parsed, conditions};
use super::target::Target;
use super::writer::{WriteError, Writer};

const PARAMETERS: &str = "if-absent, if-version=N, prefix, all, key=KEY";

pub(super) async fn delete(
    mut writer: Writer,
    uri: Uri,
    headers: HeaderMap,
    WholeBody(body): WholeBody,
) -> Result<HttpResponse, WriteError> {
    let mut target = Target::parse_write(&uri, PARAMETERS)?;
    let range = take_range(&mut target)?;
    let conditions = conditions(&target.parameters, &headers, PARAMETERS)?;
    let is_one_key = matches!(range, KeyRange::Key(_));
    if !is_one_key && !conditions.is_empty() {
        let why = "a condition is on one key; to delete a prefix on a condition, use /txn";
        return Err(why.to_owned().into());
    }
    // One key may come with a body, which released programs ignore.
    if !is_one_key && !body.is_empty() {
        let why = "the deletion of a prefix takes no body; for conditions, use /txn";
        return Err(why.to_owned().into());
    }
    let op = Op::Delete {
        range,
        want_previous: false,
    };
    let compare = writer.compare(&target.key, &body, &conditions).await?;
    let result = writer.run_if(compare, op).await?;
    let Some(OpResult::Deleted { count, .. }) = result.results.first() else {
        return Err(WriteError::of(&result, &conditions));
    };
    if is_one_key && *count == 0 {
        return Ok(absent());
    }
    Ok(Json(json!({ "deleted": count, "revision": result.revision })).into_response())
}

/// `?all` is refused beside a prefix, so that no script has it as a habit: with an empty variable
/// such a script would delete everything.
fn take_range(target: &mut Target) -> Parsed<KeyRange> {
    let (is_prefix, is_all) = (target.take_flag("prefix")?, target.take_flag("all")?);
    let key = target.key.clone();
    let why = match (key.is_empty(), is_prefix, is_all) {
        (false, false, false) => return Ok(KeyRange::Key(key)),
        (false, true, false) => return Ok(KeyRange::Prefix(key)),
        (true, true, true) => return Ok(KeyRange::All),
        (true, false, false) => "the path lacks a key",
        (true, true, false) => "the prefix is empty; /del/?prefix&all deletes all keys",
        (false, _, true) | (true, false, true) => {
            "all belongs only to /del/?prefix&all, which deletes all keys"
        }
    };
    Err(why.to_owned())
}
