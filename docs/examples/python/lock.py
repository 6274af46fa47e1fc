"""Issue invoice numbers, with a read and a write under a lock."""

import time

from connection import call
from lease import acquire, repeat


def lock(name):
    key = "{invoice}:lock"
    token = acquire(key, name)
    try:
        last = int(call("GET", "{invoice}:last") or 0)
        time.sleep(0.1)  # Your work goes here.
        call("FENCE", key, token, "SET", "{invoice}:last", last + 1)
        print("invoice", last + 1)
    finally:
        call("LEASE", "RELEASE", key, token)


repeat(lock)
