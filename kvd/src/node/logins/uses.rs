//! The tokens that stay valid because they are in use at this node, as in etcd.

use std::collections::HashMap;

use ring::digest::{SHA256, digest};

/// Further tokens are not prolonged.
const TOKENS_MAX: usize = 16_384;

const SWEEP_EVERY_MS: u64 = 1_000;

#[derive(Default)]
pub(super) struct Uses {
    by_token: HashMap<[u8; 32], Use>,
    swept_ms: u64,
}

#[derive(Clone, Copy)]
pub(super) struct Use {
    /// A time at which the token itself was valid.
    pub(super) valid_ms: u64,
    pub(super) expires_ms: u64,
}

impl Uses {
    /// The time for which a token is checked.
    pub(super) fn valid_ms(&self, token: &str, now_ms: u64) -> u64 {
        let used = self
            .by_token
            .get(&key_of(token))
            .filter(|it| now_ms < it.expires_ms);
        used.map_or(now_ms, |it| it.valid_ms)
    }

    pub(super) fn note(&mut self, token: &str, used: Use, now_ms: u64) {
        if self.swept_ms.abs_diff(now_ms) >= SWEEP_EVERY_MS {
            self.by_token.retain(|_, it| now_ms < it.expires_ms);
            self.swept_ms = now_ms;
        }
        let key = key_of(token);
        if self.by_token.len() < TOKENS_MAX || self.by_token.contains_key(&key) {
            self.by_token.insert(key, used);
        }
    }
}

fn key_of(token: &str) -> [u8; 32] {
    digest(&SHA256, token.as_bytes())
        .as_ref()
        .try_into()
        .expect("SHA-256 has 32 bytes")
}
