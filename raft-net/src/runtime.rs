//! tokio for quinn, with timers that do not wake an idle node in vain.

use std::io;
use std::net::UdpSocket;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;

use quinn::{AsyncTimer, AsyncUdpSocket, TokioRuntime};
use tokio::time::{Sleep, sleep_until};

#[derive(Debug)]
pub(crate) struct Runtime;

#[derive(Debug)]
struct Timer(Pin<Box<Sleep>>);

impl quinn::Runtime for Runtime {
    fn new_timer(&self, time: Instant) -> Pin<Box<dyn AsyncTimer>> {
        Box::pin(Timer(Box::pin(sleep_until(time.into()))))
    }

    fn spawn(&self, future: Pin<Box<dyn Future<Output = ()> + Send>>) {
        TokioRuntime.spawn(future);
    }

    fn wrap_udp_socket(&self, socket: UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        TokioRuntime.wrap_udp_socket(socket)
    }

    fn now(&self) -> Instant {
        TokioRuntime.now()
    }
}

impl AsyncTimer for Timer {
    /// A timer of tokio that is only reset still wakes the thread at its former time.
    fn reset(mut self: Pin<&mut Self>, time: Instant) {
        self.0.set(sleep_until(time.into()));
    }

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        Future::poll(self.0.as_mut(), context)
    }
}
