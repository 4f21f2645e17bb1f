//! Asks the store for the rights of a call, and names a refusal as etcd does.

use kvd_api::access::{Access, Need};
use kvd_api::auth::{Operation, PrincipalRef, Role};
use kvd_api::span::Span;
use kvd_etcd_proto::Error;
use kvd_store::store::Store;
use kvd_store::view::View;
use tonic::{Code, Status};

use super::Call;
use crate::caller::RECHECK_EVERY;
use crate::refusals;

impl Call {
    pub(crate) fn who(&self) -> PrincipalRef<'_> {
        self.user.principal.borrowed()
    }

    /// Checks the caller's right to read keys from a view.
    pub(crate) fn may_read(&self, view: &View, span: &Span) -> Result<(), Status> {
        if view.has_old_keys {
            return Err(catching_up());
        }
        self.authorize(view, Access::of(Need::Read(span.into())))
    }

    /// Lets every client pass that is not held to roles.
    pub(crate) fn require_admin_with_auth(&self, view: &View) -> Result<(), Status> {
        let operation = if view.store.rights().needs_roles(self.who()) {
            Operation::Operate
        } else {
            Operation::Status
        };
        self.authorize(view, Access::new(operation, None))
    }

    /// Decides by the rights in a view.
    pub(crate) fn authorize(&self, view: &View, access: Access<'_>) -> Result<(), Status> {
        let (store, who) = (&view.store, self.who());
        // Old rights cannot tell who has the role `root` either.
        if view.has_old_rights && (who.role != Role::Admin || who.is_anonymous()) {
            return Err(catching_up());
        }
        if self.user.has_only_token && !store.rights().table().is_enabled {
            return Err(refusals::needs_certificate());
        }
        self.admit()?;
        if store.allows(who, access) {
            Ok(())
        } else {
            Err(self.refusal(store, access).into())
        }
    }

    fn admit(&self) -> Result<(), Status> {
        let admitted = self.shared.node.admit(&self.user.principal);
        admitted
            .inspect_err(|refusal| self.note_refusal(&refusal.to_string()))
            .map_err(refusals::of_refusal)
    }

    /// Waits until the owner of the call's token is denied. Other users lose their connection then.
    pub(crate) async fn denial_of_token(&self) -> Status {
        while self.who().has_password() {
            tokio::time::sleep(RECHECK_EVERY).await;
            if let Err(status) = self.admit() {
                return status;
            }
        }
        std::future::pending().await
    }

    fn note_refusal(&self, why: &str) {
        if let Some(trail) = &self.trail {
            trail.refused(Some(&self.user.principal), why);
        }
    }

    /// Makes a refusal by the leader more exact. Libraries log in again only at certain errors.
    pub(crate) async fn explain(&self, status: Status, access: Access<'_>) -> Status {
        if status.code() != Code::PermissionDenied {
            return status;
        }
        // Every write awaits this, and the state of a read would make its task larger.
        match Box::pin(self.view(false)).await {
            Ok(view) => self.refusal(&view.store, access).into(),
            Err(_) => status,
        }
    }

    fn refusal(&self, store: &Store, access: Access<'_>) -> Error {
        let who = self.who();
        let why = store.authorize(who, access).err().map(|it| it.to_string());
        self.note_refusal(why.as_deref().unwrap_or("not authorised"));
        if who.is_anonymous() && store.rights().table().is_enabled {
            return Error::UserEmpty;
        }
        // Only a denial or an ended password takes the status away.
        let has_status = store.allows(who, Access::new(Operation::Status, None));
        if !has_status && store.admit(who).is_ok() {
            Error::InvalidAuthToken
        } else {
            Error::PermissionDenied
        }
    }
}

pub(super) fn catching_up() -> Status {
    Status::unavailable("kvd: this node is catching up after its start")
}
