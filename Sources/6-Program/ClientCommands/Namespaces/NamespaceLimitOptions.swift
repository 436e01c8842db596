import RaftoralArguments
import RaftoralBase
import RaftoralEngine
import RaftoralMessages

/// The flags of `namespace create` and `namespace update` that set quotas and limits.
struct NamespaceLimitOptions: ArgumentGroup {
    @Option(help: NamespaceLimit.callsPerSecond.help, transform: NamespaceLimit.callsPerSecond.argument)
    var maxCallsPerSecond: Int64?
    @Option(help: NamespaceLimit.running.help, transform: NamespaceLimit.running.argument)
    var maxRunning: Int64?
    @Option(help: NamespaceLimit.storedBytes.help, transform: NamespaceLimit.storedBytes.argument)
    var maxStoredBytes: Int64?
    @Option(help: NamespaceLimit.payloadBytes.help, transform: NamespaceLimit.payloadBytes.argument)
    var maxPayloadBytes: Int64?
    @Option(help: NamespaceLimit.historyEvents.help, transform: NamespaceLimit.historyEvents.argument)
    var maxHistoryEvents: Int64?
    @Option(help: NamespaceLimit.historyBytes.help, transform: NamespaceLimit.historyBytes.argument)
    var maxHistoryBytes: Int64?
    @Option(help: NamespaceLimit.signals.help, transform: NamespaceLimit.signals.argument)
    var maxSignals: Int64?
    @Option(help: NamespaceLimit.updates.help, transform: NamespaceLimit.updates.argument)
    var maxUpdates: Int64?
    @Option(help: NamespaceLimit.openUpdates.help, transform: NamespaceLimit.openUpdates.argument)
    var maxOpenUpdates: Int64?
    @Option(help: NamespaceLimit.keyBacklog.help, transform: NamespaceLimit.keyBacklog.argument)
    var maxKeyBacklog: Int64?
    @Option(help: NamespaceLimit.callRetention.help, transform: NamespaceLimit.callRetention.argument)
    var callRetention: Int64?

    /// The values by the names that the API has.
    var values: [String: Int64] {
        let given: [(NamespaceLimit, Int64?)] = [
            (.callsPerSecond, maxCallsPerSecond), (.running, maxRunning), (.storedBytes, maxStoredBytes),
            (.payloadBytes, maxPayloadBytes), (.historyEvents, maxHistoryEvents), (.historyBytes, maxHistoryBytes),
            (.signals, maxSignals), (.updates, maxUpdates), (.openUpdates, maxOpenUpdates),
            (.keyBacklog, maxKeyBacklog), (.callRetention, callRetention),
        ]
        return given.reduce(into: [:]) { $0[$1.0.rawValue] = $1.1 }
    }
}

extension NamespaceLimit {
    var subject: String {
        switch self {
        case .callsPerSecond: "calls a second"
        case .running: "running workflows"
        case .storedBytes: "stored histories"
        case .payloadBytes: "a payload"
        case .historyEvents: "events of a run"
        case .historyBytes: "the history of a run"
        case .signals: "signals to a run"
        case .updates: "updates of a run"
        case .openUpdates: "open updates of a run"
        case .keyBacklog: "waiting calls of an object"
        case .callRetention: "retention of ended calls"
        }
    }

    fileprivate func shown(_ value: Int64) -> String {
        self == .callRetention ? TimeSpan(seconds: value).description : text(value)
    }

    private var choices: String {
        "from \(shown(bounds.lowerBound)) to \(shown(bounds.upperBound)), or \(isQuota ? "none" : "default (\(shown(defaultValue)))")"
    }

    fileprivate var help: Help {
        if self == .callRetention {
            return .duration("How long an ended call of an object keeps its id in use: \(choices).")
        }
        return Help(
            "The \(isQuota ? "quota" : "limit") for \(subject): \(choices).", valueName: countsBytes ? "size" : "n")
    }

    /// The number 0 is refused, because it could mean both nothing and everything.
    fileprivate func argument(_ text: String) throws -> Int64 {
        if text == "default" || isQuota && text == "none" { return 0 }
        if self == .callRetention {
            let seconds = try TimeSpan.argument(text).seconds
            guard bounds.contains(seconds) else { throw UsageError("write a duration \(choices)") }
            return seconds
        }
        let value = countsBytes ? ByteSize.parse(text).flatMap { Int64(exactly: $0.rounded()) } : Int64(text)
        guard let value, bounds.contains(value) else {
            throw UsageError("write \(countsBytes ? "a size" : "a whole number") \(choices)")
        }
        return value
    }
}

struct NamespaceUsageView: Encodable {
    var running, storedBytes: Int64
    /// A quota that is not set is absent.
    var limits: [String: Int64]

    init(_ answer: GetNamespaceUsageResponse) {
        (running, storedBytes, limits) = (answer.runningCount, answer.storedByteCount, answer.limits)
    }

    func show() {
        let used: [NamespaceLimit: Int64] = [.running: running, .storedBytes: storedBytes]
        let rows: [[String]] = NamespaceLimit.allCases.map {
            [$0.subject, used[$0].map($0.text) ?? "", limits[$0.rawValue].map($0.shown) ?? "none"]
        }
        Console.out("")
        Console.table(["RESOURCE", "USED", "LIMIT"], rows)
    }
}
