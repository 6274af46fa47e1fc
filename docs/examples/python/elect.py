"""Wait to become the leader, and then schedule jobs until the lease is lost."""

import time
import uuid

from connection import db, retry
from lease import acquire, repeat


def elect(name):
    key = "{scheduler}:leader"
    token = acquire(key, name)
    print("leading", token)
    while True:
        job = retry(schedule, key, token, uuid.uuid4().hex)
        print("job", job)
        time.sleep(0.5)


def schedule(key, token, request_id):
    # Each attempt renews first, because the server may refuse only the write.
    db.execute_command("LEASE", "RENEW", key, token)
    # INCR is not safe to repeat, so it needs ONCE.
    return db.execute_command("ONCE", request_id, "FENCE", key, token, "INCR", "{scheduler}:jobs")


repeat(elect)
