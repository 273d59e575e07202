"""Shows that the checker accepts the histories of a correct list, and finds each kind of damage to them."""

import random
from dataclasses import replace

import pytest

from histories.history import Append, History, Kind, Outcome, Read

SEEDS = range(100)


def correct_run(chance):
    """Returns a history and its final list. Request n takes effect at the time n, and overlaps its neighbours."""
    history, final = History("key"), []
    for moment in range(60):
        value, start, end = b"%d" % moment, moment - 3 * chance.random(), moment + 3 * chance.random()
        outcome = chance.choices(list(Outcome), [4, 1, 1])[0]
        if outcome is Outcome.ACKNOWLEDGED or (outcome is Outcome.UNKNOWN and chance.random() < 0.5):
            final.append(value)
        if outcome is Outcome.UNKNOWN:
            start, end = start - 20, end - 20  # The client gave up long before the effect.
        length = len(final) if outcome is Outcome.ACKNOWLEDGED else 0
        history.appends.append(Append(value, "node", start, end, outcome, length))
        history.reads.append(Read(final[: chance.randint(0, len(final))], "node", end))  # It may be stale.
    chance.shuffle(history.appends)
    return history, final


def having(outcome, history):
    return [append for append in history.appends if append.outcome is outcome]


def lose_a_value(chance, history, final):
    final.remove(chance.choice(having(Outcome.ACKNOWLEDGED, history)).value)


def lose_the_key(chance, history, final):
    final.clear()


def double_a_value(chance, history, final):
    final.append(chance.choice(final))


def acknowledge_before_an_earlier_element_was_sent(chance, history, final):
    append = chance.choice([each for each in having(Outcome.ACKNOWLEDGED, history) if each.length > 1])
    history.appends[history.appends.index(append)] = replace(append, start=-101, end=-100)


def reply_with_a_wrong_length(chance, history, final):
    append = chance.choice(having(Outcome.ACKNOWLEDGED, history))
    history.appends[history.appends.index(append)] = replace(append, length=append.length + chance.choice([-1, 1]))


def show_a_value_that_is_not_kept(chance, history, final):
    history.appends.append(Append(b"unconfirmed", "node", 0, 1, Outcome.UNKNOWN))
    history.reads.append(Read([*final[: chance.randint(0, len(final))], b"unconfirmed"], "node", 1))


def store_a_refused_value(chance, history, final):
    history.appends.append(Append(b"refused", "node", 0, 1, Outcome.REFUSED))
    final.append(b"refused")


def store_a_foreign_value(chance, history, final):
    final.append(b"foreign")


def test_a_correct_history_has_no_anomaly():
    for seed in SEEDS:
        history, final = correct_run(random.Random(seed))

        assert history.anomalies(final) == [], f"seed {seed}"


@pytest.mark.parametrize(
    ("damage", "kind"),
    [
        (lose_a_value, Kind.LOST),
        (lose_the_key, Kind.LOST),
        (double_a_value, Kind.DOUBLED),
        (acknowledge_before_an_earlier_element_was_sent, Kind.REORDERED),
        (reply_with_a_wrong_length, Kind.MISPLACED),
        (show_a_value_that_is_not_kept, Kind.VANISHED),
        (store_a_refused_value, Kind.UNEXPECTED),
        (store_a_foreign_value, Kind.UNEXPECTED),
    ],
)
def test_damage_is_found(damage, kind):
    for seed in SEEDS:
        chance = random.Random(seed)
        history, final = correct_run(chance)

        damage(chance, history, final)

        assert kind in {anomaly.kind for anomaly in history.anomalies(final)}, f"seed {seed}"
