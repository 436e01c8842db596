// The deletion of abandoned images, as a model for Spin. Change a rule here before you change it in AbandonedImages.swift.
//
// rules: NO_WRITER_CLAIM NO_SWEEPER_CLAIM NO_CLAIM_MEMORY
//
// Modelled: one image of 2 parts above the floor, its writer, and another sweeper. The writer may give up at any step, and then
// sweeps, too. Its manifest may arrive long after that. fence.pml relies on the result: an image with a manifest has all parts.

mtype = { FREE, COMPLETE, ABANDONED };
mtype claim = FREE;
bool part[2], manifest, manifest_is_sent;

inline take(wish) { d_step { claim = (claim == FREE -> wish : claim) } }

inline sweep(needs_claim) {
    if
    :: manifest
    :: else ->
        if
        :: needs_claim -> take(ABANDONED)
        :: else
        fi;
        if
        :: !needs_claim || claim == ABANDONED -> part[0] = false; part[1] = false
        :: else
        fi
    fi
}

active proctype writer() {
    bool has_claimed;
    part[0] = true;
    if
    :: true
    :: part[1] = true;
#ifndef NO_CLAIM_MEMORY
        has_claimed = true;
#endif
#ifndef NO_WRITER_CLAIM
        take(COMPLETE);
#endif
        if
        :: claim != ABANDONED -> manifest_is_sent = true
        :: true
        fi
    fi;
    sweep(has_claimed)
}

active proctype sweeper() {
#ifdef NO_SWEEPER_CLAIM
    sweep(false)
#else
    sweep(true)
#endif
}

active proctype network() {
end: manifest_is_sent -> manifest = true
}

active proctype monitor() { assert(!manifest || (part[0] && part[1])) }
