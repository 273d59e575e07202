#!/usr/bin/env python3
"""Checks the Promela models of the protocols in docs/internals. Needs `spin` and `gcc`.

Each configuration either holds in an exhaustive search, or must violate one named invariant. The violations show that
the models find the faults of the old rules, need each new rule, and reach writes after each kind of hand-over.
"""

import argparse
import hashlib
import re
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

MODELS = Path(__file__).resolve().parent
#: For each model, the digest of the text and the configurations with which it has last passed.
RECORD = MODELS / "passed.txt"
MEMORY_MEGABYTES = 3800
CPU_SECONDS = 600

ONE_OWNER = "oneOwner"
ONE_WINNER = "oneWinner"
NO_LOST_WRITE = "noLostWrite"
NO_ORPHAN_KEYS = "noOrphanKeys"
NO_DEAD_END = "noDeadEnd"
NO_WRITE_AFTER_GOAL = "noWriteAfterGoal"
ALL_OR_NOTHING = "allOrNothing"
NO_OPEN_RECORD = "noOpenRecord"


@dataclass(frozen=True)
class Configuration:
    model: str
    name: str
    switches: str
    """Macros of the model, separated by spaces. Each model lists them at its top."""
    violates: str | None = None
    """The only invariant that is checked, and that must fail. Without one, all must hold."""


def without(model: str, rule: str, violates: str, bounds: str = "") -> Configuration:
    return Configuration(model, f"without {rule}", f"WITHOUT={rule} {bounds}", violates)


def reaches(model: str, goal: str, bounds: str = "") -> Configuration:
    return Configuration(model, f"reaches a write after {goal}", f"GOAL={goal} {bounds}", NO_WRITE_AFTER_GOAL)


def old(model: str, name: str, faults: str, violates: str | None = None) -> Configuration:
    return Configuration(model, f"old rules: {name}", f"OLD=1 {faults}", violates)


THREE = "ELECTIONS=3 RESTARTS=0"
ONE = "ELECTIONS=1 RESTARTS=0"
TWO_SHARDS = "PARTICIPANTS=1 ATTEMPTS=1"
ENDLESS = "ENDLESS=1 FAULTS=0"
OTHER_AUTHOR = "OTHER=0"
SECOND_AUTHOR = "NODES=3 ELECTIONS=3 VERSIONS=3"
SECOND_FAILOVER = "ELECTIONS=3 VERSIONS=3 ORDER=113"
LATE_CHANGES = f"{OTHER_AUTHOR} VERSIONS=3 MOVERS=12"
FAILING_DISK = "NODES=3 RESTARTS=1 DISK_FAULTS=1"
ONE_FIRST_VOTER = f"{FAILING_DISK} {OTHER_AUTHOR} VOTERS=1"
SIX_NODES = "NODES=6 VOTERS=47 MOVERS=12 PROMPT=47 VERSIONS=3 ORDER=40"

