//! A minimal HTTP/1.1 client for a node's HTTP endpoint, which can send any header.

use std::fmt::Write as _;
use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

pub(super) const TIMEOUT: Duration = Duration::from_secs(30);

/// A response.
#[derive(Clone, Debug)]
pub struct HttpAnswer {
    /// The status code.
    pub code: u16,
    /// The status line and headers.
    pub head: String,
    /// The body.
    pub body: Vec<u8>,
}

impl HttpAnswer {
    /// The body as text.
    #[must_use]
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// The value of this header, if there is one.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<String> {
        let lines = self.head.lines().filter_map(|line| line.split_once(':'));
        let mut named = lines.filter(|(found, _)| found.eq_ignore_ascii_case(name));
        named.next().map(|(_, value)| value.trim().to_owned())
    }

    /// The body as JSON.
    ///
    /// # Panics
    /// The body is not JSON.
    #[must_use]
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.body)
            .unwrap_or_else(|error| panic!("{error}: {}", self.text()))
    }
}

/// Sends a request on a new connection. Adds a `Host` header unless one is given.
///
/// # Errors
/// The connection fails, or the response is not HTTP.
pub fn http_request(
    to: SocketAddr,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> io::Result<HttpAnswer> {
    let mut stream = TcpStream::connect_timeout(&to, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let host = to.to_string();
    let is_host = |(name, _): &(&str, &str)| name.eq_ignore_ascii_case("host");
    let added = (!headers.iter().any(is_host)).then_some(("Host", &*host));
    let headers: Vec<_> = headers.iter().copied().chain(added).collect();
    exchange(&mut stream, method, path, &headers, body)
}

/// Sends a request, and reads the answer up to the end of the connection.
pub(super) fn exchange(
    stream: &mut (impl Read + Write),
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> io::Result<HttpAnswer> {
    let mut head = format!(
        "{method} {path} HTTP/1.1\r\nConnection: close\r\nContent-Length: {}\r\n",
        body.len()
    );
    for (name, value) in headers {
        // Writing to a String cannot fail.
        let _ = write!(head, "{name}: {value}\r\n");
    }
    head.push_str("\r\n");
    stream.write_all(head.as_bytes())?;
    stream.write_all(body)?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer)?;
    parse(&answer)
}

/// A connection that stays open for many requests.
#[derive(Debug)]
pub struct HttpConnection {
    stream: BufReader<TcpStream>,
    to: SocketAddr,
}

impl HttpConnection {
    /// Connects.
    ///
    /// # Errors
    /// The connection fails.
    pub fn open(to: SocketAddr) -> io::Result<HttpConnection> {
        let stream = TcpStream::connect_timeout(&to, TIMEOUT)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        let stream = BufReader::new(stream);
        Ok(HttpConnection { stream, to })
    }

    /// Sends a request in one write, without waiting for its answer.
    ///
    /// # Errors
    /// The connection fails.
    pub fn send(&mut self, method: &str, path: &str, body: &[u8]) -> io::Result<()> {
        let (host, length) = (self.to, body.len());
        let head =
            format!("{method} {path} HTTP/1.1\r\nHost: {host}\r\nContent-Length: {length}\r\n\r\n");
        let request = [head.as_bytes(), body].concat();
        self.stream.get_mut().write_all(&request)
    }

    /// Reads the next answer, which must have a `Content-Length`.
    ///
    /// # Errors
    /// The connection fails, or the response is not such an answer.
    pub fn answer(&mut self) -> io::Result<HttpAnswer> {
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            if self.stream.read_until(b'\n', &mut head)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let mut answer = parse(&head)?;
        let length = answer.header("content-length").unwrap_or_default();
        answer.body = vec![0; length.parse().map_err(io::Error::other)?];
        self.stream.read_exact(&mut answer.body)?;
        Ok(answer)
    }
}

fn parse(answer: &[u8]) -> io::Result<HttpAnswer> {
    let broken = || io::Error::new(io::ErrorKind::InvalidData, "not an HTTP answer");
    let end = answer
        .windows(4)
        .position(|window| window == b"\r\n\r\n")
        .ok_or_else(broken)?;
    let head = String::from_utf8_lossy(&answer[..end]).into_owned();
    let code = head
        .split(' ')
        .nth(1)
        .and_then(|code| code.parse().ok())
        .ok_or_else(broken)?;
    let mut body = answer[end + 4..].to_vec();
    if head
        .to_ascii_lowercase()
        .contains("transfer-encoding: chunked")
    {
        body = unchunk(&body).ok_or_else(broken)?;
    }
    Ok(HttpAnswer { code, head, body })
}

fn unchunk(mut rest: &[u8]) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let line_end = rest.windows(2).position(|window| window == b"\r\n")?;
        let length =
            usize::from_str_radix(std::str::from_utf8(&rest[..line_end]).ok()?, 16).ok()?;
        rest = &rest[line_end + 2..];
        if length == 0 {
            return Some(body);
        }
        body.extend_from_slice(rest.get(..length)?);
        rest = rest.get(length + 2..)?;
    }
}

/// A server-sent event.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct HttpEvent {
    /// The id, if it has one.
    pub id: Option<String>,
    /// The name, if it has one.
    pub name: Option<String>,
    /// The data.
    pub data: String,
}

/// Requests server-sent events, and returns them one after the other as they arrive.
///
/// # Errors
/// The connection fails, or the answer is a refusal.
pub fn http_events(
    to: SocketAddr,
    path: &str,
    headers: &[(&str, &str)],
) -> io::Result<impl Iterator<Item = HttpEvent> + use<>> {
    let mut stream = TcpStream::connect_timeout(&to, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    // The body of an answer to HTTP/1.0 comes without chunks.
    let mut head = format!("GET {path} HTTP/1.0\r\nHost: {to}\r\n");
    for (name, value) in headers {
        // Writing to a String cannot fail.
        let _ = write!(head, "{name}: {value}\r\n");
    }
    stream.write_all(format!("{head}\r\n").as_bytes())?;
    let mut lines = BufReader::new(stream).lines();
    let first = lines.next().transpose()?.unwrap_or_default();
    if !first.contains(" 200 ") {
        return Err(io::Error::other(first));
    }
    let mut lines = lines
        .map_while(Result::ok)
        .skip_while(|line| !line.is_empty());
    let next = move || {
        let mut event = HttpEvent::default();
        for line in lines.by_ref() {
            match line.split_once(": ").unwrap_or((&line, "")) {
                ("id", id) => event.id = Some(id.to_owned()),
                ("event", name) => event.name = Some(name.to_owned()),
                ("data", data) => event.data.push_str(data),
                ("", "") if event != HttpEvent::default() => return Some(event),
                // Comments keep the connection alive.
                _ => {}
            }
        }
        None
    };
    Ok(std::iter::from_fn(next))
}
