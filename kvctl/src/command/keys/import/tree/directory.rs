//! Reads the files of a directory.

use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use super::super::error::InputError;
use super::{DEPTH_MAX, KEYS_MAX, Origin, Tree, fault, read_whole, too_deep};
use crate::cli::TreeFormat;
use crate::fault::Fault;

struct Walk<'a, 'b> {
    tree: &'a mut Tree<'b>,
    /// The directory, with all links resolved.
    root: PathBuf,
    /// Links can lead to a directory in very many ways, also to one without keys.
    directories: usize,
}

/// Adds the files of the tree's directory.
pub(super) fn read(tree: &mut Tree<'_>, prefix: &[u8]) -> Result<(), Fault> {
    let path = tree.args.path.as_path();
    let root = path
        .canonicalize()
        .map_err(|error| fault(path, error.into()))?;
    let mut walk = Walk {
        tree,
        root,
        directories: 0,
    };
    walk.directory(path, prefix, 0)
}

impl Walk<'_, '_> {
    fn directory(&mut self, directory: &Path, prefix: &[u8], depth: usize) -> Result<(), Fault> {
        let entries = self.entries(directory, depth);
        for path in entries.map_err(|error| fault(directory, error))? {
            let failed = |error| fault(&path, error);
            let key = [prefix, path.file_name().unwrap_or_default().as_bytes()].concat();
            if self.is_directory(&path).map_err(failed)? {
                self.directory(&path, &[&key[..], b"/"].concat(), depth + 1)?;
            } else {
                self.file(&path, key).map_err(failed)?;
            }
        }
        Ok(())
    }

    /// Those that are not hidden, in order.
    fn entries(&mut self, directory: &Path, depth: usize) -> Result<Vec<PathBuf>, InputError> {
        self.directories += 1;
        if depth == DEPTH_MAX {
            return Err(too_deep().with_help("a link may lead in a circle"));
        }
        if self.directories > KEYS_MAX {
            return Err(InputError::new(format!(
                "the source has more than {KEYS_MAX} directories"
            )));
        }
        let mut paths = Vec::new();
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            if !entry.file_name().as_bytes().starts_with(b".") {
                paths.push(entry.path());
            }
        }
        paths.sort();
        Ok(paths)
    }

    /// Refuses what is neither a directory nor a file, and a link by which a secret could be published.
    fn is_directory(&self, path: &Path) -> Result<bool, InputError> {
        let mut kind = fs::symlink_metadata(path)?.file_type();
        if kind.is_symlink() {
            let target = path.canonicalize()?;
            let inside = target.strip_prefix(&self.root);
            let inside =
                inside.map_err(|_| InputError::new("is a link that leaves the directory"))?;
            // Kubernetes mounts the files of a volume as links into `..data`.
            let is_hidden = |name: &[u8]| name.starts_with(b".") && !name.starts_with(b"..");
            if inside.iter().any(|name| is_hidden(name.as_bytes())) {
                return Err(InputError::new("is a link to a hidden file"));
            }
            kind = fs::metadata(target)?.file_type();
        }
        if !kind.is_dir() && !kind.is_file() {
            return Err(InputError::new("is neither a file nor a directory"));
        }
        Ok(kind.is_dir())
    }

    fn file(&mut self, path: &Path, mut key: Vec<u8>) -> Result<(), InputError> {
        let input = File::open(path)?;
        let Some(format) = TreeFormat::of_name(path).filter(|_| self.tree.args.expand) else {
            let (file, line) = (path.into(), None);
            return self
                .tree
                .add(key, read_whole(input)?, Origin { file, line });
        };
        key.truncate(key.len() - path.extension().unwrap_or_default().len() - 1);
        key.push(b'/');
        self.tree.add_file(path, Box::new(input), format, &key)
    }
}
