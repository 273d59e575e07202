/* One transaction across shards, by the rules of docs/internals/transactions.md.
 *
 * Shard 0 is the home, shards 1 and 2 are participants, and 3 is the entry node. 4 is a transaction that only reads.
 *
 * Abstractions
 * - A sent message may arrive at any later time, repeatedly, or never. Only prepare and decide arrive at most once.
 * - Every step is optional, so the entry node may die anywhere. A participant may ask the home at any time.
 * - A shard has its present state and that of its confirmed log. It holds its answers until the two are equal. A
 *   failover or a restart continues with either state, and loses the memory. This covers each prefix of the log,
 *   because a confirmation may follow each entry.
 * - A failing disk confirms nothing until it is repaired or its node restarts. The shard drops its held answers, sends
 *   later ones at once, and refuses prepare and decide as it refuses any write.
 * - With EARLY, a participant may answer the entry node's commit at once, and its client then has the result. A part that
 *   is not repeatable, such as SPOP, may have another result than in a later run.
 * - A shard stands for the owner of one slot. failover.pml and migration.pml show that there is one at a time.
 * - From each state, `settle` loses all messages and the entry node, and runs the recovery without further faults.
 *
 * Left out: a second writer and the queues, copies, moves key by key, and backups.
 */

/* WITHOUT removes one rule. */
#define NO_TIMEOUT 1         /* A participant keeps its intent until it hears the outcome. */
#define GENERATION 2         /* The home decides only attempts that name its present generation. */
#define REFUSAL 3            /* The home does not decide an attempt that it has called aborted. */
#define QUORUM 4             /* Each answer waits until the log is confirmed. */
#define DRAINING 5           /* A slot moves only when it has no records, and its log is confirmed. */
#define KEPT_DECISION 6      /* The home keeps a decision until all participants have committed. */
#define QUESTION 7           /* A participant with an intent asks the home. */
#define HOME_COMMITS 8       /* The home sends commit itself. */
#define ONLY_OWNER_ANSWERS 9 /* A former owner of the home slot answers no question. */
#define SINGLE_PREPARE 10    /* An attempt sends prepare once to each participant. */
#define FREE_KEYS 11         /* A reader counts a locked key as changed. */
#define SAVED_DECISION 12    /* A home whose disk fails tells no decision. */
#define SAVED_COMMIT 13      /* A participant whose disk fails confirms no commit. */
#define HIDDEN_KEYS 14       /* A home whose disk fails lets no one read the keys of a decision. */
#define LATE_FORGET 15       /* An early answer to commit lets no home forget. */
#define SAME_CHANGES 16      /* Only a commit that would make the same changes again is answered early. */
#define CONFIRMED_RELEASE 17 /* A participant that has the intent again confirms no early commit. */
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define uses(rule) (WITHOUT != rule)

#ifndef PARTICIPANTS
#define PARTICIPANTS 2 /* 1 or 2 */
#endif
#ifndef ATTEMPTS
#define ATTEMPTS 2 /* up to 3 */
#endif
#ifndef FAULTS
#define FAULTS 2 /* failovers, restarts and moves */
#endif
#ifndef DISK_FAULTS
#define DISK_FAULTS 0 /* how often a disk begins to fail */
#endif
#ifndef READER
#define READER 0
#endif
#ifndef EARLY
#define EARLY 0 /* whether participants answer commit before their quorum */
#endif
#ifndef INVARIANT
#define INVARIANT (allOrNothing && repliesAreTrue && noOpenRecord && isolation)
#endif

#define HOME 0
#define LAST PARTICIPANTS

/* The logs. A record is the number of the attempt that has an intent or, at the home, a decision. */
byte record[3], safeRecord[3];
byte applied[3], safeApplied[3]; /* how often the shard has run its commands */
byte result, safeResult;         /* one bit for each shard: what its last run has chosen */
bit isRandom;                    /* whether the first participant's part is not repeatable */
byte failingDisks;               /* one bit for each shard */

/* The memory of the home, with one bit for each attempt. */
byte hasGeneration, isRefused;
bit hasFormerHome;

