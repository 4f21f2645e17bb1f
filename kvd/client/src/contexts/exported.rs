//! A context as one text, for transfer to another machine. This is pure code.

use std::fmt;

use kvd_api::names::{check_address, check_name};
use serde::{Deserialize, Serialize};

use crate::sealed::{SealError, seal, unseal};

/// First word of the file.
const MAGIC: &str = "kvctl-context";
/// The version that is written, and the highest version that is read.
const VERSION: u32 = 1;

/// Everything that a client needs to reach a cluster, including its private key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExportedContext {
    /// Name of the context.
    pub name: String,
    /// `host:port` of nodes.
    pub endpoints: Vec<String>,
    /// Certificates of the authority.
    pub ca: String,
    /// Certificate of the user.
    pub certificate: String,
    /// Private key of the user.
    pub key: String,
}

/// Hides the private key, which must not appear in a log.
impl fmt::Debug for ExportedContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ExportedContext")
            .field("name", &self.name)
            .field("endpoints", &self.endpoints)
            .finish_non_exhaustive()
    }
}

/// Why a text is not a valid exported context.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ExportedContextError {
    /// The text does not begin like an exported context.
    #[error("this is not an exported context")]
    Foreign,
    /// The context was exported by a newer program.
    #[error("the context has format {found}, this program reads up to {VERSION}")]
    Newer {
        /// The version of the text.
        found: u32,
    },
    /// The text was damaged or truncated after its creation.
    #[error("the context was damaged on the way here: copy it again ({why})")]
    Damaged {
        /// What is damaged.
        why: String,
    },
    /// The text is undamaged, but its contents are invalid.
    #[error("the context cannot be used: {why}")]
    Invalid {
        /// What is wrong.
        why: String,
    },
}

impl ExportedContext {
    /// Encodes the context.
    ///
    /// # Errors
    /// [`ExportedContextError::Invalid`] if the contents are invalid.
    pub fn encode(&self) -> Result<String, ExportedContextError> {
        self.check()?;
        let body = toml::to_string(self).map_err(|error| ExportedContextError::Invalid {
            why: error.to_string(),
        })?;
        let comment = "# Secret: holds a private key. Read by `kvctl context import`.\n";
        Ok(seal(MAGIC, VERSION, &format!("{comment}{body}")))
    }

    /// Decodes a text. Windows line endings are accepted, because the text may have been sent by
    /// mail or copied from a terminal.
    ///
    /// # Errors
    /// The text is not an exported context, or the context is newer, damaged or invalid.
    pub fn decode(text: &str) -> Result<ExportedContext, ExportedContextError> {
        let decoded = raft_net::text::decode(text.as_bytes());
        let text = decoded.text.replace("\r\n", "\n");
        let body = unseal(&text, MAGIC, VERSION).map_err(|error| match error {
            SealError::Foreign => ExportedContextError::Foreign,
            SealError::Newer(found) => ExportedContextError::Newer { found },
            SealError::Damaged(why) => ExportedContextError::Damaged {
                why: why.to_owned(),
            },
        })?;
        let parsed = toml::from_str(body).map_err(|error| ExportedContextError::Invalid {
            why: error.message().to_owned(),
        });
        let context: ExportedContext = parsed?;
        context.check()?;
        Ok(context)
    }

    fn check(&self) -> Result<(), ExportedContextError> {
        let invalid = |why: String| ExportedContextError::Invalid { why };
        check_name(&self.name).map_err(|why| invalid(format!("its name {why}")))?;
        if self.endpoints.is_empty() {
            return Err(invalid("it has no endpoint".to_owned()));
        }
        for endpoint in &self.endpoints {
            check_address(endpoint)
                .map_err(|why| invalid(format!("its endpoint {endpoint} {why}")))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn context() -> ExportedContext {
        ExportedContext {
            name: "prod".to_owned(),
            endpoints: vec!["10.0.0.1:7400".to_owned(), "[fd00::2]:7400".to_owned()],
            ca: "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n".to_owned(),
            certificate: "-----BEGIN CERTIFICATE-----\nBBBB\n-----END CERTIFICATE-----\n"
                .to_owned(),
            key: "-----BEGIN PRIVATE KEY-----\nCCCC\n-----END PRIVATE KEY-----\n".to_owned(),
        }
    }

    #[test]
    fn a_context_reads_back_as_it_was_written_also_after_windows_had_it() {
        let text = context().encode().unwrap();
        assert!(text.starts_with("kvctl-context 1\n# Secret:"), "{text}");
        assert_eq!(ExportedContext::decode(&text).unwrap(), context());
        let saved = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        assert_eq!(ExportedContext::decode(&saved).unwrap(), context());
        assert!(!format!("{:?}", context()).contains("CCCC"));
    }

    #[test]
    fn every_changed_byte_and_every_cut_is_noticed() {
        let text = context().encode().unwrap();
        for at in 0..text.len() - 1 {
            let mut changed = text.clone().into_bytes();
            changed[at] ^= 1;
            let changed = String::from_utf8(changed).unwrap();
            assert!(ExportedContext::decode(&changed).is_err(), "byte {at}");
            assert!(ExportedContext::decode(&text[..at]).is_err(), "cut at {at}");
        }
    }

    #[test]
    fn other_files_newer_ones_and_useless_ones_are_told_apart() {
        let text = context().encode().unwrap();
        let newer = text.replacen("kvctl-context 1", "kvctl-context 2", 1);
        let cases = [
            ("kvd-bundle 1\n", ExportedContextError::Foreign),
            ("", ExportedContextError::Foreign),
            (&newer, ExportedContextError::Newer { found: 2 }),
        ];
        for (text, expected) in cases {
            assert_eq!(ExportedContext::decode(text), Err(expected));
        }
        let mut useless = context();
        useless.endpoints = vec!["10.0.0.1".to_owned()];
        let error = useless.encode().unwrap_err();
        assert!(error.to_string().contains("has no port"), "{error}");
    }
}
