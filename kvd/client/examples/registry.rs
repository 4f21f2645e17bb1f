//! A service registry: registers the address in its argument, and prints all live services.

use std::time::Duration;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let address = std::env::args().nth(1).unwrap_or("127.0.0.1:8080".into());
    let kv = kvd_client::Kv::from_context("demo")?;
    let lease = kv.lease(Duration::from_secs(5)).await?;
    let key = format!("services/{address}");
    kv.put_leased(key, "up", lease.id()).await?;
    let mut services = kv.mirror("services/").await?;
    loop {
        tokio::select! {
            live = services.next() => println!("{:?}", live?),
            () = lease.lost() => return Err("the registration is lost".into()),
        }
    }
}
