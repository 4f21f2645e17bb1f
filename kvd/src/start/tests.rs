//! Runs starts on a simulated disk, with a fault at each of their calls.

mod etcd;
mod sim_disk;

use std::path::{Path, PathBuf};

use kvd_api::protocol::MemberAddress;
use kvd_api::span::Span;
use kvd_core::budget::Budget;
use kvd_core::peers::wire::inquiry::{Membership, Plan};
use kvd_core::storage::content::Content;
use kvd_core::storage::identity::{self, NodeIdentity};
use kvd_core::storage::open::{RecoverOptions, recover};
use kvd_store::machine::Machines;
use raft_core::{Configuration, NodeId};
use raft_log::{Binding, Fs as _};
use raft_net::ClusterId;
use tempfile::NamedTempFile;

use self::etcd::{Etcd, OUTSIDE_LOG, OWN_LOG};
use self::sim_disk::SimDisk;
use super::force::Findings;
use super::*;
use crate::config::{Sources, key};
use crate::exit::ExitCode;
use crate::offline::disk::{Disk as _, Held as _, Kind};
use crate::offline::lost_quorum::{self, Examined};
use crate::offline::restore::backup::Origin;

const CLUSTER: u32 = 5;
const NODE: u64 = 11;
const DATA: &str = "/d/data";
const INSIDE: &str = "/d/member/snap/db/data";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Begin {
    Founding,
    Join,
    Takeover,
    Restore,
    /// A member of three goes on alone.
    Recovery,
    Copy,
    /// The release 0.1.4 has taken an etcd over, and the cluster is upgraded.
    Upgrade,
    /// The same for 0.1.3, whose bar is a file.
    UpgradeOfFile,
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    PowerCut,
    Kill,
    /// The call fails with this error number, and the disk goes on.
    Error(i32),
    /// The disk is full from this call until the next start.
    Full,
}

/// One node, and the others that it finds.
struct World {
    begin: Begin,
    intent: Intent,
    config: Config,
    _backup: NamedTempFile,
    /// What happens while the node looks for its place.
    meanwhile: Option<Box<dyn FnOnce()>>,
    /// The number of checks of the ports that pass.
    ports_pass: usize,
    /// Where etcd has its log.
    wal: &'static str,
    /// The disk of the present start.
    disk: Option<SimDisk>,
    /// Whether the other members answer, and have a leader.
    is_cluster_alive: bool,
}

impl World {
    fn new(begin: Begin) -> World {
        let flags = [
            ("node", "name", "n1"),
            ("node", "data", DATA),
            ("cluster", "members", "n1=127.0.0.1:7400"),
            ("cluster", "secret_file", "/secret"),
            ("limits", "memory_bytes", "64MiB"),
        ];
        let flags =
            flags.map(|(section, name, value)| (key::find(section, name).unwrap(), value.into()));
        let sources = Sources {
            flags: flags.into(),
            ..Sources::default()
        };
        let mut config = Config::load(&sources).unwrap().config;
        config.log.segment_bytes = 16 << 10;
        config.log.reserve_bytes = 16 << 10;
        let backup = NamedTempFile::new().unwrap();
        std::fs::write(&backup, etcd::snapshot("old")).unwrap();
        let intent = Intent {
            backup: (begin == Begin::Restore).then(|| backup.path().to_owned()),
            etcd: Some(EtcdIntent {
                dir: "/d".into(),
                wal: None,
                other_default: "/other".into(),
                forces: matches!(begin, Begin::Recovery | Begin::Copy),
                flags: Explicit {
                    name: Some("copy".into()).filter(|_| begin == Begin::Copy),
                    addresses: vec!["127.0.0.1:7400".into()],
                    token: None,
                },
            }),
            ..Intent::of(&config, None)
        };
        World {
            begin,
            intent,
            config,
            _backup: backup,
            meanwhile: None,
            ports_pass: usize::MAX,
            wal: OWN_LOG,
            disk: None,
            is_cluster_alive: false,
        }
    }

    fn with_outside_log(mut self) -> World {
        self.wal = OUTSIDE_LOG;
        self.intent.etcd.as_mut().unwrap().wal = Some(OUTSIDE_LOG.into());
        self
    }

