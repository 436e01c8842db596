// The archive, the lease and the seal, as a model for Spin. scripts/check-models.sh checks it.
// Change a rule here before you change it in Sources/2-Server/Archive or Sources/2-Server/Cluster/Fence.
//
//   spin -run -m100000 fence.pml               exhaustive search; must report "errors: 0"
//   spin -DNO_FLOOR -run -m100000 fence.pml    without one rule; must violate an assertion
//   spin -DNO_FLOOR -t -T fence.pml            prints that counterexample
//
// rules: NO_GAP_OBJECT NO_IMAGE_FIRST NO_IMAGE_IN_CHAIN NO_FLOOR NO_SEAL_MEMBERS NO_ACK_CHECK NO_STEP_CHECK NO_OWN_CLOCK NO_RENEW_ALWAYS NO_RENEW_EARLY NO_ARCHIVED_BOUND NO_STOP_ENTRY
//
// Modelled: 2 successive leaders, of which the first keeps running; commits long after their
// proposal; a bucket with create-if-absent, lost answers and one abandoned write in flight at a
// time; images, gaps and pruning; standbys; discrete time. Any process may pause between any two
// steps for any time, which also covers outages and crashes.
//
// Bounds: the default search covers the 6 scenarios in init, with 2 or 3 entries and a bound of
// 2 ticks: 2,162,155 states and 372 MB with Spin 6.5.2. These searches also pass exhaustively:
//
//   -DSCENARIO=TIMED -DN=4                    8,956,960 states
//   -DSCENARIO=TIMED -DLAG=3                  2,329,513
//   -DSCENARIO=TIMED+PRUNING -DN=2            5,325,944
//   -DSCENARIO=TIMED+RIVALS -DN=2               329,364
//   -DSCENARIO=GAPS+PRUNING                  12,784,743
//   -DSCENARIO=GAPS+PRUNING+RIVALS -DN=2      4,496,523
//
// No search combines all features. TIMED+PRUNING with 3 entries has over 46 million states and is
// not searched to the end, although NO_FLOOR needs 3 entries to violate FENCE.
//
// Left out: Raft itself (there is one committed log), the leases of followers, clock drift,
// lowering or removing the bound, recording a seal in the Raft log, several groups, encryption,
// the contents of entries and images, and the new cluster. Reads and lists of the bucket are
// linearizable. Progress is checked as one fault-free continuation from every reachable state.
//
// The lease check and the answer are one step. -DSLOW_ANSWER separates them, and FENCE then fails
// under all rules: no lease can recall an answer that is on its way.

#ifndef N
#define N 3                 // log entries, at most 4
#endif
#ifndef LAG
#define LAG 2               // --archive-lag-max, in ticks; RESUMES needs at least 2
#endif

// Properties. -DONLY=FENCE checks just one.
#define CHAIN     1         // accepted objects never overlap, and none follows a seal
#define SUCCESSOR 2         // all promoted standbys form one cluster, from one state
#define FENCE     4         // no answer, task or step of the old cluster follows a promotion
#define LOSS      8         // lost acknowledgements span less than the bound; none if planned
#define STOPS     16        // a leader that reaches the bucket after a seal stops
#define RESUMES   32        // otherwise it serves again, without interruption
#define PROMOTES  64        // a standby reaches a seal without help from the old cluster
#ifndef ONLY
#define ONLY 127
#endif
#define check(property, holds) assert(!((ONLY) & property) || (holds))

// A scenario is a set of features. -DSCENARIO=TIMED+PRUNING checks that one instead of those in init.
#define GAPS      1
#define PRUNING   2
#define RIVALS    4         // a second standby
#define TIMED     8         // --archive-lag-max is set
#define RAISED    16        // the second leader has a larger bound
#define PLANNED   32        // a planned switch
#define has(feature) ((scenario & (feature)) != 0)

