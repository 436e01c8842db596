import Raftoral

final class Lines {
    var all: [(message: String, metadata: RaftoralLogger.Metadata)] = []
}

/// Keeps what is logged on one loop.
enum LineCatcher {
    static func logger(_ lines: LoopBound<Lines>, level: RaftoralLogger.Level = .trace) -> RaftoralLogger {
        RaftoralLogger(level: level) { lines.value.all.append(($0.message, $0.metadata)) }
    }
}