SMALL = [
    Configuration("failover", "2 elections, 1 restart", ""),
    Configuration("failover", "3 elections", THREE),
    Configuration("migration", "2 elections, 1 restart", ""),
    Configuration("migration", "3 elections of source and target", f"{THREE} CANDIDATES=5"),
    old("failover", "one restart is safe", "SUSPICIONS=0 OFFERS=0"),
    old("failover", "the winner is not heard", f"{ONE} SUSPICIONS=0 WRITERS=1 PAUSE_ENDS=1", NO_LOST_WRITE),
    old("failover", "the new primary is killed", "ELECTIONS=1 SUSPICIONS=0 WRITERS=1", NO_LOST_WRITE),
    old("failover", "two primaries restart", "SUSPICIONS=0 OFFERS=0 VOTER_RESTARTS=1", NO_LOST_WRITE),
    old("migration", "the target is cut off", "ELECTIONS=0 RESTARTS=0 TARGET_TAKES=1 PAUSE_ENDS=1", ONE_OWNER),
    old("migration", "the source outranks its successor", f"{ONE} PAUSE_ENDS=1 SECOND_REPLICA=1", NO_LOST_WRITE),
    old("migration", "the target's successor keeps keys", f"{ONE} CANDIDATES=8", NO_ORPHAN_KEYS),
    reaches("failover", "PLANNED_FAILOVER"),
    reaches("failover", "AUTOMATIC_FAILOVER"),
    reaches("failover", "UNSYNCHRONIZED_WINNER", "SUSPICIONS=0"),
    reaches("failover", "CANCELLATION", "RESTARTS=0"),
    reaches("migration", "TRANSFER", ONE),
    reaches("migration", "TRANSFER_TO_SUCCESSOR", "CANDIDATES=12"),
    reaches("migration", "CANCELLATION", "CANDIDATES=1"),
    without("failover", "SECOND_RENEWAL", NO_LOST_WRITE, "RESTARTS=0"),
    without("failover", "WITHHELD_LEASE", ONE_OWNER),
    without("failover", "MORE_VOTES_WITH_RIVAL", ONE_OWNER, THREE),
    without("failover", "POSITIONS_AFTER_VOTES", NO_LOST_WRITE),
    without("migration", "SECOND_RENEWAL", ONE_OWNER, "CANDIDATES=5"),
    without("migration", "RULE_4_CLAIM", NO_LOST_WRITE, "CANDIDATES=5"),
    without("migration", "RULE_5_RIVAL", ONE_OWNER, "CANDIDATES=6"),
    Configuration("voters", "4 nodes, 2 elections, 2 versions", ""),
    Configuration("voters", "the author is in another shard", OTHER_AUTHOR),
    Configuration("voters", "3 nodes, 3 elections, 3 versions", SECOND_AUTHOR),
    Configuration("voters", "a failover makes another shard's primary the author", f"{SECOND_AUTHOR} OTHER=1"),
    Configuration("voters", "3 versions, a failover, a new epoch of the author", f"{LATE_CHANGES} ORDER=30"),
    Configuration("voters", "a failing disk, a restart", FAILING_DISK),
    Configuration("voters", "a failing disk, a restart, one first voter", ONE_FIRST_VOTER),
    Configuration("voters", "6 nodes, two removals", SIX_NODES),
    without("voters", "CHANGE_ENDS_ELECTION", ONE_WINNER, SIX_NODES),
    reaches("voters", "FAILOVER_BY_NEW_ROLL"),
    reaches("voters", "CHANGE_BY_SECOND_AUTHOR", SECOND_AUTHOR),
    reaches("voters", "FAILOVER_AFTER_LOST_ROLL", FAILING_DISK),
    without("voters", "SAME_ROLL_FOR_VOTES", ONE_OWNER),
    without("voters", "SAME_ROLL_FOR_CONTACTS", ONE_OWNER, OTHER_AUTHOR),
    without("voters", "OWN_EPOCH", ONE_WINNER, OTHER_AUTHOR),
    without("voters", "SAME_VOTERS_FIRST", ONE_OWNER, SECOND_AUTHOR),
    without("voters", "PRESENT_MAJORITY", ONE_OWNER),
    without("voters", "NO_OPEN_VOTE", ONE_OWNER, f"{LATE_CHANGES} ELECTIONS=3 ORDER=320"),
    without("voters", "SAME_RESULTS", ONE_WINNER, OTHER_AUTHOR),
    without("voters", "ONE_VOTER", ONE_OWNER),
    without("voters", "PROMISE_AFTER_CHANGE", ONE_OWNER, OTHER_AUTHOR),
    without("voters", "DISCARDED_CONTACTS", ONE_OWNER, f"{LATE_CHANGES} ORDER=30"),
    without("voters", "PROMISE_AFTER_RESTART", ONE_OWNER, FAILING_DISK),
    without("voters", "PROMISE_IN_RENEWALS", ONE_OWNER, FAILING_DISK),
    without("voters", "SAVED_CONFIRMATION", ONE_OWNER, FAILING_DISK),
    without("voters", "SAVED_VOTE", ONE_WINNER, FAILING_DISK),
    without("voters", "SAVED_VERSION", ONE_WINNER, ONE_FIRST_VOTER),
    without("voters", "ROLL_SHOWN_AGAIN", ONE_OWNER, FAILING_DISK),
    Configuration("dissolution", "1 election", ""),
    without("dissolution", "DISSOLVED_SHARD", NO_DEAD_END),
    without("dissolution", "NO_SLOTS_LEFT", ONE_OWNER),
    Configuration("copies", "2 faults", ""),
    without("copies", "ONLY_MEMBERS_CONFIRM", NO_LOST_WRITE),
    without("copies", "OLD_PRIMARY_WAITS", NO_LOST_WRITE),
    without("copies", "OLD_PRIMARY_IS_NO_SOURCE", NO_LOST_WRITE),
    without("copies", "OLD_PRIMARY_IS_REPLACED", NO_DEAD_END),
    without("copies", "ANY_AGE", NO_DEAD_END),
    without("copies", "OLD_ID_HAS_NO_DATA", NO_DEAD_END),
    Configuration("transactions", "3 shards, 1 attempt, 2 faults, a reader", "ATTEMPTS=1 READER=1"),
    Configuration("transactions", "2 shards, 2 attempts, 3 faults", "PARTICIPANTS=1 FAULTS=3"),
    without("transactions", "NO_TIMEOUT", ALL_OR_NOTHING, TWO_SHARDS),
    without("transactions", "GENERATION", ALL_OR_NOTHING, TWO_SHARDS),
    without("transactions", "QUORUM", "repliesAreTrue", TWO_SHARDS),
    without("transactions", "DRAINING", ALL_OR_NOTHING, TWO_SHARDS),
    Configuration("transactions", "3 shards, 2 failing disks, a reader", "ATTEMPTS=1 DISK_FAULTS=2 READER=1"),
    without("transactions", "SAVED_DECISION", ALL_OR_NOTHING, f"{TWO_SHARDS} DISK_FAULTS=1"),
    without("transactions", "SAVED_COMMIT", ALL_OR_NOTHING, f"{TWO_SHARDS} DISK_FAULTS=1"),
    without("transactions", "HIDDEN_KEYS", "isolation", f"{TWO_SHARDS} DISK_FAULTS=1 READER=1"),
    Configuration(
        "transactions", "3 shards, early answers, a failing disk", "ATTEMPTS=1 EARLY=1 DISK_FAULTS=1 READER=1"
    ),
    without("transactions", "LATE_FORGET", ALL_OR_NOTHING, f"{TWO_SHARDS} EARLY=1"),
    without("transactions", "SAME_CHANGES", "repliesAreTrue", f"{TWO_SHARDS} EARLY=1"),
    without("transactions", "CONFIRMED_RELEASE", ALL_OR_NOTHING, f"{TWO_SHARDS} EARLY=1"),
    Configuration("scripts", "2 scripts, a transaction, 1 fault", "FAULTS=1"),
    Configuration("scripts", "endless clients, no faults", ENDLESS),
    without("scripts", "UNDO_OF_CALLS", ALL_OR_NOTHING),
    without("scripts", "COUNT_IN_VOTES", ALL_OR_NOTHING),
    without("scripts", "VOTES_OF_READERS", "serializable"),
    without("scripts", "ORDER_OF_SHARDS", "noDeadlock", "FAULTS=0"),
    without("scripts", "QUEUE_BEFORE_CALLS", "noStarvation", ENDLESS),
    Configuration("cut", "a transaction, a move, any failovers and clocks", ""),
    Configuration("cut", "reaches a completion after the move", "", "noCompletionAfterMove"),
    *(without("cut", rule, "wholeCut") for rule in ("CLOCK_ON_LINKS", "CLOCK_IN_MOVES", "LAST_MARK", "COMPLETION")),
    Configuration("feed", "a write, a transaction, a failover, a move", ""),
    without("feed", "CONFIRMED_CHANGES", "noSilentRollback"),
    without("feed", "LEASED_MARKS", ALL_OR_NOTHING),
    without("feed", "EVERY_SLOT", "noSkippedChange"),
    without("feed", "LOGS_TO_FORGET", ALL_OR_NOTHING),
    without("feed", "OPEN_INTENTS", "noRepeatedChange"),
    Configuration("standby", "3 batches, 2 appliers, a move, a loss", ""),
    without("standby", "SERIAL_IN_VOTES", "exactlyOnce"),
    without("standby", "RECORD_IN_MOVES", "noNeedlessCopy"),
    without("standby", "ALL_SLOTS_VOTE", "noNeedlessCopy"),
    without("standby", "SETTLED_RECORDS", "noNeedlessCopy"),
    Configuration("switch", "2 switches, 2 writes, 2 faults", ""),
    without("switch", "DRAINED_WRITES", NO_LOST_WRITE),
    without("switch", "DURABLE_YIELDING", ONE_OWNER),
    without("switch", "REPEATED_YIELDED", NO_DEAD_END),
    without("switch", "DURABLE_PROMOTING", NO_LOST_WRITE),
    without("switch", "SKIPPED_ECHO", "noRepeatedChange"),
    without("switch", "FENCE", ONE_OWNER),
    Configuration("terms", "3 sides, 4 events", ""),
    without("terms", "NOTED_YIELD", "noWindow"),
    without("terms", "READ_PEERS", ONE_OWNER),
    without("terms", "STOPPED_RIVALS", ONE_OWNER),
    without("terms", "RESUMED_LEAD", NO_DEAD_END),
]

