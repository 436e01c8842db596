// A child in another shard gets its first task only when its parent has recorded its start.
//
// Modelled: a parent that may end and be reset once, in either order, and one child that is not abandoned. Each run of the parent has
// a copy of the start. A step is one applied entry, and each message acts once (shard_messages.pml).
//
// Left out: adoptions (shard_messages.pml), and recoveries that lose entries.
//
// Check: scripts/check-models.sh child_start
// rules: NO_HOLD NO_LASTING_HOLD NO_HAND_OVER NO_END_OF_HELD NO_CONFIRM_FIRST

#define check(test, name) if :: !(test) -> printf(name); assert(false) :: else fi

// By the run of the parent: the messages that it has not delivered yet.
bool running[2], start[2], confirmation[2], policy[2];
bool wasReset, recorded, onlyCancels;
bool started, held, ended, cancelled;

#ifndef NO_HAND_OVER  // The base of a reset leaves the decision to the new run.
#define decides(r) (r == 1 || !wasReset)
#else
#define decides(r) true
#endif

#ifndef NO_CONFIRM_FIRST  // The confirmation takes the place of the start, so later messages wait behind it.
#define isFirst(r) (!confirmation[r])
#else
#define isFirst(r) true
#endif

proctype Parent(bit r) {
end:
    do
    :: d_step {
        start[r] && !started -> started = true;
#ifndef NO_HOLD
        held = true
#endif
    }
    :: d_step {
        start[r] && started -> start[r] = false;
        recorded = recorded || running[r];
        // A reset spares the children of its base.
        confirmation[r] = decides(r) && (running[r] || (r == 0 && wasReset));
        policy[r] = decides(r) && !confirmation[r]
    }
    :: d_step { running[r] -> running[r] = false; policy[r] = !start[r] }
    :: d_step { confirmation[r] -> confirmation[r] = false; held = false }
    :: d_step {
        policy[r] && isFirst(r) -> policy[r] = false; cancelled = true;
#ifndef NO_END_OF_HELD  // No task could handle a cancellation.
        ended = held || !onlyCancels;
#else
        ended = !onlyCancels;
#endif
        check(!(ended && recorded && onlyCancels), "violated: a recorded child is terminated instead of cancelled\n")
    }
    od
}

init {
    atomic {
        if :: onlyCancels = true :: skip fi;
        running[0] = true; start[0] = true;
        run Parent(0); run Parent(1)
    }
end:
    do
    :: d_step { !wasReset && start[0] -> wasReset = true; running[0] = false; running[1] = true; start[1] = true }
#ifdef NO_LASTING_HOLD  // Neither a signal nor the child's next run ends the hold.
    :: d_step { started -> held = false }
#endif
    :: d_step { started && !held && !ended -> check(recorded, "violated: a child works whose start is not recorded\n") }
    :: d_step {
        !start[0] && !start[1] && !confirmation[0] && !confirmation[1] && !policy[0] && !policy[1] ->
        check(!held || ended, "violated: a child waits for ever\n");
        check(running[0] || running[1] || cancelled, "violated: a child escapes its parent close policy\n")
    }
    od
}
