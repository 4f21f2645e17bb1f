//! Revokes keys, and the earlier certificates of names. A table without a guard does neither.

use kvd_api::auth::{CertifiedKey, Credential};
use kvd_api::rights::{
    CUT_OFFS_MAX, Denials, Guard, REVOKED_KEYS_MAX, RightsChange, RightsRefusal,
};

use super::{Done, Draft, at_most, require};

/// The most certificates that are exempt from cut-offs.
const SPARED_MAX: usize = 2 * CUT_OFFS_MAX;
/// By how much `kvctl` backdates a certificate, with room for a wrong clock.
const BACKDATED_S: u32 = 2 * 3_600;

impl Draft<'_> {
    /// The guard of the table. A new one covers what is denied already.
    pub(super) fn begin_guard(&mut self) -> &mut Guard {
        if self.table.guard.is_none() {
            self.table.guard = Some(Guard::default());
            for who in self.table.denied.keys().cloned().collect::<Vec<_>>() {
                self.follow_denial(&who);
            }
        }
        self.table.guard.get_or_insert_default()
    }

    /// Takes a denied entry for a name, unless it is a known serial number.
    pub(super) fn follow_denial(&mut self, who: &str) {
        let table = &mut self.table;
        let Some(guard) = &mut table.guard else {
            return;
        };
        let is_name =
            table.users.contains_key(who) || table.issued.values().any(|(it, _)| it.name == who);
        if is_name {
            guard.note_name(who);
        }
        if is_name || guard.key_of(who).is_none() {
            self.cut_off(who, true);
        }
    }

    /// Revokes the present certificates of a name, except that of the caller.
    pub(super) fn cut_off(&mut self, name: &str, mut is_needed: bool) {
        let (now_s, own_key) = (self.now_s(), self.own_key());
        let Some(guard) = &mut self.table.guard else {
            return;
        };
        for (serial, (issued, _)) in self
            .table
            .issued
            .iter()
            .filter(|(_, (it, _))| it.name == name)
        {
            is_needed = true;
            if let Some(key) = guard.key_of(serial).filter(|key| Some(key.id) != own_key) {
                // Without room for the key, the cut-off still covers the certificate.
                guard.revoke_key(key.id, issued.expires_ms, self.now_ms.unwrap_or(0));
            }
        }
        guard.cut_off(name, now_s, is_needed);
        if let Some(own) = own_key.filter(|_| self.who.user() == name) {
            guard.spare_key(name, own);
        }
    }

    pub(super) fn note_key(&mut self, serial: &str, key: CertifiedKey, is_new: bool) -> Done {
        let name = self.table.issued.get(serial).map(|(it, _)| it.name.clone());
        let guard = self.begin_guard();
        guard.note_key(serial, key);
        if let Some(name) = name.filter(|name| is_new && guard.cuts_off(name, key.since_s)) {
            guard.spare_key(&name, key.id);
            at_most(
                "new certificates of names that were revoked",
                guard.spared_count(),
                SPARED_MAX,
            )?;
        }
        Ok(())
    }

    /// Release `349aa18` cannot say that a certificate is new. It notes a new one alone, and a renewed
    /// one together with its predecessor.
    pub(super) fn spare_sole_issue(&mut self, changes: &[RightsChange]) {
        let since_s = self.now_s().saturating_sub(BACKDATED_S);
        let mut noted = changes
            .iter()
            .filter(|it| matches!(it, RightsChange::NoteIssued { .. }));
        if let (
            Some(RightsChange::NoteIssued {
                serial,
                certificate,
            }),
            None,
        ) = (noted.next(), noted.next())
            && let Some(guard) = &mut self.table.guard
            && !self.table.issued.contains_key(serial)
            && guard.cuts_off(&certificate.name, since_s)
            && guard.spared_count() < SPARED_MAX
        {
            guard.spare(&certificate.name, Credential::of_serial(serial));
        }
    }

    pub(super) fn revoke_key(&mut self, id: u64, expires_ms: u64) -> Done {
        require(self.own_key() != Some(id), || {
            RightsRefusal::LocksOut(Denials::key_entry(id))
        })?;
        let now_ms = self.now_ms.unwrap_or(0);
        require(
            self.begin_guard().revoke_key(id, expires_ms, now_ms),
            || RightsRefusal::TooMany {
                what: "revoked keys".to_owned(),
                limit: REVOKED_KEYS_MAX as u64,
            },
        )
    }

    /// Whether denying an entry would refuse the key of the caller.
    pub(super) fn stands_for_own_key(&self, who: &str) -> bool {
        let is_meant = |id| {
            self.table.key_of(who).is_some_and(|it| it.id == id) || who == Denials::key_entry(id)
        };
        self.own_key().is_some_and(is_meant)
    }

    pub(super) fn forget_unused_keys(&mut self) {
        if let Some(guard) = &mut self.table.guard {
            guard.keep_only(self.table.issued.keys().chain(self.table.denied.keys()));
        }
    }

    fn own_key(&self) -> Option<u64> {
        self.who.key().map(|key| key.id)
    }

    /// Without a clock, every certificate counts as earlier.
    fn now_s(&self) -> u32 {
        self.now_ms
            .and_then(|ms| u32::try_from(ms / 1_000).ok())
            .unwrap_or(u32::MAX)
    }
}
