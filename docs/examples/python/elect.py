"""Wait to become the leader, and then schedule jobs until the lease is lost."""

import time
import uuid

from connection import call
from lease import acquire, repeat


def elect(name):
    key = "{scheduler}:leader"
    token = acquire(key, name)
    print("leading", token)
    while True:
        # INCR is not safe to repeat, so it needs ONCE.
        job = call("ONCE", uuid.uuid4().hex, "FENCE", key, token, "INCR", "{scheduler}:jobs")
        print("job", job)
        time.sleep(0.5)
        call("LEASE", "RENEW", key, token)


repeat(elect)