/* The messages of each kind, with one bit for each attempt and participant. */
#define PREPARE 0
#define VOTE 1
#define DECIDE 2
#define DECIDED 3
#define DECLINED 4
#define COMMIT 5
#define COMMITTED 6
#define ABORT 7
#define ANSWERED_EARLY 8
#define KINDS 9
byte sent[KINDS], held[KINDS];
#define one(a, p) (1 << (2 * ((a) - 1) + (p) - 1))
#define all(a) (one(a, 1) | one(a, LAST))
#define has(kind, bits) ((sent[kind] & (bits)) == (bits))

/* The entry node. */
mtype = { idle, preparing, deciding, committed };
mtype phase = idle;
byte attempt;
bit hasResult, seenResult; /* of the first participant */

/* The reader. It watches the participants, reads the home, and then reads the participants. */
byte readerStep;
byte watched; /* one bit for each participant whose key is unchanged */
bit seenAtHome, isTorn;

byte faults, diskFaults;
bit isSettled;
hidden byte i, k;

#define isSafe(s) (record[s] == safeRecord[s] && applied[s] == safeApplied[s])
#define isFailing(s) (failingDisks & (1 << s))
#define answersAtOnce(s) (isSafe(s) || isFailing(s))
#define diskAllows(s, rule) (!isFailing(s) || !uses(rule))
#define isWhole(count) (applied[HOME] == count && applied[1] == count && applied[LAST] == count)
#define resultOf(s) ((result >> s) & 1)
#define showsOld(s) (!applied[s] && (s == HOME || !record[s]))
#define hasShownNew (safeApplied[HOME] || safeApplied[1] || safeApplied[LAST])

#define allOrNothing (!isSettled || isWhole(0) || isWhole(1))
/* The client hears of success after the decision, and of a refusal only between attempts. */
#define repliesAreTrue (!isSettled || ((phase != committed || isWhole(1)) && (phase != idle || isWhole(0)) && \
    (!hasResult || seenResult == resultOf(1))))
#define noOpenRecord (!isSettled || (!record[HOME] && !record[1] && !record[LAST]))
/* After one shard has shown its part, no shard shows an old value, and no reader sees both. */
#define isolation (!isTorn && !(hasShownNew && (showsOld(HOME) || showsOld(1) || showsOld(LAST))))
/* This must fail: the last attempt can succeed after all faults. */
#define noLateCommit (!(faults == FAULTS && attempt == ATTEMPTS && phase == committed && isWhole(1)))

/* The answers that a shard holds. */
#define heldBy(s, kind) \
    ((kind == VOTE || kind == COMMITTED) -> (s == HOME -> 0 : 85 << (s - 1)) : (s == HOME -> 255 : 0))

inline answer(s, kind, bits) {
    if
    :: answersAtOnce(s) || !uses(QUORUM) -> sent[kind] = sent[kind] | bits
    :: else -> held[kind] = held[kind] | bits
    fi
}

inline dropHeld(s) {
    for (k : 0 .. KINDS - 1) { held[k] = held[k] & ~heldBy(s, k) }
}

inline confirm(s) {
    failingDisks = failingDisks & ~(1 << s);
    safeRecord[s] = record[s]; safeApplied[s] = applied[s];
    safeResult = (safeResult & ~(1 << s)) | (result & (1 << s));
    for (k : 0 .. KINDS - 1) { sent[k] = sent[k] | (held[k] & heldBy(s, k)) };
    dropHeld(s)
}

/* Another process serves the slot from now on. */
inline loseMemory(s) {
    faults++;
    failingDisks = failingDisks & ~(1 << s);
    dropHeld(s);
    watched = watched & ~(1 << s);
    if
    :: s == HOME -> hasGeneration = 0; isRefused = 0; hasFormerHome = !uses(ONLY_OWNER_ANSWERS)
    :: else
    fi
}

inline answerQuestion(a, p) {
    if
    :: record[HOME] == a && diskAllows(HOME, SAVED_DECISION) -> answer(HOME, COMMIT, one(a, p))
    :: record[HOME] == a && !diskAllows(HOME, SAVED_DECISION) -> skip
    :: else -> isRefused = isRefused | (hasGeneration & one(a, 1)); answer(HOME, ABORT, one(a, p))
    fi
}

inline apply(p) {
    record[p] = 0; applied[p]++; watched = watched & ~(1 << p)
}

