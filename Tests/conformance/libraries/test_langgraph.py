"""Runs LangGraph's conformance tests of checkpoints on its saver for Redis, and uses a graph and the store."""

import operator
from importlib import import_module
from typing import Annotated, TypedDict

import pytest
from langgraph.checkpoint.redis import AsyncRedisSaver, RedisSaver
from langgraph.graph import START, StateGraph
from langgraph.store.redis import RedisStore
from stand_ins import DIMENSIONS, embedding

#: The saver does not have the other capabilities, copy_thread and delete_for_runs.
CAPABILITIES = ["put", "put_writes", "get_tuple", "list", "delete_thread", "prune"]
CONFORMANCE = [
    test
    for name in CAPABILITIES
    for test in getattr(
        import_module(f"langgraph.checkpoint.conformance.spec.test_{name}"), f"ALL_{name.upper()}_TESTS"
    )
]


def with_saver(check):
    async def test(async_client):
        async with AsyncRedisSaver(redis_client=async_client) as saver:
            await check(saver)

    return test


globals().update({check.__name__: with_saver(check) for check in CONFORMANCE})


class State(TypedDict):
    ports: Annotated[list[str], operator.add]


def test_a_graph_goes_on_from_its_checkpoint(client):
    saver = RedisSaver(redis_client=client)
    saver.setup()
    builder = StateGraph(State).add_node("sail", lambda _: {"ports": ["Bergen"]}).add_edge(START, "sail")
    graph = builder.compile(checkpointer=saver)
    tern, auk = ({"configurable": {"thread_id": name}} for name in ("tern", "auk"))

    graph.invoke({"ports": ["Oslo"]}, tern)

    assert graph.invoke({"ports": ["Kiel"]}, tern) == {"ports": ["Oslo", "Bergen", "Kiel", "Bergen"]}
    assert graph.invoke({"ports": []}, auk) == {"ports": ["Bergen"]}
    assert [state.metadata["step"] for state in graph.get_state_history(tern)] == [4, 3, 2, 1, 0, -1]


@pytest.fixture
def store(client):
    index = {"dims": DIMENSIONS, "embed": lambda texts: [embedding(t).tolist() for t in texts], "fields": ["about"]}
    store = RedisStore(client, index=index)
    store.setup()
    store.put(("ships", "oslo"), "tern", {"about": "ferry for cars", "crew": 12})
    store.put(("ships", "oslo"), "skua", {"about": "fishing boat", "crew": 4})
    store.put(("ships", "bergen"), "auk", {"about": "oil tanker", "crew": 45})
    return store


def test_the_store_finds_items_by_namespace_filter_and_meaning(store):
    assert sorted(store.list_namespaces()) == [("ships", "bergen"), ("ships", "oslo")]
    assert {item.key for item in store.search(("ships", "oslo"))} == {"tern", "skua"}
    assert [item.key for item in store.search(("ships",), filter={"crew": 4})] == ["skua"]
    assert [item.key for item in store.search(("ships",), query="tanker", limit=1)] == ["auk"]


def test_the_store_replaces_and_deletes_items(store):
    store.put(("ships", "oslo"), "tern", {"about": "museum"})
    store.delete(("ships", "oslo"), "skua")

    assert store.get(("ships", "oslo"), "skua") is None
    assert [item.value for item in store.search(("ships", "oslo"))] == [{"about": "museum"}]
