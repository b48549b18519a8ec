//! The Helm chart, installed with the real Helm into a real control plane. `deploy/check/chart` has the steps.

use std::path::Path;
use std::process::Command;

use causeway_tests::product::binary;

#[test]
fn the_chart_is_valid_and_its_pods_keep_one_cluster() {
    let check = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/check/chart/main.py");
    let output = Command::new("python3").arg("-B").arg(check).arg(binary()).output().unwrap();
    let (steps, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success() && steps.ends_with("done\n"), "{steps}\n{errors}");
    println!("{steps}");
}
