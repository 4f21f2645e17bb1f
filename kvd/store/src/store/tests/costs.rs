//! What a key costs in memory, and a put in allocations. Both are counted on the thread of the test.

use allocation_counter::measure;

use super::*;

const KEYS: u64 = 10_000;
const VALUE_BYTES: usize = 100;

/// A client that writes in a session, with 8 writes in flight.
struct Writer {
    store: Store,
    sequence: u64,
}

impl Writer {
    fn new(has_history: bool) -> Writer {
        let mut cluster = Cluster::new();
        if has_history {
            cluster.start_history();
            cluster.send(&Write::internal(Command::Clock { unix_ms: 1 << 40 }));
        }
        let store = cluster.replicas.remove(0);
        Writer { store, sequence: 0 }
    }

    fn payload(&mut self, command: impl Into<Command>) -> Bytes {
        self.sequence += 1;
        let write = Write::new(SessionRef::Named(1), self.sequence, command);
        write.done_below(self.sequence.saturating_sub(8)).payload(0)
    }

    fn puts(&mut self, keys: &[Bytes], value_bytes: usize) -> Vec<Bytes> {
        let put = |key: &Bytes| Op::Put {
            key: key.clone(),
            value: vec![7; value_bytes].into(),
            want_previous: false,
        };
        keys.iter().map(|key| self.payload(put(key))).collect()
    }

    fn apply(&mut self, payloads: &[Bytes]) -> allocation_counter::AllocationInfo {
        measure(|| {
            for payload in payloads {
                let index = self.store.applied_index() + 1;
                self.store.apply_unanswered(index, payload).unwrap();
            }
        })
    }

    fn write(&mut self, keys: &[Bytes], value_bytes: usize) -> allocation_counter::AllocationInfo {
        let payloads = self.puts(keys, value_bytes);
        self.apply(&payloads)
    }
}

fn keys(count: u64, key_bytes: usize, is_random: bool) -> Vec<Bytes> {
    let number = |it: u64| {
        if is_random {
            content_hash(&it.to_le_bytes())
        } else {
            it
        }
    };
    let key = |it| format!("{:0key_bytes$x}", number(it)).into();
    (0..count).map(key).collect()
}

#[test]
fn a_key_takes_at_most_72_bytes_beyond_its_own() {
    // Mimalloc rounds these records up to blocks of 160 and 224 bytes. Leaves fill their blocks.
    for (key_bytes, block_bytes) in [(16, 160), (80, 224)] {
        for is_random in [false, true] {
            let keys = keys(KEYS, key_bytes, is_random);
            let mut writer = Writer::new(false);
            let all = writer.write(&keys, VALUE_BYTES).bytes_current;
            let numbers = writer.store.data.get(&keys[5_000]).unwrap().numbers();
            let record = measure(|| drop(Record::new(&keys[0], &[7; VALUE_BYTES], numbers)));
            assert!(record.count_total == 1 && record.bytes_total <= block_bytes);
            let tree = all.cast_unsigned() / KEYS - record.bytes_total;
            let beyond = tree + block_bytes - (key_bytes + VALUE_BYTES) as u64;
            assert!(beyond <= 72, "{beyond}: {key_bytes} bytes, {is_random}");
        }
    }
}

#[test]
fn the_history_takes_at_most_64_bytes_for_a_new_key() {
    let keys = keys(KEYS, 80, true);
    let bytes = |has_history| {
        Writer::new(has_history)
            .write(&keys, VALUE_BYTES)
            .bytes_current
    };
    let each = (bytes(true) - bytes(false)).cast_unsigned() / KEYS;
    assert!(each <= 64, "{each}");
}

#[test]
fn a_put_in_a_session_allocates_little_beside_its_record() {
    for is_random in [false, true] {
        let keys = keys(KEYS, 16, is_random);
        let mut writer = Writer::new(true);
        let created = writer.write(&keys, 256).count_total;
        assert!(created <= KEYS * 15 / 10, "{created}");
        let overwritten = writer.write(&keys, 256).count_total;
        assert!(overwritten <= KEYS * 12 / 10, "{overwritten}");
    }
}

/// Separators of the trees outlive the keys that they were made from.
#[test]
fn removed_values_leave_the_memory() {
    let (keys, value_bytes) = (keys(1_000, 16, false), 20_000);
    let mut writer = Writer::new(true);
    let mut bytes = writer.write(&keys, value_bytes).bytes_current;
    bytes += writer.write(&keys, 0).bytes_current;
    bytes += writer.write(&keys, 0).bytes_current;
    let compaction = measure(|| {
        let history = writer.store.history.as_mut().unwrap();
        history.compact(2 * keys.len() as u64 + 1);
        while writer.store.free_history(512) {}
    });
    let left = bytes + compaction.bytes_current;
    assert!(left < 250_000, "{left}");
}

/// The counted bytes lack what the allocator adds by rounding, which is at most a quarter.
#[test]
fn the_estimate_of_the_memory_follows_the_allocations() {
    for (key_bytes, value_bytes) in [(16, 0), (16, 100), (80, 100), (16, 256), (80, 3_000)] {
        let keys = keys(2_000, key_bytes, true);
        let mut writer = Writer::new(false);
        let mut counted = writer.write(&keys, 10).bytes_current;
        counted += writer.write(&keys, value_bytes).bytes_current;
        let delete = |key: &Bytes| writer.payload(delete(KeyRange::Key(key.clone())));
        let deletions: Vec<Bytes> = keys[..500].iter().map(delete).collect();
        counted += writer.apply(&deletions).bytes_current;
        let percent = 100 * writer.store.memory_bytes() / counted.cast_unsigned();
        assert!((100..=135).contains(&percent), "{percent} %: {value_bytes}");

        let (_, loaded) =
            SnapshotReader::read(writer.store.limits, &snapshot(&writer.store)).unwrap();
        assert_eq!(loaded.memory_bytes(), writer.store.memory_bytes());
    }
}
