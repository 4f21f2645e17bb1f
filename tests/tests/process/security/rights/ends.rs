//! Crosses every way in with every kind of proof and every way to end it.

mod audit;
mod commands;
mod doors;
mod shares;
mod site;
mod ways;

use std::time::{Duration, SystemTime};

use kvd::node::Proof;
use kvd_api::auth::Credential;
use kvd_tests::Cluster;
use kvd_tests::eventually;
use raft_net::pki::Validity;

use self::site::{Holder, Site};
use self::ways::Way;

const CERTIFICATE: Proof<'static> = Proof::Certificate(&[]);
const FOREIGN: Proof<'static> = Proof::ForeignCertificate(&[]);
const PASSWORD: Proof<'static> = Proof::Password("", Credential::Password(0));

/// Each proof with the ways to end it, and the proof of the next row.
fn row(proof: Proof<'_>) -> (&'static [End], Option<Proof<'static>>) {
    use End::{
        Auth, ClosedHttp, DenyFile, Expiry, Name, NewKey, NewPassword, RetiredCa, RevocationList,
        Serial, User,
    };
    match proof {
        Proof::Certificate(_) => (
            &[Expiry, Name, Serial, User, DenyFile, RetiredCa, NewKey],
            Some(FOREIGN),
        ),
        Proof::ForeignCertificate(_) => (
            &[
                Expiry,
                Name,
                Serial,
                User,
                DenyFile,
                RetiredCa,
                RevocationList,
            ],
            Some(PASSWORD),
        ),
        Proof::Password(..) => (&[Name, User, DenyFile, NewPassword], Some(Proof::PlainHttp)),
        Proof::PlainHttp => (
            &[Auth, ClosedHttp],
            Some(Proof::PlainEtcd { is_admin: true }),
        ),
        Proof::PlainEtcd { .. } => (&[Auth], Some(Proof::AnonymousTls { is_admin: true })),
        Proof::AnonymousTls { .. } => (&[Auth], None),
    }
}

macro_rules! ends {
    ($($(#[$tier:meta])* $test:ident: $end:ident,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq)]
        enum End { $($end),* }

        $(
            #[test]
            $(#[$tier])*
            fn $test() {
                cross(End::$end);
            }
        )*
    };
}

ends! {
    #[ignore = "slow"]
    expired_certificate_is_refused_everywhere: Expiry,
    revoked_name_frees_no_earlier_certificate: Name,
    revoked_serial_number_shuts_out_its_key: Serial,
    removed_user_that_returns_has_no_earlier_proof: User,
    replaced_key_is_refused_everywhere: NewKey,
    deny_file_holds_for_every_proof: DenyFile,
    revocation_list_of_a_foreign_ca_holds: RevocationList,
    retired_ca_is_refused_everywhere: RetiredCa,
    new_password_ends_tokens_everywhere: NewPassword,
    closed_http_ends_callers_without_a_login: ClosedHttp,
    auth_ends_callers_without_a_login: Auth,
}

fn cross(end: End) {
    let site =
        Site::start_with(Cluster::builder().set("etcd", "allow_without_cert", end == End::Auth));
    if !matches!(end, End::Auth | End::ClosedHttp) {
        site.run("auth enable");
    }
    let proofs = std::iter::successors(Some(CERTIFICATE), |proof| row(*proof).1);
    let proofs: Vec<_> = proofs
        .filter(|proof| row(*proof).0.contains(&end))
        .collect();
    assert!(!proofs.is_empty(), "{end:?} ends no proof");
    let (mut holders, mut open) = (Vec::new(), Vec::new());
    for (number, proof) in proofs.into_iter().enumerate() {
        let mut holder = site.holder(&format!("user{number}"), proof);
        if end == End::Expiry {
            let not_after = SystemTime::now() + Duration::from_secs(25);
            holder = site.renewed(
                &holder,
                Validity {
                    not_after,
                    ..Validity::days(1)
                },
            );
        }
        for way in Way::all().filter(|way| way.takes(proof)) {
            let row = format!("{proof:?} over {way:?}");
            let connections = way.open(&site, &holder);
            open.extend(connections.into_iter().map(|it| (row.clone(), it)));
        }
        holders.push(holder);
    }

    for holder in &holders {
        end.carry_out(&site, holder);
    }
    for holder in &holders {
        if matches!(
            end,
            End::Expiry | End::DenyFile | End::RevocationList | End::RetiredCa
        ) {
            eventually("the nodes to notice", || site.ways_in(holder).is_empty());
        }
        assert_eq!(site.ways_in(holder), [], "{:?}", holder.proof);
    }
    site.write_later_secret();
    for (row, mut connection) in open {
        assert!(!connection(), "an open connection is served: {row}");
    }
    site.assert_served(&site.holder("bystander", CERTIFICATE));
}

impl End {
    /// Ends a proof, and then does what must not bring it back.
    fn carry_out(self, site: &Site, holder: &Holder) {
        let (name, is_foreign) = (
            &holder.name,
            matches!(holder.proof, Proof::ForeignCertificate(_)),
        );
        match self {
            End::Expiry => {}
            End::Name => {
                let keyless = if holder.token.is_some() || is_foreign {
                    " --force"
                } else {
                    ""
                };
                site.run(&format!("cert revoke {name}{keyless}"));
                if holder.token.is_none() {
                    site.run(&format!("cert allow {name}"));
                }
            }
            End::Serial => {
                let successor = site.renewed(holder, Validity::days(99));
                site.assert_served(&successor);
                site.run(&format!("cert revoke {}", successor.serial()));
            }
            End::User => {
                site.run(&format!("user remove {name}"));
                site.add_user(name);
                if holder.token.is_none() {
                    site.cluster
                        .kvctl(&["cert", "allow", &holder.serial()])
                        .expect_code(1);
                }
            }
            End::NewKey => {
                site.store(holder);
                site.run(&format!("cert renew --file {name}.pem --new-key"));
            }
            End::DenyFile => site.write_to_nodes("tls/deny", "user0\nuser1\nuser2\n"),
            End::RevocationList => {
                site.write_revocation_list(Some(holder));
                eventually("cert allow to fail", || {
                    site.cluster
                        .kvctl(&["cert", "allow", &holder.serial()])
                        .code
                        == 1
                });
            }
            End::RetiredCa if is_foreign => {
                site.write_to_nodes("clients.pem", &site.cluster.secret("ca.pem"))
            }
            End::RetiredCa => {
                site.run("cert renew --authority");
                let notes = site.run("cert retire --force").stderr;
                assert!(notes.contains(&format!(" {name} (")), "{notes}");
            }
            End::NewPassword => site.set_password(name),
            End::ClosedHttp => drop(site.run("auth http close")),
            End::Auth => drop(site.run("auth enable")),
        }
    }
}
