/* Which copies of a shard's data count, when nodes return empty, with an older folder, or after they were forgotten. The
 * write quorum is 1, and at most one member is failed at a time.
 *
 * Nodes 0 to 2 form the shard, and node 0 is its first primary. Node 3 is no member, but may copy the primary, too.
 *
 * Abstractions
 * - The voters are one reliable observer, which knows `owner` and `epoch`. An election with its questions about
 *   positions is one step, and only `owner` can have a lease. failover.pml has the races between these steps.
 * - A replica copies and confirms all changes of its primary in one step. A step that is not taken is a lagging replica.
 * - A position is the epoch of the last primary that a node has copied, and the number of its writes.
 * - A failed node may stay down for good, so its return is no way out of a dead end. Nor is the timer after which the
 *   autopilot forgets an id.
 *
 * Left out: clones, slot migrations, planned failovers, and greater quorums.
 */

#ifndef FAULTS
#define FAULTS 2
#endif
#ifndef WRITES
#define WRITES 2 /* at most 3 */
#endif

/* WITHOUT removes one rule. */
#define ONLY_MEMBERS_CONFIRM 1     /* The primary counts only confirmations of members of its shard. */
#define OLD_PRIMARY_WAITS 2        /* A primary that has gone back in time serves no clients. */
#define OLD_PRIMARY_IS_NO_SOURCE 3 /* No replica copies it. */
#define OLD_PRIMARY_IS_REPLACED 4  /* A replica replaces it, although it answers. */
#define ANY_AGE 5                  /* A replica with all acknowledged writes is elected however old its contact is. */
#define OLD_ID_HAS_NO_DATA 6       /* The former id of a node that has returned empty does not count as silent. */
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define uses(rule) (WITHOUT != rule)

/* GOAL selects an event. `noWriteAfterGoal` is violated if the shard acknowledges a new write after this event. */
#define SECOND_FAILOVER 1
#ifndef GOAL
#define GOAL 0
#endif

#ifndef INVARIANT
#define INVARIANT (noLostWrite && noDeadEnd)
#endif

/* Sets of writes are bit masks. */
typedef Node {
    byte data;
    byte stamp = 1; /* the epoch of its position; 0 without data */
    bit isDown;
    bit hasReturned; /* It has not caught up since its start. */
    bit isOutdated   /* Its last contact with a primary is older than cluster-replica-validity-factor allows. */
}
Node node[4];
bit isMember[4] = { 1, 1, 1, 0 };

byte owner = 0;
byte epoch = 1;
bit ownerIsGone; /* An empty node has the address of the owner. */
byte oldIDs;     /* the former ids of empty nodes, besides that of the owner */
byte folderOf = 4, folderData, folderStamp; /* a copy of one node's folder */
byte faults, writes, acknowledged, goalWrites;
hidden byte i;

#define some(test) (test(0) || test(1) || test(2) || test(3))
#define count(set) (((set) & 1) + ((set) >> 1 & 1) + ((set) >> 2 & 1))
#define position(n) (4 * node[n].stamp + count(node[n].data))

#define isOwner(n) (n == owner && !ownerIsGone)
#define isReplica(n) (isMember[n] && !isOwner(n))
#define isFailed(n) (isMember[n] && (node[n].isDown || node[n].hasReturned))
#define ownerAnswers (!ownerIsGone && !node[owner].isDown)
#define serves (ownerAnswers && !node[owner].hasReturned)

#define isAheadOfOwner(n) (isReplica(n) && position(n) > position(owner))
#define hasGoneBack (node[owner].stamp < epoch || some(isAheadOfOwner))
#define mayResume (ownerAnswers && node[owner].hasReturned && !(hasGoneBack && uses(OLD_PRIMARY_WAITS)))

#define isDoubt(other, n) (other != n && isReplica(other) \
    && (node[other].isDown || node[other].hasReturned && node[other].stamp || position(other) > position(n)))
#define hasAllWrites(n) (!isDoubt(0, n) && !isDoubt(1, n) && !isDoubt(2, n) && !isDoubt(3, n) \
    && (!oldIDs || uses(OLD_ID_HAS_NO_DATA)))
