//! Replaces the clocks, the random bytes and the file locks of the C library, for the thread of the simulation.
//!
//! So `SystemTime`, `Instant` and the order of hash maps follow from the seed, also inside libraries. Other threads,
//! such as those of sled, and the real world get the answers of the kernel.

#![allow(unsafe_code)]

use std::cell::{Cell, RefCell};
use std::time::Duration;

use causeway_cluster::sim::Random;
use libc::{c_int, c_uint, c_void, clockid_t, timespec};

/// All clocks begin here: 2027-01-15 08:00 UTC.
const START: Duration = Duration::from_secs(1_800_000_000);

/// Longest wait for a file lock, in real milliseconds.
const LOCK_WAIT: u32 = 5_000;

thread_local! {
    static ELAPSED: Cell<Option<Duration>> = const { Cell::new(None) };
    static RANDOM: RefCell<Option<Random>> = const { RefCell::new(None) };
}

pub(super) fn set_seed(seed: u64) {
    RANDOM.set(Some(Random::new(seed)));
}

pub(super) fn set_elapsed(elapsed: Duration) {
    ELAPSED.set(Some(elapsed));
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    let Some(now) = ELAPSED.get().map(|elapsed| START + elapsed) else {
        // SAFETY: the system call has the contract of this function.
        return unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) as c_int };
    };
    // SAFETY: the caller provides room for the result.
    unsafe { time.write(timespec { tv_sec: now.as_secs() as _, tv_nsec: now.subsec_nanos().into() }) };
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, length: usize, flags: c_uint) -> isize {
    RANDOM.with_borrow_mut(|random| {
        let Some(random) = random else {
            // SAFETY: the system call has the contract of this function.
            return unsafe { libc::syscall(libc::SYS_getrandom, buffer, length, flags) as isize };
        };
        for at in 0..length {
            // SAFETY: the caller provides room for `length` bytes.
            unsafe { buffer.cast::<u8>().add(at).write(random.draw() as u8) };
        }
        length as isize
    })
}

/// The threads of sled hold its lock a little longer than its owner. Each further attempt to open it creates a hash
/// map, which would change the keys of all later ones. So the first attempt waits.
#[unsafe(no_mangle)]
extern "C" fn flock(file: c_int, operation: c_int) -> c_int {
    // SAFETY: the system call takes no pointer.
    let attempt = || unsafe { libc::syscall(libc::SYS_flock, file, operation) as c_int };
    for _ in 0..ELAPSED.get().map_or(0, |_| LOCK_WAIT) {
        if attempt() == 0 {
            return 0;
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    attempt()
}
