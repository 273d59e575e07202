"""A rollback excuses one copy of the standby, and one for the promotion of each replica that took part in it."""

from types import SimpleNamespace

import pytest

from swarm.standby.copy_budget import PROMOTION, CopyBudget


class Replica:
    log = f"An earlier line: {PROMOTION}\n"


@pytest.fixture
def replicas():
    return Replica(), Replica()


@pytest.fixture
def budget(replicas):
    budget = CopyBudget()
    budget.accept(1)
    budget.allow_for_rollback(SimpleNamespace(replicas=replicas))
    return budget


def test_the_rollback_excuses_one_copy(budget):
    assert budget.excess(3) == 1


def test_a_later_round_without_a_promotion_excuses_none(budget):
    assert [budget.excess(count) for count in (2, 2, 3)] == [0, 0, 1]


def test_only_the_first_promotion_of_a_replica_excuses_a_copy(budget, replicas):
    excesses = [budget.excess(2)]
    for count in 3, 4:
        replicas[0].log += PROMOTION
        excesses.append(budget.excess(count))
    assert excesses == [0, 0, 1]


def test_an_excuse_lasts_for_one_round(budget):
    assert [budget.excess(count) for count in (1, 2)] == [0, 1]


@pytest.mark.parametrize(("failed", "excess"), [("a3", 0), ("a1", 1)])
def test_a_drain_excuses_a_copy_only_if_the_drained_shard_has_had_a_fault(failed, excess):
    budget = CopyBudget()
    budget.allow_for_drain(SimpleNamespace(members=[SimpleNamespace(name="a3")]), {failed})
    assert budget.excess(1) == excess
