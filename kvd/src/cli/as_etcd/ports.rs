//! The TCP ports and their TLS, and the TLS of peers.

use std::path::PathBuf;

use kvd_etcd::profile::Scope;
use raft_net::{Access, PeerTls, PortRules};

use super::given::Given;
use super::url::Url;
use super::{directory, flags, refusal};
use crate::config::{EtcdCertificate, EtcdConfig, EtcdPort, OwnCertificate, Trust};
use crate::exit::Failure;

pub(super) const DEFAULT_URL: &str = "http://localhost:2379";

/// A port for each address. An address with both schemes takes both.
pub(super) fn all(given: &Given) -> Result<Vec<EtcdPort>, Failure> {
    let is_split = !given.list("listen-client-http-urls").is_empty();
    let mut ports: Vec<EtcdPort> = Vec::new();
    for (flag, default, scope) in [
        (
            "listen-client-urls",
            Some(DEFAULT_URL),
            if is_split { Scope::Grpc } else { Scope::All },
        ),
        ("listen-client-http-urls", None, Scope::Http),
        ("listen-metrics-urls", None, Scope::Probes),
    ] {
        for url in Url::all(given, flag, default)? {
            let (listen, takes_tls, takes_plain) =
                (url.listen(given, flag)?, url.is_tls, !url.is_tls);
            match ports
                .iter_mut()
                .find(|it| (it.listen, it.scope) == (listen, scope))
            {
                Some(same) => {
                    same.takes_tls |= takes_tls;
                    same.takes_plain |= takes_plain;
                }
                None => ports.push(EtcdPort {
                    listen,
                    takes_plain,
                    takes_tls,
                    scope,
                }),
            }
        }
    }
    Ok(ports)
}

pub(super) fn listener(given: &Given, ports: &[EtcdPort]) -> Result<EtcdConfig, Failure> {
    let mut config = EtcdConfig::new(ports[0].listen);
    config.anonymous_admin = true;
    config.allow_without_tls = ports.iter().any(|it| it.takes_plain);
    if given.text("trusted-ca-file").is_some() || given.is_on("client-cert-auth")? {
        for port in ports
            .iter()
            .filter(|it| it.takes_plain && it.scope != Scope::Probes)
        {
            given.warn(format!(
                "the URL of {} has http, so its clients need no certificate",
                port.listen
            ));
        }
    }
    // etcd does not read the files then.
    if !ports.iter().any(|it| it.takes_tls) {
        return Ok(config);
    }
    config.client_ca = path(given, "trusted-ca-file")?;
    config.allow_without_cert = config.client_ca.is_none();
    config.client_crl = path(given, "client-crl-file")?;
    for (flag, is_set) in [
        ("client-cert-auth", given.is_on("client-cert-auth")?),
        (
            "client-cert-allowed-hostname",
            given.has("client-cert-allowed-hostname"),
        ),
        ("client-crl-file", config.client_crl.is_some()),
    ] {
        if is_set && config.allow_without_cert {
            return Err(given.wrong(flag, "needs --trusted-ca-file"));
        }
    }
    if !given.client_names.is_empty() && config.allow_without_cert {
        return Err(refusal("the key allowed-cn needs trusted-ca-file"));
    }
    let certificate = certificate(given)?;
    if let Some(warning) = Access::Group.warning(&certificate.key) {
        given.warn(warning);
    }
    config.certificate = Some(certificate);
    Ok(config)
}

fn certificate(given: &Given) -> Result<EtcdCertificate, Failure> {
    match (path(given, "cert-file")?, path(given, "key-file")?) {
        (Some(cert), Some(key)) => Ok(EtcdCertificate::new(cert, key)),
        (None, None) if given.is_on("auto-tls")? => Ok(directory::own_certificate(given)),
        _ => Err(refusal(
            "a URL with https needs --cert-file and --key-file, or --auto-tls",
        )),
    }
}