    fn disk(&self, seed: u64) -> SimDisk {
        let disk = SimDisk::new(seed);
        match self.begin {
            Begin::Founding | Begin::Join | Begin::Restore => {}
            Begin::Takeover => etcd::run(&disk, "old", etcd::OWN_ID, self.wal),
            Begin::Recovery | Begin::Copy | Begin::Upgrade | Begin::UpgradeOfFile => {
                etcd::run(&disk, "old", etcd::OWN_ID, OWN_LOG);
                let mut first = World::new(Begin::Takeover);
                first.start(&disk).unwrap();
                first.serve(&disk);
            }
        }
        if matches!(self.begin, Begin::Upgrade | Begin::UpgradeOfFile) {
            disk.rename(Path::new(INSIDE), Path::new(DATA)).unwrap();
            disk.sync_dir(Path::new("/d")).unwrap();
            etcd::write(&disk, "/d/data/upgraded", b"");
            etcd::write_log(&disk, OUTSIDE_LOG, etcd::OWN_ID, etcd::OWN_ID);
        }
        if self.begin == Begin::UpgradeOfFile {
            let member = disk.hold(Path::new("/d/member")).unwrap();
            member
                .remove("snap")
                .and_then(|()| member.remove("wal"))
                .unwrap();
            etcd::write(&disk, "/d/member/snap", b"");
        }
        disk
    }

    fn has_data(&self) -> bool {
        !matches!(
            self.begin,
            Begin::Founding | Begin::Join | Begin::Takeover | Begin::Restore
        )
    }

    fn data(&self) -> &'static Path {
        Path::new(if self.intent.etcd.is_some() {
            INSIDE
        } else {
            DATA
        })
    }

    fn start(&mut self, disk: &SimDisk) -> Result<(), Failure> {
        self.disk = Some(disk.clone());
        let mut start = Start::new(disk.clone(), self.intent.clone())?;
        assert!(start.execute(&self.config.clone(), self)?);
        Ok(())
    }

    /// Opens the directory as the node does, and lets a cluster accept it. Returns the values.
    fn serve(&self, disk: &SimDisk) -> Vec<String> {
        let data = self.data();
        let cluster = identity::look(disk, data).unwrap().cluster;
        let (mut identity, _) = NodeIdentity::open(disk, data, cluster, NODE).unwrap();
        identity.begin_incarnation(disk).unwrap();
        let members = identity.members().to_vec();
        let options = RecoverOptions {
            binding: Binding {
                cluster: cluster.0,
                node: NODE,
            },
            wal: self.config.log.options(),
            snapshots_kept: 2,
            founding: Configuration::new(members.iter().map(|member| NodeId(member.id))),
            members,
            cache_bytes: 1 << 20,
        };
        let store = recover(disk, data, &options).unwrap().store;
        let mut lineage = identity.lineage().clone();
        lineage.founded = true;
        identity.record_lineage(lineage).unwrap();
        let all = Span::From(Default::default());
        let items = store.visit_items(&all, store.revision()).unwrap();
        let values = items
            .flatten()
            .map(|item| item.value().escape_ascii().to_string());
        values.collect()
    }
}

impl Surroundings<SimDisk> for World {
    fn wait_for_disk(&mut self) -> Result<(), Interrupted> {
        unreachable!("no intent here waits")
    }

    fn check_credentials(&mut self) -> Result<(), Interrupted> {
        Ok(())
    }

    fn check_ports(&mut self) -> Result<(), Failure> {
        let left = self.ports_pass.checked_sub(1);
        self.ports_pass = left.ok_or(Failure::start(
            "a port",
            &std::io::Error::other("it is taken"),
        ))?;
        Ok(())
    }

    fn check_log(&mut self, _: &Path) -> Result<(), Failure> {
        Ok(())
    }

    fn prepare(&mut self, _: bool) -> Result<(), Failure> {
        Ok(())
    }

