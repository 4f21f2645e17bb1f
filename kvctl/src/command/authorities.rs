//! The authorities that this user can sign with: those in `ca.pem` whose keys are in `ca.key`.
//!
//! There are two while one replaces the other, the old one first. Nodes keep certificates of the old
//! one, which every client trusts. Clients get certificates of the new one, which every node trusts.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use kvd_client::durable_file;
use raft_net::pki::{AUTHORITY_DAYS, Authority};
use raft_net::{ClusterId, pem_blocks};

use crate::exit::ExitCode;
use crate::fault::Fault;

pub(super) struct Authorities {
    pub(super) ca_file: PathBuf,
    key_file: PathBuf,
    ca_pem: String,
    /// Never empty.
    all: Vec<Authority>,
}

impl Authorities {
    /// Without `key_file`, the keys are in `ca.key` beside the certificates.
    pub(super) fn load(
        cluster: ClusterId,
        ca_file: &Path,
        key_file: Option<&Path>,
    ) -> Result<Authorities, Fault> {
        let key_file = key_file.map_or_else(|| ca_file.with_file_name("ca.key"), Path::to_owned);
        let wrong = |file: &Path, why: &dyn std::fmt::Display| {
            Fault::usage(format!("{}: {why}", file.display()))
                .with_known("certificates are signed with the private key of the cluster's CA")
                .with_help("--ca-key FILE; kvctl cluster init wrote it as ca.key")
        };
        let read = |file: &Path| fs::read_to_string(file).map_err(|error| wrong(file, &error));
        let ca_pem = read(ca_file)?;
        let all = Authority::all_from_pem(cluster, &ca_pem, &read(&key_file)?)
            .map_err(|error| wrong(&key_file, &error))?;
        if all.is_empty() {
            return Err(wrong(
                &key_file,
                &format!("not the key of {}", ca_file.display()),
            ));
        }
        let ca_file = ca_file.to_owned();
        Ok(Authorities {
            ca_file,
            key_file,
            ca_pem,
            all,
        })
    }

    /// Signs the certificates of nodes.
    pub(super) fn oldest(&self) -> &Authority {
        &self.all[0]
    }

    /// Signs the certificates of people and programs.
    pub(super) fn newest(&self) -> &Authority {
        &self.all[self.all.len() - 1]
    }

    /// Those that the newest one replaces.
    pub(super) fn replaced(&self) -> &[Authority] {
        &self.all[..self.all.len() - 1]
    }

    /// Renews the certificate of the newest authority for the same key. Returns the new `ca.pem`.
    pub(super) fn renew_certificate(&mut self) -> Result<String, Fault> {
        let renewed = self.newest().renewed(AUTHORITY_DAYS)?;
        let all = pem_blocks(&self.ca_pem).concat();
        self.store_certificates(&all.replace(&self.newest().own_pem(), &renewed.own_pem()))?;
        Ok(self.ca_pem.clone())
    }

    /// Creates the next authority, or loads the one of an interrupted replacement. It stays in a
    /// file of its own until all nodes trust it, so that it signs nothing before.
    pub(super) fn successor(&self, cluster_name: &str) -> Result<Authority, Fault> {
        let (file, cluster) = (self.successor_file(), self.newest().cluster());
        let stored = match fs::read_to_string(&file) {
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            read => read.map_err(|error| failed(&file, &error))?,
        };
        if let [certificate, key] = &pem_blocks(&stored)[..]
            && key != self.newest().key_pem()
        {
            return Ok(Authority::from_pem(cluster, certificate, key)?);
        }
        // Certificates refer to their authority by its name, so each one has another.
        let name = format!("{cluster_name}-{:08x}", rand::random::<u32>());
        let new = Authority::create(cluster, &name, AUTHORITY_DAYS)?;
        write(&file, &[new.ca_pem(), new.key_pem()].concat(), 0o600)?;
        Ok(new)
    }

    /// Makes the successor the newest authority. The key is written first: without its certificate
    /// it has no effect.
    pub(super) fn adopt(&mut self, successor: &Authority) -> Result<(), Fault> {
        let keys = self.all.iter().chain([successor]).map(Authority::key_pem);
        write(&self.key_file, &keys.collect::<String>(), 0o600)?;
        self.store_certificates(&(pem_blocks(&self.ca_pem).concat() + successor.ca_pem()))?;
        let file = self.successor_file();
        fs::remove_file(&file).map_err(|error| failed(&file, &error))
    }

    /// Removes the certificates and keys of the replaced authorities.
    pub(super) fn forget_replaced(&mut self) -> Result<(), Fault> {
        let mut blocks = pem_blocks(&self.ca_pem);
        blocks.retain(|block| self.replaced().iter().all(|old| old.own_pem() != *block));
        self.store_certificates(&blocks.concat())?;
        write(&self.key_file, self.newest().key_pem(), 0o600)
    }

    fn store_certificates(&mut self, pem: &str) -> Result<(), Fault> {
        write(&self.ca_file, pem, 0o644)?;
        *self = Authorities::load(self.newest().cluster(), &self.ca_file, Some(&self.key_file))?;
        Ok(())
    }

    fn successor_file(&self) -> PathBuf {
        self.key_file.with_added_extension("next")
    }
}

fn write(file: &Path, text: &str, mode: u32) -> Result<(), Fault> {
    durable_file::replace(file, text.as_bytes(), mode).map_err(|error| failed(file, &error))
}

fn failed(file: &Path, error: &std::io::Error) -> Fault {
    Fault::new(ExitCode::Internal, format!("{}: {error}", file.display()))
}
