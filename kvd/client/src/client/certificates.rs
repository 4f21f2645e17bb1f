//! Reads and renews the certificates of nodes, and lets them refuse clients. The client connects to
//! each node directly.

use bytes::Bytes;
use kvd_api::control::{PreparedRenewal, SeenClient, TrustChange};
use kvd_api::health::TrustedAuthority;
use kvd_api::protocol::{Request, Response};

use super::direct::{NodeError, done, refused};
use super::{Client, NodeReport};

impl Client {
    /// Returns the certificate that a node uses, in DER.
    ///
    /// # Errors
    /// See [`NodeError`].
    pub async fn certificate(&self, node: &NodeReport) -> Result<Bytes, NodeError> {
        let answer = self.ask_node(node, Request::Certificate).await?;
        let Response::Certificate { certificate } = answer else {
            return Err(refused(answer));
        };
        Ok(certificate)
    }

    /// Asks a node what its next certificate should hold. With `new_key`, the node makes a private
    /// key, which it uses once [`Client::renew_certificate`] brings a certificate for it.
    ///
    /// # Errors
    /// See [`NodeError`].
    pub async fn prepare_renewal(
        &self,
        node: &NodeReport,
        new_key: bool,
    ) -> Result<PreparedRenewal, NodeError> {
        let answer = self
            .ask_node(node, Request::PrepareRenewal { new_key })
            .await?;
        let Response::PreparedRenewal(prepared) = answer else {
            return Err(refused(answer));
        };
        Ok(prepared)
    }

    /// Replaces the certificate of a node by a renewed one, and optionally the certificate of the
    /// authority. Both are PEM. When this returns, they are stored and in use. The call may be
    /// repeated.
    ///
    /// # Errors
    /// See [`NodeError`]. The node keeps its old certificate.
    pub async fn renew_certificate(
        &self,
        node: &NodeReport,
        certificate: String,
        authorities: Option<String>,
    ) -> Result<(), NodeError> {
        let request = Request::RenewCertificate {
            certificate,
            authorities,
        };
        done(self.ask_node(node, request).await?)
    }

    /// Lets a node refuse a client from now on: by its name, or by the serial number of its
    /// certificate. When this returns, its connections to the node are closed. The call may be
    /// repeated.
    ///
    /// # Errors
    /// See [`NodeError`].
    pub async fn deny(&self, node: &NodeReport, who: &str) -> Result<(), NodeError> {
        let who = who.to_owned();
        done(self.ask_node(node, Request::Deny { who }).await?)
    }

    /// Undoes [`Client::deny`]. The call may be repeated. A client that the
    /// [table of rights](Client::rights) denies stays refused.
    ///
    /// # Errors
    /// See [`NodeError`].
    pub async fn allow(&self, node: &NodeReport, who: &str) -> Result<(), NodeError> {
        let who = who.to_owned();
        done(self.ask_node(node, Request::Allow { who }).await?)
    }

    /// Returns the clients that have connected to a node since its start, the latest first.
    ///
    /// # Errors
    /// See [`NodeError`].
    pub async fn seen_clients(&self, node: &NodeReport) -> Result<Vec<SeenClient>, NodeError> {
        let answer = self.ask_node(node, Request::SeenClients).await?;
        let Response::SeenClients { clients } = answer else {
            return Err(refused(answer));
        };
        Ok(clients)
    }

    /// Returns the names and serial numbers in the file `deny` of a node.
    ///
    /// # Errors
    /// See [`NodeError`].
    pub async fn deny_list(&self, node: &NodeReport) -> Result<Vec<String>, NodeError> {
        let answer = self.ask_node(node, Request::DenyList).await?;
        let Response::DenyList { lines } = answer else {
            return Err(refused(answer));
        };
        Ok(lines.lines().map(str::to_owned).collect())
    }

    /// Whether a client with this name or serial number has connected to a node since its start.
    ///
    /// # Errors
    /// See [`NodeError`].
    pub async fn has_seen(&self, node: &NodeReport, who: &str) -> Result<bool, NodeError> {
        let request = Request::HasSeen {
            who: who.to_owned(),
        };
        let answer = self.ask_node(node, request).await?;
        let Response::Seen { seen } = answer else {
            return Err(refused(answer));
        };
        Ok(seen)
    }

    /// Adds an authority to those that a node trusts, or removes one. When this returns, the change
    /// is stored and in use. The call may be repeated.
    ///
    /// # Errors
    /// See [`NodeError`].
    pub async fn change_trust(
        &self,
        node: &NodeReport,
        change: TrustChange,
    ) -> Result<(), NodeError> {
        done(self.ask_node(node, Request::Trust(change)).await?)
    }

    /// Lets a node drop all authorities but one, which has signed that. When this returns, the
    /// change is stored and in use. The call may be repeated.
    ///
    /// # Errors
    /// See [`NodeError`].
    pub async fn trust_only(
        &self,
        node: &NodeReport,
        authority: String,
        signature: Bytes,
    ) -> Result<(), NodeError> {
        let request = Request::TrustOnly {
            authority,
            signature,
        };
        done(self.ask_node(node, request).await?)
    }

    /// Returns the authorities of the cluster that a node trusts.
    ///
    /// # Errors
    /// See [`NodeError`].
    pub async fn authorities(&self, node: &NodeReport) -> Result<Vec<TrustedAuthority>, NodeError> {
        let answer = self.ask_node(node, Request::Vitals).await?;
        let Response::Vitals(vitals) = answer else {
            return Err(refused(answer));
        };
        Ok(vitals.authorities)
    }
}