LARGE = [
    Configuration("failover", "3 elections, 1 restart", "ELECTIONS=3"),
    Configuration("failover", "2 elections, 2 restarts, 2 writes, 2 offers", "RESTARTS=2 WRITES=2 OFFERS=2"),
    Configuration("failover", "3 elections, 2 writes", f"{THREE} WRITES=2"),
    Configuration("failover", "4 elections, no suspicions", "ELECTIONS=4 RESTARTS=0 SUSPICIONS=0 OFFERS=2"),
    Configuration("migration", "3 elections", THREE),
    Configuration("migration", "3 elections in new epochs, 1 restart", "ELECTIONS=3 STALE_EPOCHS=0"),
    Configuration("migration", "2 elections, 2 restarts, 2 writes", "RESTARTS=2 WRITES=2"),
    Configuration("migration", "4 elections of source and target", "ELECTIONS=4 RESTARTS=0 CANDIDATES=5"),
    Configuration("voters", "2 failovers, a new epoch of the author", f"{LATE_CHANGES} ELECTIONS=3 ORDER=320"),
    Configuration("voters", "4 nodes, a second author, a second failover", SECOND_FAILOVER),
    without("voters", "AUTHOR_JOINS_FIRST", ONE_WINNER, SECOND_FAILOVER),
    Configuration("voters", "5 nodes", f"{OTHER_AUTHOR} NODES=5 VOTERS=15 ORDER=23"),
    Configuration("voters", "3 elections, 3 versions, a failing disk", f"{FAILING_DISK} ELECTIONS=3 VERSIONS=3"),
    Configuration("voters", "4 nodes, a failing disk", f"{OTHER_AUTHOR} RESTARTS=1 DISK_FAULTS=1 ORDER=23"),
    # No search has found a fault without these two rules.
    Configuration("voters", "candidates confirm", f"{SECOND_AUTHOR} WITHOUT=NO_CANDIDATE"),
    Configuration("voters", "only the present roll confirms", f"{SECOND_AUTHOR} WITHOUT=NEXT_MAJORITY"),
    Configuration("copies", "3 faults", "FAULTS=3"),
    reaches("copies", "SECOND_FAILOVER"),
    reaches("failover", "FAILOVER_AFTER_RESTART"),
    reaches("failover", "OUTRANKED_RIVAL", THREE),
    reaches("migration", "REPEATED_OFFER", "CANDIDATES=5"),
    without("failover", "RULE_3", NO_LOST_WRITE),
    without("failover", "POSITIONS_WITH_RIVAL", NO_LOST_WRITE, THREE),
    without("failover", "REPLICA_KNOWS_EPOCH", NO_LOST_WRITE, THREE),
    without("failover", "DISCOUNTED_VOTE", ONE_OWNER),
    without("failover", "RENEWAL_AFTER_RIVAL", NO_LOST_WRITE, THREE),
    without("failover", "RESTARTED_REPLICA_WAITS", NO_LOST_WRITE),
    without("failover", "WINNER_KEEPS_VOTES", ONE_OWNER),
    without("failover", "EARLIER_VOTE_STAYS", ONE_OWNER, "ELECTIONS=3 STALE_EPOCHS=0"),
    without("migration", "RULE_4_OMISSION", NO_LOST_WRITE, "CANDIDATES=12"),
    without("migration", "RULE_5_EPOCH", ONE_OWNER, "CANDIDATES=6"),
    without("migration", "DISCOUNTED_VOTER", ONE_OWNER),
    without("migration", "DROPPED_IMPORT", NO_ORPHAN_KEYS),
    without("migration", "OWN_VOTE", NO_LOST_WRITE, "CANDIDATES=5"),
    without("migration", "NEW_HISTORY", NO_LOST_WRITE, "ELECTIONS=3 CANDIDATES=12"),
    without("migration", "NO_TRANSFER_WITH_RIVAL", NO_LOST_WRITE, f"{THREE} CANDIDATES=12"),
    without("migration", "NEW_VOTER_WAITS", ONE_OWNER),
    without("migration", "NO_LEASE_FROM_REPLACED_VOTER", ONE_OWNER),
    without("migration", "WINNER_KEEPS_VOTES", NO_LOST_WRITE, f"{THREE} CANDIDATES=13"),
    without("migration", "ONLY_CLAIMANT_ENDS_OFFER", NO_LOST_WRITE, "CANDIDATES=12"),
    without("migration", "VOTE_ENDS_WITH_EPOCH", ONE_OWNER, "ELECTIONS=3 CANDIDATES=14"),
    Configuration("transactions", "3 shards, 2 attempts, 4 faults, a reader", "FAULTS=4 READER=1"),
    Configuration("transactions", "2 shards, 3 attempts, 3 faults", "PARTICIPANTS=1 ATTEMPTS=3 FAULTS=3"),
    Configuration("transactions", "3 shards, 2 attempts, 3 faults, early answers", "FAULTS=3 EARLY=1"),
    Configuration("transactions", "reaches a commit after all faults", "PARTICIPANTS=1", "noLateCommit"),
    without("transactions", "REFUSAL", ALL_OR_NOTHING, TWO_SHARDS),
    without("transactions", "KEPT_DECISION", ALL_OR_NOTHING, TWO_SHARDS),
    without("transactions", "ONLY_OWNER_ANSWERS", ALL_OR_NOTHING, TWO_SHARDS),
    without("transactions", "SINGLE_PREPARE", ALL_OR_NOTHING, TWO_SHARDS),
    without("transactions", "QUESTION", NO_OPEN_RECORD, TWO_SHARDS),
    without("transactions", "HOME_COMMITS", NO_OPEN_RECORD, TWO_SHARDS),
    without("transactions", "FREE_KEYS", "isolation", f"{TWO_SHARDS} READER=1"),
    Configuration("scripts", "2 scripts, a transaction, 2 faults", ""),
    Configuration("scripts", "reaches a commit with whole shards after all faults", "", "noLateCommit"),
    without("scripts", "UNDO_OF_FIRST_RUN", ALL_OR_NOTHING),
    without("scripts", "COUNT_IN_CALLS", ALL_OR_NOTHING),
    without("scripts", "NO_WAIT_IN_CALLS", "noDeadlock", "FAULTS=0"),
    without("scripts", "LOCKS_IN_ADVANCE", "noStarvation", ENDLESS),
    Configuration("feed", "3 steps", "STEPS=3"),
    Configuration("feed", "no write quorum", "QUORUM=0"),
    without("feed", "BRANCH_CHECK", "noSilentRollback", "QUORUM=0"),
    without("feed", "FORGET_IS_READ", ALL_OR_NOTHING),
    without("standby", "RECORD_IN_BATCH", "exactlyOnce"),
    without("switch", "NO_TIMEOUT", ONE_OWNER),
    Configuration("switch", "promote while the other side lives", "LATE_PROMOTE=1", ONE_OWNER),
]


