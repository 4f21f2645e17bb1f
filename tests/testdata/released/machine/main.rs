//! Lets a node apply each of the [`cases`] in the directory `node`, and writes their results and
//! its last status into `kept`. `make-machine` builds it with the crates of a release.

mod cases;

use std::fs;
use std::time::Duration;

use kvd::kv::command::{Command, Custom};
use kvd::machine::StateMachine as _;
use kvd::node::Node;
use kvd_store::machine::codec;

use self::cases::{Case, Cases, REFUSED, SOUND, UNSOUND};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let node = Node::open_with("node", Cases)?;
    let client = node.client(Duration::from_secs(30));
    let mut results = Vec::new();
    let plain: &[Case] = &[Case::Plain];
    for case in [plain, &SOUND, &UNSOUND, &REFUSED, plain].concat() {
        let custom = Custom {
            machine: Cases::NAME.to_owned(),
            version: Cases::VERSION,
            command: codec::encode(&case)?.into(),
        };
        results.push(client.write(Command::Custom(custom)).await?);
    }
    let cluster = client.cluster_status().await;
    let status = cluster.answers().next().ok_or("the node did not answer")?;
    fs::write("kept/status.json", serde_json::to_vec(status)?)?;
    fs::write("kept/results.json", serde_json::to_vec(&results)?)?;
    Ok(node.stop()?)
}
