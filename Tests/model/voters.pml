/* Changes of the roll of voters, by the rules of docs/internals/voters.md, together with failovers and leases.
 *
 * The nodes form one shard, and the least of them is its first primary. The node OTHER, if there is one, is instead the
 * primary of a second shard without replicas. The number of a node is its id. The first author has won epoch 1, and all
 * nodes have saved its roll.
 *
 * Abstractions
 * - Each step delivers one message. A step that is never taken is a lost message, a partition or a stopped node.
 *   Requests, votes, rolls and each node's last claim can arrive arbitrarily late.
 * - A voter knows only the last roll that a node has shown to it, and the node may have a newer one by now. So a voter
 *   helps every node that has had the voter's roll or a newer one. A node counts votes and contacts by its own roll.
 * - A node gives contacts and confirmations whenever the rules allow it.
 * - A contact ends only when a voter waits for its promises, as part of a vote. The wait ends that voter's contacts,
 *   and all contacts that were last given before the voter assumed that it has given every lease.
 * - Any primary can be declared dead, and can renew its epoch. The author's goal is any set with the primaries.
 * - The open votes of an election close everywhere as soon as the candidate gives up, and voters do not pass them on.
 *   A candidate gives up only when a rule says so. A node forgets its contacts when it steps down.
 * - The current epoch of a node is the greatest epoch in its state. A candidate can also ask in a later one.
 * - One disk fails at a time. Its node goes on in memory, but neither asks for votes nor wins until it has saved. A
 *   restart brings back the last saved state. All other nodes save each step at once.
 * - A primary that has restarted serves as soon as it has a lease.
 *
 * Left out: liveness, clocks, data, offers and moves of slots, the empty roll, the commands of an administrator, and
 * the lease of the second shard.
 */

#define NOBODY 7

/* Bounds and faults. Sets of nodes are bit masks. */
#ifndef NODES
#define NODES 4 /* at most 6; node 5 is never a candidate */
#endif
#ifndef OTHER
#define OTHER NOBODY
#endif
#ifndef VOTERS
#define VOTERS 7 /* the first roll */
#endif
#ifndef MOVERS
#define MOVERS 63 /* the nodes that can be added or removed */
#endif
#ifndef FAILING
#define FAILING 63 /* the nodes that can restart, or lose their disk */
#endif
#ifndef PROMPT
#define PROMPT 0 /* the nodes that get each claim and each roll at once */
#endif
#ifndef VERSIONS
#define VERSIONS 2 /* the rolls after the first one, at most 5 */
#endif
#ifndef ELECTIONS
#define ELECTIONS 2
#endif
#ifdef ORDER /* one digit for the candidate of each election, at most three */
#define isInTurn(n) (ORDER / (ELECTIONS - elections == 3 -> 100 : (ELECTIONS - elections == 2 -> 10 : 1)) % 10 == (n))
#else
#define isInTurn(n) true
#endif
#ifndef RESTARTS
#define RESTARTS 0
#endif
#ifndef DISK_FAULTS
#define DISK_FAULTS 0
#endif

