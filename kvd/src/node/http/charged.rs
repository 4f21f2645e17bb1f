//! Charges the body of a response to its connection, until the client has taken it.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::body::{Body, Bytes, HttpBody};
use http_body::{Frame, SizeHint};
use kvd_account::{Charge, Holder, Kind};

struct Charged {
    body: Body,
    holder: Arc<Holder>,
    /// For a body that exists already. It may wait behind the answer to an earlier request.
    whole: Option<Charge>,
}

pub(super) fn charged(body: Body, holder: Arc<Holder>) -> Body {
    // Its buffer has grown by doubling.
    let charge = |bytes| holder.charge(Kind::Answer, 2 * bytes as usize);
    let whole = body.size_hint().exact().map(charge);
    Body::new(Charged {
        body,
        holder,
        whole,
    })
}

impl HttpBody for Charged {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = Pin::new(&mut self.body).poll_frame(context);
        let charge = |data: Bytes| {
            let whole = self.whole.take();
            whole
                .unwrap_or_else(|| self.holder.charge(Kind::Answer, data.len()))
                .attach(data)
        };
        frame.map_ok(|frame| frame.map_data(charge))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
