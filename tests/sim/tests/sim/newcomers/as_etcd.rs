//! The same world under etcd's flags. Nobody changes a flag after the first start: founders keep
//! `new`, and later members `existing`. The founders begin with restored directories.

use kvd_api::auth::{Principal, Role};
use kvd_api::protocol::{MemberAddress, MemberRequest, Request, RequestFrame};
use kvd_core::driver::{ClientId, Input};
use kvd_core::peers::newcomer::Newcomer;
use kvd_core::peers::wire::sentences::FROM_TOKEN;
use rand::RngExt as _;

use super::questions::address;
use super::world::{FAULTY_TICKS, LISTED, TWIN, World};

const SNAPSHOT: &str = "the snapshot";

#[derive(Default)]
pub(super) struct Flags {
    /// What etcdutl has left at each founder.
    pub(super) restored: [Option<&'static str>; LISTED],
    /// The machines for which `member add` has run.
    added: Vec<usize>,
}

impl Flags {
    pub(super) fn apply(&self, at: usize, newcomer: &mut Newcomer) {
        let Some(token) = newcomer.postscript().token else {
            return newcomer.hear_of(&[]);
        };
        let empty = || format!("{FROM_TOKEN}{}", token.0);
        newcomer.backup = Some(Ok(self.restored[at].map_or_else(empty, str::to_owned)));
    }
}

impl World {
    pub(super) fn with_etcds_flags(mut self) -> World {
        let mut restored = [Some(SNAPSHOT); LISTED];
        restored[self.rng.random_range(0..LISTED)] =
            [None, Some("another"), Some(SNAPSHOT)][self.rng.random_range(0..3)];
        self.flags = Some(Flags {
            restored,
            ..Flags::default()
        });
        self
    }

    /// Now and then, an operator looks at one machine.
    pub(super) fn operate(&mut self) {
        let Some(flags) = &mut self.flags else { return };
        // By chance alone, one in 10,000 would never correct a wrong restore.
        let is_overdue = self.cluster.is_none() && self.now > FAULTY_TICKS;
        match self
            .rng
            .random_range(0..if is_overdue { LISTED } else { 500 })
        {
            at @ 0..LISTED
                if self.cluster.is_none()
                    && self.tokens.resets == 0
                    && flags.restored[at] != Some(SNAPSHOT)
                    && self.rng.random_ratio(1, 2) =>
            {
                assert!(
                    self.machines[at].node.is_none(),
                    "it has agreed to other data"
                );
                flags.restored[at] = Some(SNAPSHOT);
                self.stop(at, self.now);
                self.count("restored again", 1);
            }
            at @ 10..30 => self.add_member(LISTED + at % (TWIN - LISTED)),
            _ => {}
        }
    }

    /// Also checks that no node has added itself.
    fn add_member(&mut self, at: usize) {
        let added = &mut self.flags.as_mut().expect("it has flags").added;
        let nodes = self.machines.iter_mut().flat_map(|it| &mut it.node);
        let mut nodes = nodes.filter(|node| Some(node.file.cluster().0) == self.cluster);
        let Some(leader) = nodes.find(|it| it.driver.node().role() == raft_core::Role::Leader)
        else {
            return;
        };
        let listed: Vec<_> = leader
            .driver
            .members()
            .into_iter()
            .map(|it| it.address)
            .collect();
        for found in &listed {
            assert!(
                (0..LISTED)
                    .chain(added.clone())
                    .any(|it| address(it) == *found),
                "{found} has added itself"
            );
        }
        if listed
            .iter()
            .chain(leader.driver.store().vacancies())
            .any(|it| *it == address(at))
        {
            return;
        }
        added.push(at);
        let change = MemberRequest::Add(
            MemberAddress::named_after(&address(at), self.rng.random()).expect("an address"),
        );
        leader.driver.step(Input::Request {
            client: ClientId(1),
            principal: Principal::new(Role::Admin, "sim").into(),
            frame: RequestFrame {
                id: self.now,
                body: Request::RelayMemberChange {
                    change,
                    timeout_ms: 2_000,
                },
            },
        });
        self.count("added", 1);
    }
}
