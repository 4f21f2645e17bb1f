//! A leader election. Start it several times, each with a name as its argument, and stop the leader.
//! `kvctl elect scheduler --show` prints the leader too.

use std::time::Duration;

use kvd_client::{Election, Error, Kv};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let name = std::env::args().nth(1);
    let name = name.unwrap_or(format!("process {}", std::process::id()));
    let election = Kv::from_context("demo")?.election("scheduler");
    tokio::try_join!(campaign(&election, &name), observe(&election))?;
    Ok(())
}

/// Leads whenever it is this program's turn.
async fn campaign(election: &Election, name: &str) -> Result<(), Error> {
    loop {
        let leadership = election.campaign(name, Duration::from_secs(5)).await?;
        println!("I lead, with fencing number {}", leadership.fence());
        leadership.lost().await;
        println!("I have lost the leadership");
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
