import FoundationEssentials
import Raftoral
import RaftoralArguments
import RaftoralClientCommands
import RaftoralTelemetry

enum LogFormat: String, Choice {
    case text, json

    /// Writes one line for each event to standard error, with the trace that the event belongs to.
    func logger(level: RaftoralLogger.Level) -> RaftoralLogger {
        RaftoralLogger(level: level) { record in
            let details = (TraceContext.current?.logFields ?? [:]).merging(record.metadata) { $1 }
            Console.log(line(record.level, record.message, details), level: record.level)
        }
    }

    /// An event of now as one line.
    func line(
        _ level: RaftoralLogger.Level, _ message: String, _ details: [String: String] = [:]
    ) -> String {
        let time = Date().formatted(.iso8601.year().month().day().time(includingFractionalSeconds: true))
        switch self {
        case .text:
            return "\(time) \(RaftoralLogger.text(level, message, details))"
        case .json:
            var fields = ["time": time, "level": "\(level)", "message": message, "logger": "raftoral"]
            for (key, value) in details { fields[fields[key] == nil ? key : "field.\(key)"] = value }
            let encoder = JSONEncoder()
            encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
            return (try? encoder.encode(fields)).map { String(decoding: $0, as: UTF8.self) } ?? "{}"
        }
    }
}
