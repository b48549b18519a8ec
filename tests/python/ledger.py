"""The part of a service that does not depend on its client. See src/soak/clients/service.rs."""

import os
import sys
import time
from collections.abc import Callable

ADDRESS, TOPIC, PATH, MEMBER = sys.argv[1:5]
KEY, SECRET = os.environ.get("ACCESS_KEY", ""), os.environ.get("SECRET_KEY", "")
FILE = os.open(PATH, os.O_WRONLY | os.O_CREAT | os.O_APPEND)


def now() -> int:
    return int(time.time() * 1000)


def write(kind: str, number: int) -> None:
    os.write(FILE, f"{kind} {TOPIC} {number} 0 {now()}\n".encode())


def consumed(body: bytes) -> None:
    write("C", int(body) if body.isdigit() else -1)


def produce(send: Callable[[bytes], object]) -> None:
    """Sends numbers while there is no stop file. Never returns."""
    while True:
        time.sleep(0.5)
        if os.path.exists(f"{PATH}.stop"):
            continue
        number = now() * 2 + int(MEMBER)
        try:
            send(str(number).encode())
            write("S", number)
        except Exception as failed:
            print(now(), repr(failed), file=sys.stderr)
            write("F", number)
