//! A question or an answer on its stream: a frame with the postscript, and then the payload.

use bytes::{Buf as _, Bytes};
use quinn::{ReadToEndError, RecvStream, SendStream, WriteError};

use crate::endpoint::Shared;
use crate::limits::QUESTION_BYTES_MAX;

#[derive(Clone)]
pub(super) struct Letter {
    pub(super) payload: Bytes,
    pub(super) postscript: Bytes,
    /// Whether a node before 0.1.4 gets it too.
    pub(super) is_for_old_nodes: bool,
}

impl Letter {
    pub(super) fn plain(payload: Bytes) -> Letter {
        Letter {
            payload,
            postscript: Bytes::new(),
            is_for_old_nodes: false,
        }
    }

    /// With the present postscript of an endpoint.
    pub(super) fn of(shared: &Shared, payload: Bytes) -> Letter {
        Letter {
            postscript: Bytes::clone(&shared.postscript.load()),
            ..Letter::plain(payload)
        }
    }

    pub(super) async fn write(&self, stream: &mut SendStream) -> Result<(), WriteError> {
        let length = u32::try_from(self.postscript.len()).unwrap_or(u32::MAX);
        stream.write_all(&length.to_le_bytes()).await?;
        stream.write_all(&self.postscript).await?;
        stream.write_all(&self.payload).await
    }

    pub(super) async fn read(stream: &mut RecvStream) -> Result<Letter, ReadToEndError> {
        let bytes_max = size_of::<u32>() + 2 * QUESTION_BYTES_MAX;
        let bytes = stream.read_to_end(bytes_max).await?;
        Letter::split(bytes.into()).ok_or(ReadToEndError::TooLong)
    }

    /// `None` if a part is longer than its limit, or than the stream.
    fn split(mut payload: Bytes) -> Option<Letter> {
        let length = usize::try_from(payload.try_get_u32_le().ok()?).ok()?;
        let rest = payload.len().checked_sub(length)?;
        (length.max(rest) <= QUESTION_BYTES_MAX).then(|| Letter {
            postscript: payload.split_to(length),
            ..Letter::plain(payload)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn postscript_comes_first_and_must_be_whole() {
        let letter = Letter::split(Bytes::from_static(b"\x02\0\0\0psbody")).unwrap();
        assert_eq!(letter.postscript, "ps");
        assert_eq!(letter.payload, "body");
        for cut in [&b""[..], b"\x02\0", b"\x02\0\0\0p"] {
            assert!(Letter::split(Bytes::from_static(cut)).is_none());
        }
    }
}
