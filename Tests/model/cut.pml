/* A cut of the archive, by the rules of docs/internals/archive.md: one transaction across shards, and one slot move.
 *
 * Shard 0 is the home. Shard 1 is the participant until it moves its slot to shard 2. 3 is the entry node.
 *
 * Abstractions
 * - The model fixes one logical time. A clock is then a bit: whether it is past that time. Each may pass it at any
 *   moment, which covers all times and all wall clocks.
 * - The cut has a shard's entries up to the first one that is late.
 * - A message may arrive at any later time, repeatedly, or never.
 * - Logs are confirmed at once. transactions.pml and migration.pml show what a failover does to the rest.
 * - If the cut has the source's deletion but not the target's claim, the catalog uses an earlier time.
 */

/* WITHOUT removes one rule. */
#define CLOCK_ON_LINKS 1 /* The links of the gateway carry the clock. */
#define CLOCK_IN_MOVES 2 /* The source of a move sends its clock with the grant. */
#define LAST_MARK 3      /* A promoted or restarted node goes on from the last mark of its log. */
#define COMPLETION 4     /* The extraction commits an open intent if the cut has its decision. */
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define uses(rule) (WITHOUT != rule)
#ifndef INVARIANT
#define INVARIANT wholeCut
#endif

#define HOME 0
#define SOURCE 1
#define TARGET 2
#define ENTRY 3

bit isLate[4], hasLateMark[3];
/* A record is an intent or, at the home, the decision. */
bit record[3], applied[3], owns[3];
bit cutRecord[3], cutApplied[3], cutOwns[3];
bit isPrepared, isRefused, isOffered;

/* Each kind has one bit for a message with an early clock, and one for a late clock. */
#define PREPARE 0
#define VOTE 1
#define DECIDE 2
#define DECIDED 3
#define COMMIT 4
#define COMMITTED 5
#define FORGET 6
#define ABORT 7
#define GRANT 8
byte sent[9];

#define owner (cutOwns[TARGET] -> TARGET : SOURCE)
#define isCompleted (cutRecord[owner] && cutRecord[HOME] && uses(COMPLETION))
#define wholeCut (!cutOwns[owner] || cutApplied[HOME] == cutApplied[owner] + isCompleted)
/* This must fail: a cut can have an open transaction on the new owner. */
#define noCompletionAfterMove (!(cutOwns[TARGET] && isCompleted))
#define serves(s) (owns[s] && (s == TARGET || !isOffered))
#define mayMove (!isOffered && !record[SOURCE])

inline send(node, kind) { sent[kind] = sent[kind] | (1 << isLate[node]) }

inline receive(node, kind, rule) {
    if
    :: sent[kind] & 1
    :: sent[kind] & 2 -> isLate[node] = isLate[node] || uses(rule)
    fi
}

inline log(s) {
    hasLateMark[s] = hasLateMark[s] || isLate[s];
    if
    :: !hasLateMark[s] -> cutRecord[s] = record[s]; cutApplied[s] = applied[s]; cutOwns[s] = owns[s]
    :: else
    fi
}

inline passOn(from, to) { receive(ENTRY, from, CLOCK_ON_LINKS); send(ENTRY, to) }

inline participantStep(s) {
    if
    :: serves(s) && sent[PREPARE] && !isPrepared ->
        receive(s, PREPARE, CLOCK_ON_LINKS); printf("%d prepares\n", s);
        isPrepared = 1; record[s] = 1; log(s); send(s, VOTE)
    :: serves(s) && sent[COMMIT] && record[s] ->
        receive(s, COMMIT, CLOCK_ON_LINKS); printf("%d commits\n", s); record[s] = 0; applied[s] = 1; log(s)
    :: serves(s) && sent[COMMIT] && !record[s] -> receive(s, COMMIT, CLOCK_ON_LINKS); send(s, COMMITTED)
    :: serves(s) && sent[ABORT] && record[s] ->
        receive(s, ABORT, CLOCK_ON_LINKS); printf("%d aborts\n", s); record[s] = 0; log(s)
    fi
}

inline clockStep(s) {
    if
    :: !isLate[s] -> printf("%d passes the time of the cut\n", s); isLate[s] = 1
    :: isLate[s] -> printf("%d fails over to a node with an earlier clock\n", s); isLate[s] = hasLateMark[s] && uses(LAST_MARK)
    fi
}

active proctype Cluster() {
    atomic { owns[SOURCE] = 1; log(SOURCE) };
end:
    do
    :: atomic {
        if
        :: !sent[PREPARE] -> send(ENTRY, PREPARE)
        :: passOn(VOTE, DECIDE)
        :: passOn(DECIDED, COMMIT)
        :: passOn(COMMITTED, FORGET)
        :: !isLate[ENTRY] -> printf("3 passes the time of the cut\n"); isLate[ENTRY] = 1
        :: sent[DECIDE] && !applied[HOME] && !isRefused ->
            receive(HOME, DECIDE, CLOCK_ON_LINKS); printf("0 decides\n");
            record[HOME] = 1; applied[HOME] = 1; log(HOME); send(HOME, DECIDED)
        :: record[HOME] -> send(HOME, COMMIT)
        :: !record[HOME] -> isRefused = 1; send(HOME, ABORT)
        :: record[HOME] && sent[FORGET] ->
            receive(HOME, FORGET, CLOCK_ON_LINKS); printf("0 forgets its decision\n"); record[HOME] = 0; log(HOME)
        :: participantStep(SOURCE)
        :: participantStep(TARGET)
        :: mayMove ->
            printf("1 copies and offers its slot\n");
            isOffered = 1; applied[TARGET] = applied[SOURCE]; log(TARGET); send(SOURCE, GRANT)
        :: sent[GRANT] && !owns[TARGET] ->
            receive(TARGET, GRANT, CLOCK_IN_MOVES); printf("2 takes the slot\n"); owns[TARGET] = 1; log(TARGET)
        :: owns[TARGET] && owns[SOURCE] ->
            printf("1 deletes its keys\n"); owns[SOURCE] = 0; applied[SOURCE] = 0; log(SOURCE)
        :: clockStep(HOME)
        :: clockStep(SOURCE)
        :: clockStep(TARGET)
        fi;
        assert(INVARIANT)
    }
    od
}
