"""Measures hnswlib. Takes the settings as a JSON argument and the vectors on standard input, and
prints the result as JSON. Calls are batched, so the interpreter's overhead is negligible."""

import json
import sys
import time

import hnswlib
import numpy


def start_timer():
    wall, cpu = time.perf_counter(), time.process_time()
    return lambda: {"Wall": time.perf_counter() - wall, "CPU": time.process_time() - cpu}


s = json.loads(sys.argv[1])
data = numpy.frombuffer(sys.stdin.buffer.read(), dtype="<f4").reshape(-1, s["Dim"])
vectors, queries = data[: s["N"]], data[s["N"] :]

index = hnswlib.Index(space="cosine", dim=s["Dim"])
index.init_index(max_elements=s["N"], M=s["M"], ef_construction=s["EFConstruction"])
index.set_num_threads(1)

elapsed = start_timer()
for first in range(0, s["N"], 5000):
    index.add_items(vectors[first : first + 5000])
    print(f"hnswlib: inserted {index.get_current_count()} of {s['N']}", file=sys.stderr)
result = {"Insert": elapsed(), "Passes": []}

for ef in s["EFs"]:
    index.set_ef(ef)
    elapsed = start_timer()
    found, _ = index.knn_query(queries, k=s["K"])
    result["Passes"].append({"Time": elapsed(), "Found": found.tolist()})

json.dump(result, sys.stdout)
