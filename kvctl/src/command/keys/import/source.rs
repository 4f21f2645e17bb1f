//! Opens the input of an import, which is read twice unless it is a pipe.

use std::fs::File;
use std::io::{self, Seek as _, SeekFrom};
use std::os::fd::AsFd as _;
use std::path::Path;

use super::error::InputError;
use super::options::{ReadOptions, format_by_name};
use super::pairs::Pairs;
use super::report::FileReport;
use crate::cli::{ImportArgs, TreeFormat};
use crate::fault::{Fault, NOTHING_WRITTEN};

/// The input file and the options for reading it.
pub(super) struct Source {
    handle: File,
    /// Offset of the first byte to read: standard input may be a file that was partly read.
    start: u64,
    /// Bytes from there to the end; `None` for a pipe, which can be read only once.
    pub(super) length: Option<u64>,
    options: ReadOptions,
}

impl Source {
    pub(super) fn open(args: &ImportArgs) -> Result<Source, Fault> {
        let file = args
            .file
            .as_deref()
            .expect("an import without a file is from etcd");
        let name = file.display();
        let is_tree = matches!(
            TreeFormat::of_name(file),
            Some(TreeFormat::Yaml | TreeFormat::Toml)
        );
        if is_tree && args.reading.format.is_none() {
            return Err(Fault::usage(format!("{name}: import reads neither YAML nor TOML"))
                .with_help("kvctl apply makes keys of nested names; --format tsv reads the file as a table"));
        }
        let fault = |error: io::Error| Fault::usage(format!("{name}: {error}"));
        let mut handle = if file == Path::new("-") {
            File::from(io::stdin().as_fd().try_clone_to_owned().map_err(fault)?)
        } else {
            File::open(file).map_err(fault)?
        };
        let metadata = handle.metadata().map_err(fault)?;
        if metadata.is_dir() {
            return Err(Fault::usage(format!("{name} is a directory")));
        }
        let start = if metadata.is_file() {
            handle.stream_position().map_err(fault)?
        } else {
            0
        };
        let length = metadata.len().saturating_sub(start);
        Ok(Source {
            handle,
            start,
            length: metadata.is_file().then_some(length),
            options: ReadOptions {
                given: args.reading.clone(),
                format_by_name: format_by_name(file),
                is_pipe: !metadata.is_file(),
                prefix: super::prefix(args)?,
            },
        })
    }

    /// Starts reading the pairs, from the beginning.
    pub(super) fn pairs(&self) -> Result<Pairs, InputError> {
        let open = || {
            let mut handle = self.handle.try_clone()?;
            if self.length.is_some() {
                handle.seek(SeekFrom::Start(self.start))?;
            }
            Ok::<File, io::Error>(handle)
        };
        Pairs::begin(Box::new(open()?), &self.options)
    }

    /// Reads the whole file, so that an error near its end is found before anything is written.
    pub(super) fn check(&self) -> Result<FileReport, Fault> {
        let report = self.pairs().and_then(|pairs| pairs.for_each(|_, _| Ok(())));
        report.map_err(refusal)
    }
}

impl From<InputError> for Fault {
    fn from(error: InputError) -> Fault {
        let mut fault = Fault::usage(&error);
        if let Some(line) = error.line {
            fault = fault.with_line(line);
        }
        match error.help {
            Some(help) => fault.with_help(help),
            None => fault,
        }
    }
}

/// The error for input that is refused before the first write.
pub(super) fn refusal(error: InputError) -> Fault {
    Fault::from(error).with_known(NOTHING_WRITTEN)
}