inline commit(a, p) {
    if
    :: record[p] == a -> apply(p)
    :: else
    fi;
    answer(p, COMMITTED, one(a, p))
}

/* Only the entry node asks for an early answer, and only it gets the result. */
inline commitEarly(a, p) {
    apply(p);
    if
    :: p == 1 && isRandom -> result = result | 2
    :: skip
    fi;
    if
    :: p == 1 && !hasResult -> hasResult = 1; seenResult = resultOf(1)
    :: else
    fi;
    sent[ANSWERED_EARLY] = sent[ANSWERED_EARLY] | one(a, p)
}

#define mayAnswerEarly(p) (EARLY && phase == committed && (p != 1 || !isRandom || !uses(SAME_CHANGES)))
#define isConfirmed(a, p) (has(COMMITTED, one(a, p)) || (!uses(LATE_FORGET) && has(ANSWERED_EARLY, one(a, p))))

#define mayDecide(a) ((hasGeneration & one(a, 1) || !uses(GENERATION)) && (!(isRefused & one(a, 1)) || !uses(REFUSAL)))
#define mayForget (record[HOME] && \
    ((isConfirmed(record[HOME], 1) && isConfirmed(record[HOME], LAST)) || !uses(KEPT_DECISION)))

inline entryStep() {
    if
    :: phase == idle && attempt < ATTEMPTS ->
        attempt++; phase = preparing;
        printf("3 learns the generation, and begins attempt %d\n", attempt);
        hasGeneration = hasGeneration | one(attempt, 1);
        sent[PREPARE] = sent[PREPARE] | all(attempt)
    :: phase == preparing && has(VOTE, all(attempt)) ->
        printf("3 has all votes\n");
        phase = deciding; sent[DECIDE] = sent[DECIDE] | one(attempt, 1)
    :: phase == preparing || (phase == deciding && has(DECLINED, one(attempt, 1))) ->
        printf("3 aborts attempt %d\n", attempt);
        phase = idle; sent[ABORT] = sent[ABORT] | all(attempt)
    :: phase == deciding && has(DECIDED, one(attempt, 1)) ->
        printf("3 hears the decision\n");
        phase = committed; sent[COMMIT] = sent[COMMIT] | all(attempt)
    fi
}

/* Only the present attempt can have an open decide, because the entry node waits for its answer. */
inline homeStep() {
    if
    :: sent[DECIDE] && mayDecide(attempt) && !isFailing(HOME) ->
        printf("0 decides attempt %d\n", attempt);
        sent[DECIDE] = 0; record[HOME] = attempt; applied[HOME]++;
        answer(HOME, DECIDED, one(attempt, 1))
    :: sent[DECIDE] ->
        printf("0 declines attempt %d\n", attempt);
        sent[DECIDE] = 0; answer(HOME, DECLINED, one(attempt, 1))
    :: record[HOME] && uses(HOME_COMMITS) && diskAllows(HOME, SAVED_DECISION) ->
        printf("0 sends commit\n"); answer(HOME, COMMIT, all(record[HOME]))
    :: mayForget -> printf("0 forgets its decision\n"); record[HOME] = 0
    fi
}

inline participantStep(a, p) {
    if
    :: has(PREPARE, one(a, p)) && !record[p] && !isFailing(p) ->
        printf("%d prepares for attempt %d\n", p, a);
        sent[PREPARE] = sent[PREPARE] & ~(uses(SINGLE_PREPARE) -> one(a, p) : 0);
        record[p] = a; answer(p, VOTE, one(a, p))
    :: has(COMMIT, one(a, p)) && applied[p] < 2 && diskAllows(p, SAVED_COMMIT) ->
        printf("%d gets commit for attempt %d\n", p, a); commit(a, p)
    :: has(COMMIT, one(a, p)) && record[p] == a && mayAnswerEarly(p) && diskAllows(p, SAVED_COMMIT) ->
        printf("%d gets commit for attempt %d, and answers early\n", p, a); commitEarly(a, p)
    :: has(ANSWERED_EARLY, one(a, p)) && (record[p] != a || !uses(CONFIRMED_RELEASE)) && diskAllows(p, SAVED_COMMIT) ->
        printf("%d gets confirm for attempt %d\n", p, a); answer(p, COMMITTED, one(a, p))
    :: has(ABORT, one(a, p)) && record[p] == a -> printf("%d aborts attempt %d\n", p, a); record[p] = 0
    :: record[p] == a && !uses(NO_TIMEOUT) -> printf("%d gives up attempt %d\n", p, a); record[p] = 0
    :: a <= attempt && (!has(PREPARE, one(a, p)) || record[p] == a) && uses(QUESTION) ->
        printf("0 gets a question of %d for attempt %d\n", p, a); answerQuestion(a, p)
    :: record[p] == a && hasFormerHome ->
        printf("%d asks a former home, which has no decision\n", p); sent[ABORT] = sent[ABORT] | one(a, p)
    fi
}

