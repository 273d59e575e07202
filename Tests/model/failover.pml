/* Planned and automatic failover within one shard, by the rules of docs/internals/hand-over.md, with a write
 * quorum of 1.
 *
 * Nodes 0 to 2 form the shard, and node 0 is its first primary. Nodes 3 and 4 are the primaries of two other shards.
 *
 * Abstractions
 * - Each step delivers one message. A step that is never taken is a lost message, a partition or a stopped node.
 *   Requests, votes, positions, confirmations and each node's last claim can arrive arbitrarily late.
 * - A lease lasts as long as the voter's promise. A voter promises whenever the rules allow it, and waits for the
 *   end of its promises as part of a vote. Every other timeout can fire at any moment.
 * - The open votes of an election close everywhere as soon as the candidate gives up. A later close only adds refusals.
 * - A candidate gives up only when a rule says so. Any other lost election acts like one that never began.
 * - A node forgets its lease contacts when it steps down.
 * - Refusals and the position check before an election are omitted, because they only prevent elections.
 * - A replica copies all changes of its primary in one step. A replication ID is the epoch in which it was created.
 * - A restart keeps nodes.conf, and all data or only an empty first snapshot. A restart with fsync always only ends
 *   the node's election.
 * - Nodes 3 and 4 keep their votes and promises over a restart, so the new rules need no step for it.
 *
 * Left out: liveness, clocks, FORCE and TAKEOVER, failovers in the other shards, changes of the number of voters,
 * chained replicas, and other snapshots.
 */

/* Bounds and faults. */
#ifndef ELECTIONS
#define ELECTIONS 2
#endif
#ifndef WRITES
#define WRITES 1 /* at most 2 */
#endif
#ifndef WRITERS
#define WRITERS 7 /* the set of nodes to which clients write */
#endif
#ifndef OFFERS
#define OFFERS 1 /* planned failovers */
#endif
#ifndef RESTARTS
#define RESTARTS 1
#endif
#ifndef SUSPICIONS
#define SUSPICIONS 1 /* A running primary can be declared dead. */
#endif
#ifndef STALE_EPOCHS
#define STALE_EPOCHS 1 /* A candidate can ask in an epoch that others have used. */
#endif

/* OLD selects the rules of Redis and of earlier Apus. The next two switches are faults that matter only then. */
#ifndef OLD
#define OLD 0
#endif
#ifndef PAUSE_ENDS
#define PAUSE_ENDS 0
#endif
#ifndef VOTER_RESTARTS
#define VOTER_RESTARTS 0
#endif

/* WITHOUT removes one rule. */
#define SECOND_RENEWAL 1                /* A cancellation takes two renewals. */
#define WITHHELD_LEASE 2                /* A voter gives no lease to a primary with a rival. */
#define RULE_3 3                        /* No vote for an offer while a vote for another replica is open. */
#define MORE_VOTES_WITH_RIVAL 4         /* A primary with a rival needs both other voters. */
#define POSITIONS_AFTER_VOTES 5         /* A candidate asks for positions when it has the votes. */
#define POSITIONS_WITH_RIVAL 6          /* A primary with a rival asks whom the others follow. */
#define DISCOUNTED_VOTE 7               /* The vote of a primary with a rival does not count. */
#define RENEWAL_AFTER_RIVAL 8           /* A primary that has outranked a rival renews again before it serves. */
#define RESTARTED_REPLICA_WAITS 9       /* A restarted replica is no candidate before it has synchronized. */
#define WINNER_KEEPS_VOTES 10           /* A winner that has stepped down does not close its open votes. */
#define EARLIER_VOTE_STAYS 11           /* A new vote does not replace an open one for the same node. */
#define REPLICA_KNOWS_EPOCH 12          /* A replica connects only if it knows the epoch of its primary. */
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define uses(rule) (WITHOUT != rule)

/* GOAL selects an event. `noWriteAfterGoal` is violated if the node acknowledges a new write after this event. */
#define PLANNED_FAILOVER 1
#define AUTOMATIC_FAILOVER 2
#define FAILOVER_AFTER_RESTART 3
#define UNSYNCHRONIZED_WINNER 4
#define CANCELLATION 5
#define OUTRANKED_RIVAL 6
#ifndef GOAL
#define GOAL 0
#endif

