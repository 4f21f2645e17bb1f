//! Turns the options into the addresses of etcd and the credentials for it.

use std::path::Path;

use hyper_util::rt::TokioIo;
use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::client::tonic::transport::{self, Channel, Endpoint, Uri};
use kvd_etcd_proto::client::tonic::{Code, Status};
use kvd_etcd_proto::{AuthenticateRequest, AuthenticateResponse, Error, Method};
use raft_net::ForeignClient;
use tokio::net::TcpStream;

use crate::cli::EtcdAccessArgs;
use crate::command::shown;
use crate::connect::read_pem;
use crate::fault::Fault;

const PASSWORD_VARIABLE: &str = "KVCTL_ETCD_PASSWORD";
const DEFAULT_PORT: u16 = 2379;

/// How etcd is reached.
pub(super) struct Access {
    /// At least one.
    pub(super) members: Vec<Member>,
    login: Option<AuthenticateRequest>,
}

/// One address of etcd.
pub(super) struct Member {
    /// As the user wrote it.
    pub(super) address: String,
    endpoint: Endpoint,
    tls: Option<ForeignClient>,
}

impl Member {
    pub(super) async fn connect(&self) -> Result<Channel, transport::Error> {
        let Some(tls) = self.tls.clone() else {
            return self.endpoint.connect().await;
        };
        let connect = move |uri: Uri| {
            let (tls, host) = (
                tls.clone(),
                uri.host().unwrap_or_default().replace(['[', ']'], ""),
            );
            async move {
                let stream =
                    TcpStream::connect((&host[..], uri.port_u16().unwrap_or(DEFAULT_PORT))).await?;
                stream.set_nodelay(true)?;
                tls.secure(host, stream).await.map(TokioIo::new)
            }
        };
        self.endpoint
            .connect_with_connector(tower::service_fn(connect))
            .await
    }
}

impl Access {
    /// `flag` is the option that gave the addresses.
    pub(super) fn new(
        flag: &str,
        addresses: &[String],
        tls: Option<&ForeignClient>,
        login: Option<AuthenticateRequest>,
    ) -> Result<Access, Fault> {
        let members = addresses.iter().map(|it| member(flag, it.trim(), tls));
        let members: Vec<Member> = members.collect::<Result<_, _>>()?;
        if members.is_empty() {
            return Err(Fault::usage(format!("these options need {flag} ADDR,...")));
        }
        Ok(Access { members, login })
    }

    /// Adds the token of the user to a client, if there is a user.
    pub(super) async fn log_in(&self, client: Client) -> Result<Client, Status> {
        let Some(login) = self.login.clone() else {
            return Ok(client);
        };
        match client.call(Method::Authenticate, login).await {
            Ok(AuthenticateResponse { token, .. }) => match token.parse() {
                Ok(token) => Ok(client.with("token", token)),
                Err(_) => Err(Status::internal("the token is not valid in a header")),
            },
            Err(status) if Error::of(&status) == Some(Error::AuthNotEnabled) => Ok(client),
            Err(status) => Err(status),
        }
    }
}

/// Why a call or stream has failed.
pub(super) fn reason(status: &Status) -> String {
    match std::error::Error::source(status) {
        Some(cause) => root_cause(cause),
        None => shown(status.message().as_bytes()),
    }
}

/// Whether etcd refuses the user, or the user lacks a right.
pub(super) fn is_denial(status: &Status) -> bool {
    let is_login = matches!(
        Error::of(status),
        Some(Error::AuthFailed | Error::NoPasswordUser | Error::UserEmpty)
    );
    is_login || status.code() == Code::PermissionDenied
}

/// The message of the innermost error; those around it say only "transport error".
pub(super) fn root_cause(mut error: &dyn std::error::Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    shown(error.to_string().as_bytes())
}

