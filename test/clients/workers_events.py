"""What the Python programs of TestWorkers share. workers_programs_test.go describes the protocol."""
import itertools
import os
import time

ADDRESS = os.environ["ADDRESS"]
SENTINELS = os.environ["SENTINELS"].split()


def record(event, what):
    """Append a line to the file of events."""
    with open(os.environ["EVENTS"], "a") as events:
        events.write(f"{event} {what}\n")


def produce(enqueue):
    """Enqueue five jobs per second, and retry none."""
    for n in itertools.count(1):
        try:
            enqueue(n)
            record("put", n)
        except Exception as error:  # noqa: BLE001 (the test counts every error)
            record("error", repr(error))
        time.sleep(0.2)
