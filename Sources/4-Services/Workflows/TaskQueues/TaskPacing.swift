import RaftoralEngine

/// Lets the large tasks of a queue leave a few at a time, so that their answers fill neither a turn nor the node's memory.
struct TaskPacing {
    /// The large tasks of one queue that are being handed out at the same time.
    static let flyingTaskByteCountMax = 8 << 20
    /// A task up to this size does not count as large.
    static let smallTaskByteCountMax = 64 << 10
    /// The polls that a queue tries in one go to find a worker that reads its responses.
    static let triedPollCountMax = 64
    /// A queue that holds tasks back for their size, or for unread responses, tries again after this time.
    static let pacingMilliseconds: UInt64 = 5

    private var flyingByteCount = 0
    private var recentByteCount: Int?

    var hasRoom: Bool { flyingByteCount < Self.flyingTaskByteCountMax }

    /// Returns what the task counts as until `end`. Its exact size is known only once it is handed out.
    /// - Parameter run: nil if it is not in memory.
    mutating func begin(_ run: Execution?, sendsHistory: Bool) -> Int {
        var byteCount = min(run?.history.byteCount ?? .max, Execution.pageByteCountMax)
        if run == nil || !sendsHistory { byteCount = min(byteCount, recentByteCount ?? .max) }
        guard byteCount > Self.smallTaskByteCountMax else { return 0 }
        flyingByteCount += byteCount
        return byteCount
    }

    mutating func end(_ byteCount: Int) { flyingByteCount -= byteCount }

    mutating func didAnswer(byteCount: Int) { recentByteCount = max(byteCount, (recentByteCount ?? 0) / 2) }
}
