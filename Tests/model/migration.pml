/* The migration of one slot between two shards while both can fail over, by the rules of docs/internals/hand-over.md,
 * with a write quorum of 1.
 *
 * Node 0 is the source and node 1 its replica. Node 2 is the target and node 3 its replica. Node 4 is the third voter.
 * Both shards keep other slots, so there are always three voters.
 *
 * Abstractions
 * - Each step delivers one message. A step that is never taken is a lost message, a partition or a stopped node.
 *   Requests, votes and each node's last claim can arrive arbitrarily late.
 * - The claims and open votes that come with a vote reach the candidate at once. The vote itself can count much later.
 * - A lease lasts as long as the voter's promise. A voter promises whenever the rules allow it, and waits for the
 *   end of its promises as part of a vote. Every other timeout can fire at any moment.
 * - The open votes of an election close everywhere as soon as the candidate gives up. A later close only adds refusals.
 * - A candidate gives up only when a rule says so. Any other lost election acts like one that never began.
 * - A node forgets its lease contacts when it steps down, and those of each peer that is no voter or has a rival. The
 *   server keeps a contact from before it knew of the rival, which has expired when the rival may first vote.
 * - A renewal with a rival starts a new history. This stands for the second renewal that failover.pml has.
 * - A write reaches the replica and is acknowledged in one step. The import, its quorum and the offer are another.
 * - A primary that restarts keeps nodes.conf, loses all data, and offers its role. A restart with all data only ends
 *   the node's election.
 * - A primary that loses its other slots to its replica steps down, even if it still has the migrating slot.
 *
 * Left out: liveness, clocks, a second migration, a failover of node 4, restarts of replicas, and what failover.pml
 * covers: CLUSTER FAILOVER, positions, and restarted primaries that go on.
 */

/* Bounds and faults. */
#ifndef ELECTIONS
#define ELECTIONS 2
#endif
#ifndef WRITES
#define WRITES 1 /* besides the one that the slot has at the start */
#endif
#ifndef RESTARTS
#define RESTARTS 1
#endif
#ifndef CANDIDATES
#define CANDIDATES 15 /* the set of nodes that can start an election */
#endif
#ifndef SUSPICIONS
#define SUSPICIONS 1 /* A running primary can be declared dead. */
#endif
#ifndef STALE_EPOCHS
#define STALE_EPOCHS 1 /* A candidate can ask in an epoch that others have used. */
#endif

/* OLD selects the rules of earlier Apus for migrations. The next three switches matter only then. */
#ifndef OLD
#define OLD 0
#endif
#ifndef TARGET_TAKES
#define TARGET_TAKES 0
#endif
#ifndef PAUSE_ENDS
#define PAUSE_ENDS 0
#endif
#ifndef SECOND_REPLICA
#define SECOND_REPLICA 0 /* A replica outside the model confirms the writes of node 1. */
#endif

/* WITHOUT removes one rule. */
#define SECOND_RENEWAL 1                /* A cancellation takes two renewals. */
#define RULE_4_CLAIM 2                  /* No vote for a claim of a slot that an open vote transfers. */
#define RULE_4_OMISSION 3               /* No vote for a candidate that omits a transfer to its shard. */
#define RULE_5_EPOCH 4                  /* No transfer from a source with a newer epoch. */
#define RULE_5_RIVAL 5                  /* No transfer from a source with a rival. */
#define DISCOUNTED_VOTER 6              /* Votes and contacts of a primary with a rival do not count. */
#define DROPPED_IMPORT 7                /* A winner without the transfer drops the imported keys. */
#define OWN_VOTE 8                      /* The target obeys rules 4 and 5 until it has won. */
#define NEW_HISTORY 9                   /* After a renewal with a rival, a replica needs the new epoch. */
#define NO_TRANSFER_WITH_RIVAL 10       /* A target with a rival gives up the import. */
#define NEW_VOTER_WAITS 11              /* A promoted replica waits until its predecessor's promises end. */
#define NO_LEASE_FROM_REPLACED_VOTER 12 /* A primary that knows of its own rival gives no lease. */
#define WINNER_KEEPS_VOTES 13           /* A winner that has stepped down does not close its open votes. */
#define ONLY_CLAIMANT_ENDS_OFFER 14     /* "No such offer" counts only with a claim of the slot. */
#define VOTE_ENDS_WITH_EPOCH 15         /* A vote is void when the voter's shard has a newer epoch. */
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define uses(rule) (WITHOUT != rule)

