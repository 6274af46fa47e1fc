"""The settings and the job of an RQ worker. Run as a program, it produces jobs."""
from rq import Queue
from rq.cli.helpers import get_redis_from_config
from workers_events import ADDRESS, SENTINELS, produce, record

if SENTINELS:
    SENTINEL = {"INSTANCES": [address.split(":") for address in SENTINELS], "MASTER_NAME": "mymaster"}
else:
    REDIS_URL = f"redis://{ADDRESS}"


def job(n):
    """Record that job n has run."""
    record("done", n)


if __name__ == "__main__":
    queue = Queue(connection=get_redis_from_config(globals()))
    produce(lambda n: queue.enqueue("workers_rq.job", n))
