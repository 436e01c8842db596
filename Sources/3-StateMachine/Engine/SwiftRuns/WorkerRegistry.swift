import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel

/// The Swift workers of a group's namespaces, and their code. It also keeps code that no worker has any more, so that its runs
/// wait for a worker instead of being refused. A split copies it, and so a worker keeps its runs in the new group.
package struct WorkerRegistry {
    /// Swift workers of one namespace in a group, with those that have ended a moment ago.
    package static let swiftWorkerCountPerNamespaceMax = 256
    /// Swift workers of all namespaces of a group.
    package static let swiftWorkerCountMax = 1_024
    /// Versions of workflows that the Swift workers of one namespace have together.
    package static let workerCodeCountPerNamespaceMax = 1_024
    /// Versions of workflows that the Swift workers of a group have together.
    package static let workerCodeCountMax = 8_192

    private var state: StoredWorkers

    init(_ stored: StoredWorkers? = nil) { state = stored ?? StoredWorkers() }

    /// Nil until a leader has served a worker, so that the state of other groups stays as it was.
    var stored: StoredWorkers? { state.leadToken == 0 && state.highestCode == 0 ? nil : state }

    /// In order.
    package var all: [RegisteredWorker] { state.workers }
    package var leadToken: UInt64 { state.leadToken }

    package subscript(id: NodeID) -> RegisteredWorker? { index(of: id).map { state.workers[$0] } }

    /// In the order of types and versions.
    package func codes(in namespace: Namespace.Number) -> ArraySlice<QueuedCode> {
        let first = state.codes.partitioningIndex { $0.namespace >= namespace }
        return state.codes[first..<state.codes.partitioningIndex { $0.namespace > namespace }]
    }

    package func versions(of type: String, in namespace: Namespace.Number) -> ArraySlice<QueuedCode> {
        let first = state.codes.partitioningIndex { !$0.precedes(QueuedCode(namespace: namespace, type: type)) }
        return state.codes[first...].prefix { $0.namespace == namespace && $0.type.isExactly(type) }
    }

    /// Nil: no worker of the namespace has had it.
    package func code(of type: String, version: UInt32, in namespace: Namespace.Number) -> UInt64? {
        versions(of: type, in: namespace).first { $0.version == version }?.number
    }

    package func knows(_ code: UInt64) -> Bool { state.codes.contains { $0.number == code } }

    /// Whether a worker that has not ended has the code.
    package func isServed(_ code: UInt64) -> Bool { state.workers.contains { !$0.hasEnded && $0.has(code) } }

    /// Where a run with this state waits for a worker.
    func queue(for function: FunctionState, type: String, in namespace: Namespace.Number) -> NodeID {
        NodeID(queue: code(of: type, version: function.version, in: namespace) ?? 0, lossCount: function.lossCount)
    }

    private func index(of id: NodeID) -> Int? {
        let index = state.workers.partitioningIndex { $0.owner >= id }
        return index < state.workers.count && state.workers[index].owner == id ? index : nil
    }

    // MARK: - Changes

    /// Precondition: the worker's id is above all others.
    mutating func add(_ new: RegisteredWorker, with workflows: [RegisteredCode]) throws(ExecutionRejection) {
        var worker = new
        let namespace = worker.namespace
        let ownCount = state.workers.count { $0.namespace == namespace }
        guard ownCount < Self.swiftWorkerCountPerNamespaceMax, state.workers.count < Self.swiftWorkerCountMax else {
            throw .exhausted(
                "the namespace has \(ownCount) Swift workers, and its group \(state.workers.count); at most "
                    + "\(Self.swiftWorkerCountPerNamespaceMax) and \(Self.swiftWorkerCountMax) are allowed: stop some")
        }
        var next = self
        worker.codes = Set(workflows.map { next.insert($0, in: namespace) }).ordered()
        next.state.workers.append(worker)
        if next.hasTooManyCodes(in: namespace) { next.forgetUnusedCodes(in: namespace) }
        guard !next.hasTooManyCodes(in: namespace) else {
            throw .exhausted(
                "the Swift workers of the namespace would have \(next.codes(in: namespace).count) versions of workflows, "
                    + "and those of its group \(next.state.codes.count); at most \(Self.workerCodeCountPerNamespaceMax) "
                    + "and \(Self.workerCodeCountMax) are allowed: register fewer")
        }
        self = next
    }

    private mutating func insert(_ workflow: RegisteredCode, in namespace: Namespace.Number) -> UInt64 {
        var code = QueuedCode(namespace: namespace, type: workflow.type, version: workflow.version)
        let index = state.codes.partitioningIndex { !$0.precedes(code) }
        if index == state.codes.count || code.precedes(state.codes[index]) {
            state.highestCode += 1
            code.number = state.highestCode
            state.codes.insert(code, at: index)
        }
        return state.codes[index].number
    }

    private func hasTooManyCodes(in namespace: Namespace.Number) -> Bool {
        codes(in: namespace).count > Self.workerCodeCountPerNamespaceMax || state.codes.count > Self.workerCodeCountMax
    }

    private mutating func forgetUnusedCodes(in namespace: Namespace.Number) {
        let used = Set(state.workers.lazy.filter { !$0.hasEnded }.flatMap(\.codes))
        state.codes.removeAll { $0.namespace == namespace && !used.contains($0.number) }
    }

    mutating func lead(by token: UInt64) { state.leadToken = token }

    mutating func end(_ id: NodeID, isLost: Bool, lastRun: LogIndex) {
        guard let index = index(of: id), !state.workers[index].hasEnded else { return }
        state.workers[index].hasEnded = true
        state.workers[index].isLost = isLost
        state.workers[index].lastRun = lastRun
    }

    mutating func forget(_ id: NodeID) { state.workers.removeAll { $0.owner == id && $0.hasEnded } }

    /// Drops the workers and the code of namespaces that were deleted, or have moved.
    mutating func keep(in namespaces: Namespaces) {
        state.workers.removeAll { namespaces[held: $0.namespace] == nil }
        state.codes.removeAll { namespaces[held: $0.namespace] == nil }
    }
}

extension RegisteredWorker {
    package func has(_ code: UInt64) -> Bool {
        let index = codes.partitioningIndex { $0 >= code }
        return index < codes.count && codes[index] == code
    }
}

extension QueuedCode {
    fileprivate func precedes(_ other: Self) -> Bool {
        guard namespace == other.namespace else { return namespace < other.namespace }
        return type.isExactly(other.type)
            ? version < other.version : type.utf8.lexicographicallyPrecedes(other.type.utf8)
    }
}

extension ExecutionMachine {
    /// The worker with this secret, unless it has ended.
    package func liveWorker(digest: [UInt8], in namespace: Namespace.Number) -> RegisteredWorker? {
        workers.all.last { $0.namespace == namespace && $0.digest == digest && !$0.hasEnded && !isRewound($0) }
    }

    /// A worker from before a restore may know more of its runs than the cluster does, so it has to register again.
    func isRewound(_ worker: RegisteredWorker) -> Bool { worker.owner.registration <= rewoundIndex }
}
