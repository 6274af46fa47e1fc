"""The connection that the Python examples share."""

import os
import re
import sys
import time

import redis
from redis.sentinel import Sentinel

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
binary = sentinel.master_for("mymaster")


def call(*args, client=db):
    """Send a command until it gets a definite reply. The command must be safe to repeat."""
    while True:
        try:
            return client.execute_command(*args)
        except redis.RedisError as error:
            if not isinstance(error, TRANSIENT_CLASSES) and not TRANSIENT.match(str(error)):
                raise
            print("retrying:", error, file=sys.stderr)
            time.sleep(0.1)
