// Level 9: the same protections wherever time goes back.
extension Rules {
    /// After a restore, a promotion or a recovery, revisions follow the time. Before: those of lost writes were given out again.
    var skipsLostRevisions: Bool { isLevel9 }
    /// An attempt from before a rewind, or from an imported copy, is in doubt. Before: it waited normally for its timeout.
    var doubtsAttempts: Bool { isLevel9 }
}
