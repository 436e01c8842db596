import RaftoralBase
import RaftoralRaft

extension RaftConfiguration {
    init(id: NodeID, applied: LogIndex, limits: RaftLimits, random: SeededRandom) {
        self.init(id: id, electionTicks: limits.electionTicks, heartbeatTicks: limits.heartbeatTicks, random: random)
        self.applied = applied
        asyncStorageWrites = true
        messageByteCountMax = limits.messageByteCountMax
        committedByteCountPerReadyMax = limits.committedByteCountPerReadyMax
        uncommittedByteCountMax = limits.uncommittedByteCountMax
        inflightMessageCountMax = limits.inflightMessageCountMax
        inflightByteCountMax = limits.inflightByteCountMax
        checkQuorum = true
        preVote = true
        omitsCommitMessages = true
        stepDownOnRemoval = true
    }
}

extension Message {
    /// A storage message carries a hard state when any of its three numbers is set.
    var hardStateToWrite: HardState? {
        let state = HardState(term: term, vote: vote, commit: commit)
        return state.isEmpty ? nil : state
    }

    /// Of a storage message without entries: its hard state, if it has one.
    var withoutResponses: Message? {
        guard hardStateToWrite != nil else { return nil }
        var message = self
        message.responses = []
        return message
    }

    /// Of a storage message without entries: its responses, if it has any.
    var withoutHardState: Message? {
        guard !responses.isEmpty else { return nil }
        var message = self
        (message.term, message.vote, message.commit) = (0, .none, 0)
        return message
    }
}
