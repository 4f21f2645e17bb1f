//! Tokens: the text of a bundle as one word, which can be pasted into a console.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use super::{Bundle, BundleError, JoinTerms};

/// Lets people and scanners for secrets recognise a token. The version is that of the bundle.
pub const TOKEN_PREFIX: &str = "kvdjoin_";

impl Bundle {
    /// Encodes the bundle as a token, which is as secret as the file.
    ///
    /// # Errors
    /// [`BundleError::Invalid`] if the contents are invalid.
    pub fn to_token(&self, terms: &JoinTerms) -> Result<String, BundleError> {
        let text = self.encode_with(terms)?;
        Ok(format!("{TOKEN_PREFIX}{}", URL_SAFE_NO_PAD.encode(text)))
    }

    /// Decodes a token. White space is ignored, because terminals and mail wrap long lines.
    ///
    /// # Errors
    /// The text is not a token, or the token is newer, damaged or invalid.
    pub fn from_token(token: &str) -> Result<(Bundle, JoinTerms), BundleError> {
        let token: String = token.split_whitespace().collect();
        let encoded = token
            .strip_prefix(TOKEN_PREFIX)
            .ok_or(BundleError::NotAToken)?;
        let damaged = || BundleError::Damaged {
            why: "characters of the token are missing or wrong".to_owned(),
        };
        let text = URL_SAFE_NO_PAD.decode(encoded).map_err(|_| damaged())?;
        match Bundle::decode_with_terms(&String::from_utf8_lossy(&text)) {
            Err(BundleError::NotABundle) => Err(damaged()),
            decoded => decoded,
        }
    }
}
