extension Limits {
    /// The program, the entries on their way and the batches of the store do not shrink.
    private static let fixedByteCount = memoryByteCountMin / 4 * 3

    /// The memory for which the cache of runs is sized, in whole MiB: the inverse of `fit`.
    package var memoryByteCount: Int {
        let share = Double(workflow.cacheByteCountMax) / Double(WorkflowLimits().cacheByteCountMax)
        let bytes = Double(Self.fixedByteCount) + share * Double(Self.memoryByteCountDefault - Self.fixedByteCount)
        return Int((min(max(bytes, 0), 0x1p60) / 0x1p20).rounded()) << 20
    }

    /// Sizes the caches and the buffers for a node that is to take about so much memory, at least `memoryByteCountMin`.
    public mutating func fit(memoryByteCount: Int) {
        let defaults = Limits()
        let fixed = Self.fixedByteCount
        let share = Double(max(memoryByteCount, Self.memoryByteCountMin) - fixed)
        func scaled(_ value: Int) -> Int { Int(Double(value) * share / Double(Self.memoryByteCountDefault - fixed)) }
        workflow.cacheByteCountMax = scaled(defaults.workflow.cacheByteCountMax)
        workflow.cachedRunCountMax = scaled(defaults.workflow.cachedRunCountMax)
        state.cacheByteCount = scaled(defaults.state.cacheByteCount)
        node.queuedTaskCountMax = scaled(defaults.node.queuedTaskCountMax)
        guard memoryByteCount < Self.memoryByteCountDefault else { return }
        wire.largeRequestByteCountMax = max(4 << 20, scaled(defaults.wire.largeRequestByteCountMax))
        node.keptByteCount = UInt64(scaled(Int(defaults.node.keptByteCount)))
        node.imageHeldByteCountMax = node.keptByteCount
        node.storeByteCount = max(4 << 20, UInt64(scaled(Int(defaults.node.storeByteCount))))
        node.unstoredByteCountMax = max(32 << 20, UInt64(scaled(Int(defaults.node.unstoredByteCountMax))))
        fitCalls(memoryByteCount: max(memoryByteCount, Self.memoryByteCountMin))
    }

    /// What callers can make a node hold shrinks in proportion to its memory.
    private mutating func fitCalls(memoryByteCount: Int) {
        let defaults = Limits()
        let limits: [WritableKeyPath<Limits, Int>] = [
            \.wire.openCallByteCountMax, \.wire.inboundByteCountMax, \.wire.outboundByteCountMax,
            \.node.pendingProposalByteCountMax, \.node.pendingQueryByteCountMax,
        ]
        for limit in limits {
            self[keyPath: limit] = defaults[keyPath: limit] * memoryByteCount / Self.memoryByteCountDefault
        }
        wire.outboundByteCountPerConnectionMax = min(wire.outboundByteCountPerConnectionMax, wire.outboundByteCountMax)
    }
}
