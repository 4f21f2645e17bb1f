//! Files as people save, join and damage them.

use std::time::SystemTime;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use raft_net::pem::{self, PemError};
use raft_net::pki::CertificateFacts;
use raft_net::{CertificateDer, Credentials, Foreign};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, SanType};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Certificate,
    Key,
    List,
}

struct Block {
    kind: Kind,
    der: Vec<u8>,
    pem: String,
}

fn day(year: i32) -> SystemTime {
    rcgen::date_time_ymd(year, 1, 1).into()
}

fn params(name: &str, end_year: i32) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_after = day(end_year).into();
    if name == "leaf" {
        params.subject_alt_names = vec![SanType::URI("kvd://prod/client/app".try_into().unwrap())];
    } else {
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    }
    params
}

fn ca(name: &str) -> Issuer<'static, KeyPair> {
    Issuer::new(params(name, 2400), KeyPair::generate().unwrap())
}

/// A leaf, its issuer, their root, the key of the leaf, another key, and two lists.
fn blocks() -> Vec<Block> {
    let (root, issuer, key) = (ca("root"), ca("issuer"), KeyPair::generate().unwrap());
    let block = |kind, der: &[u8], pem| Block {
        kind,
        der: der.to_vec(),
        pem,
    };
    let chain = [
        params("leaf", 2300).signed_by(&key, &issuer),
        params("issuer", 2200).signed_by(issuer.key(), &root),
        params("root", 2400).self_signed(root.key()),
    ];
    let list = rcgen::CertificateRevocationListParams {
        this_update: day(2020).into(),
        next_update: day(2021).into(),
        crl_number: 1.into(),
        issuing_distribution_point: None,
        revoked_certs: Vec::new(),
        key_identifier_method: rcgen::KeyIdMethod::Sha256,
    };
    let lists = [&root, &issuer].map(|it| list.signed_by(it).unwrap());
    let other = KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap();
    let mut all = Vec::from(
        chain
            .map(Result::unwrap)
            .map(|it| block(Kind::Certificate, it.der(), it.pem())),
    );
    all.extend([key, other].map(|it| block(Kind::Key, it.serialized_der(), it.serialize_pem())));
    all.extend(lists.map(|it| block(Kind::List, it.der(), it.pem().unwrap())));
    all
}

const HABITS: [fn(&str) -> String; 10] = [
    |text| format!("\nURI:http://ca.example/{}.crl\n{text}", "Pki/".repeat(20)),
    |text| text.replace('\n', "\t\n"),
    |text| format!("\n{}\n{text}", "0aF1".repeat(16)),
    |it| format!("Bag Attributes\n    friendlyName: Büro\n---\n{it}the end\n"),
    |it| it.lines().flat_map(|line| [" \t", line, " \n"]).collect(),
    |it| it.replace('\n', "\n\n"),
    |it| it.replace('\n', "\r\n"),
    |it| it.replace('\n', "\r"),
    |it| it.trim_end().to_owned(),
    |it| format!("\u{feff}{it}"),
];

const ACCIDENTS: [fn(&str) -> String; 17] = [
    |text| format!("# no newline{}", text.replace('\n', "")),
    |text| format!("# no newline{}", text.replace('\n', " ")),
    |text| text.replace(' ', "\u{a0}"),
    |text| text.replace(' ', "\t"),
    |text| text.replace("-----", "----- "),
    |text| text.replace("BEGIN", "begin").replace("END", "end"),
    |text| {
        text.lines()
            .filter(|line| !line.contains('-'))
            .flat_map(|line| [line, "\n"])
            .collect()
    },
    |it| it.replace('\n', " "),
    |it| it.replace('\n', "\\n"),
    |it| it.replace('\n', ""),
    |it| it.replacen('\n', "", 1),
    |it| it.replacen("-----\n", "", 1),
    |it| it.replace("-----", "----"),
    |text| text.replace("-----", "—–"),
    |it| {
        it.replace("BEGIN ", "BEGIN OLD ")
            .replace("END ", "END OLD ")
    },
    |it| it.replace(it.lines().nth(2).unwrap(), ""),
    |it| format!("# no newline{it}"),
];

/// UTF-8, and both orders of UTF-16 with their marks.
const ENCODINGS: [fn(&str) -> Vec<u8>; 3] = [
    |text| text.into(),
    |text| utf16(text, u16::to_le_bytes),
    |text| utf16(text, u16::to_be_bytes),
];

fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    let marked = format!("\u{feff}{text}");
    marked.encode_utf16().flat_map(to_bytes).collect()
}

fn saved(text: &str, encode: fn(&str) -> Vec<u8>, rng: &mut StdRng) -> Vec<u8> {
    let habits = HABITS.iter().filter(|_| rng.random_bool(0.3));
    encode(&habits.fold(text.to_owned(), |text, habit| habit(&text)))
}

/// A cut leaves at least the first or the last line, or the header of DER.
fn damaged(block: &Block, encode: fn(&str) -> Vec<u8>, rng: &mut StdRng) -> Vec<u8> {
    let (pem, der) = (&block.pem, &block.der);
    match rng.random_range(0..7) {
        0 => der.clone(),
        1 => der[..rng.random_range(16..der.len())].to_vec(),
        2 => saved(&pem[..rng.random_range(30..pem.len())], encode, rng),
        3 => saved(&pem[rng.random_range(0..pem.len() - 30)..], encode, rng),
        4 => saved(pem, *ENCODINGS.choose(rng).unwrap(), rng),
        _ => saved(&ACCIDENTS.choose(rng).unwrap()(pem), encode, rng),
    }
}

fn read(kind: Kind, file: &[u8]) -> Result<Vec<Vec<u8>>, PemError> {
    Ok(match kind {
        Kind::Certificate => pem::certificates(file)?
            .iter()
            .map(|it| it.to_vec())
            .collect(),
        Kind::Key => pem::keys(file)?
            .iter()
            .map(|it| it.secret_der().to_vec())
            .collect(),
        Kind::List => pem::revocation_lists(file)?
            .iter()
            .map(|it| it.to_vec())
            .collect(),
    })
}

fn assert_no_key(told: &str, blocks: &[Block]) {
    let keys = blocks.iter().filter(|it| it.kind == Kind::Key);
    for line in keys
        .flat_map(|it| it.pem.lines())
        .filter(|it| !it.starts_with('-'))
    {
        for part in line.as_bytes().chunks_exact(8) {
            let numbers = format!("{part:?}").replace(['[', ']'], "");
            assert!(
                !told.contains(str::from_utf8(part).unwrap()) && !told.contains(&numbers),
                "{told}"
            );
        }
    }
}

#[test]
fn file_gives_all_its_blocks_or_is_refused() {
    let (blocks, path) = (blocks(), tempfile::NamedTempFile::new().unwrap());
    let chain: Vec<_> = blocks[..3]
        .iter()
        .map(|it| CertificateDer::from(&it.der[..]))
        .collect();
    for seed in 0..300 {
        let (rng, mut order) = (&mut StdRng::seed_from_u64(seed), Vec::from_iter(&blocks));
        order.shuffle(rng);
        let victim = (seed % 4 != 0).then(|| rng.random_range(0..order.len()));
        let encode = *ENCODINGS.choose(rng).unwrap();
        let parts = order.iter().enumerate().map(|(at, block)| match victim {
            Some(victim) if victim == at => damaged(block, encode, rng),
            _ if seed % 7 == 0 => block.der.clone(),
            _ => saved(&block.pem, encode, rng),
        });
        let file: Vec<_> = parts.flatten().collect();

        for kind in [Kind::Certificate, Kind::Key, Kind::List] {
            let all: Vec<_> = order
                .iter()
                .filter(|it| it.kind == kind)
                .map(|it| it.der.clone())
                .collect();
            match read(kind, &file) {
                Ok(found) => assert!(found == all, "seed {seed}: {} of {kind:?}", found.len()),
                Err(error) => assert!(victim.is_some(), "seed {seed}: {error}"),
            }
        }
        let loaded = Credentials::from_pem(blocks[2].pem.as_bytes(), &file, &file);
        match &loaded {
            Ok(it) => assert!(
                it.issued_chain() == chain && it.expires() == day(2200),
                "seed {seed}"
            ),
            Err(error) => assert!(victim.is_some(), "seed {seed}: {error}"),
        }
        std::fs::write(&path, &file).unwrap();
        let lists = Foreign::default().with_revocation_lists(path.path());
        assert!(
            lists.iter().all(|it| it.revocation_lists().len() == 2),
            "seed {seed}"
        );
        assert_no_key(
            &format!("{loaded:?} {lists:?} {:?}", CertificateFacts::of_pem(&file)),
            &blocks,
        );
    }
}

