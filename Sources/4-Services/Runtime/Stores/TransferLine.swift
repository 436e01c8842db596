import RaftoralBase

/// Bounds the transfers of one runtime. Each attempt takes its turn, so a value that is missing for good holds up no others. Confined
/// to the loop.
final class TransferLine {
    /// The transfers of large values that a Swift node or worker makes at a time, for each group. Others wait.
    static let swiftTransferCountMax = 16
    /// Their bytes. A single one may exceed them.
    static let transferredByteCountMax = 256 << 20

    private var count = 0
    private var byteCount = 0
    private var waiting: Deque<(byteCount: Int, resume: (()) -> Void)> = []

    func inTurn<Output>(byteCount own: Int, _ transfer: () async -> Output) async -> Output {
        await completed { resume in
            waiting.append((own, resume))
            admit()
        }
        defer {
            count -= 1
            byteCount -= own
            admit()
        }
        return await transfer()
    }

    private func admit() {
        while let next = waiting.first, count < Self.swiftTransferCountMax,
            count == 0 || byteCount + next.byteCount <= Self.transferredByteCountMax
        {
            waiting.removeFirst()
            count += 1
            byteCount += next.byteCount
            next.resume(())
        }
    }
}