#ifndef INVARIANT
#define INVARIANT (oneOwner && noLostWrite)
#endif

#define FAILURE 1
#define OFFER 2
#define LOST_DATA 3
#define RENEWAL 4

/* Sets of nodes and of writes are bit masks. */
#define only(n) (1 << (n))
#define has(set, n) (((set) >> (n)) & 1)

/* The cluster state of each node. */
byte primary[5];
byte epoch[5] = 1; /* the config epoch of `primary` */
byte lastVote[5];
byte openVotes[15];
#define openVote(voter, candidate) openVotes[3 * (voter) + (candidate)]
byte earlierVotes[15]; /* an open vote for an election that the candidate has won before its present one */
#define earlierVote(voter, candidate) earlierVotes[3 * (voter) + (candidate)]
byte promised[5] = 1; /* the nodes that may have a lease from this voter */
byte pledged[5];  /* the candidates that get a lease from this node's vote if they win */
byte granted[5];  /* the candidates whose present election has this node's vote */

typedef Member {
    byte claim;     /* the last epoch that it has won */
    byte asking;    /* the epoch of its election, or 0 */
    byte data;      /* the writes that it has */
    byte confirmed; /* the writes that a replica has confirmed to it */
    byte history = 1; /* its replication ID */
    byte stamp = 1;   /* the epoch of its position */
    byte linkEpoch = 1; /* its epoch when it last disconnected its replicas */
    byte offer;     /* the epoch in which it has offered its role, or 0 */
    unsigned reason : 3;
    unsigned offered : 2; /* the reason that its primary's offer gives it */
    unsigned rivals : 3;  /* the open votes that came with its votes */
    bit checked;          /* The positions allow it to win. */
    bit followsRival;     /* Its replicas may not know that it has outranked a rival. */
    bit restarted;
    bit unsynchronized
}
Member node[3];

byte newestEpoch = 1;
byte elections, writes, offers, restarts;
byte acknowledged;
byte goalNodes, goalWrites;
hidden byte i, j, first, claimed, swapped;

#define isPrimary(n) (primary[n] == (n))
#define third(a, b) (3 - (a) - (b))
#define next(n) (((n) + 1) % 3)
#define previous(n) (((n) + 2) % 3)
#define max(a, b) ((a) > (b) -> (a) : (b))

#define hasLease(n) has(promised[3] | promised[4], n)
#define serves(n) (isPrimary(n) && hasLease(n) && !node[n].offer && !node[n].restarted)
#define isComplete(n) (!serves(n) || !(acknowledged & ~node[n].data))

#define oneOwner (serves(0) + serves(1) + serves(2) <= 1)
#define noLostWrite (isComplete(0) && isComplete(1) && isComplete(2))
#define noWriteAfterGoal (!(acknowledged & goalWrites))

#define offset(n) (has(node[n].data, 0) + has(node[n].data, 1))
#define position(n, other) (OLD \
    -> (node[n].unsynchronized -> 0 : offset(n)) \
    : (node[n].history == node[other].history -> 0 : 4 * node[n].stamp) + offset(n))

inline reach(goal, n, condition) {
    goalNodes = goalNodes | (GOAL == goal && (condition) -> only(n) : 0)
}

inline endElection(n) {
    for (i : 0 .. 4) { granted[i] = granted[i] & ~only(n); pledged[i] = pledged[i] & ~only(n); earlierVote(i, n) = 0 }
    node[n].asking = 0; node[n].reason = 0; node[n].rivals = 0; node[n].checked = 0
}

/* Closes the votes for node n from the epoch `first` on. */
inline closeVotes(n) {
    for (i : 0 .. 4) { openVote(i, n) = (openVote(i, n) >= first -> earlierVote(i, n) : openVote(i, n)) }
    for (i : 0 .. 2) {
        node[i].rivals = node[i].rivals & (node[n].claim >= first || node[n].claim <= epoch[i] -> ~only(n) : 7)
    }
}

inline giveUp(n) {
    if
    :: node[n].asking -> first = node[n].asking; closeVotes(n); endElection(n)
    :: else
    fi
}