/* GOAL selects an event. `noWriteAfterGoal` is violated if the node acknowledges a new write after this event. */
#define TRANSFER 1
#define TRANSFER_TO_SUCCESSOR 2
#define CANCELLATION 3
#define REPEATED_OFFER 4
#ifndef GOAL
#define GOAL 0
#endif

#ifndef INVARIANT
#define INVARIANT (oneOwner && noLostWrite && noOrphanKeys)
#endif

#define FAILURE 1
#define LOST_DATA 2
#define RENEWAL 3

#define SOURCE 0
#define TARGET 2
#define THIRD 4

/* Sets of nodes and of writes are bit masks. */
#define only(n) (1 << (n))
#define has(set, n) (((set) >> (n)) & 1)

/* The cluster state of each node. */
byte epochs[20] = { 1, 0, 1, 0, 1, 0, 1, 0, 1, 0, 1, 0, 1, 0, 1, 0, 1, 0, 1, 0 };
#define epoch(viewer, n) epochs[4 * (viewer) + (n)]
byte owner[5];
bit unclaimed[5]; /* The last claim of `owner` lacked the slot. */
byte lastVote[5];
byte openVotes[20];
#define openVote(voter, candidate) openVotes[4 * (voter) + (candidate)]
byte earlierVotes[20]; /* an open vote for an election that the candidate has won before its present one */
#define earlierVote(voter, candidate) earlierVotes[4 * (voter) + (candidate)]
byte openTransfers[10]; /* the epoch of the offer that an open vote transfers, or 0 */
#define openTransfer(voter, candidate) openTransfers[2 * (voter) + (candidate) - TARGET]
byte promised[5]; /* the nodes that may have a lease from this voter */
byte pledged[5];  /* the candidates that get a lease from this node's vote if they win */
byte granted[5];  /* the candidates whose present election has this node's vote */

typedef Member {
    byte asking;   /* the epoch of its election, or 0 */
    byte transfer; /* the epoch of the offer in the terms of its election, or 0 */
    byte data;     /* the writes to the slot that it has */
    byte history;  /* the epoch that its replica must know before it confirms a change */
    unsigned reason : 2;
    bit claimedSlot; /* Its last claim as a primary contained the slot. */
    bit restarted
}
Member node[4];

byte offer;    /* the epoch in which the source has last made its open offer, or 0 */
byte imported; /* the epoch of the offer that the target has saved, or 0 */
bit started;

byte newestEpoch = 1;
byte elections, writes, restarts;
byte acknowledged = 1;
byte goalNodes, goalWrites;
hidden byte i, j, k, claimant, claimed, withSlot, former, wasPrimary;

#define max(a, b) ((a) > (b) -> (a) : (b))
#define partner(n) ((n) ^ 1)
#define inTargetShard(n) ((n) >= TARGET)

/* The primary and the epoch of the shard of node n, in the table of `viewer`. */
#define primary(viewer, n) (epoch(viewer, partner(n)) > epoch(viewer, n) -> partner(n) : (n))
#define shardEpoch(viewer, n) max(epoch(viewer, n), epoch(viewer, partner(n)))
#define isPrimary(n) (epoch(n, n) > epoch(n, partner(n)))
#define isVoter(n) ((n) == THIRD || isPrimary(n))
#define hasRival(viewer, n) (openVote(viewer, partner(n)) > 0)

/* Whether node n counts a vote or a contact of `voter`, which belongs to the other shard. */
#define counts(n, voter) (primary(n, voter) == (voter) && !(hasRival(n, voter) && uses(DISCOUNTED_VOTER)))
#define supporters(sets, n) (has(sets[THIRD], n) + (has(sets[(n) ^ 2], n) && counts(n, (n) ^ 2)) \
    + (has(sets[(n) ^ 3], n) && counts(n, (n) ^ 3)))

