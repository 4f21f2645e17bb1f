//! Names the CAs that [the verifier](super) does not count, for people.

use rustls_pki_types::{CertificateDer, UnixTime};
use x509_parser::prelude::X509Certificate;

use super::rules::{allows_below, flaw, flaw_of_intermediate, is_current};
use super::{Trusted, has_one_in_force};
use crate::chain::{parsed, path};

/// One sentence for each CA in a file that admits no client. `is_own`: it is the cluster's own CA
/// file. The certificate of a single client or server is no CA, and is left out.
#[must_use]
pub fn unfit_authorities(trusted: &[CertificateDer<'static>], is_own: bool) -> Vec<String> {
    let now = UnixTime::now();
    let has_dates = !is_own || has_one_in_force(trusted, now);
    let describe = |issuer: X509Certificate<'_>| {
        let signs = matches!(issuer.key_usage(), Ok(Some(usage)) if usage.value.key_cert_sign());
        if let Some(why) = flaw(&issuer) {
            return (issuer.is_ca() || signs).then(|| sentence(&issuer, why));
        }
        let (name, dates) = (issuer.subject(), issuer.validity());
        (has_dates && !is_current(&issuer, now)).then(|| {
            format!(
                "the CA \"{name}\" admits no client: it is valid only from {} to {}",
                dates.not_before, dates.not_after
            )
        })
    };
    let all = trusted.iter().filter_map(|der| parsed(der));
    all.filter_map(describe).collect()
}

/// Names the CA for which a chain is refused, if one of them breaks a rule.
#[must_use]
pub fn unfit_issuer(
    chain: &[CertificateDer<'static>],
    trusted: &[CertificateDer<'static>],
) -> Option<String> {
    Trusted::Undated(trusted).verify_now(chain).err()?;
    let all = [std::slice::from_ref(chain.first()?), trusted, &chain[1..]].concat();
    let mut issuers = path(&all, 0).into_iter().skip(1).enumerate();
    issuers.find_map(|(below, at)| {
        let issuer = parsed(&all[at])?;
        let why = if trusted.contains(&all[at]) {
            flaw(&issuer)
        } else {
            flaw_of_intermediate(&issuer)
        };
        let too_deep = (!allows_below(&issuer, below))
            .then_some("its path length does not allow the intermediate CAs of this chain");
        Some(sentence(&issuer, why.or(too_deep)?))
    })
}

fn sentence(issuer: &X509Certificate<'_>, why: &str) -> String {
    format!("the CA \"{}\" does not count: {why}", issuer.subject())
}
