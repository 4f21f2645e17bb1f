//! Stores settings and facts about the surroundings.

use crate::driver::status::backup_schedule;
use crate::driver::time::UnixTime;
use crate::driver::{Driver, Note, memory};

impl Driver {
    pub(crate) fn handle_note(&mut self, note: Note) {
        let replica = &mut self.replica;
        match note {
            Note::Clock(us) => replica.read_clock(us),
            Note::TimeOfDay(unix_ms) => replica.time.of_day = Some(UnixTime(unix_ms)),
            Note::RightsSeenAt(index) => replica.rights_seen_at = index,
            Note::FoundedWithHttpClosed => self.clock.is_founded_closed = true,
            Note::BeyondLoopback(is_beyond) => self.clock.is_beyond_loopback = is_beyond,
            Note::Outsiders(outsiders) => replica.outsiders = outsiders,
            Note::AddressProblem(peer, Some(why)) => _ = replica.address_problems.insert(peer, why),
            Note::AddressProblem(peer, None) => _ = replica.address_problems.remove(&peer),
            Note::PeerRefused(peer) => replica.node.on_peer_refused(peer),
            Note::MemberMoved { member, from, to } => {
                self.members.note_moved(member, &from, &to, replica)
            }
            Note::Version(version) => self.version = version,
            Note::Line(line) => replica.line = line,
            Note::OtherLine(alarm) => replica.other_line = alarm,
            Note::OtherCluster(alarm) => replica.other_cluster = alarm,
            Note::SecondHistory(why) => self.halt(why),
            Note::CertificateWarnings(warnings) => self.certificate_warnings = warnings,
            Note::MemoryWarning(warning) => self.memory_warning = warning,
            Note::BackupFailure(why) => self.backup_failure = why,
            Note::BackupSchedule(has_schedule) => {
                backup_schedule::announce(has_schedule, &mut self.writes, replica)
            }
            Note::Memory {
                budget_bytes,
                is_exhausted,
            } => memory::note_own(budget_bytes, is_exhausted, replica),
            Note::Usage(usage) => replica.memory.usage = usage,
            Note::EndViews(before) => self.reads.views.end_before(before),
            Note::Repack => _ = replica.memory.repacking.get_or_insert_default(),
            Note::ShortenHistory(bytes) => {
                memory::shorten_history(bytes, &mut self.writes, replica)
            }
            Note::LastBudget(member, bytes) => replica.memory.recall(member, bytes),
            Note::Quota(bytes) => replica.memory.quota_bytes = Some(bytes),
            Note::Retention(asked) => replica.memory.retention = Some(asked),
            Note::Outgrown => replica.memory.is_outgrown = true,
            Note::Leaving => replica.is_leaving = true,
            Note::Profile(profile) => {
                replica.versions.users_need_auth = !profile.holds_users;
                if profile.only_voter_campaigns && replica.node.configuration().voters.len() == 1 {
                    replica.node.campaign();
                }
            }
            Note::FirstFounder => replica.node.campaign(),
            Note::HasReserve => replica.space.reserve.exists = true,
            Note::HasHelper { turn_keys } => replica.helper.turn_keys = Some(turn_keys),
            Note::RequestBytesMax(bytes) => replica.request_bytes_max = bytes,
            Note::LogBytesBetweenSnapshots(bytes) => self.snapshots.log_bytes_max = bytes,
            Note::Coordination { watchers, leases } => {
                replica.watchers_max = watchers;
                replica.leases_max = leases;
            }
            Note::Options {
                limits,
                snapshot_every_bytes,
            } => {
                replica.options.limits = limits;
                replica.options.snapshot_every_bytes = snapshot_every_bytes;
            }
        }
    }
}