// A switch is 1 when it is given, and 0 otherwise.
#ifndef NO_GAP_OBJECT       // a gap is an object under the next name
#define NO_GAP_OBJECT 0
#endif
#ifndef NO_IMAGE_FIRST      // the image is complete before its gap object is created
#define NO_IMAGE_FIRST 0
#endif
#ifndef NO_IMAGE_IN_CHAIN   // an image counts only when the chain has reached its index
#define NO_IMAGE_IN_CHAIN 0
#endif
#ifndef NO_FLOOR            // an object counts only if the floor, read afterwards, is not above it
#define NO_FLOOR 0
#endif
#ifndef NO_SEAL_MEMBERS     // the seal names the new cluster and its members
#define NO_SEAL_MEMBERS 0
#endif
#ifndef NO_ACK_CHECK        // answers and tasks need the lease when they leave
#define NO_ACK_CHECK 0
#endif
#ifndef NO_STEP_CHECK       // so do effects without an entry: Swift steps, outgoing calls
#define NO_STEP_CHECK 0
#endif
#ifndef NO_OWN_CLOCK        // the lease runs from the node's own proposal, on its own clock
#define NO_OWN_CLOCK 0
#endif
#ifndef NO_RENEW_ALWAYS     // a renewal needs no lease
#define NO_RENEW_ALWAYS 0
#endif
#ifndef NO_RENEW_EARLY      // the interval of renewals is a fraction of the bound
#define NO_RENEW_EARLY 0
#endif
#ifndef NO_ARCHIVED_BOUND   // a standby takes the bound from the archive
#define NO_ARCHIVED_BOUND 0
#endif
#ifndef NO_STOP_ENTRY       // a planned switch stops the cluster by a log entry
#define NO_STOP_ENTRY 0
#endif
#ifndef SLOW_ANSWER
#define SLOW_ANSWER 0
#endif

// An object is its kind plus its last index; 0 is none. Its name is its first index.
#define ENTRIES   10
#define GAP       20
#define SEAL      30        // names both standbys
#define sealOf(c) (20 + 10 * c)     // names only standby c
#define kind(o)   (o / 10 * 10)
#define lastOf(o) (o % 10)
#define SIZE      (N + 3)   // index 0, and room for the entry of a progress check

byte scenario, entryMax = N;
bool done;                  // a progress check has ended this run

// The old cluster. Entry 0 is archived at the start.
byte leader, last, commit;
byte staleLast, staleCommit;    // leader 0's last surviving entry, and the commit index it knows
byte age[SIZE];             // ticks since the proposal
bool waiting[SIZE];         // a client or a poller waits for this entry
byte stopEntry;
bool refusing[2], drained;  // a planned switch without a stop entry
bool inTransit;             // an answer, with SLOW_ANSWER

// The bucket.
byte object[SIZE];
bool image[SIZE];
byte floorName = 1;         // with NO_FLOOR, only the pruner knows it
byte newFloor;              // chosen, and not yet written
byte lateName, lateObject;  // a write whose sender has given up

// Its clients: leaders 0 and 1, standbys 2 and 3.
byte next[4] = 1;
byte got[4];                // what is under the next name, before the floor check
byte seal[4];               // the seal that ended the client's chain
byte waited[4];             // ticks since then

// History, for the properties only.
byte accepted[SIZE];        // the object that covers this index
byte ackAge[SIZE];          // 1 + ticks since the acknowledgement
byte mustSurvive;           // the highest index that a promotion may not lose
byte successor;

hidden byte i, turn, sent, found, cluster;  // scratch, within one step

#define lesser(a, b) (a < b -> a : b)
#define bound(n)     (has(RAISED) -> LAG + n : LAG)
#define renewal      (NO_RENEW_EARLY -> LAG + 1 : 1)
#define running(n)   (n <= leader && !seal[n])
#define known(n)     (n == leader -> commit : staleCommit)
#define author(e)    (leader == 1 && e > staleLast)
#define archived(n)  (next[n] - 1)
#define basis(n)     (n == leader || NO_OWN_CLOCK -> archived(n) : lesser(archived(n), staleCommit))
#define leased(n)    (!has(TIMED) || age[basis(n)] < bound(n) && (NO_OWN_CLOCK || author(basis(n)) == n))
#define fenceWait(c) (NO_ARCHIVED_BOUND -> LAG : bound(author(archived(c))))
#define maySeal(c)   (!has(PLANNED) || drained || stopEntry && archived(c) >= stopEntry)

#define anyIndex(step) if :: step(1) :: step(2) :: step(3) :: step(4) fi

inline create(name, o) {
    if
    :: !object[name] -> object[name] = o; printf("log/%d = %d\n", name, o)
    :: else
    fi
}

// A write has no answer here. "Created" equals an immediate read; a lost answer, a later read.
// A delayed write equals a pause of its sender, unless the name is taken and pruned in between.
#define put(c, condition, o) \
    d_step { condition && !got[c] && (!object[next[c]] || has(PRUNING) && !lateName) -> sent = o; send(c) }
inline send(c) {
    if
    :: object[next[c]] -> lateName = next[c]; lateObject = sent
    :: else -> create(next[c], sent)
    fi
}

// Client c checks the floor, and then continues after the object that it has got.
inline advance(c) {
    if
    :: !NO_FLOOR && next[c] < floorName -> next[c] = floorName
    :: else ->
        printf("%d accepts log/%d = %d\n", c, next[c], got[c]);
        for (i : next[c] .. (got[c] >= SEAL -> SIZE - 1 : lastOf(got[c]))) {
            check(CHAIN, !accepted[i] || accepted[i] == got[c]);
            accepted[i] = got[c]
        }
        if
        :: got[c] >= SEAL -> seal[c] = got[c]
        :: c >= 2 && kind(got[c]) == GAP && !image[lastOf(got[c])]      // waits for the image
        :: else -> next[c] = lastOf(got[c]) + 1
        fi
    fi;
    got[c] = 0
}

