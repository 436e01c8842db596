// The messages of one workflow id keep their order across its runs.
//
// Modelled: 3 runs, each of which sends up to 2 messages to each of 2 receivers. A message may be void, as the start of a child after
// its parent's end is. An ended run may be deleted. A step is one applied entry, and each message acts once (shard_messages.pml).
//
// Left out: resets that take messages over. Splits, because all runs of an id stay in one shard.
//
// Check: scripts/check-models.sh message_turns
// rules: NO_WAIT NO_INHERITED_WAIT NO_PASS_IN_ORDER NO_KEEP

#define RUNS 3
#define at(r, to) (2 * (r) + (to))
#define check(test, name) if :: !(test) -> printf(name); assert(false) :: else fi

byte newest, pending[2 * RUNS], lastSender[2];
// A run awaits the turn for a receiver from the run before it, and owes it to the next one.
bool awaited[2 * RUNS], owed[2 * RUNS], deleted[RUNS];

#ifndef NO_WAIT
#define mayDeliver(i) (!awaited[i])
#else
#define mayDeliver(i) true
#endif

#ifndef NO_INHERITED_WAIT  // A run without messages of its own still stands between two others.
#define isOpen(i) (pending[i] > 0 || awaited[i])
#else
#define isOpen(i) (pending[i] > 0)
#endif

#ifndef NO_PASS_IN_ORDER  // A run passes on only a turn that it has got.
#define mayPass(i) (pending[i] == 0 && !awaited[i])
#else
#define mayPass(i) (pending[i] == 0)
#endif

#ifndef NO_KEEP  // The store keeps a run that awaits or owes a turn.
#define isNeeded(i) (pending[i] > 0 || awaited[i] || owed[i])
#else
#define isNeeded(i) (pending[i] > 0)
#endif

proctype Line(byte r, to) {
    byte i = at(r, to);
end:
    do
    :: d_step { r == newest && pending[i] < 2 -> pending[i]++ }
    :: d_step { r < newest && pending[i] > 0 -> pending[i]-- }
    :: d_step {
        pending[i] > 0 && mayDeliver(i) -> pending[i]--;
        check(lastSender[to] <= r, "violated: a message has overtaken one of an earlier run\n");
        lastSender[to] = r
    }
    :: d_step { !deleted[r] && owed[i] && mayPass(i) -> owed[i] = false; awaited[i + 2] = false }
    :: d_step { r < newest && !isNeeded(at(r, 0)) && !isNeeded(at(r, 1)) -> deleted[r] = true }
    :: d_step { awaited[i] -> check(!deleted[r - 1] && owed[i - 2], "violated: a run waits for ever\n") }
    od
}

init {
    byte n;
    atomic { for (n : 0 .. 2 * RUNS - 1) { run Line(n / 2, n % 2) } }
end:
    do
    :: d_step {
        newest < RUNS - 1 ->
        owed[at(newest, 0)] = isOpen(at(newest, 0)); owed[at(newest, 1)] = isOpen(at(newest, 1));
        awaited[at(newest + 1, 0)] = owed[at(newest, 0)]; awaited[at(newest + 1, 1)] = owed[at(newest, 1)];
        newest++
    }
    od
}
