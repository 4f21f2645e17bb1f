//! The authorities that this user can sign with: those in `ca.pem` whose keys are in `ca.key`.
//!
//! There are two while one replaces the other, the old one first. Nodes keep certificates of the old
//! one, which every client trusts. Clients get certificates of the new one, which every node trusts.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use kvd_api::health::TrustedAuthority;
use kvd_client::durable_file;
use raft_net::pki::{AUTHORITY_DAYS, Authority, CertificateFacts, read_certificate};
use raft_net::{ClusterId, pem, pem_blocks};

use crate::command::trust::Trust;
use crate::exit::ExitCode;
use crate::fault::Fault;

pub(crate) struct Authorities {
    pub(crate) ca_file: PathBuf,
    key_file: PathBuf,
    ca_pem: String,
    /// Never empty.
    all: Vec<Authority>,
}

impl Authorities {
    /// Without `key_file`, the keys are in `ca.key` beside the certificates. The certificate of an
    /// intermediate CA follows its key, or the certificate of the user in `own_file`.
    pub(crate) fn load(
        cluster: ClusterId,
        ca_file: &Path,
        key_file: Option<&Path>,
        own_file: Option<&Path>,
    ) -> Result<Authorities, Fault> {
        let is_named = key_file.is_some();
        let key_file = key_file.map_or_else(|| ca_file.with_file_name("ca.key"), Path::to_owned);
        let wrong = |file: &Path, why: &dyn std::fmt::Display| {
            Fault::usage(format!("{}: {why}", file.display()))
                .with_known("certificates are signed with the private key of the cluster's CA")
                .with_help(
                    "--ca-key FILE; kvctl init wrote it as ca.key. With a shared secret, \
                     set KVD_CLUSTER_SECRET_FILE for cert issue and cert renew --file",
                )
        };
        let read = |file: &Path| pem::read_to_string(file).map_err(|error| wrong(file, &error));
        let ca_pem = read(ca_file)?;
        let own = own_file.map(read).transpose()?.unwrap_or_default();
        // Without the user's file there is no chain.
        let chain = pem::chain(own.as_bytes()).unwrap_or_default();
        if let Some(first) = chain.first() {
            check_signs_itself(&CertificateFacts::of(first)?)?;
        }
        let (issuer, own) = (chain.get(1), certificates_in(&own));
        let keys = [pem_blocks(&read(&key_file)?), own].concat().concat();
        let mut all = Authority::all_from_pem(cluster, &ca_pem, &keys)
            .map_err(|error| wrong(&key_file, &error))?;
        // An authority that is in the file twice must not count as its own successor.
        let mut keys = BTreeSet::new();
        all.retain(|authority| keys.insert(authority.key_pem().to_owned()));
        if all.is_empty() {
            return Err(wrong(
                &key_file,
                &format!("not the key of {}", ca_file.display()),
            ));
        }
        if let ([only], Some(issuer), false) = (&all[..], issuer, is_named)
            && !only.chain_pem().is_empty()
            && !raft_net::pki::is_key_of(only.key_pem(), issuer)
        {
            return Err(wrong(&key_file, &"it belongs to a former intermediate CA")
                .with_help("copy the present key there, or name it with --ca-key"));
        }
        let ca_file = ca_file.to_owned();
        Ok(Authorities {
            ca_file,
            key_file,
            ca_pem,
            all,
        })
    }

    /// The certificates in `ca.pem`, without any key that the file has too.
    pub(crate) fn trusted_pem(&self) -> String {
        certificates_in(&self.ca_pem).concat()
    }

    /// All of them, the old one first.
    pub(crate) fn all(&self) -> &[Authority] {
        &self.all
    }

    /// Signs the certificates of new nodes: the oldest authority that the nodes trust. This
    /// directory may be a copy from before a retirement.
    pub(crate) fn for_new_nodes(&self, trust: &Trust) -> Result<&Authority, Fault> {
        for authority in &self.all {
            if trust.is_common(&describe(&authority.own_pem())?) {
                return Ok(authority);
            }
        }
        let file = self.key_file.display();
        Err(Fault::no(format!("{file} has no key that all nodes trust"))
            .with_known("nothing was changed")
            .with_help("kvctl cert list shows the CAs; use the newest ca.pem and ca.key"))
    }

    /// The certificates in `ca.pem` of all authorities but the newest, with or without a key.
    pub(crate) fn others(&self) -> Result<BTreeMap<TrustedAuthority, String>, Fault> {
        let mut others = BTreeMap::new();
        for block in certificates_in(&self.ca_pem) {
            others.insert(describe(&block)?, block);
        }
        others.remove(&describe(&self.newest().own_pem())?);
        Ok(others)
    }

    /// The authority that was there before a replacement.
    pub(crate) fn oldest(&self) -> &Authority {
        &self.all[0]
    }

    /// Signs the certificates of people and programs.
    pub(crate) fn newest(&self) -> &Authority {
        &self.all[self.all.len() - 1]
    }

    /// Those that the newest one replaces.
    pub(crate) fn replaced(&self) -> &[Authority] {
        &self.all[..self.all.len() - 1]
    }

    /// Renews the certificate of the newest authority for the same key. Returns the new `ca.pem`.
    pub(crate) fn renew_certificate(&mut self) -> Result<String, Fault> {
        self.store_certificates(&self.renewed_pem()?)?;
        Ok(self.ca_pem.clone())
    }

