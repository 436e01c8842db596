/// Relations between limits that do not hold.
public struct LimitViolation: Error, Sendable, CustomStringConvertible {
    public var description: String

    package init(description: String) { self.description = description }
}

extension Limits {
    /// Throws the first relation that does not hold.
    public func validate() throws(LimitViolation) {
        func check(_ holds: Bool, _ relation: String) throws(LimitViolation) {
            if !holds { throw LimitViolation(description: "limits contradict each other: \(relation)") }
        }
        try check(raft.tickMilliseconds > 0, "raft.tickMilliseconds > 0")
        try check(raft.heartbeatTicks > 0, "raft.heartbeatTicks > 0")
        // A verdict that comes too late for the start would still be found, but only once the node takes part.
        try check(
            node.instanceProbeMilliseconds < node.handshakeTimeoutMilliseconds,
            "node.instanceProbeMilliseconds < node.handshakeTimeoutMilliseconds")
        try check(raft.electionTicks > 2 * raft.heartbeatTicks, "raft.electionTicks > 2 × raft.heartbeatTicks")
        try check(
            raft.messageByteCountMax <= UInt64(wire.messageByteCountMax) / 2,
            "raft.messageByteCountMax ≤ wire.messageByteCountMax / 2")
        try check(
            UInt64(workflow.payloadByteCountMax) < log.recordByteCountMax,
            "workflow.payloadByteCountMax < log.recordByteCountMax")
        try check(
            workflow.payloadByteCountMax < wire.messageByteCountMax,
            "workflow.payloadByteCountMax < wire.messageByteCountMax")
        try check(
            workflow.variableValueByteCountMax < wire.messageByteCountMax,
            "workflow.variableValueByteCountMax < wire.messageByteCountMax")
        try check(
            log.batchByteCountMax + log.recordByteCountMax <= log.segmentByteCount,
            "log.batchByteCountMax + log.recordByteCountMax ≤ log.segmentByteCount")
        // The active one, and one before it that groups in use go through.
        try check(log.segmentCountMax >= 2, "log.segmentCountMax ≥ 2")
        // So much is always filled ahead, as long as the disk has room.
        try check(log.reserveByteCount <= log.fillByteCount, "log.reserveByteCount ≤ log.fillByteCount")
        try check(
            UInt64(workflow.originWindowCountMax) > UInt64(node.pendingProposalCountMax),
            "workflow.originWindowCountMax > node.pendingProposalCountMax")
        try check(
            (1..<1_000_000).contains(node.clockSlewPartsPerMillionMax),
            "0 < node.clockSlewPartsPerMillionMax < 1000000")
        try check(
            workflow.payloadByteCountMax < workflow.historyByteCountPerRunMax,
            "workflow.payloadByteCountMax < workflow.historyByteCountPerRunMax")
        try check(
            workflow.historyByteCountPerRunMax < workflow.endedByteCountMax,
            "workflow.historyByteCountPerRunMax < workflow.endedByteCountMax")
        try check(
            workflow.endedByteCountMax < workflow.stateByteCountMax,
            "workflow.endedByteCountMax < workflow.stateByteCountMax")
        // Those that are never forgotten leave room for as many as are forgotten at once.
        try check(
            workflow.rememberedRequestCountMax
                <= workflow.rememberedRequestByteCountMax / WorkflowLimits.rememberedRequestByteCount
                - WorkflowLimits.forgottenRequestCount,
            "workflow.rememberedRequestCountMax ≤ workflow.rememberedRequestByteCountMax / 56 - 1024")
        try check(
            UInt64(workflow.stateByteCountMax) < log.snapshotByteCountMax,
            "workflow.stateByteCountMax < log.snapshotByteCountMax")
        try check(
            wire.streamWindowByteCount >= 65_535 && wire.connectionWindowByteCount >= wire.streamWindowByteCount,
            "65535 ≤ wire.streamWindowByteCount ≤ wire.connectionWindowByteCount")
        try check(
            wire.inboundByteCountPerConnectionMax >= wire.messageByteCountMax + Int(wire.connectionWindowByteCount),
            "wire.inboundByteCountPerConnectionMax ≥ wire.messageByteCountMax + wire.connectionWindowByteCount")
        try check(
            wire.headerBlockByteCountMax >= wire.headerListByteCountMax,
            "wire.headerBlockByteCountMax ≥ wire.headerListByteCountMax")
        try check(
            wire.outboundByteCountPerConnectionMax >= wire.streamOutputByteCountMax
                && wire.outboundByteCountMax >= wire.outboundByteCountPerConnectionMax,
            "wire.streamOutputByteCountMax ≤ wire.outboundByteCountPerConnectionMax ≤ wire.outboundByteCountMax")
        try check(
            wire.streamOutputByteCountMax >= wire.messageByteCountMax + wire.streamOutputHighWatermarkByteCount,
            "wire.streamOutputByteCountMax ≥ wire.messageByteCountMax + wire.streamOutputHighWatermarkByteCount")
        try check(
            wire.reservedCallByteCount >= wire.headerListByteCountMax + WireLimits.callOverheadByteCount,
            "wire.reservedCallByteCount ≥ wire.headerListByteCountMax + 2 KiB")
        try check(wire.unreadAnswerByteCountMax > 0, "wire.unreadAnswerByteCountMax > 0")
        try check(wire.bulkByteCountPerTurnMax > 0, "wire.bulkByteCountPerTurnMax > 0")
        try check(wire.inflatedByteCountPerTurnMax > 0, "wire.inflatedByteCountPerTurnMax > 0")
        try check(
            wire.reconnectBackoffMillisecondsMin > 0
                && wire.reconnectBackoffMillisecondsMin <= wire.reconnectBackoffMillisecondsMax,
            "0 < wire.reconnectBackoffMillisecondsMin ≤ wire.reconnectBackoffMillisecondsMax")
        try check(
            raft.committedByteCountPerReadyMax > 0
                && raft.committedByteCountPerReadyMax <= node.appliedByteCountPerTurnMax,
            "0 < raft.committedByteCountPerReadyMax ≤ node.appliedByteCountPerTurnMax")
        try check(node.appliedEntryCountPerTurnMax > 0, "node.appliedEntryCountPerTurnMax > 0")
        try check(node.replayedStoreEntryCount > 0, "node.replayedStoreEntryCount > 0")
        try check(node.idleStoreEntryCount > 0, "node.idleStoreEntryCount > 0")
        try check(node.keptEntryCount < node.storeEntryCount, "node.keptEntryCount < node.storeEntryCount")
        try check(
            node.storeEntryCount <= node.unstoredEntryCountMax && node.storeByteCount <= node.unstoredByteCountMax,
            "node.storeEntryCount ≤ node.unstoredEntryCountMax, node.storeByteCount ≤ node.unstoredByteCountMax")
        try check(node.voterCountMax > 0, "node.voterCountMax > 0")
        // A learner with a full window is as near as one gets under load.
        try check(
            node.caughtUpByteCount >= raft.inflightByteCountMax,
            "node.caughtUpByteCount ≥ raft.inflightByteCountMax")
        try check(node.freshContactHeartbeatCount > 1, "node.freshContactHeartbeatCount > 1")
        try check(
            node.silentVoterMilliseconds > node.ownerFailureMilliseconds,
            "node.silentVoterMilliseconds > node.ownerFailureMilliseconds")
        try check(node.repeatedOwnerFailureFactor > 0, "node.repeatedOwnerFailureFactor > 0")
        try check(
            node.repeatedOwnerFailureMillisecondsMax >= node.ownerFailureMilliseconds,
            "node.repeatedOwnerFailureMillisecondsMax ≥ node.ownerFailureMilliseconds")
        try check(
            node.unseenMemberMilliseconds > node.proposalTimeoutMilliseconds,
            "node.unseenMemberMilliseconds > node.proposalTimeoutMilliseconds")
        try check(
            raft.inflightByteCountMax <= UInt64(node.peerQueueByteCountMax) / 4,
            "raft.inflightByteCountMax ≤ node.peerQueueByteCountMax / 4")
        try check(
            node.peerQueueByteCountMax + wire.messageByteCountMax <= wire.streamOutputByteCountMax,
            "node.peerQueueByteCountMax + wire.messageByteCountMax ≤ wire.streamOutputByteCountMax")
        try check(
            node.backupPieceByteCount > 0 && node.backupPieceByteCount + (64 << 10) <= wire.messageByteCountMax,
            "0 < node.backupPieceByteCount + 64 KiB ≤ wire.messageByteCountMax")
        try check(node.backupBytesPerSecondMax > 0, "node.backupBytesPerSecondMax > 0")
        try check(
            node.imagePieceByteCount > 0 && node.imagePieceByteCount + (64 << 10) <= wire.messageByteCountMax,
            "0 < node.imagePieceByteCount + 64 KiB ≤ wire.messageByteCountMax")
        try check(node.imageReaderCountMax > 0, "node.imageReaderCountMax > 0")
        try check(
            node.imageIdleMilliseconds >= node.imagePieceTimeoutMilliseconds,
            "node.imageIdleMilliseconds ≥ node.imagePieceTimeoutMilliseconds")
        try check(node.imageBytesPerSecondMax > 0, "node.imageBytesPerSecondMax > 0")
        // Room for what is around a command: identifiers, and the message of the entry that carries it.
        let around = 64 << 10
        try check(
            workflow.payloadByteCountMax + around <= node.commandByteCountMax,
            "workflow.payloadByteCountMax + 64 KiB ≤ node.commandByteCountMax")
        try check(
            workflow.variableValueByteCountMax + around <= node.commandByteCountMax,
            "workflow.variableValueByteCountMax + 64 KiB ≤ node.commandByteCountMax")
        try check(
            node.commandByteCountMax + around <= wire.messageByteCountMax,
            "node.commandByteCountMax + 64 KiB ≤ wire.messageByteCountMax")
        try check(reactor.readBufferByteCount > 0, "reactor.readBufferByteCount > 0")
        try check(reactor.acceptCountPerTurnMax > 0, "reactor.acceptCountPerTurnMax > 0")
        try check(reactor.jobCountPerTurnMax > 0, "reactor.jobCountPerTurnMax > 0")
        // One may be held up by a slow disk for long.
        try check(reactor.workThreadCountMax > 1, "reactor.workThreadCountMax > 1")
        try check(reactor.stepThreadCountMax > 0, "reactor.stepThreadCountMax > 0")
        try check(reactor.blockedLoopMilliseconds > 0, "reactor.blockedLoopMilliseconds > 0")
        // Without them the log could not begin its next file.
        try check(reactor.reservedDescriptorCount > 0, "reactor.reservedDescriptorCount > 0")
        try check(wire.idleSearchCountMax > 0, "wire.idleSearchCountMax > 0")
        // The last lines have to fit when everything before them still waits.
        try check(telemetry.outputReserveByteCount > 0, "telemetry.outputReserveByteCount > 0")
        try check(admin.connectionCountMax > 0, "admin.connectionCountMax > 0")
        try check(admin.connectionMemoryByteCount >= 4 << 10, "admin.connectionMemoryByteCount ≥ 4 KiB")
    }
}
