import ArgumentParser
import FoundationEssentials
import Logging
import Raftoral
import RaftoralClientCommands

/// One line per event on standard error, as text or as JSON.
struct LineLogHandler: LogHandler {
    var logLevel: Logger.Level
    var metadata: Logger.Metadata = [:]
    var metadataProvider: Logger.MetadataProvider?
    let label: String
    let format: LogFormat

    static func install(level: Logger.Level, format: LogFormat) {
        LoggingSystem.bootstrap(
            { label, provider in
                LineLogHandler(logLevel: level, metadataProvider: provider, label: label, format: format)
            }, metadataProvider: .workflowTrace)
    }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        let provided = metadataProvider?.get() ?? [:]
        let all = metadata.merging(provided.merging(event.metadata ?? [:]) { $1 }) { $1 }
        Console.log(format.line(event.level, "\(event.message)", all.mapValues { "\($0)" }, logger: label))
    }
}

enum LogFormat: String, Choice {
    case text, json

    /// An event of now as one line.
    func line(
        _ level: Logger.Level, _ message: String, _ details: [String: String] = [:], logger: String = "raftoral"
    ) -> String {
        let time = Date().formatted(.iso8601.year().month().day().time(includingFractionalSeconds: true))
        switch self {
        case .text:
            let pairs = details.ordered { $0.key < $1.key }.map { " \($0.key)=\(Self.quoted($0.value))" }.joined()
            return "\(time) \(level) \(message.escapingControls())\(pairs)"
        case .json:
            var fields = ["time": time, "level": "\(level)", "message": message, "logger": logger]
            for (key, value) in details { fields[fields[key] == nil ? key : "field.\(key)"] = value }
            let encoder = JSONEncoder()
            encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
            return (try? encoder.encode(fields)).map { String(decoding: $0, as: UTF8.self) } ?? "{}"
        }
    }

    private static func quoted(_ value: String) -> String {
        let isPlain = !value.isEmpty && value.allSatisfy { !$0.isWhitespace && $0 != "\"" && $0 != "=" }
        return isPlain ? value.escapingControls() : "\"" + value.replacing("\"", with: "\\\"").escapingControls() + "\""
    }
}
