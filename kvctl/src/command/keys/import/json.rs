//! Reads JSON as a stream. A record is an object with `key` and `value`. A file has:
//!
//! - records one after the other, as in JSON Lines,
//! - an array of records,
//! - an object with such an array, as `items` from `kvctl` or as `kvs` from etcd, or
//! - one flat object, whose names are the keys.

mod members;
mod meter;
mod records;

use std::fmt;
use std::io::{BufReader, Read};

use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess, Unexpected, Visitor};
use serde_json::Deserializer;
use serde_json::de::IoRead;
use serde_json::value::{RawValue, to_raw_value};

use self::members::{Member, Object};
use self::meter::Meter;
use self::records::{List, Records};
use super::encoding::Input;
use super::error::{InputError, not_json, shown};
use super::lines::RECORD_BYTES_MAX;
use super::options::ReadOptions;
use super::pairs::Sink;
use crate::cli::ImportFormat;

/// The most members of a record. An object with more is flat, and is not kept in memory.
const MEMBERS_MAX: usize = 1024;

struct Reader<'a, 'b> {
    /// The format by the options or the name of the file.
    format: ImportFormat,
    options: &'a ReadOptions,
    meter: &'a Meter,
    sink: &'a mut Sink<'b>,
    records: Records<'a>,
    /// No outermost value is complete yet.
    is_first: bool,
    /// Our own error, which serde's cannot carry.
    failure: Option<InputError>,
}

/// Reads one value.
struct Visit<'r, 'a, 'b>(&'r mut Reader<'a, 'b>, Place);

#[derive(Clone, Copy, PartialEq)]
enum Place {
    Outside,
    /// In an array of records.
    Element,
    /// Behind a name that may have such an array.
    Behind(List),
}

enum Found {
    Object(Object),
    Scalar(Box<RawValue>),
    /// Its pairs have gone to the sink.
    Pairs,
}

/// Passes the pairs of an input to the sink. The input follows `skipped` lines.
pub(super) fn read(
    input: Input,
    skipped: u64,
    format: ImportFormat,
    options: &ReadOptions,
    sink: &mut Sink<'_>,
) -> Result<(), InputError> {
    let meter = Meter::after(skipped);
    let mut json = Deserializer::from_reader(BufReader::new(meter.measure(input)));
    let mut reader = Reader {
        format,
        options,
        meter: &meter,
        sink,
        records: Records::new(options),
        is_first: true,
        failure: None,
    };
    if format != ImportFormat::Jsonl && reader.is_at_end(&mut json)? {
        return Err(InputError::new("is empty, and so is not JSON"));
    }
    while !reader.is_at_end(&mut json)? {
        reader.outermost(&mut json)?;
        reader.is_first = false;
    }
    Ok(())
}

impl Reader<'_, '_> {
    fn is_at_end(
        &mut self,
        json: &mut Deserializer<IoRead<impl Read>>,
    ) -> Result<bool, InputError> {
        match json.end() {
            Err(error) if error.is_io() => Err(self.explain(&error)),
            ended => Ok(ended.is_ok()),
        }
    }

    fn explain(&mut self, error: &serde_json::Error) -> InputError {
        let explained = self.failure.take().unwrap_or_else(|| not_json(error));
        explained.at(self.meter.line())
    }

    /// Carries the outcome of our own code through a visitor.
    fn pass<T, E: de::Error>(&mut self, outcome: Result<T, InputError>) -> Result<T, E> {
        outcome.map_err(|error| E::custom(self.failure.insert(error)))
    }

    fn outermost(&mut self, json: &mut Deserializer<IoRead<impl Read>>) -> Result<(), InputError> {
        let found = Visit(self, Place::Outside).deserialize(&mut *json);
        if let Found::Object(object) = found.map_err(|error| self.explain(&error))? {
            if self.format != ImportFormat::JsonObject {
                object.check_no_failure()?;
                if object.is_empty_dump() {
                    return Ok(());
                }
            }
            if self.is_flat(&object, json)? {
                self.flat(object.members)?;
            } else {
                self.sink.report.format = ImportFormat::Jsonl;
                self.record(&object, None)?;
            }
        }
        if self.sink.report.format == ImportFormat::JsonObject && !self.is_at_end(json)? {
            let why = "expected nothing after an object of keys and values";
            return Err(InputError::new(why).at(self.meter.line()));
        }
        Ok(())
    }

    fn may_be_flat(&self) -> bool {
        self.is_first && self.format != ImportFormat::Jsonl && !self.options.names_columns()
    }

