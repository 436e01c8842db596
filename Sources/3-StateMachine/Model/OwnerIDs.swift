import RaftoralBase

// The owner of a Swift run is a node, a worker, or a queue in which the run waits for a worker. Each kind has its range of ids.
extension NodeID {
    private static var firstQueue: UInt64 { 1 << 61 }
    private static var firstWorker: UInt64 { 1 << 62 }

    /// The worker that this log entry has registered.
    package init(worker index: LogIndex) { self.init(rawValue: Self.firstWorker | index.rawValue) }

    /// The queue of the runs of one code that have lost so many workers. Code 0: no worker has had it.
    package init(queue code: UInt64, lossCount: UInt32) {
        self.init(rawValue: Self.firstQueue | code << 4 | UInt64(min(lossCount, 15)))
    }

    /// Stands for the queue of a run's code, which the engine finds.
    package static var anyWorker: NodeID { NodeID(queue: 0, lossCount: 0) }

    package var isNode: Bool { rawValue < Self.firstQueue }
    package var isQueue: Bool { !isNode && !isWorker }
    package var isWorker: Bool { rawValue >= Self.firstWorker }

    /// The entry that has registered a worker.
    package var registration: LogIndex { LogIndex(rawValue & ~Self.firstWorker) }
    package var queuedCode: UInt64 { (rawValue & ~Self.firstQueue) >> 4 }
    package var queuedLossCount: UInt32 { UInt32(rawValue & 15) }

    /// The number of a node, or the key by which lists of workers show a worker.
    package var ownerName: String { isNode ? "\(self)" : isWorker ? "swift-\(registration)" : "none" }
    package var ownerTitle: String {
        isNode ? "node \(self)" : isWorker ? "worker \(ownerName)" : "none (in the queue of its workers)"
    }
}
