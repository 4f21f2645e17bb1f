//! Reads JSON as a stream. A record is an object with `key` and `value`. A file has:
//!
//! - records one after the other, as in JSON Lines,
//! - an array of records,
//! - an object with such an array, as `items` from `kvctl` or as `kvs` from etcd, or
//! - one flat object, whose names are the keys.

mod members;
mod records;
mod window;

use self::members::{Member, Object};
use self::records::{List, Records};
use self::window::Window;
use super::encoding::Input;
use super::error::{InputError, empty_json, shown};
use super::lines::RECORD_BYTES_MAX;
use super::options::ReadOptions;
use super::pairs::{Pair, Sink};
use crate::cli::ImportFormat;

/// The most members of a record. An object with more is flat, and is not kept in memory.
const MEMBERS_MAX: usize = 1024;

/// The most records without a value that may begin a dump of etcd.
const VALUELESS_MAX: usize = 100_000;

struct Reader<'a, 'b> {
    /// The format by the options or the name of the file.
    format: ImportFormat,
    options: &'a ReadOptions,
    window: Window,
    sink: &'a mut Sink<'b>,
    records: Records<'a>,
    /// No outermost value is complete yet.
    is_first: bool,
    /// The records so far, while none has a value. A dump of `--keys-only` would empty all its keys.
    valueless: Option<Vec<Pair>>,
}

/// Passes the pairs of an input to the sink. The input follows `skipped` lines.
pub(super) fn read(
    input: Input,
    skipped: u64,
    format: ImportFormat,
    options: &ReadOptions,
    sink: &mut Sink<'_>,
) -> Result<(), InputError> {
    let mut reader = Reader {
        format,
        options,
        window: Window::new(input, skipped + 1),
        sink,
        records: Records::new(options),
        is_first: true,
        valueless: Some(Vec::new()),
    };
    if format != ImportFormat::Jsonl && reader.is_at_end()? {
        return Err(empty_json());
    }
    while !reader.is_at_end()? {
        if reader.sink.report.format == ImportFormat::JsonObject && !reader.is_first {
            return Err(reader
                .window
                .expected("nothing after an object of keys and values"));
        }
        reader.outermost()?;
        reader.is_first = false;
    }
    if reader.valueless.is_some_and(|pairs| !pairs.is_empty()) {
        return Err(without_values());
    }
    Ok(())
}

fn without_values() -> InputError {
    InputError::new("this dump of etcd has no values, and would make all its keys empty").with_help(
        "dump them without --keys-only; if they are empty, give the first record \"value\": \"\"",
    )
}

impl Reader<'_, '_> {
    fn is_at_end(&mut self) -> Result<bool, InputError> {
        Ok(self.window.peek()?.is_none())
    }

    fn outermost(&mut self) -> Result<(), InputError> {
        let takes_records = self.format != ImportFormat::JsonObject;
        if takes_records && self.window.take(b'[')? {
            return self.array(None);
        }
        let Some(object) = self.object(true)? else {
            return Ok(());
        };
        if takes_records {
            object.check_no_failure()?;
            if object.is_empty_dump() {
                return Ok(());
            }
        }
        if !takes_records || self.may_be_flat() && self.is_flat(&object)? {
            return self.flat(object.members);
        }
        self.sink.report.format = ImportFormat::Jsonl;
        self.record(&object, None)
    }

    fn may_be_flat(&self) -> bool {
        self.is_first && self.format != ImportFormat::Jsonl && !self.options.names_columns()
    }

    /// Whether an outermost object is flat, and not a record.
    fn is_flat(&mut self, object: &Object) -> Result<bool, InputError> {
        let members = object.members.iter();
        let (of_record, others): (Vec<_>, Vec<_>) =
            members.partition(|member| member.is_of_record(self.options));
        if of_record.is_empty() {
            return self.is_at_end();
        }
        // Programs print a record with further numbers.
        let is_known = object.is_of_kvctl() || object.is_of_consul() || object.has_revisions();
        match others.first() {
            Some(other) if of_record.len() > 1 && !is_known && self.is_at_end()? => {
                let name = shown(other.name.as_bytes());
                let why = format!(
                    "the object may be one key with its value, or each name, also {name}, may be a key"
                );
                let help = "--format jsonl or --format json-object decides";
                Err(InputError::new(why).with_help(help).at(object.line))
            }
            Some(_) | None => Ok(false),
        }
    }

    fn flat(&mut self, members: impl IntoIterator<Item = Member>) -> Result<(), InputError> {
        if self.options.given.base64 {
            self.options.check(ImportFormat::JsonObject)?;
        }
        self.sink.report.format = ImportFormat::JsonObject;
        for member in members {
            let pair = member.into_pair(&mut self.sink.report)?;
            self.sink.take(pair, self.window.position)?;
        }
        Ok(())
    }

    fn record(&mut self, object: &Object, list: Option<List>) -> Result<(), InputError> {
        let pair = self.records.pair(object, list, &mut self.sink.report)?;
        if let Some(pairs) = &mut self.valueless
            && !object
                .members
                .iter()
                .any(|member| member.is_named(self.options.value_name()))
        {
            pairs.push(pair);
            return if pairs.len() > VALUELESS_MAX {
                Err(without_values())
            } else {
                Ok(())
            };
        }
        let earlier = self.valueless.take().unwrap_or_default();
        for pair in earlier.into_iter().chain([pair]) {
            self.sink.take(pair, self.window.position)?;
        }
        Ok(())
    }

    /// Reads the records of an array that has begun.
    fn array(&mut self, list: Option<List>) -> Result<(), InputError> {
        self.sink.report.format = ImportFormat::Json;
        let mut is_first = true;
        while self
            .window
            .has_element(b']', std::mem::take(&mut is_first))?
        {
            if let Some(object) = self.object(false)? {
                self.record(&object, list)?;
            }
        }
        Ok(())
    }

    /// Returns `None` if the pairs of an outermost object have gone to the sink: it has a list, or is too
    /// large for a record.
    fn object(&mut self, is_outermost: bool) -> Result<Option<Object>, InputError> {
        self.window.expect(b'{', "an object")?;
        let mut object = Object {
            line: self.window.line,
            members: Vec::new(),
        };
        let may_have_list = is_outermost && self.format != ImportFormat::JsonObject;
        let (mut bytes, mut found_list, mut is_flat, mut is_first) = (0, None, false, true);
        while self
            .window
            .has_element(b'}', std::mem::take(&mut is_first))?
        {
            let (name, line) = (self.window.name()?, self.window.line);
            let list = List::named(&name).filter(|_| may_have_list && !is_flat);
            if list.is_some()
                && !object.has_part_of_record(self.options)
                && self.window.take(b'[')?
            {
                self.array(list)?;
                found_list = list;
                continue;
            }
            let value = self.window.value()?;
            bytes += name.len() + value.get().len();
            object.members.push(Member { name, line, value });
            if object.members.len() > MEMBERS_MAX || bytes > RECORD_BYTES_MAX || is_flat {
                is_flat =
                    is_outermost && found_list.is_none() && (self.may_be_flat() || !may_have_list);
                if !is_flat {
                    let why = format!(
                        "an object has more than {MEMBERS_MAX} fields or {RECORD_BYTES_MAX} bytes"
                    );
                    return Err(InputError::new(why).at(object.line));
                }
                self.flat(object.members.drain(..))?;
            }
        }
        if let Some(list) = found_list {
            object.check_beside(list, self.options, &mut self.sink.report)?;
        }
        Ok((found_list.is_none() && !is_flat).then_some(object))
    }
}
