"""Upgrades a cluster with a write quorum and goes back. Only members of this version answer commits early."""

import pytest

import nodes
from gateways import Cluster, start_member
from test_upgrade import EARLIER, Member, replace_all
from test_with_gateway import KEYS, Appender


@pytest.fixture
def members(tmp_path):
    members = []

    def start(kind, *options, **_):
        members.append(Member(kind, tmp_path / str(len(members)), *options, workers=1))
        return members[-1].start_as(EARLIER)

    options = ["--appendonly", "yes", "--replica-write-quorum", 1]
    try:
        yield Cluster([start_member(start, *options) for _ in range(9)]).nodes
    finally:
        for member in members:
            member.kill()


def test_each_acknowledged_transaction_stays_whole(members):
    with Appender(members, 1) as one, Appender(members, -1) as other:
        replace_all(members, nodes.APUS, one)
        replace_all(members, EARLIER, other)

    first, *others = ([int(each) for each in members[0].gateway.call("LRANGE", key, 0, -1)] for key in KEYS)
    assert others == [first, first] and len(set(first)) == len(first)
    assert {*one.acknowledged, *other.acknowledged} <= set(first)