/// What `--auto-tls` wants, if the listener has no other certificate.
pub(super) fn own_certificate(
    given: &Given,
    listener: &EtcdConfig,
) -> Result<Option<OwnCertificate>, Failure> {
    if listener.certificate.is_none() || given.text("cert-file").is_some() {
        return Ok(None);
    }
    let mut urls = Url::all(given, "listen-client-urls", Some(DEFAULT_URL))?;
    urls.extend(Url::all(given, "listen-client-http-urls", None)?);
    let hosts = urls.iter().map(|url| url.host.trim_matches(['[', ']']));
    let years = given.number("self-signed-cert-validity")?.unwrap_or(1);
    Ok(Some(OwnCertificate {
        hosts: hosts.map(str::to_owned).collect(),
        years: years.clamp(1, 1_000) as u32,
    }))
}

/// Warns of each flag for the TLS of peers, whose URLs have `http`.
pub(super) fn warn_of_peer_flags(given: &Given) {
    for flag in flags::all().filter(|flag| flag.name.starts_with("peer-")) {
        if given.text(flag.name).is_some_and(|text| text != "false") {
            given.warn(format!(
                "{} has no effect, because --listen-peer-urls has http",
                given.origin(flag.name)
            ));
        }
    }
}

/// The trust between peers whose URLs have `https`.
pub(super) fn peer_trust(given: &Given) -> Result<Trust, Failure> {
    let (ca, revoked) = (
        path(given, "peer-trusted-ca-file")?,
        path(given, "peer-crl-file")?,
    );
    let (names, hosts) = (
        given.list("peer-cert-allowed-cn"),
        given.list("peer-cert-allowed-hostname"),
    );
    let restricts = revoked.is_some()
        || !names.is_empty()
        || !hosts.is_empty()
        || given.is_on("peer-client-cert-auth")?;
    match (
        path(given, "peer-cert-file")?,
        path(given, "peer-key-file")?,
        ca,
    ) {
        (Some(certificate), Some(key), Some(ca)) => {
            let checks_origin = !given.is_on("peer-skip-client-san-verification")?;
            Ok(Trust::Hosts(
                PeerTls {
                    ca,
                    certificate,
                    key,
                    revoked,
                    names,
                    hosts,
                    checks_origin,
                }
                .into(),
            ))
        }
        (None, None, None) if given.is_on("peer-auto-tls")? && !restricts => Ok(Trust::Anybody),
        _ => Err(refusal(
            "a peer URL with https needs --peer-cert-file, --peer-key-file and --peer-trusted-ca-file, or only --peer-auto-tls",
        )),
    }
}

fn path(given: &Given, flag: &str) -> Result<Option<PathBuf>, Failure> {
    match given.text(flag) {
        // Any other error would print it.
        Some(text) if raft_net::pem::may_have_key(text) => {
            Err(given.wrong(flag, "has a key in place of the name of a file"))
        }
        text => Ok(text.map(PathBuf::from)),
    }
}

pub(super) fn rules(given: &Given) -> Result<PortRules, Failure> {
    let version = |flag| given.one_of(flag, &["TLS1.2", "TLS1.3"]);
    // Go has a second, shorter name for these suites.
    let standard = |name: String| {
        if name.ends_with("POLY1305") {
            name + "_SHA256"
        } else {
            name
        }
    };
    let rules = PortRules {
        has_tls12: version("tls-min-version")? != Some("TLS1.3"),
        has_tls13: version("tls-max-version")? != Some("TLS1.2"),
        suites: given
            .list("cipher-suites")
            .into_iter()
            .map(standard)
            .collect(),
        client_hosts: given.list("client-cert-allowed-hostname"),
    };
    if let Some(name) = rules.suites.iter().find(|it| !it.starts_with("TLS_")) {
        return Err(given.wrong("cipher-suites", format!("has {name:?}, which is no suite")));
    }
    if rules.has_suite() {
        Ok(rules)
    } else {
        Err(refusal(
            "--cipher-suites, --tls-min-version and --tls-max-version leave no suite that kvd has",
        ))
    }
}