class CheckError(Exception):
    """A tool failed, or the search did not give the expected result."""


def limit_cpu_time() -> None:
    """A limit of the wall time would end a search of low priority on a busy machine."""
    resource.setrlimit(resource.RLIMIT_CPU, (CPU_SECONDS, CPU_SECONDS + 10))


def cpu_seconds_of_tools() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def run(command: list[str], folder: Path) -> str:
    result = subprocess.run(command, cwd=folder, capture_output=True, text=True, preexec_fn=limit_cpu_time, check=False)
    if result.returncode == -signal.SIGXCPU:
        raise CheckError(f"{command[0]} did not finish in {CPU_SECONDS} s of CPU time")
    output = result.stdout + result.stderr
    if result.returncode != 0:
        raise CheckError(f"{command[0]} exited with {result.returncode}:\n{output}")
    return output


def spin_command(configuration: Configuration, *options: str) -> list[str]:
    switches = configuration.switches.split()
    if configuration.violates:
        switches.append(f"INVARIANT={configuration.violates}")
    return ["spin", *(f"-D{switch}" for switch in switches), *options, f"{configuration.model}.pml"]


def search(configuration: Configuration, folder: Path) -> str:
    """Builds and runs the verifier, and returns its report."""
    shutil.copy(MODELS / f"{configuration.model}.pml", folder)
    run(spin_command(configuration, "-a"), folder)
    if configuration in LARGE:
        optimization = ["-O2", "-DNOBOUNDCHECK"]
    else:
        # A small search for a violation is so short that optimizing would take longer than it saves.
        optimization = ["-O0" if configuration.violates else "-O1"]
    options = ["-DSAFETY", "-DNOREDUCE", "-DNOFAIR", f"-DMEMLIM={MEMORY_MEGABYTES}"]
    run(["gcc", "-w", *optimization, *options, "-o", "pan", "pan.c"], folder)
    return run(["./pan", "-n", "-w24"], folder)