#define serves(n) (isPrimary(n) && owner[n] == n && !node[n].restarted && !(n == SOURCE && offer) \
    && supporters(promised, n) > 0)
#define isOrphan(n) (isPrimary(n) && node[n].data && owner[n] != n && !(n == TARGET && imported))

hidden byte serving, incomplete, orphans;
#define oneOwner (serving <= 1)
#define noLostWrite (!incomplete && !(acknowledged & ~(node[0].data | node[1].data | node[2].data | node[3].data)))
#define noOrphanKeys (!orphans)
#define noWriteAfterGoal (!(acknowledged & goalWrites))

inline reach(goal, n, condition) {
    goalNodes = goalNodes | (GOAL == goal && (condition) -> only(n) : 0)
}

inline endElection(n) {
    for (i : 0 .. 4) { granted[i] = granted[i] & ~only(n); pledged[i] = pledged[i] & ~only(n); earlierVote(i, n) = 0 }
    node[n].asking = 0; node[n].reason = 0; node[n].transfer = 0
}

inline giveUp(n) {
    for (i : 0 .. 4) { openVote(i, n) = (openVote(i, n) == node[n].asking -> earlierVote(i, n) : openVote(i, n)) }
    endElection(n)
}

/* Node n applies the claim of `claimant` in the epoch `claimed`, which contains the slot if `withSlot` is set. */
inline learn(n) {
    former = (n == THIRD -> 0 : shardEpoch(n, n));
    wasPrimary = n != THIRD && isPrimary(n);
    if
    :: claimed > shardEpoch(n, claimant) && uses(VOTE_ENDS_WITH_EPOCH) ->
        granted[claimant] = granted[claimant] & ~only(n);
        granted[partner(claimant)] = granted[partner(claimant)] & ~only(n)
    :: else
    fi;
    epoch(n, claimant) = claimed;
    if
    :: owner[n] == claimant -> unclaimed[n] = !withSlot
    :: owner[n] != claimant && withSlot && (unclaimed[n] || epoch(n, owner[n]) < claimed) ->
        if
        :: owner[n] == n && claimant != partner(n) ->
            node[n].data = 0;
            node[n].claimedSlot = node[n].claimedSlot && !wasPrimary;
            offer = (n == SOURCE -> 0 : offer)
        :: else
        fi;
        owner[n] = claimant; unclaimed[n] = 0
    :: else
    fi;
    if
    :: n != THIRD && shardEpoch(n, n) > former ->
        for (i : 0 .. 4) { openVote(i, n) = (wasPrimary && !uses(WINNER_KEEPS_VOTES) -> 0 : openVote(i, n)) }
        giveUp(n);
        offer = (n == SOURCE -> 0 : offer);
        imported = (n == TARGET -> 0 : imported)
    :: else
    fi
}

#define isNews(receiver, n) ((epoch(n, n) > epoch(receiver, n) \
        && (epoch(n, n) > shardEpoch(receiver, n) || node[n].claimedSlot || owner[receiver] == n)) \
    || (epoch(n, n) == epoch(receiver, n) && owner[receiver] == n && !unclaimed[receiver] && !node[n].claimedSlot))

inline hear(receiver, sender) {
    claimant = sender; claimed = epoch(sender, sender); withSlot = node[sender].claimedSlot;
    learn(receiver)
}

/* Elections */

#define claimsSlot(n) (owner[n] == primary(n, n))
#define knowsTransfer(voter) (openTransfer(voter, 2) || openTransfer(voter, 3))
#define staleEpoch(n) (max(max(shardEpoch(n, SOURCE), shardEpoch(n, TARGET)), lastVote[n]) + 1)

#define rule1(voter, n) (shardEpoch(voter, n) <= shardEpoch(n, n) \
    && (!claimsSlot(n) || unclaimed[voter] || epoch(voter, owner[voter]) <= shardEpoch(n, n)))
#define rule4(voter, n) (!knowsTransfer(voter) || (inTargetShard(n) \
    -> claimsSlot(n) || node[n].transfer || !uses(RULE_4_OMISSION) \
    : !claimsSlot(n) || !uses(RULE_4_CLAIM)))
