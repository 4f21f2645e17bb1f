//! tokio for quinn, with timers that do not wake an idle node in vain, and longer turns.

use std::future::poll_fn;
use std::io;
use std::net::UdpSocket;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Instant;

use quinn::{AsyncTimer, AsyncUdpSocket, TokioRuntime};
use tokio::time::{Sleep, sleep_until};

/// The most polls in one turn of a task: a few milliseconds.
const POLLS_MAX: usize = 64;

#[derive(Debug)]
pub(crate) struct Runtime;

/// Notes that a task was woken.
struct Relay {
    task: Waker,
    is_woken: AtomicBool,
}

#[derive(Debug)]
struct Timer(Pin<Box<Sleep>>);

impl quinn::Runtime for Runtime {
    fn new_timer(&self, time: Instant) -> Pin<Box<dyn AsyncTimer>> {
        Box::pin(Timer(Box::pin(sleep_until(time.into()))))
    }

    fn spawn(&self, future: Pin<Box<dyn Future<Output = ()> + Send>>) {
        tokio::spawn(in_long_turns(future));
    }

    fn wrap_udp_socket(&self, socket: UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        TokioRuntime.wrap_udp_socket(socket)
    }

    fn now(&self) -> Instant {
        TokioRuntime.now()
    }
}

/// Polls a task again at once if it has woken itself.
///
/// In one poll quinn reads for 50 µs or sends 20 packets, and then waits for all other tasks. Among
/// hundreds of busy clients, that would delay the messages of peers by many seconds.
async fn in_long_turns(mut future: Pin<Box<dyn Future<Output = ()> + Send>>) {
    // This is a whole task, so every waker that it is given wakes the same one.
    let task = poll_fn(|context| Poll::Ready(context.waker().clone())).await;
    let is_woken = AtomicBool::new(false);
    let relay = Arc::new(Relay { task, is_woken });
    let waker = Waker::from(relay.clone());
    poll_fn(|_| {
        for _ in 0..POLLS_MAX {
            relay.is_woken.store(false, Ordering::Relaxed);
            let outcome = future.as_mut().poll(&mut Context::from_waker(&waker));
            if outcome.is_ready() || !relay.is_woken.load(Ordering::Relaxed) {
                return outcome;
            }
        }
        Poll::Pending
    })
    .await;
}

impl Wake for Relay {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Relaxed);
        self.task.wake_by_ref();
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn turn_lasts_while_the_task_has_work_but_is_bounded() {
        let (sender, polls) = std::sync::mpsc::channel();
        let mut work = 0..POLLS_MAX + 2;
        let mut task = Box::pin(in_long_turns(Box::pin(poll_fn(move |context| {
            sender.send(()).unwrap();
            if work.next().is_some() {
                context.waker().wake_by_ref();
            }
            Poll::Pending
        }))));
        for expected in [POLLS_MAX, 3, 1] {
            let outcome = task.as_mut().poll(&mut Context::from_waker(Waker::noop()));
            assert!(outcome.is_pending());
            assert_eq!(polls.try_iter().count(), expected);
        }
    }
}