/* WITHOUT removes one rule. */
#define SAME_ROLL_FOR_VOTES 1    /* A voter gives no vote to a node with an older roll. */
#define SAME_ROLL_FOR_CONTACTS 2 /* A voter gives no contact to a node with an older roll. */
#define OWN_EPOCH 3              /* The author first wins a new epoch. */
#define SAME_VOTERS_FIRST 4      /* The first version of an epoch keeps the voters. */
#define PRESENT_MAJORITY 5       /* A majority of the present roll confirms it. */
#define NO_OPEN_VOTE 6           /* A node with an open vote confirms nothing, and makes no version. */
#define NO_CANDIDATE 7           /* A candidate confirms nothing. */
#define SAME_RESULTS 8           /* A node confirms only if it knows the same epochs as the author. */
#define ONE_VOTER 9              /* A version adds or removes one voter. */
#define NEXT_MAJORITY 10         /* A majority of the next list confirms the present roll, too. */
#define PROMISE_AFTER_CHANGE 11  /* A node that gets other voters assumes that it has given every lease. */
#define DISCARDED_CONTACTS 12    /* A primary without a lease discards its contacts when it gets other voters. */
#define PROMISE_AFTER_RESTART 13 /* A node that has restarted assumes that it has given every lease. */
#define SAVED_CONFIRMATION 14    /* A node that cannot save confirms nothing. */
#define SAVED_VOTE 15            /* A node that cannot save gives no vote. */
#define SAVED_VERSION 16         /* An author that cannot save makes no version. */
#define ROLL_SHOWN_AGAIN 17      /* A roll that a node has shown does not count after its restart. */
#define PROMISE_IN_RENEWALS 18   /* A restarted node also waits if it knows of no rival of a renewing primary. */
#define AUTHOR_JOINS_FIRST 19    /* An author that is no voter adds itself before any other change. */
#define CHANGE_ENDS_ELECTION 20  /* A candidate that gets other voters gives up, and does not count its votes again. */
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define uses(rule) (WITHOUT != rule)

/* GOAL selects an event. `noWriteAfterGoal` is violated if the node takes a write after this event. */
#define FAILOVER_BY_NEW_ROLL 1     /* A replica wins with other voters than the first ones. */
#define CHANGE_BY_SECOND_AUTHOR 2  /* A promoted replica changes the voters. */
#define FAILOVER_AFTER_LOST_ROLL 3 /* A replica wins after a restart has lost a roll. */
#ifndef GOAL
#define GOAL 0
#endif

#ifndef INVARIANT
#define INVARIANT (oneWinner && oneOwner)
#endif

#define only(n) (1 << (n))
#define has(set, n) (((set) >> (n)) & 1)
#define count(set) (has(set, 0) + has(set, 1) + has(set, 2) + has(set, 3) + has(set, 4) + has(set, 5))
#define isMajority(set, list) (2 * count((set) & (list)) > count(list))
#define max(a, b) ((a) > (b) -> (a) : (b))
#define each(n) for (n : 0 .. NODES - 1)

/* A roll is one number, so that the greater number is the newer roll. */
#define makeRoll(epoch, step, list) ((epoch) << 9 | (step) << 6 | (list))
#define epochOf(roll) ((roll) >> 9)
#define stepOf(roll) ((roll) >> 6 & 7)
#define listOf(roll) ((roll) & 63)
#define FIRST_ROLL (512 + VOTERS)
#define FIRST_PRIMARY (OTHER == 0)

/* The content of nodes.conf. The entry DISK is the last saved state of the node `unsaved`. */
#define DISK NODES
short roll[NODES + 1] = FIRST_ROLL;
byte primary[NODES + 1] = FIRST_PRIMARY;
byte epoch[NODES + 1] = 1;      /* the config epoch of `primary` */
byte otherEpoch[NODES + 1] = 1; /* the config epoch of OTHER */
byte lastVote[NODES + 1] = 1;
byte openVotes[(NODES + 1) * NODES];
#define openVote(voter, candidate) openVotes[NODES * (voter) + (candidate)]
byte unsaved = NOBODY;

/* The state that a restart loses. */
byte asking[NODES];     /* the epoch of the node's election, or 0 */
byte votes[NODES];      /* the other nodes that have voted in this election */
byte confirmers[NODES]; /* the nodes that have confirmed the roll of this author */
byte mandates = 1;      /* the primaries that have won their current epoch in a renewal */

/* Sets of contacts have one bit for each pair of a holder and a giver. */
#define contact(holder, giver) only(NODES * (holder) + (giver))
#define heldBy(holder) ((holder) < 5 -> (only(NODES) - 1) << NODES * (holder) : 0)
#define givenBy(giver) ((only(5 * NODES) - 1) / (only(NODES) - 1) << (giver))
int contacts = (only(NODES) - 1 - only(FIRST_PRIMARY)) << NODES * FIRST_PRIMARY;
int awaited[NODES];  /* the contacts that end before this node votes for a successor */
int forgotten;       /* the contacts whose giver has restarted since */
byte pledged[NODES]; /* the voters that know a rival of this primary, and whose votes become contacts if it wins */

