// The times of log entries order the events of all groups, whatever their clocks say.
//
// Modelled: two groups whose clocks pass at any speed, messages in both directions, and new leaders, which know only their log.
//
// Left out: Raft, and the small steps by which a group's clock follows another one.
//
// Check: scripts/check-models.sh log_clock
// rules: NO_RAISE NO_JUMP NO_OWN_TIME NO_STORED_TIME

#define check(test, name) if :: !(test) -> printf(name); assert(false) :: else fi
#define max(a, b) ((a) > (b) -> (a) : (b))
#define END 4

// By group. `ahead` is the leader's `LogClock`; `log` and `workflows` are the times of the newest entry; `inbox` is that of a message.
byte clock[2], ahead[2], log[2], workflows[2], inbox[2];

inline append(g) {
    check(max(clock[g], ahead[g]) >= log[g], "violated: the entries up to a time are no prefix of the log\n");
    log[g] = max(clock[g], ahead[g]);
#ifndef NO_OWN_TIME  // Workflows go by the clock of their group.
    workflows[g] = clock[g];
#else
    workflows[g] = log[g];
#endif
    check(workflows[g] <= clock[g], "violated: the clock of another group fires a timer\n")
}

proctype Group(bit g) {
end:
    do
    :: d_step { clock[g] < END -> clock[g]++ }
    :: d_step { ahead[g] > clock[g] && ahead[g] < END -> ahead[g]++ }
    :: d_step { append(g) }
    :: d_step { inbox[1 - g] == 0 -> inbox[1 - g] = log[g] }
    :: d_step {
        inbox[g] > 0 ->
#ifdef NO_JUMP  // The log does not wait for the clock.
        check(inbox[g] <= clock[g], "violated: a message waits for a clock\n");
#endif
#ifndef NO_RAISE
        ahead[g] = max(ahead[g], inbox[g]);
#endif
        append(g);
        check(log[g] >= inbox[g], "violated: a cut has an effect without its cause\n");
        inbox[g] = 0
    }
#ifndef NO_STORED_TIME  // The state keeps both times, for a leader whose log is compacted.
    :: d_step { ahead[g] = log[g] }
#else
    :: d_step { ahead[g] = workflows[g] }
#endif
    od
}

init { atomic { run Group(0); run Group(1) } }