#define rule5(voter, n) (!node[n].transfer \
    || ((shardEpoch(voter, SOURCE) <= node[n].transfer || !uses(RULE_5_EPOCH)) \
        && (!hasRival(voter, SOURCE) || !uses(RULE_5_RIVAL))))

#define mayVote(voter, n) (node[n].asking >= staleEpoch(voter) && isVoter(voter) \
    && (voter != partner(n) || node[n].reason == LOST_DATA) \
    && (voter != SOURCE || !node[n].transfer || node[n].transfer == offer) \
    && rule1(voter, n) && rule4(voter, n) && rule5(voter, n))

#define hasVotes(n) (isPrimary(n) \
    -> supporters(granted, n) >= 1 + hasRival(n, n) \
    : supporters(granted, n) + has(granted[partner(n)], n) >= 2)
#define mayWin(n) (node[n].asking && hasVotes(n) && (inTargetShard(n) || rule4(n, n)) \
    && (rule5(n, n) || !uses(OWN_VOTE)) \
    && !(node[n].transfer && isPrimary(n) && hasRival(n, n) && uses(NO_TRANSFER_WITH_RIVAL)))

#define isPresent(voter, n) (voter == THIRD || epoch(voter, voter) == shardEpoch(n, voter) \
    || !uses(VOTE_ENDS_WITH_EPOCH))

/* Whether a vote for node n ends the voter's own election. */
#define competes(voter, n) (voter == partner(n) || (node[n].transfer && owner[voter] == voter) \
    || (node[voter].transfer && claimsSlot(n) && uses(OWN_VOTE)))

inline vote(voter, n) {
    printf("%d votes for %d\n", voter, n);
    if
    :: isPrimary(n) -> hear(voter, n)
    :: else
    fi;
    if
    :: voter != THIRD && competes(voter, n) -> giveUp(voter)
    :: else
    fi;
    lastVote[voter] = node[n].asking;
    earlierVote(voter, n) = openVote(voter, n);
    openVote(voter, n) = node[n].asking;
    if
    :: inTargetShard(n) -> openTransfer(voter, n) = max(openTransfer(voter, n), node[n].transfer)
    :: else
    fi;
    if
    :: voter == partner(n)
    :: else -> /* rule 2 */
        promised[voter] = promised[voter] & ~(node[n].reason == LOST_DATA -> 0 : only(partner(n)));
        pledged[voter] = pledged[voter] & ~only(partner(n)) | only(n);
        if
        :: voter != THIRD && node[n].reason != LOST_DATA && uses(NEW_VOTER_WAITS) ->
            promised[partner(voter)] = promised[partner(voter)] & ~only(partner(n));
            pledged[partner(voter)] = pledged[partner(voter)] & ~only(partner(n))
        :: else
        fi
    fi;
    /* The answer brings the voter's open votes and claims. */
    for (k : 0 .. 3) {
        if
        :: k != n && openVote(voter, k) > openVote(n, k) ->
            earlierVote(n, k) = (openVote(voter, k) == node[k].asking ->
                max(openVote(n, k), earlierVote(voter, k)) : 0);
            openVote(n, k) = openVote(voter, k);
            if
            :: inTargetShard(k) -> openTransfer(n, k) = max(openTransfer(n, k), openTransfer(voter, k))
            :: else
            fi
        :: else
        fi;
        if
        :: epoch(voter, k) > epoch(n, k) ->
            claimant = k; claimed = epoch(voter, k); withSlot = owner[voter] == k && !unclaimed[voter];
            learn(n)
        :: else
        fi
    }
    granted[voter] = granted[voter] | (node[n].asking && isPresent(voter, n)) << n
}