/* The messages that can still arrive. */
short versions[VERSIONS];
short shown[NODES] = FIRST_ROLL; /* the newest roll that the node has shown */
byte claim[NODES];               /* the last epoch that the node has won */

byte newestEpoch = 1;
byte wonEpochs;
byte versionCount, elections, restarts, diskFaults;
byte goalNodes;
bit oneWinner = 1, noWriteAfterGoal = 1, hasLostRoll;
hidden byte i, j, owners, next;
hidden short adopted;
hidden int renewed;

#define voters(n) listOf(roll[n])
#define isVoter(n) has(roll[n], n)
#define isPrimary(n) (primary[n] == (n) || (n) == OTHER)
#define hasLease(n) isMajority(contacts >> NODES * (n) | only(n), voters(n))
#define serves(n) (primary[n] == (n) && hasLease(n))
#define oneOwner (owners <= 1)

#define sharesRoll(voter, n, rule) (roll[voter] <= shown[n] || !uses(rule))
#define isSaved(n, rule) (unsaved != (n) || !uses(rule))
#define isOpen(voter, n) ((n) < NODES && openVote(voter, (n) % NODES))
#define hasOpenVote(n) (isOpen(n, 0) || isOpen(n, 1) || isOpen(n, 2) || isOpen(n, 3) || isOpen(n, 4))
#define isRival(voter, c, n) ((c) < NODES && (c) != (n) && (c) != OTHER && openVote(voter, (c) % NODES) > epoch[n])
#define hasRival(voter, n) (isRival(voter, 0, n) || isRival(voter, 1, n) || isRival(voter, 2, n) \
    || isRival(voter, 3, n) || isRival(voter, 4, n))
#define isAtMost(n, e) (lastVote[n] <= (e) && epoch[n] <= (e) && otherEpoch[n] <= (e) && asking[n] <= (e))
#define ownEpoch(n) ((n) == OTHER -> otherEpoch[n] : epoch[n])

inline reach(goal, n, condition) {
    goalNodes = goalNodes | (GOAL == goal && (condition) -> only(n) : 0)
}

/* Contacts and promises */

#define backs(giver, n) (giver != n && primary[n] == n && sharesRoll(giver, n, SAME_ROLL_FOR_CONTACTS) \
    && (primary[giver] == n || openVote(giver, n)) && epoch[giver] <= epoch[n] && !hasRival(giver, n) \
    && !(asking[giver] && giver != OTHER && isVoter(giver)))

/* The contacts that are given again in this step drop out of the set in `settle`. */
inline assumeEveryLease(n) { awaited[n] = contacts }

/* The voter waits until no other node of the candidate's shard has a lease from it. */
inline awaitPromises(voter, n) {
    each (i) {
        if
        :: n != OTHER && i != n && (i == primary[n] || isRival(voter, i, n)) ->
            contacts = contacts & ~awaited[voter] & ~(contact(i, voter) & ~forgotten);
            pledged[i] = pledged[i] & ~only(voter)
        :: else
        fi
    }
    /* The voter may have lost the claim of a node to which it has given a contact. */
    if
    :: n != OTHER && uses(PROMISE_AFTER_RESTART) && uses(PROMISE_IN_RENEWALS) ->
        contacts = contacts & ~(forgotten & givenBy(voter))
    :: else
    fi
}

/* Elections */

inline giveUp(n) {
    for (i : 0 .. DISK) { openVote(i, n) = (openVote(i, n) == asking[n] -> 0 : openVote(i, n)) }
    contacts = contacts & ~(primary[n] == n -> 0 : heldBy(n));
    asking[n] = 0; votes[n] = 0; pledged[n] = 0
}

#define isNews(n, owner) (claim[owner] > (owner == OTHER -> otherEpoch[n] : epoch[n]))