// The floor check is a step of its own where the floor can move.
inline follow(c) {
    d_step { (c >= 2 || c <= leader) && !seal[c] && (got[c] || object[next[c]]) ->
        if
        :: got[c] -> advance(c)
        :: !got[c] && has(PRUNING) -> got[c] = object[next[c]]
        :: else -> got[c] = object[next[c]]; advance(c)
        fi }
}

// The name at which the log continues from image e; 0 if the image does not count.
inline locate(e, name) {
    name = (NO_IMAGE_IN_CHAIN -> e + 1 : 0);
    for (i : floorName .. e) {
        if
        :: lastOf(object[i]) >= e -> name = i
        :: else
        fi
    }
}

// Leader n answers a client, or hands out a task.
inline acknowledge(e) {
    d_step { e <= known(n) && waiting[e] && running(n) && author(e) == n && (leased(n) || NO_ACK_CHECK) ->
        printf("%d acknowledges entry %d\n", n, e);
        check(FENCE, !has(TIMED) || !successor);
        waiting[e] = false; ackAge[e] = 1; inTransit = SLOW_ANSWER;
        for (i : mustSurvive + 1 .. N) {
            mustSurvive = (ackAge[i] > (has(PLANNED) -> 0 : bound(n)) -> i : mustSurvive)
        }
        for (i : 1 .. mustSurvive) { ackAge[i] = 0 }
        check(LOSS, !successor || lastOf(successor) >= mustSurvive) }
}

// Leader n archives up to index e. It may find at any time that it lacks the entries.
#define unarchived(e) (e >= next[n] && e <= known(n) && running(n))
#define maySkip(e)    (has(GAPS) && unarchived(e) && (image[e] || NO_IMAGE_FIRST))
inline upload(e) {
    if
    :: put(n, unarchived(e), ENTRIES + e)
    :: put(n, !NO_GAP_OBJECT && maySkip(e), GAP + e)
    :: d_step { NO_GAP_OBJECT && maySkip(e) && !got[n] -> next[n] = e + 1; printf("%d skips to log/%d\n", n, e + 1) }
    :: d_step { has(GAPS | PRUNING) && e <= known(n) && running(n) && e >= floorName && !image[e] ->
        image[e] = true; printf("image %d\n", e) }
    fi
}

proctype Leader(byte n) provided (!done) {
end:do
    // Proposes a command or, when it refuses commands, a renewal.
    :: d_step { n == leader && running(n) && last < entryMax && (leased(n) || !NO_RENEW_ALWAYS) ->
        last++;
        waiting[last] = leased(n) && !refusing[n] && !stopEntry;
        printf("%d proposes entry %d\n", n, last) }
    :: d_step { n == leader && running(n) && commit < last -> commit++ }
    :: anyIndex(acknowledge)
    :: anyIndex(upload)
    :: follow(n)
    // Starts a Swift step or an outgoing call.
    :: d_step { has(TIMED) && running(n) && (leased(n) || NO_STEP_CHECK) -> check(FENCE, !successor) }
    // A planned switch.
    :: d_step { has(PLANNED) && n == leader && running(n) && last < entryMax && !stopEntry ->
        if
        :: NO_STOP_ENTRY -> refusing[n] = true
        :: else -> last++; stopEntry = last
        fi }
    :: d_step { n == leader && refusing[n] && archived(n) == last -> drained = true; printf("drained\n") }
    od
}

// Standby c starts from image e.
inline load(e) {
    d_step { image[e] && e >= next[c] && !seal[c] && !got[c] ->
        locate(e, found);
        if
        :: found > next[c] -> next[c] = found; printf("%d loads image %d\n", c, e)
        :: else
        fi }
}

proctype Standby(byte c) provided (!done) {
end:do
    :: follow(c)
    :: anyIndex(load)
    // Creates a seal. Standby 2 names both standbys, and standby 3 only itself.
    :: put(c, !seal[c] && maySeal(c), (c == 2 || NO_SEAL_MEMBERS -> SEAL : sealOf(c)) + archived(c))
    // Becomes a member of the new cluster.
    :: d_step { (kind(seal[c]) == SEAL || kind(seal[c]) == sealOf(c)) && (!has(TIMED) || waited[c] >= fenceWait(c)) ->
        printf("%d is promoted at index %d\n", c, archived(c));
        cluster = (NO_SEAL_MEMBERS -> sealOf(c) + archived(c) : seal[c]);
        check(SUCCESSOR, !successor || successor == cluster);
        check(LOSS, archived(c) >= mustSurvive);
        successor = cluster }
    od
}

