//! The directory of `--data-dir`. It has the layout of a node's directory.

use std::fs::DirBuilder;
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};

use kvd_client::{durable_file, node_dir};
use kvd_core::storage::identity;
use raft_log::fs::OsFs;
use raft_net::Access;
use raft_net::pki::{IssuedCertificate, Validity};

use super::given::Given;
use super::{bitnami, refusal};
use crate::config::{EtcdCertificate, Places};
use crate::exit::Failure;
use crate::offline::draft::{belongs_to_etcd, etcd_near};

/// etcd needs a directory here, so a file keeps it from starting with old data or none.
const BAR: &str = "member/snap";
const BAR_TEXT: &str = "kvd has its data in ../data. This file keeps etcd from starting here.\n\
    If you remove it, etcd starts without that data.\n";

pub(super) struct Directory {
    pub(super) path: PathBuf,
    pub(super) places: Places,
    /// The name of the node whose data it has.
    pub(super) owner: Option<String>,
}

impl Directory {
    /// Changes nothing. Fails if the node might serve other data than the user expects.
    pub(super) fn look(given: &Given) -> Result<Directory, Failure> {
        let default = format!("{}.etcd", given.name());
        let path = PathBuf::from(given.text("data-dir").unwrap_or(&default));
        let places = Places::below(&path);
        if node_dir::is_data_dir(&path) || places.config.exists() {
            return Err(refusal("the directory belongs to a node of `kvd run`").in_file(path).with_help("to bring its keys along, start on an empty directory with KVD_CLUSTER_FROM_BACKUP=FILE"));
        }
        let owner = match node_dir::is_data_dir(&places.data) {
            true => Some(identity::look(&OsFs, &places.data)?.name),
            false => None,
        };
        match (&owner, etcd_near(&places.data)) {
            (None, Some(member)) => return Err(belongs_to_etcd(&member)),
            (Some(_), member) if member.is_some() || !path.join(BAR).is_file() => {
                return Err(member_was_changed(&path));
            }
            _ => {}
        }
        // A variable decides between the two defaults, and it may have come or gone.
        let other = if path == Path::new(bitnami::DATA_DIR) {
            &default
        } else {
            bitnami::DATA_DIR
        };
        if owner.is_none() && has_data(Path::new(other)) {
            return Err(refusal(format!("{path:?} has no data, but {other:?} has"))
                .with_help("name that directory with --data-dir, or move it away"));
        }
        Ok(Directory {
            path,
            places,
            owner,
        })
    }

    pub(super) fn create(&self) -> Result<(), Failure> {
        let data = &self.places.data;
        if data
            .metadata()
            .is_ok_and(|it| !Access::Group.allows(it.mode()))
        {
            tracing::warn!("other users have access to {data:?}; close it with chmod 700");
        }
        create_private(&self.path)
    }

    /// Must come before the node has data.
    pub(super) fn lock_etcd_out(&self) -> Result<(), Failure> {
        let file = self.path.join(BAR);
        if file.is_file() {
            return Ok(());
        }
        create_private(&self.path.join("member"))?;
        durable_file::create(&file, BAR_TEXT.as_bytes(), 0o644)
            .map_err(|error| Failure::storage(file, &error))
    }

    /// `None` if the path is too long for a socket, or the volume has none. etcd would start there.
    pub(super) fn socket(&self) -> Option<&Path> {
        // The socket itself may be that of a running node.
        let trial = self.places.socket.with_extension("test");
        let bound = UnixListener::bind(&trial)
            .map(drop)
            .or_else(|error| match error.kind() {
                ErrorKind::AddrInUse => Ok(()),
                _ => Err(error),
            });
        if let Err(error) = bound.and_then(|()| std::fs::remove_file(&trial)) {
            tracing::warn!(%error, "no admin socket in the directory; KVD_NODE_SOCKET names another place");
            return None;
        }
        Some(&self.places.socket)
    }

    /// The certificate of `--auto-tls`, at its place in etcd. It is made once.
    pub(super) fn own_certificate(
        &self,
        hosts: &[String],
        years: u32,
    ) -> Result<EtcdCertificate, Failure> {
        let dir = self.path.join("fixtures/client");
        let files = EtcdCertificate::new(dir.join("cert.pem"), dir.join("key.pem"));
        if !files.cert.exists() {
            create_private(&dir)?;
            let made = IssuedCertificate::self_signed(hosts, Validity::days(years * 365));
            let made = made.map_err(|error| Failure::start("a certificate", &error))?;
            for (file, pem, mode) in [
                (&files.key, made.key_pem, 0o600),
                (&files.cert, made.cert_pem, 0o644),
            ] {
                durable_file::replace(file, pem.as_bytes(), mode)
                    .map_err(|error| Failure::storage(file, &error))?;
            }
        }
        Ok(files)
    }
}

/// Runbooks remove `member` to begin anew, or replace it to restore.
fn member_was_changed(dir: &Path) -> Failure {
    refusal("kvd has data in `data`, but `member` was removed or replaced").in_file(dir).with_help(format!(
        "to give that data up, move `data` away; to keep it, move `member` away, and run there: mkdir member; touch {BAR}"
    ))
}

fn has_data(dir: &Path) -> bool {
    let data = Places::below(dir).data;
    node_dir::is_data_dir(&data) || etcd_near(&data).is_some()
}

fn create_private(dir: &Path) -> Result<(), Failure> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
    created.map_err(|error| Failure::storage(dir, &error))
}