/* Node n applies the claim of `owner` in the epoch `claimed`. */
inline learn(n, owner) {
    if
    :: claimed > epoch[n] ->
        if
        :: n < 3 ->
            giveUp(n);
            if
            :: isPrimary(n) && !uses(WINNER_KEEPS_VOTES) -> first = 1; closeVotes(n)
            :: else
            fi;
            node[n].unsynchronized = node[n].unsynchronized || (primary[n] != owner && (OLD || GOAL));
            node[n].offer = 0; node[n].followsRival = 0; node[n].offered = 0; node[n].confirmed = 0
        :: else
        fi;
        primary[n] = owner; epoch[n] = claimed;
        for (i : 0 .. 2) { openVote(n, i) = (openVote(n, i) <= claimed -> 0 : openVote(n, i)) }
        for (i : 0 .. 2) { earlierVote(n, i) = (earlierVote(n, i) <= claimed -> 0 : earlierVote(n, i)) }
    :: else
    fi
}

/* Replication */

#define canCopy(n) (!isPrimary(n) && isPrimary(primary[n]) && !node[primary[n]].restarted \
    && (OLD || epoch[n] >= node[primary[n]].linkEpoch || !uses(REPLICA_KNOWS_EPOCH)))
#define lags(n) (node[n].data != node[primary[n]].data || node[n].history != node[primary[n]].history \
    || node[n].restarted || node[n].unsynchronized || (node[n].data & ~(node[primary[n]].confirmed | acknowledged)))

inline copy(n) {
    j = primary[n];
    /* The epoch is the one that the replica knows from the bus, which can be older than that of its primary. */
    node[n].data = node[j].data; node[n].history = node[j].history; node[n].stamp = epoch[n];
    node[n].restarted = 0; node[n].unsynchronized = 0;
    node[j].confirmed = node[j].data
}

/* Elections */

#define mayStand(n) (!isPrimary(n) && !(OLD && node[n].unsynchronized) \
    && !(node[n].restarted && uses(RESTARTED_REPLICA_WAITS)))
#define seemsDead(n) (SUSPICIONS || (OLD && node[n].restarted))
#define mayReplace(n) (mayStand(n) && (seemsDead(primary[n]) || node[n].offered))
#define mayRenew(n) (isPrimary(n) && !OLD)
/* Nodes 1 and 2 are interchangeable, so node 1 is the first of them to ask. */
#define isInTurn(n) (n != 2 || lastVote[1])
#define staleEpoch(n) (max(epoch[n], lastVote[n]) + 1)

#define outranks(other, n) (isPrimary(other) && epoch[other] > epoch[n])
#define isNotAhead(other, n) (!node[other].restarted && !outranks(other, n) && position(other, n) <= position(n, other))
#define follows(other, n) (primary[other] == n && epoch[other] == epoch[n])
#define positionsAllow(n) (isPrimary(n) \
    -> (node[n].restarted \
        -> isNotAhead(next(n), n) && isNotAhead(previous(n), n) \
        : follows(next(n), n) || follows(previous(n), n)) \
    : isNotAhead(third(n, primary[n]), n))

#define isRival(voter, other, n) (other != n && other != primary[n] && openVote(voter, other) > epoch[n])
#define rivalsAt(voter, n) (isRival(voter, 0, n) | isRival(voter, 1, n) << 1 | isRival(voter, 2, n) << 2)
#define hasRival(n) (!OLD && (node[n].rivals || rivalsAt(n, n)))

#define otherVotes(n) (has(granted[3], n) + has(granted[4], n))
#define primaryVotes(n) (has(granted[primary[n]], n) && !(hasRival(n) && uses(DISCOUNTED_VOTE)))
#define hasVotes(n) (isPrimary(n) \
    -> otherVotes(n) >= (hasRival(n) && uses(MORE_VOTES_WITH_RIVAL) -> 2 : 1) \
    : otherVotes(n) + primaryVotes(n) >= 2)
#define needsPositions(n) (isPrimary(n) \
    -> node[n].restarted || ((node[n].followsRival || hasRival(n)) && uses(POSITIONS_WITH_RIVAL)) \
    : node[n].reason != OFFER)
#define awaitsPositions(n) (node[n].asking && !node[n].checked && needsPositions(n) \
    && (hasVotes(n) || !uses(POSITIONS_AFTER_VOTES)))

