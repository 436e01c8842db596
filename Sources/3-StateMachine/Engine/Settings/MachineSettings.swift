import RaftoralBase
import RaftoralMessages
import RaftoralModel

/// What all replicas of a group use, whatever the configurations of their nodes say. A part of the group's state,
/// which a command replaces.
public struct MachineSettings: Equatable, Sendable {
    /// In the order of `WorkflowLimits.replicated`.
    private var limits: [Int]
    /// Of the fingerprints of request ids. Drawn once.
    public internal(set) var requestKey: SipKey

    public init(_ limits: WorkflowLimits, requestKey: SipKey) {
        self.limits = WorkflowLimits.replicated.map { min(max(0, limits[keyPath: $0.path]), Self.valueMax) }
        self.requestKey = requestKey
    }

    /// `limits` with those that are the same on all replicas.
    func applied(to limits: WorkflowLimits) -> WorkflowLimits {
        var limits = limits
        for (limit, value) in zip(WorkflowLimits.replicated, self.limits) { limits[keyPath: limit.path] = value }
        return limits
    }

    // MARK: - As bytes: version, key, and a code and a value for each limit

    private static let version: UInt8 = 1
    /// The highest value of a replicated limit, so that sums of limits do not overflow.
    private static let valueMax = 1 << 56

    public func encoded() -> [UInt8] {
        var writer = ByteWriter(capacity: 128)
        writer.append(Self.version)
        writer.append(fixed: requestKey.low)
        writer.append(fixed: requestKey.high)
        writer.append(varint: UInt64(limits.count))
        for (limit, value) in zip(WorkflowLimits.replicated, limits) {
            writer.append(varint: limit.code)
            writer.append(varint: UInt64(value))
        }
        return writer.bytes
    }

    public init(decoding bytes: [UInt8]) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        guard try reader.byte() == Self.version else {
            throw MalformedBytes(offset: 0, expected: "settings of version \(Self.version)")
        }
        requestKey = SipKey(low: try reader.fixed64(), high: try reader.fixed64())
        let count = try reader.count(minimumByteCount: 2)
        // A limit that is missing is one that came later: all programs have the same default for it.
        let defaults = WorkflowLimits()
        limits = WorkflowLimits.replicated.map { defaults[keyPath: $0.path] }
        for _ in 0..<count {
            let offset = reader.offset
            let (code, value) = (try reader.varint(), try reader.varint())
            guard value <= UInt64(Self.valueMax),
                let index = WorkflowLimits.replicated.firstIndex(where: { $0.code == code })
            else { throw MalformedBytes(offset: offset, expected: "a limit that is known") }
            limits[index] = Int(value)
        }
        try reader.end()
    }
}

extension WorkflowLimits {
    struct Replicated: Sendable {
        var code: UInt64
        var path: any WritableKeyPath<WorkflowLimits, Int> & Sendable
    }

    /// The limits that decide what a command does. A new one needs a protocol level of its own; codes are never used again.
    static let replicated: [Replicated] = [
        Replicated(code: 1, path: \.identifierByteCountMax),
        Replicated(code: 2, path: \.payloadByteCountMax),
        Replicated(code: 3, path: \.checkpointCountPerRunMax),
        Replicated(code: 4, path: \.runningCountMax),
        Replicated(code: 5, path: \.variableKeyByteCountMax),
        Replicated(code: 6, path: \.variableValueByteCountMax),
        Replicated(code: 7, path: \.rememberedRequestCountMax),
        Replicated(code: 8, path: \.rememberedRequestMilliseconds),
        Replicated(code: 9, path: \.rememberedRequestByteCountMax),
        Replicated(code: 10, path: \.originWindowCountMax),
        Replicated(code: 11, path: \.historyByteCountPerRunMax),
        Replicated(code: 12, path: \.failureByteCountMax),
        Replicated(code: 13, path: \.endedCountMax),
        Replicated(code: 14, path: \.endedByteCountMax),
        Replicated(code: 15, path: \.variableCountMax),
        Replicated(code: 16, path: \.stateByteCountMax),
    ]
}

extension ExecutionMachine {
    /// False: a command has to be given before all replicas use these limits.
    public func uses(_ limits: WorkflowLimits) -> Bool {
        settings.map { MachineSettings(limits, requestKey: $0.requestKey) == $0 } ?? false
    }

    /// The first state of a new cluster, from the configuration of its first node.
    public func begin(level: UInt32, requestKey: SipKey, at milliseconds: Int64) {
        use(MachineSettings(limits, requestKey: requestKey), at: milliseconds)
        rules = Rules(ofCluster: level)
        formerRuns = nil
    }

    func apply(_ command: Command.Settings, _ context: ApplyContext) throws(CommandRejection) -> CommandResult {
        let new: MachineSettings
        do throws(MalformedBytes) { new = try MachineSettings(decoding: command.encoded) } catch {
            throw .invalid("these settings are not known: expected \(error.expected)")
        }
        use(new, at: context.timeMilliseconds)
        return .recorded
    }

    /// The first request key stays, so remembered requests are still recognised.
    public func use(_ new: MachineSettings, at milliseconds: Int64) {
        var new = new
        if let settings { new.requestKey = settings.requestKey } else { newestMilliseconds = milliseconds }
        settings = new
        limits = new.applied(to: limits)
    }

    /// The settings, the time, and the first remembered request. Nil as long as there are no settings.
    public var storedSettings: [UInt8]? {
        guard let settings else { return nil }
        var writer = ByteWriter(capacity: 160)
        writer.append(string: settings.encoded())
        writer.append(signed: newestMilliseconds)
        writer.append(varint: variables.requests.first)
        return writer.bytes
    }

    public func restore(storedSettings: [UInt8], requests: [RequestPiece]) throws(MalformedBytes) {
        var reader = ByteReader(storedSettings)
        use(try MachineSettings(decoding: try reader.string()), at: try reader.signed())
        try variables.restore(requests, first: try reader.varint())
        try reader.end()
    }
}

extension MachineSettings {
    /// The time in `ExecutionMachine.storedSettings`.
    package static func milliseconds(inStoredSettings bytes: [UInt8]) throws(MalformedBytes) -> Int64 {
        var reader = ByteReader(bytes)
        _ = try MachineSettings(decoding: try reader.string())
        return try reader.signed()
    }
}
