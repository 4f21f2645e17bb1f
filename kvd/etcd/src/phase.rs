//! The steps of an orderly stop.

/// How far a stop has come. The node serves every call until the last phase.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
#[non_exhaustive]
pub enum Phase {
    /// No stop has begun.
    #[default]
    Serving,
    /// Clients are told to make further calls elsewhere, by GOAWAY or `Connection: close`.
    Leaving,
    /// Idle connections are closed, and the calls end that would never end by themselves.
    Closing,
    /// Logins and long answers end too.
    Stopped,
}
