//! Frames on a stream: the codec, which is pure, and readers and writers that use it.

pub mod frame;
mod stream;

pub use frame::{FrameBuffer, FrameError, encode_frames};
pub(crate) use stream::ServedClient;
pub use stream::{FrameReceiver, FrameSender, StreamReader, StreamWriter};
