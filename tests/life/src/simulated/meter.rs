//! Counts the requests of nodes, and tells Callgrind which instructions are theirs.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ffi::CString;
use std::net::SocketAddr;

use causeway_rocketmq::wire::code::request;
use causeway_tests::counts::Tally;

use super::network::NODE_HOST;

// Requests of `callgrind.h`.
const ZERO_STATS: usize = 0x4354_0001;
const TOGGLE_COLLECT: usize = 0x4354_0002;
const DUMP_STATS_AT: usize = 0x4354_0003;
const START_INSTRUMENTATION: usize = 0x4354_0004;
const STOP_INSTRUMENTATION: usize = 0x4354_0005;

thread_local! {
    static REQUESTS: RefCell<BTreeMap<i32, i64>> = const { RefCell::new(BTreeMap::new()) };
}

pub(super) fn count_request(code: i32, from: SocketAddr) {
    if from.ip() == NODE_HOST {
        REQUESTS.with_borrow_mut(|requests| *requests.entry(code).or_default() += 1);
    }
}

/// Only instructions inside such a turn are counted.
pub(super) fn turn_of_a_node(turn: impl FnOnce()) {
    tell_callgrind(TOGGLE_COLLECT, 0);
    turn();
    tell_callgrind(TOGGLE_COLLECT, 0);
}

/// Callgrind is several times as fast while it does not count, but translates all code again after each change.
pub(crate) fn set_counting_instructions(is_counting: bool) {
    tell_callgrind(if is_counting { START_INSTRUMENTATION } else { STOP_INSTRUMENTATION }, 0);
}

/// Returns the requests of nodes during `work`. Callgrind dumps their instructions under `name`.
pub(crate) async fn measure(name: &str, work: impl Future<Output = ()>) -> Tally {
    let name = CString::new(name).unwrap();
    REQUESTS.take();
    tell_callgrind(ZERO_STATS, 0);
    work.await;
    tell_callgrind(DUMP_STATS_AT, name.as_ptr().expose_provenance());
    let named = |(code, count): (i32, i64)| (request::name(&code.to_string()).to_owned(), count);
    REQUESTS.take().into_iter().map(named).collect()
}

/// Valgrind recognises these instructions (`valgrind.h`). A processor executes them without effect.
#[cfg(target_arch = "x86_64")]
#[allow(unsafe_code)]
fn tell_callgrind(request: usize, argument: usize) {
    let arguments = [request, argument, 0, 0, 0, 0];
    // SAFETY: the rotations add up to two whole turns. Valgrind only reads the arguments, and writes `rdx`.
    unsafe {
        std::arch::asm!(
            "rol rdi, 3", "rol rdi, 13", "rol rdi, 61", "rol rdi, 51", "xchg rbx, rbx",
            in("rax") arguments.as_ptr(),
            inout("rdx") 0_usize => _,
        );
    }
}

/// The recorded instructions are those of x86-64.
#[cfg(not(target_arch = "x86_64"))]
fn tell_callgrind(_: usize, _: usize) {}
