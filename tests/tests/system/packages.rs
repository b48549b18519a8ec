//! Packages and the image, installed and started in fresh roots. `deploy/check/packages` has the steps.

use std::process::Command;

use causeway_tests::product::binary;
use causeway_tests::python::finished;
use causeway_tests::repository::path;

#[test]
fn packages_and_the_image_install_upgrade_and_keep_their_data() {
    let steps = finished(Command::new(path("deploy/check/packages")).env("CAUSEWAY_BINARY", binary()), "bash");
    assert!(steps.contains("packages are done"), "{steps}");
    println!("{steps}");
}
