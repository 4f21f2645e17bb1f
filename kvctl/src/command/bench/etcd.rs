//! Requests through the API of etcd. None is repeated.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::client::tonic::{Code, Status};
use kvd_etcd_proto::{
    DeleteRangeRequest, DeleteRangeResponse, Empty, Error, Method, PutRequest, PutResponse,
    RangeRequest, RangeResponse, StatusResponse,
};
use raft_net::ForeignClient;

use super::store::{self, Connections};
use crate::cli::{Consistency, EtcdAccessArgs, Global};
use crate::command::etcd::{self, Access, Member, is_denial, reason, root_cause};
use crate::command::shown;
use crate::connect::certificate_files;
use crate::duration::rounded;
use crate::exit::ExitCode;
use crate::fault::Fault;

/// A store that speaks the API of etcd.
pub(super) struct Etcd {
    access: Access,
    pub(super) has_tls: bool,
    /// The option that gave the addresses.
    flag: &'static str,
    timeout: Duration,
    serializable: bool,
}

#[derive(Clone)]
pub(super) struct Connection {
    client: Client,
    timeout: Duration,
    serializable: bool,
}

/// A member that has answered.
struct Found<'a> {
    member: &'a Member,
    /// `None` if this user may not ask.
    id: Option<u64>,
    leads: bool,
}

impl Etcd {
    pub(super) fn new(
        flag: &'static str,
        addresses: &[String],
        args: &EtcdAccessArgs,
        global: &Global,
    ) -> Result<Etcd, Fault> {
        let is_https = |address: &String| address.trim().starts_with("https://");
        let tls = match etcd::tls(args)? {
            None if addresses.iter().any(is_https) => Some(tls_of_cluster(global)?),
            tls => tls,
        };
        Ok(Etcd {
            access: Access::new(flag, addresses, tls.as_ref(), etcd::login(args)?)?,
            has_tls: tls.is_some(),
            flag,
            timeout: global.timeout,
            serializable: global.consistency == Consistency::Local,
        })
    }

    /// The id of one member, if this user may know it.
    pub(super) async fn member_id(&self) -> Result<Option<u64>, Fault> {
        Ok(self.find_leader().await?.id)
    }

    pub(super) async fn connect(&self, count: u32) -> Result<Connections, Fault> {
        let found = self.find_leader().await?;
        let mut all = Vec::new();
        for _ in 0..count {
            let client = within(self.timeout, self.dial(found.member)).await;
            all.push(store::Connection::Etcd(Connection {
                client: client.map_err(|status| fault(&status))?,
                timeout: self.timeout,
                serializable: self.serializable,
            }));
        }
        let at_leader = found.leads;
        Ok(Connections { all, at_leader })
    }

    /// The leader if it has one of the addresses, or else the first member that answers.
    async fn find_leader(&self) -> Result<Found<'_>, Fault> {
        let members = &self.access.members;
        let asked = members.iter().map(|it| within(self.timeout, self.ask(it)));
        let mut unreachable = Fault::etcd_unreachable(format!("nobody answers at {}", self.flag));
        let mut other = None;
        for (member, answer) in members.iter().zip(join_all(asked).await) {
            match answer {
                Ok(found) if found.leads => return Ok(found),
                Ok(found) => other = other.or(Some(found)),
                Err(status) if is_denial(&status) => return Err(fault(&status)),
                Err(status) => {
                    let address = shown(member.address.as_bytes());
                    unreachable = unreachable.with_known(format!("{address}: {}", reason(&status)));
                }
            }
        }
        let help = "check the addresses; TLS needs https://HOST:PORT, and --etcd-ca unless the cluster's certificates fit";
        other.ok_or_else(|| unreachable.with_help(help))
    }

    async fn ask<'a>(&self, member: &'a Member) -> Result<Found<'a>, Status> {
        let client = self.dial(member).await?;
        let (id, leads) = match client.call(Method::Status, Empty {}).await {
            Ok(StatusResponse { header, leader, .. }) => {
                let id = header.map(|header| header.member_id);
                (id, id == Some(leader))
            }
            Err(status) if status.code() == Code::PermissionDenied => (None, false),
            Err(status) => return Err(status),
        };
        Ok(Found { member, id, leads })
    }

    async fn dial(&self, member: &Member) -> Result<Client, Status> {
        let channel = member.connect().await;
        let channel = channel.map_err(|error| Status::unavailable(root_cause(&error)))?;
        self.access.log_in(Client::new(channel)).await
    }
}

impl Connection {
    pub(super) async fn put(&self, key: Bytes, value: Bytes) -> Result<(), Status> {
        let request = PutRequest {
            key,
            value,
            ..PutRequest::default()
        };
        let call = self.client.call::<PutResponse>(Method::Put, request);
        within(self.timeout, call).await.map(drop)
    }

    /// Reads a key, and returns whether it exists.
    pub(super) async fn get(&self, key: Bytes) -> Result<bool, Status> {
        let request = RangeRequest {
            key,
            serializable: self.serializable,
            ..RangeRequest::default()
        };
        let call = self.client.call::<RangeResponse>(Method::Range, request);
        Ok(!within(self.timeout, call).await?.kvs.is_empty())
    }

    pub(super) async fn delete(&self, key: Bytes, range_end: Bytes) -> Result<(), Status> {
        let request = DeleteRangeRequest {
            key,
            range_end,
            prev_kv: false,
        };
        let call = self
            .client
            .call::<DeleteRangeResponse>(Method::DeleteRange, request);
        within(self.timeout, call).await.map(drop)
    }
}

fn tls_of_cluster(global: &Global) -> Result<ForeignClient, Fault> {
    let files = certificate_files(global)?;
    etcd::tls_of_files(&files.ca, Some((&files.cert, &files.key)))
}

async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    let late = |_| Status::deadline_exceeded(format!("no answer within {}", rounded(limit)));
    tokio::time::timeout(limit, call).await.map_err(late)?
}

pub(super) fn is_overload(status: &Status) -> bool {
    Error::of(status) == Some(Error::TooManyRequests)
}

/// Whether the store has refused the request. After other errors a write may have taken effect.
pub(super) fn is_definite(status: &Status) -> bool {
    let refusals = [
        Code::InvalidArgument,
        Code::ResourceExhausted,
        Code::Unauthenticated,
    ];
    is_denial(status) || refusals.contains(&status.code())
}

pub(super) fn fault(status: &Status) -> Fault {
    let why = reason(status);
    if is_denial(status) {
        return Fault::new(ExitCode::NotAuthorised, format!("not authorised: {why}"))
            .with_help("check --etcd-user and its password");
    }
    if is_definite(status) {
        Fault::new(ExitCode::Refused, format!("refused: {why}"))
    } else {
        Fault::etcd_unreachable(format!("the etcd API has failed: {why}"))
    }
}
