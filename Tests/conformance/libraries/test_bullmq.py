"""BullMQ with its default prefix, which has no hash tag. The tests take the jobs themselves, so they never wait."""

import os

import bullmq
import pytest
import redis

TOKEN = "token"
URL = os.environ["REDIS_URL"]


@pytest.fixture
def server():
    with redis.Redis.from_url(URL) as connection:
        connection.flushall()
        yield connection


@pytest.fixture
async def queue(server):
    queue = bullmq.Queue("jobs", {"connection": URL})
    yield queue
    await queue.close()


@pytest.fixture
async def worker(queue):
    worker = bullmq.Worker(queue.name, None, {"connection": URL, "autorun": False})
    yield worker
    await worker.close(force=True)


async def complete_all(worker):
    """Returns the names of the jobs in their order. The result of a job is its name."""
    names = []
    while job := await worker.moveToActive(TOKEN):
        await job.moveToCompleted(job.name, TOKEN)
        names.append(job.name)
    return names


async def test_jobs_run_by_priority(queue, worker):
    for priority in 3, 1, 2:
        await queue.add(str(priority), {}, {"priority": priority})
    assert await complete_all(worker) == ["1", "2", "3"]


async def test_a_bulk_keeps_its_order(queue, worker):
    names = [str(number) for number in range(30)]
    await queue.addBulk([{"name": name, "data": {}} for name in names])
    assert await complete_all(worker) == names


async def test_a_delayed_job_runs_when_it_is_promoted(queue, worker):
    job = await queue.add("late", {}, {"delay": 3_600_000})
    assert await complete_all(worker) == []
    await job.promote()
    assert await complete_all(worker) == ["late"]


async def test_a_job_fails_after_its_attempts_and_can_be_retried(queue, worker):
    await queue.add("failing", {}, {"attempts": 2})
    for state in "waiting", "failed":
        job = await worker.moveToActive(TOKEN)
        await job.moveToFailed(RuntimeError("on purpose"), TOKEN)
        assert await job.getState() == state
    await queue.retryJobs()
    assert await complete_all(worker) == ["failing"]


async def test_a_parent_gets_the_results_of_its_children(queue, worker):
    parent, *children = ({"name": name, "queueName": queue.name, "data": {}} for name in ("parent", "a", "b"))
    flows = bullmq.FlowProducer(URL)
    job = (await flows.add(parent | {"children": children}))["job"]
    assert await complete_all(worker) == ["a", "b", "parent"]
    assert sorted((await job.getChildrenValues()).values()) == ["a", "b"]
    await flows.close()


async def test_a_duplicate_is_dropped(queue, worker):
    for name in "first", "second":
        await queue.add(name, {}, {"deduplication": {"id": "same"}})
    assert await complete_all(worker) == ["first"]


async def test_a_paused_queue_keeps_its_jobs(queue, worker):
    await queue.add("kept", {})
    await queue.pause()
    assert await complete_all(worker) == []
    await queue.resume()
    assert await complete_all(worker) == ["kept"]


async def test_obliterate_leaves_no_key(server, queue):
    await queue.addBulk([{"name": "job", "data": {}, "opts": {"priority": number % 2}} for number in range(30)])
    await queue.obliterate()
    assert server.keys() == []
