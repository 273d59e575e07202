/* Scripts that use keys of several shards, by the rules of docs/internals/transactions.md.
 *
 * Shard 0 has the keys 0 and 2, and shard 1 has key 1. Client 0 runs a script on the keys 0, 1, 2, and client 1 runs
 * one on 1, 2, 0. Each declares only its first key. Client 2 runs an ordinary transaction on the keys 0 and 1.
 *
 * Abstractions
 * - A value counts the writes of each client. Each call reads its key, and the client chooses the shards that it writes.
 * - A step and its answer are one event. Votes, commits and aborts reach the shards in any order.
 * - A shard gives up a lock in memory at any time. This stands for a timeout, a failover, a restart and a new slot map.
 * - A client may be ended before its decision. This stands for SCRIPT KILL, a limit and a refusal.
 * - Intents and decisions are never lost. transactions.pml shows that.
 * - With ENDLESS, the clients begin again for ever, and values are left out. Then the numbers of conflicts and of grants
 *   that pass a waiting request must stay bounded. Without a deadlock, each client therefore ends in a fair run.
 *
 * Left out: lost and late messages, a dead entry node, and the time limits of the queues.
 */

/* WITHOUT removes one rule. */
#define UNDO_OF_FIRST_RUN 1 /* The run on the first key's shard is undone when it needs another shard. */
#define UNDO_OF_CALLS 2     /* The owner undoes each call, and keeps its effect aside. */
#define COUNT_IN_VOTES 3    /* A shard that has given up refuses its vote, and its decision. */
#define COUNT_IN_CALLS 4    /* A shard that has given up refuses further calls. */
#define VOTES_OF_READERS 5  /* A shard that was only read votes, too. */
#define NO_WAIT_IN_CALLS 6  /* A call never waits for a lock. */
#define ORDER_OF_SHARDS 7   /* Attempts that wait take the shards in one order. */
#define LOCKS_IN_ADVANCE 8  /* After a conflict, an attempt first locks the keys that it knows. */
#define QUEUE_BEFORE_CALLS 9 /* A call does not pass a queued request, unless that waits for the same attempt. */
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define uses(rule) (WITHOUT != rule)

#ifndef FAULTS
#define FAULTS 2 /* how often a shard gives up, or a client is ended */
#endif
#ifndef ENDLESS
#define ENDLESS 0
#endif
#ifndef CONFLICTS
#define CONFLICTS 2 /* After so many, an attempt locks whole shards. The server has 8. */
#endif
#ifndef INVARIANT
#define INVARIANT (allOrNothing && serializable && noDeadlock && noStarvation && noOpenRecord)
#endif

#define TRANSACTION 2
/* Far more than the conflicts of one script, and than the grants that pass one request. */
#define PATIENCE 20

/* Sets of keys and of shards have one bit for each. */
#define ALL_KEYS 7
#define keysOn(s) ((s) == 0 -> 5 : 2)
#define shardOf(k) ((k) % 2)
#define keysOf(c) (c == TRANSACTION -> 3 : ALL_KEYS)
#define declaredKeys(c) (c == TRANSACTION -> 3 : 1 << c)
#define callCount(c) (c == TRANSACTION -> 2 : 3)
#define nextKey(c) ((c % 2 + position[c]) % 3)

/* The shards. A value has two bits for each client, and the other arrays have an element for each client. */
byte value[3];
byte locked[3], drafted[3], intended[3], awaited[3]; /* keys */
byte ahead[3];                                       /* the clients that have queued earlier for a common key */
byte lacksSteps[3];                                  /* the shards whose count of steps is below the entry node's */
#define oneWrite(c) (1 << (2 * c))
#define writesIn(v, c) (((v) >> (2 * c)) & 3)

/* The entry nodes. */
mtype = { idle, locking, calling, voting, committing, aborting, failing, acknowledged, failed };
mtype phase[3] = idle;
byte written[3], known[3]; /* keys */
byte position[3];          /* the number of locked shards, or of calls */
byte pending[3];           /* the shards that the present phase must still reach */
byte conflicts[3], passes[3];
byte seen[9]; /* for each client and key */

byte faults;
bit isStuck;
hidden byte i, key, wanted;

#define other(c, n) ((c + n) % 3)
#define isLockedByOthers(c, keys) ((locked[other(c, 1)] | locked[other(c, 2)]) & (keys))
#define goesFirst(o, c, keys) ((awaited[o] & (keys)) && !(awaited[o] & locked[c]))
#define isAwaited(c, keys) (goesFirst(other(c, 1), c, keys) || goesFirst(other(c, 2), c, keys))
#define hasConflict(c, keys) (isLockedByOthers(c, keys) || (uses(QUEUE_BEFORE_CALLS) && isAwaited(c, keys)))
#define lacks(c, s) (lacksSteps[c] & (1 << (s)))
#define isPending(c, s) (pending[c] & (1 << s))
/* The home is a written shard, if there is one. */
#define home(c) ((written[c] & keysOn(c % 2)) -> c % 2 : 1 - c % 2)