    fn ask_members(&mut self, config: &Config) -> Result<(Findings, Examined), Failure> {
        let words = self.is_cluster_alive.then(|| "they run".to_owned());
        let found = Findings {
            obstacle: words.clone(),
            running: words,
            ..Findings::default()
        };
        let disk = self.disk.as_ref().unwrap();
        Ok((
            found,
            lost_quorum::read(disk, &config.node.data, &Machines::new())?,
        ))
    }

    fn pause(&mut self, _: Duration) {}

    fn find_place(&mut self, mut dir: EmptyDir<SimDisk>) -> Result<EmptyDir<SimDisk>, Interrupted> {
        let member = |id| MemberAddress {
            id,
            name: format!("n{id}"),
            address: format!("127.0.0.1:{id}"),
        };
        if dir.draft().is_some() {
            return Ok(dir);
        }
        if self.begin == Begin::Join {
            dir.prove_writable(CLUSTER, NODE)?;
            let view = Membership {
                cluster: CLUSTER,
                members: vec![member(1), member(NODE)],
                ..Membership::default()
            };
            dir.join(NODE, view, Default::default())?;
        } else {
            let backup = self.intent.backup.as_deref();
            let plan = Plan {
                cluster: CLUSTER,
                members: vec![member(1), member(2), member(NODE)],
                backup: backup.map(|file| Origin::read(file).unwrap().description),
                unix_us: 1_000_000,
            };
            dir.found(NODE, plan, Default::default())?;
        }
        if let Some(meanwhile) = self.meanwhile.take() {
            meanwhile();
        }
        Ok(dir)
    }

    fn during<T>(&mut self, _: &'static str, work: impl FnOnce() -> T) -> T {
        work()
    }
}

fn survives_a_fault_at_every_call(mut world: World) {
    let disk = world.disk(0);
    let first = disk.sim.calls() + 1;
    world.start(&disk).unwrap();
    let last = disk.sim.calls();
    assert!(
        last - first > if world.has_data() { 50 } else { 100 },
        "{first} to {last}"
    );
    const EIO: i32 = 5;
    const ENOSPC: i32 = 28;
    for fault in [
        Fault::PowerCut,
        Fault::Kill,
        Fault::Error(EIO),
        Fault::Error(ENOSPC),
        Fault::Full,
    ] {
        for call in first..=last {
            survives(&mut world, fault, call);
        }
    }
    println!("{:?}: {} calls", world.begin, last + 1 - first);
}

fn survives(world: &mut World, fault: Fault, call: u64) {
    let case = format!("{fault:?} at call {call}");
    let disk = world.disk(call);
    match fault {
        Fault::PowerCut | Fault::Kill => disk.sim.stop_at_call(call),
        Fault::Error(number) => disk.sim.fail_call(call, number),
        Fault::Full => disk.fill_at(Some(call)),
    }
    let outcome = world.start(&disk);
    disk.fill_at(None);
    match fault {
        Fault::PowerCut => disk.cut_power(),
        _ => disk.sim.crash_process(),
    }

    let mut value = "old";
    match etcd::start(&disk, world.wal) {
        Etcd::Fails => {}
        _ if world.has_data() => panic!("{case}: etcd can start"),
        _ if outcome.is_ok() && world.intent.etcd.is_some() => panic!("{case}: etcd can start"),
        Etcd::LacksData => assert_ne!(world.begin, Begin::Takeover, "{case}: etcd starts empty"),
        // A user may go back to etcd, and try again later.
        Etcd::HasItsData if call.is_multiple_of(2) => {
            value = "new";
            etcd::run(&disk, value, etcd::OWN_ID, world.wal);
        }
        Etcd::HasItsData => {}
    }

    let keys = match world.begin {
        Begin::Founding | Begin::Join => 0,
        _ => etcd::KEYS as usize,
    };
    // The second round shows that the first has left nothing unsynced.
    for _ in 0..2 {
        let started = world.start(&disk);
        started.unwrap_or_else(|failure| panic!("{case}: {failure}"));
        assert_eq!(world.serve(&disk), vec![value; keys], "{case}");
        disk.cut_power();
        if world.intent.etcd.is_some() {
            assert_eq!(etcd::start(&disk, world.wal), Etcd::Fails, "{case}");
            assert!(!etcd::can_replay(&disk, world.wal), "{case}");
            assert!(!disk.exists(Path::new(DATA)).unwrap(), "{case}");
            for dir in ["/d/member/wal", "/d/member/snap/db"] {
                assert_eq!(disk.kind(Path::new(dir)).unwrap(), Kind::Dir, "{case}");
            }
            assert!(!disk.exists(Path::new("/d/.touch")).unwrap(), "{case}");
        }
        let owner = identity::look(&disk, world.data()).unwrap();
        match world.begin {
            Begin::Recovery => assert_eq!((owner.epoch, owner.members.len()), (2, 1), "{case}"),
            Begin::Copy => assert_ne!(owner.cluster, ClusterId(CLUSTER), "{case}"),
            _ => {}
        }
    }
}

