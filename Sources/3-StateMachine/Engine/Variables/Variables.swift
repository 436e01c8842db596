import RaftoralBase
import RaftoralMessages
import RaftoralModel

/// A variable of the whole group.
public struct Variable: Equatable, Sendable {
    public var value: [UInt8]
    /// Rises with every change of any variable.
    public var revision: UInt64

    public init(value: [UInt8], revision: UInt64) {
        self.value = value
        self.revision = revision
    }
}

/// The variables of a group, and the answers to recent requests about them.
public final class Variables {
    private var values: [UTF8Key: Variable] = [:]
    /// What they count for in `stateByteCountMax`.
    public private(set) var byteCount = 0
    /// Of the newest put or swap.
    public private(set) var revision: UInt64 = 0
    private(set) var requests = RequestLedger()
    /// What the store lacks. Not replicated.
    private var changedKeys: Set<UTF8Key> = []
    private var firstUnstoredRequest: UInt64 = 0

    public subscript(key: String) -> Variable? { values[UTF8Key(key)] }

    public var count: Int { values.count }

    func apply(_ put: PutRequest, in engine: ExecutionMachine) throws(CommandRejection) -> CommandResult {
        try answering(.put, put.requestID, engine) { () throws(CommandRejection) in
            try set(put.key, put.value, engine)
            return .variable(revision: revision)
        }
    }

    func apply(_ swap: CompareAndSwapRequest, in engine: ExecutionMachine) throws(CommandRejection) -> CommandResult {
        try answering(.swap, swap.requestID, engine) { () throws(CommandRejection) in
            try engine.limits.require(key: swap.key)
            let current = self[swap.key]?.revision ?? 0
            guard current == swap.expectedRevision else { return .swapped(false, revision: current) }
            try set(swap.key, swap.value, engine)
            return .swapped(true, revision: revision)
        }
    }

    func apply(_ delete: DeleteRequest, in engine: ExecutionMachine) throws(CommandRejection) -> CommandResult {
        try answering(.delete, delete.requestID, engine) { () throws(CommandRejection) in
            try engine.limits.require(key: delete.key)
            guard let old = values.removeValue(forKey: UTF8Key(delete.key)) else { return .deleted(existed: false) }
            byteCount -= Self.byteCount(delete.key, old.value)
            changedKeys.insert(UTF8Key(delete.key))
            return .deleted(existed: true)
        }
    }

    private static func byteCount(_ key: String, _ value: [UInt8]) -> Int { 64 + key.utf8.count + value.count }

    private func set(_ key: String, _ value: [UInt8], _ engine: ExecutionMachine) throws(CommandRejection) {
        let limits = engine.limits
        try limits.require(key: key)
        try limits.require(.variableValueByteCount, value.count, max: limits.variableValueByteCountMax)
        let old = self[key]
        if old == nil { try limits.require(.variableCount, values.count + 1, max: limits.variableCountMax) }
        let growth = Self.byteCount(key, value) - (old.map { Self.byteCount(key, $0.value) } ?? 0)
        if growth > 0 {
            try limits.require(.stateByteCount, engine.otherByteCount + growth, max: limits.stateByteCountMax / 8 * 7)
        }
        revision += 1
        if engine.rewoundIndex > 0, engine.rules.skipsLostRevisions {
            // No fixed jump would do, because one backup may be restored twice. Microseconds stay exact in JSON.
            revision = max(revision, UInt64(clamping: min(engine.newestMilliseconds, 1 << 50)) * 1_000)
        }
        byteCount += growth
        values[UTF8Key(key)] = Variable(value: value, revision: revision)
        changedKeys.insert(UTF8Key(key))
    }

    /// The variables stay in group 1 when another group splits from it.
    func removeAll() {
        changedKeys.formUnion(values.keys)
        (values, byteCount) = ([:], 0)
        requests = (try? RequestLedger(checkedFirst: requests.end)) ?? requests
    }

    // MARK: - Repeated requests

