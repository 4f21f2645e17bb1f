//! What a machine writes is read back as it was, or refused.
#![expect(deprecated, reason = "the untyped calls are tested too")]

use std::cell::Cell;
use std::collections::{HashMap, HashSet};
use std::fmt::Debug;

use kvd_api::auth::Role;
use kvd_api::command::Command;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde::Deserialize;

use super::codec::faithful;
use super::*;

/// Accepts only a command that is equal to its value, and that it reads back after a write.
struct Expects<T>(T);

impl<T: Serialize + DeserializeOwned + PartialEq + Send + Sync + 'static> StateMachine
    for Expects<T>
{
    const NAME: &'static str = "expects";
    type Command = T;
    type Answer = bool;
    type Rejection = Never;
    type Question = ();
    type Reply = ();

    fn apply(&self, state: &mut State<'_>, command: T) -> Result<bool, Never> {
        let key = Key::new("k");
        state.write(&key, &command);
        Ok(command == self.0 && state.read(&key) == Some(command))
    }

    fn query(&self, _: &View<'_>, (): ()) {}
}

macro_rules! types {
    ($($item:item)*) => {$(#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)] $item)*};
}

types! {
    /// Each variant is a serde type around further ones, so a tree stands for a composed type.
    enum Tree {
        Number(u64),
        Float(f64),
        Text(String),
        Set(HashSet<u8>),
        Twice(Option<Option<u8>>),
        List(Vec<Tree>),
        Map(HashMap<u8, Tree>),
        Json(Json<Box<Tree>>),
        Tagged(Tagged),
        Untagged(Untagged),
        Flat(Flat),
        Shifted(Shifted),
        Gap {
            #[serde(default, skip_serializing_if = "Option::is_none")]
            fee: Option<u64>,
            rest: Box<Tree>,
        },
        Unread {
            #[serde(skip_deserializing)]
            fee: u64,
            rest: Box<Tree>,
        },
        Pair(
            #[serde(skip_serializing_if = "Option::is_none")] Option<u64>,
            Box<Tree>,
        ),
    }
    #[serde(tag = "type")]
    enum Tagged { One { rest: Box<Tree> } }
    #[serde(untagged)]
    enum Untagged { Small(u8), Large(u64) }
    struct Flat { #[serde(flatten)] inner: HashMap<String, Tree> }
    #[expect(dead_code, reason = "it shifts the numbers of the other variants")]
    enum Shifted { #[serde(skip)] Hidden, Debit, Credit }
}

fn trees() -> impl Strategy<Value = Tree> {
    let leaf = prop_oneof![
        (0..4u64).prop_map(Tree::Number),
        prop_oneof![any::<f64>(), Just(f64::INFINITY)].prop_map(Tree::Float),
        ".{0,3}".prop_map(Tree::Text),
        any::<HashSet<u8>>().prop_map(Tree::Set),
        any::<Option<Option<u8>>>().prop_map(Tree::Twice),
        (0..512u64).prop_map(|it| Tree::Untagged(Untagged::Large(it))),
        Just(Tree::Shifted(Shifted::Debit)),
    ];
    leaf.prop_recursive(4, 16, 2, |inner| {
        (0..8, prop::option::of(0..3u64), inner.clone(), inner).prop_map(
            |(kind, fee, one, other)| {
                let rest = Box::new(one);
                match kind {
                    0 => Tree::List(vec![*rest, other]),
                    1 => Tree::Map([(1, *rest), (2, other)].into()),
                    2 => Tree::Json(Json(rest)),
                    3 => Tree::Tagged(Tagged::One { rest }),
                    4 => Tree::Flat(Flat {
                        inner: [("a".into(), other)].into(),
                    }),
                    5 => Tree::Gap { fee, rest },
                    6 => Tree::Unread {
                        fee: fee.unwrap_or(0),
                        rest,
                    },
                    _ => Tree::Pair(fee, rest),
                }
            },
        )
    })
}

/// Returns whether the command was taken.
fn arrives_or_is_refused<T>(command: &T) -> bool
where
    T: Serialize + DeserializeOwned + PartialEq + Clone + Debug + Send + Sync + 'static,
{
    let is_taken = codec::encode_checked(command).is_ok();
    assert!(
        !is_taken || Alone::new(Expects(command.clone())).submit(command) == Ok(true),
        "{command:?}"
    );
    is_taken
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(1),
        ..ProptestConfig::with_cases(2_000)
    })]

    #[test]
    fn command_is_refused_or_apply_gets_an_equal_one(tree in trees()) {
        arrives_or_is_refused(&tree);
        arrives_or_is_refused(&Json(tree));
    }

    #[test]
    fn untyped_check_takes_the_values_that_come_back(tree in trees()) {
        prop_assert_eq!(store_takes(&tree), codec::encode_checked(&tree).is_ok());
    }

    #[test]
    fn checked_bytes_are_those_of_a_release(tree in trees(), rest: (i8, i128, char, f32, bool)) {
        let value = (tree, rest);
        if let Ok(bytes) = codec::encode_checked(&value) {
            prop_assert_eq!(Ok(bytes), codec::encode(&value));
        }
    }
}

#[test]
fn refusal_names_the_attribute_and_json_carries_the_type() {
    let rest = || Box::new(Tree::Set((0..50).collect()));
    assert!(arrives_or_is_refused(&Tree::Map(
        (0..50).map(|it| (it, *rest())).collect()
    )));
    for (tree, attribute) in [
        (
            Tree::Gap {
                fee: None,
                rest: rest(),
            },
            "(skip_serializing_if)] on the field fee",
        ),
        (Tree::Tagged(Tagged::One { rest: rest() }), "(tag)"),
        (Tree::Untagged(Untagged::Small(1)), "(untagged)"),
        (
            Tree::Flat(Flat {
                inner: HashMap::new(),
            }),
            "(flatten)",
        ),
        (Tree::Shifted(Shifted::Debit), "(skip)"),
    ] {
        let error = codec::encode_checked(&tree).unwrap_err().to_string();
        assert!(error.contains(attribute), "{error}");
        assert!(arrives_or_is_refused(&Json(tree)));
    }
}

/// Whether the untyped `store` of version 7 takes a value after a load of its type.
fn store_takes<T: Serialize + DeserializeOwned>(value: &T) -> bool {
    faithful::encode_for(value, Some(faithful::is_readable::<T>), true).is_ok()
}

/// Runs a function as its only command.
struct Runs(fn(&mut State<'_>));

impl StateMachine for Runs {
    const NAME: &'static str = "runs";
    type Command = ();
    type Answer = ();
    type Rejection = Never;
    type Question = ();
    type Reply = ();

    fn apply(&self, state: &mut State<'_>, (): ()) -> Result<(), Never> {
        self.0(state);
        Ok(())
    }

    fn query(&self, _: &View<'_>, (): ()) {}
}

/// Applies commands as in the log of release 0.1.2.
fn in_version_7<M: StateMachine>(machine: M) -> Alone<M> {
    let guard = Command::Guard {
        unix_ms: 0,
        closes_http: false,
    };
    let mut alone = Alone::new(machine);
    let mut programs = alone.store.programs().clone();
    programs.checks_always = false;
    alone.store = alone.store.with_machines(programs);
    alone.apply(Role::Internal, &guard);
    alone
}

#[test]
fn entry_before_the_guard_stores_what_a_release_stores() {
    let gap = Runs(|state| {
        state.store(
            "k",
            &Tree::Gap {
                fee: None,
                rest: Tree::Number(7).into(),
            },
        );
        assert_eq!(state.get("k").unwrap()[..], [12, 0, 7]);
    });
    let mut alone = Alone::new(Runs(gap.0));
    alone.store = alone.store.with_machines(gap.into());
    assert_eq!(alone.submit(&()), Ok(()));
}

#[test]
#[should_panic(expected = "the command is undone")]
fn load_of_an_unreadable_type_stops_no_node() {
    let blind = Runs(|state| {
        state.store("k", &Untagged::Small(1));
        state.load::<Untagged>("k").unwrap();
    });
    Alone::new(blind).submit(&()).unwrap();
}

#[test]
#[should_panic(expected = "#[serde(skip)] on a variant")]
fn untyped_store_of_version_7_refuses_a_shifted_variant() {
    let machine = Runs(|state| {
        let mut all: Vec<Option<Tree>> = state.load("k").unwrap_or_default();
        all.extend([Some(Tree::Number(1)), Some(Tree::Shifted(Shifted::Debit))]);
        state.store("k", &all);
    });
    in_version_7(machine).submit(&()).unwrap();
}

#[test]
fn untyped_store_of_version_7_takes_variants_with_several_names() {
    types! {
        enum Named {
            #[serde(alias = "a", alias = "z")] Aliased,
            #[serde(rename(serialize = "out"))] Renamed,
            Plain,
            #[serde(other)] Other,
        }
    }
    let machine = Runs(|state| {
        let all = [Named::Aliased, Named::Renamed, Named::Plain, Named::Other];
        state.load::<[Named; 4]>("k");
        state.store("k", &all);
        assert_eq!(state.load("k"), Some(all));
    });
    assert_eq!(in_version_7(machine).submit(&()), Ok(()));
}

#[test]
fn shifted_variant_is_found_behind_an_alias_and_in_another_case() {
    types! {
        #[expect(dead_code, reason = "it shifts the numbers of the other variants")]
        #[serde(rename_all(serialize = "lowercase"))]
        enum Order { #[serde(alias = "Created")] New, #[serde(skip)] Draft, Paid, Refunded }
    }
    assert!(store_takes(&Order::New) && !store_takes(&Order::Paid));
}

#[test]
fn shifted_variant_is_found_beside_an_enum_of_the_same_name() {
    types! { #[serde(rename = "Shifted")] enum Sound { Debit, Credit } }
    assert!(!store_takes(&(Sound::Credit, Shifted::Debit)));

    types! { #[serde(rename = "Shifted")] enum Turned { Credit, Debit } }
    assert!(store_takes(&(Sound::Credit, Turned::Debit)));
}

#[test]
fn shifted_variant_is_found_beside_an_enum_that_reads_only_numbers() {
    #[derive(Serialize)]
    enum Numbered {
        Only,
    }
    impl<'de> serde::de::Visitor<'de> for Numbered {
        type Value = Numbered;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("a variant")
        }

        fn visit_enum<A: serde::de::EnumAccess<'de>>(self, access: A) -> Result<Self, A::Error> {
            access.variant::<u32>().map(|_| self)
        }
    }
    impl<'de> Deserialize<'de> for Numbered {
        fn deserialize<D: serde::Deserializer<'de>>(source: D) -> Result<Self, D::Error> {
            source.deserialize_enum("Numbered", &["Only"], Numbered::Only)
        }
    }
    assert!(store_takes(&Numbered::Only) && !store_takes(&(Numbered::Only, Shifted::Debit)));
}

#[test]
fn enum_that_is_read_as_a_number_does_not_affect_the_next_one() {
    types! {
        #[serde(from = "u8")] enum Level { Low }
        enum Risk { High, Low }
    }
    impl From<u8> for Level {
        fn from(_: u8) -> Level {
            Level::Low
        }
    }
    assert!(store_takes(&(Level::Low, Risk::High)) && !store_takes(&(Level::Low, Shifted::Debit)));
}

#[test]
fn map_that_is_written_with_other_pairs_is_refused() {
    fn inverted<S: serde::Serializer>(map: &HashMap<u8, u8>, target: S) -> Result<S::Ok, S::Error> {
        target.collect_map(map.iter().map(|(key, value)| (value, key)))
    }
    types! { struct Next(#[serde(serialize_with = "inverted")] HashMap<u8, u8>); }
    assert!(!arrives_or_is_refused(&Next(
        [(1, 2), (2, 3), (3, 1)].into()
    )));
}

fn swapped<S: serde::Serializer>(pair: &(u64, u64), target: S) -> Result<S::Ok, S::Error> {
    (pair.1, pair.0).serialize(target)
}

types! { #[derive(Eq, Hash)] struct Point(#[serde(serialize_with = "swapped")] (u64, u64)); }

#[test]
fn tuple_that_is_written_in_another_order_is_refused() {
    assert!(!arrives_or_is_refused(&Point((52, 13))));
    assert!(!arrives_or_is_refused(&[Point((1, 2)), Point((2, 1))]));
    assert!(!arrives_or_is_refused(&(
        Point((1, 2)),
        "x".repeat(100_000)
    )));
    let edges = HashMap::from([(Point((1, 2)), 10), (Point((2, 1)), 20)]);
    assert!(!arrives_or_is_refused(&edges));
}

#[test]
fn field_that_moves_between_two_skipped_ones_is_found() {
    types! {
        #[derive(Default)]
        struct Early { #[serde(skip_serializing)] a: u8, b: u8, #[serde(skip_deserializing)] c: u8 }
        #[derive(Default)]
        struct Late { #[serde(skip_deserializing)] a: u8, b: u8, #[serde(skip_serializing)] c: u8 }
        #[derive(Default)]
        struct Renamed { #[serde(rename(serialize = "x"), alias = "y")] a: u8, b: u8 }
    }
    assert!(
        !store_takes(&Early::default())
            && !store_takes(&Late::default())
            && store_takes(&Renamed::default())
    );
}

#[test]
#[should_panic(expected = "#[serde(skip)] on a variant")]
fn untyped_store_of_version_7_checks_a_value_behind_a_reference() {
    let machine = Runs(|state| {
        state.load::<Shifted>("k");
        state.store("k", &&Shifted::Debit);
    });
    in_version_7(machine).submit(&()).unwrap();
}

#[test]
fn tagged_struct_is_refused_without_a_decoder() {
    types! {
        #[serde(tag = "type")] struct Event { number: u8 }
        struct User { name: String }
    }
    let error = faithful::encode_for(&Event { number: 1 }, None, false).unwrap_err();
    assert!(error.to_string().contains("(tag)"), "{error}");
    assert!(
        faithful::encode_for(
            &User {
                name: "User".into()
            },
            None,
            false
        )
        .is_ok()
    );
}

#[test]
fn deep_value_is_checked_without_overflowing_the_stack() {
    types! { struct Link(Option<Box<Link>>, Shifted); }
    let last = Link(None, Shifted::Debit);
    let list = (0..8_000).fold(last, |next, _| Link(Some(next.into()), Shifted::Debit));
    let shape = faithful::encode_for(&list, None, true).unwrap();
    assert!(shape.outline.unwrap().is_misread::<Link>(&shape.bytes));
}

#[test]
fn untyped_store_of_version_7_serializes_once() {
    struct Drains(Cell<Vec<u8>>);
    impl Serialize for Drains {
        fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            serializer.collect_seq(self.0.take())
        }
    }
    let machine = Runs(|state| {
        state.store("k", &Drains(vec![1, 2].into()));
        assert_eq!(state.load("k"), Some(vec![1u8, 2]));
    });
    assert_eq!(in_version_7(machine).submit(&()), Ok(()));
}

#[test]
fn untyped_store_of_version_7_takes_an_empty_field_that_is_only_read() {
    types! { struct Marked { #[serde(skip_serializing)] mark: (), number: u8 } }
    let machine = Runs(|state| {
        state.load::<Marked>("k");
        state.store(
            "k",
            &Marked {
                mark: (),
                number: 1,
            },
        );
    });
    assert_eq!(in_version_7(machine).submit(&()), Ok(()));
}

#[test]
fn untyped_store_of_version_7_tells_types_of_one_name_apart() {
    let machine = Runs(|state| {
        {
            types! { struct Row(u8); }
            state.load::<Row>("short");
        }
        types! { struct Row(u8, u8); }
        state.store("long", &Row(1, 2));
    });
    assert_eq!(in_version_7(machine).submit(&()), Ok(()));
}

#[test]
fn simulator_sees_what_a_namesake_reads_differently() {
    types! {
        struct Row { from: u32, to: u32 }
        #[serde(rename = "Row")] struct Aliased { #[serde(alias = "z")] from: u32, to: u64 }
        #[serde(rename = "Row")] struct Swapped { to: u32, from: u32 }
        #[serde(rename = "Row")] struct Signed { from: i32, to: u32 }
        #[serde(rename = "Row")] struct Moved { from: u32, to: i32 }
        #[serde(rename = "Row")] struct Short { from: i8, to: u32 }
        #[serde(rename_all(serialize = "camelCase"))] struct Camel { two_words: u8 }
        enum Side { Debit, Credit }
        #[serde(rename = "Side")] enum Turned { Credit, Debit }
    }
    fn differs<T: DeserializeOwned>(value: &impl Serialize) -> bool {
        let shape = faithful::encode_for(value, None, true).unwrap();
        shape.outline.unwrap().seems_misread::<T>(&shape.bytes)
    }
    let row = Row { from: 1, to: 2 };
    assert!(!differs::<Aliased>(&row) && differs::<Swapped>(&row) && differs::<Signed>(&row));
    let signed = Signed { from: 1, to: 2 };
    assert!(differs::<Moved>(&signed) && differs::<Short>(&signed));
    assert!(!differs::<Camel>(&Camel { two_words: 1 }));
    for side in [Side::Debit, Side::Credit] {
        assert!(!differs::<Side>(&side) && differs::<Turned>(&side));
    }
}

#[test]
fn prefix_is_read_from_both_ends_and_deleted_alone() {
    const JOBS: Prefix<u32> = Prefix::new("job/");
    let machine = Runs(|state| {
        ["job", "job0"]
            .into_iter()
            .for_each(|key| state.put(key, "x"));
        (0..300u32).for_each(|it| state.write(&JOBS.key(format!("{it:03}")), &it));
        let mut jobs = state.read_all(&JOBS).map(|(_, job)| job);
        assert_eq!((jobs.next_back(), jobs.next()), (Some(299), Some(0)));
        assert!(jobs.rev().eq((1..299).rev()));
        assert_eq!(
            (state.delete_prefix("job/"), state.count(&KeyRange::All)),
            (300, 2)
        );
    });
    assert_eq!(Alone::new(machine).submit(&()), Ok(()));
}

#[test]
fn field_that_is_neither_written_nor_read_is_taken() {
    types! {
        struct Row {
            #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")] note: Option<u8>,
            number: u8,
        }
        struct Crossed {
            #[serde(skip_serializing_if = "Option::is_none")] fee: Option<u8>,
            #[serde(skip_deserializing)] tip: Option<u8>,
        }
    }
    let row = |note| Row { note, number: 1 };
    assert!(arrives_or_is_refused(&row(None)) && store_takes(&row(None)));
    assert!(!arrives_or_is_refused(&row(Some(1))) && !store_takes(&row(Some(1))));
    let crossed = Crossed {
        fee: None,
        tip: Some(1),
    };
    assert!(!arrives_or_is_refused(&crossed) && !store_takes(&crossed));
}

#[test]
fn struct_that_is_written_under_another_name_is_not_taken_for_its_namesake() {
    types! {
        #[serde(rename(serialize = "Wire"))] struct Row { from: u8, to: u8 }
        #[serde(rename = "Row")] struct Short { number: u8 }
    }
    assert!(store_takes(&(Short { number: 1 }, Row { from: 2, to: 3 })));
}

types! {
    #[serde(into = "[u8; 2]", from = "[u8; 2]")] struct Couple(HashSet<u8>);
}

impl From<[u8; 2]> for Couple {
    fn from(both: [u8; 2]) -> Couple {
        Couple(both.into())
    }
}

impl From<Couple> for [u8; 2] {
    fn from(couple: Couple) -> [u8; 2] {
        Vec::from_iter(couple.0).try_into().expect("two members")
    }
}

#[test]
fn set_that_is_written_as_a_tuple_is_taken() {
    assert!((1..100).all(|it| arrives_or_is_refused(&Couple::from([0, it]))));
    let long = |it| (Couple::from([0, it]), "x".repeat(100_000));
    assert!((1..40).all(|it| arrives_or_is_refused(&long(it))));
}

#[test]
fn set_does_not_hide_a_swapped_tuple_beside_it() {
    for member in 1..20 {
        let beside = |pair| (Couple::from([0, member]), Point(pair));
        assert!(arrives_or_is_refused(&beside((7, 7))));
        assert!(!arrives_or_is_refused(&beside((52, 13))));
    }
}

#[test]
fn gap_is_refused_if_its_struct_is_read_under_another_name() {
    types! {
        #[serde(rename(serialize = "Wire"))]
        struct Pay {
            #[serde(skip_serializing_if = "Option::is_none")] fee: Option<u8>,
            to: u8,
            rest: Vec<u8>,
        }
    }
    assert!(!store_takes(&Pay {
        fee: None,
        to: 0,
        rest: vec![1, 9]
    }));
}