#[test]
#[ignore = "slow"]
fn founding_survives_a_fault_at_every_call() {
    survives_a_fault_at_every_call(World::new(Begin::Founding));
}

#[test]
#[ignore = "slow"]
fn join_survives_a_fault_at_every_call() {
    survives_a_fault_at_every_call(World::new(Begin::Join));
}

#[test]
#[ignore = "slow"]
fn takeover_survives_a_fault_at_every_call() {
    survives_a_fault_at_every_call(World::new(Begin::Takeover));
}

#[test]
#[ignore = "slow"]
fn restore_survives_a_fault_at_every_call() {
    survives_a_fault_at_every_call(World::new(Begin::Restore));
}

#[test]
#[ignore = "slow"]
fn restore_of_kvd_run_survives_a_fault_at_every_call() {
    let mut world = World::new(Begin::Restore);
    world.intent.etcd = None;
    survives_a_fault_at_every_call(world);
}

#[test]
#[ignore = "slow"]
fn takeover_of_an_outside_log_survives_a_fault_at_every_call() {
    survives_a_fault_at_every_call(World::new(Begin::Takeover).with_outside_log());
}

#[test]
#[ignore = "slow"]
fn forced_recovery_survives_a_fault_at_every_call() {
    survives_a_fault_at_every_call(World::new(Begin::Recovery));
}

#[test]
#[ignore = "slow"]
fn forced_copy_survives_a_fault_at_every_call() {
    survives_a_fault_at_every_call(World::new(Begin::Copy));
}

#[test]
#[ignore = "slow"]
fn move_into_member_survives_a_fault_at_every_call() {
    for begin in [Begin::Upgrade, Begin::UpgradeOfFile] {
        survives_a_fault_at_every_call(World::new(begin).with_outside_log());
    }
}

#[test]
fn refused_force_is_not_tried_again() {
    let mut world = World::new(Begin::Recovery);
    let disk = world.disk(0);
    world.is_cluster_alive = true;
    assert_eq!(world.start(&disk).unwrap_err().code, ExitCode::Usage);
    disk.cut_power();
    world.is_cluster_alive = false;
    world.start(&disk).unwrap();
    assert_eq!(
        identity::look(&disk, world.data()).unwrap().members.len(),
        3
    );
}

#[test]
fn recovery_is_completed_although_no_part_is_in_its_place() {
    let mut world = World::new(Begin::Recovery);
    let disk = world.disk(0);
    world.start(&disk).unwrap();
    let (data, recovered) = (world.data().to_owned(), world.data().join("recovered"));
    disk.create_dir_all(&recovered.join("old")).unwrap();
    for part in ["identity", "log", "snapshots"] {
        disk.rename(&data.join(part), &recovered.join(part))
            .unwrap();
    }
    world.start(&disk).unwrap();
    assert_eq!(world.serve(&disk).len(), etcd::KEYS as usize);
}

#[test]
fn directory_stays_where_an_earlier_release_finds_it_until_its_cluster_is_upgraded() {
    let mut world = World::new(Begin::Upgrade);
    let disk = world.disk(0);
    disk.remove(Path::new("/d/data/upgraded")).unwrap();
    world.start(&disk).unwrap();
    assert!(identity::exists(&disk, Path::new(DATA)).unwrap());
}

