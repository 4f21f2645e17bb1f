//! Adds contexts from certificate files or from an exported context, and exports them.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use super::{Context, ContextError, Contexts, ExportedContext, io_error, update};
use crate::durable_file;

/// Adds a context with a new name. If there is no default context, it becomes the default. Returns
/// whether it did.
///
/// # Errors
/// [`ContextError::Taken`], or as for [`update`].
pub fn add(file: &Path, name: &str, context: Context) -> Result<bool, ContextError> {
    update(file, |contexts| insert(contexts, name, context))
}

/// Adds an exported context, as [`add`] does. Its certificates and key are written into a new
/// directory beside the contexts file.
///
/// # Errors
/// As for [`add`]. Nothing has changed then.
pub fn import(file: &Path, name: &str, exported: &ExportedContext) -> Result<bool, ContextError> {
    let mut made = None;
    let added = update(file, |contexts| {
        check_free(contexts, name)?;
        let dir = make_dir(&absolute(file)?.with_extension("d"), name)?;
        let dir: &Path = made.insert(dir);
        let context = write_files(dir, exported)?;
        insert(contexts, name, context)
    });
    if let (Err(_), Some(dir)) = (&added, made) {
        // The first error is the one to report.
        let _ = fs::remove_dir_all(dir);
    }
    added
}

/// Writes an exported context into a new file of mode 0600.
///
/// # Errors
/// The context cannot be used, or the file exists or cannot be written.
pub fn export(to: &Path, exported: &ExportedContext) -> Result<(), ContextError> {
    let text = exported.encode().map_err(|error| ContextError::Malformed {
        file: to.to_owned(),
        why: error.to_string(),
    })?;
    durable_file::create(to, text.as_bytes(), 0o600).map_err(io_error(to))
}

fn insert(contexts: &mut Contexts, name: &str, context: Context) -> Result<bool, ContextError> {
    check_free(contexts, name)?;
    contexts.contexts.insert(name.to_owned(), context);
    let is_first = contexts.default.is_none();
    contexts.default.get_or_insert_with(|| name.to_owned());
    Ok(is_first)
}

fn check_free(contexts: &Contexts, name: &str) -> Result<(), ContextError> {
    if contexts.contexts.contains_key(name) {
        Err(ContextError::Taken {
            name: name.to_owned(),
        })
    } else {
        Ok(())
    }
}

fn absolute(file: &Path) -> Result<PathBuf, ContextError> {
    std::path::absolute(file).map_err(io_error(file))
}

/// Creates a directory with this name. A number is appended if the name is taken, because the keys
/// of a removed context are kept.
fn make_dir(parent: &Path, name: &str) -> Result<PathBuf, ContextError> {
    let mut builder = DirBuilder::new();
    builder.mode(0o700).recursive(true);
    builder.create(parent).map_err(io_error(parent))?;
    builder.recursive(false);
    let numbered = (2..).map(|number| format!("{name}-{number}"));
    for name in std::iter::once(name.to_owned()).chain(numbered) {
        let dir = parent.join(name);
        match builder.create(&dir) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            made => return made.map(|()| dir.clone()).map_err(io_error(&dir)),
        }
    }
    unreachable!("there are more names than directories")
}

fn write_files(dir: &Path, exported: &ExportedContext) -> Result<Context, ContextError> {
    let write = |name: &str, text: &str| {
        let file = dir.join(name);
        durable_file::create(&file, text.as_bytes(), 0o600).map_err(io_error(&file))?;
        Ok::<PathBuf, ContextError>(file)
    };
    Ok(Context {
        endpoints: exported.endpoints.clone(),
        ca: write("ca.pem", &exported.ca)?,
        cert: write("client.pem", &exported.certificate)?,
        key: write("client.key", &exported.key)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::contexts::read;

    fn exported() -> ExportedContext {
        ExportedContext {
            name: "prod".to_owned(),
            endpoints: vec!["10.0.0.1:7400".to_owned()],
            ca: "ca".to_owned(),
            certificate: "certificate".to_owned(),
            key: "key".to_owned(),
        }
    }

    #[test]
    fn imported_files_are_the_users_own_and_those_of_a_removed_context_stay() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("deep/contexts.toml");
        assert!(import(&file, "prod", &exported()).unwrap());
        let first = read(&file).unwrap().contexts["prod"].clone();
        assert_eq!(fs::read_to_string(&first.key).unwrap(), "key");
        update(&file, |contexts| {
            contexts.contexts.clear();
            Ok::<_, ContextError>(())
        })
        .unwrap();
        assert!(!import(&file, "prod", &exported()).unwrap());
        let second = read(&file).unwrap().contexts["prod"].clone();
        assert_ne!(second.key, first.key);
        assert!(first.key.exists());
    }

    #[test]
    fn a_name_that_is_taken_changes_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("contexts.toml");
        import(&file, "prod", &exported()).unwrap();
        let before = fs::read(&file).unwrap();
        let error = import(&file, "prod", &exported()).unwrap_err();
        assert!(matches!(error, ContextError::Taken { .. }), "{error}");
        let context = read(&file).unwrap().contexts["prod"].clone();
        let error = add(&file, "prod", context).unwrap_err();
        assert!(matches!(error, ContextError::Taken { .. }), "{error}");
        assert_eq!(fs::read(&file).unwrap(), before);
        let kept = fs::read_dir(file.with_extension("d")).unwrap().count();
        assert_eq!(kept, 1);
    }

    /// After an error, the new directory is removed with all files in it.
    #[test]
    fn an_import_that_fails_leaves_no_key_behind() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("contexts.toml");
        fs::create_dir(file.with_extension("toml.tmp")).unwrap();
        import(&file, "prod", &exported()).unwrap_err();
        let left = fs::read_dir(file.with_extension("d")).unwrap().count();
        assert_eq!(left, 0);
    }
}
