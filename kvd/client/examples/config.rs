//! A configuration that follows a prefix. Change it with `kvctl set config/workers 8`.

use kvd_client::{Error, Kv, Snapshot};

struct Config {
    greeting: String,
    workers: u32,
}

impl Config {
    /// A snapshot shows one revision, so settings that a transaction has changed arrive together.
    fn read(keys: &Snapshot) -> Result<Config, Error> {
        let greeting = keys.get("config/greeting");
        let workers = keys.get("config/workers");
        Ok(Config {
            greeting: greeting.map_or(Ok("hello"), |it| it.text())?.to_owned(),
            workers: workers.map_or(Ok(4), |it| it.json())?,
        })
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let kv = Kv::from_context("demo")?;
    let mut keys = kv.mirror("config/").await?;
    loop {
        match Config::read(&keys.next().await?) {
            Ok(config) => println!("greeting: {}, workers: {}", config.greeting, config.workers),
            Err(error) => eprintln!("the change is ignored: {error}"),
        }
    }
}
