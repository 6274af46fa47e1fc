"""Scenarios for RedisVL. Run them with `test/suites/clients.sh redisvl`."""

import asyncio
import hashlib
import time

import numpy as np
import pytest
import redis
from redisvl.extensions.cache.llm import SemanticCache
from redisvl.extensions.message_history import SemanticMessageHistory
from redisvl.extensions.router import Route, SemanticRouter
from redisvl.index import AsyncSearchIndex, SearchIndex
from redisvl.query import (AggregateHybridQuery, CountQuery, FilterQuery, MultiVectorQuery,
                           TextQuery, Vector, VectorQuery, VectorRangeQuery)
from redisvl.query.filter import Geo, GeoRadius, Num, Tag, Text
from redisvl.utils.vectorize import CustomVectorizer

URL = "redis://127.0.0.1:6379"


def embed(text, **_):
    """Adds up a pseudorandom vector for each word, so texts that share words are close."""
    total = sum(np.frombuffer(hashlib.sha512(word.encode()).digest(), np.uint8) - 127.5
                for word in text.split())
    return (total / np.linalg.norm(total)).tolist()


def distance(a, b):
    return 1 - np.dot(embed(a), embed(b))


OPTIONS = {"redis_url": URL, "vectorizer": CustomVectorizer(embed)}
TEXTS = [f"{color} {thing}" for color in ("red", "green", "blue", "black")
         for thing in ("bike", "car", "boat", "tea pot", "lamp")]
ITEMS = [{"n": n, "text": text, "kind": f"kind-{n % 3}", "place": f"{n},50"}
         for n, text in enumerate(TEXTS)]


@pytest.fixture(autouse=True)
def client():
    with redis.Redis.from_url(URL) as client:
        client.flushall()
        yield client


@pytest.fixture(params=["hash-flat", "hash-hnsw", "json-flat", "json-hnsw"])
def index(request):
    storage, algorithm = request.param.split("-")
    index = SearchIndex.from_dict({
        "index": {"name": "items", "prefix": "item", "storage_type": storage},
        "fields": [
            {"name": "n", "type": "numeric"},
            {"name": "text", "type": "text"},
            {"name": "kind", "type": "tag"},
            {"name": "place", "type": "geo"},
            {"name": "v", "type": "vector",
             "attrs": {"dims": 64, "algorithm": algorithm, "distance_metric": "cosine"}},
        ],
    }, redis_url=URL)
    index.create()
    encode = list if storage == "json" else lambda v: np.float32(v).tobytes()
    index.load([{**item, "v": encode(embed(item["text"]))} for item in ITEMS],
               keys=[f"item:{item['n']}" for item in ITEMS])
    return index


def texts(rows):
    return [row["text"] for row in rows]


def test_nearest_with_filters(index):
    for condition, matches in [
        (None, lambda i: True),
        (Tag("kind") == "kind-1", lambda i: i["kind"] == "kind-1"),
        ((Tag("kind") != "kind-1") & (Num("n") > 4), lambda i: i["kind"] != "kind-1" and i["n"] > 4),
        ((Text("text") == "tea pot") | (Num("n") == 1), lambda i: "tea" in i["text"] or i["n"] == 1),
        (Text("text") % "bl*", lambda i: i["text"].startswith("bl")),
        (Geo("place") == GeoRadius(5, 50, 100, "km"), lambda i: abs(i["n"] - 5) <= 1),
    ]:
        want = sorted(texts(filter(matches, ITEMS)), key=lambda text: distance(text, "red bike"))
        assert index.query(CountQuery(condition)) == len(want)
        rows = index.query(VectorQuery(embed("red bike"), "v", ["text"], condition, num_results=4))
        assert texts(rows) == want[:4]
        assert [float(row["vector_distance"]) for row in rows] == pytest.approx(
            [distance(text, "red bike") for text in want[:4]], abs=1e-5)


def test_range_text_and_combined_queries(index):
    rows = index.query(VectorRangeQuery(embed("boat"), "v", ["text"], distance_threshold=0.5))
    assert rows and set(texts(rows)) == {text for text in TEXTS if distance(text, "boat") <= 0.5}
    options = {"return_fields": ["text"], "num_results": 10}
    for query in [
        TextQuery("blue boats", "text", stopwords=None, **options),
        AggregateHybridQuery("blue", "text", embed("boat"), "v", stopwords=None, **options),
        MultiVectorQuery([Vector(vector=embed(word), field_name="v") for word in ("blue", "boat")],
                         **options),
    ]:
        assert texts(index.query(query))[0] == "blue boat"


def test_index_lifecycle(index, client):
    existing = SearchIndex.from_existing("items", redis_url=URL)
    assert existing.schema.index == index.schema.index
    assert existing.schema.field_names == index.schema.field_names
    assert existing.schema.fields["v"].attrs == index.schema.fields["v"].attrs
    pages = existing.paginate(FilterQuery(return_fields=["text"], sort_by="n"), page_size=7)
    assert [text for page in pages for text in texts(page)] == TEXTS
    queries = [VectorQuery(embed(text), "v", ["text"], num_results=1) for text in TEXTS]
    assert [rows[0]["text"] for rows in index.batch_query(queries)] == TEXTS

    async def count():
        async with AsyncSearchIndex(index.schema, redis_url=URL) as other:
            return await other.query(CountQuery())

    index.drop_keys("item:0")
    assert asyncio.run(count()) == len(ITEMS) - 1
    index.delete(drop=True)
    assert not index.exists() and client.dbsize() == 0


def test_semantic_cache():
    def open_cache():
        return SemanticCache("cache", distance_threshold=0.3, **OPTIONS,
                             filterable_fields=[{"name": "user", "type": "tag"}])

    open_cache().store("the capital of France", "Paris", metadata={"a": 1}, filters={"user": "ann"})
    cache = open_cache()  # This compares the schema with FT.INFO.
    [hit] = cache.check("capital of France", filter_expression=Tag("user") == "ann")
    assert (hit["response"], hit["metadata"]) == ("Paris", {"a": 1})
    assert cache.check("capital of France", filter_expression=Tag("user") == "bob") == []
    assert cache.check("weather today") == []

    key = cache.store("weather today", "rain")
    assert cache.check("weather today")[0]["response"] == "rain"
    cache.expire(key, 1)
    time.sleep(1.1)
    assert cache.check("weather today") == []
    cache.clear()
    assert cache.check("capital of France") == []


def test_semantic_router():
    router = SemanticRouter("router", [
        Route(name="billing", references=["refund my order", "wrong invoice"], distance_threshold=0.6),
        Route(name="support", references=["reset password", "login fails"], distance_threshold=0.6),
    ], **OPTIONS)
    match = router("refund order")
    assert match.name == "billing"
    assert match.distance == pytest.approx(distance("refund order", "refund my order"), abs=1e-5)
    both = router.route_many("wrong invoice login fails", max_k=2)
    assert {match.name for match in both} == {"billing", "support"}
    assert router("broken screen").name is None
    router.add_route_references("support", ["broken screen"])
    assert router("broken screen").name == "support"
    assert len(router.get_route_references(route_name="support")) == 3
    router.remove_route("billing")
    assert router("refund order").name is None


def test_message_history():
    history = SemanticMessageHistory("chat", **OPTIONS)
    for text in TEXTS[:5]:
        history.add_message({"role": "user", "content": text})
    assert history.get_recent(top_k=2, as_text=True) == TEXTS[3:5]
    assert history.get_relevant("tea pot", top_k=1, as_text=True) == ["red tea pot"]
