"""The connection that the Python examples share."""

import os
import re
import sys
import time

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from redis.sentinel import Sentinel

# These errors depend on the state of the server, not on the command.
TRANSIENT = re.compile(
    r"(UNCERTAIN|TRYAGAIN|CLUSTERDOWN|MASTERDOWN|LOADING|READONLY|UNBLOCKED|"
    r"NOREPLICAS|MISCONF|BUSY|OOM|ONCEFULL)\b"
)
# For some errors, redis-py removes the code from the message and raises a class of its own.
TRANSIENT_CLASSES = (
    redis.ConnectionError,
    redis.TimeoutError,
    redis.exceptions.ClusterDownError,
    redis.exceptions.TryAgainError,
    getattr(redis.exceptions, "OutOfMemoryError", redis.TimeoutError),  # Old releases lack it.
)

addresses = [a.rsplit(":", 1) for a in os.environ.get("SENTINELS", "127.0.0.1:26379").split(",")]
# docs/clients.md explains these settings under "Timeouts".
sentinel = Sentinel(
    [(host, int(port)) for host, port in addresses],
    sentinel_kwargs={
        "socket_connect_timeout": 1,
        "socket_timeout": 1,
        "retry": Retry(NoBackoff(), 0),
    },
    socket_connect_timeout=1,
    socket_timeout=3,
)
db = sentinel.master_for("mymaster", decode_responses=True)
binary = sentinel.master_for("mymaster")


def retry(send, *args):
    """Send a command until it gets a definite reply. The command must be safe to repeat."""
    while True:
        try:
            return send(*args)
        except redis.RedisError as error:
            if not isinstance(error, TRANSIENT_CLASSES) and not TRANSIENT.match(str(error)):
                raise
            print("retrying:", error, file=sys.stderr)
            time.sleep(0.1)


def call(*args, client=db):
    """Retry an arbitrary command."""
    return retry(client.execute_command, *args)
