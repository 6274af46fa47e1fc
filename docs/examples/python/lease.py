"""The helpers that the lease examples share."""

import sys
import uuid

import redis

from connection import call

TTL_MS = 20000
WAIT_MS = 2000  # Must be shorter than socket_timeout and than half the TTL.


def acquire(key, name):
    """Wait for a lease and return its token."""
    holder = f"{name} {uuid.uuid4()}"
    while True:
        token = call("LEASE", "ACQUIRE", key, holder, TTL_MS, "WAIT", WAIT_MS)
        if token is None:
            # If the command was sent twice, the first attempt may have been granted the lease.
            info = call("LEASE", "INFO", key) or {}
            if isinstance(info, list):  # RESP2 has no maps.
                info = dict(zip(info[::2], info[1::2]))
            if info.get("holder") != holder:
                continue
            token = info["token"]
        call("LEASE", "RENEW", key, token)  # Part of the TTL may have passed since the grant.
        return token


def repeat(example):
    """Run an example again whenever it returns or loses its lease."""
    if len(sys.argv) != 2:
        sys.exit("expected the argument NAME")
    while True:
        try:
            example(sys.argv[1])
        except redis.ResponseError as error:
            if not str(error).startswith("LEASELOST"):
                raise
            print("lost the lease")