#define mayVote(voter, n) (node[n].asking > max(lastVote[voter], epoch[voter]) \
    && epoch[voter] <= epoch[n] /* rule 1 */ \
    && !(OLD && VOTER_RESTARTS && otherVotes(n)) /* One of nodes 3 and 4 is silent. */ \
    && !(node[n].reason == OFFER && rivalsAt(voter, n) && uses(RULE_3) && !OLD))
#define restsOnOffer(n) (node[n].reason == OFFER || node[n].reason == LOST_DATA)

inline vote(voter, n) {
    printf("%d votes for %d\n", voter, n);
    claimed = (isPrimary(n) -> epoch[n] : 0); learn(voter, n);
    lastVote[voter] = node[n].asking;
    granted[voter] = granted[voter] | only(n);
    node[n].rivals = node[n].rivals | rivalsAt(voter, n);
    earlierVote(voter, n) = (uses(EARLIER_VOTE_STAYS) -> openVote(voter, n) : 0);
    /* Under the old rules, only the FAIL flag keeps a voter from renewing the lease of the former primary. */
    openVote(voter, n) = (OLD && node[n].reason == OFFER -> 0 : node[n].asking);
    if
    :: voter < 3 -> giveUp(voter)
    :: else -> /* rule 2 */
        promised[voter] = promised[voter] & (restsOnOffer(n) -> only(primary[n]) : 0);
        pledged[voter] = (OLD -> 0 : only(n))
    fi
}

inline win(n) {
    printf("%d wins epoch %d\n", n, node[n].asking);
    reach(PLANNED_FAILOVER, n, node[n].reason == OFFER);
    reach(AUTOMATIC_FAILOVER, n, node[n].reason == FAILURE);
    reach(FAILOVER_AFTER_RESTART, n, node[n].reason == LOST_DATA);
    reach(UNSYNCHRONIZED_WINNER, n, node[n].unsynchronized && node[primary[n]].restarted);
    reach(OUTRANKED_RIVAL, n, isPrimary(n) && hasRival(n));
    node[n].followsRival = isPrimary(n) && hasRival(n) && uses(RENEWAL_AFTER_RIVAL);
    if
    :: node[n].followsRival -> node[n].offer = epoch[n]; node[n].confirmed = 0; node[n].linkEpoch = node[n].asking
    :: !node[n].followsRival && node[n].offer && (epoch[n] > node[n].offer || !uses(SECOND_RENEWAL)) ->
        reach(CANCELLATION, n, true);
        node[n].offer = 0
    :: else
    fi;
    if
    :: !isPrimary(n) || (node[n].restarted && !node[n].offer) ->
        node[n].history = node[n].asking; node[n].confirmed = 0; node[n].linkEpoch = node[n].asking
    :: else
    fi;
    node[n].restarted = node[n].restarted && node[n].offer;
    node[n].offered = 0; node[n].unsynchronized = 0;
    primary[n] = n; epoch[n] = node[n].asking; node[n].claim = node[n].asking; node[n].stamp = node[n].asking;
    for (i : 0 .. 2) { openVote(n, i) = 0 }
    for (i : 3 .. 4) { promised[i] = promised[i] | pledged[i] & only(n) }
    endElection(n)
}

/* Consequences of each step */

#define swap(a, b) swapped = a; a = b; b = swapped
#define sortKey(v) (((((((primary[v] * 8 + epoch[v]) * 8 + lastVote[v]) * 8 + promised[v]) * 8 + granted[v]) * 8 \
    + openVote(v, 0)) * 8 + openVote(v, 1)) * 8 + openVote(v, 2))

inline settle() {
    for (i : 3 .. 4) {
        j = primary[i];
        if
        :: uses(WITHHELD_LEASE) && (openVote(i, next(j)) || openVote(i, previous(j)))
        :: else -> promised[i] = promised[i] | only(j)
        fi;
        promised[i] = promised[i] & (isPrimary(0) | isPrimary(1) << 1 | isPrimary(2) << 2)
    }
    for (i : 0 .. 2) {
        j = primary[i];
        if
        :: j == i && hasLease(i) -> acknowledged = acknowledged | node[i].confirmed
        :: j != i && node[j].restarted && node[j].offer == epoch[i] -> node[i].offered = LOST_DATA
        :: else
        fi
    }
    for (i : 0 .. 2) { node[i].confirmed = node[i].confirmed & ~acknowledged }
    /* Nodes 3 and 4 are interchangeable. Sorting them halves the number of states. */
    if
    :: sortKey(3) > sortKey(4) ->
        printf("3 and 4 swap their numbers\n");
        swap(primary[3], primary[4]); swap(epoch[3], epoch[4]); swap(lastVote[3], lastVote[4]);
        swap(promised[3], promised[4]); swap(pledged[3], pledged[4]); swap(granted[3], granted[4]);
        for (i : 0 .. 2) { swap(openVote(3, i), openVote(4, i)); swap(earlierVote(3, i), earlierVote(4, i)) }
    :: else
    fi;
    assert(INVARIANT)
}

