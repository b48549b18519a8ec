//! A promoted slave without the last acknowledged copies gets them again. The short form of `causeway-soak promotion`.

use causeway_tests::brokers::Version;
use causeway_tests::soak::promotion::{Arrivals, PromotionPlan, run};

fn promotion(target: Version, arrivals: Arrivals) {
    let plan = PromotionPlan { source: Version::V5_5_0, target, arrivals, replicated: 2_000, unreplicated: 800 };
    let report = run(plan, &mut |step| println!("{step}"));
    let failures = report.failures();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn nothing_is_lost_when_messages_keep_arriving() {
    promotion(Version::V5_5_0, Arrivals::Steady);
}

#[test]
fn nothing_is_lost_when_no_more_messages_arrive() {
    promotion(Version::V4_9_7, Arrivals::Silent);
}
