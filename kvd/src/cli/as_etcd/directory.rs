//! The directory of `--data-dir`. It has the layout of a node's directory.

use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};

use kvd_client::{durable_file, node_dir};
use kvd_core::storage::content::Content;
use kvd_core::storage::identity;
use raft_log::fs::OsFs;
use raft_net::Access;
use raft_net::pki::{IssuedCertificate, Validity};

use super::given::Given;
use super::{bitnami, refusal};
use crate::cli::service::report_progress;
use crate::config::{Config, EtcdCertificate, Places};
use crate::exit::Failure;
use crate::offline::draft::{belongs_to_etcd, etcd_near};
use crate::offline::takeover::layout::{KEPT, Layout, SNAP, WAL, create_private};
use crate::offline::takeover::{Checked, Takeover, files};

pub(super) struct Directory {
    pub(super) path: PathBuf,
    pub(super) places: Places,
    /// The name of the node whose data it has.
    pub(super) owner: Option<String>,
    /// A draft does not count.
    pub(super) has_data: bool,
    pub(super) etcd: Option<Checked>,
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
        let wal = given.text("wal-dir").map_or(path.join(WAL), PathBuf::from);
        let (layout, content) = (Layout(path.clone()), Content::of(&OsFs, &places.data)?);
        let etcd = has_etcd(&layout, &places.data, content, &wal)?
            .then(|| Checked::new(layout, &wal))
            .transpose()?;
        // A variable decides between the two defaults, and it may have come or gone.
        let other = if path == Path::new(bitnami::DATA_DIR) {
            &default
        } else {
            bitnami::DATA_DIR
        };
        if owner.is_none() && etcd.is_none() && has_data(Path::new(other)) {
            return Err(refusal(format!("{path:?} has no data, but {other:?} has"))
                .with_help("name that directory with --data-dir, or move it away"));
        }
        Ok(Directory {
            path,
            places,
            owner,
            has_data: content == Content::Data,
            etcd,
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

    /// Reads the data of etcd, if there is any.
    pub(super) fn take_over(&mut self, config: &Config) -> Result<Option<Takeover>, Failure> {
        let Some(checked) = self.etcd.take() else {
            return Ok(None);
        };
        if config
            .self_start
            .as_ref()
            .is_some_and(|it| it.from_backup.is_some())
        {
            return Err(refusal(
                "KVD_CLUSTER_FROM_BACKUP is set, but the directory has data of etcd",
            )
            .with_help("remove the variable, or use an empty directory"));
        }
        let _progress = report_progress("reading the data of etcd");
        Takeover::begin(checked, config).map(Some)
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
        let mut dir = self.path.join("fixtures/client");
        // Only etcd writes this form, with a key on P-521.
        if std::fs::read_to_string(dir.join("key.pem"))
            .is_ok_and(|it| it.contains("EC PRIVATE KEY"))
        {
            dir.set_file_name("kvd");
            tracing::warn!(
                "kvd cannot use the key that etcd has made; its own certificate is in {dir:?}"
            );
        }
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
        "to give that data up, move `data` away; to keep it, move `member` away, and run there: mkdir member; touch {SNAP}"
    ))
}

fn has_data(dir: &Path) -> bool {
    let data = Places::below(dir).data;
    node_dir::is_data_dir(&data) || etcd_near(&data).is_some()
}

/// Whether there is data of etcd to take over. Fails if the directory leaves that in doubt.
fn has_etcd(layout: &Layout, data: &Path, content: Content, wal: &Path) -> Result<bool, Failure> {
    let (path, near) = (&layout.0, etcd_near(data));
    if content == Content::Data {
        return match near.is_none() && layout.is_barred() {
            true => Ok(false),
            false => Err(member_was_changed(path)),
        };
    }
    match near {
        Some(member) if member != path.join("member") => Err(belongs_to_etcd(&member)),
        _ if layout.is_half_taken() => Ok(true),
        _ if layout.has_kept_files() => Err(refusal(
            "kvd has taken over from etcd here, but has no data",
        )
        .in_file(path)
        .with_help(format!(
            "bring `data` back, or move {KEPT} away to go on without it"
        ))),
        Some(_) => Ok(true),
        None => Ok(!layout.is_barred() && !files(wal, "wal")?.is_empty()),
    }
}