/* Node n applies the last claim of `owner`. */
inline learn(n, owner) {
    if
    :: isNews(n, owner) ->
        if
        :: owner == OTHER -> otherEpoch[n] = claim[owner]
        :: else -> primary[n] = owner; epoch[n] = claim[owner]
        fi;
        if
        :: n != owner && (asking[n] <= claim[owner] || owner != OTHER && n != OTHER) -> giveUp(n)
        :: else
        fi;
        each (i) {
            openVote(n, i) = (openVote(n, i) <= (i == OTHER -> otherEpoch[n] : epoch[n]) -> 0 : openVote(n, i))
        }
        confirmers[n] = 0
    :: else
    fi
}

#define mayVote(voter, n) (voter != n && isVoter(voter) && isSaved(voter, SAVED_VOTE) \
    && asking[n] > lastVote[voter] && isAtMost(voter, asking[n]) && sharesRoll(voter, n, SAME_ROLL_FOR_VOTES) \
    && (n == OTHER || epoch[voter] <= epoch[n] && primary[n] != voter))

inline vote(voter, n) {
    printf("%d votes for %d\n", voter, n);
    if
    :: isPrimary(n) -> learn(voter, n)
    :: else
    fi;
    awaitPromises(voter, n);
    giveUp(voter);
    lastVote[voter] = asking[n]; openVote(voter, n) = asking[n];
    votes[n] = votes[n] | only(voter);
    /* A vote is also a contact. */
    if
    :: n == OTHER
    :: primary[n] == n && hasRival(voter, n) -> pledged[n] = pledged[n] | only(voter)
    :: else -> renewed = contact(n, voter)
    fi
}

#define hasOwnVote(n) (isVoter(n) && (isPrimary(n) || lastVote[n] < asking[n]))
#define mayWin(n) (asking[n] && unsaved != n && isMajority(votes[n] | hasOwnVote(n) << n, voters(n)))

inline win(n) {
    printf("%d wins epoch %d with the voters %d\n", n, asking[n], voters(n));
    oneWinner = !has(wonEpochs, asking[n]); wonEpochs = wonEpochs | only(asking[n]);
    if
    :: isPrimary(n) -> mandates = mandates | only(n)
    :: else ->
        reach(FAILOVER_BY_NEW_ROLL, n, voters(n) != VOTERS);
        reach(FAILOVER_AFTER_LOST_ROLL, n, hasLostRoll);
        if
        :: !isMajority(votes[n], voters(n)) -> awaitPromises(n, n)
        :: else
        fi;
        lastVote[n] = max(lastVote[n], isVoter(n) * asking[n]);
        assumeEveryLease(n)
    fi;
    renewed = pledged[n] << NODES * n;
    claim[n] = asking[n]; asking[n] = 0; votes[n] = 0; pledged[n] = 0;
    each (j) { if :: j == n || has(PROMPT, j) -> learn(j, n) :: else fi }
}

/* Rolls */

/* Node n takes the roll `adopted`. */
inline adopt(n) {
    if
    :: listOf(adopted) != voters(n) ->
#if uses(CHANGE_ENDS_ELECTION)
        giveUp(n);
#endif
        if
        :: uses(PROMISE_AFTER_CHANGE) -> assumeEveryLease(n)
        :: else
        fi;
        contacts = contacts & ~(primary[n] == n && !hasLease(n) && uses(DISCARDED_CONTACTS) -> heldBy(n) : 0)
    :: else
    fi;
    roll[n] = adopted; shown[n] = max(shown[n], adopted);
    lastVote[n] = max(lastVote[n], epochOf(adopted));
    confirmers[n] = 0
}

#define hasMandate(n) (has(mandates, n) || isPrimary(n) && !uses(OWN_EPOCH))
#define isAuthor(n) (hasMandate(n) && versionCount < VERSIONS && (n == OTHER -> n < primary[n] : n < OTHER))
#define mayWrite(n) (isAuthor(n) && (n == OTHER || hasLease(n)) && !asking[n] \
    && !(hasOpenVote(n) && uses(NO_OPEN_VOTE)) && isSaved(n, SAVED_VERSION))
