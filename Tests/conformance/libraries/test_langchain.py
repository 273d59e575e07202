"""Uses the vector store, the caches and the chat history of langchain-redis."""

import pytest
from langchain_core.embeddings import Embeddings
from langchain_core.messages import AIMessage, HumanMessage
from langchain_core.outputs import Generation
from langchain_redis import RedisCache, RedisChatMessageHistory, RedisSemanticCache, RedisVectorStore
from redis import RedisCluster
from redisvl.query.filter import Num, Tag
from stand_ins import embedding

FERRY, TANKER, BOAT = "ferry for cars", "oil tanker", "small fishing boat"


class WordEmbeddings(Embeddings):
    def embed_query(self, text):
        return embedding(text).tolist()

    def embed_documents(self, texts):
        return [self.embed_query(text) for text in texts]


def texts(documents):
    return [document.page_content for document in documents]


@pytest.fixture(params=["hash-FLAT", "json-HNSW"])
def store(client, request):
    if isinstance(client, RedisCluster):
        pytest.skip("the vector store refuses a cluster client")
    storage, algorithm = request.param.split("-")
    store = RedisVectorStore(
        WordEmbeddings(),
        index_name="ships",
        redis_client=client,
        storage_type=storage,
        indexing_algorithm=algorithm,
        metadata_schema=[{"name": "port", "type": "tag"}, {"name": "crew", "type": "numeric"}],
    )
    facts = [{"port": "Oslo", "crew": 12}, {"port": "Bergen", "crew": 45}, {"port": "Oslo", "crew": 4}]
    store.add_texts([FERRY, TANKER, BOAT], facts, keys=["tern", "auk", "skua"])
    return store


def test_the_nearest_texts_come_first_with_their_distances(store):
    found = store.similarity_search_with_score("oil tanker boat", k=3)

    assert texts(document for document, _ in found) == [TANKER, BOAT, FERRY]
    assert [distance for _, distance in found] == pytest.approx([1 - 2 / 6**0.5, 1 - 1 / 3, 1], abs=1e-5)
    assert found[0][0].metadata["port"] == "Bergen"


def test_filters_and_a_threshold_limit_the_results(store):
    assert texts(store.similarity_search("oil tanker boat", filter=Tag("port") == "Oslo")) == [BOAT, FERRY]
    assert texts(store.similarity_search(TANKER, filter=(Tag("port") == "Oslo") & (Num("crew") > 10))) == [FERRY]
    assert texts(store.similarity_search("oil tanker boat", distance_threshold=0.5)) == [TANKER]


def test_marginal_relevance_reads_the_stored_vectors(store):
    assert texts(store.max_marginal_relevance_search("oil tanker boat", k=2, fetch_k=3)) == [TANKER, BOAT]


def test_a_deleted_text_is_not_found(store):
    assert texts(store.get_by_ids(["auk"])) == [TANKER]
    assert store.delete(["auk"])
    assert sorted(texts(store.similarity_search(TANKER))) == [FERRY, BOAT]


def test_a_store_is_rebuilt_from_its_index(store, client):
    rebuilt = RedisVectorStore.from_existing_index("ships", WordEmbeddings(), redis_client=client)

    assert rebuilt.index.schema.index == store.index.schema.index
    assert set(rebuilt.index.schema.field_names) == set(store.index.schema.field_names)
    assert texts(rebuilt.similarity_search("boat", k=1)) == [BOAT]


def test_the_cache_answers_the_same_prompt(client):
    cache, answer = RedisCache(redis_client=client), [Generation(text="At noon")]
    cache.update("When does the ferry leave?", "model", answer)

    assert cache.lookup("When does the ferry leave?", "model") == answer
    assert cache.lookup("When does the next ferry leave?", "model") is None


def test_the_semantic_cache_answers_a_similar_prompt_until_it_is_cleared(client):
    cache, answer = RedisSemanticCache(WordEmbeddings(), redis_client=client), [Generation(text="At noon")]
    cache.update("When does the ferry leave?", "model", answer)

    assert cache.lookup("When does the next ferry leave?", "model") == answer
    assert cache.lookup("How much is a ticket?", "model") is None
    cache.clear()
    assert cache.lookup("When does the ferry leave?", "model") is None


def test_each_session_has_its_own_history(client, url):
    # The history cannot read FT.INFO in RESP3, which is the default of redis-py 8.
    client = type(client).from_url(url, protocol=2)
    ann, bob = (RedisChatMessageHistory(name, redis_client=client) for name in ("ann", "bob"))
    ann.add_message(HumanMessage("When do the ferries leave?"))
    bob.add_message(HumanMessage("Is there a ferry?"))
    ann.add_message(AIMessage("At noon"))

    assert [(message.type, message.content) for message in ann.messages] == [
        ("human", "When do the ferries leave?"),
        ("ai", "At noon"),
    ]
    assert [message["content"] for message in ann.search_messages("ferry")] == ["When do the ferries leave?"]
    ann.clear()
    assert (len(ann), len(bob)) == (0, 1)
