//! Common serde types come back as they were, or are refused. None stops the node.

use kvd::client::Consistency;
use kvd::kv::command::{Command, Custom};
use kvd::machine::{Json, Key, Never, State, StateMachine, SubmitError, View};
use kvd::node::Node;
use kvd_client::backup::BackupScan;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::support::PATIENCE;

/// Stores the given value or one of its own, with typed keys.
struct Cell<T>(fn() -> T);

impl<T: Serialize + DeserializeOwned + 'static> StateMachine for Cell<T> {
    const NAME: &'static str = "cell";
    type Command = Option<T>;
    type Answer = ();
    type Rejection = Never;
    type Question = ();
    type Reply = Option<T>;

    fn apply(&self, state: &mut State<'_>, given: Option<T>) -> Result<(), Never> {
        let _previous: Option<T> = state.read(&Key::new("cell"));
        state.write(&Key::new("cell"), &given.unwrap_or_else(self.0));
        Ok(())
    }

    fn query(&self, view: &View<'_>, (): ()) -> Option<T> {
        view.read(&Key::new("cell"))
    }
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "type")]
enum Tagged {
    Push { text: String },
}

#[derive(Serialize, Deserialize)]
struct Payment {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    fee: Option<u64>,
    account: u64,
    amounts: Vec<u64>,
}

fn payment() -> Payment {
    Payment {
        fee: None,
        account: 1,
        amounts: vec![500, 1, 9],
    }
}

async fn is_refused<T: Serialize + DeserializeOwned + 'static>(make: fn() -> T, cause: &str) {
    let dir = tempfile::tempdir().expect("a directory");
    let node = Node::open_with(dir.path(), Cell(make)).expect("it starts");
    let cell = node.client(PATIENCE).machine::<Cell<T>>();
    assert!(
        matches!(cell.submit(&Some(make())).await, Err(SubmitError::Unencodable(why)) if why.contains(cause))
    );
    assert!(
        matches!(cell.submit(&None).await, Err(SubmitError::Undone(why)) if why.contains(cause))
    );
    assert!(matches!(cell.ask(&()).await, Ok(None)));
    node.stop().expect("it has not failed");
}

#[tokio::test]
async fn types_that_the_encoding_cannot_carry_are_never_written() {
    is_refused(|| serde_json::json!({ "to": "ops" }), "serde_json::Value").await;
    is_refused(|| Tagged::Push { text: "x".into() }, "(tag)").await;
    is_refused(payment, "skip_serializing_if").await;
}

#[tokio::test]
async fn field_with_a_default_can_be_added_inside_json() {
    #[derive(Default, Serialize, Deserialize)]
    struct Later {
        account: u64,
        #[serde(default)]
        retries: u32,
    }

    let dir = tempfile::tempdir().unwrap();
    let node = Node::open_with(dir.path(), Cell(|| Json(payment()))).unwrap();
    node.client(PATIENCE)
        .machine::<Cell<_>>()
        .submit(&Some(Json(payment())))
        .await
        .unwrap();
    node.stop().unwrap();
    let node = Node::open_with(dir.path(), Cell(Json::<Later>::default)).unwrap();
    let Json(read): Json<Later> = node
        .client(PATIENCE)
        .machine::<Cell<_>>()
        .ask(&())
        .await
        .unwrap()
        .unwrap();
    assert_eq!((read.account, read.retries), (1, 0));
    node.stop().unwrap();
}

#[tokio::test]
async fn summary_of_a_backup_names_the_machine() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open_with(dir.path(), Cell(|| 7_u8)).unwrap();
    let client = node.client(PATIENCE);
    client.machine::<Cell<u8>>().submit(&None).await.unwrap();
    let mut backup = client.backup(Consistency::Local).await.unwrap();
    let mut scan = BackupScan::default();
    while let Some(piece) = backup.next().await.unwrap() {
        scan.push(&piece).unwrap();
    }
    assert_eq!(scan.finish().unwrap().snapshot.machines, ["cell"]);
}

#[derive(Serialize, Deserialize)]
struct Link(Option<Box<Link>>);

fn chain(links: usize) -> Link {
    (0..links).fold(Link(None), |next, _| Link(Some(next.into())))
}

#[tokio::test]
async fn deep_values_stop_no_node() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open_with(dir.path(), Cell(|| chain(65_536))).unwrap();
    let client = node.client(PATIENCE);
    let endless = Custom {
        machine: "cell".to_owned(),
        version: 1,
        command: vec![1; 1_000_000].into(),
    };
    let error = client.write(Command::Custom(endless)).await.unwrap_err();
    assert!(error.to_string().contains("nested too deeply"), "{error}");

    let cell = client.machine::<Cell<Link>>();
    cell.submit(&Some(chain(500))).await.unwrap();
    // The second command loads the deepest value that can be stored.
    cell.submit(&None).await.unwrap();
    cell.submit(&None).await.unwrap();
    let error = cell.ask(&()).await.map(drop).unwrap_err();
    assert!(error.to_string().contains("65536 levels"), "{error}");
    node.stop().unwrap();
}

#[tokio::test]
async fn deep_reply_does_not_end_the_program_that_asked() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open_with(dir.path(), Cell(|| chain(65_000))).unwrap();
    let cell = node.client(PATIENCE).machine::<Cell<Link>>();
    cell.submit(&None).await.unwrap();
    let error = cell.ask(&()).await.map(drop).unwrap_err();
    assert!(error.to_string().contains("nested too deeply"), "{error}");
    node.stop().unwrap();
}
