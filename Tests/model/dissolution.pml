/* A voter's open vote for a node whose shard is dissolved, by the rules of docs/internals/hand-over.md.
 *
 * Node 0 is the primary of a shard, and node 1 its replica. Node 2 is the primary of another shard. It takes all slots
 * of the first shard, and node 1 then becomes its replica. The voter may miss all of this.
 *
 * Abstractions
 * - Each step delivers one header, with the present state of its sender. So a claim that the voter has missed is gone.
 * - The voter decides the election and the lease of node 0 alone. It waits for the end of the lease as part of a vote.
 * - The slots move in one step, and no vote follows it. migration.pml has the races of a transfer.
 *
 * Left out: data, restarts, a second election, open votes with transfers, and a move to a shard with an older epoch.
 */

/* WITHOUT removes one rule. */
#define DISSOLVED_SHARD 1 /* A vote closes when the candidate has left a shard without slots. */
#define NO_SLOTS_LEFT 2   /* It stays open while the voter knows an owner of slots in that shard. */
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define uses(rule) (WITHOUT != rule)

#ifndef INVARIANT
#define INVARIANT (oneOwner && noDeadEnd)
#endif

#define FIRST_EPOCH 1
#define ELECTION_EPOCH 2
#define TRANSFER_EPOCH 3

bit claims[3] = { 1, 0, 0 }; /* whether each node thinks that it owns the slots */
bit hasAsked, isAsking, hasVote, hasLeft;
byte shownEpoch = FIRST_EPOCH; /* the config epoch in the headers of node 1 */

/* The state of the voter. */
byte owner = 0;
byte ownerEpoch = FIRST_EPOCH;
bit isOpen, knowsLeft;
bit givesLease = 1; /* to node 0 */

#define epochOf(n) (FIRST_EPOCH + (n))
#define serves(n) (claims[n] && (n != 0 || givesLease))
#define isNews(n) (claims[n] && epochOf(n) > ownerEpoch)
#define showsDefeat (isOpen && !isAsking && shownEpoch < ELECTION_EPOCH)
#define mayLeave (claims[2] && !isAsking && !hasLeft)
#define showsLeave (hasLeft && !knowsLeft)

#define oneOwner (serves(0) + serves(1) + serves(2) <= 1)
/* An open vote keeps the roll of voters from changing. So some step must be able to close it. */
#define noDeadEnd (!isOpen || isAsking || isNews(1) || isNews(2) || showsDefeat || mayLeave || showsLeave)

inline hearClaim(n) {
    printf("3 sees the claim of %d\n", n);
    owner = n; ownerEpoch = epochOf(n)
}

inline dissolve(n) {
    printf("%d gives all slots to 2\n", n);
    claims[n] = 0; claims[2] = 1
}

active proctype Cluster() {
end:
    do
    :: atomic {
        if
        :: !hasAsked && !hasLeft -> printf("1 asks for votes\n"); hasAsked = 1; isAsking = 1
        :: isAsking && !hasVote && !claims[2] -> printf("3 votes for 1\n"); hasVote = 1; isOpen = 1; givesLease = 0
        :: isAsking && hasVote -> printf("1 wins\n"); isAsking = 0; claims[1] = 1; shownEpoch = ELECTION_EPOCH
        :: isAsking -> printf("1 gives up\n"); isAsking = 0
        :: claims[0] && (claims[1] || claims[2]) -> printf("0 steps down\n"); claims[0] = 0
        :: serves(0) -> dissolve(0)
        :: serves(1) -> dissolve(1)
        :: mayLeave -> printf("1 becomes a replica of 2\n"); hasLeft = 1; shownEpoch = TRANSFER_EPOCH
        :: isNews(1) -> hearClaim(1)
        :: isNews(2) -> hearClaim(2)
        :: showsDefeat -> printf("3 sees that 1 has given up\n"); isOpen = 0
        :: showsLeave -> printf("3 sees that 1 has left its shard\n"); knowsLeft = 1
        fi;
        if
        :: owner == 1 -> isOpen = 0
        :: owner != 1 && knowsLeft && (owner == 2 || !uses(NO_SLOTS_LEFT)) && uses(DISSOLVED_SHARD) -> isOpen = 0
        :: else
        fi;
        givesLease = owner == 0 && !isOpen;
        assert(INVARIANT)
    }
    od
}
