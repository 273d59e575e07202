"""Applications that are built on scripts and messages: redis-py's lock, Celery, and a job queue in the manner of BullMQ."""

import concurrent.futures
import json

import celery
import celery.contrib.testing.worker
import redis

from nodes import join

WORKERS = [1, 4]


def test_the_lock_of_redis_py(server):
    def count(_):
        client = server.client()
        for _ in range(25):
            with client.lock("lock", timeout=30, sleep=0.001) as lock:
                lock.extend(1)
                client.set("count", int(client.get("count") or 0) + 1)

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(count, range(4)))
    assert server.call("GET", "count") == b"100"


def test_celery(server):
    address = f"redis://127.0.0.1:{server.port}"
    with celery.Celery(broker=address, backend=address) as application:
        application.conf.worker_hijack_root_logger = False

        @application.task(shared=False)
        def square(number):
            return number * number

        @application.task(shared=False)
        def total(numbers):
            return sum(numbers)

        with celery.contrib.testing.worker.start_worker(application, perform_ping_check=False, shutdown_timeout=30):
            assert celery.chord(square.s(number) for number in range(10))(total.s()).get(timeout=30) == 285


#: The scripts build the keys of jobs from a prefix, and call commands through a local name.
PROLOGUE = "local call, prefix = redis.call, KEYS[1] "
ADD = PROLOGUE + """
    local options, id = cjson.decode(ARGV[1]), call('INCR', prefix .. 'id')
    call('HSET', prefix .. id, 'options', cmsgpack.pack(options), 'attempts', 0)
    call('ZADD', prefix .. 'waiting', options.due * 0x1000 + bit.band(id, 0xfff), id)
    return id"""
TAKE = PROLOGUE + """
    local id = call('ZRANGEBYSCORE', prefix .. 'waiting', 0, (ARGV[1] + 1) * 0x1000 - 1, 'LIMIT', 0, 1)[1]
    if not id then return end
    call('ZREM', prefix .. 'waiting', id)
    call('SET', prefix .. id .. ':lock', ARGV[2], 'PX', 60000)
    return {id, call('HINCRBY', prefix .. id, 'attempts', 1)}"""
FAIL = PROLOGUE + """
    local job = prefix .. ARGV[1]
    if call('GET', job .. ':lock') ~= ARGV[2] then return redis.error_reply('LOCK belongs to another worker') end
    call('DEL', job .. ':lock')
    local packed, attempts = unpack(call('HMGET', job, 'options', 'attempts'))
    local options = cmsgpack.unpack(packed)
    if tonumber(attempts) < options.attempts then
        return call('ZADD', prefix .. 'waiting', (options.due + 2 ^ attempts) * 0x1000, ARGV[1])
    end
    return call('XADD', prefix .. 'events', 'MAXLEN', '~', 100, '0-*', 'failed', cjson.encode{tonumber(ARGV[1]), options.name})"""


def test_a_job_queue_behaves_as_on_redis(compare):
    add, take, fail = (compare("SCRIPT", "LOAD", script) for script in (ADD, TAKE, FAIL))
    now = 1_800_000_000_000
    for number in range(12):
        compare("EVALSHA", add, 1, "{q}:", json.dumps({"name": f"jöb/{number}", "due": now + number % 5, "attempts": number % 3}))
    for time in range(now, now + 20):
        while isinstance(job := compare("EVALSHA", take, 1, "{q}:", time, "mine"), list):
            compare("EVALSHA", fail, 1, "{q}:", job[0], "other")
            compare("EVALSHA", fail, 1, "{q}:", job[0], "mine")
    assert len(compare("XRANGE", "{q}:events", "-", "+")) == 12


def test_locks_and_job_queues_work_on_every_node_of_a_cluster(start, workers):
    nodes = [start("apus", cluster=True, workers=workers) for _ in range(3)]
    join(nodes)
    with redis.RedisCluster(host="127.0.0.1", port=nodes[0].port) as client:
        add, take, fail = (client.script_load(script) for script in (ADD, TAKE, FAIL))
        for queue in "{a}:", "{b}:", "{c}:":
            with client.lock(queue + "lock", timeout=30):
                client.evalsha(add, 1, queue, json.dumps({"name": "job", "due": 5, "attempts": 1}))
                assert client.evalsha(take, 1, queue, 5, "mine") == [b"1", 1]
                client.evalsha(fail, 1, queue, 1, "mine")

    assert [len(node.call("KEYS", "*events")) for node in nodes] == [1, 1, 1]
