"""A Celery application with default settings. Run as a program, it produces jobs."""
from celery import Celery
from workers_events import ADDRESS, SENTINELS, produce, record

app = Celery(broker=";".join(f"sentinel://{address}" for address in SENTINELS) or f"redis://{ADDRESS}")
if SENTINELS:
    app.conf.broker_transport_options = {"master_name": "mymaster"}


@app.task(name="job")
def job(n):
    """Record that job n has run."""
    record("done", n)


if __name__ == "__main__":
    produce(job.delay)
