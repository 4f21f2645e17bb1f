//! Reads JSON. A record is an object with `key` and `value`. A file has:
//!
//! - records one after the other, as in JSON Lines,
//! - an array of records,
//! - an object with such an array as `items`, as `kvctl get` and `export` print it, or
//! - one flat object, whose names are the keys.

mod members;
mod scanner;

use std::collections::VecDeque;

use self::members::Member;
use self::scanner::Scanner;
use super::encoding::Input;
use super::error::{InputError, shown};
use super::lines::RECORD_BYTES_MAX;
use super::options::ReadOptions;
use super::pairs::Pair;
use super::report::FileReport;
use crate::cli::ImportFormat;

/// The most members of a record. An object with more is flat, and is not kept in memory.
const MEMBERS_MAX: usize = 1024;

pub(super) struct Json {
    scanner: Scanner,
    /// The format by the options or the name of the file.
    format: ImportFormat,
    options: ReadOptions,
    place: Place,
    /// The first member beside `items`, and whether `kvctl` has printed their object.
    beside_items: Option<InputError>,
    is_of_kvctl: bool,
}

/// Where the scanner is.
enum Place {
    /// Outside of all arrays and objects.
    Outside { is_first: bool },
    /// In an array of records, which may be the `items` of an object.
    Array { is_first: bool, is_items: bool },
    /// In a flat object, or behind it. `read` are its members that were not returned yet.
    Flat {
        read: VecDeque<Member>,
        is_open: bool,
    },
}

/// Where the reading of an object stopped.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stop {
    End,
    /// In the array `items`.
    Items,
    /// After too many members for a record.
    Limit,
}

impl Json {
    pub(super) fn new(
        input: Input,
        skipped: u64,
        format: ImportFormat,
        options: &ReadOptions,
    ) -> Json {
        Json {
            scanner: Scanner::new(input, skipped + 1),
            format,
            options: options.clone(),
            place: Place::Outside { is_first: true },
            beside_items: None,
            is_of_kvctl: false,
        }
    }

    pub(super) fn position(&self) -> usize {
        self.scanner.position
    }

    pub(super) fn next(&mut self, report: &mut FileReport) -> Result<Option<Pair>, InputError> {
        loop {
            let outside = Place::Outside { is_first: false };
            let pair = match std::mem::replace(&mut self.place, outside) {
                Place::Outside { .. } if self.scanner.peek()?.is_none() => return Ok(None),
                Place::Outside { is_first } => self.outside(is_first, report)?,
                Place::Array { is_first, is_items } => self.element(is_first, is_items, report)?,
                Place::Flat { read, is_open } => self.flat(read, is_open, report)?,
            };
            if pair.is_some() {
                return Ok(pair);
            }
        }
    }

    /// Enters an array or an object, or reads a record.
    fn outside(
        &mut self,
        is_first: bool,
        report: &mut FileReport,
    ) -> Result<Option<Pair>, InputError> {
        let line = self.scanner.line;
        let takes_records = self.format != ImportFormat::JsonObject;
        if takes_records && self.scanner.take(b'[')? {
            self.enter_array(false, report);
            return Ok(None);
        }
        let (members, stop) = self.members(takes_records)?;
        if takes_records {
            members::check_no_failure(&members, line)?;
        }
        if stop == Stop::Items {
            members
                .iter()
                .try_for_each(|member| self.ignore(member, report))?;
            self.enter_array(true, report);
            return Ok(None);
        }
        if !takes_records || is_first && self.is_flat(&members, stop, line)? {
            if self.options.given.base64 {
                self.options.check(ImportFormat::JsonObject)?;
            }
            report.format = ImportFormat::JsonObject;
            self.place = Place::Flat {
                read: members.into(),
                is_open: stop == Stop::Limit,
            };
            return Ok(None);
        }
        report.format = ImportFormat::Jsonl;
        self.record(&members, stop, line, report).map(Some)
    }

    fn enter_array(&mut self, is_items: bool, report: &mut FileReport) {
        report.format = ImportFormat::Json;
        self.place = Place::Array {
            is_first: true,
            is_items,
        };
    }

