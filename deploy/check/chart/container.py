"""Becomes the process of a container: a read-only root with only the given mounts, its user, and no privileges.

    container.py JSON

The caller has entered the pod's network namespace, and new mount and process namespaces.
"""

import ctypes
import json
import os
import pathlib
import sys

LIBC = ctypes.CDLL(None, use_errno=True)
READ_ONLY, REMOUNT, BIND = 1, 32, 4096
NO_NEW_PRIVILEGES = 38


def mount(source, target, kind=None, flags=0):
    texts = [text and str(text).encode() for text in (source, target, kind)]
    if LIBC.mount(*texts, ctypes.c_ulong(flags), None) < 0:
        sys.exit(f"mount {target}: {os.strerror(ctypes.get_errno())}")


def main():
    spec = json.loads(sys.argv[1])
    root = pathlib.Path(spec["root"])
    mount("tmpfs", root, "tmpfs")
    for source, path, read_only in spec["mounts"]:
        target = root / path.lstrip("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        if os.path.isdir(source):
            target.mkdir()
        else:
            target.touch()
        mount(source, target, flags=BIND)
        if read_only:
            mount("none", target, flags=REMOUNT | BIND | READ_ONLY)
    (root / "proc").mkdir()
    mount("proc", root / "proc", "proc")
    mount("none", root, flags=REMOUNT | BIND | READ_ONLY)
    os.chroot(root)
    os.chdir("/")
    os.setgroups(spec["groups"])
    os.setgid(spec["group"])
    os.setuid(spec["user"])
    LIBC.prctl(NO_NEW_PRIVILEGES, 1, 0, 0, 0)
    os.execve(spec["command"][0], spec["command"], spec["environment"])


main()
