import DequeModule
import RaftoralBase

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

extension WorkflowMachine {
    func apply(_ put: PutRequest) throws(CommandRejection) -> CommandResult {
        try answering(.put, put.requestID) { () throws(CommandRejection) in
            try set(put.key, put.value)
            return .variable(revision: revision)
        }
    }

    func apply(_ swap: CompareAndSwapRequest) throws(CommandRejection) -> CommandResult {
        try answering(.swap, swap.requestID) { () throws(CommandRejection) in
            try require(key: swap.key)
            let current = variables[UTF8Key(swap.key)]?.revision ?? 0
            guard current == swap.expectedRevision else { return .swapped(false, revision: current) }
            try set(swap.key, swap.value)
            return .swapped(true, revision: revision)
        }
    }

    func apply(_ delete: DeleteRequest) throws(CommandRejection) -> CommandResult {
        try answering(.delete, delete.requestID) { () throws(CommandRejection) in
            try require(key: delete.key)
            let removed = variables.removeValue(forKey: UTF8Key(delete.key))
            guard let old = removed else { return .deleted(existed: false) }
            variableByteCount -= Self.byteCount(delete.key, old.value)
            recordChange(ofVariable: UTF8Key(delete.key))
            return .deleted(existed: true)
        }
    }

    static func byteCount(_ key: String, _ value: [UInt8]) -> Int { 64 + key.utf8.count + value.count }

    private func set(_ key: String, _ value: [UInt8]) throws(CommandRejection) {
        try require(key: key)
        try limits.require(.variableValueByteCount, value.count, max: limits.variableValueByteCountMax)
        let old = variables[UTF8Key(key)]
        if old == nil { try limits.require(.variableCount, variables.count + 1, max: limits.variableCountMax) }
        let growth = Self.byteCount(key, value) - (old.map { Self.byteCount(key, $0.value) } ?? 0)
        if growth > 0 {
            try limits.require(.stateByteCount, stateByteCount + growth, max: limits.stateByteCountMax / 8 * 7)
        }
        revision += 1
        variableByteCount += growth
        variables[UTF8Key(key)] = Variable(value: value, revision: revision)
        recordChange(ofVariable: UTF8Key(key))
    }

    private func require(key: String) throws(CommandRejection) {
        if key.isEmpty { throw .invalid("the key is empty") }
        try limits.require(.variableKeyByteCount, key.utf8.count, max: limits.variableKeyByteCountMax)
    }

    /// The answer that the request got before, or the one that it gets now. Refusals change nothing and are not
    /// remembered.
    private func answering(
        _ kind: RequestAnswers.Kind, _ requestID: String, _ act: () throws(CommandRejection) -> CommandResult
    ) throws(CommandRejection) -> CommandResult {
        if requestID.isEmpty { return try act() }
        try limits.require(.identifierByteCount, requestID.utf8.count, max: limits.identifierByteCountMax)
        guard let settings else {
            let request = RequestAnswers.Request(kind: kind, id: UTF8Key(requestID))
            if let known = answers[request] { return known }
            let answer = try act()
            answers.remember(request, answer, countMax: limits.rememberedRequestCountMax)
            return answer
        }
        let fingerprint = Fingerprint(requestID, kindCode: kind.rawValue, key: settings.requestKey)
        if let known = requests.sequence(of: fingerprint), !forgetsRequests || known + 1 == requests.end {
            return requests[known].answer.result
        }
        // Whatever the settings say, there is room for one chunk besides those that are never forgotten: otherwise none
        // would ever become free.
        let countMax = max(
            limits.rememberedRequestByteCountMax / RequestLedger.byteCountPerRequest, RequestLedger.chunkEntryCount)
        requests.forget(
            at: newestMilliseconds, keptMilliseconds: limits.rememberedRequestMilliseconds,
            countMin: min(limits.rememberedRequestCountMax, countMax - RequestLedger.chunkEntryCount))
        // Forgetting one too early would mean to carry out its repetition.
        try limits.require(
            .requestByteCount, (requests.count + 1) * RequestLedger.byteCountPerRequest,
            max: countMax * RequestLedger.byteCountPerRequest)
        let result = try act()
        if let answer = RequestLedger.Answer(kind, result) {
            requests.remember(fingerprint, answer, at: newestMilliseconds)
        }
        return result
    }
}

/// What requests about variables were answered, as data of protocol level 2 has it: the newest of them, by their ids.
struct RequestAnswers {
    enum Kind: UInt8 { case put = 0, swap = 1, delete = 2 }

    struct Request: Hashable {
        var kind: Kind
        var id: UTF8Key
    }

    private(set) var order: Deque<Request> = []
    /// How many were remembered before the first of `order`. The replicas may differ in it.
    private(set) var first: UInt64
    private var answers: [Request: CommandResult] = [:]

    init(first: UInt64 = 0) { self.first = first }

    var end: UInt64 { first + UInt64(order.count) }

    subscript(request: Request) -> CommandResult? { answers[request] }

    mutating func remember(_ request: Request, _ answer: CommandResult, countMax: Int) {
        order.append(request)
        answers[request] = answer
        while order.count > countMax {
            answers[order.removeFirst()] = nil
            first += 1
        }
    }
}
