//! Turns records into pairs, and decodes the base64 in the dumps of Consul and etcd.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use super::super::error::InputError;
use super::super::options::{ReadOptions, is_named};
use super::super::pairs::Pair;
use super::super::report::{Change, FileReport};
use super::members::Object;
use crate::escape::escape;

const RAW_HELP: &str = "--format json --raw takes keys and values as they are written";

/// A member of the outermost object that has the records.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum List {
    /// Of `kvctl`.
    Items,
    /// Of etcd.
    Kvs,
}

/// The records of one file.
pub(super) struct Records<'a> {
    options: &'a ReadOptions,
    /// Whether those with revisions and outside of a [`List`] are of etcd. The first one decides.
    are_of_etcd: Option<bool>,
    /// Whether the first record is of any dump.
    are_dumped: Option<bool>,
}

impl List {
    pub(super) fn named(name: &str) -> Option<List> {
        [List::Items, List::Kvs]
            .into_iter()
            .find(|list| list.name() == name)
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            List::Items => "items",
            List::Kvs => "kvs",
        }
    }
}

impl<'a> Records<'a> {
    pub(super) fn new(options: &'a ReadOptions) -> Records<'a> {
        Records {
            options,
            are_of_etcd: None,
            are_dumped: None,
        }
    }

    /// The pair of an object such as `{"key": "color", "value": "red"}`.
    pub(super) fn pair(
        &mut self,
        object: &Object,
        list: Option<List>,
        report: &mut FileReport,
    ) -> Result<Pair, InputError> {
        let (options, line) = (self.options, object.line);
        for other in object
            .members
            .iter()
            .filter(|member| !member.is_of_record(options))
        {
            report.ignore(other.name.as_bytes());
        }
        let (key_name, value_name) = (options.key_name(), options.value_name());
        let may_be_dump = object.members.len() > 2 || list == Some(List::Kvs);
        let may_be_dump =
            may_be_dump && !options.given.raw && is_named(value_name.as_bytes(), "value");
        let key = field(object, key_name, false, || format!("\"{key_name}\""))?;
        let is_of_etcd = may_be_dump && self.is_of_etcd(object, list, &key)?;
        let is_dump = is_of_etcd || may_be_dump && object.is_of_consul();
        if *self.are_dumped.get_or_insert(is_dump) != is_dump && !options.given.base64 {
            let why = "only some records have the fields of a dump, whose values are base64";
            let help = format!("--base64 decodes all values; {RAW_HELP}");
            return Err(InputError::new(why).with_help(help).at(line));
        }
        let of_value = |key: &[u8]| format!("the value of {}", escape(key));
        let value = field(object, value_name, is_dump, || of_value(&key))?;
        let mut pair = Pair { line, key, value };
        let not_base64 = |what: String| {
            let error = InputError::new(format!("{what} is not base64")).at(line);
            if is_dump {
                error.with_help(RAW_HELP)
            } else {
                error
            }
        };
        if is_of_etcd {
            report.note(Change::DumpOfEtcd, line);
            let key = BASE64_STANDARD.decode(&pair.key);
            pair.key = key.map_err(|_| not_base64(format!("the key {}", escape(&pair.key))))?;
        } else if is_dump {
            report.note(Change::DumpOfConsul, line);
        }
        if is_dump || options.given.base64 {
            let value = BASE64_STANDARD.decode(&pair.value);
            pair.value = value.map_err(|_| not_base64(of_value(&pair.key)))?;
        }
        Ok(pair)
    }

    /// `jq .kvs` and `jq .items` leave the same fields, but only etcd begins with `key` and `create_revision`.
    fn is_of_etcd(
        &mut self,
        object: &Object,
        list: Option<List>,
        key: &[u8],
    ) -> Result<bool, InputError> {
        if list.is_some() || object.is_of_kvctl() || !object.has_revisions() {
            return Ok(list == Some(List::Kvs));
        }
        if let Some(known) = self.are_of_etcd {
            return Ok(known);
        }
        let has_its_order =
            object.members[0].name == "key" && object.members[1].name.starts_with("create");
        let is_base64 = BASE64_STANDARD.decode(key).is_ok();
        if is_base64 && !has_its_order && !self.options.given.base64 {
            let why = format!(
                "the key {} may be text, or base64 as etcd prints it",
                escape(key)
            );
            let help = format!("--base64 decodes them; {RAW_HELP}");
            return Err(InputError::new(why).with_help(help).at(object.line));
        }
        Ok(*self.are_of_etcd.insert(is_base64))
    }
}

/// Dumps have null or nothing for an empty value. `told` names the field in an error.
fn field(
    object: &Object,
    name: &str,
    may_be_missing: bool,
    told: impl Fn() -> String,
) -> Result<Vec<u8>, InputError> {
    let mut found = object.members.iter().filter(|member| member.is_named(name));
    let field = match (found.next(), found.next()) {
        (Some(_), Some(_)) => Err(InputError::new(format!("has \"{name}\" twice"))),
        (Some(member), None) if !may_be_missing || member.value.get() != "null" => {
            member.bytes(|why| InputError::new(format!("{}: {why}", told())))
        }
        _ if may_be_missing => Ok(Vec::new()),
        _ => Err(InputError::new(format!("has no \"{name}\"")).with_help(
            "--key-column and --value-column name the fields; --format json-object reads each name of an object as a key",
        )),
    };
    field.map_err(|error| error.at(object.line))
}
