//! The flags that override settings.

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};

use crate::config::key::{KEYS, Key};

/// One flag per configuration key, made from the table of keys.
#[derive(Clone, Debug, Default)]
pub(crate) struct SettingFlags {
    /// The flags that were given.
    pub(crate) given: Vec<(&'static Key, String)>,
}

impl FromArgMatches for SettingFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let given = KEYS
            .iter()
            .filter_map(|key| Some((key, matches.get_one::<String>(&key.flag())?.clone())))
            .collect();
        Ok(SettingFlags { given })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = SettingFlags::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for SettingFlags {
    fn augment_args(command: Command) -> Command {
        KEYS.iter().fold(command, |command, key| {
            command.arg(
                Arg::new(key.flag())
                    .long(key.flag())
                    .value_name(if key.is_switch() {
                        "true|false"
                    } else {
                        key.kind.placeholder()
                    })
                    .help(format!("{} [env: {}]", key.doc, key.variable()))
                    .help_heading("Settings (over the file)")
                    .hide_short_help(true)
                    .allow_hyphen_values(true)
                    .action(ArgAction::Set),
            )
        })
    }

    fn augment_args_for_update(command: Command) -> Command {
        SettingFlags::augment_args(command)
    }
}