inline win(n) {
    printf("%d wins epoch %d\n", n, node[n].asking);
    reach(TRANSFER, n, node[n].transfer && n == TARGET);
    reach(TRANSFER_TO_SUCCESSOR, n, node[n].transfer && n != TARGET);
    reach(REPEATED_OFFER, n, node[n].transfer > 1);
    if
    :: n == SOURCE && offer && (epoch(n, n) > offer || !uses(SECOND_RENEWAL)) ->
        reach(CANCELLATION, n, true);
        offer = 0
    :: else
    fi;
    node[n].claimedSlot = claimsSlot(n) || node[n].transfer;
    if
    :: node[n].claimedSlot ->
        owner[n] = n; unclaimed[n] = 0;
        imported = (n == TARGET -> 0 : imported)
    :: !node[n].claimedSlot && (!isPrimary(n) || hasRival(n, n)) && !OLD && uses(DROPPED_IMPORT) ->
        node[n].data = 0;
        imported = (n == TARGET -> 0 : imported)
    :: else
    fi;
    node[n].history = (hasRival(n, n) && uses(NEW_HISTORY) -> node[n].asking : node[n].history);
    epoch(n, n) = node[n].asking;
    for (i : 0 .. 4) { promised[i] = promised[i] | pledged[i] & only(n) }
    endElection(n)
}

/* Consequences of each step */

#define keepsContact(n, voter) (isPrimary(n) && (voter == THIRD || counts(n, voter)))
#define mayPromise(voter, n) (isVoter(voter) && primary(voter, n) == n && !hasRival(voter, n) \
    && (voter == THIRD || (inTargetShard(voter) != inTargetShard(n) \
        && !(hasRival(voter, voter) && uses(NO_LEASE_FROM_REPLACED_VOTER)))))

inline settle() {
    for (i : 0 .. 4) {
        /* Numbers that no rule reads any more are cleared, so that equal states are stored once. */
        lastVote[i] = (lastVote[i] <= max(shardEpoch(i, SOURCE), shardEpoch(i, TARGET)) -> 0 : lastVote[i]);
        for (j : 0 .. 3) { epoch(i, j) = (j != i && j != owner[i] && primary(i, j) != j -> 0 : epoch(i, j)) }
        for (j : 0 .. 3) { openVote(i, j) = (openVote(i, j) <= shardEpoch(i, j) -> 0 : openVote(i, j)) }
        for (j : 2 .. 3) { openTransfer(i, j) = (openVote(i, j) <= epoch(i, owner[i]) -> 0 : openTransfer(i, j)) }
        for (j : 0 .. 3) {
            promised[i] = (keepsContact(j, i) -> promised[i] | mayPromise(i, j) << j : promised[i] & ~only(j))
        }
    }
    serving = 0; incomplete = 0; orphans = 0;
    for (i : 0 .. 3) {
        j = serves(i);
        serving = serving + j;
        incomplete = incomplete || (j && (acknowledged & ~node[i].data));
        orphans = orphans || isOrphan(i)
    }
    assert(INVARIANT)
}

#define me (_pid - 1)
#define self node[me]
#define isFollowed(n) (isPrimary(n) && !isPrimary(partner(n)) && !node[n].restarted \
    && epoch(partner(n), n) >= node[n].history)
#define isSynchronized(n) (!node[n].restarted && node[n].data == node[partner(n)].data)
#define mayStand(n) (!isPrimary(n) && !node[n].restarted)
#define sawRestart(n) (node[partner(n)].restarted && isPrimary(partner(n)))
#define mayRenew(n) (isPrimary(n) && !node[n].restarted && !OLD)
#define mayAsk(n) (mayRenew(n) || (mayStand(n) && (SUSPICIONS || sawRestart(n))))
#define hasNoOffer(n) (isPrimary(n) && !(n == SOURCE && offer) \
    && (node[n].claimedSlot || !uses(ONLY_CLAIMANT_ENDS_OFFER)))
#define endsOffer(n) (owner[n] == me && !isNews(n, me) && hasNoOffer(me) \
    && (knowsTransfer(n) || (n == TARGET && imported)))
#define hasMessage(n) (self.asking > lastVote[n] || isNews(n, me) || endsOffer(n))
#define pendingTransfer(n) max(openTransfer(THIRD, n), max(openTransfer(0, n), openTransfer(1, n)))

