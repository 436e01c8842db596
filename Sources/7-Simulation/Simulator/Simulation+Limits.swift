import RaftoralBase

extension Simulation {
    /// Small, so that snapshots, segments and windows come to their ends often.
    package func limits(of slot: Int) -> Limits {
        var limits = Limits()
        limits.log.segmentByteCount = 64 << 10
        limits.log.recordByteCountMax = 32 << 10
        limits.log.batchByteCountMax = 32 << 10
        limits.log.fillByteCount = 16 << 10
        limits.log.reserveByteCount = 16 << 10
        if profile.weights[.allDisksFull, default: 0] > 0 {
            // The reserve of a disk is 4 times that of the log, and must have space for the journal of a store.
            (limits.log.segmentByteCount, limits.log.fillByteCount) = (256 << 10, 256 << 10)
            limits.log.reserveByteCount = 256 << 10
        }
        limits.log.snapshotByteCountMax = 16 << 20
        if slot % 2 == 1 { limits.wire.bulkByteCountPerTurnMax = 4 << 10 }
        limits.raft.messageByteCountMax = 16 << 10
        limits.raft.tickMilliseconds = profile.tickMilliseconds
        limits.raft.electionTicks = Int(max(6, 600 / profile.tickMilliseconds))
        limits.raft.committedByteCountPerReadyMax = 4 << 10
        limits.node.appliedByteCountPerTurnMax = 8 << 10
        limits.node.appliedEntryCountPerTurnMax = 16
        limits.node.replayedStoreEntryCount = max(1, profile.snapshotEntryCount / 4)
        limits.node.idleStoreEntryCount = max(1, profile.snapshotEntryCount / 2)
        limits.node.storeEntryCount = profile.snapshotEntryCount
        limits.node.unstoredEntryCountMax = 4 * profile.snapshotEntryCount
        limits.node.keptEntryCount = profile.keptEntryCount
        // Whoever joins under load finds that the log in memory has gone on.
        limits.node.imageHeldEntryCountMax = profile.keptEntryCount
        limits.node.imagePieceByteCount = 16 << 10
        limits.node.imageBytesPerSecondMax = 1 << 20
        limits.workflow.payloadByteCountMax = 16 << 10
        limits.workflow.variableValueByteCountMax = 16 << 10
        limits.workflow.historyByteCountPerRunMax = 64 << 10
        limits.workflow.stateByteCountMax = 8 << 20
        limits.workflow.endedByteCountMax = 4 << 20
        limits.workflow.retentionMillisecondsMin = RetentionExercise.retentionMillisecondsMin
        limits.node.resetPieceByteCount = 1 << 10
        if options.hasTightLimits {
            limits.workflow.executingRunCountMax = options.plan == nil ? 2 : 1
            limits.workflow.endedByteCountMax += slot
        }
        limits.state.cacheByteCount = 1 << 20
        limits.state.journalByteCountMax = 256 << 10
        // What a node has in memory is its own matter, so each has another cache. Most are tiny.
        var cache = SeededRandom(seed: options.seed &+ UInt64(slot))
        guard options.variesCaches, cache.draw(0...3) > 0 else { return limits }
        limits.workflow.cachedRunCountMax = cache.pick([0, 1, 4, 16]) ?? 0
        limits.workflow.cachedHistoryByteCountMax = cache.pick([0, 500, 4_000]) ?? 0
        limits.node.queuedTaskCountPerQueueMax = cache.pick([1, 2, 8]) ?? 1
        return limits
    }
}
