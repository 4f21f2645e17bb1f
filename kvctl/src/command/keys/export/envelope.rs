//! The object around the keys of `export -o json`, which is written piece by piece.

use crate::output;

const OPENING: &[u8] = b"{\"v\":1,\"items\":[";

/// It opens with the first key, so an export that fails before it prints only its failure. After a
/// later failure it stays unclosed, so that no program takes it for all keys.
#[derive(Default)]
pub(super) struct Envelope {
    is_open: bool,
}

impl Envelope {
    /// What stands before the next key.
    pub(super) fn before_item(&mut self) -> &'static [u8] {
        if std::mem::replace(&mut self.is_open, true) {
            b","
        } else {
            OPENING
        }
    }

    /// The rest of the object.
    pub(super) fn end(&mut self) -> Vec<u8> {
        let opening = if std::mem::take(&mut self.is_open) {
            &[]
        } else {
            OPENING
        };
        [opening, b"]}\n"].concat()
    }
}

impl Drop for Envelope {
    /// Ends the line of an unclosed object, so that the failure has its own.
    fn drop(&mut self) {
        if self.is_open {
            // The export has failed already, and that error is the one to report.
            let _ = output::write(b"\n");
        }
    }
}
