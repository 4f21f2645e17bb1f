//! Removes each `:authority` from the compressed headers of a connection (HPACK, RFC 7541).
//!
//! Clients of gRPC put URLs, lists of addresses or nothing there. gRPC's servers ignore that, but
//! `h2` refuses the call.
//!
//! The dynamic table of `h2` lacks the removed headers, so the indexes of the others are lowered.
//! Evictions do not matter: indexes begin at the newest entry, and a table with fewer entries keeps
//! each one at least as long as the client's does.

/// The name without and with compression, each after its length.
const PLAIN_NAME: &[u8] = b"\x0a:authority";
const PACKED_NAME: &[u8] = b"\x88\xb8\x3b\x53\x39\xec\x32\x7d\x7f";

/// The index of the name in the static table.
const STATIC_INDEX: u32 = 1;
/// The index of the newest entry of the dynamic table.
const FIRST_DYNAMIC_INDEX: u32 = 62;

/// Marks a compressed text, or a number with a further byte.
const HIGH_BIT: u8 = 0x80;

/// Which entries of the client's dynamic table are an `:authority`; bit 0 is the newest. The table
/// has 4,096 bytes, and each entry takes more than 32.
#[derive(Default)]
pub(super) struct Authorities(u128);

/// What the first byte of a field begins (RFC 7541, 6).
#[derive(Clone, Copy, PartialEq, Eq)]
enum Field {
    /// A name and a value from a table.
    Indexed,
    /// A value, which the dynamic table takes.
    Added,
    /// A value, which no table takes.
    Literal,
    /// The new size of the dynamic table.
    Resize,
}

impl Authorities {
    /// Returns the other headers of a block, or `None` if the block is malformed.
    pub(super) fn remove_from(&mut self, mut block: &[u8]) -> Option<Vec<u8>> {
        let mut kept = Vec::with_capacity(block.len());
        while let Some(&first) = block.first() {
            let (field, mask) = Field::of(first);
            let number = take_number(&mut block, mask)?;
            if field == Field::Resize {
                put_number(&mut kept, first, mask, number);
                continue;
            }
            let texts = block;
            let is_authority = match number {
                0 => [PLAIN_NAME, PACKED_NAME].contains(&take_text(&mut block)?),
                index => self.contains(index),
            };
            if field != Field::Indexed {
                take_text(&mut block)?;
            }
            if !is_authority {
                put_number(&mut kept, first, mask, number - self.count_before(number));
                kept.extend_from_slice(&texts[..texts.len() - block.len()]);
            }
            if field == Field::Added {
                self.0 = self.0 << 1 | u128::from(is_authority);
            }
        }
        Some(kept)
    }

    fn contains(&self, index: u32) -> bool {
        let place = index.checked_sub(FIRST_DYNAMIC_INDEX);
        index == STATIC_INDEX || place.is_some_and(|place| self.0.unbounded_shr(place) & 1 == 1)
    }

    /// How many of the dynamic entries with a lower index are an `:authority`.
    fn count_before(&self, index: u32) -> u32 {
        let place = index.saturating_sub(FIRST_DYNAMIC_INDEX);
        self.0.count_ones() - self.0.unbounded_shr(place).count_ones()
    }
}

impl Field {
    /// Also returns the bits of the byte that belong to the number of the field.
    fn of(first: u8) -> (Field, u8) {
        match first {
            0x80.. => (Field::Indexed, 0x7f),
            0x40.. => (Field::Added, 0x3f),
            0x20.. => (Field::Resize, 0x1f),
            _ => (Field::Literal, 0x0f),
        }
    }
}

/// Takes a number that begins in the bits of `mask` (RFC 7541, 5.1).
fn take_number(bytes: &mut &[u8], mask: u8) -> Option<u32> {
    let mut number = u32::from(bytes.split_off_first()? & mask);
    if number < u32::from(mask) {
        return Some(number);
    }
    // `h2` takes no more than four further bytes either.
    for shift in [0, 7, 14, 21] {
        let byte = bytes.split_off_first()?;
        number += u32::from(byte & !HIGH_BIT) << shift;
        if byte & HIGH_BIT == 0 {
            return Some(number);
        }
    }
    None
}

/// Writes a number, after the bits of `first` that are outside of `mask`.
fn put_number(bytes: &mut Vec<u8>, first: u8, mask: u8, number: u32) {
    let Some(mut rest) = number.checked_sub(mask.into()) else {
        return bytes.push(first & !mask | number as u8);
    };
    bytes.push(first | mask);
    while rest >= HIGH_BIT.into() {
        bytes.push(rest as u8 | HIGH_BIT);
        rest >>= 7;
    }
    bytes.push(rest as u8);
}

/// Takes a name or a value, and returns it with its length.
fn take_text<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let mut text = *bytes;
    let length = take_number(&mut text, !HIGH_BIT)? as usize;
    bytes.split_off(..bytes.len() - text.len() + length)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It looks like the header, and stands in the values of others.
    const DECOY: &[u8] = b"\x04\x41\x02##";

    fn kept(authorities: &mut Authorities, parts: &[&[u8]]) -> Vec<u8> {
        authorities.remove_from(&parts.concat()).expect("a block")
    }

    #[test]
    fn only_the_authority_goes_however_it_is_written() {
        let others = [b"\x83\x0f\x10", DECOY, b"\0\x0a:authoritz", DECOY].concat();
        let names = [
            vec![0x41],
            vec![0x01],
            vec![0x11],
            [b"\x40", PLAIN_NAME].concat(),
            [b"\0", PACKED_NAME].concat(),
        ];
        let long = [&[0xff, 0x80, 1][..], &[b'#'; 255]].concat();
        let values = [&b"\0"[..], b"\x80", b"\x03a,b", &long];
        let fields = names
            .iter()
            .flat_map(|name| values.map(|it| [name, it].concat()));
        for field in fields.chain([vec![0x81]]) {
            let resize = b"\x3f\xe1\x1f";
            assert_eq!(
                kept(
                    &mut Authorities::default(),
                    &[resize, &others, &field, &others]
                ),
                [resize, &others[..], &others].concat()
            );
        }
    }

    #[test]
    fn dynamic_indexes_skip_the_removed_entries() {
        let mut authorities = Authorities::default();
        // From index 62 on, the client's table has: two, an authority, one, an authority.
        let (one, two) = (b"\x40\x03one\x011", b"\x40\x03two\x012");
        let first = kept(&mut authorities, &[b"\x41\x01#", one, b"\x7f\0\0", two]);
        assert_eq!(first, [&one[..], two].concat());

        assert_eq!(kept(&mut authorities, &[b"\xbe\xbf\xc0\xc1"]), b"\xbe\xbf");
        let literals = b"\x0f\x30\x01#\x0f\x31\x013\x1f\x32\x01#";
        assert_eq!(kept(&mut authorities, &[literals]), b"\x0f\x30\x013");
    }

    #[test]
    fn oldest_entry_of_a_full_table_is_found() {
        let mut authorities = Authorities::default();
        kept(&mut authorities, &[b"\x41\0", &b"\x40\x01a\0".repeat(122)]);
        // The indexes 183 and 184.
        assert_eq!(kept(&mut authorities, &[b"\xff\x38\xff\x39"]), b"\xff\x38");
    }

    #[test]
    fn cut_field_and_endless_number_are_malformed() {
        for block in [&b"\x41"[..], b"\x41\x02a", b"\xff\x80\x80\x80\x80\0"] {
            assert_eq!(Authorities::default().remove_from(block), None);
        }
    }
}