#define needsFirstVersion(n) (epochOf(roll[n]) != ownEpoch(n) && uses(OWN_EPOCH))

#define confirms(n, author) (roll[n] == roll[author] && isSaved(n, SAVED_CONFIRMATION) \
    && !(hasOpenVote(n) && uses(NO_OPEN_VOTE)) && !(asking[n] && uses(NO_CANDIDATE)) \
    && (!uses(SAME_RESULTS) || epoch[n] == epoch[author] && otherEpoch[n] == otherEpoch[author] \
        && isAtMost(n, max(lastVote[author], epoch[author]))))

/* Whether author n may add or remove the nodes in `set`. A new voter has confirmed the roll, and a primary stays. */
#define confirmed(n) (confirmers[n] | only(n))
#define mayChange(n, set) (mayWrite(n) && !((set) & ~MOVERS) && (set) < only(NODES) \
    && !((set) & voters(n) & (only(primary[n]) | only(OTHER))) \
    && (isVoter(n) || (set) == only(n) || !uses(AUTHOR_JOINS_FIRST)) \
    && (needsFirstVersion(n) \
        -> !uses(SAME_VOTERS_FIRST) \
        : !((set) & ~voters(n) & ~confirmed(n)) \
            && (isMajority(confirmed(n), voters(n)) || !uses(PRESENT_MAJORITY)) \
            && (isMajority(confirmed(n), voters(n) ^ (set)) || !uses(NEXT_MAJORITY))))

inline write(n, set) {
    next = voters(n) ^ (set);
    adopted = (needsFirstVersion(n) \
        -> makeRoll(ownEpoch(n), 0, next) \
        : makeRoll(epochOf(roll[n]), stepOf(roll[n]) + 1, next));
    printf("%d writes the roll %d:%d with the voters %d\n", n, epochOf(adopted), stepOf(adopted), next);
    reach(CHANGE_BY_SECOND_AUTHOR, n, n != 0 && set);
    versions[versionCount] = adopted; versionCount++;
    each (j) { if :: j == n || has(PROMPT, j) && adopted > roll[j] -> adopt(j) :: else fi }
}

/* Disks */

inline copyState(to, from) {
    roll[to] = roll[from]; primary[to] = primary[from]; epoch[to] = epoch[from];
    otherEpoch[to] = otherEpoch[from]; lastVote[to] = lastVote[from];
    each (i) { openVote(to, i) = openVote(from, i) }
}

inline clearDisk() {
    unsaved = NOBODY;
    roll[DISK] = FIRST_ROLL; primary[DISK] = FIRST_PRIMARY; epoch[DISK] = 1; otherEpoch[DISK] = 1; lastVote[DISK] = 1;
    each (i) { openVote(DISK, i) = 0 }
}

inline restart(n) {
    printf("%d restarts\n", n);
    restarts++;
    if
    :: unsaved == n ->
        hasLostRoll = GOAL == FAILOVER_AFTER_LOST_ROLL && roll[n] != roll[DISK];
        copyState(n, DISK); clearDisk()
    :: else
    fi;
    giveUp(n);
    contacts = contacts & ~heldBy(n); mandates = mandates & ~only(n); confirmers[n] = 0;
    shown[n] = (uses(ROLL_SHOWN_AGAIN) -> roll[n] : shown[n]);
    if
    :: uses(PROMISE_AFTER_RESTART) -> assumeEveryLease(n)
    :: else -> awaited[n] = 0
    fi;
    forgotten = forgotten | contacts & givenBy(n)
}

/* Consequences of each step */

