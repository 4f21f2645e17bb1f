//! The one place that decides rights.

use std::sync::Arc;

use kvd_api::access::{Access, Need};
use kvd_api::auth::{self, Operation, PrincipalRef, Role};
use kvd_api::protocol::Refusal;

use super::refusal::Lack;
use super::{Allowed, Rights};
use crate::store::Store;

impl Store {
    /// Users, roles and denied clients.
    pub fn rights(&self) -> &Rights {
        &self.rights
    }

    /// As [`Store::rights`], for keeping them without the keys.
    pub fn shared_rights(&self) -> Arc<Rights> {
        self.rights.clone()
    }

    /// Decides whether a principal has the right to an access. Nodes ask when they answer a request,
    /// and when they apply a command.
    ///
    /// The decision may depend only on the arguments and on replicated state, because all replicas
    /// must apply a command alike.
    ///
    /// # Errors
    /// [`Refusal::NotAuthorised`], which names the missing right.
    pub fn authorize(&self, who: PrincipalRef<'_>, access: Access<'_>) -> Result<(), Refusal> {
        self.decide(who, access)
            .map_err(|why| Refusal::NotAuthorised { why })
    }

    /// As [`Store::authorize`], without the work of a text.
    pub fn allows(&self, who: PrincipalRef<'_>, access: Access<'_>) -> bool {
        self.check(who, access).is_ok()
    }

    /// Refuses a client that is denied. This is all that a node which may lag behind can say about a
    /// request: the client may have got a right, or a password, a moment ago.
    ///
    /// # Errors
    /// [`Refusal::NotAuthorised`].
    pub fn admit(&self, who: PrincipalRef<'_>) -> Result<(), Refusal> {
        self.rights.admit(who)
    }

    /// As [`Store::authorize`], with the reason alone.
    pub(crate) fn decide(&self, who: PrincipalRef<'_>, access: Access<'_>) -> Result<(), String> {
        self.check(who, access)
            .map_err(|lack| self.rights.explain(who, lack))
    }

    fn check<'a>(&self, who: PrincipalRef<'_>, access: Access<'a>) -> Result<(), Lack<'a>> {
        let (rights, operation) = (&*self.rights, access.operation);
        rights.check_denial(who)?;
        rights.check_password(who)?;
        let as_role = |role| {
            if auth::may(PrincipalRef { role, ..who }, operation) {
                Ok(())
            } else {
                Err(Lack::Operation(operation))
            }
        };
        if rights.denials.is_closed_to(who) && operation != Operation::Status {
            return Err(Lack::OpenHttp);
        }
        if !rights.needs_roles(who) || who.role != Role::Client && rights.is_admin(who) {
            return as_role(who.role).or_else(|lack| {
                if rights.is_admin(who) {
                    as_role(Role::Admin)
                } else {
                    Err(lack)
                }
            });
        }
        match (rights.allowed(who), operation) {
            (Some(allowed), _) if allowed.is_root => as_role(Role::Admin),
            (_, Operation::Status) => Ok(()),
            (Some(allowed), Operation::Read | Operation::Write) => {
                access.check_needs(|need| self.check_need(who, allowed, need))
            }
            (None, Operation::Read | Operation::Write) => self.check_stranger(who, access),
            _ => Err(Lack::Operation(operation)),
        }
    }

    /// Somebody who is no user may only read an empty range, which tells as much as the status.
    fn check_stranger<'a>(
        &self,
        who: PrincipalRef<'_>,
        access: Access<'a>,
    ) -> Result<(), Lack<'a>> {
        let mut reads_range = false;
        access.check_needs(|need| {
            reads_range = matches!(need, Need::Read(_));
            self.check_need(who, &Allowed::default(), need)
        })?;
        if reads_range && access.operation == Operation::Read {
            Ok(())
        } else {
            Err(Lack::User)
        }
    }

    fn check_need<'a>(
        &self,
        who: PrincipalRef<'_>,
        allowed: &Allowed,
        need: Need<'a>,
    ) -> Result<(), Lack<'a>> {
        let is_met = match need {
            Need::Read(keys) => allowed.read.covers(keys),
            Need::Write(keys) => allowed.write.covers(keys),
            Need::NewLease => !allowed.write.is_empty(),
            Need::UseLease(id) => {
                !allowed.write.is_empty() && self.reaches_lease(who, &allowed.write, id)
            }
            Need::ExtendLease(id) => {
                !self.is_lease_of_other_user(who, id) && self.reaches_lease(who, &allowed.write, id)
            }
            Need::SeeLease(id) => self.reaches_lease(who, &allowed.read, id),
        };
        is_met.then_some(()).ok_or(Lack::Need(need))
    }
}

impl Rights {
    /// See [`Store::admit`].
    ///
    /// # Errors
    /// [`Refusal::NotAuthorised`].
    pub fn admit(&self, who: PrincipalRef<'_>) -> Result<(), Refusal> {
        let why = |lack| self.explain(who, lack);
        self.check_denial(who)
            .map_err(|lack| Refusal::NotAuthorised { why: why(lack) })
    }

    fn check_denial(&self, who: PrincipalRef<'_>) -> Result<(), Lack<'static>> {
        self.denials
            .find(who)
            .map_or(Ok(()), |denial| Err(Lack::Denied(denial)))
    }

    /// A token ends with its password, also in a call that has begun before.
    fn check_password(&self, who: PrincipalRef<'_>) -> Result<(), Lack<'static>> {
        if !self.table.is_enabled || !who.has_password() {
            return Ok(());
        }
        let password = self.user(who).and_then(|user| user.password.as_ref());
        if password.is_some_and(|it| Some(it.credential()) == who.credential()) {
            Ok(())
        } else {
            Err(Lack::Password)
        }
    }
}
