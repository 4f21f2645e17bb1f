//! The one verifier of chains, for every handshake and every check of a file.
//!
//! webpki reads only the name and the key of a trusted certificate, and not the key usage of an
//! intermediate CA. So each path that it finds must also pass [the rules](rules) for issuers.

pub(crate) mod rules;
pub(crate) mod unfit;

use rustls_pki_types::{CertificateDer, UnixTime};
use webpki::{EndEntityCert, Error, KeyUsage, VerifiedPath, anchor_from_trusted_cert};
use x509_parser::prelude::X509Certificate;

use self::rules::{
    allows_below, flaw_of_intermediate, has_purpose, is_current, is_supported, may_sign,
};
use crate::chain::parsed;
use crate::credentials::provider;
use crate::identity::Identity;
use crate::named::needs_claim;

/// The side of a handshake whose certificate is checked.
#[derive(Clone, Copy)]
pub(crate) enum Side {
    Client,
    Server,
}

/// The certificates to which a chain may lead.
#[derive(Clone, Copy)]
pub(crate) enum Trusted<'a> {
    /// The cluster's own CA file. Its dates count neither for nodes, nor while none of its CAs is in
    /// force. So the end of a CA stops no cluster, and an administrator can still renew it.
    Own(&'a [CertificateDer<'static>]),
    /// A file for other people's programs. Its dates always count, and the owner of one of its CAs
    /// may show that as its own certificate. `openssl req -x509` makes such.
    Foreign(&'a [CertificateDer<'static>]),
    /// Its dates never count. This tells who has signed a chain, and must let nobody in.
    Undated(&'a [CertificateDer<'static>]),
}

impl<'a> Trusted<'a> {
    /// Checks a client's chain at this moment, as [`Trusted::verify`] does.
    pub(crate) fn verify_now(
        self,
        chain: &[CertificateDer<'_>],
    ) -> Result<Vec<CertificateDer<'static>>, Error> {
        let (shown, intermediates) = chain.split_first().ok_or(Error::UnknownIssuer)?;
        self.verify(shown, intermediates, Side::Client, UnixTime::now())
    }

    /// Returns the intermediate CAs that lead to a trusted certificate. A CA that breaks a rule
    /// counts as unknown.
    pub(crate) fn verify(
        self,
        shown: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        side: Side,
        time: UnixTime,
    ) -> Result<Vec<CertificateDer<'static>>, Error> {
        let trusted = self.counting_for(shown, side, time);
        let anchors = trusted.iter().map(|(der, _)| anchor_from_trusted_cert(der));
        let anchors = anchors.collect::<Result<Vec<_>, _>>()?;
        let check = |path: &VerifiedPath<'_>| {
            let depth = path.intermediate_certificates().count();
            // A CA may be in the file twice, with the same name and key.
            let is_short = trusted
                .iter()
                .zip(&anchors)
                .any(|((_, root), anchor)| anchor == path.anchor() && allows_below(root, depth));
            let all_sign = path.intermediate_certificates().all(|issuer| {
                parsed(&issuer.der()).is_some_and(|issuer| flaw_of_intermediate(&issuer).is_none())
            });
            (is_short && all_sign)
                .then_some(())
                .ok_or(Error::UnknownIssuer)
        };
        let usage = match side {
            Side::Client => KeyUsage::client_auth(),
            Side::Server => KeyUsage::server_auth(),
        };
        let is_pinned = matches!(self, Trusted::Foreign(_))
            && trusted.iter().any(|(der, _)| der[..] == shown[..]);
        let algorithms = provider().signature_verification_algorithms.all;
        let leaf = EndEntityCert::try_from(shown)?;
        match leaf.verify_for_usage(
            algorithms,
            &anchors,
            intermediates,
            time,
            usage,
            None,
            Some(&check),
        ) {
            Ok(path) => Ok(path
                .intermediate_certificates()
                .map(|issuer| issuer.der().into_owned())
                .collect()),
            Err(Error::CaUsedAsEndEntity) if is_pinned => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }

    /// The trusted certificates at which the chain of `shown` may end: the issuers, and itself. A
    /// file may have the certificate of a single client or server, which vouches for nobody else.
    pub(crate) fn counting_for(
        self,
        shown: &CertificateDer<'_>,
        side: Side,
        time: UnixTime,
    ) -> Vec<(&'a CertificateDer<'static>, X509Certificate<'a>)> {
        let (all, has_dates) = match self {
            Trusted::Own(all) => (all, !is_node(shown) && has_one_in_force(all, time)),
            Trusted::Foreign(all) => (all, true),
            Trusted::Undated(all) => (all, false),
        };
        all.iter()
            .filter_map(|der| Some((der, parsed(der)?)))
            .filter(|(der, trusted)| {
                let is_shown = der[..] == shown[..] && is_supported(trusted);
                is_shown && has_purpose(trusted, side) || may_sign(trusted, side)
            })
            .filter(|(_, trusted)| !has_dates || is_current(trusted, time))
            .collect()
    }
}

/// Whether one of these certificates could sign for a client at this time.
fn has_one_in_force(trusted: &[CertificateDer<'_>], time: UnixTime) -> bool {
    let mut all = trusted.iter().filter_map(|der| parsed(der));
    all.any(|issuer| is_current(&issuer, time) && may_sign(&issuer, Side::Client))
}

fn is_node(certificate: &CertificateDer<'_>) -> bool {
    needs_claim(certificate)
        || Identity::from_certificate(certificate).is_ok_and(|owner| owner.node_id().is_some())
}
