//! The CAs of a company. Each counts its serial numbers, and common names are host names.

use std::cell::Cell;
use std::time::{Duration, SystemTime};

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, SanType};

use super::Site;

pub(super) struct Ca {
    pub(super) pem: String,
    /// Its own serial number.
    pub(super) serial: u64,
    pub(super) next_serial: Cell<u64>,
    name: String,
    issuer: Issuer<'static, KeyPair>,
}

pub(super) fn in_days(days: u64) -> SystemTime {
    SystemTime::now() + Duration::from_secs(days * 86_400)
}

fn params(common_name: &str, serial: u64, end: SystemTime) -> CertificateParams {
    let mut params = CertificateParams::default();
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    params.serial_number = Some(serial.into());
    params.not_after = end.into();
    params
}

impl Ca {
    pub(super) fn new(name: &str, above: Option<&Ca>, end: SystemTime) -> Ca {
        Ca::changed(name, above, end, |_| ())
    }

    /// A CA whose certificate differs from the usual one.
    pub(super) fn changed(
        name: &str,
        above: Option<&Ca>,
        end: SystemTime,
        change: fn(&mut CertificateParams),
    ) -> Ca {
        let serial = above.map_or(1, Ca::take_serial);
        let (mut params, key) = (
            params(name, serial, end),
            KeyPair::generate().expect("a key"),
        );
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        change(&mut params);
        let signed = above.map_or_else(
            || params.self_signed(&key),
            |it| params.signed_by(&key, &it.issuer),
        );
        Ca {
            pem: signed.expect("a CA").pem(),
            serial,
            next_serial: Cell::new(serial << 8),
            name: name.to_owned(),
            issuer: Issuer::new(params, key),
        }
    }

    /// A root with the same name and key, and without any fault.
    pub(super) fn plain_pem(&self) -> String {
        let mut params = params(&self.name, self.serial, in_days(99));
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.self_signed(self.issuer.key()).expect("a CA").pem()
    }

    fn take_serial(&self) -> u64 {
        self.next_serial.replace(self.next_serial.get() + 1)
    }

    /// Writes `NAME.key` and a backdated `NAME.pem`, and returns the serial number.
    pub(super) fn issue(&self, site: &Site, name: &str, owner: Option<&str>) -> u64 {
        site.write(
            &format!("{name}.key"),
            KeyPair::generate().expect("a key").serialize_pem(),
        );
        self.sign_for(
            site,
            name,
            owner,
            [SystemTime::now() - Duration::from_secs(600), in_days(90)],
        )
    }

    /// Writes `NAME.pem` for the same key. It begins at this moment.
    pub(super) fn sign(
        &self,
        site: &Site,
        name: &str,
        owner: Option<&str>,
        end: SystemTime,
    ) -> u64 {
        self.sign_for(site, name, owner, [SystemTime::now(), end])
    }

    pub(super) fn sign_for(
        &self,
        site: &Site,
        name: &str,
        owner: Option<&str>,
        [start, end]: [SystemTime; 2],
    ) -> u64 {
        let serial = self.take_serial();
        let mut params = params(&format!("{name}.example.com"), serial, end);
        params.not_before = start.into();
        let text = |it: &str| it.try_into().expect("ASCII");
        let uri = owner.map(|it| SanType::URI(text(&format!("kvd://prod/{it}"))));
        let hosts = ["node.kvd", "*.node.kvd"].map(|it| SanType::DnsName(text(it)));
        params.subject_alt_names.extend(uri);
        if owner == Some("node") {
            params.subject_alt_names.extend(hosts);
        }
        let key = KeyPair::from_pem(&site.read(&format!("{name}.key"))).expect("a key");
        let signed = params.signed_by(&key, &self.issuer).expect("a certificate");
        site.write(&format!("{name}.pem"), signed.pem() + &self.pem);
        serial
    }

    /// A revocation list in PEM.
    pub(super) fn list(&self, serials: &[u64], next_update: SystemTime) -> String {
        let this_update = rcgen::date_time_ymd(2020, 1, 1);
        let entry = |serial: &u64| rcgen::RevokedCertParams {
            serial_number: (*serial).into(),
            revocation_time: this_update,
            reason_code: None,
            invalidity_date: None,
        };
        let list = rcgen::CertificateRevocationListParams {
            this_update,
            next_update: next_update.into(),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(entry).collect(),
            key_identifier_method: rcgen::KeyIdMethod::Sha256,
        };
        list.signed_by(&self.issuer)
            .and_then(|it| it.pem())
            .expect("a list")
    }
}
