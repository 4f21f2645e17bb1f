//! Questions to a node from the same process.

use kvd_api::auth::Principal;
use kvd_api::protocol::{Request, Response};
use tokio::sync::{mpsc, oneshot};

use super::clients::connection::Connector;
use super::control::Control;
use super::links::overview::Overview;

/// A cheap handle that makes single requests to a node in the same process. It does not keep the
/// node alive.
#[derive(Clone)]
pub struct Asker {
    pub(super) connector: Connector,
    /// Weak, because the node ends when its last strong sender is dropped.
    pub(super) controls: mpsc::WeakSender<Control>,
}

impl Asker {
    /// Makes a request with the rights of `principal` and waits for the answer; `None` if the node
    /// has ended.
    pub async fn ask(&self, principal: Principal, request: Request) -> Option<Response> {
        self.connector.open(principal).ask(request).await
    }

    /// Asks all members for reports. `None` if the node has ended.
    pub(crate) async fn survey(&self) -> Option<Overview> {
        self.control(Control::Survey).await
    }

    /// Whether the loop still runs. The question does not wait behind requests.
    pub(super) async fn is_alive(&self) -> bool {
        self.control(Control::Ping).await.is_some()
    }

    async fn control<T>(&self, question: fn(oneshot::Sender<T>) -> Control) -> Option<T> {
        let (answer, answered) = oneshot::channel();
        self.controls.upgrade()?.send(question(answer)).await.ok()?;
        answered.await.ok()
    }
}
