/* Three sides that switch, promote, lose their data and come back with old files, by the terms of
 * docs/internals/standby.md. Side 0 leads at first, and the other two follow it.
 *
 * Abstractions
 * - switch.pml checks the log of a switch. Here a switch has two steps: the yield, and the lead of the successor.
 * - An archive keeps its highest entry, and its highest claim. A second claim with that number is a collision.
 * - A side reads and writes each archive in a step of its own, at any later time. So any store can be away for a while.
 *   A promotion reads the archive of its source, and may miss all others.
 * - After a promotion or a start with old files, two sides may write until no step is left. That is the window of the
 *   manual. Switches and losses have no such window.
 *
 * Switches: WITHOUT names a rule, INVARIANT an invariant. EVENTS counts switches, promotions and losses.
 */
#define NOTED_YIELD 1     /* A side notes in its own archive that it follows, before its successor may lead. */
#define READ_PEERS 2      /* A leader reads the archives that its term names. */
#define STOPPED_RIVALS 3  /* Two claims with one number stop their sides. */
#define RESUMED_LEAD 4    /* A side without data leads if its archive says so, whatever its files say. */
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define uses(rule) (WITHOUT != rule)
#ifndef INVARIANT
#define INVARIANT (oneOwner && noWindow && noDeadEnd)
#endif
#ifndef EVENTS
#define EVENTS 4
#endif
#define SIDES 3

#define FOLLOWING 0
#define LEADING 1
#define YIELDED 2
#define SUPERSEDED 3

/* A term is a note if its leader is another side than its author. `sides` has a bit for each side. */
typedef Term { byte number, leader, sides; bit isClaim };
typedef Archive { Term top, claim; bit hasRival };
typedef Side { byte role, source; Term term };

Archive archive[SIDES];
Side side[SIDES];
byte eventCount, promotionCount;
bit oneOwner = 1, noDeadEnd = 1, hasLostYield;

#define me side[s]
#define own archive[s]
#define leads(s) (side[s].role == LEADING)
#define noWindow (leads(0) + leads(1) + leads(2) <= 1 || promotionCount > 0)
#define mayHappen (eventCount < EVENTS)
#define outranks(a, b) (a.number > b.number || (a.number == b.number && a.isClaim && !b.isClaim))
#define collides(a, b) (a.number == b.number && a.isClaim && b.isClaim && a.leader != b.leader)
#define isStoppedBy(t) (outranks(t, me.term) || (collides(t, me.term) && uses(STOPPED_RIVALS)))
#define isNews(a, t) (outranks(t, a.top) || (collides(t, a.top) && !a.hasRival))
#define names(o) (o != s && (me.term.sides & (1 << o)))
#define isOwnClaim (own.top.isClaim && own.top.leader == s && !own.hasRival)

inline assign(dest, from) {
    dest.number = from.number; dest.leader = from.leader; dest.sides = from.sides; dest.isClaim = from.isClaim
}

inline store(place, given) {
    if
    :: outranks(given, place.top) -> assign(place.top, given); place.hasRival = 0
    :: collides(given, place.top) && uses(STOPPED_RIVALS) -> place.hasRival = 1
    :: else
    fi;
    if
    :: given.isClaim && given.number >= place.claim.number -> assign(place.claim, given)
    :: else
    fi
}

inline learn(given) {
    me.term.number = (given.number > me.term.number -> given.number : me.term.number);
    me.term.sides = me.term.sides | given.sides | 1 << given.leader
}

inline begin(other, newLeader) {
    me.term.sides = me.term.sides | 1 << me.term.leader | 1 << other;
    learn(own.top); learn(archive[other].top);
    me.term.number++; me.term.leader = newLeader; me.term.isClaim = (newLeader == s)
}

inline event(o) {
    if
    :: mayHappen && leads(s) && side[o].role == FOLLOWING && side[o].source == s ->
        printf("%d yields to %d\n", s, o);
        begin(o, o); me.role = YIELDED; me.source = o;
        if
        :: uses(NOTED_YIELD) -> store(own, me.term)
        :: else -> me.term.number--
        fi
    :: mayHappen && !leads(s) && me.source == o ->
        printf("%d is promoted\n", s); begin(o, s); me.role = LEADING; promotionCount++
    :: mayHappen && o == (s + 1) % SIDES && (!leads(s) || !outranks(me.term, own.top)) ->
        printf("%d loses its data, and is rebuilt from its first files\n", s);
        hasLostYield = hasLostYield || me.role == YIELDED || side[me.source].role == YIELDED;
        assign(me.term, own.top); me.source = own.top.leader;
        if
        :: isOwnClaim -> me.role = (s == 0 || uses(RESUMED_LEAD) -> LEADING : FOLLOWING)
        :: !isOwnClaim && s == 0 -> me.role = SUPERSEDED
        :: else -> me.role = FOLLOWING; me.source = 0
        fi
    :: mayHappen && s == 0 && o == 1 && !leads(s) ->
        printf("%d restarts with its oldest data\n", s);
        me.role = LEADING; me.term.number = 0; me.term.leader = 0; me.term.sides = 0; me.term.isClaim = 1;
        /* This can leave no leader, as a promotion can. */
        promotionCount++
    fi;
    eventCount++
}

inline step(o) {
    if
    :: me.role == FOLLOWING && me.source == o && side[o].role == YIELDED && side[o].source == s &&
       archive[o].claim.number <= side[o].term.number && own.claim.number <= side[o].term.number ->
        printf("%d takes over from %d\n", s, o); begin(o, s); me.role = LEADING; side[o].role = FOLLOWING
    :: leads(s) && outranks(me.term, own.top) -> printf("%d writes its term\n", s); store(own, me.term)
    :: leads(s) && names(o) && isNews(archive[o], me.term) && (outranks(me.term, archive[o].top) || uses(STOPPED_RIVALS)) ->
        printf("%d tells %d\n", s, o); store(archive[o], me.term)
    :: leads(s) && names(o) && uses(READ_PEERS) && isStoppedBy(archive[o].claim) && isNews(own, archive[o].claim) ->
        printf("%d finds a later term at %d\n", s, o); store(own, archive[o].claim)
    :: leads(s) && !isOwnClaim && (isStoppedBy(own.top) || (own.hasRival && own.top.number == me.term.number)) ->
        printf("%d is superseded\n", s);
        me.role = SUPERSEDED; me.source = (own.top.leader == s -> me.source : own.top.leader); assign(me.term, own.top)
    :: leads(s) && isOwnClaim && outranks(own.top, me.term) -> printf("%d takes its later term\n", s); assign(me.term, own.top)
    fi
}

proctype Operator(byte s, o) {
end:
    do
    :: atomic { event(o); assert(INVARIANT) }
    :: atomic { step(o); assert(INVARIANT) }
    od
}

init {
    atomic {
        side[0].role = LEADING; side[0].term.isClaim = 1; archive[0].top.isClaim = 1; archive[0].claim.isClaim = 1;
        run Operator(0, 1); run Operator(0, 2); run Operator(1, 0); run Operator(1, 2); run Operator(2, 0); run Operator(2, 1)
    };
    atomic {
        timeout ->
        oneOwner = leads(0) + leads(1) + leads(2) <= 1;
        /* After two promotions at once, old files, or a loss in the middle of a switch, the operator chooses. */
        noDeadEnd = leads(0) || leads(1) || leads(2) || promotionCount > 0 || hasLostYield;
        assert(INVARIANT)
    }
}
