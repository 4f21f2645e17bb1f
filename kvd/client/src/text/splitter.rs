//! Finds the words of a line. The shells and the text of transactions share these rules:
//!
//! - Spaces separate words.
//! - A word that begins with a quote ends with the next one of the same kind, and may hold spaces.
//! - Between double quotes, a backslash protects the byte after it.
//!
//! The callers decode the escapes, because they know different ones.

/// A word as it is written in the line.
pub(super) struct RawWord<'a> {
    /// The quote that the word begins with.
    pub(super) quote: Option<char>,
    /// The word without its quotes.
    pub(super) text: &'a [u8],
    /// The closing quote is missing, so `text` is the rest of the line.
    pub(super) is_unclosed: bool,
    /// The bytes between the closing quote and the next space.
    pub(super) suffix: &'a [u8],
}

/// An iterator over the words of a line, which need not be UTF-8.
pub(super) struct Splitter<'a> {
    rest: &'a [u8],
    is_space: fn(char) -> bool,
}

impl<'a> Splitter<'a> {
    pub(super) fn new(line: &'a [u8], is_space: fn(char) -> bool) -> Splitter<'a> {
        Splitter {
            rest: line,
            is_space,
        }
    }

    /// The space that begins at byte `at` of the rest, if there is one.
    fn space_at(&self, at: usize) -> Option<char> {
        const CHAR_BYTES_MAX: usize = 4;
        let bytes = &self.rest[at..self.rest.len().min(at + CHAR_BYTES_MAX)];
        let first = bytes.utf8_chunks().next()?.valid().chars().next();
        first.filter(|first| (self.is_space)(*first))
    }

    fn take_bytes(&mut self, len: usize) -> &'a [u8] {
        let (taken, rest) = self.rest.split_at(len);
        self.rest = rest;
        taken
    }

    fn take_until_space(&mut self) -> &'a [u8] {
        let space = (0..self.rest.len()).find(|at| self.space_at(*at).is_some());
        self.take_bytes(space.unwrap_or(self.rest.len()))
    }

    fn take_quoted(&mut self, quote: u8) -> RawWord<'a> {
        self.take_bytes(1);
        let end = closing_quote(self.rest, quote);
        let text = self.take_bytes(end.unwrap_or(self.rest.len()));
        self.take_bytes(usize::from(end.is_some()));
        RawWord {
            quote: Some(char::from(quote)),
            text,
            is_unclosed: end.is_none(),
            suffix: self.take_until_space(),
        }
    }
}

impl<'a> Iterator for Splitter<'a> {
    type Item = RawWord<'a>;

    fn next(&mut self) -> Option<RawWord<'a>> {
        while let Some(space) = self.space_at(0) {
            self.take_bytes(space.len_utf8());
        }
        Some(match *self.rest.first()? {
            quote @ (b'"' | b'\'') => self.take_quoted(quote),
            _ => RawWord {
                quote: None,
                text: self.take_until_space(),
                is_unclosed: false,
                suffix: &[],
            },
        })
    }
}

/// The position of the quote that ends a word. `text` begins after the opening quote.
fn closing_quote(text: &[u8], quote: u8) -> Option<usize> {
    let mut at = 0;
    loop {
        match *text.get(at)? {
            byte if byte == quote => return Some(at),
            b'\\' if quote == b'"' => at += 2,
            _ => at += 1,
        }
    }
}
