//! Holds the waiting writes back that do not fit into the memory of the members.

use kvd_api::protocol::Response;

use super::{Writes, response_of};
use crate::driver::memory::admission::{Admission, Verdict};
use crate::driver::replica::Replica;

impl Writes {
    /// Refuses the first waiting writes while they cannot fit. One that ran before needs no memory,
    /// and gets its first result.
    pub(super) fn refuse_for_want_of_memory(&mut self, replica: &mut Replica) {
        while let Some(next) = self.waiting.in_order().front() {
            let mut admission = self.pending.admission(replica);
            let verdict =
                admission.judge(next.traits.cost, &next.write.command, next.arrived, replica);
            let refusal = match verdict {
                Verdict::Admit | Verdict::Wait => return,
                Verdict::Compact(bytes) => {
                    replica.memory.wanted_bytes = bytes;
                    return;
                }
                Verdict::Refuse(refusal) => refusal,
            };
            let ticket = self.waiting.in_order().pop_front().expect("just seen");
            let envelope = ticket.envelope(replica.log_time());
            let earlier = replica.store.earlier_result(&envelope);
            let response = earlier.map_or(Response::Refused(refusal), response_of);
            self.finish(ticket, response, replica);
        }
    }

    /// How many of the first `count` waiting writes are admitted. The others keep their order.
    pub(super) fn admitted_count(
        &mut self,
        count: usize,
        admission: &mut Admission,
        replica: &Replica,
    ) -> usize {
        let held = self.waiting.in_order().range(..count).position(|ticket| {
            admission.judge(
                ticket.traits.cost,
                &ticket.write.command,
                ticket.arrived,
                replica,
            ) != Verdict::Admit
        });
        self.is_held_for_memory = held.is_some();
        held.unwrap_or(count)
    }

    /// Whether writes waited for memory when they were last routed. The entries that were applied
    /// since may have decided about them.
    pub(in crate::driver) fn is_held_for_memory(&self) -> bool {
        self.is_held_for_memory && self.has_waiting()
    }
}
