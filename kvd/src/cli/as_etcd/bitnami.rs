//! The variables and defaults of Bitnami's image of etcd.

use std::path::Path;

use kvd_api::rights::password::PASSWORD_BYTES_MAX;
use kvd_etcd::profile::Password;

use super::given::{Given, variable_or_file};
use super::refusal;
use crate::exit::Failure;

pub(super) const DATA_DIR: &str = "/bitnami/etcd/data";
const CONFIG_FILE: &str = "/opt/bitnami/etcd/conf/etcd.yaml";

pub(super) struct Image {
    password: Option<String>,
}

impl Image {
    /// `None` unless the variables ask for its defaults.
    pub(super) fn of_process() -> Result<Option<Image>, Failure> {
        let password = variable_or_file("ETCD_ROOT_PASSWORD")?;
        if password
            .as_ref()
            .is_some_and(|it| it.len() > PASSWORD_BYTES_MAX)
        {
            return Err(refusal(format!(
                "ETCD_ROOT_PASSWORD has more than {PASSWORD_BYTES_MAX} bytes"
            )));
        }
        if password.is_some() || is_yes("ALLOW_NONE_AUTHENTICATION")? {
            return Ok(Some(Image { password }));
        }
        // A password that is empty by mistake must not leave the node open.
        let names = [
            "ETCD_ROOT_PASSWORD",
            "ETCD_ROOT_PASSWORD_FILE",
            "ALLOW_NONE_AUTHENTICATION",
        ];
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
    pub(super) fn add_defaults(self, given: &mut Given, has_file: bool) -> Result<(), Failure> {
        refuse_scripts()?;
        let defaults = [
            ("data-dir", DATA_DIR),
            ("listen-client-urls", "http://0.0.0.0:2379"),
            ("advertise-client-urls", "http://127.0.0.1:2379"),
        ];
        for (name, text) in if has_file { &defaults[..1] } else { &defaults } {
            if !given.has(name) {
                given.set(name, text, name);
                given
                    .warnings
                    .push(format!("--{name} is {text}, as in Bitnami's image"));
            }
        }
        given.root_password = self.password.map(Password);
        Ok(())
    }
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