#define me _pid
#define self node[_pid]
#define noneRestarted (!node[0].restarted && !node[1].restarted && !node[2].restarted)
#define isElectable(n) (mayStand(n) || primary[n] != me)
#define hasSuccessor (isElectable(next(me)) || isElectable(previous(me)))

inline announceTo(receiver) {
    d_step {
        self.claim > epoch[receiver] ->
        printf("%d sees the claim of %d in epoch %d\n", receiver, me, self.claim);
        claimed = self.claim; learn(receiver, me)
    }
}

/* The steps of one node of the shard, and the delivery of its messages. */
active [3] proctype Node() {
end:
    do
    :: atomic {
        if
        :: d_step {
            serves(me) && has(WRITERS, me) && writes < WRITES ->
            printf("%d takes a write\n", me);
            self.data = self.data | only(writes);
            goalWrites = goalWrites | has(goalNodes, me) << writes;
            writes++
        }
        :: d_step { canCopy(me) && lags(me) -> printf("%d copies %d\n", me, primary[me]); copy(me) }
        :: d_step {
            canCopy(me) && offers < OFFERS && epoch[me] == epoch[primary[me]] ->
            printf("%d offers its role to %d\n", primary[me], me);
            offers++; copy(me);
            node[primary[me]].offer = epoch[me]; self.offered = OFFER
        }
        :: !self.asking && elections < ELECTIONS && isInTurn(me) && (mayReplace(me) || mayRenew(me)) ->
            if
            :: mayStand(me) && seemsDead(primary[me]) -> self.reason = FAILURE
            :: mayStand(me) && self.offered -> self.reason = self.offered
            :: mayRenew(me) -> self.reason = RENEWAL
            fi;
            if
            :: self.asking = newestEpoch + 1
            :: STALE_EPOCHS && staleEpoch(me) <= newestEpoch -> self.asking = staleEpoch(me)
            fi;
            d_step {
                printf("%d asks in epoch %d for reason %d\n", me, self.asking, self.reason);
                elections++; lastVote[me] = self.asking; newestEpoch = max(newestEpoch, self.asking)
            }
        :: d_step { mayVote(3, me) -> vote(3, me) }
        :: d_step { mayVote(4, me) -> vote(4, me) }
        :: d_step {
            restsOnOffer(me) && node[primary[me]].offer && mayVote(primary[me], me) ->
            j = primary[me]; vote(j, me)
        }
        :: d_step {
            awaitsPositions(me) && positionsAllow(me) ->
            printf("%d gets the positions\n", me);
            self.checked = 1
        }
        :: d_step { self.asking && hasVotes(me) && (self.checked || !needsPositions(me)) -> win(me) }
        :: announceTo(next(me))
        :: announceTo(previous(me))
        :: announceTo(3)
        :: announceTo(4)
        :: restarts < RESTARTS && noneRestarted ->
            if
            :: printf("%d restarts with its data\n", me)
            :: printf("%d restarts without data\n", me); self.data = 0; self.history = 1; self.stamp = 1
            fi;
            d_step {
                restarts++; giveUp(me);
                self.restarted = 1; self.confirmed = 0; self.offered = 0;
                self.offer = (isPrimary(me) && !OLD -> epoch[me] : 0)
            }
#if OLD
        :: d_step { PAUSE_ENDS && self.offer -> printf("%d ends its pause\n", me); self.offer = 0 }
        /* A restarted primary is silent. The silence ends only if no replica can win. */
        :: d_step {
            isPrimary(me) && self.restarted && (VOTER_RESTARTS || !hasSuccessor) ->
            printf("%d serves the loaded data\n", me);
            self.restarted = 0
        }
#endif
        fi;
        d_step { settle(); skip }
    }
    od
}
