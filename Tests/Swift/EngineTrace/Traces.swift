import Foundation
import RaftoralBase
import RaftoralEngineMessages

/// The files in Tests/Swift/EngineTests/Traces. Lines that are not indented are the script; the indented ones are what it has led to.
package enum Traces {
    package static let root = URL(fileURLWithPath: #filePath + "/../../../..").standardized.path
    private static let folder = root + "/Tests/Swift/EngineTests/Traces"

    /// The folders of traces. Each has the name of the feature's folder in Sources.
    package static func features() throws -> [String] { try entries(of: folder) }

    package static func entries(of folder: String) throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: folder).sorted()
    }

    /// The names of the cases of `ExecutionCommand` with which no line of a script begins.
    package static func untracedCommands() throws -> [String] {
        let lines = try features().flatMap(paths).flatMap(lines)
        let verbs = Set(lines.map { String($0.prefix { $0 != " " }) })
        return Shape(ExecutionCommand.self).fields.map(\.name).filter { !verbs.contains($0) }
    }

    /// Plays the traces of a feature, each on a new engine, and returns the first difference of each.
    /// With `RAFTORAL_REWRITE_TRACES` it writes the files anew instead.
    package static func differences(in feature: String, on engine: () throws -> TracedEngine) throws -> [String] {
        try paths(feature).compactMap { path in
            let recorded = try lines(path)
            let played = play(recorded, on: try engine())
            if ProcessInfo.processInfo.environment["RAFTORAL_REWRITE_TRACES"] != nil {
                try played.joined(separator: "\n").write(toFile: path, atomically: false, encoding: .utf8)
            }
            if let place = played.firstIndex(where: { $0.hasPrefix("  ERROR") }) {
                return "\(path): \(played[place - 1]): \(played[place])"
            }
            guard try lines(path) != played else { return nil }
            let place = zip(recorded, played).prefix { $0 == $1 }.count
            let part = { (lines: [String]) in lines.dropFirst(place).prefix(4).joined(separator: "\n") }
            return "\(path):\(place + 1): the trace has\n\(part(recorded))\nbut the engine gives\n\(part(played))"
        }
    }

    /// Plays each trace again and again, each time with one number of one command at an end of its range. The process stops if
    /// `apply` traps, and names the case. Returns the number of cases.
    package static func playExtremes(on engine: () throws -> TracedEngine) throws -> Int {
        var extremes = ExtremeNumbers()
        for path in try features().flatMap(paths) {
            let (recorded, first) = (try lines(path), try engine())
            _ = play(recorded, on: first)
            try extremes.play(first.entries, of: path, level: level(of: recorded), on: engine)
        }
        return extremes.caseCount
    }

    private static func level(of recorded: [String]) -> UInt32 {
        recorded.first { $0.hasPrefix("level ") }.flatMap { UInt32($0.dropFirst("level ".count)) }
            ?? Version.protocolLevel
    }

    private static func paths(_ feature: String) throws -> [String] {
        try entries(of: "\(folder)/\(feature)").map { "\(folder)/\(feature)/\($0)" }
    }

    private static func lines(_ path: String) throws -> [String] {
        try String(contentsOfFile: path, encoding: .utf8).components(separatedBy: "\n")
    }

    private static func play(_ recorded: [String], on engine: TracedEngine) -> [String] {
        let script = Script(engine, level: level(of: recorded))
        return recorded.filter { $0.first != " " }.flatMap { line -> [String] in
            guard !line.isEmpty, line.first != "#" else { return [line] }
            do { return [line] + (try script.perform(line)).map { "  " + $0 } } catch {
                return [line, "  ERROR \(error)"]
            }
        }
    }
}
