"""The connection and helpers that the Python examples share."""

import os
import re
import sys
import time
import uuid

import redis
from redis.sentinel import Sentinel

TTL_MS = 10000
WAIT_MS = 2000  # Must be shorter than socket_timeout.
TRANSIENT = re.compile("UNCERTAIN|TRYAGAIN|CLUSTERDOWN|MASTERDOWN|UNBLOCKED")
# For some errors, redis-py removes the code from the message and raises a class of its own.
TRANSIENT_CLASSES = (
    redis.ConnectionError,
    redis.TimeoutError,
    redis.exceptions.ClusterDownError,
    redis.exceptions.TryAgainError,
)

addresses = [a.rsplit(":", 1) for a in os.environ.get("SENTINELS", "127.0.0.1:26379").split(",")]
sentinel = Sentinel([(host, int(port)) for host, port in addresses], socket_timeout=3)
db = sentinel.master_for("mymaster", decode_responses=True)


def call(*args):
    """Send a command until it gets a definite reply. The command must be safe to repeat."""
    while True:
        try:
            return db.execute_command(*args)
        except redis.RedisError as error:
            if not isinstance(error, TRANSIENT_CLASSES) and not TRANSIENT.match(str(error)):
                raise
            print("retrying:", error, file=sys.stderr)
            time.sleep(0.1)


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
