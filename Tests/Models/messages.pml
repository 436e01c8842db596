// The result of a Nexus operation on its way between workflow groups (decision 47).
//
// Modelled: a handler and its caller, which begin in one group or in two. Each may be frozen once by a split, which is aborted or
// moves it to a new group. A step is one applied entry. Requests and answers are lost, repeated and delayed without bound.
// The operation may time out, and one reset may open it again. Each log passes the restore time T at any
// moment, so clocks differ without bound.
//
// Left out: how a split keeps one owner with all state (split.pml), recoveries that lose entries, and the bound on receipts.
//
// Check: scripts/check-models.sh messages
// rules: NO_REMOTE NO_STAYS_REMOTE NO_RETRY_MOVED NO_RECEIPT NO_INHERITED_RECEIPT NO_RECEIVE_STAMP NO_ANSWER_STAMP NO_INHERITED_TIME

#define HANDLER 0
#define CALLER 1

mtype = { STANDBY, MESSAGE, REMOTE, SUCCEEDED, FAILED }

byte home[2];  // The group of each run: first 0 or 1, and after its split 2 or 3.
bool frozen[2], wasSplit[2];
bool pastT[4];  // The group's newest entry is later than T.

mtype callback = STANDBY;
bool isOpen = true, hasReceipt;

// The network keeps all that was sent. The index says whether the sender's log was past T.
bool request[2], taken[2], notFound[2];

// Only for the properties.
byte acted;
bool timedOut, wasReset, endedAtT, actedAtT, succeededAtT;

#define owns(g, party) (home[party] == g && !frozen[party])
#define late(party) pastT[home[party]]

// ---- The rules

#ifndef NO_REMOTE  // A message to a caller that the group does not own becomes remote. It never fails as "not found".
#define UNOWNED REMOTE
#else
#define UNOWNED FAILED
#endif

#ifndef NO_STAYS_REMOTE  // A remote callback is never delivered locally, because a copy may be in flight.
#define isLocal (callback == MESSAGE)
#else
#define isLocal (callback == MESSAGE || callback == REMOTE)
#endif

#ifndef NO_RECEIPT  // The caller remembers the deliveries that it has taken.
#define isRepetition hasReceipt
#else
#define isRepetition false
#endif

// ---- Entries

inline act() {
    isOpen = false;
    acted++;
    actedAtT = actedAtT || !late(CALLER)
}

inline finish(state) {
    callback = state;
    succeededAtT = (state == SUCCEEDED && !late(HANDLER))
}

inline receive(time) {
#ifndef NO_RECEIVE_STAMP  // A group reaches the time of a request before it acts on it.
    late(CALLER) = late(CALLER) || time;
#endif
    if
    :: isRepetition -> taken[late(CALLER)] = true
    :: !isRepetition && isOpen -> act(); hasReceipt = true; taken[late(CALLER)] = true
    :: else -> notFound[late(CALLER)] = true
    fi
}

inline answer(state, time) {
#ifndef NO_ANSWER_STAMP  // The same holds for an answer.
    late(HANDLER) = late(HANDLER) || time;
#endif
    finish(state)
}

inline move(party) {
#ifndef NO_INHERITED_TIME  // The new group's time continues from the split entry.
    pastT[2 + party] = frozenLate;
#endif
    home[party] = 2 + party;
    frozen[party] = false
}

// ---- Steps that are retried until they happen

#define awaits (callback == REMOTE && !frozen[HANDLER])
#define isAnswered (taken[0] || taken[1] || notFound[0] || notFound[1])

bool quiet;  // From now on only these steps happen, so progress cannot depend on the others.

proctype Handler() {
end:
    do
    :: d_step { callback == STANDBY && !frozen[HANDLER] -> callback = MESSAGE; endedAtT = !late(HANDLER) }
    :: d_step {
        isLocal && !frozen[HANDLER] && owns(home[HANDLER], CALLER) ->
        if
        :: isOpen -> act(); finish(SUCCEEDED)
        :: else -> finish(FAILED)
        fi
    }
    :: d_step { callback == MESSAGE && !frozen[HANDLER] && !owns(home[HANDLER], CALLER) -> callback = UNOWNED }
    :: d_step { awaits && !request[late(HANDLER)] -> request[late(HANDLER)] = true }
    od
}

proctype Network(bit time) {
end:
    do
    :: d_step { request[time] && !frozen[CALLER] && (!quiet || !isAnswered) -> receive(time) }
    :: d_step { awaits && taken[time] -> answer(SUCCEEDED, time) }
    :: d_step { awaits && notFound[time] -> answer(FAILED, time) }
#ifdef NO_RETRY_MOVED  // Neither `moved` nor silence is an answer.
    :: d_step { awaits && request[time] -> request[time] = false; finish(SUCCEEDED) }
#endif
    od
}

proctype Split(bit party) {
    bool frozenLate;
end:
    do
    :: d_step { !quiet && !wasSplit[party] -> wasSplit[party] = true; frozen[party] = true; frozenLate = late(party) }
    :: d_step { frozen[party] -> frozen[party] = false }
    :: d_step { frozen[party] -> move(party) }
    od
}

// ---- Steps that may never happen

proctype Faults() provided (!quiet) {
end:
    do
    :: d_step { !late(HANDLER) -> late(HANDLER) = true }
    :: d_step { !late(CALLER) -> late(CALLER) = true }
    :: d_step { isOpen && !frozen[CALLER] -> isOpen = false; timedOut = true }
    :: d_step {
        !wasReset && !frozen[CALLER] ->
#ifdef NO_INHERITED_RECEIPT  // The run of a reset keeps the receipts.
        hasReceipt = false;
#endif
        wasReset = true; isOpen = true
    }
    od
}

// ---- Properties

#define violation(test, name) atomic { test -> printf(name); assert(false) }

init {
    atomic {
        if
        :: home[CALLER] = 0
        :: home[CALLER] = 1
        fi;
        run Handler(); run Network(0); run Network(1); run Split(HANDLER); run Split(CALLER); run Faults()
    }
end:
    do
    :: d_step { !quiet -> quiet = true }
    :: violation(acted > 1, "violated: the result has acted twice\n")
    :: violation(callback == SUCCEEDED && acted == 0, "violated: the result is lost\n")
    :: violation(callback == FAILED && !timedOut, "violated: the callback has failed without a reason\n")
    :: violation(actedAtT && !endedAtT || succeededAtT && !actedAtT, "violated: inconsistent restore\n")
    :: violation(timeout && callback != SUCCEEDED && callback != FAILED, "violated: the callback never ends\n")
    od
}
