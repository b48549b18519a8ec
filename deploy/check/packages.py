"""Parts of deploy/check/packages: packages.py FUNCTION ARGUMENTS."""

import hashlib
import json
import socket
import sys
import threading
from pathlib import Path


def bill(file, binary):
    """The bill is valid CycloneDX, belongs to the binary, and lists the crates of the product only."""
    from cyclonedx.schema import SchemaVersion
    from cyclonedx.validation.json import JsonStrictValidator

    text, program = Path(file).read_text(), Path(binary).read_bytes()
    fault = JsonStrictValidator(SchemaVersion.V1_5).validate_str(text)
    assert fault is None, fault
    found = json.loads(text)
    own = found["metadata"]["component"]
    assert own["hashes"][0]["content"] == hashlib.sha256(program).hexdigest()
    names = {component["name"] for component in found["components"]}
    assert names >= {"tokio", "rustls", "sled", "causeway-core", "glibc"}, names
    assert names >= {"kafka-protocol", "mysql_async", "tokio-postgres", "lapin", "redis", "rusty-s3"}, names
    assert not names & {"proptest", "causeway-sandbox", "causeway-tests", "serde_derive"}, names
    assert all("licenses" in component for component in found["components"])
    needed = {reference for entry in found["dependencies"] for reference in entry["dependsOn"]}
    assert needed == {component["bom-ref"] for component in found["components"]}


def image(containerfile):
    """The configuration on standard input is that of the last stage of the Containerfile."""
    lines = Path(containerfile).read_text().split("FROM scratch\n")[1].splitlines()
    said = dict(line.split(" ", 1) for line in lines if not line.startswith(("#", "COPY")))
    expected = {
        "Env": [said.pop("ENV")],
        "User": said.pop("USER"),
        "WorkingDir": said.pop("WORKDIR"),
        "Volumes": {path: {} for path in json.loads(said.pop("VOLUME"))},
        "StopSignal": said.pop("STOPSIGNAL"),
        "Entrypoint": json.loads(said.pop("ENTRYPOINT")),
        "Cmd": json.loads(said.pop("CMD")),
    }
    found = json.load(sys.stdin)["config"]
    assert not said and found == expected, (said, found, expected)


def arguments(bundle):
    """Prints the command line of a container, a word per line."""
    print(*json.loads(Path(bundle).read_text())["process"]["args"], sep="\n")


def names():
    """Serves DNS, in which every name is 127.0.0.2, and reports a connection to a RocketMQ name server there."""
    dns = socket.socket(type=socket.SOCK_DGRAM)
    dns.bind(("127.0.0.1", 53))

    def answer():
        while True:
            query, asker = dns.recvfrom(512)
            question = query[12 : query.index(0, 12) + 5]
            is_a = question.endswith(b"\0\1\0\1")
            record = b"\xc0\x0c\0\1\0\1\0\0\0\1\0\4" + socket.inet_aton("127.0.0.2") if is_a else b""
            dns.sendto(query[:2] + b"\x81\x80\0\1\0" + bytes([is_a]) + bytes(4) + question + record, asker)

    threading.Thread(target=answer, daemon=True).start()
    server = socket.create_server(("127.0.0.2", 9876))
    print("listening", flush=True)
    server.accept()
    print("connected", flush=True)


{"bill": bill, "image": image, "arguments": arguments, "names": names}[sys.argv[1]](*sys.argv[2:])
