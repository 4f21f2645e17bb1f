//! The changes of the table that concern nodes: trust and join tokens.

use kvd_api::control::TrustChange;
use kvd_api::protocol::MemberAddress;
use kvd_api::rights::{
    JOIN_TOKENS_MAX, JoinToken, NAME_BYTES_MAX, RightsRefusal, TRUST_CHANGE_BYTES_MAX,
    TRUST_CHANGES_MAX,
};

use super::{Done, Draft, NOTED_BYTES_MAX, at_most, cut};

impl Draft<'_> {
    pub(super) fn note_trust(&mut self, change: TrustChange) -> Done {
        let bytes = change.authority.len() + change.signature.len();
        at_most("bytes in an authority", bytes, TRUST_CHANGE_BYTES_MAX)?;
        let stamp = self.stamp();
        let trust = &mut self.table.trust;
        trust.retain(|(earlier, _)| earlier.authority != change.authority);
        if trust.len() == TRUST_CHANGES_MAX {
            trust.remove(0);
        }
        trust.push((change, stamp));
        Ok(())
    }

    pub(super) fn open_join_token(&mut self, member: MemberAddress, ttl_ms: u64) -> Done {
        let now_ms = self.now_ms.ok_or(RightsRefusal::NoClock)?;
        self.close_join_token(member.id)?;
        let tokens = &mut self.table.join_tokens;
        if tokens.len() == JOIN_TOKENS_MAX {
            let ends = tokens.iter().map(|(id, token)| (token.expires_ms, *id));
            if let Some((_, id)) = ends.min().filter(|(end_ms, _)| *end_ms < now_ms) {
                tokens.remove(&id);
            }
        }
        // Name and address are only shown.
        let token = JoinToken {
            node: cut(&member.name, NOTED_BYTES_MAX),
            address: cut(&member.address, NAME_BYTES_MAX / 2),
            expires_ms: now_ms.saturating_add(ttl_ms),
            is_expired: false,
        };
        tokens.insert(member.id, token);
        at_most("open join tokens", tokens.len(), JOIN_TOKENS_MAX)
    }

    pub(super) fn close_join_token(&mut self, member: u64) -> Done {
        match self.table.join_tokens.remove(&member) {
            Some(token) if token.is_expired => Err(RightsRefusal::JoinTokenExpired(token.node)),
            _ => Ok(()),
        }
    }
}
