import RaftoralBase

// One bug for each rule of decision 30.
extension InjectedBug {
    static let ofFounding: [InjectedBug] = [
        foundingBug("an empty answer counts as a promise", .foundsWithoutPromises, .rivalRosters),
        foundingBug("a restart forgets the promise", .forgetsPromise, .rivalRosters),
        foundingBug("a promise may change to any roster", .promisesAnyRoster, .rivalRosters),
        foundingBug("any founder is followed", .followsAnyFounder, .leftBehind),
        foundingBug("those that answer found a cluster", .foundsWithAnyPeers, .partitionedStart),
        foundingBug("calling members do not stop a founder", .ignoresCallingMembers, .outgrown),
        foundingBug("a promise never changes", .keepsFirstPromise, .lossWhileFounding, EqualNodes.settlingRule),
        foundingBug(
            "a successor votes beside the former member", .promotesBesideFormer, .lossWhileReplacing,
            EqualNodes.settlingRule),
        foundingBug(
            "a node takes the streams for another one", .takesStreamsOfFormer, .staleName,
            EqualNodes.settlingRule),
        foundingBug("non-voters are promoted", .promotesNonVoters, .lossWhileReplacing, EqualNodes.nonVoterRule),
        foundingBug(
            "calling members do not stop --bootstrap", .ignoresCallingMembers, .secondBootstrap, EqualNodes.guardRule),
        foundingBug("a restart forgets the calling members", .forgetsClaim, .secondBootstrap, EqualNodes.guardRule),
        foundingBug("moved nodes do not search", .searchesNoMembers, .allMoved, EqualNodes.settlingRule),
        foundingBug("a member hides where the others are", .listsNoContacts, .allMoved, EqualNodes.settlingRule),
        foundingBug("a copy asks only old addresses", .shakesHandsAtOldAddresses, .allMoved, EqualNodes.copyRule),
        foundingBug("a restart forgets which peers are members", .forgetsMetPeers, .lostFirstVolume),
        foundingBug("a joiner hides its callers", .listsOnlyKnownMembers, .movedWhileJoining, EqualNodes.settlingRule),
    ]

    private static func foundingBug(
        _ name: String, _ mistake: InjectedBugs.Kind, _ story: FoundingStory, _ rule: String = EqualNodes.oneClusterRule
    ) -> InjectedBug {
        var bug = bug("equal nodes: \(name)", seeds: 6, [:]) { ($0.onlyFounding, $0.bugs) = (story, [mistake]) }
        bug.rule = rule
        return bug
    }
}