    /// Whether the first object of a file is flat, and not a record.
    fn is_flat(&mut self, members: &[Member], stop: Stop, line: u64) -> Result<bool, InputError> {
        if self.format == ImportFormat::Jsonl || self.options.names_columns() {
            return Ok(false);
        }
        let (of_record, others): (Vec<_>, Vec<_>) = members
            .iter()
            .partition(|it| it.is_of_record(&self.options));
        if stop == Stop::Limit || of_record.is_empty() {
            return Ok(stop == Stop::Limit || self.scanner.peek()?.is_none());
        }
        // `kvctl get` prints a record with further numbers, among them "v".
        let is_of_kvctl = others.iter().any(|member| member.is_version());
        match others.first() {
            Some(other)
                if of_record.len() > 1 && !is_of_kvctl && self.scanner.peek()?.is_none() =>
            {
                let name = shown(other.name.as_bytes());
                let why = format!(
                    "the object may be one key with its value, or each name, also {name}, may be a key"
                );
                let help = "--format jsonl or --format json-object decides";
                Err(InputError::new(why).with_help(help).at(line))
            }
            Some(_) | None => Ok(false),
        }
    }

    /// Reads the next record of an array, or leaves the array.
    fn element(
        &mut self,
        is_first: bool,
        is_items: bool,
        report: &mut FileReport,
    ) -> Result<Option<Pair>, InputError> {
        if !self.scanner.has_element(b']', is_first)? {
            while is_items && let Some(member) = self.next_member()? {
                self.ignore(&member, report)?;
            }
            if let Some(doubt) = self.beside_items.take().filter(|_| !self.is_of_kvctl) {
                report.warn(&doubt, "only the items are read");
            }
            return Ok(None);
        }
        self.place = Place::Array {
            is_first: false,
            is_items,
        };
        let line = self.scanner.line;
        let (members, stop) = self.members(false)?;
        self.record(&members, stop, line, report).map(Some)
    }

    /// Reads the next member of a flat object, or checks that the file ends with the object.
    fn flat(
        &mut self,
        mut read: VecDeque<Member>,
        is_open: bool,
        report: &mut FileReport,
    ) -> Result<Option<Pair>, InputError> {
        if read.is_empty() && is_open {
            read.extend(self.next_member()?);
        }
        match read.pop_front() {
            Some(member) => {
                self.place = Place::Flat { read, is_open };
                members::flat(member, report).map(Some)
            }
            None if self.scanner.peek()?.is_none() => Ok(None),
            None => Err(self
                .scanner
                .expected("nothing after an object of keys and values")),
        }
    }

    fn record(
        &self,
        members: &[Member],
        stop: Stop,
        line: u64,
        report: &mut FileReport,
    ) -> Result<Pair, InputError> {
        if stop == Stop::Limit {
            let why =
                format!("an object has more than {MEMBERS_MAX} fields or {RECORD_BYTES_MAX} bytes");
            return Err(InputError::new(why).at(line));
        }
        members::record(members, line, &self.options, report)
    }

    /// Passes over a member beside `items`.
    fn ignore(&mut self, member: &Member, report: &mut FileReport) -> Result<(), InputError> {
        if member.is_of_record(&self.options) {
            let why = "the object has \"items\", and also a key or value of its own";
            return Err(InputError::new(why).at(member.value.line));
        }
        self.is_of_kvctl |= member.is_version();
        self.beside_items.get_or_insert_with(|| {
            let name = shown(member.name.as_bytes());
            InputError::new(format!("{name} beside \"items\" may be a key")).at(member.value.line)
        });
        report.ignore(member.name.as_bytes());
        member.value.parse().map(drop)
    }

    /// Enters an object and reads its members, as far as a record can reach.
    fn members(&mut self, may_have_items: bool) -> Result<(Vec<Member>, Stop), InputError> {
        if !self.scanner.take(b'{')? {
            return Err(self.scanner.expected("an object"));
        }
        let mut members: Vec<Member> = Vec::new();
        let end = self.scanner.position + RECORD_BYTES_MAX;
        while self.scanner.has_element(b'}', members.is_empty())? {
            let name = self.scanner.name()?;
            let is_record = || members.iter().any(|it| it.is_of_record(&self.options));
            if may_have_items && name == "items" && !is_record() && self.scanner.take(b'[')? {
                return Ok((members, Stop::Items));
            }
            let value = self.scanner.value()?;
            members.push(Member { name, value });
            if members.len() > MEMBERS_MAX || self.scanner.position > end {
                return Ok((members, Stop::Limit));
            }
        }
        Ok((members, Stop::End))
    }

    /// Reads a member that follows another one, or the end of the object.
    fn next_member(&mut self) -> Result<Option<Member>, InputError> {
        if !self.scanner.has_element(b'}', false)? {
            return Ok(None);
        }
        let name = self.scanner.name()?;
        let value = self.scanner.value()?;
        Ok(Some(Member { name, value }))
    }
}
