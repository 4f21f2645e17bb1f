//! Work that goes on when its caller gives up.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use tokio::runtime::Handle;

/// Runs work as part of its caller. If it is dropped before the end, a task finishes the work. Few
/// calls are cancelled, so this costs less than a task for each.
pub(crate) struct ToTheEnd<T: Send + 'static>(Option<BoxFuture<'static, T>>);

impl<T: Send + 'static> ToTheEnd<T> {
    pub(crate) fn new(work: impl Future<Output = T> + Send + 'static) -> ToTheEnd<T> {
        ToTheEnd(Some(Box::pin(work)))
    }
}

impl<T: Send + 'static> Future for ToTheEnd<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        // Taken out, so that work that panics is not run again.
        let mut work = self.0.take().expect("a future is not polled after its end");
        let polled = work.as_mut().poll(context);
        if polled.is_pending() {
            self.0 = Some(work);
        }
        polled
    }
}

impl<T: Send + 'static> Drop for ToTheEnd<T> {
    fn drop(&mut self) {
        // Without a runtime the server has ended.
        if let Some(work) = self.0.take()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(work);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn work_ends_although_its_caller_gives_up() {
        let (go_on, may_go_on) = oneshot::channel::<u8>();
        let (end, ended) = oneshot::channel();
        let work = ToTheEnd::new(async { end.send(may_go_on.await).is_ok() });
        assert_eq!(work.now_or_never(), None);
        go_on.send(7).unwrap();
        assert_eq!(ended.await, Ok(Ok(7)));
    }
}
