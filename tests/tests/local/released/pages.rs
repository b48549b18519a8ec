//! Every error code with its page, and every action of the EventBridge face.

use causeway_core::error_code::ErrorCode;

use causeway_tests::released::of_each_release;
use causeway_tests::repository::{assert_none, path, read};

#[test]
fn every_error_code_is_there_with_its_page() {
    let codes: Vec<String> = ErrorCode::ALL.iter().map(ToString::to_string).collect();
    let is_whole = |code: &String| codes.contains(code) && path(&format!("docs/errors/{code}.md")).is_file();
    let missing: Vec<String> =
        of_each_release("codes.txt").concat().lines().map(str::to_owned).filter(|code| !is_whole(code)).collect();
    assert_none(missing, "error codes of the released build");
}

/// A test of the node keeps that page like its code.
#[test]
fn every_eventbridge_action_is_there() {
    let page = read("docs/reference.md");
    let is_there = |action: &&str| page.contains(&format!("\n| `{action}` | "));
    let missing = of_each_release("actions.txt")
        .concat()
        .lines()
        .filter(|action| !is_there(action))
        .map(str::to_owned)
        .collect::<Vec<_>>();
    assert_none(missing, "actions of the released build");
}
