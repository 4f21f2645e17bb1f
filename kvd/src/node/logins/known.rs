//! Remembers right passwords, so that only the first check of each one is slow. The Go client of
//! etcd logs in before every stream.

use std::collections::HashMap;
use std::sync::Arc;

use kvd_api::rights::PasswordHash;
use kvd_api::rights::password::Secret;
use parking_lot::Mutex;
use ring::hmac;

/// All are forgotten beyond this number, because some users may have been removed.
const USERS_MAX: usize = 16_384;

pub(super) struct KnownPasswords {
    /// It exists only in this process.
    key: hmac::Key,
    by_user: Mutex<HashMap<String, Known>>,
}

struct Known {
    hash: PasswordHash,
    password: hmac::Tag,
    secret: Arc<Secret>,
}

impl KnownPasswords {
    pub(super) fn new() -> KnownPasswords {
        KnownPasswords {
            key: hmac::Key::new(hmac::HMAC_SHA256, &rand::random::<[u8; 32]>()),
            by_user: Mutex::default(),
        }
    }

    /// A wrong password always takes the whole time. Call this only in the turn of a login: anywhere
    /// else, a guesser could try passwords without its delays.
    pub(super) fn check(
        &self,
        user: String,
        hash: PasswordHash,
        password: &[u8],
    ) -> Option<Arc<Secret>> {
        let mut by_user = self.by_user.lock();
        if let Some(known) = by_user.get(&user)
            && known.hash == hash
            && hmac::verify(&self.key, password, known.password.as_ref()).is_ok()
        {
            return Some(known.secret.clone());
        }
        let secret = Arc::new(hash.check(password)?);
        if by_user.len() >= USERS_MAX {
            by_user.clear();
        }
        by_user.insert(
            user,
            Known {
                hash,
                password: hmac::sign(&self.key, password),
                secret: secret.clone(),
            },
        );
        Some(secret)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_right_password_is_remembered_and_only_until_it_changes() {
        let known = KnownPasswords::new();
        let [old, new] = [b"old", b"new"].map(|it| PasswordHash::new(it).unwrap());
        let check =
            |hash: &PasswordHash, password| known.check("ada".into(), hash.clone(), password);
        let first = check(&old, b"old").unwrap();
        assert!(check(&old, b"bad").is_none());
        assert!(Arc::ptr_eq(&first, &check(&old, b"old").unwrap()));
        assert!(check(&new, b"old").is_none());
    }
}
