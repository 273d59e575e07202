"""Uses each family of commands through whichever redis-py is found first. Usage: client_tour.py PORT PROTOCOL"""

import sys
from typing import Any

import redis
from redis.commands.search.field import TextField


def core(client: Any) -> None:
    assert client.pipeline().set("a", 1, ex=100).incr("b").mget("a", "b").execute() == [True, 1, ["1", "1"]]
    with client.lock("lock", timeout=10) as lock:
        assert lock.extend(5)
    client.xgroup_create("jobs", "group", mkstream=True)
    job = client.xadd("jobs", {"n": 1}, maxlen=10)
    assert client.xreadgroup("group", "worker", {"jobs": ">"}) and client.xack("jobs", "group", job) == 1


def series(ts: Any) -> None:
    labels = {"room": "hall"}
    for value in 1, 2:
        ts.add("sums", 1, value, labels=labels, on_duplicate="sum")
    ts.create("calm", labels=labels, duplicate_policy="last", ignore_max_time_diff=5, ignore_max_val_diff=10.0)
    assert ts.madd([("calm", 1, 1), ("calm", 2, 2)]) == [1, 1]
    ts.alter("calm", labels=labels, ignore_max_time_diff=0, ignore_max_val_diff=0)
    assert ts.incrby("calm", 1, timestamp=3, labels=labels) == 3
    assert [tuple(ts.get(key)) for key in ("sums", "calm")] == [(1, 3), (3, 2)]
    assert sorted(ts.queryindex(["room=hall"])) == ["calm", "sums"]


def sketches(client: Any) -> None:
    assert client.bf().insert("bloom", ["a", "a"], capacity=5, error=0.1, expansion=2, noScale=True) == [1, 0]
    assert client.cf().create("cuckoo", 100, 2, 2, 5) and client.cf().insertnx("cuckoo", ["a", "a"]) == [1, 0]
    assert client.cms().initbyprob("counts", 0.1, 0.1) and client.cms().incrby("counts", ["a"], [3]) == [3]
    assert client.topk().reserve("top", 1, 8, 7, 0.9) and client.topk().add("top", "a") == [None]
    assert client.tdigest().create("delays") and client.tdigest().add("delays", [42])
    assert client.tdigest().quantile("delays", 0.5) == [42]


def documents(client: Any) -> None:
    assert client.json().set("json", "$", {"a": [1]}) and client.json().arrappend("json", "$.a", 2) == [2]
    client.ft("notes").create_index([TextField("body")], skip_initial_scan=True)
    client.hset("note:1", "body", "swifts")
    assert "note:1" in str(client.ft("notes").search("swift"))
    assert client.ft("notes").dict_add("birds", "tern") == 1 and list(client.ft("notes").dict_dump("birds")) == ["tern"]
    client.ft("notes").dropindex()


if __name__ == "__main__":
    connection = redis.Redis(port=int(sys.argv[1]), protocol=int(sys.argv[2]), decode_responses=True)
    connection.flushall()
    core(connection)
    series(connection.ts())
    sketches(connection)
    documents(connection)
    print(redis.__version__)