    /// Whether an outermost object is flat, and not a record.
    fn is_flat(
        &mut self,
        object: &Object,
        json: &mut Deserializer<IoRead<impl Read>>,
    ) -> Result<bool, InputError> {
        if self.format == ImportFormat::JsonObject || !self.may_be_flat() {
            return Ok(self.format == ImportFormat::JsonObject);
        }
        let members = object.members.iter();
        let (of_record, others): (Vec<_>, Vec<_>) =
            members.partition(|member| member.is_of_record(self.options));
        if of_record.is_empty() {
            return self.is_at_end(json);
        }
        // Programs print a record with further numbers.
        let is_known = object.is_of_kvctl() || object.is_of_consul() || object.has_revisions();
        match others.first() {
            Some(other) if of_record.len() > 1 && !is_known && self.is_at_end(json)? => {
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

    fn flat(&mut self, members: Vec<Member>) -> Result<(), InputError> {
        if self.options.given.base64 {
            self.options.check(ImportFormat::JsonObject)?;
        }
        self.sink.report.format = ImportFormat::JsonObject;
        for member in members {
            let pair = member.into_pair(&mut self.sink.report)?;
            self.sink.take(pair, self.meter.position())?;
        }
        Ok(())
    }

    fn record(&mut self, object: &Object, list: Option<List>) -> Result<(), InputError> {
        let pair = self.records.pair(object, list, &mut self.sink.report)?;
        self.sink.take(pair, self.meter.position())
    }

    fn array<'de, A: SeqAccess<'de>>(
        &mut self,
        mut array: A,
        list: Option<List>,
    ) -> Result<Found, A::Error> {
        self.sink.report.format = ImportFormat::Json;
        while let Some(Found::Object(object)) =
            array.next_element_seed(Visit(self, Place::Element))?
        {
            let taken = self.record(&object, list);
            self.pass(taken)?;
        }
        Ok(Found::Pairs)
    }

    /// Keeps the members of an object, unless it turns out to be flat or to have a list.
    fn object<'de, A: MapAccess<'de>>(
        &mut self,
        mut map: A,
        place: Place,
    ) -> Result<Found, A::Error> {
        let mut object = Object {
            line: self.meter.line(),
            members: Vec::new(),
        };
        let is_outside = place == Place::Outside;
        let may_have_list = is_outside && self.format != ImportFormat::JsonObject;
        let (mut bytes, mut found_list, mut is_flat) = (0, None, false);
        while let Some(name) = map.next_key::<String>()? {
            let line = self.meter.begin_value();
            let list = List::named(&name).filter(|_| may_have_list && !is_flat);
            let value = match list.filter(|_| !object.has_part_of_record(self.options)) {
                None => map.next_value()?,
                Some(list) => match map.next_value_seed(Visit(self, Place::Behind(list)))? {
                    Found::Scalar(value) => value,
                    Found::Object(_) | Found::Pairs => {
                        found_list = Some(list);
                        continue;
                    }
                },
            };
            bytes += name.len() + value.get().len();
            object.members.push(Member { name, line, value });
            if is_flat || object.members.len() > MEMBERS_MAX || bytes > RECORD_BYTES_MAX {
                is_flat =
                    is_outside && found_list.is_none() && (self.may_be_flat() || !may_have_list);
                let taken = if is_flat {
                    self.flat(std::mem::take(&mut object.members))
                } else {
                    let why = format!(
                        "an object has more than {MEMBERS_MAX} fields or {RECORD_BYTES_MAX} bytes"
                    );
                    Err(InputError::new(why).at(object.line))
                };
                self.pass(taken)?;
            }
        }
        if let Some(list) = found_list {
            let checked = object.check_beside(list, self.options, &mut self.sink.report);
            self.pass(checked)?;
        } else if !is_flat {
            return Ok(Found::Object(object));
        }
        Ok(Found::Pairs)
    }
}

impl Visit<'_, '_, '_> {
    fn scalar<E: de::Error>(
        self,
        value: impl serde::Serialize,
        kind: Unexpected<'_>,
    ) -> Result<Found, E> {
        match self.1 {
            Place::Behind(_) => to_raw_value(&value).map(Found::Scalar).map_err(E::custom),
            Place::Outside | Place::Element => Err(E::invalid_type(kind, &self)),
        }
    }
}

impl<'de> DeserializeSeed<'de> for Visit<'_, '_, '_> {
    type Value = Found;

    fn deserialize<D: de::Deserializer<'de>>(self, json: D) -> Result<Found, D::Error> {
        json.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Visit<'_, '_, '_> {
    type Value = Found;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.1 {
            Place::Outside | Place::Element => "an object",
            Place::Behind(_) => "an array of keys; --format json-object reads each name as a key",
        })
    }

    fn visit_seq<A: SeqAccess<'de>>(self, array: A) -> Result<Found, A::Error> {
        match self.1 {
            Place::Outside if self.0.format != ImportFormat::JsonObject => {
                self.0.array(array, None)
            }
            Place::Behind(list) => self.0.array(array, Some(list)),
            Place::Outside | Place::Element => Err(de::Error::invalid_type(Unexpected::Seq, &self)),
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Found, A::Error> {
        match self.1 {
            Place::Outside | Place::Element => self.0.object(map, self.1),
            Place::Behind(_) => Err(de::Error::invalid_type(Unexpected::Map, &self)),
        }
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Found, E> {
        self.scalar(text, Unexpected::Other("string"))
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<Found, E> {
        self.scalar(number, Unexpected::Unsigned(number))
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<Found, E> {
        self.scalar(number, Unexpected::Signed(number))
    }

    fn visit_bool<E: de::Error>(self, truth: bool) -> Result<Found, E> {
        self.scalar(truth, Unexpected::Bool(truth))
    }
}
