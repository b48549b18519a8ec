//! The hosts of the test harness.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use causeway_tests::host::Host;

const LEFT: Ipv4Addr = Ipv4Addr::new(10, 1, 0, 2);
const MIDDLE: Ipv4Addr = Ipv4Addr::new(10, 1, 0, 1);

#[test]
fn a_host_reaches_its_neighbour_and_nothing_else() {
    let folder = tempfile::tempdir().unwrap();
    let [left, middle, right] = ["left", "middle", "right"].map(|name| Host::start(name, folder.path()));
    left.wire(LEFT, &middle, MIDDLE);
    middle.wire(Ipv4Addr::new(10, 2, 0, 1), &right, Ipv4Addr::new(10, 2, 0, 2));
    let server = left.run(|| TcpListener::bind((LEFT, 0)).unwrap());
    let address = server.local_addr().unwrap();
    let reaches = |host: &Host, address: SocketAddr| {
        host.run(|| TcpStream::connect_timeout(&address, Duration::from_secs(1)).is_ok())
    };
    assert!(reaches(&left, address) && reaches(&middle, address));
    assert!(!reaches(&right, address));
}