// The pruner decides to keep image e, unless it sees a seal.
inline keep(e) {
    d_step { image[e] && !newFloor ->
        locate(e, newFloor);
        for (i : 1 .. N + 1) { newFloor = (object[i] >= SEAL || newFloor <= floorName -> 0 : newFloor) }
        skip }
}

inline prune(name) {
    d_step { name < floorName && object[name] -> object[name] = 0; printf("log/%d is pruned\n", name) }
}

proctype Pruner() provided (!done) {
end:do
    :: anyIndex(keep)
    :: d_step { newFloor ->
        for (i : 1 .. newFloor - 1 - NO_IMAGE_IN_CHAIN) { image[i] = false }
        floorName = newFloor; newFloor = 0 }
    :: anyIndex(prune)
    od
}

proctype Environment() provided (!done) {
end:do
    :: d_step { lateName && !object[lateName] -> create(lateName, lateObject); lateName = 0; lateObject = 0 }
    :: d_step { inTransit -> check(FENCE, !has(TIMED) || !successor); inTransit = false }
    :: d_step { has(TIMED) ->
        for (i : 0 .. last) {
            age[i] = lesser(age[i] + 1, bound(1));
            ackAge[i] = (ackAge[i] -> lesser(ackAge[i], bound(1)) + 1 : 0)
        }
        for (i : 2 .. 3) { waited[i] = (seal[i] -> lesser(waited[i] + 1, bound(1)) : 0) }
        printf("tick\n") }
    // An election. Uncommitted entries may be lost.
    :: atomic { leader == 0 ->
        do
        :: last > commit ->
            age[last] = 0; waiting[last] = false;
            stopEntry = (stopEntry == last -> 0 : stopEntry);
            last--
        :: break
        od;
        leader = 1; staleLast = last; staleCommit = commit;
        if
        :: next[1] = next[0]
        :: skip             // no heartbeat has brought the archived index
        fi;
        printf("1 leads, from log/%d\n", next[1]);
        // After a restart of all nodes, ClusterClock may resume at the newest time in the log.
        if
        :: NO_OWN_CLOCK && has(TIMED) -> seal[0] = SEAL; age[last] = 0; printf("cluster time has stood still\n")
        :: skip
        fi }
    od
}

// Client c works without faults: it writes o under each next name while the condition holds.
inline work(c, condition, o) {
    for (turn : 0 .. SIZE) {
        if
        :: !seal[c] && got[c] -> advance(c)
        :: !seal[c] && !got[c] && (condition) -> create(next[c], o); got[c] = object[next[c]]; advance(c)
        :: else -> break
        fi
    }
}

// Ends the run. Clearing the variables keeps the number of final states small.
inline finish() {
    for (i : 0 .. SIZE - 1) { age[i] = 0; waiting[i] = 0; object[i] = 0; image[i] = 0; accepted[i] = 0; ackAge[i] = 0 }
    for (i : 0 .. 3) { next[i] = 0; got[i] = 0; seal[i] = 0; waited[i] = 0 }
    done = true
}

proctype Progress() provided (!done) {
end:if
    :: d_step { !has(PLANNED) -> printf("the faults end\n");
        commit = last;
        work(leader, next[leader] <= commit, ENTRIES + commit);
        last = last + (leased(leader) || !NO_RENEW_ALWAYS);
        commit = last;
        work(leader, next[leader] <= commit, ENTRIES + commit);
        age[last] = age[last] + renewal;
        check(STOPS, seal[leader] || !seal[2] && !seal[3]);
        check(RESUMES, seal[leader] || archived(leader) == commit && leased(leader));
        finish() }
    :: d_step { !has(PLANNED) -> printf("the old cluster is lost\n");
        work(2, true, SEAL + archived(2));
        check(PROMOTES, seal[2]);
        finish() }
    fi
}

init {
    atomic {
#ifdef SCENARIO
        scenario = SCENARIO;
#else
        if
        :: scenario = TIMED
        :: scenario = GAPS + RIVALS
        :: scenario = PRUNING
        :: scenario = PLANNED
        :: scenario = GAPS + PRUNING; entryMax = N - 1
        :: scenario = TIMED + RAISED + GAPS; entryMax = N - 1
        fi;
#endif
        // Where acknowledgements do not matter, both leaders know the whole log.
        last = (has(TIMED | PLANNED) -> 0 : entryMax); commit = last;
        run Leader(0); run Leader(1); run Standby(2); run Environment(); run Progress();
        if
        :: has(RIVALS) -> run Standby(3)
        :: else
        fi;
        if
        :: has(PRUNING) -> run Pruner()
        :: else
        fi
    }
}
