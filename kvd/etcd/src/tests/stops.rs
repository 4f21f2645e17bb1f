//! The end of a server.

use std::time::Duration;

use tokio::io::AsyncReadExt as _;

use super::served::with_server;
use crate::Phase;

#[test]
fn only_an_orderly_stop_closes_connections() {
    for is_orderly in [false, true] {
        with_server(async |server| {
            let mut connection = server.connect();
            if is_orderly {
                server.0.enter(Phase::Stopped);
            } else {
                server.0.stop();
            }
            let end = tokio::time::timeout(Duration::from_secs(5), connection.read_u8()).await;
            assert_eq!(end.is_ok(), is_orderly);
        });
    }
}
