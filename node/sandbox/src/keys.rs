//! Keys: each is a line of the standard input.

use std::io::BufRead as _;

use tokio::sync::mpsc;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Key {
    Lose,
    FailOver,
    Return,
    Copy,
    /// Stops or starts the standby's broker.
    Broker,
    /// Any other line.
    Unknown,
}

/// Reports each line that is typed. The thread ends with the input or the process.
pub(crate) fn listen() -> mpsc::Receiver<Key> {
    let (pressed, keys) = mpsc::channel(4);
    std::thread::spawn(move || {
        for line in std::io::stdin().lock().split(b'\n').map_while(Result::ok) {
            let key = match line.trim_ascii().to_ascii_lowercase().as_slice() {
                b"l" => Key::Lose,
                b"f" => Key::FailOver,
                b"r" => Key::Return,
                b"c" => Key::Copy,
                b"b" => Key::Broker,
                _ => Key::Unknown,
            };
            if pressed.blocking_send(key).is_err() {
                return;
            }
        }
    });
    keys
}