fn member(flag: &str, address: &str, tls: Option<&ForeignClient>) -> Result<Member, Fault> {
    let wrong = |why| Fault::usage(format!("{flag} '{}': {why}", shown(address.as_bytes())));
    let url = url(address, tls.is_some()).map_err(wrong)?;
    let parse = |url: &str| url.parse::<Uri>().map_err(|_| wrong("expected HOST:PORT"));
    // With `https`, tonic would add its own TLS.
    let endpoint =
        Endpoint::from(parse(&url.replacen("https://", "http://", 1))?).origin(parse(&url)?);
    Ok(Member {
        address: address.to_owned(),
        endpoint,
        tls: tls.cloned(),
    })
}

fn url(address: &str, has_tls: bool) -> Result<String, &'static str> {
    let scheme = if has_tls { "https" } else { "http" };
    let place = match address.split_once("://") {
        None => address,
        Some((given, place)) if given == scheme => place.trim_end_matches('/'),
        Some(("https", _)) => return Err("https needs --etcd-ca"),
        Some(("http", _)) => return Err("--etcd-ca needs https"),
        Some(_) => return Err("expected http:// or https://"),
    };
    let (host, port) = match place.rsplit_once(':') {
        Some((host, port)) if !place.ends_with(']') => (host, port.parse().ok()),
        _ => (place, Some(DEFAULT_PORT)),
    };
    match port {
        Some(port) if !host.is_empty() && !host.contains(['/', '@', '?', '#']) => {
            Ok(format!("{scheme}://{host}:{port}"))
        }
        _ => Err("expected HOST:PORT"),
    }
}

/// The settings of TLS, if the options turn it on.
pub(super) fn tls(args: &EtcdAccessArgs) -> Result<Option<ForeignClient>, Fault> {
    let identity = args.etcd_cert.as_deref().zip(args.etcd_key.as_deref());
    let ca = args.etcd_ca.as_deref();
    ca.map(|ca| tls_of_files(ca, identity)).transpose()
}

/// `identity` is a certificate and its key.
pub(super) fn tls_of_files(
    ca: &Path,
    identity: Option<(&Path, &Path)>,
) -> Result<ForeignClient, Fault> {
    let ca = read_pem(ca)?;
    let tls = match identity {
        Some((cert, key)) => ForeignClient::new(&ca, Some((&read_pem(cert)?, &read_pem(key)?))),
        None => ForeignClient::new(&ca, None),
    };
    tls.map_err(|error| {
        Fault::usage(format!("TLS for etcd: {error}"))
            .with_help("check --etcd-ca, --etcd-cert and --etcd-key; keys must be RSA, P-256, P-384 or Ed25519")
    })
}

/// The user and the password, if the options name a user.
pub(super) fn login(args: &EtcdAccessArgs) -> Result<Option<AuthenticateRequest>, Fault> {
    let Some(user) = &args.etcd_user else {
        return Ok(None);
    };
    let (name, password) = match (user.split_once(':'), &args.etcd_password_file) {
        (Some(_), Some(_)) => {
            return Err(Fault::usage(
                "both --etcd-user and --etcd-password-file give a password",
            ));
        }
        (Some((name, password)), None) => (name, password.to_owned()),
        (None, Some(file)) => (&user[..], read(file)?.trim_end_matches(['\r', '\n']).into()),
        (None, None) => (&user[..], password_variable()?),
    };
    Ok(Some(AuthenticateRequest {
        name: name.to_owned(),
        password,
    }))
}

fn password_variable() -> Result<String, Fault> {
    std::env::var(PASSWORD_VARIABLE).map_err(|_| {
        Fault::usage("--etcd-user needs a password").with_help(format!(
            "give --etcd-password-file, or set {PASSWORD_VARIABLE}"
        ))
    })
}

fn read(file: &Path) -> Result<String, Fault> {
    std::fs::read_to_string(file)
        .map_err(|error| Fault::usage(format!("{}: {error}", file.display())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_gets_its_scheme_and_port() {
        for (address, has_tls, expected) in [
            ("db", false, "http://db:2379"),
            ("db:1", true, "https://db:1"),
            ("https://db:1/", true, "https://db:1"),
            ("[::1]", false, "http://[::1]:2379"),
            ("http://[::1]:7", false, "http://[::1]:7"),
        ] {
            assert_eq!(url(address, has_tls).as_deref(), Ok(expected));
        }
    }
}
