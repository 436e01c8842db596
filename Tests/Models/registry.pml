// How group 1 creates and deletes namespaces in another group (docs/internals/decisions/0047-between-groups.md).
//
// Modelled: 2 namespaces that are registered for group 2, and may be deleted. One split may move the first to group 3, and the leader
// of group 1 hears of its outcome at any later time. A step is one applied entry. Requests and answers are lost, repeated and delayed
// without bound. The leader may doubt any stub, as it does when the map lacks its namespace.
//
// Left out: names, endpoints, times (messages.pml), and recoveries that lose entries.
//
// Check: scripts/check-models.sh registry
// rules: NO_ORDER NO_PASSED_NUMBERS NO_CREATION_FIRST NO_FROZEN_REPORT NO_PLAN_CHECK

mtype = { CREATION, SETTLED, DELETION, REMOVED, FROZEN, COMMITTED, ABORTED }

mtype stub[3];  // Group 1, by the number of the namespace.
bool knowsOutcome;

byte holder[3];  // The group that has the namespace; 0: none.
byte highest;    // The highest number that group 2 has seen.
mtype split;

// The network keeps all that was sent.
bool adopt[3], adopted[3], delete[3];
byte absentIn[3];       // This group has answered that it lacks the namespace.
bool namesPlan[3];      // That answer came after the split entry.

bool doomed[3], quiet;

#define isFrozen(n) (n == 1 && split == FROZEN)
#define home(n) (n == 1 && knowsOutcome && split == COMMITTED -> 3 : 2)

// ---- The rules

#ifndef NO_ORDER  // A group gets its namespaces in the order of their numbers.
#define isNext(n) (stub[n - 1] != CREATION)
#else
#define isNext(n) true
#endif

#ifndef NO_PASSED_NUMBERS  // A group refuses the numbers that it has passed.
#define isNew(n) (n > highest)
#else
#define isNew(n) (holder[n] != 2)
#endif

#ifndef NO_CREATION_FIRST  // A namespace cannot be deleted before its group has answered the creation.
#define mayDoom(n) (stub[n] == SETTLED)
#else
#define mayDoom(n) (stub[n] == SETTLED || stub[n] == CREATION)
#endif

#ifndef NO_FROZEN_REPORT  // A group reports its frozen namespaces, too.
#define reports(g, n) (holder[n] == g)
#else
#define reports(g, n) (holder[n] == g && !isFrozen(n))
#endif

#ifndef NO_PLAN_CHECK  // An absence counts only when the leader knows the outcome of the group's last split.
#define believes(n) (absentIn[n] == home(n) && (knowsOutcome || !namesPlan[n]))
#else
#define believes(n) (absentIn[n] == home(n))
#endif

#define isPlaced(n) (stub[n] == SETTLED || stub[n] == DELETION)

proctype Namespace(byte n) {
end:
    do
    // The operator.
    :: d_step { !quiet && !stub[n] && (n == 1 || stub[n - 1]) -> stub[n] = CREATION }
    :: d_step { !quiet && mayDoom(n) -> stub[n] = DELETION; doomed[n] = true }

    // Group 1.
    :: d_step { stub[n] == CREATION && isNext(n) && !adopt[n] -> adopt[n] = true }
    :: d_step { stub[n] == CREATION && adopted[n] -> stub[n] = SETTLED }
    :: d_step { stub[n] == DELETION && !delete[n] -> delete[n] = true }
    :: d_step { isPlaced(n) && believes(n) -> stub[n] = REMOVED }

    // The other groups.
    :: d_step { adopt[n] && isNew(n) -> assert(!holder[n]); holder[n] = 2; highest = n; adopted[n] = true }
    :: d_step { adopt[n] && !isNew(n) && !adopted[n] -> adopted[n] = true }
    :: d_step { delete[n] && holder[n] == home(n) && !isFrozen(n) -> holder[n] = 0 }
    :: d_step {
        isPlaced(n) && !reports(home(n), n) && absentIn[n] != home(n) ->
        absentIn[n] = home(n); namesPlan[n] = (split != 0)
    }
    od
}

#define orphan(n) (holder[n] && stub[n] == REMOVED)
#define lost(n) (!holder[n] && !doomed[n] && (stub[n] == SETTLED || stub[n] == REMOVED))
#define unfinished(n) (stub[n] == CREATION || stub[n] == DELETION)
#define violation(test, name) atomic { test -> printf(name); assert(false) }

init {
    atomic { run Namespace(1); run Namespace(2) }
end:
    do
    :: d_step { !quiet -> quiet = true }
    :: d_step { !quiet && !split && holder[1] -> split = FROZEN }
    :: d_step { split == FROZEN -> split = ABORTED }
    :: d_step { split == FROZEN -> split = COMMITTED; holder[1] = 3 }
    :: d_step { split && split != FROZEN && !knowsOutcome -> knowsOutcome = true }
    :: violation(orphan(1) || orphan(2), "violated: a namespace has no stub\n")
    :: violation(lost(1) || lost(2), "violated: a registered namespace is in no group\n")
    :: violation(timeout && (unfinished(1) || unfinished(2)), "violated: a change never ends\n")
    od
}
