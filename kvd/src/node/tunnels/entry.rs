//! Passes the requests of a client into its tunnel, and the answers back.

use std::error::Error;

use kvd_api::auth::Principal;
use kvd_api::protocol::{RequestFrame, Response, ResponseFrame};
use tokio::sync::mpsc::UnboundedReceiver;

use super::pipe::{Pipe, Receiver, Sender};
use crate::node::outlet::Outlet;

type Ended = Result<(), Box<dyn Error + Send + Sync>>;

/// Opens the tunnel and answers the request `id`. The stream of the client ends with this task.
pub(super) async fn serve(
    pipe: Pipe,
    principal: Principal,
    id: u64,
    requests: UnboundedReceiver<RequestFrame>,
    outlet: Outlet,
) {
    let answer = |body| _ = outlet.send(ResponseFrame { id, body });
    let (receiver, sender) = match pipe.open(principal).await {
        Ok(stream) => stream,
        Err(refusal) => return answer(Response::Refused(refusal)),
    };
    answer(Response::Done);
    let ended = tokio::select! {
        biased;
        ended = pass_answers(receiver, &outlet) => ended,
        ended = pass_requests(requests, sender, &outlet) => ended,
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "tunnel ended");
    }
}

/// The requests are unanswered, so the limits of the client's stream bound their queue.
async fn pass_requests(
    mut requests: UnboundedReceiver<RequestFrame>,
    mut sender: Sender,
    outlet: &Outlet,
) -> Ended {
    while let Some(mut frame) = requests.recv().await {
        // Only this node knows the address and the certificate of the client.
        if let Some(audited) = &outlet.audited {
            audited.begin(&mut frame);
        }
        sender.queue(|buffer| frame.encode_into(buffer))?;
        sender.send_queued().await?;
        sender.shrink();
    }
    Ok(())
}

async fn pass_answers(mut receiver: Receiver, outlet: &Outlet) -> Ended {
    while let Some(bytes) = receiver.next_length().await? {
        let room = if bytes > kvd_account::ALLOWANCE_BYTES {
            outlet.reserve(bytes).await
        } else {
            None
        };
        let frame = receiver.recv().await?.ok_or("an answer is cut")?;
        if !outlet.send(ResponseFrame::decode(&frame)?) {
            break;
        }
        drop((frame, room));
        receiver.shrink();
        outlet.holder.caught_up().await;
    }
    Ok(())
}
