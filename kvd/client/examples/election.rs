//! A leader election. Start it several times, each with a name as its argument, and stop the
//! leader. `kvctl elect scheduler --show` prints the leader too.

use std::time::Duration;

use kvd_client::{Election, Error, Kv};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let name = std::env::args().nth(1);
    let name = name.unwrap_or(format!("process {}", std::process::id()));
    let election = Kv::from_context("demo")?.election("scheduler");
    tokio::select! {
        () = campaign(&election, &name) => Ok(()),
        ended = observe(&election) => ended,
    }
}

/// Leads whenever it is this program's turn, also after an outage.
async fn campaign(election: &Election, name: &str) {
    loop {
        match election.campaign(name, Duration::from_secs(5)).await {
            Ok(leadership) => {
                println!("I lead, with fencing number {}", leadership.fence());
                leadership.lost().await;
                println!("I have lost the leadership");
            }
            Err(error) => {
                eprintln!("I cannot campaign: {error}");
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        }
    }
}

/// Prints each leader.
async fn observe(election: &Election) -> Result<(), Error> {
    let mut leaders = election.observe();
    loop {
        match leaders.next().await? {
            Some(leader) => println!("the leader is {}", leader.text()?),
            None => println!("nobody leads"),
        }
    }
}
