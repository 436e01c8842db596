// How the home divides a limit among the shards (decision 55). No run begins beyond the limit.
//
// Modelled: a limit of 2, and a shard that is halved once. The home grants any ceiling that the rules allow. Reports and entries are
// delayed without bound. Any 2 of these events happen: a shard loses an answer or its leader, a shard is recovered, the home gets a
// new leader, the limit is lowered to 1, a run lends its slot to the other shard.
//
// Left out: keys, and whose turn it is; the times of entries; the runs and settings that a recovery loses or brings back.
//
// Check: scripts/check-models.sh ceilings
// rules: NO_OFFERS NO_VOIDING_ENTRY NO_ORDER NO_CONFIRMATION NO_ALL_RANGES NO_HALVING_VOID NO_EDITIONS NO_RECOVERY_VOID NO_HANDOVERS

#define max(a, b) ((a) > (b) -> (a) : (b))

typedef Report {
    byte ledger;  // 0: there is none.
    byte bound;  // The most that the shard can have until its next report.
    byte edition;  // The limit that the shard knows.
    bool isWhole, hasBorrowed, hasHandover
}

byte events = 2, limit = 2, newest = 1;
bool isHalved;
// The replicated state of the shards.
byte used[2], ceiling[2], known[2] = 2;
bool handover[2], borrowed[2];
// Their leaders. A series is named by its ledger.
byte series[2];
Report sent[2], late[2], none;
byte proposed[2], proposedEdition[2];  // The edition 0: no entry is under way.
bool endsHandover[2];
// The ledgers 1 and 2.
Report accounts[4];
#define account(l, s) accounts[2 * (l - 1) + s]
#define own account(series[s], s)
#define other account(series[s], 1 - s)

#ifndef NO_CONFIRMATION  // The home confirms its leadership for each report.
#define answers(l) (l == newest)
#else
#define answers(l) (l > 0 && l <= newest)
#endif

#ifndef NO_ALL_RANGES  // Nothing is divided until all ranges have reported the limit.
#define divides (own.edition == limit && (own.isWhole || other.edition == limit))
#else
#define divides (own.edition == limit)
#endif

inline copy(to, from) {
    to.bound = from.bound; to.edition = from.edition; to.isWhole = from.isWhole;
    to.hasBorrowed = from.hasBorrowed; to.hasHandover = from.hasHandover; to.ledger = from.ledger
}

inline voidEntry() { proposed[s] = 0; proposedEdition[s] = 0; endsHandover[s] = false }

// The report and the entry that are under way may still arrive.
inline endSeries() {
    if :: sent[s].ledger -> copy(late[s], sent[s]); copy(sent[s], none) :: else fi;
    series[s] = 0
}

inline beginSeries(l) {
#ifndef NO_VOIDING_ENTRY  // A series begins with an entry that voids all earlier answers.
    voidEntry();
#endif
    series[s] = l; isWaiting = false
}

// A report replaces the accounts that its range overlaps.
inline record(report) {
    if :: report.isWhole || account(report.ledger, 1 - s).isWhole -> copy(account(report.ledger, 1 - s), none) :: else fi;
    copy(account(report.ledger, s), report);
    copy(report, none)
}

inline answer(target) {
    record(sent[s]);
#ifndef NO_ORDER  // The ledger refuses a report that is older than one which it has of that range.
    copy(late[s], none);
    if :: late[0].isWhole -> copy(late[0], none) :: else fi;
#endif
    if
    :: divides && (target == 0 || target + other.bound <= limit) ->
        proposed[s] = target; proposedEdition[s] = limit; endsHandover[s] = own.hasHandover && other.hasBorrowed;
#ifndef NO_OFFERS  // An answer counts as if the shard had applied it.
        own.bound = max(own.bound, target);
#endif
        isWaiting = true
    :: else
    fi
}

proctype Shard(byte s) {
    bool isWaiting;  // For the entry.
end:
    s == 0 || isHalved;
    do
    :: d_step { used[s] + handover[s] < ceiling[s] -> used[s]++; assert(used[0] + used[1] <= known[s]) }
    :: d_step { used[s] > 0 -> used[s]-- }
    :: d_step { !series[s] && answers(1) -> beginSeries(1) }
    :: d_step { !series[s] && answers(2) -> beginSeries(2) }
    :: d_step { series[s] && series[s] != newest -> copy(sent[s], none); series[s] = 0 }
    :: d_step {
        series[s] && !sent[s].ledger && !isWaiting ->
        sent[s].ledger = series[s]; sent[s].bound = max(used[s] + handover[s], ceiling[s]); sent[s].edition = known[s];
        sent[s].isWhole = !isHalved; sent[s].hasBorrowed = borrowed[s]; sent[s].hasHandover = handover[s]
    }
    :: d_step { answers(sent[s].ledger) -> answer(0) }
    :: d_step { answers(sent[s].ledger) -> answer(1) }
    :: d_step { answers(sent[s].ledger) -> answer(2) }
    :: d_step { answers(late[s].ledger) -> record(late[s]) }
    :: d_step {
        proposedEdition[s] ->
        ceiling[s] = (proposedEdition[s] == known[s] -> proposed[s] : 0);
        handover[s] = handover[s] && !endsHandover[s]; isWaiting = false; voidEntry()
    }
    :: d_step {
        known[s] != limit ->
#ifndef NO_EDITIONS  // A lowered limit voids the ceilings.
        ceiling[s] = 0;
#endif
        known[s] = limit
    }
    :: d_step {
        !isHalved ->
#ifndef NO_HALVING_VOID  // Both halves begin without ceilings.
        ceiling[0] = 0;
#endif
        isHalved = true; ceiling[1] = ceiling[0]; known[1] = known[0]; used[1] = used[0] / 2; used[0] = used[0] - used[1];
        voidEntry(); endSeries()
    }
    :: d_step { events && series[s] -> events--; endSeries() }
    :: d_step {
        events ->
#ifndef NO_RECOVERY_VOID  // A recovered shard begins without ceilings.
        ceiling[s] = 0;
#else
        ceiling[s] = 1;
#endif
        events--; voidEntry(); endSeries()
    }
    :: d_step {
        events && isHalved && used[s] > 0 && !borrowed[1 - s] ->
#ifndef NO_HANDOVERS  // A lent slot counts at its sender until the receiver has reported it.
        handover[s] = true;
#endif
        events--; used[s]--; used[1 - s]++; borrowed[1 - s] = true
    }
    od
}

init {
    atomic { run Shard(0); run Shard(1) }
end:
    do
    :: d_step { events && limit == 2 -> events--; limit = 1 }
    :: d_step {
        events && newest == 1 ->
        events--; newest = 2;
        if :: !answers(1) -> copy(accounts[0], none); copy(accounts[1], none); copy(late[0], none); copy(late[1], none) :: else fi
    }
    od
}
