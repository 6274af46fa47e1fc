"""Publish a record that exists only while this instance renews its lease."""

import time

from connection import call
from lease import acquire, repeat


def register(address):
    key, record = "lease:web:{" + address + "}", "service:web:{" + address + "}"
    token = acquire(key, address)
    call("FENCE", key, token, "ATTACH", "SET", record, "http://" + address)
    print("registered", token)
    while True:
        time.sleep(1)
        call("LEASE", "RENEW", key, token)
        print("renewed", token)


repeat(register)