inline settle() {
    each (i) {
        mandates = mandates & ~(isPrimary(i) && isAtMost(i, ownEpoch(i)) -> 0 : only(i));
        if
        :: primary[i] == i -> each (j) { renewed = renewed | (backs(j, i) -> contact(i, j) : 0) }
        :: else
        fi;
        if
        :: isAuthor(i) -> each (j) { confirmers[i] = confirmers[i] | (j != i && confirms(j, i)) << j }
        :: else -> confirmers[i] = 0
        fi
    }
    contacts = contacts | renewed;
    forgotten = forgotten & contacts & ~renewed;
    owners = 0;
    each (i) {
        awaited[i] = awaited[i] & contacts & ~renewed;
        owners = owners + serves(i)
    }
    renewed = 0;
    assert(INVARIANT)
}

#define me _pid
#define mayAsk (me < 5 && !asking[me] && elections < ELECTIONS && isInTurn(me) && unsaved != me)

/* Selects a number below `limit` that meets a condition. */
#define choose(limit, condition) \
    if \
    :: condition(0) -> choice = 0 \
    :: limit > 1 && condition(1) -> choice = 1 \
    :: limit > 2 && condition(2) -> choice = 2 \
    :: limit > 3 && condition(3) -> choice = 3 \
    :: limit > 4 && condition(4) -> choice = 4 \
    :: limit > 5 && condition(5) -> choice = 5 \
    fi
#define isNewEpoch(k) (mayAsk && k <= newestEpoch && isAtMost(me, newestEpoch - k))
#define isWilling(voter) (asking[me] && mayVote(voter, me))
#define hasNewClaim(owner) isNews(me, owner)
#define isNewRoll(k) (versions[k] > roll[me])
#define mayMove(n) mayChange(me, only(n))
#define mayMoveTwo(n) mayChange(me, (only(n) | only((n + 1) % NODES)))

inline failDisk() {
    printf("%d cannot save any more\n", me);
    diskFaults++; unsaved = me; copyState(DISK, me)
}

/* The steps of one node, and the delivery of its messages. */
active [NODES] proctype Node() {
    byte choice;
end:
    do
    :: atomic {
        if
        :: me == 0 && versionCount == 0 && !confirmers[0] /* The first confirmations arrive. */
        :: d_step { has(goalNodes, me) && serves(me) -> printf("%d takes a write\n", me); noWriteAfterGoal = 0 }
        :: choose(ELECTIONS, isNewEpoch);
            d_step {
                elections++; asking[me] = newestEpoch + 1 - choice; newestEpoch = max(newestEpoch, asking[me]);
                printf("%d asks in epoch %d\n", me, asking[me]);
                if
                :: isPrimary(me) -> lastVote[me] = asking[me]; awaitPromises(me, me)
                :: else
                fi
            }
        :: choose(NODES, isWilling); d_step { vote(choice, me); skip }
        :: d_step { mayWin(me) -> win(me); skip }
        :: choose(NODES, hasNewClaim);
            d_step { printf("%d sees the claim of %d in epoch %d\n", me, choice, claim[choice]); learn(me, choice) }
        :: choose(VERSIONS, isNewRoll);
            d_step {
                adopted = versions[choice];
                printf("%d adopts the roll %d:%d\n", me, epochOf(adopted), stepOf(adopted));
                adopt(me)
            }
        :: d_step { mayWrite(me) && needsFirstVersion(me) -> write(me, 0); skip }
        :: choose(NODES, mayMove); d_step { write(me, only(choice)); skip }
#if WITHOUT == ONE_VOTER
        :: choose(NODES, mayMoveTwo); d_step { write(me, (only(choice) | only((choice + 1) % NODES))); skip }
#endif
#if DISK_FAULTS
        :: d_step { diskFaults < DISK_FAULTS && unsaved == NOBODY && has(FAILING, me) -> failDisk(); skip }
        :: d_step { unsaved == me -> printf("%d saves\n", me); clearDisk(); skip }
#endif
#if RESTARTS
        :: d_step { restarts < RESTARTS && has(FAILING, me) -> restart(me) }
#endif
        fi;
        d_step { choice = 0; settle(); skip }
    }
    od
}