/* Nodes 0 to 3. */
proctype Node() {
    byte peer;
end:
    do
    :: atomic {
        if
        :: d_step {
            started && writes < WRITES && serves(me) && (isFollowed(me) || (SECOND_REPLICA && me == 1)) ->
            printf("%d acknowledges a write\n", me);
            writes++;
            self.data = self.data | only(writes);
            acknowledged = acknowledged | only(writes);
            goalWrites = goalWrites | has(goalNodes, me) << writes;
            if
            :: isFollowed(me) -> node[partner(me)].data = self.data; node[partner(me)].restarted = 0
            :: else
            fi
        }
        :: d_step {
            isFollowed(partner(me)) && !isSynchronized(me) ->
            printf("%d copies %d\n", me, partner(me));
            self.data = node[partner(me)].data; self.restarted = 0
        }
        :: d_step {
            me == SOURCE && !started && serves(SOURCE) && isFollowed(TARGET) ->
            printf("0 offers the slot\n");
            started = 1; offer = epoch(SOURCE, SOURCE); imported = offer;
            node[2].data = self.data; node[3].data = self.data; node[3].restarted = 0
        }
        :: d_step {
            me == SOURCE && offer && offer < epoch(SOURCE, SOURCE) ->
            printf("0 repeats its offer\n");
            offer = epoch(SOURCE, SOURCE); imported = (imported -> offer : 0)
        }
        :: !self.asking && elections < ELECTIONS && has(CANDIDATES, me) && mayAsk(me) ->
            if
            :: mayStand(me) && (SUSPICIONS || OLD) -> self.reason = FAILURE
            :: mayStand(me) && sawRestart(me) && !OLD -> self.reason = LOST_DATA
            :: mayRenew(me) -> self.reason = RENEWAL
            fi;
            if
            :: skip
            :: me == TARGET && imported && !OLD -> self.transfer = imported
            :: inTargetShard(me) && !isPrimary(me) && pendingTransfer(partner(me)) ->
                self.transfer = pendingTransfer(partner(me))
            fi;
            if
            :: self.asking = newestEpoch + 1
            :: STALE_EPOCHS && staleEpoch(me) <= newestEpoch -> self.asking = staleEpoch(me)
            fi;
            d_step {
                printf("%d asks in epoch %d, reason %d, offer %d\n", me, self.asking, self.reason, self.transfer);
                elections++; lastVote[me] = self.asking; newestEpoch = max(newestEpoch, self.asking)
            }
        :: d_step { mayWin(me) -> win(me) }
        :: d_step {
            restarts < RESTARTS && isFollowed(me) && isSynchronized(partner(me)) ->
            printf("%d restarts without data\n", me);
            restarts++; giveUp(me); self.restarted = 1; self.data = 0
        }
#if OLD
        :: d_step {
            TARGET_TAKES && me == TARGET && imported && !self.restarted ->
            printf("2 takes the slot\n");
            self.transfer = imported; self.asking = staleEpoch(me);
            newestEpoch = max(newestEpoch, self.asking); win(me)
        }
        :: d_step {
            PAUSE_ENDS && me == SOURCE && offer ->
            printf("0 keeps the slot\n");
            offer = 0; self.asking = staleEpoch(me) + 1;
            newestEpoch = max(newestEpoch, self.asking); win(me)
        }
#endif
        :: if
            :: hasMessage(partner(me)) -> peer = partner(me)
            :: hasMessage(me ^ 2) -> peer = me ^ 2
            :: hasMessage(me ^ 3) -> peer = me ^ 3
            :: hasMessage(THIRD) -> peer = THIRD
            fi;
            if
            :: d_step { mayVote(peer, me) -> vote(peer, me) }
            :: d_step {
                isNews(peer, me) ->
                printf("%d sees the claim of %d in epoch %d, slot: %d\n", peer, me, epoch(me, me), self.claimedSlot);
                hear(peer, me)
            }
            :: d_step {
                endsOffer(peer) ->
                printf("%d hears from %d that it has no offer\n", peer, me);
                openTransfer(peer, 2) = 0; openTransfer(peer, 3) = 0;
                if
                :: peer == TARGET && imported -> imported = 0; node[TARGET].data = 0; giveUp(TARGET)
                :: else
                fi
            }
            :: else
            fi;
            peer = 0
        fi;
        d_step { settle(); skip }
    }
    od
}

init {
    atomic {
        d_step { node[0].data = 1; node[1].data = 1; node[0].claimedSlot = 1; settle() };
        run Node(); run Node(); run Node(); run Node()
    }
}
