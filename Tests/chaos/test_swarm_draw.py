"""Tests the draws of the swarm's seeds, the options that change them, and the shrinking of a failure."""

import runpy
from pathlib import Path

import pytest

from swarm.catalog import (
    BARS,
    DISRUPTIONS,
    ONLY_IN_LOCKSTEP,
    OPERATIONS,
    WITHOUT_DISRUPTION,
    Fault,
    Feature,
    is_possible,
)
from swarm.draw import Round, Wishes, draw
from swarm.faults import disruptions, operations
from swarm.meetings import Meetings
from swarm.options import draws, parse_arguments
from swarm.shrink import shrink

DRAWS = [draw(seed, Wishes()) for seed in range(200)]
EVERYTHING = draw(1, Wishes(required=frozenset(Feature) - {Feature.NO_REPLICAS}))


def drawn_by(options):
    return list(draws(parse_arguments(options.split())))


def test_a_seed_repeats_its_draw():
    assert [draw(seed, Wishes()) for seed in range(200)] == DRAWS


def test_each_feature_meets_each_fault_that_it_allows_and_is_also_off():
    runs = [draw(seed, Wishes()) for seed in range(3000)]
    met = {(feature, fault) for each in runs for feature in each.features for r in each.rounds for fault in r.faults}
    assert met == {(feature, fault) for feature in Feature for fault in Fault if fault not in BARS.get(feature, ())}
    assert all(any(feature not in each for each in DRAWS) for feature in Feature)


def test_each_fault_has_a_function():
    assert (set(operations.OPERATIONS), set(disruptions.DISRUPTIONS)) == (set(OPERATIONS), set(DISRUPTIONS))


def test_half_of_the_runs_have_a_standby_and_its_archive():
    with_standby = [each for each in DRAWS if Feature.STANDBY in each]
    assert 80 <= len(with_standby) <= 120
    assert all(
        Feature.ARCHIVE in each and Feature.STANDBY not in each.without(Feature.ARCHIVE) for each in with_standby
    )


def test_a_run_in_real_time_has_no_fault_that_needs_lockstep():
    runs = list(draws(parse_arguments("--seed 0 --runs 200".split(), is_in_lockstep=False)))
    assert {fault for each in runs for during in each.rounds for fault in during.faults} <= set(
        Fault
    ) - ONLY_IN_LOCKSTEP
    with pytest.raises(SystemExit):
        parse_arguments(["--faults", "save+full-disk"], is_in_lockstep=False)


@pytest.mark.parametrize(
    "options",
    [
        "--with standby --without archive",
        "--with no-replicas failover",
        "--features one-replica no-replicas",
        "--faults kill --without kill",
        "--seed -1",
        "--jobs 0",
        "--runs 0",
    ],
)
def test_contradictory_options_are_refused(options):
    with pytest.raises(SystemExit):
        parse_arguments(options.split())


def test_the_seed_of_the_environment_is_the_default(monkeypatch):
    monkeypatch.setenv("FUZZ_SEED", "41")
    assert [each.seed for each in drawn_by("--runs 2")] == [41, 42]


def test_a_round_has_only_faults_that_fit_its_features_and_each_other():
    for each in DRAWS:
        for during in each.rounds:
            assert all(is_possible(fault, each.features) for fault in during.faults)
            assert (during.disruption is None) == (during.operation in WITHOUT_DISRUPTION)
            assert during.second in (None, *during.possible_aims)


def test_the_printed_command_repeats_the_draw():
    for each in [*DRAWS[:50], EVERYTHING.without(Feature.ARCHIVE)]:
        assert drawn_by(each.command.removeprefix("./test lockstep ")) == [each]


def test_forcing_a_feature_changes_no_other_feature_and_no_size():
    for each in DRAWS[:20]:
        [forced] = drawn_by(f"--seed {each.seed} --with tls --without tier")
        assert forced.features == each.features - {Feature.TIER} | {Feature.TLS}
        assert forced.sizes == each.sizes


def test_required_faults_bring_their_features_and_rounds():
    for each in drawn_by("--seed 1 --runs 20 --rounds 1 --with restore slow-disk kill --without save"):
        faults = {fault for during in each.rounds for fault in during.faults}
        assert {Fault.RESTORE, Fault.SLOW_DISK, Fault.KILL} <= faults and Fault.SAVE not in faults


def test_a_required_disruption_comes_although_no_allowed_operation_takes_one():
    wishes = Wishes(frozenset({Fault.KILL}), frozenset(Fault) - {Fault.RESTORE, Fault.KILL})
    assert draw(1, wishes).rounds[:2] == (Round(Fault.RESTORE), Round(None, Fault.KILL))


def test_later_runs_count_on_from_the_last_seed():
    assert [each.seed for each in drawn_by("--seed 7 3 --runs 4")] == [7, 3, 4, 5]


@pytest.mark.parametrize(
    "text", ["save+fill", "kill+stop", "restore+kill", "save+at-tool", "kill+at-write+elsewhere", "earthquake", ""]
)
def test_an_impossible_round_is_refused(text):
    with pytest.raises(ValueError):
        Round.parse(text)


def test_shrinking_leaves_the_features_that_the_failure_needs():
    needed = {Feature.TIER, Feature.TLS}
    assert shrink(EVERYTHING, lambda each: needed <= each.features).features == needed


def test_shrinking_tries_a_feature_again_after_another_one_is_gone():
    def fails(each):
        return Feature.ARCHIVE in each or Feature.TLS not in each

    assert shrink(EVERYTHING, fails).features == set()


def test_shrinking_drops_a_fault_with_its_feature():
    [failing] = drawn_by("--seed 1 --features archive tls --faults save+store-outage+at-write")
    assert failing.without(Feature.ARCHIVE).rounds == (Round(Fault.SAVE, None, Fault.AT_WRITE),)


def test_shrinking_leaves_the_rounds_and_faults_that_the_failure_needs():
    [failing] = drawn_by("--seed 1 --features tls --faults save+stop rollback fill failover+kill+at-election")

    def fails(each):
        return Round(Fault.ROLLBACK) in each.rounds and each.rounds[-1].second is Fault.AT_ELECTION

    assert shrink(failing, fails).arguments == "--seed 1 --features none --faults rollback failover+at-election"


def test_the_table_counts_the_rounds_of_each_pair():
    meetings = Meetings()
    meetings.add(frozenset({Feature.ARCHIVE, Feature.TIER}), Round(Fault.SAVE, Fault.KILL))
    meetings.add(frozenset({Feature.ARCHIVE}), Round(Fault.SAVE))
    rows = {line.split()[0]: line.split()[1:4] for line in meetings.table().splitlines()[1:]}
    assert (rows["save"], rows["kill"], rows["stop"]) == (["2", ".", "1"], ["1", ".", "1"], [".", ".", "."])
    assert str(meetings).startswith("4 of ")


def test_the_runs_of_ci_in_real_time_have_each_feature_of_the_server_but_the_standby(monkeypatch):
    checks = Path(__file__).parents[2] / "scripts/checks"
    monkeypatch.syspath_prepend(checks)
    jobs = runpy.run_path(str(checks / "parts.py"))["SWARMS"]
    words = [job.command[job.command.index("--seed") :] for job in jobs]
    features = {feature for each in words for feature in next(draws(parse_arguments(each, False))).features}
    assert features >= set(list(Feature)[: list(Feature).index(Feature.STANDBY)])
