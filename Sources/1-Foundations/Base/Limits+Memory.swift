extension Limits {
    /// Sizes the caches for a node that is to take about so much memory, at least `memoryByteCountMin`.
    public mutating func fit(memoryByteCount: Int) {
        let defaults = Limits()
        // The program, the entries on their way and the batches of the store do not shrink.
        let fixed = Self.memoryByteCountMin / 4 * 3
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
    }
}