#[test]
fn file_that_ends_within_a_block_is_refused() {
    let list = blocks().remove(5).pem;
    for cut in "-----BEGIN ".len()..list.trim_end().len() {
        let file = [&list, &list[..cut]].concat();
        assert_eq!(
            read(Kind::List, file.as_bytes()),
            Err(PemError::Cut),
            "{cut}"
        );
    }
}

#[test]
fn block_in_another_encoding_is_refused() {
    let list = blocks().remove(5).pem;
    for (first, second) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
        let file = [ENCODINGS[first](&list), ENCODINGS[second](&list)].concat();
        assert_eq!(read(Kind::List, &file), Err(PemError::Encoding));
    }
    let with_odd_blanks = ENCODINGS[1](&list.replace(' ', "\u{a0}"));
    let file = [list.as_bytes(), &with_odd_blanks].concat();
    assert_eq!(read(Kind::List, &file), Err(PemError::Encoding));
    let unmarked = &ENCODINGS[1](&list)[2..];
    assert_eq!(read(Kind::List, unmarked), Err(PemError::Encoding));
}

#[test]
fn block_that_is_encoded_once_more_is_refused() {
    let list = blocks().remove(5).pem;
    let file = format!("{list}{}\n", BASE64_STANDARD.encode(&list));
    assert_eq!(read(Kind::List, file.as_bytes()), Err(PemError::Stray));
}

#[test]
fn invalid_bytes_may_stand_around_a_block_but_not_in_it() {
    let Block { der, pem, .. } = blocks().remove(3);
    let with_umlaut_at = |at| [&pem.as_bytes()[..at], b"\xfc\n", &pem.as_bytes()[at..]].concat();
    assert_eq!(read(Kind::Key, &with_umlaut_at(0)), Ok(vec![der]));
    assert_eq!(
        read(Kind::Key, &with_umlaut_at(40)),
        Err(PemError::Damaged(1))
    );
}

#[test]
fn only_blocks_that_hide_no_certificate_are_passed_over() {
    let Block { der, pem, .. } = blocks().remove(0);
    let beside = |label| {
        let file = format!("{pem}-----BEGIN {label}-----\nAAAA\n-----END {label}-----\n");
        read(Kind::Certificate, file.as_bytes())
    };
    for label in [
        "EC PARAMETERS",
        "ENCRYPTED PRIVATE KEY",
        "PUBLIC KEY",
        "NEW CERTIFICATE REQUEST",
    ] {
        assert_eq!(beside(label), Ok(vec![der.clone()]), "{label}");
    }
    for label in ["PKCS7", "TRUSTED CERTIFICATE"] {
        assert_eq!(beside(label), Err(PemError::Unknown(2)), "{label}");
    }
}

#[test]
fn block_in_comments_does_not_count() {
    let blocks = blocks();
    let comments: String = blocks[1]
        .pem
        .lines()
        .flat_map(|line| ["# ", line, "\n"])
        .collect();
    let comments =
        comments + "# paste between -----BEGIN CERTIFICATE----- and -----END CERTIFICATE-----\n";
    let found = read(Kind::Certificate, (comments + &blocks[2].pem).as_bytes());
    assert_eq!(found.unwrap(), [blocks[2].der.clone()]);
}

#[test]
fn only_a_verified_intermediate_prolongs_a_chain() {
    let (root, issuer, forger) = (ca("root"), ca("issuer"), ca("root"));
    let trusted = [params("root", 2100).self_signed(root.key()).unwrap().into()];
    let leaf = params("leaf", 2300)
        .signed_by(forger.key(), &issuer)
        .unwrap();
    let end = |above: [(i32, &Issuer<'_, KeyPair>); 2]| {
        let [a, b] = above.map(|(year, by)| {
            params("issuer", year)
                .signed_by(issuer.key(), by)
                .unwrap()
                .into()
        });
        CertificateFacts::of_chain(&[leaf.der().clone(), a, b], &trusted)
            .unwrap()
            .validity
            .not_after
    };
    assert_eq!(end([(2020, &root), (2200, &root)]), day(2200));
    assert_eq!(end([(2150, &root), (2200, &root)]), day(2200));
    assert_eq!(end([(2250, &forger), (2200, &root)]), day(2200));
    assert_eq!(end([(2250, &forger), (2020, &root)]), day(2020));
}
