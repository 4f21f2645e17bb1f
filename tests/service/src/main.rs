//! The command line of the service.
#![forbid(unsafe_code)]

use std::ffi::OsString;
use std::io::Write;
use std::net::SocketAddr;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use raft_net::ClusterId;
use raft_net::pki::{AUTHORITY_DAYS, Authority};
use raft_service::client::Client;
use raft_service::names::Command;
use raft_service::{MEMBERS, Result, server};

const USAGE: &str = "usage: raft-service init DIR IP:PORT IP:PORT IP:PORT
       raft-service serve DIR/nID
       raft-service add DIR/client NAME...
       raft-service list DIR/client";

#[tokio::main(worker_threads = 1)]
async fn main() -> ExitCode {
    let args = std::env::args_os().skip(1).map(OsString::into_string);
    let Ok(args) = args.collect::<std::result::Result<Vec<_>, _>>() else {
        return fail("an argument is not UTF-8");
    };
    let result = match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["init", dir, first, second, third] => init(Path::new(dir), [first, second, third]),
        ["serve", dir] => server::serve(Path::new(dir)).await,
        ["add", dir, _, ..] => call(dir, args[2..].iter().cloned().map(Command::Add)).await,
        ["list", dir] => call(dir, [Command::List]).await,
        _ => Err(USAGE.into()),
    };
    result.map_or_else(fail, |()| ExitCode::SUCCESS)
}

fn fail(error: impl std::fmt::Display) -> ExitCode {
    eprintln!("{error}");
    ExitCode::FAILURE
}

/// Makes a directory for each member and one for clients. The key of the authority is not kept.
fn init(dir: &Path, addresses: [&str; 3]) -> Result<()> {
    for (place, address) in addresses.iter().enumerate() {
        if !address.parse().is_ok_and(|it: SocketAddr| it.port() > 0) {
            return Err(format!("{address} is not an IP address with a port").into());
        }
        if addresses[..place].contains(address) {
            return Err(format!("{address} is given twice").into());
        }
    }
    let days = AUTHORITY_DAYS;
    let authority = Authority::create(ClusterId(rand::random()), "names", days)?;
    let mut owners = vec![("client".to_owned(), authority.issue_client("client", days)?)];
    for id in MEMBERS {
        let name = format!("n{id}");
        owners.push((name.clone(), authority.issue_node(&name, id, days, &[])?));
    }
    for (name, certificate) in owners {
        authority.save_credentials(&certificate, &dir.join(&name))?;
        std::fs::write(dir.join(name).join("addresses"), addresses.join("\n"))?;
    }
    Ok(())
}

async fn call(dir: &str, commands: impl IntoIterator<Item = Command>) -> Result<()> {
    let mut client = Client::load(Path::new(dir))?;
    for command in commands {
        for name in client.call(&command, Duration::from_secs(10)).await? {
            writeln!(std::io::stdout(), "{name}")?;
        }
    }
    Ok(())
}
