"""Look up a key repeatedly, in a local cache that a capture invalidates."""

import sys
import threading
import time

from capture import entries, head, read

slots = {}


def lookup(key):
    # Add the slot before reading. If the key changes meanwhile, the old value is discarded with it.
    slot = slots.setdefault(key, [])
    if not slot:
        slot.append(read(key))
        print("loaded", "nothing" if slot[0] is None else slot[0].decode(errors="replace"))
    return slot[0]


def application(key):
    while True:
        lookup(key)
        time.sleep(0.1)


def cache(key):
    position = head()  # Before the first lookup.
    threading.Thread(target=application, args=[key], daemon=True).start()
    for _, entry in entries(position):
        if entry[b"op"] == b"reset":
            slots.clear()
        else:
            slots.pop(entry[b"key"], None)


if len(sys.argv) != 2:
    sys.exit("expected the argument KEY")
cache(sys.argv[1].encode())
