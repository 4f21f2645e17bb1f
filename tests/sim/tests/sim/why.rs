//! Compares the answers of `kvctl why leader` with the faults that the simulator injected.

use kvd_sim::sim::judge::{Question, Score, Scores, judge};

/// Nearly always the outage that there was.
fn check_outages(score: &Score) {
    let stated = score.right_outages + score.wrong_outages.len() as u64;
    assert!(stated * 10 >= score.changes() * 8, "outages are not stated");
    let off = score.wrong_outages.join("\n");
    assert!(score.right_outages * 10 >= stated * 9, "{off}");
}

#[test]
#[ignore = "slow"]
fn why_leader_names_no_cause_that_was_not_at_work() {
    let (seeds, changes_least) = if test_tier::long() {
        (2_000..2_300, 2_000)
    } else {
        (0..14, 100)
    };
    let mut scores = Scores::default();
    for seed in seeds {
        judge(seed, &mut scores).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    }
    let [single, mixed] = [false, true].map(|it| &scores.0[&(it, Question::Afterwards)]);
    println!(
        "{scores}\nnamed rightly after one fault: {:?}",
        single.right
    );
    let wrong: Vec<String> = scores.0.values().flat_map(|it| it.wrong.clone()).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    scores.0.values().for_each(check_outages);
    assert!(single.changes() + mixed.changes() >= changes_least);
    assert!(
        single.right() * 10 >= single.changes() * 9,
        "too few causes"
    );
}
