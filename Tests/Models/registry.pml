// How group 1 creates and deletes namespaces in other groups (decision 47).
//
// Modelled: 2 namespaces that may be deleted. The first is spread over groups A and B, and the second is whole in A. One split may move
// A's shard of the first to group C, or halve it, and the leader of group 1 hears of its outcome at any later time.
// A step is one applied entry. Requests and answers are lost, repeated and delayed
// without bound. The leader may doubt any stub, as it does when the map lacks its namespace.
//
// Left out: names, endpoints, last callbacks, times (messages.pml), and recoveries that lose entries.
//
// Check: scripts/check-models.sh registry
// rules: NO_ORDER NO_PASSED_NUMBERS NO_CREATION_FIRST NO_FROZEN_REPORT NO_PLAN_CHECK NO_ALL_CREATED NO_ALL_ABSENT

mtype = { CREATION, SETTLED, DELETION, REMOVED, FROZEN, MOVED, HALVED, ABORTED }

// Sets of groups.
#define A 1
#define B 2
#define C 4

mtype stub[3];  // Group 1, by the number of the namespace.
bool knowsOutcome;

byte holders[3];  // The groups that have a shard.
byte highest[3];  // The highest number that A and B have seen.
mtype split;

// The network keeps all that was sent.
byte adopt[3], adopted[3];
bool delete[3];
byte absentIn[3];   // These groups have answered that they lack the namespace.
bool namesPlan[3];  // A's answer came after the split entry.

bool doomed[3], quiet;

#define isFrozen(g, n) (g == A && n == 1 && split == FROZEN)
#define first(n) (n == 1 -> A | B : A)
#define last(n) (n == 1 && split == MOVED -> B | C : (n == 1 && split == HALVED -> A | B | C : first(n)))
#define known(n) (knowsOutcome -> last(n) : first(n))

// ---- The rules

#ifndef NO_ORDER  // A group gets its namespaces in the order of their numbers.
#define isNext(g, n) (stub[n - 1] != CREATION || adopted[n - 1] & g)
#else
#define isNext(g, n) true
#endif

#ifndef NO_PASSED_NUMBERS  // A group refuses the numbers that it has passed.
#define isNew(g, n) (n > highest[g])
#else
#define isNew(g, n) (!(holders[n] & g))
#endif

#ifndef NO_CREATION_FIRST  // A namespace cannot be deleted before its groups have answered the creation.
#define mayDoom(n) (stub[n] == SETTLED)
#else
#define mayDoom(n) (stub[n] == SETTLED || stub[n] == CREATION)
#endif

#ifndef NO_FROZEN_REPORT  // A group reports its frozen namespaces, too.
#define reports(g, n) (holders[n] & g)
#else
#define reports(g, n) (holders[n] & g && !isFrozen(g, n))
#endif

#ifndef NO_ALL_CREATED  // A creation ends when all its groups have answered.
#define isCreated(n) (adopted[n] == first(n))
#else
#define isCreated(n) (adopted[n] & A)
#endif

#ifndef NO_ALL_ABSENT  // A stub stays until all its groups lack the namespace.
#define isAbsent(n) ((absentIn[n] & known(n)) == known(n))
#else
#define isAbsent(n) (absentIn[n] & known(n))
#endif

#ifndef NO_PLAN_CHECK  // An absence counts only when the leader knows the outcome of the group's last split.
#define believes(n) (isAbsent(n) && (knowsOutcome || !namesPlan[n]))
#else
#define believes(n) (isAbsent(n))
#endif

#define isPlaced(n) (stub[n] == SETTLED || stub[n] == DELETION)

proctype Namespace(byte n) {
end:
    do
    // The operator.
    :: d_step { !quiet && !stub[n] && (n == 1 || stub[n - 1]) -> stub[n] = CREATION }
    :: d_step { !quiet && mayDoom(n) -> stub[n] = DELETION; doomed[n] = true }

    // Group 1.
    :: d_step { stub[n] == CREATION && isCreated(n) -> stub[n] = SETTLED }
    :: d_step { stub[n] == DELETION && !delete[n] -> delete[n] = true }
    :: d_step { isPlaced(n) && believes(n) -> stub[n] = REMOVED }
    od
}

proctype Shard(byte g, n) {
end:
    do
    :: d_step { stub[n] == CREATION && first(n) & g && isNext(g, n) && !(adopt[n] & g) -> adopt[n] = adopt[n] | g }
    :: d_step { adopt[n] & g && isNew(g, n) -> holders[n] = holders[n] | g; highest[g] = n; adopted[n] = adopted[n] | g }
    :: d_step { adopt[n] & g && !isNew(g, n) && !(adopted[n] & g) -> adopted[n] = adopted[n] | g }
    :: d_step { delete[n] && holders[n] & known(n) & g && !isFrozen(g, n) -> holders[n] = holders[n] - g }
    :: d_step {
        isPlaced(n) && known(n) & g && !reports(g, n) && !(absentIn[n] & g) ->
        absentIn[n] = absentIn[n] | g; namesPlan[n] = (namesPlan[n] || g == A && split != 0)
    }
    od
}

#define orphan(n) (holders[n] && stub[n] == REMOVED)
#define lost(n) (holders[n] != last(n) && !doomed[n] && (stub[n] == SETTLED || stub[n] == REMOVED))
#define unfinished(n) (stub[n] == CREATION || stub[n] == DELETION)
#define violation(test, name) atomic { test -> printf(name); assert(false) }

init {
    atomic { run Namespace(1); run Namespace(2); run Shard(A, 1); run Shard(B, 1); run Shard(C, 1); run Shard(A, 2) }
end:
    do
    :: d_step { !quiet -> quiet = true }
    :: d_step { !quiet && !split && holders[1] & A -> split = FROZEN }
    :: d_step { split == FROZEN -> split = ABORTED }
    :: d_step { split == FROZEN -> split = MOVED; holders[1] = holders[1] - A + C }
    :: d_step { split == FROZEN -> split = HALVED; holders[1] = holders[1] + C }
    :: d_step { split && split != FROZEN && !knowsOutcome -> knowsOutcome = true }
    :: violation(orphan(1) || orphan(2), "violated: a namespace has no stub\n")
    :: violation(lost(1) || lost(2), "violated: a registered namespace lacks a shard, or has one twice\n")
    :: violation(timeout && (unfinished(1) || unfinished(2)), "violated: a change never ends\n")
    od
}