def counterexample(configuration: Configuration, folder: Path) -> str:
    """The steps that the model prints on its way to the violation."""
    lines = run(spin_command(configuration, "-T", "-t"), folder).splitlines()
    return "\n".join(f"    {line}" for line in lines if re.match(r"\d (?!process)[a-z]", line))


def check(configuration: Configuration, folder: Path) -> str:
    """Returns a summary of the search, or raises `CheckError`."""
    report = search(configuration, folder)
    states = re.search(r"(\S+) states, stored", report)
    if states is None:
        raise CheckError(f"the verifier gave no result:\n{report}")
    # Spin also reports an invalid array index as a violated assertion.
    is_violated = "assertion violated" in report and "invalid array index" not in report
    is_complete = "errors: 0" in report and not re.search("not completed|too small|MEMLIM|out of memory", report)
    count = f"{float(states[1]):,.0f} states"
    if is_violated and configuration.violates:
        return f"violates {configuration.violates} after {count}"
    if is_violated:
        raise CheckError(f"an invariant is violated:\n{counterexample(configuration, folder)}")
    if not is_complete:
        raise CheckError(f"the search is incomplete:\n{report}")
    if configuration.violates:
        raise CheckError(f"{configuration.violates} holds in {count}, but should be violated")
    return f"holds in {count}"


