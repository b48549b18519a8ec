//! No message is lost or reordered while nodes of a cluster are killed and paused, and others take over in time. Only
//! the late batch of a paused node may be duplicated, and must be reported. The short form of `causeway-soak failover`.

use causeway_tests::soak::failover::{FailoverPlan, run};

#[test]
fn others_take_over_from_a_dead_owner_a_paused_one_and_a_dead_leader() {
    let report = run(&FailoverPlan::short(), &mut |step| println!("{step}"));
    let failures = report.failures();
    assert!(failures.is_empty(), "{}\n{}", failures.join("\n"), report.events_table().text());
}
