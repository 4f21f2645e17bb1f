//! Makes calls over gRPC, and discards their answers without decoding them.

use std::future::poll_fn;
use std::sync::Arc;

use http_body_util::{BodyExt as _, Full};
use kvd_etcd_proto::client::tonic::body::Body;
use kvd_etcd_proto::client::tonic::client::GrpcService;
use kvd_etcd_proto::client::tonic::transport::{Channel, Endpoint};
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use super::{Ended, Job, Shared, etcd};

pub(super) async fn converse(shared: &Arc<Shared>) -> Result<(), Ended> {
    let endpoint = Endpoint::from_shared(format!("http://{}", shared.address))?;
    let channel = endpoint
        .initial_stream_window_size(64 << 10)
        .connect()
        .await?;
    let reader = Arc::new(Mutex::new(()));
    loop {
        let call = |_| call(shared.clone(), channel.clone(), reader.clone());
        let calls: JoinSet<_> = (0..shared.crowd.burst).map(call).collect();
        let have_failed = calls.join_all().await.iter().all(Result::is_err);
        if have_failed || shared.crowd.job == Job::Watch {
            return Ok(());
        }
        shared.rest().await;
    }
}

/// The calls of a connection take turns at one `reader`, so that they share its pace.
async fn call(
    shared: Arc<Shared>,
    mut channel: Channel,
    reader: Arc<Mutex<()>>,
) -> Result<(), Ended> {
    let (method, body) = etcd::call(&shared);
    let request = http::Request::post(method.path())
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(Body::new(Full::new(body)))?;
    poll_fn(|context| channel.poll_ready(context)).await?;
    let mut answer = channel.call(request).await?.into_body();
    while let Some(frame) = answer.frame().await {
        if let Ok(bytes) = frame?.into_data() {
            let _turn = reader.lock().await;
            shared.digest(bytes.len()).await;
        }
    }
    Ok(())
}
