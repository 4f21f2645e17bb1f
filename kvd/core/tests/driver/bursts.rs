//! More writes at once than a link or the memory takes.

use kvd_api::protocol::Outcome;
use kvd_core::driver::Note;

use crate::requests::is_forward;
use crate::world::{World, Write, put};

fn roomy() -> World {
    World::led(World::with(3, |options| options.waiting_bytes = 64 << 20))
}

fn large_put() -> Write {
    Write::bare(put("k", &"v".repeat(1_000_000)))
}

#[test]
fn writes_beyond_the_room_on_the_link_wait_in_order_and_expire_without_effect() {
    let mut world = roomy();
    world.hold(2, 1);
    let mut writes: Vec<_> = (0..6).map(|_| world.write(2, large_put())).collect();
    let hasty = world.write(2, Write::bare(put("hasty", "")).within(1));
    writes.push(world.write(2, Write::bare(put("k", "last"))));
    world.settle();
    world.run(3);
    assert_eq!(world.wire.iter().filter(|it| is_forward(it)).count(), 5);
    let refusal = world.refusal(hasty);
    assert_eq!(refusal.outcome(), Outcome::Definite);
    assert!(refusal.to_string().contains("on their way"), "{refusal}");

    world.release();
    world.settle();
    assert!(
        writes
            .iter()
            .is_sorted_by_key(|it| world.written(*it).revision)
    );
    assert_eq!(world.value(1, "k").unwrap(), "last");
    assert_eq!(world.value(1, "hasty"), None);
}

#[test]
fn refusal_names_the_memory_budget_if_its_share_is_the_smaller_limit() {
    let mut world = roomy();
    let note = Note::Memory {
        budget_bytes: 4 << 20,
        is_exhausted: false,
    };
    world.handle(2, note.into());
    world.write(2, large_put());
    let refused = world.write(2, Write::bare(put("k", "")));
    let text = world.refusal_at_once(2, refused).to_string();
    assert!(
        text.ends_with("524288 bytes (a share of limits.memory_bytes)"),
        "{text}"
    );
}