#define needsSuccessor (!ownerAnswers || node[owner].hasReturned && uses(OLD_PRIMARY_IS_REPLACED))
#define mayWin(n) (isReplica(n) && !isFailed(n) && needsSuccessor && hasAllWrites(n) \
    && (!node[n].isOutdated || uses(ANY_AGE)))

#define mayCopy(n) (!isOwner(n) && !node[n].isDown && (serves || ownerAnswers && !uses(OLD_PRIMARY_IS_NO_SOURCE)))
#define mayConfirm(n) (isReplica(n) && mayCopy(n))

#define noLostWrite (!serves || !(acknowledged & ~node[owner].data))
#define noDeadEnd (serves -> some(mayConfirm) : mayResume || some(mayWin))
#define noWriteAfterGoal (!(acknowledged & goalWrites))

inline wipe(n) { node[n].data = 0; node[n].stamp = 0; node[n].isOutdated = 0 }

#define me _pid
#define self node[_pid]
#define outsider (!isMember[0] -> 0 : (!isMember[1] -> 1 : (!isMember[2] -> 2 : 3)))

active [4] proctype Steps() {
end:
    do
    :: atomic {
        if
        :: d_step {
            isOwner(me) && serves && writes < WRITES ->
            printf("%d takes a write\n", me);
            self.data = self.data | 1 << writes;
            goalWrites = goalWrites | (GOAL == SECOND_FAILOVER && epoch > 2) << writes;
            writes++
        }
        :: d_step {
            mayCopy(me) ->
            printf("%d copies %d\n", me, owner);
            self.data = node[owner].data; self.stamp = node[owner].stamp; self.hasReturned = 0; self.isOutdated = 0;
            acknowledged = acknowledged | (serves && (isMember[me] || !uses(ONLY_MEMBERS_CONFIRM)) -> self.data : 0)
        }
        :: d_step {
            mayWin(me) ->
            printf("%d wins an election\n", me);
            oldIDs = oldIDs + ownerIsGone; ownerIsGone = 0;
            owner = me; epoch++; self.stamp = epoch; self.isOutdated = 0
        }
        :: d_step {
            isOwner(me) && mayResume ->
            printf("%d goes on with its files\n", me);
            self.hasReturned = 0; self.stamp = epoch
        }

        /* Faults, and the ways to return from them. */
        :: d_step {
            folderOf == 4 && isMember[me] && !self.isDown ->
            printf("%d has its folder copied\n", me);
            folderOf = me; folderData = self.data; folderStamp = self.stamp
        }
        :: d_step {
            isMember[me] && faults < FAULTS && !some(isFailed) ->
            printf("%d dies\n", me);
            faults++; self.isDown = 1
        }
        :: d_step {
            me == owner && !serves ->
            printf("%d is not replaced for a long time, because there is no majority\n", me);
            for (i : 0 .. 3) { node[i].isOutdated = isReplica(i) && !isFailed(i) }
            skip
        }
        :: d_step { self.isDown -> printf("%d returns with its files\n", me); self.isDown = 0; self.hasReturned = 1 }
        :: d_step {
            self.isDown && folderOf == me ->
            printf("%d returns with its older folder\n", me);
            self.isDown = 0; self.hasReturned = 1; self.data = folderData; self.stamp = folderStamp
        }
        :: d_step {
            self.isDown && isMember[me] ->
            printf("%d returns empty, with a new id\n", me);
            if
            :: me == owner -> ownerIsGone = 1
            :: else -> oldIDs++
            fi;
            self.isDown = 0; self.hasReturned = 1; wipe(me);
            folderOf = (folderOf == me -> 5 : folderOf)
        }
        :: d_step {
            self.isDown && isReplica(me) && serves && !node[outsider].isDown ->
            i = outsider;
            printf("%d is forgotten, and %d joins the shard\n", me, i);
            isMember[i] = 1; node[i].hasReturned = 1; wipe(i); isMember[me] = 0
        }
        fi;
        assert(INVARIANT)
    }
    od
}