    /// The answer that the request got before, or the one that it gets now. Refusals change nothing and are not remembered.
    private func answering(
        _ kind: VariableRequestKind, _ requestID: String, _ engine: ExecutionMachine,
        _ act: () throws(CommandRejection) -> CommandResult
    ) throws(CommandRejection) -> CommandResult {
        let limits = engine.limits
        try limits.require(.identifierByteCount, requestID.utf8.count, max: limits.identifierByteCountMax)
        // Without settings, `FormerRuns` remembers the requests.
        guard !requestID.isEmpty, let key = engine.settings?.requestKey else { return try act() }
        let fingerprint = Fingerprint(requestID, kindCode: kind.rawValue, key: key)
        if let known = requests.sequence(of: fingerprint),
            !engine.injectedBugs.contains(.forgetsRequests) || known + 1 == requests.end
        {
            return requests[known].answer.result
        }
        // Whatever the settings say, there is room for one chunk besides those that are never forgotten: otherwise none
        // would ever become free.
        let countMax = max(
            limits.rememberedRequestByteCountMax / RequestLedger.byteCountPerRequest, RequestLedger.chunkEntryCount)
        requests.forget(
            at: engine.newestMilliseconds, keptMilliseconds: limits.rememberedRequestMilliseconds,
            countMin: min(limits.rememberedRequestCountMax, countMax - RequestLedger.chunkEntryCount))
        // Forgetting one too early would mean to carry out its repetition.
        try limits.require(
            .requestByteCount, (requests.count + 1) * RequestLedger.byteCountPerRequest,
            max: countMax * RequestLedger.byteCountPerRequest)
        let result = try act()
        if let answer = RequestLedger.Answer(result) {
            requests.remember(fingerprint, answer, at: engine.newestMilliseconds)
        }
        return result
    }

    /// Remembers a request that was answered before there were settings.
    public func remember(
        _ kind: VariableRequestKind, _ requestID: String, _ result: CommandResult, in engine: ExecutionMachine
    ) {
        guard let key = engine.settings?.requestKey, let answer = RequestLedger.Answer(result) else { return }
        let fingerprint = Fingerprint(requestID, kindCode: kind.rawValue, key: key)
        requests.remember(fingerprint, answer, at: engine.newestMilliseconds)
    }

    // MARK: - Storing

    public struct Changes {
        /// In order of their keys. Nil: deleted.
        public let variables: [(key: String, variable: Variable?)]
        public let requests: [RequestPiece]
        /// Requests before this one are no longer remembered.
        public let firstRequest: UInt64
    }

    /// What has changed since the last time.
    /// - Parameter isWhole: everything, for a store that begins anew.
    public func takeChanges(isWhole: Bool = false) -> Changes {
        defer { (changedKeys, firstUnstoredRequest) = ([], requests.end) }
        let keys = isWhole ? values.keys.ordered() : changedKeys.ordered()
        return Changes(
            variables: keys.map { ($0.text, values[$0]) },
            requests: requests.pieces(from: isWhole ? 0 : firstUnstoredRequest), firstRequest: requests.first)
    }

    /// Fills empty variables with stored ones.
    public func restore(_ stored: [(key: String, variable: Variable)], revision: UInt64) throws(ImpossibleContent) {
        guard revision < .max else { throw ImpossibleContent("a revision that cannot rise") }
        self.revision = revision
        for (key, variable) in stored {
            guard values.updateValue(variable, forKey: UTF8Key(key)) == nil, variable.revision <= revision else {
                throw ImpossibleContent("two variables of one key, or a revision above the newest")
            }
            byteCount += Self.byteCount(key, variable.value)
        }
    }

    func restore(_ pieces: [RequestPiece], first: UInt64) throws(MalformedBytes) {
        requests = try RequestLedger(checkedFirst: first)
        for piece in pieces { try requests.append(piece) }
        firstUnstoredRequest = requests.end
    }

    func hasSameState(as other: Variables) -> Bool {
        values == other.values && revision == other.revision
            && requests.pieces(from: 0) == other.requests.pieces(from: 0)
    }
}

extension WorkflowLimits {
    fileprivate func require(key: String) throws(CommandRejection) {
        if key.isEmpty { throw .invalid("the key is empty") }
        try require(.variableKeyByteCount, key.utf8.count, max: variableKeyByteCountMax)
    }
}
