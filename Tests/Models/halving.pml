// What follows the commit of a halving (decision 51). split.pml has the steps up to it.
//
// Modelled: two halvings of one group, whose 4 runs have the hashes 0 to 3. Each run has a deadline, and a replicated sum counts it.
// Leaders search for strays, and their entries are lost, repeated and delayed without bound. The store deletes a run some time after
// its entry, and the cache evicts at any time. The other groups only fire the deadlines that they have got.
//
// Left out: the new side, which follows the same rules for the other half; runs that begin or end; replicas.
//
// Check: scripts/check-models.sh halving
// rules: NO_HIDDEN_STRAYS NO_DROP_ONCE NO_PINNED_DROP NO_RANGE_IN_DROP

#define RUNS 4

byte width = RUNS;  // The group owns the hashes below this.
bool hasStrays;
byte sum = RUNS;
bool isStored[RUNS] = true, isDue[RUNS] = true, isDueElsewhere[RUNS];
bool isMarked[RUNS];  // In the cache: the sum no longer counts the run.
bool awaitsBatch[RUNS];
byte proposedAt[RUNS];  // The width that the entry for this run names; 0: there is none.
bool isLastProposed[RUNS + 1];  // By the width.
byte fired[RUNS], i;

#ifndef NO_HIDDEN_STRAYS  // Nothing finds a run outside the range.
#define finds(r) (r < width)
#else
#define finds(r) isStored[r]
#endif

#ifndef NO_DROP_ONCE  // An entry skips a run that an earlier one has dropped.
#define isInSum(r) (isStored[r] && !isMarked[r])
#else
#define isInSum(r) isStored[r]
#endif

#ifndef NO_PINNED_DROP  // A dropped run stays in the cache until the store has deleted it.
#define mayEvict(r) (!awaitsBatch[r])
#else
#define mayEvict(r) true
#endif

#ifndef NO_RANGE_IN_DROP  // An entry names the range for which the leader has searched.
#define accepts(w) (hasStrays && w == width)
#else
#define accepts(w) hasStrays
#endif

#define isLeft(r) (r >= width && isStored[r] && !awaitsBatch[r])
#define isAnyLeft (isLeft(1) || isLeft(2) || isLeft(3))

proctype Run(byte r) {
end:
    do
    :: d_step { finds(r) && isDue[r] -> isDue[r] = false; fired[r]++; assert(fired[r] == 1) }
    :: d_step { isDueElsewhere[r] -> isDueElsewhere[r] = false; fired[r]++; assert(fired[r] == 1) }
    :: d_step { hasStrays && isLeft(r) && proposedAt[r] != width -> proposedAt[r] = width }
    :: d_step {
        proposedAt[r] && accepts(proposedAt[r]) && isInSum(r) ->
        sum--; isMarked[r] = true; awaitsBatch[r] = true; assert(sum >= width)
    }
    :: d_step { awaitsBatch[r] -> awaitsBatch[r] = false; isStored[r] = false }
    :: d_step { isMarked[r] && mayEvict(r) -> isMarked[r] = false }
    od
}

init {
    atomic { run Run(0); run Run(1); run Run(2); run Run(3) }
    do
    :: d_step {
        !hasStrays && width > 1 ->
        for (i : width / 2 .. width - 1) { isDueElsewhere[i] = isDue[i] }
        width = width / 2; hasStrays = true
    }
    :: d_step { hasStrays && !isAnyLeft && !isLastProposed[width] -> isLastProposed[width] = true }
    :: d_step { isLastProposed[2] && accepts(2) || isLastProposed[1] && accepts(1) -> hasStrays = false; assert(sum == width) }
    :: timeout -> break
    od;
    assert(width == 1 && !hasStrays);
    for (i : 0 .. RUNS - 1) { assert(fired[i] == 1 && isStored[i] == (i == 0)) }
}
