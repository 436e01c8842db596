// Messages between the shards of a namespace (decision 52).
//
// Modelled: one run sends 2 messages to a run in another shard. Each of the two may be halved away once. A step is one applied entry.
// Messages, answers and confirmations are lost, repeated and delayed without bound. Each side's time goes from 0 to 3 at its own pace.
// All cuts are consistent if no entry is earlier than one that it depends on, so that is asserted. `Child` is a separate case.
//
// Left out: the steps within a split (split.pml), recoveries that lose entries, and whether every answer is forgotten in the end.
//
// Check: scripts/check-models.sh shard_messages
// rules: NO_STORED_ANSWER NO_INHERITED_ANSWERS NO_INHERITED_WATERMARK NO_OWNER_CONFIRMS NO_REFUSE_OLD NO_RISING_WATERMARK NO_LATER_FORGET NO_RECEIVE_STAMP NO_ANSWER_STAMP NO_CHILD_END_WAITS NO_LATE_CLOSE_POLICY NO_LATE_ADOPTION NO_REPEATED_END

#define TIME_MAX 3
#define MESSAGES 2
#define NEVER 9

#define min(a, b) ((a) < (b) -> (a) : (b))
#define max(a, b) ((a) > (b) -> (a) : (b))
#define check(test, name) if :: !(test) -> printf(name); assert(false) :: else fi

// The sender has the messages from `head` on.
byte senderTime, head;
bool senderHasMoved;

byte receiverTime, watermark;
bool stored[MESSAGES], receiverHasMoved;

// The network. A bit of `copies` or `confirmations` stands for the sender's time. Of the answers only the earliest one matters.
byte copies[MESSAGES], confirmations[MESSAGES];
byte answerTime = NEVER;

// Only for the properties.
byte acted[MESSAGES], answeredAt[MESSAGES];

#ifndef NO_REFUSE_OLD
#define isRefused(t) (t < watermark)
#else
#define isRefused(t) false
#endif

#ifndef NO_LATER_FORGET  // `forget` is later than its confirmation. So a refused sender passes once it has the receiver's time.
#define mayForget(t) (receiverTime > t)
#else
#define mayForget(t) (receiverTime >= t)
#endif

inline receive(m, t) {
#ifndef NO_RECEIVE_STAMP
    receiverTime = max(receiverTime, t);
#endif
    check(receiverTime >= t, "violated: a cut has the effect of a message that was not sent\n");
    if
    :: !stored[m] ->
        acted[m]++;
        check(acted[m] == 1, "violated: a message acts twice\n");
        check(m == 0 || acted[0] == 1, "violated: a message overtakes another one\n")
    :: else
    fi;
#ifndef NO_STORED_ANSWER
    stored[m] = true;
#endif
    answerTime = (m == head -> min(answerTime, receiverTime) : answerTime)
}

inline forget(m, t) {
    stored[m] = false;
#ifndef NO_RISING_WATERMARK
    watermark = max(watermark, t + 1);
#else
    watermark = t + 1;
#endif
    check(m < head && receiverTime >= answeredAt[m], "violated: a cut has a message whose answer is forgotten\n");
    check(watermark <= receiverTime, "violated: idle groups refuse a message for ever\n")
}

// What the sender has said about message `m` at its time `t`.
proctype Network(byte m, t) {
end:
    do
    :: d_step { senderTime == t && head == m -> copies[m] = copies[m] | 1 << t }
    :: d_step { (copies[m] & 1 << t) && (stored[m] || !isRefused(t)) -> receive(m, t) }
    :: d_step { senderTime == t && head > m -> confirmations[m] = confirmations[m] | 1 << t }
#ifdef NO_OWNER_CONFIRMS  // Only the owner of the sender confirms. The old group has dropped the run, and finds no message.
    :: d_step { senderHasMoved && acted[m] -> confirmations[m] = confirmations[m] | 1 << t }
#endif
    :: d_step { (confirmations[m] & 1 << t) && mayForget(t) -> forget(m, t) }
    od
}

proctype Groups() {
end:
    do
    :: d_step { senderTime < TIME_MAX -> senderTime++ }
    :: d_step { receiverTime < TIME_MAX -> receiverTime++ }
    :: d_step {
        answerTime != NEVER ->
#ifndef NO_ANSWER_STAMP
        senderTime = max(senderTime, answerTime);
#endif
        check(senderTime >= answerTime, "violated: a cut has an answer without the effect\n");
        answeredAt[head] = senderTime; answerTime = NEVER; head++
    }
    :: d_step { !senderHasMoved -> senderHasMoved = true }
    :: d_step {
        !receiverHasMoved -> receiverHasMoved = true;
#ifdef NO_INHERITED_ANSWERS
        stored[0] = false; stored[1] = false;
#endif
#ifdef NO_INHERITED_WATERMARK
        watermark = 0;
#endif
    }
    od
}

#ifndef NO_CHILD_END_WAITS  // A child's end waits for the answer to its start.
#define takesEnd (answered || closed)
#else
#define takesEnd true
#endif

// Between the start of a child and its answer, the child may end, and the parent may end or be reset. Each message acts once.
proctype Child() {
    bit parent, linked;  // The newest run of the parent, and the one that the child knows.
    bool started, answered, ended, closed, hasEnd, adoption, policy, report[2];
    do
    :: d_step { !started -> started = true }
    :: d_step { started && !ended -> ended = true; report[linked] = true }
    :: d_step { !closed -> closed = true; policy = answered }
    :: d_step {
        !closed && !parent -> parent = 1;
#ifndef NO_LATE_ADOPTION  // A reset also adopts a child whose start is in flight.
        adoption = !hasEnd
#else
        adoption = !hasEnd && answered
#endif
    }
    :: d_step {
        started && !answered -> answered = true;
#ifndef NO_LATE_CLOSE_POLICY  // An answer that finds the parent closed queues the parent close policy.
        policy = closed
#endif
    }
    :: d_step {
        answered && adoption -> adoption = false; linked = parent;
#ifndef NO_REPEATED_END  // A child that has ended reports that to the run which adopts it.
        report[linked] = ended
#endif
    }
    :: d_step { policy && !adoption -> policy = false; ended = ended || linked == parent }
    :: d_step {
        report[parent] && takesEnd -> report[parent] = false; hasEnd = true;
        check(answered || closed, "violated: a child ends before its start is recorded\n")
    }
    :: d_step {
        answered && !adoption && !policy && !report[parent] ->
        check(!closed || ended, "violated: a child escapes its parent close policy\n");
        check(closed || !ended || hasEnd, "violated: a parent waits for ever\n")
    }
    od
}

init {
    byte pair;
    if
    :: run Child()
    :: atomic {
        run Groups();
        for (pair : 0 .. MESSAGES * (TIME_MAX + 1) - 1) { run Network(pair % MESSAGES, pair / MESSAGES) }
    }
    fi
}