#[test]
fn log_of_another_etcd_is_not_barred() {
    let mut world = World::new(Begin::Upgrade).with_outside_log();
    let disk = world.disk(0);
    let other = etcd::OWN_ID + 1;
    etcd::write_log(&disk, OUTSIDE_LOG, other, etcd::OWN_ID);
    world.start(&disk).unwrap();
    assert!(etcd::can_replay(&disk, OUTSIDE_LOG));
}

#[test]
fn second_data_directory_is_refused() {
    let mut world = World::new(Begin::Recovery);
    let disk = world.disk(0);
    disk.create_dir_all(Path::new("/d/data/log")).unwrap();
    assert!(world.start(&disk).unwrap_err().what.contains("both"));
}

#[track_caller]
fn assert_left_to_etcd(world: &mut World, disk: &SimDisk, cause: &str) {
    let failure = world.start(disk).unwrap_err();
    assert!(failure.what.contains(cause), "{failure}");
    assert_eq!(etcd::start(disk, OWN_LOG), Etcd::HasItsData);
    let left = disk.names(Path::new(DATA)).unwrap();
    assert!(left.iter().all(|name| name == "lock"), "{left:?}");
}

#[test]
fn removed_member_is_not_taken_over() {
    let mut world = World::new(Begin::Takeover);
    let disk = SimDisk::new(0);
    etcd::run(&disk, "old", etcd::OWN_ID + 1, OWN_LOG);
    assert_left_to_etcd(&mut world, &disk, "was removed");
}

#[test]
fn room_and_ports_that_go_during_the_search_leave_the_directory_to_etcd() {
    let mut world = World::new(Begin::Takeover);
    let disk = world.disk(0);
    let sim = disk.sim.clone();
    world.meanwhile = Some(Box::new(move || sim.set_capacity(Some(1 << 20))));
    assert_left_to_etcd(&mut world, &disk, "no room for a write");

    let disk = world.disk(0);
    world.ports_pass = 1;
    assert_left_to_etcd(&mut world, &disk, "it is taken");
}

#[test]
fn data_that_fills_the_memory_leaves_the_directory_to_etcd() {
    let mut world = World::new(Begin::Takeover);
    let budget = Budget(1 << 20);
    world.config.memory_bytes = Some(budget.0);
    let disk = SimDisk::new(0);
    // The first length that fits leaves at most a kilobyte for each key to spare.
    let mut lengths = (0..budget.share().data_bytes() / etcd::KEYS)
        .rev()
        .step_by(500);
    lengths.find(|length| {
        etcd::run(&disk, &"v".repeat(*length as usize), etcd::OWN_ID, OWN_LOG);
        let refusal = world.start(&disk).unwrap_err();
        !refusal.what.contains("the data of etcd needs more memory")
    });
    assert_left_to_etcd(&mut world, &disk, "no memory for a write");
}

#[test]
fn start_goes_on_after_a_crash_between_two_drafts() {
    let mut world = World::new(Begin::Founding);
    let disk = world.disk(0);
    world.start(&disk).unwrap();
    let content = Content::of(&disk, world.data()).unwrap();
    world.config.node.data = world.data().to_owned();
    let mut dir = EmptyDir::open(&disk, &world.config, content, None).unwrap();
    dir.remove_draft().unwrap();
    disk.cut_power();
    world.start(&disk).unwrap();
    assert!(world.serve(&disk).is_empty());
}

#[test]
fn node_with_data_looks_only_at_its_own_files() {
    let mut world = World::new(Begin::Takeover);
    let disk = world.disk(0);
    world.start(&disk).unwrap();
    for dir in [
        "/d/default.etcd/member/snap",
        "/other/member/snap",
        "/d/kvd.toml",
    ] {
        disk.create_dir_all(Path::new(dir)).unwrap();
    }
    // Once with the draft, and once with the accepted data.
    for _ in 0..2 {
        world.start(&disk).unwrap();
        assert_eq!(world.serve(&disk).len() as u64, etcd::KEYS);
    }

    let copy = PathBuf::from("/d/member/snap/db/snapshot.db");
    disk.write_new(&copy, b"a restore").unwrap();
    let failure = world.start(&disk).unwrap_err();
    assert_eq!(failure.code, ExitCode::Configuration);
    assert!(failure.what.contains("member/snap/db"), "{failure}");
}
