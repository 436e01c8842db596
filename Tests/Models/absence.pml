// A cluster that is replaced while it is absent, and a switch that waits for no lease. It extends fence.pml, whose chain it takes
// as given. Change a rule here before you change it in SealWatch, LogWriter or LeaseHolders.
//
// rules: NO_LOOK NO_FRESH_LOOK NO_MEMORY NO_CONFIRMATION
//
// Modelled: 2 nodes that freeze or restart at any time, also during a request; an archive that vanishes for them; a promotion after
// all have been absent, after their leases, or after a stop entry. Left out: a look that fails, after which a node without a bound
// serves; the moment between a group's first upload and the entry that remembers it.

#ifndef NO_LOOK             // a node without a bound looks for a seal after an absence
#define NO_LOOK 0
#endif
#ifndef NO_FRESH_LOOK       // a look from before the absence does not count
#define NO_FRESH_LOOK 0
#endif
#ifndef NO_MEMORY           // a vanished archive gives no lease
#define NO_MEMORY 0
#endif
#ifndef NO_CONFIRMATION     // a planned switch skips the wait only if each node with a lease has confirmed the stop
#define NO_CONFIRMATION 0
#endif

bool bounded, sealed, vanished, stopEntry, promoted;
bool absent[2], stopped[2], mayServe[2];
bool sawNoSeal[2];          // an answer of the store is on its way

#define harmless(n) (stopped[n] || !mayServe[n])

proctype Node(byte n) {
end:do
    :: d_step { !absent[n] -> absent[n] = true }
    :: d_step { absent[n] ->
        absent[n] = false;
        mayServe[n] = mayServe[n] && (bounded || NO_LOOK);
        sawNoSeal[n] = sawNoSeal[n] && NO_FRESH_LOOK }
    :: d_step { !absent[n] && !bounded -> sawNoSeal[n] = !sealed; stopped[n] = stopped[n] || sealed }
    :: d_step { !absent[n] && sawNoSeal[n] -> sawNoSeal[n] = false; mayServe[n] = true }
    // A renewal is archived, or a lease ends.
    :: d_step { !absent[n] && bounded && !stopEntry && (vanished -> NO_MEMORY : !sealed) -> mayServe[n] = true }
    :: d_step { bounded -> mayServe[n] = false }
    :: d_step { !absent[n] && stopEntry -> stopped[n] = true }
    :: d_step { !absent[n] && !harmless(n) -> assert(!promoted) }
    od
}

proctype Operator() {
end:do
    :: d_step { !bounded && absent[0] && absent[1] -> sealed = true; promoted = true }
    :: d_step { bounded -> sealed = true }
    :: d_step { bounded && sealed && !mayServe[0] && !mayServe[1] -> promoted = true }
    :: d_step { bounded -> vanished = !vanished }
    :: d_step { bounded -> stopEntry = true }
    :: d_step { stopEntry && (NO_CONFIRMATION || harmless(0) && harmless(1)) -> sealed = true; promoted = true }
    od
}

init {
    atomic {
        if
        :: bounded = true
        :: skip
        fi;
        run Node(0); run Node(1); run Operator()
    }
}
