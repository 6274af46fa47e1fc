"""The helpers that the capture examples share. Keys and values are bytes."""

from connection import binary, call

STREAM = "prices"
BLOCK_MS = 2000  # Must be shorter than socket_timeout.


def head():
    """Return an ID at or after every acknowledged change."""
    return call("CHANGES", "HEAD", STREAM)


def entries(position):
    """Yield the ID and the fields of each entry after position, and wait for more."""
    while True:
        reply = call(
            "XREAD", "COUNT", 100, "BLOCK", BLOCK_MS, "STREAMS", STREAM, position, client=binary
        )
        if not reply:
            head()  # Unlike XREAD, this fails if the capture was dropped.
            continue
        for position, fields in reply[0][1]:
            yield position.decode(), fields


def read(key):
    """Return a string's value, or None. Unlike GET, MGET does not fail for other types."""
    return call("MGET", key, client=binary)[0]