inline shardStep(s) {
    if
    :: !isFailing(s) && (!isSafe(s) || (held[VOTE] | held[COMMITTED]) & heldBy(s, VOTE)) ->
        printf("%d has its quorum\n", s); confirm(s)
    :: !isFailing(s) && diskFaults < DISK_FAULTS ->
        printf("%d cannot write to its disk\n", s); diskFaults++; failingDisks = failingDisks | (1 << s); dropHeld(s)
    :: isFailing(s) -> printf("%d writes to its disk again\n", s); confirm(s)
    :: faults < FAULTS ->
        printf("%d fails over or restarts, with its confirmed log\n", s);
        record[s] = safeRecord[s]; applied[s] = safeApplied[s];
        result = (result & ~(1 << s)) | (safeResult & (1 << s)); loseMemory(s)
    :: faults < FAULTS && !isSafe(s) ->
        printf("%d fails over or restarts, with its whole log\n", s); loseMemory(s); confirm(s)
    :: faults < FAULTS && ((!record[s] && isSafe(s)) || !uses(DRAINING)) ->
        printf("%d moves its slot\n", s); record[s] = 0; loseMemory(s); confirm(s)
    fi
}

#define readerShard (readerStep - 1)
inline readerSteps() {
    if
    :: readerStep == 0 -> printf("4 watches the participants\n"); watched = 2 | (1 << LAST)
    :: readerStep == 1 && answersAtOnce(HOME) && (!record[HOME] || diskAllows(HOME, HIDDEN_KEYS)) ->
        printf("4 reads 0\n"); seenAtHome = applied[HOME]
    :: readerStep > 1 && readerShard <= LAST && watched & (1 << readerShard) && answersAtOnce(readerShard) &&
        (!record[readerShard] || !uses(FREE_KEYS)) ->
        printf("4 reads %d\n", readerShard); isTorn = applied[readerShard] != seenAtHome
    fi;
    readerStep++
}

inline settle() {
    printf("3 dies, the faults end, and the shards recover\n");
    for (k : 0 .. KINDS - 1) { sent[k] = 0; held[k] = 0 };
    confirm(HOME);
    for (i : 1 .. LAST) {
        confirm(i);
        if
        :: record[i] && uses(QUESTION) ->
            answerQuestion(record[i], i);
            if
            :: has(ABORT, one(record[i], i)) -> record[i] = 0
            :: else -> commit(record[HOME], i)
            fi
        :: else
        fi;
        if
        :: record[HOME] && uses(HOME_COMMITS) -> commit(record[HOME], i)
        :: else
        fi;
        confirm(i)
    };
    if
    :: mayForget -> record[HOME] = 0
    :: else
    fi;
    isSettled = 1
}

#define attemptSteps(a) \
    :: participantStep(a, 1) \
    :: participantStep(a, LAST)

active proctype Cluster() {
    if
    :: EARLY -> isRandom = 1
    :: skip
    fi;
end:
    do
    :: atomic {
        if
        :: entryStep()
        :: homeStep()
        attemptSteps(1)
#if ATTEMPTS > 1
        attemptSteps(2)
#endif
#if ATTEMPTS > 2
        attemptSteps(3)
#endif
        :: shardStep(HOME)
        :: shardStep(1)
        :: shardStep(LAST)
#if READER
        :: readerSteps()
#endif
        :: d_step { settle() }; assert(INVARIANT); break
        fi;
        assert(INVARIANT)
    }
    od
}
