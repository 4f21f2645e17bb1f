//! One server and one client with mutual TLS: the client's frames come back in upper case.
//!
//! `cargo run -p raft-net --example mtls_echo`

use std::error::Error;

use bytes::Bytes;
use raft_net::pki::Authority;
use raft_net::{
    ClientOptions, ClientStream, ClusterId, Endpoint, FrameError, NetEvent, connect_client,
};

/// Answers all frames that arrived together with one write.
async fn shout(mut client: ClientStream) -> Result<(), FrameError> {
    while let Some(first) = client.receiver.recv().await? {
        let mut answers = vec![Bytes::from(first.to_ascii_uppercase())];
        while let Some(more) = client.receiver.try_recv()? {
            answers.push(Bytes::from(more.to_ascii_uppercase()));
        }
        client.sender.send_all(&answers).await?;
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let authority = Authority::create(ClusterId(0xc0ff_ee42), "example", 1)?;
    let server = authority.node_credentials(1)?;
    let client = authority.client_credentials("ops")?;

    let (endpoint, mut events) = Endpoint::open("127.0.0.1:0".parse()?, server)?;
    let address = endpoint.local_addr().to_string();
    tokio::spawn(async move {
        while let Some(event) = events.recv().await {
            let NetEvent::Client(client) = event else {
                println!("server: {event:?}");
                continue;
            };
            println!("server: {} from {}", client.identity, client.remote);
            tokio::spawn(async move {
                if let Err(error) = shout(client).await {
                    println!("server: the client left: {error}");
                }
            });
        }
    });

    let mut connection =
        connect_client(&address, &client, Some("n1"), &ClientOptions::default()).await?;
    println!("client: connected to {}", connection.server);
    connection
        .sender
        .send_all(&[Bytes::from_static(b"hello"), Bytes::from_static(b"world")])
        .await?;
    for _ in 0..2 {
        let answer = connection.receiver.recv().await?.ok_or("the server left")?;
        println!("client: {}", String::from_utf8_lossy(&answer));
    }
    connection.handle.close().await;

    // A client with a node's certificate is refused.
    let node = authority.node_credentials(2)?;
    match connect_client(&address, &node, None, &ClientOptions::default()).await {
        Ok(_) => return Err("served with the wrong role".into()),
        Err(error) => println!("client: {error}"),
    }
    endpoint.close("done").await;
    Ok(())
}
