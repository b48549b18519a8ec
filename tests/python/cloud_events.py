"""cloud_events.py NODE TOKEN PORT: the SDK writes events in both modes, and reads what two targets send."""

import sys
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from queue import Queue
from threading import Thread

from cloudevents.v1.conversion import to_binary, to_structured
from cloudevents.v1.http import CloudEvent, from_http

CASES: list[tuple[str | None, object]] = [
    (None, {"n": 9007199254740993}),
    (None, b"\x1f\x8b\x08\x00\xff"),
    ("application/json", [None, "呼"]),
    ("application/problem+json", {"a": False}),
    ("text/csv", "\ufeffa,b\r\n".encode()),
    ("text/plain; charset=gbk", "呼和浩特".encode("gbk")),
    ("application/xml", b"<a/>\n"),
    ("application/gzip", b"\x1f\x8b\x08\x00\xff"),
]
received: Queue[CloudEvent] = Queue()


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        event = from_http(dict(self.headers), self.rfile.read(int(self.headers["content-length"])))
        # The program ends with the last event, so that one is answered first.
        self.send_response(204)
        self.end_headers()
        received.put(event)


def main(address: str, token: str, port: str) -> None:
    Thread(target=ThreadingHTTPServer(("127.0.0.1", int(port)), Receiver).serve_forever, daemon=True).start()
    for content_type, data in CASES:
        for write in (to_binary, to_structured):
            attributes = {"source": "/sdk", "type": "test", "subject": "a", "traceparent": "00-1"}
            sent = CloudEvent(attributes | ({"datacontenttype": content_type} if content_type else {}), data)
            headers, body = write(sent)
            connection = HTTPConnection(address)
            connection.request("POST", "/v1/buses/sdk/events", body, headers | {"authorization": f"Bearer {token}"})
            assert connection.getresponse().read() == b'{"stored":1}', sent
            for event in (received.get(timeout=60), received.get(timeout=60)):
                assert (event.data.encode() if isinstance(event.data, str) else event.data) == data, (sent, event)
                assert all(event[name] == sent[name] for name in sent), (sent, event)
                assert isinstance(data, dict) or event.get("datacontenttype") == content_type, event


if __name__ == "__main__":
    main(*sys.argv[1:])
