//! Compares encodings with golden bytes, which were recorded when each format was released.

use crate::protocol::{CLIENT_VERSION, Request, RequestFrame};

/// Compares encodings with a file that has `name: hex` on each line. With `UPDATE=1` in the
/// environment, the file is rewritten instead; review the diff before you commit it.
///
/// # Panics
/// The bytes differ: older programs could not read the new ones.
pub fn check(file: &str, samples: &[(String, Vec<u8>)]) {
    let hex = |bytes: &[u8]| -> String { bytes.iter().map(|byte| format!("{byte:02x}")).collect() };
    let lines = samples.iter();
    let lines = lines.map(|(name, bytes)| format!("{name}: {}\n", hex(bytes)));
    let text: String = lines.collect();
    if std::env::var_os("UPDATE").is_some_and(|value| value == "1") {
        std::fs::write(file, &text).expect("the checkout can be written");
    }
    let golden = std::fs::read_to_string(file).expect("there are golden bytes");
    for (made, golden) in text.lines().zip(golden.lines()) {
        assert_eq!(made, golden, "older programs cannot read this any more");
    }
    assert_eq!(text.lines().count(), golden.lines().count());
}

/// One request of each kind with its name, in the order of the protocol. All fields are zero or
/// empty. The decoder finds the kinds, so none can be forgotten.
pub fn every_request() -> Vec<(String, Request)> {
    let of_kind = |kind: u8| {
        (0..64).find_map(|zeros| {
            let frame = [vec![CLIENT_VERSION, 0, kind], vec![0; zeros]].concat();
            RequestFrame::decode(&frame).ok()
        })
    };
    let named = |frame: RequestFrame| {
        let text = format!("{:?}", frame.body);
        let name = text.chars().take_while(char::is_ascii_alphabetic);
        (name.collect(), frame.body)
    };
    (0..128).filter_map(of_kind).map(named).collect()
}