#define isDecided(c) (phase[c] == committing || phase[c] == acknowledged)
#define hasEnded(c) (phase[c] == acknowledged || phase[c] == failed)
#define isDue(c, k) (isDecided(c) && (written[c] & ~intended[c] & (1 << k)))
#define isRight(c, k) (writesIn(value[k], c) == isDue(c, k))
#define isWhole(c) (isRight(c, 0) && isRight(c, 1) && isRight(c, 2))
#define isClean(c) (!hasEnded(c) || !(locked[c] | drafted[c] | intended[c] | awaited[c]))

/* A decided client precedes another if that has seen its write, or if it has missed a write of the other. */
byte successors[3];
#define precedes(a, b) (successors[a] & (1 << b))
#define isMutual(a, b) (precedes(a, b) && precedes(b, a))
#define isCycle(a, b, c) (precedes(a, b) && precedes(b, c) && precedes(c, a))

/* In each state, a key has no write of an undecided client, and has or is locked for each write of a decided one. */
#define allOrNothing (ENDLESS || (isWhole(0) && isWhole(1) && isWhole(2)))
#define serializable (!(isMutual(0, 1) || isMutual(0, 2) || isMutual(1, 2) || isCycle(0, 1, 2) || isCycle(2, 1, 0)))
#define noDeadlock (!isStuck)
#define isPatient(c) (conflicts[c] < PATIENCE && passes[c] < PATIENCE)
#define noStarvation (isPatient(0) && isPatient(1) && isPatient(2))
#define noOpenRecord (isClean(0) && isClean(1) && isClean(2))
/* Must fail, to show that the search reaches a script that commits with whole shards after all faults. */
#define noLateCommit (!(phase[0] == committing && conflicts[0] == CONFLICTS && faults == FAULTS))

#define when(condition, action) if :: (condition) -> action :: else fi

inline orderByRead(reader, writer) {
    if
    :: !(keysOf(reader) & written[writer] & (1 << key))
    :: else ->
        if
        :: writesIn(seen[3 * reader + key], writer) -> successors[writer] = successors[writer] | (1 << reader)
        :: else -> successors[reader] = successors[reader] | (1 << writer)
        fi
    fi
}

inline noteOrder() {
    for (i : 0 .. 2) {
        for (key : 0 .. 2) {
            when(!ENDLESS && i != c && isDecided(i), orderByRead(c, i); orderByRead(i, c))
        }
    }
}

inline write(k) {
    when(!ENDLESS && (written[c] & (1 << k)), value[k] = value[k] + oneWrite(c))
}

inline lock(keys) {
    for (i : 0 .. 2) {
        when(ENDLESS && i != c && (awaited[i] & (keys) & ~locked[c]), passes[i]++)
    }
    locked[c] = locked[c] | (keys)
}

inline release(s) {
    locked[c] = locked[c] & ~keysOn(s);
    drafted[c] = drafted[c] & ~keysOn(s);
    intended[c] = intended[c] & ~keysOn(s)
}

inline apply(s) {
    for (key : 0 .. 2) {
        when(drafted[c] & keysOn(s) & (1 << key), write(key))
    }
    release(s)
}

inline enter(next) {
    phase[c] = next;
    position[c] = 0;
    pending[c] = (next == locking || next == calling -> 0 : 3)
}

inline abort(next) {
    enter(next);
    for (key : 0 .. 2) {
        seen[3 * c + key] = 0
    }
    lacksSteps[c] = 0
}

/* The first run of a script holds its shard, so it is one event. It ends at its second key, or at a locked key. */
inline begin(keys) {
    printf("%d begins, and will write the set of keys %d\n", c, keys);
    written[c] = keys & keysOf(c);
    known[c] = declaredKeys(c);
    when(c != TRANSACTION && !uses(UNDO_OF_FIRST_RUN) && !isLockedByOthers(c, 1 << c), write(c));
    enter(calling)
}

inline nextShard() {
    position[c]++;
    when(position[c] == 2, enter(calling))
}

inline enqueue() {
    wanted = keysOn((uses(ORDER_OF_SHARDS) -> position[c] : (position[c] + c) % 2));
    awaited[c] = wanted & (conflicts[c] >= CONFLICTS -> ALL_KEYS : known[c]);
    printf("%d queues for the set of keys %d\n", c, awaited[c]);
    for (i : 0 .. 2) {
        when(i != c && (awaited[i] & awaited[c]), ahead[c] = ahead[c] | (1 << i))
    }
    when(!awaited[c], nextShard())
}