def record_line(model: str) -> str:
    configurations = [entry for entry in SMALL if entry.model == model]
    content = (MODELS / f"{model}.pml").read_bytes() + repr(configurations).encode()
    return f"{model} {hashlib.sha256(content).hexdigest()[:16]}"


def all_models() -> list[str]:
    return sorted({entry.model for entry in SMALL})


def due_models(turn: int) -> set[str]:
    """A search gives the same result each time. One unchanged model runs all the same, and so tests this program."""
    models, passed = all_models(), RECORD.read_text().splitlines()
    return {model for model in models if record_line(model) not in passed} | {models[turn % len(models)]}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--large", action="store_true", help="use greater bounds, and remove the remaining rules")
    parser.add_argument("--only", default="", metavar="TEXT", help="run the configurations whose name contains TEXT")
    parser.add_argument("--trace", action="store_true", help="also print the expected counterexamples")
    parser.add_argument("--turn", type=int, help="run the models that have changed, and one other, which this chooses")
    parser.add_argument("--record", action="store_true", help=f"run all models, and write {RECORD.name} if they pass")
    arguments = parser.parse_args()
    if arguments.record and (arguments.large or arguments.only or arguments.turn is not None):
        parser.error("--record needs a run of all models with their usual bounds")
    for tool in ("spin", "gcc"):
        if shutil.which(tool) is None:
            parser.error(f"{tool} is not installed")
    named = [(f"{entry.model}: {entry.name}", entry) for entry in (LARGE if arguments.large else SMALL)]
    due = set(all_models()) if arguments.turn is None else due_models(arguments.turn)
    selected = [(name, entry) for name, entry in named if arguments.only in name and entry.model in due]
    if not selected:
        parser.error(f"no configuration has {arguments.only!r} in its name")

    failed = 0
    for name, configuration in selected:
        start = cpu_seconds_of_tools()
        with tempfile.TemporaryDirectory(prefix="apus-model-") as folder:
            try:
                summary = check(configuration, Path(folder))
                print(f"ok   {name}: {summary} ({cpu_seconds_of_tools() - start:.1f} s)", flush=True)
                if arguments.trace and configuration.violates:
                    print(counterexample(configuration, Path(folder)), flush=True)
            except CheckError as error:
                failed += 1
                print(f"FAIL {name}: {error}", flush=True)
    print(f"{len(selected) - failed} passed, {failed} failed")
    if arguments.record and not failed:
        RECORD.write_text("".join(f"{record_line(model)}\n" for model in all_models()))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
