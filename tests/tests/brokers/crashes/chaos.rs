//! No message is lost, duplicated or reordered while nodes in two regions are killed, paused and disconnected. The
//! short form of `causeway-soak chaos`.

use causeway_tests::soak::chaos::{ChaosPlan, run};

#[test]
fn nodes_in_two_regions_are_killed_paused_and_disconnected() {
    let report = run(&ChaosPlan::short(), &mut |step| println!("{step}"));
    let failures = report.failures();
    assert!(failures.is_empty(), "{}\n{}", failures.join("\n"), report.table().text());
}