    /// That `ca.pem`, without storing it.
    pub(crate) fn renewed_pem(&self) -> Result<String, Fault> {
        let renewed = self.newest().renewed(AUTHORITY_DAYS)?;
        let all = pem_blocks(&self.ca_pem).concat();
        Ok(all.replace(&self.newest().own_pem(), &renewed.own_pem()))
    }

    /// Creates the next authority, or loads the one of an interrupted replacement. It stays in a
    /// file of its own until all nodes trust it, so that it signs nothing before.
    pub(crate) fn successor(&self, cluster_name: &str) -> Result<Authority, Fault> {
        let chain = self.newest().chain_pem();
        if !chain.is_empty() && !chain.starts_with(&self.newest().own_pem()) {
            return Err(Fault::usage(
                "the key of an intermediate CA cannot replace the CA above it",
            )
            .with_help("kvctl cert renew, without --authority, renews the certificates"));
        }
        let (file, cluster) = (self.successor_file(), self.newest().cluster());
        match &pem_blocks(&read_or_empty(&file)?)[..] {
            [] => {}
            // It was adopted, so its key is stored with the others.
            [_, key] if key == self.newest().key_pem() => {}
            [certificate, key] => return Ok(Authority::from_pem(cluster, certificate, key)?),
            _ => {
                let what = format!("{} is not a certificate with its key", file.display());
                return Err(Fault::usage(what).with_help("move the file away"));
            }
        }
        // Certificates refer to their authority by its name, so each one has another.
        let name = format!("{cluster_name}-{:08x}", rand::random::<u32>());
        let new = Authority::create(cluster, &name, AUTHORITY_DAYS)?;
        write(&file, &[new.ca_pem(), new.key_pem()].concat(), 0o600)?;
        Ok(new)
    }

    /// Makes the successor the newest authority. The key is written first: without its certificate
    /// it has no effect.
    pub(crate) fn adopt(&mut self, successor: &Authority) -> Result<(), Fault> {
        add_key(&self.key_file, successor.key_pem())?;
        self.store_certificates(&(pem_blocks(&self.ca_pem).concat() + successor.ca_pem()))?;
        let file = self.successor_file();
        fs::remove_file(&file).map_err(|error| failed(&file, &error))
    }

    /// Removes the certificates of all authorities but the newest, and moves their keys into a file
    /// of their own, which is returned.
    pub(crate) fn forget_replaced(&mut self) -> Result<PathBuf, Fault> {
        let retired = self.key_file.with_added_extension("retired");
        let mut keys = pem_blocks(&read_or_empty(&self.key_file)?);
        for old in self.replaced() {
            add_key(&retired, old.key_pem())?;
            keys.retain(|block| block != old.key_pem());
        }
        self.store_certificates(&self.newest().own_pem())?;
        write(&self.key_file, &keys.concat(), 0o600)?;
        Ok(retired)
    }

    pub(crate) fn store_certificates(&mut self, pem: &str) -> Result<(), Fault> {
        let stored = durable_file::update(&self.ca_file, pem.as_bytes(), 0o644);
        stored.map_err(|error| failed(&self.ca_file, &error))?;
        *self = Authorities::load(
            self.newest().cluster(),
            &self.ca_file,
            Some(&self.key_file),
            None,
        )?;
        Ok(())
    }

    fn successor_file(&self) -> PathBuf {
        self.key_file.with_added_extension("next")
    }
}

/// Refuses to sign for a cluster on an own CA. Its nodes take no certificate with an id.
pub(crate) fn check_signs_itself(member: &CertificateFacts) -> Result<(), Fault> {
    let Some(cluster) = member.cluster_name() else {
        return Ok(());
    };
    let what = format!("cluster {cluster} runs on your own CA, which issues all its certificates");
    let help = format!("a client needs the URI kvd://{cluster}/client/NAME from a CA below ca.crt");
    Err(Fault::usage(what)
        .with_known("nothing was changed")
        .with_help(help))
}

fn certificates_in(text: &str) -> Vec<String> {
    let mut blocks = pem_blocks(text);
    blocks.retain(|it| {
        !matches!(
            pem::certificates(it.as_bytes()),
            Err(pem::PemError::Missing(_))
        )
    });
    blocks
}

/// The authority whose certificate is the first one in a PEM text.
pub(crate) fn describe(pem: &str) -> Result<TrustedAuthority, Fault> {
    let facts = CertificateFacts::of(&read_certificate(pem)?)?;
    Ok(TrustedAuthority::new(
        &facts.common_name,
        facts.key_fingerprint,
    ))
}

/// Adds a key to those in a file, unless it is there already.
fn add_key(file: &Path, key: &str) -> Result<(), Fault> {
    let mut keys = pem_blocks(&read_or_empty(file)?);
    if !keys.iter().any(|present| present == key) {
        keys.push(key.to_owned());
    }
    write(file, &keys.concat(), 0o600)
}

fn read_or_empty(file: &Path) -> Result<String, Fault> {
    match pem::read_to_string(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(String::new()),
        read => read.map_err(|error| failed(file, &error)),
    }
}

fn write(file: &Path, text: &str, mode: u32) -> Result<(), Fault> {
    durable_file::replace(file, text.as_bytes(), mode).map_err(|error| failed(file, &error))
}

fn failed(file: &Path, error: &std::io::Error) -> Fault {
    Fault::new(ExitCode::Internal, format!("{}: {error}", file.display()))
}