inline grant() {
    printf("%d locks the set of keys %d\n", c, awaited[c]);
    lock(awaited[c]);
    for (i : 0 .. 2) {
        ahead[i] = ahead[i] & ~(1 << c)
    }
    awaited[c] = 0;
    passes[c] = 0;
    nextShard()
}

inline runCall() {
    printf("%d uses key %d\n", c, key);
    lacksSteps[c] = lacksSteps[c] & ~(1 << shardOf(key));
    lock(1 << key);
    seen[3 * c + key] = value[key];
    drafted[c] = drafted[c] | (written[c] & (1 << key));
    when(c != TRANSACTION && !uses(UNDO_OF_CALLS), write(key));
    position[c]++;
    when(position[c] == callCount(c), enter(voting))
}

inline call() {
    key = nextKey(c);
    known[c] = known[c] | (1 << key);
    if
    :: lacks(c, shardOf(key)) && uses(COUNT_IN_CALLS) ->
        printf("%d is unknown at the owner of key %d\n", c, key);
        abort(aborting)
    :: else ->
        if
        :: hasConflict(c, 1 << key) ->
            printf("%d has a conflict at key %d\n", c, key);
            conflicts[c]++;
            abort(aborting)
        :: else -> runCall()
        fi
    fi
}

/* The home of a script that has written comes last, and its vote is the decision. */
#define mayVote(s) (phase[c] == voting && isPending(c, s) && (!written[c] || s != home(c) || pending[c] == 1 << s))
inline vote(s) {
    if
    :: lacks(c, s) && uses(COUNT_IN_VOTES) && (uses(VOTES_OF_READERS) || (written[c] & keysOn(s))) ->
        printf("%d gets no vote of shard %d\n", c, s);
        abort(aborting)
    :: else ->
        printf("%d gets the vote of shard %d\n", c, s);
        pending[c] = pending[c] & ~(1 << s);
        if
        :: !pending[c] -> apply(s); noteOrder(); phase[c] = committing; pending[c] = 1 << (1 - s)
        :: pending[c] && (drafted[c] & keysOn(s)) -> intended[c] = locked[c] & keysOn(s)
        :: else -> release(s)
        fi
    fi
}

#define mayFinish(s) ((phase[c] == committing || phase[c] == aborting || phase[c] == failing) && isPending(c, s))
inline finish(s) {
    printf("%d is %e at shard %d\n", c, phase[c], s);
    when(phase[c] == committing, apply(s));
    release(s);
    pending[c] = pending[c] & ~(1 << s);
    if
    :: pending[c]
    :: !pending[c] && phase[c] == aborting -> phase[c] = (conflicts[c] && uses(LOCKS_IN_ADVANCE) -> locking : calling)
    :: else ->
        phase[c] = (ENDLESS -> idle : (phase[c] == failing -> failed : acknowledged));
        conflicts[c] = 0;
        known[c] = 0;
        when(phase[c] != acknowledged, written[c] = 0)
    fi
}

#define isOpen (phase[c] == locking || phase[c] == calling || phase[c] == voting)
#define mayGiveUp(s) (faults < FAULTS && isOpen && (locked[c] & ~intended[c] & keysOn(s)))
inline giveUp(s) {
    printf("%d loses its lock, because shard %d gives up\n", c, s);
    faults++;
    release(s);
    lacksSteps[c] = lacksSteps[c] | (1 << s)
}

#define event(guard, action) d_step { (guard) -> action; skip }

active [3] proctype client() {
    byte c = _pid;
end:
    do
    :: event(phase[c] == idle, begin(ALL_KEYS))
    :: event(phase[c] == idle && !ENDLESS, begin(0))
    :: event(phase[c] == idle && !ENDLESS && c != TRANSACTION, begin(keysOn(1 - c)))
    :: event(phase[c] == locking && !awaited[c], enqueue())
    :: event(awaited[c] && !ahead[c] && !isLockedByOthers(c, awaited[c]), grant())
    :: event(phase[c] == calling && (uses(NO_WAIT_IN_CALLS) || !isLockedByOthers(c, 1 << nextKey(c))), call())
    :: event(mayVote(0), vote(0))
    :: event(mayVote(1), vote(1))
    :: event(mayFinish(0), finish(0))
    :: event(mayFinish(1), finish(1))
    :: event(mayGiveUp(0), giveUp(0))
    :: event(mayGiveUp(1), giveUp(1))
    :: event(faults < FAULTS && isOpen && !awaited[c], printf("%d is ended\n", c); faults++; abort(failing))
    od
}

/* A fault can end a deadlock, so one configuration has no faults. */
active proctype monitor() {
end:
    do
    :: d_step { !(INVARIANT) -> assert(false) }
    :: d_step { timeout && !isStuck && !(hasEnded(0) && hasEnded(1) && hasEnded(2)) -> isStuck = 1 }
    od
}
