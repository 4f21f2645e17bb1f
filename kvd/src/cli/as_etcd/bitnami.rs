//! The variables and defaults of Bitnami's image of etcd.

use std::path::{Component, Path};

use kvd_api::rights::password::PASSWORD_BYTES_MAX;
use kvd_client::node_dir::is_same;
use kvd_etcd::profile::Password;

use super::given::{Given, variable, variable_or_file};
use super::member::LIST;
use super::refusal;
use crate::exit::Failure;

pub(super) const DATA_DIR: &str = "/bitnami/etcd/data";
const VOLUME: &str = "/bitnami/etcd";
const DIR_VARIABLE: &str = "ETCD_DATA_DIR";
const CONFIG_FILE: &str = "/opt/bitnami/etcd/conf/etcd.yaml";
const PASSWORD: &str = "ETCD_ROOT_PASSWORD";
const PASSWORD_FILE: &str = "ETCD_ROOT_PASSWORD_FILE";
const NO_PASSWORD: &str = "ALLOW_NONE_AUTHENTICATION";
const LIST_VARIABLE: &str = "ETCD_INITIAL_CLUSTER";

pub(super) struct Image {
    password: Option<String>,
}

impl Image {
    /// `None` unless the variables ask for its defaults.
    pub(super) fn of_process() -> Result<Option<Image>, Failure> {
        let mut password = variable_or_file(PASSWORD)?;
        // The image lets etcdctl read the file, which skips the spaces and the line end around it.
        if variable(PASSWORD_FILE)?.is_some()
            && let Some(text) = password.as_mut().filter(|text| !text.trim().is_empty())
        {
            *text = text.trim().to_owned();
        }
        if password
            .as_ref()
            .is_some_and(|it| it.len() > PASSWORD_BYTES_MAX)
        {
            return Err(refusal(format!(
                "ETCD_ROOT_PASSWORD has more than {PASSWORD_BYTES_MAX} bytes"
            )));
        }
        if password.is_some() || is_yes(NO_PASSWORD)? {
            return Ok(Some(Image { password }));
        }
        // A password that is empty by mistake must not leave the node open.
        let names = [PASSWORD, PASSWORD_FILE, NO_PASSWORD];
        match names.iter().find(|it| std::env::var_os(it).is_some()) {
            Some(name) => Err(refusal(format!("{name} is set, but root has no password"))
                .with_help(
                    "give ETCD_ROOT_PASSWORD a value, or set ALLOW_NONE_AUTHENTICATION=yes",
                )),
            None => Ok(None),
        }
    }

    pub(super) fn config_file(&self) -> Option<String> {
        let is_missing = matches!(Path::new(CONFIG_FILE).try_exists(), Ok(false));
        (!is_missing).then(|| CONFIG_FILE.to_owned())
    }

    /// The defaults are variables, so a configuration file replaces those for clients.
    pub(super) fn add_defaults(self, given: &mut Given, file: Option<&str>) -> Result<(), Failure> {
        refuse_scripts()?;
        // The image writes this variable into its own file.
        if let Some(file) = file.filter(|file| is_same(Path::new(file), Path::new(CONFIG_FILE))) {
            match variable_or_file(LIST_VARIABLE) {
                Ok(Some(list)) => given.set(LIST, &list, LIST_VARIABLE),
                Ok(None) => {}
                Err(unreadable) => given.mistakes.push(unreadable),
            }
            given.exempt(LIST_VARIABLE, file);
        }
        if let Some(dir) = variable(DIR_VARIABLE)?.filter(|dir| may_leave_volume(dir)) {
            given.warn(format!(
                "{DIR_VARIABLE} is {dir:?}. Bitnami's image of etcd 3.6 ignores it, and has its \
                 volume at {VOLUME}: check that the data is on a volume"
            ));
        }
        let defaults = [
            ("data-dir", DATA_DIR),
            ("listen-client-urls", "http://0.0.0.0:2379"),
            ("advertise-client-urls", "http://127.0.0.1:2379"),
        ];
        for (name, text) in if file.is_some() {
            &defaults[..1]
        } else {
            &defaults
        } {
            if !given.has(name) {
                given.set(name, text, name);
                given.warn(format!("--{name} is {text}, as in Bitnami's image"));
            }
        }
        // The image makes the mark a part of the password, so dropping it would change that.
        let is_odd = |text: &str| {
            text.contains(char::is_whitespace)
                || raft_net::text::decode(text.as_bytes()).text != text
        };
        if variable(PASSWORD_FILE)?.is_some() && self.password.as_deref().is_some_and(is_odd) {
            let what = format!(
                "the password in {PASSWORD_FILE} is not one word, or has a byte order mark"
            );
            let help = "Bitnami's image would take only the first word, with that mark; save the \
                        password as one word, in UTF-8 without the mark";
            given.mistakes.push(refusal(what).with_help(help));
        }
        given.root_password = self.password.map(Password);
        Ok(())
    }
}

fn may_leave_volume(dir: &str) -> bool {
    let path = Path::new(dir);
    !path.starts_with(VOLUME) || path.components().any(|part| part == Component::ParentDir)
}

/// A line end of Windows turns `yes` into no. The image refuses to start then, and kvd would keep its
/// data outside the volume.
pub(super) fn switch_file_without_effect() -> Result<Option<Failure>, Failure> {
    let is_wanted = variable(&format!("{NO_PASSWORD}_FILE"))?.is_some();
    if !is_wanted || Image::of_process()?.is_some() {
        return Ok(None);
    }
    let what = format!("{NO_PASSWORD}_FILE does not say yes, and root has no password");
    let help = "write only the word yes into the file, with no byte order mark or carriage return";
    Ok(Some(refusal(what).with_help(help)))
}

/// Refuses what the scripts of that image would do before they start etcd.
fn refuse_scripts() -> Result<(), Failure> {
    for name in ["ETCD_START_FROM_SNAPSHOT", "ETCD_DISASTER_RECOVERY"] {
        if is_yes(name)? {
            return Err(refusal(format!("{name} is not supported")));
        }
    }
    match std::env::vars_os().find(|(name, _)| name.as_encoded_bytes().starts_with(b"ETCD_CFG_")) {
        Some((name, _)) => Err(refusal(format!("{name:?} is not supported"))
            .with_help("use the variable of etcd, without CFG_")),
        None => Ok(()),
    }
}

fn is_yes(name: &str) -> Result<bool, Failure> {
    Ok(variable_or_file(name)?
        .is_some_and(|it| ["1", "yes", "true"].contains(&it.to_lowercase().as_str())))
}
